//! Why the member that was asked has no majority.
//!
//! Silence looks the same whether the voters are down or this host is cut off. But one broken
//! network is likelier than several lost hosts. So a member blames itself if it hears nothing from
//! any other host, not even a refused connection.
//!
//! A `Seed` stands for one vote. A *misfit* answers, but has other settings, such as another key.
//! If `view.voters` is set, the members are *replicas*, which choose their own voters.

use std::net::SocketAddr;

use gms_core::diagnosis::Mismatch;
use gms_core::event::SeedAnswer;
use gms_core::member::is_one_host;
use gms_core::replicas::{ReplicaSetup, Wait, bootstrap_advice};

use super::{Facts, Grouping, Words, hosts, port};
use crate::health::{cluster, outages, replicas};
use crate::values::some;
use crate::warning::{Code, Subject};
use crate::{AnswerKind, Member, Seed, State, Warning};

/// Up to this size, every member sends heartbeats to every other.
const ALL_HEARD_MAX: usize = 32;

/// A member of a cluster has lost contact with most voters.
pub(super) fn lost(facts: &Facts<'_>, grouping: &mut Grouping<'_>) {
    let view = facts.view;
    // Any other wait has its own advice.
    let only_misses_voters = matches!(
        facts.replica.waits_for,
        None | Some(
            Wait::LostMajority { .. } | Wait::Looking | Wait::Founding | Wait::NoCluster | Wait::Voters
        )
    );
    // The operator must see a bootstrap under way, because it could start a second cluster.
    if matches!(facts.replica.waits_for, Some(Wait::DnsLag | Wait::LastChance(_) | Wait::RollCall(_))) {
        return;
    }
    let has_view = matches!(view.state, State::Member | State::Isolated);
    if !has_view || grouping.find(&[Code::NoMajority]).is_empty() || other_settings(facts, grouping) {
        return;
    }
    let down: Vec<_> = facts.seeds.seeds.iter().filter(|seed| is_down(facts, seed)).collect();
    let up = view.quorum.seeds.saturating_sub(down.len());
    if up >= view.quorum.needed {
        return;
    }
    // The quorum leaves out a voter that answers, but has lost its majority too.
    grouping.voters_up = Some(up);
    let cut_off = cut_off(facts);
    if cut_off.is_none() && !only_misses_voters {
        return;
    }
    // A member that was removed earlier needs its own step, unless this cause names it.
    let blames_voters = cut_off.is_none();
    let is_named =
        |it: &Warning| down.iter().filter_map(|seed| facts.voter_at(seed)).any(|name| it.concerns(name));
    let words = cut_off.or_else(|| votes_lost(facts, &down, grouping));
    grouping.add(words.unwrap_or_else(|| voters_down(facts, &down)), |it| match it.code {
        Code::NoMajority | Code::NeedsBootstrap | Code::SeedMissing => true,
        // Members without a majority suspect each other, although they hear each other.
        Code::MemberSuspected => {
            let is_heard =
                !it.member().and_then(|name| facts.member(name)).is_some_and(|it| is_silent(facts, it));
            !blames_voters || is_named(it) || is_heard
        }
        Code::MemberMissing => blames_voters && is_named(it),
        _ => false,
    });
}

/// Returns the lines on services for a member without a majority, if there are any services.
pub(super) fn effect_on_services(facts: &Facts<'_>) -> Vec<String> {
    let has_services = facts.view.members.iter().any(|it| !it.services.is_empty());
    let lines = [Some(outages::FROZEN.into()), outages::own_checks(&facts.view.me, facts.failing_here)];
    lines.into_iter().flatten().filter(|_| has_services).collect()
}

/// Words the cause if this host seems to be the one that is cut off.
fn cut_off(facts: &Facts<'_>) -> Option<Words> {
    let Facts { view, seeds, replica, .. } = facts;
    // In a large cluster, a member that sends no heartbeats here shows no silence.
    let is_expected = |it: &&Member| view.members.len() <= ALL_HEARD_MAX || it.silent_for_ms > 0;
    // What comes from this host says nothing about the network.
    let is_here = |at: SocketAddr| is_one_host(at, facts.status.me.endpoint.addr);
    let others = view.members.iter().filter(|it| it.name != view.me);
    let remote = others.clone().filter(|it| !runs_here(facts, it));
    let peers: Vec<_> = remote.clone().filter(is_expected).collect();
    let answers =
        |seed: &&Seed| seed.misfit || matches!(seed.kind(), Some(AnswerKind::Refused | AnswerKind::Running));
    let is_seed_here =
        |seed: &Seed| address(facts, seed).or_else(|| seed.name.parse().ok()).is_some_and(is_here);
    let has_any_answer = !seeds.seeds.iter().filter(answers).all(is_seed_here)
        || !facts.peers.departed.iter().all(|name| facts.member(name).is_some_and(|it| runs_here(facts, it)))
        || !replica.answers.iter().all(|(at, _)| is_here(*at))
        || !replica.refused.iter().copied().all(is_here)
        || !replica.misfits.iter().all(|(at, _)| is_here(*at));
    // With one other host, either end is as likely to be lost.
    let first = peers.first()?.addr.parse().ok()?;
    let has_two_hosts = peers[1..].iter().any(|it| !it.addr.parse().is_ok_and(|at| is_one_host(at, first)));
    if !has_two_hosts || has_any_answer || !peers.iter().all(|it| is_silent(facts, it)) {
        return None;
    }
    let silence = gms_text::age(peers.iter().map(|it| it.silent_for_ms).min()?);
    let jobs = if facts.roles.roles.is_empty() { "" } else { ", and it runs no jobs" };
    let port = port(&facts.member(&view.me)?.addr);
    let whom = if peers.len() < remote.count() {
        "voter or neighbour"
    } else if peers.len() < others.count() {
        "other host"
    } else {
        "other member"
    };
    Some(Words {
        summary: format!("{} has heard no {whom} for {silence}.", view.me),
        details: vec![format!(
            "This host is probably cut off, unless all others are down. Its member list may be outdated{jobs}."
        )],
        next: format!("check its network, and port {port} for UDP and TCP; gms doctor tests both"),
    })
}

