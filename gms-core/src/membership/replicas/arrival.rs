//! Follows replicas that change clusters: this one, and those that join it.
//!
//! The members of a cluster that ends join the next one by one. A follower of the first would see
//! all others vanish, and a load balancer would drop them. So a member *holds* back: it calls its list
//! outdated until its former members are there. A members-only cluster has the [roster](crate::followers::roster) for that.
//!
//! A cluster may also fall apart before it meets the older one. So each joiner names the last cluster
//! in which it had a lease. That tells the members of both sides of a reunion, and of tokens to exceed.
//!
//! T is the member timeout.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use crate::config::MEMBERS_MAX;
use crate::event::{Event, Reunion};
use crate::facts::Facts;
use crate::io::outbox::Outbox;
use crate::member::{ClusterId, Member, canonical};
use crate::model::token::Token;
use crate::snapshot::Summary;
use crate::time::Timestamp;
use crate::view::{View, ViewId};
use crate::wire::container::LastLease;

use super::discovery::{Discovery, Response, addresses_of, cluster_of};
use super::reunion::{FOREIGN_MAX, obstacle};

/// How many T a member waits in an older cluster for its former members.
const HOLD: u32 = 6;
/// How long a reunion is reported, and a lost member's address is asked.
const DAY: Duration = Duration::from_hours(24);
/// How many such addresses, and how many reported clusters, a replica remembers.
const REMEMBERED_MAX: usize = 32;
/// How many earlier clusters' lists it keeps. One side of a partition may found several in a row.
const EARLIER_MAX: usize = 4;

/// The member list that this process showed last, over all its incarnations.
#[derive(Debug, Default)]
pub(crate) struct LastList {
    view: Option<Arc<View>>,
    /// The last lists of a few clusters before that one. The newest comes first.
    earlier: VecDeque<Arc<View>>,
    /// When its cluster was last known to work.
    worked_at: Timestamp,
    /// `Some` while this member holds back.
    arrival: Option<Arrival>,
    /// Where members went missing, and when. The newest comes first.
    lost: VecDeque<(SocketAddr, Timestamp)>,
}

/// What a member waits for after it has changed clusters.
#[derive(Debug)]
struct Arrival {
    /// The former members that the present cluster lacks.
    awaited: BTreeSet<SocketAddr>,
    gives_up_at: Timestamp,
    former_leases_end: Timestamp,
}

impl LastList {
    /// Notes that this member shows its view as current.
    pub(crate) fn show(&mut self, facts: &Facts) {
        self.worked_at = facts.now;
        let old = self.view.replace(Arc::clone(&facts.view));
        if let Some(old) = old.as_ref().filter(|old| old.cluster() != facts.view.cluster()) {
            self.earlier.truncate(EARLIER_MAX - 1);
            self.earlier.push_front(Arc::clone(old));
        }
        let Some(old) = old.filter(|old| !Arc::ptr_eq(old, &facts.view)) else {
            return;
        };
        let gone = old.records_apart_from(&facts.view).filter(|m| !facts.view.contains(&m.id));
        let crashed = gone.filter(|m| m.replica().is_none_or(|it| !it.leaves));
        let mut lost: Vec<_> = crashed.map(|m| (canonical(m.endpoint.addr), facts.now)).collect();
        if !lost.is_empty() {
            let mut known = addresses_of(&facts.view);
            lost.extend(&self.lost);
            self.lost =
                lost.into_iter().filter(|(addr, _)| known.insert(*addr)).take(REMEMBERED_MAX).collect();
        }
    }

    /// Returns the addresses outside `--join` at which a cluster may find its other part.
    //= docs/protocol.md#rp-31
    pub(crate) fn former_members(&self, facts: &Facts, discovery: &Discovery) -> BTreeSet<SocketAddr> {
        planted!(ForgetsFormerMembers => return BTreeSet::new());
        // The other part finds us while `--join` lists a member of ours. Another site may have got a
        // lost address, and its newcomer would join us. With jobs, we take that risk only if we must.
        if !facts.is_members_only && discovery.lists_member_of(&facts.view) {
            return BTreeSet::new();
        }
        self.lost.iter().filter(|(_, at)| facts.now.since(*at) < DAY).map(|(addr, _)| *addr).collect()
    }

