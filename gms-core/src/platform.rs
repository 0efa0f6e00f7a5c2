//! The clock, the kernel's timers and reserved disk space, on Linux and elsewhere.
//!
//! Each crate keeps such differences in a module of this name. `--cfg gms_portable` selects the
//! code for other systems on Linux too, so that tests can run it. It is not a Cargo feature,
//! because `--all-features` or another crate could then weaken a Linux build.

pub(crate) use system::*;

/// Whether this build uses what only Linux has.
pub const IS_LINUX: bool = cfg!(all(target_os = "linux", not(gms_portable)));

#[cfg(all(target_os = "linux", not(gms_portable)))]
mod system {
    use std::os::fd::OwnedFd;
    use std::time::Duration;

    use rustix::time::{Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec};
    use tokio::io::Interest;
    use tokio::io::unix::AsyncFd;

    use crate::time::Timestamp;

    /// The time since the machine started, sleep included.
    pub(crate) fn uptime() -> Duration {
        rustix::time::clock_gettime(rustix::time::ClockId::Boottime).try_into().unwrap_or_default()
    }

    /// Gives `file` the disk space for its first `bytes`, and keeps its length.
    pub(crate) fn allocate(file: &std::fs::File, bytes: u64) -> std::io::Result<()> {
        Ok(rustix::fs::fallocate(file, rustix::fs::FallocateFlags::KEEP_SIZE, 0, bytes)?)
    }

    /// A `timerfd`.
    #[derive(Debug)]
    pub(crate) struct WakeTimer {
        fd: AsyncFd<OwnedFd>,
        set_for: Option<Timestamp>,
    }

    impl WakeTimer {
        #[expect(
            deprecated,
            reason = "AsyncFd is sound for an OwnedFd, and the successor of this call is unsafe"
        )]
        pub(crate) fn new() -> Option<Self> {
            let flags = TimerfdFlags::CLOEXEC | TimerfdFlags::NONBLOCK;
            let fd = rustix::time::timerfd_create(TimerfdClockId::Boottime, flags).ok()?;
            Some(Self { fd: AsyncFd::with_interest(fd, Interest::READABLE).ok()?, set_for: None })
        }

        /// Sleeps for `span`, unless the timer is already set for `deadline`. Returns `None` on a
        /// system error.
        pub(crate) async fn sleep(&mut self, deadline: Timestamp, span: Duration) -> Option<()> {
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

    /// Creates a timer that kills this process, and returns the function that sets or clears it.
    pub(crate) fn kill_timer() -> Result<impl FnMut(Option<Timestamp>), String> {
        use nix::sys::signal::{SigEvent, SigevNotify, Signal};
        use nix::sys::timer::{Expiration, Timer, TimerSetTimeFlags};
        use nix::time::ClockId;

        if std::process::id() == 1 {
            return Err(
                "process 1 survives its own SIGKILL: start it under an init, as with `docker run --init`"
                    .into(),
            );
        }
        let event = SigEvent::new(SigevNotify::SigevSignal { signal: Signal::SIGKILL, si_value: 0 });
        let mut timer = Timer::new(ClockId::CLOCK_BOOTTIME, event)
            .map_err(|error| format!("timer_create failed ({error}): check `ulimit -i` and the sandbox"))?;
        let mut set = move |deadline: Option<Timestamp>| {
            // Zero clears the timer.
            let since_boot = deadline.map_or_default(|at| at.since(Timestamp::ZERO));
            timer.set(Expiration::OneShot(since_boot.into()), TimerSetTimeFlags::TFD_TIMER_ABSTIME)
        };
        set(None).map_err(|error| format!("timer_settime failed ({error}): check the sandbox"))?;
        Ok(move |deadline| {
            if set(deadline).is_err() {
                // This fails only if a sandbox was tightened after the start. The process must not
                // continue unguarded.
                std::process::abort();
            }
        })
    }
}

#[cfg(any(not(target_os = "linux"), gms_portable))]
mod system {
    use std::time::Duration;

    use nix::libc;
    use nix::time::ClockId;

    use crate::time::Timestamp;

    /// The time since the machine started. On macOS, that includes sleep.
    pub(crate) fn uptime() -> Duration {
        let clock = cfg_select! {
            // Apple's `CLOCK_MONOTONIC` can step back: https://github.com/erlang/otp/pull/5825.
            target_vendor = "apple" => libc::CLOCK_MONOTONIC_RAW,
            any(target_os = "linux", target_os = "android") => libc::CLOCK_BOOTTIME,
            _ => libc::CLOCK_MONOTONIC,
        };
        ClockId::from_raw(clock).now().expect("the system has this clock").into()
    }

    pub(crate) fn allocate(_: &std::fs::File, _: u64) -> std::io::Result<()> {
        Err(std::io::ErrorKind::Unsupported.into())
    }

    /// There is no `timerfd`, so the event loop uses Tokio's timers.
    #[derive(Debug)]
    pub(crate) enum WakeTimer {}

    impl WakeTimer {
        pub(crate) fn new() -> Option<Self> {
            None
        }

        pub(crate) async fn sleep(&self, _: Timestamp, _: Duration) -> Option<()> {
            match *self {}
        }
    }

    pub(crate) fn kill_timer() -> Result<fn(Option<Timestamp>), String> {
        Err("it needs Linux".into())
    }
}
