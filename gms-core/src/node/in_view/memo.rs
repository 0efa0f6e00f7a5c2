//! What a member does with memos: its own, and those that others have brought.

use crate::event::ExclusionCause;
use crate::member::MemberId;
use crate::memo::durable::Storage;
use crate::memo::{Memo, Summary, TOKEN_HEADROOM};
use crate::message::NoteBody;
use crate::outbox::Outbox;
use crate::token::Token;

use super::{End, InView};

impl InView {
    /// What the process keeps for its next cluster. A vote counts only once the member can't vote again.
    pub(in crate::node) fn memo(&self, with_vote: bool) -> Option<Memo> {
        let view = &self.facts.view;
        let vote = self.agreement.acceptor.accepted().filter(|_| with_vote);
        let next = vote.and_then(|vote| Some((view.apply(&vote.change).ok()?, vote.ballot)));
        self.heritage.next(
            &self.facts.me,
            view,
            next.as_ref().map(|(next, ballot)| (next, *ballot)),
            self.has_joined(),
        )
    }

    /// Called after each view, and once a heartbeat interval.
    pub(super) fn follow_memos(&mut self) {
        let view = &self.facts.view;
        self.heritage.follow(view, self.lease().is_some(), self.roles.restorer.is_restoring());
        let is_offered =
            || Summary::of(self.own_requests.record(&self.facts)).is_some_and(|it| it.has_schedules);
        if self.heritage.is_outdated && view.terms().is_none() && is_offered() {
            // Below version 3 no terms say that the memo is outdated, and the version may rise.
            self.own_requests.amend(&self.facts, |me| me.set_extension::<Summary>(None));
        }
        self.sync_in_memory();
        self.yield_to_larger_token();
    }

    /// A holder without a state directory has synced what it has installed, because no memo of it outlives the process.
    //= docs/protocol.md#sc-9
    fn sync_in_memory(&mut self) {
        planted!(WitnessBlocksRuns => return);
        let (me, view) = (&self.facts.me, &self.facts.view);
        if !me.stores_seeds() && view.has_durable_schedules() && view.is_holder(&me.id) {
            self.handle_memo_stored(view.token());
        }
    }

    /// An epoch can't change, so the holders found again if a member knows a larger token. Nobody has acted yet.
    //= docs/protocol.md#st-10
    fn yield_to_larger_token(&mut self) {
        let facts = &self.facts;
        if facts.now >= facts.rest_ends || !facts.view.is_holder(&facts.me.id) {
            return;
        }
        let known = self.past.token.max(facts.view.token());
        if let Some(summary) = Summary::newest(facts.view.records()).filter(|summary| summary.token > known) {
            self.past.token = Token(summary.token.0 + TOKEN_HEADROOM).min(Token::MAX);
            self.end.get_or_insert_with(|| End::Excluded(facts.view.id(), ExclusionCause::OtherCluster));
        }
    }

    pub(super) fn fetch_memos(&mut self, out: &mut Outbox) {
        self.roles.restorer.fetch(&self.facts, self.heritage.memo.as_ref(), out);
        self.roles.look_at_memos();
    }

    pub(super) fn handle_ask_memo(&self, from: MemberId, out: &mut Outbox) {
        if let Some(memo) = self.heritage.memo.as_ref().filter(|_| self.facts.view.is_holder(&from)) {
            out.note(from, NoteBody::Memo(memo.encode()));
        }
    }

    pub(super) fn handle_memo(&mut self, from: MemberId, bytes: &[u8]) {
        self.roles.restorer.handle_memo(&self.facts, from, bytes);
        self.roles.look_at_memos();
    }

    /// Has the record say that the schedules of the view with this token are on disk, if runs wait for that.
    //= docs/protocol.md#sc-9
    pub(in crate::node) fn handle_memo_stored(&mut self, synced: Token) {
        let told = Storage::of(self.own_requests.record(&self.facts));
        if self.facts.view.token_to_sync().is_some_and(|needed| told.synced < needed.min(synced)) {
            self.own_requests.amend(&self.facts, |me| me.set_extension(Some(&Storage { synced, ..told })));
        }
    }
}
