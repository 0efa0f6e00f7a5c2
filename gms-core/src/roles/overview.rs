//! Summarises the health of each job, for monitoring. No protocol rule depends on this.
//!
//! A *role* is a name that one member owns at a time, and a *job* is any role but a lock. A *shard*
//! is one of a group of numbered jobs. A job's *candidates* are the programs that offer to run it.
//!
//! The summary combines three parts of the view: the job's owner, its [`JobRecord`], and
//! the role requests in the members' records.

use std::collections::BTreeSet;

use crate::member::Member;
use crate::model::roles::candidacy::{Candidacy, Unfit};
use crate::model::roles::crontab::Hold;
use crate::model::roles::job::{JobRecord, Outcome, Progress, Run};
use crate::model::roles::request::{RequestDetails, shard_of};
use crate::model::small_map::SmallMap;
use crate::model::token::Token;
use crate::view::roles::table::RoleRow;
use crate::view::{Having, View};

/// A one-word summary of a job's condition.
#[derive(Clone, Copy, PartialEq, Eq, Debug, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
#[non_exhaustive]
pub enum JobState {
    /// The job waits for its first owner.
    Starting,
    /// The job's owner works on it.
    Running,
    /// The job's owner waits for the next scheduled time.
    Scheduled,
    /// The job's program keeps failing, or its last scheduled run failed.
    Failing,
    /// A signal has stopped the job's program.
    Suspended,
    /// The job is between two owners.
    Moving,
    /// The job has no owner, because health checks fail.
    Unhealthy,
    /// The job has no owner, because its candidates are drained.
    Drained,
    /// The job has no owner, and no candidate is left.
    Orphaned,
    /// The job is held back, because at least half of its hosts have removed it from their crontab.
    /// [`Order::Resume`](crate::roles::Order::Resume) lets it run.
    Dropped,
}

/// All that a view says about one job.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct JobStatus<'a> {
    /// A summary of the job's condition.
    pub state: JobState,
    /// The job's owner.
    pub owner: Option<&'a Member>,
    /// The fencing token of the owner's turn (its term of ownership).
    pub token: Option<Token>,
    /// The job's history and schedule.
    pub record: Option<JobRecord>,
    /// The members that ask for the job, each with its candidacy. Empty for a shard.
    pub candidacies: Vec<(&'a Member, Candidacy)>,
}

impl JobStatus<'_> {
    /// Returns the state of the job's runs, if it has a schedule.
    pub fn progress(&self) -> Option<Progress> {
        self.record.as_ref()?.progress
    }

    /// Returns whether the job's program needs attention. A scheduled job keeps failing until a run
    /// succeeds.
    pub fn is_failing(&self) -> bool {
        matches!(self.state, JobState::Failing | JobState::Suspended) || has_failed(self.progress())
    }

    /// Returns how often the job's present candidates have restarted the program.
    pub fn restarts(&self) -> u64 {
        self.candidacies.iter().map(|(_, it)| u64::from(it.report.restarts)).sum()
    }
}

impl Progress {
    /// Returns the last result if it is bad, unless an operator has acknowledged it.
    pub fn open_failure(&self) -> Option<(Run, Outcome)> {
        self.last_result().filter(|(_, outcome)| *outcome != Outcome::Exited(0) && !self.is_acknowledged)
    }
}

impl Run {
    /// Returns how long the job's last attempt took, by the owner's clock, or else from its grant
    /// to its result.
    pub fn duration_ms(&self) -> Option<u64> {
        let seen = if self.started_ms > 0 { self.ended_ms.checked_sub(self.started_ms) } else { None };
        self.took_ms.map(u64::from).or(seen)
    }
}

