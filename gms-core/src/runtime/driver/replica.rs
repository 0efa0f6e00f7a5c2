//! The loop's work for a *replica*, a member whose cluster chooses its own voters.
//!
//! It passes the addresses of `--join any:` to the engine, publishes the engine's report, and logs
//! what the replica waits for. A normal start passes through several waits, so only one that lasts
//! is logged.
//!
//! Events name voters by their *seats*. A replica's seat is a random name that tells a user nothing,
//! so events get the member's name or address in its place.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use crate::event::search::Search;
use crate::event::{Event, JoinRefusal, SeedAnswer, Warning};
use crate::io::{Input, Update};
use crate::member::Member;
use crate::membership::replicas::ReplicaSetup;
use crate::membership::replicas::report::{ReplicaReport, Wait};
use crate::runtime::advertise;
use crate::runtime::interfaces::host_addresses;
use crate::runtime::listing::Lister;
use crate::runtime::request::RequestQueue;
use crate::runtime::resolve;
use crate::seeds::{SEEDS_MAX, SeedName};
use crate::time::Timestamp;

use super::Driver;

/// How long a wait must last to be logged.
const LOG_AFTER: Duration = Duration::from_millis(750);

/// What the driver keeps for a replica.
pub(super) struct Replica {
    lister: Lister,
    prefers_ipv4: bool,
    report: ReplicaReport,
    waits_since: Timestamp,
    logged: Option<Wait>,
    /// The gist of the last `Waiting` event.
    announced: Option<(SeedAnswer, Option<JoinRefusal>)>,
}

impl Replica {
    fn follow(&mut self, now: Timestamp, report: ReplicaReport) {
        if !is_same(report.waits_for.as_ref(), self.report.waits_for.as_ref()) {
            self.waits_since = now;
        }
        if report.waits_for.is_none() {
            (self.logged, self.announced) = (None, None);
        }
        if report.is_unlisted && !self.report.is_unlisted {
            tracing::warn!(target: "gms::replica", "{}: correct DNS or --advertise, or leave --trust-dns out", Wait::Unlisted);
        }
        if let (Some(at), None) = (report.second_cluster, self.report.second_cluster) {
            tracing::warn!(target: "gms::replica", "a second cluster works at {at}, so jobs may run twice: see `gms status`");
        }
        self.report = report;
    }

    fn log_wait(&mut self, now: Timestamp, me: &Member) {
        let Some(wait) = &self.report.waits_for else { return };
        if *wait == Wait::Looking
            || is_same(Some(wait), self.logged.as_ref())
            || now.since(self.waits_since) < LOG_AFTER
        {
            return;
        }
        let may_vote = ReplicaSetup::voters_of(me) != Some(0);
        let advice = match wait {
            Wait::NoCluster | Wait::LostMajority { .. } | Wait::Silent(_) | Wait::TooFew { .. }
                if !may_vote =>
            {
                Some(
                    "with --voters 0 it can't start a cluster, so see `gms status` at a replica that may vote",
                )
            }
            _ => advice(wait),
        };
        match advice {
            Some(advice) => tracing::warn!(target: "gms::replica", "{wait}: {advice}"),
            None => tracing::info!(target: "gms::replica", "{wait}"),
        }
        self.logged = Some(wait.clone());
    }
}

fn is_same(one: Option<&Wait>, other: Option<&Wait>) -> bool {
    // Several members of a working cluster answer in turn.
    one == other || matches!((one, other), (Some(Wait::Joining(_)), Some(Wait::Joining(_))))
}

/// Returns what an operator can do, unless the wait should end by itself.
const fn advice(wait: &Wait) -> Option<&'static str> {
    Some(match wait {
        Wait::NoCluster => "to start one, run `gms bootstrap` once",
        Wait::LostMajority { .. } => {
            "bring the others back, or run `gms bootstrap` if they are permanently gone"
        }
        Wait::Silent(_) => "wait until DNS drops them, or run `gms bootstrap` if they are permanently gone",
        Wait::TooFew { .. } => "start more replicas, or run `gms bootstrap`",
        Wait::Unresolved => "check DNS, or correct --join",
        Wait::Unlisted => "check DNS and --advertise",
        Wait::Mismatch(_) => "give all replicas the same settings",
        Wait::Disk => "check --state-dir",
        Wait::Looking | Wait::Joining(_) | Wait::Voters | Wait::RollCall(_) => return None,
    })
}

