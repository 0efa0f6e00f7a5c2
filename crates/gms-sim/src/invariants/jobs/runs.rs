//! Invariant: a job's runs never overlap or repeat, and they follow the options of its crontab
//! line.
//!
//! A run is identified by its *slot* (scheduled time) and attempt number. Each start is checked
//! against the schedule, the previous run and the retry options. In a *calm*, a period without
//! faults, due runs and retries must also start in time. The rules are sc-1 to sc-4 in
//! `docs/protocol.md`.

use std::time::Duration;

use gms_core::Timestamp;
use gms_core::roles::{Outcome, Run};

use crate::jobs::Record;
use crate::scenario::JobLine;

use super::history::{Attempt, Calm, History, millis};
use super::{Case, Overdue, Rule};

#[derive(Debug, Default)]
pub(in crate::invariants) struct RunsFollowOptions;

impl Rule for RunsFollowOptions {
    const NAME: &'static str = "runs follow their job's options";
    const OVERDUE: Option<Overdue<Self>> = Some(|_, history, calm, now| check_pace(history, calm, now));

    fn record(&mut self, case: Case<'_>, at: Timestamp, record: Record) -> Result<(), String> {
        let Record::Started(run, line) = record else { return Ok(()) };
        case.tally.check();
        fault_of_start(case, at, run, &line).map_or(Ok(()), |fault| Err(format!("{fault}: {run:?}")))
    }
}

/// Returns what is wrong with starting `run` at `at`, if anything.
fn fault_of_start(case: Case<'_>, at: Timestamp, run: Run, line: &JobLine) -> Option<&'static str> {
    let Case { look, history, tally } = case;
    if run.attempt == 1 && !run.is_manual && !run.slot_ms.is_multiple_of(line.every?.as_millis() as u64) {
        return Some("a time ran that the schedule lacks");
    }
    if let Some(within) = line.start_within
        && !run.is_manual
        && let Some(slack) = tally.admit(history.slack_for_start(at))
        && at > Timestamp::from_millis(run.slot_ms) + within + slack
    {
        return Some("a run started too late");
    }
    let last = history.attempts.last()?;
    if at < last.ended {
        return Some("two runs overlap");
    }
    if (run.slot_ms, run.attempt) <= (last.run.slot_ms, last.run.attempt) {
        return Some("an attempt ran twice, or after a later one");
    }
    if run.slot_ms != last.run.slot_ms {
        return None;
    }
    if run.attempt > line.attempts() + run.failures + run.stops {
        return Some("a run that was cut short got too many attempts");
    }
    // The remaining checks need a calm. Outside one, the last result may have been lost with its
    // host.
    let calm = tally.admit(history.calm_at(last.ended))?;
    let earlier =
        history.attempts.iter().filter(|it| it.run.slot_ms == run.slot_ms && it.ended >= calm.since);
    if matches!(last.outcome?, Outcome::Exited(0) | Outcome::Killed(_)) {
        Some("a run was repeated after its success")
    } else if earlier.filter(|it| it.outcome.is_some()).count() > line.retries as usize {
        Some("a failed run was retried too often")
    } else if at + look.scenario.member_timeout / 2 < retry_due(last, line) {
        Some("a retry did not wait for its delay")
    } else {
        None
    }
}

/// When the retry of a failed attempt is due, with exponential backoff.
fn retry_due(failed: &Attempt, line: &JobLine) -> Timestamp {
    let longest = line.retry_delay.max(Duration::from_hours(1));
    failed.ended + line.retry_delay.saturating_mul(2_u32.saturating_pow(failed.run.failures)).min(longest)
}

/// Fails if a result, a retry or a scheduled run is overdue.
fn check_pace(history: &History, calm: Calm, now: Timestamp) -> Result<(), String> {
    let (line, idle_since) = (&calm.line, history.idle_since().max(calm.since));
    if now <= idle_since + calm.slack {
        return Ok(());
    }
    let progress = history.seen.ok_or("it never got an owner")?.progress;
    let within = line.start_within.unwrap_or(Duration::MAX);
    if let Some(last) = history.attempts.last()
        && last.ended >= calm.since
        && let Some(outcome) = last.outcome
    {
        if progress.running == Some(last.run) {
            return Err(format!("a result never reached the cluster: {last:?}"));
        }
        let (slot, deadline) = (Timestamp::from_millis(last.run.slot_ms), retry_due(last, line) + calm.slack);
        let has_time = deadline < calm.slot_after(slot).min(slot + within)
            && history.resumed_at <= slot
            && calm.since <= slot;
        let has_failed = !matches!(outcome, Outcome::Exited(0) | Outcome::Killed(_))
            && history.stopped_ms < Some(last.run.slot_ms);
        if has_failed && last.run.failures < line.retries && has_time && now > deadline {
            return Err(format!("a failed run was not retried: {last:?}"));
        }
    }
    let free_since = idle_since.max(history.resumed_at).min(now);
    let slot = calm.slot_after(free_since + calm.slack);
    // A handover may use up a shorter `start_within`.
    if now > slot + calm.slack && within >= calm.slack / 2 {
        return Err(format!("nothing ran at {}: {progress:?}", millis(slot)));
    }
    Ok(())
}
