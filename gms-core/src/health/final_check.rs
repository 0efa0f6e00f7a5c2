//! The final check: the coordinator's last test of a suspect before its removal.
//!
//! An accusation may only mean that the accuser has a bad link. So the checker tries three
//! paths at once: heartbeat requests, a *probe* (a request on a new connection), and two
//! *verifiers*, members that try the same from their hosts. The verdict is:
//!
//! - `Alive` as soon as any path shows a sign of life.
//! - `Gone` if another process responds at the address, or the suspect has joined another cluster.
//!   Refused connections also count, after a grace period and a recheck ([`refusals`]). With
//!   proof of death, the recheck runs beside the probe ([`overlap`]).
//! - `Silent` if the check times out and the suspect has been silent for 1.25 member timeouts.
//!
//! The hard case is a stopped process: its kernel still accepts connections. So only a response
//! counts as a sign of life. The response `Sick`, from a hung application, counts as silence.

mod overlap;
mod refusals;
pub(super) mod verifiers;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;

use crate::evidence::{ACCUSATIONS_MAX, Evidence, Finding, ProbeOutcome, Reason, Verdict};
use crate::facts::Facts;
use crate::facts::contacts::Contact;
use crate::health::heartbeat_request::{ATTEMPTS, HeartbeatRequest};
use crate::health::received_accusations::ActiveAccusation;
use crate::health::verdict::{FinishedCheck, VerdictInForce};
use crate::io::outbox::Outbox;
use crate::io::{CommandToken, ProbeId};
use crate::member::MemberId;
use crate::message::CheckId;
use crate::time::Timestamp;

use overlap::EarlyRecheck;
use verifiers::Verifiers;

/// Maximum number of user commands that wait for one verdict.
const USERS_MAX: usize = 16;

/// How far a check has come. Any stage ends at a sign of life, or at the deadline for `Silent`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum CheckStage {
    /// The checker sends heartbeat requests, probes and requests to the verifiers.
    Asking,
    /// The suspect has responded that it is sick, so further requests are pointless.
    Sick,
    /// Enough connections were refused. The checker sends nothing until the recheck.
    Grace { ends: Timestamp },
    /// The last probe is running.
    Rechecking,
}

/// One final check.
#[derive(Debug)]
pub(super) struct FinalCheck {
    id: CheckId,
    request: HeartbeatRequest,
    /// Whether the verdict may remove the suspect, rather than only inform a user.
    is_official: bool,
    accusations: Vec<ActiveAccusation>,
    /// The number of accusations that did not fit into `accusations`.
    more_accusations: u32,
    /// The user commands that wait for the verdict.
    tokens: Vec<CommandToken>,
    /// Messages that arrive from this time on must have been sent after the check started.
    late_from: Timestamp,
    outcome: Option<ProbeOutcome>,
    /// When our probe was last refused.
    refused_at: Option<Timestamp>,
    verifiers: Verifiers,
    stage: CheckStage,
    early_recheck: EarlyRecheck,
    /// Whether a datagram to the suspect came back as unreachable.
    is_unreachable: bool,
    /// Whether the suspect's watcher, its predecessor in the ring, died at about the time when this
    /// check started.
    has_lost_watcher: bool,
}

impl FinalCheck {
    /// Creates a check of `suspect`. Members in `barred` are not chosen as verifiers.
    pub(super) fn new(
        facts: &Facts,
        (suspect, reason): (MemberId, Reason),
        is_official: bool,
        accusations: Vec<ActiveAccusation>,
        barred: &BTreeSet<MemberId>,
        rng: &mut Rng,
    ) -> Self {
        let is_barred = |id: &MemberId| barred.contains(id);
        let chosen = verifiers::choose(facts, &suspect, &accusations, &is_barred, verifiers::WANTED, rng);
        let id = CheckId(rng.u64(..));
        let mut check = Self {
            id,
            request: HeartbeatRequest::new(facts, rng, suspect, reason),
            is_official,
            accusations: Vec::new(),
            more_accusations: 0,
            tokens: Vec::new(),
            late_from: facts.now + facts.timing().removal_silence(),
            outcome: None,
            refused_at: None,
            verifiers: Verifiers::new(id, suspect, chosen),
            stage: CheckStage::Asking,
            early_recheck: EarlyRecheck::Unwanted,
            is_unreachable: false,
            has_lost_watcher: false,
        };
        for accusation in accusations {
            check.add(accusation);
        }
        check
    }

