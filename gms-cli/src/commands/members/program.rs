//! `gms members -- PROGRAM`: runs the program with each new member list on stdin, as to update a load
//! balancer.
//!
//! Runs never overlap. A failed one is repeated with the newest list, until one succeeds.

use std::ffi::OsString;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use gms_api::Member;
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

use crate::daemon::hook::{self, Hook};
use crate::daemon::{executable, guard};
use crate::exit::{Code, Failure};
use crate::{output, render};

/// A hung run must not hold up all later lists.
const RUN_TAKES_MAX: Duration = Duration::from_secs(30);
/// The first and the longest wait before a failed run is repeated.
const RETRY: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(5));

/// What a follower is given.
#[derive(Clone, Debug, Default)]
pub(super) struct Delivery {
    pub(super) members: Vec<Member>,
    /// The addresses of the hosts that were removed for silence.
    pub(super) lost: Vec<String>,
}

/// Runs the program and arguments in `line` for the `lists`, until a signal comes.
pub(super) async fn run(
    line: &[OsString],
    resync: Option<Duration>,
    lists: watch::Receiver<Delivery>,
) -> Result<Code, Failure> {
    let line = crate::shell::bash::correct(line);
    let program = Path::new(&line[0]);
    executable::check(program).map_err(Failure::usage)?;
    executable::check_writers(program).map_err(Failure::usage)?;
    let failed = |error: std::io::Error| {
        Failure::fault(format!("signals can't be watched ({error}): raise this process's limits"))
    };
    let mut terminate = signal(SignalKind::terminate()).map_err(failed)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(failed)?;
    // Only Linux shows whether the signal is ignored, so elsewhere it keeps its action.
    let is_under_nohup = !gms_core::platform::IS_LINUX
        || guard::procfs::not_ignored(&[SignalKind::hangup().as_raw_value()]).is_empty();
    let mut hangup = (!is_under_nohup).then(|| signal(SignalKind::hangup())).transpose().map_err(failed)?;
    // Dropping a run kills it. Otherwise it could overwrite the work of the next follower.
    tokio::select! {
        () = run_each(program, &line[1..], resync, lists) => {}
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
        Some(()) = async { hangup.as_mut()?.recv().await } => {}
    }
    Ok(Code::Success)
}

async fn run_each(
    program: &Path,
    args: &[OsString],
    resync: Option<Duration>,
    mut lists: watch::Receiver<Delivery>,
) {
    // Nothing runs before the first list.
    let mut pause = Duration::MAX;
    // Wakes for a new list, or after `resync` to repeat the last. `Ok(Err(_))` means that the sender is gone.
    while !matches!(tokio::time::timeout(pause, lists.changed()).await, Ok(Err(_))) {
        pause = resync.unwrap_or(Duration::MAX);
        let mut wait = RETRY.0;
        loop {
            let Delivery { members, lost } = lists.borrow_and_update().clone();
            let input = render::json(&members) + "\n";
            let hook = Hook { timeout: RUN_TAKES_MAX, input: Some(&input) };
            let mut command = Command::new(program);
            command.args(args).env("GMS_LOST_HOSTS", lost.join(" ")).stdin(Stdio::piped());
            hook::set_apart_unless_in_foreground(&mut command);
            let Err(failed) = hook.run(&mut command).await else { break };
            let time = humantime::format_duration(wait);
            output::complain(&format!("{} {}: trying again in {time}", program.display(), failed.why));
            // A newer list does not wait.
            let _ = tokio::time::timeout(wait, lists.changed()).await;
            wait = (wait * 2).min(RETRY.1);
        }
    }
}
