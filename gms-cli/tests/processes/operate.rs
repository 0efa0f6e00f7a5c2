//! What operators do to a scheduled job, and what they see when a cluster forgets.

use std::collections::BTreeSet;

use crate::advice::follow;
use crate::jobs::expect;
use crate::support::*;

pub(crate) const SECRET: &str = "0123456789abcdef0123456789abcdef";
const FLAGS: &str = "--member-timeout 1s --log error";

/// A lone host whose job `backup` runs the shell script `job` in its folder.
pub(crate) fn lone_host(schedule: &str, flags: &str) -> Cluster {
    let mut cluster = Cluster::with_flags(1, FLAGS);
    cluster.dir.write("job", "");
    cluster.dir.write_with_mode("secret", 0o600, SECRET);
    let lead = gms(&["lead", "backup", "--schedule", schedule]);
    cluster.start(0, cluster.member(lead, 0, &format!("--alone {flags} -- sh job")));
    cluster[0].wait_answer("GET /v1/roles/backup", |role| role["job"]["next_run"].is_string());
    cluster
}

/// Runs a command once.
#[track_caller]
fn order(member: &Member, line: &str, code: i32, complaint: &str) {
    complains(&mut ask(member, line), code, &[complaint]);
}

fn metric(member: &Member, name: &str) -> Option<f64> {
    let start = format!("gms_job_{name}{{role=\"backup\"}} ");
    member.http_text("GET /metrics").lines().find_map(|line| line.strip_prefix(&start)?.parse().ok())
}

#[test]
fn a_failure_is_acknowledged_or_run_again() {
    let cluster = lone_host("@yearly", "");
    let (member, at) = (&cluster[0], &cluster[0].http);
    expect(at, "status", 0, "--durable-schedules");
    order(member, "roles run other", 1, "is no scheduled job");
    cluster.dir.write("job", "sleep 0.2; exit 3");
    order(member, "roles run backup --wait", 3, "backup exited with 3 after ");
    assert!(expect(at, "status", 1, " s ago on ").contains("(exit 3)."));
    assert!(metric(member, "last_duration_seconds") >= Some(0.2));
    assert_eq!(metric(member, "last_success_timestamp_seconds"), None);

    follow(at, "job_failing", "ack backup", || order(member, "roles ack backup", 0, ""));
    order(member, "status", 0, "");
    expect(at, "roles", 0, "exit 3 (acknowledged)");
    order(member, "roles run backup --wait", 3, "");
    assert_eq!(metric(member, "failing"), Some(1.0));
    cluster.dir.write("job", "true");
    order(member, "roles run backup --wait", 0, "");
    order(member, "status", 0, "");
    let time = |name| metric(member, &format!("{name}_timestamp_seconds"));
    assert!(time("last_success") > time("known_since"));
    assert_eq!(metric(member, "notices_total"), Some(2.0));
    expect(at, "history", 0, "an operator asked for a run of backup");
    expect(at, "history", 0, "an operator acknowledged the failure of backup");
}

#[gms_lab::test]
#[ignore = "slow, so .ci/run runs it"]
async fn a_request_that_the_owner_ignores_is_reported() {
    let cluster = lone_host("@yearly", "");
    let (member, at) = (&cluster[0], &cluster[0].http);
    let schedule = member.get("/v1/roles/backup")["job"]["schedule"].take();
    let name = member.get("/v1/view")["cluster"].take();
    let transport = gms_udp::UdpTransport::bind("127.0.0.1:0").await.unwrap();
    let builder = gms_core::Gms::builder(name.as_str().unwrap()).name("old").join([member.addr.as_str()]);
    let (old, _events) = builder.start(transport).await.unwrap();
    // It holds its turn, and ignores requests.
    let options = gms_core::RoleOptions::new().schedule(schedule.as_str().unwrap()).priority(1);
    let mut role = old.role_with("backup", options.preempt_after(Duration::ZERO)).unwrap();
    let turn = tokio::time::timeout(DEADLINE, role.next()).await.unwrap();
    expect(at, "roles run backup", 1, "has not started the run that an operator asked for");
    expect(at, "status", 1, "its owner may ignore such requests");
    drop((role, turn));
    member.wait_answer("GET /v1/roles/backup", |role| role["job"]["progress"]["last"]["manual"] == true);
}

