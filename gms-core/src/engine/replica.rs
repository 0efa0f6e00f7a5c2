//! The engine's part of a *replica*, a member whose cluster chooses its own voters.
//!
//! The engine has the driver resolve the names of `--join any:`, and dates the answers. It stores
//! each list of voters before the node relies on it, in a view or outside one. Without a state
//! directory, memory counts as storage, because the replica's seat (its vote) dies with it.

use std::time::Duration;

use crate::event::State;
use crate::io::{Input, Output, Update};
use crate::membership::past::Past;
use crate::membership::replicas::discovery::DnsListing;
use crate::membership::replicas::lookups::{Answer, LookupWork};
use crate::membership::replicas::order::OrderRequest;
use crate::membership::replicas::report::{BootstrapError, BootstrapProgress, ReplicaReport};
use crate::model::token::Token;
use crate::seeds::personal::ListOrigin;
use crate::seeds::{SeedList, SeedName};
use crate::time::Timestamp;
use crate::wire::container::ReplicaField;

use super::{Engine, Setup};

/// How often a replica without a working cluster resolves its names. DNS lifetimes are whole seconds.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(1);

impl Setup {
    /// Returns the hosts of `--join any:`. A member that is no replica has none.
    pub(crate) fn replica_hosts(&self) -> &[SeedName] {
        self.replica.as_ref().map_or(&[], |replica| &replica.hosts)
    }

    /// Returns what a replica's first record says.
    pub(super) fn replica_field(&self) -> Option<ReplicaField> {
        let replica = self.replica.as_ref()?;
        Some(ReplicaField {
            voters: replica.voters,
            trusts_dns: replica.trust_dns.is_some(),
            leaves: self.shutdowns > 0,
            has_broken_disk: false,
            stored: Token::NONE,
        })
    }
}

impl Engine {
    /// Acts on the answers of DNS, and returns which names of `--join any:` to resolve next. Call it
    /// after each answer and at [`Engine::lookups_due`], even between two incarnations.
    pub fn poll_lookups(&mut self, now: Timestamp) -> LookupWork {
        let mut work = LookupWork::default();
        if let Some(listing) = self.lookups.poll(now, self.listing_interval(), &mut work) {
            self.handle_listing(now, listing);
        }
        work
    }

    /// Takes the result of a lookup that [`Engine::poll_lookups`] has asked for.
    pub fn handle_lookup(&mut self, name: &SeedName, answer: Answer) {
        self.lookups.handle_answer(name, answer);
    }

    /// Returns when to call [`Engine::poll_lookups`], unless an answer comes first.
    pub fn lookups_due(&self) -> Timestamp {
        self.lookups.deadline(self.listing_interval())
    }

    /// Returns every address to which `--join any:` leads, of both IP families.
    #[cfg(feature = "runtime")]
    pub(crate) fn listed(&self) -> Vec<std::net::SocketAddr> {
        self.lookups.addresses()
    }

    /// Whether this frame must not use a connection that the transport has already.
    #[cfg(feature = "runtime")]
    pub(crate) fn needs_new_connection(&self, token: crate::io::FrameToken) -> bool {
        self.node.replica.as_ref().is_some_and(|replica| replica.discovery.needs_new_connection(token))
    }

    /// Returns an address of the cluster that a joining replica has found, if its own has another IP family.
    #[cfg(feature = "runtime")]
    pub(crate) fn cluster_of_other_family(&self) -> Option<std::net::SocketAddr> {
        let replica = self.node.replica.as_ref()?;
        if self.node.state() == State::Joining { replica.discovery.cluster_of_other_family() } else { None }
    }

    /// Takes the dated answers for all names. [`Engine::poll_lookups`] does this for its driver.
    pub fn handle_listing(&mut self, now: Timestamp, listing: DnsListing) {
        self.node.handle_listing(now, listing);
    }

    /// Returns the time between two rounds of lookups.
    pub fn listing_interval(&self) -> Duration {
        match self.state() {
            State::Member | State::Resting | State::Leaving => {
                self.timing.member_timeout.max(LOOKUP_INTERVAL)
            }
            _ => LOOKUP_INTERVAL,
        }
    }

