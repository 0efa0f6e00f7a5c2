//! Adds the quirks of a real deployment, or *site*, to a generated scenario.
//!
//! The quirks are background packet loss, firewalls that block TCP, port proxies, and operators who
//! change the seed list. They are drawn independently of the scenario's other faults, so that each
//! quirk meets every kind of fault.
//!
//! The other generators also use `Site`, to place faults at random hosts and times.

use std::time::Duration;

use fastrand::Rng;

use crate::network::{Host, MILD_LOSS};
use crate::scenario::{Fault, Scenario, Step, Transport};

/// Adds a random set of quirks to `scenario`.
pub(super) fn add(scenario: &mut Scenario) {
    let rng = Rng::with_seed(scenario.seed ^ 0x7369_7465_0000_0000);
    let mut site = Site { scenario, rng };
    if site.rng.u32(0..4) == 0 {
        site.scenario.network.loss = MILD_LOSS * site.rng.f64();
    }
    if site.scenario.transport == Transport::Quic && site.rng.bool() {
        for host in 0..site.scenario.members {
            // Block the idle TCP connections (watches) whose closing would reveal a crash.
            site.push(Duration::ZERO, Fault::DropWatches { host, on: true });
        }
    }
    if site.rng.u32(0..5) == 0 {
        site.proxies();
    }
    // A cluster refuses to change its seed list while a member has a wrong one, so try that only if
    // no host has its own list.
    if site.scenario.lists.is_empty() {
        match site.rng.u32(0..8) {
            0..=1 => site.seed_changes(),
            2 if site.scenario.seeds > 1 => site.recovery(),
            _ => {}
        }
    }
}

/// Adds faults to a scenario in any order. The caller sorts them by time afterwards.
pub(super) struct Site<'a> {
    pub(super) scenario: &'a mut Scenario,
    pub(super) rng: Rng,
}

impl Site<'_> {
    /// Adds a fault, unless `at` lies after the end of the run.
    pub(super) fn push(&mut self, at: Duration, fault: Fault) {
        if at <= self.scenario.run_for {
            self.scenario.faults.push(Step { at, fault });
        }
    }

    /// Picks the host of a random member.
    pub(super) fn host(&mut self) -> Host {
        self.rng.usize(0..self.scenario.members)
    }

    /// A random duration of up to `timeouts` member timeouts.
    pub(super) fn up_to(&mut self, timeouts: u32) -> Duration {
        self.scenario.member_timeout * self.rng.u32(0..timeouts * 1_000) / 1_000
    }

    /// Some members run behind proxies, which die and start again.
    fn proxies(&mut self) {
        for _ in 0..self.rng.u32(1..=3) {
            let (host, dies, stays_dead) = (self.host(), self.up_to(15), self.up_to(4));
            self.push(Duration::ZERO, Fault::Proxy { host, transparent: false });
            self.push(dies, Fault::KillProxy { host });
            self.push(dies + stays_dead, Fault::Proxy { host, transparent: false });
        }
    }

    /// The operator adds and removes seeds, and restarts all members after each change.
    fn seed_changes(&mut self) {
        let mut seeds: Vec<Host> = (0..self.scenario.seed_count()).collect();
        let mut at = Duration::ZERO;
        for _ in 0..self.rng.u32(1..=3) {
            at += self.up_to(4);
            let (host, by) = (self.host(), self.host());
            if seeds.contains(&host) {
                seeds.retain(|seed| *seed != host);
                self.push(at, Fault::RemoveSeed { host, by });
            } else {
                seeds.push(host);
                self.push(at, Fault::AddSeed { host, by });
            }
            at += self.scenario.member_timeout;
            for host in 0..self.scenario.members {
                at += self.up_to(1) / 2;
                self.push(at, Fault::Restart { host, elsewhere: false });
            }
        }
    }

    /// At least half of the seeds are lost for good, and the operator goes on without them.
    fn recovery(&mut self) {
        let mut survivors: Vec<Host> = (0..self.scenario.seed_count()).collect();
        self.rng.shuffle(&mut survivors);
        let lost = survivors.split_off(survivors.len() / 2);
        let (at, noticed_after) = (self.up_to(10), self.up_to(3));
        self.scenario.faults.retain(|step| match step.fault {
            Fault::Start { host } | Fault::Restart { host, .. } => step.at < at || !lost.contains(&host),
            _ => true,
        });
        for &host in &lost {
            self.push(at, Fault::Down { host });
            self.push(at, Fault::Crash { host });
        }
        self.push(at + noticed_after, Fault::Recover { host: survivors[0], lost });
    }
}
