//! Finds other replicas, and keeps what each last said about itself.
//!
//! Replicas come and go, and DNS may lag or list only some of them. So a replica asks every address
//! that it knows: those that DNS lists, those of its last cluster, and those that have asked it. It
//! asks a few in each round, least recently asked first.
//!
//! Addresses are reused, so an address stands for nothing by itself. Each request has its own nonce
//! (`Asked`), which tells where and when the responder was reached. With hundreds of addresses, a
//! response may be several timeouts old before its turn comes again. It therefore expires by
//! unanswered requests, and not by age alone.

mod greetings;
mod preference;
mod scout;
mod strangers;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use crate::config::MEMBERS_MAX;
use crate::event::SeedAnswer;
use crate::io::outbox::Outbox;
use crate::io::{FrameToken, Misfit, SendFailure};
use crate::member::{ClusterId, canonical};
use crate::membership::seed_table::{self, PollTag, SeedTable};
use crate::message::{Asked, ClusterInfo};
use crate::seeds::{SEEDS_MAX, SeedName};
use crate::time::Timestamp;
use crate::view::View;
use crate::wire::container::JoinDigest;

use greetings::Asker;
pub(crate) use preference::cluster_of;
use scout::Scout;
pub(crate) use strangers::Site;

/// Room for one full cluster that is remembered, and another that is listed.
const PEERS_MAX: usize = 2 * MEMBERS_MAX;
/// How many requests a response may lag behind.
const REQUESTS_MAX: usize = 1024;
/// An address is silent after this many unanswered requests, if they span a member timeout.
const MISSES_FOR_SILENCE: u32 = 4;

/// The result of resolving all names of `--join any:` once.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DnsListing {
    /// Every address of every name.
    pub addresses: Vec<SocketAddr>,
    /// When the first of the lookups started.
    pub started_at: Timestamp,
    /// How many names have no answer.
    pub unresolved: usize,
}

impl DnsListing {
    pub(crate) const fn is_complete(&self) -> bool {
        self.unresolved == 0
    }
}

/// The last response of a process with our cluster name.
#[derive(Clone, Debug)]
pub(crate) struct Response {
    pub(crate) info: ClusterInfo,
    /// When we sent the request.
    pub(super) asked_at: Timestamp,
    /// When the first response with this id and list arrived.
    pub(super) same_since: Timestamp,
}

/// What is known of one address.
#[derive(Clone, Debug, Default)]
pub(super) struct DiscoveredPeer {
    pub(super) response: Option<Response>,
    /// When we last sent a request there and received it ourselves. The address is then another one of
    /// this host's, or belongs to a load balancer.
    pub(super) reached_self_at: Option<Timestamp>,
    pub(super) is_silent: bool,
    /// Why there is no response: the connection failed, or the process there has other settings.
    pub(super) failure: Option<SeedAnswer>,
    /// Whether a member of our last cluster was there.
    is_remembered: bool,
    /// Whether a lone fixed seed responds there, or a cluster that has ended. This replica joins neither.
    is_unjoinable: bool,
    /// Whether a replica of [another site](strangers) responds there.
    is_stranger: bool,
    pub(super) asked_at: Option<Timestamp>,
    /// The requests since the last response, and when the first of them went out.
    misses: u32,
    missed_since: Timestamp,
    /// Whether that first request is too old to be still under way.
    is_overdue: bool,
}

#[derive(Clone, Copy, Debug)]
struct DiscoveryRequest {
    nonce: Asked,
    to: SocketAddr,
    at: Timestamp,
    on_stream: Option<FrameToken>,
    /// Set if a members-only replica there had just asked us.
    asker: Option<Asker>,
}

pub(super) fn addresses_of(view: &View) -> BTreeSet<SocketAddr> {
    view.records().map(|m| canonical(m.endpoint.addr)).collect()
}

