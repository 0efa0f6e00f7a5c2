//! One readable line per event.

use gms_core::roles::label;
use serde_json::{Map, Value};

use super::{Paint, Tone};

/// The event with its time in front, as log lines have it.
pub(crate) fn event_line(event: &Map<String, Value>, paint: Paint) -> String {
    format!("{} {}", paint.dim(text(event, "at")), paint.tone(event_tone(event), &event_sentence(event)))
}

/// Whether the event is good news.
pub(crate) fn event_tone(event: &Map<String, Value>) -> Tone {
    match text(event, "event") {
        "waiting"
        | "clock_differs"
        | "seed_misfit"
        | "joiner_refused"
        | "member_suspected"
        | "final_check_started"
        | "takeover_waits"
        | "paused"
        | "link_degraded"
        | "lagged" => Tone::Warn,
        "final_check_failed" | "quorum_lost" | "isolated" | "excluded" | "lease_ended" | "role_lost" => {
            Tone::Bad
        }
        "joined" | "rejoined" | "lease_started" | "role_acquired" | "connected" | "quorum_regained"
        | "member_cleared" | "final_check_passed" | "link_recovered" => Tone::Good,
        _ => Tone::Plain,
    }
}

/// What happened, without time and teller. Strangers choose some of the words: a terminal must not obey them.
pub(crate) fn event_sentence(event: &Map<String, Value>) -> String {
    sentence(event).replace(|c: char| c.is_control() && c != '\n', "\u{fffd}")
}

fn sentence(event: &Map<String, Value>) -> String {
    let t = |key| text(event, key);
    let n = |key| event.get(key).map_or_else(|| String::from("?"), Value::to_string);
    let names = |key| list(event, key);
    match t("event") {
        "started" => {
            let http =
                event.get("http").and_then(Value::as_str).map_or_else(String::new, |h| format!(", http {h}"));
            format!("started {} on {}{http}, id {}, pid {}", t("name"), t("addr"), t("id"), n("pid"))
        }
        "joined" => {
            format!("joined in view {}: {} (coordinator {})", n("view"), names("members"), t("coordinator"))
        }
        "rejoined" => {
            format!(
                "joined again in view {}: {} (coordinator {})",
                n("view"),
                names("members"),
                t("coordinator")
            )
        }
        "view_installed" => view_installed(event),
        "member_suspected" => format!("{} suspects {}: {}", t("by"), t("member"), why_suspected(event)),
        "final_check_started" => format!("final check of {} begins: {}", t("member"), words(t("reason"))),
        "final_check_passed" => format!("final check of {} passed: {}", t("member"), evidence(event)),
        "final_check_failed" => format!("final check of {} failed: {}", t("member"), evidence(event)),
        "member_cleared" => format!("{} is cleared by {}", t("member"), t("by")),
        "quorum_lost" | "quorum_regained" => {
            let unreachable = names("unreachable");
            let unreachable =
                if unreachable.is_empty() { unreachable } else { format!("; unreachable: {unreachable}") };
            format!(
                "{}: {} of {} seeds reachable, {} needed{unreachable}",
                words(t("event")),
                n("seeds_reachable"),
                n("seeds_total"),
                n("seeds_needed")
            )
        }
        "takeover_waits" => {
            format!("the roles of {} wait, because its death is not proved: {}", t("member"), t("reason"))
        }
        "isolated" => isolated(event),
        "connected" => String::from("connected: in contact with a majority of the seeds again"),
        "excluded" => excluded(event),
        other => rare(other, event),
    }
}

/// Which direction of the contact is missing decides where to look.
fn isolated(event: &Map<String, Value>) -> String {
    let contact = match (list(event, "heard_from").as_str(), list(event, "heard_by").as_str()) {
        ("", _) => String::from("it hears no other member"),
        (from, "") => format!("it hears {from}, but nobody hears it"),
        (from, by) => format!("it hears only {from}, and is heard only by {by}"),
    };
    format!("isolated: no contact with a majority of the seeds; {contact}{}", vitals(event))
}

/// What the machine suffered from, if anything.
fn vitals(event: &Map<String, Value>) -> String {
    let mut out = String::new();
    if event.get("cpu_pressure").and_then(Value::as_f64).is_some_and(|share| share >= 0.1) {
        out.push_str(&format!("; the CPU was short {} of the time", percent(event, "cpu_pressure")));
    }
    if let Some(lost) = event.get("datagrams_lost").and_then(Value::as_u64).filter(|lost| *lost > 0) {
        out.push_str(&format!("; {lost} datagrams did not fit the receive buffer"));
    }
    out
}