    /// Founds a cluster, unless one works. The operator vouches that all replicas which this one
    /// can't reach are permanently off. Repeat the call at least every second until it is done.
    pub fn bootstrap(&mut self, now: Timestamp) -> Result<BootstrapProgress, BootstrapError> {
        let is_renewal = self.node.replica.as_ref().is_some_and(|replica| replica.has_order(now));
        self.order_bootstrap(now, &OrderRequest { is_renewal, ..OrderRequest::default() })
    }

    /// The same on the terms of `request`.
    pub fn order_bootstrap(
        &mut self,
        now: Timestamp,
        request: &OrderRequest,
    ) -> Result<BootstrapProgress, BootstrapError> {
        if self.is_leaving() { Err(BootstrapError::Stopped) } else { self.node.order_bootstrap(now, request) }
    }

    /// Announces a shutdown, so that a replica's seat passes on while its jobs still stop.
    /// `Command::Drain(false)` takes that back.
    pub const fn retire(&mut self) {
        self.setup.shutdowns = self.setup.shutdowns.saturating_add(1);
    }

    /// Takes back one call of [`Engine::retire`]. The member stays drained.
    #[cfg(feature = "runtime")]
    pub(crate) const fn cancel_shutdown(&mut self) {
        self.setup.shutdowns = self.setup.shutdowns.saturating_sub(1);
    }

    /// Returns what the operator should know of a replica, or `None` for any other member.
    pub fn replica_report(&self, now: Timestamp) -> Option<ReplicaReport> {
        Some(ReplicaReport {
            has_clashed: self.backoff.has_clashed(),
            unresolved: self.lookups.unresolved(),
            winds_down_until: self.node.winds_down_until(),
            ..self.node.replica_report(now)?
        })
    }

    /// Stores the node's list, and tells the node and the cluster what is stored.
    //= docs/protocol.md#rp-3
    pub(super) fn advance_replica(&mut self, now: Timestamp) {
        let Some(mut field) = self.setup.replica_field() else { return };
        let store = &mut self.store;
        // One write at a time, so that each result shows what the disk has now.
        if let Some(list) = self.node.list_to_store()
            && store.wanted.as_ref() != Some(list)
            && !store.is_writing
        {
            store.wanted = Some(list.clone());
            if self.setup.stores_seeds {
                store.is_writing = true;
                self.outputs.push_back(Output::StoreSeeds(list.clone()));
            } else {
                store.outcome = Some(Ok(list.clone()));
            }
        }
        field.has_broken_disk = matches!(store.outcome, Some(Err(_))) || store.snapshot_error.is_some();
        // A member has no list to store until most voters have synced the cluster's first token.
        //= docs/protocol.md#rp-15
        if let (Some(view), None) = (self.node.view(), self.node.list_to_store())
            && self.snapshot_store.has_stored(view.seeds().stamp())
        {
            field.stored = Token(view.epoch);
        }
        planted!(AnswersBeforeSync => self.node.use_pending_list(now));
        if let Some(Ok(list)) = &store.outcome
            && !store.is_writing
            && self.node.list_to_store() == Some(list)
        {
            // The next change of the list may remove the last other voter that has a run on disk.
            if self.snapshot_store.has_stored(list.stamp()) {
                field.stored = list.stamp();
            }
            if self.setup.stores_seeds
                && !list.has_personal_seat()
                && self.node.me().stored_stamp() != Some(list.stamp())
            {
                self.node.step(now, Input::Update(Update::SeedsStored(Ok(list.clone()))));
            }
            self.node.use_pending_list(now);
        }
        self.node.publish_replica(now, field);
    }

    /// Returns the list with which a replica's next incarnation starts.
    pub(super) fn next_list(&self, past: &Past) -> Option<SeedList> {
        let stored = self.store.wanted.as_ref().or(self.setup.stored_seeds.as_ref());
        // `gms recover` works until the first seat is personal.
        let is_forced = |list: &&SeedList| {
            list.origin() == ListOrigin::Recovery && stored.is_none_or(|it| list.is_newer_than(it))
        };
        past.seeds.as_ref().filter(is_forced).or(stored).cloned()
    }
}
