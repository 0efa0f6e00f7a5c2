//! Decides which member runs final checks, and which members it checks.
//!
//! A final check is the last test of a suspect before its removal. The coordinator normally runs
//! it, but may be dead itself. So the voters form a succession (`View::voters`): the coordinator,
//! then the others by age. The first one that seems healthy is the *acting checker*. In a *sweep*,
//! it starts checks of the members that are accused or have been silent too long.
//!
//! The hard case is a checker that is *isolated*, without acks from a majority. All members may
//! seem silent to it, so it checks only a few: see [`Health::candidates`].

use std::time::Duration;

use crate::evidence::Reason;
use crate::facts::Facts;
use crate::health::accusation;
use crate::health::checker;
use crate::health::ring;
use crate::io::outbox::Outbox;
use crate::member::MemberId;
use crate::message::{Answers, DatagramBody, RequestId};
use crate::time::Timestamp;
use crate::view::reach;

use super::Health;

impl Health {
    /// Whether this member runs final checks. A non-voter never does.
    //= docs/protocol.md#fd-11
    //= docs/protocol.md#fd-17
    pub(crate) fn is_acting_checker(&self, facts: &Facts) -> bool {
        let Some(index) = facts.view.succession_rank(&facts.me.id) else { return false };
        let before_me = facts.view.voters().take(index).map(|m| m.id);
        // The longer work stays undone, the more healthy predecessors we skip too (`passed_over`).
        before_me.filter(|id| !self.is_unfit_to_check(facts, id)).count() <= facts.passed_over
    }

    /// Returns the first voter in the succession that we don't suspect. Requests go to it.
    pub(crate) fn acting_coordinator(&self, facts: &Facts) -> MemberId {
        let first = facts.view.voters().find(|m| !self.is_suspect(&m.id));
        first.map_or(facts.me.id, |m| m.id)
    }

    /// Starts the final checks that are due, if we are the checker, and schedules the next sweep.
    pub(super) fn sweep(&mut self, facts: &Facts, out: &mut Outbox) {
        let is_acting = self.is_acting_checker(facts);
        // A hundred deaths cause hundreds of sweeps, and full ones would take a second in all. So
        // in a large view, most sweeps cover only accused members.
        //= docs/protocol.md#lv-12
        let is_partial = facts.now < self.next_full_sweep;
        if is_acting {
            let found = if is_partial { self.accused(facts) } else { self.candidates(facts) };
            self.has_checked_since_full_sweep |= !found.is_empty();
            self.start_final_checks(facts, &found, true, out);
        }
        if is_partial {
            self.peers.timers.sweep = self.next_full_sweep;
            return;
        }
        self.has_checked_since_full_sweep = false;
        if reach::is_large(&facts.view) && facts.view.is_voter(&facts.me.id) {
            self.next_full_sweep = facts.now + facts.timing().check_timeout / 100;
        }
        self.peers.timers.sweep = self.next_sweep(facts, is_acting);
    }

    /// Starts final checks of members that have none. Only an official check may remove its
    /// suspect. Any other just reports its verdict.
    pub(super) fn start_final_checks(
        &mut self,
        facts: &Facts,
        found: &[(MemberId, Reason)],
        is_official: bool,
        out: &mut Outbox,
    ) {
        checker::start(facts, &mut self.peers, found, is_official, &mut self.rng, out);
        self.peers.timers.sweep = facts.now;
        for (dead, _) in found.iter().filter(|(_, reason)| reason.is_refusal()) {
            self.probe_hinted(facts, dead, out);
            self.find_further_deaths(facts, dead, out);
        }
    }

    /// Replaces each outdated verdict by a new final check, once this member is no longer cut off.
    //= docs/protocol.md#fd-25
    pub(crate) fn repeat_outdated_checks(&mut self, facts: &Facts, out: &mut Outbox) {
        if facts.is_cut_off() {
            return;
        }
        let mut found = Vec::new();
        for (id, peer) in self.peers.iter_mut() {
            if let Some(verdict) = peer.verdict.take_if(|verdict| verdict.is_outdated(facts)) {
                found.push((*id, verdict.evidence.reason));
            }
        }
        if !found.is_empty() {
            self.peers.reconsider();
            self.start_final_checks(facts, &found, true, out);
        }
    }

