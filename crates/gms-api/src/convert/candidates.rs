//! Converts a job's health reports, schedule state (`Progress`) and updates (`Entry`) between core and API
//! types.
//!
//! Both directions are needed, because `gms` as a client plans with the core's types. A *slot* is a scheduled
//! time.

use gms_core::Token;
use gms_core::roles::{self, EntryAction, Outcome, Unfit};
use gms_core::roles::{CrontabReport, JobFindings};

use crate::{Entry, Gap, Notice, Progress, Report, Retry, Run};

/// A client's report, unless it has an unknown word.
pub fn read_report(report: Report) -> Option<roles::Report> {
    let mut read = roles::Report::default();
    if let Some(word) = report.unfit {
        read.unfit = Some([Unfit::Unhealthy, Unfit::Pausing].into_iter().find(|it| it.code() == word)?);
    }
    (read.detail, read.restarts, read.last_exit) = (report.detail, report.restarts, report.last_exit);
    (read.failing, read.stopped) = (report.failing, report.stopped);
    // The job of a later client must still run, so a form that this build can't read is no error.
    read.crontab = report.crontab.as_deref().and_then(CrontabReport::from_bytes).map(Into::into);
    JobFindings::read(&mut read, report.findings.as_deref());
    Some(read)
}

/// The outcome with which an entry ends only the attempt.
const STOPPED: &str = "stopped";

/// A client's entry, unless its fields contradict each other.
pub fn read_entry(entry: &Entry) -> Option<roles::Entry> {
    let Entry { missed, next_ms, .. } = *entry;
    let action = match (entry.start_ms, entry.outcome.as_deref()) {
        (Some(slot_ms), _) if entry.manual.is_some() => EntryAction::Manual { slot_ms },
        (Some(slot_ms), _) if entry.skip.is_some() => EntryAction::Skip { slot_ms, missed, next_ms },
        (Some(slot_ms), _) => EntryAction::Start { slot_ms, missed, next_ms },
        (None, Some(STOPPED)) => EntryAction::Stop,
        (None, Some(word)) => {
            let outcome = read_outcome(word, entry.exit_code).filter(|it| *it != Outcome::Missed)?;
            let retry = |after| EntryAction::Retry(roles::Retry::new(after, outcome));
            entry.retry_after_ms.map_or(EntryAction::End(outcome), retry)
        }
        (None, None) => EntryAction::Announce(next_ms),
    };
    let mut read = roles::Entry::new(Token(entry.token), Token(entry.after), action);
    read.noticed = entry.noticed.unwrap_or(0);
    read.took_ms = if entry.outcome.is_some() { entry.took_ms } else { None };
    // The round trip rejects any field that this action does not use.
    let normalized = Entry { noticed: entry.noticed.and_then(unless_default), ..entry.clone() };
    (Entry::from(read) == normalized).then_some(read)
}

fn read_outcome(word: &str, exit_code: Option<i32>) -> Option<Outcome> {
    let known = [Outcome::TimedOut, Outcome::Interrupted, Outcome::Missed, Outcome::Cancelled];
    let exits = exit_code.into_iter().flat_map(|code| [Outcome::Exited(code), Outcome::Killed(code)]);
    known.into_iter().chain(exits).find(|outcome| outcome.code() == word)
}

/// Reads a later release's unknown outcome as `Interrupted`, so that the run still counts as ended.
fn read_any_outcome(word: &str, exit_code: Option<i32>) -> Outcome {
    read_outcome(word, exit_code).unwrap_or(Outcome::Interrupted)
}

/// Leaves a default out of the JSON.
fn unless_default<T: Default + PartialEq>(value: T) -> Option<T> {
    (value != T::default()).then_some(value)
}

impl From<roles::Report> for Report {
    fn from(report: roles::Report) -> Self {
        let findings = JobFindings::write(&report);
        let roles::Report { unfit, detail, restarts, last_exit, failing, stopped, crontab, .. } = report;
        let crontab = crontab.map(|it| it.to_bytes());
        Self {
            unfit: unfit.map(|unfit| unfit.code().into()),
            detail,
            restarts,
            last_exit,
            failing,
            stopped,
            crontab,
            findings,
        }
    }
}

