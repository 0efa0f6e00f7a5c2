//! Turns crash signals into accusations, so that a crash is found within milliseconds.
//!
//! There are two signals: an ICMP error for a datagram, and the end of the *watch connection* that
//! each member holds to its ring successor. Either starts a *probe*, a request on a new connection.
//! If that is refused, this member accuses the suspect at once. The coordinator then pings all
//! members to find others that died at the same time.
//!
//! A watch connection that the peer's kernel closes can also be *proof of death*, reported as
//! `Reason::Disconnected`. It lets the peer's jobs and locks fail over without a wait. The proof may
//! arrive after the first accusation. So the watcher keeps the connection to a suspect open, and
//! accuses it again when it has the proof. If the proof comes first, it gives the checker a
//! [`head_start`].

use std::net::SocketAddr;
use std::time::Duration;

use crate::config::{AUTO_RECIPIENTS_VIEW_MAX, CrashDetection};
use crate::evidence::{Finding, ProbeOutcome, Reason};
use crate::facts::Facts;
use crate::health::verdict::PROOF_MAX;
use crate::health::{checker, crash_signals, head_start, ring};
use crate::io::outbox::Outbox;
use crate::io::{ProbeId, WatchId};
use crate::member::MemberId;
use crate::message::{Answers, DatagramBody, RequestId};
use crate::model::proof::{NoProof, WatchReport};
use crate::time::Timestamp;
use crate::view::reach;

use super::Health;

/// How long a removal waits for responses to the pings, in addition to four round trips.
const RESPONSE_WAIT_MAX: Duration = Duration::from_millis(10);

impl Health {
    /// Handles a watch connection that ended, or could not be opened. Returns the member, if its head start began here.
    pub(crate) fn handle_watch_ended(
        &mut self,
        facts: &Facts,
        watch: WatchId,
        report: WatchReport,
        out: &mut Outbox,
    ) -> Option<MemberId> {
        let member = self.crash_signals.handle_watch_ended(facts, watch, report)?;
        // Go on even if others have accused the member: only its watcher can have proof.
        if self.may_suspect(facts, &member) {
            self.crash_signals.probe(facts, &mut self.peers, member, out);
            let has_begun = self.may_prove(facts, &member) && self.give_hint(facts, member, out);
            return has_begun.then_some(member);
        }
        if self.may_prove(facts, &member) {
            self.raise(facts, &[member], Reason::Disconnected, None, out);
        }
        None
    }

    /// Tells the voter that will check `member` of our proof. Returns whether a head start began here.
    //= docs/protocol.md#fd-43
    fn give_hint(&mut self, facts: &Facts, member: MemberId, out: &mut Outbox) -> bool {
        // In a large view, the removal waits longer for further deaths than a head start would save.
        if reach::is_large(&facts.view) {
            return false;
        }
        let mut voters = facts.view.voters().map(|voter| voter.id);
        let Some(checker) = voters.find(|id| *id != member && !self.is_suspect(id)) else { return false };
        if facts.is_me(&checker) {
            return self.handle_death_hint(facts, checker, member, out);
        }
        out.datagram(checker, DatagramBody::death_hint(member));
        false
    }

    /// Begins a head start, since `watcher` has proof against `member`. Returns whether it did.
    //= docs/protocol.md#fd-43
    pub(crate) fn handle_death_hint(
        &mut self,
        facts: &Facts,
        watcher: MemberId,
        member: MemberId,
        out: &mut Outbox,
    ) -> bool {
        planted!(HintIsRefusal => {
            let (reason, silent_for) = (Reason::Disconnected, Duration::ZERO);
            let request = crate::message::SuspectRequest { member, reason, silent_for, replaced_by: None };
            let (flags, id) = (crate::message::Flags::default(), crate::message::AccusationId(self.rng.u64(..)));
            self.handle_suspect_members(facts, watcher, flags, id, &[request], out);
        });
        let may_check = is_fast(facts) && facts.view.is_voter(&facts.me.id);
        let is_new = member != watcher && !self.peers.of(&member).is_in_question();
        if !may_check || !is_new || !self.may_suspect(facts, &member) {
            return false;
        }
        head_start::begin(facts, &mut self.peers, member, watcher, &mut self.rng, out);
        self.ping_all(facts, out);
        true
    }

    /// Returns the member that must respond to the handshake of `watch`.
    pub(crate) fn handshake_of(&self, watch: WatchId) -> Option<MemberId> {
        self.crash_signals.handshake_of(watch)
    }

    /// Why this member's own watch connection gave the coordinator no proof against `member`.
    pub(crate) fn missing_proof(&self, member: &MemberId) -> NoProof {
        self.crash_signals.proof(member).err().unwrap_or(NoProof::Unreported)
    }

    /// Probes the members of whose death `suspect` gave a hint, since its accusation may never come.
    pub(super) fn probe_hinted(&mut self, facts: &Facts, suspect: &MemberId, out: &mut Outbox) {
        for member in head_start::hinted_by(&self.peers, suspect) {
            self.crash_signals.probe(facts, &mut self.peers, member, out);
        }
    }

    /// Whether this member has proof against `member`, has not accused it yet, and may do so.
    //= docs/protocol.md#fd-34
    fn may_prove(&self, facts: &Facts, member: &MemberId) -> bool {
        let may_accuse_again = self.awaits_proof(member) && !facts.isolated && !facts.sick;
        self.crash_signals.proof(member).is_ok() && (self.may_suspect(facts, member) || may_accuse_again)
    }

    /// Whether this member has accused `member` without proof of death.
    fn awaits_proof(&self, member: &MemberId) -> bool {
        let reason = self.peers.of(member).suspicion.map(|suspicion| suspicion.reason);
        matches!(reason, Some(Reason::Refused | Reason::Replaced | Reason::Silent))
    }