    /// Has a member hold back in the cluster that it has just entered, if it must. If so, returns
    /// until when the leases of its former cluster may last.
    //= docs/protocol.md#rp-28
    pub(crate) fn enter(&mut self, facts: &Facts, discovery: &Discovery) -> Option<Timestamp> {
        self.arrival = None;
        if self.view.is_none() {
            // After a restart, only the state directory knows former members.
            let members = addresses_of(&facts.view);
            let lost = discovery.remembered().filter(|addr| !members.contains(addr));
            self.lost = lost.map(|addr| (addr, facts.now)).take(REMEMBERED_MAX).collect();
        }
        planted!(ArrivalsDontWait => return None);
        let last = self.view.as_ref().filter(|it| it.cluster() != facts.view.cluster())?;
        // In a cluster that has replaced ours, the startup grace period does the same.
        if facts.is_members_only || discovery.yielded.is_none() && !is_return(facts, last.cluster()) {
            return None;
        }
        let mut awaited = addresses_of(last);
        awaited.retain(|addr| !discovery.seems_dead(addr));
        // A member whose name is taken here can't follow.
        for member in last.records() {
            if facts.view.by_name(&member.name).is_some_and(|it| it.endpoint != member.endpoint) {
                awaited.remove(&canonical(member.endpoint.addr));
            }
        }
        let timing = facts.timing();
        let gives_up_at = facts.now + timing.member_timeout * HOLD;
        // A former member may have missed the end, and still own a role that only our side wants.
        let former_leases_end = self.worked_at + timing.removal_silence();
        self.arrival = Some(Arrival { awaited, gives_up_at, former_leases_end });
        Some(former_leases_end)
    }

    /// Notes who has arrived.
    pub(crate) fn handle_view(&mut self, view: &View) {
        let Some(arrival) = &mut self.arrival else { return };
        // After a short partition, the older cluster still lists the incarnations that left it.
        for member in view.records().filter(|m| !self.earlier.iter().any(|list| list.contains(&m.id))) {
            arrival.awaited.remove(&canonical(member.endpoint.addr));
        }
    }

    /// Whether the member still holds back.
    pub(crate) const fn is_arriving(&self) -> bool {
        self.arrival.is_some()
    }

    /// Stops holding back if the wait is over. Returns whether it stopped just now.
    pub(crate) fn finish_arrival(&mut self, now: Timestamp) -> bool {
        let is_over = |it: &mut Arrival| {
            now >= it.former_leases_end && (it.awaited.is_empty() || now >= it.gives_up_at)
        };
        self.arrival.take_if(is_over).is_some()
    }
}

/// Whether this cluster has outlived `former`, as opposed to having replaced it.
fn is_return(facts: &Facts, former: ClusterId) -> bool {
    // An id from fixed seeds, or one that 0.1.6 has stored, has no date.
    former.birth().is_some()
        && facts.view.cluster().is_older_than(former)
        && facts.now >= facts.startup_grace_ends
}

/// A member of another cluster that acts.
#[derive(Debug)]
struct ActingOutsider {
    lease: LastLease,
    /// Only a view shows it.
    name: Option<String>,
    seen_at: Timestamp,
}

/// What the members of this cluster have brought from others.
#[derive(Debug, Default)]
pub(crate) struct Newcomers {
    /// The cluster, number and epoch of the last view that was read.
    seen: Option<(ClusterId, ViewId, u64)>,
    /// The largest token that a member has used in another cluster.
    pub(crate) foreign: Token,
    pub(crate) lifted_to: Option<Token>,
    /// The members of other clusters that this one has seen as the coordinator.
    outsiders: BTreeMap<SocketAddr, ActingOutsider>,
    unreported: Vec<LastLease>,
    reported: VecDeque<(Reunion, Timestamp)>,
}

impl Newcomers {
    pub(crate) fn has_seen(&self, view: &View) -> bool {
        self.seen == Some((view.cluster(), view.id(), view.epoch))
    }

