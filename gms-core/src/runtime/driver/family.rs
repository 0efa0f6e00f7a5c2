//! Tells the node when a peer is out of reach because of its IP version.
//!
//! A host with only IPv6 can resolve seeds that have both versions, and even talk to them. But they
//! may advertise IPv4, or this member may be bound to it. Without a hint, such seeds seem silent.

use std::net::SocketAddr;

use crate::io::{Destination, Input, Misfit};
use crate::runtime::address::advertise::{self, ANYWHERE_V4, ANYWHERE_V6};
use crate::runtime::address::interfaces::route_to;
use crate::time::Timestamp;

use super::Driver;

impl Driver {
    /// Looks for that cause after a frame to `to` has failed.
    pub(super) fn note_other_family(&mut self, now: Timestamp, to: Destination) {
        let Destination::Address(at) = to else { return };
        if self.is_in_contact() {
            return;
        }
        let names = self.engine.node().seeds().names();
        let seeds = names.iter().flat_map(|name| self.resolver.all_of(name).to_vec());
        let seeds = seeds.chain(self.engine.listed());
        let has_route = |addr: SocketAddr| route_to(addr).is_some();
        // Without a route of either version, the network is simply down.
        let has_only_other = || {
            let is_other = |addr: &SocketAddr| addr.is_ipv4() != at.is_ipv4() && !addr.ip().is_loopback();
            !has_route(at) && seeds.chain([ANYWHERE_V4, ANYWHERE_V6]).filter(is_other).any(has_route)
        };
        if !advertise::speaks(self.transport.endpoint().addr.ip(), at.ip()) || has_only_other() {
            self.handle_input(now, Input::Misfit { at, misfit: Misfit::Family });
        }
    }
}