    /// Turns a [head start](super::head_start) into the check that `accusations` or a user have asked for.
    pub(super) fn adopt(
        &mut self,
        facts: &Facts,
        reason: Reason,
        is_official: bool,
        accusations: Vec<ActiveAccusation>,
    ) {
        self.request.reason = reason;
        self.is_official = is_official;
        for accusation in accusations {
            self.add(accusation);
        }
        // The view may have gained a third member meanwhile.
        self.handle_view_installed(facts);
        self.consider_grace(facts);
    }

    pub(super) const fn id(&self) -> CheckId {
        self.id
    }

    pub(super) const fn is_rechecking(&self) -> bool {
        matches!(self.stage, CheckStage::Rechecking)
    }

    pub(super) const fn is_official(&self) -> bool {
        self.is_official
    }

    pub(super) fn is_probed_by(&self, probe: ProbeId) -> bool {
        self.request.probe == Some(probe) || self.early_recheck == EarlyRecheck::Running(probe)
    }

    /// Adds an accusation to the running check, which makes the check official.
    pub(super) fn add_accusation(&mut self, facts: &Facts, accusation: ActiveAccusation) {
        self.is_official = true;
        self.add(accusation);
        self.consider_grace(facts);
    }

    /// Adds an accusation to the evidence. A repeat only matters if it now has *proof of death*
    /// (`Disconnected`): the watcher saw the suspect's kernel close their connection.
    fn add(&mut self, accusation: ActiveAccusation) {
        if let Some(known) = self.accusations.iter_mut().find(|a| a.by == accusation.by) {
            if accusation.reason == Reason::Disconnected {
                known.reason = accusation.reason;
            }
            return;
        }
        if self.accusations.len() == ACCUSATIONS_MAX {
            self.more_accusations = self.more_accusations.saturating_add(1);
            // Proof of death must be in the evidence, however many accusations came first.
            if accusation.reason == Reason::Disconnected {
                self.accusations[ACCUSATIONS_MAX - 1] = accusation;
            }
        } else {
            self.accusations.push(accusation);
        }
    }

    /// Adds a command that waits for the verdict. Returns `false` if too many wait.
    pub(super) fn add_user(&mut self, token: CommandToken) -> bool {
        let has_room = self.tokens.len() < USERS_MAX;
        if has_room {
            self.tokens.push(token);
        }
        has_room
    }

    /// Sends a heartbeat request, a probe and the requests to the verifiers.
    //= docs/protocol.md#fd-19
    pub(super) fn send_requests(&mut self, facts: &Facts, out: &mut Outbox) {
        // Send nothing once the grace period has started. Over QUIC the recheck needs an ICMP
        // error, and kernels rate-limit those.
        if self.stage != CheckStage::Asking {
            self.request.skip(facts.now);
            return;
        }
        let needs_verifiers = self.request.sent < ATTEMPTS;
        self.request.send(facts.now, out);
        self.start_probe(facts, out);
        if needs_verifiers {
            self.verifiers.send_requests(out);
        }
    }

    /// Replaces a verifier that has become a suspect, if its finding could still matter.
    ///
    /// Otherwise the checks of members that died together would wait on dead verifiers.
    //= docs/protocol.md#fd-19
    pub(super) fn replace_verifier(
        &mut self,
        facts: &Facts,
        verifier: &MemberId,
        barred: &BTreeSet<MemberId>,
        rng: &mut Rng,
        out: &mut Outbox,
    ) {
        if self.stage == CheckStage::Asking {
            self.verifiers.replace(facts, verifier, &self.accusations, barred, rng, out);
        }
    }

    /// Whether `contact` shows that the suspect was alive after the check started.
    pub(super) fn is_alive_by(&self, contact: &Contact) -> bool {
        // A suspect that can't hear us never responds, but may still send heartbeats. No network
        // delays a datagram until `late_from`, so one that arrives later is recent too. It `counts`
        // if it is new, and its sender has a quorum and is not sick.
        self.request.matches_response(contact) || contact.counts && contact.at >= self.late_from
    }

