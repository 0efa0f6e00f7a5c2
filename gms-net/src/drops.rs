//! What a transport threw away, by cause: counted, and told in the log once in a while.

use std::fmt::Write as _;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use gms_core::transport::{DropReason, Dropped};
use gms_core::{Timestamp, clock};

/// Least time between two lines in the log: strangers decide how often there is a reason.
const SAID_EVERY: Duration = Duration::from_secs(60);
/// Fewer are no news. When a member restarts, each other one sends it a datagram or two that it can't open.
const WORTH_SAYING: u64 = 1000;

/// Counters of dropped traffic, by reason.
#[derive(Debug, Default)]
pub struct Drops {
    counts: [AtomicU64; DropReason::ALL.len()],
    unsaid: AtomicU64,
    said: Mutex<Said>,
}

/// What was told last.
#[derive(Debug, Default)]
struct Said {
    at: Option<Timestamp>,
    dropped: Dropped,
}

impl Drops {
    /// Counts one drop, and occasionally logs a summary.
    pub fn add(&self, reason: DropReason) {
        self.counts[reason as usize].fetch_add(1, Ordering::Relaxed);
        // The clock is read once in a while only: a flood costs as little as it can.
        if (self.unsaid.fetch_add(1, Ordering::Relaxed) + 1).is_multiple_of(WORTH_SAYING)
            && let Some(news) = self.news(clock::now())
        {
            tracing::warn!(target: "gms::transport", "unwanted traffic: dropped {news}");
        }
    }

    /// A snapshot of all drop counters.
    pub fn read(&self) -> Dropped {
        let mut dropped = Dropped::default();
        for (reason, count) in DropReason::ALL.iter().zip(&self.counts) {
            dropped[*reason] = count.load(Ordering::Relaxed);
        }
        dropped
    }

    /// What was dropped since the last line in the log, if it is time for another one.
    fn news(&self, now: Timestamp) -> Option<String> {
        let mut said = self.said.lock().unwrap_or_else(PoisonError::into_inner);
        if said.at.is_some_and(|at| now.since(at) < SAID_EVERY) {
            return None;
        }
        let dropped = self.read();
        let mut news = String::new();
        for (reason, count) in dropped.iter() {
            let new = count - said.dropped[reason];
            if new > 0 {
                let comma = if news.is_empty() { "" } else { ", " };
                let _ = write!(news, "{comma}{new} ({reason})");
            }
        }
        *said = Said { at: Some(now), dropped };
        Some(news)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_gets_one_line_a_minute() {
        let drops = Drops::default();
        let at = Timestamp::from_millis;
        drops.add(DropReason::Forged);
        drops.add(DropReason::Forged);
        assert_eq!(drops.news(at(1_000)).as_deref(), Some("2 (forged)"));
        drops.add(DropReason::Replayed);
        assert_eq!(drops.news(at(60_999)), None);
        drops.add(DropReason::Forged);
        assert_eq!(drops.news(at(61_000)).as_deref(), Some("1 (forged), 1 (replayed)"));
        assert_eq!(drops.read()[DropReason::Forged], 3);
    }
}
