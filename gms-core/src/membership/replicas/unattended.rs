//! Decides when a *members-only* replica founds a cluster.
//!
//! Such a cluster has no leases, so a second one does no harm until the two [reunite](super::reunion).
//! A replica therefore founds as soon as no working cluster answers. Lower addresses go first, so
//! that the others usually just join.
//!
//! A replica that is cut off founds too. Its [roster](crate::roster) keeps the silent members for its
//! followers. T is the member timeout.

use std::time::Duration;

use crate::time::Timestamp;
use crate::view::View;

use super::discovery::Discovery;

/// Returns when to found, if no cluster has worked `since` then.
//= docs/protocol.md#rp-30
pub(super) fn founds_at(since: Timestamp, t: Duration, discovery: &Discovery) -> Timestamp {
    let is_last = discovery.last_cluster.is_some()
        && !discovery.peers.is_empty()
        && discovery.refused().len() == discovery.peers.len();
    let wait = match discovery.listing {
        _ if is_last => Duration::ZERO,
        None => t,
        Some(_) => t / 2,
    };
    let lower = discovery.peers.range(..discovery.own);
    let rank =
        lower.filter(|(addr, peer)| peer.reached_self_at.is_none() && !discovery.seems_dead(addr)).count();
    // Some of those never vote, or have not been asked yet. So hundreds must not delay us for long.
    since + wait + t * u32::try_from((rank * 256).isqrt()).expect("peers are limited") / 64
}

impl Discovery {
    /// Whether `view` and the hosts that refuse are more than half of what `--join` lists.
    pub(crate) fn reaches_most(&self, view: &View) -> bool {
        let Some((listing, _)) = &self.listing else { return false };
        // A name without an answer counts as one silent address.
        let listed = self.listed().iter().filter(|addr| **addr != self.own).count() + 1 + listing.unresolved;
        let reached = view.len() + self.refused().len();
        reached > 1 && reached * 2 > listed || self.lists_only_itself() && listing.is_complete()
    }
}
