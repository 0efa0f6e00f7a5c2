//! Tests one scheduled job on three hosts that differ in their clocks, releases or crontabs, or
//! that all stop.
//!
//! `after` runs a crontab line and some faults for a number of seconds, once for each way in which
//! workers connect. `job_record` and `progress` read the cluster's record of the job. With a period
//! of 20 s, its *slots* (scheduled times) come at about 18 s and 38 s.
//!
//! All three hosts are *seeds*, which vote and can *found* (bootstrap) a cluster. The member
//! timeout T is one second.

use gms_core::planted::{Planted, plant};
use gms_core::roles::Outcome;

use crate::jobs::{after, job_record, progress};
use crate::sweep::sample;

/// Gives the job to the last host.
fn prefer_m2(line: &str) -> String {
    format!("{{ at = '0s', do = 'job', host = 2, priority = 1, preempt_after = '1s', {line} }},")
}

#[test]
//= docs/protocol.md#sc-16
#[ignore = "slow, so .ci/run runs it"]
fn a_run_waits_for_its_hosts_clock() {
    let line = "every = '20s'";
    // The clocks differ by up to T/2 from the start, so one of these steps leaves the owner less
    // than T behind.
    let [small, large] = [-0.4, -0.8].map(|step| {
        let jump = format!("{{ at = '5s', do = 'jump-wall-clock', host = 2, seconds = {step} }}");
        after(22, line, &(prefer_m2(line) + &jump)).map(|world| {
            let (run, _) = progress(&world).last.unwrap();
            run.started_ms - run.slot_ms
        })
    });
    assert!(small.into_iter().zip(large).all(|(one, other)| one.max(other) > 200), "{small:?} {large:?}");
}

#[test]
//= docs/protocol.md#sc-17
#[ignore = "slow, so .ci/run runs it"]
fn a_result_outlasts_the_stop_of_all_hosts() {
    // The run that started at 18 s finishes its work on SIGTERM, after the majority has left.
    let line = "every = '20s', hangs = 1, trust_exit_code = true";
    for (is_durable, owner_returns) in sample([(true, 25), (true, 32), (false, 25)]) {
        let faults = format!(
            "{} {{ at = '0s', do = 'state-dir', hosts = '0-2', sync = '50ms' }},
            {{ at = '0s', do = 'durable-schedules', hosts = '0-2', on = {is_durable} }},
            {{ at = '20s', do = 'leave', host = 0 }}, {{ at = '21s', do = 'leave', host = 1 }},
            {{ at = '21010ms', do = 'stop-worker', host = 2 }}, {{ at = '21400ms', do = 'leave', host = 2 }},
            {{ at = '25s', do = 'start', hosts = [0, 1] }}, {{ at = '{owner_returns}s', do = 'start', host = 2 }}",
            prefer_m2(line)
        );
        for record in after(36, line, &faults).iter().map(job_record) {
            let result = record.progress.unwrap().last_result().map(|(run, outcome)| (run.attempt, outcome));
            assert_eq!(result, Some((1, Outcome::Exited(0))), "{faults}: {record:?}");
        }
    }
}

#[test]
//= docs/protocol.md#wr-7
#[ignore = "slow, so .ci/run runs it"]
fn a_seed_that_missed_the_upgrade_founds_nothing() {
    let _next_build = plant(&[Planted::NextBuild]);
    // The first seed would be the founder.
    for old in sample([0, 2]) {
        let faults = format!(
            "{{ at = '5s', do = 'roles', host = 1, command = 'pause' }},
            {{ at = '6s', do = 'crash', host = {old} }}, {{ at = '6s', do = 'limit-wire', host = {old}, version = 4 }},
            {{ at = '0s', do = 'state-dir', host = 1, sync = '5ms' }},
            {{ at = '10s', do = 'crash', host = 1 }}, {{ at = '12s', do = 'start', host = {old} }},
            {{ at = '20s', do = 'start', host = 1 }}"
        );
        for record in after(45, "every = '20s'", &faults).iter().map(job_record) {
            assert!(
                record.progress.is_some_and(|it| it.paused_ms.is_some() && it.finished == 0),
                "{record:?}"
            );
        }
    }
}

#[test]
fn a_seed_that_was_taken_back_may_found() {
    let _next_build = plant(&[Planted::NextBuild]);
    let faults = "{ at = '0s', do = 'state-dir', hosts = '0-2', sync = '5ms' }, { at = '6s', do = 'crash', hosts = '0-2' },
        { at = '7s', do = 'limit-wire', host = 1, version = 4 }, { at = '8s', do = 'start', hosts = [0, 1] }";
    assert!(after(15, "every = '20s'", faults).iter().all(|world| world.is_in_one_view(2)));
}

#[test]
//= docs/protocol.md#sc-7
fn an_unhealthy_host_holds_its_schedule_for_a_while() {
    let line = "every = '20s', health = true";
    let fails =
        |at: u64, span: u64| format!("{{ at = '{at}s', do = 'fail-health', host = 2, for = '{span}s' }},");
    let edit = prefer_m2(line) + "{ at = '5s', do = 'job', hosts = [0, 1], every = '10s' },";
    // The old schedule does not come back with its host.
    for (checks, period_ms) in sample([(fails(8, 9) + &fails(19, 9), "20000"), (fails(8, 15), "10000")]) {
        for record in after(30, line, &format!("{edit}{checks}")).iter().map(job_record) {
            assert_eq!(record.schedule.as_deref(), Some(period_ms), "{checks}");
        }
    }
}

#[test]
//= docs/protocol.md#sc-10
#[ignore = "slow, so .ci/run runs it"]
fn a_schedule_that_began_ahead_needs_a_resume() {
    let ahead = "{ at = '0s', do = 'jump-wall-clock', hosts = '0-2', seconds = 1200 },
        { at = '5s', do = 'jump-wall-clock', hosts = '0-2', seconds = -1200 },
        { at = '7s', do = 'roles', host = 0, command = 'run' }, { at = '9s', do = 'roles', host = 0, command = 'resume' }";
    for world in after(22, "every = '20s'", ahead) {
        assert_eq!(progress(&world).finished, 1);
        assert!(world.draws().never().contains(&"command=run"), "the member refuses the run");
    }
}
