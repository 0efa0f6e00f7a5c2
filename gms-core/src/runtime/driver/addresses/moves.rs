//! Decides when a member changes its address, and to which.
//!
//! A move ends the incarnation, so how readily a member moves depends on what proves its address:
//!
//! - A joiner has no proof, and follows the routes. It checks them again before it joins.
//! - A member that is *alone* in its view has none either. It may have founded its cluster on the wrong
//!   network, while the right one was down. So it follows the routes too.
//! - A member with peers moves only if it has lost its address.
//!
//! A host name in `--advertise` takes the place of the routes. [`own_name`](super::own_name) watches it.
//!
//! A route to the seeds says where the peers are, but a default route is only a hint. So that moves a
//! working member only from a guess, or back to its *home*, where its peers last knew it.

use std::net::SocketAddr;

use crate::event::StopReason;
use crate::io::Input;
use crate::member::Endpoint;
use crate::runtime::address::advertise;
use crate::runtime::address::host_name;
use crate::runtime::driver::Driver;
use crate::seeds::SeedName;
use crate::time::Timestamp;

use super::Addresses;
use super::fallback::AddressChoice;

impl Driver {
    /// Moves the member if it has a better address.
    pub(super) fn check_address(&mut self, now: Timestamp) {
        if self.engine.node().view().is_some() && !self.is_alone() {
            self.make_home();
        }
        if let Some(endpoint) = self.better_endpoint(now) {
            self.move_to(now, endpoint);
        }
    }

    /// Notes that a route or a peer has confirmed the member's address.
    pub(in crate::runtime) fn make_home(&mut self) {
        let addr = self.engine.setup().endpoint.addr;
        if !addr.ip().is_loopback() {
            self.addresses.home = Some(addr);
        }
    }

    /// Checks the address if `input` shows a cluster to join. Call it before the engine sees that
    /// input, because the member that admits joiners tests only its own path, which may be loopback.
    //= docs/protocol.md#wr-23
    pub(in crate::runtime::driver) fn check_before_joining(&mut self, now: Timestamp, input: &Input) {
        let Some(entrance) = self.engine.node().entrance_in(input) else { return };
        if !self.may_move || entrance.ip().is_loopback() {
            return;
        }
        let is_news = self.addresses.entrance.replace(entrance) != Some(entrance);
        if is_news || !self.addresses.is_checked {
            self.check_address(now);
            self.addresses.is_checked = true;
        }
    }

    /// Lets the member retry a join that was rejected while its address was outdated. It does so by
    /// changing the reason to `Abandoned`, which means that the member gave up by its own choice.
    ///
    /// For example, hosts that start before their network all advertise loopback. One may ask
    /// another to join before the periodic check has corrected their addresses.
    pub(in crate::runtime::driver) fn retry_if_moved(
        &mut self,
        now: Timestamp,
        reason: StopReason,
    ) -> StopReason {
        let is_refused = matches!(&reason, StopReason::JoinFailed(failure) if failure.refusal.is_some());
        // This iteration's check ran before the rejection was reported, and may have changed the
        // address.
        if is_refused && self.engine.has_moved() {
            return StopReason::Abandoned;
        }
        if is_refused && let Some(endpoint) = self.better_endpoint(now) {
            self.move_to(now, endpoint);
            return StopReason::Abandoned;
        }
        reason
    }

    /// Changes an outdated address before the member settles into a new seat with it.
    pub(super) fn check_new_seat(&mut self, now: Timestamp) {
        if self.engine.has_new_seat()
            && self.may_move
            && self.has_lost_address()
            && let Some(endpoint) = self.endpoint_by_routes()
        {
            self.move_to(now, endpoint);
        }
        // The address may change for another reason before the next timeout.
        self.engine.note_seat();
    }

    /// Whether the member has a view in which no peer proves its address.
    pub(super) fn is_alone(&self) -> bool {
        let Some(view) = self.engine.node().view() else { return false };
        // Members-only replicas of one host found a cluster together when that host is cut off.
        let own = self.me.endpoint.addr.ip();
        view.len() == 1 || (self.shared.members_only && view.records().all(|it| it.endpoint.addr.ip() == own))
    }

    fn has_lost_address(&self) -> bool {
        let current = self.engine.setup().endpoint.addr;
        let Some(name) = &self.own_name else { return advertise::is_lost(current) };
        // A change in DNS alone does not stop a member that works with its peers.
        let still_works = || self.is_in_contact() && advertise::is_local(current);
        name.has_left(current.ip()) && !still_works()
    }

    /// Returns the address to switch to, if the time for that has come.
    //= docs/protocol.md#wr-11
    fn better_endpoint(&mut self, now: Timestamp) -> Option<Endpoint> {
        let outdated_since = self.addresses.outdated_since.take().unwrap_or(now);
        if !self.may_move || self.engine.is_leaving() {
            return None;
        }
        let Some(view) = self.engine.node().view() else { return self.endpoint_by_routes() };
        let patience = view.timing().member_timeout * 3 / 5;
        let needs_no_peer = self.is_alone() || view.is_majority(|id| *id == self.me.id);
        // Contact shows that the address works, unless the member is a majority by itself.
        if self.is_in_contact() && !needs_no_peer {
            return None;
        }
        // Don't give up a working cluster because an interface or a route is down briefly.
        let has_waited = now.since(outdated_since) >= patience;
        if self.has_lost_address() {
            self.addresses.outdated_since = Some(outdated_since);
            if needs_no_peer && !has_waited {
                return None;
            }
            return self.endpoint_by_routes().or_else(|| self.guess());
        }
        let is_guess = self.addresses.home.is_none();
        // Without a rejoin, a move would stop a member that works.
        if !self.is_alone() || !(is_guess || self.engine.setup().rejoin) {
            return None;
        }
        let better = self.way_home().or_else(|| self.endpoint_by_routes())?;
        self.addresses.outdated_since = Some(outdated_since);
        // A members-only replica has no jobs to lose, and other hosts are about to find it.
        (has_waited || is_guess || self.shared.members_only).then_some(better)
    }

