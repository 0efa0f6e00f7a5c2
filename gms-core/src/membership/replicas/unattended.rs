//! Decides when a *members-only* replica founds a cluster.
//!
//! Such a cluster has no leases, so a second one does no harm until the two [reunite](super::reunion).
//! A replica therefore gives a working cluster only T/2 to answer, where T is the member timeout. It
//! skips that wait if all listed replicas answer as *newcomers*, which have never known a cluster.
//! Replicas take turns by address, so that one founds and the others join.
//!
//! A replica that is cut off founds too. So do listed replicas that all restart at once, beside a
//! cluster that `--join` omits. The [roster](crate::followers::roster) keeps the missing members for their followers.

use std::net::SocketAddr;
use std::time::Duration;

use crate::model::identity::is_one_host;
use crate::seeds::{SEEDS_MAX, SeedList};
use crate::time::Timestamp;
use crate::view::View;

use super::discovery::{Discovery, Response};

/// Returns when to found, if no cluster has worked `since` then.
//= docs/protocol.md#rp-30
pub(super) fn founds_at(since: Timestamp, t: Duration, discovery: &Discovery) -> Timestamp {
    let is_last = discovery.last_cluster.is_some()
        && !discovery.peers.is_empty()
        && discovery.refused().len() == discovery.peers.len();
    let wait = match discovery.listing {
        _ if is_last => Duration::ZERO,
        None => t,
        Some(_) => discovery.all_new_at().map_or(t / 2, |at| at.max(since).since(since).min(t / 2)),
    };
    let due = since + wait + discovery.turn(t);
    // A process that has just asked us may have founded, or may go first. But we may never reach it.
    discovery.awaits_asker_since().map_or(due, |at| (at + t / 10).clamp(due, due + t / 4))
}

/// Returns when to ask again, if that may be sooner than usual.
pub(crate) fn next_round_at(
    now: Timestamp,
    since: Timestamp,
    t: Duration,
    discovery: &Discovery,
) -> Option<Timestamp> {
    // Replicas never start in the very same moment, so the first requests often find no process.
    // In a crowd, each round costs new handshakes, and only the founder needs all the responses.
    let listed = discovery.listed();
    let hurries =
        discovery.last_cluster.is_none() && (listed.len() <= SEEDS_MAX + 1 || listed[0] == discovery.own);
    // A cluster that has answered and then stopped may be overloaded.
    let retry = (hurries && discovery.responses().all(|(_, it)| is_newcomer(it)))
        .then(|| now + (now.since(since) / 2).max(t / 50));
    // Turns would coincide if each waited for the next round.
    let turn = Some(founds_at(since, t, discovery)).filter(|due| *due > now);
    retry.into_iter().chain(turn).min()
}

fn is_newcomer(response: &Response) -> bool {
    response.info.membership.is_none() && response.info.seeds == SeedList::placeholder()
}

impl Discovery {
    /// Whether this process and others are starting together, as far as it knows yet.
    fn is_joint_start(&self) -> bool {
        self.last_cluster.is_none()
            && self.listing.as_ref().is_some_and(|(it, _)| it.is_complete())
            && self.listed().iter().any(|addr| self.response_at(addr).is_some())
            && self.responses().all(|(_, it)| is_newcomer(it))
            && !self.listed().iter().any(|addr| self.seems_dead(addr))
    }

    /// Returns since when all listed replicas are known to be newcomers.
    fn all_new_at(&self) -> Option<Timestamp> {
        // A list without our address is late or names load balancers, so it may hide a cluster.
        if !self.listed().contains(&self.own) || self.has_more_in_other_family() || !self.is_joint_start() {
            return None;
        }
        let mut others = self.listed().iter().filter(|addr| !self.is_own(addr));
        others.try_fold(Timestamp::ZERO, |last, addr| Some(last.max(self.response_at(addr)?.same_since)))
    }

    /// Returns how long to let other replicas go first.
    fn turn(&self, t: Duration) -> Duration {
        let may_found = |addr: &&SocketAddr| !self.is_own(addr) && !self.seems_dead(addr);
        let lower = self.peers.range(..self.own).map(|(addr, _)| addr).filter(may_found).count();
        // Some of those never vote, or have not been asked yet. So hundreds must not delay us for long.
        let after = |rank: usize| t * u32::try_from((rank * 256).isqrt()).expect("peers are limited") / 64;
        // Survivors all know each other, whatever DNS says.
        if self.last_cluster.is_some() {
            return after(lower);
        }
        let listed = self.listed();
        match listed.binary_search(&self.own).map(|place| listed[..place].iter().filter(may_found).count()) {
            // The lower one may have a newer answer from DNS, in which it comes first.
            Ok(0) if lower > 0 => t / 32,
            Ok(rank) => after(rank),
            // Unlisted newcomers don't know each other, so a listed one must go first.
            Err(_) if listed.iter().any(|addr| self.response_at(addr).is_some()) => after(lower) + t / 8,
            Err(_) => after(lower),
        }
    }

    /// Keeps the list partial `until` the usual wait ends, if a founder may skip that wait.
    //= docs/protocol.md#rp-41
    pub(crate) fn expect_early_founding(&mut self, until: Timestamp) {
        self.partial_until = self.is_joint_start().then_some(until);
    }

    /// Whether `view` and the hosts that refuse are more than half of what `--join` lists.
    pub(crate) fn reaches_most(&self, view: &View) -> bool {
        let Some((listing, _)) = &self.listing else { return false };
        if self.partial_until.is_some() {
            return false;
        }
        // No cut hides the other members of this host, so they count only if `--join` leads to no other.
        let is_beside = |addr: &SocketAddr| *addr != self.own && is_one_host(*addr, self.own);
        let others = self.listed().iter().filter(|addr| **addr != self.own);
        let has_no_network = listing.unresolved == 0 && others.clone().all(is_beside);
        let counts = |addr: &SocketAddr| has_no_network || !is_beside(addr);
        // A name without an answer counts as one silent address.
        let listed = others.filter(|addr| counts(addr)).count() + 1 + listing.unresolved;
        let reached = view.records().map(|it| it.endpoint.addr).chain(self.refused()).filter(counts).count();
        reached > 1 && reached * 2 > listed || self.lists_only_itself() && listing.is_complete()
    }
}
