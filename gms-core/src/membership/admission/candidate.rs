//! Tests that one queued joiner is reachable, before the coordinator admits it.
//!
//! The joiner must respond to a heartbeat request (a datagram) and to a probe (a fresh
//! connection). Both are retried until a deadline, after which the join is rejected.
//!
//! A restarted process has a new id, but its old incarnation may still be listed at the same
//! address. The probe then asks for the old id. A response with the joiner's id proves both that
//! the joiner is reachable and that the old member is dead, so one view change swaps them.

use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;

use crate::evidence::{Evidence, ProbeOutcome, Reason, Verdict};
use crate::facts::Facts;
use crate::io::outbox::Outbox;
use crate::io::{CheckTarget, ProbeId, ReplyHandle};
use crate::member::{Member, MemberId, canonical};
use crate::message::{CheckRequest, DatagramBody, JoinRefusal, RequestId};
use crate::time::Timestamp;
use crate::view::Crashed;

use super::{JoinRequest, rejection};

/// Shortest time between two tries to reach a joiner.
const TRY_AGAIN_MIN: Duration = Duration::from_millis(10);
/// The least time that a joiner gets to respond. On a busy machine a handshake may outlast a short
/// member timeout, and a late rejection does no harm.
const RESPONSE_TIMEOUT_MIN: Duration = Duration::from_secs(2);

/// What the queue should do with a joiner after an input.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum QueueAction {
    /// Keep it queued.
    Waits,
    /// Drop it silently: another process has its address, or it has joined another cluster.
    Vanished,
    /// Reject it.
    Refused(JoinRefusal),
}

/// A running probe, with the member id that it asks for.
#[derive(Clone, Copy, Debug)]
struct JoinerProbe {
    id: ProbeId,
    started: Timestamp,
    target: MemberId,
}

/// A fresh connection on which the joiner answered.
#[derive(Clone, Copy, Debug)]
struct Connected {
    started: Timestamp,
    at: Timestamp,
    /// The id that the probe asked for: the joiner's or its old incarnation's.
    target: MemberId,
}

/// A queued joiner and the state of its tests.
#[derive(Debug)]
pub(super) struct QueuedJoiner {
    pub(super) member: Arc<Member>,
    /// The connection of its newest join.
    pub(super) reply: ReplyHandle,
    pub(super) arrived: Timestamp,
    /// Whether the joiner connected from its advertised host, or has responded there. Until then
    /// the address may belong to an unrelated host.
    pub(super) is_reached: bool,
    /// Whether the joiner conflicts with a remaining member, as by name. Computed once per view.
    pub(super) is_blocked: bool,
    /// When the current tests started.
    tests_started_at: Timestamp,
    request: RequestId,
    heard_at: Option<Timestamp>,
    connected: Option<Connected>,
    probe: Option<JoinerProbe>,
    /// The current member at the joiner's address, presumably its old incarnation.
    old: Option<MemberId>,
    due: Timestamp,
    /// When to recheck a conflict over the joiner's name.
    name_due: Timestamp,
}

impl QueuedJoiner {
    pub(super) fn new(now: Timestamp, join: &JoinRequest<'_>) -> Self {
        Self {
            member: Arc::new(with_canonical_addresses(join.member.clone())),
            reply: join.reply,
            arrived: now,
            is_reached: join.is_from_its_host(),
            is_blocked: false,
            tests_started_at: now,
            request: RequestId::default(),
            heard_at: None,
            connected: None,
            probe: None,
            old: None,
            due: now,
            name_due: Timestamp::FAR_FUTURE,
        }
    }

    /// Whether a repeated join request carries the same member record as the first.
    pub(super) fn is_same_record(&self, member: &Member) -> bool {
        *self.member == with_canonical_addresses(member.clone())
    }

    pub(super) fn due(&self) -> Timestamp {
        self.due.min(self.name_due)
    }

    /// Rejects the joiner once the member with the same name turns out to be alive or silent.
    //= docs/protocol.md#vw-11
    pub(super) fn recheck_name(&mut self, facts: &Facts) -> QueueAction {
        if facts.now < self.name_due {
            return QueueAction::Waits;
        }
        self.schedule_name_recheck(facts);
        rejection::of_name(facts, &self.member, self.arrived).map_or(QueueAction::Waits, QueueAction::Refused)
    }

