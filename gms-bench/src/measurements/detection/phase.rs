//! Spreads faults evenly over their victims' heartbeat interval.
//!
//! Timeouts count from the last heartbeat. So a freeze just before the next one is noticed almost
//! an interval sooner than a freeze just after it. Ten random moments would move the median by a
//! sixth of the interval from run to run, which hides real changes.
//!
//! Instead, the interval is cut into equal slices, and each fault hits the middle of another one.
//! A fault's *phase* is the share of the interval that has passed since the victim's heartbeat.

/// Returns the middles of `count` equal slices of the interval.
///
/// Each lies `stride` slices after the one before, so a caller can match the order to the time
/// that a fault takes. `stride` and `count` must have no common factor.
pub(super) fn spread(count: usize, stride: usize) -> impl Iterator<Item = f64> {
    (0..count).map(move |fault| ((fault * stride % count) as f64 + 0.5) / count as f64)
}

/// Returns the first moment at `phase` that is not before `earliest`.
///
/// `heartbeat` is the time of any earlier heartbeat. All times are in nanoseconds.
pub(super) fn next_moment(heartbeat: u64, interval: u64, phase: f64, earliest: u64) -> u64 {
    let first = heartbeat + (interval as f64 * phase) as u64;
    first + earliest.saturating_sub(first).div_ceil(interval) * interval
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_slice_gets_one_fault() {
        assert_eq!(Vec::from_iter(spread(4, 1)), [0.125, 0.375, 0.625, 0.875]);
        assert_eq!(Vec::from_iter(spread(4, 3)), [0.125, 0.875, 0.625, 0.375]);
    }

    #[test]
    fn a_fault_waits_for_its_phase() {
        let moments = [0, 1280, 1281, 5000].map(|earliest| next_moment(1030, 1000, 0.25, earliest));
        assert_eq!(moments, [1280, 1280, 2280, 5280]);
    }
}
