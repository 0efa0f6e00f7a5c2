//! A list in pages. The next view shares every page that does not change.
//!
//! Rows lie all over the heap, so a pass over a thousand costs more than all the rest of a view. Each page therefore has a
//! summary of its rows, and most questions skip most pages.

use std::fmt;
use std::ops::Index;
use std::sync::{Arc, OnceLock};

use serde::ser::{Serialize, SerializeSeq as _, Serializer};

/// What can stand in [`Pages`].
pub(super) trait Row: Clone {
    /// Most rows of one page. The root of the longest list balances copying a page against sharing the others.
    const PAGE_MAX: usize;

    type Summary;

    /// There is at least one row.
    fn summarize(rows: &[Self]) -> Self::Summary;
}

/// Rows that follow each other; never none.
pub(super) struct Page<T: Row> {
    pub(super) rows: Vec<T>,
    pub(super) summary: T::Summary,
}

/// The list.
pub(super) struct Pages<T: Row> {
    /// Each page, with the place of its first row.
    pages: Vec<(usize, Arc<Page<T>>)>,
    len: usize,
    /// All rows in one piece, once an application has asked for that.
    slice: OnceLock<Vec<T>>,
}

impl<T: Row> Pages<T> {
    pub(super) const fn len(&self) -> usize {
        self.len
    }

    /// Each page, with the place of its first row.
    pub(super) fn pages(&self) -> &[(usize, Arc<Page<T>>)] {
        &self.pages
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &T> + Clone {
        self.pages.iter().flat_map(|(_, page)| &page.rows)
    }

    /// The rows from `place` on.
    pub(super) fn iter_from(&self, place: usize) -> impl Iterator<Item = &T> + Clone {
        let before = self.pages.partition_point(|(first, page)| first + page.rows.len() <= place);
        self.pages[before..].iter().flat_map(move |(first, page)| &page.rows[place.saturating_sub(*first)..])
    }

    /// Place and row of all in the pages whose summary `fits`.
    pub(super) fn iter_where(
        &self,
        fits: impl Fn(&T::Summary) -> bool + Clone,
    ) -> impl Iterator<Item = (usize, &T)> + Clone {
        let pages = self.pages.iter().filter(move |(_, page)| fits(&page.summary));
        pages.flat_map(|(first, page)| (*first..).zip(&page.rows))
    }

    pub(super) fn as_slice(&self) -> &[T] {
        match &self.pages[..] {
            [(_, only)] => &only.rows,
            _ => self.slice.get_or_init(|| self.iter().cloned().collect()),
        }
    }

    /// As [`slice::partition_point`].
    pub(super) fn partition_point(&self, is_before: impl Fn(&T) -> bool) -> usize {
        let before = self.pages.partition_point(|(_, page)| page.rows.last().is_some_and(&is_before));
        self.pages.get(before).map_or(self.len, |(first, page)| first + page.rows.partition_point(is_before))
    }

    /// The pages that `other` does not share.
    pub(super) fn pages_apart_from<'a>(
        &'a self,
        other: &'a Self,
    ) -> impl Iterator<Item = &'a Page<T>> + Clone {
        // Shared pages have one order in both lists.
        let mut rest = &other.pages[..];
        self.pages.iter().filter_map(move |(_, page)| {
            let Some(at) = rest.iter().position(|(_, theirs)| Arc::ptr_eq(page, theirs)) else {
                return Some(&**page);
            };
            rest = &rest[at + 1..];
            None
        })
    }

    /// The rows of the pages that `other` does not share.
    pub(super) fn apart_from<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a T> + Clone {
        self.pages_apart_from(other).flat_map(|page| &page.rows)
    }

    /// This list with new rows for some pages. `rewrite` gets each page in turn, with the place of its first row.
    pub(super) fn rewritten(&self, mut rewrite: impl FnMut(usize, &[T]) -> Option<Vec<T>>) -> Self {
        let mut next = Self { pages: Vec::with_capacity(self.pages.len() + 1), ..Self::default() };
        for (first, page) in &self.pages {
            match rewrite(*first, &page.rows) {
                Some(rows) => next = next.with(rows),
                None => next.push(Arc::clone(page)),
            }
        }
        next
    }

    /// This list with `rows` at its end.
    pub(super) fn with(mut self, rows: impl IntoIterator<Item = T>) -> Self {
        let mut rows = rows.into_iter().peekable();
        while rows.peek().is_some() {
            self.push(Page::new(rows.by_ref().take(T::PAGE_MAX).collect()));
        }
        Self { slice: OnceLock::new(), ..self }
    }

    /// Neighbours that fit into one page are merged, so that pages stay half full on average.
    fn push(&mut self, page: Arc<Page<T>>) {
        let (first, rows) = (self.len, page.rows.len());
        self.len += rows;
        match self.pages.pop_if(|(_, last)| last.rows.len() + rows <= T::PAGE_MAX) {
            Some((first, last)) => self.pages.push((first, Page::new([&last.rows[..], &page.rows].concat()))),
            None => self.pages.push((first, page)),
        }
    }
}

impl<T: Row> Page<T> {
    fn new(rows: Vec<T>) -> Arc<Self> {
        Arc::new(Self { summary: T::summarize(&rows), rows })
    }
}

impl<T: Row> Index<usize> for Pages<T> {
    type Output = T;

    fn index(&self, place: usize) -> &T {
        let (first, page) = &self.pages[self.pages.partition_point(|(first, _)| *first <= place) - 1];
        &page.rows[place - first]
    }
}

impl<T: Row> Default for Pages<T> {
    fn default() -> Self {
        Self { pages: Vec::new(), len: 0, slice: OnceLock::new() }
    }
}

impl<T: Row> FromIterator<T> for Pages<T> {
    fn from_iter<I: IntoIterator<Item = T>>(rows: I) -> Self {
        Self::default().with(rows)
    }
}

impl<T: Row> Clone for Pages<T> {
    fn clone(&self) -> Self {
        Self { pages: self.pages.clone(), len: self.len, slice: OnceLock::new() }
    }
}

/// Equal lists may be cut into other pages.
impl<T: Row + PartialEq> PartialEq for Pages<T> {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.iter().eq(other.iter())
    }
}

impl<T: Row + Eq> Eq for Pages<T> {}

impl<T: Row + fmt::Debug> fmt::Debug for Pages<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl<T: Row + Serialize> Serialize for Pages<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut list = serializer.serialize_seq(Some(self.len))?;
        self.iter().try_for_each(|row| list.serialize_element(row))?;
        list.end()
    }
}
