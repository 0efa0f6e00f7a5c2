//! Sample values for this project's tests. A test names only the fields that it is about.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use gms_core::config::Timing;
use gms_core::diagnosis::PeerReport;
use gms_core::event::{
    LeaseStatus, MemberRow, MemberStatus, QuorumReport, SeedAnswer, SeedRow, State, Status,
};
use gms_core::member::{ClusterId, Endpoint, Member, MemberId};
use gms_core::replicas::ReplicaReport;
use gms_core::seeds::{SeedList, SeedName};
use gms_core::view::{Founding, View};
use gms_core::{Timestamp, Token};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use utoipa::ToSchema;

use crate::health::diagnosis::Facts;
use crate::{AnswerKind, Health, History, Roles, Seed, Seeds};

/// Parses `fields`, after giving each missing field that the OpenAPI document requires an empty value.
pub fn sample<T: ToSchema + DeserializeOwned>(mut fields: Value) -> T {
    fill(&mut fields, &document()["components"]["schemas"][&*T::name()]);
    serde_json::from_value(fields).expect("the document requires all that the type requires")
}

/// The OpenAPI document.
pub fn document() -> &'static Value {
    static DOCUMENT: std::sync::LazyLock<Value> =
        std::sync::LazyLock::new(|| crate::openapi().parse().expect("it is JSON"));
    &DOCUMENT
}

/// Follows a reference.
pub fn resolve(schema: &'static Value) -> &'static Value {
    schema["$ref"]
        .as_str()
        .map_or(schema, |path| document().pointer(&path[1..]).expect("no reference dangles"))
}

/// The items of a list that may be missing.
pub fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// The event that a schema describes.
pub fn event_name(schema: &Value) -> Option<&str> {
    schema["properties"]["event"]["enum"][0].as_str().or_else(|| items(&schema["allOf"]).find_map(event_name))
}

fn fill(value: &mut Value, schema: &'static Value) {
    let schema = resolve(schema);
    items(&schema["allOf"]).for_each(|part| fill(value, part));
    let may_be_null = items(&schema["oneOf"]).any(|it| it["type"] == "null");
    let fits = |it: &&Value| it["type"] != "null" && event_name(it) == value["event"].as_str();
    let stays_null = may_be_null && value.is_null();
    if !stays_null && let Some(choice) = items(&schema["oneOf"]).find(fits) {
        fill(value, choice);
    }
    if value.is_null() {
        *value = match schema["type"].as_str() {
            Some("string") => json!(""),
            Some("integer" | "number") => json!(0),
            Some("boolean") => json!(false),
            Some("array") => json!([]),
            Some("object") => json!({}),
            _ => return,
        };
    }
    value.as_array_mut().into_iter().flatten().for_each(|item| fill(item, &schema["items"]));
    for (key, field) in schema["properties"].as_object().into_iter().flatten() {
        if value.get(key).is_some() || items(&schema["required"]).any(|it| it == key) {
            fill(&mut value[key], field);
        }
    }
}

/// The verdict of a member that gives these answers, at this Unix time.
pub fn verdict(view: &crate::View, seeds: &Seeds, roles: &Roles, history: &History, now_ms: u64) -> Health {
    let row = |seed: &Seed| {
        let answer = match seed.kind()? {
            AnswerKind::Silent => SeedAnswer::NoAnswer,
            AnswerKind::Refused => SeedAnswer::Refused,
            AnswerKind::Unresolved => SeedAnswer::Unresolved,
            AnswerKind::Running if seed.member.as_ref() == Some(&view.me) => SeedAnswer::ThisProcess,
            AnswerKind::Running if seed.waits == Some(true) => SeedAnswer::NotInCluster,
            AnswerKind::Running => SeedAnswer::Isolated,
            other => panic!("the sample {other:?} needs a simulated member"),
        };
        Some(SeedRow {
            name: SeedName::parse(&seed.name).ok()?,
            member: seed.member.clone(),
            is_reachable: seed.reachable,
            answer,
        })
    };
    let mut status = alone();
    status.seeds = seeds.seeds.iter().filter_map(row).collect();
    // A member on loopback gets advice of its own.
    status.me.endpoint = Endpoint::single(([192, 0, 2, 1], 7790).into());
    Health::undiagnosed(view, seeds, roles, history, &BTreeMap::new(), now_ms).diagnosed(&Facts {
        view,
        seeds,
        roles,
        history,
        replica: &ReplicaReport::default(),
        peers: &PeerReport::default(),
        last_voters: &BTreeMap::new(),
        left_voters: &BTreeMap::new(),
        failing_here: &[],
        status: &status,
        refusal: None,
        now_ms,
    })
}

/// A member alone in its first view.
pub fn alone() -> Status {
    let addr = ([127, 0, 0, 1], 7790).into();
    let mut me = Member::new(MemberId::from_bytes([0xab; 16]), "m1", Endpoint::single(addr));
    me.tags = vec![("zone".into(), "a".into())];
    let seed = SeedName::of_address(addr).expect("an address is a name");
    me.seat = Some(seed.clone());
    let founding = Founding {
        cluster: ClusterId::from_bytes([0xcc; 16]),
        cluster_name: "test".into(),
        timing: Timing::default(),
        epoch: 1000,
        seeds: SeedList::new([seed.clone()]).expect("one seed is a list"),
        founder: me.id,
    };
    let view = View::founding(founding, vec![me.clone()]).expect("a founding view");
    let row = MemberRow {
        member: me.clone(),
        joined_in: view.id(),
        status: MemberStatus::Alive,
        silent_for: Duration::ZERO,
        watched_by: None,
        rtt: None,
        loss_in: 0.0,
        loss_out: 0.0,
    };
    Status {
        me,
        is_pending: false,
        state: State::Member,
        view: Some(Arc::new(view)),
        quorum: QuorumReport { seeds_reachable: 1, seeds_needed: 1, seeds_total: 1, unreachable: Vec::new() },
        seeds: vec![SeedRow {
            name: seed,
            member: Some("m1".into()),
            is_reachable: true,
            answer: SeedAnswer::ThisProcess,
        }],
        outdated: Vec::new(),
        startup_grace_left: Duration::ZERO,
        lease: Some(LeaseStatus { number: 1, token: Token(1001), until: Timestamp::FAR_FUTURE }),
        connected_for: Timestamp::FAR_FUTURE.since(Timestamp::from_millis(1)),
        timing: Timing::default(),
        members: vec![row],
    }
}
