//! Lets the model checker inspect and hash a Paxos proposer. The hash leaves out timers, so that
//! states that differ only in time are merged.

use std::hash::{Hash, Hasher};

use crate::testing::*;

use super::{ProposalStage, Proposer};

impl Hash for Proposer {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.highest.hash(state);
        match &self.stage {
            ProposalStage::Idle => 0_u8.hash(state),
            ProposalStage::AwaitingPromises { ballot, promised } => {
                (1_u8, ballot).hash(state);
                for (member, accepted) in promised {
                    (member, accepted.as_ref().map(|(ballot, change)| (ballot, change.digest()))).hash(state);
                }
            }
            ProposalStage::Promised { ballot, value } => {
                (2_u8, ballot, value.as_ref().map(Change::digest)).hash(state);
            }
            ProposalStage::Accepting { ballot, change, accepted } => {
                (3_u8, ballot, change.digest(), accepted).hash(state);
            }
        }
    }
}

impl Proposer {
    /// Whether this answer of `from` to the ballot under way would be the first.
    pub(crate) fn awaits(&self, from: &MemberId, answer: &FrameBody) -> bool {
        match (&self.stage, answer) {
            (
                ProposalStage::AwaitingPromises { ballot: mine, promised },
                FrameBody::Promised { ballot, .. },
            ) => mine == ballot && !promised.contains_key(from),
            (ProposalStage::Accepting { ballot: mine, accepted, .. }, FrameBody::Accepted { ballot, .. }) => {
                mine == ballot && !accepted.contains(from)
            }
            (_, FrameBody::Refused { ballot, .. }) => self.ballot() == Some(*ballot),
            _ => false,
        }
    }

    /// The round under way; 0 if there is none.
    pub(crate) fn round(&self) -> u32 {
        self.ballot().map_or_default(|ballot| ballot.round)
    }

    /// Whether `ballot` is the one under way.
    pub(crate) fn is_at(&self, ballot: Ballot) -> bool {
        self.ballot() == Some(ballot)
    }
}
