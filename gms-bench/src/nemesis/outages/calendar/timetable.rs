//! The times of one job, through edits of its line. All times here are nanoseconds since 1970.

use std::ops::Range;

#[derive(Debug, Default)]
pub(super) struct Timetable {
    /// The first period. Every later one is this or twice this.
    pub(super) step: u64,
    pub(super) edits: Vec<Edit>,
}

#[derive(Debug)]
pub(super) struct Edit {
    /// From before the first host had it, until it was surely in force.
    pub(super) time: Range<u64>,
    pub(super) period: u64,
    /// Whether the line was gone meanwhile.
    pub(super) removes: bool,
}

impl Timetable {
    /// The edit that may have caught this time, if that could wait so long for its start.
    pub(super) fn edit_at(&self, time: u64, wait: u64) -> Option<&Edit> {
        let edits = self.edits.iter().filter(|edit| edit.time.start <= time + wait && time < edit.time.end);
        edits.max_by_key(|edit| edit.removes)
    }

    /// Whether the line was gone at this time, or so new again that the schedule had not begun.
    pub(super) fn is_removed(&self, time: u64) -> bool {
        self.edit_at(time, 0).is_some_and(|edit| edit.removes)
    }

    /// During an edit, the shorter of the two.
    pub(super) fn period_at(&self, time: u64) -> u64 {
        if self.edits.iter().any(|edit| edit.time.contains(&time) && !edit.removes) {
            return self.step;
        }
        self.edits.iter().rfind(|edit| edit.time.start <= time).map_or(self.step, |edit| edit.period)
    }

    pub(super) fn has(&self, time: u64) -> bool {
        time.is_multiple_of(self.period_at(time))
    }

    /// Whether only one of the two schedules of an edit has this time, so that nobody owes it.
    pub(super) fn is_optional(&self, time: u64, wait: u64) -> bool {
        self.edit_at(time, wait).is_some_and(|edit| !edit.removes) && !time.is_multiple_of(2 * self.step)
    }

    pub(super) fn after(&self, time: u64) -> u64 {
        let next = (time / self.step + 1) * self.step;
        if self.has(next) { next } else { next + self.step }
    }

    pub(super) fn newest_at(&self, time: u64) -> u64 {
        let newest = time / self.step * self.step;
        if self.has(newest) { newest } else { newest - self.step }
    }
}