/// The addresses that this process knows, over all its incarnations.
#[derive(Debug)]
pub(crate) struct Discovery {
    /// The address that this process advertises.
    pub(crate) own: SocketAddr,
    /// The newest listing, with sorted addresses, and when it arrived.
    pub(super) listing: Option<(DnsListing, Timestamp)>,
    pub(super) peers: BTreeMap<SocketAddr, DiscoveredPeer>,
    requests: VecDeque<DiscoveryRequest>,
    /// The cluster of this process's last view.
    pub(super) last_cluster: Option<ClusterId>,
    /// Since when any working cluster has been known.
    found_at: Option<Timestamp>,
    /// The working clusters that this process does not join for now.
    passed_over: Vec<ClusterId>,
    last_nonce: Option<Asked>,
    /// Our cluster, if it has decided to end in favour of an older one, and an address of the older
    /// one.
    pub(crate) yielded: Option<(ClusterId, SocketAddr)>,
    /// A hash of the addresses in DNS. It changes only once two lookups in a row agree.
    pub(super) digest: Option<JoinDigest>,
    /// Searches behind load balancers and in the other IP family.
    scout: Scout,
    /// Set while a cluster that `--join` omits may still find this new members-only replica.
    pub(crate) partial_until: Option<Timestamp>,
    /// When the coordinator next looks for restarted replicas.
    next_greeting_at: Timestamp,
}

impl Discovery {
    pub(crate) const fn new(own: SocketAddr) -> Self {
        Self {
            own,
            listing: None,
            peers: BTreeMap::new(),
            requests: VecDeque::new(),
            last_cluster: None,
            found_at: None,
            passed_over: Vec::new(),
            last_nonce: None,
            yielded: None,
            digest: None,
            scout: Scout::new(),
            partial_until: None,
            next_greeting_at: Timestamp::ZERO,
        }
    }

    /// Takes a new listing. Returns whether its addresses differ from the last one's.
    pub(crate) fn handle_listing(&mut self, now: Timestamp, mut listing: DnsListing) -> bool {
        let addresses = &mut listing.addresses;
        addresses.iter_mut().for_each(|addr| *addr = canonical(*addr));
        // A name with both IP families lists each replica twice.
        let is_our_family = |addr: &SocketAddr| addr.is_ipv4() == self.own.is_ipv4();
        addresses.sort_unstable();
        addresses.dedup();
        let has_ours = addresses.iter().any(is_our_family);
        let other_family: Vec<_> =
            addresses.extract_if(.., |addr| has_ours && !is_our_family(addr)).collect();
        let is_new = self.listed() != &addresses[..];
        self.scout.set_other_family(other_family);
        // Each new digest costs a view, and partial answers may differ every time.
        if !addresses.is_empty() && (!is_new || self.digest.is_none()) {
            // Members of 0.2.0 compare this with their own digest, so its input must not change.
            let texts: Vec<String> = addresses.iter().map(ToString::to_string).collect();
            self.digest = blake3::hash(texts.join(",").as_bytes()).as_bytes().first_chunk().copied();
        }
        self.listing = Some((listing, now));
        is_new
    }

    pub(crate) fn listed(&self) -> &[SocketAddr] {
        self.listing.as_ref().map_or(&[], |(listing, _)| &listing.addresses)
    }

    /// Adds the addresses of an earlier cluster's members.
    pub(crate) fn remember(&mut self, addresses: impl Iterator<Item = SocketAddr>) {
        for addr in addresses {
            if let Some(peer) = self.peer(canonical(addr)) {
                peer.is_remembered = true;
            }
        }
    }

    pub(super) fn remembered(&self) -> impl Iterator<Item = SocketAddr> {
        self.peers.iter().filter(|(_, peer)| peer.is_remembered).map(|(addr, _)| *addr)
    }

    /// Keeps only the listed addresses and those of `former` members, unless `view` has them.
    pub(crate) fn keep_outsiders(&mut self, view: &View, former: &BTreeSet<SocketAddr>) {
        let (listed, members) = (self.listed().to_vec(), addresses_of(view));
        let former: BTreeSet<_> = former.iter().copied().chain(self.scout.second_cluster).collect();
        self.remember(former.iter().copied());
        self.peers.retain(|addr, _| {
            (listed.binary_search(addr).is_ok() || former.contains(addr)) && !members.contains(addr)
        });
    }

