//! Runs `--on-failure` for each notice that the cluster holds, beside the job's own runs.

use std::io;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use gms_api::RunOutput;
use gms_core::roles::{Notice, Outcome};
use gms_core::{Timestamp, clock};
use rustix::process::{Signal, WaitOptions, kill_process_group, waitpgid};
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::candidate::{Archive, Turn};
use super::orphans::{self, Awaited};
use super::task::Task;
use super::{Job, guardian};
use crate::schedule::timestamp;

const COMMAND_MAX: Duration = Duration::from_secs(30);
/// The pause doubles, so ten tries outlast eight minutes of trouble.
const TRIES_MAX: u32 = 10;
const FIRST_PAUSE: Duration = Duration::from_secs(1);

/// What a notice says.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Failure {
    /// `None` if the cluster is too old to hold notices.
    pub(super) number: Option<u32>,
    pub(super) slot_ms: u64,
    pub(super) attempt: u32,
    pub(super) outcome: Outcome,
    pub(super) count: u32,
}

impl From<Notice> for Failure {
    fn from(Notice { number, slot_ms, attempt, outcome, count, .. }: Notice) -> Self {
        Self { number: Some(number), slot_ms, attempt, outcome, count }
    }
}

/// The deliveries of one turn. Dropping it kills the command, and the next owner repeats that notice.
#[derive(Default)]
pub(super) struct Notices {
    /// The last run of this turn that failed, which needs no fetching.
    pub(super) own: Option<RunOutput>,
    current: Option<Failure>,
    tries: u32,
    again_at: Option<Timestamp>,
    delivery: JoinSet<Result<(), String>>,
}

impl Notices {
    /// Takes the oldest notice, unless it has one already, and starts the command if it is time.
    pub(super) fn advance(&mut self, job: &Job, turn: &Turn, oldest: Option<Failure>) {
        self.current = self.current.or(oldest);
        let Some((failure, command)) = self.current.zip(job.handling.on_failure.as_ref()) else { return };
        if self.is_busy() || self.again_at.is_some_and(|at| clock::now() < at) {
            return;
        }
        let is_its =
            |own: &RunOutput| (own.run.slot_ms, own.run.attempt) == (failure.slot_ms, failure.attempt);
        let (role, command, own) = (job.role.clone(), command.clone(), self.own.clone().filter(is_its));
        self.delivery.spawn(deliver(role, command, failure, own, turn.archive(), job.task()));
    }

    pub(super) fn is_busy(&self) -> bool {
        !self.delivery.is_empty()
    }

    /// Waits until the command has ended. Returns the notice's number if no further try follows.
    pub(super) async fn ended(&mut self, role: &str) -> Option<u32> {
        let Some(result) = self.delivery.join_next().await else { return std::future::pending().await };
        self.tries += 1;
        match result.unwrap_or_else(|error| Err(error.to_string())) {
            Ok(()) => tracing::info!(role, "--on-failure has sent a notice"),
            // Below wire version 3, only this turn knows of the notice, and it is about to end.
            Err(why) if self.tries < TRIES_MAX && self.current.is_some_and(|it| it.number.is_some()) => {
                tracing::warn!(role, "--on-failure {why}: it is tried again");
                self.again_at = Some(clock::now() + FIRST_PAUSE * (1 << (self.tries - 1)));
                return None;
            }
            Err(why) => {
                tracing::error!(role, "--on-failure {why}: the notice is dropped after {} tries", self.tries)
            }
        }
        (self.tries, self.again_at) = (0, None);
        self.current.take()?.number
    }
}

async fn deliver(
    role: String,
    text: String,
    failure: Failure,
    mut kept: Option<RunOutput>,
    archive: Option<Archive>,
    task: Option<Arc<Task>>,
) -> Result<(), String> {
    if let Some(archive) = archive.filter(|_| kept.is_none() && failure.outcome != Outcome::Missed) {
        kept = archive.fetch(&role, failure.slot_ms, failure.attempt).await;
    }
    let RunOutput { run, output, .. } = kept.unwrap_or_default();
    let variables = [
        // With this one and without `GMS_ROLE`, the supervisor does not take the command for a part of the program.
        ("GMS_EVENT", "run_failed".into()),
        ("GMS_JOB", role),
        ("GMS_SCHEDULED_AT", timestamp(failure.slot_ms).to_string()),
        ("GMS_ATTEMPT", failure.attempt.to_string()),
        ("GMS_OUTCOME", failure.outcome.code().into()),
        ("GMS_EXIT_CODE", failure.outcome.exit_code().map(|code| code.to_string()).unwrap_or_default()),
        ("GMS_COUNT", failure.count.to_string()),
        ("GMS_RAN_ON", run.member),
    ];
    let text = if task.is_some() { format!("cd 2>/dev/null; {text}") } else { text };
    let mut command = Command::new("/bin/sh");
    command.args(["-c", &text]).envs(crate::daemon::inherited::lost_variables());
    if let Some(task) = task {
        task.surround(&mut command);
    }
    command.envs(variables).env_remove("GMS_ROLE").process_group(0).stdin(Stdio::piped());
    match timeout(COMMAND_MAX, exit_code(&mut command, &output)).await {
        Ok(Ok(0)) => Ok(()),
        Ok(Ok(code)) => Err(format!("exited with code {code}")),
        Ok(Err(error)) => Err(format!("can't be run ({error})")),
        Err(_) => Err(format!("did not finish within {COMMAND_MAX:?}")),
    }
}

async fn exit_code(command: &mut Command, input: &str) -> io::Result<i32> {
    orphans::reap_daemons();
    let (mut shell, awaited) = Awaited::spawn(command)?;
    let (mut group, mut stdin) =
        (Group { awaited, has_ended: false }, shell.stdin.take().expect("it is piped"));
    let feed = async move {
        // The command need not read it.
        let _ = stdin.write_all(input.as_bytes()).await;
        drop(stdin);
        std::future::pending().await
    };
    let status = tokio::select! {
        status = shell.wait() => status?,
        status = feed => status,
    };
    // `sendmail` delivers in the background.
    group.has_ended = true;
    Ok(guardian::code_of(status))
}

/// Kills the process group of a command that has not ended, and reaps what is left of it.
struct Group {
    awaited: Awaited,
    has_ended: bool,
}

impl Drop for Group {
    fn drop(&mut self) {
        let group = self.awaited.0;
        if !self.has_ended {
            let _ = kill_process_group(group, Signal::KILL);
        }
        // At the end of the process there is no runtime.
        let Ok(runtime) = tokio::runtime::Handle::try_current() else { return };
        runtime.spawn(async move {
            while let Ok(reaped) = waitpgid(group, WaitOptions::NOHANG) {
                if reaped.is_none() {
                    sleep(FIRST_PAUSE).await;
                }
            }
        });
    }
}
