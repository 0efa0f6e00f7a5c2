//! Invariant: a view is installed only after a majority of the voters has accepted it under one
//! ballot.
//!
//! A *view* is one numbered version of the member list. Each is decided by Paxos among the voters
//! of the previous view, its *base* (p-4 and vw-3 in `docs/protocol.md`). `RequestAccept` carries
//! the proposed change, and `Accepted` is a vote for it.
//!
//! This observer records both messages as they are sent. When a view is first installed, it looks
//! for a ballot with that view's digest and enough votes. `Seats` counts the votes.

use std::collections::BTreeSet;

use gms_core::member::ClusterTag;
use gms_core::protocol::message::{Ballot, FrameBody};
use gms_core::trace::StepKind;
use gms_core::view::{Digest, ViewId};
use gms_core::{Event, MemberId, View};

use crate::coverage::{Exemption, Tally};
use crate::observe::{Look, Observer};

use super::recent::Recent;
use super::seats::Seats;
use super::views::Views;

/// Identifies a proposal by its cluster, base and ballot.
type Key = (ClusterTag, ViewId, Ballot);

/// Records proposals and votes. A proposer votes for its own proposal without a message, so that
/// vote is assumed.
#[derive(Debug, Default)]
pub(crate) struct MajorityDecides {
    views: Views,
    proposals: Recent<Key, (Digest, MemberId)>,
    accepted: Recent<Key, BTreeSet<MemberId>>,
    tally: Tally,
}

impl MajorityDecides {
    /// Checks `view`, which process `by` is the first to install.
    fn decided(&mut self, look: Look<'_>, by: usize, view: &View) -> Result<(), String> {
        // A cluster's first view is created without a vote (st-5).
        if view.number() == 1 {
            return Ok(());
        }
        let Some(base) = self.tally.admit(self.views.base_of(view).ok_or(Exemption::Unobserved)) else {
            return Ok(());
        };
        let me = look.processes[by].member();
        if Seats::of(base, |id| *id == me.id).are_majority() {
            return Ok(());
        }
        let key = |round, place| (view.cluster().tag(), base.id(), Ballot { round, place });
        // This range covers all ballots. `place` is the proposer's rank among the voters, and
        // within a round a lower place is a higher ballot.
        let ballots = self.proposals.range(key(0, u32::MAX)..=key(u32::MAX, 0));
        let ballots = ballots.filter(|(_, (digest, _))| *digest == view.digest());
        let mut most = Seats::of(base, |_| false);
        for (key, (_, proposer)) in ballots {
            let accepted = self.accepted.get(key);
            let counts = |id: &MemberId| id == proposer || accepted.is_some_and(|by| by.contains(id));
            let seats = Seats::of(base, counts);
            if seats.are_majority() {
                return Ok(());
            }
            most = most.max(seats);
        }
        Err(format!("{} installed view {}, which {most} had accepted", me.name, view.id()))
    }
}

impl Observer for MajorityDecides {
    reported_as!("only a majority of the base decides");

    fn step(&mut self, look: Look<'_>, by: usize, kind: &StepKind<'_>) -> Result<(), String> {
        match kind {
            StepKind::SentFrame { frame, .. } => {
                let (cluster, me) = (frame.header.cluster, look.processes[by].member().id);
                match &frame.body {
                    FrameBody::RequestAccept { ballot, change } => {
                        self.proposals.note((cluster, change.base, *ballot), (change.digest(), me));
                    }
                    FrameBody::Accepted { ballot, base } => {
                        self.accepted.note((cluster, *base, *ballot), BTreeSet::new()).insert(me);
                    }
                    _ => {}
                }
            }
            StepKind::Event(Event::ViewInstalled(change)) if self.views.note(&change.view) => {
                return self.decided(look, by, &change.view);
            }
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use gms_core::evidence::Verdict;

    use super::super::testing::{evidence, first, formed, installed, removal, view};
    use super::*;

    #[test]
    fn a_view_that_nobody_accepted_is_seen() {
        let world = formed(3);
        let (look, base) = (world.look(), view(&world));
        let next = installed(&base, &removal(&world, evidence(&world, Verdict::Silent)));
        let mut observer = MajorityDecides::default();
        observer.step(look, 0, &StepKind::Event(&first(&base))).unwrap();
        let error = observer.step(look, 0, &StepKind::Event(&next)).unwrap_err();
        assert!(error.ends_with("which 0 of 3 seeds had accepted"), "{error}");
    }
}
