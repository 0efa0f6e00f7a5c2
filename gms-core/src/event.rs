//! What events carry, and a member's account of itself.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use crate::evidence::{Evidence, Reason, Verdict};
use crate::member::{Member, MemberId};
use crate::proof::NoProof;
use crate::seeds::SeedName;
use crate::token::Token;
use crate::view::{Change, View, ViewId};

mod display;
mod explain;
mod status;
mod view_change;
mod warning;

pub use explain::advice;
pub use status::{Lease, MemberRow, MemberStatus, SeedRow, State, Status};
pub use view_change::{ExpelledMember, Removed, ViewChange};
pub use warning::{SharedSeedName, Warning};

pub use crate::message::JoinRefusal;

/// Why a peer is incompatible with this member.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
#[doc(alias = "mismatch")]
pub enum Misfit {
    /// The peer uses another transport.
    #[error("speaks another transport")]
    Transport,
    /// The peer belongs to a cluster of another name.
    #[error("belongs to a cluster of another name")]
    Cluster,
    /// One of the two refuses the other's certificate, or lacks one.
    #[error("does not accept this member's certificate, or has none that this member accepts")]
    Certificate,
    /// The two have no cluster key in common, or only one of them has any.
    #[error("does not have the same cluster key as this member")]
    Key,
}

/// A member as events name it, also after it left the view.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Subject {
    /// The id of the member's incarnation.
    pub id: MemberId,
    /// The member's name.
    pub name: String,
}

impl From<&Member> for Subject {
    fn from(member: &Member) -> Self {
        Self { id: member.id, name: member.name.clone() }
    }
}

/// Seats that decide whether a side may go on.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct QuorumReport {
    /// Seeds in contact, the own one included.
    pub seeds_reachable: usize,
    /// The number of seeds needed for a quorum.
    pub seeds_needed: usize,
    /// The total number of seeds.
    pub seeds_total: usize,
    /// Seeds that are not in contact.
    pub unreachable: Vec<SeedName>,
}

/// Two-way contact as a member sees it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ContactReport {
    /// Names of the members heard within T, or within T/2 for [`Event::Isolated`].
    pub heard_from: Vec<String>,
    /// Names of the members that showed within that time that they heard this one.
    pub heard_by: Vec<String>,
}

/// Why a member was excluded from the cluster without asking to leave.
#[derive(Clone, PartialEq, Eq, Debug, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum ExclusionCause {
    /// The failure detector declared the member dead, on this evidence.
    Crashed(Arc<Evidence>),
    /// An operator removed the member.
    Expelled {
        /// The operator's reason.
        reason: String,
        /// Name of the member at which the operator asked.
        by: String,
    },
    /// The single changes are not known; a view of its own former members does not contain it. Also follows
    /// [`Event::AddressChanged`].
    Unknown,
    /// Too many seeds restarted: the remaining ones can't form a majority.
    MajorityRestarted,
    /// A majority of the seeds is up again, but not enough of them are left of this member's view.
    MajorityElsewhere,
    /// The seeds have another cluster, which works.
    OtherCluster,
    /// Another process answers at the name of this member's seed.
    SeatTaken,
    /// An operator gave up the seeds that were a majority of this member's view.
    Recovered,
}

impl ExclusionCause {
    /// Why `me` is out after `change`.
    pub(crate) fn of(change: &Change, me: &MemberId) -> Self {
        if let Some(crashed) = change.crashed.iter().find(|c| c.member == *me) {
            return Self::Crashed(Arc::clone(&crashed.evidence));
        }
        let expelled = change.expelled.iter().find(|e| e.member == *me);
        expelled.map_or(Self::Unknown, |e| Self::Expelled { reason: e.reason.clone(), by: e.by.clone() })
    }

    /// Whether the member gave up by itself, so that it may come back at once.
    pub const fn is_own_choice(&self) -> bool {
        matches!(
            self,
            Self::MajorityRestarted
                | Self::MajorityElsewhere
                | Self::OtherCluster
                | Self::SeatTaken
                | Self::Recovered
        )
    }
}

