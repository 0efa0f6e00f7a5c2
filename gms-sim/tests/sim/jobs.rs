//! Crontabs under the real worker. The scripts also serve the planted faults.

use gms_core::roles::{Outcome, Progress};
use gms_sim::Scenario;

use crate::run;

const DURABLE: &str = "{ at = '0s', do = 'state-dir', hosts = '0-2', sync = '200ms' },
    { at = '0s', do = 'durable-schedules', hosts = '0-2', on = true },";

/// Three hosts with one line each, for 50 s with a T of one second. The seed picks how the workers get their turns.
///
/// The members form at a full hour and about 2.3 s before time 0. So a job of every 20 s is due at about 18 s and 38 s.
pub(crate) fn crontab(seed: u64, line: &str, faults: &str) -> Scenario {
    let via = ["session", "own-member", "claims"][seed as usize % 3];
    let text = format!(
        "members = 3\nseed = {seed}\nmember_timeout = '1s'\nfor = '50s'\nfault = [
            {{ at = '0s', do = 'job', hosts = '0-2', {line} }},
            {{ at = '0s', do = 'start-worker', hosts = '0-2', via = '{via}' }},
            {faults}]"
    );
    Scenario::from_toml(&text).expect("a valid scenario")
}

/// The job's progress at the end of a script, for each way to get turns.
fn ends(script: impl Fn(u64) -> Scenario) -> [Progress; 3] {
    [0, 1, 2].map(|seed| {
        let world = run(script(seed)).world;
        world
            .up()
            .find_map(|process| process.view()?.role_mark("job-0")?.progress)
            .expect("the job has had an owner")
    })
}

pub(crate) fn always_fails(seed: u64) -> Scenario {
    crontab(
        seed,
        "every = '20s', fails = 1, retries = 2, retry_delay = '1s', on_failure = true, hook_fails = true",
        "",
    )
}

pub(crate) fn workers_return_late(seed: u64) -> Scenario {
    let faults = "{ at = '10s', do = 'stop-worker', hosts = '0-2' }, { at = '30s', do = 'start-worker', hosts = '0-2' }";
    crontab(seed, "every = '20s', start_within = '2s', on_failure = true", faults)
}

pub(crate) fn run_during_pause(seed: u64) -> Scenario {
    let faults = "{ at = '10s', do = 'roles', host = 0, command = 'pause' },
        { at = '20s', do = 'roles', host = 1, command = 'run' },
        { at = '30s', do = 'roles', host = 2, command = 'resume' }";
    crontab(seed, "every = '20s'", faults)
}

pub(crate) fn entries_get_lost(seed: u64) -> Scenario {
    crontab(seed, "every = '10s'", "{ at = '0s', do = 'lose-entries', hosts = '0-2', share = 0.5 }")
}

pub(crate) fn power_cut_after_pause(seed: u64) -> Scenario {
    let faults = "{ at = '10s', do = 'roles', host = 0, command = 'pause' }, { at = '10100ms', do = 'restart', hosts = '0-2' }";
    crontab(seed, "every = '20s'", &format!("{DURABLE}{faults}"))
}

#[test]
//= docs/protocol.md#sc-4
//= docs/protocol.md#sc-11
fn a_failing_job_uses_its_retries_and_empties_its_queue_of_notices() {
    for progress in ends(always_fails) {
        let (last, outcome) = progress.last.unwrap();
        assert_eq!(
            (progress.finished, last.attempt, outcome, progress.notices[0]),
            (2, 3, Outcome::Exited(1), None)
        );
    }
}

#[test]
//= docs/protocol.md#sc-10
fn a_pause_leaves_its_time_out_and_a_late_start_counts_it() {
    assert_eq!(ends(run_during_pause).map(|it| (it.finished, it.missed)), [(1, 0); 3]);
    assert_eq!(ends(workers_return_late).map(|it| (it.finished, it.missed)), [(1, 1); 3]);
}

#[test]
fn a_report_names_what_was_never_drawn() {
    let restarts = "{ at = '10s', do = 'restart', host = 0 }, { at = '20s', do = 'restart', host = 1 },
        { at = '30s', do = 'restart', host = 2 }, { at = '40s', do = 'roles', host = 0, command = 'forget' }";
    let never = run(crontab(0, "every = '20s', retries = 1", restarts)).world.draws().never();
    for drawn in ["restart", "retries", "via=session", "shared-renewal", "release-by-secret"] {
        assert!(!never.contains(&drawn), "{drawn}");
    }
    // The member refuses to forget a job that has candidates.
    for name in ["crash", "start_within", "via=own-member", "retried-run", "command=forget"] {
        assert!(never.contains(&name), "{name}");
    }
}

#[test]
fn a_day_of_crontabs_can_be_saved_and_a_bad_line_is_named() {
    let day = gms_sim::mixed::crontabs(1);
    assert_eq!(Scenario::from_toml(&day.to_toml()), Ok(day));
    for (keys, said) in [("every = '0s'", "every is 0ns"), ("retrys = 1", "unknown field `retrys`")] {
        let error = Scenario::from_toml(&format!("fault = [{{ at = '0s', do = 'job', host = 0, {keys} }}]"))
            .unwrap_err();
        assert!(error.to_string().contains(said), "{error}");
    }
}
