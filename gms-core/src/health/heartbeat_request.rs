//! The heartbeat request: asks a silent member directly whether it is alive.
//!
//! Missing heartbeats may only be packet loss. So the request goes out four times under one id,
//! spread evenly over the check timeout, and the member responds with a heartbeat. A member's
//! watcher in the ring sends only these datagrams. The coordinator's final check also sends a
//! *probe*, the same request on a new connection.
//!
//! The hard case is a heartbeat that was still in flight when its sender died. A message proves
//! life only if it names the request, or acks a datagram that we sent since the request started.

use std::time::Duration;

use fastrand::Rng;

use crate::evidence::{Finding, ProbeOutcome, Reason};
use crate::facts::Facts;
use crate::facts::contacts::Contact;
use crate::io::outbox::Outbox;
use crate::io::{CheckTarget, ProbeId};
use crate::member::MemberId;
use crate::message::{Answers, CheckRequest, DatagramBody, RequestId};
use crate::time::Timestamp;

/// Number of requests per check timeout. Three of them may be lost.
pub(super) const ATTEMPTS: u8 = 4;

/// One heartbeat request, with its retransmissions and its deadline.
#[derive(Debug)]
pub(super) struct HeartbeatRequest {
    pub(super) target: MemberId,
    pub(super) reason: Reason,
    pub(super) id: RequestId,
    pub(super) started_at: Timestamp,
    pub(super) ends: Timestamp,
    /// The time between two requests.
    pub(super) step: Duration,
    pub(super) next_at: Timestamp,
    /// The number of datagrams sent.
    pub(super) sent: u8,
    /// The running probe.
    pub(super) probe: Option<ProbeId>,
    was_reset: bool,
}

impl HeartbeatRequest {
    /// Creates a request whose first datagram is due now.
    pub(super) fn new(facts: &Facts, rng: &mut Rng, target: MemberId, reason: Reason) -> Self {
        let span = facts.timing().check_timeout;
        Self {
            target,
            reason,
            id: RequestId(rng.u64(..)),
            started_at: facts.now,
            ends: facts.now + span,
            step: span / u32::from(ATTEMPTS),
            next_at: facts.now,
            sent: 0,
            probe: None,
            was_reset: false,
        }
    }

    /// Restarts the request under the same id.
    pub(super) fn restart(&mut self, facts: &Facts) {
        self.started_at = facts.now;
        self.ends = facts.now + facts.timing().check_timeout;
        self.next_at = facts.now;
        self.sent = 0;
    }

    /// Sends the request in a datagram, and schedules the next one.
    //= docs/protocol.md#fd-8
    pub(super) fn send(&mut self, now: Timestamp, out: &mut Outbox) {
        let Self { target, id: request, reason, .. } = *self;
        out.datagram(target, DatagramBody::HeartbeatRequest { target, request, reason });
        self.skip(now);
        self.sent = self.sent.saturating_add(1);
    }

    /// Schedules the next datagram without sending this one.
    pub(super) fn skip(&mut self, now: Timestamp) {
        self.next_at = now + self.step;
    }

    /// Starts a probe with the timeout `left`, unless one is running.
    //= docs/protocol.md#fd-19
    pub(super) fn connect(&mut self, facts: &Facts, left: Duration, out: &mut Outbox) {
        if self.probe.is_none()
            && let Some(target) = check_target(facts, &self.target)
        {
            self.probe = Some(out.start_probe(target, left));
        }
    }

    /// Retries the probe once after a connection reset. A stopped process may just have been
    /// killed, which resets its connections. The retry is then refused, which is evidence.
    //= docs/protocol.md#fd-19
    pub(super) fn handle_reset(&mut self, facts: &Facts, out: &mut Outbox) {
        if !std::mem::replace(&mut self.was_reset, true) {
            self.connect(facts, self.ends.since(facts.now).max(self.step), out);
        }
    }

