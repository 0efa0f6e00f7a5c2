//! One final check: everything is asked at once, and what comes back decides.

mod refusals;
pub(super) mod verifiers;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;

use crate::contacts::Contact;
use crate::evidence::{ACCUSATIONS_MAX, Evidence, Finding, ProbeOutcome, Reason, Verdict};
use crate::facts::Facts;
use crate::health::accusations::Accusation;
use crate::health::inquiry::{Inquiry, TIMES};
use crate::health::verdict::{Ended, VerdictInForce};
use crate::io::{CommandToken, ProbeId};
use crate::member::MemberId;
use crate::message::CheckId;
use crate::outbox::Outbox;
use crate::time::Timestamp;

use verifiers::Verifiers;

/// Most users that wait for one verdict.
const USERS_MAX: usize = 16;

/// One final check.
#[derive(Debug)]
pub(super) struct FinalCheck {
    id: CheckId,
    inquiry: Inquiry,
    is_official: bool,
    accusations: Vec<Accusation>,
    more_accusations: u32,
    tokens: Vec<CommandToken>,
    /// From when on any contact is one that was sent after the check began.
    late_from: Timestamp,
    outcome: Option<ProbeOutcome>,
    /// When this member was last refused.
    refused_at: Option<Timestamp>,
    verifiers: Verifiers,
    /// Two members were refused: when this one looks for the last time.
    grace_ends: Option<Timestamp>,
    /// Whether that last look is under way.
    looks_again: bool,
    /// Whether a datagram to the suspect found nobody.
    is_unreachable: bool,
    /// Whether the suspect's watcher died at about the time when this check began.
    has_lost_watcher: bool,
}

impl FinalCheck {
    /// A check of `suspect`, for which nobody of the `barred` is asked.
    pub(super) fn new(
        facts: &Facts,
        (suspect, reason): (MemberId, Reason),
        is_official: bool,
        accusations: Vec<Accusation>,
        barred: &BTreeSet<MemberId>,
        rng: &mut Rng,
    ) -> Self {
        let is_barred = |id: &MemberId| barred.contains(id);
        let chosen = verifiers::choose(facts, &suspect, &accusations, &is_barred, verifiers::WANTED, rng);
        let id = CheckId(rng.u64(..));
        let mut check = Self {
            id,
            inquiry: Inquiry::new(facts, rng, suspect, reason),
            is_official,
            accusations: Vec::new(),
            more_accusations: 0,
            tokens: Vec::new(),
            late_from: facts.now + facts.timing().removal_silence(),
            outcome: None,
            refused_at: None,
            verifiers: Verifiers::new(id, suspect, chosen),
            grace_ends: None,
            looks_again: false,
            is_unreachable: false,
            has_lost_watcher: false,
        };
        for accusation in accusations {
            check.add(accusation);
        }
        check
    }

    pub(super) const fn id(&self) -> CheckId {
        self.id
    }

    pub(super) const fn looks_again(&self) -> bool {
        self.looks_again
    }

    pub(super) const fn is_official(&self) -> bool {
        self.is_official
    }

    pub(super) fn is_probed_by(&self, probe: ProbeId) -> bool {
        self.inquiry.probe == Some(probe)
    }

    /// A further accusation, for which the verdict is to stand.
    pub(super) fn accuse(&mut self, facts: &Facts, accusation: Accusation) {
        self.is_official = true;
        self.add(accusation);
        self.consider_grace(facts);
    }

    /// Adds to the record. An accuser that is known already says nothing new, unless its connection broke meanwhile.
    fn add(&mut self, accusation: Accusation) {
        if let Some(known) = self.accusations.iter_mut().find(|a| a.by == accusation.by) {
            if accusation.reason == Reason::Disconnected {
                known.reason = accusation.reason;
            }
            return;
        }
        if self.accusations.len() == ACCUSATIONS_MAX {
            self.more_accusations = self.more_accusations.saturating_add(1);
            // Proof must be in the record, however many members were faster.
            if accusation.reason == Reason::Disconnected {
                self.accusations[ACCUSATIONS_MAX - 1] = accusation;
            }
        } else {
            self.accusations.push(accusation);
        }
    }

    /// A user waits for the verdict too. Returns whether there is room to.
    pub(super) fn add_user(&mut self, token: CommandToken) -> bool {
        let has_room = self.tokens.len() < USERS_MAX;
        if has_room {
            self.tokens.push(token);
        }
        has_room
    }

