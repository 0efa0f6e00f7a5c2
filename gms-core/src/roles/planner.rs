//! Decides which run and attempt the owner of a scheduled job starts next.
//!
//! One member at a time owns a job, for a *turn* that is identified by a fencing token. A finished
//! run must never repeat, even after a takeover. So the owner first proposes an [`Entry`], and
//! starts work only when the job's replicated state (its [`Progress`]) grants the run to its turn.
//! It reports the result in the same way.
//!
//! A *slot* is the scheduled time of one run. If several slots are due, only the newest runs and
//! the others count as missed. A run is *open* until it has an outcome, and the planner retries one
//! that an earlier owner left open. The progress also queues *notices* of failed or missed runs.
//!
//! A progress has two counters. An entry applies to one `version`, like a compare-and-swap, and
//! normally raises it. `revision` rises with every change, even one that keeps the version, such as
//! an operator's pause.

use std::time::Duration;

use crate::model::roles::job::{Entry, EntryAction, Notice, Outcome, Progress, Retry, Run};
use crate::model::token::Token;

/// Most consecutive missed slots that are counted. A job that runs every second misses millions in
/// a year, and the owner could lose its turn while it counts them.
const MISSED_MAX: u32 = 10_000;
/// The delay between retries doubles until it is this long.
const DELAY_MAX_MS: u64 = 60 * 60 * 1_000;
/// A notice waits for a host with a hook until a run succeeds this much later. The limit keeps a hook
/// that is added one day from reporting the failures of long ago.
const NOTICE_WAITS_MS: u64 = 24 * 60 * 60 * 1_000;

/// Decides what the owner of a scheduled role does next. Make one for each turn.
///
/// It reads no clock and parses no schedule. Times are milliseconds since 1970, in UTC.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Planner {
    turn: Token,
    attempts: u32,
    /// The newest progress seen. Responses to a client can arrive out of order.
    progress: Progress,
    /// The action proposed for `progress.version`.
    proposed: Option<EntryAction>,
    /// Whether `step` has already returned the run that `progress.version` grants.
    has_started: bool,
    /// Whether the owner wants to end its turn, and so proposes no further run.
    winds_down: bool,
    /// How often a failed run is repeated, and the first delay.
    retries: (u32, u64),
    start_within_ms: u64,
    /// The sequence number of the last notice that the owner delivered. `None` if the owner does
    /// not deliver notices.
    noticed: Option<u32>,
    /// The skip that was proposed during a run, with the time that the schedule had reached then.
    skip: Option<(u64, EntryAction)>,
    /// How long the last attempt took, if the owner measures that.
    took_ms: Option<u32>,
}

/// What to do next, returned by [`Planner::step`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step {
    /// Send this entry, and wait until the progress changes. Until then, the planner returns the
    /// entry again.
    Propose(Entry),
    /// Do the work, and then call [`Planner::finish`]. The planner returns each attempt once.
    Run(Run),
    /// Wait until this time, or until the progress changes. The wall clock may step, so recheck
    /// often.
    Wait(Option<u64>),
    /// Give the turn up: it winds down, or its run was stopped and needs another turn.
    Done,
}

impl Planner {
    /// Returns a planner for the turn with this token, which allows up to `attempts` tries at one
    /// slot.
    pub fn new(turn: Token, attempts: u32) -> Self {
        let progress = Progress::default();
        Self {
            turn,
            attempts,
            progress,
            proposed: None,
            has_started: false,
            winds_down: false,
            retries: (0, 0),
            start_within_ms: u64::MAX,
            noticed: None,
            skip: None,
            took_ms: None,
        }
    }

    /// Repeats a failed run up to `count` times, unless a newer slot is due. The delay doubles each
    /// time, up to an hour.
    #[must_use]
    pub fn retries(self, count: u32, first_delay: Duration) -> Self {
        Self { retries: (count, millis(first_delay)), ..self }
    }

    /// Counts a slot as missed instead of starting it later than this. No further attempt starts
    /// later either.
    #[must_use]
    pub fn start_within(self, time: Duration) -> Self {
        Self { start_within_ms: millis(time), ..self }
    }