    /// Forgets everything but the listing.
    pub(crate) fn clear(&mut self) {
        self.peers.clear();
        self.requests = VecDeque::new();
    }

    fn peer(&mut self, addr: SocketAddr) -> Option<&mut DiscoveredPeer> {
        let has_room = self.peers.len() < PEERS_MAX || self.peers.contains_key(&addr);
        (has_room && addr != self.own).then(|| self.peers.entry(addr).or_default())
    }

    /// Notes which addresses have fallen silent, and adds the listed ones.
    pub(crate) fn refresh(&mut self, now: Timestamp, member_timeout: Duration) {
        let (own, listed) = (self.own, self.listed().to_vec());
        self.peers.retain(|addr, peer| {
            peer.is_overdue = peer.misses > 0 && now.since(peer.missed_since) >= member_timeout / 6;
            if peer.misses >= MISSES_FOR_SILENCE && now.since(peer.missed_since) >= member_timeout {
                (peer.is_silent, peer.response, peer.reached_self_at) = (true, None, None);
            }
            *addr != own && (!peer.is_silent || peer.is_remembered || listed.binary_search(addr).is_ok())
        });
        for addr in listed {
            self.peer(addr);
        }
    }

    /// Asks a round of addresses, or only a working cluster once one is known. Over QUIC, each
    /// further address would cost a handshake.
    pub(crate) fn search(&mut self, now: Timestamp, hurries: bool, table: &SeedTable, out: &mut Outbox) {
        let chosen = self.working().filter(|(_, response)| !self.passes_over(&response.info));
        let working: Vec<SocketAddr> = chosen.map(|(addr, _)| addr).take(2).collect();
        if working.is_empty() {
            if let Some((_, winner)) = self.yielded {
                self.ask(now, winner, table, out);
            }
            self.scout_for_cluster(now, table, out);
            self.ask_round(now, hurries, table, out);
        }
        for addr in working {
            self.ask(now, addr, table, out);
        }
    }

    /// Asks the next few addresses. `hurries` makes that all of them within eight rounds.
    //= docs/protocol.md#rp-2
    pub(crate) fn ask_round(&mut self, now: Timestamp, hurries: bool, table: &SeedTable, out: &mut Outbox) {
        // Start behind our own address, so that a crowd does not all ask the same replicas.
        let order = self.peers.range(self.own..).chain(self.peers.range(..self.own));
        let mut due: Vec<SocketAddr> = order.map(|(addr, _)| *addr).collect();
        due.sort_by_key(|addr| self.peers[addr].asked_at);
        due.truncate(if hurries { due.len().div_ceil(8).max(SEEDS_MAX) } else { SEEDS_MAX });
        for addr in due {
            self.ask(now, addr, table, out);
        }
    }

    /// Asks a process that has asked us, unless we have done so within `pause`. It may be the
    /// coordinator of a cluster that DNS omits.
    pub(crate) fn ask_back(
        &mut self,
        now: Timestamp,
        pause: Duration,
        to: SocketAddr,
        table: &SeedTable,
        out: &mut Outbox,
    ) {
        // The source may be forged, so a new address is kept only once it has responded.
        let mut recent = self.requests.iter().rev().take_while(|request| now.since(request.at) < pause);
        if recent.all(|request| request.to != to) {
            self.ask(now, to, table, out);
        }
    }

    pub(super) fn next_nonce(&mut self, now: Timestamp) -> Asked {
        let after_last = self.last_nonce.map(seed_table::next_nonce).unwrap_or_default();
        *self.last_nonce.insert(PollTag::Replicas.at(now).max(after_last))
    }

