//! Runs a scheduled job during one turn (term of ownership).
//!
//! The [`Planner`] decides which *slot* (scheduled run) may start, from the job's agreed state, its
//! [`Progress`]. This module starts the program, reports its result as an *entry*, and
//! passes *notices* of failures to the user's hook.
//!
//! The hard case is a program that ends during a shutdown. A finished run must not repeat, but an
//! interrupted one must. A signal may reach the program before the worker, so the worker waits
//! briefly before it believes a failure.
//!
//! The *driver* does the worker's I/O.

use std::time::Duration;

use super::claim::{OpenClaim, TurnLease};
use super::context::Context;
use super::io::{Ended, Event, Finish, JobOutput, RunEnd};
use super::notices::Notifier;
use super::outbox::UpdateOutbox;
use super::program::{AfterTurn, Program, TIMED_OUT};
use super::spec::ScheduleSpec;
use gms_core::roles::{EntryAction, Notice, Outcome, Planner, Progress, Run, Step};
use gms_core::{Timestamp, Token};

/// How much later than the program the worker may hear of a signal that both got.
const SIGNAL_LAG: Duration = Duration::from_millis(200);
/// The exit codes of a program that died of SIGINT or SIGTERM.
const SIGNAL_CODES: [i32; 2] = [130, 143];
/// The exit code of a run that an operator has cancelled. It is that of SIGTERM, even if the
/// program caught the signal and exited with 0.
const CANCELLED: i32 = 143;
/// A scheduled run is overdue after this many member timeouts, as in `gms status`.
const OVERDUE_TIMEOUTS: u32 = 3;
/// The driver prepares a run this long before it is due.
const STANDBY_MS: u64 = 3_000;
/// How often to plan again during a long wait, because the rules of a time zone may change.
const PLAN_AGAIN: Duration = Duration::from_mins(1);

#[derive(Debug)]
pub(super) struct Scheduler {
    planner: Planner,
    notices: Notifier,
    created_at: Timestamp,
    /// The newest run that this turn has started.
    run: Run,
    started_at: Timestamp,
    /// Whether the driver has killed work that this run left in the background.
    pub(super) has_killed_work: bool,
    /// The newest run that was reported to the hook for delaying the next one.
    warned_of: Option<Run>,
    next: AfterTurn,
    /// Whether a run was cut short, and needs another turn.
    is_cut_short: bool,
    is_finishing: bool,
    /// Whether the driver was told to prepare for a run that is nearly due.
    is_on_standby: bool,
    /// The revision of the progress that was logged last.
    logged: Option<Token>,
}

/// The parts of a job that its scheduler works with.
pub(super) struct Parts<'a> {
    /// The job's schedule and its options.
    pub(super) spec: &'a ScheduleSpec,
    /// The job's registration at the member that granted the turn.
    pub(super) claim: &'a OpenClaim,
    pub(super) lease: TurnLease,
    pub(super) outbox: &'a mut UpdateOutbox,
    pub(super) program: &'a mut Program,
    /// Whether the job finishes after one run, with that run's exit code.
    pub(super) exits: bool,
    pub(super) is_unfit: bool,
    pub(super) is_leaving: bool,
}

impl Scheduler {
    pub(super) fn new(now: Timestamp, spec: &ScheduleSpec, turn: Token) -> Self {
        Self {
            planner: spec.planner(turn),
            notices: Notifier::default(),
            created_at: now,
            run: Run::default(),
            started_at: now,
            has_killed_work: false,
            warned_of: None,
            next: AfterTurn::Wait,
            is_cut_short: false,
            is_finishing: false,
            is_on_standby: false,
            logged: None,
        }
    }

    /// Handles the end of the notification hook.
    pub(super) fn notified(&mut self, cx: &mut Context, result: Result<(), String>) {
        if let Some(Notice { number, .. }) = self.notices.ended(cx, result) {
            self.planner.noticed(number);
        }
    }

    /// Advances the turn. Returns the job's next step once the turn should be released.
    pub(super) fn advance(&mut self, cx: &mut Context, mut job: Parts<'_>) -> Option<AfterTurn> {
        if let Program::Ended(ended, at) = *job.program {
            self.conclude(cx, &mut job, ended, at);
        }
        let is_done = *job.program == Program::Idle && self.plan(cx, &mut job);
        if job.program.is_running() {
            // A planned handover waits for the run.
            if job.lease.is_over
                || job.is_unfit
                || self.is_cancelled(job.claim)
                || self.has_had_time(cx, job.spec)
            {
                job.program.stop(cx);
            }
            // A run may take days or hang, so notifications must not wait for its end.
            self.skip_lost_slots(cx, &mut job);
            self.warn_of_overdue_slot(cx, &job);
            self.notify(cx, &job);
        }
        // Keep the turn until the member has the run's result. Give up only if the claim is lost,
        // or if the turn is over and a delivery has already failed.
        let can_deliver = job.claim.lost.is_none() && !(job.lease.is_over && job.outbox.has_failed());
        if !is_done || job.outbox.has_undelivered_result() && can_deliver {
            return None;
        }
        if self.notices.is_busy {
            cx.emit(JobOutput::CancelNotice);
        }
        self.set_standby(cx, false);
        Some(self.next.clone())
    }

