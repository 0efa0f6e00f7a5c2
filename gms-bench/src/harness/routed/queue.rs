//! Decides when the router delivers each packet, and whether it does at all.
//!
//! Every packet waits half the round trip, so the queue is first in, first out. The router needs a
//! processor too, and a late one would make the network slower than it was asked to be. So the
//! queue also counts how late packets leave. Times are nanoseconds.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use serde::Serialize;

use super::packet;
use crate::harness::nanos;

/// The most packets under way, which bounds the router's memory.
const LENGTH_MAX: usize = 100_000;
/// Even an idle machine sometimes wakes a thread a few milliseconds late.
const TOLERANCE_MIN: Duration = Duration::from_millis(5);

/// What lies between any two hosts.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Link {
    /// The round trip.
    pub rtt: Duration,
    /// The chance that a packet is lost, in either direction, from 0 to 1.
    pub loss: f64,
}

impl Link {
    /// A packet counts as late if it takes this much longer than it should.
    pub fn tolerance(self) -> Duration {
        TOLERANCE_MIN.max(self.rtt / 10)
    }
}

/// How well the router kept up.
#[derive(Clone, Copy, PartialEq, Debug, Default, Serialize)]
pub struct Routing {
    /// The packets that it delivered.
    pub delivered: u64,
    /// How many of those were later than [`Link::tolerance`].
    pub late: u64,
    /// The seconds by which the latest was late.
    pub latest_s: f64,
    /// The packets that were lost because a queue was full.
    pub overflowed: u64,
}

/// The packets under way.
#[derive(Debug)]
pub(super) struct Queue {
    link: Link,
    chance: fastrand::Rng,
    cut_off: BTreeSet<usize>,
    /// When each frame is due, and its receiver's place.
    frames: VecDeque<(u64, usize, Vec<u8>)>,
    pub(super) routing: Routing,
}

impl Queue {
    pub(super) fn new(link: Link, seed: u64) -> Self {
        let (cut_off, frames, routing) = Default::default();
        Self { link, chance: fastrand::Rng::with_seed(seed), cut_off, frames, routing }
    }

    /// Drops all that this host sends from now on, and all that has not reached it yet.
    pub(super) fn cut_off(&mut self, place: usize) {
        self.cut_off.insert(place);
    }

    /// Takes a frame that a host sent at the time `sent`.
    pub(super) fn push(&mut self, sent: u64, frame: &[u8]) {
        let Some([from, to]) = packet::ends(frame) else { return };
        if self.cut_off.contains(&from) || self.chance.f64() < self.link.loss {
            return;
        }
        if self.frames.len() == LENGTH_MAX {
            self.routing.overflowed += 1;
            return;
        }
        self.frames.push_back((sent + nanos(self.link.rtt / 2), to, frame.to_vec()));
    }

    pub(super) fn next_due(&self) -> Option<u64> {
        self.frames.front().map(|(due, ..)| *due)
    }

    /// Returns the next frame that is due, and its receiver's place.
    pub(super) fn pop(&mut self, now: u64) -> Option<(usize, Vec<u8>)> {
        loop {
            let (due, to, frame) = self.frames.pop_front_if(|(due, ..)| *due <= now)?;
            if self.cut_off.contains(&to) {
                continue;
            }
            let lateness = Duration::from_nanos(now - due);
            self.routing.delivered += 1;
            self.routing.late += u64::from(lateness > self.link.tolerance());
            self.routing.latest_s = self.routing.latest_s.max(lateness.as_secs_f64());
            return Some((to, frame));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::packet::tests::frame;
    use super::*;

    const MS: u64 = 1_000_000;

    fn queue(loss: f64) -> Queue {
        Queue::new(Link { rtt: Duration::from_millis(80), loss }, 1)
    }

    #[test]
    fn packets_wait_half_the_round_trip() {
        let mut queue = queue(0.0);
        queue.push(0, &frame(0, 1, 1));
        queue.push(MS, &frame(1, 2, 2));
        assert_eq!((queue.next_due(), queue.pop(40 * MS - 1)), (Some(40 * MS), None));
        assert_eq!([queue.pop(40 * MS), queue.pop(40 * MS)], [Some((1, frame(0, 1, 1))), None]);
        assert_eq!(queue.pop(51 * MS), Some((2, frame(1, 2, 2))));
        assert_eq!(queue.routing, Routing { delivered: 2, late: 1, latest_s: 0.01, overflowed: 0 });
    }

    #[test]
    fn the_asked_share_is_lost() {
        let mut queue = queue(0.02);
        (0..10_000).for_each(|_| queue.push(0, &frame(0, 1, 0)));
        assert!((9750..9850).contains(&queue.frames.len()), "{}", queue.frames.len());
    }

    #[test]
    fn only_earlier_packets_outlive_a_lost_host() {
        let mut queue = queue(0.0);
        queue.push(0, &frame(0, 1, 1));
        queue.push(0, &frame(1, 0, 2));
        queue.cut_off(1);
        queue.push(0, &frame(1, 0, 3));
        assert_eq!([queue.pop(40 * MS), queue.pop(40 * MS)], [Some((0, frame(1, 0, 2))), None]);
    }

    #[test]
    fn a_full_queue_counts_its_losses() {
        let (mut queue, frame) = (queue(0.0), frame(0, 1, 0));
        (0..LENGTH_MAX + 3).for_each(|_| queue.push(0, &frame));
        assert_eq!((queue.frames.len(), queue.routing.overflowed), (LENGTH_MAX, 3));
    }
}
