//! The model of one direction of a network link: delay, loss, duplication, reordering and size
//! limits.
//!
//! Datagrams behave as over UDP, and *frames*, the messages on streams, as over TCP. Scenario files
//! set these values for the whole network or for one pair of hosts.

use std::fmt;
use std::time::Duration;

use fastrand::Rng;
use serde::de::{Deserializer, Error, Visitor};
use serde::{Deserialize, Serialize};

use super::StreamMode;

/// What one direction of a link does to packets.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Link {
    /// Shortest one-way delay. Default 100 µs.
    #[serde(with = "humantime_serde")]
    pub delay_min: Duration,
    /// Mean one-way delay. The part above `delay_min` is exponentially distributed. Default 250 µs.
    #[serde(with = "humantime_serde")]
    pub delay_mean: Duration,
    /// Share of packets, 0 to 1, that take up to [`Link::tail`] longer. Default 0.
    #[serde(deserialize_with = "share")]
    pub tail_chance: f64,
    /// The longest extra delay of the packets that `tail_chance` selects.
    #[serde(with = "humantime_serde")]
    pub tail: Duration,
    /// Share of packets lost, 0 to 1. Streams retransmit, so loss only delays them.
    #[serde(deserialize_with = "share")]
    pub loss: f64,
    /// Share of datagrams that arrive twice, 0 to 1.
    #[serde(deserialize_with = "share")]
    pub duplicate: f64,
    /// Share of datagrams, 0 to 1, held back by up to four mean delays so that later ones overtake
    /// them.
    #[serde(deserialize_with = "share")]
    pub reorder: f64,
    /// The rate of the sender's interface, in bytes per second. `None` means no limit.
    pub bandwidth: Option<u64>,
    /// The largest datagram, in bytes, including 28 bytes of IPv4 and UDP headers. Larger ones are
    /// lost. `None` means no limit.
    pub mtu: Option<u32>,
    /// The largest frame that a connection can carry, in bytes. It hangs on larger ones, as in a
    /// path MTU black hole. `None` means no limit.
    pub stream_mtu: Option<u32>,
    /// The behaviour of connections that send in this direction.
    pub streams: StreamMode,
}

/// The largest allowed delay or tail. No run is longer, and sums of such delays can't overflow.
const DELAY_MAX: Duration = Duration::from_hours(1_000);
/// The size of the IPv4 and UDP headers together.
pub(crate) const HEADERS_BYTES: usize = 28;

/// Deserializes a share, written as `0.02` or `"2%"`.
pub(crate) fn share<'de, D: Deserializer<'de>>(from: D) -> Result<f64, D::Error> {
    struct Share;

    impl Visitor<'_> for Share {
        type Value = f64;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a share such as 0.02 or \"2%\"")
        }

        fn visit_f64<E: Error>(self, value: f64) -> Result<f64, E> {
            Ok(value)
        }

        fn visit_i64<E: Error>(self, value: i64) -> Result<f64, E> {
            // Validation rejects integers other than 0 and 1 later, when it can name the field.
            Ok(value as f64)
        }

        fn visit_str<E: Error>(self, text: &str) -> Result<f64, E> {
            parse_share(text).map_err(E::custom)
        }
    }

    from.deserialize_any(Share)
}

/// Parses `0.02` or `2%`.
///
/// # Errors
///
/// A message for the user, if `text` is not a share between 0 and 1.
pub fn parse_share(text: &str) -> Result<f64, String> {
    let wrong = || format!("{text:?} is no share: write 0.02 or 2%");
    // One division of whole numbers, so that 2% is the same number as 0.02.
    let value = match text.strip_suffix('%') {
        Some(percent) => percent.trim().parse::<f64>().map_err(|_| wrong())? / 100.0,
        None => text.trim().parse::<f64>().map_err(|_| wrong())?,
    };
    if (0.0..=1.0).contains(&value) { Ok(value) } else { Err(format!("{text} is not between 0 and 100%")) }
}

impl Default for Link {
    /// A local network.
    fn default() -> Self {
        Self {
            delay_min: Duration::from_micros(100),
            delay_mean: Duration::from_micros(250),
            tail_chance: 0.0,
            tail: Duration::ZERO,
            loss: 0.0,
            duplicate: 0.0,
            reorder: 0.0,
            bandwidth: None,
            mtu: None,
            stream_mtu: None,
            streams: StreamMode::Work,
        }
    }
}

