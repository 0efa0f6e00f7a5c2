//! The payloads of the messages that decide and distribute views.
//!
//! Each view is one instance of Paxos, whose value is a change to the previous view, the base.
//! Removing a silent member first needs a majority of removal votes. With such a vote, a voter
//! promises to stop sending the acks that renew that member's lease. The promise lasts until the
//! next view. The *coordinator* is the leader, and the usual proposer.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::member::MemberId;
use crate::view::{Change, Digest, View, ViewId};

use super::CheckId;

/// A Paxos ballot. Ballots are ordered by round; within a round, the lower `place` wins.
///
/// Round 0 belongs to the base view's coordinator, and needs no phase 1.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub struct Ballot {
    /// The round.
    pub round: u32,
    /// The proposer's index in the base view's coordinator succession: 0 for the coordinator.
    pub place: u32,
}

impl Ord for Ballot {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.round.cmp(&other.round).then_with(|| other.place.cmp(&self.place))
    }
}

impl PartialOrd for Ballot {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

/// Why a voter rejects a ballot.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Refusal {
    /// A higher ballot was promised.
    Promised(Ballot),
    /// The voter has installed a different view, with this number.
    OtherView(ViewId),
}

/// Why a member needs a new view to clear the votes of an abandoned decision.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum UnfinishedReason {
    /// The member accepted a change, but has not received the resulting view.
    Accepted,
    /// The member granted a removal vote long ago.
    RemovalVote,
    /// The member hears a majority but lacks its acks, perhaps because of removal votes against it.
    Isolated,
}

/// The subject of a removal vote: a member that a proposer wants to remove for silence.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RemovalTarget {
    /// The suspect.
    pub member: MemberId,
    /// The final check that found the member silent.
    pub check: CheckId,
    /// Time since that check began.
    pub age: Duration,
}

/// A decided change.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Decided {
    /// The change.
    pub change: Change,
    /// Digest of the view that results from the change.
    pub digest: Digest,
}

/// What [`FrameBody::Install`](super::FrameBody::Install) carries.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Installation {
    /// Decided changes, oldest first, each the base of the next.
    Changes(Vec<Decided>),
    /// A full view, for a joiner or a member that is too far behind.
    Whole {
        /// The view.
        view: Box<View>,
        /// What remains of the cluster's startup grace period, in which no member may act.
        startup_grace: Duration,
    },
}
