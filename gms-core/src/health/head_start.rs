//! Lets the checker begin a final check while the dead member's watcher still probes.
//!
//! A watcher with proof of death accuses only after its own probe is refused, which takes a round trip.
//! So it first sends the checker a *hint*. The checker then runs the final check in advance: that is
//! the *head start*. When the accusation arrives, the check has usually had its refusals already.
//!
//! The hint is no evidence. A head start reaches no verdict, and tells the application nothing. It ends
//! at any finding but a refusal, or when the accusation is overdue. Until then, the removal of other
//! members waits for that accusation, so that members who died together leave in one view.

use std::collections::BTreeSet;

use fastrand::Rng;

use crate::evidence::{Finding, ProbeOutcome, Reason};
use crate::facts::Facts;
use crate::facts::contacts::Contact;
use crate::health::final_check::FinalCheck;
use crate::health::peers::{HeadStart, Peer, Peers};
use crate::health::verdict::PROOF_MAX;
use crate::io::ProbeId;
use crate::io::outbox::Outbox;
use crate::member::MemberId;
use crate::message::CheckId;
use crate::time::Timestamp;

impl HeadStart {
    pub(super) fn due(&self) -> Timestamp {
        self.expires_at.min(self.check.early_recheck_at())
    }

    pub(super) fn abandon(self, out: &mut Outbox) {
        self.check.abandon(out);
    }
}

/// Begins the head start against `suspect`, of whose death `watcher` has proof.
//= docs/protocol.md#fd-43
pub(super) fn begin(
    facts: &Facts,
    peers: &mut Peers,
    suspect: MemberId,
    watcher: MemberId,
    rng: &mut Rng,
    out: &mut Outbox,
) {
    let mut barred = BTreeSet::from_iter(peers.those(Peer::is_in_question));
    // Its accusation will say what it found.
    barred.insert(watcher);
    let mut check = FinalCheck::new(facts, (suspect, Reason::Disconnected), false, Vec::new(), &barred, rng);
    check.send_requests(facts, out);
    check.overlap_recheck(facts);
    // The watcher's probe may be reset and repeated, or its host may be busy.
    let expires_at = facts.now + check.grace(facts) + PROOF_MAX;
    let head_start = HeadStart { check: Box::new(check), watcher, expires_at };
    peers.continue_final_checks(head_start.due());
    peers.of_mut(suspect).head_start = Some(head_start);
}

/// Takes the check out of a head start, so that it goes on as a real one.
pub(super) fn take(facts: &Facts, peer: &mut Peer, out: &mut Outbox) -> Option<Box<FinalCheck>> {
    end_if_expired(facts, peer, out);
    peer.head_start.take().map(|it| it.check)
}

/// Returns the members whose head start awaits an accusation from `watcher`.
pub(super) fn hinted_by(peers: &Peers, watcher: &MemberId) -> Vec<MemberId> {
    peers.those(|peer| peer.head_start.as_ref().is_some_and(|it| it.watcher == *watcher))
}

pub(super) fn handle_unreachable(facts: &Facts, peers: &mut Peers, member: &MemberId) {
    if let Some(head_start) = peers.known(member).and_then(|peer| peer.head_start.as_mut()) {
        head_start.check.handle_unreachable(facts);
    }
}

pub(super) fn handle_contact(peers: &mut Peers, contact: &Contact, out: &mut Outbox) {
    if let Some(peer) = peers.known(&contact.from)
        && peer.head_start.as_ref().is_some_and(|it| it.check.is_alive_by(contact))
    {
        end(peer, out);
    }
}

pub(super) fn handle_verify_reply(
    facts: &Facts,
    peers: &mut Peers,
    (from, id): (MemberId, CheckId),
    suspect: &MemberId,
    finding: Finding,
    out: &mut Outbox,
) {
    let Some(peer) = peers.known(suspect) else { return };
    let Some(head_start) = peer.head_start.as_mut().filter(|it| it.check.id() == id) else { return };
    if finding == Finding::Refused {
        head_start.check.handle_finding(facts, from, finding, out);
    } else {
        end(peer, out);
    }
}

/// Handles a connection's outcome. Returns whether a head start opened it.
pub(super) fn handle_probe_done(
    facts: &Facts,
    peers: &mut Peers,
    probe: ProbeId,
    outcome: ProbeOutcome,
    out: &mut Outbox,
) -> bool {
    for (_, peer) in peers.iter_mut() {
        let Some(head_start) = peer.head_start.as_mut().filter(|it| it.check.is_probed_by(probe)) else {
            continue;
        };
        // A dying process's listener may still reset us. The check after the accusation finds it closed.
        let goes_on = outcome == ProbeOutcome::Refused
            && head_start.check.handle_probe_done(facts, probe, outcome, out).is_none();
        if !goes_on {
            end(peer, out);
        }
        return true;
    }
    false
}

pub(super) fn handle_timeout(facts: &Facts, peer: &mut Peer, out: &mut Outbox) {
    end_if_expired(facts, peer, out);
    if let Some(head_start) = &mut peer.head_start {
        // The check's other timers lead to a verdict, so they wait for the accusation.
        head_start.check.start_early_recheck_if_due(facts, out);
    }
}

fn end_if_expired(facts: &Facts, peer: &mut Peer, out: &mut Outbox) {
    if peer.head_start.as_ref().is_some_and(|it| facts.now >= it.expires_at) {
        end(peer, out);
    }
}

fn end(peer: &mut Peer, out: &mut Outbox) {
    if let Some(head_start) = peer.head_start.take() {
        head_start.abandon(out);
    }
}
