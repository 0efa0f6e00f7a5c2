//! When the memo goes to disk, and what a finished write proves.

use std::sync::Arc;

use crate::memo::{Memo, TOKEN_HEADROOM};
use crate::model::job::Entry;
use crate::node::Node;
use crate::token::Token;
use crate::view::View;

/// What one incarnation has had written.
#[derive(Debug, Default)]
pub(super) struct MemoStore {
    /// What the last look was based on.
    seen: Option<(Arc<View>, (bool, bool))>,
    wanted: Option<Memo>,
    /// The first of the writes that have had this cluster's schedules, without a break.
    counts_from: Option<Token>,
    /// The newest write of those that has ended.
    pub(super) synced: Option<Token>,
    /// The results in the newest write.
    results: Vec<(String, Entry)>,
}

impl MemoStore {
    /// The memo to write, if the disk needs a new one.
    //= docs/protocol.md#sc-17
    pub(super) fn poll(&mut self, node: &Node) -> Option<Memo> {
        let view = node.view().map(|view| &**view);
        // With a lease, the next view takes a result, and a write of its own would only delay that view's.
        let is_at_risk = node.lease().is_none() || view.is_some_and(View::is_restoring_schedules);
        let results = if is_at_risk { node.turns().open_results(view) } else { Vec::new() };
        let memo = match self.poll_view(node) {
            Some(memo) => memo,
            None if results.is_empty() || results == self.results => return None,
            None if view.is_some() => self.wanted.clone()?,
            None => node.current_memo().or_else(|| node.memo.clone())?.for_disk(),
        };
        self.results.clone_from(&results);
        Some(Memo { results, ..memo })
    }

    //= docs/protocol.md#st-17
    fn poll_view(&mut self, node: &Node) -> Option<Memo> {
        let (view, stage) = (node.view()?, node.memo_stage());
        let (old, old_stage) = self.seen.replace((Arc::clone(view), stage)).unzip();
        // Most views are about locks, and must not cost a copy of all schedules.
        let is_same = |old: &Arc<View>| {
            Arc::ptr_eq(old, view)
                || old.has_same_marks(view)
                    && (old.seeds(), old.wire_version()) == (view.seeds(), view.wire_version())
                    && old.is_holder(&node.me().id) == view.is_holder(&node.me().id)
                    && old.number() / (TOKEN_HEADROOM / 8) == view.number() / (TOKEN_HEADROOM / 8)
        };
        if old_stage == Some(stage) && old.as_ref().is_some_and(is_same) {
            return None;
        }
        let memo = node.current_memo()?.for_disk();
        let counts = stage.1 && memo.schedules.is_some();
        let is_awaited = counts
            && (self.counts_from.is_none() || view.token_to_sync() > self.wanted.as_ref().map(Memo::token));
        if !is_awaited && self.wanted.as_ref().is_some_and(|wanted| !memo.outdates(wanted)) {
            return None;
        }
        self.counts_from = counts.then(|| self.counts_from.unwrap_or(memo.token));
        self.synced.take_if(|_| !counts);
        self.wanted = Some(memo.clone());
        Some(memo)
    }

    /// A write has ended. It may be one of the last incarnation.
    pub(super) fn handle_stored(&mut self, token: Token) {
        let asked = self.counts_from.zip(self.wanted.as_ref());
        if asked.is_some_and(|(first, last)| (first..=last.token).contains(&token)) {
            self.synced = Some(token);
        }
    }
}
