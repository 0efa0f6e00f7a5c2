//! Logs a job's events, and the result of each scheduled run.
//!
//! One host at a time owns a job. The cluster replicates the state of
//! its schedule as a [`Progress`]. This module logs how each state differs from the previous one. A new
//! owner logs the whole state, because the last owner may have died before it could.
//!
//! Lines with the field `routine` are for scripts. The text log leaves them out, and has the [`story`]
//! instead.

use std::sync::Arc;

use gms_api::PastRun;
use gms_core::Token;
use gms_core::roles::{Outcome, Progress, Run};
use gms_worker::Event;
use tracing::field::Empty;
use tracing::{debug, error, info, warn};

use super::job::Job;
use super::story::{self, TARGET};
use crate::schedule::timestamp;

pub(super) struct Journal {
    job: Arc<Job>,
    /// Whether this process is a cluster member, rather than a client of one.
    is_member: bool,
    /// The last state that was logged.
    seen: Option<Progress>,
    /// The scheduled time (*slot*) that was last logged as the next run, in Unix milliseconds.
    announced: Option<u64>,
    /// The fencing token of this host's last *turn*, its period as the job's owner.
    turn: Token,
    /// Whether the text log has yet to say that this host has taken the job over.
    is_new_turn: bool,
}

impl Journal {
    pub(super) fn new(job: Arc<Job>, is_member: bool) -> Self {
        if let Some(scheduled) = job.scheduled() {
            // Only the cluster knows the next run: a new one leaves its first times out, and the job may be paused.
            info!(target: TARGET, role = job.spec.name, schedule = scheduled.schedule.text(), routine = Empty, "this host waits for the job; gms jobs shows its next run");
            if !job.spec.is_in_crontab {
                story::waits(&job.spec.name, &scheduled.schedule);
            }
        }
        Self { job, is_member, seen: None, announced: None, turn: Token::NONE, is_new_turn: true }
    }

    pub(super) fn log(&mut self, event: Event) {
        let role = self.role();
        match event {
            Event::Progress(progress) => self.log_progress(&progress),
            Event::TurnBegan(token) => {
                let who = if self.is_member { "member" } else { "client" };
                if self.job.scheduled().is_some() || self.job.is_crontab() {
                    info!(role, token = token.0, routine = Empty, "this {who} runs the program");
                } else {
                    info!(role, token = token.0, "this {who} runs the program");
                }
                (self.turn, self.is_new_turn) = (token, true);
            }
            Event::Stopping(why) => warn!(role, prose = Empty, "gms stops the program, because {why}"),
            Event::HandingOver => info!(role, prose = Empty, "gms stops the program to hand the job over"),
            Event::StillWaiting(why) => warn!("still waiting: {why}"),
            Event::Refused(why) => error!(role, "this host can't take the job, and tries again: {why}"),
            Event::Backoff(code, pause) => {
                warn!(
                    role,
                    code,
                    "the program ended: it is started again in {pause:?}, unless another host takes over"
                );
            }
            Event::Finishing(time) => {
                info!(
                    role,
                    "the run gets {} to finish; another signal stops it",
                    humantime::format_duration(time)
                );
            }
            Event::ResultLost => {
                warn!(role, "no member has confirmed how the last run ended, so it may be repeated")
            }
            Event::NoticeSent => info!(role, "--on-failure has sent a notice"),
            Event::NoticeFailed(why) => warn!(role, "--on-failure {why}: it is tried again"),
            Event::NoticeDropped(why, tries) => {
                error!(role, "--on-failure {why}: the notice is dropped after {tries} tries")
            }
            Event::Removed => info!(role, "the job is no longer in the crontab"),
        }
    }

    fn role(&self) -> &str {
        &self.job.spec.name
    }

    /// Logs the time of the next run, if there is one and it has changed.
    fn announce(&mut self, slot: Option<u64>) {
        if slot != self.announced
            && let Some((ms, scheduled)) = slot.zip(self.job.scheduled())
        {
            let local = scheduled.schedule.local(ms).strftime("%a %F %T %Z").to_string();
            let (role, scheduled_at) = (self.role(), timestamp(ms));
            info!(target: TARGET, role, run = "next", %scheduled_at, routine = Empty, "the next run is on {local}");
        }
        self.announced = slot;
    }

