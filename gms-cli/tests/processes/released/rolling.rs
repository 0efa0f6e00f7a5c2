//! Upgrades and downgrades a cluster member by member while its job runs, as `docs/upgrades.md` describes.
//!
//! `GMS_RELEASED` holds the absolute path of the newest release, which `scripts/released.sh` builds.

use std::time::Duration;

use super::*;

pub(super) const CURRENT: &str = env!("CARGO_BIN_EXE_gms");
/// Logs its token and its host. It works on for a moment after SIGTERM, so a handover that does not wait overlaps.
const JOB: &str = r#"work() { echo "$GMS_TOKEN $WHO" >> out; sleep 0.02; }
    trap 'work; work; work; work; work; exit 0' TERM; while :; do work; done 2>/dev/null"#;
/// Logs the start and the end of a run. It lasts long enough for a restart to meet it.
const RUN: &str = "echo begin $GMS_SCHEDULED_AT >> runs; sleep 1; echo end $GMS_SCHEDULED_AT >> runs";
/// A time is missed once the next is due, so a handover must take less than this.
const PERIOD: Duration = Duration::from_secs(3);
const UDP: &str = "--key gms.key";
const QUIC: &str = "--transport quic --tls-ca ca.pem --tls-cert a.pem --tls-key a.key";

#[test]
#[ignore = "needs a released gms"]
fn upgrade_and_downgrade_with_release_over_udp() {
    there_and_back(UDP);
}

#[test]
#[ignore = "needs a released gms"]
fn upgrade_and_downgrade_with_release_over_quic() {
    there_and_back(QUIC);
}

#[test]
#[ignore = "needs a released gms"]
fn no_run_is_lost_with_release_over_udp() {
    in_every_order(|order| assert_no_time_is_lost(&up_and_down(UDP, 3, order)));
}

#[test]
#[ignore = "needs a released gms"]
fn no_run_is_lost_with_release_over_quic() {
    in_every_order(|order| assert_no_time_is_lost(&up_and_down(QUIC, 3, order)));
}

/// Jobs pause while a sole voter restarts, so this cluster may miss a time.
#[test]
#[ignore = "needs a released gms"]
fn any_order_with_release_and_one_seed() {
    in_every_order(|order| drop(up_and_down(UDP, 1, order)));
}

/// Three clusters have all six orders between them, and each host comes first, second and last in each direction.
fn in_every_order(check: fn([usize; 3])) {
    side_by_side([[0, 1, 2], [1, 2, 0], [2, 0, 1]], check);
}

fn assert_no_time_is_lost(times: &[String]) {
    for [earlier, later] in times.array_windows() {
        let due = humantime::parse_rfc3339(earlier).unwrap() + PERIOD;
        assert_eq!(humantime::parse_rfc3339(later).unwrap(), due, "a run is lost after {earlier}: {times:?}");
    }
}

/// Upgrades in this order and downgrades in the opposite one, while each host offers a service and a scheduled job.
///
/// Fails if work overlaps, or if a time runs twice. Returns the scheduled times that have run.
fn up_and_down(transport: &str, seeds: usize, order: [usize; 3]) -> Vec<String> {
    let old = &released_program();
    let mut cluster = start(old, transport, seeds);
    let mut schedulers: Vec<Guard> = (0..3).map(|n| offer_schedule(&cluster, n, old)).collect();
    wait_for_work(&cluster);
    // Each restart follows the start of a run. Every host restarts, so the owner is stopped in mid-run.
    let mut restart = |cluster: &mut Cluster, n: usize, program: &str| {
        assert!(schedulers[n].end_by(Signal::TERM).success());
        assert_eq!(cluster[n].end_by(Signal::TERM), Some(0));
        spawn(cluster, n, program);
        cluster.members().for_each(|member| wait_ready(member, 3));
        schedulers[n] = offer_schedule(cluster, n, program);
        wait_for_work(cluster);
    };
    // A founding gives the list another stamp, and a leave that times out on a busy machine can cause one.
    let stored_seeds = |cluster: &Cluster| {
        cluster.lines("m0.state/seeds").into_iter().find(|line| line.starts_with("seeds "))
    };
    let stored = until("stored seeds", || stored_seeds(&cluster), Option::is_some);
    order.into_iter().for_each(|n| restart(&mut cluster, n, CURRENT));
    order.into_iter().rev().for_each(|n| restart(&mut cluster, n, old));

    assert_eq!(stored_seeds(&cluster), stored, "a build has changed the stored seeds");
    let turns = cluster.turns();
    assert!(turns.is_sorted_by(|a, b| a.0 < b.0), "two programs worked at once: {turns:?}");
    finished_times(&cluster.lines("runs"))
}

