//! Runs the program at its scheduled times. The core's [`Planner`] decides what may start.

use std::convert::Infallible;
use std::io;
use std::time::Duration;

use futures_util::FutureExt as _;
use gms_core::roles::{Action, Outcome, Planner, Progress, Run, Step};
use gms_core::{Token, clock};
use tokio::time::{sleep, timeout};

use super::Job;
use super::attempt::{self, Attempt, End};
use super::candidate::Turn;
use super::journal::Journal;
use super::notices::{Failure, Notices};
use super::run::Next;
use super::standby::Standby;
use super::thrift::{LastAnswer, Repeats};
use crate::schedule::Schedule;

/// Timers don't notice when the wall clock is set.
const SLEEP_MAX: Duration = Duration::from_secs(1);

pub(super) struct Scheduler<'a> {
    job: &'a Job,
    schedule: &'a Schedule,
    journal: Journal<'a>,
    has_warned: bool,
}

/// What lasts for one turn.
struct Shift<'a> {
    turn: &'a Turn,
    planner: Planner,
    notices: Notices,
    next: Next,
    /// Whether a run was cut short, and needs another turn.
    is_over: bool,
}

impl Shift<'_> {
    /// A run may take days, and the notices of earlier ones must not wait for its end.
    async fn keep_notifying(&mut self, job: &Job) -> Infallible {
        while let Some(notice) = self.planner.notice() {
            self.notices.advance(job, self.turn, Some(notice.into()));
            if let Ok(Some(number)) = timeout(SLEEP_MAX, self.notices.ended(&job.role)).await {
                self.planner.noticed(number);
            }
        }
        std::future::pending().await
    }
}

impl<'a> Scheduler<'a> {
    pub(super) fn new(job: &'a Job, schedule: &'a Schedule) -> Self {
        Self { job, schedule, journal: Journal::new(&job.role, schedule), has_warned: false }
    }

    pub(super) async fn run_during(&mut self, turn: &Turn, standby: &mut Standby) -> io::Result<Next> {
        let (job, ask_again) = (self.job, turn.member_timeout() / 10);
        let planner = job.handling.planner(Token(turn.token()), job.attempts);
        let mut shift =
            Shift { turn, planner, notices: Notices::default(), next: Next::Wait, is_over: false };
        let (next_time, mut repeats) = (LastAnswer::default(), Repeats::default());
        loop {
            let must_stop = job.must_stop().now_or_never().is_some();
            let winds_down = must_stop
                || job.caller.is_leaving()
                || !matches!(shift.next, Next::Wait)
                || turn.should_stop().now_or_never().is_some();
            if winds_down {
                shift.planner.wind_down();
            }
            let Some(progress) = progress_of(turn, job).await else { return Ok(shift.next) };
            self.note(&progress);
            if job.condition.unconfirmed().take_if(|entry| entry.turn.0 != turn.token()).is_some() {
                // The result of this host's last turn is on its way. A new attempt would overtake it.
                let _ = timeout(ask_again * 5, turn.progress_changed(progress.revision)).await;
                continue;
            }
            let find = |ms| self.schedule.slot_after_run(&progress, ms);
            let slot_after = |ms| next_time.to(clock::now(), (ms, progress.revision.0), || find(ms));
            let step = shift.planner.step(&progress, turn.now_ms(), slot_after);
            shift.notices.advance(job, turn, shift.planner.notice().map(Failure::from));
            // A result that was sent counts without this host. Only a notice needs it to wait for the cluster.
            let has_notices = job.handling.on_failure.is_some() && job.caller.is_stopped();
            let pause = match step {
                Step::Run(run) => {
                    // Most jobs of a crontab are idle, and need no room for a run.
                    Box::pin(self.attempt(run, &mut shift, standby)).await?;
                    if shift.is_over {
                        return Ok(shift.next);
                    }
                    ask_again
                }
                _ if must_stop && !has_notices => return Ok(shift.next),
                Step::Done if shift.notices.is_busy() => SLEEP_MAX,
                Step::Done => return Ok(shift.next),
                Step::Wait(until) => {
                    until.map_or(SLEEP_MAX, |ms| Duration::from_millis(ms.saturating_sub(turn.now_ms())))
                }
                Step::Propose(entry) => {
                    if !job.is_one_of_many() || repeats.admit(clock::now(), entry, ask_again) {
                        turn.propose(entry).await;
                    }
                    ask_again
                }
            };
            tokio::select! {
                () = turn.progress_changed(progress.revision) => {}
                () = turn.should_stop(), if !winds_down => {}
                () = job.caller.leaving(), if !winds_down => {}
                () = job.must_stop(), if !must_stop => {}
                number = shift.notices.ended(&job.role) => number.into_iter().for_each(|it| shift.planner.noticed(it)),
                () = sleep(pause.min(SLEEP_MAX)) => {}
                never = standby.keep_ready(job) => match never {},
            }
        }
    }

