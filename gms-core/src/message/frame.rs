//! Frames: the messages that travel on reliable streams.
//!
//! They cover joining, deciding the next view by Paxos, and distributing it. `base` is always the
//! view whose successor is being decided.
//!
//! A silent suspect first fails the coordinator's final check. Its removal then needs removal votes
//! from a majority of the voters. Such a vote says that the voter has not heard the suspect for the
//! removal timeout, and stops renewing its lease.
//!
//! The *seeds* are the addresses of the voters, and the *coordinator* leads the voters.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::config::TimingOverrides;
use crate::member::{Endpoint, Member, MemberId};
use crate::seeds::SeedList;
use crate::view::{Change, Digest, ViewId};

use super::{
    AccusationId, Asked, Ballot, ChangeRequest, CheckId, ClusterInfo, Header, Installation, JoinRefusal,
    Refusal, RemovalTarget, SuspectRequest,
};

/// A message of the stream channel.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Frame {
    /// The header: sender, recipient and the sender's state.
    pub header: Header,
    /// The message's type and payload.
    pub body: FrameBody,
}

/// Bodies of frames.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, strum::EnumCount, strum::IntoStaticStr)]
pub enum FrameBody {
    /// An accusation, like the datagram of the same name, but with the whole list.
    SuspectMembers {
        /// The accusation's id.
        accusation: AccusationId,
        /// The suspects.
        requests: Vec<SuspectRequest>,
    },
    /// Requests a voter's removal votes. It responds `RemovalVote`, `NotYet` or `Heard` for each
    /// suspect.
    #[strum(serialize = "Fence")]
    RequestRemovalVote {
        /// The view whose successor is being decided.
        base: ViewId,
        /// Digest of the base view.
        base_digest: Digest,
        /// The suspects to remove.
        members: Vec<RemovalTarget>,
    },
    /// Grants a removal vote, which stays in force until the next view.
    #[strum(serialize = "Fenced")]
    RemovalVote {
        /// The view in which the vote was requested.
        base: ViewId,
        /// The suspect.
        member: MemberId,
        /// The final check named in the request.
        check: CheckId,
    },
    /// Defers a removal vote. If the suspect stays silent, the voter grants it later by itself.
    NotYet {
        /// The view in which the vote was requested.
        base: ViewId,
        /// The suspect.
        member: MemberId,
        /// The final check named in the request.
        check: CheckId,
        /// The time left until the sender can grant the vote.
        left: Duration,
    },
    /// Reports that the voter has heard the suspect since the final check started. The proposer
    /// drops its suspicion.
    Heard {
        /// The view in which the vote was requested.
        base: ViewId,
        /// The suspect.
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
    /// A join request. The coordinator responds with `Install`, `Admitted` or `JoinRefused`, and
    /// other members redirect with `Coordinator`. Seeds also exchange it to bootstrap a cluster.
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
    /// Rejects a join request.
    JoinRefused {
        /// Why the request was rejected.
        reason: JoinRefusal,
    },
    /// Requests a view change from the coordinator. Retries go to all voters.
    Request(ChangeRequest),
    /// Paxos phase 1a: a new coordinator asks the voters for a promise. Answered by `Promised` or
    /// `Refused`.
    #[strum(serialize = "Promise")]
    RequestPromise {
        /// The coordinator's ballot.
        ballot: Ballot,
        /// The view whose successor is to be decided.
        base: ViewId,
        /// Digest of the base view.
        base_digest: Digest,
    },
    /// Paxos phase 1b: a voter will accept no lower ballot.
    Promised {
        /// The ballot promised.
        ballot: Ballot,
        /// The view whose successor is being decided.
        base: ViewId,
        /// The change accepted before, and in which ballot.
        accepted: Option<(Ballot, Change)>,
    },
    /// Paxos phase 2a: the coordinator asks the voters to accept a change. Answered by `Accepted`
    /// or `Refused`.
    #[strum(serialize = "Prepare")]
    RequestAccept {
        /// The coordinator's ballot.
        ballot: Ballot,
        /// The change proposed.
        change: Change,
    },
    /// Paxos phase 2b: a voter has accepted the change.
    Accepted {
        /// The ballot accepted.
        ballot: Ballot,
        /// The view whose successor is being decided.
        base: ViewId,
    },
    /// A voter's rejection of a ballot, in either phase.
    Refused {
        /// The rejected ballot.
        ballot: Ballot,
        /// The base view of the rejected request.
        base: ViewId,
        /// Why the ballot was rejected.
        why: Refusal,
    },
    /// Acknowledges an `Install`. The coordinator waits for these before it tells a leaving member
    /// that it may stop.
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
    /// Notifies a joiner that it is a member, when the view is too large for the coordinator to
    /// send to every joiner. The joiner fetches it by sending `Join` to `giver`.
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
    /// Returns the message's name in traces.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Request(request) => request.into(),
            _ => self.into(),
        }
    }
}
