//! Runs the program at its scheduled times. The core's [`Planner`] decides what may start.

use std::io;
use std::time::Duration;

use futures_util::FutureExt as _;
use gms_core::Token;
use gms_core::roles::{Outcome, Planner, Run, Step};
use tokio::time::sleep;

use super::Job;
use super::attempt::{self, Attempt, End, now_ms};
use super::candidate::Turn;
use super::journal::Journal;
use super::run::Next;
use super::standby::Standby;
use crate::schedule::Schedule;

/// Timers don't notice when the wall clock is set.
const SLEEP_MAX: Duration = Duration::from_secs(1);

pub(super) struct Scheduler<'a> {
    job: &'a Job,
    schedule: &'a Schedule,
    journal: Journal<'a>,
}

impl<'a> Scheduler<'a> {
    pub(super) fn new(job: &'a Job, schedule: &'a Schedule) -> Self {
        Self { job, schedule, journal: Journal::new(&job.role, schedule) }
    }

    pub(super) async fn run_during(&mut self, turn: &Turn, standby: &mut Standby) -> io::Result<Next> {
        let (job, mut next) = (self.job, Next::Wait);
        let mut planner = Planner::new(Token(turn.token()), job.attempts);
        let ask_again = turn.member_timeout() / 10;
        loop {
            let winds_down = !matches!(next, Next::Wait) || turn.should_stop().now_or_never().is_some();
            if winds_down {
                planner.wind_down();
            }
            let Some(progress) = turn.progress() else { return Ok(next) };
            self.journal.note(&progress);
            if job.must_stop().now_or_never().is_some() {
                return Ok(next);
            }
            let pause = match planner.step(&progress, now_ms(), |ms| self.schedule.slot_after(ms)) {
                Step::Done => return Ok(next),
                Step::Wait(until) => {
                    until.map_or(SLEEP_MAX, |ms| Duration::from_millis(ms.saturating_sub(now_ms())))
                }
                Step::Propose(entry) => {
                    turn.propose(entry).await;
                    ask_again
                }
                Step::Run(run) => {
                    let goes_on;
                    (next, goes_on) = self.attempt(run, turn, &mut planner, standby).await?;
                    if !goes_on {
                        return Ok(next);
                    }
                    ask_again
                }
            };
            tokio::select! {
                () = turn.progress_changed(progress.version) => {}
                () = turn.should_stop(), if !winds_down => {}
                () = job.must_stop() => {}
                () = sleep(pause.min(SLEEP_MAX)) => {}
                never = standby.keep_ready(job) => match never {},
            }
        }
    }

    /// Makes the attempt, and tells the cluster how it ended. Returns what follows, and whether the turn goes on.
    async fn attempt(
        &mut self,
        run: Run,
        turn: &Turn,
        planner: &mut Planner,
        standby: &mut Standby,
    ) -> io::Result<(Next, bool)> {
        let job = self.job;
        let Attempt { end, code, ran } = attempt::make(job, run, turn, standby).await?;
        let outcome = if let End::Finished(outcome) = end { Some(outcome) } else { None };
        let entry = outcome.and_then(|outcome| planner.finish(outcome));
        let keep = async {
            let Some((kept, capture)) = ran else { return };
            if let Some(hook) = job.handling.on_output.as_ref().filter(|_| outcome.is_some()) {
                hook.0(&kept);
            }
            let past = kept.run.clone();
            turn.keep(&job.role, kept).await;
            capture.flush().await;
            self.journal.ended_here(&past);
        };
        let tell = async {
            if let Some(entry) = entry {
                turn.propose(entry).await;
            }
        };
        tokio::join!(keep, tell);
        let next = match code.filter(|_| job.exit) {
            Some(code) => Next::Exit(code),
            None if outcome.is_some_and(|outcome| outcome != Outcome::Exited(0)) => Next::StepAside,
            None => Next::Wait,
        };
        Ok((next, outcome.is_some()))
    }
}
