//! Decides when replicas without a working cluster may start one.
//!
//! If most voters of the newest list are back, they bootstrap as fixed seeds do. Otherwise one
//! replica must *found* a cluster with itself as the only voter. It does so on an operator's
//! [`order`], or by itself if it trusts DNS to list all replicas.
//!
//! The founder first spreads a *call*: a list that is newer than all others, and whose one seat
//! (vote) belongs to nobody. A replica that stores it can never again help an older list to a
//! majority. The founder starts once a [roll call](super::roll_call) shows that all have stored it.
//! If the founder dies first, the call starts nothing, and another one can follow.
//!
//! T is the member timeout.

use std::collections::BTreeSet;

use fastrand::Rng;

use crate::config::Timing;
use crate::io::outbox::Outbox;
use crate::membership::joiner::Joiner;
use crate::message::ClusterInfo;
use crate::model::token::Token;
use crate::seeds::personal::ListOrigin;
use crate::seeds::{SeedList, SeedName, quorum};
use crate::time::Timestamp;

use super::discovery::Discovery;
use super::order::{self, BootstrapOrder, OrderRequest};
use super::report::{BootstrapError, BootstrapProgress, Wait};
use super::roll_call::{self, RollCall};
use super::{ReplicaSetup, unattended};

/// How many T an order leaves to voters that could go on by themselves, or to another founder.
const DEFERENCE: u32 = 4;
/// How many T voters with durable schedules get to return, before DNS alone replaces them.
const DURABLE_WAIT: u32 = 60;

/// What the rules need to know of this process.
#[derive(Clone, Copy)]
pub(crate) struct Situation<'a> {
    pub(crate) now: Timestamp,
    pub(crate) timing: &'a Timing,
    pub(crate) setup: &'a ReplicaSetup,
    /// The stored list of voters, or that of the view.
    pub(crate) list: &'a SeedList,
    /// Whether the process is in no view.
    pub(crate) is_free: bool,
    pub(crate) wants_durable: bool,
    pub(crate) discovery: &'a Discovery,
}

/// What this process may do now.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Permission {
    Nothing,
    /// Bootstrap with a majority of the stored list, if there is one.
    Resume,
    /// Abandon any view, and spread a call.
    Call,
    /// Start a cluster as its only voter.
    Found,
}

/// This process's progress towards a new cluster, over all its incarnations.
#[derive(Debug, Default)]
pub(crate) struct FoundingProgress {
    pub(crate) waits_for: Wait,
    order: Option<BootstrapOrder>,
    /// The call that this process has made.
    call: Option<SeedList>,
    roll_call: Option<RollCall>,
    /// When to call, if DNS keeps showing replicas without a cluster or a majority.
    call_at: Option<Timestamp>,
    /// When the replicas in DNS have had time to name a working cluster.
    looked_at: Option<Timestamp>,
    /// Since when a members-only replica knows of no working cluster.
    pub(crate) alone_since: Option<Timestamp>,
}

impl FoundingProgress {
    /// Starts or renews an operator's order. `works_since` says whether a majority has heard this
    /// member since the given time.
    //= docs/protocol.md#rp-10
    pub(crate) fn handle_order(
        &mut self,
        now: Timestamp,
        timing: &Timing,
        request: &OrderRequest,
        works_since: impl Fn(Timestamp) -> bool,
    ) -> Result<BootstrapProgress, BootstrapError> {
        order::handle_request(
            &mut self.order,
            (now, timing.member_timeout),
            request,
            &self.waits_for,
            works_since,
        )
    }

    pub(crate) fn has_order(&self, now: Timestamp) -> bool {
        self.order.as_ref().is_some_and(|order| order.stands(now))
    }

    /// Returns the order, if one stands that may found a cluster.
    fn order(&self, now: Timestamp) -> Option<&BootstrapOrder> {
        self.order.as_ref().filter(|order| order.stands(now) && !order.has_seen_cluster)
    }

    /// Whether an order or a call waits for the responses of all replicas.
    pub(crate) fn is_in_a_hurry(&self, now: Timestamp) -> bool {
        self.call.is_some() || self.order(now).is_some()
    }