impl View {
    /// Returns the names of all jobs, including those that never had an owner or have lost all
    /// candidates.
    pub fn job_names(&self) -> BTreeSet<String> {
        let names = self
            .job_records()
            // An empty crontab without hosts is not worth reporting.
            .filter(|(name, job_record)| !self.is_empty_crontab(name, job_record))
            .map(|(name, _)| name)
            .chain(self.records_having(Having::Roles).flat_map(Member::jobs));
        let requests = self
            .records_having(Having::Roles)
            .flat_map(|record| &record.roles)
            .filter(|request| request.shards.is_some());
        let groups: BTreeSet<&str> = requests.map(|request| request.role.as_str()).collect();
        let shards = groups.into_iter().flat_map(|group| {
            (0..self.shard_count(group).unwrap_or(0)).map(move |shard| format!("{group}/{shard}"))
        });
        names.map(String::from).chain(shards).collect()
    }

    /// Returns whether `role` is a job: a member asks for it other than as a lock, or the cluster
    /// remembers it.
    pub fn is_job(&self, role: &str) -> bool {
        let is_requesting =
            |record: &Member| record.cover(role).is_some_and(|(index, _)| !record.kind_at(index).is_lock);
        self.records_having(Having::Roles).any(is_requesting)
            || self.job_record(role).is_some_and(|it| !it.is_hidden())
    }

    /// Returns the name of the group, if `role` is a shard.
    pub fn group_of<'a>(&self, role: &'a str) -> Option<&'a str> {
        shard_of(role).map(|(group, _)| group).filter(|group| self.shard_count(group).is_some())
    }

    /// Returns the status of the job `name`.
    pub fn job(&self, name: &str) -> JobStatus<'_> {
        // Shards have no reports, and thousands of them may each have hundreds of candidates.
        let is_shard = self.group_of(name).is_some();
        let candidacies = if is_shard { Vec::new() } else { self.candidacies(name) };
        let (role, owner, mut job_record) = (self.role(name), self.owner_record(name), self.role_mark(name));
        let hold = job_record.as_ref().map_or(Hold::Free, JobRecord::hold);
        if let (Hold::Held, Some(progress)) = (hold, job_record.as_mut().and_then(|it| it.progress.as_mut()))
        {
            // No operator has paused the job, so a program that ends all pauses must not find it.
            (progress.paused_ms, progress.next_ms) = (None, None);
        }
        let progress = job_record.as_ref().and_then(|job_record| job_record.progress);
        let willing = || candidacies.iter().filter(|(member, _)| !member.drains).map(|(_, it)| &it.report);
        let state = if let Some((role, owner)) = role.zip(owner) {
            let own = candidacies.iter().find(|(member, _)| member.id == owner.id);
            self.state_at_owner(role, own.map(|(_, it)| it), progress)
        } else if self.candidates(name).next().is_some() {
            // Crontabs, and services with a standby, have a job record even before their first owner.
            let is_unused =
                |it: &JobRecord| it.hosts.is_some() || it.schedule.is_none() && it.last_owner.is_none();
            let is_new = role.is_none() && job_record.as_ref().is_none_or(is_unused);
            if is_new { JobState::Starting } else { JobState::Moving }
        } else if willing().any(|report| report.unfit == Some(Unfit::Pausing)) {
            JobState::Failing
        } else if willing().any(|report| report.unfit.is_some()) {
            JobState::Unhealthy
        } else if self
            .records_having(Having::Roles)
            .any(|member| member.drains && member.cover(name).is_some())
        {
            JobState::Drained
        } else {
            JobState::Orphaned
        };
        let is_held = hold != Hold::Free && state != JobState::Running && !candidacies.is_empty();
        JobStatus {
            state: if is_held { JobState::Dropped } else { state },
            owner,
            token: owner.and(role).map(|role| self.turn_token(role)),
            record: job_record,
            candidacies,
        }
    }

    fn state_at_owner(
        &self,
        role: &RoleRow,
        own: Option<&Candidacy>,
        progress: Option<Progress>,
    ) -> JobState {
        match progress.map(|progress| progress.running) {
            _ if own.is_some_and(|it| it.report.stopped) => JobState::Suspended,
            Some(Some(run)) if run.turn == self.turn_token(role) => JobState::Running,
            Some(_) if has_failed(progress) => JobState::Failing,
            Some(_) => JobState::Scheduled,
            None if own.is_some_and(|it| it.report.failing) => JobState::Failing,
            None => JobState::Running,
        }
    }

    /// The jobs whose owner, record or reports may differ in `other`. Much cheaper than comparing
    /// every job.
    pub fn jobs_changed<'a>(&'a self, other: &'a Self) -> BTreeSet<&'a str> {
        let mut names = BTreeSet::new();
        for (one, other) in [(self, other), (other, self)] {
            let (roles, jobs) = (one.roles_unlike(other), one.jobs_unlike(other));
            let changed = roles.map(|role| role.name.as_str()).chain(jobs.map(|job| job.role.as_str()));
            names.extend(changed.filter(|name| one.is_job(name)));
            for record in one.records_apart_from(other).filter(|record| !record.roles.is_empty()) {
                let twin = other.member(&record.id);
                if twin.is_none_or(|twin| !other.has_same_jobs(twin, one)) {
                    let kept: SmallMap<_, _> =
                        twin.into_iter().flat_map(|twin| other.job_requests(twin)).collect();
                    let differ = one.job_requests(record).filter(|(name, it)| kept.get(name) != Some(it));
                    names.extend(differ.map(|(name, _)| name));
                }
            }
        }
        names
    }

    /// Whether this view's `record` is in `other` too, and differs there at most in locks and job updates.
    fn has_same_jobs(&self, record: &Member, other: &Self) -> bool {
        let Some(twin) = other.record(&record.id) else { return false };
        if twin.version == record.version {
            return true;
        }
        // The older view caches the comparison.
        let touched = match self.record(&record.id) {
            Some(own) if other.id() < self.id() => other.requests().touched(twin, own),
            Some(_) | None => self.requests().touched(record, twin),
        };
        touched.names().is_some()
    }

    /// Returns the role requests in a member's record, except those for locks.
    fn job_requests<'a>(&'a self, record: &'a Member) -> impl Iterator<Item = (&'a str, &'a RequestDetails)> {
        let jobs = self.requests().named(record).filter(|(index, ..)| !record.kind_at(*index).is_lock);
        jobs.map(|(_, name, details)| (name, details))
    }
}

