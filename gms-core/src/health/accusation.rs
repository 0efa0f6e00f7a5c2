//! The accusation, which notifies the voters that this member suspects another.
//!
//! One member's suspicion removes no member. Its accusation, the message `SuspectMembers`, asks the
//! coordinator to run a final check. The suspect gets a copy, so that it can respond with a
//! heartbeat. Accusations are repeated every check timeout until the suspicion ends.
//!
//! The coordinator may be dead too, so the accusation goes to every voter that could succeed it.
//! Datagrams may be blocked, so it also goes on a stream unless the last one was acked.

use std::time::Duration;

use fastrand::Rng;

use crate::evidence::Reason;
use crate::facts::Facts;
use crate::health::peers::{Peers, Suspicion};
use crate::health::received_accusations::ActiveAccusation;
use crate::io::outbox::Outbox;
use crate::member::MemberId;
use crate::message::{AccusationId, DatagramBody, FrameBody, SUSPECT_REQUESTS_PER_DATAGRAM, SuspectRequest};
use crate::time::Timestamp;

/// Largest view in which all members get the accusations.
const EVERYONE_VIEW_MAX: usize = 9;

/// The resend state of one accusation. Members that became suspects together share an accusation.
#[derive(Debug)]
struct OutgoingAccusation {
    id: AccusationId,
    repeat_at: Timestamp,
    /// Whether a checker has acked the accusation since it was last sent.
    has_response: bool,
}

/// Returns our own suspicion of `id` in the form of an accusation.
pub(super) fn own_accusation(facts: &Facts, peers: &Peers, id: &MemberId) -> Option<ActiveAccusation> {
    let suspicion = peers.of(id).suspicion?;
    Some(ActiveAccusation {
        by: facts.me.id,
        reason: suspicion.reason,
        silent_for: silence(facts, id, suspicion.since),
        saw_it_gone: suspicion.replaced_by.is_some() || suspicion.reason.is_refusal(),
        at: suspicion.since,
    })
}

/// Returns all accusations in force about `id`, our own first.
pub(super) fn accusations_against(facts: &Facts, peers: &Peers, id: &MemberId) -> Vec<ActiveAccusation> {
    let own = own_accusation(facts, peers, id);
    own.into_iter().chain(peers.of(id).accusations.in_force().cloned()).collect()
}

/// The accusations that this member keeps sending.
#[derive(Debug, Default)]
pub(super) struct Suspicions {
    accusations: Vec<OutgoingAccusation>,
}

impl Suspicions {
    /// Suspects `members`, replacing any earlier reason. The accusation is due at once.
    pub(super) fn raise(
        &mut self,
        facts: &Facts,
        peers: &mut Peers,
        rng: &mut Rng,
        members: &[MemberId],
        (reason, replaced_by): (Reason, Option<MemberId>),
    ) {
        debug_assert!(members.iter().all(|id| facts.view.contains(id) && !facts.is_me(id)));
        let accusation = AccusationId(rng.u64(..));
        for id in members {
            peers.of_mut(*id).suspicion =
                Some(Suspicion { since: facts.now, reason, replaced_by, accusation });
        }
        self.accusations.push(OutgoingAccusation {
            id: accusation,
            repeat_at: facts.now,
            has_response: false,
        });
        self.drop_empty_accusations(peers);
    }

    /// Records a checker's ack of an accusation.
    //= docs/protocol.md#fd-15
    pub(super) fn handle_response(&mut self, id: AccusationId) {
        if let Some(accusation) = self.accusations.iter_mut().find(|it| it.id == id) {
            accusation.has_response = true;
        }
    }

    /// Returns when the next accusation is due.
    pub(super) fn poll_timeout(&self) -> Option<Timestamp> {
        self.accusations.iter().map(|it| it.repeat_at).min()
    }

