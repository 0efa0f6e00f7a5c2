//! The catalogue of events.
//!
//! A member may act for the cluster only with a *lease*, which a majority of the voters renews. A
//! *role* is a job, lock or shard with one owner at a time.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::parts::{
    Changes, CheckResult, Contact, ExclusionCause, Link, QuorumChange, SeedReply, Turn, ViewSummary, Vitals,
};
use crate::evidence::{Evidence, Reason};

/// What happened. In JSON, the field `event` names the kind.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema, strum::IntoStaticStr)]
#[serde(tag = "event", rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
#[non_exhaustive]
pub enum EventKind {
    /// The process started. This event is printed, but not streamed.
    #[non_exhaustive]
    Started {
        /// The member's name.
        name: String,
        /// Its id.
        id: String,
        /// Where other members reach it.
        addr: String,
        /// Where it serves HTTP.
        #[serde(deserialize_with = "Option::deserialize")]
        #[schema(required)]
        http: Option<String>,
        /// Its process id.
        pid: u32,
        /// The path of its Unix socket.
        #[serde(skip_serializing_if = "Option::is_none")]
        socket: Option<String>,
    },
    /// The member has not joined yet. Start the missing seeds.
    #[non_exhaustive]
    Waiting {
        /// What each seed answered.
        seeds: Vec<SeedReply>,
        /// Why the cluster refused the member.
        #[serde(deserialize_with = "Option::deserialize")]
        #[schema(required)]
        refusal: Option<String>,
        /// The member's advertised address, if the cluster refused because it can't reach that.
        #[serde(skip_serializing_if = "Option::is_none")]
        unreachable: Option<String>,
        /// What to do.
        advice: String,
        /// True if the cluster refused for want of a majority that it has by now.
        #[serde(skip_serializing_if = "Option::is_none")]
        routine: Option<bool>,
    },
    /// The member is in the cluster.
    Joined(ViewSummary),
    /// The member is in the cluster again.
    Rejoined(ViewSummary),
    /// The member may act for the cluster.
    #[non_exhaustive]
    LeaseStarted {
        /// The lease's fencing token.
        token: u64,
    },
    /// The member must stop acting for the cluster.
    #[non_exhaustive]
    LeaseEnded {
        /// The lease's fencing token.
        token: u64,
    },
    /// The member owns a role.
    RoleAcquired(Turn),
    /// The member has lost a role.
    RoleLost(Turn),
    /// A role is being moved, or the member drains.
    HandoverAsked(Turn),
    /// Members, roles, tags or voters changed.
    #[non_exhaustive]
    ViewInstalled {
        /// The new view.
        #[serde(flatten)]
        view: ViewSummary,
        /// Who came and went.
        #[serde(flatten)]
        changes: Changes,
    },
    /// The member lost contact with the majority of the voters. Check the network.
    #[non_exhaustive]
    Isolated {
        /// What contact is left.
        #[serde(flatten)]
        contact: Contact,
        /// The load on the machine. Traces lack it.
        #[serde(flatten)]
        #[schema(value_type = Vitals)]
        vitals: Option<Vitals>,
    },
    /// The member is in contact with the majority again.
    Connected(Contact),
    /// The majority is missing. Start the voters in `unreachable`.
    QuorumLost(QuorumChange),
    /// The majority is back.
    QuorumRegained(QuorumChange),
    /// The member is out of its cluster.
    #[non_exhaustive]
    Excluded {
        /// A view that lacks it.
        view: u64,
        /// Why.
        cause: ExclusionCause,
        /// For `crashed`: what the others saw.
        #[serde(deserialize_with = "Option::deserialize")]
        #[schema(required)]
        evidence: Option<Evidence>,
        /// For `expelled`: the operator's reason.
        #[serde(skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
        /// For `expelled`: the member that the operator asked.
        #[serde(skip_serializing_if = "Option::is_none")]
        by: Option<String>,
        /// The load on the machine. Traces lack it.
        #[serde(flatten)]
        #[schema(value_type = Vitals)]
        vitals: Option<Vitals>,
    },
    /// This coordinator refused a member. Correct that member's settings.
    #[non_exhaustive]
    JoinerRefused {
        /// Its name.
        member: String,
        /// Its address.
        addr: String,
        /// Why, for people.
        reason: String,
        /// True if the coordinator only lacked a majority, as each new cluster does for a moment.
        #[serde(skip_serializing_if = "Option::is_none")]
        routine: Option<bool>,
    },
    /// This host has another address, so the member joins under a new id. If it was in a view,
    /// `excluded` follows.
    #[non_exhaustive]
    AddressChanged {
        /// The address that it advertised.
        from: String,
        /// The new one.
        to: String,
    },
    /// The clock of a voter shows another time. Synchronise the clocks.
    #[non_exhaustive]
    ClockDiffers {
        /// The voter.
        seed: String,
        /// The difference.
        by_ms: u64,
    },
    /// A process with other settings answers at a missing seed, so two clusters may run.
    SeedMisfit(SeedReply),
    /// An early warning: a member has missed a heartbeat, and does not respond. Only sent on request.
    #[non_exhaustive]
    MemberQuiet {
        /// Its name. It stays quiet until `member_heard`, or until it is removed.
        member: String,
    },
    /// A quiet member is heard again. Only sent on request.
    #[non_exhaustive]
    MemberHeard {
        /// Its name.
        member: String,
    },
    /// A member may have failed.
    #[non_exhaustive]
    MemberSuspected {
        /// The suspect.
        member: String,
        /// Who reported it.
        by: String,
        /// Why.
        reason: Reason,
        /// How long it had been silent.
        silent_for_ms: u64,
        /// The reason that an operator gave.
        #[serde(skip_serializing_if = "Option::is_none")]
        note: Option<String>,
    },
    /// A suspect turned out to be alive.
    #[non_exhaustive]
    MemberCleared {
        /// The former suspect.
        member: String,
        /// Who cleared it.
        by: String,
    },
    /// An owner was removed without proof of its death, so its roles wait for 1.25 member timeouts.
    #[non_exhaustive]
    TakeoverWaits {
        /// The former owner.
        member: String,
        /// The member that watched it.
        watcher: String,
        /// The condition that failed. The runbook for slow takeovers lists them.
        cause: String,
        /// The same for people.
        reason: String,
    },
    /// This member checks a suspect.
    #[non_exhaustive]
    FinalCheckStarted {
        /// The suspect.
        member: String,
        /// Why.
        reason: Reason,
    },
    /// The suspect is alive.
    FinalCheckPassed(CheckResult),
    /// The suspect is gone or silent.
    FinalCheckFailed(CheckResult),
    /// Packets between two members get lost. Check the network if it lasts.
    LinkDegraded(Link),
    /// The loss has ended.
    LinkRecovered(Link),
    /// This process stood still. Check CPU and memory if it repeats.
    #[non_exhaustive]
    Paused {
        /// For how long.
        for_ms: u64,
        /// The load on the machine. Traces lack it.
        #[serde(flatten)]
        #[schema(value_type = Vitals)]
        vitals: Option<Vitals>,
    },
    /// Another member coordinates.
    #[non_exhaustive]
    CoordinatorChanged {
        /// The former coordinator.
        from: String,
        /// The new one.
        to: String,
    },
    /// The reader has missed events. Ask for the view.
    #[non_exhaustive]
    Lagged {
        /// How many. After a restart, this is a lower bound.
        missed: u64,
        /// True if the member restarted, or the id came from another member. Otherwise the reader was too slow.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        restarted: bool,
    },
    /// The member ended. No event follows.
    #[non_exhaustive]
    Stopped {
        /// Why, such as `left`, `excluded` or `join_failed`.
        reason: String,
        /// For `join_failed`: why the cluster refused the member, or null.
        #[serde(default, deserialize_with = "present")]
        #[schema(value_type = Option<String>)]
        #[serde(skip_serializing_if = "Option::is_none")]
        refusal: Option<Option<String>>,
        /// For `join_failed`: what each seed answered.
        #[serde(skip_serializing_if = "Option::is_none")]
        seeds: Option<Vec<SeedReply>>,
        /// For `join_failed`: how long the member tried.
        #[serde(skip_serializing_if = "Option::is_none")]
        tried_for_ms: Option<u64>,
    },
    /// Two clusters of replicas have become one. Until then, jobs may have run twice.
    #[non_exhaustive]
    Reunited {
        /// The id of the older cluster, which goes on.
        cluster_id: String,
        /// Its fencing token.
        token: u64,
        /// The id of the younger cluster, which has ended.
        former_cluster_id: String,
        /// Its last fencing token.
        former_token: u64,
        /// Both worked for at most this long.
        overlap_ms: u64,
    },
    /// An event that this release does not know.
    #[serde(other)]
    Unknown,
}

/// Tells a null from a missing field.
fn present<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Option<Option<String>>, D::Error> {
    Option::deserialize(from).map(Some)
}
