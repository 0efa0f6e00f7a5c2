//! The state transitions of a scheduled job's [`Progress`].
//!
//! The proposer of a view applies the owner's *entries* and operators' *orders* here. A *slot* is
//! the scheduled time of one run, and a *turn* is one term of ownership.
//!
//! Updates can arrive late or twice, and a finished run must not repeat. So each update names the
//! `version` that it applies to, like a compare-and-swap. A run that fails or is missed queues a
//! *notice*.
//!
//! The hard case is a change during a run, such as a pause. If the owner saw its run under a new
//! `version`, it would start the run again. So such a change raises only a second counter,
//! `revision`. Both counters hold the token (the sequence number) of the view that set them.

use std::time::Duration;

use crate::model::token::Token;

use super::{Accepted, Entry, EntryAction, Gap, Notice, Order, Outcome, Progress, Run};

impl Progress {
    /// Returns the newest run that has an outcome, even from before a gap or a pause.
    pub fn last_result(&self) -> Option<(Run, Outcome)> {
        self.last.or(self.earlier)
    }

    /// Returns whether there is a gap or the last run failed, and no operator has acknowledged
    /// that.
    pub fn has_failed(&self) -> bool {
        let is_bad = self.last_result().is_some_and(|(_, outcome)| outcome != Outcome::Exited(0));
        self.gap.is_some() || is_bad && !self.is_acknowledged
    }

    /// Returns the newest run if slots were missed just before it, unless an operator has acknowledged
    /// that.
    //= docs/protocol.md#sc-10
    pub fn open_miss(&self) -> Option<Run> {
        let run = self.running.or_else(|| Some(self.last?.0))?;
        // The flag belongs to the last result, so it says nothing about an open run.
        let is_accepted_since = self.running.is_none() && self.is_acknowledged;
        let was_accepted_while_open = self.accepted.is_some_and(|it| it.slot_ms == run.slot_ms);
        (run.missed > 0 && !is_accepted_since && !was_accepted_while_open).then_some(run)
    }

    /// Whether an acknowledgement would silence no alarm.
    pub(super) fn is_all_acknowledged(&self) -> bool {
        let has_alarm = self.has_failed() || self.passed_ms.is_some() || self.open_miss().is_some();
        !has_alarm && (!self.is_stopping() || self.is_stop_accepted())
    }

    fn is_stop_accepted(&self) -> bool {
        self.accepted.is_some_and(|it| it.covers_stop && Some(it.slot_ms) == self.stop_ms)
    }

    /// The time up to which no further slot can start.
    pub(crate) fn through_ms(&self) -> u64 {
        let last = self.last.map(|(run, _)| run);
        self.running.or(last).map_or(self.from_ms, |run| run.slot_ms)
    }

    /// Returns how far the schedule is ahead of `now_ms`.
    pub(crate) fn lead(&self, now_ms: u64) -> Duration {
        Duration::from_millis(self.through_ms().max(self.from_ms).saturating_sub(now_ms))
    }

    /// Returns a key that orders progress by how far it has come, even across clusters.
    pub(crate) fn reach(&self) -> impl Ord + use<> {
        let attempt = self.running.map(|run| (run.attempt, run.turn == Token::NONE));
        (self.through_ms().max(self.from_ms), self.through_ms(), attempt.is_none(), attempt)
    }

    /// Returns this progress with a new version. Updates for earlier versions no longer apply.
    pub(crate) const fn renewed(self, version: Token) -> Self {
        Self { version, revision: version, ..self }
    }

    /// Applies `entry` in the view with the token `version`. Returns `None` if it is stale or does
    /// not move forward.
    //= docs/protocol.md#sc-1
    //= docs/protocol.md#sc-2
    pub(crate) fn with(mut self, entry: Entry, version: Token, now_ms: u64) -> Option<Self> {
        let Entry { turn, after, action, noticed, took_ms } = entry;
        if after != self.version {
            return None;
        }
        // Drop the notices that the owner has delivered: those numbered up to `noticed`.
        while self.notices[0].take_if(|notice| notice.number <= noticed).is_some() {
            self.notices.rotate_left(1);
        }
        if self.running.is_some_and(|run| run.turn == turn) {
            if let EntryAction::Skip { slot_ms, missed, next_ms } = action {
                self.skip_during_run(slot_ms, missed)?;
                // With a new version, the owner would start its run again.
                return Some(Self { next_ms, revision: version, ..self });
            }
            self.end_attempt(action, now_ms, took_ms)?;
            self.close_stopped_run();
        } else {
            self.apply_between_runs(action, Run { turn, started_ms: now_ms, ..Run::default() })?;
        }
        Some(self.renewed(version))
    }

