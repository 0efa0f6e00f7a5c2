//! Invariant: each scheduled time (`slot`) of a cron job is either run or counted, exactly once.
//!
//! A run must not vanish unnoticed. So the job's replicated record, `Progress`, counts finished,
//! missed and interrupted runs. When it advances, the counts must grow by the number of slots that
//! it passed, unless the job is paused. Each result must be the one that the program really had.
//!
//! If most voters restart, they bootstrap a new cluster, which may fail to restore the record. It
//! then reports a *gap*, a period with unknown runs, which must be no longer than necessary. The
//! rules are sc-5, sc-8 and sc-15 in `docs/protocol.md`.

use gms_core::roles::Outcome;

use crate::client::job::through_ms;
use crate::invariants::schedules::{counted, fault_of_gap, is_copied};

use super::history::{Seen, millis};
use super::{Case, Rule};

#[derive(Debug, Default)]
pub(in crate::invariants) struct NoTimeVanishes;

impl Rule for NoTimeVanishes {
    const NAME: &'static str = "no scheduled time vanishes";

    fn progress(&mut self, case: Case<'_>, new: &Seen) -> Result<(), String> {
        let Some(old) = &case.history.seen else { return Ok(()) };
        case.tally.check();
        let fault = if old.cluster == new.cluster {
            fault_of_step(&case, old, new)
        // A power cut may undo the last result.
        } else if new.progress.finished + 1 < old.progress.finished
            && case.tally.admit(case.history.keeps_state(case.look, new.cluster)).is_some()
        {
            Some("a new cluster has lost the counts")
        } else {
            fault_of_gap(case.look, case.tally, &new.progress, new.period_ms, new.acts_since)
        };
        fault.map_or(Ok(()), |fault| Err(format!("{fault}: {:?} became {:?}", old.progress, new.progress)))
    }
}

/// Compares two successive states of a job within one cluster. Returns what is wrong, if anything.
fn fault_of_step(case: &Case<'_>, old: &Seen, new: &Seen) -> Option<&'static str> {
    let (before, after) = (&old.progress, &new.progress);
    if let Some((run, outcome @ (Outcome::Exited(_) | Outcome::TimedOut | Outcome::Killed(_)))) = after.last
        && !case.look.truth.jobs.has_result(new.job, run, outcome)
    {
        return Some("a result is not what the program did");
    }
    let Some(added) = counted(after).checked_sub(counted(before)) else {
        return Some("an open run or a count is lost");
    };
    // Another version of the line answers for the slots up to one that it has taken.
    let has_yielded = after.from_ms > before.from_ms && new.taken_ms >= Some(after.from_ms) && added == 0;
    if has_yielded || is_copied(case.look, before, after) {
        return None;
    }
    let due_by_ms =
        millis(case.look.now - case.look.scenario.member_timeout).min(before.paused_ms.unwrap_or(u64::MAX));
    if added == 0
        && after.next_ms != before.next_ms
        && before.next_ms.is_some_and(|next_ms| next_ms < due_by_ms)
    {
        return Some("a time that was due is neither run nor counted");
    }
    if before.paused_ms.is_some() {
        return None;
    }
    let slots = through_ms(before) / old.period_ms + 1..=through_ms(after) / old.period_ms;
    // GMS counts at most 10 000 slots in one step (sc-3).
    let passed =
        slots.filter(|slot| (slot * old.period_ms).is_multiple_of(new.period_ms)).take(10_000).count() as u64;
    let is_left_over = before.next_ms.is_some_and(|next_ms| !next_ms.is_multiple_of(new.period_ms));
    if added < passed {
        Some("a time that was passed is neither run nor counted")
    } else if old.period_ms == new.period_ms && added.min(10_000) > passed + u64::from(is_left_over) {
        Some("a time is counted twice")
    } else {
        None
    }
}
