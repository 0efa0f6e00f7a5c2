//! Lookup tables for one view, built once so that queries need not scan all members.
//!
//! They map to positions in the member list: from a short id (the first 8 bytes of a member's id),
//! from a seat (an entry of the seed list, worth one vote), and from a rank in the coordinator
//! succession.

use std::fmt;
use std::sync::Arc;

use super::members::{Having, MemberPages};
use super::roles::requests::RequestTable;
use crate::member::{MemberId, ShortId};
use crate::seeds::SeedList;
use crate::wire::WireVersions;

/// The index of one view.
#[derive(Clone, PartialEq, Eq, Default)]
pub(crate) struct Index {
    /// Sorted by short id. Duplicates occur only in an invalid view; the oldest then comes first.
    by_short: Arc<[(ShortId, u32)]>,
    /// For each seat, the position of its voter, or `None` if it is vacant.
    voters_by_seat: Box<[Option<u32>]>,
    /// The voters' positions in succession order: the coordinator, then the others, oldest first.
    succession: Box<[u32]>,
    /// The versions that all members speak; `None` without members.
    wire: Option<WireVersions>,
    pub(super) requests: RequestTable,
}

impl Index {
    /// The index of a view of `members`.
    pub(super) fn new(members: &MemberPages, seeds: &SeedList, coordinator: &MemberId) -> Self {
        Self::default().next(&[], members, seeds, coordinator)
    }

    /// Builds the next view's index. The members at the sorted positions `gone` were removed, and
    /// joiners were appended. The caller updates `requests`.
    pub(super) fn next(
        &self,
        gone: &[usize],
        members: &MemberPages,
        seeds: &SeedList,
        coordinator: &MemberId,
    ) -> Self {
        let mut voters_by_seat = vec![None; seeds.len()].into_boxed_slice();
        let mut succession = Vec::new();
        for (position, record) in members.having(Having::Seat) {
            let position = position as u32;
            let seat = record.seat.as_ref().and_then(|name| seeds.seat(name));
            if let Some(slot @ None) = seat.map(|seat| &mut voters_by_seat[seat]) {
                *slot = Some(position);
                let at = if record.id == *coordinator { 0 } else { succession.len() };
                succession.insert(at, position);
            }
        }
        Self {
            by_short: self.by_short_after(gone, members),
            voters_by_seat,
            succession: succession.into(),
            wire: members.wire(),
            requests: self.requests.clone(),
        }
    }

    fn by_short_after(&self, gone: &[usize], members: &MemberPages) -> Arc<[(ShortId, u32)]> {
        let kept = self.by_short.len() - gone.len();
        if gone.is_empty() && kept == members.len() {
            return Arc::clone(&self.by_short);
        }
        let mut by_short = Vec::with_capacity(members.len());
        by_short.extend(self.by_short.iter().filter_map(|(short, position)| {
            let gone_before = gone.binary_search(&(*position as usize)).err()?;
            Some((*short, position - gone_before as u32))
        }));
        if kept < members.len() {
            by_short.extend(
                (kept..members.len()).map(|position| (members[position].member.id.short(), position as u32)),
            );
            // The stable sort makes use of the part that is sorted already.
            by_short.sort();
        }
        by_short.into()
    }

    /// Returns the position of the member with this short id.
    pub(crate) fn place(&self, short: ShortId) -> Option<usize> {
        #[cfg(test)]
        crate::testing::LOOK_UPS.with(|count| count.update(|count| count + 1));
        let at = self.by_short.partition_point(|(other, _)| *other < short);
        self.by_short.get(at).filter(|(other, _)| *other == short).map(|(_, position)| *position as usize)
    }

    /// Returns the position of each seat's voter, in the order of the seed list.
    pub(super) fn voters_by_seat(&self) -> impl Iterator<Item = Option<usize>> {
        self.voters_by_seat.iter().map(|position| position.map(|position| position as usize))
    }

    /// The wire versions that all members speak.
    pub(super) fn wire(&self) -> WireVersions {
        self.wire.unwrap_or_else(WireVersions::of_this_build)
    }

    /// Returns the voters' positions in succession order.
    pub(super) fn succession(&self) -> impl Iterator<Item = usize> {
        self.succession.iter().map(|position| *position as usize)
    }
}

impl fmt::Debug for Index {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Index(of {})", self.by_short.len())
    }
}
