//! The pause before this host starts a program again. It has no role meanwhile, so another host can take over at once.

use std::convert::Infallible;
use std::time::Duration;

use gms_core::{Timestamp, clock};
use tokio::time::sleep;

use super::condition::Condition;

/// The pause doubles each time: where the program fails on all hosts, each turn costs the cluster some views.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// After so long without a failure, the trouble is over.
const CALM: Duration = Duration::from_secs(60);
/// So many failures in a row make a program count as failing.
const FAILURES_MAX: u32 = 3;

pub(super) struct Backoff<'a> {
    condition: &'a Condition,
    next_pause: Duration,
    pause_ends: Timestamp,
    failures: u32,
}

impl<'a> Backoff<'a> {
    pub(super) const fn new(condition: &'a Condition) -> Self {
        Self { condition, next_pause: PAUSE_MIN, pause_ends: Timestamp::ZERO, failures: 0 }
    }

    /// Begins a pause, because the program has ended with this code.
    pub(super) fn pause(&mut self, code: i32) {
        let pause = self.next_pause;
        tracing::warn!(
            code,
            "the program ended: it is started again in {pause:?}, unless another host takes over"
        );
        (self.next_pause, self.pause_ends) = ((pause * 2).min(PAUSE_MAX), clock::now() + pause);
        self.condition.update(|facts| {
            self.failures = if code == 0 && !facts.daemonized { 0 } else { self.failures.saturating_add(1) };
            (facts.pausing, facts.failing) = (true, self.failures >= FAILURES_MAX);
            (facts.restarts, facts.last_exit) = (facts.restarts.saturating_add(1), Some(code));
        });
    }

    /// Begins a pause that is just long enough for another host to get the role, even one with a lower priority.
    pub(super) fn step_aside(&mut self) {
        self.pause_ends = clock::now() + PAUSE_MIN;
        self.condition.update(|facts| facts.pausing = true);
    }

    /// Ends the pause. Poll it between turns.
    pub(super) async fn while_waiting(&self) -> Infallible {
        sleep(self.pause_ends.since(clock::now())).await;
        self.condition.update(|facts| facts.pausing = false);
        // The count stays, because this host has not shown that it does better.
        self.calm_down().await;
        std::future::pending().await
    }

    /// Forgets the failures once the program has run well. Poll it during a turn.
    pub(super) async fn while_running(&mut self) -> Infallible {
        // With many hosts, each waits long enough between its turns to calm down.
        self.condition.update(|facts| facts.failing = self.failures >= FAILURES_MAX);
        self.calm_down().await;
        *self = Self::new(self.condition);
        std::future::pending().await
    }

    async fn calm_down(&self) {
        sleep(CALM).await;
        self.condition.update(|facts| (facts.failing, facts.daemonized) = (false, false));
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn a_long_wait_does_not_hide_failures() {
        let condition = Condition::default();
        let mut backoff = Backoff::new(&condition);
        for failures in 0..=FAILURES_MAX {
            // As after a minute without the role.
            condition.update(|facts| facts.failing = false);
            assert!(backoff.while_running().now_or_never().is_none());
            assert_eq!(condition.report().failing, failures == FAILURES_MAX);
            backoff.pause(1);
        }
    }
}
