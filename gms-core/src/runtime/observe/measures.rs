//! Latency histograms for the event loop, heartbeats and failure detection.
//!
//! The loop records them, and `Gms::stats` reads them. A *final check* is the last test of a
//! suspect. If it fails, the cluster agrees on a view without that member.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use crate::event::Event;
use crate::evidence::Verdict;
use crate::member::{MemberId, ShortId};
use crate::message::Header;
use crate::model::small_map::SmallMap;
use crate::time::Timestamp;

/// How many failed checks are tracked until their removal. Further ones are not measured.
const OPEN_MAX: usize = 256;
/// How many heartbeat senders are tracked. Non-members can send heartbeats too, so the table is
/// cleared at this size.
const SENDERS_MAX: usize = 2048;

/// Durations since the start of the member.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Measured {
    /// How much later than planned the loop woke.
    pub loop_delay: Histogram,
    /// Between two heartbeats of the same member.
    pub heartbeat_interval: Histogram,
    /// The duration of this member's final checks, by verdict.
    pub final_checks: Vec<(Verdict, Histogram)>,
    /// The time from the last contact with a member to the view that removes it. Only members that
    /// this one checked count.
    pub detection: Histogram,
    /// The time from a failed final check by this member to the view that removes the suspect.
    pub view_agreement: Histogram,
    /// Suspicions that ended without a removal.
    pub false_suspicions: u64,
}

/// The incarnations that sent and received a heartbeat.
type Ends = (ShortId, ShortId);

/// The live counters behind [`Measured`].
#[derive(Debug, Default)]
pub(in crate::runtime) struct Measures {
    pub(in crate::runtime) loop_delay: Durations,
    heartbeat_interval: Durations,
    alive: Durations,
    gone: Durations,
    silent: Durations,
    detection: Durations,
    view_agreement: Durations,
    false_suspicions: AtomicU64,
    /// Members whose check failed: when, and after how much silence. Only the loop uses it.
    failed: Mutex<SmallMap<MemberId, (Timestamp, Duration)>>,
    /// When each address sent its last heartbeat. Only the loop uses it.
    heartbeats: Mutex<SmallMap<SocketAddr, (Ends, Timestamp)>>,
}

impl Measures {
    /// Records the interval since the sender's previous heartbeat, unless either end has rejoined.
    pub(in crate::runtime) fn record_heartbeat(&self, from: SocketAddr, header: &Header, at: Timestamp) {
        let mut heartbeats = self.heartbeats.lock().unwrap_or_else(PoisonError::into_inner);
        if heartbeats.len() >= SENDERS_MAX {
            heartbeats.clear();
        }
        let ends = (header.sender, header.recipient);
        if let Some((known, before)) = heartbeats.insert(from, (ends, at))
            && known == ends
        {
            self.heartbeat_interval.record(at.since(before));
        }
    }

    /// Updates the histograms from an event that happened at `now`.
    pub(in crate::runtime) fn handle_event(&self, now: Timestamp, event: &Event) {
        match event {
            Event::FinalCheckPassed { evidence, .. } => self.alive.record(evidence.check_took),
            Event::FinalCheckFailed { member, verdict, evidence } => {
                let checks = if *verdict == Verdict::Gone { &self.gone } else { &self.silent };
                checks.record(evidence.check_took);
                let mut failed = self.failed.lock().unwrap_or_else(PoisonError::into_inner);
                if failed.len() < OPEN_MAX {
                    failed.insert(member.id, (now, evidence.silent_for));
                }
            }
            Event::MemberCleared { member, .. } => {
                self.false_suspicions.fetch_add(1, Relaxed);
                self.failed.lock().unwrap_or_else(PoisonError::into_inner).remove(&member.id);
            }
            Event::ViewInstalled(change) => {
                let mut failed = self.failed.lock().unwrap_or_else(PoisonError::into_inner);
                for removed in &change.crashed {
                    if let Some((at, silent_for)) = failed.remove(&removed.member.id) {
                        self.view_agreement.record(now.since(at));
                        self.detection.record(silent_for + now.since(at));
                    }
                }
                failed.retain(|member, _| change.view.contains(member));
            }
            _ => {}
        }
    }

    pub(in crate::runtime) fn snapshot(&self) -> Measured {
        Measured {
            loop_delay: self.loop_delay.snapshot(),
            heartbeat_interval: self.heartbeat_interval.snapshot(),
            final_checks: vec![
                (Verdict::Alive, self.alive.snapshot()),
                (Verdict::Gone, self.gone.snapshot()),
                (Verdict::Silent, self.silent.snapshot()),
            ],
            detection: self.detection.snapshot(),
            view_agreement: self.view_agreement.snapshot(),
            false_suspicions: self.false_suspicions.load(Relaxed),
        }
    }
}

/// The buckets' upper bounds. They range from an idle loop's delay to beyond the usual member
/// timeouts.
const BOUNDS_MS: [u64; 16] =
    [1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000, 5000, 10_000, 20_000, 60_000, 300_000];