    /// Whether `list` is this process's call.
    pub(crate) fn calls_with(&self, list: &SeedList) -> bool {
        self.call.as_ref() == Some(list)
    }

    /// Ends all attempts, because a cluster worked at `seen_at`.
    pub(crate) fn handle_working_cluster(&mut self, seen_at: Timestamp, waits_for: Wait) {
        (self.call, self.roll_call, self.call_at, self.waits_for) = (None, None, None, waits_for);
        self.alone_since = None;
        // The operator expects no change while a cluster works. If it falls silent a moment later,
        // the operator has not vouched for that.
        if let Some(order) = &mut self.order {
            order.has_seen_cluster |= seen_at >= order.since;
            order.must_finish = false;
        }
    }

    /// Notes that this process is in a view, so it has not agreed to any roll call.
    pub(crate) fn handle_view(&mut self) {
        (self.call, self.roll_call) = (None, None);
    }

    /// Returns a new call with this stamp.
    //= docs/protocol.md#rp-9
    pub(crate) fn make_call(&mut self, setup: &ReplicaSetup, stamp: Token, rng: &mut Rng) -> SeedList {
        planted!(CallNamesFounder => return self.call.insert(SeedList::call(setup.seat.clone(), stamp)).clone());
        // With our own seat in it, we could restart and bootstrap without the roll call.
        self.call.insert(SeedList::call(SeedName::personal(rng.u64(..)), stamp)).clone()
    }

    pub(crate) fn handle_founded(&mut self, discovery: &Discovery) {
        if let Some(order) = &mut self.order {
            order.founded_without = Some(discovery.silent());
        }
    }

    /// Returns what this process may do now, and notes what it waits for.
    pub(crate) fn advance(&mut self, at: Situation<'_>, rng: &mut Rng) -> Permission {
        if let Some((seen_at, wait)) = working_cluster(at) {
            self.handle_working_cluster(seen_at, wait);
            return Permission::Nothing;
        }
        if at.setup.members_only {
            self.waits_for = Wait::Founding;
            let since = *self.alone_since.get_or_insert(at.now);
            let due = unattended::founds_at(since, at.timing.member_timeout, at.discovery);
            return if at.setup.voters > 0 && at.now >= due {
                Permission::Found
            } else {
                Permission::Nothing
            };
        }
        let is_ordered = self.order(at.now).is_some();
        self.call.take_if(|call| call != at.list || !is_ordered && at.setup.trust_dns.is_none());
        if is_ordered && let Some(order) = &mut self.order {
            order.must_finish &= self.call.is_some();
            order.survey(at.now, at.setup, at.discovery);
        }
        self.roll_call.take_if(|roll_call| roll_call.list != *at.list);
        if at.is_free && self.roll_call.is_none() {
            self.roll_call = Some(RollCall::new(at.list.clone(), at.now));
        }
        let has_looked = self.has_looked(at);
        self.waits_for = if has_looked { self.obstacle(at) } else { Wait::Looking };
        let roll_call = self.roll_call.as_mut().zip(at.setup.trust_dns);
        let dns_vouches = roll_call.is_some_and(|(it, lag)| it.is_complete_by_dns(lag, at.discovery));
        let is_complete =
            |it: &RollCall| it.is_complete_for_operator(at.now, at.timing.member_timeout, at.discovery);
        let operator_vouches = self.order(at.now).is_some_and(BootstrapOrder::vouches)
            && self.roll_call.as_ref().is_some_and(is_complete);
        if self.call.is_some() {
            return if dns_vouches || operator_vouches { Permission::Found } else { Permission::Nothing };
        }
        // An operator vouches only for now. Later, DNS may drop this process and found a cluster.
        if !self.is_in_a_hurry(at.now) {
            self.roll_call.iter_mut().for_each(|it| it.vouched_at = None);
        }
        if operator_vouches && at.setup.trust_dns.is_some() {
            self.let_voters_resume(at);
        }
        if at.list.has_personal_seat() && self.is_call_due(at, rng) {
            //= docs/protocol.md#rp-19
            if let Some(order) = self.order.as_mut().filter(|order| is_ordered && order.vouches()) {
                order.must_finish = at.is_free && at.list.is_decided();
            }
            return Permission::Call;
        }
        planted!(StoredListSkipsRollCall => if has_looked { return Permission::Resume });
        // Trusted DNS may have founded a cluster while our voters were off, with their directories.
        //= docs/protocol.md#rp-11
        let is_recent = |shared_at| at.now.since(shared_at) < at.timing.member_timeout;
        let is_vouched =
            |it: &RollCall| dns_vouches || it.vouched_at.is_some() || it.shared_at.is_some_and(is_recent);
        let may_resume = if at.setup.trust_dns.is_some() {
            self.roll_call.as_ref().is_some_and(is_vouched)
        } else {
            has_looked
        };
        if may_resume { Permission::Resume } else { Permission::Nothing }
    }

