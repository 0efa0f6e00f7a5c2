//! Planted faults: each rule whose loss would hurt is broken on purpose, and an invariant must notice.
//!
//! `docs/testing.md` says how to print a table of what notices each.

mod cases;
mod clients;
mod restarts;
mod scripts;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use cases::{CASES, CRONTABS, Case, MASKED, MIXED, SINGLE, Workload};
use gms_core::protocol::planted::{Planted, plant};
use gms_sim::run;

use crate::sweep::{in_parallel, short_or_full};
use crate::verdict;

/// Environment variable: how many seeds of the mixed workload the table tries for each fault. The default is 60.
const SEEDS: &str = "GMS_PLANTED_SEEDS";

/// Seeds of each script that must break nothing where nothing is planted.
const CALM_SEEDS: u64 = 32;

/// The cases to run. Those that search random days belong to the full sweep.
fn cases() -> Vec<Case> {
    let is_scripted = |case: &Case| ![MIXED.name, SINGLE.name, CRONTABS.name].contains(&case.workload.name);
    CASES.iter().copied().filter(|case| short_or_full(is_scripted(case), true)).collect()
}

/// Runs one seed with `faults` planted. Returns what broke.
fn broken_by(faults: &[Planted], workload: &Workload, seed: u64) -> Option<String> {
    let _planted = plant(faults);
    let mut missed = None;
    let run = || {
        run::run_with((workload.scenario)(seed), |world| {
            let fails = || workload.aim.filter(|(_, fails)| fails(world)).map(|(aim, _)| aim);
            missed = missed.or_else(fails);
        })
    };
    match catch_unwind(AssertUnwindSafe(run)) {
        Ok(Ok(outcome)) => {
            outcome.violation.map(|violation| violation.to_string()).or_else(|| missed.map(str::to_owned))
        }
        // An invariant that breaks while the members form is told like this too.
        Ok(Err(error)) => Some(error.to_string()),
        Err(_) => Some(String::from("an assertion of the core")),
    }
}

/// The first seed below `seeds` that breaks something, and what it breaks.
fn first_broken(faults: &[Planted], workload: &Workload, seeds: u64) -> Option<(u64, String)> {
    (0..seeds).find_map(|seed| Some((seed, broken_by(faults, workload, seed)?)))
}

#[test]
fn each_planted_fault_is_caught_and_without_it_nothing_is() {
    let cases = cases();
    let caught = in_parallel(&cases, |Case { faults, workload, seeds, caught_by }| {
        match first_broken(faults, workload, *seeds) {
            Some((seed, what)) if what.contains(caught_by) => Ok(seed),
            Some((seed, what)) => {
                Err(format!("{faults:?}: seed {seed} of {:?}, not {caught_by:?}: {what}", workload.name))
            }
            None => Err(format!("{faults:?}: {seeds} seeds of {:?} show nothing", workload.name)),
        }
    });
    let mut failed: Vec<String> = caught.iter().filter_map(|it| it.clone().err()).collect();
    // Cases share workloads, and each runs once without a fault, as far as any of them went.
    let mut calm: BTreeMap<&str, (&Workload, u64)> = BTreeMap::new();
    for (Case { workload, .. }, seed) in cases.iter().zip(caught) {
        let least = if workload.name == MIXED.name { 0 } else { short_or_full(2, CALM_SEEDS) };
        let (_, seeds) = calm.entry(workload.name).or_insert((workload, least));
        *seeds = (seed.unwrap_or(0) + 1).max(*seeds);
    }
    let alarms = in_parallel(&Vec::from_iter(calm.into_values()), |(workload, seeds)| {
        let alarm = first_broken(&[], workload, *seeds);
        alarm.map(|(seed, what)| format!("nothing planted: seed {seed} of {:?}: {what}", workload.name))
    });
    failed.extend(alarms.into_iter().flatten());
    assert!(failed.is_empty(), "{failed:#?}");
}

#[test]
fn each_fault_has_a_case_or_is_said_to_be_masked() {
    let has_case = |fault: &Planted| {
        CASES.iter().any(|case| case.faults == [*fault]) || verdict::PLANTED.contains(fault)
    };
    let wrong: Vec<&Planted> =
        Planted::ALL.iter().filter(|fault| has_case(fault) == MASKED.contains(fault)).collect();
    assert!(wrong.is_empty(), "in neither list of cases.rs, or in both: {wrong:?}");
}

#[test]
#[ignore = "takes long: scripts/long.sh runs it"]
fn the_table_shows_faults_and_no_false_alarm() {
    let seeds = std::env::var(SEEDS).map_or(60, |text| text.parse().expect("a number of seeds"));
    let describe = |found: Option<(u64, String)>| {
        found.map_or_else(|| String::from("not found"), |(seed, what)| format!("seed {seed}: {what}"))
    };
    let found = in_parallel(Planted::ALL, |fault| {
        let case = CASES.iter().find(|case| case.faults == [*fault]);
        let script = case.map_or_else(
            || String::from(if MASKED.contains(fault) { "masked" } else { "days that trust status" }),
            |case| {
                let found = first_broken(case.faults, case.workload, case.seeds);
                format!("{}, {}", case.workload.name, describe(found))
            },
        );
        let found = first_broken(&[*fault], &MIXED, seeds);
        eprintln!("| {fault:?} | {script} | {} |", describe(found.clone()));
        found
    });
    assert!(found.iter().any(Option::is_some), "the mixed workload notices no fault");
    assert_eq!(first_broken(&[], &MIXED, seeds), None, "nothing is planted, so the table proves nothing");
}
