//! The changes of the recent past, for members that missed some.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::member::{NAME_BYTES_MAX, ShortId};
use crate::view::{Change, Digest, View, ViewId};

pub(crate) use crate::message::Decided;

/// Changes kept for members that missed some. Whoever missed more takes a whole view.
const CHANGES_MAX: usize = 64;
/// Most changes in one answer: the joins of a bootstrap are large, so fewer than [`CHANGES_MAX`].
pub(super) const CHANGES_PER_ANSWER: usize = 16;

/// Most bytes about roles in the changes that are kept. A record with a thousand wishes is large, and an answer has to
/// fit one frame.
const ROLE_BYTES_MAX: usize = 2 << 20;

/// The newest changes that this member has installed one by one, oldest first.
#[derive(Clone, Debug, Default)]
pub(crate) struct History {
    changes: VecDeque<Decided>,
}

impl History {
    /// Notes the change that made the installed view; `None` where this member skipped some, so that what came before is of no
    /// use to anybody.
    pub(crate) fn push(&mut self, decided: Option<Decided>) {
        match decided {
            Some(decided) => self.changes.push_back(decided),
            None => self.changes.clear(),
        }
        let mut bytes = 0;
        let fitting = self.changes.iter().rev().take(CHANGES_MAX).take_while(|decided| {
            bytes += role_bytes(&decided.change);
            bytes <= ROLE_BYTES_MAX
        });
        let surplus = self.changes.len().saturating_sub(fitting.count().max(1));
        self.changes.drain(..surplus);
    }

    /// Takes the records of `view` in place of equal ones in changes that were noted since it was last called.
    pub(crate) fn share_records(&mut self, view: &View) {
        for decided in self.changes.iter_mut().rev().filter(|d| !d.change.joined.is_empty()) {
            let mut is_news = false;
            for record in &mut decided.change.joined {
                let shared = view.record(&record.id).filter(|shared| *shared == record);
                if let Some(shared) = shared.filter(|shared| !Arc::ptr_eq(shared, record)) {
                    *record = Arc::clone(shared);
                    is_news = true;
                }
            }
            if !is_news {
                return;
            }
        }
    }

    /// The single changes from view `held` to the installed one; `None` where not all are known, or they are too many.
    //= docs/protocol.md#vw-5
    pub(crate) fn since(&self, held: ViewId, installed: &View) -> Option<Vec<Decided>> {
        let missing = usize::try_from(installed.id().0.saturating_sub(held.0)).ok()?;
        if held == ViewId::NONE || missing > CHANGES_PER_ANSWER.min(self.changes.len()) {
            return None;
        }
        Some(self.changes.iter().skip(self.changes.len() - missing).cloned().collect())
    }

    /// Whether `digest` is not that of view `id`, as far as the past is known.
    pub(crate) fn contradicts(&self, id: ViewId, digest: Digest) -> bool {
        self.changes.iter().any(|d| d.change.makes() == id && d.digest != digest)
    }

    /// Whether the change that made the installed view lets `id` go, as far as that change is known.
    pub(crate) fn has_let_go(&self, id: ShortId) -> bool {
        self.changes.back().is_some_and(|d| d.change.left.iter().any(|leaver| leaver.short() == id))
    }
}

/// About the most that the wishes, marks and roles of a change take on the wire.
fn role_bytes(change: &Change) -> usize {
    const ROW_BYTES: usize = 100;
    let rows = change.roles.len() + change.updated.iter().map(|m| m.roles.len()).sum::<usize>();
    let marks = change.updated.iter().flat_map(|m| &m.extensions).map(|(_, bytes)| bytes.len());
    let long_rows = change.roles.iter().map(|row| row.role.len().saturating_sub(NAME_BYTES_MAX));
    rows * ROW_BYTES + marks.chain(long_rows).sum::<usize>()
}

#[cfg(test)]
mod tests;
