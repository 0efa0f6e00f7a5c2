//! Detects a hung application from its watchdogs.
//!
//! Heartbeats come from the member's own thread, so they continue if the application hangs. An
//! application can therefore create watchdogs, and must feed each within its timeout. While one is
//! overdue, the member reports itself as sick. A pause of the whole process extends the deadlines.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use crate::clock;
use crate::time::Timestamp;

/// One watchdog's state, shared between its handle and the event loop.
#[derive(Debug)]
pub(super) struct WatchdogState {
    timeout: Duration,
    fed_at: AtomicU64,
    overdue: AtomicBool,
    detached: AtomicBool,
}

impl WatchdogState {
    /// Starts as just fed.
    pub(super) fn new(timeout: Duration) -> Self {
        Self {
            timeout,
            fed_at: AtomicU64::new(clock::now().as_nanos()),
            overdue: AtomicBool::new(false),
            detached: AtomicBool::new(false),
        }
    }

    /// Records a feeding, and returns whether the watchdog was overdue.
    pub(super) fn feed(&self) -> bool {
        self.fed_at.store(clock::now().as_nanos(), Ordering::Release);
        self.overdue.load(Ordering::Acquire)
    }

    pub(super) fn detach(&self) {
        self.detached.store(true, Ordering::Release);
    }

    fn deadline(&self) -> Timestamp {
        Timestamp::from_nanos(self.fed_at.load(Ordering::Acquire)) + self.timeout
    }
}

/// All of a member's watchdogs, owned by the event loop.
#[derive(Debug, Default)]
pub(super) struct Watchdogs {
    dogs: Vec<Arc<WatchdogState>>,
    sick: bool,
}

impl Watchdogs {
    pub(super) fn add(&mut self, state: Arc<WatchdogState>) {
        self.dogs.push(state);
    }

    /// Whether the application is hung.
    pub(super) const fn is_sick(&self) -> bool {
        self.sick
    }

    /// Returns when the next watchdog expires.
    pub(super) fn deadline(&self) -> Timestamp {
        let waiting = self.dogs.iter().filter(|dog| !dog.overdue.load(Ordering::Acquire));
        waiting.map(|dog| dog.deadline()).min().unwrap_or(Timestamp::FAR_FUTURE)
    }

    /// Checks all watchdogs. Returns whether the application is hung, or `None` if that is
    /// unchanged.
    pub(super) fn poll(&mut self, now: Timestamp) -> Option<bool> {
        self.dogs.retain(|dog| !dog.detached.load(Ordering::Acquire));
        let mut sick = false;
        for dog in &self.dogs {
            // Set the flag before reading the deadline, so that a concurrent feed sees it and wakes
            // the loop.
            dog.overdue.store(true, Ordering::SeqCst);
            let overdue = now >= dog.deadline();
            dog.overdue.store(overdue, Ordering::SeqCst);
            sick |= overdue;
        }
        let changed = sick != self.sick;
        self.sick = sick;
        changed.then_some(sick)
    }

    /// Extends all deadlines by a pause of the process, in which no watchdog could be fed.
    pub(super) fn extend_deadlines(&self, pause: Duration) {
        let nanos = u64::try_from(pause.as_nanos()).unwrap_or(u64::MAX);
        for dog in &self.dogs {
            dog.fed_at.fetch_add(nanos, Ordering::AcqRel);
        }
    }
}
