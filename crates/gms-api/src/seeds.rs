//! The JSON that lists the voting members, changes them, and restarts a cluster that has lost its majority.
//!
//! Either *seeds* vote, the fixed addresses in `--join`, or *replicas* choose their own voters. An operator
//! *recovers* a cluster of seeds, and *bootstraps* one of replicas.

use gms_core::diagnosis::Mismatch;
use gms_core::event::SeedAnswer;
use gms_core::transport::Misfit;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::values::{Unknown, words};
use crate::view::{State, View};

/// The seeds as one member sees them.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Seeds {
    /// Where that member stands.
    pub state: State,
    /// Voters that make a majority.
    pub needed: usize,
    /// All seeds.
    pub seeds: Vec<Seed>,
    /// Members that were started with another seed list.
    pub outdated: Vec<String>,
    #[serde(flatten)]
    #[schema(ignore)]
    pub(crate) unknown: Unknown,
}

/// One seed.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Seed {
    /// Its `HOST:PORT`.
    pub name: String,
    /// The member that runs there.
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub member: Option<String>,
    /// Whether it is in contact.
    pub reachable: bool,
    /// If not, what it answered, for people.
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub answer: Option<String>,
    /// Whether a process with other settings answers there.
    pub misfit: bool,
    /// Whether it runs and waits to join.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waits: Option<bool>,
    /// `answer`, for programs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub answer_kind: Option<AnswerKind>,
    /// `answer` as a value. It never leaves the member.
    #[serde(skip)]
    pub(crate) value: Option<SeedAnswer>,
    #[serde(flatten)]
    #[schema(ignore)]
    pub(crate) unknown: Unknown,
}

words! {
    /// Why a seed is not in contact.
    AnswerKind {
        Silent = "silent",
        Refused = "refused",
        Unresolved = "unresolved",
        OtherKey = "other_key",
        /// It refuses this member's certificate, or this member refuses its.
        OtherCertificate = "other_certificate",
        /// It uses IPv4 and this member can use only IPv6, or the reverse.
        OtherFamily = "other_family",
        /// The path to it drops the datagrams that QUIC needs, and carries smaller ones.
        SmallMtu = "small_mtu",
        /// A process answers there, but is no working part of this cluster.
        Running = "running",
    }
}

impl Seed {
    /// Returns `answer_kind`.
    pub fn kind(&self) -> Option<AnswerKind> {
        self.answer_kind.clone()
    }

    /// Returns the setting in which the process there differs from the member with this `view`.
    pub(crate) fn mismatch(&self, view: &View) -> Option<Mismatch> {
        Mismatch::of(&view.own_settings(), self.value.as_ref()?)
    }
}

impl AnswerKind {
    pub(crate) const fn of(answer: &SeedAnswer) -> Self {
        match answer {
            SeedAnswer::NoAnswer => Self::Silent,
            SeedAnswer::Refused => Self::Refused,
            SeedAnswer::Unresolved => Self::Unresolved,
            SeedAnswer::Misfit(Misfit::Key) => Self::OtherKey,
            SeedAnswer::Misfit(Misfit::Certificate) => Self::OtherCertificate,
            SeedAnswer::Misfit(Misfit::Family) => Self::OtherFamily,
            SeedAnswer::Misfit(Misfit::Mtu) => Self::SmallMtu,
            _ => Self::Running,
        }
    }
}

/// A change to the seed list. It needs exactly one of `add` and `remove`.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct SeedsRequest {
    /// The `HOST:PORT` to add.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub add: Option<String>,
    /// The `HOST:PORT` to remove.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remove: Option<String>,
    /// Seeds that are not running, but have the current list in `--join`.
    #[serde(default)]
    pub confirm: Vec<String>,
}

/// The seed list that the cluster should have.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct SeedsStepRequest {
    /// Every seed, as `HOST:PORT`. A replica also takes `["auto"]`.
    pub seeds: Vec<String>,
    /// Seeds that are not running, but are permanently off or have a state directory.
    #[serde(default)]
    pub confirm: Vec<String>,
}

/// How far the cluster has come towards a seed list.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct SeedsStep {
    /// Whether the cluster has the list, and its members have stored it.
    pub done: bool,
    /// What it waits for, for people.
    pub detail: String,
}

/// The seeds to go on without.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct RecoverRequest {
    /// Every seed that is permanently off, as `HOST:PORT`.
    pub lost: Vec<String>,
}

/// What a bootstrap did.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Bootstrapped {
    /// False if a cluster works already.
    pub founded: bool,
    /// The addresses at which no replica answered.
    pub silent: Vec<String>,
}

/// Begins or continues a bootstrap.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct BootstrapStepRequest {
    /// The replicas that are permanently off, as `IP` or `IP:PORT`. The member refuses if any other is silent.
    /// Without this field, you vouch for all silent ones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lost: Option<Vec<String>>,
    /// True in every request but the first.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub continues: bool,
}

/// How far a bootstrap has come.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct BootstrapStep {
    /// What it did, once it has ended.
    pub result: Option<Bootstrapped>,
    /// What the operator should know now, for people.
    pub notice: Option<String>,
}

/// Parses the address of a lost replica. Port 0 stands for any port.
pub fn lost_address(text: &str) -> Result<std::net::SocketAddr, &'static str> {
    let any_port = |_| text.trim_matches(['[', ']']).parse().map(|ip| std::net::SocketAddr::new(ip, 0));
    // A lost replica's name may lead nowhere by now, or to its successor.
    text.parse().or_else(any_port).map_err(|_| "is no address: write IP or IP:PORT, as gms status shows it")
}
