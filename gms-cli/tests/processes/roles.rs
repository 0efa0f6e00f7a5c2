//! What members say about roles when something is wrong.

use rustix::process::Signal;
use serde_json::json;

use crate::support::{Member, free_addr, gms, run};

/// A candidate whose program ignores the request to stop.
fn lead(role: &str, name: &str, bind: &str, join: &str) -> Member {
    let mut command = gms(&["lead", role, "--name", name, "--bind", bind, "--join", join, "--json"]);
    command.args(["--http", "127.0.0.1:0", "--member-timeout", "500ms", "--stop-timeout", "5m"]);
    command.args(["--", "sh", "-c", "trap '' TERM; echo 'at work' >&2; exec sleep 300"]);
    Member::spawn(name, command)
}

fn printed(command: &str, at: &Member) -> String {
    String::from_utf8(run(&[command, "--at", &at.http]).stdout).unwrap()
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

    let (_, role) = owner.http("GET /v1/roles/job", "");
    let said = ["owner", "addr", "token", "state", "stale", "last_owner"].map(|field| &role[field]);
    assert_eq!(json!(said), json!([null, null, null, "unknown", true, "m1"]));
    for path in ["roles", "view", "members/m1"] {
        assert_eq!(owner.http(&format!("GET /v1/{path}"), "").1["stale"], true, "{path}");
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
