//! How each job is doing, for monitoring. A *job* is any role but a lock. No rule depends on this.

use std::collections::BTreeSet;

use crate::member::Member;
use crate::token::Token;
use crate::view::View;

use super::marks::{Kind, jobs, notes_on_jobs};
use super::table::shard_of;
use super::wishes::cover;
use super::{Candidacy, Outcome, Progress, Role, RoleMark, Unfit};

/// How a job is doing, in a word.
#[derive(Clone, Copy, PartialEq, Eq, Debug, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
#[non_exhaustive]
pub enum JobState {
    /// It waits for its first owner.
    Starting,
    /// Its owner works on it.
    Running,
    /// Its owner waits for the next scheduled time.
    Scheduled,
    /// Its program keeps failing, or its last scheduled run failed.
    Failing,
    /// A signal has stopped its program.
    Suspended,
    /// It is between two owners.
    Moving,
    /// It has no owner, because health checks fail.
    Unhealthy,
    /// It has no owner, because its candidates are drained.
    Drained,
    /// It has no owner, and nobody is left to take it.
    Orphaned,
}

/// All that a view says about one job.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct JobStatus<'a> {
    /// How it is doing.
    pub state: JobState,
    /// Its owner.
    pub owner: Option<&'a Member>,
    /// The token of its owner's turn.
    pub token: Option<Token>,
    /// Its past and its schedule.
    pub mark: Option<RoleMark>,
    /// All who ask for it. Empty for a shard.
    pub candidacies: Vec<(&'a Member, Candidacy)>,
}

impl JobStatus<'_> {
    /// How far its schedule has come.
    pub fn progress(&self) -> Option<Progress> {
        self.mark.as_ref()?.progress
    }

    /// Whether its program needs attention. A scheduled job does so until a run succeeds.
    pub fn is_failing(&self) -> bool {
        matches!(self.state, JobState::Failing | JobState::Suspended) || has_failed(self.progress())
    }

    /// How often its present candidates have restarted the program.
    pub fn restarts(&self) -> u64 {
        self.candidacies.iter().map(|(_, it)| u64::from(it.report.restarts)).sum()
    }
}

impl View {
    /// The names of all jobs, with those that never had an owner or have lost all candidates.
    pub fn job_names(&self) -> BTreeSet<String> {
        let names = self.role_marks().map(|(name, _)| name).chain(self.records().flat_map(jobs));
        let wishes = self.records().flat_map(|record| &record.roles).filter(|wish| wish.shards.is_some());
        let groups: BTreeSet<&str> = wishes.map(|wish| wish.role.as_str()).collect();
        let shards = groups.into_iter().flat_map(|group| {
            (0..self.shard_count(group).unwrap_or(0)).map(move |shard| format!("{group}/{shard}"))
        });
        names.map(String::from).chain(shards).collect()
    }

    /// Whether a member asks for this role, but not as a lock, or the cluster remembers it.
    pub fn is_job(&self, role: &str) -> bool {
        let asks =
            |record: &Member| cover(record, role).is_some_and(|(place, _)| !Kind::at(record, place).is_lock);
        self.records().any(asks) || self.role_mark(role).is_some()
    }

    /// The group of which this role is a shard.
    pub fn group_of<'a>(&self, role: &'a str) -> Option<&'a str> {
        shard_of(role).map(|(group, _)| group).filter(|group| self.shard_count(group).is_some())
    }

    /// How the job of this name is doing.
    pub fn job(&self, name: &str) -> JobStatus<'_> {
        // Shards have no reports, and thousands of them may each have hundreds of candidates.
        let is_shard = self.group_of(name).is_some();
        let candidacies = if is_shard { Vec::new() } else { self.candidacies(name) };
        let (role, owner, mark) = (self.role(name), self.owner_record(name), self.role_mark(name));
        let progress = mark.as_ref().and_then(|mark| mark.progress);
        let willing = || candidacies.iter().filter(|(member, _)| !member.drains).map(|(_, it)| &it.report);
        let state = if let Some((role, owner)) = role.zip(owner) {
            let own = candidacies.iter().find(|(member, _)| member.id == owner.id);
            self.state_at_owner(role, own.map(|(_, it)| it), progress)
        } else if self.candidates(name).next().is_some() {
            if role.is_none() && mark.is_none() { JobState::Starting } else { JobState::Moving }
        } else if willing().any(|report| report.unfit == Some(Unfit::Pausing)) {
            JobState::Failing
        } else if willing().any(|report| report.unfit.is_some()) {
            JobState::Unhealthy
        } else if self.records().any(|member| member.drains && cover(member, name).is_some()) {
            JobState::Drained
        } else {
            JobState::Orphaned
        };
        JobStatus {
            state,
            owner,
            token: owner.and(role).map(|role| self.turn_token(role)),
            mark,
            candidacies,
        }
    }

    fn state_at_owner(&self, role: &Role, own: Option<&Candidacy>, progress: Option<Progress>) -> JobState {
        match progress.map(|progress| progress.running) {
            _ if own.is_some_and(|it| it.report.stopped) => JobState::Suspended,
            Some(Some(run)) if run.turn == self.turn_token(role) => JobState::Running,
            Some(_) if has_failed(progress) => JobState::Failing,
            Some(_) => JobState::Scheduled,
            None if own.is_some_and(|it| it.report.failing) => JobState::Failing,
            None => JobState::Running,
        }
    }

    /// The jobs whose owner, mark or reports may differ in `other`. Much cheaper than comparing every job.
    #[doc(hidden)]
    pub fn jobs_changed<'a>(&'a self, other: &'a Self) -> BTreeSet<&'a str> {
        let mut names = BTreeSet::new();
        for (one, other) in [(self, other), (other, self)] {
            let rows = one.roles.iter().filter(|row| other.role(&row.name) != Some(row));
            // The row of a mark has the role's name between two zero bytes.
            let rows = rows.map(|row| row.name.split('\0').nth(1).unwrap_or(&row.name));
            names.extend(rows.filter(|name| one.is_job(name)));
            for record in one.records() {
                let twin = other.member(&record.id);
                if twin.is_none_or(|twin| twin.version != record.version) {
                    let kept: BTreeSet<_> = twin.into_iter().flat_map(notes_on_jobs).collect();
                    names
                        .extend(notes_on_jobs(record).filter(|it| !kept.contains(it)).map(|(name, ..)| name));
                }
            }
        }
        names
    }
}

fn has_failed(progress: Option<Progress>) -> bool {
    progress.and_then(|progress| progress.last).is_some_and(|(_, outcome)| outcome != Outcome::Exited(0))
}