fn has_failed(progress: Option<Progress>) -> bool {
    progress.is_some_and(|progress| progress.has_failed())
}

/// Whether `next` directly follows `view` and differs only in locks. A lock can change hands a
/// thousand times a second, which would flood a log.
//= docs/protocol.md#ro-11
#[cfg(feature = "runtime")]
pub(crate) fn only_locks_differ(view: &View, next: &View) -> bool {
    let has_locks = |record: &Member| (0..record.roles.len()).any(|index| record.kind_at(index).is_lock);
    let is_about_locks = |(old, new): (&Member, &Member)| {
        (has_locks(old) || has_locks(new)) && old.tags == new.tags && view.has_same_jobs(old, next)
    };
    let keeps_jobs = |one: &View, other: &View| {
        one.jobs_unlike(other).next().is_none() && one.roles_unlike(other).all(|role| one.is_lock(&role.name))
    };
    let (old, new) = (view.records_apart_from(next), next.records_apart_from(view));
    let mut updated = old.clone().zip(new.clone()).filter(|(old, new)| old.version != new.version).peekable();
    view.id().next() == next.id()
        && old.map(|m| m.id).eq(new.map(|m| m.id))
        && (view.seeds(), view.coordinator().id) == (next.seeds(), next.coordinator().id)
        && (updated.peek().is_some()
            || view.roles_unlike(next).chain(next.roles_unlike(view)).next().is_some())
        && updated.all(is_about_locks)
        && keeps_jobs(view, next)
        && keeps_jobs(next, view)
}
