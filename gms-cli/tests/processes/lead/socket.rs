//! Tests what becomes of jobs when their member's socket file goes.

use super::runs::wait_progress;
use super::*;

/// Puts a plain file in the place of the socket, which the member must not replace.
const BLOCK: &str = "touch file; mv file own.sock";

//= docs/protocol.md#cl-11
#[test]
fn a_deleted_socket_comes_back_with_its_rights() {
    let host = Host::with_timeout(T * 2);
    host.expect("mkdir -m 730 run", 0, "");
    let mut member =
        host.spawn(&format!("gms run {} --socket run/b.sock --socket-mode 606", host.member_flags("b")));
    let mut job = host.spawn(r#"gms lead x --at unix:run/b.sock -- sh -c "$WORK""#);
    let (program, _) = host.program(0);
    for loss in ["rm run/b.sock", "mv run/b.sock moved", "mv run elsewhere"] {
        host.expect(loss, 0, "");
        host.expect("gms members --at unix:run/b.sock", 0, "");
        host.expect("stat -c %a run run/b.sock", 0, "730\n606\n");
    }
    assert!(is_running(program));
    for process in [&mut job, &mut member] {
        process.signal(Signal::TERM);
        process.ended();
    }
    assert!(!host.dir().join("run/b.sock").exists());
}

#[test]
fn a_member_leaves_its_path_to_another() {
    let host = Host::start();
    let _old = host.spawn(&format!("gms run {} --socket b.sock", host.member_flags("b")));
    host.expect("gms members --at unix:b.sock", 0, "");
    let new = host.join("c", &[]);
    new.signal(Signal::STOP);
    host.expect("mv c.sock b.sock", 0, "");
    host.wait_for("log", "--socket b.sock is in use");
    // A killed member leaves its file behind.
    new.signal(Signal::KILL);
    host.expect("gms members --at unix:b.sock", 0, "");
}

//= docs/protocol.md#cl-11
#[test]
fn a_request_runs_once_without_the_socket() {
    side_by_side(["rm own.sock", BLOCK], runs_once);
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_long_request_runs_once_without_the_socket() {
    // The client's idle connections close meanwhile.
    runs_once(&format!("{BLOCK}; sleep 6"));
}

/// Requests a run that does `harm` to its member's socket, while another host stands by.
fn runs_once(harm: &str) {
    side_by_side(["cron tab", "lead x --schedule @yearly"], |command| {
        let host = Host::with_timeout(T * 2);
        let _member = host.join("own", &[]);
        host.write("job", format!("echo $GMS_ATTEMPT >> runs; {harm}; true"));
        host.crontab("tab", "# gms: name=x\n@yearly sh job");
        let program = if command.starts_with("lead") { "-- sh job" } else { "" };
        let start = |socket| host.spawn(&format!("gms {command} --at unix:{socket} {program}"));
        let _owner = start("own.sock");
        wait_progress(&host, "it has the job", |it| it["next_ms"].is_number());
        let _standby = start("a.sock");
        host.expect("gms jobs run x --wait", 0, "succeeded");
        assert_eq!(host.read("runs"), "1\n");
    });
}

//= docs/protocol.md#cl-11
#[test]
#[ignore = "slow, so .ci/run runs it"]
fn an_owner_without_new_connections_gives_way() {
    // The job passes to another host, or stays by the owner's second address.
    side_by_side([("", "c"), (",unix:a.sock", "b")], |(fallback, next)| {
        let host = Host::start();
        let _member = host.join("own", &[]);
        // A more frequent job would keep an idle connection open, and go on with that.
        for file in ["b", "c"] {
            host.crontab(file, &format!("# gms: name=x\n@every 6s echo {file} >> runs"));
        }
        let start = |file, at: &str| host.spawn(&format!("gms cron {file} --crontab-name all --at {at}"));
        let _owner = start("b", &format!("unix:own.sock{fallback}"));
        host.wait_for("runs", "b");
        let _standby = fallback.is_empty().then(|| start("c", "$GMS_AT"));
        host.expect(BLOCK, 0, "");
        wait_until("the job runs again", || host.read("runs").lines().skip(2).any(|it| it == next));
    });
}
