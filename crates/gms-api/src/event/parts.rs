//! Groups of fields that several events share.

use std::collections::BTreeMap;

use gms_core::followers::{ServiceNews, check_result, drain_change};
use gms_core::member::{SERVICE_TAG, is_services_tag};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::evidence::{Evidence, Verdict};
use crate::jobs::JobChange;
use crate::values::{Tags, words};

/// A view in short.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ViewSummary {
    /// The view's number.
    pub view: u64,
    /// Its fencing token.
    pub token: u64,
    /// Its coordinator.
    pub coordinator: String,
    /// Its members.
    pub members: Vec<String>,
    /// Members that are only counted, on the way from a member to its readers.
    #[serde(skip)]
    pub(crate) unlisted: usize,
    /// A hash of it.
    pub digest: String,
}

/// A sentence names the members of a view up to this size, and counts them beyond.
pub(crate) const NAMED_MAX: usize = 128;

impl ViewSummary {
    pub(crate) const fn size(&self) -> usize {
        self.members.len() + self.unlisted
    }
}

/// Who came and went with a view, and what happened to jobs.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Changes {
    /// New members.
    pub joined: Vec<String>,
    /// Members that left by themselves.
    pub left: Vec<String>,
    /// Members that failed a final check.
    pub crashed: Vec<String>,
    /// Members that an operator removed.
    pub expelled: Vec<String>,
    /// Members that went in views that this member missed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gone: Vec<String>,
    /// The evidence for `crashed`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub removals: Vec<Removal>,
    /// Those of `crashed` that were removed for silence, until `removals` is filled in.
    #[serde(skip)]
    pub(crate) silent: Vec<String>,
    /// The reasons for `expelled`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub expulsions: Vec<Expulsion>,
    /// What happened to jobs. Traces lack it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub jobs: Vec<JobChange>,
    /// How many further entries of `jobs` the history has left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub more_jobs: Option<usize>,
    /// Members whose tags or services changed. Traces lack it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub retagged: Vec<Retagged>,
    /// Members that began to drain. Traces lack it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub drained: Vec<String>,
    /// Members that ended their drain. Traces lack it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub undrained: Vec<String>,
    /// The services of the members that went, by member. Traces lack it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub departed_services: BTreeMap<String, Vec<String>>,
}

impl Changes {
    /// Whether nobody came or went.
    pub fn has_same_members(&self) -> bool {
        self.joined.is_empty() && self.departed().next().is_none()
    }

    /// Whether nobody came or went, no tag changed, and jobs at most started or completed a run.
    pub fn is_routine(&self) -> bool {
        self.has_same_members() && self.retagged.is_empty() && self.jobs.iter().all(JobChange::is_routine)
    }

    /// Whether a member began or ended a drain.
    pub const fn has_drains(&self) -> bool {
        !self.drained.is_empty() || !self.undrained.is_empty()
    }

    /// Removes the drains of members and of services.
    #[doc(hidden)]
    pub fn drop_drains(&mut self) {
        self.drained.clear();
        self.undrained.clear();
        for member in &mut self.retagged {
            member.services.retain(|it| !it.news().is_some_and(ServiceNews::is_drain));
        }
        self.retagged.retain(Retagged::has_news);
    }

    /// Returns the sentences about drains, tags, services and health checks.
    pub fn member_sentences(&self) -> impl Iterator<Item = String> {
        let drained = self.drained.iter().map(|name| drain_change(name, true));
        let undrained = self.undrained.iter().map(|name| drain_change(name, false));
        drained
            .chain(undrained)
            .chain(self.retagged.iter().filter(|it| it.has_news()).map(ToString::to_string))
    }

    /// Returns the first sentences about jobs, and then one that counts the rest.
    pub fn job_sentences(&self) -> impl Iterator<Item = String> {
        const SHOWN: usize = 4;
        let more = self.jobs.len().saturating_sub(SHOWN).saturating_add(self.more_jobs.unwrap_or(0));
        let first = self.jobs.iter().take(SHOWN).map(|job| job.text.clone());
        first.chain((more > 0).then(|| format!("{more} more about jobs")))
    }

    /// Returns the members that went, for whatever reason.
    pub fn departed(&self) -> impl Iterator<Item = &String> {
        [&self.left, &self.crashed, &self.expelled, &self.gone].into_iter().flatten()
    }

    /// Says how a member went, in the words after its name.
    #[doc(hidden)]
    pub fn departure(&self, member: &str) -> Option<&'static str> {
        let ways = [
            (&self.crashed, "failed"),
            (&self.left, "left"),
            (&self.expelled, "was removed by an operator"),
            (&self.gone, "went missing"),
        ];
        ways.into_iter().find(|(names, _)| names.iter().any(|it| it == member)).map(|(_, words)| words)
    }

    /// Returns the evidence against a member that crashed.
    pub fn evidence(&self, member: &str) -> Option<&Evidence> {
        self.removals.iter().find(|it| it.member == member).map(|it| &it.evidence)
    }

    /// Returns why an operator removed a member.
    pub fn expulsion(&self, member: &str) -> Option<&Expulsion> {
        self.expulsions.iter().find(|it| it.member == member)
    }
}

