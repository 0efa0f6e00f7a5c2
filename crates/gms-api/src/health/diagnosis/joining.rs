//! Why the member that was asked is in no cluster yet.
//!
//! The core decides that, for the log too. Status adds each voter's answer, and takes the problems that follow.

use gms_core::diagnosis::{Advice, JoinCause, JoinEvidence, OwnSettings};
use gms_core::event::Search;
use gms_core::replicas::Wait;

use super::majority::answer;
use super::{Facts, Grouping, Words, port};
use crate::health::cluster::{self, open_port};
use crate::warning::Code;
use crate::{AnswerKind, Seed, State};

/// The problems of a process outside its cluster.
const SYMPTOMS: [Code; 5] =
    [Code::NotJoined, Code::NeedsBootstrap, Code::SeedMissing, Code::SeedMisfit, Code::ModesDiffer];

pub(super) fn not_joined(facts: &Facts<'_>, grouping: &mut Grouping<'_>) {
    let Facts { view, replica, .. } = facts;
    if view.state != State::Joining {
        return;
    }
    let own = &OwnSettings { address: Some(facts.status.me.endpoint.addr), ..view.own_settings() };
    let answers = facts.status.seeds.iter().map(|it| (it.name.clone(), it.answer.clone()));
    let search = &Search::Seeds(answers.collect());
    let stage = replica.stage();
    let cause = JoinCause::of(&JoinEvidence {
        own,
        search,
        refusal: facts.refusal,
        clues: &facts.peers.clues,
        stage,
    });
    // A clash has its own words, and may come from an earlier incarnation.
    if matches!(cause, JoinCause::ReplicaWaits(_)) || replica.has_clashed {
        return waits_for_bootstrap(facts, grouping);
    }
    let Advice { what, mut next } = cause.advice(own);
    // The first host of a new cluster has nothing to recover.
    if matches!(cause, JoinCause::TooFewVoters { up: 1.., is_first_start: false, .. })
        && !facts.history.views.is_empty()
    {
        next += "; after a permanent loss, see gms recover --help";
    }
    let is_named = |seed: &Seed| matches!(&cause, JoinCause::Mismatch(at, _) if at.as_str() == seed.name);
    let missing = facts.seeds.seeds.iter().filter(|it| it.waits != Some(true) && !is_named(it));
    let details = if own.is_replica { Vec::new() } else { missing.map(|it| answer(facts, it)).collect() };
    let summary = format!("{} is in no cluster yet: {what}.", view.me);
    grouping.add(Words { summary, details, next }, |it| it.is(&SYMPTOMS));
}

/// Puts the steps that need no bootstrap before that advice.
fn waits_for_bootstrap(facts: &Facts<'_>, grouping: &mut Grouping<'_>) {
    let Facts { view, replica, .. } = facts;
    let why = replica.explain_wait(&view.own_settings());
    let (Some(why), Some(census), [problem]) =
        (why, &replica.census, &grouping.find(&[Code::NeedsBootstrap])[..])
    else {
        return;
    };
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
    grouping.add(Words::new(summary, next).detail(census.to_string()), |it| it == *problem);
}

/// A members-only replica on loopback could not join, and has started its own cluster instead.
pub(super) fn founded_on_loopback(facts: &Facts<'_>, grouping: &mut Grouping<'_>) {
    let Some(other) = facts.replica.second_cluster else { return };
    let own = facts.status.me.endpoint.addr;
    let what = match (own.ip().is_loopback(), other.ip().is_loopback()) {
        (true, false) => cluster::on_loopback(&facts.view.me, own),
        (false, true) => cluster::on_loopback("Another replica", other),
        _ => return,
    };
    let apart = "So it has started a second cluster, which can't join the other.";
    if facts.view.members_only {
        let words = Words::new(format!("{what}."), cluster::LEAVE_LOOPBACK).detail(apart);
        grouping.add(words, |it| it.code == Code::SecondCluster);
    }
}
