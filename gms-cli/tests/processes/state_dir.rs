//! What a state directory keeps by default, also if it is replaced or its disk is full.

use crate::operate::lone_host;
use crate::support::*;

#[test]
fn the_history_outlasts_a_restart() {
    let cluster = Cluster::with_flags(1, "--state-dir state");
    let mut first = cluster.run(0, "");
    first.wait_lease();
    cluster.dir.wait_for("state/history", "view_installed");
    first.end_by(Signal::KILL);
    let mut second = cluster.run(0, "");
    second.wait_lease();
    let starts = || cluster.dir.read("state/history").matches(r#""event":"started""#).count();
    until("the history has both starts", starts, |count| *count == 2);
}

#[test]
fn a_file_can_turn_durability_off() {
    let cluster = lone_host("@yearly", "--state-dir state");
    cluster[0].wait_answer("GET /v1/view", |view| view["schedules"] == "durable");
    let cluster = Cluster::with_flags(1, "--state-dir state");
    cluster.dir.write("gms.toml", "durable_schedules = false");
    assert_eq!(cluster.run(0, "").get("/v1/config")["durable_schedules"], false);
}
