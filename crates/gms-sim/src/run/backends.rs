//! Harms the backends of a load balancer, or its own link, and judges where it sends requests.
//!
//! The promise has two halves: a host that can't answer requests gets none, and no fault takes a healthy
//! host out. Each row is one kind of fault. All hosts must serve again soon after it. T is the member timeout.

mod loss;

use std::collections::BTreeSet;
use std::time::Duration;

use fastrand::Rng;
use gms_core::engine::Command;
use gms_core::member::HEALTH_TAG;

use crate::coverage::DEADLINES;
use crate::network::Host;
use crate::process::Process;
use crate::scenario::{Fault, Row};
use crate::world::World;

use super::Run;
use super::outages::{SERVES_AGAIN, settle};

/// The rows that this module plays.
pub(crate) const ROWS: [Row; 7] = [
    Row::LossyBackend,
    Row::DeafBackend,
    Row::MildLoss,
    Row::SharedLoss,
    Row::FlappingRack,
    Row::FailingChecks,
    Row::JointRestart,
];
/// Up to this size, all members exchange heartbeats by default.
const MESH_MAX: usize = 32;

/// One row in progress.
struct Site<'a, 'b> {
    run: &'a mut Run<'b>,
    rng: Rng,
    row: Row,
    t: Duration,
    /// The follower's host.
    balancer: Host,
    /// All other hosts, in random order.
    backends: Vec<Host>,
    /// What is being done to them, for the report.
    fault: String,
}

pub(super) fn judge(run: &mut Run<'_>, row: Row, mut rng: Rng) -> Option<()> {
    let mut backends = run.world.heal_all();
    settle(run, &backends)?;
    rng.shuffle(&mut backends);
    let balancer = backends.pop()?;
    run.world.follow_list_on(balancer);
    let t = run.world.scenario().member_timeout;
    let mut site = Site { run, rng, row, t, balancer, backends, fault: String::from("no fault") };
    site.run.pass(t.mul_f64(2.5 + site.rng.f64()))?;
    site.heal()?;
    match row {
        Row::LossyBackend => site.lossy_backend(),
        Row::DeafBackend => site.deaf_backend(),
        Row::MildLoss => site.mild_loss(),
        Row::SharedLoss => site.shared_loss(),
        Row::FlappingRack => site.flapping_rack(),
        Row::FailingChecks => site.failing_checks(),
        Row::JointRestart => site.joint_restart(),
        other => unreachable!("{other} is not about backends"),
    }?;
    site.heal()
}

impl Site<'_, '_> {
    /// A backend sends, but hears nothing, several times.
    fn deaf_backend(&mut self) -> Option<()> {
        let host = self.backends[0];
        let healthy = self.backends[1..].to_vec();
        // In a larger view, a ring neighbour may have no reason to notice that it misses one peer.
        let only_misses_balancer = self.backends.len() < MESH_MAX && self.rng.bool();
        let fault = if only_misses_balancer {
            Fault::Cut { from: self.balancer, to: host }
        } else {
            Fault::HostLoss { host, inward: 1.0, outward: 0.0 }
        };
        self.fault = format!("{fault:?}");
        for _ in 0..self.rng.u32(2..=3) {
            self.run.world.inflict(fault.clone());
            self.keep(self.t, &healthy)?;
            self.forbid(self.t.mul_f64(1.4), "a deaf host serves", |list| list.contains(&host))?;
            self.heal()?;
            self.run.pass(self.t.mul_f64(2.0 * self.rng.f64()))?;
        }
        Some(())
    }

    /// A few backends stall or lose their network again and again, but never for long enough to be removed.
    fn flapping_rack(&mut self) -> Option<()> {
        let mut healthy = self.backends.clone();
        let rack = healthy.split_off(healthy.len() - (healthy.len() / 3).max(1));
        let stalls = self.rng.bool();
        self.fault = format!("the hosts {rack:?} {}", if stalls { "stall" } else { "are cut off" });
        // That is the next heartbeat, or the next poll.
        let returns_within = self.t.mul_f64(if self.backends.len() < MESH_MAX { 0.22 } else { 0.62 });
        for _ in 0..self.rng.u32(3..=6) {
            for &host in &rack {
                self.run.world.inflict(if stalls { Fault::Stop { host } } else { Fault::Down { host } });
            }
            let outage = self.t.mul_f64(0.1 + 0.5 * self.rng.f64());
            self.keep(outage, &healthy)?;
            self.run.world.inflict(Fault::Heal);
            self.keep(returns_within, &healthy)?;
            let rest = self.t.mul_f64(0.3 + self.rng.f64());
            self.keep(rest, &self.backends.clone())?;
        }
        Some(())
    }

    /// The health checks of a pool fail one by one, and then one passes again.
    fn failing_checks(&mut self) -> Option<()> {
        let pool = self.form_pool()?;
        self.fault = format!("the checks of {pool:?} fail in turn");
        for (index, &host) in pool.iter().enumerate() {
            self.set_tags(host, &[POOL, (HEALTH_TAG, "failing")]);
            // If all fail, the checks are probably wrong.
            let passing = &pool[index + 1..];
            self.expect(if passing.is_empty() { &pool } else { passing })?;
        }
        self.set_tags(pool[0], &[POOL, (HEALTH_TAG, "passing")]);
        self.expect(&pool[..1])?;
        self.dissolve_pool(&pool);
        Some(())
    }

