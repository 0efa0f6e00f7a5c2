//! Tests `gms status` and the other ways to diagnose a running cluster, such as its history and metrics.

use crate::jobs::expect;
use crate::support::*;

/// Runs the program, which must end with `code`. Returns its stdout.
#[track_caller]
fn ask(code: i32, args: &[&str]) -> String {
    let (ended, text, said) = streams(&mut gms(args));
    assert_eq!(ended, code, "{args:?}: {text}{said}");
    text
}

#[test]
fn a_killed_member_is_missed_and_explained() {
    let mut members = cluster(3);
    let at = members[0].http.clone();
    // On a busy machine, datagrams that are read late count as lost for a while.
    let text = expect(&at, "status", 0, "healthy");
    assert!(text.starts_with("healthy: "), "{text}");
    members[2].signal(Signal::KILL);
    members[0].wait_gone("crashed", "m3");
    assert_has(&expect(&at, "status -v", 1, "m3 failed"), &["gms why m3"]);
    let text = expect(&at, "status", 1, "m3 is one of 3 voters");
    assert_has(&text, &[&format!("m3 ({}) was removed", members[2].addr), "its process ended", "gms why m3"]);
    let text = expect(&at, "why m3", 0, "m3 was removed");
    assert!(
        text.starts_with("m3 does not serve: it was removed") && text.contains("because its process ended."),
        "{text}"
    );
    expect(&at, "history", 0, "m3 was removed (its process ended)");
    let text = shown(&["events", "--last", "2", "--json", "--at", &at]);
    assert_eq!(text.lines().count(), 2, "{text}");
    ends_with(1, &["why", "m9", "--at", &at], &["has never seen a member \"m9\""]);
}

#[test]
fn status_has_its_own_exit_codes() {
    let mut members = cluster(3);
    let at = members[0].http.clone();
    members[1].signal(Signal::STOP);
    members[2].signal(Signal::STOP);
    members[0].wait_event("isolated");
    let text = ask(2, &["status", "--at", &at]);
    assert!(text.starts_with("no majority"), "{text}");
    expect(&at, "why m1", 0, "m1 has had no contact with a majority of the voters for");
    // A peer is marked as quiet only if this member heard another one while it was late.
    let why = ask(0, &["why", "m2", "--at", &at]);
    let doubts =
        ["m0 has not heard m2 since", "m0 misses heartbeats from m2", "can't know whether m2 serves"];
    assert!(doubts.iter().any(|doubt| why.contains(doubt)), "{why}");
    members[0].end_by(Signal::KILL);
    ask(3, &["status", "--at", &at]);
}

#[test]
fn a_joiner_blames_its_key() {
    let dir = tempfile::tempdir().unwrap();
    let start = |name, join: &[&str]| {
        dir.write_with_mode(name, 0o600, printed(&["keygen"]));
        Member::start_at(name, "127.0.0.1:0", join, &["--key", &dir.file(name)])
    };
    let seed = start("m1", &[]);
    let joiner = start("m2", &[&seed.addr]);
    expect(&joiner.http, "status", 2, "does not have the same cluster key as this member.");
    let gave_up =
        complains(&mut gms(&["wait", "--timeout", "2s", "--at", &joiner.http]), 1, &["cluster key"]);
    assert_has(&gave_up, &["\n  → "]);
}

#[test]
fn two_seeds_get_a_note_and_stay_healthy() {
    let members = cluster(2);
    expect(&members[0].http, "status", 0, "Note: With two voters, the cluster stops when either fails.");
    let text = ask(0, &["doctor", "--bind", "127.0.0.1:0", "--http", "off", "--join", &seeds(&members)]);
    assert!(text.contains("note     seeds: with two voters"), "{text}");
}

#[test]
fn a_wait_says_that_no_member_runs() {
    let at = free_addr();
    let (code, printed, said) = streams(&mut gms(&["wait", "--timeout", "5s", "--at", &at]));
    assert_eq!((code, printed.as_str()), (1, ""), "{said}");
    assert!(said.starts_with("gms: still waiting: ") && said.lines().next().unwrap().contains(&at), "{said}");
}

