//! Builds the answer of `/v1/roles`, which `gms jobs` prints, from the view.
//!
//! A *role* is a job, lock or shard with one owner at a time. Its *candidates* are the processes that want
//! it, and its *record* is what the view keeps of its past. A member that is cut off has a *stale* view.

mod changes;
mod crontab;
mod problems;
mod words;

use gms_core::event::Status;
use gms_core::member::Member;
use gms_core::roles::{Candidacy, Failover, JobRecord, JobState, JobStatus, Owner, ScheduleConflict, label};
use gms_core::view::View;

pub use changes::{job_changes, missed_times};
pub use problems::RUNS_AS;

use super::variant_name;
use crate::values::Unknown;
use crate::{Candidate, Job, PastRun, Role, RoleState, Roles};

/// All jobs and locks, as they stand at this Unix time.
pub fn roles(status: &Status, now_ms: u64) -> Roles {
    roles_where(status, now_ms, |_| true)
}

/// Like [`roles`], but only those whose name `is_wanted`.
pub fn roles_where(status: &Status, now_ms: u64, is_wanted: impl Fn(&str) -> bool) -> Roles {
    let mut all = rows(status, &Failover::of(status, &[]), now_ms, is_wanted);
    if let Some(view) = &status.view {
        all.roles.iter_mut().for_each(|role| add_candidates(view, role));
    }
    all
}

/// All jobs and locks, without candidates. Each shard would list every member that shares its group.
pub fn owners(status: &Status, now_ms: u64) -> Roles {
    owners_by(status, &Failover::of(status, &[]), now_ms)
}

/// Like [`owners`], with `failover` to tell which standbys could take over.
pub(super) fn owners_by(status: &Status, failover: &Failover<'_>, now_ms: u64) -> Roles {
    rows(status, failover, now_ms, |_| true)
}

fn rows(status: &Status, failover: &Failover<'_>, now_ms: u64, is_wanted: impl Fn(&str) -> bool) -> Roles {
    let is_stale = status.is_stale();
    let roles = status.view.iter().flat_map(|view| {
        let mut names = view.job_names();
        names.extend(view.roles().iter().map(|role| role.name.clone()));
        names.retain(|name| is_wanted(name));
        names.into_iter().map(move |name| row(status, view, failover, &name, now_ms))
    });
    Roles { roles: roles.collect(), stale: Some(is_stale), unknown: Unknown::default() }
}

/// The job or lock with this name, with its candidates.
pub fn role(status: &Status, name: &str, now_ms: u64) -> Option<Role> {
    let view = status.view.as_deref()?;
    let is_known = view.role(name).is_some() || view.is_job(name);
    let mut role = is_known.then(|| row(status, view, &Failover::of(status, &[]), name, now_ms))?;
    add_candidates(view, &mut role);
    Some(role)
}

/// The attempt that has no result yet, as far as a view knows it. Its owner may have lost the job since.
pub fn open_run(record: &JobRecord) -> Option<PastRun> {
    let run = record.progress?.running.filter(|run| run.turn != gms_core::Token::NONE)?;
    Some(PastRun {
        member: record.ran_on.clone()?,
        slot_ms: run.slot_ms,
        attempt: run.attempt,
        token: run.turn.0,
        manual: run.is_manual,
        started_ms: run.started_ms,
        ended_ms: run.started_ms.max(record.since_ms),
        outcome: PastRun::RUNNING.into(),
        ..PastRun::default()
    })
}

/// Adds the candidates of the jobs that depend on one host, which show why. A group's first shard stands for all.
pub(super) fn add_lone_candidates(status: &Status, roles: &mut Roles) {
    let Some(view) = status.view.as_deref() else { return };
    let mut groups = std::collections::BTreeSet::new();
    for role in &mut roles.roles {
        let is_repeated = role.shard_of.clone().is_some_and(|group| !groups.insert(group));
        if !is_repeated && role.job.as_ref().is_some_and(|job| job.only_host.is_some()) {
            add_candidates(view, role);
        }
    }
}

fn add_candidates(view: &View, role: &mut Role) {
    let name = &role.role;
    role.candidates = view.candidates(name).map(|it| it.name.clone()).collect();
    if let Some(row) = &mut role.job {
        let job = view.job(name);
        let conflict = |candidacy| problems::conflict(view, name, &job, candidacy);
        row.candidates =
            job.candidacies.iter().map(|(member, it)| candidate(member, it, conflict(it))).collect();
    }
}

