//! Maintains this member's snapshot, and exchanges snapshots with other members.
//!
//! Views live in memory, so a cluster that loses its majority bootstraps again from nothing. Each
//! process therefore keeps a snapshot of its last view, with the fencing token and the job
//! schedules. Its *record*, its entry in the new view, has a [`Summary`] of that. The voters fetch
//! the snapshots, and restore the schedules.
//!
//! The hard case is a joiner whose snapshot has a larger token than the new cluster. Tokens must
//! only grow, so the voters bootstrap once more if the cluster is still in its startup grace
//! period.

use crate::event::ExclusionCause;
use crate::io::outbox::Outbox;
use crate::member::MemberId;
use crate::message::NoteBody;
use crate::model::token::Token;
use crate::snapshot::durable::Storage;
use crate::snapshot::{Snapshot, Summary, TOKEN_HEADROOM};

use super::{InView, MembershipEnd};

impl InView {
    /// Builds the snapshot. `with_vote` adds the change that this member has accepted in Paxos,
    /// which may have been decided. It is set when the membership ends, so that vote is the last.
    pub(in crate::node) fn build_snapshot(&self, with_vote: bool) -> Option<Snapshot> {
        let view = &self.facts.view;
        let vote = if with_vote { self.agreement.acceptor.accepted() } else { None };
        let next = vote.and_then(|vote| Some((view.apply(&vote.change).ok()?, vote.ballot)));
        self.inherited.next(
            &self.facts.me,
            view,
            next.as_ref().map(|(next, ballot)| (next, *ballot)),
            self.has_joined(),
        )
    }

    /// Updates the snapshot state after each view, and once per heartbeat interval.
    pub(super) fn update_snapshots(&mut self) {
        let view = &self.facts.view;
        self.inherited.follow(view, self.lease().is_some(), self.roles.restorer.is_restoring());
        self.inherited.is_provisional = self.is_provisional();
        let is_offered =
            || Summary::of(self.own_requests.record(&self.facts)).is_some_and(|it| it.has_schedules);
        if self.inherited.is_outdated && view.terms().is_none() && is_offered() {
            // This cluster's schedules have replaced those in our snapshot. Below protocol version
            // 3, the view has no schedule settings (`terms`) to record that. Withdraw the snapshot,
            // or the voters could restore it after an upgrade.
            self.own_requests.amend(&self.facts, |me| me.set_extension::<Summary>(None));
        }
        self.sync_in_memory();
        self.yield_to_larger_token();
    }

    /// Reports the view as synced if this voter is a *witness*, one without a state directory.
    ///
    /// Runs of durable schedules wait for voters to sync the view to disk. A witness can't restart
    /// with a stale copy, so it need not hold them up.
    //= docs/protocol.md#sc-9
    fn sync_in_memory(&mut self) {
        planted!(WitnessBlocksRuns => return);
        let (me, view) = (&self.facts.me, &self.facts.view);
        if !me.stores_seeds() && view.has_durable_schedules() && view.is_voter(&me.id) {
            self.handle_snapshot_stored(view.token());
        }
    }

    /// Abandons the view during the startup grace period if a member's snapshot has a larger token.
    ///
    /// Only a new cluster can start its tokens higher. No member may act during the grace period,
    /// so none has used the smaller tokens yet.
    //= docs/protocol.md#st-10
    fn yield_to_larger_token(&mut self) {
        let facts = &self.facts;
        if facts.now >= facts.startup_grace_ends || !facts.view.is_voter(&facts.me.id) {
            return;
        }
        let known = self.past.token.max(facts.view.token());
        if let Some(summary) = Summary::newest(facts.view.records()).filter(|summary| summary.token > known) {
            // The old cluster may have issued more tokens after the snapshot was written.
            self.past.token = Token(summary.token.0 + TOKEN_HEADROOM).min(Token::MAX);
            self.end.get_or_insert_with(|| {
                MembershipEnd::Excluded(facts.view.id(), ExclusionCause::OtherCluster)
            });
        }
    }

    pub(super) fn fetch_snapshots(&mut self, out: &mut Outbox) {
        self.roles.restorer.fetch(&self.facts, self.inherited.snapshot.as_ref(), out);
        self.roles.recheck_snapshots();
    }

    pub(super) fn handle_ask_snapshot(&self, from: MemberId, out: &mut Outbox) {
        if self.facts.view.is_voter(&from)
            && let Some(snapshot) = &self.inherited.snapshot
        {
            out.note(from, NoteBody::Snapshot(snapshot.encode()));
        }
    }

    pub(super) fn handle_snapshot(&mut self, from: MemberId, bytes: &[u8]) {
        self.roles.restorer.handle_snapshot(&self.facts, from, bytes);
        self.roles.recheck_snapshots();
    }

    /// Publishes that the schedules up to the token `synced` are on disk, if runs wait for that.
    //= docs/protocol.md#sc-9
    pub(in crate::node) fn handle_snapshot_stored(&mut self, synced: Token) {
        let published = Storage::of(self.own_requests.record(&self.facts));
        if self.facts.view.token_to_sync().is_some_and(|needed| published.synced < needed.min(synced)) {
            self.own_requests
                .amend(&self.facts, |me| me.set_extension(Some(&Storage { synced, ..published })));
        }
    }
}
