//! The client's own time in a turn.

use std::time::Duration;

use crate::time::Timestamp;

/// When a client's work in one turn must have stopped, by the client's clock.
///
/// That clock must also count while the machine sleeps. A new deadline has no time.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct TurnDeadline(Option<Timestamp>);

impl TurnDeadline {
    /// Takes the answer to a renewal. The client read `sent` from its clock before it asked.
    ///
    /// Once the deadline has passed, no answer extends it.
    //= docs/protocol.md#cl-1
    //= docs/protocol.md#cl-2
    pub fn extend(&mut self, sent: Timestamp, now: Timestamp, valid_for: Duration) {
        if self.0.is_none_or(|deadline| now < deadline) {
            planted!(TimeCountsFromAnswer => self.0 = Some(now + valid_for));
            self.0 = self.0.max(Some(sent + valid_for));
        }
    }

    /// Returns how long the client may still work.
    pub fn remaining(&self, now: Timestamp) -> Duration {
        self.0.map_or(Duration::ZERO, |deadline| deadline.since(now))
    }
}
