//! The members of a view, in pages. The next view shares every page that does not change.
//!
//! Records lie all over the heap, so a pass over a thousand costs more than all the rest of a view. Each page therefore
//! says what its records have, and most questions skip most pages.

use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::ops::Index;
use std::sync::{Arc, OnceLock};

use serde::ser::{Serialize, SerializeSeq as _, Serializer};

use super::ViewMember;
use super::inherited::Summary;
use crate::member::Member;
use crate::wire::WireVersions;

/// Most members of one page: the root of the largest view, which balances copying a page against sharing the others.
const PAGE_MAX: usize = 32;

/// Something that few records have.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Having {
    Seat,
    Roles,
    ClockError,
    /// Schedules from an earlier cluster.
    Inheritance,
}

impl Having {
    const ALL: [Self; 4] = [Self::Seat, Self::Roles, Self::ClockError, Self::Inheritance];

    fn holds_for(self, record: &Member) -> bool {
        match self {
            Self::Seat => record.seat.is_some(),
            Self::Roles => !record.roles.is_empty(),
            Self::ClockError => record.clock_error_ms().is_some(),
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

/// Members that follow each other; never none.
struct Page {
    rows: Vec<ViewMember>,
    has: [bool; Having::ALL.len()],
    wire: WireVersions,
    keys: Keys,
}

impl Page {
    fn new(rows: Vec<ViewMember>) -> Option<Arc<Self>> {
        let records = || rows.iter().map(|row| &*row.member);
        let wire = records().map(|record| record.wire).reduce(WireVersions::and)?;
        let has = Having::ALL.map(|what| records().any(|record| what.holds_for(record)));
        Some(Arc::new(Self { keys: Keys::of(records()), rows, has, wire }))
    }
}

/// A place, and its new record. Without one, its member is out.
pub(super) type Edit<'a> = (usize, Option<&'a Arc<Member>>);

/// The list, oldest first.
#[derive(Default)]
pub(super) struct Members {
    /// Each page, with the place of its first member.
    pages: Vec<(usize, Arc<Page>)>,
    len: usize,
    /// All rows in one piece, once an application has asked for that.
    slice: OnceLock<Vec<ViewMember>>,
}

impl Members {
    pub(super) const fn len(&self) -> usize {
        self.len
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &ViewMember> + Clone {
        self.pages.iter().flat_map(|(_, page)| &page.rows)
    }

    pub(super) fn as_slice(&self) -> &[ViewMember] {
        match &self.pages[..] {
            [(_, only)] => &only.rows,
            _ => self.slice.get_or_init(|| self.iter().cloned().collect()),
        }
    }

    /// Place and record of those that have `what`.
    pub(super) fn having(&self, what: Having) -> impl Iterator<Item = (usize, &Member)> + Clone {
        let pages = self.pages.iter().filter(move |(_, page)| page.has[what as usize]);
        let rows = pages.flat_map(|(first, page)| (*first..).zip(&page.rows));
        rows.map(|(place, row)| (place, &*row.member)).filter(move |(_, record)| what.holds_for(record))
    }

    /// Some of the records, among them all that have the name or the address of one of `others`.
    pub(super) fn resembling<'a>(&self, others: impl Iterator<Item = &'a Member>) -> Vec<&Member> {
        let keys = Keys::of(others);
        let pages = self.pages.iter().filter(|(_, page)| page.keys.may_overlap(&keys));
        pages.flat_map(|(_, page)| &page.rows).map(|row| &*row.member).collect()
    }

    /// The rows of the pages that `other` does not share.
    #[cfg(any(test, feature = "runtime"))]
    pub(super) fn apart_from<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a ViewMember> + Clone {
        let is_shared = |page| other.pages.iter().any(|(_, theirs)| Arc::ptr_eq(page, theirs));
        self.pages.iter().filter(move |(_, page)| !is_shared(page)).flat_map(|(_, page)| &page.rows)
    }

    /// The versions that all speak; `None` without members.
    pub(super) fn wire(&self) -> Option<WireVersions> {
        self.pages.iter().map(|(_, page)| page.wire).reduce(WireVersions::and)
    }

    /// This list with `edits`, which are sorted.
    pub(super) fn edited(&self, mut edits: &[Edit<'_>]) -> Self {
        let mut next = Self { pages: Vec::with_capacity(self.pages.len() + 1), ..Self::default() };
        for (first, page) in &self.pages {
            let here;
            (here, edits) = edits.split_at(edits.partition_point(|(at, _)| *at < first + page.rows.len()));
            if here.is_empty() {
                next.push(Some(Arc::clone(page)));
                continue;
            }
            let rows = (*first..).zip(&page.rows).filter_map(|(place, row)| {
                let record =
                    here.iter().find(|(at, _)| *at == place).map_or(Some(&row.member), |edit| edit.1);
                Some(ViewMember { member: Arc::clone(record?), joined_in: row.joined_in })
            });
            next.push(Page::new(rows.collect()));
        }
        next
    }

    /// This list with `rows` at its end.
    pub(super) fn with(mut self, rows: impl Iterator<Item = ViewMember>) -> Self {
        let mut rows = rows.peekable();
        while rows.peek().is_some() {
            self.push(Page::new(rows.by_ref().take(PAGE_MAX).collect()));
        }
        Self { slice: OnceLock::new(), ..self }
    }

    /// Neighbours that fit into one page are merged, so that pages stay half full on average.
    fn push(&mut self, page: Option<Arc<Page>>) {
        let Some(page) = page else { return };
        let (first, rows) = (self.len, page.rows.len());
        self.len += rows;
        match self.pages.pop_if(|(_, last)| last.rows.len() + rows <= PAGE_MAX) {
            Some((first, last)) => {
                self.pages.extend(Page::new([&last.rows[..], &page.rows].concat()).map(|both| (first, both)));
            }
            None => self.pages.push((first, page)),
        }
    }
}

impl Index<usize> for Members {
    type Output = ViewMember;

    fn index(&self, place: usize) -> &ViewMember {
        let (first, page) = &self.pages[self.pages.partition_point(|(first, _)| *first <= place) - 1];
        &page.rows[place - first]
    }
}

impl Clone for Members {
    fn clone(&self) -> Self {
        Self { pages: self.pages.clone(), len: self.len, slice: OnceLock::new() }
    }
}

/// Equal lists may be cut into other pages.
impl PartialEq for Members {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.iter().eq(other.iter())
    }
}

impl Eq for Members {}

impl fmt::Debug for Members {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl Serialize for Members {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut list = serializer.serialize_seq(Some(self.len))?;
        self.iter().try_for_each(|row| list.serialize_element(row))?;
        list.end()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::member;
    use crate::view::ViewId;

    fn row(n: u8) -> ViewMember {
        let seat = n.is_multiple_of(50).then(|| crate::seeds::SeedName::parse("seed:1").unwrap());
        ViewMember { member: Arc::new(Member { seat, ..member(n) }), joined_in: ViewId(n.into()) }
    }

    #[test]
    fn pages_behave_like_one_list() {
        let mut rng = fastrand::Rng::with_seed(1);
        let (mut pages, mut plain) = (Members::default(), Vec::<ViewMember>::new());
        for _ in 0..300 {
            let new: Vec<_> =
                plain.iter().map(|it| Arc::new(Member { version: 1, ..(*it.member).clone() })).collect();
            let mut edits = Vec::new();
            for (place, record) in new.iter().enumerate() {
                edits.extend((rng.u8(..16) == 0).then(|| (place, rng.bool().then_some(record))));
            }
            for (place, record) in edits.iter().rev() {
                match record {
                    Some(record) => plain[*place].member = Arc::clone(record),
                    None => drop(plain.remove(*place)),
                }
            }
            let joiners: Vec<_> = (0..rng.u8(..10)).map(|_| row(rng.u8(..250))).collect();
            plain.extend(joiners.clone());
            pages = pages.edited(&edits).with(joiners.into_iter());
            assert_eq!(pages.as_slice(), plain);
            assert!((0..pages.len()).all(|place| pages[place] == plain[place]));
            let seated = (0..plain.len()).filter(|place| plain[*place].member.seat.is_some());
            assert!(pages.having(Having::Seat).map(|(place, _)| place).eq(seated));
            assert!(
                plain.iter().all(|it| pages.resembling([&*it.member].into_iter()).contains(&&*it.member))
            );
            assert!(pages.pages.len() <= 2 * plain.len() / PAGE_MAX + 1);
        }
    }

    #[test]
    fn a_change_copies_one_page() {
        let list = Members::default().with((0..250).map(row));
        assert_eq!(list.edited(&[]).apart_from(&list).count(), 0);
        assert_eq!(list.edited(&[(100, None)]).apart_from(&list).count(), PAGE_MAX - 1);
    }
}
