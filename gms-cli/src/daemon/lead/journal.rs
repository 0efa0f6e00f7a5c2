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
        info!(target: TARGET, role, run = "ended", %scheduled_at, attempt, token, outcome, code, took_ms, "a run ended here");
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
        let seen = self.seen.replace(*progress).filter(|seen| seen.from_ms == progress.from_ms);
        if seen == Some(*progress) {
            return;
        }
        let (role, since) = (self.role, timestamp(progress.from_ms));
        if seen.is_none() {
            info!(target: TARGET, role, run = "unknown", until = %since, routine = Empty, "earlier times start no new run, and may be unknown here");
        }
        let (seen_running, seen_last) = seen.map_or((None, None), |seen| (seen.running, seen.last));
        if let Some((run, outcome)) = progress.last.filter(|last| Some(*last) != seen_last) {
            self.started(run, seen_running);
            self.ended(run, outcome);
        }
        match progress.running {
            Some(run) => self.started(run, seen_running),
            None => self.announce(progress.next_ms),
        }
        let Progress { finished, missed, interrupted, .. } = *progress;
        debug!(target: TARGET, role, run = "totals", %since, finished, missed, interrupted, "scheduled times so far");
    }

    fn started(&self, run: Run, seen: Option<Run>) {
        let (role, scheduled_at, attempt, token) =
            (self.role, timestamp(run.slot_ms), run.attempt, run.turn.0);
        if run.missed > 0 && seen.is_none_or(|seen| seen.slot_ms != run.slot_ms) {
            warn!(target: TARGET, role, run = "missed", before = %scheduled_at, count = run.missed, "scheduled times were missed");
        }
        if seen != Some(run) {
            info!(target: TARGET, role, run = "started", %scheduled_at, attempt, token, routine = Empty, "a run started");
        }
    }

    fn ended(&self, run: Run, ended: Outcome) {
        let (role, scheduled_at, attempt, token) =
            (self.role, timestamp(run.slot_ms), run.attempt, run.turn.0);
        let (outcome, code) = (ended.code(), ended.exit_code());
        match ended {
            Outcome::Interrupted => {
                warn!(target: TARGET, role, run = "interrupted", %scheduled_at, attempt, token, "a run was interrupted, and won't be repeated");
            }
            Outcome::Exited(0) => {
                info!(target: TARGET, role, run = "finished", %scheduled_at, attempt, token, outcome, code, routine = Empty, "a run succeeded");
            }
            _ => {
                warn!(target: TARGET, role, run = "finished", %scheduled_at, attempt, token, outcome, code, "a run failed")
            }
        }
    }
}
