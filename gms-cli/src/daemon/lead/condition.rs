//! How this host and its program are doing, and the report that tells the cluster.

use std::sync::{Mutex, MutexGuard, PoisonError};

use gms_core::Reporter;
use gms_core::roles::{Entry, Report, Unfit};
use tokio::sync::watch;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Facts {
    /// Why the health check keeps this host from the role.
    pub(super) unhealthy: Option<String>,
    /// Whether it waits before it starts the program again.
    pub(super) pausing: bool,
    pub(super) failing: bool,
    /// Whether a signal has suspended a process of the program.
    pub(super) suspended: bool,
    /// Whether the last run left its work to a background process.
    pub(super) daemonized: bool,
    /// What to say if there is no trouble.
    pub(super) note: Option<String>,
    pub(super) restarts: u32,
    pub(super) last_exit: Option<i32>,
}

impl Facts {
    fn report(&self) -> Report {
        let mut report = Report::default();
        (report.unfit, report.detail) = match &self.unhealthy {
            Some(why) => (Some(Unfit::Unhealthy), Some(why.clone())),
            None => (
                self.pausing.then_some(Unfit::Pausing),
                self.daemonized
                    .then(|| "the program put itself into the background".into())
                    .or_else(|| self.note.clone()),
            ),
        };
        (report.restarts, report.last_exit) = (self.restarts, self.last_exit);
        (report.failing, report.stopped) = (self.failing, self.suspended);
        report
    }
}

#[derive(Debug, Default)]
pub(super) struct Condition {
    facts: watch::Sender<Facts>,
    /// Set if this process is the member. A client follows [`Self::changes`] instead.
    reporter: Mutex<Option<Reporter>>,
    unconfirmed: Mutex<Option<Entry>>,
}

impl Condition {
    pub(super) fn report_to(&self, reporter: Reporter) {
        *self.reporter.lock().unwrap_or_else(PoisonError::into_inner) = Some(reporter);
    }

    pub(super) fn update(&self, change: impl FnOnce(&mut Facts)) {
        self.facts.send_if_modified(|facts| {
            let before = facts.clone();
            change(facts);
            let has_changed = *facts != before;
            // Under the lock, so that the member has the reason before the supervisor gives the turn up.
            let reporter = self.reporter.lock().unwrap_or_else(PoisonError::into_inner);
            if let Some(reporter) = reporter.as_ref().filter(|_| has_changed) {
                reporter.report(facts.report());
            }
            has_changed
        });
    }

    pub(super) fn report(&self) -> Report {
        self.facts.borrow().report()
    }

    /// The result of the last run, until a progress shows it. A client repeats it with each new claim.
    pub(super) fn unconfirmed(&self) -> MutexGuard<'_, Option<Entry>> {
        self.unconfirmed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn changes(&self) -> watch::Receiver<Facts> {
        self.facts.subscribe()
    }

    /// Waits until this host must not have the role.
    pub(super) async fn unfit(&self) {
        let _ = self.changes().wait_for(|facts| facts.unhealthy.is_some() || facts.pausing).await;
    }
}
