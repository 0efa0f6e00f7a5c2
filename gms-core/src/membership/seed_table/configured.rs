//! Keeps an eye on the entries of `--join` that the list in use lacks, the *outsiders*.
//!
//! A list from disk or from the cluster wins over the command line. So the hosts that `--join` names
//! may run a cluster of their own. A free process polls them, so that it does not bootstrap a second
//! one. A member polls those that are not in its view, so that its status reports a second one.

use std::time::Duration;

use crate::event::Warning;
use crate::facts::Facts;
use crate::io::outbox::Outbox;
use crate::member::canonical;
use crate::seeds::founders::ENTRIES_MIN;
use crate::seeds::{SeedList, SeedName};

use super::SeedTable;
use super::polling::SEATS_POLLED_MAX;
use super::seed::Seed;

/// Up to this many non-voters poll at the full rate. All may list the same host, so more share that rate.
const POLLERS_MAX: usize = 32;
/// For how many intervals a second cluster's response counts, so that packet loss hides no warning.
const INTERVALS_VALID: u32 = 6;

/// Returns the least time between a member's polls of a host outside its view.
///
/// A voter polls with every second heartbeat, which is three times in a new cluster's grace period.
fn outsider_interval(facts: &Facts) -> Duration {
    let shares = if facts.view.is_voter(&facts.me.id) { 1 } else { facts.view.len().div_ceil(POLLERS_MAX) };
    facts.timing().heartbeat_interval.mul_f64(1.5 * shares as f64)
}

impl SeedTable {
    /// Sets the list of `--join`.
    //= docs/protocol.md#st-16
    pub(crate) fn keep_polling(&mut self, configured: &SeedList) {
        self.configured = Some(configured.clone());
        self.outsiders = self.outsiders_among(&[]);
    }

    /// Whether the majorities of `--join` and of the list in use need not overlap.
    pub(crate) fn has_distant_join(&self) -> bool {
        self.configured.as_ref().is_some_and(|configured| !configured.is_near(&self.list))
    }

    /// Whether `--join` has three or more entries. It then means the voters, and not just contacts.
    pub(super) fn has_long_join(&self) -> bool {
        self.configured.as_ref().is_some_and(|configured| configured.len() >= ENTRIES_MIN)
    }

    /// Returns the configured seeds that the list in use lacks, reusing their `known` state.
    pub(super) fn outsiders_among(&self, known: &[Seed]) -> Vec<Seed> {
        let names = self.configured.iter().flat_map(SeedList::names);
        let names = names.filter(|name| self.list.seat(name).is_none());
        // A request names its seed by one of 16 indexes. Two are reserved for polling clocks, and
        // the list in use takes at most nine. So we poll at least five outsiders, if there are that
        // many. That is enough: any five of at most nine seeds overlap every majority.
        names.take(SEATS_POLLED_MAX - self.list.len()).map(|name| Seed::among(known, name)).collect()
    }

    /// Returns the outsiders' names.
    #[cfg(any(test, feature = "runtime"))]
    pub(crate) fn outsiders(&self) -> impl Iterator<Item = &SeedName> {
        self.outsiders.iter().map(|seed| &seed.name)
    }

    /// Returns the outsiders' indexes in requests, which follow those of the list in use.
    pub(super) fn outsider_numbers(&self) -> std::ops::Range<usize> {
        self.seeds.len()..self.seeds.len() + self.outsiders.len()
    }

    /// Has a member poll the outsiders that are not in its view.
    //= docs/protocol.md#st-23
    pub(super) fn poll_outsiders(&mut self, facts: &Facts, out: &mut Outbox) {
        // Only a voter can still keep a new cluster from acting.
        let is_urgent = facts.now < facts.startup_grace_ends && facts.view.is_voter(&facts.me.id);
        if facts.now < self.outsiders_due && !is_urgent {
            return;
        }
        self.outsiders_due = facts.now + outsider_interval(facts);
        self.check_way_back(facts);
        let mut numbers = Vec::new();
        for (number, outsider) in self.outsider_numbers().zip(&self.outsiders) {
            if !self.leads_here(outsider) && !outsider.leads_to_peer(facts) {
                numbers.push(number);
            }
        }
        for number in numbers {
            self.poll_seat(facts.now, number, out);
        }
        let valid = outsider_interval(facts) * INTERVALS_VALID;
        for seed in self.polled_mut().filter(|seed| facts.now.since(seed.responded_at) > valid) {
            seed.second_cluster = None;
        }
    }

    /// Returns a warning for each address at which a second cluster with our name keeps answering.
    //= docs/protocol.md#st-23
    pub(crate) fn second_clusters(&self, facts: &Facts) -> Vec<Warning> {
        let warning = |seed: &Seed| {
            let second = seed.second_cluster.as_ref()?;
            // A cluster that is about to give way answers only once.
            let has_lasted = seed.responded_at.since(second.since) >= facts.timing().member_timeout / 4;
            // Our own cluster's list looks distant too, if we have missed two changes.
            let is_other = seed.responder?.cluster != Some(facts.view.cluster());
            let warning =
                Warning::OtherSeeds { address: seed.addr?, seeds: second.list.clone(), is_working: true };
            (has_lasted && is_other).then_some(warning)
        };
        self.polled().filter_map(warning).collect()
    }

    /// Returns a warning if this member could found a cluster beside its own, after a restart.
    //= docs/protocol.md#st-23
    pub(crate) fn join_warning(&self) -> Option<Warning> {
        let join = self.configured.as_ref().filter(|_| !self.has_directory)?;
        let is_allowed = self.has_long_join() || self.may_be_few();
        let could_found = is_allowed && self.is_in_own_join() && !self.is_near_join(&self.list);
        could_found.then(|| Warning::DistantJoin { join: join.clone(), voters: self.list.clone() })
    }

    /// Returns the row of a name in the list or in `--join`.
    pub(super) fn listed(&self, name: &SeedName) -> Option<&Seed> {
        self.seeds.iter().chain(&self.outsiders).find(|seed| seed.name == *name)
    }

    /// The seeds of the list, then the outsiders, and then the callers.
    pub(super) fn polled(&self) -> impl Iterator<Item = &Seed> {
        self.seeds.iter().chain(&self.outsiders).chain(&self.callers)
    }

    pub(super) fn polled_mut(&mut self) -> impl Iterator<Item = &mut Seed> {
        self.seeds.iter_mut().chain(&mut self.outsiders).chain(&mut self.callers)
    }
}

impl Seed {
    /// Whether the name leads to another member of the view.
    pub(super) fn leads_to_peer(&self, facts: &Facts) -> bool {
        // The member may advertise another address than the one at which it answered.
        let has_answered = self.responder.is_some_and(|responder| facts.view.contains(&responder.id));
        has_answered || facts.others().any(|peer| Some(canonical(peer.endpoint.addr)) == self.addr)
    }
}
