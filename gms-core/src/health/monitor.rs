//! [`Health`] connects the steps of failure detection, and is the node's interface to them.
//!
//! Each member watches its successor in a ring, and accuses it if it stays silent. The
//! *acting checker*, normally the coordinator, then runs a *final check* with the help of two
//! *verifiers*. That either clears the suspect or leaves a verdict, which leads to its removal.
//! A *sweep* is the checker's scan for members that need a final check.
//!
//! A final check is *official* if its verdict may remove the suspect, rather than only inform a
//! user.
//!
//! The observer itself may be at fault. So a member accuses no other while it is *isolated*
//! (without a quorum) or its application is hung, and its own pauses extend all checks.
//! [`Contacts`](crate::facts::contacts::Contacts) records when each member was last heard.

mod blame;
mod fast_path;
mod large;
mod succession;

use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;

use crate::event::{Event, MemberStatus};
use crate::evidence::{Finding, ProbeOutcome, Reason, Verdict, VerifierReport};
use crate::facts::Facts;
use crate::facts::contacts::Contact;
use crate::health::accusation::Suspicions;
use crate::health::crash_signals::CrashSignals;
use crate::health::link_watch::link_report;
use crate::health::pause::PauseDetector;
use crate::health::peers::{Peer, Peers, Timers};
use crate::health::verdict::{FinishedCheck, VerdictInForce};
use crate::health::verification::Verifications;
use crate::health::{accusation, checker, head_start, removal, ring};
use crate::io::outbox::Outbox;
use crate::io::{CommandResult, CommandToken, ProbeId};
use crate::member::MemberId;
use crate::message::{AccusationId, Answers, CheckId, DatagramBody, Flags, RequestId, SuspectRequest};
use crate::time::Timestamp;
use crate::time::timer::{Earliest, WakeReason};
use crate::view::reach;

/// What this member knows and does about the health of the others.
///
/// The node records each message in `facts.contacts` before it calls a `handle_*` method.
#[derive(Debug)]
pub(crate) struct Health {
    rng: Rng,
    peers: Peers,
    /// When a refused connection last started a final check.
    last_death_at: Option<Timestamp>,
    /// When a refused connection started the first final check in the current series of deaths.
    first_death_at: Option<Timestamp>,
    suspicions: Suspicions,
    verifications: Verifications,
    crash_signals: CrashSignals,
    pauses: PauseDetector,
    /// When all members were last pinged to find further deaths.
    pinged_all_at: Option<Timestamp>,
    /// The earliest time of the next sweep of all members. Earlier ones cover only suspects.
    next_full_sweep: Timestamp,
    /// Whether a sweep has started a final check since the last full sweep. The next full sweep
    /// then checks briefly silent members too, even if that check has already ended.
    has_checked_since_full_sweep: bool,
}

