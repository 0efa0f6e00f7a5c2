//! Suspecting: whom this member suspects, and telling those who may be in office.

use std::time::Duration;

use fastrand::Rng;

use crate::evidence::Reason;
use crate::facts::Facts;
use crate::health::accusations::Accusation;
use crate::health::peers::{Peers, Suspicion};
use crate::member::MemberId;
use crate::message::{AccusationId, DatagramBody, FrameBody, SUSPECT_REQUESTS_PER_DATAGRAM, SuspectRequest};
use crate::outbox::Outbox;
use crate::time::Timestamp;

/// Largest view in which everybody is told.
const EVERYONE_VIEW_MAX: usize = 9;

/// What became suspect together and is told together.
#[derive(Debug)]
struct Round {
    id: AccusationId,
    repeat_at: Timestamp,
    /// Whether somebody in office answered since it was last told.
    is_answered: bool,
}

/// The suspicion of `id` as an accusation.
pub(super) fn as_accusation(facts: &Facts, peers: &Peers, id: &MemberId) -> Option<Accusation> {
    let suspicion = peers.of(id).suspicion?;
    Some(Accusation {
        by: facts.me.id,
        reason: suspicion.reason,
        silent_for: silence(facts, id, suspicion.since),
        saw_it_gone: suspicion.replaced_by.is_some() || suspicion.reason.is_refusal(),
        at: suspicion.since,
    })
}

/// All accusations of `id` that stand, this member's own first.
pub(super) fn accusations_of(facts: &Facts, peers: &Peers, id: &MemberId) -> Vec<Accusation> {
    let own = as_accusation(facts, peers, id);
    own.into_iter().chain(peers.of(id).accusations.in_force().cloned()).collect()
}

/// Those who are to be told of this member's suspicions.
#[derive(Debug, Default)]
pub(super) struct Suspicions {
    rounds: Vec<Round>,
}

impl Suspicions {
    /// Suspects members anew, or for a better reason. They are told of when time is next believed.
    pub(super) fn raise(
        &mut self,
        facts: &Facts,
        peers: &mut Peers,
        rng: &mut Rng,
        members: &[MemberId],
        (reason, replaced_by): (Reason, Option<MemberId>),
    ) {
        debug_assert!(members.iter().all(|id| facts.view.contains(id) && !facts.is_me(id)));
        let round = AccusationId(rng.u64(..));
        for id in members {
            peers.of_mut(*id).suspicion = Some(Suspicion { since: facts.now, reason, replaced_by, round });
        }
        self.rounds.push(Round { id: round, repeat_at: facts.now, is_answered: false });
        self.drop_empty_rounds(peers);
    }

    /// Somebody in office got the accusation.
    //= docs/protocol.md#fd-15
    pub(super) fn handle_answer(&mut self, accusation: AccusationId) {
        if let Some(round) = self.rounds.iter_mut().find(|r| r.id == accusation) {
            round.is_answered = true;
        }
    }

    /// When to tell again. Rounds are few: members that become suspect together share one.
    pub(super) fn poll_timeout(&self) -> Option<Timestamp> {
        self.rounds.iter().map(|r| r.repeat_at).min()
    }

    /// Tells of the suspicions that are due. The acting checker looks for itself and tells the suspects alone, so
    /// that they defend themselves.
    //= docs/protocol.md#fd-13
    pub(super) fn handle_timeout(&mut self, facts: &Facts, peers: &Peers, is_acting: bool, out: &mut Outbox) {
        for round in self.rounds.iter_mut().filter(|r| facts.now >= r.repeat_at) {
            round.repeat_at = facts.now + facts.timing().check_timeout;
            if facts.isolated || facts.sick {
                continue;
            }
            let requests = requests(facts, peers, round.id);
            for request in &requests {
                tell(request.member, round.id, std::slice::from_ref(request), out);
            }
            if !is_acting {
                round.tell(facts, peers, &requests, out);
            }
        }
    }

    /// Moves the clocks by a pause of this process.
    pub(super) fn handle_pause(&mut self, pause: Duration) {
        for round in &mut self.rounds {
            round.repeat_at = round.repeat_at + pause;
        }
    }

    /// Forgets rounds of which nobody is suspect any more.
    pub(super) fn drop_empty_rounds(&mut self, peers: &Peers) {
        let is_open = |round: &Round| {
            peers.iter().any(|(_, peer)| peer.suspicion.is_some_and(|suspicion| suspicion.round == round.id))
        };
        self.rounds.retain(is_open);
    }
}

impl Round {
    /// Tells those who may be in office; in a small view everybody, so that all can say why somebody is checked.
    fn tell(&mut self, facts: &Facts, peers: &Peers, requests: &[SuspectRequest], out: &mut Outbox) {
        let by_frame = !self.is_answered;
        let is_small = facts.view.len() <= EVERYONE_VIEW_MAX;
        let told = |id: &MemberId| {
            !facts.is_me(id) && !peers.is_suspect(id) && (is_small || facts.view.is_holder(id))
        };
        for to in facts.view.records().map(|m| m.id).filter(told) {
            tell(to, self.id, &requests[..requests.len().min(SUSPECT_REQUESTS_PER_DATAGRAM)], out);
            if by_frame {
                out.frame(to, FrameBody::SuspectMembers { accusation: self.id, requests: requests.to_vec() });
            }
        }
        self.is_answered = false;
    }
}

/// How long `id` had been silent here by `at`; for one that sends no heartbeats here, how long it was asked in vain.
fn silence(facts: &Facts, id: &MemberId, at: Timestamp) -> Duration {
    let check = facts.timing().check_timeout;
    facts.contacts.get(id).map_or(Duration::ZERO, |r| if r.is_expected() { r.silence(at) } else { check })
}

fn requests(facts: &Facts, peers: &Peers, round: AccusationId) -> Vec<SuspectRequest> {
    let of_round =
        peers.iter().filter_map(|(id, peer)| Some((id, peer.suspicion.filter(|s| s.round == round)?)));
    let request = |(id, suspicion): (&MemberId, Suspicion)| SuspectRequest {
        member: *id,
        reason: suspicion.reason,
        silent_for: silence(facts, id, facts.now),
        replaced_by: suspicion.replaced_by,
    };
    of_round.map(request).collect()
}

fn tell(to: MemberId, accusation: AccusationId, requests: &[SuspectRequest], out: &mut Outbox) {
    out.datagram(to, DatagramBody::SuspectMembers { accusation, requests: requests.to_vec() });
}

#[cfg(test)]
mod tests;
