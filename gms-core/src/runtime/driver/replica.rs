//! The loop's work for a *replica*, a member whose cluster chooses its own voters.
//!
//! It passes the addresses of `--join any:` to the engine, publishes the engine's report, and logs
//! what the replica waits for. A normal start passes through several waits, so only one that lasts
//! is logged.
//!
//! Events name voters by their *seats*. A replica's seat is a random name that tells a user nothing,
//! so events get the member's name or address in its place.
//!
//! A replica that changes clusters waits for its former members to follow. Hooks build
//! their lists from events, so the views of that time are announced as one, at its end.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use crate::event::{Event, JoinRefusal, Search, SeedAnswer, State, ViewChange, Warning};
use crate::io::{Input, Update};
use crate::member::Member;
use crate::membership::replicas::ReplicaSetup;
use crate::membership::replicas::advice::DEAD_END;
use crate::membership::replicas::report::{ReplicaReport, Wait};
use crate::runtime::address::advertise;
use crate::runtime::address::interfaces::{host_addresses, route_to};
use crate::runtime::address::resolve;
use crate::runtime::listing::Lister;
use crate::runtime::request::RequestQueue;
use crate::runtime::shared::Shared;
use crate::seeds::{SEEDS_MAX, SeedName};
use crate::time::Timestamp;
use crate::view::View;

use super::Driver;

/// How long a wait must last to be logged.
const LOG_AFTER: Duration = Duration::from_millis(750);

/// What the driver keeps for a replica.
pub(super) struct ReplicaDriver {
    lister: Lister,
    prefers_ipv4: bool,
    /// An address of the cluster whose IP family this replica has taken, or would like to.
    family_of: Option<SocketAddr>,
    report: ReplicaReport,
    waits_since: Timestamp,
    logged: Option<ReplicaReport>,
    /// The gist of the last `Waiting` event.
    announced: Option<(SeedAnswer, Option<JoinRefusal>)>,
    /// The newest view since a rejoin that has not been announced yet.
    withheld: Option<Arc<View>>,
}

impl ReplicaDriver {
    fn follow(&mut self, now: Timestamp, report: ReplicaReport) {
        if !is_same(&report, &self.report) {
            self.waits_since = now;
        }
        if report.waits_for.is_none() {
            (self.logged, self.announced) = (None, None);
        }
        if self.report.other_timing.is_none()
            && let Some((what, _)) = report.explain_timing()
        {
            tracing::warn!(target: "gms::replica", "{what}");
        }
        if report.is_unlisted && !self.report.is_unlisted {
            tracing::warn!(target: "gms::replica", "{}: correct DNS or --advertise, or leave --trust-dns out", Wait::Unlisted);
        }
        if report.is_dead_end && !self.report.is_dead_end {
            tracing::warn!(target: "gms::replica", "{}: {}", DEAD_END.0, DEAD_END.1);
        }
        self.report = report;
    }

    fn log_wait(&mut self, now: Timestamp, me: &Member, shared: &Shared) {
        let Some(wait) = &self.report.waits_for else { return };
        if *wait == Wait::Looking
            || self.logged.as_ref().is_some_and(|logged| is_same(logged, &self.report))
            || now.since(self.waits_since) < LOG_AFTER
        {
            return;
        }
        let own = shared.own_settings();
        let wait = self.report.explain_wait(&own).unwrap_or_default();
        match (self.report.advice(&own, ReplicaSetup::voters_of(me) != Some(0)), &self.report.census) {
            (Some(advice), Some(census)) => {
                tracing::warn!(target: "gms::replica", "{wait}. {census} Next: {advice}")
            }
            (Some(advice), None) => tracing::warn!(target: "gms::replica", "{wait}: {advice}"),
            (None, _) => tracing::info!(target: "gms::replica", "{wait}"),
        }
        self.logged = Some(self.report.clone());
    }
}

