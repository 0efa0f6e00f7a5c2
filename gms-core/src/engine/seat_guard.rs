//! Keeps a member that has changed its address from taking another seed's vote.
//!
//! A process gets a *seat*, one of the cluster's votes, if that seed's name resolves to it.
//! Addresses are reused, and DNS lags. So a member that has moved could take the vote of a seed that
//! still runs elsewhere, and both would count it. Such a member stays out of the cluster while
//! another seed's name leads to its new address.

use std::net::SocketAddr;
use std::time::Duration;

use crate::seeds::SeedName;
use crate::time::Timestamp;

use super::Engine;

/// How long the member waits before it looks at the names again. DNS lifetimes are whole seconds.
const RECHECK: Duration = Duration::from_secs(1);

/// What a process remembers of its seats and addresses, over all its incarnations.
#[derive(Clone, Debug, Default)]
pub(super) struct SeatGuard {
    /// The last seat that the process held.
    seat: Option<SeedName>,
    /// Whether it changed its address after joining, and has not started to rejoin yet.
    is_wary: bool,
    has_ever_moved: bool,
}

impl Engine {
    /// Whether the member has got a seat since the last timeout. That is the driver's last chance to
    /// correct an outdated address.
    pub(crate) fn has_new_seat(&self) -> bool {
        let seat = &self.node.me().seat;
        seat.is_some() && *seat != self.seat_guard.seat && self.node.view().is_some() && !self.has_moved()
    }

    pub(crate) fn note_seat(&mut self) {
        if self.has_new_seat() {
            self.seat_guard.seat.clone_from(&self.node.me().seat);
        }
    }

    /// Call this before the address changes.
    pub(super) fn note_move(&mut self) {
        // A host that booted offline is only now getting its first real address.
        let has_booted = self.has_new_seat()
            && !self.seat_guard.has_ever_moved
            && self.setup.endpoint.addr.ip().is_loopback();
        self.seat_guard.is_wary = self.has_joined && !has_booted && !self.setup.never_votes;
        self.seat_guard.has_ever_moved = true;
    }
}

/// Postpones a rejoin that is due, if another seed's name `leads_to` the member's new address.
/// Returns that seed, and how long the rejoin waits.
//= docs/protocol.md#wr-11
pub fn wait_for_seed_name(
    engine: &mut Engine,
    now: Timestamp,
    leads_to: impl Fn(&SeedName, SocketAddr) -> bool,
) -> Option<(SeedName, Duration)> {
    let (guard, addr) = (&engine.seat_guard, engine.setup.endpoint.addr);
    let is_at_risk =
        |name: &&SeedName| guard.is_wary && guard.seat.as_ref() != Some(*name) && leads_to(name, addr);
    let seed = engine.node.seeds().names().iter().find(is_at_risk).cloned();
    engine.seat_guard.is_wary = seed.is_some();
    let seed = seed?;
    engine.postpone_rejoin(now + RECHECK);
    Some((seed, RECHECK))
}
