//! Why the member that was asked is in no cluster yet.
//!
//! "Start the missing voters" fits only if some are missing. So the rules first look for a mistake in
//! this member's own addresses, and for a refusal. If the others answer and nothing happens, a firewall
//! is the likely cause: it lets answers through, but no new connections.

use std::net::SocketAddr;

use gms_core::event::{self, JoinRefusal, SeedAnswer};
use gms_core::internal::{self, Wait};

use super::majority::{answer, other_settings};
use super::{Facts, Grouping, Words, port};
use crate::health::cluster::{self, open_port};
use crate::{AnswerKind, State};

pub(super) fn not_joined(facts: &Facts<'_>, grouping: &mut Grouping<'_>) {
    let Facts { view, replica, .. } = facts;
    if view.state != State::Joining {
        return;
    }
    if let Some(words) = wrong_address(facts) {
        return grouping
            .add(words, |it| it.is(&["not_joined", "needs_bootstrap", "seed_missing", "seed_misfit"]));
    }
    if let Some(words) = overheard(facts) {
        return grouping.add(words, |it| it.is(&["not_joined", "seed_missing", "seed_misfit"]));
    }
    if other_settings(facts, grouping) {
        return;
    }
    let stays_outside = matches!(replica.waits_for, Some(Wait::Joining(_) | Wait::Voters));
    if view.voters.is_none() {
        if let Some(words) = tangled_names(facts).or_else(|| waits_for_seeds(facts)) {
            grouping.add(words, |it| it.is(&["not_joined", "seed_missing"]));
        }
    } else if let (true, [problem]) = (stays_outside, &grouping.find(&["not_joined"])[..]) {
        if let Some(words) = kept_out(facts, problem.what.clone()) {
            grouping.add(words, |it| it == *problem);
        }
    } else if let (Some(why), Some(census), [problem]) =
        (replica.explain_wait(), &replica.census, &grouping.find(&["needs_bootstrap"])[..])
    {
        let summary = format!("{} waits for a cluster to start: {why}.", view.me);
        // A refused connection shows that the host is up and reachable.
        let is_early = replica.waits_for == Some(Wait::NoCluster) && !replica.refused.is_empty();
        let silent = facts.seeds.seeds.iter().find(|it| it.kind() == Some(AnswerKind::Silent));
        let first = match silent {
            _ if replica.loopback.is_some() => String::new(),
            _ if is_early => "start the other replicas; or ".into(),
            Some(it) => format!("if those hosts are up and DNS is right, {}; or ", open_port(port(&it.name))),
            None => String::new(),
        };
        let next = first + &problem.next;
        grouping.add((summary, vec![census.to_string()], next), |it| it == *problem);
    }
}

/// Explains a wait that the member itself has explained, unless another has refused it since.
fn overheard(facts: &Facts<'_>) -> Option<Words> {
    let hint = facts.peers.join_hint.as_ref().filter(|_| facts.refusal.is_none())?;
    let missing = facts.seeds.seeds.iter().filter(|it| it.waits != Some(true));
    let summary = format!("{} is in no cluster yet: {}.", facts.view.me, hint.what);
    Some((summary, missing.map(|it| answer(facts, it)).collect(), hint.next.clone()))
}

/// Explains why a member with fixed seeds can't join, from what each seed answered.
fn waits_for_seeds(facts: &Facts<'_>) -> Option<Words> {
    let (me, quorum, waiting) = (&facts.view.me, &facts.view.quorum, facts.waiting_voters());
    let missing: Vec<_> = facts.seeds.seeds.iter().filter(|it| it.waits != Some(true)).collect();
    let has = |kind: AnswerKind| missing.iter().any(|it| it.kind().as_ref() == Some(&kind));
    let details: Vec<_> = missing.iter().map(|it| answer(facts, it)).collect();
    let running = waiting + missing.iter().filter(|it| it.kind() == Some(AnswerKind::Running)).count();
    if running >= quorum.needed {
        let summary = format!("{me} reaches {running} of {} voters, and waits to join them.", quorum.seeds);
        let (summary, cause, mut next) = kept_out(facts, summary)?;
        if running < quorum.seeds {
            next += "; also start the other voters";
        }
        return Some((summary, [details, cause].concat(), next));
    }
    let mut next = if has(AnswerKind::Refused) {
        // Those hosts may belong to a running cluster, and would start another with this member's `--join`.
        String::from("start gms on those hosts; if it runs, see gms status there")
    } else if has(AnswerKind::Silent) {
        let has_names = missing.iter().any(|it| it.name.parse::<SocketAddr>().is_err());
        let dns = if has_names { " and DNS is right" } else { "" };
        format!(
            "if those hosts are up{dns}, {}; gms doctor tests both",
            open_port(port(&missing.first()?.name))
        )
    } else {
        String::from("correct those names in --join or in DNS")
    };
    // A voter counts itself. Any other member may list any members, so their number means nothing.
    if running == 0 {
        next += "; or put a running member into --join here";
        return Some((format!("{me} is in no cluster yet: it finds no running member."), details, next));
    }
    // The first host of a new cluster has nothing to recover.
    if !facts.history.views.is_empty() {
        next += "; after a permanent loss, see gms recover --help";
    }
    let summary = format!(
        "{me} is in no cluster yet: it reaches {running} of {} voters, and needs {}.",
        quorum.seeds, quorum.needed
    );
    Some((summary, details, next))
}

