//! Judges a cluster by what one of its members says.

use std::collections::BTreeMap;

use gms_api::{
    AnswerKind, CRONTAB_PREFIX, History, MemberStatus, Quorum, RoleState, Roles, Seeds, State, View, Warning,
};
use gms_core::roles::label;
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::exit::Code;
use crate::groups;

/// Loss at which a link is a problem: the same as for the event `link_degraded`.
const BAD_LOSS: f64 = 0.2;
/// How long a removed member that has not come back is a problem. Later, it counts as given up.
const MISSED_FOR: SignedDuration = SignedDuration::from_hours(1);

/// What is wrong, and what to do about it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Problem {
    pub(crate) what: String,
    /// A command, or the place to look.
    pub(crate) next: String,
}

impl From<&Warning> for Problem {
    fn from(warning: &Warning) -> Self {
        Self { what: warning.what.clone(), next: warning.next.clone() }
    }
}

/// How a cluster is, in a word.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Grade {
    Healthy,
    Starting,
    Degraded,
    NoMajority,
}

impl Grade {
    pub(crate) const fn code(self) -> Code {
        match self {
            Self::Healthy => Code::Success,
            // Scripts wait for success before they use the cluster.
            Self::Starting | Self::Degraded => Code::Degraded,
            Self::NoMajority => Code::NoMajority,
        }
    }
}

/// The verdict on a cluster, as `gms status --json` prints it.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub(crate) struct Health {
    pub(crate) health: Grade,
    pub(crate) exit_code: u8,
    pub(crate) problems: Vec<Problem>,
    /// Advice that changes no grade.
    pub(crate) notes: Vec<Problem>,
    pub(crate) cluster: String,
    pub(crate) view: u64,
    /// How many jobs are in each state. A group of shards counts once, and the role of a crontab is no job.
    pub(crate) jobs: BTreeMap<String, usize>,
    /// Where the cluster keeps its schedules.
    pub(crate) schedules: Option<String>,
    pub(crate) members: usize,
    pub(crate) coordinator: Option<String>,
    pub(crate) draining: Vec<String>,
    pub(crate) quorum: Quorum,
    pub(crate) asked: String,
    pub(crate) state: State,
    pub(crate) version: String,
    pub(crate) builds: BTreeMap<String, usize>,
}

impl Health {
    /// Judges by the answers to `/v1/view`, `/v1/seeds`, `/v1/roles` and `/v1/history`.
    pub(crate) fn of(view: &View, seeds: &Seeds, roles: &Roles, history: &History, now: Timestamp) -> Self {
        let mut problems = Vec::new();
        let stuck = standing(view, &mut problems);
        let is_new = view.state == State::Resting;
        // A missing seed threatens all jobs, so it comes first.
        missing_seeds(view, seeds, stuck, &mut problems);
        let unstarted = if is_new { 0 } else { jobs(roles, &mut problems) };
        // A majority founds the cluster, so its other seeds may still be on their way.
        let is_on_course = is_new && !seeds.seeds.iter().any(|seed| seed.misfit);
        let expected = if is_on_course { problems.len() } else { unstarted };
        missing_members(view, history, now, &mut problems);
        members(view, seeds, &mut problems);
        for name in &seeds.outdated {
            problems.push(Problem {
                what: format!("{name} was started with another --join list than the cluster has."),
                next: String::from("gms seeds shows the right list: restart the member with it"),
            });
        }
        problems.extend(view.warnings.iter().flatten().map(Problem::from));
        let health = match (stuck, problems.is_empty()) {
            (true, _) => Grade::NoMajority,
            (false, false) if problems.len() == expected => Grade::Starting,
            (false, false) => Grade::Degraded,
            (false, true) => Grade::Healthy,
        };
        Self {
            health,
            exit_code: health.code().number(),
            problems,
            notes: view.notes.iter().map(Problem::from).collect(),
            cluster: view.cluster.clone(),
            view: view.view,
            jobs: tally(
                groups::fold(&roles.roles)
                    .iter()
                    .filter(|it| it.worst.lock != Some(true) && !it.worst.role.starts_with(CRONTAB_PREFIX))
                    .map(|it| it.worst.condition()),
            ),
            schedules: view.schedules.clone(),
            members: view.members.len(),
            coordinator: view.coordinator.clone(),
            draining: view.members.iter().filter(|it| it.drains).map(|it| it.name.clone()).collect(),
            quorum: view.quorum.clone(),
            asked: view.me.clone(),
            state: view.state.clone(),
            version: view.version.clone(),
            builds: tally(view.members.iter().map(|it| it.build.as_str())),
        }
    }
}

