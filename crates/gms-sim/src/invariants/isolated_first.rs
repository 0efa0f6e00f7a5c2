//! Invariant: a member's lease ends before it is removed for silence (p-5 in `docs/protocol.md`).
//!
//! A member that is cut off can't learn of its removal. So its lease, its right to act, must first
//! expire by its own clock, which leaves it *isolated*. The check runs when the first member list
//! (view) without the member is installed. It repeats after each of the member's later steps,
//! because that id must never get a lease again.

use std::collections::BTreeMap;

use gms_core::event::ViewChange;
use gms_core::evidence::Verdict;
use gms_core::member::ClusterId;
use gms_core::trace::StepKind;
use gms_core::view::ViewId;
use gms_core::{Event, Timestamp};

use crate::coverage::Tally;
use crate::observe::{Look, Observer};
use crate::process::Process;

/// Remembers the processes that were removed for silence, and by which view.
#[derive(Debug, Default)]
pub(crate) struct IsolatedFirst {
    out: BTreeMap<usize, Out>,
    tally: Tally,
}

impl IsolatedFirst {
    fn installed(&mut self, look: Look<'_>, change: &ViewChange) -> Result<(), String> {
        let view = &change.view;
        for removed in change.crashed.iter().filter(|r| r.evidence.verdict == Verdict::Silent) {
            let Some(process) = look.process_of(&removed.member.id) else { continue };
            if self.out.insert(process, (view.cluster(), view.id())).is_none() {
                self.judge(look, process)?;
            }
        }
        Ok(())
    }

    /// Fails if `process` was removed and still has a lease.
    fn judge(&mut self, look: Look<'_>, process: usize) -> Result<(), String> {
        let Some(&(cluster, number)) = self.out.get(&process) else { return Ok(()) };
        let process = &look.processes[process];
        // A frozen process can't report that its lease has ended. Its clock keeps running, so
        // compare the deadline with that.
        let local = process.clock.local(look.now);
        let Some(until) = lease_beyond(local, process, (cluster, number), &mut self.tally) else {
            return Ok(());
        };
        let is_endless = until == Timestamp::FAR_FUTURE;
        let left = if is_endless { "ever".into() } else { format!("{:?}", until.since(local)) };
        Err(format!("{} is out of view {number} and has a lease for {left}", process.member().name))
    }
}

/// A cluster, and its first view without some member.
pub(super) type Out = (ClusterId, ViewId);

/// The end of a lease that a removed process claims beyond `limit` on its own clock, unless that is
/// exempt.
pub(super) fn lease_beyond(limit: Timestamp, of: &Process, out: Out, tally: &mut Tally) -> Option<Timestamp> {
    // A joiner can be removed before it sees its first view. It may have been admitted again since,
    // here or by another cluster.
    let is_out = of.view().is_some_and(|view| view.cluster() == out.0 && view.id() < out.1);
    let is_late = is_out && of.claims_lease_beyond(limit);
    // A process whose clock stood still can't know that its lease is over, and is excused.
    tally.admit(if is_late { of.knows_the_time() } else { Ok(()) })?;
    is_late.then(|| of.lease_until())
}

impl Observer for IsolatedFirst {
    reported_as!("the lease ends before the removal");

    fn step(&mut self, look: Look<'_>, _: usize, kind: &StepKind<'_>) -> Result<(), String> {
        let StepKind::Event(Event::ViewInstalled(change)) = kind else { return Ok(()) };
        self.installed(look, change)
    }

    fn handled(&mut self, look: Look<'_>, by: usize, _: usize) -> Result<(), String> {
        if self.out.is_empty() { Ok(()) } else { self.judge(look, by) }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{T, assert_breaks, evidence, formed, installed, removal, view};
    use super::*;
    use crate::scenario::Fault;

    #[test]
    fn the_removal_of_a_member_with_a_lease_is_seen() {
        let mut world = formed(3);
        let next = installed(&view(&world), &removal(&world, evidence(&world, Verdict::Silent)));
        let judged = |look: Look<'_>| IsolatedFirst::default().step(look, 0, &StepKind::Event(&next));
        assert_breaks(judged(world.look()), "has a lease for");
        world.inflict(Fault::Down { host: 2 });
        world.run_for(T * 5 / 4);
        assert_eq!(judged(world.look()), Ok(()));
    }

    #[test]
    fn a_lease_after_the_removal_is_seen() {
        let world = formed(3);
        let base = view(&world);
        let mut observer = IsolatedFirst::default();
        observer.out.insert(2, (base.cluster(), base.id().next()));
        assert_eq!(observer.handled(world.look(), 1, 0), Ok(()));
        assert!(observer.handled(world.look(), 2, 0).is_err());
    }
}
