//! The verdict on a cluster. The API, `gms`, the dashboard, the metrics and the simulator all show this one.
//!
//! It reads the API's own types, so it agrees with the member's other answers.

pub(crate) mod cluster;
pub(crate) mod diagnosis;
pub(crate) mod flapping;
pub(crate) mod outages;
pub(crate) mod replicas;
pub(crate) mod service_rows;
pub(crate) mod services;
pub(crate) mod timeout;
pub(crate) mod vacancies;

use std::collections::{BTreeMap, BTreeSet};

use gms_core::roles::label;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::values::{Millis, Unknown, words};
use crate::warning::{Code, Subject};
use crate::{CRONTAB_PREFIX, History, Quorum, Roles, Seeds, State, View, Voters, Warning, groups};
use diagnosis::Diagnosis;
use services::ServiceCount;
use timeout::TimeoutAdvice;
use vacancies::Vacancies;

/// Jobs that one problem names.
pub(crate) const NAMED_MAX: usize = 5;
/// The step for a job that has no host because its line is wrong.
pub(crate) const CORRECT_CRONTAB: &str = "correct the crontab";

words! {
    /// How a cluster is, in a word.
    Grade {
        Healthy = "healthy",
        /// The cluster or a job is new.
        Starting = "starting",
        /// The cluster works, but something needs attention.
        Degraded = "degraded",
        /// The member that answers can't act for the cluster.
        NoMajority = "no_majority",
    }
}

/// The verdict on a cluster, as `gms status --json` prints it.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Health {
    /// The same in a word.
    pub health: Grade,
    /// The exit code of `gms status`.
    pub exit_code: u8,
    /// What needs an operator, the worst first.
    pub problems: Vec<Warning>,
    /// Advice that changes no grade.
    pub notes: Vec<Warning>,
    /// The cluster's name.
    pub cluster: String,
    /// True with `--members-only`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub members_only: bool,
    /// The view's number.
    pub view: u64,
    /// How many jobs are in each state. A group of shards counts once.
    pub jobs: BTreeMap<String, usize>,
    /// The jobs that would stop with one host, each with that host.
    pub one_host: BTreeMap<String, String>,
    /// How each service is doing, by its name. Absent without a majority.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub services: BTreeMap<String, ServiceCount>,
    /// Where the cluster keeps its schedules.
    pub schedules: Option<String>,
    /// The number of members.
    pub members: usize,
    /// The coordinator's name.
    pub coordinator: Option<String>,
    /// The members that take no roles.
    pub draining: Vec<String>,
    /// How many voters are in contact, and how many hosts may fail.
    pub quorum: Quorum,
    /// Who votes. Only with `--join any:`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub voters: Option<Voters>,
    /// The member that answers.
    pub asked: String,
    /// Where it stands.
    pub state: State,
    /// Its release.
    pub version: String,
    /// How many members run each release.
    pub builds: BTreeMap<String, usize>,
    /// The transport, such as `udp` or `quic`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transport: Option<String>,
    /// The member timeout in force. Absent outside a view.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub member_timeout_ms: Option<Millis>,
    /// The member timeout that the measured delays call for. Absent until a member has had a lease.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout_advice: Option<TimeoutAdvice>,
    /// The problems by their causes, for people.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub diagnosis: Option<Diagnosis>,
    #[serde(flatten)]
    #[schema(ignore)]
    pub(crate) unknown: Unknown,
}

/// What would happen if a host went down now.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Outage {
    /// The host.
    pub host: String,
    /// 0 if nothing would stop, 1 if jobs or services would, and 2 if the cluster would or the answer is stale.
    pub exit_code: u8,
    /// Whether that is the name or the seat of a running member.
    pub has_member: bool,
    /// What too few of the other voters have: `contact`, `certificates`, `disks` or `clocks`.
    pub lost_majority: Option<String>,
    /// The jobs that would stop.
    pub stops: Vec<String>,
    /// The jobs that another host would take over.
    pub moves: Vec<String>,
    /// The services that no other host serves.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stops_services: Vec<String>,
    /// Whether the member that answers is out of contact, and so can't tell.
    pub stale: bool,
    /// Who votes. Only with `--join any:`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub voters: Option<Voters>,
    /// The members and links that the answer does not rely on, and what could not be checked.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<Warning>,
}