    fn notify(&mut self, cx: &mut Context, job: &Parts<'_>) {
        let oldest =
            || self.planner.counted_notice(|progress, ms| job.spec.calendar.slot_after(progress, ms));
        self.notices.advance(cx, job.claim.member, oldest);
    }

    /// Notifies the hook once if the current run makes the next one overdue. Otherwise a hung daily
    /// job would be reported a day later.
    //= docs/protocol.md#sc-14
    fn warn_of_overdue_slot(&mut self, cx: &mut Context, job: &Parts<'_>) {
        if !job.spec.has_notices || self.warned_of == Some(self.run) {
            return;
        }
        let Some(Progress { next_ms: Some(slot_ms), paused_ms: None, .. }) = job.claim.progress() else {
            return;
        };
        let (member, timeout) = (job.claim.member, job.claim.member_timeout() * OVERDUE_TIMEOUTS);
        let overdue_ms = slot_ms.saturating_add(timeout.as_millis() as u64);
        if cx.now_ms(member) < overdue_ms {
            cx.alarm = Some((member, cx.alarm.map_or(overdue_ms, |(_, ms)| ms.min(overdue_ms))));
        } else if self.notices.queue(Notice::overdue(slot_ms)) {
            self.warned_of = Some(self.run);
        }
    }

    /// Proposes to count as missed the slots that the current run has displaced.
    fn skip_lost_slots(&mut self, cx: &mut Context, job: &mut Parts<'_>) {
        let (Some(progress), false) = (job.claim.progress(), job.lease.is_over) else { return };
        self.log(cx, &progress);
        let (member, slot_after) = (job.claim.member, |ms| job.spec.calendar.slot_after(&progress, ms));
        match self.planner.step_during_run(&progress, cx.now_ms(member), slot_after) {
            Step::Propose(entry) => job.outbox.put(entry),
            Step::Wait(until_ms) => {
                job.outbox.withdraw();
                cx.alarm = until_ms.map(|ms| (member, ms));
            }
            Step::Run(_) | Step::Done => unreachable!("the run goes on"),
        }
    }

    //= docs/protocol.md#sc-23
    fn is_cancelled(&self, claim: &OpenClaim) -> bool {
        claim.progress().is_some_and(|progress| progress.stop_ms == Some(self.run.slot_ms))
    }

    /// Whether the worker is stopping, and the run has used up its time to finish.
    fn has_had_time(&mut self, cx: &mut Context, spec: &ScheduleSpec) -> bool {
        let Some(stopped_at) = cx.stopped_at else { return false };
        if !spec.finish_timeout.is_zero() && !std::mem::replace(&mut self.is_finishing, true) {
            cx.log(Event::Finishing(spec.finish_timeout));
        }
        cx.is_stopped_twice || cx.is_due(stopped_at + spec.finish_timeout)
    }

    /// Takes the next step between runs. Returns whether the turn has nothing more to do.
    fn plan(&mut self, cx: &mut Context, job: &mut Parts<'_>) -> bool {
        if self.is_cut_short || job.lease.is_over {
            return true;
        }
        let (member, must_stop) = (job.claim.member, cx.is_stopped() || job.is_unfit);
        if must_stop || job.is_leaving || job.lease.handover_asked || self.next != AfterTurn::Wait {
            self.planner.wind_down();
        }
        let Some(progress) = job.claim.progress() else { return must_stop };
        self.log(cx, &progress);
        job.outbox.confirm(&progress);
        if job.outbox.result().is_some_and(|entry| entry.turn != job.lease.token) {
            // The result from this host's previous turn is not committed yet. Wait a while for it,
            // or the planner would start that finished run again.
            if !cx.is_due(self.created_at + job.claim.member_timeout() / 2) {
                return false;
            }
            *job.outbox = UpdateOutbox::default();
        }
        let step =
            self.planner.step(&progress, cx.now_ms(member), |ms| job.spec.calendar.slot_after(&progress, ms));
        self.notify(cx, job);
        if !matches!(step, Step::Propose(_)) {
            job.outbox.withdraw();
        }
        match step {
            Step::Run(run) => {
                (self.run, self.started_at) = (run, cx.now);
                job.program.start(cx, job.claim, Some(run));
            }
            // The member commits a result that it has received without this worker's help. So a
            // stopping worker stays only if it has a hook, which may have a failure to report.
            _ if must_stop && !(job.spec.has_notices && cx.is_stopped()) => return true,
            Step::Done => return !self.notices.is_busy,
            Step::Wait(until_ms) => self.wait(cx, member, until_ms),
            Step::Propose(entry) => job.outbox.put(entry),
        }
        false
    }

    fn log(&mut self, cx: &mut Context, progress: &Progress) {
        let revision = Some(progress.revision.max(progress.version));
        if std::mem::replace(&mut self.logged, revision) != revision {
            cx.log(Event::Progress(Box::new(*progress)));
        }
    }

