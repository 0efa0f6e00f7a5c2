//! Turns the evidence about a suspected member into timed sentences for `gms why`.
//!
//! Members accuse a suspect. The coordinator then runs a *final check*, has other members (*verifiers*)
//! probe it too, and reaches a verdict.

use std::time::Duration;

use gms_api::{Connection, Evidence, Finding, Reason, Verdict, Verifier};
use jiff::Timestamp;

use super::line::{Line, spoken};

/// What led to the verdict that was reached at `at`. Evidence has ages, since the clocks of members can't be compared.
pub(super) fn lines(at: Timestamp, evidence: &Evidence) -> Vec<Line> {
    let before = |age_ms| at.checked_sub(Duration::from_millis(age_ms)).unwrap_or(at);
    let began = before(evidence.check_took_ms);
    let first_report_ms = evidence.accusations.iter().map(|it| it.age_ms).max();
    let mut lines = Vec::new();
    for report in &evidence.accusations {
        let text = accusation(&report.by, &report.reason, report.silent_for_ms);
        // A watcher whose connection breaks starts the check with a hint, and completes its report later.
        let gave_hint = report.reason == Reason::Disconnected
            && matches!(evidence.reason, Reason::Disconnected | Reason::Refused)
            && first_report_ms < Some(evidence.check_took_ms);
        lines.push(match before(report.age_ms) {
            reported if reported <= began => Line::new(reported, text),
            _ if gave_hint => Line::new(began, text),
            reported => Line::new(reported, format!("Meanwhile, {text}")),
        });
    }
    lines.push(Line::new(began, check(&evidence.checker, &evidence.reason)));
    for verifier in &evidence.verifiers {
        // Nearly every verdict comes before the answer of a second prober.
        lines.push(Line { at, text: finding(verifier), is_routine: verifier.finding.is_none() });
    }
    lines.push(Line::new(at, result(evidence)));
    lines.sort_by_key(|line| line.at);
    lines
}

/// What an accuser saw.
pub(super) fn accusation(by: &str, reason: &Reason, silent_for_ms: u64) -> String {
    match reason {
        Reason::Silent | Reason::InOffice | Reason::SilentBesideAnother => {
            format!("{by} reported it: no contact for {}.", spoken(silent_for_ms))
        }
        Reason::Refused => format!("{by} reported it: its address refused a connection."),
        Reason::Disconnected => {
            format!("{by} reported it: its connection broke, and its address refused the next one.")
        }
        Reason::Replaced => format!("{by} reported it: another process answers at its address."),
        Reason::Requested => format!("{by} was asked to have it checked."),
        other => format!("{by} reported it: {}.", other.as_str().replace('_', " ")),
    }
}

/// Why a check began.
pub(super) fn check(checker: &str, reason: &Reason) -> String {
    let cause = match reason {
        Reason::Refused | Reason::Disconnected => "its address refuses connections",
        Reason::Replaced => "another process answers at its address",
        Reason::Requested => "somebody asked for it",
        _ => "it was silent",
    };
    format!("{checker} began to check it, because {cause}.")
}

fn finding(Verifier { by, finding, .. }: &Verifier) -> String {
    match finding {
        Some(Finding::Alive) => format!("{by} also probed it, and reached it."),
        Some(Finding::Refused) => format!("{by} also probed it: the connection was refused."),
        Some(Finding::Silent) => format!("{by} also probed it, and got no answer."),
        Some(other) => format!("{by} also probed it, and found {other}."),
        None => format!("{by} was also asked to probe it, and had not answered by then."),
    }
}

fn result(evidence: &Evidence) -> String {
    let (checker, took) = (&evidence.checker, spoken(evidence.check_took_ms));
    let connection = match &evidence.connection {
        Some(Connection::Answered) => return format!("{checker} got an answer: it is alive."),
        Some(outcome @ (Connection::Refused | Connection::Reset)) => {
            format!("a new connection was {outcome}")
        }
        Some(Connection::Sick) => String::from("it reported a hang"),
        Some(Connection::Replaced) => String::from("a new process answered at its address"),
        Some(outcome) => format!("a new connection {outcome}"),
        None => String::from("a new connection was still pending"),
    };
    let requests = match evidence.requests_sent {
        1 => String::from("1 request"),
        n => format!("{n} requests"),
    };
    match evidence.verdict {
        Verdict::Alive => format!("{checker} found it alive."),
        Verdict::Gone => format!("{checker} was sure after {took}: {connection}."),
        _ => format!("{checker} gave up after {took}: no answer to {requests}, and {connection}."),
    }
}
