//! Adds to a job's [`Progress`] what another cluster has done with that job.
//!
//! This progress stays the record, so nothing here drops its open run, its retry or a notice. Each
//! cluster began the schedule at its own time, and a later beginning is no sign that anything ran.

use super::{Notice, Outcome, Progress, Run};

impl Progress {
    /// The slot of the newest run, open or closed.
    fn newest_slot_ms(&self) -> Option<u64> {
        self.running.or_else(|| Some(self.last_result()?.0)).map(|run| run.slot_ms)
    }

    /// Takes the result of a slot that would otherwise run here again.
    pub(crate) fn take_result(&mut self, other: &Self) {
        let Some((run, outcome)) = other.last_result() else { return };
        let has_run = !run.is_manual && !matches!(outcome, Outcome::Missed | Outcome::Interrupted);
        if !has_run || self.running.is_some() || run.slot_ms <= self.through_ms().max(self.from_ms) {
            return;
        }
        // The other cluster answers only for the slots since its own beginning.
        let until_ms = other.from_ms.min(run.slot_ms - 1);
        if let Some(due_ms) = self.overdue_ms(run.slot_ms).filter(|due_ms| *due_ms <= until_ms) {
            self.pass_over(due_ms, until_ms);
        }
        self.set_result(run, outcome);
        let count = if outcome == Outcome::Cancelled { &mut self.interrupted } else { &mut self.finished };
        *count = count.saturating_add(1);
        self.succeeded_ms = self.succeeded_ms.max(other.succeeded_ms);
        self.next_ms =
            other.running.filter(|open| !open.is_manual).map(|open| open.slot_ms).or(other.next_ms);
    }

    /// Takes an open run from before this schedule's beginning. A later slot runs here anyway.
    pub(crate) fn take_open_run(&mut self, other: &Self) {
        let is_lost = |run: Run| run.slot_ms <= self.from_ms && self.newest_slot_ms() < Some(run.slot_ms);
        if self.running.is_none() && other.running.is_some_and(is_lost) {
            (self.running, self.retry, self.stop_ms) = (other.running, other.retry, other.stop_ms);
        }
    }

    /// Takes the undelivered notices, and reports a slot that was due there before this schedule began.
    /// `is_new` gets the slot and attempt of each.
    pub(crate) fn take_notices(&mut self, other: &Self, is_new: impl Fn(u64, u32) -> bool) {
        // A full queue would fold them, and each would be taken again.
        let has_room = |it: &Self| it.notices.contains(&None);
        // Such a run is not repeated, because a later one has started here.
        let overtaken =
            other.running.filter(|it| it.slot_ms <= self.from_ms && Some(it.slot_ms) < self.newest_slot_ms());
        let outcome = other.retry.map_or(Outcome::Interrupted, |retry| retry.outcome);
        let overtaken = overtaken.map(|run| Notice::new(0, run.slot_ms, run.attempt, outcome, 1));
        // A gap is what the other cluster did not know. This one answers for its own slots.
        for notice in other.notices.into_iter().flatten().filter(|it| !it.is_gap()).chain(overtaken) {
            if has_room(self) && is_new(notice.slot_ms, notice.attempt) {
                self.notify(notice);
            }
        }
        if (self.newest_slot_ms(), self.gap, self.missed) != (None, None, 0) || !has_room(self) {
            return;
        }
        if let Some(gap) = other.gap.filter(|it| it.from_ms <= self.from_ms && is_new(it.from_ms, 0)) {
            self.add_gap(gap.from_ms, gap.until_ms.min(self.from_ms));
        }
        if let Some(due_ms) = other.overdue_ms(self.from_ms).filter(|due_ms| *due_ms <= self.from_ms)
            && has_room(self)
        {
            self.pass_over(due_ms, self.from_ms);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn begun(from_ms: u64, next_ms: u64) -> Progress {
        Progress { from_ms, next_ms: Some(next_ms), ..Progress::default() }
    }

    fn run(slot_ms: u64) -> Run {
        Run { slot_ms, attempt: 1, ..Run::default() }
    }

    fn merged(mut ours: Progress, theirs: Progress) -> Progress {
        ours.take_result(&theirs);
        ours.take_open_run(&theirs);
        ours
    }

    //= docs/protocol.md#rp-27
    #[test]
    fn only_runs_that_happened_are_taken() {
        let (due, open) = (begun(0, 100), Progress { running: Some(run(100)), ..begun(0, 200) });
        let ended = |outcome| Progress { last: Some((run(200), outcome)), ..begun(150, 300) };
        for theirs in [begun(150, 200), ended(Outcome::Missed), ended(Outcome::Interrupted), open] {
            assert_eq!([merged(due, theirs), merged(open, theirs)], [due, open]);
        }
        let done = ended(Outcome::Exited(0));
        assert_eq!(merged(open, done), open);
        let next = merged(due, done);
        assert_eq!((next.last, next.next_ms, next.finished, next.missed), (done.last, Some(300), 1, 1));
        assert_eq!((next.notices[0].unwrap().slot_ms, merged(next, done)), (100, next));
    }

    #[test]
    fn a_slot_from_before_the_beginning_is_reported_once() {
        let mut fresh = begun(150, 200);
        for _ in 0..2 {
            fresh.take_notices(&begun(0, 100), |_, _| true);
            assert_eq!((fresh.missed, fresh.passed_ms, fresh.notices_made), (1, Some(100), 1));
        }
        let (mut unsure, mut second) = (begun(0, 100), begun(150, 200));
        unsure.restart_after_gap(180);
        second.take_notices(&unsure, |_, _| true);
        assert_eq!(second.gap.map(|it| (it.from_ms, it.until_ms)), Some((100, 150)));
        let mut third = begun(0, 200);
        third.take_notices(&fresh, |_, _| true);
        assert_eq!(third.notices, fresh.notices);
    }

    #[test]
    fn a_run_from_before_the_beginning_is_taken() {
        let (fresh, open) = (begun(150, 200), Progress { running: Some(run(100)), ..begun(0, 200) });
        assert_eq!(merged(fresh, open).running, open.running);
        let mut later = Progress { running: Some(run(200)), ..fresh };
        later.take_notices(&open, |_, _| true);
        assert_eq!(later.notices[0], Some(Notice::new(1, 100, 1, Outcome::Interrupted, 1)));
    }
}
