//! The documented shape of events.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use gms_core::config::Timing;
use gms_core::evidence::{Accusation, Finding, ProbeOutcome, Reason, VerifierReport};
use gms_core::member::{ClusterId, Endpoint, Member, MemberId};
use gms_core::seeds::{SeedList, SeedName};
use gms_core::view::{Change, Crashed, Founding, View};

use gms_core::event::{Event, JoinRefusal, Removed};
use gms_core::evidence::Evidence;
use serde_json::json;

use super::*;
use crate::values::{Millis, Object};

/// The event as JSON, which must parse back to the same event.
fn event_json(at: SystemTime, me: &str, core: &Event, names: &Names) -> Object {
    let event = event(at, me, event_kind(core, names));
    let object = Object::from(event.clone());
    assert_eq!(crate::Event::try_from(object.clone()).unwrap(), event);
    object
}

fn id(n: u8) -> MemberId {
    MemberId::from_bytes([n; 16])
}

fn member(n: u8) -> Member {
    Member::new(id(n), format!("m{n}"), Endpoint::single(([127, 0, 0, 1], 7000 + u16::from(n)).into()))
}

fn views() -> (View, View, Arc<Evidence>) {
    let seed = SeedName::of_address(member(1).endpoint.addr).unwrap();
    let founding = Founding {
        cluster: ClusterId::from_bytes([9; 16]),
        cluster_name: "test".into(),
        timing: Timing::default(),
        epoch: 1000,
        seeds: SeedList::new([seed.clone()]).unwrap(),
        founder: id(1),
    };
    let founder = Member { seat: Some(seed), ..member(1) };
    let before = View::founding(founding, vec![founder, member(2), member(3)]).unwrap();
    let evidence = Arc::new(Evidence {
        checker: id(1),
        reason: Reason::Silent,
        accusations: vec![Accusation {
            by: id(2),
            reason: Reason::Silent,
            silent_for: Duration::from_millis(1250),
            age: Duration::from_millis(251),
        }],
        more_accusations: 0,
        silent_for: Duration::from_millis(1500),
        check_took: Duration::from_millis(250),
        requests_sent: 4,
        probe: Some(ProbeOutcome::TimedOut),
        verifiers: vec![VerifierReport { by: id(2), finding: Some(Finding::Silent) }],
        verdict: Verdict::Silent,
        removal_votes: vec![id(1), id(2)],
    });
    let mut crash = Change::empty(&before, id(1));
    crash.crashed = vec![Crashed { member: id(3), evidence: Arc::clone(&evidence) }];
    let after = before.apply(&crash).unwrap();
    (before, after, evidence)
}

#[test]
fn a_view_names_who_left_it_and_why() {
    let (before, after, evidence) = views();
    let mut names = Names::default();
    names.learn_event(&Event::Joined { view: Arc::new(before) });
    let digest = after.digest().to_string();
    let change = ViewChange {
        view: Arc::new(after),
        joined: Vec::new(),
        left: Vec::new(),
        crashed: vec![Removed { member: Subject { id: id(3), name: "m3".into() }, evidence }],
        expelled: Vec::new(),
        gone: Vec::new(),
    };
    let at = UNIX_EPOCH + Duration::from_micros(1_767_323_045_123_456);
    let object = event_json(at, "m1", &Event::ViewInstalled(Arc::new(change)), &names);
    let expected = json!({
        "at": "2026-01-02T03:04:05.123456Z",
        "event": "view_installed",
        "me": "m1",
        "view": 2,
        "token": 1002,
        "coordinator": "m1",
        "members": ["m1", "m2"],
        "joined": [],
        "left": [],
        "crashed": ["m3"],
        "expelled": [],
        "digest": digest,
        "removals": [{ "member": "m3", "evidence": {
            "sentence": "reported by m2 (silent, last heard 1.2 s before); checked by m1 for 250 ms: 4 requests, connection timed out; \
                         m2 probed it: silent; found silent after 1.5 s of silence; m1, m2 voted to remove it",
            "checker": "m1",
            "reason": "silent",
            "accusations": [{ "by": "m2", "reason": "silent", "silent_for_ms": 1250, "age_ms": 251 }],
            "more_accusations": 0,
            "silent_for_ms": 1500,
            "check_took_ms": 250,
            "requests_sent": 4,
            "connection": "timed out",
            "verifiers": [{ "by": "m2", "finding": "silent" }],
            "verdict": "silent",
            "fenced_by": ["m1", "m2"],
        } }],
    });
    // As text: the order of fields is part of what people read.
    assert_eq!(serde_json::to_string(&object).unwrap(), expected.to_string());
}