/// The reason of a suspicion. The silence before it is named as what it is: a refused connection takes no time.
fn why_suspected(event: &Map<String, Value>) -> String {
    let silence = event.get("silent_for_ms").map_or_else(|| String::from("?"), Value::to_string);
    match (text(event, "reason"), text(event, "note")) {
        ("silent", _) => format!("silent for {silence} ms"),
        ("silent_beside_another", _) => format!("silent for {silence} ms while another member was checked"),
        ("in_office", _) => format!("silent for {silence} ms in office"),
        ("refused", _) => format!("its address refused a connection (last heard {silence} ms before)"),
        ("replaced", _) => String::from("another process answers at its address"),
        ("requested", note) if !note.is_empty() => format!("requested ({note})"),
        (other, _) => words(other),
    }
}

/// A share as whole per cent.
fn percent(event: &Map<String, Value>, key: &str) -> String {
    event
        .get(key)
        .and_then(Value::as_f64)
        .map_or_else(|| String::from("?"), |share| format!("{:.0} %", share * 100.0))
}

fn rare(name: &str, event: &Map<String, Value>) -> String {
    let t = |key| text(event, key);
    let n = |key| event.get(key).map_or_else(|| String::from("?"), Value::to_string);
    match name {
        "paused" => format!("this process stood still for {} ms{}", n("for_ms"), vitals(event)),
        "link_degraded" | "link_recovered" => format!(
            "{} with {}: loss in {}, loss out {}{}",
            words(name),
            t("member"),
            percent(event, "loss_in"),
            percent(event, "loss_out"),
            event
                .get("rtt_us")
                .filter(|rtt| !rtt.is_null())
                .map(|rtt| format!(", round trip {rtt} µs"))
                .unwrap_or_default()
        ),
        "coordinator_changed" => format!("coordinator is {} after {}", t("to"), t("from")),
        "lease_started" => format!("may act for the cluster from now on, with token {}", n("token")),
        "role_acquired" => {
            format!("owns the role {} from now on, with token {}", label(t("role")), n("token"))
        }
        "role_lost" => format!("does not own the role {} any more", label(t("role"))),
        "handover_asked" => format!("is to hand the role {} over when its work allows", label(t("role"))),
        "lease_ended" => String::from("may not act for the cluster any more"),
        "waiting" => waiting(event),
        "joiner_refused" => format!("refused {} at {}: {}", t("member"), t("addr"), t("reason")),
        "clock_differs" => format!(
            "the clock of seed {} differs from this one by {} ms: synchronise them, or tokens may go back",
            t("seed"),
            n("by_ms")
        ),
        "seed_misfit" => format!(
            "seed {} {}: it is no part of this cluster; give both the same --join, --cluster and --key",
            t("seed"),
            t("answer")
        ),
        "stopped" => format!("stopped: {}", words(t("reason"))),
        "lagged" => format!("{} events are missing here: the reader was too slow", n("missed")),
        other => format!("{}: {}", words(other), n("debug")),
    }
}

/// What a member that is in no cluster yet waits for.
fn waiting(event: &Map<String, Value>) -> String {
    let seeds = event.get("seeds").and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
    let part = |seed: &Value| Some(format!("{} {}", seed["seed"].as_str()?, seed["answer"].as_str()?));
    let parts: Vec<String> = seeds.iter().filter_map(part).collect();
    let why = if text(event, "refusal").is_empty() { text(event, "advice") } else { text(event, "refusal") };
    format!("waiting for a majority of the seeds: {} ({why})", parts.join("; "))
}

fn view_installed(event: &Map<String, Value>) -> String {
    let number = event.get("view").map_or_else(|| String::from("?"), Value::to_string);
    let mut line =
        format!("view {number}: {} (coordinator {})", list(event, "members"), text(event, "coordinator"));
    for kind in ["joined", "left", "crashed", "expelled", "gone"] {
        let names = list(event, kind);
        if !names.is_empty() {
            line.push_str(&format!("; {kind}: {names}"));
        }
    }
    line
}

fn excluded(event: &Map<String, Value>) -> String {
    let view = event.get("view").map_or_else(|| String::from("?"), Value::to_string);
    let why = match text(event, "cause") {
        "crashed" => evidence(event).to_owned(),
        "expelled" => format!("removed at {} ({})", text(event, "by"), text(event, "reason")),
        "majority_restarted" => String::from("most seeds were started anew, so this cluster can't go on"),
        "majority_elsewhere" => String::from("most seeds are up, but not in this cluster"),
        "other_cluster" => String::from("the seeds have another cluster"),
        "seat_taken" => String::from("another process answers at this seed's name"),
        "recovered" => String::from("an operator gave up the lost seeds"),
        _ => String::from("the changes between are not known"),
    };
    format!("excluded: not in view {view}; {why}")
}

fn evidence(event: &Map<String, Value>) -> &str {
    event.get("evidence").and_then(|e| e.get("sentence")).and_then(Value::as_str).unwrap_or("no evidence")
}

fn words(name: &str) -> String {
    name.replace('_', " ")
}

fn text<'a>(event: &'a Map<String, Value>, key: &str) -> &'a str {
    event.get(key).and_then(Value::as_str).unwrap_or_default()
}

fn list(event: &Map<String, Value>, key: &str) -> String {
    let items = event.get(key).and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
    items.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(", ")
}