    /// Applies the result of the open run, if it is among `entries`. The run's turn must be over.
    pub(crate) fn with_late_result(
        self,
        mut entries: impl Iterator<Item = Entry>,
        version: Token,
        now_ms: u64,
    ) -> Option<Self> {
        let turn = self.running?.turn;
        // A result that follows a later version belongs to a later run of that turn.
        let entry =
            entries.find(|it| it.turn == turn && it.action.is_result() && it.after <= self.version)?;
        self.with(Entry { after: self.version, ..entry }, version, now_ms)
    }

    //= docs/protocol.md#sc-14
    fn skip_during_run(&mut self, slot_ms: u64, missed: u32) -> Option<()> {
        if self.paused_ms.is_some() || slot_ms <= self.through_ms().max(self.from_ms) {
            return None;
        }
        self.miss(slot_ms, missed.saturating_add(1));
        (self.from_ms, self.passed_ms) = (slot_ms, Some(slot_ms));
        Some(())
    }

    /// The next slot, if it should have started by now, or before the pause.
    pub(super) fn overdue_ms(&self, now_ms: u64) -> Option<u64> {
        self.next_ms.filter(|next_ms| self.from_ms < *next_ms && *next_ms < self.paused_ms.unwrap_or(now_ms))
    }

    /// Counts a slot as missed that no run or result will show. Others may have followed it up to
    /// `until_ms`.
    //= docs/protocol.md#sc-15
    pub(super) fn pass_over(&mut self, slot_ms: u64, until_ms: u64) {
        self.missed = self.missed.saturating_add(1);
        self.notify(Notice { until_ms: Some(until_ms), ..Notice::new(0, slot_ms, 0, Outcome::Missed, 1) });
        self.passed_ms = Some(slot_ms);
    }

    //= docs/protocol.md#sc-4
    fn end_attempt(&mut self, action: EntryAction, now_ms: u64, took_ms: Option<u32>) -> Option<()> {
        let run = self.running.as_mut()?;
        (run.ended_ms, run.took_ms) = (now_ms, took_ms);
        match action {
            EntryAction::End(Outcome::Missed) => return None,
            EntryAction::End(outcome) => self.close(outcome),
            EntryAction::Retry(retry) => {
                // The run stays open, but belongs to no turn until its next attempt starts.
                (run.turn, run.failures) = (Token::NONE, run.failures.saturating_add(1));
                self.retry = Some(retry.scheduled_from(now_ms));
            }
            EntryAction::Stop => (run.turn, run.stops) = (Token::NONE, run.stops.saturating_add(1)),
            _ => return None,
        }
        Some(())
    }

    /// Applies the action of an owner that has no run in progress. `new` holds its turn and the
    /// current time.
    fn apply_between_runs(&mut self, action: EntryAction, new: Run) -> Option<()> {
        let is_newer = action.due_ms().is_some_and(|slot_ms| slot_ms > self.through_ms());
        let is_paused = self.paused_ms.is_some();
        match action {
            EntryAction::Announce(next_ms) => {
                if let Some(due_ms) = self.overdue_ms(new.started_ms)
                    && next_ms.is_none_or(|next_ms| next_ms > due_ms)
                {
                    let until_ms = self.paused_ms.unwrap_or(new.started_ms).min(next_ms.unwrap_or(u64::MAX));
                    self.pass_over(due_ms, until_ms - 1);
                }
                self.next_ms = next_ms;
            }
            EntryAction::End(Outcome::Interrupted) if self.running.is_some() => self.give_up_run(),
            EntryAction::Start { slot_ms, missed, next_ms } if is_newer && !is_paused => {
                self.start_run(Run { slot_ms, missed, ..new });
                self.miss(slot_ms, missed);
                self.next_ms = next_ms;
            }
            // The owner may not know yet that an operator has stopped the run.
            EntryAction::Start { .. } if self.is_stopping() => self.give_up_run(),
            EntryAction::Start { slot_ms, next_ms, .. } => {
                // This retries the open run. After a change of schedule, the next slot may still be
                // unknown.
                self.next_ms = self.next_ms.or(next_ms);
                let run = self
                    .running
                    .as_mut()
                    .filter(|run| run.slot_ms == slot_ms && (run.is_manual || !is_paused))?;
                (run.attempt, run.turn) = (run.attempt.checked_add(1)?, new.turn);
                (run.started_ms, run.ended_ms, run.took_ms, self.retry) = (new.started_ms, 0, None, None);
                planted!(RetryKeepsAttempt => run.attempt -= 1);
            }
            //= docs/protocol.md#sc-10
            EntryAction::Manual { slot_ms } if is_newer && self.requested_ms.is_some() => {
                self.start_run(Run { slot_ms, is_manual: true, ..new });
            }
            EntryAction::Skip { slot_ms, missed, next_ms } if is_newer && !is_paused => {
                self.give_up_run();
                self.miss(slot_ms, missed.saturating_add(1));
                self.set_result(Run { slot_ms, missed, turn: new.turn, ..Run::default() }, Outcome::Missed);
                self.next_ms = next_ms;
            }
            _ => return None,
        }
        Some(())
    }

