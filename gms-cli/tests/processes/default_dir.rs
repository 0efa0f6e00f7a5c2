//! What a member keeps without `--state-dir`. `testing/labs/founding.py` has the cases that need several hosts.

use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use crate::support::*;

const JOB: &str = "lead job --alone --schedule @yearly";

/// Starts a single host on loopback, whose home is `home`.
fn start(home: &TempDir, command: &str, bind: &str) -> Member {
    let flags = format!("--name m --bind {bind} --http 127.0.0.1:0 --json --member-timeout {MEMBER_TIMEOUT}");
    let program = if command.starts_with("lead") { "-- true" } else { "" };
    let mut command = gms(&words(&format!("{command} --log warn {flags} {program}")));
    let mut member = Member::spawn("m", command.env_remove("XDG_STATE_HOME").env("HOME", home.path()));
    member.wait_lease();
    member
}

fn directories(home: &TempDir) -> Vec<PathBuf> {
    let entries = fs::read_dir(home.file(".local/state/gms")).into_iter().flatten();
    entries.map(|entry| entry.unwrap().path()).collect()
}

fn is_paused(member: &Member) -> bool {
    let progress = || member.get("/v1/roles/job")["job"]["progress"].clone();
    until("the job's schedule", progress, Value::is_object)["paused_ms"].is_u64()
}

fn is_drained(member: &Member) -> bool {
    member.get("/v1/view")["members"][0]["drains"] == true
}

//= docs/protocol.md#st-27
#[test]
fn a_single_host_keeps_its_pause() {
    let (home, bind) = (tempfile::tempdir().unwrap(), free_addr());
    let mut first = start(&home, JOB, &bind);
    assert!(!is_paused(&first));
    stdout(&mut ask(&first, "jobs pause job"));
    first.end_by(Signal::TERM);
    assert!(is_paused(&start(&home, JOB, &bind)));
}

#[test]
fn a_trial_on_loopback_keeps_nothing() {
    let (home, bind) = (tempfile::tempdir().unwrap(), free_addr());
    start(&home, &format!("run --join {bind}"), &bind).end_by(Signal::TERM);
    start(&home, "run", "127.0.0.1:0").end_by(Signal::TERM);
    assert_eq!(directories(&home), [""; 0].map(PathBuf::from));
}

#[test]
fn clusters_on_two_ports_keep_their_own_drains() {
    let (home, drained, serving) = (tempfile::tempdir().unwrap(), free_addr(), free_addr());
    let mut members = [&drained, &serving].map(|bind| start(&home, "run", bind));
    stdout(&mut ask(&members[0], "drain"));
    for member in &mut members {
        member.end_by(Signal::KILL);
    }
    let members = [&serving, &drained].map(|bind| start(&home, "run", bind));
    assert_eq!(members.each_ref().map(is_drained), [false, true]);
}

#[test]
fn a_drain_makes_a_deleted_directory_private() {
    let (home, bind) = (tempfile::tempdir().unwrap(), free_addr());
    let mut first = start(&home, "run", &bind);
    // Unlike a deletion, this can't meet a write.
    fs::rename(home.file(".local"), home.file("deleted")).unwrap();
    stdout(&mut ask(&first, "drain"));
    first.end_by(Signal::KILL);
    let modes = Vec::from_iter(directories(&home).iter().map(|dir| dir.metadata().unwrap().mode() & 0o777));
    assert_eq!(modes, [0o700]);
    assert!(is_drained(&start(&home, "run", &bind)));
}

#[test]
fn status_names_the_directory_of_a_leftover_job() {
    let (home, bind) = (tempfile::tempdir().unwrap(), free_addr());
    let mut trial = start(&home, JOB, &bind);
    assert!(!is_paused(&trial));
    trial.end_by(Signal::TERM);

    let mut member = start(&home, "run", &bind);
    let dir = directories(&home).remove(0);
    eventually(&mut ask(&member, "status"), 1, dir.to_str().unwrap());
    member.end_by(Signal::TERM);
    fs::remove_dir_all(dir).unwrap();
    eventually(&mut ask(&start(&home, "run", &bind), "status"), 0, "healthy");
}