/// Words the cause if replicas have restarted without their votes, so that
/// the other missing voters can't make a majority either.
fn votes_lost(facts: &Facts<'_>, down: &[&Seed], grouping: &Grouping<'_>) -> Option<Words> {
    let (quorum, lost) = (&facts.view.quorum, down.iter().filter(|it| has_lost_vote(facts, it)).count());
    let vacant = down.iter().filter(|it| it.member.is_none()).count();
    if lost == 0
        || lost + vacant + quorum.needed <= quorum.seeds
        || grouping.find(&[Code::NeedsBootstrap]).is_empty()
    {
        return None;
    }
    let may_vote = ReplicaSetup::voters_of(&facts.status.me) != Some(0);
    Some(Words {
        summary: format!(
            "{lost} of {} voters restarted without their state, so {}.",
            quorum.seeds,
            effect(facts)
        ),
        details: down.iter().map(|seed| evidence(facts, seed)).collect(),
        next: bootstrap_advice(may_vote, facts.replica.has_silent()),
    })
}

/// Whether a new replica answers at the address of a voter that is down.
fn has_lost_vote(facts: &Facts<'_>, seed: &Seed) -> bool {
    address(facts, seed).is_some_and(|at| facts.replica.answers.contains(&(at, true)))
}

fn address(facts: &Facts<'_>, seed: &Seed) -> Option<SocketAddr> {
    facts.member(seed.member.as_ref()?)?.addr.parse().ok()
}

