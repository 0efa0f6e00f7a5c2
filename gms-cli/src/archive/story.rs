//! Events as a story in plain sentences.

use std::sync::Arc;

use jiff::Timestamp;
use serde_json::Value;

use super::{evidence, names, text};
use crate::event_json::Object;
use crate::render::event_sentence;

/// A sentence and its time.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Line {
    pub(super) at: Timestamp,
    pub(super) text: String,
}

impl Line {
    pub(super) const fn new(at: Timestamp, text: String) -> Self {
        Self { at, text }
    }
}

/// The story of `name`, oldest first.
pub(super) fn tell(name: &str, events: &[Arc<Object>]) -> Vec<Line> {
    let mut told: Vec<&Object> = Vec::new();
    for event in events {
        if verdict(name, event).is_some() {
            while told.pop_if(|before| is_repeated_by_evidence(before)).is_some() {}
        }
        told.push(event);
    }
    told.into_iter().flat_map(|event| lines(name, event)).collect()
}

/// Evidence says the same with more detail, except for a reason that a user gave.
fn is_repeated_by_evidence(event: &Object) -> bool {
    let is_part =
        matches!(text(event, "event"), "member_suspected" | "final_check_started" | "final_check_failed");
    is_part && !event.contains_key("note")
}

fn lines(name: &str, event: &Object) -> Vec<Line> {
    let Some(at) = time(event) else { return Vec::new() };
    let mut lines = verdict(name, event).map_or_else(Vec::new, |verdict| evidence::lines(at, verdict));
    let said = sentence(name, event).map(|text| Line::new(at, text));
    if text(event, "event") == "excluded" {
        // It learned of its removal later, and can't tell when that was.
        lines.iter_mut().for_each(|line| line.at = at);
        return said.into_iter().chain(lines).collect();
    }
    lines.extend(said);
    lines
}

/// The evidence that an event has about `name`.
pub(super) fn verdict<'a>(name: &str, event: &'a Object) -> Option<&'a Value> {
    let own = event.get("evidence").filter(|evidence| evidence.is_object());
    let removals = event.get("removals").and_then(Value::as_array).into_iter().flatten();
    own.or_else(|| removals.filter(|it| it["member"] == name).map(|it| &it["evidence"]).next())
}

/// What an event says of `name` beyond its evidence.
fn sentence(name: &str, event: &Object) -> Option<String> {
    let view = event.get("view").map_or_else(|| String::from("?"), Value::to_string);
    let is = |kind| names(event, kind).any(|it| it == name);
    Some(match text(event, "event") {
        "view_installed" if is("crashed") => format!("{name} was removed: it is not in view {view}."),
        "view_installed" if is("expelled") => {
            let (by, reason) = order(name, event);
            format!("{name} was removed by an operator at {by}: {reason}. It is not in view {view}.")
        }
        "view_installed" if is("left") => format!("{name} left the cluster by itself (view {view})."),
        "view_installed" if is("gone") => {
            format!("{name} was gone when {} was back (view {view}).", text(event, "me"))
        }
        "view_installed" => format!("{name} joined (view {view})."),
        "member_suspected" => {
            let nothing = Value::Null;
            let field = |key| event.get(key).unwrap_or(&nothing);
            let said = evidence::accusation(text(event, "by"), field("reason"), field("silent_for_ms"));
            match text(event, "note") {
                "" => said,
                note => format!("{said} Reason: {note}."),
            }
        }
        "final_check_started" => {
            let cause = evidence::cause(event.get("reason").unwrap_or(&Value::Null));
            format!("{} began a final check, because {cause}.", text(event, "me"))
        }
        "final_check_passed" | "final_check_failed" => return None,
        "member_cleared" if text(event, "by") == name => {
            format!("{name} showed that it is alive, so the suspicion ended.")
        }
        "member_cleared" => format!("{} cleared it: the suspicion ended.", text(event, "by")),
        "excluded" if verdict(name, event).is_some() => {
            format!("{name} learned that it is not in view {view}. The others had seen this:")
        }
        "excluded" => format!("{name} learned that it is not in view {view}."),
        "takeover_waits" => takeover_waits(name, event),
        "started" => format!("{} started.", text(event, "me")),
        _ => {
            let said = event_sentence(event);
            format!("{}: {said}.", text(event, "me"))
        }
    })
}

fn takeover_waits(name: &str, event: &Object) -> String {
    let said = format!("Its roles had to wait, because its death was not proved: {}.", text(event, "reason"));
    match text(event, "watcher") {
        watcher if text(event, "cause") == "unreported" && watcher != text(event, "me") => {
            format!("{said} That was {watcher}: unless it failed too, gms why {name} there names the cause.")
        }
        _ => said,
    }
}

/// Where an operator asked for the removal of `name`, and why.
pub(super) fn order<'a>(name: &str, event: &'a Object) -> (&'a str, &'a str) {
    let mut expulsions = event.get("expulsions").and_then(Value::as_array).into_iter().flatten();
    let found = expulsions.find(|it| it["member"] == name);
    let field = |key| found.and_then(|it| it[key].as_str()).unwrap_or("unknown");
    (field("by"), field("reason"))
}

/// When an event happened.
pub(super) fn time(event: &Object) -> Option<Timestamp> {
    text(event, "at").parse().ok()
}

/// Milliseconds as people say them.
pub(super) fn spoken(millis: &Value) -> String {
    match millis.as_u64() {
        Some(millis) if millis < 1000 => format!("{millis} ms"),
        #[expect(clippy::cast_precision_loss, reason = "one digit is shown")]
        Some(millis) if millis < 100_000 => format!("{:.1} s", millis as f64 / 1e3),
        Some(millis) => format!("{} min", millis / 60_000),
        None => String::from("an unknown time"),
    }
}
