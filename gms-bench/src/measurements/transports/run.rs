//! Measures one transport, for `gms-bench transports`.
//!
//! A run forms a cluster and measures its idle cost. Then it kills a member and loses a host, in
//! turn. After each fault a new member joins on a new host, so every sample has the same size.
//! The victim is the oldest member without a vote. Last, the run kills the coordinator.

use std::path::PathBuf;
use std::time::Duration;

use rustix::process::Signal;
use serde::Serialize;

use crate::harness::routed::{Link, Probed, Routed, Routing};
use crate::harness::{self, Carrier, Failure, Hosts, Interrupt, Net, Ticks, nanos, now, phase, tell, time};
use crate::measurements::scale::crowd::{Crowd, Plan, SEEDS, Seen, seconds};
use crate::measurements::scale::harm::Harm;
use crate::measurements::scale::idle::{self, Cost};

/// The number of kills, and of lost hosts.
pub(super) const SAMPLES: usize = 5;
/// The default patience in member timeouts. A lost host takes 1.25.
pub(super) const PATIENCE_TIMEOUTS: u32 = 4;
/// No fault begins once a run has taken this many times its patience. With the defaults, two runs
/// then end within five minutes, however slow the network.
const BUDGET: u32 = 5;

/// What both runs share.
#[derive(Debug)]
pub(super) struct Setup {
    pub(super) members: usize,
    pub(super) link: Link,
    pub(super) member_timeout: Duration,
    pub(super) patience: Duration,
    pub(super) gms: PathBuf,
    pub(super) interrupt: Interrupt,
}

impl Setup {
    fn heartbeat_interval(&self) -> Duration {
        self.member_timeout / 5
    }
}

/// The results for one transport. Each time is in seconds, until the last member knew.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Run {
    pub(super) transport: Carrier,
    /// Why the run ended early.
    pub(super) failure: Option<String>,
    pub(super) kill_s: Vec<f64>,
    /// Has at most one sample, because three voters can lose only one.
    pub(super) coordinator_kill_s: Vec<f64>,
    /// For a member that got no warning of a lost host, the removal counts.
    pub(super) warning_s: Vec<f64>,
    /// How often that happened.
    pub(super) unwarned: usize,
    pub(super) removal_s: Vec<f64>,
    /// From the start of the process.
    pub(super) join_s: Vec<f64>,
    /// How long the formed cluster was watched for the next three counts.
    pub(super) watched_s: f64,
    /// How often a healthy member was warned of another.
    pub(super) false_warnings: usize,
    pub(super) healthy_removed: usize,
    /// Healthy members that lost contact with the majority, and so their lease.
    pub(super) healthy_isolated: usize,
    pub(super) member: Option<Cost>,
    pub(super) voter: Option<Cost>,
    pub(super) probes: Probed,
    pub(super) router: Routing,
    /// The use of all the machine's processors, by any program.
    pub(super) cpu_busy_percent: u64,
    pub(super) cpu_stolen_percent: u64,
}

/// Why a run can't go on.
enum Stop {
    /// The cluster did not do this in time, which is a result.
    Missed(String),
    Failed(Failure),
}

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

impl Run {
    pub(super) fn measure(setup: &Setup, transport: Carrier) -> Result<Self, Failure> {
        let mut run = Self { transport, ..Self::default() };
        run.tell(&format!("starting {} members", setup.members));
        let hosts = setup.members + 2 * SAMPLES;
        let common = harness::Setup::on_loopback(Some(setup.gms.clone()), hosts, setup.member_timeout)?;
        let mut cluster = Hosts::new(harness::Setup { transport, ..common }, setup.interrupt.clone())?;
        cluster.net = Net::Routed(Routed::new(hosts, setup.link, &setup.interrupt)?);
        let begun = now();
        let ticks = Ticks::now();
        let mut crowd = Crowd::start(cluster, Plan::one_per_host(setup.members, setup.patience))?;
        match run.sample(setup, &mut crowd, begun) {
            Ok(()) => {}
            Err(Stop::Missed(what)) => {
                run.tell(&what);
                run.failure = Some(what);
            }
            Err(Stop::Failed(failure)) => return Err(failure),
        }
        crowd.finish()?;
        // Starting all members on one machine can starve them, which says nothing about the network.
        let formed_at = crowd.seen.iter().take(setup.members).filter_map(|seen| seen.whole_at).max();
        let since = formed_at.filter(|_| run.member.is_some()).unwrap_or(begun);
        run.watched_s = seconds(since, now());
        run.cpu_busy_percent = ticks.percent_since(|ticks| ticks.busy);
        run.cpu_stolen_percent = ticks.percent_since(|ticks| ticks.stolen);
        (run.probes, run.router) = crowd.net().routed()?.finish()?;
        let harm = Harm::of(&crowd.seen, &crowd.lost_at);
        run.false_warnings = harm.false_warnings.iter().filter(|(_, at)| *at >= since).count();
        [run.healthy_removed, run.healthy_isolated] =
            [&harm.removed, &harm.isolated].map(|harmed| harmed.values().filter(|at| **at >= since).count());
        if run.failure.is_some() || run.healthy_removed > 0 {
            crowd.keep_evidence(harm.entries())?;
        }
        Ok(run)
    }