    fn note(&mut self, progress: &Progress) {
        let job = self.job;
        self.journal.note(progress);
        job.condition.unconfirmed().take_if(|entry| entry.after != progress.version);
        if !progress.has_orders
            && job.handling.needs_orders()
            && !std::mem::replace(&mut self.has_warned, true)
        {
            tracing::warn!(
                role = job.role,
                "--retries and --start-within have no effect, and --on-failure hears only of runs that end here, \
                 until all members are upgraded: see gms versions"
            );
        }
    }

    /// Makes the attempt, and tells the cluster how it ended, even if the turn has ended too.
    async fn attempt(&self, run: Run, shift: &mut Shift<'_>, standby: &mut Standby) -> io::Result<()> {
        let (job, turn) = (self.job, shift.turn);
        let Attempt { end, code, ran } = tokio::select! {
            biased;
            attempt = attempt::make(job, run, turn, standby) => attempt?,
            never = shift.keep_notifying(job) => match never {},
        };
        let (outcome, entry) = match end {
            End::Finished(outcome) => (Some(outcome), shift.planner.finish(outcome)),
            End::Stopped => (None, shift.planner.stop()),
            End::Interrupted => (None, None),
        };
        *job.condition.unconfirmed() = entry;
        let keep = async {
            let (mut kept, capture) = ran?;
            // Before the turn is given up, because the next owner may fetch it.
            turn.keep(&job.role, &mut kept).await;
            capture.flush().await;
            self.journal.ended_here(&kept.run);
            Some(kept)
        };
        let tell = async {
            if let Some(entry) = entry {
                turn.propose(entry).await;
            }
        };
        let (kept, ()) = tokio::join!(keep, tell);
        if let Some((hook, kept)) =
            job.handling.on_output.as_ref().zip(kept.as_ref()).filter(|_| outcome.is_some())
        {
            hook.0(kept);
        }
        let failure = outcome.filter(|outcome| *outcome != Outcome::Exited(0));
        if let Some(outcome) = failure {
            shift.notices.own = kept;
            if turn.progress().is_some_and(|progress| !progress.has_orders) {
                let Run { slot_ms, attempt, .. } = run;
                shift.notices.advance(
                    job,
                    turn,
                    Some(Failure { number: None, slot_ms, attempt, outcome, count: 1 }),
                );
            }
        }
        // `--exit` waits for the last retry, which may be this host's.
        let is_open = entry.is_some_and(|entry| matches!(entry.action, Action::Retry(_)));
        shift.next = match code.filter(|_| job.exit && !is_open) {
            Some(code) => Next::Exit(code),
            None if failure.is_some() => Next::StepAside,
            None => Next::Wait,
        };
        shift.is_over = outcome.is_none();
        Ok(())
    }
}

/// With durable schedules, the progress is missing until a majority has stored it. `None` if the turn is over.
async fn progress_of(turn: &Turn, job: &Job) -> Option<Progress> {
    loop {
        if let Some(progress) = turn.progress() {
            return Some(progress);
        }
        tokio::select! {
            biased;
            () = turn.ended() => return None,
            () = job.must_stop() => return None,
            () = turn.progress_changed(Token(0)) => tokio::task::yield_now().await,
        }
    }
}
