//! What a member does by time alone, and when it is due next.

use crate::event::ExclusionCause;
use crate::member::MemberId;
use crate::membership::{letting_go, succession};
use crate::outbox::Outbox;
use crate::roles;
use crate::time::Timestamp;
use crate::timer::{Earliest, WakeReason};
use crate::view::Change;

use super::{End, InView};

impl InView {
    /// Does what is due. Returns whether heartbeats are to be sent now.
    pub(in crate::node) fn handle_timeout(&mut self, out: &mut Outbox) -> bool {
        if let Some(reason) = self.leaving.handle_timeout(self.facts.now, out) {
            self.end = Some(End::Stop(reason));
            return false;
        }
        if self.leaving.is_decided() {
            return false;
        }
        let beats = self.heartbeats.are_due(&self.facts);
        if beats {
            self.tick(out);
        }
        if self.standing.poll_timeout(&self.facts).is_some_and(|at| at <= self.facts.now) {
            self.standing.handle_timeout(&self.facts);
            self.update_standing(out);
            if self.has_joined() && self.standing.needs_echoes(&self.facts) {
                // What is sent from here on is echoed sooner than heartbeats are.
                self.health.ask_holders(&self.facts, out);
            }
        }
        if self.standing.is_renewal_due(&self.facts) {
            self.health.ask_holders(&self.facts, out);
        }
        if beats || self.roles.poll_timeout().is_some_and(|at| at <= self.facts.now) {
            self.look_at_roles(out);
        }
        self.seeds.look_around(&self.facts, out);
        self.consider_letting_go();
        if self.agreement.proposer.are_votes_overdue(&self.facts)
            && let Some(silent_voters) = self.agreement.missing_voters(&self.facts)
        {
            self.let_go_if_wedged(&silent_voters);
        }
        self.health.handle_timeout(&self.facts, out);
        self.agreement.fence_votes.handle_timeout(&self.facts, out);
        self.catch_up.handle_timeout(&self.facts, out);
        let coordinator = self.health.first_in_office(&self.facts);
        self.own_requests.handle_timeout(&self.facts, coordinator, out);
        self.admission.handle_timeout(&self.facts, out);
        beats
    }

    /// What is looked at once a heartbeat interval, because nothing else would notice it.
    fn tick(&mut self, out: &mut Outbox) {
        self.update_standing(out);
        let missing = self.agreement.missing_voters(&self.facts);
        self.standing.watch_quorum(&mut self.facts, missing.as_deref(), out);
        let unfinished = self.agreement.look_for_unfinished(&self.facts);
        self.own_requests.set_unfinished(&self.facts, unfinished);
        self.roles.absences.report_myself(&self.facts, self.own_requests.record(&self.facts), out);
        let undone = [
            self.requests.oldest(),
            self.health.unanswered_since(),
            self.admission.oldest_unanswered(&self.facts),
        ];
        let undone_since = undone.into_iter().flatten().min();
        self.facts.passed_over = succession::count_passed_over(&self.facts, undone_since);
        self.health.watch_links(&self.facts, out);
        self.views.keep_connections(&self.facts, out);
        self.seeds.ask_vacant_seats(&self.facts, out);
    }

    /// Every holder looks, because the coordinator may be the one that is cut off.
    fn look_at_roles(&mut self, out: &mut Outbox) {
        let facts = &self.facts;
        if facts.view.is_holder(&facts.me.id) {
            self.roles.absences.report_owners(facts, out);
            let asked = self.asked_records();
            self.roles.look(facts, &asked, self.agreement.acceptor.accepted().map(|vote| vote.since));
        }
    }

    /// A change with the new records that members have asked for.
    fn asked_records(&self) -> Change {
        let updated = self.requests.updates().cloned().collect();
        Change { updated, ..Change::empty(&self.facts.view, self.facts.me.id) }
    }

    /// Gives up a view that can't be changed. A new cluster ends all turns, so the view stays while every role has a working owner.
    fn let_go_if_wedged(&mut self, silent_voters: &[MemberId]) {
        let facts = &self.facts;
        let condemned = letting_go::unable_to_work(facts, &self.seeds, self.health.verdicts());
        if letting_go::is_wedged(facts, &self.seeds, silent_voters)
            && roles::has_idle_role(facts, &self.asked_records(), &self.roles, &condemned)
        {
            self.end.get_or_insert_with(|| End::Excluded(facts.view.id(), ExclusionCause::MajorityElsewhere));
        }
    }

    /// When something is due next, and what.
    pub(in crate::node) fn poll_timeout(&self) -> Option<(Timestamp, WakeReason)> {
        let mut next = Earliest::new();
        next.note(self.leaving.poll_timeout(), WakeReason::Leaving);
        if self.leaving.is_decided() {
            return next.get();
        }
        next.note(Some(self.heartbeats.poll_timeout()), WakeReason::Heartbeat);
        next.note(self.standing.poll_timeout(&self.facts), WakeReason::Isolation);
        next.note(self.standing.renewal_at(&self.facts), WakeReason::Isolation);
        next.note(self.roles.poll_timeout(), WakeReason::Proposal);
        next.note(self.seeds.poll_timeout(&self.facts), WakeReason::Seeds);
        next.note_pair(self.health.poll_timeout());
        next.note_pair(self.agreement.poll_timeout(&self.facts));
        next.note(self.catch_up.poll_timeout(), WakeReason::CatchUp);
        next.note(self.own_requests.poll_timeout(), WakeReason::Request);
        next.note(self.admission.poll_timeout(), WakeReason::Admission);
        next.get()
    }
}
