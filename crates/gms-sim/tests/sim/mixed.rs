//! Runs randomly generated scenarios, called *days*, with all invariants.
//!
//! Safety must hold throughout, and the cluster must recover once the faults end. A failing day is
//! shrunk, and printed as TOML with its last steps. Save it in `regressions/`, because its random
//! seed gives other faults whenever the generator changes.
//!
//! A single day of the longer kinds takes 10 to 30 s unoptimised, so only the gate plays those.

use std::time::Duration;

use gms_sim::journal::Journal;
use gms_sim::{Scenario, Violation, mixed, run, shrink};

use crate::sweep::{Sweep, short_or_full, time_limit};

/// The number of trace lines to show after a failure.
const LINES: usize = 60;
/// How long to search for a smaller scenario after a failure.
const SHRINK_FOR: Duration = Duration::from_secs(20);

/// Runs days of one kind. Each must have judged its recovery and a deadline.
fn sweep(kind: &str, seeds: u64, percent: u32) {
    let (_, draw) = mixed::KINDS.iter().find(|(name, _)| *name == kind).expect("a kind of day");
    Sweep { fixed: 0..seeds, percent }.run(|seed| {
        let outcome = run::run(draw(seed)).expect("a valid scenario");
        if let Some(violation) = &outcome.violation {
            panic!("{}", describe(&draw(seed), violation));
        }
        let coverage = outcome.world.coverage();
        assert!(matches!(coverage.recoveries_and_deadlines(), (1, 1..)), "{coverage}");
        assert!(kind == "assumptions" || coverage.summary().starts_with("all promises held"), "{coverage}");
    });
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn mixed_days_pass() {
    sweep("mixed", short_or_full(5, 250), 12);
}

#[test]
#[ignore = "takes long: it simulates days of over 32 members"]
fn large_days_pass() {
    sweep("large", 30, 6);
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn days_of_maintenance_pass() {
    sweep("maintenance", short_or_full(5, 100), 6);
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn days_of_restarts_pass() {
    sweep("restarts", short_or_full(4, 100), 7);
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn days_of_crontabs_pass() {
    sweep("crontabs", short_or_full(1, 100), 9);
}

#[test]
//= docs/protocol.md#ro-18
#[ignore = "slow, so .ci/run runs it"]
fn days_of_racks_pass() {
    sweep("racks", short_or_full(3, 60), 1);
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn days_of_replicas_pass() {
    sweep("replicas", short_or_full(2, 200), 8);
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn days_of_reunions_pass() {
    sweep("reunions", short_or_full(2, 100), 3);
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn members_only_days_pass() {
    sweep("members-only", short_or_full(2, 100), 2);
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn days_of_followers_pass() {
    sweep("followers", short_or_full(4, 300), 2);
}

#[test]
fn days_with_broken_assumptions_pass() {
    sweep("assumptions", short_or_full(1, 100), 6);
}

#[test]
fn days_of_half_right_settings_pass() {
    let (_, draw) = mixed::KINDS.iter().find(|(name, _)| *name == "settings").expect("a kind of day");
    Sweep { fixed: 0..short_or_full(4, 500), percent: 2 }.run(|seed| {
        let outcome = run::run(draw(seed)).expect("a valid scenario");
        if let Some(violation) = &outcome.violation {
            panic!("{}", describe(&draw(seed), violation));
        }
        assert_eq!(outcome.world.coverage().recoveries_and_deadlines(), (1, 0));
    });
}

#[test]
fn every_kind_of_day_can_be_saved() {
    for ((_, draw), seed) in crate::pairs(mixed::KINDS, 0..6) {
        assert_eq!(Scenario::from_toml(&draw(seed).to_toml()), Ok(draw(seed)));
    }
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_seed_does_the_same_every_time() {
    Sweep { fixed: short_or_full(2..3, 0..8), percent: 2 }.run(|seed| {
        let day = if seed % 7 == 2 { mixed::maintenance(seed) } else { mixed::scenario(seed) };
        let digest = |_| {
            let mut journal = Journal::with_digest(0);
            run::run_watched(day.clone(), &mut journal).expect("a valid scenario");
            journal.digest()
        };
        let [first, second] = [1, 2].map(digest);
        assert!(!first.is_empty());
        assert!(first == second, "{}", first_difference(&day));
    });
}

/// Describes a failure: the violation, the shrunk scenario and its last steps.
fn describe(scenario: &Scenario, violation: &Violation) -> String {
    let (seed, recipients) = (scenario.seed, &scenario.heartbeat_recipients);
    let small = shrink::shrink(scenario, violation, &time_limit(SHRINK_FOR));
    let mut journal = Journal::of_last(LINES);
    let again = run::run_watched(small.scenario.clone(), &mut journal).expect("it ran before");
    let trace = journal.lines().join("\n");
    format!(
        "seed {seed} (recipients {recipients:?}): {violation}\n\
         after {} runs, smaller: {}\n{}\nlast steps:\n{trace}\n",
        small.runs,
        again.violation.map(|violation| violation.to_string()).unwrap_or_default(),
        small.scenario.to_toml(),
    )
}

/// The first step in which two runs of a seed differ.
fn first_difference(day: &Scenario) -> String {
    let lines = || {
        let mut journal = Journal::of_last(usize::MAX);
        run::run_watched(day.clone(), &mut journal).expect("a valid scenario");
        journal.lines()
    };
    let (first, second) = (lines(), lines());
    let differ =
        first.iter().zip(&second).position(|(a, b)| a != b).unwrap_or_else(|| first.len().min(second.len()));
    let at = |lines: &[String]| lines.get(differ).cloned().unwrap_or_else(|| String::from("nothing"));
    format!("seed {} differs from itself in step {differ}:\n{}\n{}", day.seed, at(&first), at(&second))
}