/// Why a member stopped.
#[derive(Clone, PartialEq, Eq, Debug, strum::IntoStaticStr)]
#[non_exhaustive]
#[strum(serialize_all = "snake_case")]
pub enum StopReason {
    /// The member left: a view without it was decided.
    Left,
    /// The member asked to leave, and no view without it came within the leave timeout.
    LeaveTimedOut,
    /// The member could not join.
    JoinFailed(JoinFailure),
    /// The cluster removed the member from the view. The preceding event has the details.
    Excluded,
    /// The member gave up its view, because that view could make no more decisions or the cluster had moved
    /// on.
    LetGo,
    /// The member was told to stop at once, or its own loop died.
    Aborted,
    /// The transport failed with this message.
    TransportFailed(String),
    /// The member refused to join, because a seed's name leads both to it and elsewhere.
    SharedSeedName(SharedSeedName),
}

/// What one seed answered to a joiner.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SeedAnswer {
    /// The seed did not answer.
    NoAnswer,
    /// The seed refused the connection: nothing listens at its address.
    Refused,
    /// The seed's name does not resolve.
    Unresolved,
    /// The seed is this process.
    ThisProcess,
    /// The seed's name leads to this process and to another one in turn.
    TwoProcesses,
    /// The seed is a process that is in no cluster yet.
    NotInCluster,
    /// The seed is in a cluster that has lost its majority.
    Isolated,
    /// The seed is in a cluster with other seeds.
    OtherSeeds(String),
    /// The seed named a coordinator.
    Coordinator(SocketAddr),
    /// The seed belongs to a cluster of another name.
    OtherCluster(String),
    /// The process at the seed's address is incompatible with this member.
    Misfit(Misfit),
}

impl SeedAnswer {
    /// Whether a process answered: this one or another.
    pub const fn is_from_process(&self) -> bool {
        !matches!(self, Self::NoAnswer | Self::Refused | Self::Unresolved)
    }

    /// Whether it stays so until the seed or this member is started with other settings.
    pub const fn is_misfit(&self) -> bool {
        matches!(self, Self::OtherCluster(_) | Self::OtherSeeds(_) | Self::Misfit(_))
    }
}

/// Why a join ended without success.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct JoinFailure {
    /// The last refusal, if any came.
    pub refusal: Option<JoinRefusal>,
    /// Each seed asked and what it last answered.
    pub seeds: Vec<(SeedName, SeedAnswer)>,
    /// How long the member tried to join.
    pub tried_for: Duration,
}