    fn start_run(&mut self, run: Run) {
        self.give_up_run();
        self.running = Some(Run { attempt: 1, ..run });
        self.requested_ms = None;
        self.passed_ms = None;
        self.accepted = None;
    }

    fn miss(&mut self, slot_ms: u64, count: u32) {
        self.missed = self.missed.saturating_add(count.into());
        if count > 0 {
            self.notify(Notice::new(0, slot_ms, 0, Outcome::Missed, count));
        }
    }

    /// Closes the open run, if there is one, without a further attempt.
    pub(crate) fn give_up_run(&mut self) {
        self.close(self.retry.map_or(Outcome::Interrupted, |retry| retry.outcome));
    }

    fn close(&mut self, outcome: Outcome) {
        let is_cancelled = self.is_stopping() && outcome == Outcome::Interrupted;
        let outcome = if is_cancelled { Outcome::Cancelled } else { outcome };
        let was_stop_accepted = self.is_stop_accepted();
        self.stop_ms = None;
        let Some(run) = self.running.take() else { return };
        self.set_result(run, outcome);
        // Any other outcome is news to the operator who has acknowledged the stop.
        self.is_acknowledged = was_stop_accepted && outcome == Outcome::Cancelled;
        planted!(ResultsRenewAlarms => self.accepted = None);
        let is_cut_short = matches!(outcome, Outcome::Interrupted | Outcome::Cancelled);
        let count = if is_cut_short { &mut self.interrupted } else { &mut self.finished };
        *count = count.saturating_add((!run.is_manual).into());
        if outcome == Outcome::Exited(0) {
            (self.succeeded_ms, self.gap) = (Some(run.ended_ms), None);
        } else {
            self.notify(Notice::new(0, run.slot_ms, run.attempt, outcome, 1));
        }
    }

    pub(super) const fn set_result(&mut self, run: Run, outcome: Outcome) {
        (self.last, self.earlier, self.retry, self.is_acknowledged) =
            (Some((run, outcome)), None, None, false);
    }

    /// Queues a notification. In a full queue it replaces the last one, and includes that one's
    /// count.
    //= docs/protocol.md#sc-11
    pub(super) fn notify(&mut self, notice: Notice) {
        self.notices_made = self.notices_made.saturating_add(1);
        let index = self.notices.iter().position(Option::is_none).unwrap_or(self.notices.len() - 1);
        let count = notice.count.saturating_add(self.notices[index].map_or_default(|folded| folded.count));
        self.notices[index] = Some(Notice { number: self.notices_made, count, ..notice });
    }

    /// Skips all slots up to `from_ms`.
    fn skip_until(&mut self, from_ms: u64) {
        (self.from_ms, self.next_ms) = (from_ms, self.next_ms.filter(|next_ms| *next_ms > from_ms));
        self.earlier = self.last.take().or(self.earlier);
    }

    /// Leaves a due slot, and those before it, to another version of the job's line. That one counts them.
    pub(crate) fn without_slot(mut self, slot_ms: u64, next_ms: Option<u64>) -> Self {
        self.give_up_run();
        self.skip_until(slot_ms.max(self.from_ms));
        Self { next_ms, ..self }
    }

    /// Switches to another schedule. The results and the open run stay, so the next owner retries
    /// that run or reports it.
    //= docs/protocol.md#sc-5
    pub(crate) fn change_schedule(&mut self, now_ms: u64) {
        let reached_ms = self.through_ms().max(self.from_ms);
        let newest = self.running.or_else(|| Some(self.last?.0));
        // Find the time up to which the old schedule has no run left to start.
        let clear_until_ms = match self.next_ms {
            Some(next_ms) => now_ms.min(next_ms.saturating_sub(1)),
            // That run started without a next slot, so the old schedule is over.
            None if newest.is_some_and(|run| !run.is_manual && run.slot_ms > self.from_ms) => now_ms,
            // No owner has announced the next slot, so a run may have been due at any time.
            None => reached_ms,
        };
        // A newer slot is due, so the old schedule would not have retried the open run either.
        if self.next_ms.is_some_and(|next_ms| next_ms <= now_ms) {
            self.give_up_run();
        }
        // A manual run has started since that slot was due, so the new schedule begins after it.
        //= docs/protocol.md#sc-15
        if let Some(due_ms) = self.overdue_ms(now_ms).filter(|due_ms| *due_ms <= reached_ms) {
            self.pass_over(
                due_ms,
                self.paused_ms.map_or(reached_ms, |paused_ms| reached_ms.min(paused_ms - 1)),
            );
        }
        self.from_ms = reached_ms.max(clear_until_ms);
        // Keep an overdue slot of the old schedule. If the new schedule lacks it, it counts as
        // missed when the owner announces a later one.
        self.next_ms = self.overdue_ms(now_ms);
    }

