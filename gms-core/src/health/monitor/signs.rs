//! What follows from signs of death: the part of [`Health`] that makes deaths cost milliseconds.

use std::net::SocketAddr;
use std::time::Duration;

use crate::config::{AUTO_RECIPIENTS_VIEW_MAX, CrashDetection};
use crate::evidence::{Finding, ProbeOutcome, Reason};
use crate::facts::Facts;
use crate::health::verdict::PROOF_MAX;
use crate::health::{final_checks, signs, watch};
use crate::io::{ProbeId, WatchId};
use crate::member::MemberId;
use crate::message::{Answers, DatagramBody, RequestId};
use crate::outbox::Outbox;
use crate::proof::{NoProof, WatchReport};
use crate::time::Timestamp;
use crate::wire::Feature;

use super::Health;

/// How long a removal waits for members that are sounded out, beside four round trips.
const ANSWER_MAX: Duration = Duration::from_millis(10);

impl Health {
    /// A watch connection ended, or could not be opened.
    pub(crate) fn handle_watch_ended(
        &mut self,
        facts: &Facts,
        watch: WatchId,
        report: WatchReport,
        out: &mut Outbox,
    ) {
        let Some(member) = self.signs.handle_watch_ended(facts, watch, report) else { return };
        // Others may accuse it already, and yet know less: they did not hold a connection to it.
        if self.may_accuse(facts, &member) {
            self.signs.look(facts, &mut self.peers, member, out);
        } else if self.may_prove(facts, &member) {
            self.raise(facts, &[member], Reason::Disconnected, None, out);
        }
    }

    /// The incarnation that the handshake of `watch` must reach, if it has a handshake.
    pub(crate) fn handshake_of(&self, watch: WatchId) -> Option<MemberId> {
        self.signs.handshake_of(watch)
    }

    /// Why this member's own watch connection gave the coordinator no proof against `member`.
    pub(crate) fn missing_proof(&self, member: &MemberId) -> NoProof {
        self.signs.proof(member).err().unwrap_or(NoProof::Unreported)
    }

    /// Whether this member has proof against `member`, has not reported it yet, and may do so.
    //= docs/protocol.md#fd-34
    fn may_prove(&self, facts: &Facts, member: &MemberId) -> bool {
        let may_accuse_again = self.awaits_proof(member) && !facts.isolated && !facts.sick;
        facts.view.has(Feature::ProofOfDeath)
            && self.signs.proof(member).is_ok()
            && (self.may_accuse(facts, member) || may_accuse_again)
    }

    /// Whether this member has accused `member` on a sign of death that is no proof.
    fn awaits_proof(&self, member: &MemberId) -> bool {
        let reason = self.peers.of(member).suspicion.map(|suspicion| suspicion.reason);
        matches!(reason, Some(Reason::Refused | Reason::Replaced | Reason::Silent))
    }

    /// A datagram to that address found nobody.
    //= docs/protocol.md#fd-30
    pub(crate) fn handle_unreachable(&mut self, facts: &Facts, to: SocketAddr, out: &mut Outbox) {
        let at_address = facts.others().find(|m| m.endpoint.addr == to).map(|m| m.id);
        let Some(member) = at_address.filter(|_| is_fast(facts)) else { return };
        if let Some(ended) = final_checks::handle_unreachable(facts, &mut self.peers, &member, out) {
            return self.conclude(facts, ended, facts.me.id, out);
        }
        if self.is_worth_a_look(facts, member) {
            self.signs.look(facts, &mut self.peers, member, out);
        }
    }

    /// Lets the watch connection follow the subject.
    pub(super) fn follow_subject(&mut self, facts: &Facts, out: &mut Outbox) {
        // A dying process may close its listener first, or fall silent while its program stops.
        // Moving on would lose the proof that follows.
        if self.signs.connected_to().is_some_and(|member| self.awaits_proof(&member)) {
            return;
        }
        let subject = watch::subject(facts, &self.peers);
        let subject = subject.filter(|_| is_fast(facts)).map(|place| facts.contacts.at(place).id());
        self.signs.follow(facts, subject, out);
    }

