//! Finds the addresses of `--join any:` at which a working cluster has no member, for its operator.
//!
//! The coordinator asks them anyway. Silence there is normal after a replica has gone, and `--join` may
//! list a retired host for years. But a closed port or a cut looks the same, and splits a members-only
//! cluster. So silence is named at once, but is *overdue*, and needs an operator, in only three cases:
//!
//! - The replica has been alone for longer than DNS may lag, and not because the others left as planned.
//! - DNS has listed as many silent hosts as members for that long, and the cluster never had more. Only
//!   its founder knows that: a later member may have missed a scale-down.
//! - Half of the members fell silent together, and `--join` still lists one of them.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use crate::config::MEMBERS_MAX;
use crate::event::{SeedAnswer, ViewChange};
use crate::facts::Facts;
use crate::followers::roster::left_as_planned;
use crate::member::{Member, canonical};
use crate::time::Timestamp;
use crate::view::View;

use super::ReplicaSetup;
use super::discovery::Discovery;
use super::lookups::USUAL_DNS_LAG;

/// The listed addresses without a member, by what happens there.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Outsiders {
    /// No replica answers, and no planned leave explains that.
    pub silent: Vec<SocketAddr>,
    /// Whether that silence probably hides the rest of the cluster.
    pub is_overdue: bool,
    /// No replica answers, as expected after a planned leave. Only members-only replicas track that.
    pub retired: Vec<SocketAddr>,
    /// A replica answers, but has not joined in the time that this takes, or since the address was silent.
    pub waiting: Vec<SocketAddr>,
}

/// What an address does. Each change restarts its clock.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Conduct {
    Silent,
    Refuses,
    Waits,
}

/// Why an address has lost its member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum AddressFate {
    Retired,
    /// It fell silent together with half of the members.
    Unreached,
}

/// What has become of former members. Every member keeps track, because it may be the next coordinator.
#[derive(Debug, Default)]
pub(crate) struct Fates {
    view: Option<Arc<View>>,
    by_address: BTreeMap<SocketAddr, AddressFate>,
    /// Whether this process founded the cluster, which has never had most of the listed hosts.
    is_minority: bool,
}

impl Fates {
    /// Notes who has left or returned. `changes` lead to `view`, and `listed` is sorted.
    pub(crate) fn follow_view(&mut self, view: &Arc<View>, changes: &[&ViewChange], listed: &[SocketAddr]) {
        self.is_minority = (self.is_minority || view.number() == 1) && view.len() * 2 <= listed.len();
        let Some(old) = self.view.replace(Arc::clone(view)).filter(|old| !Arc::ptr_eq(old, view)) else {
            return;
        };
        // They have been replaced, so a later scale-down must not make them half again.
        if old.len() > self.unreached().len() {
            self.by_address.retain(|_, fate| *fate != AddressFate::Unreached);
        }
        let gone = old.records_apart_from(view).filter(|it| !view.contains(&it.id));
        for member in gone.filter(|it| left_as_planned(it, changes)) {
            self.by_address.insert(canonical(member.endpoint.addr), AddressFate::Retired);
            // The other listed hosts may have retired before this process started.
            for addr in listed.iter().filter(|_| view.len() == 1) {
                self.by_address.entry(*addr).or_insert(AddressFate::Retired);
            }
        }
        for member in view.records_apart_from(&old) {
            self.by_address.remove(&canonical(member.endpoint.addr));
        }
        if self.by_address.len() > MEMBERS_MAX {
            self.by_address.retain(|addr, _| listed.binary_search(addr).is_ok());
        }
    }

    /// Notes the members that fell silent together with half of all.
    pub(crate) fn add_unreached<'a>(&mut self, members: impl Iterator<Item = &'a Member>) {
        self.by_address.extend(members.map(|it| (canonical(it.endpoint.addr), AddressFate::Unreached)));
    }

    fn unreached(&self) -> Vec<SocketAddr> {
        self.by_address
            .iter()
            .filter(|(_, fate)| **fate == AddressFate::Unreached)
            .map(|(addr, _)| *addr)
            .collect()
    }
}

/// Since when each listed address has stayed outside, and the result of the last round.
#[derive(Debug, Default)]
pub(crate) struct OutsiderLog {
    since: BTreeMap<(SocketAddr, Conduct), Timestamp>,
    alone_since: Option<Timestamp>,
    found: Outsiders,
}

impl OutsiderLog {
    /// Reads the answers after a round. By then, `discovery` has dropped the members' addresses.
    pub(crate) fn handle_round(
        &mut self,
        facts: &Facts,
        setup: &ReplicaSetup,
        discovery: &Discovery,
        fates: &Fates,
    ) {
        let Self { since: before, alone_since, found: named } = std::mem::take(self);
        self.alone_since = alone_since.or(Some(facts.now)).filter(|_| facts.view.len() == 1);
        let Some((listing, _)) = &discovery.listing else { return };
        let patience = facts.timing().member_timeout * 2;
        // Otherwise the silent addresses may be the members' own, outside a NAT.
        let lists_others = discovery.leads_here() || listing.addresses.len() > facts.view.len();
        let unreached = fates.unreached();
        // A cut may hide the name server too.
        let addresses = if listing.addresses.is_empty() { &unreached } else { &listing.addresses };
        let has_lasted = |since: Timestamp| listing.started_at >= since + USUAL_DNS_LAG + patience;
        let mut long_silent = 0;
        for &addr in addresses {
            let Some(conduct) = conduct(discovery, addr) else { continue };
            let since = before.get(&(addr, conduct)).copied().unwrap_or(facts.now);
            self.since.insert((addr, conduct), since);
            if conduct == Conduct::Waits {
                // Behind a firewall, the first answer may come late. The note must not vanish then.
                let was_named =
                    [&named.silent, &named.retired, &named.waiting].iter().any(|it| it.contains(&addr));
                self.found.waiting.extend((was_named || facts.now >= since + patience).then_some(addr));
                continue;
            }
            let fate = fates.by_address.get(&addr).copied();
            if fate == Some(AddressFate::Retired) {
                self.found.retired.push(addr);
                continue;
            }
            self.found.silent.push(addr);
            // Refusals count here, because a firewall may refuse too.
            let stays_alone = self.alone_since.is_some_and(|at| has_lasted(at.max(since)));
            // Plain addresses may be those of spare hosts, since only a restart could add them later.
            let is_from_dns = || setup.hosts.iter().all(|host| host.address() != Some(addr));
            long_silent += usize::from(conduct == Conduct::Silent && has_lasted(since) && is_from_dns());
            let is_split = fates.is_minority && long_silent >= facts.view.len();
            // Without a wait, or status would turn healthy when the followers drop these members.
            let is_cut_off = fate == Some(AddressFate::Unreached)
                && conduct == Conduct::Silent
                && unreached.len() >= facts.view.len();
            self.found.is_overdue |= lists_others && (stays_alone || is_split) || is_cut_off;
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
