//! Mutation tests: each important protocol rule is broken on purpose, and an invariant must notice.
//!
//! A *planted fault* is a bug in the core that a test can switch on for its thread. `cases.rs`
//! names the workload that finds each one: a scripted scenario, or randomly generated ones
//! (*days*). A fault that no workload finds is listed as *masked*, with the rule that covers for
//! it.

mod cases;
mod clients;
mod restarts;
mod scripts;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use cases::{CASES, CRONTABS, Case, MASKED, MIXED, Masked, REPLICAS, SETTINGS, SINGLE, Workload};
use gms_core::planted::{Planted, plant};
use gms_sim::run;

use crate::replicas::reunion;
use crate::sweep::{in_parallel, sample_or_all, short_or_full};
use crate::verdict;

fn is_scripted(case: &Case) -> bool {
    ![MIXED.name, SINGLE.name, CRONTABS.name, REPLICAS.name, SETTINGS.name].contains(&case.workload.name)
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
        // This includes an invariant that breaks while the cluster forms.
        Ok(Err(error)) => Some(error.to_string()),
        Err(_) => Some(String::from("an assertion of the core")),
    }
}

/// The first seed below `seeds` that breaks something, and what it breaks.
fn first_broken(faults: &[Planted], workload: &Workload, seeds: u64) -> Option<(u64, String)> {
    (0..seeds).find_map(|seed| Some((seed, broken_by(faults, workload, seed)?)))
}

/// Checks that each case finds its fault. Without the fault, the seed that found it must pass, and
/// so must the first `clean_seeds` seeds.
#[expect(clippy::print_stderr, reason = "it reports what it covered")]
fn assert_caught(cases: &[&Case], clean_seeds: u64) {
    let caught = in_parallel(cases, |Case { faults, workload, seeds, caught_by }| {
        match first_broken(faults, workload, *seeds) {
            Some((seed, what)) if what.contains(caught_by) => {
                eprintln!("{faults:?}: seed {seed} of {:?}: {what}", workload.name);
                Ok(seed)
            }
            Some((seed, what)) => {
                Err(format!("{faults:?}: seed {seed} of {:?}, not {caught_by:?}: {what}", workload.name))
            }
            None => Err(format!("{faults:?}: {seeds} seeds of {:?} show nothing", workload.name)),
        }
    });
    let mut failed: Vec<String> = caught.iter().filter_map(|it| it.clone().err()).collect();
    // Cases share workloads, and the map runs each seed only once.
    let mut clean = BTreeMap::new();
    for (Case { workload, .. }, found) in cases.iter().zip(caught) {
        clean.extend((0..clean_seeds).chain(found).map(|seed| ((workload.name, seed), workload)));
    }
    let alarms = in_parallel(&Vec::from_iter(clean), |((name, seed), workload)| {
        broken_by(&[], workload, *seed)
            .map(|what| format!("nothing planted: seed {seed} of {name:?}: {what}"))
    });
    failed.extend(alarms.into_iter().flatten());
    assert!(failed.is_empty(), "{failed:#?}");
}

#[test]
fn scripts_catch_their_faults() {
    let cases = CASES.iter().filter(|case| is_scripted(case)).step_by(sample_or_all(20, 1));
    assert_caught(&Vec::from_iter(cases), short_or_full(0, 8));
}

#[test]
#[ignore = "takes long: it searches random days"]
fn random_days_catch_their_faults() {
    assert_caught(&Vec::from_iter(CASES.iter().filter(|case| !is_scripted(case))), 0);
}

#[test]
fn each_fault_is_either_caught_or_masked() {
    // `NextBuild` is no fault. It imitates a later build for the upgrade tests.
    for fault in Planted::ALL.iter().filter(|fault| **fault != Planted::NextBuild) {
        let has_case = CASES.iter().any(|case| case.faults == [*fault])
            || verdict::PLANTED.contains(fault)
            || crate::outages::PLANTED.contains(fault)
            || crate::callers::PLANTED.contains(fault)
            || crate::first_start::PLANTED.contains(fault)
            || crate::lists::PLANTED.contains(fault)
            || reunion::CASES.iter().any(|(planted, _)| planted == fault);
        let is_masked = MASKED.iter().any(|masked| masked.fault == *fault);
        assert_ne!(has_case, is_masked, "{fault:?} must be in exactly one list of cases.rs");
    }
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn masked_faults_break_nothing() {
    let protocol = include_str!("../../../../../docs/protocol.md");
    for Masked { fault, by_rule, workload } in MASKED {
        assert!(protocol.contains(&format!("**{by_rule}**")), "{fault:?}: there is no rule {by_rule}");
        let broken = first_broken(&[*fault], workload, short_or_full(1, 8));
        assert_eq!(broken, None, "{by_rule} does not mask {fault:?}: make {:?} its case", workload.name);
    }
}
