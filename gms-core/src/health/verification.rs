//! The verifier's side of a final check: tests a suspect on behalf of another member.
//!
//! Before the checker (normally the coordinator) removes a suspect, it asks two verifiers to try
//! their own network paths, as in SWIM's indirect probe. A verifier sends the suspect heartbeat
//! requests, opens a connection to it, and reports each new finding. Replies can be lost, so it
//! keeps the finding until the check timeout, and sends it again if the request is repeated.

use std::time::Duration;

use fastrand::Rng;

use crate::evidence::{Finding, ProbeOutcome, Reason};
use crate::facts::Facts;
use crate::facts::contacts::Contact;
use crate::health::heartbeat_request::{ATTEMPTS, HeartbeatRequest, finding};
use crate::io::ProbeId;
use crate::io::outbox::Outbox;
use crate::member::MemberId;
use crate::message::{CheckId, DatagramBody};
use crate::time::Timestamp;

/// Maximum number of concurrent verifications, unless the view has more members. In a large view,
/// the few voters must verify all members that die with their neighbours.
const VERIFICATIONS_MAX: usize = 64;

#[derive(Debug)]
struct Verification {
    checker: MemberId,
    check: CheckId,
    request: HeartbeatRequest,
    finding: Option<Finding>,
    /// Whether the suspect reported that it is sick, which makes further requests pointless.
    is_sick: bool,
}

/// The verifications that run.
#[derive(Debug, Default)]
pub(super) struct Verifications {
    running: Vec<Verification>,
}

impl Verifications {
    /// Starts a verification, or responds to a repeated request with the finding so far.
    //= docs/protocol.md#fd-19
    pub(super) fn handle_request(
        &mut self,
        facts: &Facts,
        contact: &Contact,
        (check, suspect): (CheckId, MemberId),
        rng: &mut Rng,
        out: &mut Outbox,
    ) {
        let checker = contact.from;
        if suspect == checker || !facts.is_other(&suspect) {
            return;
        }
        if let Some(known) = self.running.iter().find(|v| v.checker == checker && v.check == check) {
            known.reply(out);
            return;
        }
        let is_same = |v: &Verification| v.checker == checker && v.request.target == suspect;
        // A reordered request may belong to an old check, so it must not replace the running one.
        if !contact.fresh && self.running.iter().any(is_same) {
            return;
        }
        self.end(is_same, out);
        if self.running.len() >= VERIFICATIONS_MAX.max(facts.view.len()) {
            return;
        }
        let request = HeartbeatRequest::new(facts, rng, suspect, Reason::Silent);
        let mut verification = Verification { checker, check, request, finding: None, is_sick: false };
        verification.send_requests(facts, out);
        self.running.push(verification);
    }

    /// Whether a verification of `id` is running.
    pub(super) fn is_running(&self, id: &MemberId) -> bool {
        self.running.iter().any(|v| v.request.target == *id)
    }

    /// Reports the sender as alive if it sent the message after its verification started.
    pub(super) fn handle_contact(&mut self, contact: &Contact, out: &mut Outbox) {
        for v in self.running.iter_mut().filter(|v| v.request.target == contact.from) {
            if v.request.matches_response(contact) {
                v.find(Finding::Alive, out);
            }
        }
    }

    /// Handles a connection's outcome. Returns whether a verification opened it.
    pub(super) fn handle_probe_done(
        &mut self,
        facts: &Facts,
        probe: ProbeId,
        outcome: ProbeOutcome,
        out: &mut Outbox,
    ) -> bool {
        let Some(v) = self.running.iter_mut().find(|v| v.request.probe == Some(probe)) else { return false };
        v.request.probe = None;
        planted!(ResetIsRefusal => if outcome == ProbeOutcome::Reset { v.find(Finding::Refused, out); return true; });
        match finding(facts, outcome) {
            Some(finding) => v.find(finding, out),
            None if outcome == ProbeOutcome::Reset => v.request.handle_reset(facts, out),
            None => v.is_sick |= outcome == ProbeOutcome::Sick,
        }
        true
    }

    /// When to ask again or to end.
    pub(super) fn poll_timeout(&self) -> Option<Timestamp> {
        self.running.iter().map(|v| v.request.ends.min(v.request.next_at)).min()
    }

    /// Repeats requests, and reports `Silent` for verifications that time out without a finding.
    pub(super) fn handle_timeout(&mut self, facts: &Facts, out: &mut Outbox) {
        for v in &mut self.running {
            if facts.now >= v.request.ends && v.finding.is_none() {
                v.find(Finding::Silent, out);
            } else if facts.now < v.request.ends && facts.now >= v.request.next_at {
                v.send_requests(facts, out);
            }
        }
        self.end(|v| facts.now >= v.request.ends, out);
    }

    /// Extends the deadlines by a pause of this process.
    //= docs/protocol.md#fd-26
    pub(super) fn handle_pause(&mut self, pause: Duration) {
        for v in &mut self.running {
            v.request.move_by(pause);
        }
    }

    /// Ends the verifications whose checker or suspect was removed.
    pub(super) fn handle_view_installed(&mut self, facts: &Facts, out: &mut Outbox) {
        self.end(|v| !facts.view.contains(&v.checker) || !facts.view.contains(&v.request.target), out);
    }

    fn end(&mut self, which: impl Fn(&Verification) -> bool, out: &mut Outbox) {
        self.running.extract_if(.., |v| which(v)).for_each(|mut v| v.request.disconnect(out));
    }
}

impl Verification {
    /// Sends a heartbeat request and opens a connection, unless the finding is final.
    fn send_requests(&mut self, facts: &Facts, out: &mut Outbox) {
        if self.is_sick || self.finding == Some(Finding::Alive) || self.request.sent == ATTEMPTS {
            self.request.skip(facts.now);
            return;
        }
        self.request.send(facts.now, out);
        if self.finding.is_none() {
            self.request.connect(facts, self.request.ends.since(facts.now), out);
        }
    }

    /// Sends `finding` to the checker if it is new.
    fn find(&mut self, finding: Finding, out: &mut Outbox) {
        if self.finding == Some(finding) {
            return;
        }
        self.finding = Some(finding);
        self.request.disconnect(out);
        self.reply(out);
    }

    fn reply(&self, out: &mut Outbox) {
        if let Some(finding) = self.finding {
            let body = DatagramBody::VerifyReply { check: self.check, suspect: self.request.target, finding };
            out.datagram(self.checker, body);
        }
    }
}

#[cfg(test)]
mod tests;