    fn ask(&mut self, now: Timestamp, to: SocketAddr, table: &SeedTable, out: &mut Outbox) {
        let nonce = self.next_nonce(now);
        table.ask(to, nonce, out);
        let mut on_stream = None;
        if let Some(peer) = self.peers.get_mut(&to) {
            if peer.misses == 0 {
                (peer.missed_since, peer.is_overdue) = (now, false);
            }
            // Datagrams may be blocked, and a failed connection says why nobody answers.
            on_stream = (peer.misses % MISSES_FOR_SILENCE == 1).then(|| table.ask_on_stream(to, nonce, out));
            (peer.asked_at, peer.misses) = (Some(now), peer.misses.saturating_add(1));
        }
        if self.requests.len() == REQUESTS_MAX {
            self.requests.pop_front();
        }
        self.requests.push_back(DiscoveryRequest { nonce, to, at: now, on_stream, asker: None });
    }

    fn request(&self, nonce: Asked) -> Option<DiscoveryRequest> {
        let index = self.requests.binary_search_by_key(&nonce, |request| request.nonce).ok()?;
        Some(self.requests[index])
    }

    /// Records a response to one of our requests. Returns where its sender is, if that is news from
    /// a process with our `cluster_name`.
    pub(crate) fn handle_response(
        &mut self,
        now: Timestamp,
        cluster_name: &str,
        info: &ClusterInfo,
    ) -> Option<SocketAddr> {
        let request = self.request(info.asked).or_else(|| self.handle_scouted(cluster_name, info))?;
        let peer = self.peer(request.to)?;
        let is_overtaken = peer.response.as_ref().is_some_and(|known| known.asked_at > request.at);
        if is_overtaken || !seed_table::is_plausible(info) {
            return None;
        }
        if info.cluster_name != cluster_name {
            peer.failure = Some(SeedAnswer::OtherCluster(info.cluster_name.clone()));
            return None;
        }
        let same =
            peer.response.take().filter(|it| it.info.sender == info.sender && it.info.seeds == info.seeds);
        let same_since = same.map_or(now, |known| known.same_since);
        peer.response = Some(Response { info: info.clone(), asked_at: request.at, same_since });
        (peer.misses, peer.is_silent, peer.failure, peer.reached_self_at) = (0, false, None, None);
        Some(request.to)
    }

    /// Handles our own request arriving here: that address is another one of this host's, or a
    /// balancer keeps this flow here.
    pub(crate) fn handle_own_request(&mut self, nonce: Asked) {
        self.scout.handle_own_request(nonce);
        if let Some(request) = self.request(nonce)
            && let Some(peer) = self.peers.get_mut(&request.to)
        {
            *peer = DiscoveredPeer {
                reached_self_at: Some(request.at),
                asked_at: peer.asked_at,
                ..DiscoveredPeer::default()
            };
        }
    }

    pub(crate) fn handle_stream_failed(&mut self, token: FrameToken, failure: SendFailure) {
        let request = self.requests.iter().rfind(|request| request.on_stream == Some(token));
        if let Some(request) = request
            && let Some(peer) = self.peers.get_mut(&request.to)
            // A replica may have started there since.
            && peer.response.as_ref().is_none_or(|it| it.asked_at <= request.at)
        {
            peer.failure = match failure {
                SendFailure::Refused => Some(SeedAnswer::Refused),
                SendFailure::Misfit(mismatch) => Some(SeedAnswer::Misfit(mismatch)),
                _ => None,
            };
        }
    }

    pub(crate) fn note_mismatch(&mut self, at: SocketAddr, mismatch: Misfit) {
        if let Some(peer) = self.peers.get_mut(&at).filter(|peer| peer.response.is_none()) {
            peer.failure = Some(SeedAnswer::Misfit(mismatch));
        }
    }

    pub(crate) fn response_at(&self, addr: &SocketAddr) -> Option<&Response> {
        self.peers.get(addr)?.response.as_ref()
    }

    pub(crate) fn responses(&self) -> impl Iterator<Item = (SocketAddr, &Response)> {
        self.peers.iter().filter_map(|(addr, peer)| Some((*addr, peer.response.as_ref()?)))
    }

    /// Returns the members of the working clusters that this replica could join.
    pub(crate) fn working(&self) -> impl Iterator<Item = (SocketAddr, &Response)> {
        self.all_working().filter(|(addr, _)| !self.peers[addr].is_unjoinable && !self.is_stranger(addr))
    }

