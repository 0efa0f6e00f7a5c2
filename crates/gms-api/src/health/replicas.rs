//! What is wrong in a cluster of *replicas*, which chooses its own voters.
//!
//! Replicas are disposable, and votes move all the time. So a vacant vote is a problem only if no
//! spare can take it, and a failed replica is only a note.
//!
//! The hard case is a lost majority. `gms bootstrap` cures that, but starts a second cluster if the
//! voters are merely cut off. The core words that advice, so that the log says the same.

use gms_core::member::Member;
use gms_core::replicas::{ReplicaReport, ReplicaSetup, Wait};
use gms_core::seeds::SeedName;

use super::{NAMED_MAX, cluster};
use crate::warning::{Code, Subject};
use crate::{History, MemberStatus, Seeds, State, View, Voters, Warning};

/// How to finish a conversion between fixed seeds and replicas, in either direction.
const CONVERT: &str = "finish with gms seeds set auto, or with gms seeds set and all fixed seeds";
/// What to do when a members-only cluster has lost its majority.
pub(super) const HEALS: &str = "wait, because the replicas heal their cluster; if this lasts, run gms doctor";

/// Whether a seed's name stands for a replica's vote. People never need to see such a name.
pub fn is_personal_seat(name: &str) -> bool {
    SeedName::parse(name).is_ok_and(|name| name.is_personal())
}

/// Returns the problem of a replica that is joining, or has no majority.
pub(super) fn standing(view: &View, seeds: &Seeds) -> Option<Warning> {
    view.voters.as_ref()?;
    let (me, hears_majority) = (&view.me, view.quorum.reachable >= view.quorum.needed);
    let next = match view.state {
        State::Joining => {
            return Some(Warning::new(
                Code::NotJoined,
                format!("{me} is in no cluster yet."),
                "see this member's log",
            ));
        }
        State::Member if hears_majority => return None,
        State::Member | State::Isolated if view.members_only => String::from(HEALS),
        State::Isolated if hears_majority => cluster::check_ports("the voters", me),
        State::Member | State::Isolated => {
            "repair the network, or restart the voters with their state directories".into()
        }
        _ => return None,
    };
    Some(no_majority(view, seeds, None, next))
}

/// Words the problem of a replica without a majority. `wait` is what else holds it up.
fn no_majority(view: &View, seeds: &Seeds, wait: Option<&str>, next: String) -> Warning {
    let me = &view.me;
    let effect = if view.members_only { "its list is stale" } else { "its jobs stop" };
    let silent = seeds.seeds.iter().filter(|it| !it.reachable).filter_map(|it| it.member.as_deref());
    let silent = silent.collect::<Vec<_>>().join(", ");
    let missed = if silent.is_empty() { silent } else { format!(" It misses {silent}.") };
    let wait = wait.map(|why| format!(" It is waiting: {why}.")).unwrap_or_default();
    let what = format!("{me} has no contact with a majority of the voters, so {effect}.{missed}{wait}");
    Warning::new(Code::NoMajority, what, next)
}

/// Adds what a replica waits for. The first of the `problems` says that it can't act.
pub(crate) fn explain_wait(
    me: &Member,
    view: &View,
    seeds: &Seeds,
    report: &ReplicaReport,
    problems: &mut Vec<Warning>,
) {
    let own = view.own_settings();
    let (Some(wait), Some(why)) = (&report.waits_for, report.explain_wait(&own)) else { return };
    let (me, next) = (&me.name, report.advice(&own, ReplicaSetup::voters_of(me) != Some(0)));
    let next =
        next.unwrap_or_else(|| "wait; if this lasts, read this member's log, and run gms doctor".into());
    // The replica waits for a bootstrap, which is a problem of its own. Other waits replace the first problem.
    if report.census.is_some() || *wait == Wait::Unlisted {
        problems.retain(|it| it.code != Code::NotJoined);
        let census = report.census.as_ref().map(|census| format!(" {census}")).unwrap_or_default();
        let what = format!("{me} waits for a cluster to start: {why}.{census}");
        // A member that had a majority should first try to get it back.
        let place = usize::from(problems.first().is_some_and(|it| it.code == Code::NoMajority));
        problems.insert(place, Warning::new(Code::NeedsBootstrap, what, next));
    } else if let Some(first) = problems.first_mut() {
        match (first.code, wait) {
            (Code::NotJoined, _) => {
                (first.what, first.next) = (format!("{me} is in no cluster yet: {why}."), next)
            }
            (
                Code::NoMajority,
                Wait::Unresolved
                | Wait::OtherSite(_)
                | Wait::Mismatch(_)
                | Wait::DnsLag
                | Wait::LastChance(_)
                | Wait::RollCall(_),
            ) => {
                *first = no_majority(view, seeds, Some(&why), next);
            }
            _ => {}
        }
    }
}

/// Returns the problems with the votes of a working cluster.
pub(super) fn missing_voters(view: &View, voters: &Voters, seeds: &Seeds) -> Vec<Warning> {
    let mut problems = Vec::new();
    let fixed: Vec<_> =
        seeds.seeds.iter().map(|it| it.name.as_str()).filter(|it| !is_personal_seat(it)).collect();
    if !fixed.is_empty() {
        let fixed = fixed.join(", ");
        let what = format!("Only some votes belong to fixed seeds ({fixed}), so no lost voter is replaced.");
        problems.push(Warning::new(Code::ConversionUnfinished, what, CONVERT));
    }
    let (eligible, wanted) = (voters.members.len() + voters.spares, voters.wanted);
    // Without jobs, a lost majority needs no operator, so any size is fine.
    if eligible < wanted && !view.members_only {
        let what = format!("The cluster wants {wanted} voters, and has replicas for only {eligible}.");
        let mut next = format!("start {} more of the replicas, or lower --voters on all", wanted - eligible);
        if view.members.len() > eligible {
            next += "; a member gets no vote with --voters 0, a broken --state-dir, or without the voters' \
                     durable schedules, which need --state-dir";
        }
        problems.push(Warning::new(Code::TooFewVoters, what, next));
    }
    for name in seeds.seeds.iter().filter(|it| !it.reachable).filter_map(|it| it.member.as_ref()) {
        // A voter that is being checked has its own problem.
        if view.members.iter().any(|it| it.name == *name && it.status == MemberStatus::Alive) {
            let next = cluster::check_ports(name, &view.me) + ", or stop that replica";
            problems.push(
                Warning::new(Code::SeedMissing, format!("Voter {name} is not in contact."), next)
                    .about(Subject::Seed(name.clone())),
            );
        }
    }
    problems
}

/// Returns one note for all members that have failed lately, and one for those that an outage has taken.
pub(super) fn failed_members(view: &View, history: &History, now_ms: u64) -> impl Iterator<Item = Warning> {
    let note = |lost: Vec<(&str, u64)>, how: &str| {
        let names: Vec<_> = lost.iter().rev().take(NAMED_MAX).map(|(name, _)| *name).collect();
        let next = format!("if you did not expect that, see gms why {}", gms_text::argument(names.first()?));
        let more = if lost.len() > NAMED_MAX { " and others" } else { "" };
        let what = format!("{}{more} {how} within the last hour.", names.join(", "));
        Some(Warning::new(Code::MemberMissing, what, next))
    };
    // The survivors are still on their way while a cluster is new.
    let vanished =
        if view.state == State::Member { cluster::vanished(view, history, now_ms) } else { Vec::new() };
    let failed = cluster::failed(view, history, now_ms);
    note(failed, "failed").into_iter().chain(note(vanished, "went missing in an outage"))
}
