//! Faults of GMS that are not fixed yet. Random days find each, and a file in `known/` shows it.
//!
//! With the fix, remove the exemption, and move the file to `regressions/` without its `forbid`.

use gms_sim::coverage::Exemption;
use gms_sim::{Fault, Scenario, mixed, run};

use crate::files::load;

/// The file breaks `invariant` because of `fault`, with `detail`. The day of maintenance that it was shrunk from has that fault.
fn shows(name: &str, fault: Exemption, invariant: &str, detail: &str) {
    let (stored, _) = load(format!("known/{name}.toml"));
    let violation =
        run::run(stored.clone()).expect("a valid scenario").violation.expect("the fault is still there");
    assert_eq!(violation.invariant, invariant, "{violation}");
    assert!(violation.text.contains(&fault.to_string()) && violation.text.contains(detail), "{violation}");

    let coverage = run::run(mixed::maintenance(stored.seed)).expect("a valid scenario").world.coverage();
    assert!(coverage.iter().any(|(_, tally)| tally.exempt.contains_key(&fault)), "{coverage}");

    let mut faults = stored.faults.clone();
    faults.retain(|step| !matches!(step.fault, Fault::Forbid { .. }));
    if faults != stored.faults {
        crate::run(Scenario { faults, ..stored });
    }
}

#[test]
fn a_founding_with_the_default_timing_gives_two_owners() {
    shows("forgotten-timing", Exemption::ForgottenTiming, "a role has one owner at a time", "owns r0");
}

#[test]
fn a_founding_without_a_restart_loses_due_times() {
    let (fault, invariant) = (Exemption::ForgottenSchedule, "each scheduled time is accounted for");
    shows("forgotten-schedule", fault, invariant, "3 of 3 seeds ran on");
}
