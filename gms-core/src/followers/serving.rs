//! Who serves? Decides which of the listed members should get requests now.
//!
//! A *pool* is the members with certain tags. One of them *serves* unless an order or advice stands
//! against it. The orders are a drain and a shutdown, and they always hold. The advice is the early
//! warning, the health check, and a leave that no view shows yet. It can be wrong about all members at once: the
//! asking host may have lost its network, or the checks may share a database. So if advice leaves nobody, those
//! that served *recently* stay in. That counts back from the pool's last serving moment, so it never runs out.
//! A *gray* member still answers some requests. So if gray members outnumber the serving ones, they stay in too.
//!
//! A host's named services each have an [entry](crate::member::services), which the rule takes for a member.
//!
//! The hard case is a restart of all members while their services keep running. For a moment the pool
//! has no members, and the asked member has forgotten who served. So the list that a follower already
//! has counts as recent too, and a pool that is probably coming back is *awaited* instead of empty.

mod former;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use crate::member::checks::CheckResult;
use crate::member::services::{SERVICE_TAG, entry_in, named_service, named_services};
use crate::member::tags::explain_no_match;
use crate::member::{Member, MemberId};
use crate::model::identity::is_one_host;
use crate::time::Timestamp;
use crate::view::View;

use super::Gray;
use former::{Formers, StateChange};

/// Members that drop out within this time of each other may share the cause.
pub const RECENT: Duration = Duration::from_secs(30);
/// Says why a follower keeps members that its own member does not know.
pub const PARTIAL: &str = "the member has just started, and may be cut off from the others";
/// For how many member timeouts a member that went may just be restarting.
pub(super) const RESTART_TIMEOUTS: u32 = 2;

/// Returns the name and entry of each service of a member, in the short form or named.
pub fn services_of(member: &Member) -> Vec<(String, Cow<'_, Member>)> {
    let named = named_services(&member.tags);
    let short = member.tag(SERVICE_TAG).filter(|name| named.iter().all(|it| it.name() != *name));
    let short = short.filter(|name| !name.is_empty());
    let short = short.map(|name| (name.to_owned(), Cow::Borrowed(member)));
    let named = named.iter().map(|it| (it.name().to_owned(), Cow::Owned(it.entry(member))));
    short.into_iter().chain(named).collect()
}

/// Whether a member serves, or the first reason why it does not.
#[derive(Clone, Copy, PartialEq, Eq, Debug, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum Service {
    /// Nothing stands against it.
    Serving,
    /// It was told to drain.
    Draining,
    /// It is shutting down.
    Leaving,
    /// It has stopped answering.
    Quiet,
    /// Its health check has no result yet.
    Unchecked,
    /// Its health check fails.
    Failing,
}

impl Service {
    /// Every state.
    pub const ALL: [Self; 6] =
        [Self::Serving, Self::Draining, Self::Leaving, Self::Quiet, Self::Unchecked, Self::Failing];

    /// Returns the state of `member`, given the members that are `quiet`.
    pub fn of(member: &Member, quiet: &[MemberId]) -> Self {
        // A replica with jobs also drains when it stops, and that may be a mere restart.
        if member.replica().is_some_and(|it| it.leaves) {
            Self::Leaving
        } else if member.drains {
            Self::Draining
        } else if quiet.contains(&member.id) {
            Self::Quiet
        } else {
            Self::of_check(member)
        }
    }

    /// Returns what the member's health check alone says.
    pub fn of_check(member: &Member) -> Self {
        match CheckResult::in_tags(&member.tags) {
            CheckResult::Passing => Self::Serving,
            CheckResult::Unchecked => Self::Unchecked,
            CheckResult::Failing(_) => Self::Failing,
        }
    }

