//! What operators see of jobs. The library reports each trouble at the moment that a test chooses.

use gms_core::roles::{Outcome, Planner, Report, Step, Unfit};
use gms_core::{Gms, RoleOptions, Turn, clock};
use tokio::time::timeout;

use crate::advice::follow;
use crate::support::*;

/// A host that asks for the job `web`.
pub(crate) fn host(name: &str, seed: &Member) -> Member {
    let mut command = gms(&["lead", "web", "--name", name, "--bind", "127.0.0.1:0", "--join", &seed.addr]);
    // Only a joiner's first update says that its job is a service. The priority shows that a view has that update.
    command.args([
        "--priority",
        "1",
        "--http",
        "127.0.0.1:0",
        "--json",
        "--log",
        "error",
        "--",
        "sleep",
        "300",
    ]);
    let host = Member::spawn(name, command);
    seed.wait_answer("GET /v1/roles/web", |role| {
        let mut candidates = role["job"]["candidates"].as_array().into_iter().flatten();
        role["state"] == "owned" && candidates.any(|it| it["name"] == name && it["priority"] == 1)
    });
    host
}

/// A single seed with the default timeout, so that load moves no job.
pub(crate) fn seed(name: &str, more: &[&str]) -> Member {
    let mut command =
        gms(&["run", "--name", name, "--bind", "127.0.0.1:0", "--http", "127.0.0.1:0", "--json"]);
    Member::spawn(name, command.args(more))
}

/// Repeats a command until it exits with `code` and prints `text`.
#[track_caller]
pub(crate) fn expect(at: &str, line: &str, code: i32, text: &str) -> String {
    eventually(gms(&[]).args(line.split(' ')).args(["--at", at]), code, text)
}

async fn expect_metric(at: &str, line: &str) {
    let metrics = gms_api::client::Client::new(at).metrics().await.unwrap();
    assert!(metrics.lines().any(|it| it == line), "{line} is not in\n{metrics}");
}

async fn embedded() -> (Gms, String) {
    let transport = gms_udp::UdpTransport::bind("127.0.0.1:0").await.unwrap();
    let builder = Gms::builder("shop").name("app").member_timeout(Duration::from_millis(200));
    let (gms, events) = builder.start(transport).await.unwrap();
    let app: axum::Router = gms_http::router(&gms, events, gms_http::Options::new()).unwrap();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let at = listener.local_addr().unwrap().to_string();
    tokio::spawn(axum::serve(listener, app).into_future());
    (gms, at)
}

#[test]
fn a_job_is_followed_until_it_is_forgotten() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.file("history");
    let mut first = seed("seed", &["--history-file", &file]);
    let (at, h1, h2) = (first.http.clone(), host("h1", &first), host("h2", &first));
    expect(&h2.http, "why web", 0, "h1 had web.");
    // The coordinator may pass over a joiner, whose first heartbeats say `isolated`. Wait for a later one.
    for is_fresh in [false, true] {
        let silence = |view: &Value| view["members"][2]["silent_for_ms"].as_u64().unwrap();
        first.wait_answer("GET /v1/view", |view| (silence(view) < 500) == is_fresh);
    }
    expect(&at, "roles move web --to h2", 0, "h2 gets it");
    expect(&at, "history", 0, "web moved from h1 to h2, because an operator moved it");
    expect(&at, "roles forget web", 1, "still has candidates");
    h2.signal(Signal::KILL);
    expect(&at, "why web", 0, "h1 runs web.");
    assert!(expect(&at, "why web", 0, "because h2 failed").contains("gms why h2"));

    h1.signal(Signal::KILL);
    expect(&at, "status", 1, "web has no owner: h1 failed, and no candidate is left.");
    expect(&at, "roles", 0, "orphaned");
    assert!(first.http_text("GET /metrics").contains("gms_job_ownerless{role=\"web\"} 1"));
    expect(&at, "roles forget web", 0, "has forgotten web");
    expect(&at, "roles", 0, "no member wants a role");
    expect(&at, "roles forget web", 1, "no role \"web\"");

    first.end_by(Signal::TERM);
    expect(&seed("seed", &["--history-file", &file]).http, "why web", 0, "the cluster forgot web");
}

