//! The state directories of replicas, and what replicas and their member lists offer to programs.

use super::record::Tour;
use super::*;

fn replica(cluster: &Cluster, n: usize, flags: &str) -> Member {
    let flags = format!("--join any:{} --state-dir m{n} --log warn {flags}", cluster.addrs.join(","));
    Member::spawn(&format!("m{n}"), cluster.member(gms(&["run"]), n, &flags))
}

#[test]
fn stored_replicas_resume_without_an_operator() {
    for release in since(V0_1_6) {
        let cluster = Cluster::new(3);
        stdout(Command::new("cp").arg("-r").arg(format!("{release}/replicas/.")).arg(cluster.dir.path()));
        let mut members = [0, 1, 2].map(|n| {
            // This test does not own those ports. A unit test reads the file.
            fs::remove_file(cluster.path(&format!("m{n}/addresses"))).unwrap();
            replica(&cluster, n, "--durable-schedules")
        });
        let stored: u64 = recorded(release, "token").trim().parse().unwrap();
        for member in &mut members {
            assert!(member.wait_event("joined")["token"].as_u64().unwrap() > stored);
            wait_ready(member, 3);
            wait_three_voters(member);
            let seat = format!("{}/seat", member.name);
            assert_eq!(cluster.dir.read(&seat), recorded(release, &format!("replicas/{seat}")));
        }
        let progress = || members[0].get("/v1/roles/paused")["job"]["progress"].take();
        assert_eq!(until("the schedule", progress, Value::is_object)["gap"], Value::Null);
        for (route, answer) in recorded_json(release, "replicas.json").as_object().unwrap() {
            assert_kept(route, answer, &members[0].get(route));
        }
    }
}

#[test]
fn replicas_and_member_lists_keep_their_fields() {
    let cluster = Cluster::new(3);
    let start = |n| replica(&cluster, n, "--member-timeout 3s --tag service=web --health-cmd true");
    let (mut tour, _others) = (Tour::new(start(0)), [1, 2].map(start));
    tour.http("GET /v1/members", &Value::Null, 503);
    tour.ask("members --json", 6);
    tour.ask("bootstrap --json", 0);
    wait_ready(&tour.member, 3);
    wait_three_voters(&tour.member);
    tour.http("POST /v1/bootstrap", &Value::Null, 200);
    tour.http("POST /v1/seeds", &json!({ "remove": cluster.addrs[1] }), 409);
    for line in ["status", "status --without m1", "members --tag service=web --skip-quiet --skip-failing"] {
        tour.ask(&format!("{line} --json"), 0);
    }
    for route in ["view", "seeds", "config", "members", "members?after=0&wait_ms=1"] {
        tour.http(&format!("GET /v1/{route}"), &Value::Null, 200);
    }
    tour.record.add_metrics(&tour.member.http_text("GET /metrics"));
    tour.record.check("replicas.txt", V0_1_6);
}
