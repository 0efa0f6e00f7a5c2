//! Final checks: those that run, and the verdicts that stand. A member is removed as crashed only after one of them, or when another
//! process answers at its address.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;

use crate::contacts::Contact;
use crate::event::Event;
use crate::evidence::{Finding, ProbeOutcome, Reason, Verdict, VerifierReport};
use crate::facts::Facts;
use crate::health::accusations::Accusation;
use crate::health::final_check::{FinalCheck, verifiers};
use crate::health::peers::{Peer, Peers};
use crate::health::suspicion;
use crate::health::verdict::{Ended, PROOF_MAX};
use crate::io::ProbeId;
use crate::member::MemberId;
use crate::message::CheckId;
use crate::outbox::Outbox;
use crate::ring;
use crate::time::Timestamp;

/// Those that run and whose verdict is to stand.
fn official(peers: &Peers) -> impl Iterator<Item = &FinalCheck> {
    peers.iter().filter_map(|(_, peer)| peer.final_check.as_deref()).filter(|check| check.is_official())
}

/// Whether one runs whose verdict is to stand.
pub(super) fn is_any_official(peers: &Peers) -> bool {
    official(peers).next().is_some()
}

/// The latest moment, not after `limit`, at which a running check may end as silent.
//= docs/protocol.md#vw-1
pub(super) fn latest_end_before(facts: &Facts, peers: &Peers, limit: Timestamp) -> Option<Timestamp> {
    official(peers).map(|check| check.silent_at(facts)).filter(|end| *end <= limit).max()
}

/// The latest moment until which another check is likely to prove that its member is gone.
//= docs/protocol.md#vw-1
pub(super) fn proof_expected_until(facts: &Facts, peers: &Peers) -> Option<Timestamp> {
    official(peers).filter_map(|check| check.proof_expected_until(facts)).max()
}

/// A message of a member: it may show that it lives.
pub(super) fn handle_contact(
    facts: &Facts,
    peers: &mut Peers,
    contact: &Contact,
    out: &mut Outbox,
) -> Option<Ended> {
    let peer = peers.known(&contact.from)?;
    if let Some(check) = &peer.final_check {
        return if check.is_alive_by(contact) { end(facts, peer, Verdict::Alive, out) } else { None };
    }
    let is_refuted = peer.verdict.as_ref()?.is_refuted_by(contact);
    if is_refuted { revoke(facts, contact.from, peer, None) } else { None }
}

/// A datagram to a member found nobody. During the last look that is as good as a refused connection, and over QUIC it is the same.
//= docs/protocol.md#fd-21
pub(super) fn handle_unreachable(
    facts: &Facts,
    peers: &mut Peers,
    member: &MemberId,
    out: &mut Outbox,
) -> Option<Ended> {
    let peer = peers.known(member)?;
    let check = peer.final_check.as_mut()?;
    check.handle_unreachable(facts);
    if check.looks_again() {
        return end(facts, peer, Verdict::Gone, out);
    }
    let due = check.due(facts);
    peers.continue_final_checks(due);
    None
}

/// `watcher` is dead, so it can't prove that the next member in the ring died with it.
//= docs/protocol.md#fd-21
pub(super) fn handle_watcher_died(facts: &Facts, peers: &mut Peers, watcher: &MemberId) {
    let next = facts.view.place(watcher).and_then(|place| ring::after(facts.view.len(), place).next());
    let Some(next) = next.map(|place| facts.contacts.at(place).id()).filter(|id| !facts.is_me(id)) else {
        return;
    };
    let peer = peers.of_mut(next);
    peer.unwatched_until = facts.now + PROOF_MAX;
    if let Some(check) = &mut peer.final_check {
        check.handle_watcher_died(facts);
        let due = check.due(facts);
        peers.continue_final_checks(due);
    }
}

/// Another member was asked for a fence and has heard the suspect since the final check began.
pub(super) fn handle_heard(
    facts: &Facts,
    peers: &mut Peers,
    member: MemberId,
    by: MemberId,
    out: &mut Outbox,
) -> Option<Ended> {
    let peer = peers.known(&member)?;
    if let Some(check) = &mut peer.final_check {
        check.note_finding(by, Finding::Alive);
        return end(facts, peer, Verdict::Alive, out);
    }
    let is_silent = peer.verdict.as_ref().is_some_and(|v| v.evidence.verdict == Verdict::Silent);
    if is_silent { revoke(facts, member, peer, Some(by)) } else { None }
}

