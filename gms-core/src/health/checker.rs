//! The checker's side of all final checks: starts them, and routes events to the right one.
//!
//! A [`FinalCheck`] is the last test of one suspect before its removal. The checker is normally
//! the coordinator. It runs at most one check per suspect, and later accusations join that
//! check. A check is *official* if its verdict may remove the suspect, rather than only inform a
//! user. A function returns [`FinishedCheck`] when its event decides a check or revokes a verdict.
//!
//! Members often die together, so checks affect each other. No suspect may serve as a *verifier*,
//! one of the two members that test another suspect on the checker's behalf.

use std::collections::BTreeSet;

use fastrand::Rng;

use crate::event::Event;
use crate::evidence::{Finding, ProbeOutcome, Reason, Verdict};
use crate::facts::Facts;
use crate::facts::contacts::Contact;
use crate::health::accusation;
use crate::health::final_check::FinalCheck;
use crate::health::head_start;
use crate::health::peers::{Peer, Peers};
use crate::health::received_accusations::ActiveAccusation;
use crate::health::removal::revoke;
use crate::health::verdict::{FinishedCheck, PROOF_MAX};
use crate::io::ProbeId;
use crate::io::outbox::Outbox;
use crate::member::MemberId;
use crate::message::CheckId;
use crate::time::Timestamp;
use crate::view::ring_order;

/// Ends the sender's check, or revokes its verdict, if the message shows that it is alive.
pub(super) fn handle_contact(
    facts: &Facts,
    peers: &mut Peers,
    contact: &Contact,
    out: &mut Outbox,
) -> Option<FinishedCheck> {
    let peer = peers.known(&contact.from)?;
    if let Some(check) = &peer.final_check {
        return if check.is_alive_by(contact) { end(facts, peer, Verdict::Alive, out) } else { None };
    }
    let is_refuted = peer.verdict.as_ref()?.is_refuted_by(contact);
    if is_refuted { revoke(facts, contact.from, peer, None) } else { None }
}

/// Handles an ICMP error for a datagram to `member`.
//= docs/protocol.md#fd-21
pub(super) fn handle_unreachable(
    facts: &Facts,
    peers: &mut Peers,
    member: &MemberId,
    out: &mut Outbox,
) -> Option<FinishedCheck> {
    let peer = peers.known(member)?;
    let check = peer.final_check.as_mut()?;
    check.handle_unreachable(facts);
    // The recheck is the last connection attempt after earlier ones were refused. An ICMP error now
    // is as good as another refusal. Over QUIC it is the same thing.
    if check.is_rechecking() {
        return end(facts, peer, Verdict::Gone, out);
    }
    let due = check.due(facts);
    peers.continue_final_checks(due);
    None
}

/// Records that `watcher` is dead, and so can't prove the death of the next member in the ring.
///
/// Each member holds a connection to its ring successor, and sees that connection close if the
/// successor dies. A check of a successor that died with its watcher must use other evidence.
//= docs/protocol.md#fd-21
pub(super) fn handle_watcher_died(facts: &Facts, peers: &mut Peers, watcher: &MemberId) {
    let next = facts.view.place(watcher).and_then(|index| ring_order::after(facts.view.len(), index).next());
    let Some(next) = next.map(|index| facts.contacts.at(index).id()).filter(|id| !facts.is_me(id)) else {
        return;
    };
    // After a head start, the watcher's verdict comes a round trip before our probe of this member ends.
    let round_trip = facts.contacts.get(&next).and_then(|record| record.link().rtt()).unwrap_or_default();
    let peer = peers.of_mut(next);
    peer.unwatched_until = facts.now + round_trip + PROOF_MAX;
    if let Some(check) = &mut peer.final_check {
        check.handle_watcher_died(facts);
        let due = check.due(facts);
        peers.continue_final_checks(due);
    }
}

/// Clears `member`, because the voter `by` has heard it since the final check started.
pub(super) fn handle_heard(
    facts: &Facts,
    peers: &mut Peers,
    member: MemberId,
    by: MemberId,
    out: &mut Outbox,
) -> Option<FinishedCheck> {
    let peer = peers.known(&member)?;
    if let Some(check) = &mut peer.final_check {
        check.note_finding(by, Finding::Alive);
        return end(facts, peer, Verdict::Alive, out);
    }
    let is_silent = peer.verdict.as_ref().is_some_and(|v| v.evidence.verdict == Verdict::Silent);
    if is_silent { revoke(facts, member, peer, Some(by)) } else { None }
}

