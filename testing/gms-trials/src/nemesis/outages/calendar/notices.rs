//! Checks that a cron job's `on-failure` hook hears of every failure, and of nothing else.
//!
//! A *notice* is one call of the hook. It is compared with the lines that the job's program wrote
//! for that *slot*, or scheduled time. GMS may merge several failures into one notice with a count,
//! so each notice is first matched to the slots that it covers.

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
    /// Returns the newest slot that a notice covers.
    ///
    /// A `missed` notice names either the last missed slot or the run that followed it.
    fn subject_of(&self, notice: &Notice) -> u64 {
        let was_granted = |slot: &Slot| slot.attempt() > 0 || slot.noticed_attempt > 0;
        if notice.outcome == "missed" && self.slots.get(&notice.time).is_some_and(was_granted) {
            return self.timetable.newest_at(notice.time.saturating_sub(1));
        }
        notice.time
    }

    /// Marks the slots that each notice covers: its newest, and earlier failures up to its count.
    pub(super) fn match_notices(&mut self) {
        self.slots.values_mut().for_each(|slot| slot.noticed_at = None);
        for notice in &self.notices {
            let subject = self.subject_of(notice);
            // The slot may not exist yet, because those without a run are only added at the end.
            self.slots.entry(subject).or_default();
            let mut left = notice.count;
            for (time, slot) in self.slots.range_mut(..=subject).rev() {
                if left == 0 {
                    break;
                }
                if *time == subject || !slot.has_succeeded() {
                    slot.noticed_at.get_or_insert(notice.at);
                    // During an edit, the active schedule may have lacked this slot, so don't count
                    // it.
                    left -= usize::from(slot.attempt() > 0 || !self.timetable.is_optional(*time, 0));
                }
            }
        }
    }
}

impl Calendar {
    /// Checks that the hook was told in time about a slot that did not succeed.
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
        // A host with a hung run still owns the job, and can send the notice. But it may need the
        // other hosts for a majority of disks or clocks, so allow for their downtime.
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

    /// Whether a notice matches what the programs wrote.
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
            // Attempt 0 reports a gap in the job's history. Two intact state directories must
            // prevent that.
            "interrupted" if notice.attempt == 0 => false,
            // A run that ended may count as interrupted if an outage lost its result.
            "interrupted" => {
                attempt.is_none_or(|it| it.end.is_none() || self.is_in_outage(it.last_line, it.last_line))
            }
            _ => false,
        }
    }
}
