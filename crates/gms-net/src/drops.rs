//! Counts the traffic that a transport drops, by reason, and logs a rate-limited summary.

use std::fmt::Write as _;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use gms_core::transport::{DropReason, Dropped};
use gms_core::{Timestamp, clock};

/// Minimum time between log lines, so that a hostile peer can't flood the log.
const LOG_INTERVAL: Duration = Duration::from_mins(1);
/// The number of drops that justifies a log line. A few are normal: after a restart, each peer
/// sends a datagram or two that this member can't decrypt.
const LOG_THRESHOLD: u64 = 1000;

/// Counters of dropped traffic, by reason.
#[derive(Debug, Default)]
pub struct Drops {
    counts: [AtomicU64; DropReason::ALL.len()],
    total: AtomicU64,
    logged: Mutex<LastLogged>,
}

/// The time and the counts of the last log line.
#[derive(Debug, Default)]
struct LastLogged {
    at: Option<Timestamp>,
    dropped: Dropped,
}

impl Drops {
    /// Counts one drop, and occasionally logs a summary.
    pub fn add(&self, reason: DropReason) {
        self.counts[reason as usize].fetch_add(1, Ordering::Relaxed);
        // Read the clock only once per batch of drops, to keep a flood cheap.
        if (self.total.fetch_add(1, Ordering::Relaxed) + 1).is_multiple_of(LOG_THRESHOLD)
            && let Some(summary) = self.summary(clock::now())
        {
            tracing::warn!(target: "gms::transport", "unwanted traffic: dropped {summary}");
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

    /// Summarizes the drops since the last log line. Returns `None` if it is too early for another.
    fn summary(&self, now: Timestamp) -> Option<String> {
        let mut logged = self.logged.lock().unwrap_or_else(PoisonError::into_inner);
        if logged.at.is_some_and(|at| now.since(at) < LOG_INTERVAL) {
            return None;
        }
        let dropped = self.read();
        let mut summary = String::new();
        for (reason, count) in dropped.iter() {
            let new = count - logged.dropped[reason];
            if new > 0 {
                let comma = if summary.is_empty() { "" } else { ", " };
                let _ = write!(summary, "{comma}{new} ({reason})");
            }
        }
        *logged = LastLogged { at: Some(now), dropped };
        Some(summary)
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
        assert_eq!(drops.summary(at(1_000)).as_deref(), Some("2 (forged)"));
        drops.add(DropReason::Replayed);
        assert_eq!(drops.summary(at(60_999)), None);
        drops.add(DropReason::Forged);
        assert_eq!(drops.summary(at(61_000)).as_deref(), Some("1 (forged), 1 (replayed)"));
        assert_eq!(drops.read()[DropReason::Forged], 3);
    }
}
