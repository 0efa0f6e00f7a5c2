//! Follows changes of this host's address, and of the addresses of the seeds (the voting members).
//!
//! A host may start before its network, or get another address later. About once a second, a member
//! that is out of contact rechecks its routes and resolves the seeds' names. An incarnation (one
//! member id) is tied to its address, so after a change the member rejoins under a new id.
//!
//! Unless the settings name an address or a network, the member takes the first of these:
//!
//! 1. an address of this host that is listed as a seed;
//! 2. the source address of the host's route to the seeds;
//! 3. for a sole voter without a route, a *guess*: the address of any working interface.
//!
//! If the network blocks the first, [`fallback`] tries the second.
//!
//! A process gets a *seat* (a vote) if a seed's name resolves to it. So a member that moves to a seed's
//! former address could take its vote. `engine/seat_guard.rs` decides whether it must wait for DNS.

mod fallback;

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use crate::engine::seat_guard::wait_for_seed_name;
use crate::event::{State, StopReason, Warning};
use crate::io::{Command, Input, Output, Update};
use crate::member::Endpoint;
use crate::runtime::advertise;
use crate::runtime::seat_watch::SeatClaim;
use crate::runtime::state_dir::Write;
use crate::seeds::SeedName;
use crate::seeds::label::Label;
use crate::time::Timestamp;

use super::Driver;
use fallback::{Choice, Fallback};

/// The time between two checks of routes and names. DNS lifetimes are whole seconds, too.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Up to this cluster size, all members resolve a missing seed's name at each check. More would
/// flood the name server.
const SMALL_VIEW: usize = 32;
/// In a larger cluster, a member resolves a missing seed's name only for this long after it got its
/// own address. Such a newcomer is the most likely to be that seed's replacement.
const NEW_FOR: Duration = Duration::from_secs(600);

/// The state that the driver keeps between two checks.
#[derive(Debug)]
pub(super) struct Addresses {
    pub(super) next_check: Timestamp,
    /// Whether the loop wakes just for that check. A healthy member waits for its next heartbeat.
    is_urgent: bool,
    /// Since when the member has had its address.
    since: Timestamp,
    /// Since when the host has lacked it.
    lost_since: Option<Timestamp>,
    /// Whether the address is a [guess](advertise::guess) that no route or peer has confirmed.
    is_guessed: bool,
    /// Whether the member prefers its listed address or its route's. This outlives a move.
    choice: Choice,
    /// The test of whether the network admits packets from the current address.
    fallback: Fallback,
    /// The address from which the transport sends, if the host has the member's address.
    source: Option<IpAddr>,
    /// Whether the member was out of contact at the last check.
    was_out: bool,
    /// The last warning, so that the log has it once.
    warning: String,
}

impl Addresses {
    pub(super) fn new(now: Timestamp) -> Self {
        Self {
            next_check: now + CHECK_INTERVAL,
            is_urgent: true,
            since: now,
            lost_since: None,
            is_guessed: false,
            choice: Choice::Listed,
            fallback: Fallback::default(),
            source: None,
            was_out: true,
            warning: String::new(),
        }
    }

    pub(super) const fn deadline(&self) -> Timestamp {
        if self.is_urgent { self.next_check } else { Timestamp::FAR_FUTURE }
    }

    fn warn(&mut self, warning: String) {
        if self.warning != warning {
            tracing::warn!(target: "gms::address", "{warning}");
            self.warning = warning;
        }
    }
}

impl Driver {
    /// Rechecks routes and names, if that is due.
    //= docs/protocol.md#wr-11
    pub(super) fn follow_addresses(&mut self, now: Timestamp) {
        self.check_new_seat(now);
        if now < self.addresses.next_check {
            return;
        }
        self.addresses.next_check = now + CHECK_INTERVAL;
        self.follow_fallback(now);
        if let Some(endpoint) = self.replace_guess().or_else(|| self.better_endpoint(now)) {
            let is_guessed = self.guess() == Some(endpoint);
            self.move_to(now, endpoint);
            self.set_guessed(is_guessed);
        }
        self.use_last_addresses(now);
        self.watch_seat(now);
        self.warnings.set_second_clusters(&self.engine.node().second_clusters());
        let stale = self.names_to_refresh(now);
        stale.iter().for_each(|name| self.resolver.look_up(name));
        self.addresses.is_urgent = !stale.is_empty();
        let is_out = !self.is_in_contact();
        if is_out {
            self.warn_of_other_family();
        }
        // The host may gain or lose a configured address, and the transport can send from it only while
        // it exists. Check once more after contact returns, because gaining it may have been the cause.
        let was_out = std::mem::replace(&mut self.addresses.was_out, is_out);
        if (is_out || was_out) && self.update_source() {
            self.transport.reconnect();
        }
    }

