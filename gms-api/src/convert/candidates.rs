//! Reports and schedules, in both directions: a client in Rust plans with the core's types too.

use gms_core::Token;
use gms_core::roles::{self, Action, Outcome, Unfit};

use crate::{Entry, Progress, Report, Run};

/// A client's report, unless it has an unknown word.
pub fn read_report(report: Report) -> Option<roles::Report> {
    let mut read = roles::Report::default();
    if let Some(word) = report.unfit {
        read.unfit = Some([Unfit::Unhealthy, Unfit::Pausing].into_iter().find(|it| it.code() == word)?);
    }
    (read.detail, read.restarts, read.last_exit) = (report.detail, report.restarts, report.last_exit);
    (read.failing, read.stopped) = (report.failing, report.stopped);
    Some(read)
}

/// A client's entry, unless its fields contradict each other.
pub fn read_entry(entry: &Entry) -> Option<roles::Entry> {
    let action = match (entry.start_ms, &entry.outcome) {
        (Some(slot_ms), _) => Action::Start { slot_ms, missed: entry.missed, next_ms: entry.next_ms },
        (None, Some(word)) => Action::End(read_outcome(word, entry.exit_code)?),
        (None, None) => Action::Announce(entry.next_ms),
    };
    let read = roles::Entry::new(Token(entry.token), Token(entry.after), action);
    (Entry::from(read) == *entry).then_some(read)
}

fn read_outcome(word: &str, exit_code: Option<i32>) -> Option<Outcome> {
    let mut known =
        [Outcome::TimedOut, Outcome::Interrupted].into_iter().chain(exit_code.map(Outcome::Exited));
    known.find(|outcome| outcome.code() == word)
}

impl From<roles::Report> for Report {
    fn from(report: roles::Report) -> Self {
        let roles::Report { unfit, detail, restarts, last_exit, failing, stopped, .. } = report;
        Self { unfit: unfit.map(|unfit| unfit.code().into()), detail, restarts, last_exit, failing, stopped }
    }
}

impl From<roles::Entry> for Entry {
    fn from(entry: roles::Entry) -> Self {
        let bare = Self { token: entry.turn.0, after: entry.after.0, ..Self::default() };
        match entry.action {
            Action::Announce(next_ms) => Self { next_ms, ..bare },
            Action::Start { slot_ms, missed, next_ms } => {
                Self { start_ms: Some(slot_ms), missed, next_ms, ..bare }
            }
            Action::End(end) => Self { outcome: Some(end.code().into()), exit_code: end.exit_code(), ..bare },
            _ => bare,
        }
    }
}

impl From<roles::Progress> for Progress {
    fn from(progress: roles::Progress) -> Self {
        let roles::Progress { from_ms, next_ms, finished, missed, interrupted, .. } = progress;
        let write = |run: roles::Run, outcome: Option<Outcome>| Run {
            slot_ms: run.slot_ms,
            attempt: run.attempt,
            token: run.turn.0,
            missed: run.missed,
            outcome: outcome.map(|outcome| outcome.code().into()),
            exit_code: outcome.and_then(Outcome::exit_code),
        };
        let running = progress.running.map(|run| write(run, None));
        let last = progress.last.map(|(run, outcome)| write(run, Some(outcome)));
        Self { version: progress.version.0, from_ms, next_ms, running, last, finished, missed, interrupted }
    }
}

impl From<Progress> for roles::Progress {
    fn from(told: Progress) -> Self {
        let mut read = Self::default();
        (read.version, read.from_ms, read.next_ms) = (Token(told.version), told.from_ms, told.next_ms);
        (read.finished, read.missed, read.interrupted) = (told.finished, told.missed, told.interrupted);
        read.running = told.running.as_ref().map(read_run);
        read.last = told.last.map(|run| {
            // The slot is closed even if a later release has a new word for how.
            let outcome = run.outcome.as_ref().and_then(|word| read_outcome(word, run.exit_code));
            (read_run(&run), outcome.unwrap_or(Outcome::Interrupted))
        });
        read
    }
}

fn read_run(run: &Run) -> roles::Run {
    let mut read = roles::Run::default();
    (read.slot_ms, read.attempt) = (run.slot_ms, run.attempt);
    (read.turn, read.missed) = (Token(run.token), run.missed);
    read
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_has_exactly_one_meaning() {
        let start = Action::Start { slot_ms: 5, missed: 1, next_ms: Some(6) };
        for action in [
            start,
            Action::Announce(Some(5)),
            Action::End(Outcome::Exited(3)),
            Action::End(Outcome::TimedOut),
        ] {
            let entry = roles::Entry::new(Token(1), Token(2), action);
            assert_eq!(read_entry(&entry.into()), Some(entry));
            let wrong = Entry { outcome: Some("exited".into()), exit_code: None, ..entry.into() };
            assert_eq!(read_entry(&wrong), None);
        }
    }
}
