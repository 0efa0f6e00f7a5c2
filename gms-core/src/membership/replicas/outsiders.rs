//! Finds the addresses of `--join any:` at which a working cluster has no member, for its operator.
//!
//! The coordinator asks them anyway. Silence there is normal after a replica has gone, until DNS
//! drops it. But a closed port looks the same, and leaves each members-only replica in a cluster of
//! its own. So silence is named at once, and is *overdue* once DNS can't merely be late.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use crate::event::SeedAnswer;
use crate::facts::Facts;
use crate::time::Timestamp;

use super::ReplicaSetup;
use super::discovery::Discovery;
use super::lookups::USUAL_DNS_LAG;

/// The listed addresses without a member, by what happens there.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Outsiders {
    /// No replica answers.
    pub silent: Vec<SocketAddr>,
    /// Whether DNS should have dropped one of those by now.
    pub is_overdue: bool,
    /// A replica answers, but has been in no cluster for longer than a join takes.
    pub waiting: Vec<SocketAddr>,
}

/// What an address does. Each change restarts its clock.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Conduct {
    Silent,
    Refuses,
    Waits,
}

/// Since when each listed address has stayed outside, and the result of the last round.
#[derive(Debug, Default)]
pub(crate) struct OutsiderLog {
    since: BTreeMap<(SocketAddr, Conduct), Timestamp>,
    found: Outsiders,
}

impl OutsiderLog {
    /// Reads the answers after a round. By then, `discovery` has dropped the members' addresses.
    pub(crate) fn handle_round(&mut self, facts: &Facts, setup: &ReplicaSetup, discovery: &Discovery) {
        let before = std::mem::take(self).since;
        let Some((listing, _)) = &discovery.listing else { return };
        let patience = facts.timing().member_timeout * 2;
        // Otherwise the silent addresses may be the members' own, outside a NAT.
        let lists_others = discovery.leads_here() || listing.addresses.len() > facts.view.len();
        for &addr in &listing.addresses {
            let Some(conduct) = conduct(discovery, addr) else { continue };
            let since = before.get(&(addr, conduct)).copied().unwrap_or(facts.now);
            self.since.insert((addr, conduct), since);
            if conduct == Conduct::Waits {
                self.found.waiting.extend((facts.now >= since + patience).then_some(addr));
                continue;
            }
            self.found.silent.push(addr);
            // A pod refuses while it starts or stops, however long that takes. A firewall may refuse too.
            let may_hide_replica = conduct == Conduct::Silent || facts.view.len() == 1;
            // Only a restart of all replicas could take a retired address out of `--join`.
            let is_from_dns = setup.hosts.iter().all(|host| host.address() != Some(addr));
            let has_lasted = listing.started_at >= since + USUAL_DNS_LAG + patience;
            self.found.is_overdue |= lists_others && may_hide_replica && is_from_dns && has_lasted;
        }
    }

    pub(crate) fn report(&self) -> Outsiders {
        self.found.clone()
    }
}

/// Returns `None` for this process, a misfit and a member of any cluster, which are reported elsewhere.
fn conduct(discovery: &Discovery, addr: SocketAddr) -> Option<Conduct> {
    let peer = discovery.peers.get(&addr).filter(|peer| peer.reached_self_at.is_none())?;
    match (&peer.response, &peer.failure) {
        (Some(response), _) => response.info.membership.is_none().then_some(Conduct::Waits),
        (None, Some(SeedAnswer::Refused)) => Some(Conduct::Refuses),
        (None, Some(_)) => None,
        (None, None) => discovery.seems_dead(&addr).then_some(Conduct::Silent),
    }
}
