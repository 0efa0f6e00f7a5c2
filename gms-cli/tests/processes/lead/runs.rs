//! The output of scheduled runs, and planned stops during one.

use super::schedules::{journal, once_soon, runs};
use super::*;

/// Ends with 0 when the file `go` is gone, or at SIGTERM.
pub(super) const PROGRAM: &str = r#"--log-format json -- sh -c 'trap "exit 0" TERM; echo $GMS_SCHEDULED_AT $GMS_ATTEMPT >> runs; eval "$WORK"'"#;

#[test]
fn output_is_passed_on_and_kept() {
    let host = Host::start();
    let program = r#"sh -c 'seq 100000; printf "\033[2J\n" >&2; exit 3'"#;
    let lead = format!("gms lead x --at $GMS_AT --schedule '@every 1s' --exit --log off -- {program}");
    host.expect(&format!("{lead} > out 2> err"), 3, "");
    assert_eq!((host.read("out").lines().count(), host.read("err").as_str()), (100_000, "\x1b[2J\n"));
    let logs = host.once("gms roles logs x", 0, " on a: failed with code 3 after ");
    assert!(logs.contains("[only the end of 588900 bytes is kept]\n") && logs.contains("\n100000\n"));
    assert!(logs.contains("\\u001b[2J\n") && !logs.contains('\x1b') && logs.len() < 66_000);
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn logs_list_the_missed_times() {
    let host = Host::start();
    let lead = "--at $GMS_AT --schedule '@every 1s'";
    let _slow = host.spawn(&format!("gms lead x {lead} -- sleep 3"));
    let _strict = host.spawn(&format!("gms lead y {lead} --start-within 1s -- sleep 4"));
    host.wait_text("jobs logs x --list", " missed before 2");
    let _follower = host.spawn("sh -c 'exec gms jobs logs x --follow > followed'");
    host.wait_text("jobs logs y", "Z: missed");
    host.wait_for("followed", " missed before 2");
    let is_in_order = |it: &str| it.find("succeeded").is_some_and(|run| Some(run) < it.rfind("missed"));
    host.wait_output("jobs logs x --list", is_in_order);
    assert!(!host.expect("gms jobs logs x --list --json; true", 0, "").contains("missed"));
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_flood_that_nobody_reads_is_stopped() {
    let host = Host::start();
    let lead = "gms lead x --at $GMS_AT --schedule '@every 1s' --run-timeout 300ms --exit -- yes";
    host.expect(&format!("mkfifo unread && {lead} 1<> unread"), 124, "");
    host.once("gms roles logs x", 0, "y\ny\n");
}

#[test]
fn a_program_may_write_after_gms_died() {
    let host = Host::start();
    let program = PROGRAM.replace("exit 0", "echo bye; echo yes > cleaned; exit");
    let job = host.spawn(&format!("gms lead x --at $GMS_AT --schedule '@every 1s' {program}"));
    let (program, _) = host.program(0);
    job.signal(Signal::KILL);
    expect_end(program);
    assert_eq!(host.read("cleaned"), "yes\n");
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn the_log_announces_the_true_first_run() {
    let host = Host::start();
    let lead = host.lead_as_member("b");
    let _job = host.spawn(&format!("{lead} --schedule '@every 1s' -- sh -c 'echo ran $GMS_SCHEDULED_AT'"));
    wait_until("it has run four times", || host.read("log").matches("\nran ").count() >= 4);
    let log = host.read("log");
    let parts: Vec<_> = log.split("\nran ").collect();
    let announced = log.split("the next run is on ").nth(1).unwrap()[4..23].replace(' ', "T");
    // A busy machine may start late, and so with a later time.
    assert!(announced == parts[1][..19] || log.contains(" missed"), "{log}");
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn another_host_follows_a_failed_run() {
    let host = Host::start();
    let _jobs = [("b", 1), ("c", 0)].map(|(name, priority)| {
        let program = format!("sh -c 'echo {name} >> hosts; test {name} = c'");
        let lead = host.lead_as_member(name);
        let job = host.spawn(&format!("{lead} --schedule '@every 1s' --priority {priority} -- {program}"));
        host.wait_for("log", "this host has the job");
        job
    });
    host.wait_for("hosts", "b\nc\nc\n");
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_stopped_run_may_finish_unsignalled() {
    both_ways(|host, lead| {
        let mut job = host.spawn(&format!("{} {} --finish-timeout 1h {PROGRAM}", lead("b"), once_soon()));
        host.program(0);
        job.signal(Signal::TERM);
        host.wait_for("log", "the run gets 1h to finish");
        host.once("gms roles --json", 0, r#""finished":0"#);
        host.expect("rm go", 0, "");
        assert!(job.ended().success());
        expect_success(host);
    });
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_trusted_exit_code_ends_the_run() {
    both_ways(|host, lead| {
        let flags = "--finish-timeout 10ms --trust-exit-code";
        let mut job = host.spawn(&format!("{} {} {flags} {PROGRAM}", lead("b"), once_soon()));
        host.program(0);
        assert!(job.end_by(Signal::TERM).success());
        expect_success(host);
    });
}

fn expect_success(host: &Host) {
    assert_eq!(journal(host, "ended")["code"], 0);
    wait_progress(host, "the cluster has the result", |it| it["finished"] == 1);
    assert_eq!((&progress(host)["last"]["exit_code"], runs(host, 1).len()), (&0.into(), 1));
}

/// Waits until `is` holds for the progress of the job `x`.
#[track_caller]
pub(super) fn wait_progress(host: &Host, what: &str, is: impl Fn(&Value) -> bool) {
    let ask = || host.member.http("GET /v1/roles/x", "");
    until(what, ask, |(status, role)| *status == 200 && is(&role["job"]["progress"]));
}

/// The progress of the job `x`, as `gms roles` shows it now.
pub(super) fn progress(host: &Host) -> Value {
    let mut roles: Value = serde_json::from_str(&host.once("gms roles --json", 0, "")).unwrap();
    let role = roles["roles"].as_array_mut().unwrap().iter_mut().find(|role| role["role"] == "x");
    role.map_or(Value::Null, |role| role["job"]["progress"].take())
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn drain_and_leave_wait_for_a_run() {
    let host = Host::start();
    let _member = host.join("b", &[]);
    let _job = host.spawn(&format!("gms lead x --at unix:b.sock --schedule '@every 1s' {PROGRAM}"));
    host.program(0);
    let mut drain = host.spawn("gms drain --wait --at unix:b.sock");
    host.wait_for("log", "b waits for the run of x");
    host.expect("rm go", 0, "");
    assert!(drain.ended().success());
    assert_eq!(progress(&host)["running"], Value::Null);

    host.expect("rm starts; touch go; gms undrain --at unix:b.sock", 0, "");
    let (program, _) = host.program(0);
    let (mut leave, asked) = (host.spawn("gms leave --at unix:b.sock"), Instant::now());
    // Other work gets 15 s.
    wait_until("the run has lasted longer", || asked.elapsed() > Duration::from_millis(15_500));
    assert!(is_running(program) && leave.0.try_wait().unwrap().is_none());
    host.expect("rm go", 0, "");
    assert!(leave.ended().success());
    assert_eq!((&progress(&host)["running"], &progress(&host)["interrupted"]), (&Value::Null, &0.into()));
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_planned_stop_costs_no_attempt() {
    both_ways(|host, lead| {
        let schedule = once_soon();
        let start = |name| host.spawn(&format!("{} {schedule} {PROGRAM}", lead(name)));
        for (nth, name) in ["b", "c", "d"].into_iter().enumerate() {
            let mut job = start(name);
            host.program(nth);
            assert!(job.end_by(Signal::TERM).success());
        }
        assert_eq!(journal(host, "ended")["outcome"], "stopped");
        let _last = start("e");
        assert_eq!(runs(host, 4)[3].1, 4);
    });
}

#[test]
fn any_member_fetches_output_that_lasts() {
    let host = Host::start();
    host.expect("echo sesame > secret; chmod 600 secret", 0, "");
    let flags = ["--state-dir", "state", "--http-secret", "secret"];
    let mut member = host.join("b", &flags);
    host.expect("gms lead x --at unix:b.sock --schedule '@every 1s' --exit -- echo hello", 0, "hello");
    host.once("gms roles logs x", 0, " on b: succeeded after ");
    let over_tcp = format!("gms roles logs x --at {}", member.http);
    host.once(&over_tcp, 1, "need the member's secret");
    host.once(&format!("{over_tcp} --list"), 0, "succeeded");
    host.once(&format!("{over_tcp} --http-secret secret"), 0, "\nhello\n");
    host.once("gms roles logs y", 1, "there is no job y");
    host.expect("gms leave --at unix:b.sock; gms roles logs x", 1, "b had the newest run, but is down");
    // A kill could come before the run is on its disk.
    member.ended();
    let _member = host.join("b", &flags);
    host.expect("gms roles logs x", 0, "\nhello\n");
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_result_outlasts_a_frozen_member() {
    let host = Host::start();
    let member = host.join("b", &[]);
    // On a busy machine, the program may see SIGTERM first.
    let lead = "gms lead x --at unix:b.sock,unix:a.sock --trust-exit-code";
    let _job = host.spawn(&format!("{lead} {} {PROGRAM}", once_soon()));
    host.program(0);
    member.signal(Signal::STOP);
    host.expect("rm go", 0, "");
    expect_success(&host);
}