/// A members-only replica on loopback could not join, and has started its own cluster instead.
pub(super) fn founded_on_loopback(facts: &Facts<'_>, grouping: &mut Grouping<'_>) {
    let (Some(status), Some(other)) = (facts.status, facts.replica.second_cluster) else { return };
    let own = status.me.endpoint.addr;
    let apart = vec![String::from("So it has started a second cluster, which can't join the other.")];
    let words = match (own.ip().is_loopback(), other.ip().is_loopback()) {
        (true, false) => (cluster::on_loopback(&facts.view.me, own), apart, cluster::LEAVE_LOOPBACK.into()),
        (false, true) => {
            (cluster::on_loopback("Another replica", other), apart, cluster::LEAVE_LOOPBACK.into())
        }
        _ => return,
    };
    if facts.view.members_only {
        grouping.add(words, |it| it.is(&["second_cluster"]));
    }
}

/// Finds a member that listens elsewhere than `--join` says. Its own host then seems to lack a member.
fn wrong_address(facts: &Facts<'_>) -> Option<Words> {
    let status = facts.status?;
    let seeds: Vec<_> = status.seeds.iter().map(|it| (it.name.clone(), it.answer.clone())).collect();
    let (what, next) = internal::wrong_address(&facts.view.me, status.me.endpoint.addr, &seeds)?;
    Some((what, Vec::new(), next))
}

/// Explains why a member stays outside, although enough of the others answer.
fn kept_out(facts: &Facts<'_>, summary: String) -> Option<Words> {
    let me = &facts.view.me;
    let open = match facts.status {
        Some(status) => open_port(status.me.endpoint.addr.port()),
        None => open_port(port(&facts.seeds.seeds.first()?.name)),
    };
    Some(match facts.refusal {
        Some(JoinRefusal::NameInUse(_)) => (
            format!("{me} can't join, because another member has the same name."),
            vec!["Without --name, a member takes its host's name.".into()],
            "restart each with its own --name".into(),
        ),
        Some(JoinRefusal::Unreachable(own)) => (
            format!("{me} reaches the cluster, but the cluster can't reach it at {own}."),
            vec!["A firewall probably blocks this member's port, unless --advertise is wrong.".into()],
            format!("{open}; gms doctor tests both"),
        ),
        Some(why @ JoinRefusal::Busy) => (
            format!("{me} waits to join, because {why}."),
            Vec::new(),
            "gms wait; if the cluster is full, stop members that you don't need".into(),
        ),
        // These pass by themselves.
        None | Some(JoinRefusal::Isolated | JoinRefusal::IdInUse | JoinRefusal::NameHeldBySilent(_)) => (
            summary,
            vec!["A short wait is normal. After that, a firewall is the likely cause.".into()],
            format!("gms wait; if this lasts, {open} on all hosts; gms doctor tests both"),
        ),
        Some(why) => (
            format!("{me} is refused, because {why}."),
            Vec::new(),
            "correct that; gms doctor compares the settings".into(),
        ),
    })
}

/// Finds names of `--join` that don't lead to one process each.
fn tangled_names(facts: &Facts<'_>) -> Option<Words> {
    let answers: Vec<_> = facts.status?.seeds.iter().map(|it| (it.name.clone(), it.answer.clone())).collect();
    let count = |wanted: SeedAnswer| answers.iter().filter(|(_, answer)| *answer == wanted).count();
    let summary =
        format!("{} is in no cluster yet: the names in --join don't lead to one voter each.", facts.view.me);
    let is_tangled = count(SeedAnswer::TwoProcesses) > 0 || count(SeedAnswer::ThisProcess) > 1;
    is_tangled.then(|| (summary, Vec::new(), event::advice(&answers)))
}