    /// Like [`Self::of`], but also given the sorted members that say that they are `leaving`.
    //= docs/protocol.md#fd-44
    pub fn as_heard(member: &Member, quiet: &[MemberId], leaving: &[MemberId]) -> Self {
        let says_so = leaving.binary_search(&member.id).is_ok();
        if says_so && !member.drains { Self::Leaving } else { Self::of(member, quiet) }
    }

    pub(crate) const fn is_advice(self) -> bool {
        matches!(self, Self::Quiet | Self::Unchecked | Self::Failing)
    }
}

/// Whether a pool's `gray` members keep their requests, which would otherwise pile up on the few `serving` ones.
pub const fn keeps_gray(gray: usize, serving: usize) -> bool {
    gray > serving
}

/// Names a service across its member's restarts, which change the id.
///
/// Followers carry keys from one release to the next, so the hash (FNV-1a) must not change.
pub fn service_key(member: &Member) -> u32 {
    let text = format!("{} {}", member.name, member.endpoint.addr.ip());
    text.bytes().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
}

/// The members, and which of them served until when. Clones are cheap.
#[derive(Clone, Debug)]
pub(crate) struct Ledger {
    pub(crate) view: Arc<View>,
    pub(crate) quiet: Vec<MemberId>,
    pub(crate) gray: Vec<Gray>,
    /// The members that say that they leave, sorted.
    pub(crate) leaving: Vec<MemberId>,
    since: Timestamp,
    former: Formers,
}

/// The answer for one pool.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct PoolChoice {
    /// The members that should get requests, in the view's order.
    pub members: Vec<Arc<Member>>,
    /// Says why, if they are listed against advice, the pool is awaited, or no member has its tags.
    pub warning: Option<String>,
    /// Whether the list is empty, but a follower should keep the one that it has.
    pub is_awaited: bool,
    /// The pool's hosts that were removed for silence. Requests that wait there will get no answer.
    pub lost: Vec<IpAddr>,
}

impl Ledger {
    pub(crate) fn new(now: Timestamp, view: Arc<View>) -> Self {
        Self {
            view,
            quiet: Vec::new(),
            gray: Vec::new(),
            leaving: Vec::new(),
            since: now,
            former: Formers::default(),
        }
    }

    fn service(&self, member: &Member) -> Service {
        Service::as_heard(member, &self.quiet, &self.leaving)
    }

    /// Moves on to a view, its quiet members and leavers. Each lock makes a view, so this reads only what differs.
    pub(crate) fn observe(
        &mut self,
        now: Timestamp,
        view: Arc<View>,
        quiet: Vec<MemberId>,
        leaving: Vec<MemberId>,
    ) {
        let old = std::mem::replace(&mut self.view, view);
        let was_quiet = std::mem::replace(&mut self.quiet, quiet);
        let was_leaving = std::mem::replace(&mut self.leaving, leaving);
        let new_leavers = self.leaving.iter().filter(|id| was_leaving.binary_search(id).is_err());
        let changed = old.records_apart_from(&self.view).map(|member| &member.id);
        for before in changed.chain(&self.quiet).chain(new_leavers).filter_map(|id| old.record(id)) {
            let was = Service::as_heard(before, &was_quiet, &was_leaving);
            let after = self.view.member(&before.id);
            let is = after.map(|member| self.service(member));
            let has_successor = after.is_none() && self.view.by_name(&before.name).is_some();
            // Without its last serving moment, the old pool would take a long-dead server for a recent one.
            let changes_pools = after.is_some_and(|after| after.tag(SERVICE_TAG) != before.tag(SERVICE_TAG));
            if is != Some(was) || changes_pools {
                self.former.note(
                    now,
                    None,
                    StateChange { before: Arc::clone(before), was, is, has_successor },
                );
            } else if after.is_some_and(|after| after.tags == before.tags) {
                continue;
            }
            for service in named_services(&before.tags) {
                let entry = Arc::new(service.entry(before));
                let was = Service::as_heard(&entry, &was_quiet, &was_leaving);
                let is = match after.map(|it| (it, named_service(&it.tags, service.name()))) {
                    Some((after, Some(service))) => Some(self.service(&service.entry(after))),
                    // A removal is an order too: the service is not coming back by itself.
                    Some((_, None)) => Some(Service::Draining),
                    None => None,
                };
                if is != Some(was) {
                    self.former.note(
                        now,
                        Some(service.name()),
                        StateChange { before: entry, was, is, has_successor },
                    );
                }
            }
        }
    }

