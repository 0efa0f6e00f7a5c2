//! Adds random clients, and faults that hit them, to a generated scenario.
//!
//! A client is a program outside the cluster that takes a role (exclusive ownership), a lock,
//! shards or a job through a member. Clients are killed, frozen, cut off and delayed, and two must
//! still never own the same thing at once.

use std::time::Duration;

use fastrand::Rng;

use crate::client::Takes;
use crate::scenario::{Fault, Scenario, Step};

/// Returns the steps to add. A third of the scenarios with roles get clients.
///
/// Those scenarios never stop a clock, which could produce two owners whatever the protocol does.
pub(super) fn steps(scenario: &Scenario) -> Vec<Step> {
    const KINDS: [Takes; 6] =
        [Takes::Role, Takes::Role, Takes::Lock, Takes::TryLock, Takes::NewLocks, Takes::Shards];
    let mut rng = Rng::with_seed(scenario.seed ^ 0x636c_6965_6e74_7300);
    if scenario.roles == 0 || rng.u32(0..3) > 0 {
        return Vec::new();
    }
    let t = scenario.member_timeout;
    let span = |rng: &mut Rng| t * rng.u32(20..300) / 100;
    let client = |rng: &mut Rng, host| {
        let takes = KINDS[rng.usize(0..KINDS.len())];
        let keeps = takes == Takes::Shards || takes == Takes::Role && rng.bool();
        Fault::Client { host, takes, hold: (!keeps).then(|| span(rng)) }
    };
    // Few hosts, so that clients share members.
    let hosts = 0..scenario.members.min(5);
    let mut steps = Vec::new();
    for _ in 0..rng.u32(4..=12) {
        let host = rng.usize(hosts.clone());
        steps.push(Step { at: Duration::ZERO, fault: client(&mut rng, host) });
    }
    for _ in 0..rng.u32(0..=8) {
        let (at, host) = (scenario.run_for * rng.u32(0..1_000) / 1_000, rng.usize(hosts.clone()));
        let fault = match rng.u32(0..5) {
            0 => Fault::KillClients { host, proof: rng.bool() },
            1 => Fault::FreezeClients { host, span: span(&mut rng) },
            2 => Fault::CutClients { host, span: span(&mut rng) },
            3 => Fault::DelayClients { host, by: span(&mut rng) / 4 },
            _ => client(&mut rng, host),
        };
        steps.push(Step { at, fault });
    }
    for _ in 0..rng.u32(0..=4) {
        let (host, hold) = (rng.usize(hosts.clone()), (rng.u32(0..4) == 0).then(|| t + span(&mut rng)));
        steps.push(Step { at: Duration::ZERO, fault: Fault::Client { host, takes: Takes::Job, hold } });
    }
    steps
}
