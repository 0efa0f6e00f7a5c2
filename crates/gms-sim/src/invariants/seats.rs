//! Counts votes independently of the core, so that the invariants catch a mistake in its quorum
//! arithmetic.
//!
//! Each address in the cluster's *seed list* has one vote, called a *seat*. The *view* (member
//! list) says which member holds it. A majority is more than half of all seats, including vacant
//! ones.

use std::fmt;

use gms_core::{MemberId, View};

/// How many of a view's seats some members hold.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(super) struct Seats {
    held: usize,
    all: usize,
}

impl Seats {
    /// Counts the seats of the members for which `counts` is true.
    pub(super) fn of(view: &View, mut counts: impl FnMut(&MemberId) -> bool) -> Self {
        let held = view.voters_by_seat().flatten().filter(|m| counts(&m.id)).count();
        Self { held, all: view.seeds().len() }
    }

    /// Whether these are more than half.
    pub(super) const fn are_majority(self) -> bool {
        self.held > self.all - self.held
    }
}

impl fmt::Display for Seats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} seeds", self.held, self.all)
    }
}