    /// Whether the probe was a look that a sign had caused; if so, draws the consequences.
    //= docs/protocol.md#fd-29
    pub(super) fn handle_look_done(
        &mut self,
        facts: &Facts,
        probe: ProbeId,
        outcome: ProbeOutcome,
        out: &mut Outbox,
    ) -> bool {
        let found = self.signs.handle_probe_done(facts, &mut self.peers, probe, outcome);
        let Some((member, finding)) = found else { return false };
        match finding {
            Some(Finding::Alive) => self.peers.reconsider(),
            Some(Finding::Refused | Finding::Other(_)) if self.may_prove(facts, &member) => {
                self.raise(facts, &[member], Reason::Disconnected, None, out);
            }
            Some(Finding::Other(other)) => self.handle_replaced(facts, member, other, out),
            Some(Finding::Refused) if self.may_accuse(facts, &member) => {
                self.raise(facts, &[member], Reason::Refused, None, out);
            }
            Some(Finding::Refused | Finding::Silent) => {}
            // The ordinary check has to find out.
            None => watch::begin_at_once(facts, &mut self.peers, member, &mut self.rng, out),
        }
        true
    }

    /// Whoever died together with a member that is gone tells so at once: a datagram to each finds nobody there.
    //= docs/protocol.md#fd-33
    pub(super) fn sound_out(&mut self, facts: &Facts, out: &mut Outbox) {
        let is_recent = |at| facts.now.since(at) < facts.timing().heartbeat_interval;
        if !is_fast(facts) || self.sounded_out_at.is_some_and(is_recent) {
            return;
        }
        self.sounded_out_at = Some(facts.now);
        let request = RequestId(self.rng.u64(..));
        for target in facts.others().map(|m| m.id).filter(|id| !self.is_suspect(id)) {
            // In a large view, reading all answers would take longer than the wait that they end.
            let wants_answer =
                facts.view.len() <= AUTO_RECIPIENTS_VIEW_MAX && self.peers.of(&target).final_check.is_none();
            let body = if wants_answer {
                DatagramBody::HeartbeatRequest { target, request, reason: Reason::Requested }
            } else {
                DatagramBody::Heartbeat { answers: Answers::Nothing }
            };
            out.datagram(target, body);
        }
    }

    /// Until when a removal waits for the members that were sounded out and have not answered.
    //= docs/protocol.md#vw-1
    pub(super) fn answers_expected_until(&self, facts: &Facts) -> Option<Timestamp> {
        let asked = self.sounded_out_at.filter(|at| facts.now.since(*at) < facts.timing().check_timeout)?;
        let until = |id: MemberId| {
            let record = facts.contacts.get(&id).filter(|record| record.echoed(|_| true) < Some(asked))?;
            let wait = if self.signs.is_looking_at(&id) { PROOF_MAX } else { ANSWER_MAX };
            Some(
                asked
                    + (record.link().rtt().unwrap_or_default() * 4 + wait).min(facts.timing().check_timeout),
            )
        };
        facts
            .others()
            .map(|m| m.id)
            .filter(|id| !self.is_suspect(id))
            .filter_map(until)
            .find(|at| *at > facts.now)
    }

    /// Repeats the looks that are due.
    pub(super) fn repeat_looks(&mut self, facts: &Facts, out: &mut Outbox) {
        for again in signs::take_due(facts.now, &mut self.peers) {
            if self.is_worth_a_look(facts, again.member) {
                self.signs.connect(facts, again, out);
            }
        }
    }

    /// Whether this member may accuse it, and nobody sees to it already: itself, or another whose word has just come.
    fn is_worth_a_look(&self, facts: &Facts, member: MemberId) -> bool {
        let peer = self.peers.of(&member);
        let is_checked = peer.final_check.is_some() || self.verifications.is_running(&member);
        let is_accused = peer.accusations.is_any_recent(facts.now, facts.timing().heartbeat_interval);
        // Only the watcher can bring proof, so it goes on whatever the others do.
        self.may_prove(facts, &member) || self.may_accuse(facts, &member) && !is_checked && !is_accused
    }
}

pub(super) fn is_fast(facts: &Facts) -> bool {
    facts.timing().crash_detection == CrashDetection::Fast
}