impl Link {
    /// What is wrong with the values, if anything.
    pub fn fault(&self) -> Option<String> {
        let shares = [
            ("loss", self.loss),
            ("duplicate", self.duplicate),
            ("reorder", self.reorder),
            ("tail_chance", self.tail_chance),
        ];
        if let Some((name, share)) = shares.into_iter().find(|(_, share)| !(0.0..=1.0).contains(share)) {
            return Some(format!("{name} is {share}: a share lies between 0 and 1"));
        }
        let times = [("delay_min", self.delay_min), ("delay_mean", self.delay_mean), ("tail", self.tail)];
        if let Some((name, time)) = times.into_iter().find(|(_, time)| *time > DELAY_MAX) {
            return Some(format!("{name} is {time:?}: at most 1000h"));
        }
        if self.delay_mean < self.delay_min {
            let (mean, min) = (self.delay_mean, self.delay_min);
            return Some(format!("delay_mean {mean:?} is shorter than delay_min {min:?}"));
        }
        for (name, mtu) in [("mtu", self.mtu), ("stream_mtu", self.stream_mtu)] {
            if mtu == Some(0) {
                return Some(format!("{name} is 0: nothing would ever pass, cut the link instead"));
            }
        }
        (self.bandwidth == Some(0)).then(|| String::from("bandwidth is 0: cut the link instead"))
    }

    /// Draws one packet's time on the way.
    pub(crate) fn transit(&self, rng: &mut Rng) -> Duration {
        let spread = self.delay_mean.saturating_sub(self.delay_min);
        // Inverse transform sampling of the exponential distribution, cut off at a probability of
        // one in a billion.
        let exponential = -(1.0 - rng.f64()).max(1e-9).ln();
        let mut transit = self.delay_min + spread.mul_f64(exponential);
        if self.tail_chance > 0.0 && rng.f64() < self.tail_chance {
            transit += self.tail.mul_f64(rng.f64());
        }
        transit
    }

    /// Whether it limits neither sizes nor the rate, and lets connections work.
    pub(super) fn is_open(&self) -> bool {
        self.bandwidth.is_none() && self.mtu.or(self.stream_mtu).is_none() && self.streams == StreamMode::Work
    }

    /// Whether a datagram of `bytes` is too large.
    pub(crate) fn is_too_large(&self, bytes: usize) -> bool {
        self.mtu.is_some_and(|mtu| bytes + HEADERS_BYTES > mtu as usize)
    }

    /// What a connection does with a frame of `bytes`.
    pub(crate) fn stream_mode(&self, bytes: usize) -> StreamMode {
        let is_too_large = self.stream_mtu.is_some_and(|mtu| bytes > mtu as usize);
        if is_too_large && self.streams == StreamMode::Work { StreamMode::Hang } else { self.streams }
    }

    /// Additional delay of a datagram that is overtaken.
    pub(crate) fn held_back(&self, rng: &mut Rng) -> Duration {
        if self.reorder > 0.0 && rng.f64() < self.reorder {
            self.delay_mean.mul_f64(4.0 * rng.f64())
        } else {
            Duration::ZERO
        }
    }

    /// Whether a datagram arrives twice.
    pub(crate) fn duplicates(&self, rng: &mut Rng) -> bool {
        self.duplicate > 0.0 && rng.f64() < self.duplicate
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_have_the_shortest_and_the_mean_that_they_should() {
        let [delay_min, delay_mean] = [1, 3].map(Duration::from_millis);
        let link = Link { delay_min, delay_mean, ..Link::default() };
        let mut rng = Rng::with_seed(1);
        let delays: Vec<Duration> = (0..20_000).map(|_| link.transit(&mut rng)).collect();
        assert!(delays.iter().all(|delay| *delay >= link.delay_min));
        let mean = delays.iter().sum::<Duration>() / 20_000;
        assert!(mean > Duration::from_micros(2_900), "{mean:?}");
        assert!(mean < Duration::from_micros(3_100), "{mean:?}");
    }

    #[test]
    fn a_tail_takes_some_packets_much_longer() {
        let link = Link { tail_chance: 0.1, tail: Duration::from_secs(1), ..Link::default() };
        let mut rng = Rng::with_seed(2);
        let late = (0..10_000).filter(|_| link.transit(&mut rng) > Duration::from_millis(50)).count();
        assert!((850..1_050).contains(&late), "{late} of 10 000 are late");
    }

    #[test]
    fn what_exceeds_the_mtu_is_lost() {
        let link = Link { mtu: Some(1_228), ..Link::default() };
        assert!(!link.is_too_large(1_200));
        assert!(link.is_too_large(1_201));
    }

    #[test]
    fn a_connection_hangs_on_a_frame_that_is_too_large() {
        let link = Link { stream_mtu: Some(1_000), ..Link::default() };
        assert_eq!(link.stream_mode(1_000), StreamMode::Work);
        assert_eq!(link.stream_mode(1_001), StreamMode::Hang);
        let broken = Link { streams: StreamMode::Break, ..link };
        assert_eq!(broken.stream_mode(1_001), StreamMode::Break);
    }

    #[test]
    fn values_out_of_bounds_are_named() {
        let link = Link { loss: 1.5, ..Link::default() };
        assert_eq!(link.fault().unwrap(), "loss is 1.5: a share lies between 0 and 1");
        let link = Link { delay_mean: Duration::MAX, ..Link::default() };
        assert!(link.fault().unwrap().ends_with(": at most 1000h"));
        let link = Link { tail: Duration::MAX, ..Link::default() };
        assert!(link.fault().unwrap().starts_with("tail is "));
        assert_eq!(Link::default().fault(), None);
    }
}