    fn schedule_name_recheck(&mut self, facts: &Facts) {
        let is_held = rejection::namesake(facts, &self.member).is_some();
        self.name_due = if is_held { try_again(facts) } else { Timestamp::FAR_FUTURE };
    }

    pub(super) fn is_probed_by(&self, probe: ProbeId) -> bool {
        self.probe.is_some_and(|p| p.id == probe)
    }

    /// Whether the joiner has passed both tests, and its old incarnation (if any) has been silent
    /// since the probe started.
    //= docs/protocol.md#vw-12
    pub(super) fn is_proved(&self, facts: &Facts) -> bool {
        self.heard_at.is_some() && self.is_connected(facts)
    }

    fn is_connected(&self, facts: &Facts) -> bool {
        let Some(connected) = self.connected else { return false };
        let Some(old) = self.old.filter(|old| facts.view.contains(old)) else { return true };
        let contact = facts.contacts.get(&old).and_then(|record| record.real_last_contact());
        connected.target == old && contact.is_none_or(|at| at < connected.started)
    }

    /// Returns the joiner's old incarnation, with the evidence that its process is gone.
    //= docs/protocol.md#vw-12
    pub(super) fn replaced(&self, facts: &Facts) -> Option<Crashed> {
        let old = self.old.filter(|old| facts.view.contains(old))?;
        let connected = self.connected?;
        let silent_for = facts.contacts.get(&old).map(|record| record.silence(facts.now)).unwrap_or_default();
        let evidence = Evidence {
            checker: facts.me.id,
            reason: Reason::Replaced,
            accusations: Vec::new(),
            more_accusations: 0,
            silent_for,
            check_took: connected.at.since(connected.started),
            requests_sent: 0,
            probe: Some(ProbeOutcome::Other(self.member.id)),
            verifiers: Vec::new(),
            verdict: Verdict::Gone,
            removal_votes: Vec::new(),
        };
        Some(Crashed { member: old, evidence: Arc::new(evidence) })
    }

    /// Handles a repeated join request. The response will go to the newest connection.
    pub(super) fn handle_join_again(
        &mut self,
        facts: &Facts,
        reply: ReplyHandle,
        rng: &mut Rng,
        out: &mut Outbox,
    ) {
        self.reply = reply;
        if !self.is_reached {
            self.send_tests(facts, out);
        } else if self.heard_at.is_some() && self.connected.is_some() && !self.is_proved(facts) {
            // The old incarnation has been heard since the probe, so the proof no longer holds.
            self.start_over(facts, rng, out);
        }
    }

    /// Starts the tests, or restarts them if a different member now has the joiner's address.
    pub(super) fn follow_view(&mut self, facts: &Facts, rng: &mut Rng, out: &mut Outbox) {
        self.schedule_name_recheck(facts);
        let occupant = facts.view.records().find(|m| rejection::share_address(m, &self.member));
        let old = occupant.map(|m| m.id);
        let is_new = self.request == RequestId::default();
        if is_new || (old.is_some() && old != self.old) {
            self.old = old;
            if is_new || self.is_reached {
                self.start_over(facts, rng, out);
            }
        }
        let staying = facts.view.records().filter(|m| self.old != Some(m.id));
        self.is_blocked = rejection::clashes(staying, &self.member);
    }

    /// Discards the results and runs both tests again.
    pub(super) fn start_over(&mut self, facts: &Facts, rng: &mut Rng, out: &mut Outbox) {
        self.stop(out);
        self.request = RequestId(rng.u64(1..));
        self.heard_at = None;
        self.connected = None;
        self.tests_started_at = facts.now;
        self.send_tests(facts, out);
    }

    /// Cancels the running probe.
    pub(super) fn stop(&mut self, out: &mut Outbox) {
        if let Some(probe) = self.probe.take() {
            out.stop_probe(probe.id);
        }
    }

    pub(super) fn handle_heartbeat(&mut self, facts: &Facts, request: RequestId) {
        if request == self.request && self.heard_at.is_none() {
            self.heard_at = Some(facts.now);
            if !self.is_reached {
                // The response verifies the address, so the probe may start now.
                (self.is_reached, self.due) = (true, facts.now);
            }
            self.schedule_retest(facts);
        }
    }