/// What happened, in the order in which the member saw it. It prints as one line for a log.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Event {
    /// The member is in a view for the first time.
    Joined {
        /// The first view that this member installed.
        view: Arc<View>,
    },
    /// A view is in place.
    ViewInstalled(Arc<ViewChange>),
    /// A member is suspected, by this member or by one that told it.
    MemberSuspected {
        /// The suspect.
        member: Subject,
        /// The accuser.
        by: Subject,
        /// Why the member is suspected.
        reason: Reason,
        /// How long the accuser had not heard from the suspect.
        silent_for: Duration,
    },
    /// This member looks at a suspect for the last time.
    FinalCheckStarted {
        /// The suspect.
        member: Subject,
        /// Why the final check started.
        reason: Reason,
    },
    /// The suspect answered.
    FinalCheckPassed {
        /// The suspect.
        member: Subject,
        /// The observations that led to the verdict.
        evidence: Arc<Evidence>,
    },
    /// The suspect is gone or stayed silent; its removal follows when a majority agrees.
    FinalCheckFailed {
        /// The suspect.
        member: Subject,
        /// `gone` or `silent`.
        verdict: Verdict,
        /// The observations that led to the verdict.
        evidence: Arc<Evidence>,
    },
    /// A suspicion ended without removal.
    MemberCleared {
        /// The former suspect.
        member: Subject,
        /// The member that cleared the suspicion: the suspect itself, or its checker.
        by: Subject,
    },
    /// The majority can't be reached.
    QuorumLost(QuorumReport),
    /// The majority is reached again.
    QuorumRegained(QuorumReport),
    /// Two-way contact to a majority has lapsed: stop acting for the cluster.
    Isolated(ContactReport),
    /// Two-way contact to a majority is back.
    Connected(ContactReport),
    /// This incarnation is out of the view.
    Excluded {
        /// The number of the view that it is not in.
        view: ViewId,
        /// Why this member was excluded.
        cause: ExclusionCause,
    },
    /// A new incarnation is in, after an exclusion.
    Rejoined {
        /// The view that contains this member.
        view: Arc<View>,
    },
    /// This process stood still.
    Paused {
        /// How long the pause lasted.
        lasted: Duration,
    },
    /// A pair's link works badly while the member lives.
    LinkDegraded(LinkReport),
    /// A pair's link works again.
    LinkRecovered(LinkReport),
    /// The member may act for the cluster from now on, until its lease ends.
    LeaseStarted {
        /// The token of the view in which the lease started.
        token: Token,
    },
    /// The member may no longer act for the cluster.
    LeaseEnded {
        /// The token with which the lease started.
        token: Token,
    },
    /// The member owns a role from now on, until the turn ends.
    RoleAcquired {
        /// The role's name.
        role: String,
        /// The token of the turn: larger than that of every earlier turn of this role.
        token: Token,
    },
    /// A turn has ended: the application must stop working on the role.
    RoleLost {
        /// The role's name.
        role: String,
        /// The token of the turn.
        token: Token,
    },
    /// The role is wanted elsewhere: the application should finish its work and give the turn up. It goes on until then.
    HandoverAsked {
        /// The role's name.
        role: String,
        /// The token of the turn.
        token: Token,
    },
    /// The member is in no cluster yet: what each seed last answered.
    Waiting {
        /// Each seed, with its last answer.
        seeds: Vec<(SeedName, SeedAnswer)>,
        /// The last refusal, if any came.
        refusal: Option<JoinRefusal>,
    },
    /// The clock of a seed's host shows another time than this one's. Tokens may go back if the difference grows.
    ClockDiffers {
        /// The seed's name.
        seed: SeedName,
        /// The absolute difference between the two wall clocks.
        by: Duration,
    },
    /// A process with other settings answers at the name of a seed that is missing. Two clusters may be running.
    SeedMisfit {
        /// The seed's name.
        seed: SeedName,
        /// The answer that shows the mismatch.
        answer: SeedAnswer,
    },
    /// This member, as coordinator, refuses a process that wants to join.
    JoinerRefused {
        /// The process that asked to join.
        joiner: Subject,
        /// The joiner's address.
        address: SocketAddr,
        /// Why the join was refused.
        reason: JoinRefusal,
    },
    /// Another member coordinates.
    CoordinatorChanged {
        /// The previous coordinator.
        from: Subject,
        /// The new coordinator.
        to: Subject,
    },
    /// The member stopped; nothing follows.
    Stopped {
        /// Why the member stopped.
        reason: StopReason,
    },
    /// The reader was too slow: this many events are missing before the next one.
    Lagged(u64),
    /// An owner was removed without proof of its death, so its roles wait for 1.25 member timeouts.
    #[non_exhaustive]
    TakeoverWaits {
        /// The former owner.
        member: Subject,
        /// The member before the former owner in the ring. Only the watcher knows how its connection ended.
        watcher: Subject,
        /// The condition that failed, as far as this member knows.
        why: NoProof,
    },
    /// This host has another address. The member gives up its view, if it has one, and joins under a new id.
    #[non_exhaustive]
    AddressChanged {
        /// The previously advertised address.
        from: SocketAddr,
        /// The newly advertised address.
        to: SocketAddr,
    },
}

/// A link as one member measures it from numbers and echoes.
#[derive(Clone, PartialEq, Debug)]
pub struct LinkReport {
    /// The member at the other end of the link.
    pub member: Subject,
    /// Share of datagrams towards this member that were lost, 0 to 1.
    pub loss_in: f32,
    /// Share of datagrams from this member that were lost, 0 to 1.
    pub loss_out: f32,
    /// Smoothed round trip, if measured.
    pub rtt: Option<Duration>,
}

impl Eq for LinkReport {}
