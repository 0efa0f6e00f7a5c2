//! The Paxos acceptor for the view that follows the installed one.
//!
//! Each view is one instance of single-decree Paxos (Lamport, "Paxos Made Simple", 2001). Its value
//! is a change to the previous view, the base. A ballot is a round plus the proposer's rank in the
//! coordinator succession. Round 0 belongs to the coordinator (rank 0).
//!
//! The state is not persisted. A restarted process has a new id and is not a member, so it never
//! votes twice. The acceptor does not judge whether a removal is deserved: the proposer collects
//! separate votes on that beforehand.

use std::sync::Arc;

use crate::member::MemberId;
use crate::message::{Ballot, FrameBody, Refusal};
use crate::time::Timestamp;
use crate::view::{Change, Digest, View};

/// A change that this member has accepted.
#[derive(Clone, Debug)]
pub(crate) struct AcceptedChange {
    pub(crate) ballot: Ballot,
    pub(crate) change: Arc<Change>,
    pub(crate) digest: Digest,
    pub(crate) since: Timestamp,
}

/// What this member has promised and accepted for the successor of its installed view.
#[derive(Clone, Debug, Default)]
pub(crate) struct Acceptor {
    promised: Option<Ballot>,
    accepted: Option<AcceptedChange>,
}

impl Acceptor {
    /// Handles phase 1: promises to accept no lower ballot, and reports the last accepted change.
    /// Returns `None` if `requester` may not use `ballot`.
    pub(crate) fn handle_request_promise(
        &mut self,
        view: &View,
        requester: &MemberId,
        ballot: Ballot,
    ) -> Option<FrameBody> {
        // Round 0 has no phase 1, because nothing can have been accepted before it.
        if !is_ballot_of(view, requester, ballot) || ballot.round == 0 {
            return None;
        }
        let base = view.id();
        Some(match self.promise(ballot) {
            Ok(()) => {
                let accepted = self.accepted.as_ref().map(|a| (a.ballot, Change::clone(&a.change)));
                FrameBody::Promised { ballot, base, accepted }
            }
            Err(higher) => FrameBody::Refused { ballot, base, why: Refusal::Promised(higher) },
        })
    }

    /// Handles phase 2: votes for `requester`'s change. Returns the response, or `None` if the
    /// request is invalid.
    //= docs/protocol.md#vw-2
    pub(crate) fn handle_request_accept(
        &mut self,
        now: Timestamp,
        view: &View,
        requester: &MemberId,
        ballot: Ballot,
        change: Change,
    ) -> Option<FrameBody> {
        // `place` is the proposer's rank. Only rank 0 may skip phase 1. Otherwise two proposers
        // could get different changes accepted in round 0.
        if !is_ballot_of(view, requester, ballot) || (ballot.round == 0 && ballot.place != 0) {
            return None;
        }
        let makes = view.apply(&change).ok()?;
        let base = view.id();
        Some(match self.accept(now, ballot, &Arc::new(change), makes.digest()) {
            Ok(()) => FrameBody::Accepted { ballot, base },
            Err(higher) => FrameBody::Refused { ballot, base, why: Refusal::Promised(higher) },
        })
    }

    /// Promises `ballot`, unless a higher one is promised.
    ///
    /// # Errors
    ///
    /// The higher ballot; nothing changes.
    pub(super) fn promise(&mut self, ballot: Ballot) -> Result<(), Ballot> {
        planted!(PromiseForgotten => self.promised = None);
        planted!(AcceptedForgotten => if self.promised.is_some_and(|p| p < ballot) { self.accepted = None; });
        match self.promised {
            Some(higher) if higher > ballot => Err(higher),
            Some(_) | None => {
                self.promised = Some(ballot);
                Ok(())
            }
        }
    }

    /// Accepts `change`, which makes the view with `digest`, in `ballot`, unless a higher one is
    /// promised.
    ///
    /// # Errors
    ///
    /// The higher ballot, or the same one with another value; nothing changes.
    //= docs/protocol.md#vw-2
    pub(super) fn accept(
        &mut self,
        now: Timestamp,
        ballot: Ballot,
        change: &Arc<Change>,
        digest: Digest,
    ) -> Result<(), Ballot> {
        let other_value = |a: &AcceptedChange| a.ballot == ballot && a.digest != digest;
        if self.accepted.as_ref().is_some_and(other_value) {
            return Err(ballot);
        }
        self.promise(ballot)?;
        let same = self.accepted.as_ref().filter(|a| a.digest == digest);
        let since = same.map_or(now, |a| a.since);
        self.accepted = Some(AcceptedChange { ballot, change: Arc::clone(change), digest, since });
        Ok(())
    }

    /// The change accepted last.
    pub(crate) const fn accepted(&self) -> Option<&AcceptedChange> {
        self.accepted.as_ref()
    }

    /// The highest ballot promised.
    pub(crate) const fn promised(&self) -> Option<Ballot> {
        self.promised
    }
}

/// Whether `requester` is a voter and `ballot` carries its rank in the coordinator succession.
fn is_ballot_of(view: &View, requester: &MemberId, ballot: Ballot) -> bool {
    view.succession_rank(requester).and_then(|index| u32::try_from(index).ok()) == Some(ballot.place)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::*;

    const NOW: Timestamp = Timestamp::from_millis(1);

    fn ballot(round: u32, place: u32) -> Ballot {
        Ballot { round, place }
    }

    /// The change by which member `n` of three leaves, and the digest that it makes.
    fn without(n: u8) -> (Arc<Change>, Digest) {
        let (_, Decided { change, digest }) = leave(&view_of(3), &[n]);
        (Arc::new(change), digest)
    }

    #[test]
    fn the_earlier_place_has_the_higher_ballot() {
        assert!(ballot(1, 0) > ballot(1, 1));
        assert!(ballot(2, 5) > ballot(1, 0));
        assert!(ballot(0, 0) < ballot(1, 9));
    }

    #[test]
    //= docs/protocol.md#vw-2
    fn a_member_accepts_unless_it_promised_something_higher() {
        let (change, makes) = without(2);
        let mut acceptor = Acceptor::default();
        assert_eq!(acceptor.accept(NOW, ballot(0, 0), &change, makes), Ok(()));
        assert_eq!(acceptor.promise(ballot(2, 1)), Ok(()));
        assert_eq!(acceptor.accept(NOW, ballot(1, 0), &change, makes), Err(ballot(2, 1)));
        assert_eq!(acceptor.promise(ballot(1, 0)), Err(ballot(2, 1)));
        assert_eq!(acceptor.accept(NOW, ballot(2, 0), &change, makes), Ok(()));
        assert_eq!(acceptor.accepted().unwrap().ballot, ballot(2, 0));
    }

    #[test]
    fn one_ballot_never_carries_two_values() {
        let (first, makes_first) = without(2);
        let (second, makes_second) = without(1);
        let mut acceptor = Acceptor::default();
        assert_eq!(acceptor.accept(NOW, ballot(0, 0), &first, makes_first), Ok(()));
        assert_eq!(acceptor.accept(NOW, ballot(0, 0), &second, makes_second), Err(ballot(0, 0)));
        assert_eq!(acceptor.accepted().unwrap().digest, makes_first);
    }

    #[test]
    fn a_repeated_proposal_keeps_its_age() {
        let (change, makes) = without(2);
        let mut acceptor = Acceptor::default();
        acceptor.accept(NOW, ballot(0, 0), &change, makes).unwrap();
        acceptor.accept(Timestamp::from_millis(9), ballot(0, 0), &change, makes).unwrap();
        assert_eq!(acceptor.accepted().unwrap().since, NOW);
    }
}
