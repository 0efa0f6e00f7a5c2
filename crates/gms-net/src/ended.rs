//! Signals that a transport's thread has ended. Async callers await the signal, and `Drop` blocks
//! on it.

use std::sync::{Condvar, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;

/// How long [`Ended::block`] waits for the thread to close its sockets. One iteration of its loop
/// takes milliseconds.
pub const DROP_WAIT_MAX: Duration = Duration::from_secs(1);

/// A latch that is set once the thread has released its resources.
#[derive(Debug, Default)]
pub struct Ended {
    is_set: Mutex<bool>,
    signal: Condvar,
    notify: Notify,
}

impl Ended {
    /// Signals that the transport's thread has ended.
    pub fn set(&self) {
        *self.is_set.lock().unwrap_or_else(PoisonError::into_inner) = true;
        self.signal.notify_all();
        self.notify.notify_waiters();
    }

    /// Waits until the transport's thread has ended.
    pub async fn wait(&self) {
        loop {
            let notified = self.notify.notified();
            if *self.is_set.lock().unwrap_or_else(PoisonError::into_inner) {
                return;
            }
            notified.await;
        }
    }

    /// Blocks until the transport's thread has ended, for at most [`DROP_WAIT_MAX`].
    pub fn block(&self) {
        let is_set = self.is_set.lock().unwrap_or_else(PoisonError::into_inner);
        // Whether it ended or time ran out, there is nothing more to be done.
        let _ = self.signal.wait_timeout_while(is_set, DROP_WAIT_MAX, |is_set| !*is_set);
    }
}
