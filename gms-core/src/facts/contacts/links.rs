//! Estimates the packet loss and round-trip time of the link to one peer, without extra traffic.
//!
//! Gaps in the peer's sequence numbers give the inbound loss. Its acks give the outbound loss and
//! the round trip.
//!
//! A late datagram is not lost. Only its receiver can be sure of the difference, because an ack
//! names just the newest number. So the inbound loss is a count, and the outbound loss an estimate.

use std::time::Duration;

/// Datagrams per loss sample, about four member timeouts by default. One lost datagram is then only
/// 5 %, and a change still shows soon.
const WINDOW: u32 = 20;
/// This many datagrams missing in a row suggest an outage. Only under heavy loss are they often chance.
const OUTAGE_MIN: u32 = 3;
/// A lossy sample with this many separate gaps shows heavy loss. An outage leaves only one.
const SCATTERED_MIN: u32 = 3;
/// Loss at which a link becomes lossy: one of the five heartbeats per member timeout.
const LOSSY: f32 = 0.2;
/// A sample is bad from this loss on, and good below half of it.
const BAD_SAMPLE: f32 = 0.1;
/// The most good samples that a lossy link needs to recover. At 12 % loss, one in 13 is good by chance.
const STRIKES_MAX: u8 = 3;

/// The loss and round-trip estimates of one link.
#[derive(Clone, Debug)]
pub(crate) struct Link {
    received: u32,
    missing: u32,
    /// The runs of missing datagrams in the current sample.
    gaps: u32,
    /// Whether the last sample showed heavy loss, as opposed to an outage.
    has_heavy_loss: bool,
    /// Bit n is set if the datagram n + 1 numbers before the newest counts as `missing`.
    holes: u64,
    loss_in: f32,
    loss_out: f32,
    /// The bad samples that no good one has made up for.
    strikes: u8,
    is_lossy: bool,
    newest_sampled: u64,
    sampled: u32,
    lost: u32,
    lacks_ack: bool,
    rtt: Option<Duration>,
    slowest_rtt: Duration,
}

impl Link {
    pub(super) const fn new() -> Self {
        Self {
            received: 0,
            missing: 0,
            gaps: 0,
            has_heavy_loss: false,
            holes: 0,
            loss_in: 0.0,
            loss_out: 0.0,
            strikes: 0,
            is_lossy: false,
            newest_sampled: 0,
            sampled: 0,
            lost: 0,
            lacks_ack: false,
            rtt: None,
            slowest_rtt: Duration::ZERO,
        }
    }

    /// Counts a datagram that arrived `gap` numbers after the newest before it (1 where none is
    /// missing). `overdue` heartbeats should have come between the two.
    pub(crate) fn count_received(&mut self, gap: u64, overdue: u32) {
        let mut missing = u32::try_from(gap - 1).unwrap_or(u32::MAX);
        self.holes = self.holes.unbounded_shl(missing.saturating_add(1));
        // Under heavy loss, long gaps are chance. Discounting them would make 60 % look like 50 %.
        if missing >= OUTAGE_MIN && overdue > 0 && !self.has_heavy_loss {
            // An outage also swallows the requests that it causes. Counting those would make half
            // a second without a network look like a bad link.
            missing = missing.min(overdue);
        }
        self.holes |= !u64::MAX.unbounded_shl(missing);
        self.received += 1;
        self.gaps += u32::from(missing > 0);
        self.missing = self.missing.saturating_add(missing);
        if self.received.saturating_add(self.missing) >= WINDOW {
            self.loss_in = share(self.missing, self.received.saturating_add(self.missing));
            self.has_heavy_loss = self.loss_in >= LOSSY && self.gaps >= SCATTERED_MIN;
            self.gaps = 0;
            self.received = 0;
            self.missing = 0;
            self.holes = 0;
            self.judge_sample();
        }
    }