    pub(in crate::runtime) const fn set_guessed(&mut self, is_guessed: bool) {
        self.addresses.is_guessed = is_guessed;
    }

    /// Returns an address for a member that is alone, and has had no route since its start.
    fn guess(&self) -> Option<Endpoint> {
        // A member that has lost a real address waits for it. Its host may have only a bridge left.
        let may_guess = self.addresses.is_guessed || self.engine.setup().endpoint.addr.ip().is_loopback();
        if !may_guess || self.network.is_some() || self.engine.node().view()?.len() > 1 {
            return None;
        }
        // Count the entries of `--join`. With several, this member is not the only voter.
        let names = if self.engine.makes_own_list() { 0 } else { self.engine.node().seeds().len() };
        let names = self.engine.setup().replica.as_ref().map_or(names, |it| it.hosts.len());
        advertise::guess(self.transport.endpoint(), names, &self.seed_addresses()?)
    }

    /// Returns the address that a new route names in place of a guess. At boot, a container bridge
    /// may be up before the real network.
    fn replace_guess(&mut self) -> Option<Endpoint> {
        // A peer that has joined proves that the guess works.
        self.addresses.is_guessed &= self.engine.node().view()?.len() == 1;
        if !self.addresses.is_guessed || self.engine.is_leaving() {
            return None;
        }
        let routed = advertise::choose(self.transport.endpoint(), None, &self.seed_addresses()?);
        // Loopback means that there is still no route.
        self.addresses.is_guessed = routed.addr.ip().is_loopback();
        (!self.addresses.is_guessed && routed != self.engine.setup().endpoint).then_some(routed)
    }

    /// Asks who else answers at the name in `--seat`, to warn if two processes claim that vote.
    fn watch_seat(&mut self, now: Timestamp) {
        let (config, seeds) = (&self.engine.setup().config, self.engine.node().seeds());
        let seat = config.seat.clone().filter(|seat| seeds.seat(seat).is_some());
        let others = seat.as_ref().map(|seat| self.resolver.others_of(seat)).unwrap_or_default();
        let own = seat.map(|seat| SeatClaim {
            cluster_name: config.cluster_name.clone(),
            member: self.me.id,
            seat,
        });
        let Some(request) = self.warnings.seat.start_round(now, own, seeds) else { return };
        for to in others.into_iter().take(Warning::KIND_MAX) {
            self.perform_output(now, Output::Send { to, datagram: request.clone() });
        }
    }

    /// Falls back to the stored addresses of names that have not resolved since the start.
    //= docs/protocol.md#st-18
    fn use_last_addresses(&mut self, now: Timestamp) {
        let Some(last) = &self.last_addresses else { return };
        let mut last = last.usable_at(self.engine.setup().endpoint.addr);
        last.retain(|(name, _)| !name.is_personal() && self.resolver.all_of(name).is_empty());
        if last.is_empty() {
            return;
        }
        // A stored address may belong to another host by now, so it must not help to start a cluster.
        // A member of a working cluster may treat it as resolved, for as long as it keeps its view.
        let input = if self.is_in_contact() {
            Input::Command(Command::SeedAddresses(last))
        } else {
            Input::Update(Update::LastSeedAddresses(last))
        };
        self.handle_input(now, input);
    }

    /// Tells the transport to send from the member's address, if this host has it and the network
    /// admits it. Returns whether that is a change.
    //= docs/protocol.md#wr-23
    pub(super) fn update_source(&mut self) -> bool {
        let addr = self.engine.setup().endpoint.addr;
        let source = (advertise::is_local(addr) && !self.addresses.fallback.is_blocked).then(|| addr.ip());
        self.transport.send_from(source);
        std::mem::replace(&mut self.addresses.source, source) != source
    }