    /// Takes the operator's word in place of DNS, which may list a dead replica. A call would make
    /// the voters' schedules start over.
    //= docs/protocol.md#rp-17
    fn let_voters_resume(&mut self, at: Situation<'_>) {
        planted!(IntactMajorityStartsOver => return);
        if let Some(roll_call) = &mut self.roll_call
            && has_voters(at.list)
            && quorum::is_majority(voters_up(at), at.list.len())
        {
            roll_call.vouched_at.get_or_insert(at.now);
        }
    }

    /// Tells the voters that they may resume, because the operator has asked only this replica.
    pub(crate) fn share_roll_call(
        &self,
        now: Timestamp,
        joiner: &Joiner,
        discovery: &Discovery,
        out: &mut Outbox,
    ) {
        let (Some(roll_call), true) = (&self.roll_call, self.is_in_a_hurry(now)) else { return };
        for (addr, voter) in roll_call.vouched_voters(discovery) {
            joiner.send_join(addr, voter.sender, voter.seeds.vouched_for(), out);
        }
    }

    /// Handles the list in a join request to this incarnation, which may share a roll call.
    pub(crate) fn handle_join(&mut self, now: Timestamp, named: &SeedList) {
        if let Some(roll_call) = self.roll_call.as_mut().filter(|it| has_voters(&it.list))
            && *named == roll_call.list.vouched_for()
        {
            roll_call.shared_at = Some(now);
        }
    }

    /// Whether other replicas have had time to respond. Without this wait, the only voter of an old
    /// list would start a cluster beside the one that an operator has founded since.
    fn has_looked(&mut self, at: Situation<'_>) -> bool {
        let span = at.timing.member_timeout / if at.discovery.listing.is_some() { 4 } else { 1 };
        let due = self.looked_at.unwrap_or(Timestamp::FAR_FUTURE).min(at.now + span);
        at.now >= *self.looked_at.insert(due)
    }

    fn is_call_due(&mut self, at: Situation<'_>, rng: &mut Rng) -> bool {
        let t = at.timing.member_timeout;
        let has_majority = quorum::is_majority(voters_up(at), at.list.len());
        // A voter names no seat while its disk is still writing the list.
        let is_writing = |info: &ClusterInfo| info.membership.is_none() && info.seeds != *at.list;
        let may_resume = has_majority || at.discovery.responses().any(|(_, it)| is_writing(&it.info));
        let vouched_at = self.roll_call.as_ref().and_then(|it| it.vouched_at).unwrap_or(Timestamp::ZERO);
        // Each new call gets its time, or two founders would outbid each other for ever.
        let rival =
            self.roll_call.as_ref().filter(|it| it.list.origin() == ListOrigin::Call).map(|it| it.since);
        let is_ordered = self.order(at.now).is_some_and(|order| {
            let since = [order.awaited_dns_at, rival].into_iter().flatten().fold(order.since, Timestamp::max);
            order.vouches() && (!may_resume || order.renewed_at >= since.max(vouched_at) + t * DEFERENCE)
        });
        //= docs/protocol.md#rp-11
        let is_due_by_dns = at.setup.trust_dns.is_some() && !has_majority && dns_obstacle(at).is_none();
        let wait = if at.wants_durable && has_voters(at.list) { t * DURABLE_WAIT } else { t * 2 };
        // The random part lets one replica call before the others do.
        let first = || at.now + wait + (t * 2).mul_f64(rng.f64());
        self.call_at = is_due_by_dns.then(|| self.call_at.unwrap_or_else(first));
        at.setup.voters > 0 && (is_ordered || self.call_at.is_some_and(|due| at.now >= due))
    }