    fn log_progress(&mut self, progress: &Progress) {
        let before = self.seen.replace(*progress);
        match (self.is_new_turn, before, self.job.scheduled()) {
            (true, _, Some(scheduled)) => {
                self.is_new_turn = !story::took_over(self.role(), &scheduled.schedule, progress)
            }
            (false, Some(before), _) => story::log_changes(self.role(), self.turn, &before, progress),
            _ => {}
        }
        if before == Some(*progress) {
            return;
        }
        let job = Arc::clone(&self.job);
        let (role, since) = (job.spec.name.as_str(), timestamp(progress.from_ms));
        let seen = before.unwrap_or_default();
        // `passed_ms` is a scheduled time that was skipped. Log it here if a resume or an edit caused
        // that. If a long run did, it equals `from_ms`, and the next branch counts it.
        let passed = progress.passed_ms.filter(|ms| Some(*ms) != seen.passed_ms && *ms != progress.from_ms);
        if let Some(ms) = passed {
            warn!(target: TARGET, role, run = "skipped", scheduled_at = %timestamp(ms), "a time was missed");
        }
        if passed.is_none()
            && before.is_some()
            && seen.version == progress.version
            && progress.missed > seen.missed
        {
            // These times have passed during a run.
            let (before, count) =
                (timestamp(progress.next_ms.unwrap_or(progress.from_ms)), progress.missed - seen.missed);
            warn!(target: TARGET, role, run = "missed", %before, count, routine = Empty, "scheduled times were missed");
        } else if before.is_none_or(|seen| seen.from_ms != progress.from_ms) {
            info!(target: TARGET, role, run = "unknown", until = %since, routine = Empty, "earlier times start no new run, and may be unknown here");
        }
        self.log_gap_and_pause(&seen, progress);
        if let Some((run, outcome)) = progress.last_result().filter(|last| Some(*last) != seen.last_result())
        {
            self.started(run, seen.running);
            self.ended(run, outcome);
        }
        match progress.running {
            Some(run) => self.started(run, seen.running),
            None if progress.paused_ms.is_some() => self.announce(None),
            None => self.announce(progress.next_ms),
        }
        if seen.retry != progress.retry
            && let Some((run, retry)) = progress.running.zip(progress.retry)
        {
            let (scheduled_at, attempt, at) =
                (timestamp(run.slot_ms), run.attempt, timestamp(retry.due_ms()));
            let (outcome, code, manual) =
                (retry.outcome.code(), retry.outcome.exit_code(), flag(run.is_manual));
            warn!(target: TARGET, role, run = "retry", %scheduled_at, attempt, manual, outcome, code, %at, routine = Empty, "a run failed, and will be tried again");
        }
        let Progress { finished, missed, interrupted, .. } = *progress;
        debug!(target: TARGET, role, run = "totals", %since, finished, missed, interrupted, "scheduled times so far");
    }

    /// Logs why times were left out.
    fn log_gap_and_pause(&self, seen: &Progress, progress: &Progress) {
        let role = self.role();
        if seen.gap != progress.gap
            && let Some(gap) = progress.gap
        {
            let (from, until) = (timestamp(gap.from_ms), timestamp(gap.until_ms));
            warn!(target: TARGET, role, run = "gap", %from, %until, "the cluster does not know whether these times ran, and won't run them");
        }
        match (seen.paused_ms, progress.paused_ms) {
            (old, Some(ms)) if old != Some(ms) => {
                info!(target: TARGET, role, run = "paused", since = %timestamp(ms), "the job is paused until gms jobs resume");
            }
            (Some(_), None) => info!(target: TARGET, role, run = "resumed", "the job is resumed"),
            _ => {}
        }
    }

    /// Logs a run's start and the times missed before it, unless the run `seen` earlier has covered them.
    fn started(&self, run: Run, seen: Option<Run>) {
        let (role, scheduled_at, attempt, token) =
            (self.role(), timestamp(run.slot_ms), run.attempt, run.turn.0);
        if run.missed > 0 && seen.is_none_or(|seen| seen.slot_ms != run.slot_ms) {
            warn!(target: TARGET, role, run = "missed", before = %scheduled_at, count = run.missed, routine = Empty, "scheduled times were missed");
        }
        // The attempt is 0 for a skipped time, and the token is 0 while a run waits for its next attempt.
        let has_started = attempt > 0 && token > 0;
        let is_new = seen.is_none_or(|seen| (seen.slot_ms, seen.attempt) != (run.slot_ms, attempt));
        if is_new && has_started {
            info!(target: TARGET, role, run = "started", %scheduled_at, attempt, token, manual = flag(run.is_manual), routine = Empty, "a run started");
        }
    }

    fn ended(&self, run: Run, ended: Outcome) {
        let (role, scheduled_at, attempt, token) =
            (self.role(), timestamp(run.slot_ms), run.attempt, run.turn.0);
        let (outcome, code, manual) = (ended.code(), ended.exit_code(), flag(run.is_manual));
        match ended {
            Outcome::Missed => {
                warn!(target: TARGET, role, run = "skipped", %scheduled_at, routine = Empty, "a time was missed, because --start-within had passed");
            }
            Outcome::Interrupted | Outcome::Cancelled => {
                warn!(target: TARGET, role, run = "interrupted", %scheduled_at, attempt, token, manual, outcome, routine = Empty, "a run was interrupted, and won't be repeated");
            }
            Outcome::Exited(0) => {
                info!(target: TARGET, role, run = "finished", %scheduled_at, attempt, token, manual, outcome, code, routine = Empty, "a run succeeded");
            }
            _ => {
                warn!(target: TARGET, role, run = "finished", %scheduled_at, attempt, token, manual, outcome, code, routine = Empty, "a run failed");
            }
        }
    }
}

/// Logs the end of a run on this host, whether or not the cluster will hear of it.
pub(super) fn ended_here(role: &str, run: &PastRun) {
    let (scheduled_at, attempt, token) = (timestamp(run.slot_ms), run.attempt, run.token);
    let (outcome, code) = (run.outcome.as_str(), run.exit_code);
    let took_ms = run.ended_ms.saturating_sub(run.started_ms);
    info!(target: TARGET, role, run = "ended", %scheduled_at, attempt, token, manual = flag(run.manual), outcome, code, took_ms, routine = Empty, "a run ended here");
    story::ended(role, run);
}

/// A field that shows only if it is true.
fn flag(is_set: bool) -> Option<bool> {
    is_set.then_some(true)
}
