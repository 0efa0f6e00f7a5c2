//! Runs `gms demo`, which starts a local cluster and fails a member. Checks its reports and its cleanup.

use std::process::Output;
use std::sync::{Mutex, PoisonError};

use crate::support::*;

/// One demo at a time: each starts a whole cluster at once, and the traces of its members keep the processor busy.
fn run(args: &[&str]) -> Output {
    static TURN: Mutex<()> = Mutex::new(());
    let _turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
    crate::support::run(args)
}

fn report(args: &[&str]) -> Value {
    let output = run(&[&["demo", "--json", "--member-timeout", "2s"], args].concat());
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{said}");
    serde_json::from_slice(&output.stdout).unwrap()
}

#[test]
fn a_killed_member_is_out_of_every_survivors_view() {
    let report = report(&[]);
    assert_eq!(report["ok"], true);
    let run = &report["runs"][0];
    assert_eq!(run["survivors"].as_array().unwrap().len(), 4, "{report}");
    assert!(report["last_ms"]["max"].as_f64().unwrap() > 0.0);
}

#[test]
fn every_other_host_learns_of_a_killed_service() {
    let report = report(&["--fault", "service", "--victims", "2"]);
    assert_eq!(report["ok"], true);
    assert_eq!(report["runs"][0]["survivors"].as_array().unwrap().len(), 3, "{report}");
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn so_it_is_over_quic_and_a_coordinator_too() {
    for more in [&[][..], &["--coordinator"]] {
        let report = report(&[&["--transport", "quic"], more].concat());
        assert_eq!((&report["ok"], &report["transport"]), (&true.into(), &"quic".into()), "{report}");
    }
}

#[test]
fn members_with_a_key_drop_a_killed_one() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.file("gms.key");
    assert!(run(&["keygen", "--out", &file]).status.success());
    assert_eq!(report(&["--key", &file])["ok"], true);
    fs::write(&file, "no key").unwrap();
    ends_with(2, &["demo", "--key", &file], &[]);
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn aborts_and_hangs_end_a_member() {
    for fault in ["abort", "hang"] {
        let report =
            report(&["--members", "3", "--fault", fault, "--ballast", "64MiB", "--hang-timeout", "1500ms"]);
        assert_eq!((&report["ok"], &report["fault"]), (&true.into(), &fault.into()), "{report}");
    }
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_stopped_coordinator_is_out_and_comes_back() {
    let report = report(&["--members", "3", "--fault", "stop", "--coordinator"]);
    let run = &report["runs"][0];
    assert_eq!(run["victims"][0], run["coordinator"]);
    assert!(run["continued"][0]["rejoined_ms"].as_f64().unwrap() > 0.0, "{report}");
}

/// What the demo prints for people.
fn story(args: &[&str]) -> String {
    // With a short timeout, a dozen members ask for each other so often that a busy machine never answers in time.
    let timeout = if args.contains(&"12") { "5s" } else { "2s" };
    let output = run(&[&["demo", "--member-timeout", timeout], args].concat());
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{text}{}", String::from_utf8_lossy(&output.stderr));
    text
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn the_story_is_short_and_plain() {
    for args in [&[][..], &["--fault", "stop"], &["--members", "12", "--victims", "3", "--coordinator"]] {
        let text = story(args);
        assert!(text.lines().count() <= 15, "{text}");
        assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
        assert!(text.contains("the same member list") && text.contains("Every survivor dropped"), "{text}");
        assert!(!text.contains("SuspectMembers") && !text.contains('\u{1b}'), "{text}");
        if args.contains(&"stop") {
            assert_has(
                &text,
                &["member timeout of 2s", "heartbeat request", "suspect report", "began the final check"],
            );
        }
    }
}

#[test]
fn a_leaver_raises_no_suspicion() {
    let dir = tempfile::tempdir().unwrap();
    let picture = dir.file("leave.svg");
    let text = story(&["--members", "3", "--fault", "leave", "--verbose", "--diagram", &picture]);
    assert_has(&text, &["is asked to leave (SIGTERM)", ": Leave(m", "told m", "Everyone else dropped"]);
    assert!(!text.contains("suspects"), "{text}");
    assert!(fs::read_to_string(&picture).unwrap().starts_with("<svg"));
}

#[test]
fn each_round_is_a_line() {
    let text = story(&["--members", "3", "--repeat", "2"]);
    let lines: Vec<&str> = text.lines().collect();
    assert_eq!(lines.len(), 4, "{text}");
    assert!(lines[1].starts_with("   2  m"), "{text}");
    assert_has(lines[1], &["killed, dropped by every survivor"]);
    assert!(lines[3].starts_with("2 rounds: median "), "{text}");
}

#[test]
fn nonsense_ends_with_two() {
    for (args, hint) in [
        (&["--members", "1"][..], "2..=100"),
        (&["--members", "3", "--victims", "2"], "leaves no majority"),
        (&["--member-timeout", "1ms"], "--member-timeout is 1ms"),
        (&["--diagram", "death.gif"], ".svg, .mmd (Mermaid) or .puml"),
    ] {
        ends_with(2, &[&["demo"], args].concat(), &[hint]);
    }
}

/// Pids of the processes that `parent` started.
fn children(parent: u32) -> Vec<i32> {
    let listed = fs::read_to_string(format!("/proc/{parent}/task/{parent}/children")).unwrap_or_default();
    listed.split_whitespace().filter_map(|pid| pid.parse().ok()).collect()
}

fn interrupted_by(signal: Signal) {
    // A killed demo can't remove its temporary files: here they go with the test.
    let dir = tempfile::tempdir().unwrap();
    let mut command = gms(&["demo", "--members", "3", "--member-timeout", "5s"]);
    let (mut demo, mut lines) = Guard::with_lines(command.env("TMPDIR", dir.path()));
    let first = lines.next().unwrap();
    let members = children(demo.0.id());
    assert_eq!(members.len(), 3, "{first}");
    demo.end_by(signal);
    let runs = |pid: &i32| {
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
        !stat.is_empty() && !stat.contains(") Z ")
    };
    wait_until("the members end with their demo", || !members.iter().any(runs));
}

#[test]
fn an_interrupted_demo_leaves_nothing_running() {
    interrupted_by(Signal::INT);
}

#[test]
fn a_killed_demo_leaves_nothing_running() {
    interrupted_by(Signal::KILL);
}
