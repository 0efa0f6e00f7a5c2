//! The causes that lie with one host: it has failed, or its links or its disk have.
//!
//! The jobs that suffer from a lost host have their own causes, because they have another way out.
//! A *seed* is a voter's fixed address. *Replicas* have none, and give a lost vote to a *spare* member.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::{Facts, Grouping, Words, port};
use crate::health::{NAMED_MAX, cluster};
use crate::values::some;
use crate::warning::{Code, Link, Protocol, Subject};
use crate::{AnswerKind, Seed, Verdict, View, Warning};

const IF_IT_RUNS: &str = "If it runs, gms status there says what keeps it out.";
const NEEDS_BOTH: &str = "They stay in contact over the other protocol, but a restarted member needs both.";

/// Half of a members-only cluster fell silent, and this side has gone on without it.
pub(super) fn held(facts: &Facts<'_>, grouping: &mut Grouping<'_>) {
    let Facts { view, peers, .. } = facts;
    let Some(me) = facts.member(&view.me) else { return };
    if !peers.may_be_cut_off || peers.held.is_empty() {
        return;
    }
    let summary = format!("{} has lost contact with {}.", me.name, some(peers.held.iter().cloned()));
    let guess = match (view.members.len(), peers.held.len()) {
        (1, 2..) => "This host is probably cut off, unless all others are down.",
        _ => "The network is split, or the other side is down.",
    };
    let details = vec![format!("{guess} Followers here keep the lost members for now.")];
    let next =
        format!("check the network, and port {} for UDP and TCP; gms doctor tests both", port(&me.addr));
    // Without a subject, that code stands for the silent addresses of `--join`.
    grouping.add(Words { summary, details, next }, |it| {
        it.is(&[Code::MemberHeld, Code::SeedMissing]) && it.subject == Subject::Unnamed
    });
    grouping.notes.retain(|it| !it.is(&[Code::JoinSilent, Code::MemberMissing]));
}

/// Members were removed as failed. A voter among them also leaves its seed unanswered.
pub(super) fn removed(facts: &Facts<'_>, grouping: &mut Grouping<'_>) {
    // Each entry: the name, the seed if the member voted, and its problem.
    let mut dead = Vec::new();
    for problem in grouping.find(&[Code::MemberMissing]) {
        let Some(name) = problem.member() else { continue };
        let seed = facts.seed_of(name);
        let at_seed = grouping
            .find(&[Code::SeedMissing, Code::SeedMisfit])
            .into_iter()
            .find(|it| concerns_seed(it, seed));
        match at_seed {
            // It has been started again, so the cause is whatever keeps it out.
            Some(obstacle) if seed.is_some_and(is_running) => {
                let (summary, detail) = if seed.is_some_and(|it| it.kind() == Some(AnswerKind::OtherKey)) {
                    (format!("{name} can't rejoin, because the cluster keys differ."), &obstacle.what)
                } else {
                    (obstacle.what.clone(), &problem.what)
                };
                let words = Words::new(summary, &obstacle.next).detail(detail);
                grouping.add(words, |it| it == problem || it == obstacle);
            }
            _ => dead.push((name, seed, problem)),
        }
    }
    let line = |name, problem: &Warning| removal(facts, name).unwrap_or_else(|| problem.what.clone());
    let (voters, has_majority) = (facts.view.quorum.seeds, cluster::has_majority(facts.view));
    // For one voter, one other member, or several members.
    let words = match dead[..] {
        [] => return,
        // Without a majority there is no margin, and no voter can be replaced.
        [(name, Some(_), problem)] if !has_majority => Words::new(line(name, problem), "start it again"),
        [(name, Some(_), problem)] => Words {
            summary: line(name, problem),
            details: vec![format!("{name} is one of {voters} voters, so {}.", margin(facts))],
            next: format!(
                "start or reconnect it (gms why {} has the evidence); after a permanent loss, see gms seeds set --help",
                gms_text::argument(name)
            ),
        },
        [(name, None, problem)] => Words::new(line(name, problem), &problem.next),
        [(first, ..), ..] => {
            let names = some(dead.iter().map(|&(name, ..)| name.clone()));
            let mut details: Vec<_> =
                dead.iter().take(NAMED_MAX).map(|&(name, _, problem)| line(name, problem)).collect();
            let voting =
                some(dead.iter().filter(|(_, seed, _)| seed.is_some()).map(|&(name, ..)| name.clone()));
            if has_majority && !voting.is_empty() {
                details.push(format!("Without {voting}, {}.", margin(facts)));
            }
            let summary = format!("{} members failed and have not come back: {names}.", dead.len());
            let others: Vec<_> =
                dead.iter().filter(|(_, seed, _)| seed.is_none()).map(|&(name, ..)| name).collect();
            let replaceable = if has_majority { voting.as_str() } else { "" };
            Words { summary, details, next: steps_for_several(first, &others, replaceable) }
        }
    };
    grouping.add(words, |it| match it.code {
        Code::MemberMissing => it.member().is_some(),
        Code::SeedMissing => dead.iter().any(|(_, seed, _)| concerns_seed(it, *seed)),
        _ => false,
    });
}

