//! Following and stopping a run, and what counts as its success.

use super::runs::{progress, wait_progress};
use super::*;

const HOOK: &str = "--on-failure 'echo $GMS_OUTCOME $GMS_EXIT_CODE $(cat) >> notices'";

#[test]
fn a_run_is_followed_and_stopped() {
    both_ways(|host, lead| {
        let script = r#"printf one; until test -e more; do sleep 0.1; done; echo two; trap "echo bye; exit" TERM; eval "$WORK""#;
        let _job = start(host, &format!("{} --retries 3 {HOOK}", lead("b")), script);
        host.expect("gms roles stop x", 1, "no run of x is going");
        let _follower = host.spawn("sh -c 'exec gms roles logs x --follow > followed'");
        host.expect("gms roles run x", 0, "");
        host.wait_for("followed", "\none");
        host.expect("touch more", 0, "");
        let (program, _) = host.program(0);
        host.wait_for("followed", "\nonetwo\n");
        let (status, refusal) = host.member.http("POST /v1/roles/x/stop", r#"{"slot_ms": 5}"#);
        assert_eq!((status, &refusal["code"], is_running(program)), (409, &json!("no_run"), true));

        host.expect("gms roles stop x --wait", 0, "x has ended its run of ");
        assert!(!is_running(program));
        expect_cancelled(host);
        host.wait_for("followed", ": was cancelled after ");
        let followed = host.read("followed");
        assert!(followed.matches("one").count() == 1 && followed.contains("\nbye\n==> "), "{followed}");
        host.wait_for("notices", "cancelled onetwo");
        host.expect("gms status", 1, "an operator stopped it");
        let command = "gave the command: stop x slot_ms=";
        assert_eq!(host.expect("gms history", 0, command).matches(command).count(), 1);
        host.expect("rm go; gms roles run x --wait", 0, "succeeded");
    });
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_stop_outlasts_the_runs_host() {
    let host = Host::start();
    let script = r#"trap "echo yes > told" TERM; eval "$WORK""#;
    let first = start(&host, &format!("{} --stop-timeout 1h", host.lead_as_member("b")), script);
    run(&host);
    host.expect("gms roles stop x", 0, "won't repeat it");
    host.wait_for("told", "yes");
    first.signal(Signal::KILL);
    let _second = host.spawn("gms lead x --at $GMS_AT --schedule @yearly -- sh job");
    expect_cancelled(&host);
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_stop_ends_the_retries() {
    let host = Host::start();
    let _job = start(&host, "gms lead x --at $GMS_AT --retries 1 --retry-delay 1h", "exit 3");
    host.expect("gms roles run x", 0, "");
    wait_progress(&host, "the run waits", |it| it["retry"].is_object());
    host.expect("gms roles stop x", 0, "");
    expect_cancelled(&host);
}

#[test]
fn a_stop_that_cant_act_is_refused() {
    let host = Host::start();
    let _service = host.spawn(r#"gms lead web --at $GMS_AT -- sh -c "$WORK""#);
    host.program(0);
    host.expect("gms roles stop web", 1, "web has no schedule");
    host.once("gms roles logs web --follow", 1, "web has no schedule");
    host.expect("gms roles stop nothing", 1, "is no scheduled job");
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_run_that_died_is_listed() {
    let host = Host::start();
    let lead = format!("{} --state-dir state", host.lead_as_member("b"));
    let first = start(&host, &lead, r#"test $GMS_ATTEMPT != 1 || { echo begun; eval "$WORK"; }"#);
    run(&host);
    until(
        "the output is on disk",
        || host.expect("cat state/runs/*; true", 0, ""),
        |it| it.contains("begun"),
    );
    first.signal(Signal::KILL);
    let _second = host.spawn("gms lead x --at $GMS_AT --schedule @yearly -- sh job");
    host.member.wait_answer("GET /v1/roles/x/runs", |all| all["runs"][0]["exit_code"] == 0);
    let logs = host.once("gms roles logs x", 0, " on b, manual: was interrupted after ");
    assert!(logs.contains("[no output: b is down"), "{logs}");
    let _back = host.join("b", &["--state-dir", "state"]);
    host.member.wait_answer("GET /v1/roles/x/runs", |all| all["runs"][1]["output_bytes"] == 6);
    assert_eq!(host.once("gms roles logs x", 0, "\nbegun\n").matches("was interrupted").count(), 1);
}

#[test]
fn a_run_lasts_until_its_background_work_ends() {
    both_ways(|host, lead| {
        let _job = start(host, &format!("{} --stop-timeout 10ms", lead("b")), "(sleep 1; echo late) &");
        host.expect("gms roles run x --wait", 0, "succeeded");
        host.expect("gms roles logs x", 0, "\nlate\n");
    });
}

#[test]
fn a_daemon_neither_holds_nor_fails_a_run() {
    side_by_side(["", "--wait-for-background=false"], |flag| {
        let host = Host::start();
        let _job = start(&host, &format!("gms lead x --at $GMS_AT --stop-timeout 1h {flag}"), DAEMON);
        for nth in 0..2 {
            host.expect("gms roles run x --wait", 0, "succeeded");
            assert!(!is_running(host.program(nth).0));
        }
        host.wait_for("log", "left a daemon");
        assert_eq!(host.read("log").matches("left a daemon").count(), 1);
    });
}

#[test]
fn a_line_waits_for_daemons_only_if_asked() {
    let host = Host::start();
    host.write("daemon", DAEMON);
    let lines = "# gms: name=plain\n@yearly . ./daemon; (sleep 1.2; echo late) &\n\
                 # gms: name=asked wait-for-background=true\n@yearly (setsid sh -c 'sleep 1.2; echo late' &)\n\
                 # gms: name=detached\n@yearly setsid sh -c 'sleep 1.2; echo late' &";
    host.crontab("jobs", lines);
    let _cron = host.spawn("gms cron jobs --at $GMS_AT");
    let names = ["plain", "asked", "detached"];
    for name in names {
        host.member.wait_answer(&format!("GET /v1/roles/{name}"), |role| role["owner"].is_string());
        host.expect(&format!("gms roles run {name}"), 0, "");
    }
    for name in names {
        host.member
            .wait_answer(&format!("GET /v1/roles/{name}/runs"), |all| all["runs"][0]["exit_code"] == 0);
        assert_has(&host.expect(&format!("gms roles logs {name}"), 0, "succeeded"), &["\nlate\n"]);
    }
    assert!(!is_running(host.program(0).0));
}

#[test]
fn killed_work_is_reported() {
    both_ways(|host, lead| {
        let flags = "--wait-for-background=false --stop-timeout 10ms --retries 3";
        let _job = start(host, &format!("{} {flags} {HOOK}", lead("b")), "sleep 1000 &");
        host.expect("gms roles run x --wait", 124, "left work in the background");
        host.wait_for("notices", "killed 0\n");
        host.expect("gms status", 1, "wait-for-background");
        let result = "manual: exited with 0, but its work in the background was killed";
        host.expect("gms roles logs x --failed", 0, result);
    });
}

#[test]
fn a_request_fails_while_no_host_has_the_job() {
    let host = Host::start();
    let lead = "gms lead x --at $GMS_AT --schedule @yearly -- sh -c 'echo ran >> runs'";
    let mut job = host.spawn(lead);
    host.wait_text("jobs run x --wait", "succeeded");
    job.signal(Signal::TERM);
    job.ended();
    host.wait_text("jobs", "orphaned");
    host.expect("gms jobs run x", 1, "no host has x. The request stays");
    let _job = host.spawn(lead);
    host.wait_for("runs", "ran\nran\n");
}

#[test]
fn a_stall_of_gms_is_no_run_timeout() {
    // The turn must outlast the stall.
    let host = Host::with_timeout(2 * T);
    let script = "echo $$ 0 >> starts; while test -e go; do sleep 0.02; done";
    let job = start(&host, "gms lead x --at $GMS_AT --run-timeout 1s", script);
    let _order = host.spawn("gms roles run x");
    host.program(0);
    job.signal(Signal::STOP);
    fs::remove_file(host.file("go")).unwrap();
    std::thread::sleep(Duration::from_millis(1100));
    job.signal(Signal::CONT);
    assert_eq!(ended(&host)["exit_code"], 0);
}

#[test]
fn a_trusted_exit_code_covers_no_background_work() {
    let host = Host::start();
    let script = r#"(while kill -0 $$; do sleep 0.05; done; eval "$WORK") &"#;
    let job = start(&host, "gms lead x --at $GMS_AT --trust-exit-code", script);
    run(&host);
    job.signal(Signal::TERM);
    assert_eq!(ended(&host)["outcome"], "stopped");
}

#[test]
fn a_line_waits_and_names_its_success_codes() {
    let host = Host::start();
    let options = "# gms: name=x success-codes=1,24, stop-timeout=10ms";
    host.write("jobs", format!("MAILTO=\"\"\n{options}\n@yearly (sleep 1; echo late) & exit 24\n"));
    host.expect("sed s/1,24/1,256/ jobs > bad; ! gms cron --check bad", 0, "from 0 to 255");
    let _cron = host.spawn("gms cron jobs --at $GMS_AT");
    wait_progress(&host, "the job has an owner", |it| it["next_ms"].is_u64());
    host.expect("gms roles run x --wait", 0, "succeeded");
    let run = ended(&host);
    assert!(host.expect("gms roles logs x", 0, "succeeded with code 24").contains("\nlate\n"));
    let took_ms = run["ended_ms"].as_u64().unwrap() - run["started_ms"].as_u64().unwrap();
    assert_eq!(host.member.get("/v1/roles/x")["job"]["results"][0]["duration_ms"], took_ms);
}

/// Starts a host of the job `x`, which runs only when it is asked to.
fn start(host: &Host, lead: &str, script: &str) -> Guard {
    host.write("job", script);
    let job = host.spawn(&format!("{lead} --schedule @yearly -- sh job"));
    wait_progress(host, "the job has an owner", |it| it["next_ms"].is_u64());
    job
}

/// Asks for a run, and waits until its host shows it.
fn run(host: &Host) {
    host.expect("gms roles run x", 0, "");
    host.program(0);
    host.member.wait_answer("GET /v1/roles/x/runs", |all| all["running"]["id"].as_str() > Some(""));
}

fn ended(host: &Host) -> Value {
    host.member.wait_answer("GET /v1/roles/x/runs", |all| all["runs"][0].is_object());
    host.member.get("/v1/roles/x/runs")["runs"][0].take()
}

fn expect_cancelled(host: &Host) {
    wait_progress(host, "the run is closed", |it| it["running"].is_null());
    let last = progress(host)["last"].take();
    assert_eq!((&last["outcome"], &last["attempt"]), (&json!("cancelled"), &json!(1)));
}
