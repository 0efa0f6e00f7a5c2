//! The one place that sends an entry again. If a result is lost, its run is repeated.

use std::time::Duration;

use super::context::Context;
use crate::clients::ClaimId;
use crate::roles::{Entry, Progress};
use crate::time::Timestamp;

/// The pause between equal entries doubles so many times. Each costs the member time, so a slow one would get slower.
const DOUBLINGS_MAX: u32 = 4;

/// A job's newest entry. The result of a run stays until a progress shows it, even beyond its turn and its claim.
#[derive(Debug, Default)]
pub(super) struct Outbox {
    entry: Option<Entry>,
    is_result: bool,
    /// How often the present claim has taken it, or refused it for good.
    deliveries: u32,
    /// The claim that took it last, unless its member turned out to have lost that claim.
    taken_by: Option<ClaimId>,
    /// Whether the job ends, so that one delivery is enough.
    pub(super) is_last: bool,
    /// Whether even a member that is cut off will do.
    pub(super) is_urgent: bool,
    has_failed: bool,
    again_at: Timestamp,
}

impl Outbox {
    pub(super) fn put(&mut self, entry: Entry) {
        if self.entry != Some(entry) {
            *self = Self { entry: Some(entry), is_result: self.is_result, ..Self::default() };
        }
    }

    pub(super) fn put_result(&mut self, entry: Entry) {
        *self = Self { entry: Some(entry), is_result: true, ..Self::default() };
    }

    /// Drops an entry that is only a plan.
    pub(super) fn withdraw(&mut self) {
        if !self.is_result {
            *self = Self::default();
        }
    }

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

    /// The turn or the claim has ended, and the member may have lost the entry with it.
    pub(super) fn start_over(&mut self) {
        planted!(ResultsAreSentOnce => self.is_result = false);
        self.withdraw();
        if !self.is_last || self.has_only_copy() {
            (self.deliveries, self.again_at) = (0, Timestamp::ZERO);
        }
    }

    /// Returns the entry if it is to be sent now. Without a turn no progress can confirm it, so one delivery must do.
    pub(super) fn due(&self, cx: &mut Context, has_turn: bool) -> Option<Entry> {
        let entry = self.entry?;
        planted!(ResultsAreSentOnce => if self.is_result && self.has_failed { return None });
        ((has_turn || self.deliveries == 0) && cx.is_due(self.again_at)).then_some(entry)
    }

    pub(super) fn answered(&mut self, now: Timestamp, t: Duration, entry: Entry, taken_by: Option<ClaimId>) {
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
