//! Stores the suspect reports (accusations) that other members have sent about one member.
//!
//! A reporter repeats its report until the suspicion ends, so only the newest one of each reporter
//! is kept. A report is *in force* until the suspect is heard or passes a final check. An ended
//! report is remembered for a while, so that a late repeat does not notify the application again.

use std::time::Duration;

use crate::evidence::{self, Reason};
use crate::member::MemberId;
use crate::message::{AccusationId, SuspectRequest};
use crate::time::Timestamp;
use crate::view::View;

/// Maximum number of reporters stored per suspect. It bounds memory when all members suspect each
/// other, yet a few reporters can't crowd out the rest.
const REPORTERS_MAX: usize = 16;

/// One suspect report that this member received or made.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct SuspectReport {
    pub(super) by: MemberId,
    pub(super) reason: Reason,
    pub(super) silent_for: Duration,
    /// Whether the reporter's connection was refused, or reached another process at that address.
    pub(super) saw_it_gone: bool,
    pub(super) at: Timestamp,
}

impl SuspectReport {
    /// Converts the report into evidence for a final check that ends at `now`.
    pub(super) fn record(&self, now: Timestamp) -> evidence::Accusation {
        let Self { by, reason, silent_for, saw_it_gone: _, at } = *self;
        evidence::Accusation { by, reason, silent_for, age: now.since(at) }
    }
}

#[derive(Debug)]
pub(super) struct StoredReport {
    accusation: SuspectReport,
    id: AccusationId,
    /// When the report first arrived.
    since: Timestamp,
    /// Whether the report is still in force.
    live: bool,
    /// Whether the reporter itself seemed healthy.
    credible: bool,
}

/// The reports about one member, in order of first arrival.
#[derive(Debug)]
pub(super) struct ReceivedReports(Vec<StoredReport>);

impl ReceivedReports {
    pub(super) const fn new() -> Self {
        Self(Vec::new())
    }

    /// Stores a report if there is room. Returns whether it was stored and is not a repeat.
    pub(super) fn note(
        &mut self,
        now: Timestamp,
        (by, id): (MemberId, AccusationId),
        request: &SuspectRequest,
        credible: bool,
    ) -> bool {
        let accusation = SuspectReport {
            by,
            reason: request.reason,
            silent_for: request.silent_for,
            saw_it_gone: request.replaced_by.is_some() || request.reason.is_refusal(),
            at: now,
        };
        let mut stored = StoredReport { accusation, id, since: now, live: true, credible };
        if let Some(known) = self.0.iter_mut().find(|n| n.accusation.by == by) {
            let is_new = known.id != id;
            if known.live && !is_new {
                stored.since = known.since;
            }
            *known = stored;
            return is_new;
        }
        if self.0.len() == REPORTERS_MAX {
            match self.0.iter().position(|n| !n.live) {
                Some(ended) => self.0.remove(ended),
                None => return false,
            };
        }
        self.0.push(stored);
        true
    }

    /// Returns the reports in force.
    pub(super) fn in_force(&self) -> impl Iterator<Item = &SuspectReport> {
        self.0.iter().filter(|n| n.live).map(|n| &n.accusation)
    }

    /// Whether no report is stored, not even an ended one.
    pub(super) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn is_any_in_force(&self) -> bool {
        self.0.iter().any(|n| n.live)
    }

    /// Returns when the oldest credible report in force arrived.
    pub(super) fn credible_since(&self) -> Option<Timestamp> {
        self.0.iter().filter(|n| n.live && n.credible).map(|n| n.since).min()
    }

    /// Whether a credible report in force first arrived less than `span` ago.
    pub(super) fn is_any_recent(&self, now: Timestamp, span: Duration) -> bool {
        self.0.iter().any(|n| n.live && n.credible && now.since(n.since) < span)
    }

    /// Drops ended reports that were not repeated within `span`.
    pub(super) fn expire(&mut self, now: Timestamp, span: Duration) {
        self.0.retain(|n| n.live || now.since(n.accusation.at) < span);
    }

    /// Marks all reports as ended.
    pub(super) fn clear(&mut self) {
        self.0.iter_mut().for_each(|stored| stored.live = false);
    }

    /// Drops the reports from members that are no longer in the view.
    pub(super) fn handle_view_installed(&mut self, view: &View) {
        self.0.retain(|n| view.contains(&n.accusation.by));
    }
}