fn row(status: &Status, view: &View, failover: &Failover<'_>, name: &str, now_ms: u64) -> Role {
    let (is_stale, in_grace_period) = (status.is_stale(), !status.startup_grace_left.is_zero());
    let role = view.role(name);
    let group = view.group_of(name);
    let named = role.and_then(|role| view.member(&role.member()?));
    // A stale view names no owner: a script that reads only `owner` must not find two.
    let (owner, last_owner) = if is_stale { (None, named) } else { (named, None) };
    let to = if is_stale { None } else { role.and_then(|role| view.member(&role.to?)) };
    Role {
        role: name.into(),
        owner: owner.map(|owner| owner.name.clone()),
        addr: owner.map(|owner| owner.endpoint.addr.to_string()),
        token: owner.and(role).map(|role| view.turn_token(role).0),
        state: match role.map_or(Owner::Free, |role| role.owner) {
            _ if is_stale => RoleState::Stale,
            Owner::Member(_) => RoleState::Owned,
            Owner::Free => RoleState::Free,
            Owner::Blocked => RoleState::Blocked,
        },
        moves_to: to.map(|to| to.name.clone()),
        since_view: role.map_or_default(|role| role.since.0),
        candidates: Vec::new(),
        label: Some(label(name).into_owned()),
        stale: Some(is_stale),
        last_owner: last_owner.map(|owner| owner.name.clone()),
        published: owner.and_then(|_| view.role_address(name)).map(String::from),
        lock: view.is_lock(name).then_some(true),
        shard_of: group.map(String::from),
        shard_count: group.and_then(|group| view.shard_count(group)),
        job: (!is_stale && view.is_job(name) && !view.is_lock(name))
            .then(|| job(view, failover, name, in_grace_period, now_ms)),
        unknown: Unknown::default(),
    }
}

fn job(view: &View, failover: &Failover<'_>, name: &str, in_grace_period: bool, now_ms: u64) -> Job {
    let mut job = view.job(name);
    // During a new cluster's startup grace period, a job has an owner that may not run it yet.
    if in_grace_period && job.state == JobState::Running {
        job.state = JobState::Starting;
    }
    let progress = job.progress().unwrap_or_default();
    let is_paused = progress.paused_ms.is_some();
    Job {
        state: match job.state {
            JobState::Scheduled if is_paused => crate::JobState::Paused,
            state => variant_name(state).into(),
        },
        since: job.record.as_ref().map(|record| words::time(record.since_ms)),
        group: view.group_of(name).map(String::from),
        restarts: job.restarts(),
        last_result: last_result(&job),
        schedule: job.record.as_ref().and_then(|record| record.schedule.clone()),
        next_run: if is_paused { None } else { progress.next_ms.map(words::time) },
        progress: job.progress().map(Into::into),
        known_since: job.progress().map(|progress| words::time(progress.from_ms)),
        results: progress.last_result().map(words::result).into_iter().collect(),
        candidates: Vec::new(),
        only_host: failover.only_host(name).map(String::from),
        problems: problems::of(view, name, &job, now_ms),
        unknown: Unknown::default(),
    }
}

fn candidate(member: &Member, candidacy: &Candidacy, conflict: Option<ScheduleConflict>) -> Candidate {
    let report = &candidacy.report;
    let obstacle = match report.unfit {
        _ if member.drains => Some("drained"),
        Some(unfit) => Some(unfit.code()),
        None => conflict.map(|_| "other_schedule"),
    };
    Candidate {
        name: words::host(member, candidacy),
        member: member.name.clone(),
        priority: candidacy.priority,
        obstacle: obstacle.map(String::from),
        detail: report.detail.clone(),
        restarts: report.restarts,
        last_exit: report.last_exit,
    }
}

fn last_result(job: &JobStatus<'_>) -> Option<String> {
    if let Some(progress) = job.progress() {
        return progress.last_result().map(|(_, outcome)| words::outcome(outcome));
    }
    // Reports carry no times, but these two hosts ran the program last.
    let last_owner = job.record.as_ref().and_then(|record| record.last_owner.as_ref());
    // `false` sorts first: the owner, then the last owner, then the rest.
    let rank =
        |member: &Member| (job.owner.map(|it| it.id) != Some(member.id), last_owner != Some(&member.name));
    let exits = job.candidacies.iter().filter_map(|(member, it)| Some((*member, it, it.report.last_exit?)));
    let (member, candidacy, code) = exits.min_by_key(|(member, ..)| rank(member))?;
    Some(format!("exit {code} on {}", words::host(member, candidacy)))
}