    /// Sends the accusations that are due.
    ///
    /// If this member runs the final checks itself (`is_acting`), only the suspects get them, and
    /// the voters that it has passed over as isolated.
    //= docs/protocol.md#fd-13
    pub(super) fn handle_timeout(&mut self, facts: &Facts, peers: &Peers, is_acting: bool, out: &mut Outbox) {
        for accusation in self.accusations.iter_mut().filter(|it| facts.now >= it.repeat_at) {
            accusation.repeat_at = facts.now + facts.timing().check_timeout;
            // A member that has no quorum or is sick may be the faulty one itself.
            if facts.isolated || facts.sick {
                continue;
            }
            let requests = requests(facts, peers, accusation.id);
            for request in &requests {
                send(request.member, accusation.id, std::slice::from_ref(request), out);
            }
            accusation.send(facts, peers, &requests, is_acting, out);
        }
    }

    /// Delays the repeats by a pause of this process.
    pub(super) fn handle_pause(&mut self, pause: Duration) {
        for accusation in &mut self.accusations {
            accusation.repeat_at = accusation.repeat_at + pause;
        }
    }

    /// Drops the accusations that have no suspect left.
    pub(super) fn drop_empty_accusations(&mut self, peers: &Peers) {
        let is_open = |accusation: &OutgoingAccusation| {
            peers.iter().any(|(_, peer)| {
                peer.suspicion.is_some_and(|suspicion| suspicion.accusation == accusation.id)
            })
        };
        self.accusations.retain(is_open);
    }
}

impl OutgoingAccusation {
    /// Sends the accusation to the voters. In a small view all members get it, so that
    /// each can tell its application why the suspect is being checked.
    fn send(
        &mut self,
        facts: &Facts,
        peers: &Peers,
        requests: &[SuspectRequest],
        is_acting: bool,
        out: &mut Outbox,
    ) {
        let by_frame = !self.has_response;
        let is_small = facts.view.len() <= EVERYONE_VIEW_MAX;
        let is_recipient = |id: &MemberId| {
            let is_wanted =
                if is_acting { may_take_over(facts, id) } else { is_small || facts.view.is_voter(id) };
            is_wanted && !facts.is_me(id) && !peers.is_suspect(id)
        };
        for to in facts.view.records().map(|m| m.id).filter(is_recipient) {
            send(to, self.id, &requests[..requests.len().min(SUSPECT_REQUESTS_PER_DATAGRAM)], out);
            if by_frame {
                out.frame(to, FrameBody::SuspectMembers { accusation: self.id, requests: requests.to_vec() });
            }
        }
        self.has_response = false;
    }
}

/// Whether `id` precedes us in the succession, and its last message said that it was isolated.
///
/// That can be a heartbeat out of date: every member starts isolated, until its first ack. Once we
/// hear better, only that voter may propose the removal, and it needs a verdict of its own.
fn may_take_over(facts: &Facts, id: &MemberId) -> bool {
    facts.view.voters().take_while(|it| !facts.is_me(&it.id)).any(|it| it.id == *id)
        && facts.contacts.get(id).is_some_and(|it| it.flags().isolated)
}

/// Returns how long `id` was silent by `at`, or the check timeout if it sends us no heartbeats.
fn silence(facts: &Facts, id: &MemberId, at: Timestamp) -> Duration {
    let check = facts.timing().check_timeout;
    facts.contacts.get(id).map_or_default(|r| if r.is_expected() { r.silence(at) } else { check })
}

fn requests(facts: &Facts, peers: &Peers, accusation: AccusationId) -> Vec<SuspectRequest> {
    let accused = peers
        .iter()
        .filter_map(|(id, peer)| Some((id, peer.suspicion.filter(|s| s.accusation == accusation)?)));
    let request = |(id, suspicion): (&MemberId, Suspicion)| SuspectRequest {
        member: *id,
        reason: suspicion.reason,
        silent_for: silence(facts, id, facts.now),
        replaced_by: suspicion.replaced_by,
    };
    accused.map(request).collect()
}

fn send(to: MemberId, accusation: AccusationId, requests: &[SuspectRequest], out: &mut Outbox) {
    out.datagram(to, DatagramBody::SuspectMembers { accusation, requests: requests.to_vec() });
}

#[cfg(test)]
mod tests;