#[test]
fn every_event_has_the_documented_name_and_fields() {
    let subject = || Subject { id: id(3), name: "m3".into() };
    let seed = || SeedName::parse("a").unwrap();
    let names = Names::default();
    let fields = |event: &Event| {
        let object = event_json(SystemTime::UNIX_EPOCH, "m1", event, &names);
        object.keys().skip(1).cloned().collect::<Vec<_>>().join(" ")
    };
    let (before, _, evidence) = views();
    let view = Arc::new(before);
    let quorum =
        QuorumReport { seeds_reachable: 1, seeds_needed: 2, seeds_total: 3, unreachable: Vec::new() };
    let contact = ContactReport { heard_from: Vec::new(), heard_by: Vec::new() };
    let isolated = |answer| Event::Waiting {
        search: Search::Seeds(vec![(seed(), answer)]),
        refusal: Some(JoinRefusal::Isolated),
    };
    for (event, expected) in [
        (Event::Joined { view: view.clone() }, "event me view token coordinator members digest"),
        (Event::Rejoined { view }, "event me view token coordinator members digest"),
        (
            Event::MemberSuspected {
                member: subject(),
                by: subject(),
                reason: Reason::Silent,
                silent_for: Duration::ZERO,
            },
            "event me member by reason silent_for_ms",
        ),
        (
            Event::FinalCheckStarted { member: subject(), reason: Reason::InSuccession },
            "event me member reason",
        ),
        (
            Event::FinalCheckPassed { member: subject(), evidence: evidence.clone() },
            "event me member verdict evidence",
        ),
        (
            Event::FinalCheckFailed { member: subject(), verdict: Verdict::Gone, evidence: evidence.clone() },
            "event me member verdict evidence",
        ),
        (Event::MemberCleared { member: subject(), by: subject() }, "event me member by"),
        (Event::QuorumLost(quorum), "event me seeds_reachable seeds_needed seeds_total unreachable"),
        (Event::Isolated(contact), "event me heard_from heard_by"),
        (
            Event::Excluded { view: gms_core::view::ViewId(7), cause: ExclusionCause::Crashed(evidence) },
            "event me view cause evidence",
        ),
        (Event::Paused { lasted: Duration::from_secs(1) }, "event me for_ms"),
        (Event::CoordinatorChanged { from: subject(), to: subject() }, "event me from to"),
        (Event::LeaseStarted { token: gms_core::Token(7) }, "event me token"),
        (
            Event::Waiting { search: Search::Seeds(Vec::new()), refusal: None },
            "event me seeds refusal advice",
        ),
        (
            Event::Waiting {
                search: Search::Seeds(Vec::new()),
                refusal: Some(JoinRefusal::Unreachable("[::1]:7".into())),
            },
            "event me seeds refusal unreachable advice",
        ),
        (Event::Stopped { reason: StopReason::Left }, "event me reason"),
        (isolated(SeedAnswer::Isolated), "event me seeds refusal advice"),
        (isolated(SeedAnswer::Coordinator(member(1).endpoint.addr)), "event me seeds refusal advice routine"),
        (
            Event::JoinerRefused {
                joiner: subject(),
                address: member(3).endpoint.addr,
                reason: JoinRefusal::Isolated,
            },
            "event me member addr reason routine",
        ),
        (Event::Lagged(3), "event me missed"),
        (
            Event::JoinerRefused {
                joiner: subject(),
                address: member(3).endpoint.addr,
                reason: JoinRefusal::IdInUse,
            },
            "event me member addr reason",
        ),
        (Event::SeedMisfit { seed: seed(), answer: SeedAnswer::Refused }, "event me seed answer"),
        (Event::HandoverAsked { role: "job".into(), token: gms_core::Token(7) }, "event me role token"),
    ] {
        assert_eq!(fields(&event), expected, "{event:?}");
    }
}

#[test]
fn durations_are_whole_milliseconds_where_they_are_whole() {
    let millis = |duration| json!(Millis::from(duration));
    assert_eq!(millis(Duration::from_millis(250)), json!(250));
    assert_eq!(millis(Duration::from_micros(62_500)), json!(62.5));
}

#[test]
fn a_change_of_a_service_is_told_by_its_name() {
    let record = |tags: &str| {
        let mut member = crate::testing::alone().me;
        let pairs = tags.split(',').filter_map(|tag| tag.split_once('='));
        member.tags = pairs.map(|(key, value)| (key.into(), value.into())).collect();
        member
    };
    let old = record("service=db,gms.health=passing,gms.services=web:80:p- redis:6379:p-");
    let told = |own: &str, services: &str| {
        let change = tag_change(&old, &record(&format!("service=db,{own},gms.services={services}"))).unwrap();
        assert!(change.services.iter().all(|it| !matches!(it.change, crate::ServiceChangeKind::Unknown(_))));
        change.to_string()
    };
    for (services, expected) in [
        ("web:80:p- redis:6379:f-", "redis on m1 fails its health check"),
        (
            "web:80:fd redis:6379:p-",
            "web on m1 drains, so it gets no requests; web on m1 is down during its drain",
        ),
        ("web:81:u- redis:6379:p-", "web on m1 has another port"),
        ("web:80:p- mail::u-", "m1 has added the service mail; m1 has removed the service redis"),
        ("redis:6379:p- web:80:p-", ""),
    ] {
        assert_eq!(told("gms.health=passing", services), expected);
    }
    assert_eq!(
        told("gms.health=failing", "web:80:f- redis:6379:p-"),
        "db on m1 fails its health check; web on m1 fails its health check"
    );
    assert_eq!(told("zone=a", "web:80:p- redis:6379:p-"), "m1 now has the tags service=db zone=a");
}