    /// Returns what stays valid if another release has run the job since: the counts and position,
    /// but no command, notification or open run.
    pub(crate) fn history(mut self) -> Self {
        self.give_up_run();
        Self {
            from_ms: self.through_ms().max(self.from_ms),
            next_ms: self.next_ms,
            finished: self.finished,
            missed: self.missed,
            interrupted: self.interrupted,
            notices_made: self.notices_made,
            ..Self::default()
        }
    }

    /// Restarts the schedule at `from_ms`, because an earlier cluster may have run more than this
    /// progress shows.
    //= docs/protocol.md#sc-8
    pub(crate) fn restart_after_gap(&mut self, from_ms: u64) {
        let until_ms = from_ms.max(self.through_ms()).max(self.from_ms);
        // If no owner has announced the next slot, a run may have been due at any time.
        let first = self.next_ms.unwrap_or_else(|| self.through_ms().max(self.from_ms).saturating_add(1));
        let was_due = self.paused_ms.is_none() || self.overdue_ms(until_ms).is_some();
        self.give_up_run();
        self.skip_until(until_ms);
        if first <= until_ms && was_due {
            self.add_gap(first, until_ms);
        }
    }

    pub(super) fn add_gap(&mut self, first: u64, until_ms: u64) {
        self.gap = Some(Gap { from_ms: self.gap.map_or(first, |older| older.from_ms), until_ms });
        planted!(GapsAreSilent => return);
        // Report the gap as `Interrupted`, because the encoding has no outcome for it.
        self.notify(Notice { until_ms: Some(until_ms), ..Notice::new(0, first, 0, Outcome::Interrupted, 1) });
    }

    /// Applies an operator's command in the view with the token `revision`. `turn` is the owner's
    /// turn, and `t` the member timeout.
    //= docs/protocol.md#sc-10
    pub(crate) fn apply_command(
        &mut self,
        order: Order,
        (revision, now_ms): (Token, u64),
        turn: Option<Token>,
        t: Duration,
    ) {
        let before = *self;
        match order {
            Order::Run => self.requested_ms = self.requested_ms.or(Some(now_ms)),
            Order::Stop { slot_ms } => self.stop(slot_ms, revision, turn),
            Order::Pause => self.paused_ms = self.paused_ms.or(Some(now_ms)),
            Order::Acknowledge => self.acknowledge(),
            Order::Resume => self.resume((revision, now_ms), turn, t),
        }
        if *self != before {
            self.revision = revision;
        }
    }

    fn acknowledge(&mut self) {
        self.is_acknowledged = true;
        self.gap = None;
        self.passed_ms = None;
        // The open run's result will reset the flag, so note what is known of that run already.
        if let Some(run) = self.running {
            self.accepted = Some(Accepted { slot_ms: run.slot_ms, covers_stop: self.is_stopping() });
        }
    }

    /// Ends a pause, or rewinds a progress that lies in the future.
    fn resume(&mut self, (version, now_ms): (Token, u64), turn: Option<Token>, t: Duration) {
        // A new schedule may start up to 2.25 member timeouts ahead, to outwait an earlier cluster.
        // A larger lead, or a run in the future, points to a wrong clock.
        let is_ahead = self.lead(now_ms) > t * 9 / 4 || self.through_ms() > now_ms.max(self.from_ms);
        planted!(PausesDropDueSlots => self.next_ms = None);
        if let Some(paused_ms) = self.paused_ms
            && let Some(due_ms) = self.overdue_ms(now_ms).filter(|due_ms| *due_ms <= now_ms)
        {
            self.pass_over(due_ms, paused_ms - 1);
        }
        // Ending a pause never rewinds, because this clock may be the wrong one.
        let goes_back = match self.paused_ms.take() {
            Some(_) => false,
            None if is_ahead => true,
            None => return,
        };
        // Keep the version during a run, or the owner would start that run again.
        let is_working = self.running.is_some_and(|run| Some(run.turn) == turn);
        if goes_back && !is_working {
            self.give_up_run();
        }
        if goes_back {
            self.next_ms = None;
        }
        self.skip_until(if goes_back { now_ms } else { now_ms.max(self.from_ms).max(self.through_ms()) });
        if !is_working {
            self.version = version;
        }
    }
}
