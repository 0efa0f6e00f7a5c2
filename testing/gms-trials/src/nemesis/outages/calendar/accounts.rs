//! Decides whether the outcome of one scheduled cron run was legal under the injected faults.
//!
//! A *slot*, or *time*, is one moment in a job's schedule. It may finish, fail, be retried, be
//! interrupted or be missed. Its *account* names that outcome, after checking each attempt against
//! the job's options and the recorded outages. For example, a run may be cut short only by an
//! outage, and a retry must wait for its delay.
//!
//! Some outcomes look wrong but can't be avoided. If a host dies just after a run succeeds, the
//! cluster may never learn of it, and repeats the run. Such a case gets an *excuse*: the report
//! counts it as not judged, rather than as passed.

use super::{Attempt, Calendar, Cause, End, Job, Outcome, PRECISION, SECOND, Slot, WallTime};
use crate::harness::nanos;
use crate::nemesis::outages::crontab::{LONGEST_RUN, RETRY_DELAY, START_WITHIN};

// The excuses. Each gets its own line in the report.
const MET_SIGTERM: &str = "a run that ended as it got SIGTERM, with no finish-timeout or trust-exit-code";
const LOST_IN_AN_OUTAGE: &str = "a run that ended near an unplanned outage, and ran again";
const LOST_WITH_ITS_HOST: &str =
    "a run that ended as all hosts stopped, whose host lost its directory or stayed down";
const TIME_STEPPED: &str = "a retry during an outage that was early by less than a slow clock's error";
pub(super) const REMOVED: &str = "a time that was still open when its line was removed";
const SHORT_TIMEOUT: &str =
    "a run that was cut short or late without an outage, with a member timeout below 3 s";