impl Health {
    /// Finds the problems and the grade, at this Unix time.
    pub(crate) fn undiagnosed(
        view: &View,
        seeds: &Seeds,
        roles: &Roles,
        history: &History,
        vacancies: &Vacancies,
        now_ms: u64,
    ) -> Self {
        let (mut problems, mut notes) = (Vec::new(), view.notes.clone());
        problems.extend(replicas::standing(view, seeds));
        // Stuck means without a working majority. The general check runs if that for replicas found nothing.
        let is_stuck = !problems.is_empty() || cluster::standing(view, &mut problems);
        let is_new = view.state == State::Resting;
        // A missing seed threatens all jobs, so it comes first.
        match &view.voters {
            None => cluster::missing_seeds(view, seeds, history, is_stuck, &mut problems),
            Some(_) if is_stuck => {}
            Some(voters) => problems.extend(replicas::missing_voters(view, voters, seeds)),
        }
        let mut services = services::count(if is_stuck { &[] } else { &view.members });
        if !is_new {
            problems.extend(job_problems(roles));
        }
        if !is_new && !is_stuck {
            judge_services(view, vacancies, now_ms, &mut services, &mut problems, &mut notes);
        }
        cluster::missing_members(view, history, now_ms, &mut problems);
        problems.extend(flapping::problems(view, history, now_ms));
        cluster::members(view, seeds, &mut problems);
        problems.extend(view.warnings.iter().flatten().cloned());
        if let Some(voters) = &view.voters {
            // The replacement of a lone replica is its standby for a moment.
            let is_alone = voters.wanted == 1 && view.members.len() == 1;
            problems.retain(|it| !(is_alone && it.code == Code::StandbyLost));
            // Without a majority no check ends, and the suspects would bury the advice.
            problems.retain(|it| !(is_stuck && it.code == Code::MemberSuspected));
            notes.extend(replicas::failed_members(view, history, now_ms));
        }
        let (health, exit_code) = if is_stuck { (Grade::NoMajority, 2) } else { grade(&problems, is_new) };
        let rows = groups::fold(&roles.roles);
        Self {
            health,
            exit_code,
            problems,
            notes,
            cluster: view.cluster.clone(),
            members_only: view.members_only,
            view: view.view,
            jobs: tally(rows.iter().map(|it| it.worst).filter(is_job).map(|it| it.condition())),
            one_host: one_host(roles),
            services,
            schedules: view.schedules.clone(),
            members: view.members.len(),
            coordinator: view.coordinator.clone(),
            draining: view.members.iter().filter(|it| it.drains).map(|it| it.name.clone()).collect(),
            quorum: view.quorum.clone(),
            voters: view.voters.clone(),
            asked: view.me.clone(),
            state: view.state.clone(),
            version: view.version.clone(),
            builds: tally(view.members.iter().map(|it| it.build.as_str())),
            transport: view.transport.clone(),
            // A joiner has yet to learn the cluster's timeout.
            member_timeout_ms: (view.view > 0).then(|| view.timing.member_timeout_ms.clone()),
            timeout_advice: None,
            diagnosis: None,
            unknown: Unknown::default(),
        }
    }
}

/// Adds the problems and notes of services, in a cluster that works.
fn judge_services(
    view: &View,
    vacancies: &Vacancies,
    now_ms: u64,
    counts: &mut BTreeMap<String, ServiceCount>,
    problems: &mut Vec<Warning>,
    notes: &mut Vec<Warning>,
) {
    problems.extend(services::problems(&view.members, counts));
    // The problem says it all.
    notes.retain(|it| match &it.subject {
        Subject::Service(name) => !counts.get(name).is_some_and(ServiceCount::is_down),
        _ => true,
    });
    let vacant = vacancies::judge(view, vacancies, counts, now_ms);
    problems.extend(vacant.problems);
    notes.splice(..0, vacant.notes.into_iter().chain(outages::drains(&view.members, counts)));
}

fn is_job(role: &&crate::Role) -> bool {
    role.lock != Some(true) && !role.role.starts_with(CRONTAB_PREFIX)
}

/// Returns the jobs that would stop with one host, each with that host.
fn one_host(roles: &Roles) -> BTreeMap<String, String> {
    let with_host = |role: &crate::Role| {
        let host = role.job.as_ref()?.only_host.clone()?;
        Some((role.shard_of.as_ref().unwrap_or(&role.role).clone(), host))
    };
    roles.roles.iter().filter(is_job).filter_map(with_host).collect()
}

/// Returns the grade and the exit code of a cluster that has a majority.
fn grade(problems: &[Warning], is_new: bool) -> (Grade, u8) {
    let is_transient = |problem: &Warning| match problem.code {
        Code::ClusterStarting | Code::JobStarting => true,
        // A majority founds the cluster, so its other seeds may still be on their way.
        Code::SeedMissing | Code::TooFewVoters | Code::MemberHeld => is_new,
        _ => false,
    };
    match problems {
        [] => (Grade::Healthy, 0),
        // Scripts wait for success before they use the cluster.
        all if all.iter().all(is_transient) => (Grade::Starting, 1),
        _ => (Grade::Degraded, 1),
    }
}

fn job_problems(roles: &Roles) -> Vec<Warning> {
    let (mut problems, mut said, mut unprotected) = (Vec::new(), BTreeSet::new(), Vec::new());
    for role in roles.roles.iter().filter(|role| role.lock != Some(true)) {
        // The shards of a group repeat each other.
        for found in role.job.iter().flat_map(|job| &job.problems).filter(|it| said.insert(&it.what)) {
            if found.code == Code::StandbyLost {
                unprotected.push(label(&role.role));
            }
            problems.push(found.clone());
        }
    }
    // One dead `gms cron` can leave a thousand jobs without a standby.
    if unprotected.len() > 1 {
        problems.retain(|it| it.code != Code::StandbyLost);
        let more = if unprotected.len() > NAMED_MAX { " and others" } else { "" };
        let named = unprotected[..unprotected.len().min(NAMED_MAX)].join(", ");
        let what = format!("{} jobs have lost their last standby: {named}{more}.", unprotected.len());
        let next = "start them on another host, or accept that with gms jobs forget-standbys --all";
        problems.push(Warning::new(Code::StandbyLost, what, next));
    }
    // Jobs without an owner come first, and those that are only starting last.
    problems.sort_by_key(|it| (it.code != Code::JobOwnerless, it.code == Code::JobStarting));
    problems
}

/// How often each word occurs.
fn tally<'a>(words: impl Iterator<Item = &'a str>) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for word in words {
        *counts.entry(word.into()).or_default() += 1;
    }
    counts
}

#[cfg(test)]
mod tests;
