//! Estimates the packet loss and round-trip time of the link to one peer, without extra traffic.
//!
//! Gaps in the peer's sequence numbers give the inbound loss. Its acks give the outbound loss and
//! the round trip.

use std::time::Duration;

/// Datagrams per loss sample, about four member timeouts by default. One lost datagram is then only
/// 5 %, and a change still shows soon.
const WINDOW: u32 = 20;

/// The loss and round-trip estimates of one link.
#[derive(Clone, Debug)]
pub(crate) struct Link {
    received: u32,
    missing: u32,
    loss_in: f32,
    loss_out: f32,
    newest_sampled: u64,
    sampled: u32,
    lost: u32,
    rtt: Option<Duration>,
}

impl Link {
    pub(super) const fn new() -> Self {
        Self {
            received: 0,
            missing: 0,
            loss_in: 0.0,
            loss_out: 0.0,
            newest_sampled: 0,
            sampled: 0,
            lost: 0,
            rtt: None,
        }
    }

    /// Counts a datagram that arrived `gap` numbers after the newest before it (1 where none is
    /// missing).
    pub(crate) fn count_received(&mut self, gap: u64) {
        self.received += 1;
        self.missing = self.missing.saturating_add(u32::try_from(gap - 1).unwrap_or(u32::MAX));
        if self.received.saturating_add(self.missing) >= WINDOW {
            self.loss_in = share(self.missing, self.received.saturating_add(self.missing));
            self.received = 0;
            self.missing = 0;
        }
    }

    /// Counts whether our datagram `number`, whose ack is due, has arrived.
    ///
    /// Each number counts once. This is only a sample, because an ack names just the newest
    /// datagram.
    pub(crate) fn count_ack(&mut self, number: u64, arrived: bool) {
        if number <= self.newest_sampled {
            return;
        }
        self.newest_sampled = number;
        self.sampled += 1;
        self.lost += u32::from(!arrived);
        if self.sampled == WINDOW {
            self.loss_out = share(self.lost, self.sampled);
            self.sampled = 0;
            self.lost = 0;
        }
    }

    /// Adds a round-trip sample, with the weight 1/8 of RFC 6298.
    pub(crate) fn measure_rtt(&mut self, sample: Duration) {
        // A shorter sample applies at once. Longer ones often just show a busy process, as at
        // startup.
        self.rtt = Some(self.rtt.map_or(sample, |old| sample.min(old - old / 8 + sample / 8)));
    }

    /// Smoothed round trip.
    pub(crate) const fn rtt(&self) -> Option<Duration> {
        self.rtt
    }

    /// Share of datagrams from the other end that were lost, 0 to 1.
    pub(crate) const fn loss_in(&self) -> f32 {
        self.loss_in
    }

    /// Share of datagrams to the other end that were lost, 0 to 1.
    pub(crate) const fn loss_out(&self) -> f32 {
        self.loss_out
    }
}

#[expect(clippy::cast_precision_loss, reason = "a share of small counts for display")]
fn share(part: u32, whole: u32) -> f32 {
    part as f32 / whole as f32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_in_the_numbers_are_loss_towards_us() {
        let mut link = Link::new();
        for _ in 0..5 {
            link.count_received(1);
            link.count_received(3);
        }
        assert_eq!(link.loss_in(), 0.5);
    }

    #[test]
    fn datagrams_not_echoed_in_time_are_lost() {
        let mut link = Link::new();
        for number in 1..=20 {
            link.count_ack(number, number % 4 != 0);
            link.count_ack(number, false);
        }
        assert_eq!(link.loss_out(), 0.25);
    }

    #[test]
    fn round_trips_are_smoothed() {
        let mut link = Link::new();
        link.measure_rtt(Duration::from_millis(8));
        assert_eq!(link.rtt(), Some(Duration::from_millis(8)));
        link.measure_rtt(Duration::from_millis(16));
        assert_eq!(link.rtt(), Some(Duration::from_millis(9)));
        link.measure_rtt(Duration::from_millis(2));
        assert_eq!(link.rtt(), Some(Duration::from_millis(2)), "a shorter one counts at once");
    }
}
