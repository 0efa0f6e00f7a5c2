//! Tests how commands show roles with an isolated owner, similar names, or a stuck move or drain.

use crate::advice::follow;
use crate::support::*;

/// A candidate whose program ignores the request to stop.
fn lead(role: &str, name: &str, bind: &str, join: &str) -> Member {
    let mut command = gms(&["lead", role, "--name", name, "--bind", bind, "--join", join, "--json"]);
    command.args(["--http", "127.0.0.1:0", "--member-timeout", "1s", "--stop-timeout", "5m"]);
    command.args(["--", "sh", "-c", "trap '' TERM; echo at work $$ >&2; exec sleep 300"]);
    Member::spawn(name, command)
}

fn printed(command: &str, at: &Member) -> String {
    shown(&[command, "--at", &at.http])
}

#[test]
fn an_isolated_owner_claims_no_role() {
    let addrs = [free_addr(), free_addr()];
    let mut owner = lead("job", "m1", &addrs[0], &addrs.join(","));
    let other = Member::start_at("m2", &addrs[1], &[&addrs.join(",")], &[]);
    owner.wait_event("role_acquired");
    owner.wait_answer("GET /v1/roles/job", |role| role["owner"] == "m1");
    other.signal(Signal::STOP);
    owner.wait_answer("GET /v1/view", |view| view["state"] == "isolated");

    let role = owner.get("/v1/roles/job");
    let said = ["owner", "addr", "token", "state", "stale", "last_owner"].map(|field| &role[field]);
    assert_eq!(json!(said), json!([null, null, null, "unknown", true, "m1"]));
    for path in ["roles", "view", "members/m1"] {
        assert_eq!(owner.get(&format!("/v1/{path}"))["stale"], true, "{path}");
    }
    assert!(printed("roles", &owner).contains("(unknown, was m1)"));
    for command in ["roles", "view", "members"] {
        assert!(printed(command, &owner).contains("\nStale: "), "{command}");
    }
    let metrics = owner.http_text("GET /metrics");
    for line in ["gms_roles_owned 0", "gms_is_coordinator 0"] {
        assert!(metrics.lines().any(|it| it == line), "{line} is not in\n{metrics}");
    }

    other.signal(Signal::CONT);
    owner.wait_answer("GET /v1/roles/job", |role| role["owner"] == "m1" && role["stale"] == false);
}

#[test]
fn roles_that_look_alike_are_told_apart() {
    let seed = free_addr();
    let first = lead("backup", "m1", &seed, &seed);
    let second = lead("backup ", "m2", "127.0.0.1:0", &seed);
    first.wait_answer("GET /v1/roles/backup%20", |role| role["owner"] == "m2");
    let table = printed("roles", &first);
    assert!(table.contains("\n\"backup \"  "), "{table}");
    second.wait_log(r#"the role "backup " has a stray space"#);
    first.wait_warning("look alike but are two roles");
    follow(&first.http, "similar_roles", "the same role name", || {
        drop(second);
        lead("backup", "m2", "127.0.0.1:0", &seed)
    });
}

#[test]
fn status_reports_a_stuck_move() {
    let seed = free_addr();
    let owner = lead("job", "m1", &seed, &seed);
    let program = pid(owner.wait_log("at work").rsplit(' ').next().unwrap());
    let _next = lead("job", "m2", "127.0.0.1:0", &seed);
    owner.wait_answer("GET /v1/roles/job", |role| role["candidates"] == json!(["m1", "m2"]));
    let listed = |query| owner.get(&format!("/v1/roles{query}"))["roles"][0].clone();
    let (whole, brief) = (listed(""), listed("?candidates=false"));
    assert_eq!((&whole["candidates"], &brief["candidates"]), (&json!(["m1", "m2"]), &json!([])));
    assert_eq!((&brief["owner"], &brief["job"]["candidates"]), (&json!("m1"), &json!([])));
    // The coordinator passes over a member that has not acked it yet.
    owner.wait_answer("GET /v1/view", |view| view["members"][1]["rtt_us"].is_number());
    assert_eq!(owner.http("POST /v1/roles/job/move", r#"{"to": "m2"}"#).0, 202);
    owner.wait_warning("the move to m2 is stuck");
    follow(&owner.http, "stuck_handover", "it must end", || send_signal(program, Signal::KILL).unwrap());
}

#[test]
fn status_reports_a_stuck_drain() {
    let seed = free_addr();
    let owner = lead("job", "m1", &seed, &seed);
    owner.wait_log("at work");
    assert_eq!(owner.http("POST /v1/drain", "").0, 202);
    owner.wait_warning("its drain is stuck");
    assert_eq!(owner.http("POST /v1/undrain", "").0, 202);
    owner.wait_answer("GET /v1/view", |view| view["warnings"] == json!([]));
}
