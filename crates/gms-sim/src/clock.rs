//! A process's monotonic clock and wall clock, which may both be wrong.
//!
//! The simulator keeps one true time, *the world's time*, which no process can read. A monotonic
//! clock can drift from it, or stand still like that of a paused virtual machine. A wall clock has
//! an offset, which can jump. `Clock` converts both ways, so that timers fire by the process's
//! time.

use std::time::{Duration, SystemTime};

use gms_core::Timestamp;

/// The largest drift that the protocol tolerates, in parts per million.
///
/// A member's right to act (its lease) lasts for the member timeout T, and a removal needs a
/// silence of R = 1.25 T. With drift ρ, the lease ends first if `R (1 - ρ) ≥ T (1 + ρ)` (p-5 in
/// `docs/protocol.md`).
pub(crate) const DRIFT_PPM_MAX: i32 = 100_000;
/// Parts per million in one.
const MILLION: i128 = 1_000_000;

/// Maps the world's time to one process's time and back.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Clock {
    /// How much faster than the world it runs, in parts per million.
    drift_ppm: i32,
    slowest_ppm: i32,
    world: Timestamp,
    local: Timestamp,
    wall_shift_ms: i64,
    /// Whether the clock is paused with its machine. It does not count that time.
    stands_still: bool,
}

impl Clock {
    /// Creates a clock without drift, whose wall clock is off by `wall_shift_ms`.
    pub(crate) const fn new(now: Timestamp, wall_shift_ms: i64) -> Self {
        Self { drift_ppm: 0, slowest_ppm: 0, world: now, local: now, wall_shift_ms, stands_still: false }
    }

    /// Changes the rate from `now` on.
    pub(crate) fn set_drift(&mut self, now: Timestamp, drift_ppm: i32) {
        self.local = self.local(now);
        self.world = now;
        self.drift_ppm = drift_ppm;
        self.slowest_ppm = self.slowest_ppm.min(drift_ppm);
    }

    /// Pauses the clock at `now`, or resumes it from the time at which it was paused.
    pub(crate) fn stand_still(&mut self, now: Timestamp, stands_still: bool) {
        self.local = self.local(now);
        self.world = now;
        self.stands_still = stands_still;
    }

    /// Makes the wall clock jump.
    pub(crate) const fn jump_wall(&mut self, by_ms: i64) {
        self.wall_shift_ms = self.wall_shift_ms.saturating_add(by_ms);
    }

    /// The lowest drift that it has ever had, in parts per million: zero or less.
    pub(crate) const fn slowest_ppm(&self) -> i32 {
        self.slowest_ppm
    }

    /// By how much the wall clock is wrong.
    pub(crate) const fn wall_shift_ms(&self) -> i64 {
        self.wall_shift_ms
    }

    /// What the monotonic clock shows at the world's `now`.
    pub(crate) fn local(&self, now: Timestamp) -> Timestamp {
        if self.stands_still {
            return self.local;
        }
        if self.drift_ppm == 0 {
            return self.local + now.since(self.world);
        }
        let elapsed = i128::from(now.since(self.world).as_nanos() as u64);
        let scaled = elapsed * (MILLION + i128::from(self.drift_ppm)) / MILLION;
        self.local + Duration::from_nanos(u64::try_from(scaled).unwrap_or(u64::MAX))
    }

    /// The first moment of the world at which the monotonic clock shows `local` or more.
    pub(crate) fn world(&self, local: Timestamp) -> Timestamp {
        if local == Timestamp::FAR_FUTURE || self.stands_still {
            return Timestamp::FAR_FUTURE;
        }
        if self.drift_ppm == 0 {
            return self.world + local.since(self.local);
        }
        let rate = MILLION + i128::from(self.drift_ppm);
        let elapsed = i128::from(local.since(self.local).as_nanos() as u64);
        let scaled = (elapsed * MILLION + rate - 1) / rate;
        self.world + Duration::from_nanos(u64::try_from(scaled).unwrap_or(u64::MAX))
    }

    /// What the wall clock shows, in microseconds since 1970.
    pub(crate) fn unix_us(&self, now: Timestamp) -> u64 {
        let since = self.wall(now).duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        u64::try_from(since.as_micros()).unwrap_or(u64::MAX)
    }

    /// What the wall clock shows: the world begins at the Unix epoch.
    pub(crate) fn wall(&self, now: Timestamp) -> SystemTime {
        let true_time = SystemTime::UNIX_EPOCH + Duration::from_nanos(now.as_nanos());
        let shift = Duration::from_millis(self.wall_shift_ms.unsigned_abs());
        let shifted =
            if self.wall_shift_ms < 0 { true_time.checked_sub(shift) } else { true_time.checked_add(shift) };
        shifted.unwrap_or(true_time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_drifting_clock_maps_there_and_back_without_waking_early() {
        let start = Timestamp::from_millis(1_000);
        for drift_ppm in [-100_000, -37, 0, 1, 50_000, 100_000] {
            let mut clock = Clock::new(start, 0);
            clock.set_drift(start, drift_ppm);
            for ms in [0, 1, 7, 999, 123_456] {
                let deadline = start + Duration::from_millis(ms);
                let wake = clock.world(deadline);
                assert!(clock.local(wake) >= deadline, "{drift_ppm} ppm wakes early at {ms} ms");
                let late = clock.local(wake).since(deadline);
                assert!(late < Duration::from_nanos(3), "{drift_ppm} ppm wakes {late:?} late");
            }
        }
    }

    #[test]
    fn a_fast_clock_shows_more_time() {
        let mut clock = Clock::new(Timestamp::ZERO, 0);
        clock.set_drift(Timestamp::ZERO, 100_000);
        assert_eq!(clock.local(Timestamp::from_millis(1_000)), Timestamp::from_millis(1_100));
    }

    #[test]
    fn a_clock_that_stood_still_goes_on_from_there() {
        let at = Timestamp::from_millis;
        let mut clock = Clock::new(at(1_000), 0);
        clock.stand_still(at(2_000), true);
        assert_eq!(clock.local(at(5_000)), at(2_000));
        clock.stand_still(at(9_000), false);
        assert_eq!(clock.local(at(9_500)), at(2_500));
        assert_eq!(clock.world(at(3_000)), at(10_000));
    }

    #[test]
    fn the_wall_clock_jumps_and_the_other_does_not() {
        let mut clock = Clock::new(Timestamp::ZERO, 0);
        let now = Timestamp::from_millis(5_000);
        let before = clock.wall(now);
        clock.jump_wall(86_400_000);
        assert_eq!(clock.wall(now).duration_since(before).unwrap(), Duration::from_hours(24));
        assert_eq!(clock.local(now), now);
    }
}
