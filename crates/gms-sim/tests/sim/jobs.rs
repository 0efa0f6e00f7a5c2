//! Tests scheduled jobs under the real *worker*, the state machine that runs a host's crontab.
//!
//! Each script gives three hosts the same job, and adds faults in the TOML of scenario files. The
//! tests then check the job's *progress*, the cluster's record of finished and missed runs. The
//! tests in `planted` reuse the scripts to catch deliberate bugs.

use gms_core::roles::{JobRecord, Outcome, Progress};

use crate::*;

/// Gives each host a disk, and makes runs wait until a majority has synced them.
const DURABLE: &str = "{ at = '0s', do = 'state-dir', hosts = '0-2', sync = '200ms' },
    { at = '0s', do = 'durable-schedules', hosts = '0-2', on = true },";

/// Three hosts run the job `line` for 50 s, with a member timeout of one second. The random seed
/// also picks how the workers connect to their members.
///
/// The members start at a full hour, about 2.3 s before time 0. So a job with a period of 20 s is
/// due at about 18 s and 38 s.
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

/// The cluster's replicated state of the job.
pub(crate) fn job_record(world: &World) -> JobRecord {
    world.up().find_map(|process| process.view()?.role_mark("job-0")).expect("the job has had an owner")
}

pub(crate) fn progress(world: &World) -> Progress {
    job_record(world).progress.expect("the job has a schedule")
}

/// The job's progress at the end of a script, for each of the three ways in which workers connect.
fn ends(script: impl Fn(u64) -> Scenario) -> Vec<Progress> {
    sample(0..3).map(|seed| progress(&run(script(seed)).world)).collect()
}

#[track_caller]
fn assert_counts(script: impl Fn(u64) -> Scenario, expected: (u64, u64)) {
    for (seed, progress) in ends(script).into_iter().enumerate() {
        assert_eq!(counts(progress), expected, "seed {seed}");
    }
}

/// The world after `time` seconds, for each of the three ways in which workers connect.
pub(crate) fn after(time: u64, line: &str, faults: &str) -> [World; 3] {
    [0, 1, 2].map(|seed| run(Scenario { run_for: seconds(time), ..crontab(seed, line, faults) }).world)
}

const fn counts(progress: Progress) -> (u64, u64) {
    (progress.finished, progress.missed)
}

pub(crate) fn always_fails(seed: u64) -> Scenario {
    let line = "fails = 1, retries = 2, retry_delay = '1s', on_failure = true, hook_fails = true";
    crontab(seed, &format!("every = '20s', {line}"), "")
}

/// Only host 0 has the hook. The others have higher priorities, and take the job back when they can.
pub(crate) fn one_host_has_the_hook(seed: u64) -> Scenario {
    let hook = "{ at = '0s', do = 'job', host = 0, every = '5s', fails = 0.5, on_failure = true }";
    crontab(seed, "every = '5s', fails = 0.5, priority = 1, preempt_after = '1s'", hook)
}

