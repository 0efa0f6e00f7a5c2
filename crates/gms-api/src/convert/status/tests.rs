//! The documented shape of `GET /v1/view`.

use std::time::Duration;

use gms_core::Token;
use gms_core::event::{LeaseStatus, State};
use gms_core::member::{self, Endpoint, MemberId};
use gms_core::seeds::{SeedList, SeedName};
use serde_json::{Value, json};

use super::*;
use crate::testing::alone;

fn status_json(cluster: &str, status: &Status) -> Value {
    json!(view(cluster, status, &[]))
}

#[test]
fn the_status_has_the_documented_fields() {
    let status = alone();
    let digest = status.view.as_ref().unwrap().digest().to_string();
    let expected = json!({
        "cluster": "test",
        "cluster_id": "cc".repeat(16),
        "me": "m1",
        "version": env!("CARGO_PKG_VERSION"),
        "id": "ab".repeat(16),
        "state": "member",
        "stale": false,
        "view": 1,
        "digest": digest,
        "coordinator": "m1",
        "token": 1001,
        "wire_version": 4,
        "seeds": [{ "name": "127.0.0.1:7790", "member": "m1" }],
        "quorum": { "seeds": 1, "needed": 1, "reachable": 1, "may_lose": 0 },
        "rest_left_ms": 0,
        "connected_for_ms": null,
        "timing": {
            "member_timeout_ms": 5000, "heartbeat_interval_ms": 1000, "check_timeout_ms": 1250,
            "refused_grace_ms": 10, "heartbeat_recipients": "auto", "crash_detection": "fast",
        },
        "members": [{
            "name": "m1", "id": "ab".repeat(16), "addr": "127.0.0.1:7790", "check_addr": "127.0.0.1:7790",
            "seed": "127.0.0.1:7790", "role": "coordinator", "tags": { "zone": "a" }, "joined_in_view": 1, "status": "alive",
            "drains": false, "service": "serving", "build": env!("CARGO_PKG_VERSION"), "wire_versions": { "oldest": 4, "newest": 4 },
            "silent_for_ms": 0, "watched_by": null, "rtt_us": null, "loss_in": 0.0, "loss_out": 0.0,
        }],
        "warnings": [],
    });
    assert_eq!(status_json("test", &status), expected);
}

#[test]
fn a_joiner_has_no_view_yet() {
    let status = Status { state: State::Joining, view: None, members: Vec::new(), ..alone() };
    let json = status_json("test", &status);
    assert_eq!(
        (&json["view"], &json["digest"], &json["state"]),
        (&json!(0), &Value::Null, &json!("joining"))
    );
}

#[test]
fn contact_that_something_limits_is_a_number() {
    let status = Status {
        lease: Some(LeaseStatus { number: 1, token: Token(1001), until: Timestamp::from_millis(10_000) }),
        connected_for: Duration::from_secs(9),
        ..alone()
    };
    assert_eq!(status_json("test", &status)["connected_for_ms"], 9000);
}

#[test]
fn seeds_at_one_address_fail_together() {
    let spare = |hosts: &[u8]| {
        let mut status = alone();
        let seed = |(n, host): (u8, &u8)| {
            let addr = ([10, 0, 0, *host], 7790 + u16::from(n)).into();
            let mut it =
                member::Member::new(MemberId::from_bytes([n; 16]), format!("m{n}"), Endpoint::single(addr));
            it.seat = Some(SeedName::of_address(addr).unwrap());
            it
        };
        let members: Vec<_> = (1..).zip(hosts).map(seed).collect();
        let founding = view::Founding {
            cluster: status.view.as_ref().unwrap().cluster(),
            cluster_name: "test".into(),
            timing: status.timing.clone(),
            epoch: 1000,
            seeds: SeedList::new(members.iter().filter_map(|it| it.seat.clone())).unwrap(),
            founder: members[0].id,
        };
        status.view = Some(view::View::founding(founding, members).unwrap().into());
        status.seeds = vec![status.seeds[0].clone(); hosts.len()];
        status.quorum.seeds_needed = hosts.len() / 2 + 1;
        let view = view("test", &status, &[]);
        assert_eq!(view.notes.iter().any(|it| it.kind == "seeds_share_host"), view.quorum.may_lose == 0);
        view.quorum.may_lose
    };
    assert_eq!([&[1, 2, 3][..], &[1, 2, 2], &[1, 2, 3, 4, 5], &[1, 2, 3, 3, 4]].map(spare), [1, 0, 2, 1]);
}
