//! `gms lock` behaves as `flock` does, and stops its program when the lock is lost.

use std::os::unix::process::ExitStatusExt as _;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};

use super::renewals::proxy;
use super::*;

const HOLD: &str = r#"gms lock x sh -c "$WORK""#;

#[test]
fn streams_and_exit_codes_pass_through() {
    let host = Host::start();
    let script = "echo in | gms lock x -- sh -c 'cat; echo $GMS_ROLE >&3; echo err >&2; exit 7' 3>&1";
    assert_eq!(host.expect(script, 7, ""), "in\nx\nerr\n");
    host.expect("gms lock x sh -c 'kill -9 $$'", 137, "");
    host.expect("gms lock x ./missing", 127, "can't be run");
    host.expect("gms lock x ./go", 126, "can't be run");
    host.expect("gms lock -xn x -c 'echo a | tr a b; exit 4'", 4, "b\n");
    host.expect("gms lock -s x true", 2, "leave out -s");
    host.expect("gms lock x gms lock y echo nested", 0, "nested");
    host.expect("nohup gms lock x sh -c 'kill -HUP $$; echo alive'", 0, "alive");
    host.expect("gms lock x sh -c '(sleep 0.2; echo late) &'; echo released", 0, "late\nreleased");
}

#[test]
fn it_fails_if_it_had_to_kill_work() {
    let host = Host::start();
    host.expect("gms lock x --stop-timeout 50ms sh -c 'sleep 1000 &'", 124, "which gms killed");
    host.expect("gms lock x --stop-timeout 50ms sh -c 'sleep 1000 & exit 3'", 3, "which gms killed");
}

#[test]
fn a_daemon_does_not_hold_it() {
    let host = Host::start();
    host.write("job", format!("{DAEMON}\n(sleep 0.7; echo late) &"));
    let said = host.expect("gms lock x --stop-timeout 1h sh job", 0, "left a daemon");
    assert!(said.contains("late") && !is_running(host.program(0).0), "{said}");
}

#[test]
fn operators_and_waiters_learn_who_holds_it() {
    let host = Host::start();
    let mut holder = host.spawn(HOLD);
    host.program(0);
    let who = format!(", pid {}, sh, since 20", holder.0.id());
    for line in ["why x", "roles"] {
        let said = crate::jobs::expect(&host.member.http, line, 0, &who);
        assert!(!said.contains("$WORK") && !said.contains("starts"), "{said}");
    }
    host.expect("gms lock -n --verbose x true", 1, &who);
    let mut waiter = host.spawn("gms lock --verbose x true");
    host.wait_for("log", "still waiting: \"x\" is held at ");
    holder.end_by(Signal::TERM);
    assert!(waiter.ended().success());
    host.expect("gms why x", 1, "a lock leaves no trace once it is released");
}

