//! An operator's *order* to found a cluster, and what it vouches for.
//!
//! The operator vouches that replicas out of reach are permanently off, but may not know which those
//! are. So an order first waits until DNS lists this replica, and each address has answered or is
//! silent. If the operator has named the lost replicas, any other silent one ends the order.
//! Otherwise the operator is shown the silent ones, and gets time to interrupt the command.
//!
//! The command renews its order, and after a warning only a renewal lets it go ahead. The hard case
//! is an interruption after the *call*, which puts the last voters' list out of use. Those could never
//! resume, so the order then goes on alone, for just the replicas that the operator has given up.
//!
//! T is the member timeout.

use std::net::SocketAddr;
use std::time::Duration;

use crate::time::Timestamp;

use super::ReplicaSetup;
use super::discovery::Discovery;
use super::lookups::USUAL_DNS_LAG;
use super::report::{BootstrapError, BootstrapProgress, ClusterDoubts, Wait};

/// An order lapses this long after its last renewal. It vouches only for now.
const LASTS: Duration = Duration::from_secs(3);
/// After this many T, an order that has started no cluster fails.
const TIMEOUTS: u32 = 12;
/// How many of those the wait for DNS may take. The pause, the voters and the roll call need the rest.
const TIMEOUTS_FOR_DNS: u32 = 3;
/// How many T the operator gets to interrupt the command.
const LAST_CHANCE: u32 = 2;

/// Gives or renews an order.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct OrderRequest {
    /// The only addresses that may be silent, if the operator names them. Port 0 stands for any.
    pub lost: Option<Vec<SocketAddr>>,
    /// Whether the command has asked before. Such a request never starts an order.
    pub is_renewal: bool,
    /// Whether the wait for DNS may come on top of the 12 T that other callers count on.
    pub is_patient: bool,
}

#[derive(Debug, Default)]
pub(super) struct BootstrapOrder {
    pub(super) since: Timestamp,
    pub(super) renewed_at: Timestamp,
    /// When it last had to wait for DNS. Other replicas could not find each other before that either.
    pub(super) awaited_dns_at: Option<Timestamp>,
    pub(super) has_seen_cluster: bool,
    /// Whether its call has replaced a list, so that it must not lapse.
    pub(super) must_finish: bool,
    /// Once this process has founded a cluster: the addresses that were silent.
    pub(super) founded_without: Option<Vec<SocketAddr>>,
    lost: Option<Vec<SocketAddr>>,
    fails_at: Timestamp,
    dns_until: Timestamp,
    /// Whether a lookup since the order has led to this replica.
    was_listed: bool,
    survey: Survey,
    /// What the operator was told, and from when a renewal accepts it.
    shown: Option<(ClusterDoubts, Timestamp)>,
}

/// How far the order has come in finding out who is there.
#[derive(PartialEq, Eq, Debug, Default)]
enum Survey {
    #[default]
    Asking,
    AwaitsDns,
    Done(ClusterDoubts),
}

/// Gives or renews the order in `slot`. `works_since` says whether a majority has heard this member
/// since the given time.
//= docs/protocol.md#rp-10
pub(super) fn handle_request(
    slot: &mut Option<BootstrapOrder>,
    (now, t): (Timestamp, Duration),
    request: &OrderRequest,
    waits_for: &Wait,
    works_since: impl Fn(Timestamp) -> bool,
) -> Result<BootstrapProgress, BootstrapError> {
    slot.take_if(|order| !order.stands(now));
    // Other terms could end an order whose call has already put the voters' list out of use.
    if slot.as_ref().is_some_and(|it| {
        it.must_finish && it.founded_without.is_none() && !it.has_seen_cluster && it.lost != request.lost
    }) {
        return Err(BootstrapError::Blocked(
            "an earlier bootstrap is still finishing: see `gms status`".into(),
        ));
    }
    if !request.is_renewal {
        slot.get_or_insert_with(|| BootstrapOrder { since: now, ..BootstrapOrder::default() })
            .begin(now, t, request);
    }
    let Some(mut order) = slot.take_if(|order| order.lost == request.lost) else {
        // Two commands may share an order, and the other one has taken its result.
        let why = "this command was paused, or another has taken its place: see `gms status`";
        let works = works_since(now - t / 2);
        return if works { Ok(BootstrapProgress::Works) } else { Err(BootstrapError::Blocked(why.into())) };
    };
    if let Some(silent) = order.founded_without {
        return Ok(BootstrapProgress::Founded { silent });
    }
    if works_since(order.since) {
        return Ok(BootstrapProgress::Works);
    }
    let may_join = matches!(
        waits_for,
        Wait::Looking | Wait::Founding | Wait::Joining(_) | Wait::OtherFamily(_) | Wait::Disk
    );
    if order.has_seen_cluster && !may_join {
        // Another operator may share this order, and must not start a new one unawares.
        *slot = Some(order);
        return Err(BootstrapError::JustLost);
    }
    let is_hopeless = match waits_for {
        Wait::Mismatch(_) => order.survey != Survey::AwaitsDns,
        Wait::Unresolved => now >= order.dns_until,
        _ => false,
    };
    if now >= order.fails_at || is_hopeless && now >= order.since + t + LASTS {
        return Err(BootstrapError::Blocked(waits_for.to_string()));
    }
    order.renew(now, t)?;
    Ok(BootstrapProgress::Waiting(slot.insert(order).waits_for().unwrap_or_else(|| waits_for.clone())))
}