    /// Returns the members that still respond, and say that their cluster has a majority.
    pub(crate) fn all_working(&self) -> impl Iterator<Item = (SocketAddr, &Response)> {
        self.responses().filter(|(addr, response)| response.info.is_working() && self.peers[addr].misses <= 2)
    }

    /// Returns the addresses that have left our requests unanswered for a member timeout.
    pub(crate) fn silent(&self) -> Vec<SocketAddr> {
        let silent = self.peers.iter().filter(|(_, peer)| peer.is_silent).map(|(addr, _)| *addr);
        self.with_unheard_family(silent)
    }

    /// Whether `addr` has ignored or refused our last requests. That is less sure than silence, but sooner known.
    pub(super) fn seems_dead(&self, addr: &SocketAddr) -> bool {
        self.peers.get(addr).is_some_and(|peer| {
            // The newest request may be under way, and a replica that has responded may lose one.
            let excused = 1 + u32::from(peer.response.is_some());
            peer.is_overdue && peer.misses > excused || peer.failure.is_some()
        })
    }

    /// Returns the addresses that have refused our last connection.
    pub(crate) fn refused(&self) -> Vec<SocketAddr> {
        let refusing = self.peers.iter().filter(|(_, peer)| peer.failure == Some(SeedAnswer::Refused));
        refusing.map(|(addr, _)| *addr).collect()
    }

    /// Returns the addresses at which a replica responds, and whether it has neither a cluster nor a vote.
    pub(crate) fn answers(&self) -> Vec<(SocketAddr, bool)> {
        let has_vote = |info: &ClusterInfo| info.seeds.is_decided() && info.seat.is_some();
        self.responses()
            .map(|(addr, it)| (addr, it.info.membership.is_none() && !has_vote(&it.info)))
            .collect()
    }

    /// Returns a few listed processes with another key, transport or cluster name.
    pub(crate) fn misfits(&self) -> Vec<(SocketAddr, SeedAnswer)> {
        let failed = self.peers.iter().filter_map(|(addr, peer)| Some((*addr, peer.failure.clone()?)));
        failed
            .filter(|(addr, answer)| answer.is_misfit() && self.listed().contains(addr))
            .take(SEEDS_MAX)
            .collect()
    }

    /// Returns the addresses without a response, even those that don't count as silent yet.
    pub(crate) fn unanswered(&self) -> Vec<SocketAddr> {
        let lacking =
            self.peers.iter().filter(|(_, peer)| peer.response.is_none() && peer.reached_self_at.is_none());
        self.with_unheard_family(lacking.map(|(addr, _)| *addr))
    }

    /// Returns the listed addresses of processes that can't be in one cluster with this one.
    pub(super) fn mismatches(&self) -> Vec<SocketAddr> {
        let differs = |peer: &DiscoveredPeer| match &peer.response {
            Some(response) => !response.info.seeds.has_personal_seat(),
            None => peer.failure.as_ref().is_some_and(SeedAnswer::is_misfit),
        };
        self.listed().iter().copied().filter(|addr| self.peers.get(addr).is_some_and(differs)).collect()
    }

    /// Returns a few addresses and what each last answered, for the operator. Mismatches come first.
    pub(crate) fn summary(&self) -> Vec<(SeedName, SeedAnswer)> {
        let answer = |peer: &DiscoveredPeer| match &peer.response {
            Some(response) => seed_table::answer_of(&response.info),
            None if peer.reached_self_at.is_some() => SeedAnswer::ThisProcess,
            None => peer.failure.clone().unwrap_or(SeedAnswer::NoAnswer),
        };
        let rows =
            self.peers.iter().filter_map(|(addr, peer)| Some((SeedName::of_address(*addr)?, answer(peer))));
        let mut rows: Vec<_> = rows.collect();
        rows.sort_by_key(|(_, answer)| (!answer.is_misfit(), !answer.is_from_process()));
        rows.truncate(SEEDS_MAX);
        rows
    }
}