impl Health {
    /// Creates a monitor. `seed` feeds its random choices and request ids.
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            rng: Rng::with_seed(seed),
            peers: Peers::default(),
            last_death_at: None,
            first_death_at: None,
            suspicions: Suspicions::default(),
            verifications: Verifications::default(),
            crash_signals: CrashSignals::default(),
            pauses: PauseDetector::default(),
            pinged_all_at: None,
            next_full_sweep: Timestamp::ZERO,
            has_checked_since_full_sweep: false,
        }
    }

    /// Handles any message from a member, which may end checks and suspicions of that member.
    pub(crate) fn handle_contact(&mut self, facts: &Facts, contact: Contact, out: &mut Outbox) {
        if let Answers::Accusation(id) = contact.answers
            && contact.fresh
        {
            self.suspicions.handle_response(id);
        }
        if let Some(ended) = checker::handle_contact(facts, &mut self.peers, &contact, out) {
            self.conclude(facts, ended, contact.from, out);
        }
        head_start::handle_contact(&mut self.peers, &contact, out);
        self.verifications.handle_contact(&contact, out);
        // A replay, or a message from an isolated or sick sender, does not end the silence.
        if !contact.counts {
            return;
        }
        if let Some(peer) = self.peers.known(&contact.from) {
            peer.check = None;
        }
        if let Some(is_recovered) = self.peers.handle_contact(facts, &contact) {
            if is_recovered && !self.peers.of(&contact.from).is_link_degraded {
                out.event(Event::LinkRecovered(link_report(facts, &contact.from)));
            }
            // A member that was cleared repeatedly has a longer timeout. That backoff has just
            // ended, so recompute the deadlines.
            self.peers.reconsider();
            self.peers.timers.sweep = facts.now;
        }
        self.end_suspicion(facts, contact.from, contact.from, out);
    }

    /// Responds to a heartbeat request for this member, unless its application is hung.
    //= docs/protocol.md#fd-8
    pub(crate) fn handle_heartbeat_request(
        &self,
        facts: &Facts,
        from: MemberId,
        target: MemberId,
        request: RequestId,
        out: &mut Outbox,
    ) {
        if facts.is_me(&target) && !facts.sick {
            out.datagram(from, DatagramBody::Heartbeat { answers: Answers::Request(request) });
        }
    }

    /// Records an accusation. The acting checker also acks it and starts final checks.
    //= docs/protocol.md#fd-16
    pub(crate) fn handle_suspect_members(
        &mut self,
        facts: &Facts,
        from: MemberId,
        flags: Flags,
        accusation_id: AccusationId,
        requests: &[SuspectRequest],
        out: &mut Outbox,
    ) {
        let can_judge = !flags.isolated && !flags.paused && !flags.leaving && !flags.sick;
        let is_credible = can_judge && !self.is_suspect(&from) && self.peers.of(&from).final_check.is_none();
        let mut accused = Vec::new();
        if requests.iter().any(|request| facts.is_me(&request.member)) {
            self.defend(facts, from, out);
        }
        for request in requests {
            if request.member != from && facts.is_other(&request.member) {
                accused.push(request.member);
                let accusations = &mut self.peers.of_mut(request.member).accusations;
                if accusations.note(facts.now, (from, accusation_id), request, is_credible) {
                    self.announce(facts, request.member, from, request.reason, request.silent_for, out);
                }
            }
        }
        if accused.is_empty() || !self.is_acting_checker(facts) {
            return;
        }
        //= docs/protocol.md#fd-15
        out.datagram(from, DatagramBody::Heartbeat { answers: Answers::Accusation(accusation_id) });
        for member in accused {
            let accusation = self.peers.of(&member).accusations.in_force().find(|a| a.by == from).cloned();
            if let Some(accusation) = accusation {
                checker::add_accusation(facts, &mut self.peers, &member, &accusation);
            }
        }
        self.sweep(facts, out);
    }

    /// Clears `member`, which has passed another member's final check.
    ///
    /// This is hearsay, so it neither counts as contact nor ends a check that runs here.
    //= docs/protocol.md#fd-2
    //= docs/protocol.md#fd-12
    pub(crate) fn handle_final_check_passed(
        &mut self,
        facts: &Facts,
        from: MemberId,
        member: MemberId,
        out: &mut Outbox,
    ) {
        if member == from || !facts.is_other(&member) {
            return;
        }
        self.peers.timers.sweep = facts.now;
        let peer = self.peers.of_mut(member);
        peer.verdict = None;
        let is_heard = peer.suspicion.is_none() || facts.is_heard_lately(&member);
        self.peers.clear(member, facts.now, is_heard);
        if !is_heard {
            self.report_link(facts, &member, out);
        }
        self.end_suspicion(facts, member, from, out);
        self.peers.reconsider();
    }

    /// Tests `suspect` as a verifier for the sender's final check.
    pub(crate) fn handle_verify_request(
        &mut self,
        facts: &Facts,
        contact: &Contact,
        check: CheckId,
        suspect: MemberId,
        out: &mut Outbox,
    ) {
        self.verifications.handle_request(facts, contact, (check, suspect), &mut self.rng, out);
    }

    /// Passes a verifier's finding to its final check.
    pub(crate) fn handle_verify_reply(
        &mut self,
        facts: &Facts,
        from: MemberId,
        check: CheckId,
        suspect: MemberId,
        finding: Finding,
        out: &mut Outbox,
    ) {
        let reply = (from, check);
        head_start::handle_verify_reply(facts, &mut self.peers, reply, &suspect, finding, out);
        let ended = checker::handle_verify_reply(facts, &mut self.peers, reply, &suspect, finding, out);
        if let Some(ended) = ended {
            self.conclude(facts, ended, facts.me.id, out);
        }
    }

    /// Handles the outcome of a probe (a test connection). Returns whether the monitor started it.
    pub(crate) fn handle_probe_done(
        &mut self,
        facts: &Facts,
        probe: ProbeId,
        outcome: ProbeOutcome,
        out: &mut Outbox,
    ) -> bool {
        let Some(ended) = checker::handle_probe_done(facts, &mut self.peers, probe, outcome, out) else {
            return head_start::handle_probe_done(facts, &mut self.peers, probe, outcome, out)
                || self.verifications.handle_probe_done(facts, probe, outcome, out)
                || self.handle_crash_probe_done(facts, probe, outcome, out);
        };
        if let Some(ended) = ended {
            self.conclude(facts, ended, facts.me.id, out);
        }
        true
    }

    /// Clears `member`, because the voter `by` has heard it since the final check started.
    pub(crate) fn handle_heard(&mut self, facts: &Facts, member: MemberId, by: MemberId, out: &mut Outbox) {
        if let Some(ended) = checker::handle_heard(facts, &mut self.peers, member, by, out) {
            self.conclude(facts, ended, facts.me.id, out);
        }
    }

    /// Suspects `member` because the process `other` has its address, at most once per check
    /// timeout.
    //= docs/protocol.md#vw-12
    pub(crate) fn handle_replaced(
        &mut self,
        facts: &Facts,
        member: MemberId,
        other: MemberId,
        out: &mut Outbox,
    ) {
        let is_due = facts.now >= self.peers.of(&member).next_address_report_at;
        if other != member && is_due && self.may_suspect(facts, &member) {
            self.peers.of_mut(member).next_address_report_at = facts.now + facts.timing().check_timeout;
            self.raise(facts, &[member], Reason::Replaced, Some(other), out);
        }
    }

    /// Drops the state of removed members. `facts` must already have the new view and its contacts.
    pub(crate) fn handle_view_installed(&mut self, facts: &Facts, out: &mut Outbox) {
        self.first_death_at = None;
        let dropped = self.peers.handle_view_installed(&facts.view);
        self.suspicions.drop_empty_accusations(&self.peers);
        self.verifications.handle_view_installed(facts, out);
        self.crash_signals.handle_view_installed(facts, out);
        checker::handle_view_installed(facts, &mut self.peers);
        for peer in dropped {
            if let Some(head_start) = peer.head_start {
                head_start.abandon(out);
            }
            for token in peer.final_check.map(|check| check.abandon(out)).unwrap_or_default() {
                out.command_done(token, CommandResult::NoSuchMember);
            }
        }
        self.sweep(facts, out);
    }

    /// Detects and handles a pause of this process, and returns its length. Call it before acting on any
    /// peer's silence.
    //= docs/protocol.md#fd-26
    pub(crate) fn notice_pause(&mut self, facts: &mut Facts, out: &mut Outbox) -> Option<Duration> {
        let interval = facts.timing().heartbeat_interval;
        let lasted = self.pauses.observe(facts.now, interval)?;
        facts.contacts.handle_pause(facts.now, lasted);
        self.handle_pause(facts, lasted);
        out.event(Event::Paused { lasted });
        Some(lasted)
    }

    /// Records when this member is to run next: if it is later, that is a pause.
    pub(crate) const fn plan_next(&mut self, next: Option<Timestamp>) {
        self.pauses.plan(next);
    }

    /// Whether pauses take so much of the time that this member can't be relied on.
    pub(crate) fn is_paused(&self, facts: &Facts) -> bool {
        self.pauses.is_paused(facts.now, facts.timing())
    }

    /// Extends all checks by a pause of this process, during which it could hear no peer.
    //= docs/protocol.md#fd-18
    //= docs/protocol.md#fd-26
    pub(crate) fn handle_pause(&mut self, facts: &Facts, pause: Duration) {
        self.peers.handle_pause(facts.now, pause);
        self.suspicions.handle_pause(pause);
        self.verifications.handle_pause(pause);
    }

    /// Reports lossy links and drops unused records. Runs once per heartbeat interval.
    pub(crate) fn watch_links(&mut self, facts: &Facts, out: &mut Outbox) {
        self.peers.watch_links(facts, out);
        self.peers.drop_blank(facts.now, facts.timing());
    }

    /// Does what is due.
    pub(crate) fn handle_timeout(&mut self, facts: &Facts, out: &mut Outbox) {
        for ended in checker::handle_timeout(facts, &mut self.peers, out) {
            self.conclude(facts, ended, facts.me.id, out);
        }
        self.verifications.handle_timeout(facts, out);
        if facts.now >= self.peers.timers.sweep {
            self.sweep(facts, out);
        }
        if facts.now >= self.peers.timers.watch {
            let failed = ring::end_checks(facts, &mut self.peers, out);
            if !failed.is_empty() {
                self.raise(facts, &failed, Reason::Silent, None, out);
            }
            ring::start_checks(facts, &mut self.peers, &mut self.rng, out);
        }
        self.update_watch_connection(facts, out);
        self.retry_probes(facts, out);
        self.send_accusations(facts, out);
    }

    /// Returns when to call [`Health::handle_timeout`], and why. Scans only recently troubled
    /// peers.
    pub(crate) fn poll_timeout(&self) -> Option<(Timestamp, WakeReason)> {
        let Timers { watch, final_checks, sweep } = self.peers.timers;
        let is_checking = self.peers.iter().any(|(_, peer)| peer.check.is_some());
        let mut next = Earliest::new();
        next.note(self.crash_signals.poll_timeout(&self.peers), WakeReason::Watch);
        next.note(Some(watch), if is_checking { WakeReason::Check } else { WakeReason::Watch });
        next.note(self.suspicions.poll_timeout(), WakeReason::Suspicion);
        next.note(Some(final_checks), WakeReason::FinalCheck);
        next.note(self.verifications.poll_timeout(), WakeReason::Verification);
        next.note(Some(sweep), WakeReason::Sweep);
        next.get().filter(|(at, _)| *at < Timestamp::FAR_FUTURE)
    }

    /// Returns the members to remove, with their verdicts.
    pub(crate) fn verdicts(&self) -> impl Iterator<Item = (&MemberId, &VerdictInForce)> {
        removal::verdicts(&self.peers)
    }

    /// The latest moment, not after `limit`, at which a running final check may end as silent.
    //= docs/protocol.md#vw-1
    pub(crate) fn latest_check_end_before(&self, facts: &Facts, limit: Timestamp) -> Option<Timestamp> {
        removal::latest_end_before(facts, &self.peers, limit)
    }

    /// Returns until when further deaths are likely to be found, so that one view can remove all.
    //= docs/protocol.md#vw-1
    pub(crate) fn proof_expected_until(&self, facts: &Facts) -> Option<Timestamp> {
        let further = if reach::is_large(&facts.view) {
            self.accusations_expected_until(facts)
        } else {
            self.responses_expected_until(facts)
        };
        removal::proof_expected_until(facts, &self.peers).max(further)
    }

    /// Whether this member suspects `id` or holds a verdict against it.
    pub(crate) fn is_suspect(&self, id: &MemberId) -> bool {
        self.peers.is_suspect(id)
    }

    /// Whether others have vouched for `id`, although this member does not hear it.
    pub(crate) fn is_doubtful(&self, id: &MemberId) -> bool {
        self.peers.is_doubtful(id)
    }

    /// Returns the stage that failure detection has reached for `id`.
    pub(crate) fn status_of(&self, id: &MemberId) -> MemberStatus {
        let peer = self.peers.of(id);
        if peer.final_check.is_some() {
            MemberStatus::Checking
        } else if peer.is_suspect() || peer.accusations.is_any_in_force() {
            MemberStatus::Suspect
        } else if peer.check.is_some() {
            MemberStatus::Checking
        } else {
            MemberStatus::Alive
        }
    }

    /// Returns the start of the oldest suspicion, ours or an accuser's, that no checker has resolved.
    pub(crate) fn awaits_response_since(&self) -> Option<Timestamp> {
        let peers = self.peers.iter().map(|(_, peer)| peer);
        let since = |peer: &Peer| [peer.suspicion.map(|s| s.since), peer.accusations.credible_since()];
        peers.flat_map(since).flatten().min()
    }

    /// Suspects `member` at a user's command.
    pub(crate) fn handle_command_suspect(&mut self, facts: &Facts, member: MemberId, out: &mut Outbox) {
        if self.may_suspect(facts, &member) {
            self.raise(facts, &[member], Reason::Requested, None, out);
        }
    }

    /// Runs a final check at a user's command. The result carries `token`.
    pub(crate) fn handle_command_check(
        &mut self,
        facts: &Facts,
        member: MemberId,
        token: CommandToken,
        out: &mut Outbox,
    ) {
        if !facts.is_other(&member) {
            out.command_done(token, CommandResult::NoSuchMember);
        } else if facts.isolated {
            out.command_done(token, CommandResult::NotNow);
        } else if let Some(in_force) = &self.peers.of(&member).verdict {
            out.command_done(token, blame::check_result(facts, &member, Some(in_force)));
        } else {
            if self.peers.of(&member).final_check.is_none() {
                let is_official = self.is_acting_checker(facts);
                self.start_final_checks(facts, &[(member, Reason::Requested)], is_official, out);
            }
            let check = self.peers.known(&member).and_then(|peer| peer.final_check.as_mut());
            if !check.is_some_and(|check| check.add_user(token)) {
                out.command_done(token, CommandResult::NotNow);
            }
        }
    }

    /// Whether this member may start to suspect `id`.
    //= docs/protocol.md#fd-18
    fn may_suspect(&self, facts: &Facts, id: &MemberId) -> bool {
        facts.is_other(id) && !facts.isolated && !facts.sick && !self.is_suspect(id)
    }

    /// Suspects and accuses `members`. The acting checker also starts their final checks.
    fn raise(
        &mut self,
        facts: &Facts,
        members: &[MemberId],
        reason: Reason,
        replaced_by: Option<MemberId>,
        out: &mut Outbox,
    ) {
        self.suspicions.raise(facts, &mut self.peers, &mut self.rng, members, (reason, replaced_by));
        let is_acting = self.is_acting_checker(facts);
        for id in members {
            let Some(accusation) = accusation::own_accusation(facts, &self.peers, id) else { continue };
            self.announce(facts, *id, facts.me.id, reason, accusation.silent_for, out);
            if is_acting {
                checker::add_accusation(facts, &mut self.peers, id, &accusation);
            }
        }
        self.peers.reconsider();
        self.sweep(facts, out);
        self.send_accusations(facts, out);
    }

    /// Sends the accusations that are due.
    fn send_accusations(&mut self, facts: &Facts, out: &mut Outbox) {
        if self.suspicions.poll_timeout().is_none_or(|at| facts.now < at) {
            return;
        }
        let is_acting = self.is_acting_checker(facts);
        self.suspicions.handle_timeout(facts, &self.peers, is_acting, out);
    }

    /// Notifies the application of a suspicion.
    fn announce(
        &mut self,
        facts: &Facts,
        member: MemberId,
        by: MemberId,
        reason: Reason,
        silent_for: Duration,
        out: &mut Outbox,
    ) {
        self.peers.of_mut(member).is_announced = true;
        let (member, by) = (facts.subject(&member), facts.subject(&by));
        out.event(Event::MemberSuspected { member, by, reason, silent_for });
    }

    /// Reports the link to a live but unheard member as degraded, unless that is already reported.
    //= docs/protocol.md#fd-20
    fn report_link(&mut self, facts: &Facts, id: &MemberId, out: &mut Outbox) {
        let Some(peer) = self.peers.known(id) else { return };
        let Some(clearing) = peer.clearing.as_mut().filter(|clearing| !clearing.is_degraded) else { return };
        clearing.is_degraded = true;
        if !peer.is_link_degraded {
            out.event(Event::LinkDegraded(link_report(facts, id)));
        }
    }

    /// Ends our suspicion of `member` and all accusations about it. `by` is the member or its checker.
    //= docs/protocol.md#fd-32
    fn end_suspicion(&mut self, facts: &Facts, member: MemberId, by: MemberId, out: &mut Outbox) {
        let Some(peer) = self.peers.known(&member) else { return };
        peer.accusations.clear();
        let was_announced = std::mem::take(&mut peer.is_announced);
        if peer.suspicion.take().is_some() {
            self.suspicions.drop_empty_accusations(&self.peers);
            self.peers.reconsider();
        }
        if was_announced {
            out.event(Event::MemberCleared { member: facts.subject(&member), by: facts.subject(&by) });
        }
    }

    /// Applies the result of a final check. `by` is the suspect if its own message ended the check.
    fn conclude(&mut self, facts: &Facts, mut ended: FinishedCheck, by: MemberId, out: &mut Outbox) {
        let verdict = ended.evidence.verdict;
        for token in &ended.tokens {
            out.command_done(*token, blame::check_result(facts, &ended.suspect, ended.in_force.as_ref()));
        }
        self.peers.reconsider();
        self.peers.timers.sweep = facts.now;
        if verdict == Verdict::Alive {
            self.conclude_alive(facts, &ended, by, out);
            return;
        }
        if ended.is_official || self.is_acting_checker(facts) {
            //= docs/protocol.md#fd-25
            self.peers.of_mut(ended.suspect).verdict = ended.in_force.take();
        }
        if ended.is_surely_dead {
            // The dead member was watching its ring successor, and can't accuse it any more.
            checker::handle_watcher_died(facts, &mut self.peers, &ended.suspect);
        }
        let member = facts.subject(&ended.suspect);
        out.event(Event::FinalCheckFailed { member, verdict, evidence: ended.evidence });
    }

    //= docs/protocol.md#fd-20
    fn conclude_alive(&mut self, facts: &Facts, ended: &FinishedCheck, by: MemberId, out: &mut Outbox) {
        let id = ended.suspect;
        let evidence = Arc::clone(&ended.evidence);
        if ended.is_official || !ended.evidence.accusations.is_empty() {
            large::announce_passed(facts, id, &evidence, out);
        }
        out.event(Event::FinalCheckPassed { member: facts.subject(&id), evidence });
        let is_heard = facts.is_heard_lately(&id);
        self.peers.clear(id, facts.now, is_heard);
        // An answer to our own probe is no contact, but it shows that the link works.
        if !is_heard && (by == id || ended.evidence.probe == Some(ProbeOutcome::Ok)) {
            self.peers.of_mut(id).clearing.iter_mut().for_each(|clearing| clearing.undo_doubling());
        }
        let found = |report: &VerifierReport| report.finding == Some(Finding::Alive);
        if !is_heard && ended.evidence.verifiers.iter().any(found) {
            self.report_link(facts, &id, out);
        }
        self.end_suspicion(facts, id, by, out);
    }
}