/// Returns the steps for several failed members: `others` had no vote, and the text `voters` names
/// those that had one and can be replaced.
///
/// The two need different steps, because `gms remove` would leave a voter's seed missing.
fn steps_for_several(first: &str, others: &[&String], voters: &str) -> String {
    let mut steps =
        vec![format!("start or reconnect them (gms why {} has the evidence)", gms_text::argument(first))];
    match others {
        [] => {}
        [name] => steps.push(format!("or give {name} up with {}", cluster::remove_command(name))),
        [name, ..] => {
            let names = some(others.iter().map(|&name| name.clone()));
            steps.push(format!("or give {names} up one by one, as with {}", cluster::remove_command(name)));
        }
    }
    if !voters.is_empty() {
        steps.push(format!("after a permanent loss of {voters}, see gms seeds set --help"));
    }
    steps.join("; ")
}

/// A voter has left, or this member has not seen it fail, as when the cluster has started again since.
pub(super) fn vacant(facts: &Facts<'_>, grouping: &mut Grouping<'_>) {
    for problem in grouping.find(&[Code::SeedMissing]) {
        let is_vacant = |it: &&Seed| it.member.is_none() && problem.concerns_seed(&it.name);
        let Some(seed) = facts.seeds.seeds.iter().find(is_vacant) else { continue };
        if let Some(words) = left(facts, seed) {
            grouping.add(words, |it| it == problem);
            continue;
        }
        let Words { mut summary, mut details, next } = Words::of(problem);
        if let Some(name) = facts.voter_at(seed) {
            details.push(std::mem::replace(&mut summary, format!("{name} has not come back.")));
        }
        if !is_running(seed) {
            details.push(IF_IT_RUNS.into());
        }
        grouping.add(Words { summary, details, next }, |it| it == problem);
    }
}

/// Explains a vacant seed whose voter has left as planned, unless a process answers there again.
fn left(facts: &Facts<'_>, seed: &Seed) -> Option<Words> {
    let (name, at_ms) = facts.left_voters.get(&seed.name).filter(|_| !is_running(seed))?;
    let summary = format!(
        "{name} ({}) left the cluster {} ago.",
        seed.name,
        gms_text::age(facts.now_ms.saturating_sub(*at_ms))
    );
    let mut details = Vec::new();
    if cluster::has_majority(facts.view) {
        details.push(format!("{name} is one of {} voters, so {}.", facts.view.quorum.seeds, margin(facts)));
    }
    details.push(IF_IT_RUNS.into());
    Some(Words { summary, details, next: "start it again; to retire it, see gms seeds set --help".into() })
}

/// Replicas are too few because some can't join. Starting more of them would not help.
pub(super) fn kept_out(grouping: &mut Grouping<'_>) {
    if let [problem] = grouping.find(&[Code::TooFewVoters])[..]
        && let Some(place) = grouping.notes.iter().position(|it| it.code == Code::JoinerKeptOut)
    {
        let note = grouping.notes.remove(place);
        grouping.add(Words::of(&note).detail(&problem.what), |it| it == problem);
    }
}

