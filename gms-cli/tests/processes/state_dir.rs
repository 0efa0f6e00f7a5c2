//! What a state directory keeps by default, also if it is replaced or its disk is full.

use crate::operate::lone_host;
use crate::support::*;

#[test]
fn the_history_outlasts_a_restart() {
    let cluster = Cluster::with_flags(1, "--state-dir state");
    let mut first = cluster.run(0, "");
    first.wait_lease();
    cluster.dir.wait_for("state/history", "view_installed");
    first.end_by(Signal::KILL);
    let mut second = cluster.run(0, "");
    second.wait_lease();
    let starts = || cluster.dir.read("state/history").matches(r#""event":"started""#).count();
    until("the history has both starts", starts, |count| *count == 2);
}

#[test]
fn a_file_can_turn_durability_off() {
    let cluster = lone_host("@yearly", "--state-dir state");
    cluster[0].wait_answer("GET /v1/view", |view| view["schedules"] == "durable");
    let cluster = Cluster::with_flags(1, "--state-dir state");
    cluster.dir.write("gms.toml", "durable_schedules = false");
    assert_eq!(cluster.run(0, "").get("/v1/config")["durable_schedules"], false);
}

const JOB: &str = "GET /v1/roles/job";

/// Starts the candidates for a job, which runs only when it is asked to.
fn start(cluster: &mut Cluster, flags: &str) {
    for n in 0..cluster.addrs.len() {
        let lead = gms(&words("lead job --schedule @yearly"));
        let mut lead = cluster.member(lead, n, flags);
        cluster.start(n, lead.args(["--", "true"]));
    }
}

fn with_directories(hosts: usize) -> Cluster {
    Cluster::with_flags(hosts, "--member-timeout 2s --log warn --durable-schedules --state-dir m{n}")
}

fn wait_job(cluster: &Cluster, is_paused: bool) {
    for member in cluster.members() {
        member.wait_answer(JOB, |role| {
            role["owner"].is_string()
                && role["job"]["progress"].is_object()
                && role["job"]["progress"]["paused_ms"].is_u64() == is_paused
        });
    }
}

/// Pauses the job, and waits until most disks have that.
fn pause(cluster: &Cluster) {
    wait_job(cluster, false);
    eventually(&mut ask(&cluster[0], "jobs pause job"), 0, "");
}

fn rename_all(cluster: &Cluster, from: &str, to: &str) {
    for n in 0..cluster.addrs.len() {
        fs::rename(cluster.path(&format!("{from}{n}")), cluster.path(&format!("{to}{n}"))).unwrap();
    }
}

//= docs/protocol.md#st-28
#[test]
fn members_start_again_from_disks_that_come_late() {
    let mut cluster = with_directories(3);
    start(&mut cluster, "");
    pause(&cluster);
    cluster.kill(&[0, 1, 2]);
    rename_all(&cluster, "m", "disk");
    start(&mut cluster, "");
    wait_job(&cluster, false);
    rename_all(&cluster, "m", "hidden");
    rename_all(&cluster, "disk", "m");
    wait_job(&cluster, true);
    // Runs wait for the disks, so this shows that the members write again.
    says(&mut ask(&cluster[0], "jobs run job --wait"), 0, "succeeded");
    cluster.dir.wait_for("m0/history", r#""event":"excluded""#);

    // An unmount uncovers what the members wrote before they had their disks.
    rename_all(&cluster, "m", "disk");
    rename_all(&cluster, "hidden", "m");
    for member in cluster.members() {
        member.wait_log("writes its state there again");
    }
    wait_job(&cluster, true);
}

#[test]
fn a_replica_takes_its_vote_from_a_disk_that_comes_late() {
    let mut cluster = with_directories(1);
    let flags = format!("--join any:{} --voters 1", cluster.addrs[0]);
    start(&mut cluster, &flags);
    stdout(&mut ask(&cluster[0], "bootstrap"));
    pause(&cluster);
    cluster.kill(&[0]);
    rename_all(&cluster, "m", "disk");
    start(&mut cluster, &flags);
    rename_all(&cluster, "m", "hidden");
    rename_all(&cluster, "disk", "m");
    wait_job(&cluster, true);
}

#[test]
fn a_deleted_directory_is_filled_again() {
    let mut cluster = with_directories(1);
    let flags = format!("--join any:{} --voters 1", cluster.addrs[0]);
    start(&mut cluster, &flags);
    stdout(&mut ask(&cluster[0], "bootstrap"));
    pause(&cluster);
    let turn = cluster[0].get("/v1/roles/job")["token"].as_u64().unwrap();
    rename_all(&cluster, "m", "deleted");
    fs::remove_dir_all(cluster.path("deleted0")).unwrap();
    wait_until("the list is stored again", || cluster.path("m0/seeds").exists());
    assert_eq!(cluster[0].get("/v1/roles/job")["token"], turn);
    cluster.kill(&[0]);
    start(&mut cluster, &flags);
    wait_job(&cluster, true);
}

#[test]
fn a_directory_that_a_start_would_refuse_is_left_alone() {
    let mut cluster = with_directories(1);
    start(&mut cluster, "");
    wait_job(&cluster, false);
    fs::create_dir(cluster.path("other0")).unwrap();
    cluster.dir.write("other0/seeds", "format 9");
    rename_all(&cluster, "m", "own");
    rename_all(&cluster, "other", "m");
    let is_reported = |status: &Value| status.to_string().contains("the new directory can't be used");
    cluster[0].wait_answer("GET /v1/status", is_reported);
    stdout(&mut gms(&["lock", "x", "--at", &cluster[0].http, "true"]));
    assert!(!cluster.path("m0/memo.a").exists());
    rename_all(&cluster, "m", "other");
    rename_all(&cluster, "own", "m");
    says(&mut ask(&cluster[0], "jobs run job --wait"), 0, "succeeded");
    cluster[0].wait_answer("GET /v1/status", |status| !is_reported(status));
}
