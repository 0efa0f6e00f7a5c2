//! Follows addresses that come late or change: this host's own, and those behind the seeds' names.

use std::net::SocketAddr;
use std::time::Duration;

use crate::event::{State, StopReason};
use crate::io::{Command, Input};
use crate::member::Endpoint;
use crate::runtime::advertise;
use crate::seeds::SeedName;
use crate::time::Timestamp;

use super::Driver;

/// Time between two looks at routes and names. DNS counts in whole seconds, too.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Up to this size, all members look up the name of a vacant seat that often. More would flood the name server.
const SMALL_VIEW: usize = 32;
/// In a larger view, only members whose address is this new do: the name is most likely about to lead to one of them.
const NEW_FOR: Duration = Duration::from_secs(600);

/// What the loop remembers between two looks.
#[derive(Debug)]
pub(super) struct Addresses {
    next_look: Timestamp,
    /// Whether the loop wakes for that look. A healthy member leaves it to its next heartbeat.
    is_urgent: bool,
    /// Since when the member has had its address.
    since: Timestamp,
    /// Since when the host has lacked it.
    lost_since: Option<Timestamp>,
    /// The last seat that this process held.
    seat: Option<SeedName>,
    /// Whether a former member has changed its address, and no incarnation has begun there yet.
    has_moved: bool,
    /// Whether the process still has the address with which it started.
    is_first: bool,
    /// The last warning, so that the log has it once.
    warning: String,
}

impl Addresses {
    pub(super) fn new(now: Timestamp) -> Self {
        Self {
            next_look: now + LOOK_EVERY,
            is_urgent: true,
            since: now,
            lost_since: None,
            seat: None,
            has_moved: false,
            is_first: true,
            warning: String::new(),
        }
    }

    pub(super) const fn deadline(&self) -> Timestamp {
        if self.is_urgent { self.next_look } else { Timestamp::FAR_FUTURE }
    }

    fn warn(&mut self, warning: String) {
        if self.warning != warning {
            tracing::warn!(target: "gms::address", "{warning}");
            self.warning = warning;
        }
    }
}

impl Driver {
    /// Looks at routes and names, if it is time.
    //= docs/protocol.md#wr-11
    pub(super) fn follow_addresses(&mut self, now: Timestamp) {
        self.note_seat(now);
        if now < self.addresses.next_look {
            return;
        }
        self.addresses.next_look = now + LOOK_EVERY;
        if let Some(endpoint) = self.better_endpoint(now) {
            self.move_to(now, endpoint);
        }
        let doubtful = self.doubtful_names(now);
        doubtful.iter().for_each(|name| self.resolver.look_up(name));
        self.addresses.is_urgent = !doubtful.is_empty();
        if !self.is_in_contact() {
            self.warn_of_other_family();
        }
    }

    /// Puts the next incarnation off while another seed's name leads to its new address. Returns whether it did.
    ///
    /// That seed may run on at another address, which only this host's DNS does not know yet.
    //= docs/protocol.md#wr-11
    pub(super) fn waits_for_name(&mut self, now: Timestamp) -> bool {
        let addr = self.engine.setup().endpoint.addr;
        let leads_here = |name: &&SeedName| {
            self.addresses.seat.as_ref() != Some(*name) && self.resolver.all_of(name).contains(&addr)
        };
        let Some(name) =
            self.engine.node().seeds().names().iter().find(leads_here).filter(|_| self.addresses.has_moved)
        else {
            self.addresses.has_moved = false;
            return false;
        };
        self.addresses.warn(format!(
            "this member's new address {addr} is that of seed {name}, so it stays out until that changes: if it is to \
             replace that seed, stop the seed and restart this member"
        ));
        self.engine.postpone_rejoin(now + LOOK_EVERY);
        true
    }

    /// Turns a refusal into a new try if the address was outdated. Hosts that start before their network all advertise loopback,
    /// and may meet before the next look.
    pub(super) fn excuse(&mut self, now: Timestamp, reason: StopReason) -> StopReason {
        let is_refused = matches!(&reason, StopReason::JoinFailed(failure) if failure.refusal.is_some());
        // The look of this iteration comes before the refusal is told, and may have moved the member already.
        if is_refused && self.engine.has_moved() {
            return StopReason::LetGo;
        }
        if is_refused && let Some(endpoint) = self.better_endpoint(now) {
            self.move_to(now, endpoint);
            return StopReason::LetGo;
        }
        reason
    }

    /// Remembers a new seat, unless the node has only found it at an address that changed since the last look.
    fn note_seat(&mut self, now: Timestamp) {
        let seat = &self.engine.node().me().seat;
        if seat.is_none() || *seat == self.addresses.seat || self.engine.node().view().is_none() {
            return;
        }
        let is_lost = self.follows_routes && advertise::is_lost(self.me.endpoint.addr);
        if is_lost && let Some(endpoint) = self.endpoint_by_routes() {
            // A host that booted offline is no former member, even if it has founded before the next look.
            let has_booted = self.addresses.is_first && self.me.endpoint.addr.ip().is_loopback();
            self.move_to(now, endpoint);
            self.addresses.has_moved &= !has_booted;
        } else {
            self.addresses.seat.clone_from(seat);
        }
    }

