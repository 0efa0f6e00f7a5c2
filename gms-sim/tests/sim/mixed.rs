//! The mixed workload: hundreds of bad days, drawn from seeds. Safety must hold all the time, and progress follow.
//!
//! `GMS_SIM_SEED=7` runs one seed, `GMS_SIM_SEEDS=5000` so many from 0 on. Keep a failure as a file in `regressions/`:
//! a seed draws other faults whenever the generator changes.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};

use gms_sim::coverage::Exemption;
use gms_sim::journal::Journal;
use gms_sim::{Scenario, Violation, mixed, run, shrink};

use crate::sweep::{in_parallel, short_or_full};

/// Seeds of the full sweep.
const SEEDS: u64 = 250;
/// Days of maintenance in the full sweep.
const MAINTENANCE_SEEDS: u64 = 100;
/// Seeds of the short sweep: each kind of day at least once.
const FEW_SEEDS: u64 = 6;
/// Every so many seeds run twice, and must do the same twice.
const TWICE_EVERY: u64 = 40;
/// Lines of the trace shown where something breaks.
const LINES: usize = 60;

fn number(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|error| panic!("{name} is `{text}`: {error}")))
}

/// The seeds that the environment names, if it names any.
pub(crate) fn chosen() -> Option<Range<u64>> {
    number("GMS_SIM_SEED").map(|seed| seed..seed + 1).or_else(|| Some(0..number("GMS_SIM_SEEDS")?))
}

/// No invariant breaks on any of these days, unless `is_known` says so of the violation.
fn all_hold(days: &[Scenario], is_known: fn(&Violation) -> bool) {
    let failures = failures_of(days, |scenario| {
        let holds = run::run(scenario.clone()).is_ok_and(|outcome| outcome.violation.iter().all(is_known));
        (!holds).then(|| describe(scenario))
    });
    assert!(
        failures.is_empty(),
        "{} of {} seeds failed\n{}",
        failures.len(),
        days.len(),
        failures.join("\n")
    );
}

#[test]
fn no_bad_day_breaks_an_invariant_and_all_of_them_heal() {
    let seeds = chosen().unwrap_or_else(|| 0..short_or_full(FEW_SEEDS, SEEDS));
    let mut days: Vec<Scenario> = seeds.map(mixed::scenario).collect();
    if chosen().is_none() {
        days.extend(days.iter().filter_map(with_all_heartbeats).collect::<Vec<_>>());
    }
    all_hold(&days, |_| false);
}

#[test]
fn days_of_maintenance_break_no_invariant() {
    let seeds = chosen().unwrap_or_else(|| 0..short_or_full(2 * FEW_SEEDS, MAINTENANCE_SEEDS));
    // Some of these days break the assumption that a seed knows the timeout, and two owners always end a run.
    let is_known = |violation: &Violation| violation.text.contains(&Exemption::ForgottenTiming.to_string());
    all_hold(&seeds.map(mixed::maintenance).collect::<Vec<_>>(), is_known);
}

#[test]
fn schedules_survive_days_of_restarts() {
    let seeds = chosen().unwrap_or_else(|| 0..short_or_full(2 * FEW_SEEDS, MAINTENANCE_SEEDS));
    all_hold(&seeds.map(mixed::restarts).collect::<Vec<_>>(), |_| false);
}

#[test]
fn days_of_crontabs_break_no_invariant() {
    let seeds = chosen().unwrap_or_else(|| 0..short_or_full(2, MAINTENANCE_SEEDS));
    all_hold(&seeds.map(mixed::crontabs).collect::<Vec<_>>(), |_| false);
}

/// The same day with heartbeats to everybody, where it has them go to the seeds and few others: most of what seeds found, they
/// found so.
fn with_all_heartbeats(scenario: &Scenario) -> Option<Scenario> {
    scenario.heartbeat_recipients?;
    Some(Scenario { heartbeat_recipients: None, ..scenario.clone() })
}

#[test]
fn a_seed_does_the_same_every_time() {
    let seeds = (0..short_or_full(0, SEEDS)).step_by(TWICE_EVERY as usize);
    let days: Vec<Scenario> = seeds.map(mixed::scenario).chain([mixed::maintenance(2)]).collect();
    let failures = failures_of(&days, |day| {
        let digest = |_| {
            let mut journal = Journal::with_digest(0);
            run::run_watched(day.clone(), &mut journal).expect("a valid scenario");
            journal.digest()
        };
        let [first, second] = [1, 2].map(digest);
        assert!(!first.is_empty());
        (first != second).then(|| first_difference(day))
    });
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// Runs `test` for all seeds, and takes no new ones after a failure.
fn failures_of<S: Sync>(seeds: &[S], test: impl Fn(&S) -> Option<String> + Sync) -> Vec<String> {
    let has_failed = AtomicBool::new(false);
    let test = |seed: &S| {
        let failure = if has_failed.load(Ordering::Relaxed) { None } else { test(seed) };
        failure.inspect(|_| has_failed.store(true, Ordering::Relaxed))
    };
    in_parallel(seeds, test).into_iter().flatten().collect()
}

/// What broke, as small as it gets, and how it came to that.
fn describe(scenario: &Scenario) -> String {
    let (seed, recipients) = (scenario.seed, &scenario.heartbeat_recipients);
    let violation = match run::run(scenario.clone()) {
        Ok(outcome) => outcome.violation.expect("it broke a moment ago"),
        Err(error) => return format!("seed {seed} (recipients {recipients:?}): {error}"),
    };
    let small = shrink::shrink(scenario, &violation, &|| true);
    let mut journal = Journal::of_last(LINES);
    let again = run::run_watched(small.scenario.clone(), &mut journal).expect("it ran before");
    let trace = journal.lines().join("\n");
    let replay = match *scenario == mixed::scenario(seed) {
        true => format!(
            "gms simulate --mixed --seed {seed}, or GMS_SIM_SEED={seed} cargo test -p gms-sim --test sim bad_day"
        ),
        false => String::from("gms simulate --scenario with the scenario that follows"),
    };
    format!(
        "seed {seed} (recipients {recipients:?}): {violation}\n\
         replay: {replay}\n\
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