/// The only host with the hook is away while runs fail on the others.
pub(crate) fn the_hook_is_away(seed: u64) -> Scenario {
    let faults = "{ at = '0s', do = 'job', host = 0, every = '5s', on_failure = true },
        { at = '1s', do = 'stop-worker', host = 0 },
        { at = '20s', do = 'job', hosts = [1, 2], every = '5s' },
        { at = '30s', do = 'start-worker', host = 0 }";
    crontab(seed, "every = '5s', fails = 1", faults)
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

/// Half of the workers' reports that a run starts or has ended (*entries*) are lost.
pub(crate) fn entries_get_lost(seed: u64) -> Scenario {
    crontab(seed, "every = '10s'", "{ at = '0s', do = 'lose-entries', hosts = '0-2', share = 0.5 }")
}

pub(crate) fn power_cut_after_pause(seed: u64) -> Scenario {
    let faults = "{ at = '10s', do = 'roles', host = 0, command = 'pause' }, { at = '10100ms', do = 'restart', hosts = '0-2' }";
    crontab(seed, "every = '20s'", &format!("{DURABLE}{faults}"))
}

/// The run that is due at 6 s hangs until 26 s, and the next one hangs until the end.
pub(crate) fn run_hangs(seed: u64) -> Scenario {
    crontab(seed, "every = '8s', hangs = 1, start_within = '1s', on_failure = true", "")
}

/// The run at 18 s falls due without a majority. The one at 28 s falls due while the new cluster
/// waits for the third voter.
pub(crate) fn seed_stays_down(seed: u64) -> Scenario {
    let faults = "{ at = '12s', do = 'crash', hosts = [1, 2] }, { at = '20s', do = 'start', host = 1 }";
    crontab(seed, "every = '10s', on_failure = true", faults)
}

/// No worker runs at 18 s, and these faults follow before they are back.
fn while_due(seed: u64, faults: &str) -> Scenario {
    let away = "{ at = '10s', do = 'stop-worker', hosts = '0-2' }, { at = '25s', do = 'start-worker', hosts = '0-2' },";
    crontab(seed, "every = '20s'", &format!("{DURABLE}{away}{faults}"))
}

pub(crate) fn changed_while_due(seed: u64) -> Scenario {
    while_due(seed, "{ at = '20s', do = 'job', hosts = '0-2', every = '10s' }")
}

pub(crate) fn paused_while_due(seed: u64) -> Scenario {
    let faults = "{ at = '20s', do = 'roles', host = 0, command = 'pause' },
        { at = '30s', do = 'roles', host = 0, command = 'resume' }";
    while_due(seed, faults)
}

/// No worker runs at 18 s and 28 s. The late run of the second time hangs from about 30 s to 50 s.
pub(crate) fn acknowledged_during_run(seed: u64) -> Scenario {
    let faults = "{ at = '10s', do = 'stop-worker', hosts = '0-2' },
        { at = '29s', do = 'job', hosts = '0-2', every = '10s', hangs = 1 },
        { at = '30s', do = 'start-worker', hosts = '0-2' },
        { at = '35s', do = 'roles', host = 1, command = 'ack' },
        { at = '36s', do = 'roles', host = 1, command = 'pause' }";
    Scenario { run_for: seconds(55), ..crontab(seed, "every = '10s'", faults) }
}

/// Host 2 can't reach the coordinator, so its command lands after a later one of host 0.
fn overtaken(seed: u64, first: &str, second: &str) -> Scenario {
    let faults = format!(
        "{{ at = '10s', do = 'cut', from = 2, to = 0 }},
        {{ at = '10s', do = 'roles', host = 2, command = '{first}' }},
        {{ at = '10100ms', do = 'roles', host = 0, command = '{second}' }},
        {{ at = '14s', do = 'heal' }}"
    );
    Scenario { run_for: seconds(20), ..crontab(seed, "every = '20s'", &faults) }
}

pub(crate) fn resume_comes_late(seed: u64) -> Scenario {
    overtaken(seed, "resume", "pause")
}

pub(crate) fn run_comes_late(seed: u64) -> Scenario {
    overtaken(seed, "run", "run")
}

/// Host 0 owns the job, and gets no new connections from 10 s on. Odd seeds give it a second address.
pub(crate) fn owner_gets_no_connections(seed: u64) -> Scenario {
    let (via, fallback) = [("session", ""), ("claims", ", fallback = 1")][seed as usize % 2];
    let text = format!(
        "members = 3\nseed = {seed}\nmember_timeout = '1s'\nfor = '30s'\nfault = [
            {{ at = '0s', do = 'job', host = 0, every = '2s', priority = 1 }},
            {{ at = '0s', do = 'job', host = 2, every = '2s' }},
            {{ at = '0s', do = 'start-worker', host = 0, via = '{via}'{fallback} }},
            {{ at = '5s', do = 'start-worker', host = 2 }},
            {{ at = '10s', do = 'refuse-clients', host = 0, for = '20s' }}]"
    );
    Scenario::from_toml(&text).expect("a valid scenario")
}

/// The hosts swap the unnamed line 240 for 241 at 15 s, 25 s and 30 s.
pub(crate) fn unnamed_line_is_edited(seed: u64) -> Scenario {
    let edit = |(host, at)| {
        format!(
            "{{ at = '{at}s', do = 'remove-job', host = {host}, job = 240 }},
            {{ at = '{at}s', do = 'job', host = {host}, job = 241, every = '1s' }},"
        )
    };
    let edits = [(0, 15), (1, 25), (2, 30)].map(edit).concat();
    let faults = format!("{{ at = '0s', do = 'name-host', hosts = '0-2' }}, {edits}");
    let mut day = crontab(seed, "job = 240, every = '1s'", &faults);
    // A worker takes its host's name when it starts.
    day.faults.sort_by_key(|step| !matches!(step.fault, Fault::NameHost { .. }));
    Scenario { run_for: seconds(35), ..day }
}

