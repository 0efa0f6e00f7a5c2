//! Compresses updated member records as deltas against the current view, and expands them again.
//!
//! A large record often changes by only a few bytes. Deltas exist only in messages and in the log
//! of recent changes, so the protocol logic always sees full records.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::View;
use super::change::Change;
use crate::member::{Member, Shortened};
use crate::model::roles::scope::COMPARED_MAX;

/// The limit on the expanded size of one change or request: what a frame could carry uncompressed.
const EXPANDED_BYTES_MAX: usize = 4 << 20;

impl View {
    /// Returns `record` as a delta against this view, if that is shorter.
    //= docs/protocol.md#wr-21
    pub(crate) fn shorten_record(&self, record: &Arc<Member>) -> Arc<Member> {
        let shorten = || {
            let base = self.member(&record.id)?;
            let shortened = record.delta_of(base)?;
            // Simulated members share their views, and so would never expand a delta.
            if cfg!(debug_assertions) && record.roles.len() <= COMPARED_MAX && record.fault().is_none() {
                let mut room = shortened.whole_bytes;
                assert_eq!(shortened.delta.expand(base, &mut room).as_ref(), Some(&**record));
            }
            Some(shortened)
        };
        let shortened = match self.requests().as_successor(record) {
            Some(successor) => successor.shortened.get_or_init(shorten).clone(),
            None => shorten(),
        };
        shortened.map_or_else(|| Arc::clone(record), |it| it.delta)
    }

    /// Compresses the updated records in `change`. Its digest stays the same.
    pub(crate) fn shorten(&self, change: &Change) -> Change {
        let (mut change, mut seen) = (change.clone(), BTreeSet::new());
        for record in change.updated.iter_mut().filter(|record| seen.insert(record.id)) {
            *record = self.shorten_record(record);
        }
        change
    }

    /// Returns the full record, or `None` for a delta that does not apply to this view.
    pub(crate) fn expand_record(&self, record: &Arc<Member>) -> Option<Arc<Member>> {
        if !record.is_delta() {
            return Some(Arc::clone(record));
        }
        let mut room = EXPANDED_BYTES_MAX;
        self.expand_within(record, &mut room)
    }

    /// Returns `change` with full records, or `None` if a delta does not apply to this view.
    //= docs/protocol.md#wr-21
    pub(crate) fn expand(&self, mut change: Change) -> Option<Change> {
        let (mut room, mut seen) = (EXPANDED_BYTES_MAX, BTreeSet::new());
        for record in change.updated.iter_mut().filter(|record| record.is_delta()) {
            // Allow one delta per member, because even a tiny one costs a pass over its base.
            if !seen.insert(record.id) {
                return None;
            }
            *record = self.expand_within(record, &mut room)?;
        }
        Some(change)
    }

    /// Expands `delta`, and deducts the result's size from `room`. A request, a vote and the decision
    /// all carry the same delta, so only the first is expanded.
    fn expand_within(&self, delta: &Arc<Member>, room: &mut usize) -> Option<Arc<Member>> {
        if let Some(successor) = self.requests().successor_of(&delta.id)
            && let Some(Some(known)) = successor.shortened.get()
            && known.delta == *delta
        {
            *room = room.checked_sub(known.whole_bytes)?;
            return Some(Arc::clone(&successor.record));
        }
        let room_before = *room;
        let record = Arc::new(delta.expand(self.member(&delta.id)?, room)?);
        let whole_bytes = room_before - *room;
        // This member may pass the delta on, so it must be no longer than one of its own.
        if delta.extension_bytes() < whole_bytes
            && let Some(successor) = self.requests().as_successor(&record)
        {
            successor.shortened.get_or_init(|| Some(Shortened { delta: Arc::clone(delta), whole_bytes }));
        }
        Some(record)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::*;
    use crate::wire::decode::value_bytes;

    /// A change that edits the records of the first members.
    fn edit(view: &View, members: usize, how: impl Fn(&mut Member)) -> Change {
        let updated = view.records().take(members).map(|old| {
            let mut new = Member { version: old.version + 1, ..old.clone() };
            how(&mut new);
            Arc::new(new)
        });
        Change { updated: updated.collect(), ..Change::empty(view, id(0)) }
    }

    fn view_with(how: impl Fn(&mut Member)) -> View {
        let view = view_of(3);
        let change = edit(&view, 3, |record| {
            record.roles = (10..70).map(|n| RoleRequest::new(format!("job-{n}"))).collect();
            record.extensions = vec![(9, vec![1; 64]), (200, vec![2; 64])];
            how(record);
        });
        view.apply(&change).unwrap()
    }

    fn give_up(record: &mut Member) {
        record.roles[30].done = Token(7);
    }

    #[test]
    //= docs/protocol.md#wr-21
    fn a_delta_fits_only_its_base() {
        let view = view_with(|_| {});
        let change = edit(&view, 2, give_up);
        let short = view.shorten(&change);
        assert!(value_bytes(&short).len() * 4 < value_bytes(&change).len());
        assert!(short.digest() == change.digest() && view.apply(&short).is_err());
        let other_request = view_with(|record| record.roles[0].done = Token(1));
        let other_extension = view_with(|record| record.extensions[1].1[5] = 0);
        for other in [view_of(1), view_of(3), view.apply(&change).unwrap(), other_request, other_extension] {
            assert_eq!(other.expand(short.clone()), None);
        }
        assert_eq!(view.expand(short), Some(change));
    }

    #[test]
    fn a_repeated_delta_is_expanded_once() {
        let [sender, receiver] = [(); 2].map(|()| {
            view_with(|record| record.roles.extend((70..90).map(|n| RoleRequest::new(format!("job-{n}")))))
        });
        let whole = edit(&sender, 1, give_up).updated.remove(0);
        let delta = sender.shorten_record(&whole);
        let [first, second] =
            [(); 2].map(|()| receiver.expand_record(&Member::clone(&delta).into()).unwrap());
        assert!(first == whole && Arc::ptr_eq(&first, &second));
        assert_eq!(receiver.shorten_record(&first), delta);
    }

    #[test]
    fn a_damaged_delta_makes_no_other_requests() {
        let view = view_with(|_| {});
        let whole = edit(&view, 1, give_up).updated.remove(0);
        let good = view.shorten_record(&whole);
        for position in 0..good.extensions[0].1.len() {
            for byte in [0, 1, 127, 250, 251, 252, 253, 255] {
                let mut bad = Member::clone(&good);
                bad.extensions[0].1[position] = byte;
                let made = view.expand_record(&bad.clone().into());
                assert!(made.is_none_or(|it| it.roles == whole.roles && it.extensions == whole.extensions));
                bad.extensions[0].1.truncate(position);
                assert_eq!(view.expand_record(&bad.into()), None);
            }
        }
    }

    #[test]
    fn short_deltas_make_no_more_than_a_frame_holds() {
        let view = view_with(|record| {
            record.extensions = vec![(1, vec![255; 3 << 19])];
        });
        let [one, two, three] = [1, 2, 3].map(|members| view.shorten(&edit(&view, members, give_up)));
        let repeated = Change { updated: [&one.updated[..], &one.updated].concat(), ..one.clone() };
        let expand = [one, two, three, repeated].map(|it| view.expand(it).is_some());
        assert_eq!(expand, [true, true, false, false]);
    }
}
