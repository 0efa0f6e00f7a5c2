//! Watches the host name in `--advertise`, and warns while it has left the member's address.
//!
//! A change in DNS does not stop a member that works. But after a cut or a restart, the member follows
//! the name, and stays out if that leads to another host.
//!
//! Behind NAT, the old address may be dead instead. Over QUIC, contact hides that, because links follow
//! a peer to its new source. So the member closes its links. New ones give contact only if the old
//! address works, and without contact the member moves.

use std::net::SocketAddr;
use std::time::Duration;

use crate::event::Warning;
use crate::runtime::address::advertise;
use crate::runtime::address::host_name::FollowedName;
use crate::runtime::driver::Driver;
use crate::runtime::warnings;
use crate::time::Timestamp;

/// How long the name must lead elsewhere before that counts. One answer may lack an IP family, and a
/// member that should move needs a moment for it.
const GRACE: Duration = Duration::from_secs(5);
/// The time between two tests of the old address, which may die long after its name has left. Each costs
/// a handshake with every peer.
const RETEST_INTERVAL: Duration = Duration::from_secs(30);

/// What the driver knows about the name. This outlives a move.
#[derive(Debug, Default)]
pub(super) struct NameWatch {
    /// The last address at which the member had peers.
    proven: Option<SocketAddr>,
    /// Since when the name has led elsewhere.
    left_since: Option<Timestamp>,
    tested_at: Option<Timestamp>,
    is_logged: bool,
    /// The warning for status, unless the name only leads to another address of this member.
    problem: Option<Warning>,
}

impl Driver {
    /// Follows an interface in place of the host name, once one of that name has an address. This is
    /// final, so that a restart of a VPN does not bring a wildcard's address back.
    //= docs/protocol.md#wr-23
    pub(super) fn prefer_interface(&mut self) {
        let Some(interface) = self.own_name.as_ref().and_then(FollowedName::interface) else { return };
        let bound = self.transport.endpoint();
        if advertise::on_network(bound, interface, &[]).is_err() {
            let bound = bound.addr;
            self.addresses.warn(format!(
                "--advertise {interface} has no address in the IP family of {bound}: restart this member"
            ));
            return;
        }
        tracing::info!(target: "gms::address", "--advertise {interface} now means the interface of that name");
        self.network = Some(interface.clone());
        self.own_name = None;
    }

    /// Takes in the name's newest addresses.
    pub(super) fn refresh_own_name(&mut self) {
        let is_urgent = !self.is_in_contact() || self.addresses.name.left_since.is_some();
        if let Some(name) = &mut self.own_name {
            name.refresh(is_urgent);
        }
    }

    /// Updates the warning, and tests the old address. Call it after the member had its chance to move.
    pub(super) fn watch_own_name(&mut self, now: Timestamp) {
        if self.is_in_contact() && !self.is_alone() {
            self.addresses.name.proven = Some(self.me.endpoint.addr);
        }
        let Some((name, address, leads_to)) = self.find_moved_name() else {
            self.addresses.name = NameWatch { proven: self.addresses.name.proven, ..NameWatch::default() };
            return;
        };
        if now.since(*self.addresses.name.left_since.get_or_insert(now)) < GRACE {
            return;
        }
        let is_harmless = advertise::is_local(address) && self.listens_at(leads_to);
        let warning = Warning::NameMoved { name, address, leads_to: leads_to.ip() };
        let watch = &mut self.addresses.name;
        // A pool may name its hosts in turn, and each would fill the log.
        if watch.problem.is_none() && !is_harmless {
            warnings::log(&warning);
        } else if !watch.is_logged {
            tracing::info!(target: "gms::address", "{warning}; both are on this host, so nothing needs to be done");
        }
        watch.is_logged = true;
        watch.problem = (!is_harmless).then_some(warning);
        self.test_old_address(now);
    }

    pub(in crate::runtime::driver) fn name_warning(&self) -> Option<Warning> {
        self.addresses.name.problem.clone()
    }

    /// Returns the name, the address that it has left, and where it leads instead.
    fn find_moved_name(&self) -> Option<(String, SocketAddr, SocketAddr)> {
        let name = self.own_name.as_ref().filter(|_| !self.engine.is_leaving())?;
        let current = self.engine.setup().endpoint.addr;
        // After a cut, the member may have followed the name to another host. So until peers reach it
        // there, its last address counts, if the host still has that or it has outlived the name.
        let watch = &self.addresses.name;
        let last = watch.proven.filter(|it| watch.problem.is_some() || advertise::is_local(*it));
        let address = last.filter(|_| !advertise::is_local(current)).unwrap_or(current);
        if !name.has_left(address.ip()) {
            return None;
        }
        let leads_to = match name.endpoint(self.transport.endpoint(), &[]) {
            Ok(endpoint) => endpoint.addr,
            Err(_) => name.lowest_address()?,
        };
        Some((name.to_string(), address, leads_to))
    }

    /// Whether other hosts would find this member at `addr` without a NAT.
    fn listens_at(&self, addr: SocketAddr) -> bool {
        let bound = self.transport.endpoint().addr.ip();
        let is_bound = bound == addr.ip() || (bound.is_unspecified() && advertise::speaks(bound, addr.ip()));
        is_bound && !advertise::is_lost(addr)
    }

    //= docs/protocol.md#wr-11
    fn test_old_address(&mut self, now: Timestamp) {
        let bound = self.transport.endpoint();
        let is_due = self.addresses.name.tested_at.is_none_or(|at| now.since(at) >= RETEST_INTERVAL);
        let links_may_mislead = self.transport.needs_handshakes()
            && self.is_in_contact()
            && !advertise::is_local(self.me.endpoint.addr);
        // Without an address to move to, the old links are all that the member has.
        let can_move = || self.own_name.as_ref().is_some_and(|name| name.endpoint(bound, &[]).is_ok());
        if is_due && links_may_mislead && self.engine.setup().rejoin && can_move() {
            self.addresses.name.tested_at = Some(now);
            self.transport.reconnect();
        }
    }
}