/// A replica has failed, and no spare can take its vote.
pub(super) fn unreplaced(facts: &Facts<'_>, grouping: &mut Grouping<'_>) {
    let (Some(voters), [problem]) = (&facts.view.voters, &grouping.find(&[Code::TooFewVoters])[..]) else {
        return;
    };
    let failed = cluster::failed(facts.view, facts.history, facts.now_ms);
    // Among several, the history does not show which one had the vote.
    let [(name, _)] = &failed[..] else { return };
    if voters.vacant == 0 {
        return;
    }
    let Some(summary) = removal(facts, name) else { return };
    let (left, wanted) = (voters.members.len(), voters.wanted);
    let details = vec![format!("Only {left} of {wanted} voters are left, so {}.", margin(facts))];
    grouping.add(Words { summary, details, next: problem.next.clone() }, |it| it == *problem);
    grouping.notes.retain(|it| !it.is(&[Code::MemberMissing]));
}

/// This non-voter has dead links to others. It keeps suspecting them, and they don't answer its surveys.
pub(super) fn separated(facts: &Facts<'_>, grouping: &mut Grouping<'_>) {
    let Some(me) = facts.member(&facts.view.me).filter(|it| it.seed.is_none()) else { return };
    let links = grouping.find(&[Code::LinkBroken]).into_iter().filter(|it| it.concerns(&me.name));
    let is_peer =
        |name: &&String| **name != me.name && facts.member(name).is_some_and(|it| it.seed.is_none());
    let peers: Vec<String> =
        links.filter_map(Warning::link).flat_map(|it| &it.ends).filter(is_peer).cloned().collect();
    let words = Words {
        summary: format!("The link is down between {} and {}.", me.name, some(peers.iter().cloned())),
        details: vec!["The voters hear both ends, but followers at one end avoid the other.".into()],
        next: format!(
            "unless you separate them on purpose, open port {} for UDP and TCP between them",
            port(&me.addr)
        ),
    };
    grouping.add(words, |it| {
        let is_symptom = it.is(&[Code::MemberSilent, Code::MemberSuspected, Code::MemberUnreachable])
            || it.is(&[Code::LinkBroken]) && it.concerns(&me.name);
        is_symptom && peers.iter().any(|name| it.concerns(name))
    });
}

/// A member is being checked. Meanwhile its peers miss its heartbeats, and perhaps its vote.
pub(super) fn suspected(facts: &Facts<'_>, grouping: &mut Grouping<'_>) {
    let suspects = grouping.find(&[Code::MemberSuspected]);
    let names: Vec<_> = suspects.iter().filter_map(|it| it.member()).collect();
    let Some(Words { mut summary, mut details, next }) = suspects.first().map(|it| Words::of(it)) else {
        return;
    };
    if names.len() > 1 {
        let named = some(names.iter().copied().cloned());
        summary = format!("{} members may have failed, and are being checked: {named}.", names.len());
    }
    let seeds: Vec<_> =
        names.iter().filter_map(|name| facts.seed_of(name)).filter(|it| !is_running(it)).collect();
    if !seeds.is_empty() && cluster::has_majority(facts.view) && facts.view.stale != Some(true) {
        details.push(format!(
            "Without {}, {}.",
            some(seeds.iter().filter_map(|it| it.member.clone())),
            margin(facts)
        ));
    }
    grouping.add(Words { summary, details, next }, |it| match it.code {
        Code::MemberSuspected | Code::LinkBroken => names.iter().any(|name| it.concerns(name)),
        Code::SeedMissing => seeds.iter().any(|seed| it.concerns_seed(&seed.name)),
        _ => false,
    });
}

