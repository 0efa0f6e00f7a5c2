//! The suspect report: notifies the voters that this member suspects another.
//!
//! One member's suspicion removes no member. Its report (`SuspectMembers`, also called an
//! accusation) asks the coordinator to run a final check. The suspect gets a copy, so that it can
//! respond with a heartbeat. Reports are repeated every check timeout until the suspicion ends.
//!
//! The coordinator may be dead too, so the report goes to every voter that could succeed it.
//! Datagrams may be blocked, so it also goes on a stream unless the last one was acked.

use std::time::Duration;

use fastrand::Rng;

use crate::evidence::Reason;
use crate::facts::Facts;
use crate::health::peers::{Peers, Suspicion};
use crate::health::received_reports::SuspectReport;
use crate::io::outbox::Outbox;
use crate::member::MemberId;
use crate::message::{AccusationId, DatagramBody, FrameBody, SUSPECT_REQUESTS_PER_DATAGRAM, SuspectRequest};
use crate::time::Timestamp;

/// Largest view in which all members get the reports.
const EVERYONE_VIEW_MAX: usize = 9;

/// The resend state of one report (or *round*). Members that became suspects together share a report.
#[derive(Debug)]
struct OutgoingReport {
    id: AccusationId,
    repeat_at: Timestamp,
    /// Whether a checker has acked the report since it was last sent.
    has_response: bool,
}

/// Returns our own suspicion of `id` in the form of a report.
pub(super) fn own_report(facts: &Facts, peers: &Peers, id: &MemberId) -> Option<SuspectReport> {
    let suspicion = peers.of(id).suspicion?;
    Some(SuspectReport {
        by: facts.me.id,
        reason: suspicion.reason,
        silent_for: silence(facts, id, suspicion.since),
        saw_it_gone: suspicion.replaced_by.is_some() || suspicion.reason.is_refusal(),
        at: suspicion.since,
    })
}

/// Returns all reports in force about `id`, our own first.
pub(super) fn reports_about(facts: &Facts, peers: &Peers, id: &MemberId) -> Vec<SuspectReport> {
    let own = own_report(facts, peers, id);
    own.into_iter().chain(peers.of(id).suspect_reports.in_force().cloned()).collect()
}

/// The reports that this member keeps sending.
#[derive(Debug, Default)]
pub(super) struct Suspicions {
    rounds: Vec<OutgoingReport>,
}

impl Suspicions {
    /// Suspects `members`, replacing any earlier reason. The report is due at once.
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
        self.rounds.push(OutgoingReport { id: round, repeat_at: facts.now, has_response: false });
        self.drop_empty_rounds(peers);
    }

    /// Records a checker's ack of a report.
    //= docs/protocol.md#fd-15
    pub(super) fn handle_response(&mut self, report: AccusationId) {
        if let Some(round) = self.rounds.iter_mut().find(|r| r.id == report) {
            round.has_response = true;
        }
    }

    /// Returns when the next report is due.
    pub(super) fn poll_timeout(&self) -> Option<Timestamp> {
        self.rounds.iter().map(|r| r.repeat_at).min()
    }

    /// Sends the reports that are due.
    ///
    /// If this member runs the final checks itself (`is_acting`), only the suspects get them, and
    /// the voters that it has passed over as isolated.
    //= docs/protocol.md#fd-13
    pub(super) fn handle_timeout(&mut self, facts: &Facts, peers: &Peers, is_acting: bool, out: &mut Outbox) {
        for round in self.rounds.iter_mut().filter(|r| facts.now >= r.repeat_at) {
            round.repeat_at = facts.now + facts.timing().check_timeout;
            // A member that has no quorum or is sick may be the faulty one itself.
            if facts.isolated || facts.sick {
                continue;
            }
            let requests = requests(facts, peers, round.id);
            for request in &requests {
                send(request.member, round.id, std::slice::from_ref(request), out);
            }
            round.send(facts, peers, &requests, is_acting, out);
        }
    }

    /// Delays the repeats by a pause of this process.
    pub(super) fn handle_pause(&mut self, pause: Duration) {
        for round in &mut self.rounds {
            round.repeat_at = round.repeat_at + pause;
        }
    }

    /// Drops the reports that have no suspect left.
    pub(super) fn drop_empty_rounds(&mut self, peers: &Peers) {
        let is_open = |round: &OutgoingReport| {
            peers.iter().any(|(_, peer)| peer.suspicion.is_some_and(|suspicion| suspicion.round == round.id))
        };
        self.rounds.retain(is_open);
    }
}

impl OutgoingReport {
    /// Sends the report to the voters. In a small view all members get it, so that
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

fn send(to: MemberId, accusation: AccusationId, requests: &[SuspectRequest], out: &mut Outbox) {
    out.datagram(to, DatagramBody::SuspectMembers { accusation, requests: requests.to_vec() });
}

#[cfg(test)]
mod tests;
