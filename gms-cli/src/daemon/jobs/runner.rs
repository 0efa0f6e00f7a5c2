//! One task per job: it runs the program on command, and stores each scheduled run's result and output.
//!
//! The commands come from the *worker*, the core's state machine for jobs. Between runs, the task keeps the
//! program's helper processes (the *guardians*) started, so that the next run begins quickly.

use std::convert::Infallible;
use std::sync::Arc;

use gms_api::RunOutput;
use gms_core::roles::{Outcome, Run};
use gms_worker::{Ended, Input, JobId, JobInput, RunEnd, Start};
use tokio::sync::{mpsc, oneshot, watch};

use super::job::{Job, Kind};
use super::member::Member;
use super::transcript::Transcript;
use super::{Inputs, holder, journal, story};
use crate::daemon::guard::{self, Remaining, Standby, Tail, Terms};
use crate::schedule::timestamp;

/// The exit code of `gms lock` if the system can't start the program.
const NOT_RUNNABLE: i32 = 126;

pub(super) enum Command {
    /// Whether a run is near, so that a crontab's job should start its guardians.
    Standby(bool),
    Start(Box<Order>),
    /// Stores the last run, with the milliseconds that the cluster is told the run took.
    Record(RunEnd, Option<u32>),
}

pub(super) struct Order {
    pub(super) start: Start,
    /// The cluster member that stores the run's output.
    pub(super) member: Member,
    /// Tells how long the program may still run.
    pub(super) remaining: Remaining,
    /// Closes when the program is to stop.
    pub(super) stop: oneshot::Receiver<Infallible>,
}

pub(super) struct Runner {
    pub(super) id: JobId,
    pub(super) job: Arc<Job>,
    pub(super) inputs: Inputs,
    /// The guardians, and the captured output of the last run.
    pub(super) standby: Standby,
    /// The last run that failed, so that `--on-failure` need not fetch its output.
    pub(super) failed: watch::Sender<Option<RunOutput>>,
}

/// A run that has ended, until the worker has said what that means.
struct Finished {
    start: Start,
    member: Member,
    transcript: Transcript,
    ended: Ended,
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
            // The large futures are boxed, so that the many idle jobs of a crontab take little memory.
            match command {
                Some(Command::Standby(near)) => is_near = near,
                Some(Command::Start(order)) => last = Some(Box::pin(self.run(*order)).await),
                Some(Command::Record(end, took_ms)) => {
                    Box::pin(self.record(
                        *last.take().expect("a run is recorded after its end"),
                        end,
                        took_ms,
                    ))
                    .await;
                    let _ = self.inputs.send(Input::Job(self.id, JobInput::Recorded));
                }
                None => return self.standby.dismiss().await,
            }
        }
    }

    /// What the task does between commands.
    async fn idle(&mut self, is_near: bool, has_run: bool) -> Infallible {
        let program = &self.job.program;
        match &self.job.kind {
            // `gms lock` still waits, and reports who holds the lock.
            Kind::Lock(member) if !has_run => {
                Box::pin(holder::follow(member.as_deref(), &program.role)).await
            }
            // A lock runs only once, and a crontab as a whole has no program. So neither needs guardians.
            Kind::Lock(_) | Kind::Crontab(..) => self.standby.rest().await,
            _ if program.is_one_of_many && !is_near => self.standby.rest().await,
            _ => Box::pin(self.standby.keep_ready(program)).await,
        }
    }

    async fn run(&mut self, Order { start, member, remaining, stop }: Order) -> Box<Finished> {
        let (id, job, inputs) = (self.id, &*self.job, self.inputs.clone());
        start.run.iter().for_each(|run| story::started(&job.spec.name, run));
        let terms = Terms {
            token: start.token.0,
            member_timeout: start.member_timeout,
            remaining,
            variables: start.run.map(variables).unwrap_or_default(),
            launch: job.task().map(|task| task.launch()),
            output: Tail::default(),
            tell: Box::new(move |input| drop(inputs.send(Input::Job(id, input)))),
        };
        let is_lock = matches!(job.kind, Kind::Lock(_));
        let mut transcript = Transcript::begin(start.run.unwrap_or_default());
        let ended = tokio::select! {
            biased;
            ended = guard::run_once(&job.program, &mut self.standby, &terms, async { _ = stop.await }) => ended,
            never = transcript.share(&job.spec.name, &terms.output, &member), if start.run.is_some() => match never {},
            never = holder::introduce(&member, start, &job.program.words[0]), if is_lock => match never {},
        };
        let ended = ended.unwrap_or_else(|error| {
            tracing::error!(role = job.spec.name, %error, "the program can't be started");
            Ended::Unstartable(if is_lock { NOT_RUNNABLE } else { guard::NOT_RUN })
        });
        (terms.tell)(JobInput::Ended(ended));
        Box::new(Finished { start, member, transcript, ended })
    }

    async fn record(&mut self, finished: Finished, end: RunEnd, took_ms: Option<u32>) {
        let Finished { start, member, transcript, ended } = finished;
        let (role, scheduled) =
            (&self.job.spec.name, self.job.scheduled().expect("only its runs are recorded"));
        let Some(capture) = self.standby.capture.take() else { return };
        let (output, bytes) = capture.end();
        let mut kept = transcript.end(&output, bytes);
        let past = &mut kept.run;
        past.ended_ms = took_ms.map_or(past.ended_ms, |ms| past.started_ms + u64::from(ms));
        (past.outcome, past.exit_code) = match end {
            RunEnd::Finished(outcome) => (outcome.code().into(), outcome.exit_code()),
            RunEnd::Stopped => ("stopped".into(), None),
            RunEnd::Interrupted => ("interrupted".into(), None),
        };
        // Keep a nonzero exit code that the job counts as success.
        if let Ended::ByItself(code @ 1..) | Ended::Told(code @ 1..) = ended {
            past.success_code = past.has_succeeded().then_some(code);
        }
        member.keep(role, &mut kept, start.member_timeout / 2).await;
        capture.flush().await;
        journal::ended_here(role, &kept.run);
        let RunEnd::Finished(outcome) = end else { return };
        if let Some(line) = &scheduled.line {
            line.mailer.post(
                Arc::clone(&line.task.borrow()),
                &kept.run,
                &output,
                (self.id, self.inputs.clone()),
            );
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