    /// Keeps the verdict steady under lasting loss, but forgives a single outage after one good sample.
    fn judge_sample(&mut self) {
        if self.loss_in >= BAD_SAMPLE {
            self.strikes = STRIKES_MAX.min(self.strikes + 1);
        } else if self.loss_in < BAD_SAMPLE / 2.0 {
            self.strikes = self.strikes.saturating_sub(1);
        }
        self.is_lossy = self.loss_in >= LOSSY || self.is_lossy && self.strikes > 0;
    }

    /// Whether the log and status report the inbound loss.
    pub(crate) const fn is_lossy(&self) -> bool {
        self.is_lossy
    }

    /// Counts a datagram that is `behind` numbers older than the newest, unless it is a duplicate.
    pub(crate) fn count_overtaken(&mut self, behind: u64) {
        if (1..=u64::from(u64::BITS)).contains(&behind) && self.holes & (1 << (behind - 1)) != 0 {
            self.holes ^= 1 << (behind - 1);
            self.missing -= 1;
            self.received += 1;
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
        self.lacks_ack = !arrived;
        self.sampled += 1;
        self.lost += u32::from(!arrived);
        if self.sampled == WINDOW {
            self.loss_out = share(self.lost, self.sampled);
            self.sampled = 0;
            self.lost = 0;
        }
    }

    /// Whether the newest of our datagrams whose ack was due has not arrived.
    pub(crate) const fn lacks_ack(&self) -> bool {
        self.lacks_ack
    }

    /// Adds a round-trip sample, with the weight 1/8 of RFC 6298.
    pub(crate) fn measure_rtt(&mut self, sample: Duration) {
        // A shorter sample applies at once. Longer ones often just show a busy process, as at
        // startup.
        self.rtt = Some(self.rtt.map_or(sample, |old| sample.min(old - old / 8 + sample / 8)));
        self.slowest_rtt = sample.max(self.slowest_rtt - self.slowest_rtt / WINDOW);
    }

    /// The longest recent round trip, which includes the stalls of both processes.
    pub(crate) const fn slowest_rtt(&self) -> Duration {
        self.slowest_rtt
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
            link.count_received(1, 0);
            link.count_received(3, 0);
        }
        assert_eq!(link.loss_in(), 0.5);
    }

    #[test]
    fn heavy_loss_is_not_taken_for_outages() {
        let mut link = Link::new();
        // Three of four datagrams are lost, and only one of those is a heartbeat.
        (0..20).for_each(|_| link.count_received(4, 1));
        assert_eq!(link.loss_in(), 0.75);
    }

    #[test]
    fn outages_in_a_row_are_not_taken_for_heavy_loss() {
        let mut link = Link::new();
        let mut sample = |missing: u64, overdue: u32| {
            link.count_received(missing + 1, overdue);
            (overdue + 1..WINDOW).for_each(|_| link.count_received(1, 0));
            link.loss_in()
        };
        assert_eq!(sample(4, 4), 0.2);
        // One heartbeat and eight requests are missing.
        assert_eq!([sample(9, 1), sample(9, 1)], [0.05; 2]);
    }

    #[test]
    fn datagrams_not_acked_in_time_are_lost() {
        let mut link = Link::new();
        for number in 1..=20 {
            link.count_ack(number, number % 4 != 0);
            link.count_ack(number, false);
        }
        assert_eq!(link.loss_out(), 0.25);
    }

    #[test]
    fn lasting_loss_takes_longer_to_forgive() {
        let mut link = Link::new();
        let mut sample = |lost: u64| {
            link.count_received(lost + 1, 0);
            (lost + 1..20).for_each(|_| link.count_received(1, 0));
            link.is_lossy()
        };
        assert_eq!([9, 0].map(&mut sample), [true, false]);
        assert_eq!([3, 2].map(&mut sample), [false; 2]);
        assert_eq!([4, 0, 1, 2, 3, 0, 0].map(&mut sample), [true; 7]);
        assert!(!sample(0));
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
