//! What is wrong with the members and the voters.
//!
//! Each check adds problems for `gms status`: a stable code, what is wrong, and the next step.
//! A *seed* is a voter at a fixed address. If `view.voters` is set, the members are *replicas* instead,
//! which choose their own voters.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::time::Duration;

pub(crate) use gms_core::diagnosis::{LEAVE_LOOPBACK, on_loopback, open_port};
use gms_core::diagnosis::{Mismatch, OwnSettings, PeerReport};
use gms_core::engine::FLAPS_WITHIN;
use gms_text::argument;
use jiff::Timestamp;

use super::NAMED_MAX;
use crate::members::WITHHOLDS;
use crate::values::some;
use crate::warning::{Code, Subject};
use crate::{AnswerKind, History, Member, MemberStatus, PastView, Seed, Seeds, State, View, Warning};

/// Loss at which a link is a problem: the same as for the event `link_degraded`.
const BAD_LOSS: f64 = 0.2;
/// The share of lost packets at which a link can't reliably renew a *lease*, a member's right to run jobs.
pub(crate) const BROKEN_LINK_LOSS: f64 = 0.4;
/// How long a failed member that has not come back is a problem, in seconds. Later, it counts as given up.
pub const MISSED_FOR: u64 = 3600;
/// A startup grace period up to this length needs no explanation.
const USUAL_GRACE_PERIOD_MAX: Duration = Duration::from_secs(10);

impl View {
    /// Returns the settings with which the member compares other processes' answers.
    pub(crate) fn own_settings(&self) -> OwnSettings {
        OwnSettings {
            address: None,
            cluster: Some((self.cluster.clone(), self.members_only)),
            transport: self.transport.clone(),
            is_replica: self.voters.is_some(),
            is_alone: self.members.len() <= 1,
        }
    }
}

/// Adds any problem with this member's own state. Returns whether it is *stuck*: without a working majority.
pub(super) fn standing(view: &View, problems: &mut Vec<Warning>) -> bool {
    let me = &view.me;
    let mut problem = |code, what: String, next: &str| problems.push(Warning::new(code, what, next));
    match &view.state {
        // The voters' packets arrive, so the fault is probably in the other direction.
        State::Isolated if view.quorum.reachable >= view.quorum.needed => problem(
            Code::NoMajority,
            format!(
                "{me} hears a majority of the voters, but they don't renew its lease, so it must not act for the cluster."
            ),
            &check_ports("the voters", me),
        ),
        State::Isolated => problem(
            Code::NoMajority,
            format!("{me} has no contact with a majority of the voters, so it must not act for the cluster."),
            "start the missing voters, or repair the network between them and this member",
        ),
        State::Joining => problem(
            Code::NotJoined,
            format!("{me} is in no cluster yet: it waits for the voters."),
            "start the missing voters; if they run, this member's log says what keeps it out",
        ),
        State::Excluded => {
            let when = view.rejoin_in_ms.map_or_else(
                || "by itself, unless it runs with --no-rejoin".into(),
                |left| format!("in {} s", left.div_ceil(1000)),
            );
            problem(
                Code::Excluded,
                format!("{me} was removed from the cluster. It joins again {when}."),
                &format!("gms why {}; then wait, or restart it", argument(me)),
            );
        }
        State::Resting => {
            let (what, next) = resting(view);
            problem(Code::ClusterStarting, what, &next);
            return false;
        }
        State::Leaving => {
            problem(Code::Leaving, format!("{me} is leaving."), "run gms status on another host");
            return false;
        }
        State::Member if view.quorum.reachable < view.quorum.needed => problem(
            Code::NoMajority,
            format!("{me} has just lost the majority of the voters, and may act only for a moment more."),
            "start the missing voters, or repair the network between them and this member",
        ),
        State::Member => return false,
        other => problem(
            Code::NoMajority,
            format!("{me} is in the state {:?}, which this gms does not know.", other.as_str()),
            "use the same release of gms as the member",
        ),
    }
    true
}

/// Says why a member in contact with a majority may not act yet, and what to do.
fn resting(view: &View) -> (String, String) {
    let me = &view.me;
    // A new cluster's list is stale until former members follow.
    if view.stale == Some(true) {
        return (format!("{me} {WITHHOLDS}. Its followers keep their last list."), "gms wait".into());
    }
    match view.rest_left_ms.div_ceil(1000) {
        0 => (
            format!("{me} has joined, and waits for the voters to confirm that they hear it."),
            format!("gms wait; if this lasts, {}", check_ports("the voters", me)),
        ),
        left => {
            let why = why_so_long(view);
            (format!("The cluster is new{why}. Its members will be ready in {left} s."), "gms wait".into())
        }
    }
}

