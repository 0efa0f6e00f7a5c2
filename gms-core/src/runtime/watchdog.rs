//! The application's handle for a watchdog.
//!
//! Heartbeats come from the member's own thread, so without a watchdog a hung application looks
//! healthy.

use std::sync::Arc;
use std::time::Duration;

use crate::runtime::request::{Request, RequestQueue};
use crate::runtime::watchdog_state::WatchdogState;

/// Ties the member's health to the application's: feed it more often than its timeout.
///
/// While it is overdue, the member reports itself as sick, even in a final check. The cluster then
/// removes it as if it were silent. Feeding clears that state, and dropping the watchdog disables
/// it.
#[derive(Debug)]
pub struct Watchdog {
    state: Arc<WatchdogState>,
    requests: RequestQueue,
}

impl Watchdog {
    /// Creates a freshly fed watchdog, and registers it with the event loop.
    pub(super) fn new(timeout: Duration, requests: &RequestQueue) -> Self {
        let state = Arc::new(WatchdogState::new(timeout));
        requests.send(Request::AddWatchdog(Arc::clone(&state)));
        Self { state, requests: requests.clone() }
    }

    /// Shows that the application works.
    pub fn feed(&self) {
        if self.state.feed() {
            self.wake();
        }
    }

    /// Wakes the event loop, which then checks all watchdogs.
    fn wake(&self) {
        self.requests.send(Request::Wake);
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        self.state.detach();
        self.wake();
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

    use super::*;
    use crate::clock;
    use crate::runtime::watchdog_state::Watchdogs;
    use crate::time::Timestamp;

    const TIMEOUT: Duration = Duration::from_mins(1);

    fn watched() -> (Watchdog, Watchdogs, UnboundedReceiver<Request>) {
        let (requests, mut receiver) = unbounded_channel();
        let dog = Watchdog::new(TIMEOUT, &RequestQueue::new(requests));
        assert!(receiver.try_recv().is_ok(), "the loop learns of it");
        let mut watch = Watchdogs::default();
        watch.add(Arc::clone(&dog.state));
        (dog, watch, receiver)
    }

    //= docs/protocol.md#fd-28
    #[test]
    fn a_member_is_sick_until_fed_again() {
        let (dog, mut watch, mut receiver) = watched();
        assert_eq!(watch.poll(clock::now()), None);
        assert_eq!(watch.poll(watch.deadline()), Some(true));
        assert_eq!(watch.deadline(), Timestamp::FAR_FUTURE, "nothing to wait for until it is fed");
        assert!(receiver.try_recv().is_err());
        dog.feed();
        assert!(receiver.try_recv().is_ok(), "the loop is woken");
        assert_eq!(watch.poll(clock::now()), Some(false));
    }

    #[test]
    fn a_dropped_watchdog_is_watched_no_more() {
        let (dog, mut watch, mut receiver) = watched();
        assert_eq!(watch.poll(clock::now() + TIMEOUT * 2), Some(true));
        drop(dog);
        assert!(receiver.try_recv().is_ok(), "the loop is woken");
        assert_eq!(watch.poll(clock::now() + TIMEOUT * 2), Some(false));
        assert_eq!(watch.deadline(), Timestamp::FAR_FUTURE);
    }

    #[test]
    fn a_paused_process_does_not_starve_its_watchdog() {
        let (_dog, mut watch, _receiver) = watched();
        let late = watch.deadline();
        watch.extend_deadlines(TIMEOUT);
        assert_eq!(watch.poll(late), None);
    }
}