impl Driver {
    /// Starts to look for replicas at `--join any:`, and where the voters were before a restart.
    //= docs/protocol.md#rp-2
    pub(in crate::runtime) fn look_for_replicas(&mut self, prefers_ipv4: bool, queue: RequestQueue) {
        self.replica = Some(Replica {
            lister: Lister::new(resolve::system_lookup(), queue),
            prefers_ipv4,
            report: ReplicaReport::default(),
            waits_since: self.last_now,
            logged: None,
            announced: None,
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
        }
    }

    pub(super) fn publish_report(&mut self) {
        let (Some(replica), Some(report)) = (&mut self.replica, self.engine.replica_report(self.last_now))
        else {
            return;
        };
        if report != replica.report {
            self.shared.replica_report.store(Some(Arc::new(report.clone())));
            replica.follow(self.last_now, report);
        }
        if !self.engine.is_leaving() {
            replica.log_wait(self.last_now, &self.me);
        }
    }

    /// Returns a few listed addresses, from which a replica picks its own. Each costs the loop
    /// several system calls, and a name may have hundreds.
    pub(super) fn listed_sample(&self) -> Vec<SocketAddr> {
        let Some(replica) = &self.replica else { return Vec::new() };
        let listed = self.engine.listed();
        let mut listed = if replica.prefers_ipv4 { advertise::prefer_ipv4(listed) } else { listed };
        if listed.len() > SEEDS_MAX {
            let (own, bound) = (self.engine.setup().endpoint.addr, self.transport.endpoint().addr);
            let here = if self.follows_routes { host_addresses().unwrap_or_default() } else { Vec::new() };
            listed.sort_by_cached_key(|addr| {
                let leads_here = addr.port() == bound.port() && here.iter().any(|it| it.ip == addr.ip());
                (*addr != own, !leads_here, !advertise::speaks(bound.ip(), addr.ip()))
            });
            listed.truncate(SEEDS_MAX);
        }
        listed
    }

    /// Sums up the answers that a replica got. Returns `None` if they are those of fixed seeds.
    pub(super) fn search(&self, answers: &[(SeedName, SeedAnswer)]) -> Option<Search> {
        let hosts = &self.engine.setup().replica.as_ref()?.hosts;
        // Before a conversion, a replica waits for fixed seeds as any member does.
        let is_searching = self.engine.node().seeds().has_personal_seat();
        is_searching
            .then(|| Search::new(hosts, &self.engine.listed(), self.me.endpoint.addr, answers.to_vec()))
    }

    /// Announces an event of a replica in its user's terms.
    pub(super) fn announce_for_replica(&mut self, now: Timestamp, mut event: Event) {
        match &mut event {
            Event::QuorumLost(report) | Event::QuorumRegained(report) => {
                report.unreachable.iter_mut().for_each(|seat| self.name_holder(seat));
            }
            Event::ClockDiffers { seed, .. } | Event::SeedMisfit { seed, .. } => self.name_holder(seed),
            Event::Waiting { seeds, refusal } => {
                if let Some(search) = self.search(seeds)
                    && let Some(replica) = &mut self.replica
                {
                    // The rows change with each replica that comes or goes.
                    let gist = (search.gist.clone(), refusal.clone());
                    if replica.announced.replace(gist.clone()) == Some(gist) && refusal.is_none() {
                        return;
                    }
                    *seeds = search.into_seeds();
                }
            }
            _ => {}
        }
        self.announce(now, event);
    }

    pub(super) fn name_holders_in(&self, warnings: &mut [Warning]) {
        use Warning::{SchedulesNotStored, SchedulesWait, SeedsLag};
        for warning in warnings {
            if let SchedulesWait(seats) | SchedulesNotStored(seats) | SeedsLag(seats) = warning {
                seats.iter_mut().for_each(|seat| self.name_holder(seat));
            }
        }
    }

    fn name_holder(&self, seat: &mut SeedName) {
        let node = self.engine.node();
        let holder = node.view().and_then(|view| view.holders().nth(view.seeds().seat(seat)?)?);
        let name = holder.map(|it| it.name.clone()).or_else(|| Some(node.address_of_seat(seat)?.to_string()));
        *seat = seat.shown(name.as_deref());
    }
}
