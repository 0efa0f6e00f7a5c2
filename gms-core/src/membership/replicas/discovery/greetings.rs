//! Tells members-only replicas of a cluster before they found their own.
//!
//! Such a replica waits only briefly, so the usual rounds are too slow for it. It believes only the
//! responses to its own requests. So a cluster *greets* it with a request, and it asks back at once.
//!
//! Two replicas whose responses get lost would ask each other back for ever. So each pause allows
//! only two such requests to an address: one for a newcomer, and one for the cluster that it founds.

use std::net::SocketAddr;
use std::time::Duration;

use crate::io::outbox::Outbox;
use crate::membership::seed_table::SeedTable;
use crate::seeds::{SEEDS_MAX, SeedList};
use crate::time::Timestamp;
use crate::view::View;

use super::{Discovery, DiscoveryRequest};

/// What a request reveals of its sender.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Asker {
    Newcomer,
    KnowsVoters,
}

impl Discovery {
    /// Asks back a replica whose request had these `voters`, even if a round has just asked it.
    pub(crate) fn return_greeting(
        &mut self,
        now: Timestamp,
        pause: Duration,
        (to, voters): (SocketAddr, &SeedList),
        table: &SeedTable,
        out: &mut Outbox,
    ) {
        let asker =
            Some(if *voters == SeedList::placeholder() { Asker::Newcomer } else { Asker::KnowsVoters });
        let mut recent = self.requests.iter().rev().take_while(|request| now.since(request.at) < pause);
        if recent.all(|request| (request.to, request.asker) != (to, asker)) {
            self.ask(now, to, table, out);
            self.requests.back_mut().expect("a request was just sent").asker = asker;
        }
    }

    /// Returns when we last asked back a replica that has not responded since.
    pub(crate) fn awaits_asker_since(&self) -> Option<Timestamp> {
        let is_open = |request: &DiscoveryRequest| {
            self.response_at(&request.to).is_none_or(|it| it.asked_at < request.at)
        };
        self.requests.iter().rfind(|it| it.asker.is_some() && is_open(it)).map(|it| it.at)
    }

    /// Has a founder greet the replicas that have responded to it, listed or not.
    //= docs/protocol.md#rp-30
    pub(crate) fn greet_responders(&mut self, now: Timestamp, table: &SeedTable, out: &mut Outbox) {
        for addr in Vec::from_iter(self.responses().map(|(addr, _)| addr)) {
            self.ask(now, addr, table, out);
        }
    }

    /// Has the coordinator greet the listed addresses, if a replica there could not find `view`.
    //= docs/protocol.md#rp-30
    pub(crate) fn greet_listed(&mut self, now: Timestamp, view: &View, table: &SeedTable, out: &mut Outbox) {
        if now < self.next_greeting_at {
            return;
        }
        // Heartbeats wake the coordinator every T/5, and a little less does not skip every other one.
        self.next_greeting_at = now + view.timing().member_timeout / 6;
        if self.lists_member_of(view) {
            return;
        }
        // A load balancer's address leads to a member already.
        let is_vacant = |addr: &SocketAddr| {
            !self.is_own(addr) && self.response_at(addr).is_none_or(|it| !it.info.is_working())
        };
        for addr in Vec::from_iter(self.listed().iter().copied().filter(is_vacant).take(SEEDS_MAX)) {
            self.ask(now, addr, table, out);
        }
    }
}
