//! The seeds of `--join`, where a stored list far from it has taken its place. They may have founded a cluster of their own.

use crate::outbox::Outbox;
use crate::seeds::{SeedList, SeedName};
use crate::time::Timestamp;

use super::SeedTable;
use super::questions::SEATS_ASKED_MAX;
use super::seed::Seed;

impl SeedTable {
    /// Whenever the list in use is not near this one, its seeds are asked too, and can be rivals.
    //= docs/protocol.md#st-16
    pub(crate) fn keep_asking(&mut self, configured: &SeedList) {
        self.configured = Some(configured.clone());
        self.outsiders = self.outsiders_among(&[]);
    }

    /// The configured seeds that have no seat in the list in use; what is `known` of them is kept.
    pub(super) fn outsiders_among(&self, known: &[Seed]) -> Vec<Seed> {
        let distant = self.configured.iter().filter(|configured| !configured.is_near(&self.list));
        let names = distant.flat_map(SeedList::names).filter(|name| self.list.seat(name).is_none());
        // Two numbers are for clocks. That leaves at least five, and every majority of nine has one of any five.
        names.take(SEATS_ASKED_MAX - 2 - self.list.len()).map(|name| Seed::among(known, name)).collect()
    }

    /// The names of those seeds.
    pub(crate) fn outsiders(&self) -> impl Iterator<Item = &SeedName> {
        self.outsiders.iter().map(|seed| &seed.name)
    }

    /// Their numbers in questions, which follow those of the seats.
    pub(super) fn outsider_numbers(&self) -> std::ops::Range<usize> {
        self.seeds.len()..self.seeds.len() + self.outsiders.len()
    }

    pub(super) fn ask_outsiders(&mut self, now: Timestamp, out: &mut Outbox) {
        self.outsider_numbers().for_each(|number| self.ask_seat(now, number, out));
    }

    /// The seeds of the list, and then the outsiders.
    pub(super) fn asked(&self) -> impl Iterator<Item = &Seed> {
        self.seeds.iter().chain(&self.outsiders)
    }

    pub(super) fn asked_mut(&mut self) -> impl Iterator<Item = &mut Seed> {
        self.seeds.iter_mut().chain(&mut self.outsiders)
    }
}
