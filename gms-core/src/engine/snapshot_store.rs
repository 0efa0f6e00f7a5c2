//! Decides when to write the member's snapshot to disk, and which finished writes to report.
//!
//! The [`Snapshot`] carries timing, the fencing token and job schedules across a restart of
//! the whole cluster. Every lock operation creates a view, so a write for each view would be too
//! slow. Views that change nothing of importance are skipped.
//!
//! With durable schedules, a job runs only after a majority of the voters has synced its state. So
//! a finished write may be reported only if it held this cluster's schedules. A write from before
//! the member rejoined can finish late, and must not count. Each write is identified by the fencing
//! token of its view, which grows with every view.

use std::sync::Arc;

use crate::model::roles::job::Entry;
use crate::model::token::Token;
use crate::node::Node;
use crate::snapshot::{Schedules, Snapshot, SnapshotStage, TOKEN_HEADROOM};
use crate::view::View;

/// Tracks the snapshot writes since the member last joined.
#[derive(Debug, Default)]
pub(super) struct SnapshotStore {
    /// The view and the result of [`Node::snapshot_stage`] at the last poll.
    seen: Option<(Arc<View>, SnapshotStage)>,
    /// The snapshot last requested for a view.
    wanted: Option<Snapshot>,
    /// The token since which every requested write has held this cluster's schedules.
    schedules_since: Option<Token>,
    /// The newest such write that has finished. The engine takes it and notifies the node.
    pub(super) synced: Option<Token>,
    /// The token of the newest write of any kind that has finished.
    stored: Token,
    /// The uncommitted job results in the newest write, by role.
    results: Vec<(String, Entry)>,
}

impl SnapshotStore {
    /// Returns the snapshot to write, if the disk needs a new one.
    //= docs/protocol.md#sc-17
    pub(super) fn poll(&mut self, node: &Node) -> Option<Snapshot> {
        let view = node.view().map(|view| &**view);
        // Store uncommitted job results only if the cluster can't commit them now. Otherwise the
        // next view has them, and an extra write would only delay that view's write.
        let is_at_risk = node.lease().is_none() || view.is_some_and(View::is_restoring_schedules);
        let results = if is_at_risk { node.turns().open_results(view) } else { Vec::new() };
        let snapshot = match self.poll_view(node) {
            Some(snapshot) => snapshot,
            None if results.is_empty() || results == self.results => return None,
            None if view.is_some() => self.wanted.clone()?,
            None => node.current_snapshot().or_else(|| node.last_snapshot.clone())?.for_disk(node.me()),
        };
        self.results.clone_from(&results);
        Some(Snapshot { results, ..snapshot })
    }

    /// Returns a snapshot if the view has changed in a way that must reach the disk.
    //= docs/protocol.md#st-17
    fn poll_view(&mut self, node: &Node) -> Option<Snapshot> {
        let (view, stage) = (node.view()?, node.snapshot_stage());
        let (old, old_stage) = self.seen.replace((Arc::clone(view), stage)).unzip();
        // Most views only change locks, and must not cost a copy of all schedules. So skip a view
        // with the same jobs, seed list and wire version, unless this member gained or lost its
        // vote. A restart adds `TOKEN_HEADROOM` to the stored token to cover skipped views. The
        // last condition ends the skipping well before that headroom is used up.
        let is_same = |old: &Arc<View>| {
            Arc::ptr_eq(old, view)
                || old.has_same_job_rows(view)
                    && (old.seeds(), old.wire_version()) == (view.seeds(), view.wire_version())
                    && old.is_voter(&node.me().id) == view.is_voter(&node.me().id)
                    && old.number() / (TOKEN_HEADROOM / 8) == view.number() / (TOKEN_HEADROOM / 8)
        };
        if old_stage == Some(stage) && old.as_ref().is_some_and(is_same) {
            return None;
        }
        let snapshot = node.current_snapshot()?.for_disk(node.me());
        // A spare replica stores them too, but no run waits for its disk.
        let has_schedules =
            stage.is_outdated && snapshot.schedules.as_ref().is_some_and(Schedules::is_from_seat);
        // Scheduled runs may wait for the first write with this cluster's schedules, and for each
        // later change to them.
        let is_awaited = has_schedules
            && (self.schedules_since.is_none()
                || view.token_to_sync() > self.wanted.as_ref().map(Snapshot::token));
        if !is_awaited && self.wanted.as_ref().is_some_and(|wanted| !snapshot.outdates(wanted)) {
            return None;
        }
        self.schedules_since = has_schedules.then(|| self.schedules_since.unwrap_or(snapshot.token));
        if !has_schedules {
            self.synced = None;
        }
        self.wanted = Some(snapshot.clone());
        Some(snapshot)
    }

    /// Whether the disk has a snapshot from the view with this token or later, or needs none.
    pub(super) fn has_stored(&self, token: Token) -> bool {
        self.wanted.as_ref().is_none_or(|wanted| self.stored >= wanted.token.min(token))
    }

    /// Records a finished write, unless it is outside the range that held this cluster's schedules.
    pub(super) fn handle_stored(&mut self, token: Token) {
        // A larger token comes from an earlier incarnation, whose bootstrap has failed.
        if self.wanted.as_ref().is_some_and(|wanted| token <= wanted.token) {
            self.stored = token;
        }
        let requested = self.schedules_since.zip(self.wanted.as_ref());
        if requested.is_some_and(|(first, last)| (first..=last.token).contains(&token)) {
            self.synced = Some(token);
        }
    }
}
