//! Runs the well-known membership experiments of `gms_sim::published`, such as those from the Rapid
//! and Lifeguard papers.
//!
//! The clusters are scaled down, so that a debug build runs them in seconds.

use gms_sim::published::{self, Role};

use crate::sweep::in_parallel;
use crate::*;

/// Each scenario brings its own checks.
#[test]
fn published_scenarios_pass_their_checks() {
    let (many, few) = short_or_full((30, 10), (100, 20));
    let mut all = vec![
        published::bootstrap(many, 1),
        published::crashes(many, 1),
        published::lost_hosts(many, 1),
        published::flip_flop(few, 1),
        published::joins_under_loss(1),
        published::rolling_restart(5, 1),
        published::half_lost(10, 1),
    ];
    all.extend([false, true].map(|outward| published::lossy(few, outward, 1)));
    // Cut each link of host 2 in turn, so that one case hits its neighbour in the monitoring ring.
    all.extend([0, 1, 3, 4, 5].map(|other| published::cut_link(6, [2, other], 1)));
    all.extend(short_or_full(&[4][..], &[1, 4, 8]).iter().map(|count| published::starved(20, *count, 1)));
    let stops = pairs([Role::Watcher, Role::Victim, Role::Coordinator], [1, 5, 10, 30, 60]);
    all.extend(stops.map(|(role, seconds)| published::stopped(role, seconds, 1)));
    all.extend([6, 5].map(|larger| published::split(10, larger, 1)));
    let failures = in_parallel(&Vec::from_iter(all.iter().take(sample_or_all(2, all.len()))), |published| {
        let judged = published.run().expect("a valid scenario");
        let failure =
            || format!("{}: {:?}\n{}\n", published.name, judged.broken, Report::new(&judged.outcome));
        (!judged.broken.is_empty()).then(failure)
    });
    let failures: String = failures.into_iter().flatten().collect();
    assert!(failures.is_empty(), "{failures}");
}