/// Starts a final check of each member in `found`. None of them may have one already.
//= docs/protocol.md#fd-16
//= docs/protocol.md#fd-24
pub(super) fn start(
    facts: &Facts,
    peers: &mut Peers,
    found: &[(MemberId, Reason)],
    is_official: bool,
    rng: &mut Rng,
    out: &mut Outbox,
) {
    let mut barred: BTreeSet<MemberId> = found.iter().map(|(id, _)| *id).collect();
    barred.extend(peers.those(Peer::is_in_question));
    for (suspect, reason) in found {
        out.event(Event::FinalCheckStarted { member: facts.subject(suspect), reason: *reason });
        let accusations = accusation::accusations_against(facts, peers, suspect);
        if !accusations.is_empty() {
            // Accusations start at most one check per suspect and check timeout.
            peers.of_mut(*suspect).next_check_at = facts.now + facts.timing().check_timeout;
        }
        for check in peers.iter_mut().filter_map(|(_, peer)| peer.final_check.as_mut()) {
            check.replace_verifier(facts, suspect, &barred, rng, out);
        }
        let mut check = if let Some(mut check) = head_start::take(facts, peers.of_mut(*suspect), out) {
            check.adopt(facts, *reason, is_official, accusations);
            for verifier in &barred {
                check.replace_verifier(facts, verifier, &barred, rng, out);
            }
            check
        } else {
            let mut check =
                FinalCheck::new(facts, (*suspect, *reason), is_official, accusations, &barred, rng);
            check.send_requests(facts, out);
            if check.needs_no_grace() {
                check.overlap_recheck(facts);
            }
            Box::new(check)
        };
        if facts.now < peers.of(suspect).unwatched_until {
            check.handle_watcher_died(facts);
        }
        peers.continue_final_checks(check.due(facts));
        peers.of_mut(*suspect).final_check = Some(check);
    }
}

/// Adds an accusation to the running check, if any, which makes that check official.
//= docs/protocol.md#fd-24
pub(super) fn add_accusation(
    facts: &Facts,
    peers: &mut Peers,
    suspect: &MemberId,
    accusation: &ActiveAccusation,
) {
    if let Some(check) = peers.known(suspect).and_then(|peer| peer.final_check.as_mut()) {
        check.add_accusation(facts, accusation.clone());
        let due = check.due(facts);
        peers.continue_final_checks(due);
    }
}

/// Passes a verifier's finding to its check.
pub(super) fn handle_verify_reply(
    facts: &Facts,
    peers: &mut Peers,
    (from, id): (MemberId, CheckId),
    suspect: &MemberId,
    finding: Finding,
    out: &mut Outbox,
) -> Option<FinishedCheck> {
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

/// Passes a connection's outcome to its check. The outer `None` means that no check opened it.
pub(super) fn handle_probe_done(
    facts: &Facts,
    peers: &mut Peers,
    probe: ProbeId,
    outcome: ProbeOutcome,
    out: &mut Outbox,
) -> Option<Option<FinishedCheck>> {
    let is_probed = |peer: &Peer| peer.final_check.as_ref().is_some_and(|check| check.is_probed_by(probe));
    let peer = peers.iter_mut().map(|(_, peer)| peer).find(|peer| is_probed(peer))?;
    let check = peer.final_check.as_mut()?;
    let verdict = check.handle_probe_done(facts, probe, outcome, out);
    let due = check.due(facts);
    let ended = verdict.and_then(|verdict| end(facts, peer, verdict, out));
    peers.continue_final_checks(due);
    Some(ended)
}

/// Repeats the requests that are due, and ends the checks that have timed out.
pub(super) fn handle_timeout(facts: &Facts, peers: &mut Peers, out: &mut Outbox) -> Vec<FinishedCheck> {
    if facts.now < peers.timers.final_checks {
        return Vec::new();
    }
    let mut concluded = Vec::new();
    for (_, peer) in peers.iter_mut() {
        head_start::handle_timeout(facts, peer, out);
        let Some(check) = &mut peer.final_check else { continue };
        match check.verdict(facts) {
            Some(verdict) => concluded.push((peer, verdict)),
            None => check.handle_timeout(facts, out),
        }
    }
    let ended = concluded.into_iter().filter_map(|(peer, verdict)| end(facts, peer, verdict, out)).collect();
    let running = peers.iter().filter_map(|(_, peer)| Some(peer.final_check.as_ref()?.due(facts)));
    let head_starts = peers.iter().filter_map(|(_, peer)| Some(peer.head_start.as_ref()?.due()));
    peers.timers.final_checks = running.chain(head_starts).min().unwrap_or(Timestamp::FAR_FUTURE);
    ended
}

/// Carries checks and verdicts over into a new view.
//= docs/protocol.md#fd-25
pub(super) fn handle_view_installed(facts: &Facts, peers: &mut Peers) {
    for (_, peer) in peers.iter_mut() {
        // In a cluster of two, a verdict may rest on our refused connection alone. Drop such a
        // verdict once there is a third member, which must confirm the refusal.
        peer.verdict = peer.verdict.take().filter(|v| facts.view.len() <= 2 || !v.relies_on_one_refusal);
        if let Some(check) = &mut peer.final_check {
            check.handle_view_installed(facts);
        }
    }
}

fn end(facts: &Facts, peer: &mut Peer, verdict: Verdict, out: &mut Outbox) -> Option<FinishedCheck> {
    peer.final_check.take().map(|check| check.end(facts, verdict, out))
}

#[cfg(test)]
mod tests;
