//! Invariant: one input causes a bounded number of outputs, and the event queue stays bounded.
//!
//! This catches message storms and leaks. The limits are generous, and grow with the number of
//! processes.

use crate::coverage::Tally;
use crate::observe::{Look, Observer};

/// The outputs that one input may cause in a cluster of any size.
const OUTPUTS_BASE: usize = 64;
/// The extra outputs allowed for each process. A heartbeat, an accusation, a request for a
/// removal vote, a proposal, a new member list and their answers may go to each member at once.
const OUTPUTS_PER_PROCESS: usize = 16;
/// The extra outputs allowed for each role or shard: one view may end its turn, and begin the next.
const OUTPUTS_PER_ROLE: usize = 2;
/// The queued packets, results and timers allowed for each pair of processes.
const QUEUED_PER_PAIR: usize = 64;
/// Extra room in the queue, for scheduled faults and for clusters of one or two.
const QUEUED_BASE: usize = 4_096;

/// Counts outputs and what is queued.
#[derive(Debug, Default)]
pub(crate) struct Bounded {
    tally: Tally,
}

impl Observer for Bounded {
    reported_as!("outputs and queues are bounded");

    fn handled(&mut self, look: Look<'_>, by: usize, outputs: usize) -> Result<(), String> {
        self.tally.check();
        let up = look.processes.len();
        let name = || &look.processes[by].member().name;
        let roles = usize::from(look.scenario.roles) + usize::from(look.scenario.shards);
        if outputs > OUTPUTS_BASE + OUTPUTS_PER_PROCESS * up + OUTPUTS_PER_ROLE * roles {
            return Err(format!("{} answered one input with {outputs} outputs", name()));
        }
        if look.queued > QUEUED_BASE + QUEUED_PER_PAIR * up * up {
            return Err(format!("{} packets and timers are on their way", look.queued));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::formed;
    use super::*;

    #[test]
    fn many_shards_are_no_storm() {
        let world = formed(2);
        let scenario = crate::Scenario { shards: 1024, ..world.scenario().clone() };
        let look = Look { scenario: &scenario, ..world.look() };
        assert_eq!(Bounded::default().handled(look, 0, 96 + 2048), Ok(()));
        assert!(Bounded::default().handled(look, 0, 97 + 2048).is_err());
    }

    #[test]
    fn a_storm_is_seen() {
        let world = formed(2);
        assert_eq!(Bounded::default().handled(world.look(), 0, 96), Ok(()));
        assert!(Bounded::default().handled(world.look(), 0, 97).is_err());
        let look = Look { queued: 4_096 + 257, ..world.look() };
        assert!(Bounded::default().handled(look, 0, 1).is_err());
    }
}
