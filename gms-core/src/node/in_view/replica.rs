//! The part of a member's work that only a *replica* has: one whose cluster chooses its own voters.
//!
//! A replica names its personal *seat* (its vote) in its *record*, its entry in the view, while the
//! list has that seat or the coordinator offers it one. The record also says whether the replica is
//! shutting down, and which list it has stored. The voters plan from those records.

use std::time::Duration;

use crate::event::ExclusionCause;
use crate::evidence::Verdict;
use crate::health::isolation;
use crate::io::outbox::Outbox;
use crate::member::MemberId;
use crate::membership::replicas::voters::VoterFindings;
use crate::model::token::Token;
use crate::seeds::SeedName;
use crate::time::Timestamp;
use crate::view::lift::ClusterChange;
use crate::view::{Change, Having};
use crate::wire::container::{JoinDigest, Lineage, ReplicaField};

use super::{InView, MembershipEnd};

impl InView {
    /// Plans the next change of the voters, if a plan is due. `is_tick` marks a heartbeat round.
    pub(super) fn plan_voters(&mut self, is_tick: bool, out: &mut Outbox) {
        let Self { facts, health, channels, .. } = self;
        let is_due = self.voters.poll_timeout().map_or(is_tick, |at| at <= facts.now);
        if !is_due || self.seeds.personal_seat().is_none() {
            return;
        }
        let findings = VoterFindings {
            is_acting: health.is_acting_checker(facts),
            is_removing: health.verdicts().any(|(_, it)| it.evidence.verdict != Verdict::Gone),
            restores_schedules: self.roles.restorer.may_bring_schedules(&facts.view),
            is_doubtful: &|id: &MemberId| health.is_suspect(id) || channels.doubts(id),
        };
        self.voters.plan(facts, findings, out);
        // A leaver that has lost its majority has nothing more to wait for.
        self.stop_if_needed(out);
    }

    /// Returns the seat that was offered within the last two member timeouts.
    fn offered_seat(&self) -> Option<&SeedName> {
        let (seat, at) = self.offer.as_ref()?;
        (self.facts.now.since(*at) < self.facts.timing().member_timeout * 2).then_some(seat)
    }

    /// Notes an offer of our personal seat. An operator's offer of a fixed seat goes first.
    pub(super) fn handle_personal_offer(&mut self) {
        if self.offered_seat().is_none_or(SeedName::is_personal)
            && !self.facts.view.is_voter(&self.facts.me.id)
        {
            self.offer = self.seeds.personal_seat().map(|seat| (seat.clone(), self.facts.now));
        }
    }

    /// Returns the seat that our record should name.
    //= docs/protocol.md#rp-1
    fn seat_to_name(&self) -> Option<&SeedName> {
        let (view, me) = (&self.facts.view, &self.facts.me);
        if view.is_voter(&me.id) {
            return me.seat.as_ref();
        }
        let is_listed = |seat: &SeedName| view.seeds().seat(seat).is_some();
        let named = self.own_requests.record(&self.facts).seat.as_ref();
        // A fixed seat that the list lacks would keep the voters from replacing themselves.
        let fixed = named
            .filter(|seat| !seat.is_personal() && (is_listed(seat) || !view.seeds().has_personal_seat()));
        let seat = self
            .seeds
            .personal_seat()
            .filter(|seat| is_listed(seat))
            .or_else(|| self.offered_seat())
            .or(fixed);
        // Our previous incarnation may still be in the view.
        seat.filter(|seat| {
            view.records_having(Having::Seat).all(|m| m.id == me.id || m.seat.as_ref() != Some(seat))
        })
    }

    /// Returns what our record should say, if it says something else.
    pub(in crate::node) fn outdated_replica_record(
        &self,
        mut field: ReplicaField,
        join_digest: Option<JoinDigest>,
    ) -> Option<(Option<SeedName>, ReplicaField, Lineage)> {
        let (record, seat) = (self.own_requests.record(&self.facts), self.seat_to_name());
        let published = record.replica();
        field.leaves |= self.facts.leaving && seat.is_some();
        // Only the voters' stamps matter. Hundreds of spares need not publish each new one.
        let stored = published.map_or(Token::NONE, |it| it.stored);
        field.stored = if seat.is_some() { field.stored.max(stored) } else { stored };
        let known = record.lineage();
        let lineage = if seat.is_some() { Lineage { join_digest, ..known } } else { known };
        (record.seat.as_ref() != seat || published != Some(field) || lineage != known)
            .then(|| (seat.cloned(), field, lineage))
    }

    pub(in crate::node) fn publish_replica_record(
        &mut self,
        (seat, field, lineage): (Option<SeedName>, ReplicaField, Lineage),
    ) {
        self.own_requests.amend(&self.facts, |me| {
            me.seat = seat;
            me.set_replica_with(field, lineage);
        });
    }

    /// Takes no lease before `until`, when those of this replica's former cluster have ended.
    pub(in crate::node) const fn delay_lease(&mut self, until: Timestamp) {
        self.quorum_state.former_leases_end = until;
    }

    /// Returns how long this member has been without a majority.
    pub(in crate::node) fn alone_for(&self) -> Duration {
        self.quorum_state.alone_for(self.facts.now)
    }

    /// Whether a majority of the voters has acked something that we sent from `since` on.
    pub(in crate::node) fn is_heard_since(&self, since: Timestamp) -> bool {
        let facts = &self.facts;
        isolation::heard_until(&facts.view, &facts.me.id, &facts.contacts, None, since) > facts.now
    }

    /// Whether this member has voted for a lift, which ends its turns even before it is decided.
    pub(in crate::node) fn has_voted_for_lift(&self) -> bool {
        self.agreement.acceptor.accepted().is_some_and(|vote| vote.change.is_lift())
    }

    /// Abandons the view if this decided change ends the cluster. Returns whether it does.
    //= docs/protocol.md#rp-26
    pub(super) fn ends_with(&mut self, change: &Change) -> bool {
        let Some(ClusterChange::End { winner }) = change.cluster_change() else { return false };
        self.yields_to = Some(winner);
        self.abandon(ExclusionCause::OtherCluster);
        true
    }

    pub(in crate::node) fn abandon(&mut self, cause: ExclusionCause) {
        self.end.get_or_insert_with(|| MembershipEnd::Excluded(self.facts.view.id(), cause));
    }
}
