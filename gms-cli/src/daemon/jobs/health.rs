//! `--health-cmd`: runs the health check of a job or of a member, and reports each new verdict.
//!
//! The first check decides alone, and a service that is still coming up fails it. So that failure becomes a
//! warning only after as many checks as it takes to fail a running service.

use std::convert::Infallible;
use std::io;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use gms_core::worker::{Input, JobId, JobInput};
use tokio::process::Command;
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::Inputs;
use super::job::Job;
use super::thread::on_own_thread;
use crate::args::HealthArgs;
use crate::daemon::hook::{Failed, Hook};
use crate::daemon::{executable, inherited};

/// The shell script that runs a check.
///
/// It and the check's text come in variables. On a command line, `pgrep -f` would find its own pattern.
const SCRIPT: &str = r#"
exec 3<&0 < /dev/null
# The watcher's arguments are the processes to kill. Another PID namespace's /proc would name wrong ones.
test /proc/self -ef /proc/$$ && set -- $$
# The watcher is an orphan, because a check may wait for all its children.
(
    # It must outlast a check's `kill 0`.
    trap '' HUP INT QUIT TERM
    {
        # This returns when gms has died.
        read -r line <&3
        # Some descendants leave the process group, as `timeout` does.
        while test $# -gt 0; do
            for list in /proc/$1/task/*/children; do
                children=
                read -r children < "$list"
                set -- "$@" $children
            done
            kill -KILL $1
            shift
        done
        kill -KILL 0
    } &
) > /dev/null 2>&1
exec 3<&-
set --
eval "unset GMS_CHECK_SCRIPT GMS_CHECK_TEXT; $GMS_CHECK_TEXT"
"#;

/// Owns the thread that runs the checks. It has none without `--health-cmd`, or once it is stopped.
pub(in crate::daemon) struct Checker(Option<CheckThread>);

struct CheckThread {
    /// Dropping this stops the thread.
    stop: oneshot::Sender<()>,
    ended: oneshot::Receiver<()>,
}

/// What is checked, and what the log says of it.
pub(in crate::daemon) struct Subject {
    pub(in crate::daemon) name: String,
    pub(in crate::daemon) is_job: bool,
    /// The line for a passed check.
    pub(in crate::daemon) passing: &'static str,
    /// The effect of a failed check.
    pub(in crate::daemon) failing: &'static str,
}

impl Subject {
    /// Only the log gets a check's output, which may hold secrets.
    fn log(&self, result: &Result<(), Failed>, is_starting: bool) {
        let role = self.is_job.then_some(self.name.as_str());
        let effect = self.failing;
        match result {
            Ok(()) => tracing::info!(role, "{}", self.passing),
            Err(Failed { why, stdout, stderr, .. }) if is_starting => {
                tracing::info!(role, stdout, stderr, "{why}: {effect} until it passes")
            }
            Err(Failed { why, stdout, stderr, .. }) => {
                tracing::warn!(role, stdout, stderr, "{why}: {effect}")
            }
        }
    }
}

impl Checker {
    pub(super) fn start(id: JobId, job: &Job, inputs: &Inputs) -> io::Result<Self> {
        let Some((command, args)) = job.health.clone() else { return Ok(Self(None)) };
        let inputs = inputs.clone();
        let subject = Subject {
            name: job.spec.name.clone(),
            is_job: true,
            passing: "the health check passes: this host is a candidate",
            failing: "this host is no candidate",
        };
        Self::spawn(subject, command, args, move |result| {
            drop(inputs.send(Input::Job(id, JobInput::Health(result))));
        })
    }

    /// Checks a job or member. Logs the first verdict and each change, and passes them to `tell`.
    pub(in crate::daemon) fn spawn(
        subject: Subject,
        command: String,
        args: HealthArgs,
        tell: impl Fn(Result<(), String>) + Send + 'static,
    ) -> io::Result<Self> {
        let (stop, stopped) = oneshot::channel();
        let ended = on_own_thread("gms-health", async move {
            // A client's thread is real-time already, and such a thread passes no nice value on.
            let _ = inherited::set_nice(inherited::nice());
            tokio::select! {
                never = keep_checking(&subject, &command, &args, tell) => match never {},
                _ = stopped => {}
            }
        })?;
        Ok(Self(Some(CheckThread { stop, ended })))
    }

    /// Kills a check that still runs.
    pub(in crate::daemon) async fn stop(&mut self) {
        if let Some(CheckThread { stop, ended }) = self.0.take() {
            drop(stop);
            let _ = ended.await;
        }
    }
}

async fn keep_checking(
    subject: &Subject,
    command: &str,
    args: &HealthArgs,
    tell: impl Fn(Result<(), String>),
) -> Infallible {
    let mut verdict = Verdict::default();
    // How many more checks may fail before the start is over.
    let mut patience = args.health_fall;
    loop {
        let next = sleep(args.health_interval);
        let result = check(&subject.name, command, args.health_timeout).await;
        let needed_in_a_row = if result.is_ok() { args.health_rise } else { args.health_fall };
        let is_new_verdict = verdict.count(result.is_ok(), needed_in_a_row);
        let was_starting = patience > 0;
        patience = match &result {
            Ok(()) if !is_new_verdict => patience,
            Err(failed) if failed.is_own_verdict() => patience.saturating_sub(1),
            _ => 0,
        };
        if is_new_verdict {
            subject.log(&result, patience > 0);
            tell(result.map_err(|failed| failed.why));
        } else if was_starting && patience == 0 {
            subject.log(&result, false);
        }
        next.await;
    }
}

async fn check(name: &str, text: &str, timeout: Duration) -> Result<(), Failed> {
    let mut command = Command::new("/bin/sh");
    command.args(["-c", r#"eval "$GMS_CHECK_SCRIPT""#]).envs(inherited::lost_variables());
    command.env("GMS_CHECK_SCRIPT", SCRIPT).env("GMS_CHECK_TEXT", text);
    // These variables keep the check from being killed as a leftover of the job's program.
    command.env("GMS_CHECK", name).env_remove("GMS_ROLE").process_group(0);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    Hook { timeout, input: None, kills_leftovers: true }.run(&mut command).await.map_err(|failed| {
        let why = if failed.exit_code.is_some()
            && let Some(mistake) = script_mistake(text)
        {
            format!("the health check can't be run: {mistake}")
        } else {
            format!("the health check {}", failed.why)
        };
        Failed { why, ..failed }
    })
}

fn script_mistake(command: &str) -> Option<String> {
    executable::script_mistake(&executable::find(Path::new(command.split_whitespace().next()?))?)
}

#[derive(Default)]
struct Verdict {
    /// `None` until the first check, which sets the verdict at once.
    is_healthy: Option<bool>,
    /// How many checks in a row have said otherwise.
    dissent: u32,
}

impl Verdict {
    /// Returns whether this check changes the verdict, for which `needed` such checks must come in a row.
    fn count(&mut self, passed: bool, needed: u32) -> bool {
        self.dissent = if self.is_healthy == Some(passed) { 0 } else { self.dissent + 1 };
        let changes = self.is_healthy.is_none() || self.dissent >= needed;
        if changes {
            *self = Self { is_healthy: Some(passed), dissent: 0 };
        }
        changes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_checks_in_a_row_change_the_verdict() {
        for (checks, expected) in [("+--+---+-++", "^     ^   ^"), ("--++", "^  ^")] {
            let mut verdict = Verdict::default();
            let changes =
                checks.chars().map(|check| verdict.count(check == '+', if check == '+' { 2 } else { 3 }));
            assert_eq!(changes.map(|changes| if changes { '^' } else { ' ' }).collect::<String>(), expected);
        }
    }
}