/// A histogram of durations.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Histogram {
    /// The upper bound of each bucket, and how many durations fell into it alone. The last bucket
    /// has no bound.
    pub buckets: Vec<(Option<Duration>, u64)>,
    /// The sum of all recorded durations.
    pub sum: Duration,
}

impl Histogram {
    /// The number of recorded durations.
    pub fn count(&self) -> u64 {
        self.buckets.iter().map(|(_, count)| count).sum()
    }
}

/// The live counters behind a [`Histogram`].
#[derive(Debug, Default)]
pub(in crate::runtime) struct Durations {
    buckets: [AtomicU64; BOUNDS_MS.len() + 1],
    sum_nanos: AtomicU64,
}

impl Durations {
    pub(in crate::runtime) fn record(&self, duration: Duration) {
        let bucket = BOUNDS_MS.partition_point(|bound| Duration::from_millis(*bound) < duration);
        self.buckets[bucket].fetch_add(1, Relaxed);
        self.sum_nanos.fetch_add(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX), Relaxed);
    }

    pub(in crate::runtime) fn snapshot(&self) -> Histogram {
        let bounds = BOUNDS_MS.iter().map(|bound| Some(Duration::from_millis(*bound))).chain([None]);
        let counts = self.buckets.iter().map(|bucket| bucket.load(Relaxed));
        Histogram {
            buckets: bounds.zip(counts).collect(),
            sum: Duration::from_nanos(self.sum_nanos.load(Relaxed)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event::{Removed, Subject, ViewChange};
    use crate::testing::*;

    fn evidence() -> Arc<Evidence> {
        let (silent_for, check_took) = (Duration::from_secs(6), Duration::from_secs(1));
        let silent = crate::testing::evidence(Verdict::Silent, &[]);
        Arc::new(Evidence { silent_for, check_took, ..Evidence::clone(&silent) })
    }

    #[test]
    fn detection_ends_with_the_new_view() {
        let measures = Measures::default();
        let member = Subject { id: id(9), name: "m9".into() };
        let failed = Event::FinalCheckFailed {
            member: member.clone(),
            verdict: Verdict::Silent,
            evidence: evidence(),
        };
        measures.handle_event(Timestamp::from_millis(1000), &failed);
        let installed = Event::ViewInstalled(Arc::new(ViewChange {
            view: Arc::new(view_of(3)),
            joined: Vec::new(),
            left: Vec::new(),
            crashed: vec![Removed { member, evidence: evidence() }],
            expelled: Vec::new(),
            gone: Vec::new(),
        }));
        // A second view that names it, as another member's check would bring, counts nothing.
        for _ in 0..2 {
            measures.handle_event(Timestamp::from_millis(1020), &installed);
        }
        let measured = measures.snapshot();
        assert_eq!((measured.detection.count(), measured.detection.sum), (1, Duration::from_millis(6020)));
        assert_eq!(measured.view_agreement.sum, Duration::from_millis(20));
        let silent = &measured.final_checks[2];
        assert_eq!((silent.0, silent.1.sum), (Verdict::Silent, Duration::from_secs(1)));
    }

    #[test]
    fn heartbeats_are_timed_sender_by_sender() {
        let measures = Measures::default();
        for (from, ms) in [(1, 0), (2, 100), (1, 1000), (2, 1400)] {
            measures.record_heartbeat(addr(from), &Header::default(), Timestamp::from_millis(ms));
        }
        let intervals = measures.snapshot().heartbeat_interval;
        assert_eq!((intervals.count(), intervals.sum), (2, Duration::from_millis(2300)));
    }

    #[test]
    fn a_restart_is_not_a_heartbeat_interval() {
        let measures = Measures::default();
        for (from, to, ms) in [(1, 0, 0), (2, 0, 11_000), (2, 3, 22_000), (2, 3, 23_000)] {
            let header = Header { sender: id(from).short(), recipient: id(to).short(), ..Header::default() };
            measures.record_heartbeat(addr(1), &header, Timestamp::from_millis(ms));
        }
        let intervals = measures.snapshot().heartbeat_interval;
        assert_eq!((intervals.count(), intervals.sum), (1, Duration::from_secs(1)));
    }

    #[test]
    fn a_bound_belongs_to_its_bucket() {
        let durations = Durations::default();
        for micros in [0, 1000, 1001, 300_000_000, 300_000_001] {
            durations.record(Duration::from_micros(micros));
        }
        let snapshot = durations.snapshot();
        let filled: Vec<_> = snapshot.buckets.iter().filter(|(_, count)| *count > 0).collect();
        let ms = |n| Some(Duration::from_millis(n));
        assert_eq!(filled, [&(ms(1), 2), &(ms(2), 1), &(ms(300_000), 1), &(None, 1)]);
        assert_eq!((snapshot.count(), snapshot.sum), (5, Duration::from_micros(600_002_002)));
    }
}
