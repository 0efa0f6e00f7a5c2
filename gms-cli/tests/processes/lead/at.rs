//! `gms lead --at`, and the addresses that all commands take.

use super::*;

fn lead(role: &str, flags: &str) -> String {
    format!(r#"gms lead {role} --at {flags} -- sh -c "$WORK""#)
}

#[test]
fn drain_moves_all_jobs_of_a_host() {
    let host = Host::start();
    let other = host.join("b", &[]);
    let _here = ["x", "y"]
        .map(|role| host.spawn(&lead(role, &format!("unix:a.sock,{} --publish here:80", other.http))));
    let programs = [0, 1].map(|nth| host.program(nth).0);
    other.wait_answer("GET /v1/roles/x", |role| role["published"] == "here:80");
    let active = || [&host.member, &other].map(|member| member.http("GET /v1/roles/x/active", "").0);
    assert_eq!(active(), [200, 503]);
    host.expect("gms drain", 0, "");
    programs.into_iter().for_each(expect_end);
    host.wait_for("log", "drains");
    let mut there = ["x", "y"].map(|role| host.spawn(&lead(role, "unix:b.sock --exit --publish there:80")));
    host.program(3);
    host.member.wait_answer("GET /v1/roles/x", |role| role["published"] == "there:80");
    assert_eq!(active(), [503, 200]);
    assert_eq!(there[0].end_by(Signal::TERM).code(), Some(143));
}

#[test]
fn a_job_outlives_restarts_of_its_member() {
    let host = Host::start();
    let mut job = host.spawn(&lead("x", "unix:b.sock"));
    host.wait_for("log", "no member answers at unix:b.sock");
    let mut other = host.join("b", &[]);
    let (first, token) = host.program(0);
    other.end_by(Signal::KILL);
    let mut other = host.join("b", &[]);
    let (second, next_token) = host.program(1);
    assert!(!is_running(first) && next_token > token);

    assert_eq!(other.end_by(Signal::TERM), Some(0));
    assert!(!is_running(second) && !host.dir().join("b.sock").exists());
    host.expect("gms lock -n x true", 0, "");
    assert_eq!(job.end_by(Signal::TERM).code(), Some(0));
}

#[test]
fn a_job_fails_over_from_a_frozen_member() {
    let host = Host::start();
    let other = host.join("b", &[]);
    let _job = host.spawn(&lead("x", &format!("unix:none,{},{}", other.http, host.member.http)));
    let (first, _) = host.program(0);
    other.signal(Signal::STOP);
    host.program(1);
    assert!(!is_running(first));
    host.once("gms roles --json --at unix:none,unix:a.sock", 0, r#""a""#);
    host.expect("gms wait --timeout 200ms --at unix:none,unix:a.sock", 1, "unix:none");
    host.expect("gms leave --at unix:none,unix:a.sock", 1, "no member answers at unix:none");
}

#[test]
fn tcp_clients_need_the_secret_and_the_ca() {
    let host = Host::start();
    host.write_with_mode("secret", 0o600, "word\n");
    host.expect("gms certs ca --out . && gms certs member b --host 127.0.0.1 --ca . --out .", 0, "");
    let other = host.join("b", &["--http-secret", "secret", "--http-cert", "b.pem", "--http-key", "b.key"]);
    let at = format!("--at unix:none,https://{} --http-ca ca.pem", other.http);
    host.expect(&format!("gms lock x {at} true"), 69, "--http-secret");
    host.expect(&format!("gms lead x {at} -- true"), 1, "--http-secret");
    host.expect(&format!("echo in | gms lead x {at} --http-secret secret --exit -- tr in IM"), 0, "IM\n");
    host.expect("gms lock x --at unix:b.sock true", 0, "");
}

#[test]
fn wrong_flags_and_sockets_are_refused() {
    let host = Host::start();
    host.expect("gms lead x -- true", 2, "name the voters");
    host.expect("gms lead x --at $GMS_AT --name b -- true", 2, "--name sets up a member");
    host.expect("GMS_NAME=b gms lead x --at $GMS_AT --exit -- true", 0, "");
    for (path, why) in [("a.sock", "is in use"), ("go", "is not a socket"), (&"x".repeat(200), "too long")] {
        host.expect(&format!("gms run --bind 127.0.0.1:0 --http off --socket {path}"), 1, why);
    }
    let _other = host.join("b", &["--socket-mode", "606"]);
    host.expect("test -f go && stat -c %a a.sock b.sock", 0, "660\n606\n");
}
