//! Puts the event loop to sleep until its next deadline.
//!
//! Tokio's timers wake a thread twice for a sleep of more than 64 ms, and round up to a
//! millisecond. A Linux `timerfd` does neither, so the loop uses one if its thread polls sockets
//! anyway.

use std::time::Duration;

use crate::clock;
use crate::platform::WakeTimer;
use crate::time::Timestamp;

/// The longest sleep. Tokio's timers stop while the machine is suspended, but the member's clock
/// does not.
const SLEEP_MAX: Duration = Duration::from_secs(10);

/// A reusable timer. The default uses Tokio's timers.
#[derive(Debug, Default)]
pub(super) struct LoopTimer {
    timer: Option<WakeTimer>,
}

impl LoopTimer {
    /// Creates a timer that uses a `timerfd` if possible. The runtime must have I/O enabled.
    pub(super) fn with_kernel_timer() -> Self {
        Self { timer: WakeTimer::new() }
    }

    /// Sleeps until `deadline`, or less. May be cancelled.
    pub(super) async fn until(&mut self, deadline: Timestamp) {
        let span = deadline.since(clock::now()).min(SLEEP_MAX);
        if let Some(timer) = &mut self.timer
            && timer.sleep(deadline, span).await.is_some()
        {
            return;
        }
        tokio::time::sleep(span).await;
    }
}
