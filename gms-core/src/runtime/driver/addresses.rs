//! Follows changes of this host's address, and of the addresses of the seeds.
//!
//! A host may start before its network, or get another address later. About once a second, a member
//! that is out of contact rechecks its routes and resolves the seeds' names. An incarnation (one
//! member id) is tied to its address, so after a change the member rejoins under a new id.
//!
//! Unless the settings name an address, a host or a network, the member takes the first of these:
//!
//! 1. an address of this host that is listed as a seed;
//! 2. the source address of the host's route to the seeds;
//! 3. for a sole voter without a route, a *guess*: the address of any working interface.
//!
//! If the network blocks the first, [`fallback`] tries the second. [`moves`] decides when to change.
//!
//! A process gets a *seat* (a vote) if a seed's name resolves to it. So a member that moves to a seed's
//! former address could take its vote. `engine/seat_guard.rs` decides whether it must wait for DNS.

mod fallback;
mod hint;
mod moves;
mod own_name;

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use crate::diagnosis::addresses::{LEAVE_LOOPBACK, on_loopback};
use crate::engine::seat_guard::wait_for_seed_name;
use crate::event::{State, StopReason, Warning};
use crate::io::{Command, Input, Output, Update};
use crate::runtime::address::advertise;
use crate::runtime::observe::seat_watch::SeatClaim;
use crate::runtime::state_dir::Write;
use crate::seeds::{AnyOf, SeedName};
use crate::time::Timestamp;

use super::Driver;
use fallback::{AddressChoice, Fallback};
use hint::HintState;
use own_name::NameWatch;

/// The time between two checks of routes and names. DNS lifetimes are whole seconds, too.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Up to this cluster size, all members resolve a missing seed's name at each check. More would
/// flood the name server.
const SMALL_VIEW: usize = 32;
/// In a larger cluster, a member resolves a missing seed's name only for this long after it got its
/// own address. Such a newcomer is the most likely to be that seed's replacement.
const NEW_FOR: Duration = Duration::from_mins(10);

/// The state that the driver keeps between two checks.
#[derive(Debug)]
pub(super) struct Addresses {
    pub(super) next_check: Timestamp,
    /// Whether the loop wakes just for that check. A healthy member waits for its next heartbeat.
    is_urgent: bool,
    /// Since when the member has had its address.
    since: Timestamp,
    /// Since when it has had a reason to leave that address.
    outdated_since: Option<Timestamp>,
    /// The last address at which it had peers, or else the first that a route named. A
    /// [guess](advertise::guess) is neither. This outlives a move.
    home: Option<SocketAddr>,
    /// Where the last working cluster that has answered admits joiners. This outlives a move.
    entrance: Option<SocketAddr>,
    /// Whether such an answer has caused a check since the last periodic one.
    is_checked: bool,
    /// Whether the member prefers its listed address or its route's. This outlives a move.
    choice: AddressChoice,
    /// The test of whether the network admits packets from the current address.
    fallback: Fallback,
    hint: HintState,
    name: NameWatch,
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
            outdated_since: None,
            home: None,
            entrance: None,
            is_checked: false,
            choice: AddressChoice::Listed,
            fallback: Fallback::default(),
            hint: HintState::default(),
            name: NameWatch::default(),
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
        self.prefer_interface();
        self.refresh_own_name();
        self.addresses.is_checked = false;
        self.check_address(now);
        self.watch_own_name(now);
        self.update_hint(now);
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
        self.warn_of_loopback();
        // The host may gain or lose a configured address, and the transport can send from it only while
        // it exists. Check once more after contact returns, because gaining it may have been the cause.
        let was_out = std::mem::replace(&mut self.addresses.was_out, is_out);
        if (is_out || was_out) && self.update_source() {
            self.transport.reconnect();
        }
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
            "this member's new address {addr} is that of voter {name}, so it stays out until that changes: if it is to \
             replace that voter, stop the voter and restart this member"
        ));
        true
    }

    /// Whether the member reaches a majority.
    pub(super) fn is_in_contact(&self) -> bool {
        matches!(self.engine.node().state(), State::Member | State::Resting)
    }

    /// Returns the names to resolve again: all while out of contact, and otherwise those of missing
    /// seeds.
    fn names_to_refresh(&self, now: Timestamp) -> Vec<SeedName> {
        let names = self.engine.node().seeds().names();
        let is_lost = self.addresses.outdated_since.is_some() && !self.me.endpoint.addr.ip().is_loopback();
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

    /// A voter may admit a member on its own host that is pinned to loopback, which other hosts can't reach.
    fn warn_of_loopback(&mut self) {
        let own = self.me.endpoint.addr;
        let Some(view) = self.engine.node().view_in_place() else { return };
        // A trial on one host may have a thousand members, but it has few voters.
        let is_trial = || view.voters_by_seat().flatten().all(|it| it.endpoint.addr.ip().is_loopback());
        if !own.ip().is_loopback() || is_trial() {
            return;
        }
        let mut addresses = view.records().map(|it| it.endpoint.addr);
        if addresses.any(|addr| !addr.ip().is_loopback() && !advertise::is_local(addr)) {
            self.addresses.warn(format!("{}. Next: {LEAVE_LOOPBACK}", on_loopback(&self.me.name, own)));
        }
    }

    fn warn_of_other_family(&mut self) {
        let bound = self.transport.endpoint().addr;
        let fits = |addr: &SocketAddr| addr.ip().is_loopback() || advertise::speaks(bound.ip(), addr.ip());
        let seeds = self
            .engine
            .node()
            .seeds()
            .names()
            .iter()
            .map(|name| (format!("voter {name}"), self.resolver.all_of(name)));
        let hosts = self.engine.setup().replica.as_ref().map(|it| AnyOf::new(&it.hosts));
        let listed = hosts.iter().map(|hosts| (format!("--join {hosts}"), self.engine.listed()));
        let out_of_reach = seeds.chain(listed).find(|(_, all)| !all.is_empty() && !all.iter().any(fits));
        if let Some((name, _)) = out_of_reach {
            let (family, port) = (if bound.is_ipv4() { "IPv6" } else { "IPv4" }, bound.port());
            self.addresses.warn(format!(
                "{name} has only {family}, and this member listens on {bound}: bind it to [::]:{port}"
            ));
        }
    }

    /// Passes the node's seed names to the resolver, and the resolved addresses back to the node.
    pub(super) fn update_seed_addresses(&mut self, now: Timestamp) {
        // The list can change without a new view: a process outside a cluster adopts its peers'
        // lists.
        let node = self.engine.node();
        let wanted = || node.seeds().names().iter().chain(node.unpolled_names());
        if self.engine.is_running() && !wanted().eq(&self.resolved) {
            self.resolved = wanted().cloned().collect();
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
