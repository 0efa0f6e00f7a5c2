//! Runs the mio event loop as a tokio task on the thread that runs the membership protocol.
//!
//! A packet then wakes one thread instead of two. Tokio waits on mio's poller, the UDP socket and a
//! timer, and the loop itself polls without blocking. The task yields after a few iterations, so
//! that a flood can't starve the protocol.

use std::future::poll_fn;
use std::io;
use std::os::fd::{AsRawFd as _, RawFd};
use std::pin::pin;
use std::sync::PoisonError;
use std::time::Duration;

use gms_core::{Timestamp, clock};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::time::{Instant, sleep};

use super::EventLoop;
use crate::limits::ITERATIONS_IN_A_ROW;

const DATAGRAM_OR_ERROR: Interest = Interest::READABLE.add(Interest::ERROR);

#[expect(
    deprecated,
    reason = "the loop's descriptors outlive these, and the successor of this call is unsafe"
)]
fn register(fd: RawFd, interest: Interest) -> io::Result<AsyncFd<RawFd>> {
    AsyncFd::with_interest(fd, interest)
}

impl EventLoop {
    /// Runs until the transport is closed.
    pub(crate) async fn run_as_task(mut self) {
        if let Err(error) = self.iterate_when_ready().await {
            self.fail(&error);
        }
    }

    async fn iterate_when_ready(&mut self) -> io::Result<()> {
        // The poller's descriptor is readable whenever one of its sockets is ready.
        let queue = register(self.poll.as_raw_fd(), Interest::READABLE)?;
        let udp = register(self.take_udp_from_queue()?, DATAGRAM_OR_ERROR)?;
        let (mut alarm, mut alarm_at) = (pin!(sleep(Duration::ZERO)), Timestamp::FAR_FUTURE);
        let mut needs_iteration = true;
        let shared = self.shared();
        shared.become_task();
        while !self.shared.is_closing() {
            if needs_iteration && self.run_iterations()? {
                tokio::task::yield_now().await;
                // Under constant load we never reach the `select!` that notices ICMP errors, so
                // assume that there are some.
                self.errors_left = true;
                continue;
            }
            let (deadline, now) = (self.deadline(), clock::now());
            if alarm_at <= now {
                // Tokio's timers pause while the machine is suspended, so this one may not have
                // fired.
                alarm_at = Timestamp::FAR_FUTURE;
            }
            // Most iterations postpone the deadline. An early wake-up costs less than resetting the
            // timer each time.
            if deadline < alarm_at {
                alarm.as_mut().reset(Instant::now() + deadline.since(now));
                alarm_at = deadline;
            }
            needs_iteration = true;
            tokio::select! {
                biased;
                // Clear readiness before the next iteration, so that an event during it is not
                // lost.
                ready = poll_fn(|context| queue.poll_read_ready(context)) => ready?.clear_ready(),
                () = &mut alarm, if alarm_at < Timestamp::FAR_FUTURE => alarm_at = Timestamp::FAR_FUTURE,
                ready = udp.ready(DATAGRAM_OR_ERROR) => {
                    // Fast path: deliver the datagrams without a full iteration.
                    let mut ready = ready?;
                    (self.datagrams_left, self.errors_left) = (true, ready.ready().is_error());
                    ready.clear_ready();
                    self.read_datagrams();
                    // `resumes` is set if connections that a full inbox paused (held) can go on.
                    self.resumes = self.shared.inbox.deliver(&mut self.iteration.arrived, self.streams.has_held());
                    needs_iteration = self.has_work();
                }
                // Last, so that a flood of commands can't keep datagrams waiting.
                () = shared.task_waker.notified() => {}
            }
        }
        Ok(())
    }

    /// Deregisters the UDP socket from mio. Tokio polls it directly, so a heartbeat passes one
    /// poller instead of two.
    fn take_udp_from_queue(&self) -> io::Result<RawFd> {
        let mut socket = self.shared.udp.write().unwrap_or_else(PoisonError::into_inner);
        let socket = socket.as_mut().expect("only the end of the loop closes the socket");
        self.poll.registry().deregister(socket)?;
        Ok(socket.as_raw_fd())
    }

    /// Runs a bounded number of iterations without blocking. Returns whether work is left.
    fn run_iterations(&mut self) -> io::Result<bool> {
        for _ in 0..ITERATIONS_IN_A_ROW {
            // Work that is left over has no new event, and may read a connection too.
            self.datagrams_left |= self.has_work() || self.streams.has_held();
            self.wait_and_iterate(Some(Duration::ZERO))?;
            if !self.has_work() {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