    /// Postpones the rejoin while another seed's name resolves to the new address. Returns whether
    /// it did.
    pub(super) fn waits_for_name(&mut self, now: Timestamp) -> bool {
        let addr = self.engine.setup().endpoint.addr;
        let leads_to = |name: &SeedName, addr: SocketAddr| self.resolver.all_of(name).contains(&addr);
        let Some((name, _)) = wait_for_seed_name(&mut self.engine, now, leads_to) else { return false };
        self.addresses.warn(format!(
            "this member's new address {addr} is that of seed {name}, so it stays out until that changes: if it is to \
             replace that seed, stop the seed and restart this member"
        ));
        true
    }

    /// Lets the member retry a join that was rejected while its address was outdated. It does so by
    /// changing the reason to `LetGo`, which means that the member gave up by its own choice.
    ///
    /// For example, hosts that start before their network all advertise loopback. One may ask
    /// another to join before the periodic check has corrected their addresses.
    pub(super) fn retry_if_moved(&mut self, now: Timestamp, reason: StopReason) -> StopReason {
        let is_refused = matches!(&reason, StopReason::JoinFailed(failure) if failure.refusal.is_some());
        // This iteration's check ran before the rejection was reported, and may have changed the
        // address.
        if is_refused && self.engine.has_moved() {
            return StopReason::LetGo;
        }
        if is_refused && let Some(endpoint) = self.better_endpoint(now) {
            self.move_to(now, endpoint);
            return StopReason::LetGo;
        }
        reason
    }

    /// Changes an outdated address before the member settles into a new seat with it.
    fn check_new_seat(&mut self, now: Timestamp) {
        if self.engine.has_new_seat()
            && self.follows_routes
            && advertise::is_lost(self.me.endpoint.addr)
            && let Some(endpoint) = self.endpoint_by_routes()
        {
            self.move_to(now, endpoint);
        }
        // The address may change for another reason before the next timeout.
        self.engine.note_seat();
    }

    /// Whether the member reaches a majority.
    pub(super) fn is_in_contact(&self) -> bool {
        matches!(self.engine.node().state(), State::Member | State::Resting)
    }

    /// Returns the address to switch to, if the current one no longer works and there is another.
    fn better_endpoint(&mut self, now: Timestamp) -> Option<Endpoint> {
        let lost_since = self.addresses.lost_since.take();
        let setup = self.engine.setup();
        // Contact shows that the address works, unless the member is a majority by itself.
        let is_own_majority =
            self.engine.node().view().is_some_and(|view| view.is_majority(|id| *id == self.me.id));
        if !self.follows_routes || self.engine.is_leaving() || self.is_in_contact() && !is_own_majority {
            return None;
        }
        let current = setup.endpoint.addr;
        if let Some(view) = self.engine.node().view() {
            // A member with a view moves only if its host has lost the address. Otherwise `?` returns.
            self.addresses.lost_since = advertise::is_lost(current).then(|| lost_since.unwrap_or(now));
            let lost_for = now.since(self.addresses.lost_since?);
            // Don't give up a working cluster because the interface is down briefly.
            if is_own_majority && lost_for < view.timing().member_timeout * 3 / 5 {
                return None;
            }
        }
        self.endpoint_by_routes().or_else(|| self.guess())
    }

    fn endpoint_by_routes(&self) -> Option<Endpoint> {
        let current = self.engine.setup().endpoint.addr;
        let (bound, mut seeds) = (self.transport.endpoint(), self.seed_addresses()?);
        if self.addresses.choice == Choice::Routed {
            // Hide this host's listed address, which would win over the route's.
            seeds.retain(|seed| !advertise::is_local(*seed));
        }
        let Some(network) = &self.network else {
            return advertise::choose_again(bound, current, &seeds, self.engine.has_joined());
        };
        let endpoints = advertise::on_network(bound, network, &seeds).ok()?;
        // A change forces a rejoin, so a member that has joined keeps an address while it lasts.
        let is_kept = self.engine.has_joined() && endpoints.iter().any(|it| it.addr == current);
        Some(endpoints[0]).filter(|best| !is_kept && best.addr != current)
    }

