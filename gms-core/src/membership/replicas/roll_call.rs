//! The roll call, which shows that no older cluster runs or can start again.
//!
//! A replica *agrees* if it is in no cluster and has stored the caller's list of voters. A process
//! gets a new id when it leaves a cluster, and outside one it only takes newer lists. So an id that
//! agrees twice has agreed all the time in between.
//!
//! The caller must know who is on the roll. An operator vouches that silent replicas are gone. DNS
//! only vouches for some moment within its lag. So the caller collects agreement, waits for the
//! lag, resolves the names, and collects agreement again. The moment that DNS shows then lies
//! between the two responses of every replica.

use std::net::SocketAddr;
use std::time::Duration;

use crate::message::ClusterInfo;
use crate::seeds::SeedList;
use crate::time::Timestamp;

use super::discovery::{Discovery, Response};
use super::report::Wait;

/// One roll call, for one list.
#[derive(Debug)]
pub(super) struct RollCall {
    pub(super) list: SeedList,
    /// When this process completed it on the word of an operator, who is still waiting.
    pub(super) vouched_at: Option<Timestamp>,
    /// When another replica last said that it has done so.
    pub(super) shared_at: Option<Timestamp>,
    /// Since when this process itself agrees.
    pub(super) since: Timestamp,
    /// The addresses that DNS listed after the lag, and when that listing arrived.
    roll: Option<(Vec<SocketAddr>, Timestamp)>,
}

impl RollCall {
    pub(super) const fn new(list: SeedList, since: Timestamp) -> Self {
        Self { list, vouched_at: None, shared_at: None, since, roll: None }
    }

    fn agrees(&self, response: &Response) -> bool {
        planted!(AnyListAgrees => return response.info.membership.is_none());
        response.info.membership.is_none() && response.info.seeds == self.list
    }

    /// Returns the replicas that respond, but don't agree.
    pub(super) fn dissenters(&self, discovery: &Discovery) -> Vec<SocketAddr> {
        discovery.responses().filter(|(_, response)| !self.agrees(response)).map(|(addr, _)| addr).collect()
    }

    /// Returns the voters that agree, once the operator has vouched.
    pub(super) fn vouched_voters<'a>(
        &'a self,
        discovery: &'a Discovery,
    ) -> impl Iterator<Item = (SocketAddr, &'a ClusterInfo)> {
        let may_resume = move |it: &Response| self.vouched_at.is_some() && self.agrees(it);
        let voters = discovery.responses().filter(move |(_, it)| it.info.seat.is_some() && may_resume(it));
        voters.map(|(addr, it)| (addr, &it.info))
    }

    /// Whether each known address is silent, or has agreed twice, `span` apart.
    //= docs/protocol.md#rp-10
    pub(super) fn is_complete_for_operator(
        &self,
        now: Timestamp,
        span: Duration,
        discovery: &Discovery,
    ) -> bool {
        let twice = |it: &Response| self.agrees(it) && it.asked_at >= it.same_since + span;
        let mut others =
            discovery.peers.values().filter(|peer| !peer.is_silent && peer.reached_self_at.is_none());
        now >= self.since + span && others.all(|peer| peer.response.as_ref().is_some_and(twice))
    }

    /// Whether each replica in DNS has agreed both before and after the moment that DNS shows.
    //= docs/protocol.md#rp-11
    pub(super) fn is_complete_by_dns(&mut self, lag: Duration, discovery: &Discovery) -> bool {
        planted!(RollCallSkipsLag => if !lag.is_zero() { return self.is_complete_by_dns(Duration::ZERO, discovery) });
        let (Ok(others), Some((listing, arrived_at))) = (listed_replicas(discovery), &discovery.listing)
        else {
            self.roll = None;
            return false;
        };
        let all_since = others.iter().map(|it| it.same_since).fold(self.since, Timestamp::max);
        if !others.iter().all(|it| self.agrees(it)) || listing.started_at < all_since + lag {
            self.roll = None;
            return false;
        }
        // Names resolve every second, which is faster than a long roll responds. So keep the first
        // listing that was late enough, until the addresses change.
        self.roll.take_if(|(addresses, _)| *addresses != listing.addresses);
        let (addresses, from) = self.roll.get_or_insert_with(|| (listing.addresses.clone(), *arrived_at));
        let own = addresses.iter().filter_map(|addr| discovery.peers.get(addr)?.reached_self_at);
        others.iter().map(|it| it.asked_at).chain(own).all(|asked_at| asked_at >= *from)
    }
}

/// Returns the responses of all other replicas in DNS, or why there is no complete set.
pub(super) fn listed_replicas(discovery: &Discovery) -> Result<Vec<&Response>, Wait> {
    let (listing, _) = discovery.listing.as_ref().ok_or(Wait::Looking)?;
    if !listing.is_complete() {
        return Err(Wait::Unresolved);
    }
    if !listing.addresses.contains(&discovery.own) {
        return Err(Wait::Unlisted);
    }
    let is_own = |addr: &SocketAddr| {
        *addr == discovery.own || discovery.peers.get(addr).is_some_and(|peer| peer.reached_self_at.is_some())
    };
    let others = || listing.addresses.iter().filter(|addr| !is_own(addr));
    let responses = others().filter_map(|addr| discovery.response_at(addr)).collect();
    planted!(RollCallSkipsSilent => return Ok(responses));
    let silent: Vec<_> = others().filter(|addr| discovery.response_at(addr).is_none()).copied().collect();
    if silent.is_empty() { Ok(responses) } else { Err(Wait::Silent(silent)) }
}