    /// Keeps each [`notice`](Self::notice) until you have [delivered](Self::noticed) it.
    //= docs/protocol.md#sc-11
    #[must_use]
    pub const fn with_notices(mut self) -> Self {
        self.noticed = Some(0);
        self
    }

    /// Returns the oldest failure that is not reported yet, as of the last step.
    pub fn notice(&self) -> Option<Notice> {
        let noticed = self.noticed?;
        self.progress.notices.into_iter().flatten().find(|notice| notice.number > noticed)
    }

    /// Like [`notice`](Self::notice), but counts every slot in the span that the notification
    /// covers.
    //= docs/protocol.md#sc-15
    pub fn counted_notice(&self, slot_after: impl Fn(&Progress, u64) -> Option<u64>) -> Option<Notice> {
        let notice = self.notice()?;
        let slot_after = |time| slot_after(&self.progress, time).filter(|slot| *slot > time);
        let further =
            notice.until_ms.map_or_default(|until_ms| newest_due(notice.slot_ms, until_ms, slot_after).1);
        Some(Notice { count: notice.count.saturating_add(further), ..notice })
    }

    /// Marks the notifications up to this number as delivered. The next entry reports that to the
    /// cluster.
    pub fn noticed(&mut self, number: u32) {
        self.noticed = self.noticed.max(Some(number));
    }

    /// Says how long the last attempt took. The entry with its result reports that to the cluster.
    pub const fn set_took_ms(&mut self, took_ms: Option<u32>) {
        self.took_ms = took_ms;
    }

    /// Returns what to do now. `slot_after` gives the first slot that is later than its argument.
    //= docs/protocol.md#sc-1
    pub fn step(
        &mut self,
        progress: &Progress,
        now_ms: u64,
        slot_after: impl Fn(u64) -> Option<u64>,
    ) -> Step {
        if progress.version > self.progress.version {
            self.progress = *progress;
            (self.proposed, self.has_started) = (None, false);
        } else if progress.version == self.progress.version
            && progress.revision >= self.progress.revision
            && *progress != self.progress
        {
            self.progress = *progress;
            // An operator may have paused the job or requested a run, so plan again. But once the
            // run has started, the proposal is its result, which must not be lost.
            if !self.has_started {
                self.proposed = None;
            }
        }
        if let Some(run) = self.progress.running.filter(|run| run.turn == self.turn) {
            if !std::mem::replace(&mut self.has_started, true) {
                return Step::Run(run);
            }
            return self.entry().map_or(Step::Done, Step::Propose);
        }
        // Tell the cluster which notices were delivered, or the next owner would repeat them. Every
        // entry carries that number, so announcing the same next slot again serves as a receipt.
        let has_noticed = self.progress.notices[0].is_some_and(|notice| Some(notice.number) <= self.noticed);
        let receipt = has_noticed.then_some(EntryAction::Announce(self.progress.next_ms));
        if self.winds_down {
            self.proposed = receipt;
            return self.entry().map_or(Step::Done, Step::Propose);
        }
        // Keep the pending proposal, unless the clock has stepped back to before its slot. The
        // cluster grants a slot only once it is due by the cluster's clock. If an owner with a fast
        // clock kept switching to newer slots, none would ever be granted.
        self.proposed.take_if(|action| action.due_ms() > Some(now_ms));
        if self.proposed.is_none() {
            self.proposed =
                self.plan(now_ms, |time| slot_after(time).filter(|slot| *slot > time)).or(receipt);
        }
        self.entry().map_or_else(|| Step::Wait(self.wakes_at()), Step::Propose)
    }

