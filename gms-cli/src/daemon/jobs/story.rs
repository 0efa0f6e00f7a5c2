//! The plain-text log lines of a scheduled job: its takeover, each run's start and end, and missed runs.
//!
//! The field `prose` keeps them out of the JSON log, for which `journal` writes structured lines.
//!
//! `role` is the job's name, and [`Progress`] is the replicated state of its schedule. A *slot* is a
//! time at which a run is due.

use gms_api::PastRun;
use gms_core::Token;
use gms_core::roles::{Outcome, Progress, Run};
use tracing::field::Empty;
use tracing::{info, warn};

use crate::render::words;
use crate::schedule::{Schedule, timestamp};

pub(super) const TARGET: &str = "gms::schedule";

pub(super) fn waits(role: &str, schedule: &Schedule) {
    say(role, &format!("this host waits for the job, whose schedule is {}", schedule.text()));
}

/// Logs that this host owns the job, without the results of earlier owners. Returns whether there was
/// anything to say: a new job has no next run at first.
pub(super) fn took_over(role: &str, schedule: &Schedule, progress: &Progress) -> bool {
    let next = match (progress.running, progress.next_ms) {
        (Some(run), _) => format!(", and the run of {:.0} is still open", timestamp(run.slot_ms)),
        _ if progress.paused_ms.is_some() => ", which is paused".into(),
        (None, Some(ms)) => {
            format!(", and the next run is on {}", schedule.local(ms).strftime("%a %F %T %Z"))
        }
        (None, None) => return false,
    };
    say(role, &format!("this host has the job{next}"));
    true
}

pub(super) fn started(role: &str, run: &Run) {
    let why = if run.is_manual { "manual".into() } else { format!("due {}", timestamp(run.slot_ms)) };
    let attempt = if run.attempt > 1 { format!(", attempt {}", run.attempt) } else { String::new() };
    say(role, &format!("run started ({why}{attempt}, token {})", run.turn.0));
}

pub(super) fn ended(role: &str, run: &PastRun) {
    let text = format!("run {}", words::run_result(run));
    if run.has_succeeded() { say(role, &text) } else { complain(role, &text) }
}

/// Logs the misses, interruptions and retries since `before`. `turn` identifies this host's ownership.
pub(super) fn log_changes(role: &str, turn: Token, before: &Progress, now: &Progress) {
    let ended = now.last_result().filter(|last| Some(*last) != before.last_result());
    let passed_ms = now.passed_ms.filter(|ms| Some(*ms) != before.passed_ms);
    // `passed_ms` is a newly skipped slot. If a resume or an edit has skipped it, `journal` logs that.
    let is_logged_by_journal = passed_ms.is_some_and(|ms| ms != now.from_ms);
    if let count @ 1.. = now.missed.saturating_sub(before.missed)
        && !is_logged_by_journal
    {
        let times = if count == 1 { "1 time was".into() } else { format!("{count} times were") };
        let which = match (ended, passed_ms, now.running) {
            (Some((run, Outcome::Missed)), ..) => {
                format!("up to {}, because --start-within had passed", timestamp(run.slot_ms))
            }
            (Some((run, _)), None, None) | (_, None, Some(run)) => {
                format!("before {}", timestamp(run.slot_ms))
            }
            _ => format!("up to {}", timestamp(now.from_ms)),
        };
        complain(role, &format!("{times} missed {which}"));
    }
    if let Some((run, Outcome::Interrupted)) = ended {
        let whose = if run.turn == turn { "" } else { " under an earlier owner" };
        let due = timestamp(run.slot_ms);
        complain(role, &format!("the run of {due:.0} was interrupted{whose}, and won't be repeated"));
    }
    if let Some(retry) = now.retry
        && before.retry.is_none()
    {
        say(role, &format!("the next attempt is at {:.0}", timestamp(retry.due_ms())));
    }
}

fn say(role: &str, text: &str) {
    info!(target: TARGET, role, prose = Empty, "{text}");
}

fn complain(role: &str, text: &str) {
    warn!(target: TARGET, role, prose = Empty, "{text}");
}