    fn wait(&mut self, cx: &mut Context, member: usize, until_ms: Option<u64>) {
        let (now_ms, until_ms) = (cx.now_ms(member), until_ms.unwrap_or(u64::MAX));
        let standby_ms = until_ms.saturating_sub(STANDBY_MS);
        self.set_standby(cx, now_ms >= standby_ms);
        cx.alarm = Some((member, if now_ms < standby_ms { standby_ms } else { until_ms.max(now_ms + 1) }));
        cx.wake_at(cx.now + PLAN_AGAIN);
    }

    fn set_standby(&mut self, cx: &mut Context, is_near: bool) {
        if std::mem::replace(&mut self.is_on_standby, is_near) != is_near {
            cx.emit(JobOutput::Standby(is_near));
        }
    }

    /// Reports how the run ended, even if the turn has ended too.
    fn conclude(&mut self, cx: &mut Context, job: &mut Parts<'_>, ended: Ended, at: Timestamp) {
        let Some((mut end, mut code)) = classify_end(cx, job.spec, ended, self.has_killed_work, at) else {
            return;
        };
        if !matches!(end, RunEnd::Finished(_)) && self.is_cancelled(job.claim) {
            (end, code) = (RunEnd::Finished(Outcome::Cancelled), Some(CANCELLED));
        }
        self.run.took_ms = at.since(self.started_at).as_millis().try_into().ok();
        self.planner.set_took_ms(self.run.took_ms);
        let has_begun = !matches!(ended, Ended::NotStarted | Ended::Unstartable(_));
        let (outcome, entry) = match end {
            RunEnd::Finished(outcome) => (Some(outcome), self.planner.finish(outcome)),
            // A repeat is worse for this job than a lost run, whatever has cut the run short.
            //= docs/protocol.md#sc-4
            RunEnd::Stopped if has_begun && job.spec.attempts <= 1 => {
                (None, self.planner.finish(Outcome::Interrupted))
            }
            RunEnd::Stopped => (None, self.planner.stop()),
            RunEnd::Interrupted => (None, None),
        };
        if let Some(entry) = entry {
            job.outbox.put_result(entry);
        }
        *job.program = Program::Idle;
        if has_begun {
            *job.program = Program::Recording;
            cx.emit(JobOutput::Record(self.run, end));
        }
        self.set_standby(cx, false);
        let failure = outcome.filter(|outcome| *outcome != Outcome::Exited(0));
        // If the run will be retried, the retry may fall to this host. So even a job with `exits`
        // does not finish yet.
        let is_open = entry.is_some_and(|entry| matches!(entry.action, EntryAction::Retry(_)));
        self.next = match (ended, code) {
            (Ended::Unstartable(code), _) => AfterTurn::BackOff(code),
            (_, Some(code)) if job.exits && !is_open => AfterTurn::Finish(Finish::Exited(code)),
            _ if failure.is_some_and(Outcome::is_worth_retrying) => AfterTurn::StepAside,
            _ => AfterTurn::Wait,
        };
        self.is_cut_short = outcome.is_none();
    }
}

/// Returns what the program's end means for the run, and the exit code for a job that exits with
/// it. Returns `None` while a stop signal may still arrive.
///
/// `Told` means that the worker or the guardian stopped the program. The guardian is a separate
/// process that enforces the turn's deadline. `WithGuardian` means that both died together.
//= docs/protocol.md#sc-24
fn classify_end(
    cx: &mut Context,
    spec: &ScheduleSpec,
    ended: Ended,
    has_killed_work: bool,
    at: Timestamp,
) -> Option<(RunEnd, Option<i32>)> {
    let cut_short = if cx.is_stopped() { RunEnd::Stopped } else { RunEnd::Interrupted };
    // A program that has died of a signal has not finished its work.
    let says_done = |code: i32| code == 0 || code < 128 && spec.success_codes.contains(&code);
    Some(match ended {
        Ended::ByItself(code) | Ended::Told(code)
            if spec.trusts_exit_code && says_done(code) && !has_killed_work =>
        {
            (RunEnd::Finished(Outcome::Exited(0)), Some(0))
        }
        Ended::ByItself(code) => {
            // Ctrl-C and some service managers signal the program together with this process. It
            // may handle the signal and exit with a code of its own. A success is reported without
            // delay.
            let may_have_signal = spec.finish_timeout.is_zero() || SIGNAL_CODES.contains(&code);
            if may_have_signal && cx.is_stopped() {
                (RunEnd::Stopped, Some(code))
            } else if may_have_signal && code != 0 && !cx.is_due(at + SIGNAL_LAG) {
                return None;
            } else {
                let counted = if spec.success_codes.contains(&code) { 0 } else { code };
                let is_killed = has_killed_work && counted == 0;
                let outcome = if is_killed { Outcome::Killed(code) } else { Outcome::Exited(counted) };
                (RunEnd::Finished(outcome), Some(counted))
            }
        }
        Ended::TimedOut => (RunEnd::Finished(Outcome::TimedOut), Some(TIMED_OUT)),
        Ended::Told(code) | Ended::WithGuardian(code) => (cut_short, cx.is_stopped().then_some(code)),
        Ended::NotStarted | Ended::Unstartable(_) => (cut_short, None),
    })
}
