//! SIGKILL from the kernel, with no process left to send it. It is in this crate because the calls need `unsafe`.

use std::io;
use std::mem::MaybeUninit;
use std::os::fd::{AsRawFd as _, BorrowedFd};
use std::time::Duration;

/// `F_SETSIG` of `asm-generic/fcntl.h`, which `libc` lacks.
const F_SETSIG: libc::c_int = 10;

/// A timer that kills this process, even if it is stopped. Process 1 of a PID namespace ignores it.
#[derive(Debug)]
pub struct KillTimer(libc::timer_t);

impl KillTimer {
    /// A timer that is not set.
    ///
    /// # Errors
    ///
    /// A sandbox forbids it, or the limit on pending signals is reached: see `timer_create(2)`.
    pub fn new() -> io::Result<Self> {
        // SAFETY: zero is valid for every field.
        let mut event: libc::sigevent = unsafe { MaybeUninit::zeroed().assume_init() };
        (event.sigev_notify, event.sigev_signo) = (libc::SIGEV_SIGNAL, libc::SIGKILL);
        let mut timer = std::ptr::null_mut();
        // SAFETY: both pointers come from references, and the kernel keeps neither.
        check(unsafe { libc::timer_create(libc::CLOCK_BOOTTIME, &raw mut event, &raw mut timer) })?;
        Ok(Self(timer))
    }

    /// Sets it to this time of `CLOCK_BOOTTIME`, with one system call.
    ///
    /// # Errors
    ///
    /// A sandbox forbids it.
    pub fn set(&self, since_boot: Duration) -> io::Result<()> {
        // SAFETY: zero is valid for every field.
        let mut time: libc::itimerspec = unsafe { MaybeUninit::zeroed().assume_init() };
        time.it_value.tv_sec = i32::try_from(since_boot.as_secs()).unwrap_or(i32::MAX).into();
        // Zero would stop the timer.
        time.it_value.tv_nsec = since_boot.subsec_nanos().max(1).cast_signed().into();
        // SAFETY: the timer exists until `drop`, and the kernel only reads `time`.
        check(unsafe {
            libc::timer_settime(self.0, libc::TIMER_ABSTIME, &raw const time, std::ptr::null_mut())
        })
    }
}

impl Drop for KillTimer {
    fn drop(&mut self) {
        // SAFETY: the timer exists, and is not used again.
        unsafe { libc::timer_delete(self.0) };
    }
}

/// Makes the kernel signal `owner` when the peer of `socket` closes or writes. A negative number names a process group.
///
/// The kernel remembers the process or group itself, so a later user of its number is safe.
///
/// # Errors
///
/// There is no such process or group, or a sandbox forbids it: see `F_SETOWN` in `fcntl(2)`.
pub fn signal_on_hangup(socket: BorrowedFd<'_>, owner: i32, signal: i32) -> io::Result<()> {
    [(libc::F_SETOWN, owner), (F_SETSIG, signal), (libc::F_SETFL, libc::O_ASYNC)].into_iter().try_for_each(
        // SAFETY: each of these commands takes an `int`, and touches no memory.
        |(command, value)| check(unsafe { libc::fcntl(socket.as_raw_fd(), command, value) }),
    )
}

fn check(result: libc::c_int) -> io::Result<()> {
    if result == -1 { Err(io::Error::last_os_error()) } else { Ok(()) }
}