/// A host loses many packets, or hears nothing. It then also misses surveys, and its TCP connections stall.
pub(super) fn gray(facts: &Facts<'_>, grouping: &mut Grouping<'_>) {
    let View { me, members, .. } = facts.view;
    if let Some(host) = common_host(&links(grouping, &[Code::PacketLoss])) {
        let mut measured = members.iter().filter(|it| host == me || it.name == *host);
        let loses_many = measured.any(|it| (cluster::BROKEN_LINK_LOSS..1.0).contains(&it.loss_in));
        let is_often_unheard =
            grouping.find(&[Code::LinkBroken, Code::MemberUnreachable]).iter().any(|it| it.concerns(host));
        // Mild loss breaks no connection.
        if loses_many || is_often_unheard {
            add_gray(host, me, grouping);
        }
    }
    for member in members.iter().filter(|it| it.bad_link == Some(true)) {
        add_gray(&member.name, me, grouping);
    }
}

fn add_gray(host: &String, me: &String, grouping: &mut Grouping<'_>) {
    const SYMPTOMS: [Code; 5] =
        [Code::PacketLoss, Code::LinkBroken, Code::OneChannel, Code::MemberSilent, Code::MemberUnreachable];
    // A firewall for UDP causes loss, and not the reverse.
    let lacks_udp = |it: &&Link| it.protocol == Some(Protocol::Udp) && it.ends.contains(host);
    if links(grouping, &[Code::OneChannel]).iter().any(lacks_udp) {
        return;
    }
    let peers = peers_of(host, &links(grouping, &[Code::PacketLoss, Code::LinkBroken]));
    let is_loss_seen = !peers.is_empty();
    let mut words = loses_packets(host, &some(peers.into_iter()));
    // The packets of a deaf or stalling host all arrive, so only our link tests show its fault.
    if !is_loss_seen {
        words.summary = format!("{host} misses too many tests from {me}: packet loss or overload.");
    }
    grouping.add(words, |it| {
        let is_lost_reply = host == me && it.is(&[Code::MemberUnreachable]);
        is_lost_reply || (it.is(&SYMPTOMS) && it.concerns(host))
    });
}

fn loses_packets(host: &str, peers: &str) -> Words {
    Words::new(
        format!("{host} loses packets to or from {peers}."),
        format!("check the network and the load of {host}; gms doctor there tests its links"),
    )
}

/// Returns the links of the open problems with these codes.
fn links<'a>(grouping: &Grouping<'a>, codes: &[Code]) -> Vec<&'a Link> {
    grouping.find(codes).into_iter().filter_map(Warning::link).collect()
}

/// Whether a problem has this code, and concerns a link on which this protocol fails.
fn fails(problem: &Warning, code: Code, protocol: Option<Protocol>) -> bool {
    problem.code == code && problem.link().is_some_and(|it| it.protocol == protocol)
}

/// Returns the other ends of those `links` that end at `host`.
fn peers_of(host: &String, links: &[&Link]) -> BTreeSet<String> {
    let own = links.iter().map(|it| &it.ends).filter(|ends| ends.contains(host));
    own.flatten().filter(|end| *end != host).cloned().collect()
}

/// Returns the host with the most bad links, if it has at least two.
fn common_host<'a>(links: &[&'a Link]) -> Option<&'a String> {
    let hosts: BTreeSet<_> = links.iter().flat_map(|it| &it.ends).collect();
    let count = |host: &String| peers_of(host, links).len();
    let worst = hosts.iter().copied().max_by_key(|host| count(host))?;
    let most = count(worst);
    // If another host has as many, neither is the likelier cause.
    let has_rival = hosts.iter().any(|other| *other != worst && count(other) == most);
    (most > 1 && !has_rival).then_some(worst)
}