#[test]
fn scripts_wait_for_the_cluster() {
    let members = cluster(2);
    let at = &members[0].http;
    assert_eq!(outcome(&["wait", "--members", "2", "--ready", "--at", at]), (0, String::new()));
    // A member that takes longer than the timeout is rightly reported as silent.
    let mut three = gms(&["wait", "--members", "3", "--timeout", "200ms", "--at", at]);
    let (code, _, said) = until("an answer", || streams(&mut three), |it| !it.2.contains("did not answer"));
    assert_eq!(code, 1, "{said}");
    assert_has(&said, &["the cluster has 2 of 3 members"]);
}

#[test]
fn the_past_survives_a_restart_in_its_file() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.file("history");
    let mut members = cluster_with(3, &[]);
    let seeds = seeds(&members);
    let start = || Member::start_at("m4", "127.0.0.1:0", &[&seeds], &["--history-file", &file]);
    let mut fourth = start();
    fourth.wait_event("joined");
    members[2].signal(Signal::KILL);
    fourth.wait_gone("crashed", "m3");
    assert_eq!(fourth.end_by(Signal::TERM), Some(0));
    let mut fourth = start();
    fourth.wait_event("joined");
    let text = shown(&["why", "m3", "--at", &fourth.http]);
    assert!(
        text.starts_with("m3 does not serve: it was removed") && text.contains("because its process ended."),
        "{text}"
    );
    members[0].wait_gone("joined", "m4");
}

#[test]
fn prometheus_finds_members_and_reads_numbers() {
    let mut members = cluster(2);
    let port = members[0].http.rsplit(':').next().unwrap().to_owned();
    let mut third = Member::start_at("m3", "127.0.0.1:0", &[&seeds(&members)], &["--tag", "http=9"]);
    third.wait_event("joined");
    members[0].wait_gone("joined", "m3");
    let (status, targets) =
        until("three targets", || members[0].http("GET /v1/sd", ""), |it| it.1[2].is_object());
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

#[test]
fn a_first_cluster_gets_advice_that_works() {
    let mut first = Member::start_at("m1", &free_addr(), &[], &["--log", "info"]);
    first.wait_log(&format!("others can --join {}", first.addr));
    first.wait_event("joined");
    let said = ends_with(1, &["run", "--http", &first.http], &["A second member"]);
    let _second = Guard::piped(gms(&["run"]).args(said.lines().last().unwrap().split_whitespace()));
    expect(&first.http, "status -v", 0, "members      2");
    expect(&first.http, "status", 0, "Note: m1 is the only voter");
    expect(&first.http, "tag set zone=a", 0, "a restart undoes this");
}

#[test]
fn the_only_seed_may_have_another_name() {
    let (first, dir) = (Member::start_at("m1", "127.0.0.1:0", &[], &[]), tempfile::tempdir().unwrap());
    let alias = first.addr.replace("127.0.0.1", "localhost");
    let _plain = Member::start_at("m2", "127.0.0.1:0", &[&alias], &[]);
    let stores = Member::start_at("m3", "127.0.0.1:0", &[&alias], &["--state-dir", &dir.file("state")]);
    dir.wait_for("state/seeds", &first.addr);
    expect(&stores.http, "status -v", 0, "members      3");
}

#[test]
fn a_stall_shows_in_the_timeout_advice() {
    let members = cluster(3);
    let (asked, stalled) = (&members[0], &members[2]);
    stalled.signal(Signal::STOP);
    // The removal takes longer than the timeout, and the record must outlast it.
    asked.wait_answer("GET /v1/view", |view| view["members"].as_array().is_some_and(|all| all.len() == 2));
    stalled.signal(Signal::CONT);
    asked.wait_answer("GET /v1/status", |status| {
        let advice = &status["timeout_advice"];
        advice["stall_at"] == stalled.name && advice["stall_ms"].as_u64() > Some(500)
    });
    expect(&asked.http, "status", 0, "has too little margin");
    let text = expect(&asked.http, "status --verbose", 0, "has too little margin");
    assert_has(&text, &["transport    udp\ntimeout      1s; so far, ", "on 3 of 3 members"]);
}