#[test]
//= docs/protocol.md#sc-18
fn a_late_command_undoes_no_later_one() {
    for progress in ends(resume_comes_late) {
        assert_eq!((progress.paused_ms.is_some(), progress.finished), (true, 0));
    }
}

#[test]
//= docs/protocol.md#sc-10
fn an_acknowledgement_outlasts_the_open_run() {
    for progress in ends(acknowledged_during_run) {
        let (last, _) = progress.last.unwrap();
        assert_eq!((last.missed, progress.running, progress.open_miss()), (1, None, None));
    }
}

#[test]
//= docs/protocol.md#ro-8
fn a_late_move_redirects_no_later_one() {
    // A hung run delays the handover. Only the move at 16 s comes from a member that knows of it.
    let text = "members = 3\nmember_timeout = '1s'\nfault = [
        { at = '0s', do = 'job', hosts = '0-2', every = '2s', hangs = 1 },
        { at = '0s', do = 'start-worker', host = 0 },
        { at = '5s', do = 'start-worker', hosts = [1, 2] },
        { at = '10s', do = 'cut', from = 2, to = 0 },
        { at = '10s', do = 'roles', host = 2, command = 'move' },
        { at = '10100ms', do = 'roles', host = 1, command = 'move' },
        { at = '14s', do = 'heal' },
        { at = '16s', do = 'roles', host = 2, command = 'move' }]";
    let mut day = Scenario::from_toml(text).expect("a valid scenario");
    for (end, target) in [(17, 2), (15, 1)] {
        day.run_for = seconds(end);
        day.faults.retain(|step| step.at < seconds(end));
        let world = run(day.clone()).world;
        assert_eq!(
            world.view(0).role("job-0").unwrap().to,
            Some(world.processes()[target].member().id),
            "at {end} s"
        );
    }
}

#[test]
//= docs/protocol.md#cl-11
fn an_owner_without_new_connections_gives_way() {
    for (seed, owner) in [(0, 2), (1, 1)] {
        let world = run(owner_gets_no_connections(seed)).world;
        assert_eq!(
            job_record(&world).ran_on.as_ref(),
            Some(&world.processes()[owner].member().name),
            "seed {seed}"
        );
        assert!(progress(&world).missed <= 1, "{:?}", progress(&world));
    }
}

#[test]
//= docs/protocol.md#sc-19
fn each_time_runs_once_during_an_edit() {
    for seed in sample(0..3) {
        let world = run(unnamed_line_is_edited(seed)).world;
        let view = world.up().find_map(|process| process.view()).unwrap();
        let [old, new] =
            ["job-0000f0", "job-0000f1"].map(|job| view.job_record(job).unwrap().progress.unwrap());
        let first_ms = old.from_ms.min(new.from_ms);
        let (last, _) = new.last.unwrap();
        assert_eq!(old.finished + new.finished, last.slot_ms / 1_000 - first_ms / 1_000, "{old:?} {new:?}");
        assert!(new.finished >= 9, "{new:?}");
    }
}

#[test]
//= docs/protocol.md#sc-19
fn an_edit_holds_up_no_other_line_with_the_same_times() {
    // The old line's run hangs from about 6 s to 26 s. Job 0 is unchanged, and job 1 comes with the edit.
    let deleted = "{ at = '12s', do = 'remove-job', hosts = '0-2', job = 240 }";
    let edited = "{ at = '12s', do = 'remove-job', host = 0, job = 240 },
        { at = '12s', do = 'job', host = 0, job = 241, every = '1s' },
        { at = '12s', do = 'job', host = 0, job = 1, every = '1s' }";
    for (edit, jobs) in [(deleted, 0..1), (edited, 0..2)] {
        let faults = format!(
            "{{ at = '0s', do = 'name-host', hosts = '0-2' }},
            {{ at = '0s', do = 'job', hosts = '0-2', every = '1s' }}, {edit}"
        );
        let mut day = crontab(0, "job = 240, every = '1s', hangs = 1", &faults);
        day.faults.sort_by_key(|step| !matches!(step.fault, Fault::NameHost { .. }));
        let world = run(Scenario { run_for: seconds(18), ..day }).world;
        let progress = |job: &str| world.view(0).job_record(job).and_then(|record| record.progress);
        assert!(progress("job-0000f0").unwrap().running.is_some());
        assert_eq!(progress("job-0000f1").and_then(|it| it.last_result()), None);
        for job in jobs {
            let it = progress(&format!("job-{job}")).unwrap();
            assert!(it.finished >= [10, 4][job] && it.missed == 0, "job {job}: {it:?}");
        }
    }
}

