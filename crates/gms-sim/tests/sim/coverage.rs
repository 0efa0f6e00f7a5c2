//! Tests that the invariants really check their cases, and report the ones that they skip.
//!
//! An invariant *exempts* a case if its promise does not apply, as under heavy packet loss. One
//! that exempted everything would never fail. So these tests assert on each invariant's `Tally`,
//! its counts of checked and exempt cases. T is the member timeout.

use gms_sim::coverage::{Exemption, Tally};
use gms_sim::invariants::{self, PROGRESS};

use crate::files::load;
use crate::jobs::{crontab, owner_gets_no_connections, unnamed_line_is_edited};
use crate::*;

// The names under which invariants report. A *role* is a distributed lock.
const AT_ONCE: &str = "a crashed process is out within milliseconds";
const IN_TIME: &str = "who dies is out in time";
const LIVENESS: [&str; 4] =
    [IN_TIME, PROGRESS, "each role has an owner where all is well", "what is well stays well"];

fn tally(outcome: &Outcome, invariant: &str) -> Tally {
    outcome.world.coverage().of(invariant).expect("the name of an invariant").clone()
}

fn assert_checked(outcome: &Outcome, invariants: &[&str]) {
    for invariant in invariants {
        assert!(tally(outcome, invariant).checked > 0, "{invariant}\n{}", outcome.world.coverage());
    }
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn every_invariant_counts_its_cases() {
    let mut faults = vec![
        at(1, Fault::Crash { host: 5 }),
        at(1, Fault::Crash { host: 6 }),
        at(10, Fault::Down { host: 4 }),
        at(20, Fault::Leave { host: 3 }),
        at(25, Fault::Expel { host: 2, by: 1 }),
        at(35, Fault::Cut { from: 2, to: 1 }),
        at(45, Fault::Heal),
        at(45, Fault::Client { host: 0, takes: Takes::Job, hold: None }),
        at(100, Fault::Restart { host: 1, elsewhere: false }),
        at(100, Fault::Restart { host: 2, elsewhere: false }),
    ];
    faults.extend(crontab(0, "every = '5s', on_failure = true", "").faults);
    let outcome = run(Scenario { shards: 2, ..scenario(7, 130, faults) });
    // These judge only after faults that have their own scripts.
    let scripted = [
        ("an edit runs nothing twice", unnamed_line_is_edited(0)),
        ("an owner that can't work gives way", owner_gets_no_connections(0)),
    ];
    let mut names: Vec<_> = invariants::all().iter().map(|invariant| invariant.name()).collect();
    for (name, script) in scripted {
        assert_checked(&run(script), &[name]);
        names.retain(|it| *it != name);
    }
    assert_checked(&outcome, &names);
}

#[test]
fn liveness_is_checked_under_loss_delay_and_freezes() {
    let network = Link { loss: 0.02, delay_mean: T / 100, ..Link::default() };
    let outcome =
        run(Scenario { network, roles: 1, ..scenario(5, 80, vec![at(0, Fault::Stop { host: 3 })]) });
    assert_checked(&outcome, &LIVENESS);
}

#[test]
fn heavy_loss_is_reported_as_an_exemption() {
    let network = Link { loss: 0.1, ..Link::default() };
    let outcome =
        run(Scenario { network, roles: 1, ..scenario(5, 40, vec![at(0, Fault::Down { host: 3 })]) });
    for invariant in LIVENESS {
        let Tally { checked, exempt, .. } = tally(&outcome, invariant);
        assert_eq!((checked, exempt.into_keys().collect()), (0, vec![Exemption::BadNetwork]), "{invariant}");
    }
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn large_clusters_are_checked_like_small_ones() {
    let outcome =
        run(scenario(132, 20, vec![at(0, Fault::Crash { host: 7 }), at(13, Fault::Down { host: 70 })]));
    // These invariants track each pair of members.
    let by_pairs = ["no healthy member is removed", "fences are honest", "contact is first-hand and new"];
    assert_checked(&outcome, &by_pairs);
    assert_checked(&outcome, &[AT_ONCE, IN_TIME]);
    assert!(outcome.world.look().truth.last_heard(0, 131).is_some());
}

#[test]
fn a_deadline_after_the_end_is_reported() {
    let outcome = run(scenario(5, 5, vec![at(2, Fault::Down { host: 3 })]));
    assert_eq!(tally(&outcome, IN_TIME).exempt, [(Exemption::RunEnded, 1)].into());
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn pardoned_failures_show_in_the_summary() {
    let pause = Fault::Suspend { host: 2, span: seconds(10), clock_stops: true };
    for (scenario, reason) in [
        (scenario(3, 20, vec![at(1, pause)]), Exemption::StoppedClock),
        (load("regressions/proxy-dies.toml").0, Exemption::FalseRefusal),
        (load("regressions/firewall-refuses-a-new-watcher.toml").0, Exemption::FalseRefusal),
    ] {
        let summary = run(scenario).world.coverage().summary();
        assert!(summary.ends_with(&reason.to_string()) && !summary.contains("held"), "{summary}");
    }
}