/// Returns the reason for a startup grace period, if that is longer than operators expect.
fn why_so_long(view: &View) -> &'static str {
    let left = Duration::from_millis(view.rest_left_ms);
    if left > view.timing.member_timeout_ms.to_duration() * 3 / 2 {
        ", and waits for the leases of an earlier one, which had a longer member timeout"
    } else if left > USUAL_GRACE_PERIOD_MAX {
        ", and waits longer than its member timeout, because an earlier one may still have leases"
    } else {
        ""
    }
}

/// Adds a problem for each fixed voter (seed) that is out of contact, unless it only waits for a cluster.
/// A *misfit* answers, but its settings or network don't fit. `is_stuck` is the result of `standing`.
pub(super) fn missing_seeds(
    view: &View,
    seeds: &Seeds,
    history: &History,
    is_stuck: bool,
    problems: &mut Vec<Warning>,
) {
    let may_lose = view.quorum.may_lose;
    for seed in seeds.seeds.iter().filter(|seed| !seed.reachable && seed.waits != Some(true)) {
        // A seed that answers can't help while most are down, so repairing its link cures nothing.
        if view.state == State::Isolated
            && !seed.misfit
            && seed.kind() == Some(AnswerKind::Running)
            && is_minority_left(seeds)
        {
            continue;
        }
        let name = &seed.name;
        let voter = seed.member.as_deref().map_or_default(|member| format!(" ({member})"));
        let answer = answer(view, seed);
        let margin = match may_lose {
            _ if is_stuck => "",
            0 => " No further voter may fail.",
            1 => " One more voter may fail.",
            _ => " More voters may fail.",
        };
        let next = if let Some(mismatch) = seed.mismatch(view) {
            fit(view, name, &mismatch, seeds, is_stuck)
        } else if seed.kind() == Some(AnswerKind::Running) && seed.member.is_none() && !is_stuck {
            let_join(name.rsplit(':').next().unwrap_or_default())
        } else if seed.answer.is_some() && seed.kind() == Some(AnswerKind::Running) {
            check_ports(name, &view.me)
        } else if seed.kind() == Some(AnswerKind::Silent) && seed.member.is_none() {
            // A wrong key also causes silence, but only a seed outside the view can have one.
            let secret = if view.certificate_expires.is_some() { "certificate" } else { "--key" };
            let own = if is_stuck { " or this member's" } else { "" };
            format!("start the member at {name}, repair its network, or correct its {secret}{own}")
        } else {
            format!("start the member at {name}, or repair its network")
        };
        let what = format!("Voter {name}{voter} {answer}.{margin}");
        let problem = if seed.misfit {
            Warning::new(Code::SeedMisfit, what, next)
        } else if view.state == State::Joining && history.views.is_empty() {
            // This may be the first host of a new cluster, which has nothing to recover.
            Warning::new(Code::SeedMissing, what, next)
        } else {
            let way = if is_stuck { way_out(seeds) } else { "use gms seeds set" };
            Warning::new(Code::SeedMissing, what, format!("{next}; if it is permanently lost, {way}"))
        };
        problems.push(problem.about(Subject::Seed(name.clone())));
    }
}

/// What a seed that is out of contact answers, as the words after its name.
pub(super) fn answer(view: &View, seed: &Seed) -> String {
    let usual = || seed.answer.clone().unwrap_or_else(|| "is not in contact".into());
    seed.mismatch(view).map_or_else(usual, |it| it.to_string())
}

/// The step for the seed `name`, which has other settings.
fn fit(view: &View, name: &str, mismatch: &Mismatch, seeds: &Seeds, is_stuck: bool) -> String {
    // Only a working cluster may offer its list.
    if is_stuck || !matches!(mismatch, Mismatch::List(_)) {
        return mismatch.step(&view.own_settings());
    }
    let list: Vec<_> = seeds.seeds.iter().map(|seed| seed.name.as_str()).collect();
    format!(
        "unless its cluster is the one to keep, restart the member at {name} with `--join {}`, and without any file `seeds` \
         in its --state-dir",
        list.join(",")
    )
}

/// Whether this member is in contact with a majority of the voters. Its lease may outlast that contact.
pub(super) fn has_majority(view: &View) -> bool {
    view.quorum.reachable >= view.quorum.needed && view.state != State::Isolated
}

