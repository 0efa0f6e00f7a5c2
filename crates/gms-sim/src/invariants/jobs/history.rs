//! The history of one scheduled job, which the job invariants share.
//!
//! It holds the runs that really happened, and the cluster's last record of them, `Progress`.
//!
//! A fault may rightly delay a job, so this module also decides when deadlines apply. They need a
//! stable cluster, and healthy cron daemons (workers) that agree on the job's crontab line. Such a
//! period is a `Calm`. Outside one, the functions return an `Exemption`, a reason to skip a check.

use std::time::Duration;

use gms_core::Timestamp;
use gms_core::member::ClusterId;
use gms_core::roles::{Order, Outcome, Progress, Run};

use crate::coverage::Exemption;
use crate::invariants::progress::{are_together, time_limit};
use crate::invariants::schedules::may_go_on;
use crate::jobs::{Daemon, Record, UNNAMED, role_of};
use crate::observe::Look;
use crate::scenario::JobLine;

use super::backups::Backups;

/// How long a job may need to find a host after a fault, in member timeouts (T).
const SETTLES: u32 = 4;
/// A worker's longest pause that does not depend on T.
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// The most disk syncs between two runs. The result, a change of owner and the start each need one,
/// and may wait behind another write.
const SYNCS: u32 = 8;
/// The largest share of a worker's reports that may be lost while deadlines still apply.
const ENTRY_LOSS_MAX: f64 = 0.5;

/// For how many T a member that is cut off may keep a request to forget a job.
const FORGETS_WITHIN: u32 = 30;

/// Converts true simulated time to Unix milliseconds, as schedules use. Both count from 1970.
pub(super) const fn millis(at: Timestamp) -> u64 {
    at.as_nanos() / 1_000_000
}

/// The job's state in one *view*, a version of the cluster's replicated state.
#[derive(Clone, Copy, Debug)]
pub(in crate::invariants) struct Seen {
    pub(super) job: u8,
    pub(super) cluster: ClusterId,
    pub(super) period_ms: u64,
    pub(super) progress: Progress,
    /// When the view's proposer first had a lease, the right to act for the cluster.
    pub(super) acts_since: Option<Timestamp>,
    pub(super) has_operators_pause: bool,
    /// For a version of an unnamed line: the newest slot that another version has taken.
    pub(super) taken_ms: Option<u64>,
}

/// One run of the program.
#[derive(Clone, Copy, Debug)]
pub(super) struct Attempt {
    pub(super) run: Run,
    pub(super) began: Timestamp,
    /// In the far future while it runs.
    pub(super) ended: Timestamp,
    pub(super) outcome: Option<Outcome>,
}

/// A period in which nothing excuses a delay of the job.
#[derive(Clone, Copy, Debug)]
pub(in crate::invariants) struct Calm {
    pub(super) since: Timestamp,
    pub(super) line: JobLine,
    pub(super) every: Duration,
    /// How long one step of the job may take.
    pub(super) slack: Duration,
}

impl Calm {
    pub(super) const fn slot_after(&self, at: Timestamp) -> Timestamp {
        let period_ms = self.every.as_millis() as u64;
        Timestamp::from_millis((millis(at) / period_ms + 1) * period_ms)
    }
}

#[derive(Debug, Default)]
pub(in crate::invariants) struct History {
    pub(super) attempts: Vec<Attempt>,
    pub(super) seen: Option<Seen>,
    /// The disks that held the job when a view last showed it.
    pub(super) backups: Backups,
    pub(super) calm: Option<Calm>,
    /// Since when no fault could delay a start that a worker had decided on, and the normal
    /// allowance for such a start.
    prompt: Option<(Timestamp, Duration)>,
    /// When the last pause ended. In the far future during one.
    pub(super) resumed_at: Timestamp,
    /// Whether any host has had the line with an on-failure hook.
    pub(super) had_hook: bool,
    /// Whether any host has had it without one. Such an owner ends its run before a hook gets the job.
    pub(super) lacked_hook: bool,
    /// Whether any host has had the line without a schedule. Such an owner drops the progress.
    pub(super) was_service: bool,
    /// When a member last agreed to forget the job, unless a later command has been confirmed.
    forgot_at: Option<Timestamp>,
    /// The slot of the run that an operator has last asked to stop.
    pub(super) stopped_ms: Option<u64>,
}

impl History {
    pub(super) fn note(&mut self, at: Timestamp, record: Record) {
        match (record, self.attempts.last_mut()) {
            (Record::Started(run, _), _) => {
                self.attempts.push(Attempt { run, began: at, ended: Timestamp::FAR_FUTURE, outcome: None });
            }
            (Record::Ended(outcome), Some(last)) => (last.ended, last.outcome) = (at, outcome),
            (Record::Forgot, _) => self.forgot_at = Some(at),
            (Record::Confirmed(_, given), _) => self.forgot_at = self.forgot_at.filter(|at| *at >= given),
            (Record::Ordered(Order::Stop { slot_ms }), _) => self.stopped_ms = Some(slot_ms),
            _ => {}
        }
    }