    /// Returns an address for a member that is alone, and has had no route since its start.
    fn guess(&self) -> Option<Endpoint> {
        // A member that has lost a real address waits for it. Its host may have only a bridge left.
        if self.addresses.home.is_some() || !self.chooses_freely() || self.engine.node().view()?.len() > 1 {
            return None;
        }
        // Count the entries of `--join`. With several, this member is not the only voter.
        let names = if self.engine.makes_own_list() { 0 } else { self.engine.node().seeds().len() };
        let names = self.engine.setup().replica.as_ref().map_or(names, |it| it.hosts.len());
        advertise::guess(self.transport.endpoint(), names, &self.seed_addresses()?)
    }

    /// Whether the settings leave the address to the routes alone.
    const fn chooses_freely(&self) -> bool {
        self.network.is_none() && self.own_name.is_none()
    }

    /// Returns the member's home, if it is elsewhere and a start would choose it now. After a guess,
    /// the first route names the home: at boot, a container bridge may be up before the real network.
    fn way_home(&mut self) -> Option<Endpoint> {
        let current = self.engine.setup().endpoint.addr;
        if !self.chooses_freely() || self.addresses.home == Some(current) {
            return None;
        }
        let routed = advertise::choose(self.transport.endpoint(), None, &self.route_targets()?);
        // Loopback means that there is no route.
        if routed.addr.ip().is_loopback() {
            return None;
        }
        let home = *self.addresses.home.get_or_insert(routed.addr);
        (routed.addr == home && home != current).then_some(routed)
    }

    fn endpoint_by_routes(&self) -> Option<Endpoint> {
        let current = self.engine.setup().endpoint.addr;
        let bound = self.transport.endpoint();
        // A change forces a rejoin, so a member that has joined others keeps an address while it lasts.
        let is_settled = self.engine.has_joined() && !self.is_alone();
        if let Some(name) = &self.own_name {
            let has_left = name.has_left(current.ip());
            if is_settled && !has_left {
                return None;
            }
            // The name decides even while no seed resolves. But a list of the member's own may pin it.
            let seeds = self.route_targets().or_else(|| (!self.engine.makes_own_list()).then(Vec::new))?;
            let best = name.endpoint(bound, &seeds).ok()?;
            let should_move = has_left || host_name::is_better(best.addr, current, bound.addr.ip(), &seeds);
            return should_move.then_some(best);
        }
        let seeds = self.route_targets()?;
        let Some(network) = &self.network else {
            return advertise::choose_again(bound, current, &seeds, is_settled);
        };
        let endpoints = advertise::on_network(bound, network, &seeds).ok()?;
        let is_kept = is_settled && endpoints.iter().any(|it| it.addr == current);
        Some(endpoints[0]).filter(|best| !is_kept && best.addr != current)
    }

    /// Returns the addresses from whose routes the member picks its own, or `None` if it must keep that.
    fn route_targets(&self) -> Option<Vec<SocketAddr>> {
        let mut seeds = self.seed_addresses()?;
        // A route to this host says nothing about the cluster's network, as with `--join localhost`.
        if let Some(entrance) = self.addresses.entrance
            && !seeds.is_empty()
            && seeds.iter().all(|seed| seed.ip().is_loopback() || advertise::is_local(*seed))
        {
            // An entry with the member's own port may still be its listed address.
            seeds.retain(|seed| seed.port() == self.transport.endpoint().addr.port());
            seeds.push(entrance);
        }
        if self.addresses.choice == AddressChoice::Routed {
            // Hide this host's listed address, which would win over the route's.
            seeds.retain(|seed| !advertise::is_local(*seed));
        }
        Some(seeds)
    }

    /// Returns the seeds' addresses, or `None` if the member must keep its current address.
    pub(super) fn seed_addresses(&self) -> Option<Vec<SocketAddr>> {
        let names = self.engine.node().seeds().names();
        if self.engine.makes_own_list() {
            // No seeds are configured or stored, so after a move the member would list only its new
            // address. If the cluster has gained other seeds, that would start a second cluster.
            let is_only_seed = names.iter().all(|name| name.address() == Some(self.me.endpoint.addr));
            return is_only_seed.then(Vec::new);
        }
        let listed = self.listed_sample();
        let addresses_of = |name: &SeedName| match self.resolver.all_of(name) {
            // A replica's seat is no host name. The addresses of `--join any:` stand in for it.
            _ if name.is_personal() && !listed.is_empty() => Vec::new(),
            all if all.is_empty() => self.last_addresses.iter().filter_map(|last| last.of(name)).collect(),
            all => all,
        };
        let known: Vec<SocketAddr> =
            names.iter().flat_map(addresses_of).chain(listed.iter().copied()).collect();
        (!known.is_empty()).then_some(known)
    }

    /// Switches to `endpoint`, which ends the incarnation. To its peers, that looks like a lost
    /// host.
    fn move_to(&mut self, now: Timestamp, endpoint: Endpoint) {
        let is_first_route = self.addresses.home.is_none() && self.guess() != Some(endpoint);
        self.handle_input(now, Input::AddressChanged(endpoint));
        self.resolver.set_advertised(endpoint.addr);
        let Addresses { choice, home, entrance, .. } = self.addresses;
        let name = std::mem::take(&mut self.addresses.name);
        self.addresses = Addresses { choice, home, entrance, name, ..Addresses::new(now) };
        if is_first_route {
            self.make_home();
        }
        self.update_source();
        self.transport.reconnect();
    }
}
