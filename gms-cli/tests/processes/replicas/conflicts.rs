//! Members-only replicas whose settings conflict with their cluster's.

use crate::support::*;

const ONLY: &str = "--cluster shop --members-only";

#[test]
fn a_rollout_changes_the_member_timeout() {
    let cluster = Cluster::with_flags(3, ONLY);
    let start = |n, flags| cluster.replica(n, &[0, 1, 2], flags);
    let mut old = start(0, "--member-timeout 1500ms");
    let id = wait_one_view([&old].into_iter())["cluster_id"].take();
    let doctor = format!("--join any:{} --member-timeout 1s", cluster.addrs[0]);
    eventually(&mut cluster.member(gms(&["doctor"]), 1, &doctor), 0, "the cluster changes over");

    let new = [1, 2].map(|n| start(n, "--member-timeout 1s"));
    wait_one_view(new.iter().chain([&old]));
    new[0].wait_log("sets --member-timeout 1s, but uses the cluster's 1.5s");
    eventually(&mut ask(&new[0], "status"), 0, "finish the rollout: m0 lacks this timing");

    old.end_by(Signal::TERM);
    for member in &new {
        member.wait_answer("GET /v1/view", |view| view["timing"]["member_timeout_ms"] == 1000);
        member.wait_answer("GET /v1/status", |status| !status.to_string().contains("other_timing"));
    }
    assert_eq!(wait_one_view(new.iter())["cluster_id"], id);
}

#[test]
fn a_taken_name_keeps_only_its_member_out() {
    let cluster = Cluster::with_flags(3, ONLY);
    let mut original = cluster.replica(0, &[0, 1, 2], "");
    wait_one_view([&original].into_iter());
    original.signal(Signal::STOP);
    let join = format!("any:{}", cluster.list(&[0, 1, 2]));
    let namesake = Member::start_at("m0", &cluster.addrs[1], &[&join], &words(ONLY));
    let other = cluster.replica(2, &[0, 1, 2], "");
    wait_one_view([&namesake, &other].into_iter());

    original.signal(Signal::CONT);
    wait_one_view([&original, &other].into_iter());
    eventually(&mut ask(&namesake, "status"), 2, "--name");
    original.end_by(Signal::TERM);
    wait_one_view([&namesake, &other].into_iter());
}
