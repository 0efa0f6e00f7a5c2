//! `--retries`, `--start-within`, `--on-failure`, and the orders of operators.

use jiff::Timestamp;

use super::runs::{PROGRAM, progress, wait_progress};
use super::schedules::{journal, once_soon, runs};
use super::*;

const NOTE: &str = r#"echo $GMS_JOB $GMS_ATTEMPT $GMS_OUTCOME ${GMS_EXIT_CODE:--} $(cat) >> notices"#;

#[test]
fn retries_move_and_end_in_one_notice() {
    both_ways(|host, lead| {
        let flags = once_soon()
            + &format!(" --retries 2 --retry-delay 100ms --on-failure '{NOTE}' --log-format json");
        let _jobs = ["b", "c"].map(|name| {
            let program = format!("sh -c 'echo {name} >> hosts; echo try $GMS_ATTEMPT; exit 3'");
            host.spawn(&format!("{} {flags} -- {program}", lead(name)))
        });
        host.wait_for("notices", "\n");
        wait_progress(host, "the cluster knows", |it| it["notices"] == Value::Null);
        assert_eq!(host.read("notices"), "x 3 exited 3 try 3\n");
        assert!(["b\nc\nb\n", "c\nb\nc\n"].contains(&host.read("hosts").as_str()), "{}", host.read("hosts"));
        assert_eq!(["retry", "finished"].map(|run| journal(host, run)["attempt"].take()), [1, 3]);
    });
}

//= docs/protocol.md#sc-11
#[test]
fn the_only_hook_hears_of_a_failure_elsewhere() {
    both_ways(|host, lead| {
        let start = |name, flags: &str| {
            host.spawn(&format!("{} --schedule @yearly {flags} -- sh -c 'echo {name}; exit 3'", lead(name)))
        };
        let _owner = start("b", "--priority 2");
        wait_progress(host, "it has the job", |it| it["next_ms"].is_number());
        let _others = [start("c", "--priority 1"), start("d", &format!("--on-failure '{NOTE}'"))];
        host.member.wait_answer("GET /v1/roles/x", |role| role["job"]["candidates"][2].is_object());
        host.expect("gms jobs run x --wait", 3, "");
        host.wait_for("notices", "x 1 exited 3 b\n");
    });
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_notice_outlasts_its_sender() {
    let host = Host::start();
    let _member = host.join("b", &[]);
    let schedule = once_soon();
    let lead = |at, command: &str| {
        host.spawn(&format!(
            "gms lead x --at {at} {schedule} --on-failure '{command}' -- sh -c 'echo why; exit 3'"
        ))
    };
    let first = lead("unix:b.sock", r#"eval "$WORK""#);
    wait_until("it sends", || !host.read("starts").is_empty());
    first.signal(Signal::KILL);
    host.expect("rm go", 0, "");
    // The first try fails.
    let _second = lead("unix:a.sock", &format!("test -e tried && {NOTE}; code=$?; touch tried; exit $code"));
    host.wait_for("notices", "x 1 exited 3 why\n");
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_notice_is_tried_again_during_the_next_run() {
    let host = Host::start();
    let program = "test -e failed && sleep 0.5 && touch hangs && exec sleep 1000; touch failed; exit 3";
    let _job = host.spawn(&format!(
        "gms lead x --at $GMS_AT --schedule '@every 1s' --on-failure 'test -e hangs && {NOTE}' -- sh -c '{program}'"
    ));
    host.wait_for("notices", "x 1 exited 3\n");
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_late_time_is_reported_as_missed() {
    both_ways(|host, lead| {
        let flags = format!("{} --start-within 1s --on-failure '{NOTE}' {PROGRAM}", once_soon());
        let _owner = skip_a_time(host, &|name| format!("{} {flags}", lead(name)));
        host.wait_for("notices", "x 0 missed -\n");
        assert_eq!((&progress(host)["missed"], host.read("runs").as_str()), (&1.into(), ""));
    });
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_hung_run_holds_up_no_notice() {
    both_ways(|host, lead| {
        let flags = format!("--schedule '@every 2s' --start-within 2s --on-failure '{NOTE}' -- sleep 1000");
        let _owner = host.spawn(&format!("{} {flags}", lead("b")));
        host.wait_for("notices", "x 0 missed -\n");
        host.wait_text("status", "an earlier one is still running");
        assert_eq!(progress(host)["finished"], 0);
    });
}

#[test]
fn owners_obey_pauses_and_manual_runs() {
    both_ways(|host, lead| {
        host.expect("rm go", 0, "");
        let _job = host.spawn(&format!("{} --schedule '@every 1s' {PROGRAM}", lead("b")));
        runs(host, 1);
        host.expect("gms roles pause x", 0, "");
        journal(host, "paused");
        wait_progress(host, "no run is going", |it| it["running"] == Value::Null);
        let before = runs(host, 1).len();
        host.expect("gms roles run x --wait", 0, "");
        host.expect("gms roles logs x --last 1", 0, ", manual: succeeded");
        assert_eq!(runs(host, 1).len(), before + 1);
        host.expect("gms roles resume x", 0, "");
        journal(host, "resumed");
        runs(host, before + 2);
    });
}

/// Leaves the job without an owner until its next time is a second past. Returns that time, and the new owner.
fn skip_a_time(host: &Host, lead: &dyn Fn(&str) -> String) -> (Timestamp, Guard) {
    let mut first = host.spawn(&lead("b"));
    let due: Timestamp = journal(host, "next")["scheduled_at"].as_str().unwrap().parse().unwrap();
    first.end_by(Signal::TERM);
    wait_until("it is too late", || Timestamp::now().as_millisecond() > due.as_millisecond() + 1000);
    let second = host.spawn(&lead("c"));
    assert_eq!(journal(host, "skipped")["scheduled_at"], due.to_string());
    (due, second)
}

//= docs/protocol.md#sc-10
#[test]
fn an_acknowledgement_outlasts_the_open_run() {
    let host = Host::start();
    // The first run displaces a time, and the second waits.
    host.write("job", format!("if test -e ran; then {WORK}; else touch ran; sleep 2.2; fi"));
    let _job = host.spawn("gms lead x --at $GMS_AT --schedule '@every 1s' -- sh job");
    host.program(0);
    host.expect("gms jobs pause x", 0, "");
    host.expect("gms status", 1, "gms jobs ack x");
    host.expect("gms jobs ack x && rm go", 0, "");
    wait_progress(&host, "the run has ended", |it| it["running"].is_null());
    host.expect("gms status", 0, "healthy");
}
