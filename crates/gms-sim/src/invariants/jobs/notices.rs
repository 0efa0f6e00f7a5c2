//! Invariant: a cron job's on-failure hook reports each failure in time, even while a run hangs.
//!
//! A host can die before it reports a failure. So the cluster queues a `Notice`, and the host that
//! now has the job passes it to the hook (sc-11 and sc-14 in `docs/protocol.md`). One is due for
//! each failed run and each missed scheduled time (`slot`). One is also due for a period with
//! unknown runs (`Gap`), as when most voters restart and rebuild the cluster from stale snapshots.
//!
//! If only some hosts have the hook, the job must move to one of them as soon as its run has ended.
//!
//! A late or repeated notice is a violation only in a period without faults (`Calm`).

use std::time::Duration;

use gms_core::Timestamp;
use gms_core::roles::{Notice, Outcome};

use crate::invariants::schedules::is_copied;
use crate::jobs::Record;

use super::history::{Calm, History, Seen, millis};
use super::{Case, Overdue, Rule};

/// The total backoff of a hook that fails once for each notice in a full queue.
const HOOK_PAUSES: Duration = Duration::from_secs(6);

/// An event that the hook must report.
#[derive(Clone, Copy, Debug)]
enum Trouble {
    Failure { slot_ms: u64, outcome: Outcome },
    Missed { slot_ms: u64 },
    Gap,
}

#[derive(Debug, Default)]
pub(in crate::invariants) struct FailuresAreReported {
    /// The failures and gaps that are not judged yet, each with its time.
    open: Vec<(Timestamp, Trouble)>,
    delivered: Vec<(Timestamp, Notice)>,
    /// When the queue was last full. One notice may then stand for several.
    full_at: Timestamp,
    /// The newest slot that is judged.
    judged: Timestamp,
}

impl Rule for FailuresAreReported {
    const NAME: &'static str = "each failure gets its notice";
    const OVERDUE: Option<Overdue<Self>> = Some(Self::check_delivery);
    const NEEDS_HOOK: bool = true;

    fn record(&mut self, case: Case<'_>, at: Timestamp, record: Record) -> Result<(), String> {
        let Record::Notified(notice) = record else { return Ok(()) };
        // The hook is also warned when a long run delays the next one. That settles nothing: the
        // delayed run must still start or be reported as missed.
        if notice.is_overdue() {
            return Ok(());
        }
        let earlier = self.delivered.iter().rfind(|(_, known)| *known == notice);
        // The job's next host repeats a notice if the last one failed before confirming delivery.
        if earlier.is_some_and(|(first, _)| case.tally.admit(case.history.calm_at(*first)).is_some()) {
            return Err(format!("a notice came twice, though no host failed: {notice:?}"));
        }
        self.delivered.push((at, notice));
        Ok(())
    }

    fn progress(&mut self, case: Case<'_>, seen: &Seen) -> Result<(), String> {
        let (now, new) = (case.look.now, &seen.progress);
        if new.notices.iter().all(Option::is_some) {
            self.full_at = now;
        }
        let Some(old) = case.history.seen else {
            self.open.clear();
            return Ok(());
        };
        if old.cluster != seen.cluster {
            // The cluster was rebuilt from snapshots, which may lack the last notices.
            self.open.clear();
            if new.gap.is_some_and(|gap| gap.until_ms > old.progress.from_ms) {
                self.open.push((now, Trouble::Gap));
            }
        } else if let Some((run, outcome)) = new.last_result()
            && outcome != Outcome::Exited(0)
            && new.last_result() != old.progress.last_result()
            && !(is_copied(case.look, &old.progress, new)
                && case.look.truth.jobs.has_reported(seen.job, run, outcome))
        {
            self.open.push((now, Trouble::Failure { slot_ms: run.slot_ms, outcome }));
        }
        // An owner without a hook counts missed slots only at its next start, so go by its notices.
        if case.history.lacked_hook && old.cluster == seen.cluster {
            let is_new = |it: &Notice| !old.progress.notices.contains(&Some(*it));
            let missed = new.notices.into_iter().flatten().filter(|it| it.outcome == Outcome::Missed);
            self.open.extend(missed.filter(is_new).map(|it| (now, Trouble::Missed { slot_ms: it.slot_ms })));
        }
        Ok(())
    }
}

impl FailuresAreReported {
    fn check_delivery(&mut self, history: &History, calm: Calm, now: Timestamp) -> Result<(), String> {
        if !calm.line.on_failure {
            return Ok(());
        }
        let patience = calm.slack + if calm.line.hook_fails { HOOK_PAUSES } else { Duration::ZERO };
        let is_due = |at: Timestamp| now > hook_has_job(history, calm, at) + patience;
        let mut due: Vec<_> = self.open.extract_if(.., |(at, _)| is_due(*at)).collect();
        // A slot is missed once `start_within` has passed, or the next slot is due.
        let grace = calm.every.min(calm.line.start_within.unwrap_or(Duration::MAX));
        loop {
            let slot =
                calm.slot_after(self.judged.max(calm.since).max(history.resumed_at + calm.slack).min(now));
            if history.lacked_hook || now <= slot + grace + patience {
                break;
            }
            self.judged = slot;
            if !history.attempts.iter().rev().any(|it| it.run.slot_ms == millis(slot)) {
                due.push((slot, Trouble::Missed { slot_ms: millis(slot) }));
            }
        }
        match due.iter().find(|(since, trouble)| !self.is_reported(*since, *trouble)) {
            Some((since, trouble)) => {
                Err(format!("no hook has reported {trouble:?} for {:?}", now.since(*since)))
            }
            None => Ok(()),
        }
    }

    fn is_reported(&self, since: Timestamp, trouble: Trouble) -> bool {
        self.delivered.iter().rev().any(|(at, notice)| {
            let is_named = match trouble {
                Trouble::Failure { slot_ms, outcome } => {
                    (notice.slot_ms, notice.outcome) == (slot_ms, outcome)
                }
                Trouble::Missed { slot_ms } => notice.outcome == Outcome::Missed && notice.slot_ms >= slot_ms,
                Trouble::Gap => *at >= since && (notice.attempt, notice.outcome) == (0, Outcome::Interrupted),
            };
            is_named || notice.count > 1 && since <= self.full_at.min(*at)
        })
    }
}

/// When a host with the hook must have the job, for a notice that was queued at `queued`.
fn hook_has_job(history: &History, calm: Calm, queued: Timestamp) -> Timestamp {
    let since = calm.since.max(queued);
    if !history.lacked_hook {
        return since;
    }
    // The view that queues the notice may also grant a run.
    let last_run = history.attempts.iter().rfind(|it| it.began <= since + calm.slack);
    last_run.map_or(since, |it| it.ended.max(since)) + calm.slack
}
