//! Tests a scheduled job on hosts whose wall clocks are wrong by up to hours.
//!
//! Schedules follow the clocks of a majority of the voters. So one wrong clock must neither hurry
//! nor stop a job, and the cluster must name its host.
//!
//! Hosts 0 to 2 vote, and host 3 does not. The member timeout T is one second, and the job has a
//! *slot* (scheduled time) every 1.5 s. `keeps` starts a client that runs the job.

use gms_core::event::Warning;
use gms_sim::Work;
use gms_sim::run::run_with;

use crate::clients::{job_progress, keeps, work};
use crate::*;

const HOUR: f64 = 3_600.0;

const fn jump(second: u64, host: usize, hours: f64) -> Step {
    at(second, Fault::JumpWallClock { host, seconds: hours * HOUR })
}

/// How far the newest slot that has started is behind the true time. The invariants see to it that
/// none is early.
fn lag(world: &World) -> Duration {
    let progress = job_progress(world);
    let run = progress.running.or_else(|| Some(progress.last?.0)).expect("the job has run");
    Duration::from_nanos(world.now().as_nanos()).saturating_sub(Duration::from_millis(run.slot_ms))
}

/// The members with wrong clocks as host 3 sees them, each with its error in minutes.
fn named(world: &World) -> Vec<(String, i64)> {
    let view = world.processes()[3].view().expect("the fourth member has a view");
    view.records()
        .filter_map(|m| Some((m.name.clone(), (m.clock_error_ms()? as f64 / 6e4).round() as i64)))
        .collect()
}

fn future_schedules(outcome: &Outcome) -> Vec<Warning> {
    outcome.world.processes()[0].node().future_schedules(outcome.world.now())
}

#[test]
//= docs/protocol.md#sc-12
fn a_clock_that_was_ahead_stops_nothing() {
    let mut seen = Vec::new();
    let faults = vec![keeps(0, 0, Takes::Job), jump(5, 0, 9.0), jump(8, 0, -9.0)];
    let outcome = run_with(quick(4, 20, faults), |world| seen.extend(named(world))).unwrap();
    assert_eq!(outcome.violation, None);
    assert!(lag(&outcome.world) < seconds(6));
    seen.dedup();
    assert_eq!((seen, named(&outcome.world)), (vec![("m0".into(), 540)], Vec::new()));
    assert_eq!(future_schedules(&outcome), []);
}

#[test]
fn a_slow_coordinator_stops_nothing() {
    let outcome = run(quick(4, 20, vec![keeps(0, 3, Takes::Job), jump(5, 0, -0.9)]));
    assert!(lag(&outcome.world) < seconds(6));
    assert_eq!(named(&outcome.world), [("m0".into(), -54)]);
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_corrected_clock_counts_as_right_at_once() {
    let faults = vec![keeps(0, 3, Takes::Job), jump(3, 1, 9.0), jump(14, 1, -9.0), jump(15, 2, 9.0)];
    assert!(lag(&run(quick(4, 30, faults)).world) < seconds(6));
}

#[test]
//= docs/protocol.md#sc-13
#[ignore = "slow, so .ci/run runs it"]
fn a_host_with_a_wrong_clock_only_stands_in() {
    // The third client has the highest priority, and preempts.
    let mut faults: Vec<Step> = [1, 2, 3].map(|host| keeps(0, host, Takes::Job)).into();
    faults.push(jump(10, 3, 2.0));
    faults.extend([1, 2].map(|host| at(30, Fault::KillClients { host, proof: true })));
    let outcome = run(quick(4, 40, faults));
    let began = outcome.world.look().began;
    // Clients have random troubles, so it may briefly stand in before the others are killed.
    let works = |from, to| {
        let within = |it: &&Work| it.ends.min(began + seconds(to)).since(it.began.max(began + seconds(from)));
        work(&outcome, 2).iter().map(within).sum::<Duration>() > seconds(1)
    };
    assert_eq!([works(5, 10), works(16, 30), works(32, 40)], [true, false, true]);
}

#[test]
fn a_new_schedule_waits_until_clocks_agree() {
    let faults = vec![at(0, Fault::Crash { host: 2 }), jump(0, 1, -0.9), keeps(2, 3, Takes::Job)];
    let waiting = run(quick(4, 15, faults.clone()));
    assert_eq!(work(&waiting, 0).len(), 0);
    assert_eq!(named(&waiting.world), [("m0".into(), 54), ("m1".into(), -54)]);
    // The owner does not vote, so it learns of the correction only when it next reads the voters'
    // clocks, up to 2 T later.
    let mended = run(quick(4, 33, [faults, vec![jump(15, 1, 0.9)]].concat()));
    assert!(lag(&mended.world) < seconds(6));
}

#[test]
fn a_progress_in_the_future_is_named() {
    let all = |second, hours| [0, 1, 2].map(|host| jump(second, host, hours));
    let faults = [&[keeps(0, 0, Takes::Job)][..], &all(5, 2.0), &all(12, -2.0)].concat();
    let warnings = future_schedules(&run(quick(4, 15, faults)));
    let [warning] = &warnings[..] else { panic!("{warnings:?}") };
    assert!(warning.to_string().contains("client-job is 120 min ahead"), "{warning}");
}