impl From<roles::Entry> for Entry {
    fn from(entry: roles::Entry) -> Self {
        let (token, after, noticed) = (entry.turn.0, entry.after.0, unless_default(entry.noticed));
        let bare = Self { token, after, noticed, took_ms: entry.took_ms, ..Self::default() };
        let ended = |end: Outcome| Self {
            outcome: Some(end.code().into()),
            exit_code: end.exit_code(),
            ..bare.clone()
        };
        match entry.action {
            EntryAction::Announce(next_ms) => Self { next_ms, ..bare },
            EntryAction::Start { slot_ms, missed, next_ms } => {
                Self { start_ms: Some(slot_ms), missed, next_ms, ..bare }
            }
            EntryAction::Skip { slot_ms, missed, next_ms } => {
                Self { start_ms: Some(slot_ms), missed, next_ms, skip: Some(true), ..bare }
            }
            EntryAction::Manual { slot_ms } => Self { start_ms: Some(slot_ms), manual: Some(true), ..bare },
            EntryAction::End(end) => ended(end),
            EntryAction::Retry(retry) => {
                Self { retry_after_ms: Some(retry.delay_ms()), ..ended(retry.outcome) }
            }
            EntryAction::Stop => Self { outcome: Some(STOPPED.into()), ..bare },
            _ => bare,
        }
    }
}

impl From<roles::Progress> for Progress {
    fn from(progress: roles::Progress) -> Self {
        let ended = |(run, outcome)| write_run(run, Some(outcome));
        let notices = progress.notices.into_iter().flatten().map(|it| Notice {
            number: it.number,
            slot_ms: it.slot_ms,
            attempt: it.attempt,
            outcome: it.outcome.code().into(),
            exit_code: it.outcome.exit_code(),
            count: it.count,
            until_ms: it.until_ms,
        });
        Self {
            version: progress.version.0,
            from_ms: progress.from_ms,
            next_ms: progress.next_ms,
            running: progress.running.map(|run| write_run(run, None)),
            last: progress.last.map(ended),
            finished: progress.finished,
            missed: progress.missed,
            interrupted: progress.interrupted,
            revision: Some(progress.revision.0),
            paused_ms: progress.paused_ms,
            requested_ms: progress.requested_ms,
            stop_ms: progress.stop_ms,
            gap: progress.gap.map(|gap| Gap { from_ms: gap.from_ms, until_ms: gap.until_ms }),
            acknowledged: unless_default(progress.is_acknowledged),
            earlier: progress.earlier.map(ended),
            retry: progress.retry.map(|it| Retry {
                at_ms: it.due_ms(),
                outcome: it.outcome.code().into(),
                exit_code: it.outcome.exit_code(),
            }),
            succeeded_ms: progress.succeeded_ms,
            notices: unless_default(notices.collect()),
        }
    }
}

impl From<Progress> for roles::Progress {
    fn from(told: Progress) -> Self {
        let ended = |run: Run| {
            (read_run(&run), read_any_outcome(run.outcome.as_deref().unwrap_or(""), run.exit_code))
        };
        let mut read = Self::default();
        (read.version, read.from_ms, read.next_ms) = (Token(told.version), told.from_ms, told.next_ms);
        (read.finished, read.missed, read.interrupted) = (told.finished, told.missed, told.interrupted);
        read.revision = Token(told.revision.unwrap_or(told.version));
        (read.paused_ms, read.requested_ms, read.succeeded_ms) =
            (told.paused_ms, told.requested_ms, told.succeeded_ms);
        read.stop_ms = told.stop_ms;
        read.is_acknowledged = told.acknowledged == Some(true);
        read.running = told.running.as_ref().map(read_run);
        (read.last, read.earlier) = (told.last.map(ended), told.earlier.map(ended));
        read.retry =
            told.retry.map(|it| roles::Retry::new(it.at_ms, read_any_outcome(&it.outcome, it.exit_code)));
        read.gap = told.gap.map(|told| {
            let mut gap = roles::Gap::default();
            (gap.from_ms, gap.until_ms) = (told.from_ms, told.until_ms);
            gap
        });
        for (place, it) in read.notices.iter_mut().zip(told.notices.into_iter().flatten()) {
            let outcome = read_any_outcome(&it.outcome, it.exit_code);
            let notice = roles::Notice::new(it.number, it.slot_ms, it.attempt, outcome, it.count);
            place.insert(notice).until_ms = it.until_ms;
        }
        read
    }
}