#[test]
fn a_pause_is_no_problem() {
    let cluster = lone_host("@every 1s", "");
    let (member, at) = (&cluster[0], &cluster[0].http);
    order(member, "roles pause backup", 0, "");
    assert!(expect(at, "roles", 0, " paused  ").contains("@every 1s"));
    assert_eq!((metric(member, "paused"), metric(member, "next_run_timestamp_seconds")), (Some(1.0), None));
    order(member, "roles run backup --wait", 0, "");
    expect(at, "status", 0, "1 paused");

    order(member, "roles resume backup", 0, "");
    assert!(expect(at, "history", 0, "an operator resumed backup").contains("an operator paused backup"));
}

#[test]
fn a_version_limit_is_set_and_lifted() {
    let cluster = lone_host("@yearly", "");
    expect(&cluster[0].http, "versions limit 3", 2, "going back to 0.2.0 needs no limit");
    expect(&cluster[0].http, "versions limit 4", 0, "keeps the cluster at wire version 4");
    expect(&cluster[0].http, "versions limit newest", 0, "no longer limits the wire version");
}

#[test]
fn a_durable_order_is_confirmed_only_once_it_is_stored() {
    let cluster = lone_host("@yearly", "--durable-schedules --state-dir state");
    expect(&cluster[0].http, "roles pause backup", 0, "is paused");
    let copies = ["memo.a", "memo.b"].map(|name| cluster.path("state").join(name));
    for copy in &copies {
        // The member may make the file again in between.
        while fs::create_dir(copy).is_err() {
            fs::remove_file(copy).unwrap();
        }
    }
    order(&cluster[0], "roles resume backup", 1, "has not confirmed");
    copies.iter().for_each(|copy| fs::remove_dir(copy).unwrap());
    expect(&cluster[0].http, "roles pause backup", 0, "is paused");
}

#[test]
fn a_gap_shows_until_it_is_acknowledged() {
    let cluster = Cluster::new(3);
    let mut command = cluster.member(gms(&["lead", "backup", "--schedule", "@every 1s"]), 0, FLAGS);
    let notices = tempfile::NamedTempFile::new().unwrap();
    command.arg("--on-failure").arg(format!("echo $GMS_OUTCOME $GMS_UNTIL >> {}", notices.path().display()));
    // Only failures, because a good run would clear the gap.
    let mut host = Member::spawn("m0", command.args(["--", "false"]));
    let others = || [1, 2].map(|n| cluster.run(n, "--log warn"));
    let (first, at) = (others(), host.http.clone());
    host.catch_up(&wait_one_view(first.iter().chain([&host])));
    expect(&at, "history", 0, ": exit 1");
    first.iter().for_each(|seed| seed.signal(Signal::STOP));
    drop(first);
    host.wait_event("isolated");
    let _second = others();

    expect(&at, "status", 1, "backup may not have run from 20");
    expect(&at, "roles", 0, " unknown ");
    host.wait_answer("GET /v1/roles/backup", |role| {
        let since = role["job"]["known_since"].as_str().map(|at| at.parse::<jiff::Timestamp>().unwrap());
        since.is_some_and(|since| role["job"]["progress"]["gap"]["until_ms"] == since.as_millisecond())
    });
    wait_gap(&host, 1.0);
    wait_until("the hook hears of the gap", || fs::read_to_string(&notices).unwrap().contains("gap 20"));
    let history = expect(&at, "history --last 1000", 0, "backup may not have run from 20");
    let ends: Vec<_> = history.split("ended its run of ").skip(1).map(|rest| &rest[..20]).collect();
    assert_eq!(ends.len(), BTreeSet::from_iter(&ends).len(), "{history}");
    assert!(history.contains("backup keeps the schedule"), "{history}");
    follow(&at, "schedule_gap", "ack backup", || expect(&at, "roles ack backup", 0, "acknowledged"));
    wait_gap(&host, 0.0);
}

/// On a busy machine the member loses its lease for moments, and then reports no jobs.
fn wait_gap(member: &Member, expected: f64) {
    until("gms_job_gap", || metric(member, "gap"), |gap| *gap == Some(expected));
}

#[test]
fn a_command_takes_a_members_address() {
    let cluster = Cluster::with_flags(3, FLAGS);
    let members = [0, 1, 2].map(|n| cluster.run(n, ""));
    wait_one_view(members.iter());
    let address = &cluster.addrs[2];
    expect(&members[0].http, &format!("check {address}"), 0, "alive");
    order(&members[0], "remove 127.0.0.1 --reason test", 1, "name one");
    order(&members[0], "remove 127.0.0.1:1 --reason test", 1, "there is no member");
    expect(&members[0].http, &format!("remove {address} --reason test"), 0, "under way");
    expect(&members[0].http, "why m2", 0, "test");
}