    /// Replaces [`step`](Self::step) while a run is in progress. Proposes to skip the slots that
    /// can no longer run.
    //= docs/protocol.md#sc-14
    pub fn step_during_run(
        &mut self,
        progress: &Progress,
        now_ms: u64,
        slot_after: impl Fn(u64) -> Option<u64>,
    ) -> Step {
        planted!(AlarmsWaitForRun => return Step::Wait(None));
        // Recording a skip takes a round of consensus. That is worthwhile only if the owner
        // delivers notices or limits late starts. Otherwise the next start counts the missed slots.
        let is_awaited = self.noticed.is_some() || self.start_within_ms < u64::MAX;
        if !is_awaited || progress.version != self.progress.version {
            return Step::Wait(None);
        }
        // The caller always passes its newest progress, so there is no need to compare revisions.
        self.progress = *progress;
        // Every slot up to this time has already been started or skipped.
        let reached_ms = self.progress.through_ms().max(self.progress.from_ms);
        let slot_after = |time| slot_after(time).filter(|slot| *slot > time);
        let (Some(first), None) = (slot_after(reached_ms), self.progress.paused_ms) else {
            return Step::Wait(None);
        };
        // A slot is lost once it is too late to start, or once the slot after it is due.
        let late_at = |slot: u64| slot.saturating_add(self.start_within_ms).saturating_add(1);
        let lost_at = |slot| slot_after(slot).map_or_else(|| late_at(slot), |next| next.min(late_at(slot)));
        if now_ms < lost_at(first) {
            return Step::Wait(Some(lost_at(first)));
        }
        let action = match self.skip {
            // Repeat the same skip. The cluster may have applied it, and a longer one would count
            // its slots twice.
            Some((after_ms, action)) if after_ms == reached_ms => action,
            _ => {
                let lost_after = |time| slot_after(time).filter(|slot| lost_at(*slot) <= now_ms);
                let (slot_ms, missed) = newest_due(first, now_ms, lost_after);
                EntryAction::Skip { slot_ms, missed, next_ms: slot_after(slot_ms) }
            }
        };
        self.skip = Some((reached_ms, action));
        Step::Propose(self.entry_for(action))
    }

    /// Ends the run, and returns the entry to send before the turn is given up. `None` without a
    /// run.
    ///
    /// Don't call it for a run that you stopped because its turn ended.
    pub fn finish(&mut self, outcome: Outcome) -> Option<Entry> {
        if !self.has_started {
            return None;
        }
        let (mut run, (retries, first_delay)) = (self.progress.running?, self.retries);
        planted!(RetriesNeverEnd => run.failures = 0);
        let has_failed = outcome.is_worth_retrying();
        self.proposed = Some(if has_failed && run.failures < retries {
            let delay =
                first_delay.saturating_mul(1 << run.failures.min(32)).min(DELAY_MAX_MS.max(first_delay));
            EntryAction::Retry(Retry::after(delay, outcome))
        } else {
            EntryAction::End(outcome)
        });
        self.entry()
    }

    /// Reports that the owner stopped the run on purpose, for example to hand the job over. The
    /// attempt does not count towards the limit. Send the entry, and give the turn up.
    pub fn stop(&mut self) -> Option<Entry> {
        self.proposed = Some(self.has_started.then_some(EntryAction::Stop)?);
        self.entry()
    }

    /// Proposes no further slot. One that the cluster has already given to this turn still runs.
    //= docs/protocol.md#sc-6
    pub const fn wind_down(&mut self) {
        self.winds_down = true;
    }

    fn entry(&self) -> Option<Entry> {
        self.proposed.map(|action| self.entry_for(action))
    }

    fn entry_for(&self, action: EntryAction) -> Entry {
        let settled = self.progress.notices.iter().flatten().take_while(|notice| self.is_settled(notice));
        let noticed = settled.last().map_or_default(|notice| notice.number);
        let took_ms = if action.is_result() { self.took_ms } else { None };
        Entry { noticed, took_ms, ..Entry::new(self.turn, self.progress.version, action) }
    }

    /// Whether the cluster may drop this notice.
    //= docs/protocol.md#sc-11
    fn is_settled(&self, notice: &Notice) -> bool {
        if let Some(noticed) = self.noticed {
            return notice.number <= noticed;
        }
        planted!(HooklessOwnersDropNotices => return true);
        // This owner has no hook, but another host may have one.
        let outdated_ms = notice.until_ms.unwrap_or(notice.slot_ms).saturating_add(NOTICE_WAITS_MS);
        self.progress.succeeded_ms.is_some_and(|ms| ms > outdated_ms)
    }