    /// Records a verifier's finding. Returns whether `by` is a verifier of this check.
    pub(super) fn handle_finding(
        &mut self,
        facts: &Facts,
        by: MemberId,
        finding: Finding,
        out: &mut Outbox,
    ) -> bool {
        planted!(AliveIsIgnored => if finding == Finding::Alive { return false; });
        let Some(is_new) = self.verifiers.take(by, finding) else { return false };
        // The verifier found another process at the suspect's address. Confirm that ourselves.
        if is_new && matches!(finding, Finding::Other(other) if other != facts.me.id) {
            self.start_probe(facts, out);
        }
        self.consider_grace(facts);
        true
    }

    pub(super) fn note_finding(&mut self, by: MemberId, finding: Finding) {
        self.verifiers.note(by, finding);
    }

    /// Records the probe's outcome. Returns the verdict if that decides the check.
    pub(super) fn handle_probe_done(
        &mut self,
        facts: &Facts,
        probe: ProbeId,
        outcome: ProbeOutcome,
        out: &mut Outbox,
    ) -> Option<Verdict> {
        if self.early_recheck == EarlyRecheck::Running(probe) {
            return self.handle_early_recheck_done(facts, outcome);
        }
        self.request.probe = None;
        planted!(ResetIsRefusal => if outcome == ProbeOutcome::Reset {
            return self.handle_probe_done(facts, probe, ProbeOutcome::Refused, out);
        });
        planted!(AcceptedIsAlive => if outcome == ProbeOutcome::TimedOut { return Some(Verdict::Alive); });
        planted!(JoinersLive => if outcome == ProbeOutcome::Joining { return Some(Verdict::Alive); });
        match outcome {
            ProbeOutcome::Ok => {
                self.outcome = Some(outcome);
                Some(Verdict::Alive)
            }
            //= docs/protocol.md#fd-21
            ProbeOutcome::Other(other) if !facts.is_me(&other) && other != self.request.target => {
                self.outcome = Some(outcome);
                Some(Verdict::Gone)
            }
            ProbeOutcome::Elsewhere => {
                self.outcome = Some(outcome);
                Some(Verdict::Gone)
            }
            ProbeOutcome::Refused if self.is_rechecking() => Some(Verdict::Gone),
            // The kernel may have rate-limited its ICMP error, so repeat the recheck.
            //= docs/protocol.md#fd-21
            ProbeOutcome::TimedOut if self.is_rechecking() => {
                self.stage = CheckStage::Grace { ends: facts.now };
                None
            }
            ProbeOutcome::Refused => {
                self.handle_refusal(facts);
                None
            }
            // Its process lives, whatever was refused before.
            //= docs/protocol.md#fd-28
            ProbeOutcome::Sick => {
                self.outcome = Some(outcome);
                self.stage = CheckStage::Sick;
                None
            }
            // Silence: a stopped process keeps its listener, and its kernel accepts.
            //= docs/protocol.md#fd-31
            ProbeOutcome::Other(_)
            | ProbeOutcome::Reset
            | ProbeOutcome::TimedOut
            | ProbeOutcome::Unreachable
            | ProbeOutcome::Joining
            | ProbeOutcome::Garbage => {
                self.handle_no_response(facts, outcome, out);
                None
            }
            ProbeOutcome::LocalFault => {
                if self.is_rechecking() {
                    // A local error says nothing about the suspect, so repeat the recheck.
                    self.stage = CheckStage::Grace { ends: facts.now + self.request.step };
                }
                self.outcome = self.outcome.or(Some(outcome));
                None
            }
        }
    }

    /// Handles a probe that was not refused but brought no sign of life.
    fn handle_no_response(&mut self, facts: &Facts, outcome: ProbeOutcome, out: &mut Outbox) {
        self.early_recheck.cancel(out);
        if self.is_rechecking() {
            // The port no longer refuses connections, so the earlier refusals prove nothing.
            self.outcome = None;
            self.stage = CheckStage::Asking;
        }
        // Keep an earlier outcome that says more.
        if !matches!(self.outcome, Some(ProbeOutcome::Refused | ProbeOutcome::Sick)) {
            self.outcome = Some(outcome);
        }
        if outcome == ProbeOutcome::Reset && self.refused_at.is_none() {
            self.request.handle_reset(facts, out);
        }
    }