#[test]
//= docs/protocol.md#sc-14
#[ignore = "slow, so .ci/run runs it"]
fn times_are_missed_while_a_run_hangs() {
    let drain = "{ at = '10s', do = 'drain', hosts = '0-2', on = true }";
    // Without a limit, the time at 22 s may still run.
    for (line, faults, missed) in sample([("start_within = '1s'", drain, 2), ("on_failure = true", "", 1)]) {
        for it in after(25, &format!("every = '8s', hangs = 1, {line}"), faults).iter().map(progress) {
            let found = (it.running.unwrap().attempt, it.finished, it.missed, it.passed_ms);
            assert_eq!(found, (1, 0, missed, Some(it.from_ms)), "{line}");
        }
    }
}

#[test]
//= docs/protocol.md#sc-8
fn a_time_that_comes_while_the_cluster_waits_for_a_seed_runs_late() {
    assert_counts(seed_stays_down, (4, 0));
}

#[test]
//= docs/protocol.md#sc-5
//= docs/protocol.md#sc-15
#[ignore = "slow, so .ci/run runs it"]
fn a_due_time_runs_or_is_counted_after_a_change_or_a_pause() {
    assert_counts(changed_while_due, (4, 0));
    let lacks_it = |seed| while_due(seed, "{ at = '20s', do = 'job', hosts = '0-2', every = '40s' }");
    assert_counts(lacks_it, (1, 1));
    assert_counts(paused_while_due, (1, 1));
}

#[test]
//= docs/protocol.md#sc-4
//= docs/protocol.md#sc-11
fn a_failing_job_uses_its_retries_and_empties_its_queue_of_notices() {
    for progress in ends(always_fails) {
        let (last, outcome) = progress.last.unwrap();
        let found = (progress.finished, last.attempt, outcome, progress.notices[0]);
        assert_eq!(found, (2, 3, Outcome::Exited(1), None));
    }
}

#[test]
//= docs/protocol.md#sc-11
fn the_only_hook_hears_of_each_failure() {
    for progress in [one_host_has_the_hook, the_hook_is_away].into_iter().flat_map(ends) {
        assert!(progress.finished >= 8 && progress.missed == 0, "{progress:?}");
    }
}

#[test]
//= docs/protocol.md#sc-11
fn a_broken_hook_wins_no_job_back() {
    let text = "members = 3\nmember_timeout = '1s'\nfor = '30s'\nfault = [
        { at = '0s', do = 'job', host = 0, every = '5s', fails = 1, on_failure = true, hook_fails = true },
        { at = '0s', do = 'job', host = 1, every = '5s' },
        { at = '0s', do = 'start-worker', host = 0 },
        { at = '4s', do = 'start-worker', host = 1 }]";
    let progress = progress(&run(Scenario::from_toml(text).expect("a valid scenario")).world);
    assert_eq!(progress.last.unwrap().1, Outcome::Exited(0), "{progress:?}");
    assert!(progress.notices[0].is_some(), "{progress:?}");
}

#[test]
//= docs/protocol.md#sc-10
#[ignore = "slow, so .ci/run runs it"]
fn a_pause_leaves_its_time_out_and_a_late_start_counts_it() {
    assert_counts(run_during_pause, (1, 0));
    assert_counts(workers_return_late, (1, 1));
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
fn a_bad_line_is_named() {
    for (keys, said) in [("every = '0s'", "every is 0ns"), ("retrys = 1", "unknown field `retrys`")] {
        let error = Scenario::from_toml(&format!("fault = [{{ at = '0s', do = 'job', host = 0, {keys} }}]"))
            .unwrap_err();
        assert!(error.to_string().contains(said), "{error}");
    }
}
