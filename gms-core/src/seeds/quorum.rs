//! Majority arithmetic for view changes and leases.
//!
//! A *seat* is one of the cluster's votes. It counts in the total even while no member holds it.

use crate::seeds::SEEDS_MAX;
use crate::time::Timestamp;

/// Whether `part` is more than half of `seats`. Exactly half is no majority.
//= docs/protocol.md#st-2
pub fn is_majority(part: usize, seats: usize) -> bool {
    planted!(HalfIsMajority => return part * 2 >= seats);
    part * 2 > seats
}

/// The smallest number of seats that is a majority of `seats`.
pub const fn needed(seats: usize) -> usize {
    seats / 2 + 1
}

/// Returns when fewer than a majority of `seats` remain, given when each vote expires.
///
/// Returns [`Timestamp::ZERO`] if `ends` has too few votes to begin with.
pub(crate) fn lasts_until(seats: usize, ends: impl Iterator<Item = Timestamp>) -> Timestamp {
    let mut latest = [Timestamp::ZERO; SEEDS_MAX];
    for (slot, end) in latest.iter_mut().zip(ends) {
        *slot = end;
    }
    latest.sort_unstable_by(|a, b| b.cmp(a));
    latest[needed(seats) - 1]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn majority_table() {
        for (part, seats, expected) in [
            (0, 1, false),
            (1, 1, true),
            (1, 2, false),
            (2, 2, true),
            (1, 3, false),
            (2, 3, true),
            (2, 4, false),
        ] {
            assert_eq!(is_majority(part, seats), expected, "{part} of {seats}");
        }
        for seats in 1..=SEEDS_MAX {
            assert!(is_majority(needed(seats), seats) && !is_majority(needed(seats) - 1, seats));
        }
    }

    #[test]
    fn a_majority_lasts_until_its_last_seat_ends() {
        let at = Timestamp::from_millis;
        let ends = [Timestamp::FAR_FUTURE, at(5), at(9)];
        assert_eq!(lasts_until(3, ends.into_iter()), at(9));
        assert_eq!(lasts_until(5, ends.into_iter()), at(5));
        assert_eq!(lasts_until(7, ends.into_iter()), Timestamp::ZERO);
        assert_eq!(lasts_until(1, [Timestamp::FAR_FUTURE].into_iter()), Timestamp::FAR_FUTURE);
    }
}
