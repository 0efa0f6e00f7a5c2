//! The frames: fences, founding, joining, agreement, installation.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::config::TimingOverrides;
use crate::member::{Endpoint, Member, MemberId};
use crate::seeds::SeedList;
use crate::view::{Change, Digest, ViewId};

use super::{
    AccusationId, Asked, Ballot, ChangeRequest, CheckId, ClusterInfo, FenceTarget, Head, Installation,
    JoinRefusal, Refusal, SuspectRequest,
};

/// A message of the stream channel.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Frame {
    /// The header: sender, recipient and the sender's state.
    pub head: Head,
    /// The message's type and payload.
    pub body: FrameBody,
}

/// Bodies of frames.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, strum::EnumCount, strum::IntoStaticStr)]
pub enum FrameBody {
    /// Accuses members, like the datagram of the same name, but with the whole list.
    SuspectMembers {
        /// The accusation's id.
        accusation: AccusationId,
        /// The accused.
        requests: Vec<SuspectRequest>,
    },
    /// Proposer to holders of seats: may these be removed for silence? Answered by `Fenced`, `NotYet` or `Heard` per member.
    Fence {
        /// The view whose successor is being decided.
        base: ViewId,
        /// Digest of the base view.
        base_digest: Digest,
        /// The members to fence.
        members: Vec<FenceTarget>,
    },
    /// Member to proposer: granted, until a newer view.
    Fenced {
        /// The base of the fence.
        base: ViewId,
        /// The fenced member.
        member: MemberId,
        /// The final check named in the request.
        check: CheckId,
    },
    /// Member to proposer: not silent for long enough here; will be granted unasked after this time.
    NotYet {
        /// The base of the fence.
        base: ViewId,
        /// The member that the proposer asked to fence.
        member: MemberId,
        /// The final check named in the request.
        check: CheckId,
        /// The time left until the sender can grant the fence.
        left: Duration,
    },
    /// Member to proposer: heard since the final check began. The proposer clears the member.
    Heard {
        /// The base of the fence.
        base: ViewId,
        /// The member that the proposer asked to fence.
        member: MemberId,
        /// The final check named in the request.
        check: CheckId,
    },
    /// Asks a seed for the coordinator, like the datagram of the same name.
    FindCoordinator {
        /// The name of the cluster that the joiner looks for.
        cluster_name: String,
        /// The joiner.
        asker: MemberId,
        /// When the joiner asked, on its own clock.
        asked: Asked,
        /// The joiner's seed list.
        seeds: SeedList,
    },
    /// Answers a search for the coordinator, like the datagram of the same name.
    Coordinator(ClusterInfo),
    /// Joiner to coordinator. Answered by `Install` or `JoinRefused`, or by `Coordinator` where somebody else is. Also among
    /// processes that are in no cluster: the first of them founds one with those who asked it.
    Join {
        /// The name of the cluster to join.
        cluster_name: String,
        /// The joiner's record.
        member: Box<Member>,
        /// Timing that the joiner sets explicitly.
        timing: TimingOverrides,
        /// The joiner's seed list.
        seeds: SeedList,
    },
    /// Coordinator to joiner: the join is refused.
    JoinRefused {
        /// Why the join was refused.
        reason: JoinRefusal,
    },
    /// Member to coordinator, and to all holders of seats if no view answers it.
    Request(ChangeRequest),
    /// Paxos phase 1a, which the literature calls *Prepare*: a new coordinator asks the voters for a promise.
    /// Answered by `Promised` or `Refused`.
    #[doc(alias = "phase 1a")]
    Promise {
        /// The coordinator's ballot.
        ballot: Ballot,
        /// The view whose successor is to be decided.
        base: ViewId,
        /// Digest of the base view.
        base_digest: Digest,
    },
    /// Paxos phase 1b, which the literature calls *Promise*: a voter will accept no lower ballot.
    #[doc(alias = "phase 1b")]
    Promised {
        /// The ballot promised.
        ballot: Ballot,
        /// The view whose successor is being decided.
        base: ViewId,
        /// The change accepted before, and in which ballot.
        accepted: Option<(Ballot, Change)>,
    },
    /// Paxos phase 2a, which the literature calls *Accept*: the coordinator asks the voters to accept a change.
    /// Despite its name, this is not phase 1. Answered by `Accepted` or `Refused`.
    #[doc(alias("Accept", "phase 2a"))]
    Prepare {
        /// The coordinator's ballot.
        ballot: Ballot,
        /// The change proposed.
        change: Change,
    },
    /// Paxos phase 2b: a voter has accepted the change.
    #[doc(alias = "phase 2b")]
    Accepted {
        /// The ballot accepted.
        ballot: Ballot,
        /// The view whose successor is being decided.
        base: ViewId,
    },
    /// Member to coordinator: neither promised nor accepted.
    Refused {
        /// The ballot refused.
        ballot: Ballot,
        /// The base view of the refused request.
        base: ViewId,
        /// Why the ballot was refused.
        why: Refusal,
    },
    /// Acknowledges an `Install`, so that its sender can release leaving members.
    Installed {
        /// The view installed.
        view: ViewId,
    },
    /// Delivers a view, from the coordinator or in reply to a request. Answered by `Installed`.
    Install(Installation),
    /// Asks a member with a newer view to send it. Answered by `Install`.
    ViewRequest {
        /// The number of the sender's current view.
        held: ViewId,
    },
    /// Coordinator to joiner, in place of a view that is too large for it to send to all who join: it is a member. The
    /// joiner asks the giver, by `Join`.
    Admitted {
        /// The view that contains the joiner.
        view: ViewId,
        /// The member from which the joiner can fetch the view.
        giver: MemberId,
        /// The giver's addresses.
        endpoint: Endpoint,
    },
}

impl FrameBody {
    /// The message's name, as in the catalogue.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Request(request) => request.into(),
            _ => self.into(),
        }
    }
}
