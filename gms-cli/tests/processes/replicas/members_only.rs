//! `--members-only`: what works without a lease, and what is refused.

use std::os::unix::net::UnixDatagram;

use crate::advice::follow;
use crate::followers::{follower, lists_until};
use crate::support::*;

const ONLY: &str = "--cluster shop --members-only";

#[test]
fn a_member_is_ready_but_refuses_all_work() {
    let cluster = Cluster::new(1);
    let (dir, manager) = (&cluster.dir, UnixDatagram::bind(cluster.path("notify")).unwrap());
    manager.set_read_timeout(Some(DEADLINE)).unwrap();
    fs::create_dir(cluster.path("state")).unwrap();
    dir.write("state/seeds", "not even read");
    dir.write("crontab", "* * * * * true\n");
    let flags =
        format!("--join any:{} {ONLY} --state-dir state --socket s --profile local", cluster.addrs[0]);
    let mut command = cluster.member(gms(&["run"]), 0, &flags);
    let mut member = Member::spawn("m0", command.env("NOTIFY_SOCKET", cluster.path("notify")));
    let mut text = [0; 4096];
    while !text.starts_with(b"READY=1") {
        manager.recv(&mut text).unwrap();
    }
    drop(manager);
    stdout(&mut ask(&member, "wait"));
    let status = eventually(&mut ask(&member, "status"), 0, "members only");
    assert!(!status.contains("job") && !status.contains("bootstrap"), "{status}");
    for answer in ["/v1/status", "/v1/view", "/v1/config"].map(|path| member.get(path)) {
        assert_eq!((&answer["cluster"], &answer["members_only"]), (&json!("shop"), &json!(true)));
    }
    assert_eq!(["GET /readyz", "GET /v1/members"].map(|it| member.http(it, "").0), [200, 200]);
    until("a whole list", || member.get("/v1/view"), |it| it["partial"].is_null());
    assert_has(&member.http_text("GET /metrics"), &["\ngms_ready 1\n", "\ngms_members_only 1\n"]);

    let (status, problem) = member.http("POST /v1/claims", r#"{"shards":"a","count":2}"#);
    assert_eq!((status, &problem["code"]), (409, &json!("members_only")));
    for line in [
        "lock a --at unix:s -- true",
        "lead a --at unix:s -- true",
        "cron crontab --at unix:s",
        "jobs --at unix:s",
        "jobs run a --at unix:s",
        "jobs pause a --at unix:s",
        "jobs logs a --at unix:s",
        "seeds set 127.0.0.1:1 --at unix:s",
        &format!("lead a {flags} -- true"),
        &format!("cron crontab {flags}"),
    ] {
        let (code, _, said) = streams(&mut dir.command(line));
        assert!(code != 0 && said.contains("with --members-only"), "{line}: {code}, {said}");
    }
    assert_eq!(member.end_by(Signal::TERM), Some(0));
    assert_eq!(dir.read("state/seeds"), "not even read");
    let mut files =
        Vec::from_iter(cluster.path("state").read_dir().unwrap().map(|it| it.unwrap().file_name()));
    files.sort();
    assert_eq!(files, ["drains.gms", "history", "history.absences.gms", "seeds"]);
}

#[test]
fn status_explains_a_mix_of_modes() {
    let cluster = Cluster::new(2);
    let (_first, other) = (cluster.replica(0, &[0], ONLY), cluster.replica(1, &[0], "--cluster shop"));
    let doctor = format!("doctor --http off --bind {} --join any:{}", free_addr(), cluster.addrs[0]);
    eventually(&mut gms(&words(&format!("{doctor} --cluster shop"))), 1, "--members-only to all members");
    eventually(&mut gms(&words(&format!("{doctor} {ONLY}"))), 0, "a cluster works");
    let status = eventually(&mut ask(&other, "status"), 2, "runs with --members-only");
    assert!(!status.contains("bootstrap"), "{status}");
}

#[test]
fn a_working_cluster_notices_the_other_mode() {
    let cluster = Cluster::new(2);
    let member = cluster.replica(0, &[0, 1], ONLY);
    stdout(&mut ask(&member, "wait"));
    let other = cluster.replica(1, &[0], "--cluster shop");
    follow(&member.http, "modes_differ", "to all members", || {
        drop(other);
        cluster.replica(1, &[0], ONLY)
    });
}

#[test]
fn a_survivor_is_not_reported_as_gone() {
    let cluster = Cluster::new(2);
    let flags = format!("{ONLY} --voters 1");
    let voter = cluster.replica(0, &[0], &flags);
    stdout(&mut ask(&voter, "wait"));
    let mut survivor = cluster.replica(1, &[0, 1], &flags);
    survivor.wait_view(&["m0", "m1"]);
    drop(voter);
    survivor.wait_event("rejoined");
    assert_eq!(survivor.wait_event("view_installed")["gone"], json!(["m0"]));
}

/// Follows all members into the file `all`, and the serving backends into `serving`.
fn follow_both(cluster: &Cluster, at: &str) -> [Guard; 2] {
    [("all", ""), ("serving", " --serving --tag s=web")].map(|(file, filter)| {
        follower(&cluster.dir, file, &format!("members --watch --json --at {at}{filter}"))
    })
}

#[test]
fn a_balancer_holds_silent_backends_and_gets_the_news() {
    let cluster = Cluster::new(5);
    let start = |n, flags| cluster.replica(n, &[0, 4], &format!("{ONLY} {flags} --member-timeout 2s"));
    let (backends, balancer) = ([0, 1, 2].map(|n| start(n, "--tag s=web")), start(3, "--voters 0"));
    let (dir, _followers) = (&cluster.dir, follow_both(&cluster, &balancer.http));
    lists_until(dir, "serving", "m0m1m2");
    backends.iter().for_each(|it| it.signal(Signal::STOP));
    let newcomer = start(4, "--tag s=web");
    lists_until(dir, "serving", "m4");
    lists_until(dir, "all", "m0m1m2m3m4");
    stdout(&mut ask(&balancer, "wait --ready"));
    assert_eq!(balancer.get("/v1/members/m1")["quiet"], true);
    // A new cluster withholds its targets while it fills.
    let (_, targets) = until("targets", || balancer.http("GET /v1/sd", ""), |(status, _)| *status != 503);
    assert_eq!(targets.as_array().unwrap().len(), 5);
    assert_eq!(balancer.get("/v1/view?follows=false")["members"].as_array().unwrap().len(), 2);
    for line in ["view --json", "view --status alive --json", "versions --json"] {
        let answer: Value = serde_json::from_str(&stdout(&mut ask(&balancer, line))).unwrap();
        assert_eq!(answer["members"].as_array().unwrap().len(), 2, "{line}");
    }
    stdout(&mut ask(&newcomer, "drain"));
    lists_until(dir, "serving", "m0m1m2");
    eventually(&mut ask(&balancer, "status"), 1, "m3 has lost contact with m");
    assert_eq!(balancer.http("GET /readyz", "").0, 200);
    follow(&balancer.http, "member_held", "UDP and TCP", || drop(backends));
    lists_until(dir, "all", "m3m4");
}

#[test]
fn followers_outlast_a_restart_behind_a_cut() {
    let cluster = Cluster::new(5);
    let flags = format!("{ONLY} --tag s=web --member-timeout 2s");
    let start = |n| cluster.replica(n, &[0, 1, 2, 3], &format!("{flags} --socket s{n}"));
    let [member, others @ ..] = [0, 1, 2, 3].map(start);
    stdout(&mut ask(&member, "wait --ready --members 4"));
    let (dir, _followers) = (&cluster.dir, follow_both(&cluster, "unix:s0"));
    for file in ["all", "serving"] {
        lists_until(dir, file, "m0m1m2m3");
    }
    let request = format!("GET /v1/members?after={}", member.get("/v1/members")["version"].as_str().unwrap());
    others.iter().for_each(|it| it.signal(Signal::STOP));
    drop(member);
    let member = start(0);
    for file in ["all", "serving"] {
        dir.wait_for(&format!("{file}.log"), "may be cut off");
        lists_until(dir, file, "m0m1m2m3");
    }
    stdout(&mut ask(&member, "wait --ready"));
    assert_eq!([request.as_str(), "GET /v1/members"].map(|it| member.http(it, "").0), [503, 200]);
    let _newcomer = start(4);
    lists_until(dir, "serving", "m0m4");
    lists_until(dir, "all", "m0m1m2m3m4");
    drop(others);
    lists_until(dir, "all", "m0m4");
}

#[test]
fn contradicting_settings_are_explained() {
    let dir = TempDir::new().unwrap();
    let sound = "cluster = 'shop'\njoin = 'any:127.0.0.1:1'";
    for (settings, hint) in [
        ("cluster = 'shop'", "use --join any:HOST"),
        ("join = 'any:127.0.0.1:1'", "give --cluster a name"),
        (&format!("{sound}\ntrust_dns = '1s'"), "--trust-dns does not go with --members-only"),
        (&format!("{sound}\ndurable_schedules = true"), "/etc/default/gms"),
    ] {
        dir.write("gms.toml", format!("members_only = true\n{settings}"));
        says(&mut dir.command("run"), 2, hint);
        says(&mut dir.command("config check --skip-files"), 2, hint);
    }
}