    /// Asks the suspect on both channels, and the verifiers.
    //= docs/protocol.md#fd-19
    pub(super) fn ask(&mut self, facts: &Facts, out: &mut Outbox) {
        // During the last look the host is left in peace: over QUIC a refusal is an ICMP error, and kernels send few of them.
        if self.outcome == Some(ProbeOutcome::Sick) || self.grace_ends.is_some() {
            self.inquiry.skip(facts.now);
            return;
        }
        let ask_verifiers = self.inquiry.sent < TIMES;
        self.inquiry.ask(facts.now, out);
        self.ask_connection(facts, out);
        if ask_verifiers {
            self.verifiers.ask(out);
        }
    }

    /// A verifier is a suspect itself: another one is asked, as long as its word may be of use. Those who died together would
    /// wait for each other's until the requests are repeated.
    //= docs/protocol.md#fd-19
    pub(super) fn replace_verifier(
        &mut self,
        facts: &Facts,
        verifier: &MemberId,
        barred: &BTreeSet<MemberId>,
        rng: &mut Rng,
        out: &mut Outbox,
    ) {
        if self.outcome != Some(ProbeOutcome::Sick) && self.grace_ends.is_none() {
            self.verifiers.replace(facts, verifier, &self.accusations, barred, rng, out);
        }
    }

    /// What fresh contact proves. What was read R after the check began was sent after it, for no path holds a
    /// datagram for so long: a member that hears nothing of this one, and so echoes nothing, is no subject for ever.
    pub(super) fn is_alive_by(&self, contact: &Contact) -> bool {
        self.inquiry.is_answered_by(contact) || contact.counts && contact.at >= self.late_from
    }

    /// Takes a verifier's word, `alive` included. Returns whether it was asked.
    pub(super) fn handle_finding(
        &mut self,
        facts: &Facts,
        by: MemberId,
        finding: Finding,
        out: &mut Outbox,
    ) -> bool {
        planted!(AliveIsIgnored => if finding == Finding::Alive { return false; });
        let Some(is_news) = self.verifiers.take(by, finding) else { return false };
        if is_news && matches!(finding, Finding::Other(other) if other != facts.me.id) {
            self.ask_connection(facts, out);
        }
        self.consider_grace(facts);
        true
    }

    pub(super) fn note_finding(&mut self, by: MemberId, finding: Finding) {
        self.verifiers.note(by, finding);
    }

    /// Takes what the connection brought. Returns the verdict, if that decides.
    pub(super) fn handle_probe_done(
        &mut self,
        facts: &Facts,
        outcome: ProbeOutcome,
        out: &mut Outbox,
    ) -> Option<Verdict> {
        self.inquiry.probe = None;
        planted!(ResetIsRefusal => if outcome == ProbeOutcome::Reset {
            return self.handle_probe_done(facts, ProbeOutcome::Refused, out);
        });
        planted!(AcceptedIsAlive => if outcome == ProbeOutcome::TimedOut { return Some(Verdict::Alive); });
        planted!(JoinersLive => if outcome == ProbeOutcome::Joining { return Some(Verdict::Alive); });
        match outcome {
            ProbeOutcome::Ok => {
                self.outcome = Some(outcome);
                Some(Verdict::Alive)
            }
            //= docs/protocol.md#fd-21
            ProbeOutcome::Other(other) if !facts.is_me(&other) && other != self.inquiry.target => {
                self.outcome = Some(outcome);
                Some(Verdict::Gone)
            }
            ProbeOutcome::Elsewhere => {
                self.outcome = Some(outcome);
                Some(Verdict::Gone)
            }
            ProbeOutcome::Refused if self.looks_again => Some(Verdict::Gone),
            // Nothing was said at all, and kernels limit how often they refuse a datagram: the last look is still to come.
            //= docs/protocol.md#fd-21
            ProbeOutcome::TimedOut if self.looks_again => {
                self.looks_again = false;
                self.grace_ends = Some(facts.now);
                None
            }
            ProbeOutcome::Refused => {
                self.outcome = Some(outcome);
                self.refused_at = Some(facts.now);
                self.consider_grace(facts);
                None
            }
            // Its process lives, whatever was refused before.
            //= docs/protocol.md#fd-28
            ProbeOutcome::Sick => {
                self.outcome = Some(outcome);
                (self.looks_again, self.grace_ends) = (false, None);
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
                self.handle_no_answer(facts, outcome, out);
                None
            }
            ProbeOutcome::LocalFault => {
                if std::mem::take(&mut self.looks_again) {
                    // The fault says nothing of the other end: the last look is still to come.
                    self.grace_ends = Some(facts.now + self.inquiry.step);
                }
                self.outcome = self.outcome.or(Some(outcome));
                None
            }
        }
    }

