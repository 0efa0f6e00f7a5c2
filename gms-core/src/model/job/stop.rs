//! How an operator's stop ends a run.

use super::Progress;
use crate::token::Token;

impl Progress {
    /// Returns whether an operator has stopped the open run. Its owner should end the work, and report
    /// [`Cancelled`](super::Outcome::Cancelled).
    pub fn is_stopping(&self) -> bool {
        self.running.is_some_and(|run| Some(run.slot_ms) == self.stop_ms)
    }

    /// Takes the order in the view with the token `version`. `turn` is that of the owner.
    //= docs/protocol.md#sc-23
    pub(super) fn stop(&mut self, slot_ms: u64, version: Token, turn: Option<Token>) {
        let Some(run) = self.running.filter(|run| run.slot_ms == slot_ms) else { return };
        self.stop_ms = Some(slot_ms);
        if Some(run.turn) != turn {
            // It waits for another attempt, so no owner will report an end.
            self.retry = None;
            self.give_up_run();
            self.version = version;
        }
    }

    /// The owner may have asked for another attempt before it heard of the stop.
    pub(super) fn close_stopped_run(&mut self) {
        if self.is_stopping() {
            self.give_up_run();
        }
    }
}
