//! Logs what became of each scheduled time, as the view has it.
//!
//! A new owner repeats what the view still holds, because the last one may have died before it wrote its lines.
//! A log for people leaves out the lines that have the field `routine`.

use gms_api::PastRun;
use gms_core::roles::{Outcome, Progress, Run};
use tracing::field::Empty;
use tracing::{debug, info, warn};

use crate::schedule::{Schedule, timestamp};

const TARGET: &str = "gms::schedule";

pub(super) struct Journal<'a> {
    role: &'a str,
    schedule: &'a Schedule,
    seen: Option<Progress>,
    announced: Option<u64>,
}

impl<'a> Journal<'a> {
    pub(super) fn new(role: &'a str, schedule: &'a Schedule) -> Self {
        // Only the cluster knows the next run: a new one leaves its first times out, and the job may be paused.
        info!(target: TARGET, role, schedule = schedule.text(), "this host waits for the job; gms roles shows its next run");
        Self { role, schedule, seen: None, announced: None }
    }

    /// Logs what this host knows, whether or not the cluster will hear of it.
    pub(super) fn ended_here(&self, run: &PastRun) {
        let (role, scheduled_at, attempt, token) =
            (self.role, timestamp(run.slot_ms), run.attempt, run.token);
        let (outcome, code) = (run.outcome.as_str(), run.exit_code);
        let took_ms = run.ended_ms.saturating_sub(run.started_ms);
        info!(target: TARGET, role, run = "ended", %scheduled_at, attempt, token, manual = flag(run.manual), outcome, code, took_ms, "a run ended here");
    }

    fn announce(&mut self, slot: Option<u64>) {
        if let Some(ms) = slot.filter(|_| slot != self.announced) {
            let local = self.schedule.local(ms).strftime("%a %F %T %Z").to_string();
            let (role, scheduled_at) = (self.role, timestamp(ms));
            if self.announced.is_none() {
                info!(target: TARGET, role, run = "next", %scheduled_at, "the next run is on {local}");
            } else {
                info!(target: TARGET, role, run = "next", %scheduled_at, routine = Empty, "the next run is on {local}");
            }
        }
        self.announced = slot;
    }

    pub(super) fn note(&mut self, progress: &Progress) {
        let before = self.seen.replace(*progress);
        if before == Some(*progress) {
            return;
        }
        let (role, since) = (self.role, timestamp(progress.from_ms));
        let seen = before.unwrap_or_default();
        if before.is_none_or(|seen| seen.from_ms != progress.from_ms) {
            info!(target: TARGET, role, run = "unknown", until = %since, routine = Empty, "earlier times start no new run, and may be unknown here");
        }
        self.orders(&seen, progress);
        if let Some((run, outcome)) = progress.last_result().filter(|last| Some(*last) != seen.last_result())
        {
            self.started(run, seen.running);
            self.ended(run, outcome);
        }
        match progress.running {
            Some(run) => self.started(run, seen.running),
            None => self.announce(progress.next_ms.filter(|_| progress.paused_ms.is_none())),
        }
        if let Some((run, retry)) =
            progress.running.zip(progress.retry).filter(|_| seen.retry != progress.retry)
        {
            let (scheduled_at, attempt, at) = (timestamp(run.slot_ms), run.attempt, timestamp(retry.at_ms));
            let (outcome, code, manual) =
                (retry.outcome.code(), retry.outcome.exit_code(), flag(run.is_manual));
            warn!(target: TARGET, role, run = "retry", %scheduled_at, attempt, manual, outcome, code, %at, "a run failed, and will be tried again");
        }
        let Progress { finished, missed, interrupted, .. } = *progress;
        debug!(target: TARGET, role, run = "totals", %since, finished, missed, interrupted, "scheduled times so far");
    }

    /// Logs why times were left out.
    fn orders(&self, seen: &Progress, progress: &Progress) {
        let role = self.role;
        if let Some(gap) = progress.gap.filter(|_| seen.gap != progress.gap) {
            let (from, until) = (timestamp(gap.from_ms), timestamp(gap.until_ms));
            warn!(target: TARGET, role, run = "gap", %from, %until, "the cluster does not know whether these times ran, and won't run them");
        }
        match (seen.paused_ms, progress.paused_ms) {
            (old, Some(ms)) if old != Some(ms) => {
                info!(target: TARGET, role, run = "paused", since = %timestamp(ms), "the job is paused until gms roles resume");
            }
            (Some(_), None) => info!(target: TARGET, role, run = "resumed", "the job is resumed"),
            _ => {}
        }
    }

    fn started(&self, run: Run, seen: Option<Run>) {
        let (role, scheduled_at, attempt, token) =
            (self.role, timestamp(run.slot_ms), run.attempt, run.turn.0);
        if run.missed > 0 && seen.is_none_or(|seen| seen.slot_ms != run.slot_ms) {
            warn!(target: TARGET, role, run = "missed", before = %scheduled_at, count = run.missed, "scheduled times were missed");
        }
        // A skipped time has no attempt, and a run that waits for the next has no turn.
        let is_new = seen.is_none_or(|seen| (seen.slot_ms, seen.attempt) != (run.slot_ms, attempt));
        if is_new && attempt > 0 && token > 0 {
            info!(target: TARGET, role, run = "started", %scheduled_at, attempt, token, manual = flag(run.is_manual), routine = Empty, "a run started");
        }
    }

    fn ended(&self, run: Run, ended: Outcome) {
        let (role, scheduled_at, attempt, token) =
            (self.role, timestamp(run.slot_ms), run.attempt, run.turn.0);
        let (outcome, code, manual) = (ended.code(), ended.exit_code(), flag(run.is_manual));
        match ended {
            Outcome::Missed => {
                warn!(target: TARGET, role, run = "skipped", %scheduled_at, "a time was missed, because --start-within had passed");
            }
            Outcome::Interrupted => {
                warn!(target: TARGET, role, run = "interrupted", %scheduled_at, attempt, token, manual, "a run was interrupted, and won't be repeated");
            }
            Outcome::Exited(0) => {
                info!(target: TARGET, role, run = "finished", %scheduled_at, attempt, token, manual, outcome, code, routine = Empty, "a run succeeded");
            }
            _ => {
                warn!(target: TARGET, role, run = "finished", %scheduled_at, attempt, token, manual, outcome, code, "a run failed");
            }
        }
    }
}

/// A field that shows only if it is true.
fn flag(is_set: bool) -> Option<bool> {
    is_set.then_some(true)
}
