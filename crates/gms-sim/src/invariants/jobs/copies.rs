//! Invariant: if the hosts' copies of a crontab differ, each job follows their majority.
//!
//! The cluster must *hold back* (pause) a job once half of the hosts that had it have removed its
//! line. It must not do so if most hosts have the job, or none has removed it (sc-20 and sc-21 in
//! `docs/protocol.md`).
//!
//! The cluster learns of an edit late, or never if the host dies first. So this invariant keeps two
//! bounds for each count. One is what the cluster must know, because enough time without faults has
//! passed. The other is what it may believe. A job is checked only if both give the same result.

use std::collections::BTreeMap;

use gms_core::member::ClusterId;
use gms_core::roles::{JobState, Order};
use gms_core::{Timestamp, Token, View};

use crate::coverage::{Exemption, Tally};
use crate::jobs::{HostName, Record, UNNAMED, role_of};
use crate::observe::{Look, Observer};

use super::backups::Backups;
use super::history::{can_schedule, limit};

/// For how many member timeouts an absent host's copy still counts, at least and at most. The rule
/// says 120, by the voters' clocks.
const COUNTS_FOR: [u32; 2] = [95, 125];
/// The most hosts that a crontab remembers.
const HOSTS_MAX: usize = 16;

#[derive(Debug, Default)]
pub(in crate::invariants) struct MajorityOfCopies {
    /// The hosts whose copy may still count, each with the time until which it certainly does.
    hosts: BTreeMap<HostName, Timestamp>,
    /// The hosts that can't count any more.
    gone: Vec<HostName>,
    jobs: BTreeMap<u8, Job>,
    records_read: usize,
    newest: Option<(Token, ClusterId)>,
    /// Whether the newest cluster has had schedules. One that restarted voters have bootstrapped
    /// restores them only after some time.
    has_schedules: bool,
    troubled_at: Timestamp,
    next_look: Timestamp,
    backups: Backups,
    tally: Tally,
}

/// What the cluster must or may know about one job.
#[derive(Debug, Default)]
struct Job {
    /// The hosts that have ever had the job.
    lines: BTreeMap<HostName, Line>,
    was_removed: bool,
    was_paused: bool,
    must_be_held: bool,
}

/// The state of a job's line in one host's copy.
#[derive(Clone, Copy, Debug, Default)]
struct Line {
    is_there: bool,
    /// Whether the cluster must know `is_there`.
    is_known: bool,
    /// Whether the cluster must know that the host has had the line.
    was_known: bool,
}

impl Job {
    /// Drops all certainty about the job. The cluster may have lost its state, or an operator may
    /// have overruled it.
    fn doubt(&mut self) {
        self.lines.values_mut().for_each(|line| (line.is_known, line.was_known) = (false, false));
        self.must_be_held = false;
    }
}

impl Observer for MajorityOfCopies {
    reported_as!("a job follows most copies of its crontab");

    fn handled(&mut self, look: Look<'_>, by: usize, _: usize) -> Result<(), String> {
        for logged in look.truth.jobs.unread(&mut self.records_read, look.lineage_of(by)) {
            self.note(look, logged.job, logged.record)?;
        }
        let view = look.processes[by].view().filter(|_| !self.jobs.is_empty());
        let newest = self.newest.map(|(token, _)| token);
        let Some(view) = view.filter(|view| Some(view.token()) >= newest) else { return Ok(()) };
        if Some(view.token()) == newest && look.now < self.next_look {
            return Ok(());
        }
        self.next_look = look.now + look.scenario.member_timeout / 4;
        self.follow(look, view);
        let numbers = if self.has_schedules { self.jobs.keys().copied().collect() } else { Vec::new() };
        numbers.into_iter().try_for_each(|number| self.judge(look.now, view, number))
    }
}

impl MajorityOfCopies {
    fn note(&mut self, look: Look<'_>, number: u8, record: Record) -> Result<(), String> {
        let job = self.jobs.entry(number).or_default();
        match record {
            Record::Loaded(host, is_there) => {
                job.was_removed |= !is_there;
                job.must_be_held &= !(is_there && job.lines.contains_key(&host));
                let line = job.lines.entry(host).or_default();
                (line.is_there, line.is_known, self.troubled_at) = (is_there, false, look.now);
            }
            Record::Ordered(Order::Pause) => job.was_paused = true,
            Record::Ordered(Order::Resume) | Record::Forgot => job.doubt(),
            Record::Started(run, _) if job.must_be_held && !run.is_manual => {
                return Err(format!("{} ran, though half of its hosts have removed it", role_of(number)));
            }
            _ => {}
        }
        Ok(())
    }

