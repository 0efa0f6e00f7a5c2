//! Detects a hung application from its watchdogs.
//!
//! Heartbeats come from the member's own thread, so they continue if the application hangs. An
//! application can therefore create watchdogs, and must feed each within its timeout. While one is
//! overdue, the member reports itself as hung. A pause of the whole process extends the deadlines.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use crate::clock;
use crate::time::Timestamp;

/// One watchdog's state, shared between its handle and the event loop.
#[derive(Debug)]
pub(super) struct Feeding {
    timeout: Duration,
    fed_at: AtomicU64,
    hungry: AtomicBool,
    detached: AtomicBool,
}

impl Feeding {
    /// Starts as just fed.
    pub(super) fn new(timeout: Duration) -> Self {
        Self {
            timeout,
            fed_at: AtomicU64::new(clock::now().as_nanos()),
            hungry: AtomicBool::new(false),
            detached: AtomicBool::new(false),
        }
    }

    /// Records a feeding, and returns whether the watchdog was overdue.
    pub(super) fn feed(&self) -> bool {
        self.fed_at.store(clock::now().as_nanos(), Ordering::Release);
        self.hungry.load(Ordering::Acquire)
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
pub(super) struct Watch {
    dogs: Vec<Arc<Feeding>>,
    sick: bool,
}

impl Watch {
    pub(super) fn add(&mut self, feeding: Arc<Feeding>) {
        self.dogs.push(feeding);
    }

    /// Whether the application is hung.
    pub(super) const fn is_sick(&self) -> bool {
        self.sick
    }

    /// Returns when the next watchdog expires.
    pub(super) fn deadline(&self) -> Timestamp {
        let waiting = self.dogs.iter().filter(|dog| !dog.hungry.load(Ordering::Acquire));
        waiting.map(|dog| dog.deadline()).min().unwrap_or(Timestamp::FAR_FUTURE)
    }

    /// Checks all watchdogs. Returns whether the application is hung, or `None` if that is
    /// unchanged.
    pub(super) fn look(&mut self, now: Timestamp) -> Option<bool> {
        self.dogs.retain(|dog| !dog.detached.load(Ordering::Acquire));
        let mut sick = false;
        for dog in &self.dogs {
            // Set the flag before reading the deadline, so that a concurrent feed sees it and wakes
            // the loop.
            dog.hungry.store(true, Ordering::SeqCst);
            let hungry = now >= dog.deadline();
            dog.hungry.store(hungry, Ordering::SeqCst);
            sick |= hungry;
        }
        let changed = sick != self.sick;
        self.sick = sick;
        changed.then_some(sick)
    }

    /// Extends all deadlines by a pause of the process, in which no watchdog could be fed.
    pub(super) fn forgive(&self, pause: Duration) {
        let nanos = u64::try_from(pause.as_nanos()).unwrap_or(u64::MAX);
        for dog in &self.dogs {
            dog.fed_at.fetch_add(nanos, Ordering::AcqRel);
        }
    }
}
