//! Tests that the cluster balances scheduled jobs over hosts of equal priority.
//!
//! Each job has one owner at a time. Host 0 starts first and gets all nine jobs, and then two more
//! hosts offer to run them. The jobs must move without losing a run, and then stay where they are.

use gms_core::roles::Cause;

use crate::*;

/// Runs the cluster for a minute with these host priorities. Returns each job's last owner, and why
/// it moved there.
fn ends(seed: u64, priorities: [i32; 3], faults: &str) -> Vec<(usize, Option<Cause>)> {
    // The three ways in which a host's cron daemon (worker) can connect to its member.
    let via = ["session", "own-member", "claims"][seed as usize % 3];
    let mut text = format!("members = 3\nseed = {seed}\nmember_timeout = '1s'\nfor = '60s'\nfault = [\n");
    for (job, host) in pairs(0..9, 0..3) {
        let line = format!("every = '{}s', lasts = '1s', start_within = '500ms', no_retry = true", 3 + job);
        let place = format!("host = {host}, job = {job}, priority = {}", priorities[host]);
        text += &format!("{{ at = '0s', do = 'job', {place}, {line} }},\n");
    }
    let start =
        |at, hosts| format!("{{ at = '{at}', do = 'start-worker', hosts = '{hosts}', via = '{via}' }},");
    let text = format!("{text}{}{}{faults}]", start("0s", "0"), start("3s", "1-2"));
    let world = run(Scenario::from_toml(&text).expect("a valid scenario")).world;
    let view = world.up().find_map(|process| process.view()).expect("a view");
    let end = |n| {
        let job = view.job(&format!("job-{n}"));
        let (progress, owner) = (job.progress().expect("a schedule"), job.owner.expect("an owner").id);
        assert!(progress.finished > 3 && progress.missed + progress.interrupted == 0, "{job:?}");
        // The job's record has the time and cause of its last move.
        let record = job.record.expect("a job record");
        assert!(record.since_ms < progress.from_ms + 40_000, "it still moves: {record:?}");
        (world.up().position(|process| process.member().id == owner).expect("the owner is up"), record.cause)
    };
    (0..9).map(end).collect()
}

/// The number of jobs on each host.
fn shares(ends: &[(usize, Option<Cause>)]) -> [usize; 3] {
    [0, 1, 2].map(|host| ends.iter().filter(|(owner, _)| *owner == host).count())
}

#[test]
//= docs/protocol.md#sc-22
#[ignore = "slow, so .ci/run runs it"]
fn jobs_spread_without_losing_a_run() {
    for seed in 0..3 {
        let ends = ends(seed, [0; 3], "");
        assert_eq!(shares(&ends), [3; 3]);
        assert!(ends.iter().all(|(host, cause)| *cause == (*host != 0).then_some(Cause::Spread)), "{ends:?}");
    }
}

#[test]
fn a_lower_priority_gets_no_share() {
    assert_eq!(shares(&ends(0, [1, 1, 0], "")), [5, 4, 0]);
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn jobs_stay_where_an_operator_moves_them() {
    let moves = [0, 1, 2, 3, 4]
        .map(|job| format!("{{ at = '5s', do = 'roles', host = 1, job = {job}, command = 'move' }},"));
    let ends = ends(0, [0; 3], &moves.concat());
    assert_eq!((&ends[..5], shares(&ends)), (&[(1, Some(Cause::Moved)); 5][..], [2, 5, 2]));
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_host_that_keeps_restarting_gets_no_share() {
    let step = |at: u32, what| format!("{{ at = '{at}s', do = '{what}-worker', host = 2 }},");
    let restart = |at| step(at, "stop") + &step(at + 1, "start");
    let faults: String = (5..60).step_by(5).map(restart).collect();
    assert_eq!(shares(&ends(0, [0; 3], &faults)), [5, 4, 0]);
}
