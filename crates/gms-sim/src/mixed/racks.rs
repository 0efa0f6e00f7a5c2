//! Generates the days on which a rack of workers flaps.
//!
//! They draw only the cluster, and leave the faults to the row `rack-outages`. Chaos would give the
//! hosts unequal pasts, and then a steady owner may rightly keep all the work.

use std::time::Duration;

use fastrand::Rng;

use crate::scenario::{Fault, Row, Scenario, Step};

use super::{empty_day, recipients};

/// Every third day has replicas, and the others have fixed voters.
pub(super) fn racks(seed: u64) -> Scenario {
    let mut rng = Rng::with_seed(seed ^ 0x7261_636b_7300_0000);
    let mut faults = vec![Fault::Stopwatch { row: Some(Row::RackOutages) }];
    if seed.is_multiple_of(3) {
        faults.push(Fault::Replicas { voters: 3, trust_dns: None });
    }
    let member_timeout = Duration::from_secs(if rng.bool() { 1 } else { 5 });
    Scenario {
        members: rng.usize(6..=8),
        seeds: 3,
        run_for: member_timeout,
        heartbeat_recipients: recipients(seed),
        faults: faults.into_iter().map(|fault| Step { at: Duration::ZERO, fault }).collect(),
        ..empty_day(seed, member_timeout)
    }
}