    fn is_in_contact(&self) -> bool {
        matches!(self.engine.node().state(), State::Member | State::Resting)
    }

    fn better_endpoint(&mut self, now: Timestamp) -> Option<Endpoint> {
        let lost_since = self.addresses.lost_since.take();
        let setup = self.engine.setup();
        // Contact shows that the address works, unless the member is a majority by itself.
        let is_alone = self.engine.node().view().is_some_and(|view| view.is_majority(|id| *id == self.me.id));
        if !self.follows_routes || self.engine.is_leaving() || self.is_in_contact() && !is_alone {
            return None;
        }
        let current = setup.endpoint.addr;
        if let Some(view) = self.engine.node().view() {
            self.addresses.lost_since = advertise::is_lost(current).then(|| lost_since.unwrap_or(now));
            let lost_for = now.since(self.addresses.lost_since?);
            // A brief outage must disturb nothing.
            if is_alone && lost_for < view.timing().member_timeout * 3 / 5 {
                return None;
            }
        }
        self.endpoint_by_routes()
    }

    fn endpoint_by_routes(&self) -> Option<Endpoint> {
        let current = self.engine.setup().endpoint.addr;
        advertise::choose_again(self.transport.endpoint(), current, &self.seed_addresses()?)
    }

    /// The addresses to which the member needs a route, or `None` if it must keep the one that it has.
    fn seed_addresses(&self) -> Option<Vec<SocketAddr>> {
        let names = self.engine.node().seeds().names();
        if self.engine.makes_own_list() {
            // After the cluster has grown, a new list would found a second one.
            let is_only_seed = names.iter().all(|name| name.address() == Some(self.me.endpoint.addr));
            return is_only_seed.then(Vec::new);
        }
        let known: Vec<SocketAddr> = names.iter().flat_map(|name| self.resolver.all_of(name)).collect();
        (!known.is_empty()).then_some(known)
    }

    /// Ends the incarnation, because a record's address never changes. To the others, its host is lost.
    fn move_to(&mut self, now: Timestamp, endpoint: Endpoint) {
        self.hand_over(now, Input::AddressChanged(endpoint));
        self.resolver.set_advertised(endpoint.addr);
        self.transport.reconnect();
        let seat = self.addresses.seat.take();
        self.addresses =
            Addresses { seat, has_moved: self.engine.has_joined(), is_first: false, ..Addresses::new(now) };
    }

    /// The seeds whose names may be about to lead elsewhere.
    fn doubtful_names(&self, now: Timestamp) -> Vec<SeedName> {
        let names = self.engine.node().seeds().names();
        let is_lost = self.addresses.lost_since.is_some() && !self.me.endpoint.addr.ip().is_loopback();
        let Some(view) = self.engine.node().view().filter(|_| self.is_in_contact() && !is_lost) else {
            return names.to_vec();
        };
        let cares = view.len() <= SMALL_VIEW || now.since(self.addresses.since) < NEW_FOR;
        let vacant = names.iter().zip(view.holders()).filter(|(_, holder)| cares && holder.is_none());
        vacant.map(|(name, _)| name.clone()).collect()
    }

    fn warn_of_other_family(&mut self) {
        let bound = self.transport.endpoint().addr;
        let is_out_of_reach = |name: &&SeedName| {
            let all = self.resolver.all_of(name);
            let fits =
                |addr: &SocketAddr| addr.ip().is_loopback() || advertise::speaks(bound.ip(), addr.ip());
            !all.is_empty() && !all.iter().any(fits)
        };
        if let Some(name) = self.engine.node().seeds().names().iter().find(is_out_of_reach) {
            let (family, port) = (if bound.is_ipv4() { "IPv6" } else { "IPv4" }, bound.port());
            self.addresses.warn(format!(
                "seed {name} has only {family}, and this member listens on {bound}: bind it to [::]:{port}"
            ));
        }
    }

    /// Resolves what the node's seed list names, and hands over where the names lead.
    pub(super) fn take_seeds(&mut self, now: Timestamp) {
        // A free process takes over lists without a view.
        if self.engine.is_running() && self.resolved != self.engine.node().seeds().names() {
            self.resolved = self.engine.node().seeds().names().to_vec();
            self.seeds_changed = true;
        }
        if !std::mem::take(&mut self.seeds_changed) {
            return;
        }
        if let Err(error) = self.resolver.follow(&self.engine.node().asked_names()) {
            tracing::error!(target: "gms::seed_unresolved", %error, "the system gives no thread to resolve names");
        }
        let found = self.resolver.addresses();
        let mut shared = self.resolver.shared_names();
        shared.retain(|shared| self.engine.node().seeds().seat(&shared.seed).is_some());
        // A change in DNS must not end a member that works.
        if let Some(name) = shared.first().filter(|_| !self.engine.has_joined()) {
            self.ended = Some(StopReason::SharedSeedName(name.clone()));
            return;
        }
        self.warnings.set_shared_names(shared);
        if !found.is_empty() {
            self.hand_over(now, Input::Command(Command::SeedAddresses(found)));
        }
    }
}