    /// Whether an earlier incarnation served until `joiner` came, which this ledger may not have seen yet.
    pub(crate) fn was_held_for(&self, joiner: &Member) -> bool {
        let key = service_key(joiner);
        match self.view.by_name(&joiner.name) {
            Some(held) if held.id != joiner.id => self.service(held) == Service::Serving,
            _ => self.former.of_members().any(|it| it.key == key && it.is_relieved),
        }
    }

    /// The rule, for the pool with these `tags`. `listed` has the keys of the follower's last list,
    /// and `silent` the members that were removed for silence.
    //= docs/protocol.md#fd-37
    pub(crate) fn choose(
        &self,
        now: Timestamp,
        tags: &[(String, String)],
        listed: &[u32],
        silent: &[MemberId],
    ) -> PoolChoice {
        let state = |member: &Member| self.service(member);
        let records = self.view.members().iter().map(|row| &row.member);
        let entries = Vec::from_iter(records.clone().filter_map(|it| entry_in(it, tags)));
        let pool = entries.iter();
        let silent: BTreeSet<_> = silent.iter().copied().collect();
        let mut choice = PoolChoice { lost: self.lost_hosts(tags, &silent), ..PoolChoice::default() };

        self.add_serving(pool.clone(), &mut choice);
        if !choice.members.is_empty() {
            return choice;
        }

        let former: Vec<_> = self.former.of_pool(tags).collect();
        let last = former.iter().map(|it| it.served_until).max().unwrap_or(now);
        let recent = former.iter().filter(|it| last.since(it.served_until) <= RECENT);
        let keys: BTreeSet<_> = recent.clone().map(|it| it.key).chain(listed.iter().copied()).collect();
        // Only a record has orders. If all restart without a view, their services probably still run.
        let has_no_order = |it: &Member| {
            let recorded = Service::of(it, &[]);
            recorded == Service::Serving || recorded.is_advice()
        };
        // A service that has changed its form is remembered in both, and the later memory counts.
        let mut by_time = former.clone();
        by_time.sort_by_key(|it| it.served_until);
        let latest = BTreeMap::from_iter(by_time.into_iter().map(|it| (it.key, it)));
        let is_new =
            |it: &Member| latest.get(&service_key(it)).is_some_and(|old| old.has_served_otherwise(it));
        let kept =
            pool.clone().filter(|it| has_no_order(it) && keys.contains(&service_key(it)) && !is_new(it));
        choice.members.extend(kept.cloned());
        if !choice.members.is_empty() {
            let states: BTreeSet<&str> = choice.members.iter().map(|it| state(it).into()).collect();
            let states = Vec::from_iter(states).join(" or ");
            choice.warning = Some(format!("no member serves, so the recent ones stay in: they are {states}"));
            return choice;
        }

        // Waiting must not keep a member in the follower's list that was taken out, or is lost.
        let is_out = |record: &Arc<Member>| {
            entry_in(record, tags).is_none_or(|it| state(&it) == Service::Draining || silent.contains(&it.id))
        };
        let gone = former.iter().filter(|it| it.went_at.is_some()).map(|it| &it.record);
        let must_drop = records.chain(gone).filter(|it| listed.contains(&service_key(it))).any(is_out);
        let went_at = recent.filter(|it| !is_out(&it.record)).filter_map(|it| it.went_at).max();
        // A member that has just started can't know who went before that.
        let may_return =
            now.since(went_at.unwrap_or(self.since)) < self.view.timing().member_timeout * RESTART_TIMEOUTS;
        choice.is_awaited =
            !must_drop && (may_return || pool.clone().any(|it| state(it) == Service::Unchecked));
        choice.warning = choice.is_awaited.then(|| "no member serves, but some may just be starting".into());
        if !choice.is_awaited && pool.clone().next().is_none() {
            choice.warning = explain_no_match(tags, self.view.records().map(|it| &it.tags));
        }
        choice
    }

