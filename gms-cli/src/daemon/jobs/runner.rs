//! The task that keeps one job's guardians, runs its program when the worker says so, and records each scheduled run.

use std::convert::Infallible;
use std::sync::Arc;

use gms_api::{PastRun, RunOutput};
use gms_core::clock;
use gms_core::roles::{Outcome, Run};
use gms_core::worker::{Ended, Input, JobId, JobInput, RunEnd, Start};
use tokio::sync::{mpsc, oneshot, watch};

use super::job::{Job, Kind};
use super::member::Member;
use super::{Inputs, holder, journal};
use crate::daemon::guard::{self, Remaining, Standby, Terms};
use crate::schedule::timestamp;

/// The exit code of `gms lock` if the system can't start the program.
const NOT_RUNNABLE: i32 = 126;

pub(super) enum Command {
    Standby(bool),
    Start(Box<Order>),
    Record(RunEnd),
}

pub(super) struct Order {
    pub(super) start: Start,
    pub(super) member: Member,
    pub(super) remaining: Remaining,
    /// Closes when the program is to stop.
    pub(super) stop: oneshot::Receiver<Infallible>,
}

pub(super) struct Runner {
    pub(super) id: JobId,
    pub(super) job: Arc<Job>,
    pub(super) inputs: Inputs,
    pub(super) standby: Standby,
    /// The last run that failed, which a notice need not fetch.
    pub(super) failed: watch::Sender<Option<RunOutput>>,
}

/// A run that has ended, until the worker has said what that means.
struct Finished {
    start: Start,
    member: Member,
    started_ms: u64,
    ended_ms: u64,
}

impl Runner {
    /// Returns when the commands have ended, and the guardians too.
    pub(super) async fn serve(mut self, mut commands: mpsc::UnboundedReceiver<Command>) {
        let (mut is_near, mut last) = (false, None);
        loop {
            let command = tokio::select! {
                biased;
                command = commands.recv() => command,
                never = self.idle(is_near, last.is_some()) => match never {},
            };
            // Most jobs of a crontab are idle, and need no room for a run.
            match command {
                Some(Command::Standby(near)) => is_near = near,
                Some(Command::Start(order)) => last = Some(Box::pin(self.run(*order)).await),
                Some(Command::Record(end)) => {
                    Box::pin(self.record(last.take().expect("a run is recorded after its end"), end)).await;
                    let _ = self.inputs.send(Input::Job(self.id, JobInput::Recorded));
                }
                None => return self.standby.dismiss().await,
            }
        }
    }

    async fn idle(&mut self, is_near: bool, has_run: bool) -> Infallible {
        let program = &self.job.program;
        match &self.job.kind {
            Kind::Lock(member) if !has_run => {
                Box::pin(holder::follow(member.as_deref(), &program.role)).await
            }
            Kind::Lock(_) | Kind::Crontab(_) => self.standby.rest().await,
            _ if program.is_one_of_many && !is_near => self.standby.rest().await,
            _ => Box::pin(self.standby.keep_ready(program)).await,
        }
    }

    async fn run(&mut self, Order { start, member, remaining, stop }: Order) -> Finished {
        let (id, job, inputs) = (self.id, &*self.job, self.inputs.clone());
        let terms = Terms {
            token: start.token.0,
            member_timeout: start.member_timeout,
            remaining,
            variables: start.run.map(variables).unwrap_or_default(),
            launch: job.task().map(|task| task.launch()),
            tell: Box::new(move |input| drop(inputs.send(Input::Job(id, input)))),
        };
        let (is_lock, started_ms) = (matches!(job.kind, Kind::Lock(_)), now_ms());
        let ended = tokio::select! {
            biased;
            ended = guard::run_once(&job.program, &mut self.standby, &terms, async { _ = stop.await }) => ended,
            never = holder::introduce(&member, start, &job.program.words[0]), if is_lock => match never {},
        };
        (terms.tell)(JobInput::Ended(ended.unwrap_or_else(|error| {
            tracing::error!(%error, "the program can't be started");
            Ended::Unstartable(if is_lock { NOT_RUNNABLE } else { guard::NOT_RUN })
        })));
        Finished { start, member, started_ms, ended_ms: now_ms() }
    }

    async fn record(&mut self, Finished { start, member, started_ms, ended_ms }: Finished, end: RunEnd) {
        let (role, scheduled) =
            (&self.job.spec.name, self.job.scheduled().expect("only its runs are recorded"));
        let Some((run, capture)) = start.run.zip(self.standby.capture.take()) else { return };
        let (mut past, (output, bytes)) = (PastRun::default(), capture.end());
        (past.slot_ms, past.attempt, past.token, past.manual) =
            (run.slot_ms, run.attempt, run.turn.0, run.is_manual);
        (past.started_ms, past.ended_ms, past.output_bytes) = (started_ms, ended_ms, bytes);
        (past.outcome, past.exit_code) = match end {
            RunEnd::Finished(outcome) => (outcome.code().into(), outcome.exit_code()),
            RunEnd::Stopped => ("stopped".into(), None),
            RunEnd::Interrupted => ("interrupted".into(), None),
        };
        let mut kept = RunOutput::new(past, &output);
        member.keep(role, &mut kept, start.member_timeout / 2).await;
        capture.flush().await;
        journal::ended_here(role, &kept.run);
        let RunEnd::Finished(outcome) = end else { return };
        if let Some(line) = &scheduled.line {
            line.mailer.post(Arc::clone(&line.task.borrow()), &kept);
        }
        let needs_notice = outcome != Outcome::Exited(0) && scheduled.on_failure.is_some();
        self.failed.send_replace(needs_notice.then_some(kept));
    }
}

fn variables(run: Run) -> Vec<(&'static str, String)> {
    vec![
        ("GMS_SCHEDULED_AT", timestamp(run.slot_ms).to_string()),
        ("GMS_ATTEMPT", run.attempt.to_string()),
        ("GMS_MANUAL", run.is_manual.to_string()),
    ]
}

fn now_ms() -> u64 {
    clock::unix_us() / 1000
}