/// Logs the steps by which two clusters become one.
fn log_reunion(old: &ReplicaReport, new: &ReplicaReport, members_only: bool) {
    let [before, now] = [old, new].map(|report| report.meeting.as_ref().map(|it| (it.cluster, &it.obstacle)));
    if (old.second_cluster.is_none() || before != now)
        && let Some((what, next)) = new.explain_second_cluster(members_only)
    {
        tracing::warn!(target: "gms::replica", "{what} Next: {next}");
    }
    if let Some(token) = new.lifted_to
        && new.lifted_to != old.lifted_to
        && !members_only
    {
        tracing::warn!(target: "gms::replica", "the cluster has lifted its tokens to {}, above another cluster's: its jobs restart, and its leases and locks end", token.0);
    }
    if new.awaits_former_members && !old.awaits_former_members {
        tracing::info!(target: "gms::replica", "this replica has changed clusters, and withholds its list while its former members may follow");
    }
}

/// Whether both reports have the same wait, with the same advice.
fn is_same(one: &ReplicaReport, other: &ReplicaReport) -> bool {
    match (&one.waits_for, &other.waits_for) {
        // Several members of a working cluster answer in turn.
        (Some(Wait::Joining(_)), Some(Wait::Joining(_))) => true,
        (first, second) => first == second && one.has_silent() == other.has_silent(),
    }
}

impl Driver {
    /// Starts to look for replicas at `--join any:`, and where the voters were before a restart.
    //= docs/protocol.md#rp-2
    pub(in crate::runtime) fn look_for_replicas(&mut self, prefers_ipv4: bool, queue: RequestQueue) {
        self.replica = Some(ReplicaDriver {
            lister: Lister::new(resolve::system_lookup(), queue),
            prefers_ipv4,
            family_of: None,
            report: ReplicaReport::default(),
            waits_since: self.last_now,
            logged: None,
            announced: None,
            withheld: None,
        });
        if let Some(last) = &self.last_addresses {
            let voters = last.other_voters();
            self.handle_input(self.last_now, Input::Update(Update::LastSeedAddresses(voters)));
        }
        self.shared.replica_report.store(Some(Arc::default()));
        self.publish_report();
    }

    pub(super) fn follow_listing(&mut self, now: Timestamp) {
        if let Some(replica) = &mut self.replica {
            replica.lister.serve(now, &mut self.engine);
            // The replica would otherwise join with its present address, which some members can't reach.
            //= docs/protocol.md#rp-20
            if let Some(cluster) = self.engine.cluster_of_other_family()
                && replica.family_of.replace(cluster).map(|it| it.is_ipv4()) != Some(cluster.is_ipv4())
            {
                self.addresses.next_check = now;
            }
        }
    }

    pub(super) fn publish_report(&mut self) {
        let (Some(replica), Some(report)) = (&mut self.replica, self.engine.replica_report(self.last_now))
        else {
            return;
        };
        if report != replica.report {
            self.shared.replica_report.store(Some(Arc::new(report.clone())));
            log_reunion(&replica.report, &report, self.shared.members_only);
            if let Some(view) = self.engine.node().view() {
                self.log.handle_report(&report, view.len(), &self.me, &self.shared);
            }
            replica.follow(self.last_now, report);
        }
        if !self.engine.is_leaving() {
            replica.log_wait(self.last_now, &self.me, &self.shared);
        }
    }

    /// Returns a few listed addresses, from which a replica picks its own. Each costs the loop
    /// several system calls, and a name may have hundreds.
    pub(super) fn listed_sample(&self) -> Vec<SocketAddr> {
        let Some(replica) = &self.replica else { return Vec::new() };
        let listed = self.engine.listed();
        let bound = self.transport.endpoint().addr;
        let is_usable = |at: &SocketAddr| advertise::speaks(bound.ip(), at.ip()) && route_to(*at).is_some();
        let mut listed = match replica.family_of.filter(is_usable) {
            Some(cluster) => {
                listed.into_iter().filter(|it| it.is_ipv4() == cluster.is_ipv4()).chain([cluster]).collect()
            }
            None if replica.prefers_ipv4 => advertise::prefer_ipv4(listed),
            None => listed,
        };
        if listed.len() > SEEDS_MAX {
            let own = self.engine.setup().endpoint.addr;
            let here = if self.may_move { host_addresses().unwrap_or_default() } else { Vec::new() };
            listed.sort_by_cached_key(|addr| {
                let leads_here = addr.port() == bound.port() && here.iter().any(|it| it.ip == addr.ip());
                (*addr != own, !leads_here, !advertise::speaks(bound.ip(), addr.ip()))
            });
            listed.truncate(SEEDS_MAX);
        }
        listed
    }

