//! The simulator's integration tests, and the helpers that they share.
//!
//! Most tests describe a scenario, run it with all invariants, and assert on the outcome. Others
//! drive a cluster step by step with the helpers in `cluster`, or repeat a check for many random
//! seeds with `sweep`. `docs/testing.md` explains how to run them.

mod agreement;
mod bare_nodes;
mod callers;
mod clients;
mod clocks;
mod cluster;
mod coverage;
mod cuts;
mod deltas;
mod edits;
mod files;
mod first_start;
mod founding;
mod goodbyes;
mod gray;
mod guests;
mod handshakes;
mod hosts;
mod jobs;
mod joining;
mod large;
mod letting_go;
mod lists;
mod losses;
mod machines;
mod members;
mod mixed;
mod network;
mod operator;
mod outages;
mod overlap;
mod planted;
mod prompt;
mod published;
mod quiet;
mod replicas;
mod schedules;
mod seeds;
mod sick;
mod signs;
mod smoke;
mod snapshots;
mod sparse;
mod spread;
mod starting;
mod stopped;
mod stopwatch;
mod sweep;
mod upgrades;
mod verdict;

// Most modules take these names, and the helpers below, by `use crate::*`.
use std::time::Duration;

use fastrand::Rng;
use gms_sim::network::{Host, Link, StreamMode};
use gms_sim::run::{self, Outcome};
use gms_sim::{Fault, Report, Scenario, Step, Takes, World};

use cluster::Cluster as _;
use sweep::{Sweep, sample, sample_or_all, short_or_full};

/// The member timeout of these scenarios, unless they set another.
const T: Duration = Duration::from_secs(5);

const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

const fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Each of `outer` with each of `inner`, in the order of two nested loops.
fn pairs<A: Clone, B>(
    outer: impl IntoIterator<Item = A>,
    inner: impl IntoIterator<Item = B> + Clone,
) -> impl Iterator<Item = (A, B)> {
    outer.into_iter().flat_map(move |a| std::iter::repeat(a).zip(inner.clone()))
}

/// A link on which every packet takes `delay`.
fn delayed(delay: Duration) -> Link {
    Link { delay_min: delay, delay_mean: delay, ..Link::default() }
}

const fn restart(host: usize) -> Fault {
    Fault::Restart { host, elsewhere: false }
}

const fn at(second: u64, fault: Fault) -> Step {
    Step { at: seconds(second), fault }
}

/// A scenario in which `members` members run for `run_for` seconds with these faults.
fn scenario(members: usize, run_for: u64, faults: Vec<Step>) -> Scenario {
    Scenario { members, run_for: seconds(run_for), faults, ..Scenario::default() }
}

/// The same with a T of one second.
fn quick(members: usize, run_for: u64, faults: Vec<Step>) -> Scenario {
    Scenario { member_timeout: seconds(1), ..scenario(members, run_for, faults) }
}

/// Runs a scenario, and asserts that no invariant breaks.
fn run(scenario: Scenario) -> Outcome {
    let outcome = run::run(scenario).expect("a valid scenario");
    assert_eq!(outcome.violation, None, "{}", Report::new(&outcome));
    outcome
}

/// Asserts that no member was removed, left or joined.
fn assert_untouched(outcome: &Outcome) {
    let report = Report::new(outcome);
    assert_eq!(report.views, 0, "{report}");
    assert!(outcome.world.is_in_one_view(outcome.world.scenario().members), "{report}");
}

/// Asserts that all live members agree on a list of `members` members, and that no running member
/// was removed for silence.
fn assert_ends_with(outcome: &Outcome, members: usize) {
    let report = Report::new(outcome);
    assert!(outcome.world.is_in_one_view(members), "{report}");
    assert_eq!(report.removals_of_running, 0, "{report}");
}
