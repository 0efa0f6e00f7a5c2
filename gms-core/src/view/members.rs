//! A view's member list, stored [in pages](super::pages) that successive views share.
//!
//! Each page summarizes its records. Searches for a rare property, or for a name or address that
//! conflicts with a joiner's, can therefore skip most pages.

use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::sync::Arc;

use super::ViewMember;
use super::inherited::Summary;
use super::pages::{Pages, Row};
use crate::member::Member;
use crate::wire::WireVersions;

/// A rare property of member records, which page summaries track.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Having {
    /// The member has a seat, one of the cluster's votes.
    Seat,
    /// The member requests roles: jobs, locks or shards.
    Roles,
    /// The member has found its wall clock wrong.
    ClockError,
    /// The member is handing its roles over before it leaves.
    Drains,
    /// The member brings job schedules from an earlier cluster.
    Inheritance,
}

impl Having {
    const ALL: [Self; 5] = [Self::Seat, Self::Roles, Self::ClockError, Self::Drains, Self::Inheritance];

    fn holds_for(self, record: &Member) -> bool {
        match self {
            Self::Seat => record.seat.is_some(),
            Self::Roles => !record.roles.is_empty(),
            Self::ClockError => record.clock_error_ms().is_some(),
            Self::Drains => record.drains,
            Self::Inheritance => Summary::of(record).is_some_and(|summary| summary.has_schedules),
        }
    }
}

/// A Bloom filter of names and addresses.
#[derive(Clone, Default)]
struct Keys([u64; 16]);

impl Keys {
    fn of<'a>(records: impl Iterator<Item = &'a Member>) -> Self {
        let mut keys = Self::default();
        for record in records {
            keys.add(&record.name);
            keys.add(&record.endpoint.addr);
        }
        keys
    }

    fn add(&mut self, key: &impl Hash) {
        let mut hasher = DefaultHasher::new();
        key.hash(&mut hasher);
        let [word, bit, ..] = hasher.finish().to_le_bytes();
        self.0[usize::from(word) % 16] |= 1 << (bit % 64);
    }

    fn may_overlap(&self, other: &Self) -> bool {
        self.0.iter().zip(&other.0).any(|(one, other)| one & other != 0)
    }
}

/// The summary of one page of records.
pub(super) struct MemberPageSummary {
    has: [bool; Having::ALL.len()],
    wire: Option<WireVersions>,
    keys: Keys,
}

impl Row for ViewMember {
    const PAGE_MAX: usize = 32;

    type Summary = MemberPageSummary;

    fn summarize(rows: &[Self]) -> MemberPageSummary {
        let records = || rows.iter().map(|row| &*row.member);
        MemberPageSummary {
            has: Having::ALL.map(|what| records().any(|record| what.holds_for(record))),
            wire: records().map(|record| record.wire).reduce(WireVersions::and),
            keys: Keys::of(records()),
        }
    }
}

/// A member's index and its new record, or `None` to remove the member.
pub(super) type Edit<'a> = (usize, Option<&'a Arc<Member>>);

/// The list, oldest first.
pub(super) type MemberPages = Pages<ViewMember>;

impl MemberPages {
    /// Returns the records with the property `what`, and their indexes.
    pub(super) fn having(&self, what: Having) -> impl Iterator<Item = (usize, &Member)> + Clone {
        let rows = self.iter_where(move |page| page.has[what as usize]);
        rows.map(|(position, row)| (position, &*row.member)).filter(move |(_, record)| what.holds_for(record))
    }

    /// Returns a superset of the records that share a name or address with one of `others`.
    pub(super) fn resembling<'a>(&self, others: impl Iterator<Item = &'a Member>) -> Vec<&Member> {
        let keys = Keys::of(others);
        self.iter_where(|page| page.keys.may_overlap(&keys)).map(|(_, row)| &*row.member).collect()
    }

    /// Returns the wire versions that all members support, or `None` for an empty list.
    pub(super) fn wire(&self) -> Option<WireVersions> {
        self.pages().iter().filter_map(|(_, page)| page.summary.wire).reduce(WireVersions::and)
    }

    /// Returns a copy with `edits` applied. They must be sorted by index.
    pub(super) fn edited(&self, mut edits: &[Edit<'_>]) -> Self {
        self.rewritten(|first, rows| {
            let here;
            (here, edits) = edits.split_at(edits.partition_point(|(at, _)| *at < first + rows.len()));
            let rows = (first..).zip(rows).filter_map(|(position, row)| {
                let record =
                    here.iter().find(|(at, _)| *at == position).map_or(Some(&row.member), |edit| edit.1);
                Some(ViewMember { member: Arc::clone(record?), joined_in: row.joined_in })
            });
            (!here.is_empty()).then(|| rows.collect())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::*;

    fn row(n: u8) -> ViewMember {
        let seat = n.is_multiple_of(50).then(|| SeedName::parse("seed:1").unwrap());
        ViewMember { member: Arc::new(Member { seat, ..member(n) }), joined_in: ViewId(n.into()) }
    }

    #[test]
    fn pages_behave_like_one_list() {
        let mut rng = fastrand::Rng::with_seed(1);
        let (mut pages, mut plain) = (MemberPages::default(), Vec::<ViewMember>::new());
        for _ in 0..300 {
            let new: Vec<_> =
                plain.iter().map(|it| Arc::new(Member { version: 1, ..(*it.member).clone() })).collect();
            let mut edits = Vec::new();
            for (position, record) in new.iter().enumerate() {
                edits.extend((rng.u8(..16) == 0).then(|| (position, rng.bool().then_some(record))));
            }
            for (position, record) in edits.iter().rev() {
                match record {
                    Some(record) => plain[*position].member = Arc::clone(record),
                    None => drop(plain.remove(*position)),
                }
            }
            let joiners: Vec<_> = (0..rng.u8(..10)).map(|_| row(rng.u8(..250))).collect();
            plain.extend(joiners.clone());
            pages = pages.edited(&edits).with(joiners);
            assert_eq!(pages.as_slice(), plain);
            assert!((0..pages.len()).all(|position| pages[position] == plain[position]));
            let seated = (0..plain.len()).filter(|position| plain[*position].member.seat.is_some());
            assert!(pages.having(Having::Seat).map(|(position, _)| position).eq(seated));
            assert!(
                plain.iter().all(|it| pages.resembling([&*it.member].into_iter()).contains(&&*it.member))
            );
            assert!(pages.pages().len() <= 2 * plain.len() / ViewMember::PAGE_MAX + 1);
        }
    }

    #[test]
    fn a_change_copies_one_page() {
        let list = MemberPages::default().with((0..250).map(row));
        assert_eq!(list.edited(&[]).apart_from(&list).count(), 0);
        assert_eq!(list.edited(&[(100, None)]).apart_from(&list).count(), ViewMember::PAGE_MAX - 1);
    }
}
