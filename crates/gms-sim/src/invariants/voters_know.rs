//! Invariant: a voter gives up its lease before it accepts its own removal (st-3 in
//! `docs/protocol.md`).
//!
//! A *lease* is a member's time-limited right to act for the cluster. A live voter can receive a
//! proposal (`RequestAccept`) that expels it or declares it dead. Its vote (`Accepted`) may decide
//! that change without its ever learning the result. Voters that missed the change could then keep
//! its lease alive.

use gms_core::member::ClusterTag;
use gms_core::protocol::message::{Ballot, FrameBody};
use gms_core::trace::StepKind;
use gms_core::view::{Change, ViewId};

use crate::coverage::Tally;
use crate::observe::{Look, Observer};

use super::recent::Recent;

/// Remembers proposals that remove somebody.
#[derive(Debug, Default)]
pub(crate) struct VotersKnow {
    proposals: Recent<(ClusterTag, ViewId, Ballot), Change, 1_024>,
    tally: Tally,
}

impl VotersKnow {
    fn accepted(
        &mut self,
        look: Look<'_>,
        by: usize,
        vote: (ClusterTag, ViewId, Ballot),
    ) -> Result<(), String> {
        let process = &look.processes[by];
        let me = process.member();
        let change = self.proposals.get(&vote).filter(|change| change.evicts(&me.id));
        if change.is_none() {
            return Ok(());
        }
        self.tally.check();
        if !process.claims_lease(look.now) {
            return Ok(());
        }
        Err(format!("{} votes for its own removal from view {} and has a lease", me.name, vote.1))
    }
}

impl Observer for VotersKnow {
    reported_as!("who votes itself out is isolated");

    fn step(&mut self, look: Look<'_>, by: usize, kind: &StepKind<'_>) -> Result<(), String> {
        let StepKind::SentFrame { frame, .. } = kind else { return Ok(()) };
        let cluster = frame.header.cluster;
        match &frame.body {
            FrameBody::RequestAccept { ballot, change }
                if !change.crashed.is_empty() || !change.expelled.is_empty() =>
            {
                self.proposals.note((cluster, change.base, *ballot), change.clone());
                Ok(())
            }
            FrameBody::Accepted { ballot, base } => self.accepted(look, by, (cluster, *base, *ballot)),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use gms_core::evidence::Verdict;

    use super::super::testing::{T, evidence, formed, removal, view};
    use super::*;
    use crate::scenario::Fault;

    #[test]
    fn a_vote_for_the_own_removal_by_one_that_is_connected_is_seen() {
        let mut world = formed(3);
        let base = view(&world);
        let vote = (base.cluster().tag(), base.id(), Ballot { round: 0, place: 0 });
        let mut observer = VotersKnow::default();
        observer.proposals.note(vote, removal(&world, evidence(&world, Verdict::Gone)));
        assert_eq!(observer.accepted(world.look(), 1, vote), Ok(()));
        let error = observer.accepted(world.look(), 2, vote).unwrap_err();
        assert!(error.starts_with("m2 votes for its own removal"), "{error}");
        world.inflict(Fault::Down { host: 2 });
        world.run_for(T * 5 / 4);
        assert_eq!(observer.accepted(world.look(), 2, vote), Ok(()));
    }
}