const fn effect(facts: &Facts<'_>) -> &'static str {
    if facts.roles.roles.is_empty() { "the member list can't change" } else { "no job can run" }
}

/// Blames the voters in `down`.
fn voters_down(facts: &Facts<'_>, down: &[&Seed]) -> Words {
    let (view, all) = (facts.view, facts.view.quorum.seeds);
    let who = match down.len() {
        _ if all == 1 => "the only voter is".into(),
        1 => format!("1 of {all} voters is"),
        count => format!("{count} of {all} voters are"),
    };
    // A partition also silences the voters.
    let may_run =
        down.iter().any(|seed| seed.member.is_some() && !refuses(facts, seed) && !has_left(facts, seed));
    let (state, verb) = if may_run { ("down or cut off", "start or reconnect") } else { ("down", "start") };
    let effect = effect(facts);
    // How many voters must return for a majority.
    let which = match (view.quorum.needed + down.len()).saturating_sub(all) {
        _ if down.len() == 1 => "it".into(),
        // The cluster resumes soonest with a voter that it has not removed.
        1 => match down
            .iter()
            .filter(|it| !has_lost_vote(facts, it))
            .filter_map(|it| it.member.as_ref())
            .collect::<Vec<_>>()[..]
        {
            [name] => name.clone(),
            _ => String::from("one of them"),
        },
        count => format!("{count} of them"),
    };
    let next = match &view.voters {
        Some(_) if view.members_only => replicas::HEALS.into(),
        Some(_) => format!(
            "{verb} {which}, with the same state directory; only if they are permanently off, see gms bootstrap --help"
        ),
        None if cluster::is_minority_left(facts.seeds)
            || down.len() < all && !facts.peers.departed.is_empty() =>
        {
            format!("{verb} {which}; after a permanent loss, see gms recover --help")
        }
        None => format!("{verb} {which}; after a permanent loss, give the same address to a new host"),
    };
    let details = down.iter().map(|seed| evidence(facts, seed)).collect();
    Words { summary: format!("{who} {state}, so {effect}."), details, next }
}

/// One line on a missing voter.
fn evidence(facts: &Facts<'_>, seed: &Seed) -> String {
    let name = facts.voter_at(seed);
    if let Some(Member { name, addr, silent_for_ms, .. }) = name.and_then(|name| facts.member(name)) {
        return if has_lost_vote(facts, seed) {
            format!("{name} ({addr}) has given way to a replica without its vote.")
        } else if has_left(facts, seed) {
            format!("{name} ({addr}) has left as planned.")
        } else if refuses(facts, seed) {
            format!("{name} ({addr}) refuses connections: its process has probably ended.")
        } else {
            format!("{name} ({addr}) has been silent for {}.", gms_text::age(*silent_for_ms))
        };
    }
    name.and_then(|name| hosts::removal(facts, name)).unwrap_or_else(|| answer(facts, seed))
}

/// What a seed answers, with the name of its last voter.
pub(super) fn answer(facts: &Facts<'_>, seed: &Seed) -> String {
    if replicas::is_personal_seat(&seed.name) {
        return "One voter was removed earlier, and not replaced.".into();
    }
    if has_left(facts, seed) {
        return format!("The voter at {} has left.", seed.name);
    }
    let who =
        facts.voter_at(seed).map_or_else(|| seed.name.clone(), |name| format!("{name} ({})", seed.name));
    format!("{who} {}.", cluster::answer(facts.view, seed))
}

fn is_down(facts: &Facts<'_>, seed: &Seed) -> bool {
    // The lease ends before the quorum counts a silent voter as out of contact.
    let has_gone_silent =
        seed.member.as_ref().and_then(|name| facts.member(name)).is_some_and(|it| is_silent(facts, it));
    (!seed.reachable || has_gone_silent) && seed.kind() != Some(AnswerKind::Running) || has_left(facts, seed)
}

/// Whether a voter went in a shutdown that ended the majority. Its last answer may still say that it runs.
fn has_left(facts: &Facts<'_>, seed: &Seed) -> bool {
    let departed = &facts.peers.departed;
    if let Some(name) = &seed.member {
        return departed.contains(name) && !seed.misfit;
    }
    let mut rows = facts.status.seeds.iter();
    !departed.is_empty()
        && rows.any(|it| matches!(it.answer, SeedAnswer::Coordinator(_)) && it.name.to_string() == seed.name)
}

fn refuses(facts: &Facts<'_>, seed: &Seed) -> bool {
    let addr = address(facts, seed);
    seed.kind() == Some(AnswerKind::Refused) || addr.is_some_and(|addr| facts.replica.refused.contains(&addr))
}

fn runs_here(facts: &Facts<'_>, member: &Member) -> bool {
    member.addr.parse().is_ok_and(|at| is_one_host(at, facts.status.me.endpoint.addr))
}

fn is_silent(facts: &Facts<'_>, member: &Member) -> bool {
    let view = facts.view;
    let is_quiet = |it: &Member| it.quiet == Some(true);
    // The early warning is the better evidence, because it includes a test of the link. But a host that is cut off
    // warns only of its own members.
    if is_quiet(member) || view.members.iter().any(|it| is_quiet(it) && !runs_here(facts, it)) {
        return is_quiet(member);
    }
    // Polled members are silent for 0.6 member timeouts even when all is well.
    u128::from(member.silent_for_ms) > view.timing.member_timeout_ms.to_duration().as_millis() * 65 / 100
}

/// Voters answer, but with other settings. Returns whether that is so.
fn other_settings(facts: &Facts<'_>, grouping: &mut Grouping<'_>) -> bool {
    let Facts { view, seeds, replica, .. } = facts;
    let own = view.own_settings();
    let of_seeds = seeds.seeds.iter().filter_map(|it| Some((it.name.clone(), it.mismatch(view)?)));
    let of_replicas =
        replica.misfits.iter().filter_map(|(at, it)| Some((at.to_string(), Mismatch::of(&own, it)?)));
    let misfits: Vec<_> = if view.voters.is_some() { of_replicas.collect() } else { of_seeds.collect() };
    // This member had a majority. If the voters that still fit could form one, it is not the odd one.
    let fitting = view.quorum.seeds.saturating_sub(misfits.len());
    let Some((at, first)) = misfits.first().filter(|_| fitting < view.quorum.needed) else { return false };
    let alike: Vec<_> = misfits.iter().filter(|(_, it)| it == first).map(|(name, _)| name.clone()).collect();
    let advice = first.advice_on(at, &own);
    let more = (alike.len() > 1).then(|| format!("The same holds for {}.", some(alike[1..].iter().cloned())));
    let summary = format!("{} is shut out: {}.", view.me, advice.what);
    let words = Words { summary, details: Vec::from_iter(more), next: advice.next };
    grouping.add(words, |it| match (it.code, &it.subject) {
        (Code::SeedMisfit, Subject::Seed(seed)) => alike.contains(seed),
        (Code::SeedMisfit | Code::NoMajority | Code::MemberSuspected, _) => true,
        _ => false,
    });
    true
}