/// Begins a final check of each member in `found`, for the reason given there. None of them may have one already. `is_official` tells
/// whether the verdicts are to stand: not where a user merely asks. If a suspect has yet to answer as a verifier, another member is
/// asked instead.
//= docs/protocol.md#fd-16
//= docs/protocol.md#fd-24
pub(super) fn begin(
    facts: &Facts,
    peers: &mut Peers,
    found: &[(MemberId, Reason)],
    is_official: bool,
    rng: &mut Rng,
    out: &mut Outbox,
) {
    let is_doubtful =
        |peer: &Peer| peer.is_suspect() || peer.accusations.is_any_in_force() || peer.final_check.is_some();
    let mut barred: BTreeSet<MemberId> = found.iter().map(|(id, _)| *id).collect();
    barred.extend(peers.those(is_doubtful));
    for (suspect, reason) in found {
        out.event(Event::FinalCheckStarted { member: facts.subject(suspect), reason: *reason });
        let accusations = suspicion::accusations_of(facts, peers, suspect);
        if !accusations.is_empty() {
            // One per member and check timeout, however many accuse.
            peers.of_mut(*suspect).accusable_from = facts.now + facts.timing().check_timeout;
        }
        for check in peers.iter_mut().filter_map(|(_, peer)| peer.final_check.as_mut()) {
            check.replace_verifier(facts, suspect, &barred, rng, out);
        }
        let mut check = FinalCheck::new(facts, (*suspect, *reason), is_official, accusations, &barred, rng);
        if facts.now < peers.of(suspect).unwatched_until {
            check.handle_watcher_died(facts);
        }
        check.ask(facts, out);
        peers.continue_final_checks(check.due(facts));
        peers.of_mut(*suspect).final_check = Some(Box::new(check));
    }
}

/// A further accusation joins the check that runs; its verdict is to stand.
//= docs/protocol.md#fd-24
pub(super) fn accuse(facts: &Facts, peers: &mut Peers, suspect: &MemberId, accusation: &Accusation) {
    if let Some(check) = peers.known(suspect).and_then(|peer| peer.final_check.as_mut()) {
        check.accuse(facts, accusation.clone());
        let due = check.due(facts);
        peers.continue_final_checks(due);
    }
}

/// What a verifier found.
pub(super) fn handle_verify_reply(
    facts: &Facts,
    peers: &mut Peers,
    (from, id): (MemberId, CheckId),
    suspect: &MemberId,
    finding: Finding,
    out: &mut Outbox,
) -> Option<Ended> {
    let peer = peers.known(suspect)?;
    let check = peer.final_check.as_mut().filter(|check| check.id() == id)?;
    if !check.handle_finding(facts, from, finding, out) {
        return None;
    }
    let due = check.due(facts);
    let ended = if finding == Finding::Alive { end(facts, peer, Verdict::Alive, out) } else { None };
    peers.continue_final_checks(due);
    ended
}

/// `None` if the probe was not one of these; else the end, if it ends the check.
pub(super) fn handle_probe_done(
    facts: &Facts,
    peers: &mut Peers,
    probe: ProbeId,
    outcome: ProbeOutcome,
    out: &mut Outbox,
) -> Option<Option<Ended>> {
    let is_probed = |peer: &Peer| peer.final_check.as_ref().is_some_and(|check| check.is_probed_by(probe));
    let peer = peers.iter_mut().map(|(_, peer)| peer).find(|peer| is_probed(peer))?;
    let check = peer.final_check.as_mut()?;
    let verdict = check.handle_probe_done(facts, outcome, out);
    let due = check.due(facts);
    let ended = verdict.and_then(|verdict| end(facts, peer, verdict, out));
    peers.continue_final_checks(due);
    Some(ended)
}

/// Asks again and concludes what is due.
pub(super) fn handle_timeout(facts: &Facts, peers: &mut Peers, out: &mut Outbox) -> Vec<Ended> {
    if facts.now < peers.timers.final_checks {
        return Vec::new();
    }
    let mut concluded = Vec::new();
    for (_, peer) in peers.iter_mut() {
        let Some(check) = &mut peer.final_check else { continue };
        match check.verdict(facts) {
            Some(verdict) => concluded.push((peer, verdict)),
            None => check.handle_timeout(facts, out),
        }
    }
    let ended = concluded.into_iter().filter_map(|(peer, verdict)| end(facts, peer, verdict, out)).collect();
    let running = peers.iter().filter_map(|(_, peer)| peer.final_check.as_ref());
    peers.timers.final_checks = running.map(|check| check.due(facts)).min().unwrap_or(Timestamp::FAR_FUTURE);
    ended
}

/// Another view is in place. Verdicts on those who are in stand, but for one refusal in a view of two that is larger now.
//= docs/protocol.md#fd-25
pub(super) fn handle_view_installed(facts: &Facts, peers: &mut Peers) {
    for (_, peer) in peers.iter_mut() {
        peer.verdict = peer.verdict.take().filter(|v| facts.view.len() <= 2 || !v.rests_on_one_refusal);
        if let Some(check) = &mut peer.final_check {
            check.handle_view_installed(facts);
        }
    }
}

fn end(facts: &Facts, peer: &mut Peer, verdict: Verdict, out: &mut Outbox) -> Option<Ended> {
    peer.final_check.take().map(|check| check.end(facts, verdict, out))
}

/// Ends a standing verdict by a sign of life.
fn revoke(facts: &Facts, member: MemberId, peer: &mut Peer, by: Option<MemberId>) -> Option<Ended> {
    let mut evidence = Arc::unwrap_or_clone(peer.verdict.take()?.evidence);
    evidence.verdict = Verdict::Alive;
    evidence.silent_for = facts.contacts.get(&member).map_or(Duration::ZERO, |r| r.silence(facts.now));
    if let Some(by) = by {
        let report = VerifierReport { by, finding: Some(Finding::Alive) };
        verifiers::note_report(&mut evidence.verifiers, report);
    }
    Some(Ended {
        suspect: member,
        evidence: Arc::new(evidence),
        is_official: true,
        is_surely_dead: false,
        tokens: Vec::new(),
        standing: None,
    })
}

#[cfg(test)]
mod tests;
