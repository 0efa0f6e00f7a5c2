//! Repeats the [`Check`] of a job, a member or a service, and reports each new verdict.
//!
//! The first check decides alone, and a service that is still coming up fails it. So that failure becomes a
//! warning only after as many checks as it takes to fail a running service. While checks keep failing,
//! the log follows their reason, at a bounded rate.

mod check;
mod port;
mod url;

use std::convert::Infallible;
use std::io;
use std::time::Duration;

use gms_core::{Timestamp, clock};
use gms_worker::{Input, JobId, JobInput};
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::Inputs;
use super::job::Job;
use super::thread::on_own_thread;
use crate::daemon::inherited;

pub(in crate::daemon) use check::{Check, Unhealthy};
pub(in crate::daemon) use port::Port;

/// The least time until a failing check is logged again, if it ends in another way.
const NEW_ENDING_AFTER: Duration = Duration::from_secs(5);
/// The same if only its output differs. Many checks print a time, and so never say the same twice.
const NEW_OUTPUT_AFTER: Duration = Duration::from_mins(1);

/// Owns the thread that runs the checks. It has none without a check, or once it is stopped.
#[derive(Default)]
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
    /// Whether the service may be down on purpose, as during a drain.
    pub(in crate::daemon) may_be_down: Box<dyn Fn() -> bool + Send + Sync>,
    /// The line for a passed check.
    pub(in crate::daemon) passing: String,
    /// The effect of a failed check.
    pub(in crate::daemon) failing: String,
    /// The same if it has failed before, for another reason.
    pub(in crate::daemon) still_failing: String,
}

impl Subject {
    fn role(&self) -> Option<&str> {
        self.is_job.then_some(self.name.as_str())
    }

    /// A check's output may hold secrets, so no view or event gets it.
    fn log(&self, result: &Result<(), Unhealthy>, effect: &str, is_starting: bool) {
        let role = self.role();
        match result {
            Ok(()) => tracing::info!(role, "{}", self.passing),
            Err(Unhealthy { why, stdout, stderr, .. }) if is_starting => {
                tracing::info!(role, stdout, stderr, "{why}: {effect} until it passes")
            }
            Err(Unhealthy { why, stdout, stderr, .. }) => {
                tracing::warn!(role, stdout, stderr, "{why}: {effect}")
            }
        }
    }
}

impl Checker {
    pub(super) fn start(id: JobId, job: &Job, inputs: &Inputs) -> io::Result<Self> {
        let Some(args) = job.health.clone() else { return Ok(Self(None)) };
        let inputs = inputs.clone();
        let subject = Subject {
            name: job.spec.name.clone(),
            is_job: true,
            may_be_down: Box::new(|| false),
            passing: "the health check passes: this host is a candidate".into(),
            failing: "this host is no candidate".into(),
            still_failing: "this host is still no candidate".into(),
        };
        let check = Check { args, address: None, port: None };
        Self::spawn(subject, check, None, move |result| {
            drop(inputs.send(Input::Job(id, JobInput::Health(result.map_err(|it| it.why)))));
        })
    }

    /// Logs the first verdict, each change and new reasons, and passes them to `tell`. `is_healthy` is the verdict of
    /// the check that this one replaces.
    pub(in crate::daemon) fn spawn(
        subject: Subject,
        check: Check,
        is_healthy: Option<bool>,
        tell: impl Fn(Result<(), Unhealthy>) + Send + 'static,
    ) -> io::Result<Self> {
        let (stop, stopped) = oneshot::channel();
        let ended = on_own_thread("gms-health", async move {
            // A client's thread is real-time already, and such a thread passes no nice value on.
            let _ = inherited::set_nice(inherited::nice());
            tokio::select! {
                never = keep_checking(&subject, check, is_healthy, tell) => match never {},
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
    mut check: Check,
    is_healthy: Option<bool>,
    tell: impl Fn(Result<(), Unhealthy>),
) -> Infallible {
    let args = check.args.clone();
    let mut verdict = Verdict { is_healthy, dissent: 0 };
    // There is one for as long as the verdict is "unhealthy".
    let mut reason: Option<LoggedReason> = None;
    // How many more checks may fail before the start is over.
    let mut patience = if is_healthy.is_some() { 0 } else { args.health_fall };
    loop {
        let next = sleep(args.health_interval);
        let result = check.run(&subject.name).await;
        let needed_in_a_row = match &result {
            Ok(()) => args.health_rise,
            // A closed port is proof, and no blip.
            Err(failed) if failed.closed.is_some() => 1,
            Err(_) => args.health_fall,
        };
        let is_new_verdict = verdict.count(result.is_ok(), needed_in_a_row);
        let is_unhealthy = verdict.is_healthy == Some(false);
        let was_starting = patience > 0;
        patience = match &result {
            Ok(()) if !is_new_verdict => patience,
            // A deploy starts the service again, so the count begins only after the drain.
            Err(_) if is_unhealthy && (subject.may_be_down)() => args.health_fall,
            Err(failed) if failed.may_be_starting => patience.saturating_sub(1),
            _ => 0,
        };
        let now = clock::now();
        let ends_start = was_starting && patience == 0;
        let is_new = |failed| is_unhealthy && reason.as_ref().is_none_or(|it| it.is_outdated(now, failed));
        if is_new_verdict || ends_start || result.as_ref().is_err_and(is_new) {
            let effect =
                if is_new_verdict || was_starting { &subject.failing } else { &subject.still_failing };
            subject.log(&result, effect, patience > 0);
            tell(result.clone());
            reason = result.err().map(|failed| LoggedReason { failed, at: now });
        }
        // During a long rise, status must not go on saying that nothing listens.
        if is_unhealthy && verdict.dissent == 2 && reason.take_if(|it| it.failed.closed.is_some()).is_some() {
            tell(Err(Unhealthy::default()));
        }
        tokio::select! {
            () = next => {}
            () = port::change(&mut check.port) => {}
        }
    }
}

/// The last failure in the log.
struct LoggedReason {
    failed: Unhealthy,
    at: Timestamp,
}

impl LoggedReason {
    /// Whether it is time to log the `present` failure in its place.
    fn is_outdated(&self, now: Timestamp, present: &Unhealthy) -> bool {
        let pause = if present.why == self.failed.why { NEW_OUTPUT_AFTER } else { NEW_ENDING_AFTER };
        *present != self.failed && now.since(self.at) >= pause
    }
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
    fn a_new_reason_waits_for_its_pause() {
        let failed = |code: u8, stderr: &str| Unhealthy {
            why: format!("exited with code {code}"),
            stderr: Some(stderr.into()),
            ..Unhealthy::default()
        };
        let logged = LoggedReason { failed: failed(22, "404"), at: Timestamp::from_millis(0) };
        let first_second = |present: Unhealthy| {
            (0..1000).find(|second| logged.is_outdated(Timestamp::from_millis(second * 1000), &present))
        };
        assert_eq!(first_second(failed(7, "refused")), Some(5));
        assert_eq!(first_second(failed(22, "503")), Some(60));
        assert_eq!(first_second(failed(22, "404")), None);
    }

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
