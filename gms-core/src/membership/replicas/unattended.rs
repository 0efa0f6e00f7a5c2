//! Decides when a *members-only* replica founds a cluster.
//!
//! Such a cluster has no leases, so a second one does no harm until the two [reunite](super::reunion).
//! A replica therefore founds as soon as no working cluster answers. Lower addresses go first, so
//! that the others usually just join.
//!
//! The hard case is a replica that is cut off. A list of its few neighbours would be worse than its
//! last one, so it waits much longer. T is the member timeout.

use std::time::Duration;

use crate::time::Timestamp;

use super::discovery::Discovery;

/// How many T a replica keeps its last list if it reaches at most half of the members.
pub(super) const CUT_OFF_WAIT: u32 = 12;

/// Returns when to found, if no cluster has worked `since` then. The last list had `size` members.
//= docs/protocol.md#rp-30
pub(super) fn founds_at(since: Timestamp, t: Duration, size: usize, discovery: &Discovery) -> Timestamp {
    let reached = discovery.responses().filter(|(addr, _)| !discovery.seems_dead(addr)).count() + 1;
    // Asking hundreds takes long, so those asked so far stand for all.
    let asked = discovery.peers.values().filter(|peer| peer.asked_at.is_some()).count() + 1;
    let wait = match discovery.listing {
        _ if reached * 2 <= size.min(asked) => t * CUT_OFF_WAIT,
        None => t,
        Some(_) => t / 2,
    };
    let lower = discovery.peers.range(..discovery.own);
    let rank =
        lower.filter(|(addr, peer)| peer.reached_self_at.is_none() && !discovery.seems_dead(addr)).count();
    // Some of those never vote, or have not been asked yet. So hundreds must not delay us for long.
    since + wait + t * u32::try_from((rank * 256).isqrt()).expect("peers are limited") / 64
}