/// Where the member asked stands. Returns whether it can't act for the cluster.
fn standing(view: &View, problems: &mut Vec<Problem>) -> bool {
    let me = &view.me;
    let mut problem = |what, next: &str| problems.push(Problem { what, next: next.into() });
    match &view.state {
        // Their datagrams arrive, so they run.
        State::Isolated if view.quorum.reachable >= view.quorum.needed => problem(
            format!(
                "{me} hears a majority of the seeds, but they don't renew its lease, so it must not act for the cluster."
            ),
            &check_ports("the seeds", me),
        ),
        State::Isolated => problem(
            format!("{me} has no contact with a majority of the seeds, so it must not act for the cluster."),
            "start the seeds below, or repair the network between them and this member",
        ),
        State::Joining => problem(
            format!("{me} is in no cluster yet: it waits for a majority of the seeds."),
            "gms seeds shows what each seed answers, and this member's log what else keeps it out",
        ),
        State::Excluded => problem(
            format!(
                "{me} was removed from the cluster. It joins again by itself, unless it runs with --no-rejoin."
            ),
            &format!("gms why {me}"),
        ),
        State::Resting => {
            let left = view.rest_left_ms.div_ceil(1000);
            problem(format!("The cluster is new. Its members may act in {left} s."), "gms wait");
            return false;
        }
        State::Leaving => {
            problem(format!("{me} is leaving."), "ask another member with --at");
            return false;
        }
        State::Member if view.quorum.reachable < view.quorum.needed => problem(
            format!("{me} has just lost the majority of the seeds, and may act only for a moment more."),
            "start the seeds below, or repair the network between them and this member",
        ),
        State::Member => return false,
        other => problem(
            format!("{me} is in the state {:?}, which this gms does not know.", other.as_str()),
            "use the same release of gms as the member",
        ),
    }
    true
}

/// Adds the problems of jobs, and returns how many of them only wait for a first owner.
fn jobs(roles: &Roles, problems: &mut Vec<Problem>) -> usize {
    let mut unstarted = 0;
    for role in roles.roles.iter().filter(|role| role.lock != Some(true)) {
        // Members of release 0.1.1, which send no `stale`, don't judge their jobs.
        if role.stale.is_none() && matches!(role.state, RoleState::Free | RoleState::Blocked) {
            let what = format!("{} has no owner.", label(&role.role));
            problems.push(Problem { what, next: "gms roles".into() });
        }
        for found in role.job.iter().flat_map(|job| &job.problems) {
            // The shards of a group repeat each other.
            if problems.iter().all(|known| known.what != found.what) {
                unstarted += usize::from(found.kind == "job_starting");
                problems.push(found.into());
            }
        }
    }
    unstarted
}

