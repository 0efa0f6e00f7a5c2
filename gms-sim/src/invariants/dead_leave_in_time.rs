//! Invariant: every survivor drops a failed member within 1.25 T and a few round trips.
//!
//! T is the member timeout. This promise, p-2 in `docs/protocol.md`, covers every kind of *loss*: a
//! crash, a freeze or a disconnected host. `losses.rs` groups simultaneous losses and sets their
//! deadline. It also picks the *witnesses*, the survivors that must meet it, or gives a reason to
//! skip the check.

use crate::coverage::{REMOVAL_DEADLINE, Tally};
use crate::observe::{Look, Observer};

use super::losses::{Limit, Losses};

/// Waits for each loss's deadline.
#[derive(Debug, Default)]
pub(crate) struct DeadLeaveInTime {
    losses: Losses,
    tally: Tally,
}

impl Observer for DeadLeaveInTime {
    fn name(&self) -> &'static str {
        REMOVAL_DEADLINE
    }

    fn tally(&self) -> Tally {
        self.losses.with_open(&self.tally)
    }

    fn handled(&mut self, look: Look<'_>, _: usize, _: usize) -> Result<(), String> {
        for group in self.losses.follow(look, Limit::Silence) {
            if let Some(witnesses) = self.tally.admit(group.witnesses(look)) {
                group.is_out(look, &witnesses)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{T, formed, view};
    use super::*;
    use crate::scenario::Fault;
    use crate::world::World;

    /// The tenths of T after the first loss at which the invariant fails, if the members do nothing
    /// more.
    fn fails_after(world: &World, observer: &mut DeadLeaveInTime) -> Option<u32> {
        let lost_at = world.look().truth.losses()[0].at;
        (11..100).find(|tenths| {
            observer.handled(Look { now: lost_at + T * *tenths / 10, ..world.look() }, 0, 0).is_err()
        })
    }

    #[test]
    fn crashed_lost_and_frozen_members_have_one_deadline() {
        for fault in [Fault::Crash { host: 3 }, Fault::Down { host: 3 }, Fault::Stop { host: 3 }] {
            let mut world = formed(4);
            world.inflict(fault);
            assert_eq!(fails_after(&world, &mut DeadLeaveInTime::default()), Some(13));
        }
    }

    #[test]
    fn only_a_lost_coordinator_restarts_the_deadline() {
        // The second failure hits the leader (0) or the voter that is next in line (1).
        for (place_in_office, tenths) in [(0, 21), (1, 16)] {
            let mut world = formed(5);
            let seed = view(&world).office().nth(place_in_office).unwrap().id;
            let mut observer = DeadLeaveInTime::default();
            world.inflict(Fault::Down { host: 3 });
            world.run_for(T * 4 / 5);
            observer.handled(world.look(), 0, 0).unwrap();
            world.inflict(Fault::Down { host: world.look().process_of(&seed).unwrap() });
            assert_eq!(fails_after(&world, &mut observer), Some(tenths));
        }
    }

    #[test]
    fn trouble_outside_a_majority_only_extends_the_deadline() {
        let starve = |host| Fault::Starve { host, share: 0.5, period: T };
        let cut_off = |host| Fault::Partition { groups: vec![Vec::new(), vec![host]] };
        // Places in the succession: 0 is the coordinator, and 3 stands for a member without a vote.
        for (places, tenths) in [(&[3][..], Some(16)), (&[2], Some(21)), (&[0], Some(41)), (&[0, 1], None)] {
            for trouble in [starve, cut_off] {
                let mut world = formed(5);
                let order = super::super::connected::voters(world.look(), &view(&world));
                for place in places {
                    world.inflict(trouble(order.get(*place).copied().unwrap_or(4)));
                }
                world.inflict(Fault::Down { host: 3 });
                assert_eq!(fails_after(&world, &mut DeadLeaveInTime::default()), tenths, "{places:?}");
            }
        }
    }

    #[test]
    fn a_host_returning_alone_keeps_the_deadline() {
        for (is_killed, tenths) in [(true, Some(13)), (false, None)] {
            let mut world = formed(4);
            world.inflict(Fault::Down { host: 3 });
            if is_killed {
                world.inflict(Fault::Crash { host: 3 });
            }
            world.inflict(Fault::Up { host: 3 });
            assert_eq!(fails_after(&world, &mut DeadLeaveInTime::default()), tenths);
        }
    }

    #[test]
    fn mild_loss_extends_the_deadline() {
        for (share, tenths) in [(0.02, Some(53)), (0.2, None)] {
            let mut world = formed(4);
            world.inflict(Fault::Loss { share });
            world.inflict(Fault::Down { host: 3 });
            assert_eq!(fails_after(&world, &mut DeadLeaveInTime::default()), tenths);
        }
    }
}