    /// Checks `member` because a joiner wants its name, at most once per check timeout.
    ///
    /// The joiner may be the same service, restarted on another port.
    //= docs/protocol.md#vw-11
    pub(crate) fn handle_name_wanted(&mut self, facts: &Facts, member: MemberId, out: &mut Outbox) {
        let is_due = facts.now >= self.peers.of(&member).next_name_check_at;
        if is_due && facts.is_other(&member) && !facts.isolated && self.is_open(&member) {
            self.peers.of_mut(member).next_name_check_at = facts.now + facts.timing().check_timeout;
            let is_official = self.is_acting_checker(facts);
            self.start_final_checks(facts, &[(member, Reason::Requested)], is_official, out);
        }
    }

    /// Sends each voter a heartbeat request. Their acks renew our lease, the right to act.
    //= docs/protocol.md#st-7
    pub(crate) fn request_acks(&mut self, facts: &Facts, out: &mut Outbox) {
        for target in facts.view.voters().map(|m| m.id).filter(|id| !facts.is_me(id)) {
            let request = RequestId(self.rng.u64(..));
            out.datagram(
                target,
                DatagramBody::HeartbeatRequest { target, request, reason: Reason::Requested },
            );
        }
    }

    /// Refutes an accusation about us, with heartbeats to the accuser and the coordinator.
    //= docs/protocol.md#fd-14
    pub(super) fn defend(&self, facts: &Facts, accuser: MemberId, out: &mut Outbox) {
        if facts.sick {
            return;
        }
        let heartbeat = || DatagramBody::Heartbeat { answers: Answers::Nothing };
        out.datagram(accuser, heartbeat());
        let first = self.acting_coordinator(facts);
        if !facts.is_me(&first) && first != accuser {
            out.datagram(first, heartbeat());
        }
    }

    fn is_unfit_to_check(&self, facts: &Facts, id: &MemberId) -> bool {
        let Some(record) = facts.contacts.get(id) else { return true };
        self.is_suspect(id)
            || self.is_credibly_accused(facts, id)
            || record.flags().leaving
            || record.flags().isolated
            || record.silence(facts.now) >= facts.timing().member_timeout
    }

    /// Whether an accusation about `id` is credible, or our own observation supports it.
    //= docs/protocol.md#fd-16
    fn is_credibly_accused(&self, facts: &Facts, id: &MemberId) -> bool {
        let accusations = &self.peers.of(id).accusations;
        accusations.credible_since().is_some()
            || accusations.is_any_in_force() && self.is_silent_for_short(facts, id)
    }

    fn is_silent_for_short(&self, facts: &Facts, id: &MemberId) -> bool {
        let record = facts.contacts.get(id).filter(|r| r.is_expected());
        let since = record.map_or(facts.now, |r| self.peers.watched_since(r));
        facts.now.since(since) > facts.timing().short_silence()
    }

    /// Whether a final check of `id` can start: it has neither a running check nor a verdict.
    fn is_open(&self, id: &MemberId) -> bool {
        let peer = self.peers.of(id);
        planted!(ChecksReplaceEachOther => return peer.verdict.is_none());
        peer.final_check.is_none() && peer.verdict.is_none()
    }

