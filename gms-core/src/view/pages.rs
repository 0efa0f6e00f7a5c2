//! A persistent list, split into reference-counted pages.
//!
//! Each view stores its members and roles this way, and shares all unchanged pages with the
//! previous view.
//!
//! Rows point all over the heap, so scanning a thousand costs more than the rest of a view change.
//! Each page therefore has a summary of its rows, which lets most queries skip most pages.

use std::fmt;
use std::ops::Index;
use std::sync::{Arc, OnceLock};

use serde::ser::{Serialize, SerializeSeq as _, Serializer};

/// An element of [`Pages`].
pub(super) trait Row: Clone {
    /// The most rows per page. A change copies one page and a pointer to each of the others, so
    /// the best value is near the square root of the longest list.
    const PAGE_MAX: usize;

    type Summary;

    /// Summarizes a page. `rows` is never empty.
    fn summarize(rows: &[Self]) -> Self::Summary;
}

/// A non-empty run of consecutive rows.
pub(super) struct Page<T: Row> {
    pub(super) rows: Vec<T>,
    pub(super) summary: T::Summary,
}

/// The list.
pub(super) struct Pages<T: Row> {
    /// Each page, with the index of its first row.
    pages: Vec<(usize, Arc<Page<T>>)>,
    len: usize,
    /// A contiguous copy of all rows, made on first use.
    slice: OnceLock<Vec<T>>,
}

impl<T: Row> Pages<T> {
    pub(super) const fn len(&self) -> usize {
        self.len
    }

    /// Returns each page, with the index of its first row.
    pub(super) fn pages(&self) -> &[(usize, Arc<Page<T>>)] {
        &self.pages
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &T> + Clone {
        self.pages.iter().flat_map(|(_, page)| &page.rows)
    }

    /// Returns the rows from this index on.
    pub(super) fn iter_from(&self, position: usize) -> impl Iterator<Item = &T> + Clone {
        let before = self.pages.partition_point(|(first, page)| first + page.rows.len() <= position);
        self.pages[before..]
            .iter()
            .flat_map(move |(first, page)| &page.rows[position.saturating_sub(*first)..])
    }

    /// Returns the rows, with their indexes, of the pages whose summary satisfies `fits`.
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
        // Shared pages are in the same order in both lists.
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

    /// Returns a copy with some pages replaced. `rewrite` gets each page's first index and rows,
    /// and returns the new rows, or `None` to share the page.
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

    /// Appends `rows`.
    pub(super) fn with(mut self, rows: impl IntoIterator<Item = T>) -> Self {
        let mut rows = rows.into_iter().peekable();
        while rows.peek().is_some() {
            self.push(Page::new(rows.by_ref().take(T::PAGE_MAX).collect()));
        }
        Self { slice: OnceLock::new(), ..self }
    }

    /// Appends a page. Merges it with the last if both fit, so pages stay half full on average.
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

    fn index(&self, position: usize) -> &T {
        let (first, page) = &self.pages[self.pages.partition_point(|(first, _)| *first <= position) - 1];
        &page.rows[position - first]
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

/// Compares rows, since equal lists may have different page boundaries.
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
