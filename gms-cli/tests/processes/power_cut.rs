//! What the history of a member without a vote says after all hosts have lost power.

use crate::jobs::expect;
use crate::support::*;

#[test]
fn the_history_invents_no_past() {
    let mut cluster = Cluster::with_flags(3, "--state-dir state{n} --member-timeout 1s");
    let join = format!("--join {}", cluster.list(&[0]));
    let start = |cluster: &mut Cluster, n: usize| {
        let command = match n {
            0 => cluster.member(gms(&["run"]), n, &format!("{join} --voters 1")),
            1 => cluster.member(gms(&["run"]), n, &join),
            _ => {
                let mut lead = cluster.member(gms(&["lead", "backup", "--schedule", "@every 1s"]), n, &join);
                lead.args(["--", "true"]);
                lead
            }
        };
        cluster.start(n, command);
    };
    (0..3).for_each(|n| start(&mut cluster, n));
    let balancer = cluster[1].http.clone();
    expect(&balancer, "why backup", 0, "m2 has backup");
    wait_one_view(cluster.members());
    cluster.kill(&[2]);
    expect(&balancer, "why m2", 0, "because its process ended");
    start(&mut cluster, 2);
    expect(&balancer, "why m2", 0, "m2 serves");
    cluster[0].wait_answer("GET /v1/roles/backup", |role| role["owner"] == "m2");
    let runs = || cluster.dir.read("state1/history").matches("run_succeeded").count();
    let before = runs();
    wait_until("the job has run again", || runs() > before + 1);

    let cut_at = cluster[1].get("/v1/timeline")["now"].clone();
    cluster.kill(&[0, 1, 2]);
    start(&mut cluster, 0);
    cluster[0].wait_answer("GET /v1/roles/backup", |role| role["job"]["progress"].is_object());
    start(&mut cluster, 1);
    let balancer = cluster[1].http.clone();
    let said = expect(&balancer, "why m2", 0, "m2 does not serve: it has been missing since m1 started");
    let line = "m1 started after a crash or a power cut";
    assert_has(&said, &[line]);
    expect(&balancer, "history", 0, line);
    let last_move = || cluster[1].get("/v1/timeline")["moves"].as_array().unwrap().last().unwrap().clone();
    let found = until("nobody has the job", last_move, |it| it["owner"].is_null());
    assert!(found["at"].as_str() > cut_at.as_str(), "{found} is before {cut_at}");
    assert_eq!(found["text"], "nobody had backup");
}