    /// Exempts a job whose progress `cluster` may have lost.
    pub(super) fn keeps_state(&self, look: Look<'_>, cluster: ClusterId) -> Result<(), Exemption> {
        let began = self.attempts.last().map_or(Timestamp::ZERO, |last| last.began);
        if let Some(at) = self.forgot_at {
            Exemption::Forgotten.when(began < at + look.scenario.member_timeout * FORGETS_WITHIN)?;
        }
        Exemption::NoWorker.when(self.was_service)?;
        if self.seen.is_some_and(|old| old.cluster != cluster) {
            self.backups.are_intact(look)
        } else {
            Ok(())
        }
    }

    pub(super) fn see(&mut self, now: Timestamp, new: Seen) {
        self.resumed_at =
            if new.progress.paused_ms.is_some() { Timestamp::FAR_FUTURE } else { self.resumed_at.min(now) };
        self.seen = Some(new);
    }

    /// Since when no program runs. In the far future while one does.
    pub(super) fn idle_since(&self) -> Timestamp {
        self.attempts.last().map_or(Timestamp::ZERO, |last| last.ended)
    }

    pub(super) fn calm_at(&self, at: Timestamp) -> Result<Calm, Exemption> {
        self.calm.filter(|calm| calm.since <= at).ok_or(Exemption::Settling)
    }

    /// How late a run that starts at `at` may be. Unlike a calm, this also applies to a worker that
    /// has only just started.
    pub(super) fn slack_for_start(&self, at: Timestamp) -> Result<Duration, Exemption> {
        let (since, slack) = self.prompt.ok_or(Exemption::Settling)?;
        Exemption::Settling.when(at < since + slack).map(|()| slack)
    }

    /// Begins, extends or ends the calm. Returns it if deadlines apply now.
    pub(super) fn follow_calm(&mut self, look: Look<'_>, job: u8) -> Result<Calm, Exemption> {
        let (before, prompt) = (self.calm.take(), self.prompt.take());
        let role = role_of(job);
        can_schedule(look, |worker| worker.tasks.values().any(|task| task.role == role))?;
        let limit = |since, timeouts| limit(look, since, timeouts);
        self.prompt = Some((prompt.map_or(look.now, |(since, _)| since), limit(look.now, 2)));
        let line = common_line(look, job)?;
        let every = line.every.ok_or(Exemption::NoWorker)?;
        let since = before.map_or_else(|| look.now + limit(look.now, SETTLES), |calm| calm.since);
        self.calm = Some(Calm { since, line, every, slack: limit(since, 2) });
        self.calm_at(look.now)
    }
}

/// A time limit of `timeouts` times T, plus the delays that don't depend on T.
pub(super) fn limit(look: Look<'_>, since: Timestamp, timeouts: u32) -> Duration {
    time_limit(look, since, timeouts) + PAUSE_MAX + look.truth.disks.slowest * SYNCS
}

/// Exempts the times at which the cluster, its clocks, its disks or a worker that `matters` can't
/// keep a schedule.
pub(super) fn can_schedule(look: Look<'_>, matters: impl Fn(&Daemon) -> bool) -> Result<(), Exemption> {
    are_together(look)?;
    may_go_on(look)?;
    let jobs = &look.truth.jobs;
    for (number, _) in jobs.daemons.iter().filter(|(_, worker)| matters(worker)) {
        let client = &look.truth.clients[*number];
        let loses_reports = jobs.hosts.get(&client.host).is_some_and(|host| host.entry_loss > ENTRY_LOSS_MAX);
        Exemption::NoWorker.when(loses_reports || !client.is_well(look.now))?;
    }
    let mut present = look.processes.iter().filter(|process| look.is_present(process));
    Exemption::Settling.when(present.all(|process| process.view().is_none()))
}

/// The line that all workers with this job follow, if none stops and one of them can take it.
///
/// Some hosts may lack its hook, as long as one that has it can take the job.
pub(super) fn common_line(look: Look<'_>, job: u8) -> Result<JobLine, Exemption> {
    let (mut common, mut can_run) = (None, false);
    let (mut hooked, mut lacks_hook, mut can_notify) = (None, false, false);
    for (number, daemon) in &look.truth.jobs.daemons {
        let client = &look.truth.clients[*number];
        let is_other_version = |other: u8| other != job && UNNAMED.contains(&other) && UNNAMED.contains(&job);
        Exemption::UnequalFiles.when(daemon.tasks.values().any(|task| is_other_version(task.line.job)))?;
        for task in daemon.tasks.values().filter(|task| client.job.is_none() && task.line.job == job) {
            let line = task.line.shared();
            let bare = JobLine { on_failure: false, hook_fails: false, ..line };
            Exemption::UnequalFiles.when(task.is_retired || *common.get_or_insert(bare) != bare)?;
            Exemption::UnequalFiles.when(line.on_failure && *hooked.get_or_insert(line) != line)?;
            Exemption::NoWorker.when(daemon.is_stopping)?;
            let is_able = task.is_healthy && look.serves(client.host);
            can_run |= is_able;
            lacks_hook |= !line.on_failure;
            can_notify |= is_able && line.on_failure && !line.hook_fails;
        }
    }
    Exemption::NoWorker.when(!can_run)?;
    if hooked.is_some() && lacks_hook {
        let is_damped =
            look.acting_view().is_some_and(|view| view.members().iter().any(|it| it.member.is_damped()));
        Exemption::UnequalFiles.when(!can_notify || is_damped)?;
    }
    hooked.or(common).ok_or(Exemption::NoWorker)
}
