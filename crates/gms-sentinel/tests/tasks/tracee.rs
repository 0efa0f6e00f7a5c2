//! Holds a thread at a chosen moment of its death, as a debugger does, so that no test has to look in time.

use std::ffi::c_int;
use std::io;

use rustix::process::Pid;

/// A thread under `ptrace`. It goes on when this is dropped.
pub(crate) struct Tracee {
    thread: c_int,
    /// While the thread is held: the signal that it is about to get, or 0.
    held: Option<usize>,
}

impl Tracee {
    pub(crate) fn seize(thread: Pid) -> Self {
        let (thread, options) = (thread.as_raw_pid(), libc::PTRACE_O_TRACEEXIT as usize);
        // SAFETY: this request touches no memory.
        let result = unsafe { libc::ptrace(libc::PTRACE_SEIZE, thread, 0_usize, options) };
        assert_eq!(result, 0, "this test must trace its own child: {}", io::Error::last_os_error());
        Self { thread, held: None }
    }

    /// Lets it run until it is about to get this signal.
    pub(crate) fn hold_at_signal(&mut self, signal: c_int) {
        while self.next_stop() != (0, signal) {}
    }

    /// Lets it run until it ends. It has not yet let go of its memory and its descriptors then.
    pub(crate) fn hold_at_exit(&mut self) {
        while self.next_stop().0 != libc::PTRACE_EVENT_EXIT {}
    }

    /// The event and the signal with which it stops next.
    fn next_stop(&mut self) -> (c_int, c_int) {
        if let Some(signal) = self.held.take() {
            // SAFETY: this request touches no memory.
            unsafe { libc::ptrace(libc::PTRACE_CONT, self.thread, 0_usize, signal) };
        }
        let mut status = 0;
        // SAFETY: it writes the status to where it may.
        unsafe { libc::waitpid(self.thread, &raw mut status, libc::__WALL) };
        assert!(libc::WIFSTOPPED(status), "the thread ended too early, with status {status:#x}");
        let (event, signal) = (status >> 16, libc::WSTOPSIG(status));
        self.held = Some(if event == 0 { signal as usize } else { 0 });
        (event, signal)
    }
}

impl Drop for Tracee {
    fn drop(&mut self) {
        // SAFETY: this request touches no memory.
        while unsafe { libc::ptrace(libc::PTRACE_DETACH, self.thread, 0_usize, self.held.unwrap_or(0)) } != 0
        {
            // It was killed while it was held, and is on its way to its last stop.
            // SAFETY: it writes nothing, as the pointer is null.
            if unsafe { libc::waitpid(self.thread, std::ptr::null_mut(), libc::__WALL) } == -1 {
                return;
            }
        }
    }
}
