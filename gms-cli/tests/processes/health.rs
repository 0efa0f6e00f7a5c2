//! The health check of a member's service.

use crate::jobs::expect;
use crate::support::*;

fn tags(count: usize) -> String {
    (0..count).map(|n| format!("t{n}=v,")).collect()
}

#[test]
fn the_verdict_outlasts_full_tags_and_rejoins() {
    let (mut seed, dir) = (cluster(1).remove(0), tempfile::tempdir().unwrap());
    let check = format!("test -e {}", dir.file("up"));
    let flags = ["--health-cmd", &check, "--health-interval", "100ms", "--tag", &tags(15)];
    let mut web = Member::start_at("web", "127.0.0.1:0", &[&seed.addr], &flags);
    let wait_for = |seed: &Member, verdict: &str| {
        seed.wait_answer("GET /v1/members/web", |member| member["tags"]["gms.health"] == verdict);
    };
    expect(&seed.http, "status", 0, "Note: The health check fails on web.");
    // A service that never comes up gets a warning too.
    assert_has(&web.wait_log("marked as failing"), &["WARN"]);
    dir.write("up", "");
    wait_for(&seed, "passing");
    expect(&web.http, "tag remove gms.health", 1, "the health check sets the tag");

    web.signal(Signal::STOP);
    seed.wait_gone("crashed", "web");
    web.signal(Signal::CONT);
    web.wait_event("rejoined");
    wait_for(&seed, "passing");

    // The check fails while the member can't tell the cluster.
    seed.signal(Signal::STOP);
    web.wait_answer("GET /v1/view", |view| view["stale"] == true);
    fs::remove_file(dir.file("up")).unwrap();
    web.wait_log("marked as failing");
    seed.signal(Signal::CONT);
    wait_for(&seed, "failing");
}

#[test]
fn a_check_that_cannot_work_is_refused() {
    ends_with(2, &["run", "--health-cmd", "true", "--tag", &tags(16)], &["at most 15 tags"]);
    ends_with(2, &["run", "--health-cmd", "true", "--tag", "gms.health=x"], &["remove that tag"]);
    ends_with(2, &["run", "--health-rise", "3"], &["needs --member-health-cmd"]);
}
