//! Turns the stored events about one member into the timeline of sentences that `gms why` prints.
//!
//! A suspected member gets a *final check*, whose *verdict* says whether it is alive. The *evidence* lists
//! the suspicions and probes behind the verdict.

use std::sync::Arc;

use gms_api::internal::{excluded, is_passing_refusal};
use gms_api::{Changes, Event, EventKind as Kind, Evidence, ExclusionCause, convert};
use jiff::Timestamp;

use super::evidence;
use super::line::Line;

/// The story of `name`, oldest first.
pub(super) fn tell(name: &str, events: &[Arc<Event>]) -> Vec<Line> {
    let mut told: Vec<&Event> = Vec::new();
    for event in events {
        // The evidence of a verdict retells the steps that led to it, so drop those.
        if verdict(name, event).is_some() {
            while told.pop_if(|before| is_repeated_by_evidence(before)).is_some() {}
        }
        told.push(event);
    }
    told.into_iter().flat_map(|event| lines(name, event)).collect()
}

/// Evidence says the same with more detail, except for a reason that a user gave.
fn is_repeated_by_evidence(event: &Event) -> bool {
    matches!(
        event.kind,
        Kind::MemberSuspected { note: None, .. } | Kind::FinalCheckStarted { .. } | Kind::FinalCheckFailed(_)
    )
}

fn lines(name: &str, event: &Event) -> Vec<Line> {
    let Some(at) = time(event) else { return Vec::new() };
    let mut lines = verdict(name, event).map_or_default(|verdict| evidence::lines(at, verdict));
    let said =
        sentence(name, event).map(|text| Line { at, text, is_routine: is_passing_refusal(&event.kind) });
    if matches!(event.kind, Kind::Excluded { .. }) {
        // This member itself was removed. It learned of its removal later, and can't tell when that was.
        lines.iter_mut().for_each(|line| line.at = at);
        return said.into_iter().chain(lines).collect();
    }
    lines.extend(said);
    lines
}

/// The evidence that an event has about `name`.
pub(super) fn verdict<'a>(name: &str, event: &'a Event) -> Option<&'a Evidence> {
    match &event.kind {
        Kind::FinalCheckPassed(result) | Kind::FinalCheckFailed(result) => Some(&result.evidence),
        Kind::Excluded { evidence, .. } => evidence.as_ref(),
        Kind::ViewInstalled { changes, .. } => changes.evidence(name),
        _ => None,
    }
}

/// What an event says of `name` beyond its evidence.
fn sentence(name: &str, event: &Event) -> Option<String> {
    let me = &event.me;
    Some(match &event.kind {
        Kind::ViewInstalled { view, changes, .. } => change(name, me, view.view, changes),
        Kind::MemberSuspected { by, reason, silent_for_ms, note, .. } => {
            let said = evidence::accusation(by, reason, *silent_for_ms);
            match note.as_deref() {
                None | Some("") => said,
                Some(note) => format!("{said} Reason: {note}."),
            }
        }
        Kind::FinalCheckStarted { reason, .. } => evidence::check(me, reason),
        Kind::FinalCheckPassed(_) | Kind::FinalCheckFailed(_) => return None,
        Kind::MemberCleared { by, .. } if by == name => {
            format!("{name} showed that it is alive, so the suspicion ended.")
        }
        Kind::MemberCleared { by, .. } => format!("{by} cleared it: the suspicion ended."),
        Kind::Excluded { view, evidence: Some(_), .. } => {
            format!("{name} learned that the others had removed it (view {view}). They had seen this:")
        }
        Kind::Excluded { view, cause: cause @ ExclusionCause::OtherCluster, .. } => {
            format!("{name} dropped out of view {view}, because {}.", excluded(cause))
        }
        Kind::Excluded { view, .. } => format!("{name} learned that it is out of its cluster (view {view})."),
        Kind::TakeoverWaits { watcher, cause, reason, .. } => {
            let said =
                format!("Its jobs waited, in case they were still running{}.", convert::doubt(cause, reason));
            if cause != "unreported" || watcher == me {
                return Some(said);
            }
            format!(
                "{said} That was {watcher}: unless it failed too, gms why {} there names the cause.",
                gms_text::argument(name)
            )
        }
        Kind::Lagged { missed, .. } => format!("{me} was too busy to record {missed} events."),
        Kind::Started { .. } => format!("{me} started."),
        _ => format!("{me}: {}.", event.sentence()),
    })
}

fn change(name: &str, me: &str, view: u64, changes: &Changes) -> String {
    let is_in = |names: &[String]| names.iter().any(|it| it == name);
    if is_in(&changes.crashed) {
        format!("{name} was removed (view {view}).")
    } else if let Some(order) = changes.expulsion(name) {
        format!("{name} was removed by an operator at {} (view {view}): {}.", order.by, order.reason)
    } else if is_in(&changes.left) {
        format!("{name} left the cluster (view {view}).")
    } else if is_in(&changes.gone) && view == 1 {
        format!("{name} was out of reach when {me} went on in a new cluster.")
    } else if is_in(&changes.gone) {
        format!("{name} was missing from the next member list that {me} got (view {view}).")
    } else {
        format!("{name} joined (view {view}).")
    }
}

/// When an event happened.
pub(super) fn time(event: &Event) -> Option<Timestamp> {
    event.at.parse().ok()
}
