//! Generates the days of a load balancer: a sound cluster, and then three faults of its backends or links.
//!
//! Consecutive random seeds rotate through fixed voters, replicas with jobs, and members only.

use std::time::Duration;

use fastrand::Rng;

use crate::run::BACKEND_ROWS;
use crate::scenario::{Fault, Scenario, Step};

use super::empty_day;

pub(super) fn followers(seed: u64) -> Scenario {
    let mut rng = Rng::with_seed(seed ^ 0x666f_6c6c_6f77_0000);
    let replicas = Fault::Replicas { voters: 3, trust_dns: None };
    let mut faults = match seed % 3 {
        0 => Vec::new(),
        1 => vec![replicas],
        _ => vec![replicas, Fault::MembersOnly],
    };
    for _ in 0..3 {
        faults.push(Fault::Stopwatch { row: rng.choice(BACKEND_ROWS) });
    }
    Scenario {
        // Above 32 members, the balancer's member only polls most of its peers.
        members: if rng.u32(0..10) == 0 { 36 } else { rng.usize(6..=9) },
        run_for: Duration::ZERO,
        faults: faults.into_iter().map(|fault| Step { at: Duration::ZERO, fault }).collect(),
        ..empty_day(seed, Duration::from_secs(5))
    }
}