/// A member whose tags or services changed.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Retagged {
    /// Its name.
    pub member: String,
    /// All tags that it has now.
    #[schema(value_type = std::collections::BTreeMap<String, String>)]
    pub tags: Tags,
    /// Whether its health check passes. Present if that result is the only change beside `services`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub check_passes: Option<bool>,
    /// Why it fails, if that is a closed port.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// Set if it drains, so that a failed check is no fault.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub drains: Option<bool>,
    /// What happened to its named services.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub services: Vec<ServiceChange>,
    /// Set if no tag changed but the reserved ones in which named services travel.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub only_services: Option<bool>,
}

impl Retagged {
    /// Whether there is anything to tell. A new order of the same services is no news.
    #[doc(hidden)]
    pub const fn has_news(&self) -> bool {
        self.only_services.is_none() || !self.services.is_empty()
    }

    /// Says what has changed apart from the named services.
    fn own_sentence(&self) -> String {
        let member = &self.member;
        if let Some(passes) = self.check_passes {
            let service = self.tags.get(SERVICE_TAG).map(String::as_str);
            return check_result(member, service, passes, self.drains == Some(true), self.cause.as_deref());
        }
        let own_tags = self.tags.iter().filter(|(key, _)| !is_services_tag(key));
        let tags = Vec::from_iter(own_tags.map(|(key, value)| format!("{key}={value}")));
        if tags.is_empty() {
            return format!("{member} now has no tags");
        }
        format!("{member} now has the tags {}", tags.join(" "))
    }
}

impl std::fmt::Display for Retagged {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let own = self.only_services.is_none().then(|| self.own_sentence());
        let services = self.services.iter().map(|it| it.sentence(&self.member));
        f.write_str(&Vec::from_iter(own.into_iter().chain(services)).join("; "))
    }
}

/// What happened to one named service of a member.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ServiceChange {
    /// The service's name.
    pub service: String,
    /// What happened. `down_in_drain` is a failed check during a drain, which is no fault.
    pub change: ServiceChangeKind,
    /// Why it fails, unless that is its own check.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
}

impl ServiceChange {
    /// Says what happened, given the name of the service's member.
    pub fn sentence(&self, member: &str) -> String {
        let Self { service, change, cause } = self;
        let unknown = || format!("{service} on {member}: {change}");
        self.news().map_or_else(unknown, |news| news.sentence(member, service, cause.as_deref()))
    }

    fn news(&self) -> Option<ServiceNews> {
        ServiceNews::ALL.into_iter().find(|news| <&str>::from(*news) == self.change.as_str())
    }
}

words! {
    /// What can happen to a named service.
    ServiceChangeKind {
        Added = "added",
        Removed = "removed",
        NewPort = "new_port",
        Passing = "passing",
        Failing = "failing",
        DownInDrain = "down_in_drain",
        Drained = "drained",
        Undrained = "undrained",
    }
}

/// A member that failed a final check.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Removal {
    /// Its name.
    pub member: String,
    /// What the check found.
    pub evidence: Evidence,
}

/// A member that an operator removed.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Expulsion {
    /// Its name.
    pub member: String,
    /// The operator's reason.
    pub reason: String,
    /// The member that the operator asked.
    pub by: String,
}

/// One period in which a member owns a role.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Turn {
    /// The role.
    pub role: String,
    /// The turn's fencing token.
    pub token: u64,
}

/// A member's contact with others.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Contact {
    /// The members that it hears.
    pub heard_from: Vec<String>,
    /// The members that hear it.
    pub heard_by: Vec<String>,
}

/// The voters when the majority was lost or regained.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct QuorumChange {
    /// Voters in contact.
    pub seeds_reachable: usize,
    /// Voters that make a majority.
    pub seeds_needed: usize,
    /// All voters.
    pub seeds_total: usize,
    /// The voters out of contact.
    pub unreachable: Vec<String>,
}

/// What a seed answered.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct SeedReply {
    /// The seed.
    pub seed: String,
    /// Its answer, for people.
    pub answer: String,
    /// Which setting differs there, and what to do. Absent if none does, and in events stored before 0.1.11.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub advice: Option<String>,
}

/// How a final check ended.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct CheckResult {
    /// The suspect.
    pub member: String,
    /// The result.
    pub verdict: Verdict,
    /// What led to it.
    pub evidence: Evidence,
}

/// The quality of the path to a member.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Link {
    /// The other member.
    pub member: String,
    /// The share of packets from it that get lost, from 0 to 1.
    pub loss_in: f64,
    /// The same for packets to it.
    pub loss_out: f64,
    /// The round trip time, once measured.
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub rtt_us: Option<u64>,
}

/// The load on the machine, which explains most pauses.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Vitals {
    /// The share of the last 10 s in which programs waited for a CPU, if the system tells.
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required)]
    pub cpu_pressure: Option<f64>,
    /// Packets that did not fit the receive buffer since the last such report.
    pub datagrams_lost: u64,
}

words! {
    /// Why a member is out of its cluster.
    ExclusionCause {
        Crashed = "crashed",
        Expelled = "expelled",
        /// It missed the view that removed it, or its address changed.
        Missed = "unknown",
        MajorityRestarted = "majority_restarted",
        MajorityElsewhere = "majority_elsewhere",
        OtherCluster = "other_cluster",
        SeatTaken = "seat_taken",
        Recovered = "recovered",
    }
}