    /// Handles an ICMP error for a datagram to `to`.
    //= docs/protocol.md#fd-30
    pub(crate) fn handle_unreachable(&mut self, facts: &Facts, to: SocketAddr, out: &mut Outbox) {
        if !is_fast(facts) {
            return;
        }
        let Some(member) = facts.others().find(|m| m.endpoint.addr == to).map(|m| m.id) else { return };
        if let Some(ended) = checker::handle_unreachable(facts, &mut self.peers, &member, out) {
            return self.conclude(facts, ended, facts.me.id, out);
        }
        head_start::handle_unreachable(facts, &mut self.peers, &member);
        // A head start's own request draws such an error. A probe would race with the watcher's accusation.
        if self.peers.of(&member).head_start.is_none() && self.should_probe(facts, member) {
            self.crash_signals.probe(facts, &mut self.peers, member, out);
        }
    }

    /// Points the watch connection at the member that we now watch.
    pub(super) fn update_watch_connection(&mut self, facts: &Facts, out: &mut Outbox) {
        // We may suspect a dying process before its watch connection closes: it may close its
        // listener first, or fall silent while it stops. If we switched to the next member now, we
        // would miss the proof of death.
        if self.crash_signals.connected_to().is_some_and(|member| self.awaits_proof(&member)) {
            return;
        }
        let subject = if is_fast(facts) { ring::watched_index(facts, &self.peers) } else { None };
        let subject = subject.map(|index| facts.contacts.at(index).id());
        self.crash_signals.follow(facts, subject, out);
    }

    /// Acts on a probe's outcome. Returns `false` if no crash signal started that probe.
    //= docs/protocol.md#fd-29
    pub(super) fn handle_crash_probe_done(
        &mut self,
        facts: &Facts,
        probe: ProbeId,
        outcome: ProbeOutcome,
        out: &mut Outbox,
    ) -> bool {
        let found = self.crash_signals.handle_probe_done(facts, &mut self.peers, probe, outcome);
        let Some((member, finding)) = found else { return false };
        match finding {
            Some(Finding::Alive) => self.peers.reconsider(),
            Some(Finding::Refused | Finding::Other(_)) if self.may_prove(facts, &member) => {
                self.raise(facts, &[member], Reason::Disconnected, None, out);
            }
            Some(Finding::Other(other)) => self.handle_replaced(facts, member, other, out),
            Some(Finding::Refused) if self.may_suspect(facts, &member) => {
                self.raise(facts, &[member], Reason::Refused, None, out);
            }
            Some(Finding::Refused | Finding::Silent) => {}
            // The probe was inconclusive, so fall back on heartbeat requests.
            None => ring::start_check_now(facts, &mut self.peers, member, &mut self.rng, out),
        }
        true
    }

    /// Pings all members after a crash. Datagrams to other dead processes cause ICMP errors.
    //= docs/protocol.md#fd-33
    pub(super) fn ping_all(&mut self, facts: &Facts, out: &mut Outbox) {
        let is_recent = |at| facts.now.since(at) < facts.timing().heartbeat_interval;
        if !is_fast(facts) || self.pinged_all_at.is_some_and(is_recent) {
            return;
        }
        self.pinged_all_at = Some(facts.now);
        let request = RequestId(self.rng.u64(..));
        for target in facts.others().map(|m| m.id) {
            if self.is_suspect(&target) || self.peers.of(&target).head_start.is_some() {
                continue;
            }
            // Responses let the removal go ahead without waiting for further deaths. In a large
            // view, reading them all would take longer than that wait, so request none.
            let wants_response =
                facts.view.len() <= AUTO_RECIPIENTS_VIEW_MAX && self.peers.of(&target).final_check.is_none();
            let body = if wants_response {
                DatagramBody::HeartbeatRequest { target, request, reason: Reason::Requested }
            } else {
                DatagramBody::Heartbeat { answers: Answers::Nothing }
            };
            out.datagram(target, body);
        }
    }

    /// Returns until when a removal waits for pinged members that have not responded.
    //= docs/protocol.md#vw-1
    pub(super) fn responses_expected_until(&self, facts: &Facts) -> Option<Timestamp> {
        let requested =
            self.pinged_all_at.filter(|at| facts.now.since(*at) < facts.timing().check_timeout)?;
        let until = |id: MemberId| {
            let record = facts.contacts.get(&id).filter(|record| record.acked(|_| true) < Some(requested))?;
            let is_probed = self.crash_signals.is_probing(&id) || self.peers.of(&id).head_start.is_some();
            let wait = if is_probed { PROOF_MAX } else { RESPONSE_WAIT_MAX };
            Some(
                requested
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

    /// Retries the probes that were reset and are due again.
    pub(super) fn retry_probes(&mut self, facts: &Facts, out: &mut Outbox) {
        for again in crash_signals::take_due(facts.now, &mut self.peers) {
            if self.should_probe(facts, again.member) {
                self.crash_signals.connect(facts, again, out);
            }
        }
    }

    /// Whether to probe `member`. A running check or a recent accusation makes that unnecessary.
    fn should_probe(&self, facts: &Facts, member: MemberId) -> bool {
        let peer = self.peers.of(&member);
        let is_checked = peer.final_check.is_some() || self.verifications.is_running(&member);
        let is_reported = peer.accusations.is_any_recent(facts.now, facts.timing().heartbeat_interval);
        // Only the watcher can bring proof, so it goes on whatever the others do.
        self.may_prove(facts, &member) || self.may_suspect(facts, &member) && !is_checked && !is_reported
    }
}

pub(super) fn is_fast(facts: &Facts) -> bool {
    facts.timing().crash_detection == CrashDetection::Fast
}
