use serde_json::{Value, json};

use super::*;
use crate::testing::{sample, verdict};

/// 2026-01-02T04:00:00Z.
const NOW_MS: u64 = 1_767_326_400_000;

fn view(state: &str) -> Value {
    let member = |name: &str| json!({ "name": name, "status": "alive", "loss_in": 0.0, "loss_out": 0.1 });
    json!({
        "cluster": "orders", "me": "a", "state": state, "view": 7, "coordinator": "a", "version": "1",
        "quorum": { "seeds": 3, "needed": 2, "reachable": 3, "may_lose": 1 }, "rest_left_ms": 0,
        "members": [member("a"), member("b"), member("c")],
    })
}

fn seeds() -> Value {
    let seed = |name: &str| json!({ "name": name, "member": name, "reachable": true, "answer": null });
    json!({ "seeds": [seed("a"), seed("b"), seed("c")], "outdated": [] })
}

fn judged(view: &Value, seeds: &Value, history: &Value) -> (u8, Vec<String>) {
    let health = verdict(
        &sample(view.clone()),
        &sample(seeds.clone()),
        &sample(json!({})),
        &sample(history.clone()),
        NOW_MS,
    );
    let mut explained: Vec<_> = health.to_diagnosis().causes.into_iter().flat_map(|it| it.problems).collect();
    explained.sort_unstable();
    assert!(explained.into_iter().eq(0..health.problems.len()), "each problem has one cause: {health:#?}");
    let problems = health.problems.into_iter().map(|it| format!("{} -> {}", it.what, it.next));
    (health.exit_code, problems.collect())
}

#[test]
fn a_cluster_without_problems_is_healthy() {
    assert_eq!(judged(&view("member"), &seeds(), &json!({})), (0, vec![]));
}

#[test]
fn late_acks_are_no_packet_loss() {
    let mut view = view("member");
    view["members"][1]["loss_out"] = json!(0.4);
    assert_eq!(judged(&view, &seeds(), &json!({})), (0, vec![]));
}

#[test]
fn missing_seeds_and_bad_links_degrade_it() {
    let (mut view, mut seeds) = (view("member"), seeds());
    view["quorum"]["may_lose"] = json!(0);
    view["members"][1]["loss_in"] = json!(0.25);
    view["members"][2]["status"] = json!("checking");
    view["members"][2]["silent_for_ms"] = json!(6000);
    seeds["seeds"][2] = json!({ "name": "c:1", "member": null, "reachable": false, "answer": "refused the connection", "answer_kind": "refused" });
    seeds["outdated"] = json!(["b"]);
    let expected = [
        "Voter c:1 refused the connection. No further voter may fail. -> start the member at c:1, or repair its network; if it is permanently lost, use gms seeds set",
        "Packets get lost: 25 % from b, 10 % to b. -> repair the network between a and b",
        "c may have failed: it is being checked, after 6.0 s of silence. -> wait for the result, which gms why c explains",
        "b was started with another --join list than the cluster has. -> gms seeds shows the right list: restart the member with it",
    ];
    let (code, problems) = judged(&view, &seeds, &json!({}));
    assert_eq!((code, problems), (1, expected.map(String::from).to_vec()));
}

#[test]
fn a_majority_that_has_just_died_is_missed_before_the_lease_ends() {
    let mut view = view("member");
    view["quorum"]["reachable"] = json!(1);
    let (code, problems) = judged(&view, &seeds(), &json!({}));
    assert_eq!((code, problems.len()), (2, 1));
    assert!(problems[0].starts_with("a has just lost the majority of the voters"), "{problems:?}");
}

#[test]
fn a_minority_promises_no_margin_or_result() {
    let mut seeds = seeds();
    for (n, kind) in [(1, "running"), (2, "silent")] {
        seeds["seeds"][n]["reachable"] = json!(false);
        seeds["seeds"][n]["answer_kind"] = json!(kind);
    }
    for state in ["member", "isolated"] {
        let mut view = view(state);
        view["quorum"] = json!({ "seeds": 3, "needed": 2, "reachable": 1, "may_lose": 0 });
        view["members"][2]["status"] = json!("checking");
        let health = with_roles(view, seeds.clone(), json!([]));
        let said = json!(health).to_string();
        assert!(said.contains("first restore contact with a majority"), "{said}");
        assert!(!said.contains("may fail") && !said.contains("wait for the result"), "{said}");
    }
}

#[test]
fn a_member_that_only_answers_is_not_healthy() {
    let mut view = view("member");
    view["timing"] = json!({ "member_timeout_ms": 1000 });
    view["members"][2]["silent_for_ms"] = json!(1900);
    assert_eq!(judged(&view, &seeds(), &json!({})).0, 0);
    view["members"][2]["silent_for_ms"] = json!(15_130);
    let (code, problems) = judged(&view, &seeds(), &json!({}));
    assert_eq!(code, 1);
    assert!(
        problems[0].starts_with("c answers when it is asked, but has been out of contact for 15 s."),
        "{problems:?}"
    );
    view["quorum"]["reachable"] = json!(1);
    let (_, problems) = judged(&view, &seeds(), &json!({}));
    assert!(!problems.concat().contains("c answers"), "{problems:?}");
}

