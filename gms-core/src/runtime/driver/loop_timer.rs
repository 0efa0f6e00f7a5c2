//! Puts the event loop to sleep until its next deadline.
//!
//! Tokio's timers wake a thread twice for a sleep of more than 64 ms, and round up to a
//! millisecond. A Linux `timerfd` does neither, so the loop uses one if its thread polls sockets
//! anyway.

use std::time::Duration;

use crate::clock;
use crate::time::Timestamp;

/// The longest sleep. Tokio's timers stop while the machine is suspended, but the member's clock
/// does not.
const SLEEP_MAX: Duration = Duration::from_secs(10);

/// A reusable timer. The default uses Tokio's timers.
#[derive(Debug, Default)]
pub(super) struct LoopTimer {
    #[cfg(target_os = "linux")]
    timer: Option<kernel::Timer>,
}

impl LoopTimer {
    /// Creates a timer that uses a `timerfd` if possible. The runtime must have I/O enabled.
    pub(super) fn with_kernel_timer() -> Self {
        Self {
            #[cfg(target_os = "linux")]
            timer: kernel::Timer::new(),
        }
    }

    /// Sleeps until `deadline`, or less. May be cancelled.
    pub(super) async fn until(&mut self, deadline: Timestamp) {
        let span = deadline.since(clock::now()).min(SLEEP_MAX);
        #[cfg(target_os = "linux")]
        if let Some(timer) = &mut self.timer
            && timer.sleep(deadline, span).await.is_some()
        {
            return;
        }
        tokio::time::sleep(span).await;
    }
}

#[cfg(target_os = "linux")]
mod kernel {
    use std::os::fd::OwnedFd;
    use std::time::Duration;

    use rustix::time::{Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec};
    use tokio::io::Interest;
    use tokio::io::unix::AsyncFd;

    use crate::time::Timestamp;

    #[derive(Debug)]
    pub(super) struct Timer {
        fd: AsyncFd<OwnedFd>,
        set_for: Option<Timestamp>,
    }

    impl Timer {
        #[expect(
            deprecated,
            reason = "AsyncFd is sound for an OwnedFd, and the successor of this call is unsafe"
        )]
        pub(super) fn new() -> Option<Self> {
            let flags = TimerfdFlags::CLOEXEC | TimerfdFlags::NONBLOCK;
            let fd = rustix::time::timerfd_create(TimerfdClockId::Boottime, flags).ok()?;
            Some(Self { fd: AsyncFd::with_interest(fd, Interest::READABLE).ok()?, set_for: None })
        }

        /// Sleeps for `span`, unless the timer is already set for `deadline`. Returns `None` on a
        /// system error.
        pub(super) async fn sleep(&mut self, deadline: Timestamp, span: Duration) -> Option<()> {
            if self.set_for != Some(deadline) {
                // Zero would switch the timer off.
                let it_value = span.max(Duration::from_nanos(1)).try_into().ok()?;
                let once = Itimerspec { it_interval: Timespec::default(), it_value };
                rustix::time::timerfd_settime(&self.fd, TimerfdTimerFlags::empty(), &once).ok()?;
                self.set_for = Some(deadline);
            }
            // There is no need to read the expiration count: setting the timer resets it.
            self.fd.readable().await.ok()?.clear_ready();
            self.set_for = None;
            Some(())
        }
    }
}
