//! Tracks a job's health on this host, and the backoff before its program restarts.
//!
//! A host that retried a broken program in place would keep the job from a host where it works. So
//! during a backoff, or while its health check fails, the host reports itself unfit. It then gets
//! no turn (term of ownership), and another host can take over at once.
//!
//! A host that only waits has not shown that its program works. So only a long turn without a
//! failure resets the backoff.

use std::sync::Arc;
use std::time::Duration;

use super::context::Context;
use super::io::Event;
use super::spec::{JobKind, JobSpec};
use gms_core::Timestamp;
use gms_core::roles::{CrontabReport, JobFindings, Report, Trouble, Unfit};
use litemap::LiteMap;

/// The first pause. It doubles each time: a program that fails on all hosts keeps moving between
/// them, and the cluster must agree on several view changes for each move.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// After this long without a failure, the program no longer counts as failing.
const CALM: Duration = Duration::from_mins(1);
/// This many failures or lapsed turns in a row make a program count as failing.
const FAILURES_MAX: u32 = 3;
/// For how many member timeouts a lapsed turn is reported.
const LAPSE_TIMEOUTS: u32 = 12;

#[derive(Debug, Default)]
pub(super) struct Fitness {
    /// Why the health check keeps this host from the role.
    pub(super) unhealthy: Option<String>,
    /// A text to report if there is no other trouble. An `Err` also counts as failing.
    pub(super) detail: Option<Result<String, String>>,
    /// The job's user and hook, or the crontab's version. A report adds the troubles.
    pub(super) findings: JobFindings,
    pub(super) crontab: Option<Arc<CrontabReport>>,
    pub(super) is_suspended: bool,
    /// Whether the last run left its work to a background process.
    pub(super) has_daemonized: bool,
    /// Each with its whole detail.
    troubles: LiteMap<Trouble, String>,
    lapses: u32,
    lapse_shown_until: Option<Timestamp>,
    is_failing: bool,
    failures: u32,
    restarts: u32,
    last_exit: Option<i32>,
    last_pause: Duration,
    pause_ends: Option<Timestamp>,
    /// When the program will have gone `CALM` without a failure.
    calm_at: Option<Timestamp>,
}

impl JobSpec {
    /// Returns the health report with which the job first registers at a member.
    pub fn first_report(&self) -> Report {
        Fitness::new(self).report()
    }
}

impl Fitness {
    pub(super) fn new(spec: &JobSpec) -> Self {
        let unhealthy = spec.has_health_check.then(|| "the first health check has not finished".into());
        let mut findings = JobFindings::default();
        findings.has_hook = matches!(&spec.kind, JobKind::Scheduled(schedule) if schedule.has_notices);
        Self { unhealthy, findings, crontab: spec.crontab.clone(), ..Self::default() }
    }

    pub(super) const fn is_unfit(&self) -> bool {
        self.unhealthy.is_some() || self.pause_ends.is_some()
    }

    pub(super) fn report(&self) -> Report {
        let pausing = self.pause_ends.map(|_| Unfit::Pausing);
        // One lapse is no problem yet, so it must not hide a trouble that is.
        let is_minor = |trouble: &Trouble| *trouble == Trouble::Lapse && self.lapses < FAILURES_MAX;
        let trouble = self.troubles.iter().min_by_key(|(it, _)| is_minor(it)).map(|(_, words)| words);
        let (unfit, detail) = match (&self.unhealthy, &self.detail) {
            (Some(why), _) => (Some(Unfit::Unhealthy), Some(why.clone())),
            _ if self.has_daemonized => (pausing, Some("the program put itself into the background".into())),
            (None, Some(Err(text))) => (pausing, Some(text.clone())),
            (None, Some(Ok(text))) => (pausing, Some(trouble.unwrap_or(text).clone())),
            (None, None) => (pausing, trouble.cloned().or_else(|| self.findings.words())),
        };
        let mut findings = self.findings.clone();
        for (trouble, words) in self.troubles.iter() {
            // Status would blame a single lapse for a failure that has another cause.
            if !is_minor(trouble) || detail.as_ref() == Some(words) {
                findings.add(*trouble);
            }
        }
        let failing = self.is_failing
            || matches!(self.detail, Some(Err(_)))
            || self.troubles.contains_key(&Trouble::NoProgram)
            || self.troubles.contains_key(&Trouble::Lapse) && self.lapses >= FAILURES_MAX;
        let mut report = Report::default();
        report.unfit = unfit;
        report.detail = detail;
        report.restarts = self.restarts;
        report.last_exit = self.last_exit;
        report.failing = failing;
        report.stopped = self.is_suspended;
        report.crontab.clone_from(&self.crontab);
        report.findings = findings;
        report
    }

    pub(super) fn set_trouble(&mut self, trouble: Trouble, words: Option<&str>) {
        match words {
            Some(words) => self.troubles.insert(trouble, format!("{}{words}", trouble.words())),
            None => self.troubles.remove(&trouble),
        };
    }

    /// A lapse starts no backoff, because the fault may lie with the network or with other hosts.
    pub(super) fn count_lapse(&mut self, now: Timestamp, member_timeout: Duration, why: &str) {
        self.lapses = self.lapses.saturating_add(1);
        self.lapse_shown_until = Some(now + member_timeout * LAPSE_TIMEOUTS);
        self.set_trouble(Trouble::Lapse, Some(why));
    }

    pub(super) fn start_turn(&mut self, now: Timestamp) {
        // With many hosts, the wait between two turns can exceed `CALM`, which clears `is_failing`.
        // The program has not recovered by waiting, so set the flag again from the count.
        (self.is_failing, self.calm_at) = (self.failures >= FAILURES_MAX, Some(now + CALM));
    }

    pub(super) fn end_turn(&mut self, now: Timestamp) {
        self.calm_at = Some(self.pause_ends.unwrap_or(now) + CALM);
    }

    /// Starts a backoff after the program has ended with this code.
    pub(super) fn back_off(&mut self, cx: &mut Context, code: i32) {
        self.last_pause = (self.last_pause * 2).clamp(PAUSE_MIN, PAUSE_MAX);
        self.pause_ends = Some(cx.now + self.last_pause);
        cx.log(Event::Backoff(code, self.last_pause));
        self.set_trouble(Trouble::Lapse, None);
        self.failures = if code == 0 && !self.has_daemonized { 0 } else { self.failures.saturating_add(1) };
        self.is_failing = self.failures >= FAILURES_MAX;
        (self.restarts, self.last_exit) = (self.restarts.saturating_add(1), Some(code));
    }

    /// Starts a pause that is just long enough for another host to get the role, even one with a
    /// lower priority.
    pub(super) fn step_aside(&mut self, now: Timestamp) {
        self.pause_ends = Some(now + PAUSE_MIN);
    }

    pub(super) fn advance(&mut self, cx: &mut Context, has_turn: bool) {
        self.pause_ends.take_if(|at| cx.is_due(*at));
        if self.lapse_shown_until.take_if(|at| cx.is_due(*at)).is_some() {
            self.set_trouble(Trouble::Lapse, None);
        }
        if self.calm_at.take_if(|at| cx.is_due(*at)).is_some() {
            (self.is_failing, self.has_daemonized) = (false, false);
            // A host that has only waited has not shown that it does better.
            if has_turn {
                (self.failures, self.lapses, self.last_pause) = (0, 0, Duration::ZERO);
            }
        }
    }
}
