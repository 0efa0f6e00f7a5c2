//! Asks over new connections, to reach clusters that the usual requests miss.
//!
//! One address may lead to all replicas through a load balancer, as in Docker Swarm. The balancer keeps
//! each flow at one replica, which may be a newcomer or the asker itself. And a name may list the
//! cluster only in the other IP family. So a replica also asks such addresses, one at a time, each
//! over a new connection.
//!
//! Any replica may respond there, so these responses can't be part of a roll call. They only show
//! where a cluster is. A member uses them to learn whether `--join` still leads to its own, and
//! the coordinator to find a second cluster.

use std::collections::{BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use crate::io::outbox::Outbox;
use crate::member::{MemberId, canonical};
use crate::membership::seed_table::{self, SeedTable};
use crate::message::{Asked, ClusterInfo};
use crate::time::Timestamp;
use crate::view::View;

use super::{Discovery, DiscoveryRequest};

/// How many requests a response may lag behind.
const REQUESTS_MAX: usize = 8;
/// For how many member timeouts `--join` may lead to no member, as while its hosts restart.
const DEAD_END_TIMEOUTS: u32 = 12;
/// After this many requests, which span a member timeout, the other IP family counts as silent.
const TRIES_FOR_SILENCE: usize = 20;

#[derive(Debug)]
pub(super) struct Scout {
    /// The listed addresses that don't have our IP family.
    pub(super) other_family: Vec<SocketAddr>,
    /// Those of them at which no process has answered the present search, and its number of requests.
    unheard: BTreeSet<SocketAddr>,
    tries: usize,
    /// The coordinator of another working cluster that has answered.
    pub(super) second_cluster: Option<SocketAddr>,
    requests: VecDeque<DiscoveryRequest>,
    /// Counts the requests, so that the addresses take turns.
    sent: usize,
    /// Whether the last one looked for a cluster to join.
    is_searching: bool,
    /// The last address that led to this process.
    to_self: Option<SocketAddr>,
    /// The last address that led to a member of any cluster.
    to_member: Option<(SocketAddr, MemberId)>,
    next_check_at: Timestamp,
    /// Since when no listed address is known to lead to a member of our cluster.
    dead_end_since: Option<Timestamp>,
}

impl Scout {
    pub(super) const fn new() -> Self {
        Self {
            other_family: Vec::new(),
            unheard: BTreeSet::new(),
            tries: 0,
            second_cluster: None,
            requests: VecDeque::new(),
            sent: 0,
            is_searching: false,
            to_self: None,
            to_member: None,
            next_check_at: Timestamp::ZERO,
            dead_end_since: None,
        }
    }

    pub(super) fn set_other_family(&mut self, sorted: Vec<SocketAddr>) {
        let is_unheard =
            |at: &SocketAddr| self.unheard.contains(at) || self.other_family.binary_search(at).is_err();
        self.unheard = sorted.iter().copied().filter(is_unheard).collect();
        if sorted.len() > self.other_family.len() {
            self.tries = 0;
        }
        self.other_family = sorted;
    }

    fn request(&self, nonce: Asked) -> Option<DiscoveryRequest> {
        self.requests.iter().copied().find(|request| request.nonce == nonce)
    }

    pub(super) fn handle_own_request(&mut self, nonce: Asked) {
        self.to_self = self.request(nonce).map(|request| request.to).or(self.to_self);
        self.unheard.retain(|addr| Some(*addr) != self.to_self);
    }
}

impl Discovery {
    /// Asks the next address that may hide a cluster.
    //= docs/protocol.md#rp-20
    pub(super) fn scout_for_cluster(&mut self, now: Timestamp, table: &SeedTable, out: &mut Outbox) {
        // A list with our own address names each replica, and no balancer.
        let may_be_balanced = if self.listed().contains(&self.own) { &[] } else { self.listed() };
        // The usual request finds most clusters at once.
        let was_asked = |addr: &&SocketAddr| self.peers.get(addr).is_some_and(|peer| peer.asked_at.is_some());
        let all = may_be_balanced.iter().filter(was_asked).chain(&self.scout.other_family);
        let all: Vec<_> = all.copied().collect();
        if !self.scout.is_searching {
            (self.scout.unheard, self.scout.tries) = (self.scout.other_family.iter().copied().collect(), 0);
        }
        (self.scout.is_searching, self.scout.dead_end_since) = (true, None);
        self.scout.tries = self.scout.tries.saturating_add(1);
        self.ask_fresh(now, &all, table, out);
    }

    /// Has the coordinator of `view` ask the next address that may hide a second cluster.
    //= docs/protocol.md#rp-20
    pub(crate) fn scout_for_second_cluster(
        &mut self,
        now: Timestamp,
        view: &View,
        table: &SeedTable,
        out: &mut Outbox,
    ) {
        self.scout.second_cluster.take_if(|addr| self.peers.get(addr).is_none_or(|peer| peer.is_silent));
        let may_be_balanced = if self.lists_member_of(view) { &[] } else { self.listed() };
        let are_aliases = self.scout.other_family.len() == self.listed().len();
        let other_family = if are_aliases { &[] } else { &self.scout.other_family[..] };
        self.ask_fresh(now, &[may_be_balanced, other_family].concat(), table, out);
    }

    /// Whether more addresses of the other family are silent than the replicas of ours can explain.
    fn misses_other_family(&self) -> bool {
        self.scout.is_searching && self.scout.unheard.len() > self.listed().len()
    }

    /// Adds such addresses to `silent`, and sorts them all.
    //= docs/protocol.md#rp-19
    pub(super) fn with_unheard_family(&self, silent: impl Iterator<Item = SocketAddr>) -> Vec<SocketAddr> {
        let unheard = self.scout.unheard.iter().copied().filter(|_| self.misses_other_family());
        silent.chain(unheard).collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Whether those addresses have had their time to answer.
    pub(crate) fn has_tried_other_family(&self) -> bool {
        !self.misses_other_family() || self.scout.tries >= TRIES_FOR_SILENCE
    }

    /// Checks once in each member timeout whether `--join` would lead a newcomer to a member of `view`.
    //= docs/protocol.md#rp-20
    pub(crate) fn check_join_addresses(
        &mut self,
        now: Timestamp,
        view: &View,
        table: &SeedTable,
        out: &mut Outbox,
    ) {
        self.scout.is_searching = false;
        if now < self.scout.next_check_at {
            return;
        }
        self.scout.next_check_at = now + view.timing().member_timeout;
        let is_open = self.leads_here()
            || self.scout.to_member.is_some_and(|(addr, id)| self.is_listed(addr) && view.contains(&id))
            || self.lists_member_of(view);
        if is_open {
            self.scout.dead_end_since = None;
        } else if *self.scout.dead_end_since.get_or_insert(now) < now {
            // A balancer, NAT or a second interface gives a member an address that the view lacks.
            self.ask_fresh(now, &[self.listed(), &self.scout.other_family].concat(), table, out);
        }
    }

    /// Whether `--join` has led to no member for longer than a restart and the `lag` of DNS explain.
    pub(crate) fn is_dead_end(
        &self,
        now: Timestamp,
        member_timeout: Duration,
        lag: impl Fn() -> Duration,
    ) -> bool {
        let Some(since) = self.scout.dead_end_since else { return false };
        // Each address gets two tries.
        let tries =
            u32::try_from(2 * (self.listed().len() + self.scout.other_family.len())).unwrap_or(u32::MAX);
        now.since(since) >= member_timeout.saturating_mul(tries.max(DEAD_END_TIMEOUTS)).saturating_add(lag())
    }

    fn ask_fresh(&mut self, now: Timestamp, all: &[SocketAddr], table: &SeedTable, out: &mut Outbox) {
        let Some(turn) = self.scout.sent.checked_rem(all.len()) else { return };
        let (to, nonce) = (all[turn], self.next_nonce(now));
        let on_stream = Some(table.ask_on_stream(to, nonce, out));
        if self.scout.requests.len() == REQUESTS_MAX {
            self.scout.requests.pop_front();
        }
        self.scout.requests.push_back(DiscoveryRequest { nonce, to, at: now, on_stream, asker: None });
        self.scout.sent = self.scout.sent.wrapping_add(1);
    }

    /// Whether this frame is such a request.
    #[cfg(any(test, feature = "runtime"))]
    pub(crate) fn needs_new_connection(&self, token: crate::io::FrameToken) -> bool {
        self.scout.requests.iter().any(|request| request.on_stream == Some(token))
    }

    /// Forgets the requests of the last incarnation, whose frames' tokens the next one uses again.
    pub(crate) fn forget_scouts(&mut self) {
        self.scout.requests.clear();
    }

    /// Handles the response to such a request. Returns the request if it has found a cluster to join.
    pub(super) fn handle_scouted(
        &mut self,
        cluster_name: &str,
        info: &ClusterInfo,
    ) -> Option<DiscoveryRequest> {
        let request = self.scout.request(info.asked)?;
        self.scout.unheard.remove(&request.to);
        let membership = info.membership.as_ref()?;
        if info.cluster_name != cluster_name || !seed_table::is_plausible(info) {
            return None;
        }
        self.scout.to_member = Some((request.to, info.sender));
        if !self.scout.is_searching {
            if info.is_working() && Some(membership.cluster) != self.last_cluster {
                self.scout.second_cluster = Some(canonical(membership.endpoint.addr));
            }
            return None;
        }
        // The next request may end elsewhere again. A bootstrap must then still reckon with that cluster.
        self.remember([membership.endpoint.addr].into_iter());
        info.is_working().then_some(request)
    }

    /// Whether `--join` leads to this replica, and to no other.
    pub(crate) fn lists_only_itself(&self) -> bool {
        let listed = self.listed();
        !listed.is_empty() && listed.iter().all(|addr| self.is_own(addr)) && !self.has_more_in_other_family()
    }

    pub(crate) fn is_own(&self, addr: &SocketAddr) -> bool {
        *addr == self.own || self.peers.get(addr).is_some_and(|peer| peer.reached_self_at.is_some())
    }

    /// Whether the other IP family has too many addresses to be second ones of the same replicas.
    pub(crate) fn has_more_in_other_family(&self) -> bool {
        self.scout.other_family.len() > self.listed().len()
    }

    pub(crate) fn lists_member_of(&self, view: &View) -> bool {
        view.records().any(|member| self.is_listed(canonical(member.endpoint.addr)))
    }

    fn is_listed(&self, addr: SocketAddr) -> bool {
        self.listed().binary_search(&addr).is_ok() || self.scout.other_family.contains(&addr)
    }

    /// Whether `--join` leads to this process, at least now and then.
    pub(crate) fn leads_here(&self) -> bool {
        let aliases =
            self.peers.iter().filter(|(_, peer)| peer.reached_self_at.is_some()).map(|(addr, _)| *addr);
        [self.own].into_iter().chain(self.scout.to_self).chain(aliases).any(|addr| self.is_listed(addr))
    }

    /// Returns the address of a cluster's coordinator, if no cluster has our IP family. Clusters
    /// without a majority count only while none works.
    //= docs/protocol.md#rp-20
    pub(crate) fn cluster_of_other_family(&self) -> Option<SocketAddr> {
        let isolated = self.responses().filter(|(_, response)| !response.info.is_working());
        let clusters = self.working().chain(isolated).filter_map(|(_, it)| it.info.membership.as_ref());
        let differs = |addr: SocketAddr| canonical(addr).is_ipv4() != self.own.is_ipv4();
        let best = clusters.min_by_key(|it| (it.isolated, differs(it.endpoint.addr)))?.endpoint.addr;
        differs(best).then(|| canonical(best))
    }
}