#[test]
fn a_held_lock_differs_from_an_outage() {
    let host = Host::start();
    let _holder = host.spawn(HOLD);
    host.program(0);
    for (flags, code) in [("-n", 1), ("-w 0", 1), ("-w 1.5 -E 9", 9), ("-nE0", 0)] {
        assert_eq!(host.expect(&format!("gms lock {flags} x echo ran"), code, ""), "");
    }
    for flags in ["-n", "-w 200ms", "--timeout 200ms"] {
        host.expect(&format!("gms lock {flags} --at unix:none x true"), 69, "unix:none");
    }
    let mut waiter = host.spawn(HOLD);
    wait_until("it waits", || only_child(waiter.pid()).is_some());
    assert_eq!(waiter.end_by(Signal::INT).signal(), Some(2));
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_suspended_waiter_queues_again() {
    let host = Host::start();
    let _other = host.join("b", &[]);
    let _holder = host.spawn(HOLD);
    host.program(0);
    let mut waiter = host.spawn("gms lock --verbose x --at unix:b.sock --timeout 2s true");
    host.member.wait_answer("GET /v1/roles/x", |lock| lock["candidates"][1] == "b");
    // The cluster may list the waiter before it has read its member's answer. Stopped then, it would give up after
    // --timeout. It prints this line a second later, after another request to the same member.
    host.wait_for("log", "still waiting: \"x\" is held at ");
    waiter.signal(Signal::STOP);
    host.member.wait_answer("GET /v1/roles/x", |lock| lock["candidates"][1].is_null());
    waiter.signal(Signal::CONT);
    host.expect("rm go", 0, "");
    assert_eq!(waiter.ended().code(), Some(0));
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_frozen_member_is_not_a_held_lock() {
    let host = Host::start();
    let other = host.join("b", &[]);
    let _holder = host.spawn(HOLD);
    host.program(0);
    let mut waiter = host.spawn("gms lock x --at unix:b.sock -w 1.9 -E 0 true");
    host.member.wait_answer("GET /v1/roles/x", |lock| lock["candidates"][1] == "b");
    other.signal(Signal::STOP);
    assert_eq!(waiter.ended().code(), Some(69));
    host.expect("gms lock y --at unix:b.sock,unix:a.sock -w 3 true", 0, "");
}

#[test]
fn an_undecided_lock_is_not_a_held_one() {
    let host = Host::start();
    let _other = host.join("b", &[]);
    // The other member keeps its lease for a while, but the only seed decides nothing.
    host.member.signal(Signal::STOP);
    host.expect("gms lock x --at unix:b.sock -w 0.4 -E 0 true", 69, "");
}

#[test]
fn lost_renewals_do_not_cost_the_lock() {
    let host = Host::start();
    static RENEWALS: AtomicU32 = AtomicU32::new(0);
    let (at, _) = proxy(&host, |request| {
        let is_lost = request.contains("token") && matches!(RENEWALS.fetch_add(1, SeqCst), 1 | 2);
        if is_lost { String::new() } else { request.into() }
    });
    host.expect(&format!("gms lock x --at {at} sleep {}", T.as_secs()), 0, "");
}

#[test]
fn holders_on_two_members_never_overlap() {
    let host = Host::start();
    let other = host.join("b", &[]);
    let work = "mkdir in && echo $GMS_TOKEN && sleep 0.02 && rmdir in";
    let script = format!(
        "for n in 1 2 3 4; do for at in unix:a.sock {}; do gms lock x --at $at sh -c '{work}' & done; done; wait",
        other.http
    );
    let said = host.expect(&script, 0, "");
    let tokens: Vec<u64> = said.lines().map(|line| line.parse().expect(&said)).collect();
    assert!(tokens.len() == 8 && tokens.is_sorted_by(|a, b| a < b), "{said}");
}

#[test]
fn signals_reach_the_whole_program() {
    let host = Host::start();
    let traps = r#"for s in HUP QUIT USR1 USR2; do trap "echo $s" $s; done"#;
    let worker = r#"setsid sh -c "trap \"sleep 0.3; echo finished; exit\" TERM; $WORK""#;
    let mut holder = host.spawn(&format!("gms lock x sh -c '{traps}; {worker} & until wait; do :; done'"));
    host.program(0);
    for (sent, name) in PASSED_ON {
        // As `systemctl kill` does.
        send_signal(only_child(holder.pid()).unwrap(), sent).unwrap();
        holder.signal(sent);
        host.wait_for("log", name);
    }
    assert_eq!(holder.end_by(Signal::TERM).code(), Some(143));
    assert!(host.read("log").contains("finished"));
    host.expect("gms lock -n x true", 0, "");
}

#[test]
#[ignore = "needs the program script"]
fn the_program_has_the_terminal() {
    gms_lab::require(&["script", "-qec", "true", "/dev/null"]);
    let host = Host::start();
    let program =
        r#"trap 'echo INT >> got' INT; read line < /dev/tty; echo $line >> got; eval "$WORK"; exit 7"#;
    host.write("ask", program);
    let mut terminal = host.spawn("script -qec 'exec gms lock x sh ask' /dev/null");
    let mut keys = terminal.0.stdin.take().unwrap();
    keys.write_all(b"yes\n").unwrap();
    host.program(0);
    keys.write_all(b"\x03").unwrap();
    host.wait_for("got", "INT");
    host.expect("rm go", 0, "");
    assert_eq!((terminal.ended().code(), &*host.read("got")), (Some(7), "yes\nINT\n"));
}

#[test]
fn a_lost_lock_ends_the_program() {
    let host = Host::start();
    let other = host.join("b", &[]);
    let mut holder = host.spawn(r#"gms lock x --at unix:b.sock sh -c "trap '' TERM; $WORK""#);
    let (first, _) = host.program(0);
    let mut next = host.spawn(HOLD);
    other.signal(Signal::KILL);
    let (second, _) = host.program(1);
    assert!(!is_running(first));
    assert_eq!(holder.ended().code(), Some(75));

    next.signal(Signal::STOP);
    expect_end(second);
    assert_eq!(next.end_by(Signal::CONT).code(), Some(75));
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_killed_holder_waits_only_for_its_program() {
    // Only the clock tells a proof from a lapse, so the two must be far apart.
    let timeout = 5 * T;
    let host = Host::with_timeout(timeout);
    let holder = host.spawn(r#"gms lock x sh -c "trap 'sleep 0.3; exit' TERM; $WORK""#);
    let (first, _) = host.program(0);
    let _next = host.spawn(HOLD);
    holder.signal(Signal::KILL);
    let killed = Instant::now();
    host.program(1);
    assert!(!is_running(first));
    assert!(killed.elapsed() < timeout / 2, "the lock waited for its time to run out");
}
