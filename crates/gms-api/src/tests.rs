//! What the types accept, and what they refuse.

mod reference;

use std::collections::BTreeSet;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::testing::{alone, document, event_name, items, sample};
use crate::{Event, EventKind, PastView, State, View, convert};

fn rewritten<T: Serialize + DeserializeOwned>(text: &str) -> String {
    serde_json::to_string(&serde_json::from_str::<T>(text).unwrap()).unwrap()
}

#[test]
fn only_newer_fields_may_be_missing() {
    let Value::Object(whole) = json!(convert::view("test", &alone(), &[])) else {
        panic!("a view is an object")
    };
    let is_optional = |key: &&String| {
        let mut rest = whole.clone();
        rest.remove(*key);
        serde_json::from_value::<View>(rest.into()).is_ok()
    };
    assert_eq!(whole.keys().filter(is_optional).collect::<Vec<_>>(), ["stale", "warnings"]);
    assert!(serde_json::from_value::<Event>(json!({ "at": "", "me": "a", "event": "paused" })).is_err());
}

#[test]
fn what_a_later_release_adds_is_kept() {
    let mut view = json!(convert::view("test", &alone(), &[]));
    (view["state"], view["colour"], view["members"][0]["rack"]) =
        (json!("hibernating"), json!("red"), json!(7));
    assert_eq!(rewritten::<View>(&view.to_string()), view.to_string());
    assert_eq!(sample::<View>(view).state, State::Unknown("hibernating".into()));
    for line in [
        r#"{"at":"t","event":"job_failed","me":"a","code":3,"text":"the job failed"}"#,
        r#"{"at":"t","event":"lease_ended","me":"a","token":1,"why":"late"}"#,
    ] {
        assert_eq!(rewritten::<Event>(line), line);
    }
    let event: Event = sample(json!({ "event": "job_failed", "text": "\u{1b}it failed" }));
    assert_eq!((event.name(), &*event.sentence()), ("job_failed", "\\u001bit failed"));
}

#[test]
fn a_released_history_is_rewritten_exactly() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../../testing/released/5488347/history.jsonl");
    for line in std::fs::read_to_string(file).unwrap().lines() {
        let rewrite =
            if line.contains("view_installed") { rewritten::<PastView> } else { rewritten::<Event> };
        assert_eq!(rewrite(line), line);
    }
}

#[test]
fn every_documented_event_can_be_read() {
    let names: Vec<_> =
        items(&document()["components"]["schemas"]["EventKind"]["oneOf"]).map(event_name).collect();
    assert!(names.len() > 25, "{names:?}");
    for name in names {
        let event: Event = sample(json!({ "event": name }));
        assert_eq!(Some(event.name()), name);
        assert_eq!(event.kind == EventKind::Unknown, name == Some("unknown"));
    }
}

#[test]
fn only_a_gap_needs_no_time_and_member() {
    let gap: Event = serde_json::from_str(r#"{"event":"lagged","missed":3}"#).unwrap();
    assert_eq!(gap.kind, convert::lagged(3, false));
    assert!(serde_json::from_str::<Event>(r#"{"event":"paused","for_ms":3}"#).is_err());
}

/// The core's enum is non-exhaustive, so the compiler can't check this.
#[test]
fn every_event_of_the_core_is_converted() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../../gms-core/src/event.rs");
    let source = std::fs::read_to_string(file).unwrap();
    let body = source.lines().skip_while(|line| *line != "pub enum Event {").take_while(|line| *line != "}");
    let first_word = |text: &str| text.chars().take_while(char::is_ascii_alphanumeric).collect::<String>();
    let variants = body.filter_map(|line| line.strip_prefix("    ")).map(first_word);
    let variants: BTreeSet<_> = variants.filter(|word| !word.is_empty()).collect();
    let converted: BTreeSet<_> =
        include_str!("convert/events.rs").split("Core::").skip(1).map(first_word).collect();
    assert_eq!(variants, converted);
}

#[test]
fn a_programs_own_json_has_readable_ids_and_no_secret() {
    use gms_core::member::{Endpoint, Member, MemberId};
    let id = MemberId::from_bytes([0xab; 16]);
    let mut member = Member::new(id, "h1", Endpoint::single(([10, 0, 0, 1], 7790).into()));
    let turn_key = (7, vec![99; 32]);
    member.extensions = vec![turn_key, (6, vec![2])];
    let by_id = json!(std::collections::BTreeMap::from([(id, member)]));
    let written = &by_id["ab".repeat(16)];
    assert_eq!(written["extensions"], json!([[6, [2]]]));
    for stored in [written["id"].clone(), json!(id.as_bytes())] {
        assert_eq!(serde_json::from_value::<MemberId>(stored).unwrap(), id);
    }
    assert!("ab".parse::<MemberId>().is_err());
}
