//! Chooses among the working clusters that a replica finds.
//!
//! `--join any:` may also lead to a host that was started without `--join`, or to a second cluster.
//! That one is often newer, and may respond first. If restarting voters joined it one by one, their
//! own cluster would end, and both would run the jobs meanwhile.
//!
//! A replica does not store its cluster's id, which changes with each bootstrap. It recognizes the
//! cluster by the seats of its last list. All of those may have been replaced while it was off, so
//! it still joins an unknown cluster if it finds no better one.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::member::ClusterId;
use crate::message::ClusterInfo;
use crate::seeds::personal::ListOrigin;
use crate::seeds::{SeedList, quorum};
use crate::time::Timestamp;
use crate::view::View;

use super::{DiscoveredPeer, Discovery, Response};

/// Counts the seats of `own` that speak for a cluster with the list `other`.
fn likeness(own: &SeedList, other: &SeedList) -> usize {
    // A placeholder or a call has one seat, which no cluster has. Any cluster of replicas will do.
    if matches!(own.origin(), ListOrigin::Settings | ListOrigin::Call) {
        return other.has_personal_seat().into();
    }
    own.seats_shared_with(other)
}

/// Whether `other` belongs to a lone fixed seed that has nothing to do with our last cluster. A
/// replica without a past may join one, as it must for a conversion.
fn is_unjoinable(own: &SeedList, other: &SeedList) -> bool {
    own.is_decided() && other.len() == 1 && !other.has_personal_seat() && likeness(own, other) == 0
}

pub(crate) fn cluster_of(info: &ClusterInfo) -> Option<ClusterId> {
    Some(info.membership.as_ref()?.cluster)
}

impl Discovery {
    /// Notes that this process is in `view`, and so has no choice to make.
    pub(crate) fn follow_view(&mut self, view: &View) {
        (self.last_cluster, self.found_at, self.passed_over) = (Some(view.cluster()), None, Vec::new());
        self.yielded = None;
        self.mark_strays(view.seeds());
    }

    /// Notes which responses don't count as a working cluster, for a replica with the list `own`.
    //= docs/protocol.md#rp-18
    fn mark_strays(&mut self, own: &SeedList) {
        for peer in self.peers.values_mut() {
            // Our cluster may have gone back to one fixed seed while we were cut off.
            let foreign = peer.response.as_ref().filter(|it| cluster_of(&it.info) != self.last_cluster);
            let has_ended =
                |it: &Response| self.yielded.is_some_and(|(ended, _)| cluster_of(&it.info) == Some(ended));
            peer.is_unjoinable = foreign.is_some_and(|it| is_unjoinable(own, &it.info.seeds))
                || peer.response.as_ref().is_some_and(has_ended);
        }
    }

    /// Updates the `choice` of the clusters to join. One that has few seats of
    /// `own` gets its turn once the other addresses have responded, or after `patience`.
    //= docs/protocol.md#rp-18
    pub(crate) fn choose(
        &mut self,
        now: Timestamp,
        patience: Duration,
        own: &SeedList,
        choice: &mut Vec<ClusterId>,
    ) {
        let found_at = self.found_at.unwrap_or(now);
        self.mark_strays(own);
        let has_found = self.working().next().is_some();
        self.found_at = has_found.then_some(found_at);
        let has_result = |peer: &DiscoveredPeer| {
            peer.response.is_some()
                || peer.failure.is_some()
                || peer.is_silent
                || peer.reached_self_at.is_some()
        };
        let has_asked_all = self.listing.is_some()
            && self.listed().iter().all(|addr| *addr == self.own || self.peers.contains_key(addr))
            && self.peers.values().all(has_result);
        let has_looked = has_asked_all || now >= found_at + patience;
        let rank = |it: &Response| likeness(own, &it.info.seeds);
        let best = self.working().map(|(_, it)| rank(it)).max();
        let best = best.filter(|seats| has_looked || quorum::is_majority(*seats, own.len()));
        // Of several equally good ones, the joiner takes the newest, which has replaced the others.
        let chosen = self.working().filter(|(_, it)| Some(rank(it)) == best);
        let chosen: BTreeSet<_> = chosen.filter_map(|(_, it)| cluster_of(&it.info)).collect();
        let all = self.all_working().filter_map(|(_, it)| cluster_of(&it.info)).collect::<BTreeSet<_>>();
        self.passed_over = all.difference(&chosen).copied().collect();
        // An earlier choice outlasts a few lost responses.
        choice.retain(|cluster| chosen.is_empty() && !all.contains(cluster));
        choice.extend(chosen);
    }

    /// Whether the last choice went against the responder's cluster.
    pub(crate) fn passes_over(&self, info: &ClusterInfo) -> bool {
        cluster_of(info).is_some_and(|cluster| self.passed_over.contains(&cluster))
    }
}
