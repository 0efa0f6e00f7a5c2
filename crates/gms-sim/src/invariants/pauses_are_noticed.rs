//! Invariant: a member notices when its own process was paused (fd-26 in `docs/protocol.md`).
//!
//! Otherwise it would count the pause as its peers' silence, and suspect healthy members. So a
//! member that runs more than one heartbeat interval after its timer was due must emit
//! `Event::Paused`.

use std::collections::{BTreeMap, BTreeSet};

use gms_core::trace::StepKind;
use gms_core::{Event, Timestamp};

use crate::coverage::Tally;
use crate::observe::{Look, Observer};

/// Remembers when each member's next timer is due, by its own clock.
#[derive(Debug, Default)]
pub(crate) struct PausesAreNoticed {
    planned: BTreeMap<usize, Timestamp>,
    noticed: BTreeSet<usize>,
    tally: Tally,
}

impl Observer for PausesAreNoticed {
    reported_as!("pauses are noticed");

    fn step(&mut self, _: Look<'_>, by: usize, kind: &StepKind<'_>) -> Result<(), String> {
        match kind {
            StepKind::Event(Event::Paused { .. }) => {
                self.noticed.insert(by);
            }
            // Timers from before the join don't count, and none counts after the stop.
            StepKind::Event(Event::Joined { .. } | Event::Stopped { .. }) => {
                self.planned.remove(&by);
            }
            _ => {}
        }
        Ok(())
    }

    fn handled(&mut self, look: Look<'_>, by: usize, _: usize) -> Result<(), String> {
        let process = &look.processes[by];
        let local = process.clock.local(look.now);
        let was_noticed = self.noticed.remove(&by);
        let next = process.view().and_then(|_| process.node().poll_timeout()).map(|(at, _)| at);
        let planned = match next {
            Some(next) => self.planned.insert(by, next.max(local)),
            None => self.planned.remove(&by),
        };
        let Some(view) = process.view() else { return Ok(()) };
        self.tally.check();
        let late = planned.map_or_default(|planned| local.since(planned));
        if was_noticed || late <= view.timing().heartbeat_interval {
            return Ok(());
        }
        Err(format!("{} ran {late:?} late and took no notice", process.member().name))
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{T, assert_breaks, formed};
    use super::*;

    #[test]
    fn lateness_without_notice_is_seen() {
        let mut world = formed(2);
        let mut observer = PausesAreNoticed::default();
        observer.handled(world.look(), 0, 0).unwrap();
        assert_eq!(observer.handled(world.look(), 0, 0), Ok(()));
        world.run_for(T * 2);
        assert_breaks(observer.handled(world.look(), 0, 0), "late and took no notice");
        let paused = Event::Paused { lasted: T };
        world.run_for(T * 2);
        observer.step(world.look(), 0, &StepKind::Event(&paused)).unwrap();
        assert_eq!(observer.handled(world.look(), 0, 0), Ok(()));
    }
}