/// Several links fail in the same way. The host that they share is the likely cause.
pub(super) fn bad_links(facts: &Facts<'_>, grouping: &mut Grouping<'_>) {
    for (code, protocol) in [
        (Code::OneChannel, Some(Protocol::Tcp)),
        (Code::OneChannel, Some(Protocol::Udp)),
        (Code::LinkBroken, None),
        (Code::PacketLoss, None),
    ] {
        let mut links = links(grouping, &[code]);
        links.retain(|it| it.protocol == protocol);
        let Some(host) = common_host(&links) else { continue };
        let Some(member) = facts.member(host) else { continue };
        let peers = some(peers_of(host, &links).into_iter());
        let words = match protocol {
            Some(protocol) => Words {
                summary: format!("{protocol} does not work between {host} and {peers}."),
                details: vec![NEEDS_BOTH.into()],
                next: format!(
                    "open port {} for {protocol} on {host}, in both directions; gms doctor there tests it",
                    port(&member.addr)
                ),
            },
            None => loses_packets(host, &peers),
        };
        grouping.add(words, |it| fails(it, code, protocol) && it.concerns(host));
    }
}

/// One protocol fails on links that share no host, as when all have the same firewall.
pub(super) fn closed_protocol(facts: &Facts<'_>, grouping: &mut Grouping<'_>) {
    for protocol in Protocol::ALL {
        let mut links = links(grouping, &[Code::OneChannel]);
        links.retain(|it| it.protocol == Some(protocol));
        let [first, _, ..] = links[..] else { continue };
        let Some(member) = facts.member(&first.ends[0]) else { continue };
        let hosts: BTreeSet<_> = links.iter().flat_map(|it| &it.ends).cloned().collect();
        let summary = format!("{protocol} does not work between {}.", some(hosts.into_iter()));
        let next = format!("open port {} for {protocol} on each; gms doctor tests it", port(&member.addr));
        grouping.add(Words::new(summary, next).detail(NEEDS_BOTH), |it| {
            fails(it, Code::OneChannel, Some(protocol))
        });
    }
}

/// A member can't write its files. The others may also see that it lags.
pub(super) fn bad_disks(grouping: &mut Grouping<'_>) {
    const WRITES: [Code; 2] = [Code::SeedsNotStored, Code::MemoNotStored];
    for problem in grouping.find(&WRITES) {
        let Some(host) = problem.member() else { continue };
        let summary = format!("{host} can't write to its state directory, so a restart may lose its state.");
        let words = Words::new(summary, format!("on {host}, {}", problem.next)).detail(&problem.what);
        grouping.add(words, |it| (it.is(&WRITES) || it.is(&[Code::SeedsLag])) && it.member() == Some(host));
    }
}

/// Says how and when a member failed, if this member saw its last removal.
pub(super) fn removal(facts: &Facts<'_>, name: &str) -> Option<String> {
    let has = |names: &[String]| names.iter().any(|it| it == name);
    let past = facts.history.views.iter().rfind(|it| has(&it.changes.crashed) || has(&it.changes.joined));
    let past = past.filter(|it| !has(&it.changes.joined))?;
    let ago = facts.now_ms.saturating_add_signed(-past.at.parse::<Timestamp>().ok()?.as_millisecond());
    let who = facts.seed_of(name).map_or_else(|| name.into(), |seed| format!("{name} ({})", seed.name));
    Some(match past.changes.evidence(name) {
        Some(it) if it.verdict == Verdict::Gone => {
            format!("{who} was removed {} ago, because its process ended.", gms_text::age(ago))
        }
        Some(it) => format!(
            "{who} stopped answering {} ago, and was removed.",
            gms_text::age(ago.saturating_add(it.silent_for_ms))
        ),
        None => format!("{who} failed {} ago, and was removed.", gms_text::age(ago)),
    })
}

/// Says how many more voters may fail.
fn margin(facts: &Facts<'_>) -> String {
    match facts.view.quorum.may_lose {
        0 => "no other voter may fail".into(),
        count => format!("only {count} more may fail"),
    }
}

fn concerns_seed(problem: &Warning, seed: Option<&Seed>) -> bool {
    seed.is_some_and(|seed| problem.concerns_seed(&seed.name))
}

/// Whether a process answers at a seed that is out of contact.
fn is_running(seed: &Seed) -> bool {
    seed.misfit || seed.kind() == Some(AnswerKind::Running)
}