    fn obstacle(&self, at: Situation<'_>) -> Wait {
        let (mismatches, up) = (at.discovery.mismatches(), voters_up(at));
        let (has_majority, is_ordered) =
            (quorum::is_majority(up, at.list.len()), self.order(at.now).is_some());
        let dissenters = || self.roll_call.as_ref().map(|it| it.dissenters(at.discovery)).unwrap_or_default();
        let by_dns = at.setup.trust_dns.is_some() && !is_ordered;
        if !mismatches.is_empty() {
            Wait::Mismatch(mismatches)
        } else if let Some(wait) = self.order(at.now).and_then(BootstrapOrder::waits_for) {
            wait
        } else if at.discovery.listed().is_empty() {
            Wait::Unresolved
        } else if by_dns && let Some(wait) = dns_obstacle(at) {
            wait
        } else if has_majority && has_voters(at.list) {
            Wait::Voters
        } else if has_majority || self.call.is_some() {
            Wait::RollCall(dissenters())
        } else if is_ordered || by_dns && !(at.wants_durable && has_voters(at.list)) {
            Wait::RollCall(Vec::new())
        } else if has_voters(at.list) {
            Wait::LostMajority { up, seats: at.list.len() }
        } else {
            Wait::NoCluster
        }
    }
}

/// If a working cluster rules out a start, returns when it was last seen, and what to wait for.
fn working_cluster(at: Situation<'_>) -> Option<(Timestamp, Wait)> {
    if let Some((addr, response)) = at.discovery.working().max_by_key(|(_, it)| it.asked_at) {
        let wait = at.discovery.cluster_of_other_family().map_or(Wait::Joining(addr), Wait::OtherFamily);
        return Some((response.asked_at, wait));
    }
    // Another site's replicas never agree to a roll call, so only our own voters can go on beside them.
    //= docs/protocol.md#rp-43
    let (addr, response) = at.discovery.all_working().find(|(addr, _)| at.discovery.is_stranger(addr))?;
    let can_resume = at.setup.trust_dns.is_none() && quorum::is_majority(voters_up(at), at.list.len());
    (!can_resume).then_some((response.asked_at, Wait::OtherSite(addr)))
}

/// Whether a cluster had this list, as opposed to a call or the list of a new process.
fn has_voters(list: &SeedList) -> bool {
    list.origin() == ListOrigin::Cluster
}

/// Counts the seats of the list for which a process responds. A founder responds for its call's.
fn voters_up(at: Situation<'_>) -> usize {
    let named = at.discovery.responses().filter_map(|(_, response)| response.info.seat_name());
    named.chain([&at.setup.seat]).filter_map(|seat| at.list.seat(seat)).collect::<BTreeSet<_>>().len()
}

/// Returns why DNS can't vouch for a founding now.
fn dns_obstacle(at: Situation<'_>) -> Option<Wait> {
    let mismatches = at.discovery.mismatches();
    let others = match roll_call::listed_replicas(at.discovery) {
        Ok(others) if mismatches.is_empty() => others,
        Ok(_) => return Some(Wait::Mismatch(mismatches)),
        Err(wait) => return Some(wait),
    };
    let found = others.iter().map(|it| it.info.sender).collect::<BTreeSet<_>>().len() + 1;
    let needed = quorum::needed(at.setup.voters.into());
    let can_resume = quorum::is_majority(voters_up(at), at.list.len());
    (found < needed && !can_resume).then_some(Wait::TooFew { found, needed })
}
