//! Keeps a restarting replica out of another deployment's cluster.
//!
//! Two deployments, or *sites*, may share a key and a cluster name. Suppose that staging's `--join` also
//! lists one address that production has since taken over. When all of staging restarts, the only working
//! cluster that its replicas find is production's, and they would join it.
//!
//! A replica can't just refuse every cluster whose voters it does not know: its own site may have
//! replaced them all while it was off. So it also counts where `--join` leads. If that is mostly to the
//! unknown cluster, the cluster is its own. Otherwise it ignores those members, as *strangers*.
//!
//! That count errs if most addresses in `--join` are retired. So a replica that has waited long for its
//! own cluster joins the strangers after all, unless it has `--reunite never`.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use crate::member::ClusterId;
use crate::membership::replicas::{ReplicaSetup, Reunite};
use crate::message::ClusterInfo;
use crate::seeds::personal::{ListOrigin, Mode};
use crate::seeds::{SeedList, quorum};
use crate::time::Timestamp;

use super::{Discovery, cluster_of};

/// For how many member timeouts a replica waits for its own voters. A reboot may take minutes.
const WAITS_FOR: u32 = 60;

/// What a replica knows of the site to which it belongs.
#[derive(Debug, Default)]
pub(crate) struct Site {
    /// The cluster in which this replica last had a lease. A newcomer has none, and joins any.
    cluster: Option<ClusterId>,
    /// Whether it has given that cluster up, and so is like a newcomer.
    is_given_up: bool,
    /// Whether it did so to join strangers, which must not get its schedules.
    pub(crate) joins_strangers: bool,
    /// Since when it has been without a majority, and has known strangers.
    waits_since: Option<Timestamp>,
}

impl Site {
    /// Takes the cluster that a snapshot names, unless this process has had a lease itself.
    pub(crate) fn inherit(&mut self, cluster: Option<ClusterId>) {
        self.cluster = self.cluster.or(cluster);
    }

    /// Notes that this replica has a lease in `cluster`.
    pub(crate) fn handle_lease(&mut self, cluster: ClusterId) {
        *self = Self { cluster: Some(cluster), ..Self::default() };
    }

    /// Stops waiting for the former cluster, so that this replica may join any.
    pub(crate) const fn give_up(&mut self) {
        self.is_given_up = true;
    }

    /// Gives the former cluster up once this replica has known strangers, but no majority, for too long.
    pub(crate) fn wait(
        &mut self,
        now: Timestamp,
        timeout: Duration,
        reunite: Reunite,
        discovery: &Discovery,
    ) {
        if reunite != Reunite::Never
            && discovery.peers.values().any(|peer| peer.is_stranger)
            && now.since(*self.waits_since.get_or_insert(now)) >= timeout * WAITS_FOR
        {
            (self.is_given_up, self.joins_strangers) = (true, true);
        }
    }

    /// Notes which responses come from strangers, for a replica with the voters `own`.
    //= docs/protocol.md#rp-43
    pub(crate) fn mark_strangers(&self, setup: &ReplicaSetup, own: &SeedList, discovery: &mut Discovery) {
        planted!(RestartsJoinStrangers => return);
        // Only a replica that remembers a cluster, and voters that it decided, has a site to return to.
        let has_site = self.cluster.is_some() && !self.is_given_up && own.origin() == ListOrigin::Cluster;
        // These two settings ask to merge with any cluster of the same name and key.
        let avoids_strangers = has_site && !setup.members_only && setup.reunite != Reunite::Always;
        let last_cluster = discovery.last_cluster;
        let is_unknown = |info: &ClusterInfo| {
            avoids_strangers
                // A cluster of replicas has chosen the peer's voters.
                && (info.seeds.mode(), info.seeds.origin()) == (Mode::Automatic, ListOrigin::Cluster)
                // None of them is one of our voters, or this replica.
                && own.seats_shared_with(&info.seeds) == 0
                && info.seeds.seat(&setup.seat).is_none()
                // The peer is in no cluster that this replica remembers.
                && cluster_of(info).is_none_or(|it| ![self.cluster, last_cluster].contains(&Some(it)))
                // With `--trust-dns`, no cluster starts until all listed replicas have the same list of
                // voters. Ignoring one that has no working cluster would block that.
                && (info.is_working() || setup.trust_dns.is_none())
        };
        let are_strangers = discovery.responses().any(|(_, it)| is_unknown(&it.info))
            && !discovery.leads_mostly_to(is_unknown);
        for peer in discovery.peers.values_mut() {
            peer.is_stranger = are_strangers && peer.response.as_ref().is_some_and(|it| is_unknown(&it.info));
        }
    }
}

impl Discovery {
    /// Whether `--join` shows that the unknown replicas are this site's: most of its addresses lead to
    /// them, or it leads to most of their voters.
    fn leads_mostly_to(&self, is_unknown: impl Fn(&ClusterInfo) -> bool) -> bool {
        if self.listed().is_empty() {
            // Treat them as strangers until the first DNS lookup ends. If it has failed, trust them.
            return self.listing.is_some();
        }
        let responses = self.listed().iter().filter_map(|addr| self.response_at(addr));
        let found: Vec<_> = responses.map(|it| &it.info).filter(|info| is_unknown(info)).collect();
        // Hundreds of addresses take many rounds, so the asked ones stand for all.
        let is_unasked = |addr: &SocketAddr| self.peers.get(addr).is_some_and(|peer| peer.asked_at.is_none());
        let asked = self.listed().iter().filter(|addr| !is_unasked(addr)).count();
        let seats: BTreeSet<_> = found.iter().filter_map(|info| info.seat_name()).collect();
        let has_majority = |list: &SeedList| {
            quorum::is_majority(list.names().iter().filter(|seat| seats.contains(seat)).count(), list.len())
        };
        // While a site restarts, its own name may not resolve. The strangers would then seem to be most
        // of the list, so their share counts only if every name has resolved.
        let is_complete = self.listing.as_ref().is_some_and(|(listing, _)| listing.is_complete());
        is_complete && found.len() * 2 > asked || found.iter().any(|info| has_majority(&info.seeds))
    }

    pub(crate) fn is_stranger(&self, addr: &SocketAddr) -> bool {
        self.peers.get(addr).is_some_and(|peer| peer.is_stranger)
    }
}
