//! The loop as a task on a member's thread, so that a packet wakes only that one.

use std::io;
use std::os::fd::AsRawFd as _;
use std::pin::pin;
use std::time::Duration;

use gms_core::{Timestamp, clock};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::time::{Instant, sleep};

use super::EventLoop;
use crate::limits::TURNS_IN_A_ROW;

impl EventLoop {
    /// Runs until the transport is closed.
    pub(crate) async fn run_as_task(mut self) {
        if let Err(error) = self.turn_when_ready().await {
            self.fail(&error);
        }
    }

    async fn turn_when_ready(&mut self) -> io::Result<()> {
        // The queue of events is readable whenever one of its sockets is ready.
        #[expect(
            deprecated,
            reason = "the queue outlives this AsyncFd, and the successor of this call is unsafe"
        )]
        let queue = AsyncFd::with_interest(self.poll.as_raw_fd(), Interest::READABLE)?;
        let (mut alarm, mut alarm_at) = (pin!(sleep(Duration::ZERO)), Timestamp::FAR_FUTURE);
        while !self.shared.is_closing() {
            if self.work_off()? {
                tokio::task::yield_now().await;
                continue;
            }
            let (deadline, now) = (self.deadline(), clock::now());
            if alarm_at <= now {
                // Tokio's timers stand still while the machine sleeps, so this one may not have rung.
                alarm_at = Timestamp::FAR_FUTURE;
            }
            // Most turns put the deadline off. An alarm that comes too early costs less than setting it each time.
            if deadline < alarm_at {
                alarm.as_mut().reset(Instant::now() + deadline.since(now));
                alarm_at = deadline;
            }
            tokio::select! {
                biased;
                // Cleared before the next turn, so that an event during it is not lost.
                ready = queue.readable() => ready?.clear_ready(),
                () = &mut alarm, if alarm_at < Timestamp::FAR_FUTURE => alarm_at = Timestamp::FAR_FUTURE,
            }
        }
        Ok(())
    }

    /// Takes turns without waiting. Returns whether work is left.
    fn work_off(&mut self) -> io::Result<bool> {
        for _ in 0..TURNS_IN_A_ROW {
            self.wait_and_turn(Some(Duration::ZERO))?;
            if !self.has_work() {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
