//! A member's counters. The event loop updates them without locks, and `Gms::stats` takes a
//! snapshot.
//!
//! A *frame* is a message on a reliable stream.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use crate::runtime::observe::delays::DelayLog;
use crate::runtime::observe::measures::{Measured, Measures};
use crate::transport::TransportStats;

/// The capacity of a [`Table`]. It exceeds the number of message types and of drop causes.
const NAMES_MAX: usize = 48;

/// A member's counters since its start. A rejoin does not reset them.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Stats {
    /// Datagrams sent, by the message's name.
    pub datagrams_sent: Vec<(&'static str, u64)>,
    /// Datagrams received and understood, by the message's name.
    pub datagrams_received: Vec<(&'static str, u64)>,
    /// Frames handed to the transport, by the message's name.
    pub frames_sent: Vec<(&'static str, u64)>,
    /// Frames received and understood, by the message's name.
    pub frames_received: Vec<(&'static str, u64)>,
    /// Messages dropped, by cause: undecodable, ignored ([`DropCause`](crate::io::DropCause)), or
    /// over a limit for sending.
    pub dropped: Vec<(&'static str, u64)>,
    /// Frames that could not be delivered.
    pub frames_failed: u64,
    /// Probes started: new connections that check whether a member is alive.
    pub probes_started: u64,
    /// Checks of other members answered.
    pub checks_answered: u64,
    /// Events emitted to the application.
    pub events: u64,
    /// Iterations of the loop.
    pub turns: u64,
    /// Longest time by which the loop woke later than planned.
    pub loop_delay_max: Duration,
    /// Pauses of this process that the protocol noticed.
    pub pauses: u64,
    /// Incarnations of this member: 1, and one more for each rejoin.
    pub incarnations: u64,
    /// Durations of checks, of detections, and of the loop's delays.
    pub measured: Measured,
    /// The transport's counters.
    pub transport: TransportStats,
}

/// The loop's counters.
#[derive(Debug, Default)]
pub(in crate::runtime) struct Counters {
    pub(in crate::runtime) datagrams_sent: Table,
    pub(in crate::runtime) datagrams_received: Table,
    pub(in crate::runtime) frames_sent: Table,
    pub(in crate::runtime) frames_received: Table,
    pub(in crate::runtime) dropped: Table,
    pub(in crate::runtime) frames_failed: Counter,
    pub(in crate::runtime) probes_started: Counter,
    pub(in crate::runtime) checks_answered: Counter,
    pub(in crate::runtime) events: Counter,
    pub(in crate::runtime) turns: Counter,
    pub(in crate::runtime) loop_delay_max_nanos: Counter,
    pub(in crate::runtime) pauses: Counter,
    pub(in crate::runtime) quiet_warnings: Counter,
    pub(in crate::runtime) heard_again: Counter,
    pub(in crate::runtime) reunions: Counter,
    pub(in crate::runtime) incarnations: Counter,
    pub(in crate::runtime) measures: Measures,
    delays: Mutex<DelayLog>,
}

impl Counters {
    pub(in crate::runtime) fn delays(&self) -> MutexGuard<'_, DelayLog> {
        self.delays.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(in crate::runtime) fn snapshot(&self, transport: TransportStats) -> Stats {
        Stats {
            datagrams_sent: self.datagrams_sent.rows(),
            datagrams_received: self.datagrams_received.rows(),
            frames_sent: self.frames_sent.rows(),
            frames_received: self.frames_received.rows(),
            dropped: self.dropped.rows(),
            frames_failed: self.frames_failed.get(),
            probes_started: self.probes_started.get(),
            checks_answered: self.checks_answered.get(),
            events: self.events.get(),
            turns: self.turns.get(),
            loop_delay_max: Duration::from_nanos(self.loop_delay_max_nanos.get()),
            pauses: self.pauses.get(),
            incarnations: self.incarnations.get(),
            measured: self.measures.snapshot(),
            transport,
        }
    }
}

/// One counter.
#[derive(Debug, Default)]
pub(in crate::runtime) struct Counter(AtomicU64);

impl Counter {
    pub(in crate::runtime) fn add_one(&self) {
        self.0.fetch_add(1, Relaxed);
    }

    pub(in crate::runtime) fn raise_to(&self, value: u64) {
        self.0.fetch_max(value, Relaxed);
    }

    pub(in crate::runtime) fn get(&self) -> u64 {
        self.0.load(Relaxed)
    }
}

/// Counters by name. A name takes a row when it first occurs. Only the event loop writes.
#[derive(Debug)]
pub(in crate::runtime) struct Table {
    rows: [(OnceLock<&'static str>, Counter); NAMES_MAX],
}

impl Default for Table {
    fn default() -> Self {
        Self { rows: std::array::from_fn(|_| (OnceLock::new(), Counter::default())) }
    }
}

impl Table {
    pub(in crate::runtime) fn add_one(&self, name: &'static str) {
        let row = self.rows.iter().find(|(row_name, _)| *row_name.get_or_init(|| name) == name);
        if let Some((_, counter)) = row {
            counter.add_one();
        }
    }

    fn rows(&self) -> Vec<(&'static str, u64)> {
        self.rows.iter().map_while(|(name, counter)| Some((*name.get()?, counter.get()))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_are_kept_by_name() {
        let counters = Counters::default();
        for name in ["b", "a", "b"] {
            counters.dropped.add_one(name);
        }
        counters.loop_delay_max_nanos.raise_to(5);
        counters.loop_delay_max_nanos.raise_to(3);
        let stats = counters.snapshot(TransportStats::default());
        assert_eq!(stats.dropped, [("b", 2), ("a", 1)]);
        assert_eq!(stats.loop_delay_max, Duration::from_nanos(5));
        assert_eq!(stats.frames_sent, []);
    }
}