fn missing_seeds(view: &View, seeds: &Seeds, is_stuck: bool, problems: &mut Vec<Problem>) {
    let may_lose = view.quorum.may_lose;
    for seed in seeds.seeds.iter().filter(|seed| !seed.reachable && seed.waits != Some(true)) {
        let name = &seed.name;
        let holder = seed.member.as_deref().map_or_else(String::new, |member| format!(" ({member})"));
        let answer = seed.answer.as_deref().unwrap_or("is not in contact");
        let left = match may_lose {
            _ if is_stuck => "",
            0 => " No further seed may fail.",
            1 => " One more seed may fail.",
            _ => " More seeds may fail.",
        };
        let next = if seed.kind() == Some(AnswerKind::OtherKey) {
            String::from(
                "compare `gms key status` at both; give both the same key file, and send them SIGHUP",
            )
        } else if seed.misfit {
            format!("give {name} and this member the same --join, --cluster and --key")
        } else if seed.answer.is_some() && seed.kind() == Some(AnswerKind::Running) {
            check_ports(name, &view.me)
        } else if seed.kind() == Some(AnswerKind::Silent) {
            // A member with another key drops the question.
            format!("start the member at {name}, repair its network, or correct its --key")
        } else {
            format!("start the member at {name}, or repair its network")
        };
        problems.push(Problem { what: format!("Seed {name}{holder} {answer}.{left}"), next });
    }
}

fn check_ports(others: &str, me: &str) -> String {
    format!("check that UDP and TCP pass both ways between {others} and {me}")
}

/// Members that were removed as failed a short time ago, and are not back.
fn missing_members(view: &View, history: &History, now: Timestamp, problems: &mut Vec<Problem>) {
    let mut missing: Vec<(&str, SignedDuration)> = Vec::new();
    for past in &history.views {
        let Ok(at) = past.at.parse::<Timestamp>() else { continue };
        let changes = &past.changes;
        // A member that crashed twice is missed from the second time on.
        missing.retain(|(name, _)| !changes.joined.iter().chain(changes.departed()).any(|it| it == name));
        missing.extend(changes.crashed.iter().map(|name| (name.as_str(), now.duration_since(at))));
    }
    let is_member = |name: &str| view.members.iter().any(|member| member.name == name);
    missing.retain(|(name, ago)| *ago < MISSED_FOR && !is_member(name));
    for (name, ago) in missing {
        let ago = match ago.as_secs() {
            secs if secs < 60 => format!("{} s", secs.max(0)),
            secs => format!("{} min", secs / 60),
        };
        problems.push(Problem {
            what: format!("{name} failed {ago} ago and has not come back."),
            next: format!("gms why {name}"),
        });
    }
}

fn members(view: &View, seeds: &Seeds, problems: &mut Vec<Problem>) {
    let is_misfit =
        |name: &str| seeds.seeds.iter().any(|seed| seed.misfit && seed.member.as_deref() == Some(name));
    let timeout = view.timing.member_timeout_ms.to_duration().as_millis();
    for member in &view.members {
        let name = &member.name;
        let silent = member.silent_for_ms;
        // Without a majority, nobody removes a silent member, so its status proves no answer.
        let would_be_removed = view.quorum.reachable >= view.quorum.needed && view.state != State::Isolated;
        if would_be_removed && member.status == MemberStatus::Alive && u128::from(silent / 2) > timeout {
            problems.push(Problem {
                what: format!(
                    "{name} answers when it is asked, but has sent nothing for {} s.",
                    silent / 1000
                ),
                next: format!("see the log of {name}: its packets get lost, or its key is outdated"),
            });
        }
        if member.status != MemberStatus::Alive {
            problems.push(Problem {
                what: format!("{name} may have failed: it is being checked, after {silent} ms of silence."),
                next: format!("gms why {name}"),
            });
        }
        let (from, to) = (member.loss_in, member.loss_out);
        // What another key makes unreadable counts as lost.
        if from.max(to) >= BAD_LOSS && !is_misfit(name) {
            let (from, to) = (from * 100.0, to * 100.0);
            problems.push(Problem {
                what: format!("Packets get lost: {from:.0} % from {name}, {to:.0} % to {name}."),
                next: format!("look at the network between {} and {name}", view.me),
            });
        }
    }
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
