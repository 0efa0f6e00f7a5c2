//! Compares what the `on-failure` hooks wrote with what the programs did.

use super::accounts::REMOVED;
use super::{Calendar, End, Job, Slot};
use crate::harness::nanos;
use crate::nemesis::outages::crontab::{FAILURE_CODE, START_WITHIN};
use crate::nemesis::report::Verdict;

/// One call of a hook. The same notice may come twice.
#[derive(Debug)]
pub(super) struct Notice {
    pub(super) at: u64,
    pub(super) time: u64,
    pub(super) attempt: u32,
    pub(super) outcome: String,
    pub(super) code: String,
    pub(super) count: usize,
}

impl Job {
    /// The newest time that a notice is about. One of missed times names the last of them, or the run after them.
    fn subject_of(&self, notice: &Notice) -> u64 {
        let was_granted = |slot: &Slot| slot.attempt() > 0 || slot.noticed_attempt > 0;
        if notice.outcome == "missed" && self.slots.get(&notice.time).is_some_and(was_granted) {
            return self.timetable.newest_at(notice.time.saturating_sub(1));
        }
        notice.time
    }

    /// Marks the times that each notice stands for: its subject, and the failures just before that.
    pub(super) fn match_notices(&mut self) {
        self.slots.values_mut().for_each(|slot| slot.noticed_at = None);
        for notice in &self.notices {
            let subject = self.subject_of(notice);
            // The judge adds the times that left no trace only at the end.
            self.slots.entry(subject).or_default();
            let mut left = notice.count;
            for (time, slot) in self.slots.range_mut(..=subject).rev() {
                if left == 0 {
                    break;
                }
                if *time == subject || !slot.has_succeeded() {
                    slot.noticed_at.get_or_insert(notice.at);
                    // The schedule in force may have lacked this time.
                    left -= usize::from(slot.attempt() > 0 || !self.timetable.is_optional(*time, 0));
                }
            }
        }
    }
}

impl Calendar {
    /// Whether a hook heard of this time, which had no success.
    pub(super) fn judge_silence(&self, job: &Job, time: u64, slot: &Slot) -> Result<Verdict, &'static str> {
        let Some(at) = slot.noticed_at else {
            if self.met_a_removal(job, time, slot) {
                return Ok(Verdict::Exempt(REMOVED));
            }
            return Err("had neither a success nor a notice");
        };
        let (due, ready) = (time - self.booted, self.ready_at(job, time));
        let overdue_at = if job.policy.has_start_within {
            due + nanos(START_WITHIN)
        } else {
            job.timetable.after(time) - self.booted
        };
        // While the hung run writes, its host has the job. But a majority of disks or clocks may need the others.
        let downtimes = self.downtimes.iter().filter(|down| down.start <= overdue_at + self.slack);
        let deadline = downtimes.map(|down| down.end).fold(overdue_at, u64::max) + self.slack;
        let is_in_force =
            !job.orders.excuse(due, deadline - due) && job.timetable.edit_at(time, deadline - due).is_none();
        if slot.attempt() == 0 && is_in_force && deadline < ready.min(at) {
            return self.unless_older(due, "got no notice in time, while a run hung").map(Verdict::Exempt);
        }
        let since = slot.attempts.last().map_or(due, |last| last.last_line);
        Ok(Verdict::Held(at.saturating_sub(since) as f64 / 1e9))
    }

    /// Whether the programs' lines bear a notice out.
    pub(super) fn is_true(&self, job: &Job, notice: &Notice) -> bool {
        let attempts = job.slots.get(&job.subject_of(notice)).map_or(&[][..], |slot| &slot.attempts);
        if attempts.last().is_some_and(|last| last.number > notice.attempt) {
            return false;
        }
        let attempt = attempts.iter().find(|attempt| attempt.number == notice.attempt);
        match notice.outcome.as_str() {
            "missed" => notice.attempt == 0,
            "exited" => notice.code == FAILURE_CODE && attempt.is_some_and(|it| it.end == Some(End::Failure)),
            "timed_out" => attempt.is_some_and(|it| it.has_timed_out(job.policy)),
            // A gap has attempt 0, and two intact directories leave none.
            "interrupted" if notice.attempt == 0 => false,
            // An end may be lost with its host.
            "interrupted" => {
                attempt.is_none_or(|it| it.end.is_none() || self.is_in_outage(it.last_line, it.last_line))
            }
            _ => false,
        }
    }
}
