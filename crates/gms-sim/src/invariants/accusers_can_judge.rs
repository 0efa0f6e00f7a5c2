//! Invariant: a member reports a peer as silent only if it can still hear others (fd-18, fd-27).
//!
//! To a member with a broken network, every peer looks dead. So an *accuser*, the member that
//! raises a suspicion, must not be isolated from the majority. It must also have heard a third
//! member more than half a member timeout after it last heard the suspect. That second rule does
//! not apply in a cluster of two, or to a sole voter.
//!
//! Rule numbers refer to `docs/protocol.md`.

use gms_core::event::State;
use gms_core::evidence::Reason;
use gms_core::trace::StepKind;
use gms_core::{Event, MemberId};

use crate::coverage::{Exemption, Tally};
use crate::observe::{Look, Observer};

use super::seats::Seats;

/// Judges each accusation when it is raised.
#[derive(Debug, Default)]
pub(crate) struct AccusersCanJudge {
    tally: Tally,
}

impl AccusersCanJudge {
    fn judge(&mut self, look: Look<'_>, by: usize, accused: &MemberId) -> Result<(), String> {
        let process = &look.processes[by];
        let me = process.member();
        let Some(view) = process.view() else { return Ok(()) };
        let name = view.name_of(accused);
        if process.node().state() == State::Isolated {
            return Err(format!("{} is isolated and accuses {name}", me.name));
        }
        let heard = |id: &MemberId| look.truth.last_heard_local(by, look.process_of(id)?);
        let Some(fell_silent) = self.tally.admit(heard(accused).ok_or(Exemption::Unobserved)) else {
            return Ok(());
        };
        // `view` is the member list, and `Seats` counts votes: is the accuser a majority by itself?
        let is_alone = view.len() <= 2 || Seats::of(view, |id| *id == me.id).are_majority();
        let others = view.records().map(|m| m.id).filter(|id| *id != me.id && id != accused);
        let newest = others.filter_map(|id| heard(&id)).max();
        if is_alone || newest.is_some_and(|newest| newest > fell_silent + view.timing().member_timeout / 2) {
            return Ok(());
        }
        Err(format!("{} accuses {name} and has heard nobody since", me.name))
    }
}

impl Observer for AccusersCanJudge {
    reported_as!("who accuses can judge");

    fn step(&mut self, look: Look<'_>, by: usize, kind: &StepKind<'_>) -> Result<(), String> {
        let StepKind::Event(Event::MemberSuspected { member, by: accuser, reason: Reason::Silent, .. }) =
            kind
        else {
            return Ok(());
        };
        if accuser.id == look.processes[by].member().id { self.judge(look, by, &member.id) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{T, assert_breaks, formed, id};
    use super::*;
    use crate::scenario::Fault;

    #[test]
    fn an_accuser_that_hears_nobody_or_is_isolated_is_seen() {
        let mut world = formed(4);
        let accused = id(&world, 3);
        let judged = |world: &crate::World| AccusersCanJudge::default().judge(world.look(), 1, &accused);
        assert_breaks(judged(&world), "has heard nobody since");
        world.inflict(Fault::Down { host: 3 });
        world.run_for(T);
        assert_eq!(judged(&world), Ok(()));
        world.inflict(Fault::Down { host: 1 });
        world.run_for(T);
        assert_breaks(judged(&world), "is isolated and accuses");
    }
}