/// The time of each finished run in the lines of [`RUN`]. The last run may still be open.
fn finished_times(lines: &[String]) -> Vec<String> {
    let mut times = Vec::new();
    for [first, second] in lines.as_chunks().0 {
        let time = first.strip_prefix("begin ");
        let is_one_run = time.is_some() && time == second.strip_prefix("end ");
        assert!(is_one_run, "a run overlapped another, or was cut short, at {first}: {lines:?}");
        times.extend(time.map(String::from));
    }
    assert!(times.len() >= 6, "each restart waits for a run: {lines:?}");
    assert!(times.is_sorted_by(|a, b| a < b), "a time ran twice: {times:?}");
    times
}

fn there_and_back(transport: &str) {
    let old = &released_program();
    let version = Release::newest().wire_version.unwrap();
    let mut cluster = start(old, transport, 3);
    let id = cluster[0].get("/v1/view")["cluster_id"].clone();
    wait_wire_version(&cluster, version);
    let progress = run_schedule(&cluster, old, 0);

    replace(&mut cluster, 0, Signal::TERM, CURRENT);
    // In the mixed cluster, each build must take over from a killed owner of the other.
    replace(&mut cluster, 0, Signal::KILL, CURRENT);
    replace(&mut cluster, 1, Signal::TERM, CURRENT);
    wait_wire_version(&cluster, version);
    ask_with(&cluster, old, 0, "versions");
    ask_with(&cluster, CURRENT, 2, "versions");
    ask_with(&cluster, old, 0, "lock migrate -c true");
    ask_with(&cluster, CURRENT, 2, "lock migrate -c true");
    replace(&mut cluster, 2, Signal::KILL, CURRENT);
    let newest = cluster[0].get("/v1/view")["members"][0]["wire_versions"]["newest"].as_u64().unwrap();
    wait_wire_version(&cluster, newest);
    // Whatever a takeover leaves in the view under the newest version, the old build must read below.
    replace(&mut cluster, 1, Signal::KILL, CURRENT);

    // Each build goes on with the schedule that the other one left in the view.
    let progress = continue_schedule(&cluster, CURRENT, &progress);

    ask_with(&cluster, CURRENT, 2, &format!("versions limit {version}"));
    wait_wire_version(&cluster, version);
    (0..3).for_each(|n| replace(&mut cluster, n, Signal::TERM, old));
    continue_schedule(&cluster, old, &progress);

    assert_eq!(cluster[0].get("/v1/view")["cluster_id"], id, "the cluster was founded again");
    let turns = cluster.turns();
    assert!(turns.is_sorted_by(|a, b| a.0 < b.0), "two programs worked at once: {turns:?}");
}

/// Whether two builds say the same. The newer one may have further fields.
fn agree(one: &Value, other: &Value) -> bool {
    let Some((one, other)) = one.as_object().zip(other.as_object()) else { return one == other };
    let (older, newer) = if one.len() <= other.len() { (one, other) } else { (other, one) };
    older.iter().all(|(name, value)| newer.get(name).is_some_and(|its| agree(value, its)))
}