impl BootstrapOrder {
    pub(super) fn stands(&self, now: Timestamp) -> bool {
        now < self.renewed_at + LASTS || self.must_finish && now < self.fails_at
    }

    /// Takes the terms of a new command, which has been shown nothing yet.
    fn begin(&mut self, now: Timestamp, t: Duration, request: &OrderRequest) {
        let extra = if request.is_patient { USUAL_DNS_LAG } else { Duration::ZERO };
        self.fails_at = now + t * TIMEOUTS + LASTS + extra;
        self.dns_until = now + USUAL_DNS_LAG.min(t * TIMEOUTS_FOR_DNS + extra);
        self.lost.clone_from(&request.lost);
        self.shown.take_if(|_| !self.must_finish);
    }

    /// Has the operator answer for the result of the survey.
    //= docs/protocol.md#rp-19
    fn renew(&mut self, now: Timestamp, t: Duration) -> Result<(), BootstrapError> {
        self.renewed_at = now;
        let (Survey::Done(doubts), false) = (&self.survey, self.has_seen_cluster) else { return Ok(()) };
        if let Some(lost) = &self.lost {
            let is_named = |at: &SocketAddr| {
                lost.iter().any(|it| it.ip() == at.ip() && [0, at.port()].contains(&it.port()))
            };
            let others: Vec<_> = doubts.silent.iter().copied().filter(|at| !is_named(at)).collect();
            if !others.is_empty() {
                return Err(BootstrapError::Silent(others));
            }
        }
        if self.accepted_from().is_none() {
            let is_news = doubts.is_unlisted || self.lost.is_none() && !doubts.silent.is_empty();
            self.shown = Some((doubts.clone(), if is_news { now + t * LAST_CHANCE } else { now }));
        }
        Ok(())
    }

    /// Notes what DNS and the other replicas have said since the order.
    //= docs/protocol.md#rp-19
    pub(super) fn survey(&mut self, now: Timestamp, setup: &ReplicaSetup, discovery: &Discovery) {
        let since = self.since;
        let is_fresh = discovery.listing.as_ref().is_some_and(|(it, _)| it.started_at >= since);
        let resolves = !discovery.listed().is_empty();
        self.was_listed |= is_fresh && discovery.leads_here();
        let mut others =
            discovery.peers.values().filter(|peer| !peer.is_silent && peer.reached_self_at.is_none());
        self.survey = if !is_fresh {
            Survey::Asking
        } else if setup.uses_dns() && now < self.dns_until && !(self.was_listed && resolves) {
            // An answer without this replica may also lack those that started with it.
            self.awaited_dns_at = Some(now);
            Survey::AwaitsDns
        } else if resolves
            // A replica with a wrong key would otherwise take a working cluster for a silent one.
            && discovery.mismatches().is_empty()
            && discovery.has_tried_other_family()
            && others.all(|peer| peer.response.as_ref().is_some_and(|response| response.asked_at >= since))
        {
            Survey::Done(ClusterDoubts { silent: discovery.silent(), is_unlisted: !self.was_listed })
        } else {
            Survey::Asking
        };
        if self.survey == Survey::Done(ClusterDoubts::default()) && self.awaited_dns_at.is_none() {
            // There is nothing to tell the operator, so the order needs no renewal.
            self.shown.get_or_insert_with(|| (ClusterDoubts::default(), since));
        }
        if let Some((shown, _)) = &mut self.shown {
            // That replica was not off after all, so its next silence needs the operator's word again.
            shown.silent.retain(|addr| discovery.response_at(addr).is_none());
        }
    }

    /// Returns from when a renewal accepts the survey, if the operator was shown all of it.
    fn accepted_from(&self) -> Option<Timestamp> {
        let (Survey::Done(doubts), Some((shown, from))) = (&self.survey, &self.shown) else { return None };
        doubts.silent.iter().all(|addr| shown.silent.binary_search(addr).is_ok()).then_some(*from)
    }

    /// Whether the operator vouches for every replica that is silent now.
    pub(super) fn vouches(&self) -> bool {
        self.accepted_from().is_some_and(|from| self.renewed_at >= from)
    }

    /// Returns what the order itself waits for.
    pub(super) fn waits_for(&self) -> Option<Wait> {
        match (&self.survey, &self.shown) {
            _ if self.has_seen_cluster => None,
            (Survey::AwaitsDns, _) => Some(Wait::DnsLag),
            (_, Some((doubts, from))) if self.renewed_at < *from && *doubts != ClusterDoubts::default() => {
                Some(Wait::LastChance(doubts.clone()))
            }
            _ => None,
        }
    }
}