/// Whether some seeds run, but no majority.
pub(super) fn is_minority_left(seeds: &Seeds) -> bool {
    let is_down = |kind| matches!(kind, AnswerKind::Silent | AnswerKind::Refused | AnswerKind::Unresolved);
    let running = seeds.seeds.iter().filter(|seed| !seed.kind().is_some_and(is_down));
    (1..=seeds.seeds.len() / 2).contains(&running.count())
}

/// What to do about a lost seed while this member has no majority.
fn way_out(seeds: &Seeds) -> &'static str {
    // Recovery needs a seed to continue with, and refuses while a majority runs.
    if is_minority_left(seeds) {
        "use gms recover on a voter that is left"
    } else {
        "give its name or address to another host, and start the member there"
    }
}

/// The step for a process that answers a working cluster, but does not join it.
pub(crate) fn let_join(port: impl Display) -> String {
    format!("{} on both sides, unless gms status there names another cause", open_port(port))
}

pub(crate) fn check_ports(others: &str, me: &str) -> String {
    format!("check that UDP and TCP pass both ways between {others} and {me}")
}

/// How far back status reads the history. That covers the three failures of a flapping member.
pub(crate) fn looks_back(member_timeout: Duration) -> Duration {
    Duration::from_secs(MISSED_FOR).max(member_timeout * FLAPS_WITHIN * 4)
}

/// Members that were removed as failed a short time ago, and are not back.
pub(crate) fn missing_members(view: &View, history: &History, now_ms: u64, problems: &mut Vec<Warning>) {
    // A replica's name never returns, so its failure is only a note.
    if view.voters.is_none() {
        for (name, ago) in failed(view, history, now_ms) {
            problems.push(missing_member(name, &format!("{} ago", gms_text::age(ago * 1000))));
        }
    }
}

/// Returns the members that have failed lately and are not back, oldest first, each with the seconds since.
pub(super) fn failed<'a>(view: &View, history: &'a History, now_ms: u64) -> Vec<(&'a str, u64)> {
    not_back(view, history, now_ms, |past| &past.changes.crashed)
}

/// Returns a line for each of the last members that have failed lately and are not back.
pub fn recent_removals(view: &View, history: &History, now_ms: u64) -> Vec<String> {
    let failed = failed(view, history, now_ms);
    let line = |&(name, ago): &(&str, u64)| {
        format!("{name} was removed {} ago (gms why {})", gms_text::age(ago * 1000), argument(name))
    };
    failed[failed.len().saturating_sub(NAMED_MAX)..].iter().map(line).collect()
}

/// The same as [`failed`] for those that were gone when this member joined again. No majority may have seen them fail.
pub(super) fn vanished<'a>(view: &View, history: &'a History, now_ms: u64) -> Vec<(&'a str, u64)> {
    not_back(view, history, now_ms, |past| {
        if past.changes.joined.contains(&past.me) { past.changes.gone.as_slice() } else { &[] }
    })
}

fn not_back<'a>(
    view: &View,
    history: &'a History,
    now_ms: u64,
    lost_in: fn(&PastView) -> &[String],
) -> Vec<(&'a str, u64)> {
    // Only the latest news of each name counts, so the walk begins in the present.
    let mut settled: BTreeSet<&str> = view.members.iter().map(|member| member.name.as_str()).collect();
    let mut missing = Vec::new();
    for past in history.views.iter().rev() {
        let Ok(at) = past.at.parse::<Timestamp>() else { continue };
        let (changes, ago) = (&past.changes, now_ms.saturating_add_signed(-at.as_millisecond()) / 1000);
        // With `gms remove`, an operator has given the member up.
        let removals = past.commands.iter().filter(|it| it.command == "remove");
        settled.extend(removals.filter_map(|it| it.member.as_deref()));
        let lost =
            lost_in(past).iter().rev().filter(|name| ago < MISSED_FOR && !settled.contains(name.as_str()));
        missing.extend(lost.map(|name| (name.as_str(), ago)));
        settled.extend(changes.joined.iter().chain(changes.departed()).map(String::as_str));
    }
    missing.reverse();
    missing
}

/// Returns the command that gives a failed member up.
pub(crate) fn remove_command(name: &str) -> String {
    let word = argument(name);
    // No flag may follow the `--` before such a name.
    if name.starts_with('-') {
        format!("gms remove --reason retired {word}")
    } else {
        format!("gms remove {word} --reason retired")
    }
}