/// Starts three hosts, of which the first `seeds` are seeds.
fn start(program: &str, transport: &str, seeds: usize) -> Cluster {
    // Each build opens the files that the other one left.
    let flags = "--member-timeout 3s --log error --token-file ./m{n}.token --history-file ./m{n}.history";
    let state = "--state-dir ./m{n}.state --durable-schedules";
    let mut cluster = Cluster::new(3);
    cluster.flags = format!("{flags} {state} {transport} --join {}", cluster.addrs[..seeds].join(","));
    for file in ["gms.key", "ca.pem", "a.pem", "a.key"] {
        cluster.dir.write_with_mode(file, 0o600, recorded(Release::of("0.1.1"), file));
    }
    (0..3).for_each(|n| spawn(&mut cluster, n, program));
    cluster.members().for_each(|member| wait_ready(member, 3));
    cluster
}

fn spawn(cluster: &mut Cluster, n: usize, program: &str) {
    let mut lead = cluster.member(build(program, &["lead", "job"]), n, "");
    cluster.start(n, lead.args(["--", "sh", "-c", JOB]).env("WHO", n.to_string()));
}

/// Ends member `n` while it runs the job, and starts it again as `program`.
fn replace(cluster: &mut Cluster, n: usize, signal: Signal, program: &str) {
    let body = format!(r#"{{"to": "m{n}"}}"#);
    // The move is refused if the member has the job already.
    let ask = || (cluster[n].http("POST /v1/roles/job/move", &body), cluster.turns());
    until("a handover", ask, |(_, turns)| turns.last().is_some_and(|turn| turn.1 == n));
    assert_eq!(cluster[n].end_by(signal), (signal == Signal::TERM).then_some(0));
    until("a takeover", || cluster.turns(), |turns| turns.last().is_some_and(|turn| turn.1 != n));
    spawn(cluster, n, program);
    cluster.members().for_each(|member| wait_ready(member, 3));
}

/// Has `program` run a scheduled job until more than `finished` runs have ended. Returns the job's progress.
fn run_schedule(cluster: &Cluster, program: &str, finished: u64) -> Value {
    let mut lead = build(program, &["lead", "report", "--schedule", "@every 1s", "--log", "error", "--at"]);
    let mut client = Guard(lead.arg(&cluster[0].http).args(["--", "true"]).spawn().unwrap());
    until("a run", || progress(cluster), |progress| progress["finished"].as_u64() > Some(finished));
    assert!(client.end_by(Signal::TERM).success());
    let job = || cluster[0].get("/v1/roles/report");
    until("a job without an owner", job, |job| job["owner"].is_null() && job["job"].is_object());
    progress(cluster)
}

fn offer_schedule(cluster: &Cluster, n: usize, program: &str) -> Guard {
    let mut lead = build(program, &words("lead tick --finish-timeout 20s --log error"));
    lead.args(["--schedule", &format!("@every {}s", PERIOD.as_secs())]);
    lead.args(["--at", &cluster[n].http]).current_dir(&cluster.dir);
    Guard(lead.args(["--", "sh", "-c", RUN]).spawn().unwrap())
}

/// Waits until all hosts offer the schedule, the service has worked, and a scheduled run has just begun.
fn wait_for_work(cluster: &Cluster) {
    let has_all = |job: &Value| job["candidates"].as_array().is_some_and(|all| all.len() == 3);
    until("three candidates", || cluster[0].get("/v1/roles/tick"), has_all);
    let written = || cluster.path("out").metadata().map_or_default(|it| it.len());
    let before = written();
    until("work on the service", written, |now| *now > before);
    let begun = || cluster.lines("runs").iter().filter(|line| line.starts_with("begin")).count();
    let before = begun();
    until("a new run", begun, |now| *now > before);
}

fn continue_schedule(cluster: &Cluster, program: &str, before: &Value) -> Value {
    until("the same progress", || progress(cluster), |progress| agree(progress, before));
    run_schedule(cluster, program, before["finished"].as_u64().unwrap())
}

fn progress(cluster: &Cluster) -> Value {
    cluster[0].get("/v1/roles/report")["job"]["progress"].take()
}

fn ask_with(cluster: &Cluster, program: &str, n: usize, line: &str) {
    stdout(build(program, &[]).args(line.split(' ')).args(["--at", &cluster[n].http]));
}
