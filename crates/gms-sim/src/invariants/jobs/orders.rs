//! Invariant: an operator's command to a job, called an *order*, takes effect once it is confirmed.
//!
//! - After a pause, no scheduled run starts until the job is resumed.
//! - After a resume, the job is not paused until an operator pauses it again.
//! - After a request for a manual run, a run starts in time, unless a fault intervenes.
//! - After a stop, the stopped run gets no further attempt.
//! - After an acknowledgement, the alarm for missed runs does not return.
//!
//! An unconfirmed order may or may not take effect, but never after a later one is confirmed. The rules
//! are sc-10, sc-18 and sc-23 in `docs/protocol.md`.

use gms_core::Timestamp;
use gms_core::roles::{Order, Progress, Run};

use crate::jobs::Record;

use super::history::{Calm, History, Seen, millis};
use super::{Case, Overdue, Rule};

#[derive(Debug, Default)]
pub(in crate::invariants) struct OrdersHold {
    /// When the operator was told that the job is paused.
    paused_at: Option<Timestamp>,
    /// Whether the operator was told that the job is resumed.
    is_resumed: bool,
    /// When an operator last gave each of these orders, confirmed or not.
    pause_given: Timestamp,
    resume_given: Timestamp,
    run_given: Timestamp,
    /// The confirmed order that was given last.
    confirmed: Option<Confirmation>,
    /// When the job's state may last have been lost. An earlier order proves nothing.
    lost_at: Timestamp,
    /// When the operator asked for a run that has not started.
    requested_at: Option<Timestamp>,
    /// The attempt that was open when a stop was confirmed.
    stopped: Option<Run>,
}

#[derive(Clone, Copy, Debug)]
struct Confirmation {
    given: Timestamp,
    at: Timestamp,
}

impl Rule for OrdersHold {
    const NAME: &'static str = "a confirmed order holds";
    const OVERDUE: Option<Overdue<Self>> =
        Some(|rule, history, calm, now| rule.check_request(history, calm, now));

    fn record(&mut self, case: Case<'_>, at: Timestamp, record: Record) -> Result<(), String> {
        if let Record::Confirmed(_, given) = record
            && self.confirmed.is_none_or(|it| it.given < given)
        {
            self.confirmed = Some(Confirmation { given, at });
        }
        match record {
            Record::Ordered(Order::Resume) => {
                self.paused_at = None;
                self.resume_given = at;
            }
            Record::Ordered(Order::Pause) => {
                self.is_resumed = false;
                self.pause_given = at;
            }
            Record::Ordered(Order::Run) => self.run_given = at,
            Record::Confirmed(Order::Pause, given) if self.resume_given.max(self.lost_at) < given => {
                self.paused_at.get_or_insert(at);
            }
            Record::Confirmed(Order::Resume, given) if self.pause_given.max(self.lost_at) < given => {
                self.is_resumed = true;
            }
            Record::Confirmed(Order::Run, given)
                if case.history.attempts.last().is_none_or(|it| it.began < given) =>
            {
                self.requested_at = Some(given);
            }
            Record::Confirmed(Order::Stop { slot_ms }, _) => {
                self.stopped =
                    case.history.seen.and_then(|it| it.progress.running).filter(|it| it.slot_ms == slot_ms);
            }
            Record::Started(run, _)
                if self.stopped.is_some_and(|it| it.slot_ms == run.slot_ms && it.attempt < run.attempt) =>
            {
                return Err(format!("a stopped run got another attempt: {run:?}"));
            }
            Record::Started(run, _) => {
                case.tally.check();
                self.requested_at = None;
                // Allow one member timeout: if clocks are ahead, the cluster may have granted a run
                // early, just before the pause.
                let t = case.look.scenario.member_timeout;
                if !run.is_manual && self.paused_at.is_some_and(|since| run.slot_ms > millis(since + t)) {
                    return Err(format!("a paused job ran: {run:?}"));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn progress(&mut self, case: Case<'_>, new: &Seen) -> Result<(), String> {
        let is_same = case.history.seen.is_some_and(|old| old.cluster == new.cluster);
        let holds = if is_same { Ok(()) } else { case.history.keeps_state(case.look, new.cluster) };
        if case.tally.admit(holds).is_none() {
            self.paused_at.take_if(|_| new.progress.paused_ms.is_none());
            self.is_resumed = false;
            self.stopped = None;
            self.lost_at = case.look.now;
            return Ok(());
        }
        // A reunion rightly brings the pauses of the other cluster.
        let is_resumed = self.is_resumed && !case.look.truth.lineages.are_several();
        let fault = if self.paused_at.is_some() && new.progress.paused_ms.is_none() {
            "a confirmed pause is lost"
        } else if is_resumed && new.has_operators_pause {
            "a confirmed resume is undone"
        } else if is_same && self.has_late_request(&case, new) {
            "a request for a run has landed after a later order"
        } else if is_same && case.history.seen.is_some_and(|old| renews_alarm(&old.progress, &new.progress)) {
            "an acknowledged alarm has returned"
        } else {
            return Ok(());
        };
        Err(format!("{fault}: {:?}", new.progress))
    }
}

/// Whether `new` reports missed runs that `old` knew of, and did not report.
fn renews_alarm(old: &Progress, new: &Progress) -> bool {
    let known = old.running.or_else(|| Some(old.last?.0));
    let is_known = |run: Run| known.is_some_and(|it| it.slot_ms == run.slot_ms);
    old.open_miss().is_none() && new.open_miss().is_some_and(is_known)
}

impl OrdersHold {
    /// Whether the job gains a request for a run, although none was given since the last confirmed order.
    fn has_late_request(&self, case: &Case<'_>, new: &Seen) -> bool {
        let old = case.history.seen.and_then(|old| old.progress.requested_ms);
        let is_new = new.progress.requested_ms.is_some() && new.progress.requested_ms != old;
        // The log may show a confirmation before the view that brought it, but at the same time.
        is_new && self.confirmed.is_some_and(|it| self.run_given <= it.given && it.at < case.look.now)
    }

    fn check_request(&self, history: &History, calm: Calm, now: Timestamp) -> Result<(), String> {
        match self.requested_at {
            Some(given) if given >= calm.since && now > given.max(history.idle_since()) + calm.slack => {
                Err(format!("the run that an operator asked for at {} never started", millis(given)))
            }
            _ => Ok(()),
        }
    }
}
