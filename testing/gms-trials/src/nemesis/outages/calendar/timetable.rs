//! Computes when one cron job is due, while the test edits its crontab line.
//!
//! A job is due at every multiple of its period. An edit doubles the period, restores it, or
//! removes the line for a while. Hosts get an edit at different moments, so either schedule may
//! apply during the rollout. A time that only one of the two contains is *optional*: it may run,
//! but need not.

use std::ops::{Add, Range};

/// Nanoseconds since 1970. Schedules follow this clock, while the test observes by the boot clock.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(super) struct WallTime(pub(super) u64);

impl Add<u64> for WallTime {
    type Output = Self;

    fn add(self, nanos: u64) -> Self {
        Self(self.0 + nanos)
    }
}

#[derive(Debug, Default)]
pub(super) struct Timetable {
    /// The original period, in nanoseconds. Every later period equals it or is twice as long.
    pub(super) step: u64,
    pub(super) edits: Vec<Edit>,
}

#[derive(Debug)]
pub(super) struct Edit {
    /// The rollout: from before the first host had the edit, until it was certainly in effect.
    pub(super) time: Range<WallTime>,
    pub(super) period: u64,
    /// Whether the job's line was removed during that time.
    pub(super) removes: bool,
}

impl Timetable {
    /// Returns the edit that may have affected the run at `time`, which could take up to `wait` to
    /// start.
    pub(super) fn edit_at(&self, time: WallTime, wait: u64) -> Option<&Edit> {
        let edits = self.edits.iter().filter(|edit| edit.time.start <= time + wait && time < edit.time.end);
        edits.max_by_key(|edit| edit.removes)
    }

    /// Whether the line was removed at `time`, or restored so recently that its schedule had not
    /// begun.
    pub(super) fn is_removed(&self, time: WallTime) -> bool {
        self.edit_at(time, 0).is_some_and(|edit| edit.removes)
    }

    /// The period at `time`. During a rollout, this is the shorter of the two.
    pub(super) fn period_at(&self, time: WallTime) -> u64 {
        if self.edits.iter().any(|edit| edit.time.contains(&time) && !edit.removes) {
            return self.step;
        }
        self.edits.iter().rfind(|edit| edit.time.start <= time).map_or(self.step, |edit| edit.period)
    }

    pub(super) fn has(&self, time: WallTime) -> bool {
        time.0.is_multiple_of(self.period_at(time))
    }

    /// Whether only one of an edit's two schedules contains `time`, so that it need not run.
    pub(super) fn is_optional(&self, time: WallTime, wait: u64) -> bool {
        self.edit_at(time, wait).is_some_and(|edit| !edit.removes) && !time.0.is_multiple_of(2 * self.step)
    }

    pub(super) fn after(&self, time: WallTime) -> WallTime {
        let next = WallTime((time.0 / self.step + 1) * self.step);
        if self.has(next) { next } else { next + self.step }
    }

    pub(super) fn before(&self, time: WallTime) -> Option<WallTime> {
        Some(self.newest_at(WallTime(time.0.checked_sub(1)?)))
    }

    pub(super) fn newest_at(&self, time: WallTime) -> WallTime {
        let newest = WallTime(time.0 / self.step * self.step);
        if self.has(newest) { newest } else { WallTime(newest.0 - self.step) }
    }
}
