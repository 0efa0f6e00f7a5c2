//! Runs randomly generated scenarios, called *days*, with all invariants.
//!
//! Safety must hold throughout, and the cluster must recover once the faults end. A failing day is
//! shrunk, and printed as TOML with its last steps. Save it in `regressions/`, because its random
//! seed gives other faults whenever the generator changes.

use std::time::Duration;

use gms_sim::coverage::{Coverage, Exemption};
use gms_sim::journal::Journal;
use gms_sim::{Scenario, Violation, mixed, run, shrink};

use crate::sweep::{Sweep, short_or_full, time_limit};

/// The number of trace lines to show after a failure.
const LINES: usize = 60;
/// How long to search for a smaller scenario after a failure.
const SHRINK_FOR: Duration = Duration::from_secs(20);

/// Fails if the day breaks an invariant, unless `is_known` accepts the violation.
fn assert_holds(day: &Scenario, is_known: fn(&Violation) -> bool) -> Coverage {
    let outcome = run::run(day.clone()).expect("a valid scenario");
    if let Some(violation) = &outcome.violation {
        assert!(is_known(violation), "{}", describe(day, violation));
    }
    outcome.world.coverage()
}

#[test]
fn no_bad_day_breaks_an_invariant_and_all_of_them_heal() {
    // Six seeds cover each kind of day.
    let days = Sweep { fixed: 0..short_or_full(6, 250), percent: 26 }.run(|seed| {
        let day = mixed::scenario(seed);
        let coverage = assert_holds(&day, |_| false);
        // Most bugs have shown on days with heartbeats to everybody.
        if day.heartbeat_recipients.is_some() {
            assert_holds(&Scenario { heartbeat_recipients: None, ..day }, |_| false);
        }
        (seed, coverage)
    });
    let mut total = Coverage::default();
    days.iter().for_each(|(_, coverage)| total.add(coverage));
    // A death is *judged* if its removal deadline was checked. At least half must be.
    let (judged, deaths) = total.judged_deaths();
    // A few new seeds may judge too little by chance, but the fixed ones can't.
    let has_fixed_seeds = days.iter().filter(|(seed, _)| *seed < 6).count() == 6;
    let is_too_few = if has_fixed_seeds { 2 * judged < deaths.max(1) } else { total.judges_too_few_deaths() };
    assert!(!is_too_few, "only {judged} of {deaths} deaths were judged:\n{total}");
}

#[test]
fn days_of_maintenance_break_no_invariant() {
    // On some of these days, all voters forget the member timeout, which breaks an assumption. The
    // simulator never excuses the two owners that can result, so accept that violation here.
    let is_known = |violation: &Violation| violation.text.contains(&Exemption::ForgottenTiming.to_string());
    Sweep { fixed: 0..short_or_full(5, 100), percent: 7 }
        .run(|seed| assert_holds(&mixed::maintenance(seed), is_known));
}

#[test]
fn schedules_survive_days_of_restarts() {
    Sweep { fixed: 0..short_or_full(4, 100), percent: 7 }
        .run(|seed| assert_holds(&mixed::restarts(seed), |_| false));
}

#[test]
fn days_of_crontabs_break_no_invariant() {
    Sweep { fixed: 0..short_or_full(1, 100), percent: 12 }
        .run(|seed| assert_holds(&mixed::crontabs(seed), |_| false));
}

#[test]
fn days_of_replicas_break_no_invariant() {
    let days = Sweep { fixed: 0..short_or_full(2, 200), percent: 9 }
        .run(|seed| assert_holds(&mixed::replicas(seed), |_| false));
    let mut total = Coverage::default();
    days.iter().for_each(|coverage| total.add(coverage));
    assert!(!total.judges_too_few_deaths(), "{total}");
}

#[test]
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