pub(crate) fn missing_member(name: &str, when: &str) -> Warning {
    let next =
        format!("gms why {}; then start it, or give it up with {}", argument(name), remove_command(name));
    Warning::new(Code::MemberMissing, format!("{name} failed {when} and has not come back."), next)
        .about(Subject::member(name))
}

/// Names the members that followers still get, although the view lacks them.
pub(crate) fn held_members(view: &View, peers: &PeerReport) -> Option<Warning> {
    if peers.held.is_empty() {
        return None;
    }
    let names = some(peers.held.iter().cloned());
    let what = format!("The cluster has lost {names}, which the followers of {} still list.", view.me);
    let next = if peers.may_be_cut_off {
        check_ports("those hosts", &view.me)
    } else {
        "wait, because each soon rejoins or leaves the list".into()
    };
    Some(Warning::new(Code::MemberHeld, what, next))
}

pub(crate) fn packet_loss(view: &View, member: &Member) -> Option<Warning> {
    let (name, from, to) = (&member.name, member.loss_in * 100.0, member.loss_out * 100.0);
    // Only a receiver can tell lost packets from late ones. The other end reports its own loss.
    // Total silence has other problems.
    (BAD_LOSS..1.0).contains(&member.loss_in).then(|| {
        let what = format!("Packets get lost: {from:.0} % from {name}, {to:.0} % to {name}.");
        lossy_link(&view.me, name, what)
    })
}

/// The problem of a lossy link whose last sample is too good for [`packet_loss`].
pub(crate) fn lasting_loss(view: &View, member: &Member) -> Option<Warning> {
    let what = format!("Packets from {} have been getting lost.", member.name);
    (member.loss_in < BAD_LOSS).then(|| lossy_link(&view.me, &member.name, what))
}

fn lossy_link(me: &str, peer: &str, what: String) -> Warning {
    Warning::new(Code::PacketLoss, what, format!("repair the network between {me} and {peer}"))
        .about(Subject::link(me, peer, None))
}

/// The problem of a member whose release is too old to share a cluster with this one.
pub(crate) fn unsupported_member(name: &str) -> Warning {
    let what = format!("{name} runs a release before 0.2.0, which this release does not support.");
    let next = "upgrade it to 0.2.0 first, or stop it and start this release on its files";
    Warning::new(Code::MemberUnsupported, what, next).about(Subject::member(name))
}

/// Adds the members that are silent, suspected, lose packets or have an outdated `--join`.
pub(super) fn members(view: &View, seeds: &Seeds, problems: &mut Vec<Warning>) {
    let is_misfit =
        |name: &str| seeds.seeds.iter().any(|seed| seed.misfit && seed.member.as_deref() == Some(name));
    let timeout = view.timing.member_timeout_ms.to_duration().as_millis();
    for member in &view.members {
        let name = &member.name;
        let silent = member.silent_for_ms;
        // A majority removes members that fail a check. One that outlasts two timeouts must have answered.
        let is_long_silent = u128::from(silent / 2) > timeout;
        if has_majority(view) && member.status == MemberStatus::Alive && is_long_silent {
            problems.push(
                Warning::new(
                    Code::MemberSilent,
                    format!(
                        "{name} answers when it is asked, but has been out of contact for {} s.",
                        silent / 1000
                    ),
                    format!("{}; if no packets get lost, see the log of {name}", check_ports(name, &view.me)),
                )
                .about(Subject::member(name)),
            );
        }
        if member.status != MemberStatus::Alive {
            let next = if has_majority(view) {
                format!("wait for the result, which gms why {} explains", argument(name))
            } else {
                format!("first restore contact with a majority of the voters, which alone can remove {name}")
            };
            problems.push(
                Warning::new(
                    Code::MemberSuspected,
                    format!(
                        "{name} may have failed: it is being checked, after {} of silence.",
                        gms_text::millis(silent)
                    ),
                    next,
                )
                .about(Subject::member(name)),
            );
        }
        // Packets with another key count as lost, although the network is fine.
        if !is_misfit(name) {
            problems.extend(packet_loss(view, member));
        }
    }
    for name in &seeds.outdated {
        let what = format!("{name} was started with another --join list than the cluster has.");
        let next = "gms seeds shows the right list: restart the member with it";
        problems.push(Warning::new(Code::OutdatedSeeds, what, next).about(Subject::member(name)));
    }
}
