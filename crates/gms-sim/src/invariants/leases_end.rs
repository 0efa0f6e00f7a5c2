//! Invariant: a lease that has expired never becomes valid again.
//!
//! A *lease* is a member's time-limited right to act for the cluster. Others may have taken over
//! once it has expired, so the application must be able to see the break. A member that regains the
//! majority therefore gets a new lease, with a higher number.

use std::collections::BTreeMap;

use gms_core::Timestamp;

use crate::coverage::Tally;
use crate::observe::{Look, Observer};

/// Remembers the newest lease of each process: its number, and until when it was valid by the
/// process's own clock.
#[derive(Debug, Default)]
pub(crate) struct LeasesEnd {
    newest: BTreeMap<usize, (u64, Timestamp)>,
    tally: Tally,
}

impl Observer for LeasesEnd {
    reported_as!("a lease that has ended stays ended");

    fn handled(&mut self, look: Look<'_>, by: usize, _: usize) -> Result<(), String> {
        let process = &look.processes[by];
        let Some(lease) = process.node().lease() else { return Ok(()) };
        self.tally.check();
        let local = process.clock.local(look.now);
        let (number, until) = self.newest.insert(by, (lease.number, lease.until)).unwrap_or_default();
        if lease.number > number || lease.number == number && (local < until || lease.until <= until) {
            return Ok(());
        }
        let (name, ago) = (&process.member().name, local.since(until));
        Err(format!("lease {} of {name} ended {ago:?} ago and is valid again", lease.number))
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{T, assert_breaks, formed};
    use super::*;

    #[test]
    fn a_lease_that_comes_back_is_seen() {
        let mut world = formed(3);
        let mut observer = LeasesEnd::default();
        assert_eq!(observer.handled(world.look(), 0, 0), Ok(()));
        world.run_for(T / 2);
        assert_eq!(observer.handled(world.look(), 0, 0), Ok(()));
        let lease = world.processes()[0].node().lease().unwrap();
        observer.newest.insert(0, (lease.number, world.now()));
        assert_breaks(observer.handled(world.look(), 0, 0), "is valid again");
    }
}
