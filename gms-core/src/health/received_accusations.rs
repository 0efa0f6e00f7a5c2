//! Stores the accusations that other members have sent about one member.
//!
//! An accuser repeats its accusation until the suspicion ends, so only the newest one of each
//! accuser is kept. An accusation is *in force* until the suspect is heard or passes a final check.
//! An ended accusation is remembered for a while, so that a late repeat does not notify the
//! application again.

use std::time::Duration;

use crate::evidence::{self, Reason};
use crate::member::MemberId;
use crate::message::{AccusationId, SuspectRequest};
use crate::time::Timestamp;
use crate::view::View;

/// Maximum number of accusers stored per suspect. It bounds memory when all members suspect each
/// other, yet a few accusers can't crowd out the rest.
const ACCUSERS_MAX: usize = 16;

/// One accusation that this member received or made.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct ActiveAccusation {
    pub(super) by: MemberId,
    pub(super) reason: Reason,
    pub(super) silent_for: Duration,
    /// Whether the accuser's connection was refused, or reached another process at that address.
    pub(super) saw_it_gone: bool,
    pub(super) at: Timestamp,
}

impl ActiveAccusation {
    /// Converts the accusation into evidence for a final check that ends at `now`.
    pub(super) fn record(&self, now: Timestamp) -> evidence::Accusation {
        let Self { by, reason, silent_for, saw_it_gone: _, at } = *self;
        evidence::Accusation { by, reason, silent_for, age: now.since(at) }
    }
}

#[derive(Debug)]
pub(super) struct StoredAccusation {
    accusation: ActiveAccusation,
    id: AccusationId,
    /// When the accusation first arrived.
    since: Timestamp,
    /// Whether the accusation is still in force.
    live: bool,
    /// Whether the accuser itself seemed healthy.
    credible: bool,
}

/// The accusations about one member, in order of first arrival.
#[derive(Debug)]
pub(super) struct ReceivedAccusations(Vec<StoredAccusation>);

impl ReceivedAccusations {
    pub(super) const fn new() -> Self {
        Self(Vec::new())
    }

    /// Stores an accusation if there is room. Returns whether it was stored and is not a repeat.
    pub(super) fn note(
        &mut self,
        now: Timestamp,
        (by, id): (MemberId, AccusationId),
        request: &SuspectRequest,
        credible: bool,
    ) -> bool {
        let accusation = ActiveAccusation {
            by,
            reason: request.reason,
            silent_for: request.silent_for,
            saw_it_gone: request.replaced_by.is_some() || request.reason.is_refusal(),
            at: now,
        };
        let mut stored = StoredAccusation { accusation, id, since: now, live: true, credible };
        if let Some(known) = self.0.iter_mut().find(|n| n.accusation.by == by) {
            let is_new = known.id != id;
            if known.live && !is_new {
                stored.since = known.since;
            }
            *known = stored;
            return is_new;
        }
        if self.0.len() == ACCUSERS_MAX {
            match self.0.iter().position(|n| !n.live) {
                Some(ended) => self.0.remove(ended),
                None => return false,
            };
        }
        self.0.push(stored);
        true
    }

    /// Returns the accusations in force.
    pub(super) fn in_force(&self) -> impl Iterator<Item = &ActiveAccusation> {
        self.0.iter().filter(|n| n.live).map(|n| &n.accusation)
    }

    /// Whether no accusation is stored, not even an ended one.
    pub(super) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn is_any_in_force(&self) -> bool {
        self.0.iter().any(|n| n.live)
    }

    /// Returns when the oldest credible accusation in force arrived.
    pub(super) fn credible_since(&self) -> Option<Timestamp> {
        self.0.iter().filter(|n| n.live && n.credible).map(|n| n.since).min()
    }

    /// Whether a credible accusation in force first arrived less than `span` ago.
    pub(super) fn is_any_recent(&self, now: Timestamp, span: Duration) -> bool {
        self.0.iter().any(|n| n.live && n.credible && now.since(n.since) < span)
    }

    /// Drops ended accusations that were not repeated within `span`.
    pub(super) fn expire(&mut self, now: Timestamp, span: Duration) {
        self.0.retain(|n| n.live || now.since(n.accusation.at) < span);
    }

    /// Marks all accusations as ended.
    pub(super) fn clear(&mut self) {
        self.0.iter_mut().for_each(|stored| stored.live = false);
    }

    /// Drops the accusations from members that are no longer in the view.
    pub(super) fn handle_view_installed(&mut self, view: &View) {
        self.0.retain(|n| view.contains(&n.accusation.by));
    }
}