    /// Adds the members of `pool` that serve, and the gray ones if those are more.
    fn add_serving<'a>(&self, pool: impl Iterator<Item = &'a Arc<Member>> + Clone, choice: &mut PoolChoice) {
        let serves = |it: &Member| self.service(it) == Service::Serving;
        // A gray member counts only if nothing else stands against it.
        let as_gray = |it: &Member| {
            let would_serve = || Service::as_heard(it, &[], &self.leaving) == Service::Serving;
            self.gray.iter().find(|gray| gray.id == it.id && would_serve())
        };
        let serving = pool.clone().filter(|it| serves(it)).count();
        let is_kept = keeps_gray(pool.clone().filter_map(|it| as_gray(it)).count(), serving);
        let stays = |it: &Member| is_kept && as_gray(it).is_some_and(|gray| !gray.is_silent);
        choice.members.extend(pool.filter(|it| serves(it) || stays(it)).cloned());
        if choice.members.len() > serving {
            choice.warning = Some("most members have a bad link, so they stay in".into());
        }
    }

    /// Has a follower keep its list, if `me` has restarted and may just not know some of its members.
    ///
    /// While a new cluster `is_filling`, one unknown member is enough. Later the cause can only be a cut. That
    /// must hide half of the list, and a backend on this side is better than those behind it.
    //= docs/protocol.md#rp-41
    pub(crate) fn spare_follower(
        &self,
        me: &MemberId,
        tags: &[(String, String)],
        listed: &[u32],
        is_filling: bool,
        choice: &mut PoolChoice,
    ) {
        let known: BTreeSet<_> =
            self.view.records().map(service_key).chain(self.former.of_members().map(|it| it.key)).collect();
        let unknown = listed.iter().filter(|key| !known.contains(key)).count();
        let is_drained = |record: &Arc<Member>| {
            let entry = entry_in(record, tags).unwrap_or_else(|| Arc::clone(record));
            Service::of(&entry, &[]) == Service::Draining && listed.contains(&service_key(record))
        };
        let has_drain = || self.view.members().iter().any(|row| is_drained(&row.member));
        let own = self.view.member(me).map(|it| it.endpoint.addr);
        let is_here = |it: &Member| it.id == *me || own.is_some_and(|own| is_one_host(own, it.endpoint.addr));
        let is_backend = |it: &Arc<Member>| !is_here(it) && self.service(it) == Service::Serving;
        let may_be_cut_off = unknown * 2 >= listed.len() && !choice.members.iter().any(is_backend);
        if unknown > 0 && (is_filling || may_be_cut_off) && !has_drain() {
            *choice = PoolChoice { warning: Some(PARTIAL.into()), is_awaited: true, ..PoolChoice::default() };
        }
    }

    /// A host is no longer lost once a member has been at its address again.
    fn lost_hosts(&self, tags: &[(String, String)], silent: &BTreeSet<MemberId>) -> Vec<IpAddr> {
        if silent.is_empty() {
            return Vec::new();
        }
        let ip = |member: &Member| member.endpoint.addr.ip();
        let mut seen: BTreeSet<_> = self.view.records().map(ip).collect();
        let latest = self.former.of_pool(tags).map(|it| &*it.record).filter(|it| seen.insert(ip(it)));
        latest.filter(|it| silent.contains(&it.id)).map(ip).collect()
    }
}

#[cfg(test)]
mod tests;