#[gms_lab::test(flavor = "multi_thread")]
async fn status_names_each_trouble_of_a_job() {
    let (gms, at) = embedded().await;
    let mut role = gms.role("app").unwrap();
    let turn = timeout(DEADLINE, role.next()).await.unwrap().unwrap();
    let report = |change: fn(&mut Report)| {
        let mut report = Report::default();
        change(&mut report);
        role.reporter().report(report);
    };
    expect(&at, "status", 0, "1 running");
    report(|it| (it.failing, it.restarts, it.last_exit) = (true, 3, Some(7)));
    expect(&at, "status", 1, "app is failing on app (exit 7).");
    expect(&at, "roles", 0, "failing  3         exit 7 on app");
    expect_metric(&at, r#"gms_job_failing{role="app"} 1"#).await;
    report(|it| it.stopped = true);
    expect(&at, "status", 1, "app is suspended on app.");
    follow(&at, "job_suspended", "SIGCONT", || report(|_| ()));
    report(|it| (it.unfit, it.detail) = (Some(Unfit::Unhealthy), Some("disk full".into())));
    drop(turn);
    expect(&at, "status", 1, "app has no owner: the health check fails on app (disk full).");
    gms.drain().await.unwrap();
    expect(&at, "status", 1, "app has no owner: its candidates are drained.");

    assert!(expect(&at, "why app", 0, "add --role").starts_with("app does not serve"));
    expect(&at, "why --role app", 0, "the health check of app failed on app (disk full).");
}

/// Starts the next run of a schedule with these slots.
async fn start_run(turn: &Turn, planner: &mut Planner, slots: &[u64]) {
    loop {
        let progress = turn.progress().unwrap();
        let slot_after = |time| slots.iter().copied().find(|it| *it > time);
        match planner.step(&progress, clock::unix_us() / 1000, slot_after) {
            Step::Run(_) => return,
            Step::Propose(entry) => turn.propose(entry),
            Step::Wait(_) | Step::Done => {}
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[gms_lab::test(flavor = "multi_thread")]
async fn late_missed_and_failed_runs_are_reported() {
    let (gms, at) = embedded().await;
    let mut role = gms.role_with("backup", RoleOptions::new().schedule("often")).unwrap();
    let turn = timeout(DEADLINE, role.next()).await.unwrap().unwrap();
    let slots = [1, 2, 3, 4].map(|n| turn.progress().unwrap().from_ms + n);
    let mut planner = Planner::new(turn.token(), 1);
    let Step::Propose(announcement) = planner.step(&turn.progress().unwrap(), 0, |_| Some(slots[0])) else {
        panic!("an owner announces its first slot")
    };
    turn.propose(announcement);
    expect(&at, "status", 1, "backup has not started its run of 20");

    timeout(DEADLINE, start_run(&turn, &mut planner, &slots[..3])).await.unwrap();
    turn.propose(planner.finish(Outcome::TimedOut).unwrap());
    assert!(expect(&at, "status", 1, " ago on app (timed out).").contains("backup missed 2 runs"));
    expect_metric(&at, r#"gms_job_missed_runs_total{role="backup"} 2"#).await;

    timeout(DEADLINE, start_run(&turn, &mut planner, &slots)).await.unwrap();
    expect_metric(&at, r#"gms_job_failing{role="backup"} 1"#).await;
    // A mounted router takes no commands without a secret.
    let local = gms_http::serve(&gms, gms.events(), "127.0.0.1:0", gms_http::Options::new()).unwrap();
    expect(&local.local_addr().to_string(), "roles stop backup", 1, "its owner takes no stops");
    turn.propose(planner.finish(Outcome::Exited(0)).unwrap());
    expect(&at, "status", 0, "1 scheduled");
    expect(&at, "history --all", 0, "Z: ok");
    assert!(!expect(&at, "history", 0, "Z: timed out").contains("Z: ok"));
}

#[gms_lab::test(flavor = "multi_thread")]
async fn shards_are_summed_up_and_locks_left_out() {
    let (gms, at) = embedded().await;
    gms.joined().await.unwrap();
    gms.drain().await.unwrap();
    let _shards = gms.shards("tenants", 8).unwrap();
    // A cluster that is starting names no trouble yet.
    expect(&at, "status -v", 1, "1 drained");
    assert_eq!(expect(&at, "status", 1, "A shard of tenants").matches("A shard of tenants").count(), 1);
    gms.undrain().await.unwrap();
    expect(&at, "why tenants/3", 0, "shards of tenants moved: 8 from nobody to app.");
    let _lock = gms.lock("migrate").await.unwrap();
    expect(&at, "status", 0, "jobs         1 running\n");
    assert!(!expect(&at, "roles", 0, "tenants (8 shards)  app: 8").contains("tenants/"));
    expect(&at, "why tenants", 0, "8 of the 8 shards");
    expect_metric(&at, r#"gms_job_owned{role="tenants"} 8"#).await;
}

#[test]
fn a_new_cluster_is_unlisted_and_starting() {
    let cluster = Cluster::new(2);
    let start = |n| cluster.run(n, "--member-timeout 1m");
    let first = start(0);
    assert_eq!(first.http("GET /v1/sd", "").1["code"], "list_unknown");
    let _second = start(1);
    expect(&first.http, "status", 1, "starting: ");
}

#[gms_lab::test(flavor = "multi_thread")]
async fn nothing_is_running_during_the_grace_period() {
    let (gms, _) = embedded().await;
    let mut role = gms.role("web").unwrap();
    let _turn = timeout(DEADLINE, role.next()).await.unwrap().unwrap();
    let mut status = gms.status().await.unwrap();
    let state = |status: &_| gms_api::convert::roles(status, 0).roles[0].condition().to_owned();
    assert_eq!(state(&status), "running");
    status.startup_grace_left = Duration::from_secs(1);
    assert_eq!(state(&status), "starting");
}