    /// Announces an event of a replica in its user's terms.
    pub(super) fn announce_for_replica(&mut self, now: Timestamp, mut event: Event) {
        self.release_view(now);
        match &mut event {
            Event::Reunited(_) => self.shared.counters.reunions.add_one(),
            Event::QuorumLost(report) | Event::QuorumRegained(report) => {
                report.unreachable.iter_mut().for_each(|seat| self.name_voter(seat));
            }
            Event::ClockDiffers { seed, .. } | Event::SeedMisfit { seed, .. } => self.name_voter(seed),
            Event::Waiting { search: Search::Replicas { gist, .. }, refusal } => {
                // The answers change with each replica that comes or goes.
                let news = (gist.clone(), refusal.clone());
                let announced = self.replica.as_mut().and_then(|it| it.announced.replace(news.clone()));
                if announced == Some(news) && refusal.is_none() {
                    return;
                }
            }
            _ => {}
        }
        self.announce(now, event);
    }

    fn awaits_former_members(&self) -> bool {
        self.replica.as_ref().is_some_and(|it| it.report.awaits_former_members)
            || self.engine.node().roster.awaits_members(self.last_now)
    }

    /// Keeps the event's view, if readers must not see it yet.
    pub(super) fn withholds(&mut self, event: &Event) -> bool {
        let awaits = self.awaits_former_members();
        // Several views may arrive in one batch. The roster judges the last, and the first may lack members.
        let newest = self.engine.node().view().filter(|_| self.shared.members_only);
        let is_superseded = |view: &View| newest.is_some_and(|newest| newest.token() != view.token());
        let Some(ReplicaDriver { withheld, .. }) = &mut self.replica else { return false };
        *withheld = match event {
            Event::Rejoined { view } => (awaits || is_superseded(view)).then(|| Arc::clone(view)),
            Event::ViewInstalled(change) if withheld.is_some() => Some(Arc::clone(&change.view)),
            Event::Excluded { .. } => None,
            _ => return false,
        };
        withheld.is_some()
    }

    /// Announces a withheld rejoin once the list is current, as if the member had joined in this view.
    pub(super) fn release_view(&mut self, now: Timestamp) {
        let awaits = self.awaits_former_members();
        let Some(replica) = &mut self.replica else { return };
        let is_current = |view: &mut Arc<View>| {
            !awaits
                && matches!(self.engine.state(), State::Member | State::Resting)
                && self.engine.node().view().is_some_and(|newest| newest.token() == view.token())
        };
        let Some(view) = replica.withheld.take_if(is_current) else { return };
        let change = ViewChange::first(&view);
        self.installed = Some(Arc::clone(&view));
        self.announce(now, Event::Rejoined { view });
        self.announce(now, Event::ViewInstalled(Arc::new(change)));
    }

    pub(super) fn name_voters_in(&self, warnings: &mut [Warning]) {
        use Warning::{SchedulesNotStored, SchedulesWait, SeedsLag};
        for warning in warnings {
            if let SchedulesWait(seats) | SchedulesNotStored(seats) | SeedsLag(seats) = warning {
                seats.iter_mut().for_each(|seat| self.name_voter(seat));
            }
        }
    }

    fn name_voter(&self, seat: &mut SeedName) {
        let node = self.engine.node();
        let voter = node.view().and_then(|view| view.voters_by_seat().nth(view.seeds().seat(seat)?)?);
        let name = voter.map(|it| it.name.clone()).or_else(|| Some(node.address_of_seat(seat)?.to_string()));
        *seat = seat.shown(name.as_deref());
    }
}
