//! Keeps polling the seeds of `--join` after a very different stored list has replaced them.
//!
//! A seed list on disk wins over the command line. If the lists differ by more than one entry (are
//! not "near"), their majorities need not overlap, and the configured seeds may run a cluster of
//! their own. The process polls these "outsiders", so that it does not bootstrap a second cluster.

use crate::io::outbox::Outbox;
use crate::seeds::{SeedList, SeedName};
use crate::time::Timestamp;

use super::SeedTable;
use super::polling::SEATS_POLLED_MAX;
use super::seed::Seed;

impl SeedTable {
    /// Sets the configured list, to be polled whenever the list in use is not near it.
    //= docs/protocol.md#st-16
    pub(crate) fn keep_polling(&mut self, configured: &SeedList) {
        self.configured = Some(configured.clone());
        self.outsiders = self.outsiders_among(&[]);
    }

    /// Returns the configured seeds that the list in use lacks, reusing their `known` state.
    pub(super) fn outsiders_among(&self, known: &[Seed]) -> Vec<Seed> {
        let distant = self.configured.iter().filter(|configured| !configured.is_near(&self.list));
        let names = distant.flat_map(SeedList::names).filter(|name| self.list.seat(name).is_none());
        // A request names its seed by one of 16 indexes. Two are reserved for polling clocks, and
        // the list in use takes at most nine. So we poll at least five outsiders, if there are that
        // many. That is enough: any five of at most nine seeds overlap every majority.
        names.take(SEATS_POLLED_MAX - self.list.len()).map(|name| Seed::among(known, name)).collect()
    }

    /// Returns the outsiders' names.
    pub(crate) fn outsiders(&self) -> impl Iterator<Item = &SeedName> {
        self.outsiders.iter().map(|seed| &seed.name)
    }

    /// Returns the outsiders' indexes in requests, which follow those of the list in use.
    pub(super) fn outsider_numbers(&self) -> std::ops::Range<usize> {
        self.seeds.len()..self.seeds.len() + self.outsiders.len()
    }

    pub(super) fn poll_outsiders(&mut self, now: Timestamp, out: &mut Outbox) {
        self.outsider_numbers().for_each(|number| self.poll_seat(now, number, out));
    }

    /// The seeds of the list, and then the outsiders.
    pub(super) fn polled(&self) -> impl Iterator<Item = &Seed> {
        self.seeds.iter().chain(&self.outsiders)
    }

    pub(super) fn polled_mut(&mut self) -> impl Iterator<Item = &mut Seed> {
        self.seeds.iter_mut().chain(&mut self.outsiders)
    }
}