#[test]
fn a_silent_seed_may_have_another_key() {
    let mut seeds = seeds();
    seeds["seeds"][2] =
        json!({ "name": "c:1", "reachable": false, "answer": "does not answer", "answer_kind": "silent" });
    let (_, problems) = judged(&view("member"), &seeds, &json!({}));
    assert!(problems[0].contains("-> start the member at c:1, repair its network, or correct its --key;"));
    let (_, problems) = judged(&view("isolated"), &seeds, &json!({}));
    assert!(problems.concat().contains("or correct its --key or this member's;"), "{problems:?}");
}

#[test]
fn a_failed_member_is_missed_for_an_hour() {
    let crash = |at: &str, name: &str| json!({ "at": at, "crashed": [name] });
    let history = json!({ "views": [
        crash("2026-01-02T02:59:59Z", "long-ago"),
        crash("2026-01-02T03:15:00Z", "d"),
        crash("2026-01-02T03:45:00Z", "d"),
        crash("2026-01-02T03:46:00Z", "c"),
        crash("2026-01-02T03:47:00Z", "e"),
        { "at": "2026-01-02T03:50:00Z", "joined": ["e"] },
        { "at": "2026-01-02T03:51:00Z", "left": ["e"] },
    ]});
    let (code, problems) = judged(&view("member"), &seeds(), &history);
    assert_eq!(
        problems,
        [
            "d failed 15 min ago and has not come back. -> gms why d; then start it, or give it up with gms remove d --reason retired"
        ]
    );
    assert_eq!(code, 1);
}

#[test]
fn who_can_not_act_has_no_majority() {
    for (state, code) in
        [("isolated", 2), ("joining", 2), ("excluded", 2), ("hibernating", 2), ("resting", 1), ("leaving", 1)]
    {
        let (judged, problems) = judged(&view(state), &seeds(), &json!({}));
        assert_eq!((judged, problems.len()), (code, 1), "{state}: {problems:?}");
    }
}

#[test]
fn members_that_drain_are_named_and_healthy() {
    let mut view = view("member");
    view["members"][1]["drains"] = json!(true);
    let health = with_roles(view, seeds(), json!([]));
    assert_eq!((health.exit_code, &json!(health)["draining"]), (0, &json!(["b"])));
}

fn with_roles(view: Value, seeds: Value, roles: Value) -> Health {
    let roles = sample(json!({ "roles": roles }));
    verdict(&sample(view), &sample(seeds), &roles, &sample(json!({})), NOW_MS)
}

#[test]
fn a_new_cluster_is_starting_unless_misconfigured() {
    let mut seeds = seeds();
    seeds["seeds"][2]["reachable"] = json!(false);
    let job = json!([{ "job": { "problems": [{ "kind": "job_starting" }] } }]);
    let grade = |state, seeds: &Value| with_roles(view(state), seeds.clone(), job.clone()).health;
    assert_eq!(grade("resting", &seeds), Grade::Starting);
    assert_eq!(grade("member", &self::seeds()), Grade::Starting);
    assert_eq!(grade("member", &seeds), Grade::Degraded);
    seeds["seeds"][2]["misfit"] = json!(true);
    assert_eq!(grade("resting", &seeds), Grade::Degraded);
}

#[test]
fn a_member_does_not_run_its_clients_jobs() {
    let mut view = view("member");
    view["members"][0]["addr"] = json!("10.0.0.1:7790");
    let job = |role, name| json!({ "role": role, "job": { "only_host": "a", "candidates": [{ "name": name, "member": "a" }] } });
    let health = with_roles(view, seeds(), json!([job("local", "a"), job("worker", "pod via a")]));
    let relayed = "worker would stop with a, unless the clients run elsewhere and know another member";
    assert_eq!(health.to_diagnosis().one_host, ["only a can run local", relayed]);
}

#[test]
fn advice_quotes_a_name_for_the_shell() {
    let next = |name| cluster::missing_member(name, "1 s ago").next;
    assert!(next("web 1").starts_with("gms why 'web 1';"));
    assert!(next("web 1").ends_with("gms remove 'web 1' --reason retired"));
    assert!(next("-x").ends_with("gms remove --reason retired -- -x"));
}

#[test]
fn a_shared_host_name_is_named_as_the_cause() {
    let candidates = ["a", "b"].map(|member| json!({ "name": format!("vm via {member}"), "member": member }));
    let job = json!({ "role": "web", "job": { "only_host": "vm", "candidates": candidates } });
    let said = "the clients for web at a, b count as one host, because all have the host name vm";
    assert_eq!(with_roles(view("member"), seeds(), json!([job])).to_diagnosis().one_host, [said]);
}

#[test]
fn the_role_of_a_crontab_is_no_job() {
    let roles = json!([{ "role": "backup", "state": "owned" }, { "role": "crontab:jobs", "state": "owned" }]);
    assert_eq!(with_roles(view("member"), seeds(), roles).jobs.values().sum::<usize>(), 1);
}

