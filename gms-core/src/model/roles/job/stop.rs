//! Applies an operator's command to stop one run of a scheduled job.
//!
//! The command names the run by its scheduled time ("slot"), so a late command can't stop the next
//! run. If the owner is working on the run, the job's state only notes the stop, and the owner ends
//! the program. Otherwise the run is closed at once. It is never retried.

use super::Progress;
use crate::model::token::Token;

impl Progress {
    /// Returns whether an operator has stopped the open run. Its owner should end the work, and
    /// report [`Cancelled`](super::Outcome::Cancelled).
    pub fn is_stopping(&self) -> bool {
        self.running.is_some_and(|run| Some(run.slot_ms) == self.stop_ms)
    }

    /// Applies the command in the view with the token `version`. `turn` is the token of the owner's
    /// term.
    //= docs/protocol.md#sc-23
    pub(super) fn stop(&mut self, slot_ms: u64, version: Token, turn: Option<Token>) {
        let Some(run) = self.running.filter(|run| run.slot_ms == slot_ms) else { return };
        self.stop_ms = Some(slot_ms);
        if Some(run.turn) != turn {
            // The run waits for another attempt, so no owner will report its end.
            self.retry = None;
            self.give_up_run();
            self.version = version;
        }
    }

    /// Closes a stopped run that is still open. The owner may have requested a retry before it saw
    /// the stop.
    pub(super) fn close_stopped_run(&mut self) {
        if self.is_stopping() {
            self.give_up_run();
        }
    }
}
