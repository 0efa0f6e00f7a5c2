//! Resends a scheduled job's newest update (an [`Entry`]) until the cluster has applied it.
//!
//! A member may accept an update and die before it reaches a view. So the worker repeats it until
//! the job's agreed state (its [`Progress`]) has a new version.
//!
//! An update that only plans a run can be dropped. A run's result can't, or the next owner would
//! repeat the run. So a result outlives both the turn (the term of ownership) and the claim (the
//! job's registration at one member), and is sent again through the next claim.

use std::time::Duration;

use super::context::Context;
use gms_core::roles::{ClaimId, Entry, Progress};
use gms_core::{Timestamp, planted};

/// How often the pause between repeats doubles. Without that backoff, the repeats would add load to
/// a member that is already slow.
const DOUBLINGS_MAX: u32 = 4;

/// A job's newest update, and the state of its delivery.
#[derive(Debug, Default)]
pub(super) struct UpdateOutbox {
    entry: Option<Entry>,
    is_result: bool,
    /// How often the current claim's member has accepted the update, or rejected it permanently.
    deliveries: u32,
    /// The claim that delivered it last, unless the member has since lost that claim.
    taken_by: Option<ClaimId>,
    /// Whether the job is finishing, so that one delivery is enough.
    pub(super) is_last: bool,
    /// Whether to deliver even to a member that can't reach a majority.
    pub(super) is_urgent: bool,
    has_failed: bool,
    again_at: Timestamp,
}

impl UpdateOutbox {
    pub(super) fn put(&mut self, entry: Entry) {
        if self.entry != Some(entry) {
            *self = Self { entry: Some(entry), is_result: self.is_result, ..Self::default() };
        }
    }

    pub(super) fn put_result(&mut self, entry: Entry) {
        *self = Self { entry: Some(entry), is_result: true, ..Self::default() };
    }

    /// Drops the update, unless it is a result.
    pub(super) fn withdraw(&mut self) {
        if !self.is_result {
            *self = Self::default();
        }
    }

    /// Drops the update once the job's state has changed. An update applies only to the state with
    /// the version `entry.after`, so by then it is either applied or obsolete.
    pub(super) fn confirm(&mut self, progress: &Progress) {
        if self.entry.is_some_and(|entry| entry.after != progress.version) {
            *self = Self::default();
        }
    }

    pub(super) const fn result(&self) -> Option<Entry> {
        if self.is_result { self.entry } else { None }
    }

    pub(super) const fn has_entry(&self) -> bool {
        self.entry.is_some()
    }

    pub(super) const fn has_undelivered_result(&self) -> bool {
        self.is_result && self.deliveries == 0
    }

    /// Whether it has a result that no member is known to keep.
    pub(super) const fn has_only_copy(&self) -> bool {
        self.is_result && self.taken_by.is_none()
    }

    pub(super) fn handle_lost_claim(&mut self, claim: ClaimId) {
        if self.taken_by.take_if(|id| *id == claim).is_some() {
            self.deliveries = 0;
        }
    }

    pub(super) const fn has_failed(&self) -> bool {
        self.has_failed
    }

    /// Restarts delivery after the turn or the claim has ended, because the member may have lost
    /// the update.
    pub(super) fn start_over(&mut self) {
        planted!(ResultsAreSentOnce => self.is_result = false);
        self.withdraw();
        if !self.is_last || self.has_only_copy() {
            (self.deliveries, self.again_at) = (0, Timestamp::ZERO);
        }
    }

    /// Returns the update if it should be sent now. Without a turn the worker is not shown the
    /// job's state, and would never see a confirmation. It then delivers the update only once.
    pub(super) fn due(&self, cx: &mut Context, has_turn: bool) -> Option<Entry> {
        let entry = self.entry?;
        planted!(ResultsAreSentOnce => if self.is_result && self.has_failed { return None });
        ((has_turn || self.deliveries == 0) && cx.is_due(self.again_at)).then_some(entry)
    }

    /// Schedules the next repeat. `t` is the member timeout, and `taken_by` is `None` if the
    /// delivery failed.
    pub(super) fn handle_response(
        &mut self,
        now: Timestamp,
        t: Duration,
        entry: Entry,
        taken_by: Option<ClaimId>,
    ) {
        if self.entry != Some(entry) {
            return;
        }
        if taken_by.is_some() {
            self.taken_by = taken_by;
            self.again_at = now + t / 10 * (1 << self.deliveries.min(DOUBLINGS_MAX));
            self.deliveries = self.deliveries.saturating_add(1);
        } else {
            (self.has_failed, self.again_at) = (true, now + t / 20);
        }
    }
}