#[test]
fn nobody_is_told_to_start_a_seed_that_runs() {
    let (_, problems) = judged(&view("isolated"), &seeds(), &json!({}));
    assert!(
        problems[0].contains("-> check that UDP and TCP pass both ways between the voters and a"),
        "{problems:?}"
    );
    let mut seeds = seeds();
    seeds["seeds"][2] =
        json!({ "name": "c:1", "reachable": false, "answer": "is in a cluster", "answer_kind": "running" });
    let (_, problems) = judged(&view("joining"), &seeds, &json!({}));
    assert!(
        problems[1].contains("-> check that UDP and TCP pass both ways between c:1 and a"),
        "{problems:?}"
    );
}

#[test]
fn a_restarted_voter_is_told_to_wait() {
    let steps = |restarted: usize| {
        let seeds = [0, 1, 2].map(|n| {
            let (name, waits) = (format!("h{n}:1"), n <= restarted);
            let other = if waits { "is up, in no cluster yet" } else { "is up, in a cluster without a majority" };
            let answer = if n == 0 { "is this member" } else { other };
            let member = (n == 0).then_some("a");
            json!({
                "name": name, "member": member, "reachable": false, "answer": answer, "answer_kind": "running",
                "waits": waits,
            })
        });
        let health = with_roles(view("joining"), json!({ "seeds": seeds }), json!([]));
        health.to_diagnosis().causes.into_iter().map(|it| it.next).collect::<Vec<_>>()
    };
    let step = "gms wait; if this lasts, check that each has its own --name and the same --voters, and open port 1 for UDP and TCP on all \
                hosts; gms doctor tests that, and also --join and --advertise";
    for restarted in [0, 1, 2] {
        assert_eq!(steps(restarted), [step]);
    }
}

#[test]
fn only_a_cluster_that_existed_is_recovered() {
    let mut seeds = seeds();
    for seed in [1, 2] {
        seeds["seeds"][seed] =
            json!({ "reachable": false, "answer": "does not answer", "answer_kind": "silent" });
    }
    let advises = |history| judged(&view("joining"), &seeds, &history).1.concat().contains("gms recover");
    assert!(!advises(json!({})) && advises(json!({ "views": [{ "joined": ["a"] }] })));
}

#[test]
fn recovery_is_advised_only_where_it_works() {
    let advises = |lost: usize| {
        let mut seeds = seeds();
        for seed in 0..lost {
            seeds["seeds"][seed] =
                json!({ "reachable": false, "answer": "does not answer", "answer_kind": "silent" });
        }
        judged(&view("isolated"), &seeds, &json!({})).1.concat().contains("gms recover")
    };
    assert_eq!([1, 2, 3].map(advises), [false, true, false]);
}

#[test]
fn a_fellow_survivor_is_not_missed() {
    let seed = |name, answer, kind| json!({ "name": name, "reachable": false, "answer": answer, "answer_kind": kind });
    let silent = |name| seed(name, "does not answer", "silent");
    let left = seed("c:1", "is up, in a cluster without a majority", "running");
    let seeds = json!({ "seeds": [silent("a:1"), silent("b:1"), left] });
    let said = judged(&view("isolated"), &seeds, &json!({})).1.concat();
    assert!(said.contains("Voter b:1") && !said.contains("c:1"), "{said}");
}

/// The causes of these problems, each a code and its subjects. The member c has that `value` in `field`.
fn causes_with((field, value): (&str, Value), problems: &[&str]) -> Vec<String> {
    let problem = |text: &&str| {
        let (code, about) = text.split_once(' ').unwrap();
        json!({ "kind": code, "what": text, "about": Vec::from_iter(about.split(' ')) })
    };
    let mut view = view("member");
    view["members"][2][field] = value;
    view["warnings"] = json!(Vec::from_iter(problems.iter().map(problem)));
    with_roles(view, seeds(), json!([])).to_diagnosis().causes.into_iter().map(|it| it.summary).collect()
}

#[test]
fn a_gray_host_is_one_cause() {
    let lossy = ["packet_loss b c", "one_channel a c TCP", "one_channel b c TCP", "member_unreachable c"];
    assert_eq!(causes_with(("loss_in", json!(0.7)), &lossy), ["c loses packets to or from a, b."]);
    let deaf = causes_with(("bad_link", json!(true)), &["member_unreachable c"]);
    assert_eq!(deaf, ["c misses too many tests from a: packet loss or overload."]);
    // Mild loss breaks no connection, and a firewall for UDP causes loss itself.
    for (loss, protocol) in [(0.2, "TCP"), (0.7, "UDP")] {
        let [one, other] = ["a", "b"].map(|peer| format!("one_channel {peer} c {protocol}"));
        let causes = causes_with(("loss_in", json!(loss)), &["packet_loss b c", &one, &other]);
        assert!(causes.contains(&format!("{protocol} does not work between c and a, b.")), "{causes:?}");
    }
}

#[test]
fn a_gray_host_blames_no_peer() {
    let problems = ["packet_loss a b", "one_channel a c TCP", "member_unreachable b", "member_unreachable c"];
    assert_eq!(causes_with(("loss_in", json!(0.7)), &problems), ["a loses packets to or from b, c."]);
}