    /// Returns the seeds' addresses, from whose routes the member picks its own address. Returns
    /// `None` if the member must keep its current address.
    fn seed_addresses(&self) -> Option<Vec<SocketAddr>> {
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
        self.handle_input(now, Input::AddressChanged(endpoint));
        self.resolver.set_advertised(endpoint.addr);
        self.addresses = Addresses { choice: self.addresses.choice, ..Addresses::new(now) };
        self.update_source();
        self.transport.reconnect();
    }

    /// Returns the names to resolve again: all while out of contact, and otherwise those of missing
    /// seeds.
    fn names_to_refresh(&self, now: Timestamp) -> Vec<SeedName> {
        let names = self.engine.node().seeds().names();
        let is_lost = self.addresses.lost_since.is_some() && !self.me.endpoint.addr.ip().is_loopback();
        let view = if self.is_in_contact() && !is_lost { self.engine.node().view() } else { None };
        let Some(view) = view else {
            return names.to_vec();
        };
        let looks_for_missing = view.len() <= SMALL_VIEW || now.since(self.addresses.since) < NEW_FOR;
        // The seed of a vacant seat is missing.
        let vacant =
            names.iter().zip(view.voters_by_seat()).filter(|(_, voter)| looks_for_missing && voter.is_none());
        vacant.map(|(name, _)| name.clone()).collect()
    }

    fn warn_of_other_family(&mut self) {
        let bound = self.transport.endpoint().addr;
        let fits = |addr: &SocketAddr| addr.ip().is_loopback() || advertise::speaks(bound.ip(), addr.ip());
        let seeds =
            self.engine.node().seeds().names().iter().map(|name| ("seed", name, self.resolver.all_of(name)));
        let hosts = self.engine.setup().replica.as_ref().map(|it| Label::AnyOf(&it.hosts).into_name());
        let listed = hosts.iter().map(|hosts| ("--join", hosts, self.engine.listed()));
        let out_of_reach = seeds.chain(listed).find(|(.., all)| !all.is_empty() && !all.iter().any(fits));
        if let Some((kind, name, _)) = out_of_reach {
            let (family, port) = (if bound.is_ipv4() { "IPv6" } else { "IPv4" }, bound.port());
            self.addresses.warn(format!(
                "{kind} {name} has only {family}, and this member listens on {bound}: bind it to [::]:{port}"
            ));
        }
    }

    /// Passes the node's seed names to the resolver, and the resolved addresses back to the node.
    pub(super) fn update_seed_addresses(&mut self, now: Timestamp) {
        // The list can change without a new view: a process outside a cluster adopts its peers'
        // lists.
        if self.engine.is_running() && self.resolved != self.engine.node().seeds().names() {
            self.resolved = self.engine.node().seeds().names().to_vec();
            self.seeds_changed = true;
        }
        if !std::mem::take(&mut self.seeds_changed) {
            return;
        }
        let names = self.engine.node().polled_names();
        if let Err(error) = self.resolver.follow(&names) {
            tracing::error!(target: "gms::seed_unresolved", %error, "the system gives no thread to resolve names");
        }
        let found = self.resolver.addresses();
        // Store the addresses, so that the member can restart while DNS is down.
        if let (Some(last), Some(writer)) = (&mut self.last_addresses, &self.state_writer)
            && self.engine.is_running()
        {
            let (own, view) = (self.engine.setup().endpoint.addr, self.engine.node().view());
            let has_new_voters =
                self.replica.is_some() && view.is_some_and(|view| last.set_voters(view, own));
            if last.update(&names, &found, own) || has_new_voters {
                drop(writer.send(Write::Addresses(last.clone())));
            }
        }
        let mut shared = self.resolver.shared_names();
        shared.retain(|shared| self.engine.node().seeds().seat(&shared.seed).is_some());
        // A name shared by two processes is fatal only before the first join. A change in DNS must
        // not stop a working member.
        if !self.engine.has_joined()
            && let Some(name) = shared.first()
        {
            self.ended = Some(StopReason::SharedSeedName(name.clone()));
            return;
        }
        self.warnings.set_shared_names(shared);
        if !found.is_empty() {
            self.handle_input(now, Input::Command(Command::SeedAddresses(found)));
        }
    }
}
