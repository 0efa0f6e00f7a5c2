//! Upgrades and downgrades a cluster member by member while its job runs, as `docs/upgrades.md` describes.
//!
//! Variables such as `GMS_RELEASED_0_1_4` hold the absolute path of each release. `GMS_RELEASED` is 0.1.2.
//! `scripts/released.sh` builds them.

use super::*;

pub(super) const CURRENT: &str = env!("CARGO_BIN_EXE_gms");
/// Logs its token and its host. It works on for a moment after SIGTERM, so a handover that does not wait overlaps.
const JOB: &str = r#"work() { echo "$GMS_TOKEN $WHO" >> out; sleep 0.02; }
    trap 'work; work; work; work; work; exit 0' TERM; while :; do work; done 2>/dev/null"#;
const UDP: &str = "--key gms.key";
const QUIC: &str = "--transport quic --tls-ca ca.pem --tls-cert a.pem --tls-key a.key";

#[test_releases_since("0.1.1")]
fn upgrade_and_downgrade_with_release_over_udp(release: Release) {
    there_and_back(release, UDP);
}

#[test_releases_since("0.1.1")]
fn upgrade_and_downgrade_with_release_over_quic(release: Release) {
    there_and_back(release, QUIC);
}

#[test]
#[ignore = "needs a released gms"]
fn any_order_with_release_0_1_2_and_one_seed() {
    in_every_order(1);
}

#[test]
#[ignore = "needs a released gms"]
fn any_order_with_release_0_1_2_and_three_seeds() {
    in_every_order(3);
}

/// Three clusters have all six orders between them, and each host comes first, second and last in each direction.
fn in_every_order(seeds: usize) {
    let old = &released("GMS_RELEASED");
    side_by_side([[0, 1, 2], [1, 2, 0], [2, 0, 1]], |order| up_and_down(old, seeds, order));
}

/// Upgrades in this order and downgrades in the opposite one, while each host offers a service and a scheduled job.
fn up_and_down(old: &str, seeds: usize, order: [usize; 3]) {
    let mut cluster = start(old, UDP, true, seeds);
    let mut schedulers: Vec<Guard> = (0..3).map(|n| offer_schedule(&cluster, n, old)).collect();
    wait_for_work(&cluster);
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
    wait_wire_version(&cluster, 4);
    ask_with(&cluster, CURRENT, order[0], "versions limit 2");
    wait_wire_version(&cluster, 2);
    order.into_iter().rev().for_each(|n| restart(&mut cluster, n, old));

    assert_eq!(stored_seeds(&cluster), stored, "a build has changed the stored seeds");
    let (turns, runs) = (cluster.turns(), cluster.lines("runs"));
    assert!(turns.is_sorted_by(|a, b| a.0 < b.0), "two programs worked at once: {turns:?}");
    assert!(runs.is_sorted_by(|a, b| a < b), "a time ran twice as the same attempt: {runs:?}");
}

fn there_and_back(release: Release, transport: &str) {
    let old = &program_of(release);
    let version = release.wire_version.unwrap();
    let has_clients = version > 1;
    let mut cluster = start(old, transport, has_clients, 3);
    let id = cluster[0].get("/v1/view")["cluster_id"].clone();
    wait_wire_version(&cluster, version);
    let progress = has_clients.then(|| run_schedule(&cluster, old, 0));

    replace(&mut cluster, 0, Signal::TERM, CURRENT);
    // In the mixed cluster, each build must take over from a killed owner of the other.
    replace(&mut cluster, 0, Signal::KILL, CURRENT);
    replace(&mut cluster, 1, Signal::TERM, CURRENT);
    wait_wire_version(&cluster, version);
    ask_with(&cluster, old, 0, "versions");
    ask_with(&cluster, CURRENT, 2, "versions");
    if has_clients {
        ask_with(&cluster, old, 0, "lock migrate -c true");
        ask_with(&cluster, CURRENT, 2, "lock migrate -c true");
    }
    replace(&mut cluster, 2, Signal::KILL, CURRENT);
    let newest = cluster[0].get("/v1/view")["members"][0]["wire_versions"]["newest"].as_u64().unwrap();
    wait_wire_version(&cluster, newest);
    // Whatever a takeover leaves in the view under the newest version, the old build must read below.
    replace(&mut cluster, 1, Signal::KILL, CURRENT);

    // Each build goes on with the schedule that the other one left in the view.
    let progress = progress.map(|before| continue_schedule(&cluster, CURRENT, &before));

    ask_with(&cluster, CURRENT, 2, &format!("versions limit {version}"));
    wait_wire_version(&cluster, version);
    (0..3).for_each(|n| replace(&mut cluster, n, Signal::TERM, old));
    if let Some(before) = progress {
        continue_schedule(&cluster, old, &before);
    }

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
fn start(program: &str, transport: &str, stores_seeds: bool, seeds: usize) -> Cluster {
    // Each build opens the files that the other one left.
    let flags = "--member-timeout 3s --log error --token-file ./m{n}.token --history-file ./m{n}.history";
    let state = if stores_seeds { "--state-dir ./m{n}.state" } else { "" };
    let mut cluster = Cluster::new(3);
    cluster.flags = format!("{flags} {state} {transport} --join {}", cluster.addrs[..seeds].join(","));
    for file in ["gms.key", "ca.pem", "a.pem", "a.key"] {
        cluster.dir.write(file, recorded(Release::of("0.1.1"), file));
    }
    (0..3).for_each(|n| spawn(&mut cluster, n, program));
    cluster.members().for_each(|member| wait_ready(member, 3));
    cluster
}

fn spawn(cluster: &mut Cluster, n: usize, program: &str) {
    let mut lead = cluster.member(build(program, &["lead", "job"]), n, "");
    if cluster.flags.contains("--state-dir") {
        // Release 0.1.2 does not know the variable, and would refuse the flag.
        lead.env("GMS_DURABLE_SCHEDULES", "true");
    }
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
    let mut lead = build(program, &["lead", "tick", "--schedule", "@every 1s", "--log", "error", "--at"]);
    lead.arg(&cluster[n].http).current_dir(&cluster.dir);
    Guard(lead.args(["--", "sh", "-c", "echo $GMS_SCHEDULED_AT $GMS_ATTEMPT >> runs"]).spawn().unwrap())
}

/// Waits until the service has worked, and the schedule of [`offer_schedule`] has run.
fn wait_for_work(cluster: &Cluster) {
    let sizes = || ["out", "runs"].map(|file| cluster.path(file).metadata().map_or(0, |it| it.len()));
    let before = sizes();
    until("work on both jobs", sizes, |now| now[0] > before[0] && now[1] > before[1]);
    let has_all = |job: &Value| job["candidates"].as_array().is_some_and(|all| all.len() == 3);
    until("three candidates", || cluster[0].get("/v1/roles/tick"), has_all);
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
