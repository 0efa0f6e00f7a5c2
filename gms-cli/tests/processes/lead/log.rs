//! Tests what `gms` logs about a job's runs and restarts, as text and as JSON.

use regex::Regex;

use super::*;

/// Waits for the job `x`, and runs it once.
fn run(host: &Host, code: i32) {
    host.member.wait_answer("GET /v1/roles/x", |role| role["job"]["next_run"].is_string());
    host.expect("gms jobs run x --wait", code, "");
}

#[test]
fn a_run_is_two_lines_and_its_output() {
    let host = Host::start();
    host.crontab("b", "# gms: name=x\n@yearly echo one; printf two >&2");
    let _both = [("cron b", "b"), ("run", "c")]
        .map(|(it, name)| host.spawn(&format!("gms {it} {}", host.member_flags(name))));
    wait_until("both have joined", || host.read("log").matches("joined in view").count() == 2);
    run(&host, 0);
    host.expect("gms jobs pause x", 0, "");
    wait_until("both have logged the run's views", || {
        host.read("log").matches("operator paused x").count() == 2
    });
    ["x: run succeeded", "x: two\n"].iter().for_each(|text| host.wait_for("log", text));
    let log = host.read("log");
    let count = |pattern: &str| Regex::new(&format!("(?m){pattern}")).unwrap().find_iter(&log).count();
    assert_eq!(count(r"^\S{19}\.\d{3}Z (INFO |WARN |OUT  ) \S"), log.lines().count(), "{log}");
    for once in [r"INFO  x: run started \(manual, token", "OUT   x: one$", "OUT   x: two$", "succeeded"] {
        assert_eq!(count(once), 1, "{once}: {log}");
    }
    assert_eq!(count(r"INFO  view .*\(coordinator a\)$|crontab:b|x began its|x ended|x: a run"), 0, "{log}");
}

#[test]
fn json_has_neither_prose_nor_labels() {
    let host = Host::start();
    host.crontab("b", "# gms: name=x\n@yearly echo one");
    let _cron = host.spawn("gms cron b --at $GMS_AT --log-format json");
    run(&host, 0);
    [r#""run":"finished""#, "\none\n"].iter().for_each(|text| host.wait_for("log", text));
    let log = host.read("log");
    assert!(!log.contains(r#""message":"run "#) && !log.contains("routine"), "{log}");
}

#[test]
fn output_beside_json_events_has_no_labels() {
    let host = Host::start();
    host.crontab("b", "# gms: name=x\n@yearly echo one");
    let _cron = host.spawn(&format!("gms cron b --json {}", host.member_flags("b")));
    run(&host, 0);
    host.wait_for("log", "\none\n");
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_missed_time_is_named() {
    let host = Host::start();
    let _job = host.spawn("gms lead x --at $GMS_AT --schedule '@every 1s' -- sleep 3");
    host.wait_for("log", " missed before 2");
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_new_owner_repeats_no_failure() {
    let host = Host::start();
    let lead = "gms lead x --at $GMS_AT --schedule @yearly --no-rerun -- false";
    let first = host.spawn(lead);
    run(&host, 1);
    host.wait_for("log", "WARN  x: run failed with code 1 after ");
    drop(first);
    let _second = host.spawn(&format!("sh -c 'exec {lead} 2> second'"));
    host.wait_for("second", "x: this host has the job");
    host.expect("gms jobs pause x", 0, "");
    host.wait_for("second", "paused");
    assert!(!host.read("second").contains("failed"), "{}", host.read("second"));
}

#[test]
fn a_restart_of_the_program_has_a_reason() {
    let host = Host::start();
    let member = host.join("b", &[]);
    let _job = host.spawn(r#"gms lead x --at unix:b.sock -- sh -c "$WORK""#);
    host.program(0);
    drop(member);
    let _member = host.join("b", &[]);
    host.program(1);
    // On a busy machine, the lease runs out before the member is back.
    host.wait_for("log", "gms stops the program");
}
