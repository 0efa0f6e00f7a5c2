//! A service whose last instance has gone: when status misses it, and who knows that.

use crate::advice::follow;
use crate::jobs::expect;
use crate::support::*;

/// Writes the settings of the member `name`, and returns their path.
pub(crate) fn declare(dir: &TempDir, name: &str, services: &str) -> String {
    let tables = services.split_whitespace().map(|service| format!("[service.{service}]\n"));
    dir.write(&format!("{name}.toml"), String::from_iter(tables))
}

/// Starts a member with these services, which need no port and no check.
pub(crate) fn host(dir: &TempDir, name: &str, seed: Option<&Member>, services: &str) -> Member {
    let join = Vec::from_iter(seed.map(|it| it.addr.as_str()));
    Member::start_at(name, &free_addr(), &join, &["--config", &declare(dir, name, services)])
}

fn reload(dir: &TempDir, member: &Member, services: &str) {
    declare(dir, &member.name, services);
    member.signal(Signal::HUP);
}

#[test]
fn a_bad_template_fails_status_until_it_is_mended_or_accepted() {
    let dir = tempfile::tempdir().unwrap();
    let a = host(&dir, "a", None, "ssh web a");
    let b = host(&dir, "b", Some(&a), "ssh web");
    expect(&a.http, "status", 0, "web 2 of 2");
    reload(&dir, &a, "ssh");
    expect(&a.http, "status", 0, "web 1 of 1");
    reload(&dir, &b, "ssh");
    expect(&a.http, "status", 0, "healthy: GMS works, but no member has a, web now");

    let said = expect(&b.http, "status", 1, "web serves nowhere: its last host, b, dropped it ");
    assert_has(&said, &["gms remove web --reason retired", "web 0 of 0"]);
    let gauges = [r#"gms_service_missing{service="web"} 1"#, r#"gms_service_serving{service="web"} 0"#];
    // The grace time ends a moment apart on each member, and status has the first.
    until("b's own gauges", || b.http_text("GET /metrics"), |text| gauges.iter().all(|it| text.contains(it)));
    let c = host(&dir, "c", Some(&a), "");
    expect(&c.http, "status", 1, "web serves nowhere: its last host, b, dropped it ");

    // The member of that name stays.
    let id = a.get("/v1/view")["id"].clone();
    says(&mut ask(&c, "remove a --reason retired"), 0, "no longer misses the service a");
    follow(&a.http, "service_missing", "restore it in the settings of b", || reload(&dir, &b, "ssh web"));
    for member in [&a, &b, &c] {
        expect(&member.http, "status", 0, "services     ssh 2 of 2, web 1 of 1\n");
    }
    assert_eq!(a.get("/v1/view")["id"], id);
}

#[test]
fn only_an_accident_makes_a_service_missing() {
    let dir = tempfile::tempdir().unwrap();
    let a = host(&dir, "a", None, "ssh reloaded half");
    let [mut drained, mut left, mut restarted] =
        ["drained", "left", "restarted"].map(|name| host(&dir, &format!("h-{name}"), Some(&a), name));
    let tagged = Member::start_at("h-tagged", &free_addr(), &[&a.addr], &["--tag", "service=tagged"]);
    let mut stopped = host(&dir, "h-stopped", Some(&a), "stopped half");
    expect(&a.http, "wait --members 6", 0, "");

    for (member, line) in
        [(&a, "drain reloaded --wait"), (&a, "drain half --wait"), (&drained, "drain --wait")]
    {
        eventually(&mut ask(member, line), 0, "");
    }
    reload(&dir, &a, "ssh half");
    drained.end_by(Signal::TERM);
    eventually(&mut ask(&tagged, "tag remove service"), 0, "");
    says(&mut ask(&left, "leave"), 0, "left");
    left.ended();
    restarted.end_by(Signal::TERM);
    let _restarted = host(&dir, "h-restarted", Some(&a), "restarted");
    // This one goes last, so the grace time of all others is over when status misses it.
    stopped.end_by(Signal::TERM);

    let said = expect(&a.http, "status", 1, "stopped serves nowhere: its last host, h-stopped, stopped ");
    assert_has(&said, &["Note: left serves nowhere: an operator took", "Note: tagged serves nowhere"]);
    let problems = a.get("/v1/status")["problems"].clone();
    let missed = Vec::from_iter(problems.as_array().unwrap().iter().map(|it| it["about"][0].clone()));
    assert_eq!(missed, ["half", "stopped"], "{said}");
    follow(&a.http, "service_missing", "start or reconnect h-stopped", || {
        ["half", "stopped"].map(|name| stdout(&mut ask(&tagged, &format!("remove {name} --reason retired"))))
    });
}

#[test]
fn a_stop_that_hands_jobs_over_is_no_drain() {
    let a = Member::start("a", &[]);
    let line = format!(
        "lead work --name b --bind 127.0.0.1:0 --http 127.0.0.1:0 --json --tag service=web --join {} -- sleep 300",
        a.addr
    );
    let mut b = Member::spawn("b", gms(&words(&line)));
    a.wait_answer("GET /v1/roles/work", |role| role["state"] == "owned");
    b.end_by(Signal::TERM);
    expect(&a.http, "status", 1, "web serves nowhere: its last host, b, stopped ");
}

#[test]
fn a_restart_of_all_members_forgets_no_service() {
    let dir = tempfile::tempdir().unwrap();
    let (addr, state) = (free_addr(), dir.file("state"));
    let start = |services| {
        Member::start_at("a", &addr, &[], &["--state-dir", &state, "--config", &declare(&dir, "a", services)])
    };
    let mut a = start("ssh web");
    expect(&a.http, "status", 0, "web 1 of 1");
    a.end_by(Signal::TERM);
    for _ in 0..2 {
        a = start("ssh");
        expect(&a.http, "status", 0, "Note: web serves nowhere: a has started without it.");
        a.end_by(Signal::TERM);
    }
    let a = start("ssh");
    expect(&a.http, "status", 1, "degraded: web serves nowhere: a has started without it.");
}

#[test]
fn a_joiner_learns_of_a_lost_service_unasked() {
    let dir = tempfile::tempdir().unwrap();
    let mut a = host(&dir, "a", None, "");
    let mut b = host(&dir, "b", Some(&a), "web");
    a.wait_view(&["a", "b"]);
    b.end_by(Signal::TERM);
    a.wait_view(&["a"]);
    let _c = Member::start_at("c", &free_addr(), &[&a.addr], &["--state-dir", &dir.file("c")]);
    wait_until("c has stored the loss", || {
        dir.read("c/members.gms").contains(r#""web":{"ending":"stopped""#)
    });
}
