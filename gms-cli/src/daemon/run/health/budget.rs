//! Limits how many views the results of one host's checks make.
//!
//! Each published change makes a view, which every member must install. So a host may publish a few at once, and then
//! only at a steady rate. Half of that burst is kept for services that go out. A service must come in before it can go
//! out again, so one that crashes in a loop waits itself, and does not delay the news of another's death.

use std::time::Duration;

use gms_core::Timestamp;

/// The steady rate is one view in this time.
const GAP: Duration = Duration::from_millis(250);
const BURST: u32 = 8;

pub(super) struct Budget {
    /// When all views so far are paid for.
    paid_at: Timestamp,
}

impl Budget {
    pub(super) const fn new(now: Timestamp) -> Self {
        Self { paid_at: now }
    }

    /// Returns how long a change must wait. It `is_urgent` if it takes a service out.
    //= docs/protocol.md#fd-47
    pub(super) fn wait(&self, now: Timestamp, is_urgent: bool) -> Duration {
        let burst = if is_urgent { BURST } else { BURST / 2 };
        self.paid_at.since(now).saturating_sub(GAP * (burst - 1))
    }

    pub(super) fn spend(&mut self, now: Timestamp) {
        self.paid_at = self.paid_at.max(now) + GAP;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crash_loop_is_slowed_and_delays_no_death() {
        let mut budget = Budget::new(Timestamp::from_millis(0));
        let (mut views, mut serves) = (0, false);
        for now in (0..60_000).map(Timestamp::from_millis) {
            assert!(budget.wait(now, true).is_zero());
            if budget.wait(now, serves).is_zero() {
                budget.spend(now);
                (views, serves) = (views + 1, !serves);
            }
        }
        assert!((240..=248).contains(&views), "{views}");
    }
}
