//! Compares `--join` with a cluster's list by address, because either may have names where the other has
//! IP addresses.
//!
//! A process with a long `--join` must know where the names of a distant list lead, before it takes that
//! list over: if one leads here, it stays out. And beside a list of eight or nine, it can't poll all of
//! its `--join`. So the table has *unpolled* rows for such names, which are only resolved.

use std::collections::BTreeSet;

use crate::seeds::{SeedList, SeedName};

use super::SeedTable;
use super::seed::Seed;

impl SeedTable {
    /// Notes a distant list that this process may take over. Returns whether all its names have resolved.
    pub(super) fn note_offer(&mut self, list: &SeedList) -> bool {
        self.unpolled = self.unpolled_among(&self.unpolled, list.names());
        self.rows_of(list).all(|seed| seed.addr.is_some())
    }

    /// Returns rows for the names of `--join` and the `offered` ones that are not polled, reusing the `known` ones.
    pub(super) fn unpolled_among(&self, known: &[Seed], offered: &[SeedName]) -> Vec<Seed> {
        let names = BTreeSet::from_iter(self.configured.iter().flat_map(SeedList::names).chain(offered));
        let unpolled = names.into_iter().filter(|name| self.listed(name).is_none());
        unpolled.map(|name| Seed::among(known, name)).collect()
    }

    pub(crate) fn unpolled_names(&self) -> impl Iterator<Item = &SeedName> {
        self.unpolled.iter().map(|seed| &seed.name)
    }

    /// Whether a name of `list` is known to lead to this process.
    pub(super) fn is_named_in(&self, list: &SeedList) -> bool {
        let has_claimed_seat = self.claimed.as_ref().is_some_and(|seat| list.seat(seat).is_some());
        has_claimed_seat || self.rows_of(list).any(|seed| self.leads_here(seed))
    }

    /// Whether `--join` is near `list`, if names that lead to one address count as the same. A name that
    /// does not resolve may be any host, so it matches only itself.
    //= docs/protocol.md#st-24
    pub(super) fn is_near_join(&self, list: &SeedList) -> bool {
        let Some(join) = &self.configured else { return true };
        let count_missing = |from: &SeedList, to: &SeedList| {
            let is_in_other = |seed: &&Seed| self.rows_of(to).any(|other| self.are_one_host(seed, other));
            from.len() - self.rows_of(from).filter(is_in_other).count()
        };
        count_missing(join, list) + count_missing(list, join) <= 1
    }

    fn are_one_host(&self, a: &Seed, b: &Seed) -> bool {
        let has_same_address = a.addr.is_some() && a.addr == b.addr;
        // A host's own name often resolves to loopback.
        let are_both_me = self.leads_here(a) && self.leads_here(b);
        a.name == b.name || has_same_address || are_both_me
    }

    /// Returns the rows that this table has for the names of `list`.
    fn rows_of<'a>(&'a self, list: &'a SeedList) -> impl Iterator<Item = &'a Seed> {
        let unpolled = |name: &SeedName| self.unpolled.iter().find(|seed| seed.name == *name);
        list.names().iter().filter_map(move |name| self.listed(name).or_else(|| unpolled(name)))
    }
}