    /// The connection was neither refused nor answered by the suspect.
    fn handle_no_answer(&mut self, facts: &Facts, outcome: ProbeOutcome, out: &mut Outbox) {
        if std::mem::take(&mut self.looks_again) {
            // Somebody listens there again: nothing is proved any more.
            self.outcome = None;
            self.grace_ends = None;
        }
        let is_weaker = matches!(self.outcome, Some(ProbeOutcome::Refused | ProbeOutcome::Sick));
        self.outcome = self.outcome.filter(|_| is_weaker).or(Some(outcome));
        if outcome == ProbeOutcome::Reset && self.refused_at.is_none() {
            self.inquiry.handle_reset(facts, out);
        }
    }

    /// The verdict that time alone brings.
    //= docs/protocol.md#fd-22
    pub(super) fn verdict(&self, facts: &Facts) -> Option<Verdict> {
        planted!(OneLookIsEnough => if self.grace_ends.is_some_and(|ends| facts.now >= ends) { return Some(Verdict::Gone); });
        (facts.now >= self.silent_at(facts)).then_some(Verdict::Silent)
    }

    /// When it ends as silent if nothing comes: its time is up and the silence has lasted R.
    //= docs/protocol.md#fd-22
    pub(super) fn silent_at(&self, facts: &Facts) -> Timestamp {
        let last = facts
            .contacts
            .get(&self.inquiry.target)
            .map_or(facts.now, |r| r.silent_since(self.inquiry.began));
        let silence = facts.timing().removal_silence();
        planted!(VerdictBeforeR => return self.inquiry.ends.max(last));
        self.inquiry.ends.max(last + silence)
    }

    pub(super) fn due(&self, facts: &Facts) -> Timestamp {
        let grace = self.grace_ends.filter(|_| !self.looks_again).unwrap_or(Timestamp::FAR_FUTURE);
        self.silent_at(facts).min(self.inquiry.next_at).min(grace)
    }

    pub(super) fn handle_timeout(&mut self, facts: &Facts, out: &mut Outbox) {
        if self.grace_ends.is_some_and(|ends| facts.now >= ends) && !self.looks_again {
            self.look_again(facts, out);
        }
        if facts.now >= self.inquiry.next_at {
            self.ask(facts, out);
        }
    }

    /// Extends it by a pause of this process.
    pub(super) fn move_by(&mut self, pause: Duration) {
        self.late_from = self.late_from + pause;
        self.inquiry.move_by(pause);
        self.grace_ends = self.grace_ends.map(|end| end + pause);
    }

    /// Ends without a verdict; returns the users that wait.
    pub(super) fn abandon(mut self, out: &mut Outbox) -> Vec<CommandToken> {
        self.inquiry.disconnect(out);
        self.tokens
    }

    /// Ends with a verdict.
    pub(super) fn end(self, facts: &Facts, verdict: Verdict, out: &mut Outbox) -> Ended {
        let record = facts.contacts.get(&self.inquiry.target);
        let last = record.map_or(facts.now, |r| r.silent_since(self.inquiry.began));
        let evidence = Arc::new(Evidence {
            checker: facts.me.id,
            reason: self.inquiry.reason,
            accusations: self.accusations.iter().map(|a| a.record(facts.now)).collect(),
            more_accusations: self.more_accusations,
            silent_for: facts.now.since(last),
            check_took: facts.now.since(self.inquiry.began),
            requests_sent: self.inquiry.sent,
            probe: self.outcome,
            verifiers: self.verifiers.reports().to_vec(),
            verdict,
            fenced_by: Vec::new(),
        });
        let standing = (verdict != Verdict::Alive).then(|| VerdictInForce {
            evidence: Arc::clone(&evidence),
            check: self.id,
            began: self.inquiry.began,
            request: self.inquiry.request,
            rests_on_one_refusal: self.rests_on_one_refusal(facts, verdict),
            late_from: self.late_from,
        });
        Ended {
            suspect: self.inquiry.target,
            evidence,
            is_official: self.is_official,
            is_surely_dead: verdict == Verdict::Gone && self.needs_no_grace(facts),
            tokens: self.abandon(out),
            standing,
        }
    }

    /// Makes a fresh connection, unless one is being made or has said all.
    fn ask_connection(&mut self, facts: &Facts, out: &mut Outbox) {
        if self.grace_ends.is_none() && self.outcome != Some(ProbeOutcome::Sick) {
            let left = self.inquiry.ends.since(facts.now).max(self.inquiry.step);
            self.inquiry.connect(facts, left, out);
        }
    }
}
