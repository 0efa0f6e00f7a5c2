//! Phrases that status, events and `gms why` share when they describe jobs.
//!
//! A *candidacy* is one process's application for a job, with its report on any trouble. An *alarm* is the
//! job's way to report a failure: `on-failure` or mail.

use gms_core::member::Member;
use gms_core::roles::{Candidacy, Cause, Gap, Outcome, Report, Run, Trouble, Unfit};

use crate::JobResult;

/// Unix milliseconds in RFC 3339.
pub(super) fn time(ms: u64) -> String {
    let time = i64::try_from(ms).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    time.unwrap_or(jiff::Timestamp::MAX).to_string()
}

pub(super) fn host(member: &Member, candidacy: &Candidacy) -> String {
    match &candidacy.label {
        Some(label) if *label != member.name => format!("{label} via {}", member.name),
        _ => member.name.clone(),
    }
}

/// The same, with what the candidate says about its trouble.
pub(super) fn host_in_trouble(member: &Member, candidacy: &Candidacy) -> String {
    let report = &candidacy.report;
    let exit_is_relevant = report.unfit != Some(Unfit::Unhealthy) && !report.stopped;
    let exit = || if exit_is_relevant { report.last_exit.map(|code| format!("exit {code}")) } else { None };
    // A broken alarm has a problem of its own, and explains no other.
    let detail = if report.trouble().is_some_and(is_alarm) { None } else { report.detail.clone() };
    let detail = detail.or_else(exit).map(|detail| format!(" ({detail})"));
    host(member, candidacy) + &detail.unwrap_or_default()
}

pub(super) const fn is_alarm(trouble: Trouble) -> bool {
    matches!(trouble, Trouble::NoAlarm | Trouble::Notice | Trouble::Mail)
}

/// Describes one of a report's troubles. The detail may be about another, or have been dropped.
pub(super) fn trouble(report: &Report, trouble: Trouble) -> &str {
    match trouble {
        _ if report.trouble() == Some(trouble) => report.detail.as_deref().unwrap_or_default(),
        Trouble::NoProgram => trouble.words(),
        Trouble::Lapse => "its turn lapsed",
        Trouble::NoAlarm => "there is no program for its alarm",
        Trouble::Notice => "its on-failure has failed",
        Trouble::Mail => "its sendmail has failed",
    }
}

/// A host with its worst trouble of some kind, if it has one.
pub(super) fn host_with(
    member: &Member,
    it: &Candidacy,
    is_wanted: impl Fn(Trouble) -> bool,
) -> Option<String> {
    let worst = it.report.findings.troubles().find(|trouble| is_wanted(*trouble))?;
    Some(format!("{} ({})", host(member, it), trouble(&it.report, worst)))
}

/// How long ago something happened: `3 s ago`, `5 min ago`.
pub(super) fn ago(then_ms: u64, now_ms: u64) -> String {
    format!("{} ago", gms_text::age(now_ms.saturating_sub(then_ms)))
}

pub(super) fn outcome(outcome: Outcome) -> String {
    match outcome {
        Outcome::Exited(0) => "ok".into(),
        Outcome::Exited(code) => format!("exit {code}"),
        other => other.code().replace('_', " "),
    }
}

pub(super) fn result((run, outcome): (Run, Outcome)) -> JobResult {
    JobResult {
        slot_ms: run.slot_ms,
        attempt: run.attempt,
        manual: run.is_manual,
        outcome: outcome.code().into(),
        exit_code: outcome.exit_code(),
        started_ms: Some(run.started_ms).filter(|ms| *ms > 0),
        duration_ms: run.duration_ms(),
    }
}

pub(super) fn run(run: Run) -> String {
    format!("its {}run of {}", if run.is_manual { "manual " } else { "" }, time(run.slot_ms))
}

pub(super) fn gap(job: &str, gap: Gap) -> String {
    let (from, until) = (time(gap.from_ms), time(gap.until_ms));
    format!("{job} may not have run from {from} to {until}, because most voters lost their memory")
}

pub(super) fn passed(job: &str, slot_ms: u64) -> String {
    format!("{job} missed its run of {}", time(slot_ms))
}

pub(super) fn missed(job: &str, next: Run) -> String {
    let runs = if next.missed == 1 { "run" } else { "runs" };
    format!("{job} missed {} {runs} before that of {}", next.missed, time(next.slot_ms))
}

/// Why the turn of `owner` ended.
pub(super) fn reason(cause: Cause, owner: &str) -> String {
    match cause {
        Cause::Moved => "an operator moved it".into(),
        Cause::Preempted => {
            format!("a candidate had a higher priority than {owner}, a schedule or an on-failure")
        }
        Cause::Spread => format!("{owner} had more jobs than another host"),
        Cause::Drained => format!("{owner} was drained"),
        Cause::Unhealthy => format!("the health check failed on {owner}"),
        Cause::Failed => format!("the program ended on {owner}"),
        Cause::ClientLost => format!("the client of {owner} died or lost contact"),
        Cause::Crashed => format!("{owner} failed"),
        Cause::Left => format!("{owner} left"),
        Cause::Removed => format!("an operator removed {owner}"),
        Cause::Unreachable => format!("{owner} was cut off"),
        _ => format!("{owner} gave it up"),
    }
}
