//! Rate-limits responses to unauthenticated peers.
//!
//! A datagram's source address can be forged, so unlimited responses would let an attacker reflect
//! traffic at a third host. The limiter counts in fixed windows of one second.

use std::time::Duration;

use gms_core::Timestamp;

/// A rate limiter for responses. A real peer that gets no response retries.
#[derive(Debug)]
pub struct RateLimiter {
    per_second: u32,
    given: u32,
    since: Timestamp,
}

impl RateLimiter {
    /// Creates a limit of `per_second` answers a second.
    pub fn new(per_second: u32) -> Self {
        Self { per_second, given: 0, since: Timestamp::ZERO }
    }

    /// Counts one answer at `now`, or returns `false` if the limit is reached.
    //= docs/protocol.md#wr-4
    pub fn take(&mut self, now: Timestamp) -> bool {
        if now.since(self.since) >= Duration::from_secs(1) {
            (self.given, self.since) = (0, now);
        }
        let is_left = self.given < self.per_second;
        self.given += u32::from(is_left);
        is_left
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    //= docs/protocol.md#wr-4
    #[test]
    fn each_second_has_its_own_answers() {
        let mut answers = RateLimiter::new(2);
        let taken =
            [5_000, 5_001, 5_999, 6_000, 6_001, 6_002].map(|ms| answers.take(Timestamp::from_millis(ms)));
        assert_eq!(taken, [true, true, false, true, true, false]);
    }
}
