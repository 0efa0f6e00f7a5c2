//! Invariant: a live member that is expelled, or mistaken for crashed, soon stops acting.
//!
//! A member may act only while a majority renews its lease. Once that runs out, it is *isolated*.
//! The cluster waits for this before it removes a silent member. It does not wait if an operator
//! expels the member, or if refused connections indicate a crash (`Verdict::Gone`). But a firewall
//! can refuse connections to a live member. In both cases the lease may outlast the removal, by at
//! most the failure detector's `member_timeout` (p-5 in `docs/protocol.md`).

use std::collections::BTreeMap;

use gms_core::event::ViewChange;
use gms_core::evidence::Verdict;
use gms_core::trace::StepKind;
use gms_core::{Event, Timestamp};

use crate::coverage::Tally;
use crate::observe::{Look, Observer};

use super::isolated_first::{Out, lease_beyond};

/// Remembers each removed process, and by when its lease must end on its own clock.
#[derive(Debug, Default)]
pub(crate) struct IsolatedSoon {
    limits: BTreeMap<usize, (Out, Timestamp)>,
    tally: Tally,
}

impl IsolatedSoon {
    fn installed(&mut self, look: Look<'_>, change: &ViewChange) -> Result<(), String> {
        let gone = change.crashed.iter().filter(|r| r.evidence.verdict == Verdict::Gone).map(|r| &r.member);
        for removed in gone.chain(change.expelled.iter().map(|e| &e.member)) {
            let Some(process) = look.process_of(&removed.id) else { continue };
            let local = look.processes[process].clock.local(look.now);
            let limit = local + change.view.timing().member_timeout;
            self.limits.entry(process).or_insert_with(|| ((change.view.cluster(), change.view.id()), limit));
            self.judge(look, process)?;
        }
        Ok(())
    }

    fn judge(&mut self, look: Look<'_>, process: usize) -> Result<(), String> {
        let Some(&(out, limit)) = self.limits.get(&process) else { return Ok(()) };
        let process = &look.processes[process];
        let Some(until) = lease_beyond(limit, process, out, &mut self.tally) else { return Ok(()) };
        let (name, beyond) = (&process.member().name, until.since(limit));
        Err(format!("{name} is out and has a lease for {beyond:?} too long"))
    }
}

impl Observer for IsolatedSoon {
    reported_as!("who is out by a verdict or an order is isolated soon");

    fn step(&mut self, look: Look<'_>, _: usize, kind: &StepKind<'_>) -> Result<(), String> {
        let StepKind::Event(Event::ViewInstalled(change)) = kind else { return Ok(()) };
        self.installed(look, change)
    }

    fn handled(&mut self, look: Look<'_>, by: usize, _: usize) -> Result<(), String> {
        if self.limits.is_empty() { Ok(()) } else { self.judge(look, by) }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{T, assert_breaks, evidence, formed, installed, removal, view};
    use super::*;

    #[test]
    fn a_member_that_is_out_and_connected_for_long_is_seen() {
        let mut world = formed(3);
        let next = installed(&view(&world), &removal(&world, evidence(&world, Verdict::Gone)));
        let mut observer = IsolatedSoon::default();
        assert_eq!(observer.step(world.look(), 0, &StepKind::Event(&next)), Ok(()));
        world.run_for(T);
        assert_eq!(observer.handled(world.look(), 1, 0), Ok(()));
        assert_breaks(observer.handled(world.look(), 2, 0), "has a lease");
    }
}
