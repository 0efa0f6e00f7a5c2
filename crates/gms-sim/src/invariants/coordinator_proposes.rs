//! Invariant: proposers follow the rules for Paxos ballots (vw-1).
//!
//! Each change of the member list is one Paxos instance among the voters of the previous list
//! (`base`). Two proposers must never share a ballot, so a ballot has a round and the proposer's
//! `place` in the order of succession.
//!
//! - A ballot never has two values.
//! - A proposer uses only ballots with its own place.
//! - Round 0 skips the promises, so only the *coordinator* (the leader, at place 0) may use it.
//!
//! Rule numbers refer to `docs/protocol.md`.

use gms_core::Event;
use gms_core::member::ClusterTag;
use gms_core::protocol::message::{Ballot, FrameBody};
use gms_core::trace::StepKind;
use gms_core::view::{Change, Digest, ViewId};

use crate::coverage::{Exemption, Tally};
use crate::observe::{Look, Observer};

use super::recent::Recent;
use super::views::Views;

/// Remembers what was proposed under each ballot.
#[derive(Debug, Default)]
pub(crate) struct CoordinatorProposes {
    views: Views,
    values: Recent<(ClusterTag, ViewId, Ballot), Digest>,
    tally: Tally,
}

impl CoordinatorProposes {
    fn proposed(
        &mut self,
        look: Look<'_>,
        by: usize,
        cluster: ClusterTag,
        what: (Ballot, &Change),
    ) -> Result<(), String> {
        let (ballot, change) = what;
        let me = look.processes[by].member();
        let digest = change.digest();
        let known = *self.values.note((cluster, change.base, ballot), digest);
        if known != digest {
            return Err(format!(
                "{} proposed a second value under {ballot:?} in view {}",
                me.name, change.base
            ));
        }
        let base = self.views.get(cluster, change.base).filter(|base| base.digest() == change.base_digest);
        let Some(base) = self.tally.admit(base.ok_or(Exemption::Unobserved)) else { return Ok(()) };
        let place = base.succession_rank(&me.id);
        if place.and_then(|place| u32::try_from(place).ok()) != Some(ballot.place) {
            return Err(format!(
                "{} proposed in another's place in view {}: {ballot:?}",
                me.name, change.base
            ));
        }
        if ballot.round == 0 && place != Some(0) {
            return Err(format!(
                "{} proposed in round 0 of view {} without being its coordinator",
                me.name,
                base.id()
            ));
        }
        Ok(())
    }
}

impl Observer for CoordinatorProposes {
    reported_as!("only the coordinator proposes unasked, and a ballot has one value");

    fn step(&mut self, look: Look<'_>, by: usize, kind: &StepKind<'_>) -> Result<(), String> {
        match kind {
            StepKind::SentFrame { frame, .. } => match &frame.body {
                FrameBody::RequestAccept { ballot, change } => {
                    self.proposed(look, by, frame.header.cluster, (*ballot, change))
                }
                FrameBody::RequestPromise { ballot, .. } if ballot.round == 0 => {
                    Err(format!("{} asked for promises in round 0", look.processes[by].member().name))
                }
                _ => Ok(()),
            },
            StepKind::Event(Event::ViewInstalled(change)) => {
                self.views.note(&change.view);
                Ok(())
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use gms_core::evidence::Verdict;

    use super::super::testing::{assert_breaks, evidence, first, formed, id, removal, view};
    use super::*;

    #[test]
    fn only_the_coordinator_may_propose_in_round_0_and_only_once() {
        let world = formed(3);
        let (look, base) = (world.look(), view(&world));
        let cluster = base.cluster().tag();
        let ballot = Ballot { round: 0, place: 0 };
        let coordinator = look.process_of(&base.coordinator().id).unwrap();
        let change = removal(&world, evidence(&world, Verdict::Silent));
        let other = Change { left: vec![id(&world, 2)], ..Change::empty(&base, id(&world, 0)) };
        let mut observer = CoordinatorProposes::default();
        observer.step(look, 0, &StepKind::Event(&first(&base))).unwrap();
        assert_eq!(observer.proposed(look, coordinator, cluster, (ballot, &change)), Ok(()));
        assert_breaks(observer.proposed(look, coordinator, cluster, (ballot, &other)), "a second value");
        let next = (coordinator + 1) % 3;
        assert_breaks(observer.proposed(look, next, cluster, (ballot, &change)), "another's place");
        let own = Ballot {
            round: 0,
            place: u32::try_from(base.succession_rank(&id(&world, next)).unwrap()).unwrap(),
        };
        assert_breaks(
            observer.proposed(look, next, cluster, (own, &change)),
            "without being its coordinator",
        );
    }
}