type Excuse = &'static str;
pub(super) type Violation = &'static str;
/// A slot's outcome and its excuse, if it needs one.
pub(super) type Account = Result<(&'static str, Option<Excuse>), Violation>;

impl Calendar {
    pub(super) fn account_for(&self, job: &Job, time: WallTime, slot: &Slot) -> Account {
        slot.check_results(slot.has_succeeded())?;
        let excuse = self.check_attempts(job, slot)?;
        let (kind, other) = match slot.attempts.last() {
            Some(last) if slot.success().is_some_and(|first| first.number < last.number) => {
                ("retried after an end that was lost", None)
            }
            Some(last) if slot.has_succeeded() => {
                (if last.number == 1 { "finished" } else { "retried" }, None)
            }
            Some(last) if last.has_failed(job.policy) => self.account_for_failure(job, time, slot, last)?,
            _ if slot.results.iter().any(|it| matches!(it, Outcome::Finished { .. })) => {
                return Err("was reported as finished, but did not finish");
            }
            _ => self.account_for_loss(job, time, slot)?,
        };
        Ok((kind, other.or(excuse)))
    }

    /// Checks that each attempt was allowed to end as it did, and to be repeated. Returns any
    /// excuse.
    fn check_attempts(&self, job: &Job, slot: &Slot) -> Result<Option<Excuse>, Violation> {
        let (policy, mut excuse, mut failures, mut cuts) = (job.policy, None, 0, 0);
        for (index, attempt) in slot.attempts.iter().enumerate() {
            let (at, next) = (attempt.last_line, slot.attempts.get(index + 1));
            let causes: Vec<Cause> = self.outages_over(at, at).collect();
            let is_planned = causes.iter().any(|cause| *cause != Cause::Fault);
            let outlasts_a_stop = (policy.has_finish_timeout || policy.trusts_exit_code) && !attempt.hangs;
            if attempt.end == Some(End::Success) {
                if next.is_some() {
                    // By default GMS distrusts an exit code that it reads after sending SIGTERM.
                    let met_sigterm =
                        self.outages.iter().any(|stop| stop.time.start.abs_diff(at) < SECOND / 2);
                    excuse = Some(if causes.contains(&Cause::Fault) {
                        // Its host may have died before the cluster learned of the success.
                        LOST_IN_AN_OUTAGE
                    } else if met_sigterm && !outlasts_a_stop {
                        MET_SIGTERM
                    } else if self.was_lost_in_a_stop(attempt) {
                        LOST_WITH_ITS_HOST
                    } else {
                        return Err("ran again after it had finished");
                    });
                }
            } else if attempt.has_failed(policy) {
                let Some(next) = next.filter(|_| !self.may_be_lost(slot, attempt)) else { continue };
                if failures >= policy.retries {
                    return Err("was retried more often than its job allows");
                }
                // While a host is down, the cluster's time may follow a slow clock. It jumps
                // forward afterwards, which shortens the delay.
                let step = if causes.is_empty() { 0 } else { self.lag };
                match (at + (nanos(RETRY_DELAY) << failures)).saturating_sub(next.began + PRECISION) {
                    0 => {}
                    early if early <= step => excuse = Some(TIME_STEPPED),
                    _ => return Err("was retried before its delay was over"),
                }
                failures += 1;
            } else {
                let is_needless = causes.iter().all(|cause| *cause == Cause::StopOfOne && outlasts_a_stop);
                // If the run was neither retried nor reported, `account_for_loss` reports that
                // worse violation.
                if is_needless && (next.is_some() || slot.is_reported_lost()) {
                    excuse = self.excuse_short_timeout("was cut short needlessly")?;
                }
                cuts += u32::from(!is_planned || policy.has_no_retry);
                if next.is_some() && cuts >= policy.attempts() {
                    return Err("was cut short, and repeated more often than its job allows");
                }
            }
        }
        Ok(excuse)
    }

    /// Whether this attempt's result was lost with its host. When all hosts stop, only that host
    /// may know it.
    fn was_lost_in_a_stop(&self, attempt: &Attempt) -> bool {
        let at = attempt.last_line;
        let mut downtimes = self.lost_hosts.iter().filter(|(host, _)| *host == attempt.host);
        self.outages_over(at, at).any(|cause| cause == Cause::StopOfAll)
            && downtimes.any(|(_, down)| down.start <= at + SECOND && at < down.end)
    }

    /// Whether an outage may have kept the cluster from learning of this failure.
    fn may_be_lost(&self, slot: &Slot, attempt: &Attempt) -> bool {
        self.is_in_outage(attempt.last_line, attempt.last_line)
            && !slot.logged_retries.contains(&attempt.number)
    }

    fn account_for_failure(&self, job: &Job, time: WallTime, slot: &Slot, last: &Attempt) -> Account {
        let failures = slot.attempts.iter().filter(|attempt| attempt.has_failed(job.policy)).count();
        if failures > job.policy.retries as usize {
            return Ok((if last.end.is_some() { "failed" } else { "timed out" }, None));
        }
        let retry_at = last.last_line + (nanos(RETRY_DELAY) << (failures - 1));
        // An outage may have delayed the retry until `latest`.
        let outages = self.outages.iter().filter(|outage| outage.time.start <= retry_at + self.slack);
        let latest = outages.map(|outage| outage.time.end).fold(retry_at, u64::max) + self.slack;
        let newer = job.slots.range(time + 1..).next().map_or(WallTime(u64::MAX), |(newer, _)| *newer);
        let mut over_at = job.timetable.after(time).min(newer);
        if job.policy.has_start_within && !slot.is_manual {
            over_at = over_at.min(time + nanos(START_WITHIN));
        }
        let was_last_chance = job.policy.has_no_retry && self.is_in_outage(last.last_line, retry_at);
        if over_at <= self.booted + latest
            || was_last_chance
            || job.orders.excuse(last.last_line, latest - last.last_line)
        {
            return Ok(("failed with no time for a retry", None));
        }
        if self.met_a_removal(job, time, slot) {
            return Ok(("failed", Some(REMOVED)));
        }
        Err("failed, and was not retried")
    }

    /// Accounts for a slot that never began, or whose last attempt was cut short.
    fn account_for_loss(&self, job: &Job, time: WallTime, slot: &Slot) -> Account {
        let (due, next) = (self.boot_time(time), self.boot_time(job.timetable.after(time)));
        let ready = self.ready_at(job, time);
        let wait = self.wait_of(job, time);
        let met_a_pause = !slot.is_manual && job.orders.excuse(due, wait);
        if self.is_edited_away(job, time, slot) {
            return Ok(("edited away", None));
        }
        if !slot.is_reported_lost() {
            if slot.attempt() == 0 && job.timetable.is_removed(time) {
                return Ok(("removed", None));
            }
            if self.met_a_removal(job, time, slot) {
                return Ok(("removed", Some(REMOVED)));
            }
            if slot.attempt() == 0 && job.orders.excuse(due, 0) {
                return Ok(("paused", None));
            }
            return Err("is unknown: it never finished");
        }
        let granted = slot.attempt().max(slot.noticed_attempt);
        let is_interrupted = slot.results.iter().any(|it| matches!(it, Outcome::Interrupted { .. }));
        let kind = if granted > 0 || is_interrupted { "interrupted" } else { "missed" };
        let is_held_up_until = |limit: u64| {
            (ready > due && limit <= ready + self.slack)
                || self.is_in_outage(ready + nanos(LONGEST_RUN), limit)
        };
        // A delay justifies dropping a slot only if it lasted until the next one was due.
        if granted >= job.policy.attempts() || met_a_pause || is_held_up_until(next) {
            return Ok((kind, None));
        }
        // A job that was removed and put back reports its overdue time as missed, and does not run
        // it.
        if granted == 0 && self.met_a_removal(job, time, slot) {
            return Ok((kind, Some(REMOVED)));
        }
        if !job.policy.has_start_within || slot.is_manual {
            return Err("was left out needlessly");
        }
        if granted > 0 || is_held_up_until(due + nanos(START_WITHIN)) {
            return Ok((kind, None));
        }
        Ok((kind, self.excuse_short_timeout("was skipped needlessly")?))
    }

    pub(super) fn is_edited_away(&self, job: &Job, time: WallTime, slot: &Slot) -> bool {
        slot.attempt() == 0 && !slot.is_manual && job.timetable.is_optional(time, self.wait_of(job, time))
    }

    /// Whether the job was removed while this slot was open. A removed job loses its open run and
    /// its notices.
    pub(super) fn met_a_removal(&self, job: &Job, time: WallTime, slot: &Slot) -> bool {
        let lasted = slot
            .attempts
            .last()
            .map_or_default(|last| (self.booted + last.last_line).0.saturating_sub(time.0));
        let wait = self.wait_of(job, time).max(lasted + self.patience());
        job.timetable.edit_at(time, wait).is_some_and(|edit| edit.removes)
    }

    /// Excuses `fault` if the member timeout is so short that a busy machine can make an owner lose
    /// its job.
    const fn excuse_short_timeout(&self, fault: Violation) -> Result<Option<Excuse>, Violation> {
        if self.has_short_timeout { Ok(Some(SHORT_TIMEOUT)) } else { Err(fault) }
    }
}