    fn sample(&mut self, setup: &Setup, crowd: &mut Crowd, begun: u64) -> Result<(), Stop> {
        let formed = wait(setup, crowd, "the cluster did not form", begun, |seen| seen.whole_since)?;
        self.tell(&format!("formed after {}, now idling", time(formed)));
        // Starting all members at once delays the router, but spoils no sample.
        crowd.net().routed()?.reset_lateness();
        // The last handshakes and retransmissions are no idle cost.
        crowd.watch(setup.heartbeat_interval() * 3)?;
        // Heartbeats repeat after three intervals. Voters remove no silent member in their first
        // 1.25 member timeouts, and this outlasts those too.
        let (voter, member) = idle::measure(crowd, setup.heartbeat_interval() * 6)?;
        self.voter = Some(voter);
        self.member = Some(member);
        let budget = setup.patience.max(setup.member_timeout * PATIENCE_TIMEOUTS) * BUDGET;
        for round in 0..2 * SAMPLES {
            if now() > begun + nanos(budget) {
                self.tell(&format!("out of time after {round} faults: for more, raise --patience"));
                return Ok(());
            }
            let victim = SEEDS + round;
            wait_for_phase(setup, crowd, victim, phase::of(round / 2, SAMPLES))?;
            let fault = if round % 2 == 0 {
                self.kill(setup, crowd, victim)?
            } else {
                self.lose_host(setup, crowd, victim)?
            };
            let started = now();
            crowd.add()?;
            let is_new = |seen: &Seen| seen.whole_since.filter(|at| *at >= started);
            let joined = wait(setup, crowd, "not all listed a new member", started, is_new)?;
            self.join_s.push(joined);
            self.tell(&format!("{} of {}: {fault}, a join {}", round + 1, 2 * SAMPLES, time(joined)));
        }
        self.kill_coordinator(setup, crowd)
    }

    fn kill_coordinator(&mut self, setup: &Setup, crowd: &mut Crowd) -> Result<(), Stop> {
        let Some(victim) = crowd.seen[0].coordinator else { return Ok(()) };
        wait_for_phase(setup, crowd, victim, phase::of(0, 1))?;
        crowd.end(&[victim], Signal::KILL)?;
        let begun = crowd.lost_at[&victim];
        let missed = "not all noticed the coordinator's kill";
        let removed = wait(setup, crowd, missed, begun, |seen| seen.removed(victim, begun))?;
        self.coordinator_kill_s.push(removed);
        self.tell(&format!("a kill of the coordinator {}", time(removed)));
        Ok(())
    }

    /// Takes a sample, and describes it.
    fn kill(&mut self, setup: &Setup, crowd: &mut Crowd, victim: usize) -> Result<String, Stop> {
        crowd.end(&[victim], Signal::KILL)?;
        let begun = crowd.lost_at[&victim];
        let removed =
            wait(setup, crowd, "not all noticed a kill", begun, |seen| seen.removed(victim, begun))?;
        self.kill_s.push(removed);
        Ok(format!("a kill {}", time(removed)))
    }

    /// Takes a sample, and describes it.
    fn lose_host(&mut self, setup: &Setup, crowd: &mut Crowd, victim: usize) -> Result<String, Stop> {
        crowd.net().routed()?.cut_off(victim);
        // Nobody can see this death. It keeps the victim from using the others' processors.
        crowd.end(&[victim], Signal::KILL)?;
        let begun = crowd.lost_at[&victim];
        let removed =
            wait(setup, crowd, "not all removed a lost host", begun, |seen| seen.removed(victim, begun))?;
        let mut last = begun;
        for seen in crowd.survivors().map(|place| &crowd.seen[place]) {
            let warned = seen.warned(victim, begun);
            self.unwarned += usize::from(warned.is_none());
            last = last.max(warned.or_else(|| seen.removed(victim, begun)).unwrap_or(begun));
        }
        let warned = seconds(begun, last);
        self.warning_s.push(warned);
        self.removal_s.push(removed);
        Ok(format!("a lost host's warning {}, its removal {}", time(warned), time(removed)))
    }

    /// Whether time ran out before the last sample, although the cluster missed nothing.
    pub(super) const fn is_cut_short(&self) -> bool {
        self.failure.is_none() && self.removal_s.len() < SAMPLES
    }

    fn tell(&self, text: &str) {
        tell(&format!("{}: {text}", self.transport.text()));
    }
}

/// Returns the seconds from `begun` until the last survivor's `moment`.
fn wait(
    setup: &Setup,
    crowd: &mut Crowd,
    missed: &str,
    begun: u64,
    moment: impl Fn(&Seen) -> Option<u64>,
) -> Result<f64, Stop> {
    let missed = || Stop::Missed(format!("{missed} within {}", humantime::format_duration(setup.patience)));
    Ok(seconds(begun, crowd.last(moment)?.ok_or_else(missed)?))
}

/// Waits for a fault's moment. It comes at least one interval after the last join, when that traffic is over.
fn wait_for_phase(setup: &Setup, crowd: &Crowd, victim: usize, phase: f64) -> Result<(), Failure> {
    let interval = nanos(setup.heartbeat_interval());
    let rested_at = crowd.seen[victim].whole_since.unwrap_or(0) + interval;
    let heartbeat = crowd.estimate_heartbeat(victim);
    crowd.sleep_until(phase::next_moment(heartbeat, interval, phase, rested_at.max(now())))
}