    /// Returns `Gone` if the recheck has run early, or else `Silent` once the deadline has passed.
    //= docs/protocol.md#fd-22
    pub(super) fn verdict(&self, facts: &Facts) -> Option<Verdict> {
        planted!(OneLookIsEnough => if facts.now >= self.recheck_at() { return Some(Verdict::Gone); });
        if self.is_rechecked_early(facts) {
            return Some(Verdict::Gone);
        }
        (facts.now >= self.silent_at(facts)).then_some(Verdict::Silent)
    }

    /// Returns when the check ends as `Silent` if no sign of life arrives.
    //= docs/protocol.md#fd-22
    pub(super) fn silent_at(&self, facts: &Facts) -> Timestamp {
        let last = facts
            .contacts
            .get(&self.request.target)
            .map_or(facts.now, |r| r.silent_since(self.request.started_at));
        let silence = facts.timing().removal_silence();
        planted!(VerdictBeforeR => return self.request.ends.max(last));
        self.request.ends.max(last + silence)
    }

    pub(super) fn due(&self, facts: &Facts) -> Timestamp {
        self.silent_at(facts).min(self.request.next_at).min(self.recheck_at()).min(self.early_recheck_at())
    }

    const fn recheck_at(&self) -> Timestamp {
        if let CheckStage::Grace { ends } = self.stage { ends } else { Timestamp::FAR_FUTURE }
    }

    pub(super) fn handle_timeout(&mut self, facts: &Facts, out: &mut Outbox) {
        if facts.now >= self.recheck_at() {
            self.recheck(facts, out);
        }
        self.start_early_recheck_if_due(facts, out);
        if facts.now >= self.request.next_at {
            self.send_requests(facts, out);
        }
    }

    /// Extends the deadlines by the time for which this process was paused.
    pub(super) fn move_by(&mut self, pause: Duration) {
        self.late_from = self.late_from + pause;
        self.request.move_by(pause);
        if let CheckStage::Grace { ends } = &mut self.stage {
            *ends = *ends + pause;
        }
    }

    /// Ends the check without a verdict. Returns the commands that wait for it.
    pub(super) fn abandon(mut self, out: &mut Outbox) -> Vec<CommandToken> {
        self.request.disconnect(out);
        self.early_recheck.cancel(out);
        self.tokens
    }

    /// Ends with a verdict.
    pub(super) fn end(self, facts: &Facts, verdict: Verdict, out: &mut Outbox) -> FinishedCheck {
        let record = facts.contacts.get(&self.request.target);
        let last = record.map_or(facts.now, |r| r.silent_since(self.request.started_at));
        let evidence = Arc::new(Evidence {
            checker: facts.me.id,
            reason: self.request.reason,
            accusations: self.accusations.iter().map(|a| a.record(facts.now)).collect(),
            more_accusations: self.more_accusations,
            silent_for: facts.now.since(last),
            check_took: facts.now.since(self.request.started_at),
            requests_sent: self.request.sent,
            probe: self.outcome,
            verifiers: self.verifiers.reports().to_vec(),
            verdict,
            removal_votes: Vec::new(),
        });
        let in_force = (verdict != Verdict::Alive).then(|| VerdictInForce {
            evidence: Arc::clone(&evidence),
            check: self.id,
            started_at: self.request.started_at,
            request: self.request.id,
            relies_on_one_refusal: self.relies_on_one_refusal(facts, verdict),
            late_from: self.late_from,
        });
        FinishedCheck {
            suspect: self.request.target,
            evidence,
            is_official: self.is_official,
            is_surely_dead: verdict == Verdict::Gone && self.needs_no_grace(),
            tokens: self.abandon(out),
            in_force,
        }
    }

    /// Starts a probe, unless one is running, the grace period has started or the suspect is sick.
    fn start_probe(&mut self, facts: &Facts, out: &mut Outbox) {
        if self.stage == CheckStage::Asking {
            let left = self.request.ends.since(facts.now).max(self.request.step);
            self.request.connect(facts, left, out);
        }
    }
}