    /// Returns the members to check. The checker gets all heartbeats, so it needs no accusation.
    ///
    /// An isolated checker checks only accused members, since it lacks the majority to remove any.
    ///
    /// There is one exception. A voter that votes to remove a member stops acking it until the next
    /// view. If the coordinator dies before that view, the survivors may all stay isolated although
    /// they hear each other. So an isolated checker that still hears a majority also checks its
    /// predecessors in the succession (`Reason::InSuccession`).
    fn candidates(&self, facts: &Facts) -> Vec<(MemberId, Reason)> {
        let before_me: Vec<MemberId> =
            facts.view.voters().map(|m| m.id).take_while(|id| !facts.is_me(id)).collect();
        let mut found = Vec::new();
        let mut quiet = Vec::new();
        for id in facts.others().map(|m| m.id).filter(|id| self.is_open(id)) {
            if let Some(reason) = self.accused_for(facts, &id) {
                found.push((id, reason));
            } else if facts.is_reconnecting(&id) {
                // It is probably recovering from the same loss of quorum as we just did.
                continue;
            } else if (!facts.isolated || facts.hears_majority && before_me.contains(&id))
                && self.is_check_due(facts, &id)
            {
                let precedes_me = before_me.contains(&id);
                found.push((id, if precedes_me { Reason::InSuccession } else { Reason::Silent }));
            } else if self.is_silent_for_short(facts, &id) && !self.peers.is_doubtful(&id) && !facts.isolated
            {
                quiet.push((id, Reason::SilentBesideAnother));
            }
        }
        // Members that went quiet during another check may have failed together with its suspect.
        //= docs/protocol.md#fd-23
        if !found.is_empty() || self.has_checked_since_full_sweep || self.peers.has_official_check() {
            found.append(&mut quiet);
        }
        found
    }

    /// Returns the [candidates](Self::candidates) that some member suspects.
    fn accused(&self, facts: &Facts) -> Vec<(MemberId, Reason)> {
        let open = self.peers.iter().map(|(id, _)| *id).filter(|id| self.is_open(id) && facts.is_other(id));
        open.filter_map(|id| Some((id, self.accused_for(facts, &id)?))).collect()
    }

    fn accused_for(&self, facts: &Facts, id: &MemberId) -> Option<Reason> {
        let peer = self.peers.of(id);
        let is_reported = peer.suspicion.is_some() || self.is_credibly_accused(facts, id);
        if !is_reported || facts.now < peer.next_check_at {
            return None;
        }
        accusation::accusations_against(facts, &self.peers, id).first().map(|a| a.reason)
    }

    /// Whether the silence of `id` alone justifies a final check.
    ///
    /// If we have heard no other member either, our own network may have failed. Then we wait one
    /// more check timeout, by which time we know whether we are isolated.
    fn is_check_due(&self, facts: &Facts, id: &MemberId) -> bool {
        let Some(record) = facts.contacts.get(id).filter(|r| r.is_expected()) else { return false };
        let due = self.peers.final_check_due(record, facts.timing());
        // `would_hear` comes last: it scans all members, and a sweep calls this for each member.
        facts.now >= due + facts.timing().check_timeout
            || facts.now >= due && ring::would_hear(facts, &self.peers, id)
    }

    /// Returns the next time at which a member will have been silent long enough for a check.
    fn next_sweep(&self, facts: &Facts, is_acting: bool) -> Timestamp {
        let checks_quiet_members = is_acting && !facts.isolated && self.peers.has_official_check();
        // Poll while a check is overdue, because no message announces that we became the checker.
        let soon = facts.now + facts.timing().heartbeat_interval;
        let short = facts.timing().short_silence();
        let mut peers = self.peers.iter();
        let is_reported = peers.any(|(id, peer)| {
            self.is_open(id) && (peer.suspicion.is_some() || self.is_credibly_accused(facts, id))
        });
        let mut next = if is_reported { soon } else { Timestamp::FAR_FUTURE };
        for (_, record) in facts.contacts.expected() {
            let id = record.id();
            if facts.is_me(&id) || !self.is_open(&id) {
                continue;
            }
            let mut at = self.peers.final_check_due(record, facts.timing());
            if checks_quiet_members && !self.peers.is_doubtful(&id) {
                at = at.min(self.peers.watched_since(record) + short + Duration::from_nanos(1));
            }
            next = next.min(if at <= facts.now { soon } else { at });
        }
        next
    }
}

#[cfg(test)]
mod tests;