fn write_run(run: roles::Run, outcome: Option<Outcome>) -> Run {
    Run {
        slot_ms: run.slot_ms,
        attempt: run.attempt,
        token: run.turn.0,
        missed: run.missed,
        outcome: outcome.map(|outcome| outcome.code().into()),
        exit_code: outcome.and_then(Outcome::exit_code),
        manual: unless_default(run.is_manual),
        failures: unless_default(run.failures),
        stops: unless_default(run.stops),
        started_ms: unless_default(run.started_ms),
        ended_ms: unless_default(run.ended_ms),
    }
}

fn read_run(run: &Run) -> roles::Run {
    let mut read = roles::Run::default();
    (read.slot_ms, read.attempt) = (run.slot_ms, run.attempt);
    (read.turn, read.missed, read.is_manual) = (Token(run.token), run.missed, run.manual == Some(true));
    (read.failures, read.stops) = (run.failures.unwrap_or(0), run.stops.unwrap_or(0));
    (read.started_ms, read.ended_ms) = (run.started_ms.unwrap_or(0), run.ended_ms.unwrap_or(0));
    read
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_has_exactly_one_meaning() {
        let start = EntryAction::Start { slot_ms: 5, missed: 1, next_ms: Some(6) };
        for action in [
            start,
            EntryAction::Announce(Some(5)),
            EntryAction::End(Outcome::Exited(3)),
            EntryAction::End(Outcome::TimedOut),
            EntryAction::End(Outcome::Killed(0)),
            EntryAction::End(Outcome::Cancelled),
            EntryAction::Manual { slot_ms: 5 },
            EntryAction::Skip { slot_ms: 5, missed: 1, next_ms: None },
            EntryAction::Retry(roles::Retry::new(7, Outcome::Exited(3))),
            EntryAction::Stop,
        ] {
            let entry = roles::Entry::new(Token(1), Token(2), action);
            assert_eq!(read_entry(&entry.into()), Some(entry));
            let wrong = Entry { outcome: Some("exited".into()), exit_code: None, ..entry.into() };
            assert_eq!(read_entry(&wrong), None);
        }
    }

    #[test]
    fn old_actions_have_only_old_fields() {
        let entry = Entry::from(roles::Entry::new(Token(1), Token(2), EntryAction::End(Outcome::Exited(0))));
        let old = r#"{"token":1,"after":2,"start_ms":null,"missed":0,"next_ms":null,"outcome":"exited","exit_code":0}"#;
        assert_eq!(serde_json::to_string(&entry).unwrap(), old);
    }

    #[test]
    fn a_client_reads_the_whole_progress() {
        let run = r#"{"slot_ms":1,"attempt":2,"token":3,"missed":4,"outcome":"missed","exit_code":null,
            "manual":true,"failures":5,"stops":6,"started_ms":7,"ended_ms":8}"#;
        let plain =
            r#""version":1,"revision":7,"from_ms":2,"next_ms":3,"finished":4,"missed":5,"interrupted":6"#;
        let rest = r#""paused_ms":8,"requested_ms":9,"gap":{"from_ms":1,"until_ms":2},
            "acknowledged":true,"retry":{"at_ms":1,"outcome":"timed_out"},"succeeded_ms":3,
            "notices":[{"number":1,"slot_ms":2,"attempt":3,"outcome":"exited","exit_code":4,"count":5,"until_ms":6}]"#;
        for json in [format!("{{{plain}}}"), format!(r#"{{{plain},{rest},"last":{run},"earlier":{run}}}"#)] {
            let told: Progress = serde_json::from_str(&json).unwrap();
            assert_eq!(Progress::from(roles::Progress::from(told.clone())), told);
        }
    }
}