    /// Picks the next action: a due slot, a retry, a manual run, or else an announcement of the
    /// next slot.
    //= docs/protocol.md#sc-4
    fn plan(&self, now_ms: u64, slot_after: impl Fn(u64) -> Option<u64>) -> Option<EntryAction> {
        let progress = &self.progress;
        if progress.is_stopping() {
            // An operator has stopped the open run, so close it without another attempt.
            return Some(EntryAction::End(Outcome::Interrupted));
        }
        let is_late = |slot_ms| now_ms.saturating_sub(slot_ms) > self.start_within_ms;
        // Continue after the last run's slot (`through_ms`), or after the schedule's start
        // (`from_ms`) if that is later, as it can be after a change of schedule.
        let next_ms = slot_after(progress.through_ms().max(progress.from_ms));
        if let Some(first) = next_ms.filter(|slot| *slot <= now_ms && progress.paused_ms.is_none()) {
            let (slot_ms, missed) = newest_due(first, now_ms, &slot_after);
            let next_ms = slot_after(slot_ms);
            planted!(LateSlotsStart => return Some(EntryAction::Start { slot_ms, missed, next_ms }));
            return Some(if is_late(slot_ms) {
                EntryAction::Skip { slot_ms, missed, next_ms }
            } else {
                EntryAction::Start { slot_ms, missed, next_ms }
            });
        }
        let due_retry = if self.next_attempt_ms() <= Some(now_ms) { self.open_run() } else { None };
        match due_retry {
            // Give up after too many interrupted attempts. Failures and planned stops don't count.
            Some(run)
                if run.attempt.saturating_sub(run.failures.saturating_add(run.stops))
                    >= self.attempts.max(1) =>
            {
                Some(EntryAction::End(Outcome::Interrupted))
            }
            Some(run) if !run.is_manual && is_late(run.slot_ms) => {
                Some(EntryAction::End(Outcome::Interrupted))
            }
            Some(Run { slot_ms, missed, .. }) => Some(EntryAction::Start { slot_ms, missed, next_ms }),
            None => match self.manual_slot().filter(|slot| *slot <= now_ms) {
                Some(slot_ms) => Some(EntryAction::Manual { slot_ms }),
                None => (next_ms != progress.next_ms).then_some(EntryAction::Announce(next_ms)),
            },
        }
    }

    /// The run that another attempt may take up.
    fn open_run(&self) -> Option<Run> {
        self.progress.running.filter(|run| run.is_manual || self.progress.paused_ms.is_none())
    }

    /// When the open run may start again. This owner's clock may not have reached its slot yet.
    fn next_attempt_ms(&self) -> Option<u64> {
        Some(self.open_run()?.slot_ms.max(self.progress.retry.map_or_default(|retry| retry.due_ms())))
    }

    /// Returns the slot for a run that an operator has requested: the time of the request, or just
    /// after the last slot if that is later.
    fn manual_slot(&self) -> Option<u64> {
        planted!(PauseHoldsManualRuns => if self.progress.paused_ms.is_some() { return None });
        Some(self.progress.requested_ms?.max(self.progress.through_ms().saturating_add(1)))
    }

    fn wakes_at(&self) -> Option<u64> {
        let next = if self.progress.paused_ms.is_none() { self.progress.next_ms } else { None };
        [next, self.next_attempt_ms(), self.manual_slot()].into_iter().flatten().min()
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Returns the newest due slot from `slot` on, and how many slots that skips.
//= docs/protocol.md#sc-3
fn newest_due(mut slot: u64, now_ms: u64, slot_after: impl Fn(u64) -> Option<u64>) -> (u64, u32) {
    let due_after = |time| slot_after(time).filter(|slot| *slot <= now_ms);
    for missed in 0..MISSED_MAX {
        let Some(newer) = due_after(slot) else {
            planted!(MissedSlotsUncounted => return (slot, 0));
            return (slot, missed);
        };
        slot = newer;
    }
    // Stop counting, and find the newest due slot by bisection. No slot after `end` is due.
    let mut end = now_ms;
    while slot < end {
        let middle = slot.midpoint(end);
        match due_after(middle) {
            Some(newer) => slot = newer,
            None => end = middle,
        }
    }
    (slot, MISSED_MAX)
}

#[cfg(test)]
mod tests;