    /// Updates which hosts count, and what the cluster must know.
    fn follow(&mut self, look: Look<'_>, view: &View) {
        let (now, t) = (look.now, look.scenario.member_timeout);
        let workers = || look.truth.jobs.daemons.values();
        let live: Vec<HostName> = workers().filter(|it| !it.is_stopping).filter_map(|it| it.name).collect();
        for host in workers().filter_map(|it| it.name) {
            self.hosts.entry(host).or_default();
            self.gone.retain(|it| *it != host);
        }
        let is_new =
            self.newest.replace((view.token(), view.cluster())).is_none_or(|it| it.1 != view.cluster());
        self.has_schedules =
            self.has_schedules && !is_new || view.job_records().any(|it| it.1.schedule.is_some());
        let has_unlisted = workers().flat_map(|it| it.tasks.values()).any(|it| it.report.is_none());
        let rules_apply = Exemption::Unlisted
            .when(has_unlisted || self.hosts.len() + self.gone.len() > HOSTS_MAX)
            .and_then(|()| if is_new { self.backups.are_intact(look) } else { Ok(()) });
        if self.has_schedules {
            self.backups = Backups::now(look, view);
        }
        if rules_apply.is_err() {
            self.jobs.values_mut().for_each(Job::doubt);
            self.hosts.values_mut().for_each(|until| *until = Timestamp::ZERO);
            self.hosts.extend(self.gone.drain(..).map(|host| (host, Timestamp::ZERO)));
        }
        // Every worker matters here, because a copy without the job counts too.
        let is_calm = rules_apply.and_then(|()| can_schedule(look, |_| true)).and_then(|()| are_heard(look));
        self.troubled_at = self.troubled_at.max(if is_calm.is_ok() { look.truth.changed_at } else { now });
        let has_settled = now > self.troubled_at + limit(look, self.troubled_at, 6);
        if self.tally.admit(is_calm.and_then(|()| Exemption::Settling.when(!has_settled))).is_none() {
            return;
        }
        if !live.is_empty() && now > self.troubled_at + t * COUNTS_FOR[1] {
            self.gone.extend(self.hosts.extract_if(.., |host, _| !live.contains(host)).map(|(host, _)| host));
        }
        self.hosts.extend(live.iter().map(|host| (*host, now + t * COUNTS_FOR[0])));
        for (number, job) in &mut self.jobs {
            // The cluster knows nothing of a job that has never had an owner.
            let has_state =
                view.job_record(&role_of(*number)).is_some_and(|job_record| job_record.progress.is_some());
            for (_, line) in job.lines.iter_mut().filter(|(host, _)| live.contains(host)) {
                line.is_known = has_state || !line.is_there;
                line.was_known |= has_state && line.is_there;
            }
        }
    }

    fn judge(&mut self, now: Timestamp, view: &View, number: u8) -> Result<(), String> {
        let may_inherit_pause =
            UNNAMED.contains(&number) && self.jobs.range(UNNAMED).any(|(_, version)| version.was_paused);
        let (job, role) = (self.jobs.get_mut(&number).expect("it is listed"), role_of(number));
        let count = |is_sure: bool, is: fn(&Line) -> bool| {
            let counts = |host| self.hosts.get(host).is_some_and(|until| !is_sure || now < *until);
            job.lines.iter().filter(|(host, line)| counts(host) && is(line)).count()
        };
        let have = count(true, |it| it.is_there && it.is_known);
        let may_have = count(false, |it| it.is_there || !it.is_known);
        let removed = count(true, |it| !it.is_there && it.is_known && it.was_known);
        let may_be_most = 2 * may_have > self.hosts.values().filter(|until| now < **until).count();
        job.must_be_held = !may_be_most && (job.must_be_held || removed >= may_have.max(1));
        let reason = match job.was_removed {
            false => Some("no host has removed it"),
            true => (2 * have > self.hosts.len()).then_some("most hosts have it"),
        };
        if reason.is_some() || job.must_be_held {
            self.tally.check();
        }
        let status = view.job(&role);
        let is_paused = view.role_mark(&role).and_then(|job_record| job_record.progress?.paused_ms).is_some();
        let is_unnamed = !matches!(status.state, JobState::Dropped | JobState::Running)
            && !status.candidacies.is_empty()
            && (job.must_be_held || is_paused && !job.was_paused && !may_inherit_pause);
        let is_gone = have > 0 && view.role_mark(&role).is_none();
        match reason {
            Some(reason) if status.state == JobState::Dropped => {
                Err(format!("{role} is held back, though {reason}"))
            }
            Some(reason) if is_gone => Err(format!("{role} is gone, though {reason}")),
            _ if is_unnamed => Err(format!("status does not say that {role} is held back")),
            _ => Ok(()),
        }
    }
}

/// Whether each worker can tell its member of all its lines. A new line waits for the last run of
/// the old one.
fn are_heard(look: Look<'_>) -> Result<(), Exemption> {
    look.truth.jobs.daemons.values().try_for_each(|daemon| {
        Exemption::NoWorker.when(daemon.is_stopping || !look.serves(daemon.members[0]))?;
        Exemption::UnequalFiles.when(daemon.tasks.values().any(|task| task.is_retired))
    })
}
