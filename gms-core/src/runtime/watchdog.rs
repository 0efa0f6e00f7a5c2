//! Watchdogs: the application's promise to show signs of life.

use std::sync::Arc;
use std::time::Duration;

use crate::runtime::feeding::Feeding;
use crate::runtime::request::{Request, Requests};

/// Ties the member's health to the application's: feed it more often than its timeout.
///
/// While it is not fed the member tells others that it is sick, and answers final checks so; the others remove it as
/// if it were silent. Feeding makes it well again. Dropping the watchdog ends the watch.
#[derive(Debug)]
pub struct Watchdog {
    feeding: Arc<Feeding>,
    requests: Requests,
}

impl Watchdog {
    /// A watchdog that was just fed; the loop learns of it through `requests`.
    pub(super) fn new(timeout: Duration, requests: &Requests) -> Self {
        let feeding = Arc::new(Feeding::new(timeout));
        requests.tell(Request::AddWatchdog(Arc::clone(&feeding)));
        Self { feeding, requests: requests.clone() }
    }

    /// Shows that the application works.
    pub fn feed(&self) {
        if self.feeding.feed() {
            self.wake();
        }
    }

    /// Has the loop begin another turn, in which it looks at all watchdogs.
    fn wake(&self) {
        self.requests.tell(Request::Wake);
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        self.feeding.detach();
        self.wake();
    }
}

#[cfg(test)]
mod tests;