    /// Notes the tokens of other clusters, whose members may restart without a snapshot and join this one.
    pub(crate) fn note_outsiders<'a>(
        &mut self,
        facts: &Facts,
        discovery: &Discovery,
        views: impl Iterator<Item = &'a View>,
    ) {
        if facts.is_members_only {
            return;
        }
        self.outsiders.retain(|_, it| facts.now.since(it.seen_at) < DAY);
        let mut note = |addr: SocketAddr, lease: LastLease, name: Option<&String>| {
            let known = self.outsiders.remove(&addr).filter(|it| it.lease.cluster == lease.cluster);
            let name = name.cloned().or_else(|| known?.name);
            if self.outsiders.len() < MEMBERS_MAX {
                self.outsiders.insert(addr, ActingOutsider { lease, name, seen_at: facts.now });
            }
        };
        for (addr, Response { info, .. }) in discovery.all_working() {
            // Tokens start at the clock, so this is the cluster's age. It uses none in its grace period.
            let age = Duration::from_micros(info.unix_us.saturating_sub(info.token.0));
            if let Some(cluster) = cluster_of(info)
                && age > facts.timing().removal_silence()
            {
                note(addr, LastLease { cluster, token: info.token }, None);
            }
        }
        for view in views {
            let lease = LastLease { cluster: view.cluster(), token: view.token() };
            view.records().for_each(|it| note(canonical(it.endpoint.addr), lease, Some(&it.name)));
        }
    }

    /// Returns the largest token that a joiner may have used elsewhere, if its record names no lease.
    fn unnamed_token(&mut self, joiner: &Member, view: &View) -> Option<Token> {
        // We may have joined that very cluster since, or a newcomer may have got the address.
        let is_joiner = |it: &ActingOutsider| {
            it.lease.cluster != view.cluster() && it.name.as_ref().is_none_or(|name| *name == joiner.name)
        };
        let seen = self
            .outsiders
            .remove(&canonical(joiner.endpoint.addr))
            .filter(is_joiner)
            .map(|it| it.lease.token);
        if joiner.lineage().last_lease.is_some() {
            return None;
        }
        // The snapshots of fixed seeds and of 0.1.6 name no cluster. But ours has had no larger token.
        let stored = Summary::of(joiner).filter(|it| it.has_schedules && it.token > view.token());
        seen.max(stored.map(|it| it.token)).filter(|token| *token <= FOREIGN_MAX)
    }

    /// Reads the records of the joiners.
    //= docs/protocol.md#rp-25
    pub(crate) fn handle_view(&mut self, facts: &Facts) {
        let view = &facts.view;
        let seen =
            self.seen.replace((view.cluster(), view.id(), view.epoch)).filter(|it| it.0 == view.cluster());
        match seen {
            None => (self.foreign, self.unreported) = (Token::NONE, Vec::new()),
            Some((.., epoch)) if epoch < view.epoch => self.lifted_to = Some(Token(view.epoch)),
            Some(_) => {}
        }
        let own = view.place(&facts.me.id).map(|index| view.at(index).joined_in);
        let newest_first = (0..view.len()).rev().map(|index| view.at(index));
        for joiner in newest_first.take_while(|it| seen.is_none_or(|(_, id, _)| it.joined_in > id)) {
            self.foreign = self.foreign.max(self.unnamed_token(&joiner.member, view).unwrap_or(Token::NONE));
            let Some(lease) = joiner
                .member
                .lineage()
                .last_lease
                .filter(|it| it.cluster != view.cluster() && it.token <= FOREIGN_MAX)
            else {
                continue;
            };
            self.foreign = self.foreign.max(lease.token);
            planted!(JoinersDontLift => self.foreign = Token::NONE);
            // Records keep their last lease, which is no news to a later joiner.
            if Some(joiner.joined_in) >= own
                && is_return(facts, lease.cluster)
                && obstacle::to_lift(view).is_none()
            {
                self.unreported.push(lease);
            }
        }
    }

    /// Tells the application of each younger cluster once, as soon as our tokens exceed its own.
    pub(crate) fn report(&mut self, facts: &Facts, out: &mut Outbox, mut has_ended: impl FnMut(ClusterId)) {
        let view = &facts.view;
        for LastLease { cluster: former, token } in
            self.unreported.extract_if(.., |it| it.token.0 < view.epoch)
        {
            has_ended(former);
            // One replica may come over long before its cluster ends. A report from a cluster that has
            // since ended too does not count.
            let is_known = |(known, at): &(Reunion, Timestamp)| {
                (known.cluster, known.former) == (view.cluster(), former)
                    && (token <= known.former_token
                        || facts.now.since(*at) < facts.timing().member_timeout * HOLD)
            };
            if !self.reported.iter().any(is_known) {
                let age = facts.clock.unix_us(facts.now).saturating_sub(former.birth().unwrap_or(token.0));
                let grace =
                    if facts.is_members_only { Duration::ZERO } else { facts.timing().removal_silence() };
                let overlap = Duration::from_millis(age / 1000).saturating_sub(grace);
                let reunion = Reunion {
                    cluster: view.cluster(),
                    token: view.token(),
                    former,
                    former_token: token,
                    overlap,
                };
                out.event(Event::Reunited(reunion.clone()));
                self.reported.truncate(REMEMBERED_MAX - 1);
                self.reported.push_front((reunion, facts.now));
            }
        }
    }

    pub(crate) fn last_reunion(&self, now: Timestamp) -> Option<Reunion> {
        self.reported.front().filter(|(_, at)| now.since(*at) < DAY).map(|(reunion, _)| reunion.clone())
    }
}
