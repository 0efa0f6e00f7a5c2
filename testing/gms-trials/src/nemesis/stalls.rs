//! Detects *stalls*: periods in which the test machine was too busy to run processes on time.
//!
//! A stall can make GMS miss a deadline through no fault of its own, so the timing checks allow for
//! them. A thread takes short sleeps, and records each time that it wakes up late.

use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use crate::harness::{Failure, nanos, now};

pub(super) const STALLED: &str = "the machine stalled";
/// The length of each sleep. Oversleeping by more than this counts as a stall.
const NAP: Duration = Duration::from_millis(20);

/// The stalls so far, in nanoseconds of the boot clock. Dropping this ends the thread.
#[derive(Debug)]
pub(super) struct Stalls(Arc<Mutex<Vec<Range<u64>>>>);

impl Stalls {
    pub(super) fn watch() -> Result<Self, Failure> {
        let stalls = Self(Arc::default());
        let shared = Arc::downgrade(&stalls.0);
        let watch = move || {
            let mut woke = now();
            while let Some(stalls) = shared.upgrade() {
                let due = woke + nanos(NAP);
                std::thread::sleep(NAP);
                woke = now();
                if woke > due + nanos(NAP) {
                    stalls.lock().unwrap_or_else(PoisonError::into_inner).push(due..woke);
                }
            }
        };
        let thread = std::thread::Builder::new().name("stalls".into()).spawn(watch);
        thread.map(|_| stalls).map_err(|error| Failure::fault(format!("no thread can be started: {error}")))
    }

    pub(super) fn so_far(&self) -> Vec<Range<u64>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// For how many nanoseconds the machine has stalled since this moment.
    pub(super) fn since(&self, start: u64) -> u64 {
        self.so_far().iter().map(|stall| stall.end.saturating_sub(stall.start.max(start))).sum()
    }
}
