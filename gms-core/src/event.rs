//! The [`Event`]s that a member reports to its application, and its [`Status`].
//!
//! The *seeds* are the addresses of the voters, and the *coordinator* is the voter that proposes
//! [views](crate::view). A *role* is a job or lock with one owner at a time, and a *turn* is
//! one term of ownership.
//!
//! A member may act for the cluster only while it has a *lease*, which contact with a majority of
//! the voters renews. A *token* is a fencing token: a growing number with which a store can reject
//! writes from former owners. A process gets a new id, or *incarnation*, each time it joins.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use crate::evidence::{Evidence, Reason, Verdict};
use crate::member::{ClusterId, Member, MemberId};
use crate::model::proof::NoProof;
use crate::model::token::Token;
use crate::seeds::SeedName;
use crate::view::{Change, View, ViewId};

pub(crate) mod misfit;
mod search;
pub(crate) mod status;
mod view_change;
mod warning;

pub use search::Search;
pub use status::{Delays, LeaseStatus, MemberRow, MemberStatus, SeedRow, State, Status};
pub use view_change::{ExpelledMember, Removed, ViewChange};
pub use warning::{SharedSeedName, Warning};

pub use crate::message::refusal::JoinRefusal;

pub(crate) use misfit::Misfit;

/// The id and name of the member that an event is about. It may have left the view.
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

/// How many seeds this member reaches, and how many a quorum needs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct QuorumReport {
    /// The number of seeds in contact, including this member if it is one.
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
    /// Names of the members heard within the member timeout, or half of it for [`Event::Isolated`].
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
    /// A later view lacks the member, and it missed the change that says why. Also follows
    /// [`Event::AddressChanged`].
    Unknown,
    /// Too many seeds restarted: the remaining ones can't form a majority.
    MajorityRestarted,
    /// A majority of the voters is up again, but too few of them are still in this member's view.
    /// Also ends a first start that lacks a founder.
    MajorityElsewhere,
    /// The seeds have formed another working cluster.
    OtherCluster,
    /// Another process has taken this member's vote: it responds at this seed's name.
    SeatTaken,
    /// An operator declared a majority of this view's seeds permanently lost.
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

    /// Returns whether the member abandoned the view by itself, so that it may rejoin at once.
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
    /// The member abandoned its view by itself, for example because too many of the view's seeds
    /// have restarted, or because the seeds have formed another cluster.
    #[strum(serialize = "let_go")]
    Abandoned,
    /// The member was told to stop at once, or its own loop died.
    Aborted,
    /// The transport failed with this message.
    TransportFailed(String),
    /// The member did not join, because a seed's name resolves both to it and to another process.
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
    /// The seed's name alternates between this process and another one.
    TwoProcesses,
    /// The seed is a process that is in no cluster yet.
    NotInCluster,
    /// The seed is in a cluster that has lost its majority.
    Isolated,
    /// The seed has another seed list. It may be in no cluster yet.
    OtherSeeds(String),
    /// The seed is a replica, which has `--join any:`, and this process lists fixed voters.
    Replica,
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

    /// Returns whether this is a configuration mismatch, which lasts until one side restarts with
    /// other settings.
    pub const fn is_misfit(&self) -> bool {
        matches!(self, Self::OtherCluster(_) | Self::OtherSeeds(_) | Self::Replica | Self::Misfit(_))
    }
}

/// Why a join ended without success.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct JoinFailure {
    /// The last rejection, if any.
    pub refusal: Option<JoinRefusal>,
    /// Whom the member asked, and what they last answered.
    pub search: Box<Search>,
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
    /// The member has installed a new view.
    ViewInstalled(Arc<ViewChange>),
    /// This member suspects another, or has received an accusation.
    MemberSuspected {
        /// The suspect.
        member: Subject,
        /// The member that reported the suspect.
        by: Subject,
        /// Why the member is suspected.
        reason: Reason,
        /// How long the accuser had not heard from the suspect.
        silent_for: Duration,
    },
    /// This member has started the last check before a suspect's removal.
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
    /// The suspect is gone or stayed silent; its removal follows when a majority agrees. After a split, the
    /// check may be repeated first.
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
    /// The member has joined again under a new id, after an exclusion.
    Rejoined {
        /// The view that contains this member.
        view: Arc<View>,
    },
    /// This process was paused.
    Paused {
        /// How long the pause lasted.
        lasted: Duration,
    },
    /// The link to a live member has degraded.
    LinkDegraded(LinkReport),
    /// A degraded link has recovered.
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
    /// The role should move: the application should finish its work and release the turn, which
    /// stays valid until then.
    HandoverAsked {
        /// The role's name.
        role: String,
        /// The token of the turn.
        token: Token,
    },
    /// The member is in no cluster yet.
    Waiting {
        /// Whom it asks, and what they last answered.
        search: Search,
        /// The last rejection, if any.
        refusal: Option<JoinRefusal>,
    },
    /// A seed's wall clock differs from this host's. A new cluster takes its first token from a
    /// seed's clock, so with a large difference, tokens could decrease after a full restart.
    ClockDiffers {
        /// The seed's name.
        seed: SeedName,
        /// The absolute difference between the two wall clocks.
        by: Duration,
    },
    /// A process with other settings answers at the name of a seed that is missing. Two clusters
    /// may be running.
    SeedMisfit {
        /// The seed's name.
        seed: SeedName,
        /// The answer that shows the mismatch.
        answer: SeedAnswer,
    },
    /// This member, as coordinator, rejects a process that wants to join.
    JoinerRefused {
        /// The process that asked to join.
        joiner: Subject,
        /// The joiner's address.
        address: SocketAddr,
        /// Why the join was rejected.
        reason: JoinRefusal,
    },
    /// The coordinator has changed.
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
    /// An owner was removed, but nothing proves that its process has died. It may still be working,
    /// so its roles wait for 1.25 member timeouts before they move.
    #[non_exhaustive]
    TakeoverWaits {
        /// The former owner.
        member: Subject,
        /// The member that kept an idle connection to the former owner, to notice a crash. Only it
        /// knows how that connection ended, which is what can prove a death.
        watcher: Subject,
        /// Why there is no proof, as far as this member knows.
        why: NoProof,
    },
    /// This host has another address. The member gives up its view, if it has one, and joins under
    /// a new id.
    #[non_exhaustive]
    AddressChanged {
        /// The previously advertised address.
        from: SocketAddr,
        /// The newly advertised address.
        to: SocketAddr,
    },
    /// An early warning: a member has missed a heartbeat, and does not respond. This is local
    /// advice, which removes no member. Only readers that ask for it get this event.
    Quiet {
        /// The member. It stays quiet until it is heard again or removed.
        member: Arc<Member>,
    },
    /// A member is no longer [quiet](Self::Quiet). Only readers that ask for it get this event.
    HeardAgain {
        /// The member.
        member: Arc<Member>,
    },
    /// Replicas of a younger cluster, which has acted beside this one, have come over.
    Reunited(Reunion),
}

/// Two clusters of replicas that have become one.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Reunion {
    /// The older cluster, which goes on.
    pub cluster: ClusterId,
    /// Its fencing token, which now exceeds those of both clusters.
    pub token: Token,
    /// The younger cluster.
    pub former: ClusterId,
    /// The largest token that the younger cluster's members brought.
    pub former_token: Token,
    /// Both clusters acted for at most this long, by the wall clocks.
    pub overlap: Duration,
}

/// A link's quality, as one member measures it from sequence numbers and acks.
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