    pub(super) fn handle_probe_done(&mut self, facts: &Facts, outcome: ProbeOutcome) -> QueueAction {
        let Some(probe) = self.probe.take() else { return QueueAction::Waits };
        let requested_for_joiner = probe.target == self.member.id;
        match outcome {
            // We asked for the old incarnation, and it responded (`Sick` means that its application
            // hangs). It is alive, so the address is taken.
            ProbeOutcome::Ok | ProbeOutcome::Sick if !requested_for_joiner => return self.reject_address(),
            ProbeOutcome::Other(id) if id != self.member.id => return QueueAction::Vanished,
            // It has got into another cluster meanwhile.
            ProbeOutcome::Elsewhere => return QueueAction::Vanished,
            ProbeOutcome::Ok | ProbeOutcome::Joining | ProbeOutcome::Other(_) => {
                let JoinerProbe { started, target, .. } = probe;
                self.connected = Some(Connected { started, at: facts.now, target });
                self.schedule_retest(facts);
            }
            _ => {}
        }
        QueueAction::Waits
    }

    /// Retries unanswered tests until the deadline, and repeats tests whose results have expired.
    pub(super) fn handle_timeout(&mut self, facts: &Facts, rng: &mut Rng, out: &mut Outbox) -> QueueAction {
        if facts.now < self.due {
            return QueueAction::Waits;
        }
        if self.is_proved(facts) {
            self.start_over(facts, rng, out);
        } else if facts.now >= self.given_up_at(facts) {
            let endpoint = self.member.endpoint;
            let deaf = if self.heard_at.is_none() { endpoint.addr } else { endpoint.check_addr };
            return QueueAction::Refused(JoinRefusal::Unreachable(deaf.to_string()));
        } else {
            self.send_tests(facts, out);
        }
        QueueAction::Waits
    }

    /// Sends the tests that the joiner has not passed yet.
    //= docs/protocol.md#vw-12
    fn send_tests(&mut self, facts: &Facts, out: &mut Outbox) {
        let timing = facts.timing();
        let id = self.member.id;
        if self.heard_at.is_none() {
            let body = DatagramBody::HeartbeatRequest {
                target: id,
                request: self.request,
                reason: Reason::Requested,
            };
            out.datagram_to(self.member.endpoint.addr, id.short(), body);
        }
        if !self.is_reached {
            // An unverified address gets one datagram per join request, to prevent amplification.
            self.due = self.given_up_at(facts);
            return;
        }
        if self.probe.is_none() && !self.is_connected(facts) {
            // If the view lists an old incarnation at this address, ask for that id. A restarted
            // process responds with its new id, so it is reachable and the old one is dead.
            let target = self.old.filter(|old| facts.view.contains(old)).unwrap_or(id);
            let request = CheckRequest { cluster: facts.view.cluster(), target, view: facts.view.id() };
            let address = self.member.endpoint.check_addr;
            // Early timeouts are short, so a lost packet costs little. They grow for a slow joiner.
            let span = timing.check_timeout.max(facts.now.since(self.tests_started_at));
            let probe = out.start_probe(CheckTarget { address, request }, span);
            self.probe = Some(JoinerProbe { id: probe, started: facts.now, target });
        }
        self.due = try_again(facts).min(self.given_up_at(facts));
    }

    fn given_up_at(&self, facts: &Facts) -> Timestamp {
        self.tests_started_at + facts.timing().member_timeout.max(RESPONSE_TIMEOUT_MIN)
    }

    /// Schedules a retest one member timeout after success: the joiner may die in the queue.
    fn schedule_retest(&mut self, facts: &Facts) {
        if self.is_proved(facts) {
            self.due = facts.now + facts.timing().member_timeout;
        }
    }

    fn reject_address(&self) -> QueueAction {
        QueueAction::Refused(JoinRefusal::AddressInUse(self.member.endpoint.addr.to_string()))
    }
}

/// Returns the time of the next retry.
fn try_again(facts: &Facts) -> Timestamp {
    facts.now + (facts.timing().check_timeout / 4).max(TRY_AGAIN_MIN)
}

fn with_canonical_addresses(mut member: Member) -> Member {
    member.endpoint.addr = canonical(member.endpoint.addr);
    member.endpoint.check_addr = canonical(member.endpoint.check_addr);
    member
}
