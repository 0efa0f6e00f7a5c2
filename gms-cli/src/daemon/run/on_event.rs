//! `--on-event`: runs a program for each event, one at a time, and never makes the member wait for it.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use gms_api::convert::warning;
use gms_http::daemon::{EventReader, Remarks};
use tokio::process::Command;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::daemon::hook::{self, Failed, Hook};

/// How long one run may take before it is killed, so that a hung one does not silence all that follow.
const RUN_TAKES_MAX: Duration = Duration::from_secs(30);
/// Longest event that fits an environment variable on every system; longer ones come on stdin only.
const VARIABLE_BYTES_MAX: usize = 100_000;

/// The task that runs the program.
#[derive(Debug)]
pub(super) struct OnEvent {
    runner: JoinHandle<()>,
}

impl OnEvent {
    /// Runs `program` for `started`, and then for each of `events`. Needs a runtime around it.
    pub(super) fn start(
        program: PathBuf,
        started: String,
        mut events: EventReader,
        with_evidence: bool,
        remarks: watch::Sender<Remarks>,
    ) -> Self {
        let runner = tokio::spawn(async move {
            let mut next = Some(started);
            while let Some(event) = next {
                if serde_json::from_str::<gms_api::Event>(&event).is_ok_and(|it| it.name() == "lagged") {
                    tracing::warn!("on-event program was too slow: events were left out");
                }
                let result = run(&program, &gms_text::escape(&event)).await;
                if let Err(Failed { why, .. }) = &result {
                    tracing::warn!(program = %program.display(), error = %why, "on-event program failed");
                }
                remarks.send_modify(|remarks| report(remarks, result));
                next = events.next(with_evidence).await;
            }
        });
        Self { runner }
    }

    /// Gives the program `timeout` for the remaining events. Close the recorder first.
    pub(super) async fn close(self, timeout: Duration) {
        let stop = self.runner.abort_handle();
        if tokio::time::timeout(timeout, self.runner).await.is_err() {
            stop.abort();
        }
    }
}

/// Replaces what status says about the program's last run.
fn report(remarks: &mut Remarks, result: Result<(), Failed>) {
    remarks.warnings.retain(|it| it.kind != "alarm_failing");
    remarks.notes.retain(|it| it.kind != "hook_exited");
    let Err(failed) = result else { return };
    let what = format!("The program of --on-event {}.", failed.why);
    if !failed.is_own_verdict() {
        let next = "repair it; the next event tries it again, and a reload clears this";
        remarks.warnings.push(warning("alarm_failing", &what, next));
    } else {
        // A script that ends in `grep -q crashed && page` exits with 1 for most events.
        let next = "if it only ignores some events, let it exit with 0 for those; otherwise repair it";
        remarks.notes.push(warning("hook_exited", &what, next));
    }
}

async fn run(program: &Path, event: &str) -> Result<(), Failed> {
    let mut command = Command::new(program);
    command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::inherit());
    command.envs(crate::daemon::inherited::lost_variables()).envs(crate::daemon::own_member::variables());
    hook::set_apart_unless_in_foreground(&mut command);
    if event.len() <= VARIABLE_BYTES_MAX {
        command.env("GMS_EVENT", event);
    }
    Hook { timeout: RUN_TAKES_MAX, input: Some(event) }.run(&mut command).await
}