    /// The balancer's member restarts together with another one. With members only, DNS lists just these two.
    fn joint_restart(&mut self) -> Option<()> {
        let is_members_only = self.run.world.scenario().is_members_only();
        let mut untouched = self.backends.clone();
        let place = untouched.iter().position(|it| is_members_only || self.may_restart_too(*it))?;
        let pair = [untouched.remove(place), self.balancer];
        self.fault = format!("the hosts {pair:?} restart");
        if is_members_only {
            let omits = untouched.clone();
            self.run.world.inflict(Fault::Dns { lag: Duration::ZERO, fails: 0.0, lacks: 0.0, omits });
            self.keep(self.t * 2, &untouched)?;
        }
        let is_graceful = self.rng.bool();
        for host in pair {
            self.run.world.inflict(if is_graceful {
                Fault::ShutDown { host }
            } else {
                Fault::Crash { host }
            });
            let gap = self.t.mul_f64(0.02 * self.rng.f64());
            self.keep(gap, &untouched)?;
        }
        let downtime = self.t.mul_f64(1.5 * self.rng.f64());
        self.keep(downtime, &untouched)?;
        for host in pair {
            self.run.world.inflict(Fault::Restart { host, elsewhere: false });
        }
        self.keep(self.t * 4, &untouched)
    }

    /// Whether the cluster needs no operator if `host` restarts with the balancer's member.
    fn may_restart_too(&self, host: Host) -> bool {
        let world = &*self.run.world;
        let votes = |it: &&Process| it.view().is_some_and(|view| view.is_voter(&it.member.id));
        let voters = Vec::from_iter(world.up().filter(votes).map(Process::host));
        !voters.contains(&host) || !voters.contains(&self.balancer) || world.can_resume(&voters)
    }

    /// Tags up to four backends, a minority of all hosts if possible, and has the balancer follow only those.
    fn form_pool(&mut self) -> Option<Vec<Host>> {
        let pool = self.backends[..(self.backends.len() / 2).clamp(3, 4)].to_vec();
        for &host in &pool {
            self.set_tags(host, &[POOL]);
        }
        self.run.world.follow_pool_on(self.balancer, owned(&[POOL]));
        self.expect(&pool)?;
        Some(pool)
    }

    fn dissolve_pool(&mut self, pool: &[Host]) {
        for &host in pool {
            self.set_tags(host, &[]);
        }
        self.run.world.follow_list_on(self.balancer);
    }

    fn set_tags(&mut self, host: Host, tags: &[(&str, &str)]) {
        self.run.world.command_on(host, Command::SetTags(owned(tags)));
    }

    /// Ends the fault, and demands that all hosts serve in time.
    fn heal(&mut self) -> Option<()> {
        self.run.world.inflict(Fault::Heal);
        self.run.pass(self.t.mul_f64(SERVES_AGAIN))?;
        let all = self.backends.clone();
        self.forbid(Duration::ZERO, "a host serves late", |list| all.iter().any(|it| !list.contains(it)))
    }

    /// Demands that the list is exactly `hosts` after T/2.
    fn expect(&mut self, hosts: &[Host]) -> Option<()> {
        self.run.pass(self.t / 2)?;
        let hosts = BTreeSet::from_iter(hosts.iter().copied());
        self.forbid(Duration::ZERO, &format!("the list is not {hosts:?}"), |list| *list != hosts)
    }

    /// Lets `span` pass, in which the `healthy` hosts must serve.
    fn keep(&mut self, span: Duration, healthy: &[Host]) -> Option<()> {
        self.forbid(span, "a healthy host is dropped", |list| healthy.iter().any(|it| !list.contains(it)))
    }

    /// Lets `span` pass, and looks after every event whether the list `is_wrong`.
    fn forbid(
        &mut self,
        span: Duration,
        what: &str,
        is_wrong: impl Fn(&BTreeSet<Host>) -> bool,
    ) -> Option<()> {
        let balancer = self.balancer;
        let end = self.run.world.now() + span;
        let is_broken = self.run.until(end, |world: &World| is_wrong(world.serving_on(balancer)))?;
        self.demand(!is_broken, what)
    }

    fn demand(&mut self, holds: bool, what: &str) -> Option<()> {
        let Self { balancer, row, fault, .. } = &*self;
        let list = self.run.world.serving_on(*balancer);
        let breach = (!holds)
            .then(|| format!("{what}: the follower of m{balancer} has {list:?} (row {row}, {fault})"));
        self.run.judge(DEADLINES, breach)
    }
}

/// The tag of a pool.
const POOL: (&str, &str) = ("service", "web");

fn owned(tags: &[(&str, &str)]) -> Vec<(String, String)> {
    tags.iter().map(|&(key, value)| (key.into(), value.into())).collect()
}