    /// Cancels the probe.
    pub(super) fn disconnect(&mut self, out: &mut Outbox) {
        if let Some(probe) = self.probe.take() {
            out.stop_probe(probe);
        }
    }

    /// Whether `contact` shows that the member was alive after the request started.
    pub(super) fn matches_response(&self, contact: &Contact) -> bool {
        is_proof_of_life(contact, self.started_at, self.id)
    }

    /// Extends the deadlines by the time for which this process was paused.
    //= docs/protocol.md#fd-18
    pub(super) fn move_by(&mut self, pause: Duration) {
        self.next_at = self.next_at + pause;
        self.ends = self.ends + pause;
    }
}

/// Returns the address and request for a probe of `suspect`.
pub(super) fn check_target(facts: &Facts, suspect: &MemberId) -> Option<CheckTarget> {
    let address = facts.view.member(suspect)?.endpoint.check_addr;
    let request = CheckRequest { cluster: facts.view.cluster(), target: *suspect, view: facts.view.id() };
    Some(CheckTarget { address, request })
}

/// Returns what a probe's outcome says about its target, if anything.
//= docs/protocol.md#fd-19
pub(super) fn finding(facts: &Facts, outcome: ProbeOutcome) -> Option<Finding> {
    match outcome {
        ProbeOutcome::Ok => Some(Finding::Alive),
        ProbeOutcome::Refused => Some(Finding::Refused),
        ProbeOutcome::Other(other) if !facts.is_me(&other) => Some(Finding::Other(other)),
        // An accepted connection alone says nothing: the kernel accepts for a stopped process.
        _ => None,
    }
}

/// Whether a message shows that its sender was alive after `started_at`.
//= docs/protocol.md#fd-20
pub(super) fn is_proof_of_life(contact: &Contact, started_at: Timestamp, request: RequestId) -> bool {
    let responded = contact.answers == Answers::Request(request);
    let heard_since = contact.sent_after().is_some_and(|sent| sent >= started_at);
    // A sick sender never counts as alive. A sender without a quorum does. Voters stop
    // acking a member when they vote to remove it, so a wrong verdict can itself cost the member
    // its quorum. The member must still be able to refute that verdict.
    contact.fresh && !contact.flags.sick && (responded || heard_since)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::facts::contacts::Proof;
    use crate::testing::*;

    #[test]
    fn what_proves_life_table() {
        let started_at = Timestamp::from_millis(50);
        let requested = RequestId(3);
        let is_sick = Flags { sick: true, ..Flags::default() };
        let isolated = Flags { isolated: true, ..Flags::default() };
        let other = Answers::Request(RequestId(4));
        // answers, fresh, flags, sent after (ms), proof?
        let table = [
            (Answers::Request(requested), true, Flags::default(), None, true),
            (Answers::Request(requested), true, isolated, None, true),
            (Answers::Request(requested), true, is_sick, None, false),
            (Answers::Request(requested), false, Flags::default(), None, false),
            (other, true, Flags::default(), None, false),
            (Answers::Nothing, true, Flags::default(), Some(50), true),
            (Answers::Nothing, true, Flags::default(), Some(49), false),
            (Answers::Nothing, true, isolated, Some(60), true),
            (Answers::Nothing, true, isolated, Some(49), false),
            (Answers::Nothing, true, is_sick, Some(60), false),
            (Answers::Nothing, false, Flags::default(), Some(60), false),
        ];
        for (answers, fresh, flags, sent_after, expected) in table {
            let contact = Contact {
                from: id(1),
                at: Timestamp::from_millis(70),
                counts: fresh && !flags.sick && !flags.isolated,
                fresh,
                flags,
                answers,
                proof: sent_after.map(|sent| Proof { sent: at(sent), uncounted: Duration::ZERO }),
            };
            assert_eq!(is_proof_of_life(&contact, started_at, requested), expected, "{contact:?}");
        }
    }
}
