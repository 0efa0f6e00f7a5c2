//! The JSON of `/v1/view`: the cluster as one member sees it.
//!
//! A *view* is one agreed version of the member list, proposed by the *coordinator*. A majority of the votes
//! (*seats*) decides it. The fields named `seeds` describe those votes, also where the cluster picks its
//! voters.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::Warning;
use crate::config::Timing;
use crate::values::{Tags, Unknown, words};

/// The cluster as one member sees it.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct View {
    /// The cluster's name.
    pub cluster: String,
    /// True with `--members-only`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub members_only: bool,
    /// Changes whenever the cluster is founded. Null outside a view.
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub cluster_id: Option<String>,
    /// The member that answers.
    pub me: String,
    /// Its release.
    pub version: String,
    /// Its id, which changes whenever it joins.
    pub id: String,
    /// Where it stands. It may act for the cluster only as `member`.
    pub state: State,
    /// Whether this answer may be out of date.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stale: Option<bool>,
    /// True while this member reloads, or its last change of tags, services or drains is not in `members` yet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pending: bool,
    /// Names this process while it may have started behind a cut, and lack most members. Only with `--members-only`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub partial: Option<String>,
    /// The view's number, or 0 outside a view.
    pub view: u64,
    /// A hash of the view.
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub digest: Option<String>,
    /// The coordinator's name.
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub coordinator: Option<String>,
    /// The view's fencing token.
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub token: Option<u64>,
    /// The wire version in use.
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub wire_version: Option<u8>,
    /// The seeds.
    pub seeds: Vec<Seat>,
    /// How many voters are in contact.
    pub quorum: Quorum,
    /// Who votes. Only with `--join any:`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub voters: Option<Voters>,
    /// Time until the members of a new cluster may act.
    pub rest_left_ms: u64,
    /// Time until a removed member tries to join again. Absent unless it waits for that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rejoin_in_ms: Option<u64>,
    /// Time left of the lease. Null if the member is a majority by itself.
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub connected_for_ms: Option<u64>,
    /// The timing in force.
    pub timing: Timing,
    /// The transport, such as `udp` or `quic`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transport: Option<String>,
    /// The members, in ring order. Those held for followers come last, unless you send `follows=false`.
    pub members: Vec<Member>,
    /// What needs an operator.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warnings: Option<Vec<Warning>>,
    /// `durable`, `in_memory`, or `restoring` while a new cluster waits for the voters' snapshots. Absent without schedules.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schedules: Option<String>,
    /// When the member's certificate expires, in seconds since 1970. Absent if its transport checks none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate_expires: Option<u64>,
    /// What could be set up better. Nothing is broken.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<Warning>,
    #[serde(flatten)]
    #[schema(ignore)]
    pub(crate) unknown: Unknown,
}

words! {
    /// Where a member stands in its cluster.
    State {
        /// It is in no view yet.
        Joining = "joining",
        /// The cluster is new, or new to this member, which may not act yet.
        Resting = "resting",
        /// It may act for the cluster.
        Member = "member",
        /// It has no contact with a majority of the voters.
        Isolated = "isolated",
        /// It was removed.
        Excluded = "excluded",
        /// It has asked to leave.
        Leaving = "leaving",
    }
}

/// A seed and the member that runs there.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Seat {
    /// The seed, as `HOST:PORT`.
    pub name: String,
    /// The member's name.
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub member: Option<String>,
}

/// How far a member is from losing the majority.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Quorum {
    /// All voters.
    pub seeds: usize,
    /// Voters that make a majority.
    pub needed: usize,
    /// Voters in contact.
    pub reachable: usize,
    /// Hosts that may still fail. A voter counts only if its disk, clock and certificate would serve the jobs.
    /// Only `/v1/status` also counts the links between other members.
    pub may_lose: usize,
}

/// Who votes in a cluster of replicas.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Voters {
    /// The largest `--voters`.
    pub wanted: usize,
    /// The voters' names. Empty outside a view.
    pub members: Vec<String>,
    /// Votes whose replica is gone.
    pub vacant: usize,
    /// Replicas that could get a vote.
    pub spares: usize,
}

/// One member, as the member that answers sees it.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Member {
    /// Its name.
    pub name: String,
    /// Its id, which changes whenever it joins.
    pub id: String,
    /// Where it receives messages.
    pub addr: String,
    /// Where it answers final checks.
    pub check_addr: String,
    /// The seed whose seat it holds.
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub seed: Option<String>,
    /// Whether it coordinates.
    pub role: Office,
    /// Its tags.
    #[schema(value_type = std::collections::BTreeMap<String, String>)]
    pub tags: Tags,
    /// Its release.
    pub build: String,
    /// The wire versions that it speaks.
    pub wire_versions: WireVersions,
    /// The first view that contains it.
    pub joined_in_view: u64,
    /// Whether it is in doubt.
    pub status: MemberStatus,
    /// Whether it hands its roles over and takes no new ones.
    pub drains: bool,
    /// Time since it was last heard, or 0 if the answering member neither gets its heartbeats nor polls it.
    pub silent_for_ms: u64,
    /// The member that watches it.
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub watched_by: Option<String>,
    /// The round trip time, once measured.
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub rtt_us: Option<u64>,
    /// The share of packets from it that get lost, from 0 to 1.
    pub loss_in: f64,
    /// The same for packets to it.
    pub loss_out: f64,
    /// Who on its host can give commands: `everyone`, `clients` or `operators`. Absent if it is embedded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub access: Option<String>,
    /// An early warning: whether it has missed a heartbeat and does not respond, or has a `bad_link`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quiet: Option<bool>,
    /// Set if it is quiet because it misses too many tests from the member that answers: packet loss or overload.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bad_link: Option<bool>,
    /// Whether it serves, or why it does not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<Service>,
    /// The address of its service, as `IP:PORT`: its own IP address with its tag `port`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service_addr: Option<String>,
    /// Its services: the one in its tag `service`, and the named ones. A serving list has only the one that you asked for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub services: Vec<MemberService>,
    /// Whether this answer may be out of date. Absent within a view.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stale: Option<bool>,
    #[serde(flatten)]
    #[schema(ignore)]
    pub(crate) unknown: Unknown,
}

/// One service on a member's host.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct MemberService {
    /// Its name, by which the tag `service` finds it.
    pub name: String,
    /// Its address, as `IP:PORT`. Absent without a port.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub addr: Option<String>,
    /// Whether it serves, or why it does not.
    pub state: Service,
    /// Set while its port is closed. For example, `nothing listens on 10.0.0.1:8080`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub closed_port: Option<String>,
}

words! {
    /// Whether a member coordinates its view.
    Office {
        Coordinator = "coordinator",
        Member = "member",
    }
}

words! {
    /// Whether a member is in doubt.
    MemberStatus {
        Alive = "alive",
        Suspect = "suspect",
        Checking = "checking",
    }
}

words! {
    /// Whether a member should get requests, or the first reason against that.
    Service {
        Serving = "serving",
        Draining = "draining",
        Leaving = "leaving",
        Quiet = "quiet",
        /// Its health check has no result yet.
        Unchecked = "unchecked",
        Failing = "failing",
    }
}

/// A range of wire versions.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct WireVersions {
    /// The first.
    pub oldest: u8,
    /// The last.
    pub newest: u8,
}
