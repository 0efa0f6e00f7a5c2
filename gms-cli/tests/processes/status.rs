//! What an operator asks at three in the morning, of running members.

use rustix::process::Signal;
use serde_json::Value;

use crate::jobs::expect;
use crate::support::{Member, cluster, cluster_with, outcome, run, seeds};

fn ask(args: &[&str]) -> (i32, String) {
    let output = run(args);
    (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap())
}

#[test]
fn a_killed_member_is_missed_and_explained() {
    let mut members = cluster(3);
    let at = members[0].http.clone();
    // On a busy machine, datagrams that are read late count as lost for a while.
    let text = expect(&at, "status", 0, "healthy");
    assert!(text.starts_with("healthy\n"), "{text}");
    members[2].signal(Signal::KILL);
    members[0].wait_gone("crashed", "m3");
    let (code, text) = ask(&["status", "--at", &at]);
    assert!(code == 1 && text.contains("m3 failed") && text.contains("gms why m3"), "{text}");
    let (code, text) = ask(&["why", "m3", "--at", &at]);
    assert!(code == 0 && text.starts_with("m3 was removed because its process had ended."), "{text}");
    let (_, text) = ask(&["history", "--at", &at]);
    assert!(text.contains("m3 was removed (its process had ended)"), "{text}");
    let (_, text) = ask(&["events", "--last", "2", "--json", "--at", &at]);
    assert_eq!(text.lines().count(), 2, "{text}");
    let (code, said) = outcome(&["why", "m9", "--at", &at]);
    assert!(code == 1 && said.contains("has never seen a member \"m9\""), "{said}");
}

#[test]
fn status_has_its_own_exit_codes() {
    let mut members = cluster(3);
    let at = members[0].http.clone();
    members[1].signal(Signal::STOP);
    members[2].signal(Signal::STOP);
    members[0].wait_event("isolated");
    let (code, text) = ask(&["status", "--at", &at]);
    assert!(code == 2 && text.starts_with("no majority"), "{text}");
    expect(&at, "why m1", 0, "m1 is cut off from the majority of the seeds");
    expect(&at, "why m2", 0, "can't know whether m2 is still a member");
    members[0].signal(Signal::KILL);
    members[0].ended();
    assert_eq!(ask(&["status", "--at", &at]).0, 3);
}

#[test]
fn two_seeds_get_a_note_and_stay_healthy() {
    let members = cluster(2);
    expect(&members[0].http, "status", 0, "Note: With two seeds, the cluster stops when either fails.");
    let (code, text) = ask(&["doctor", "--bind", "127.0.0.1:0", "--join", &seeds(&members)]);
    assert!(code == 0 && text.contains("note     seeds: with two seeds"), "{text}");
}

#[test]
fn scripts_wait_for_the_cluster() {
    let members = cluster(2);
    let at = &members[0].http;
    assert_eq!(outcome(&["wait", "--members", "2", "--ready", "--at", at]), (0, String::new()));
    let (code, said) = outcome(&["wait", "--members", "3", "--timeout", "200ms", "--at", at]);
    assert_eq!(code, 1);
    assert!(said.contains("the cluster has 2 of 3 members"), "{said}");
}

#[test]
fn the_past_survives_a_restart_in_its_file() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("history").display().to_string();
    let mut members = cluster_with(3, &[]);
    let seeds = seeds(&members);
    let start = || Member::start_at("m4", "127.0.0.1:0", &[&seeds], &["--history-file", &file]);
    let mut fourth = start();
    fourth.wait_event("joined");
    members[2].signal(Signal::KILL);
    fourth.wait_gone("crashed", "m3");
    fourth.signal(Signal::TERM);
    assert_eq!(fourth.ended(), Some(0));
    let mut fourth = start();
    fourth.wait_event("joined");
    let (_, text) = ask(&["why", "m3", "--at", &fourth.http]);
    assert!(text.starts_with("m3 was removed because its process had ended."), "{text}");
    members[0].wait_gone("joined", "m4");
}

#[test]
fn prometheus_finds_members_and_reads_numbers() {
    let mut members = cluster(2);
    let port = members[0].http.rsplit(':').next().unwrap().to_owned();
    let mut third = Member::start_at("m3", "127.0.0.1:0", &[&seeds(&members)], &["--tag", "http=9"]);
    third.wait_event("joined");
    members[0].wait_gone("joined", "m3");
    let (status, targets) = members[0].http("GET /v1/sd", "");
    let target = |name: &str| {
        let mut targets = targets.as_array().unwrap().iter();
        targets.find(|it| it["labels"]["member"] == name).unwrap()["targets"][0].clone()
    };
    assert_eq!((status, target("m2")), (200, Value::from(format!("127.0.0.1:{port}"))));
    assert_eq!(target("m3"), "127.0.0.1:9");
    let text = members[0].http_text("GET /metrics");
    for line in ["gms_members 3", "gms_ready 1", "# TYPE gms_loop_delay_seconds histogram"] {
        assert!(text.lines().any(|it| it == line), "{line} is not in\n{text}");
    }
}
