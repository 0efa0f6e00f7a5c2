//! A bounded log of recent view changes.
//!
//! A member that has missed a few views gets these changes instead of the full member list, much
//! as a Raft follower gets log entries instead of a snapshot.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::member::{NAME_BYTES_MAX, ShortId};
use crate::view::{Change, Digest, View, ViewId};

pub(crate) use crate::message::Decided;

/// The most changes to keep.
const CHANGES_MAX: usize = 64;
/// The most changes in one response. It is below [`CHANGES_MAX`] because changes are large while a
/// new cluster admits many joiners.
pub(super) const CHANGES_PER_RESPONSE: usize = 16;

/// The limit on role data (requests for jobs and locks, and their owners) in the log. A member may
/// request a thousand roles, and a response must fit one frame.
const ROLE_BYTES_MAX: usize = 2 << 20;

/// The newest changes that this member has installed, oldest first. A member record in a change may
/// be a delta against that member's record in the previous view.
#[derive(Clone, Debug, Default)]
pub(crate) struct History {
    changes: VecDeque<Decided>,
    /// The sum of [`role_bytes`] over `changes`.
    role_bytes: usize,
}

impl History {
    /// Appends the change that made the installed view. `None` means that this member skipped
    /// views, and clears the log, which must have no gaps.
    pub(crate) fn push(&mut self, decided: Option<Decided>) {
        let Some(decided) = decided else {
            *self = Self::default();
            return;
        };
        self.role_bytes += role_bytes(&decided.change);
        self.changes.push_back(decided);
        // The newest change stays, however large it is.
        while self.changes.len() > CHANGES_MAX || (self.role_bytes > ROLE_BYTES_MAX && self.changes.len() > 1)
        {
            let oldest = self.changes.pop_front().expect("the log is not empty");
            self.role_bytes -= role_bytes(&oldest.change);
        }
    }

    /// Saves memory by making recent changes share their member records with `view`.
    pub(crate) fn share_records(&mut self, view: &View) {
        for decided in self.changes.iter_mut().rev().filter(|d| !d.change.joined.is_empty()) {
            let mut is_new = false;
            for record in &mut decided.change.joined {
                let shared = view.record(&record.id).filter(|shared| *shared == record);
                if let Some(shared) = shared.filter(|shared| !Arc::ptr_eq(shared, record)) {
                    *record = Arc::clone(shared);
                    is_new = true;
                }
            }
            if !is_new {
                return;
            }
        }
    }

    /// Returns the changes since view `held`, or `None` if some are missing or there are too many.
    //= docs/protocol.md#vw-5
    pub(crate) fn since(&self, held: ViewId, installed: &View) -> Option<Vec<Decided>> {
        let missing = usize::try_from(installed.id().0.saturating_sub(held.0)).ok()?;
        if held == ViewId::NONE || missing > CHANGES_PER_RESPONSE.min(self.changes.len()) {
            return None;
        }
        Some(self.changes.iter().skip(self.changes.len() - missing).cloned().collect())
    }

    /// Whether the log has a different digest for view `id`.
    pub(crate) fn contradicts(&self, id: ViewId, digest: Digest) -> bool {
        self.changes.iter().any(|d| d.change.makes() == id && d.digest != digest)
    }

    /// Whether `id` left gracefully in the newest logged change.
    pub(crate) fn has_just_left(&self, id: ShortId) -> bool {
        self.changes.back().is_some_and(|d| d.change.left.iter().any(|leaver| leaver.short() == id))
    }
}

/// Estimates an upper bound for the encoded size of a change's role data.
fn role_bytes(change: &Change) -> usize {
    const ROW_BYTES: usize = 100;
    let rows = change.roles.len() + change.updated.iter().map(|m| m.roles.len()).sum::<usize>();
    // Extensions hold the attributes of a member's role requests, such as a priority. They are
    // encoded in the extensions of its record.
    let extensions = change.updated.iter().map(|m| m.extension_bytes());
    let long_rows = change.roles.iter().map(|row| row.role.len().saturating_sub(NAME_BYTES_MAX));
    rows * ROW_BYTES + extensions.chain(long_rows).sum::<usize>()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::*;

    #[test]
    //= docs/protocol.md#vw-5
    fn whoever_missed_a_few_changes_gets_them() {
        let first = Arc::new(view_of(5));
        let (second, a) = leave(&first, &[4]);
        let (third, b) = leave(&second, &[3]);
        let mut history = History::default();
        history.push(Some(a.clone()));
        history.push(Some(b.clone()));
        assert_eq!(history.since(first.id(), &third), Some(vec![a, b.clone()]));
        assert_eq!(history.since(second.id(), &third), Some(vec![b]));
        assert_eq!(history.since(ViewId::NONE, &third), None, "a joiner takes the whole view");
        assert!(history.has_just_left(id(3).short()) && !history.has_just_left(id(4).short()));
        history.push(None);
        assert_eq!(history.since(second.id(), &third), None, "what came before a gap is of no use");
    }

    #[test]
    fn changes_share_records_with_the_view() {
        let first = Arc::new(view_of(2));
        let joining = |view: &View, n: u8| {
            decided(view, Change { joined: vec![member(n).into()], ..Change::empty(view, id(0)) })
        };
        let (second, a) = joining(&first, 5);
        let (third, b) = joining(&second, 6);
        let mut history = History::default();
        history.push(Some(a));
        history.push(Some(b));
        let other = joining(&joining(&first, 5).0, 6).0;
        assert_eq!(other, third);
        history.share_records(&other);
        let joined = history.changes.iter().flat_map(|d| &d.change.joined);
        let shared = [&other.members()[2].member, &other.members()[3].member];
        assert!(joined.zip(shared).all(|(record, shared)| Arc::ptr_eq(record, shared)));
    }

    #[test]
    fn large_records_shorten_the_history() {
        let view = view_of(2);
        let mut record = member(1);
        record.roles = vec![RoleRequest::new("job"); 2_048];
        let change = Change { updated: vec![record.into()], ..Change::empty(&view, id(0)) };
        let mut history = History::default();
        (0..16).for_each(|_| history.push(Some(Decided { change: change.clone(), digest: view.digest() })));
        assert_eq!(history.changes.len(), 10);
    }
}
