//! Closes the sockets of a process at the moment it dies, however much memory it holds.
//!
//! Linux frees the memory of a dead process before it closes its sockets. For 8 GiB that takes half
//! a second, and until then others see open connections and an open port. A core dump takes even
//! longer. One line, called once, changes that:
//!
//! ```no_run
//! if let Err(error) = gms_sentinel::start(None) {
//!     eprintln!("this program runs without a sentinel: {error}");
//! }
//! ```
//!
//! # How it works
//!
//! The sentinel is a tiny process that shares the memory of yours, as a thread would. When your
//! process dies, the memory is still in use, so the kernel has nothing to free and closes the sockets
//! at once. The sentinel ends right after it, and that frees the memory.
//!
//! Two more things can keep sockets open, and the sentinel helps with both:
//!
//! - **Core dumps.** When a fatal signal ends the process, its descriptors close as soon as the
//!   kernel has stopped all its threads. They do not wait for the dump.
//! - **Hangs.** With a hang timeout, the process shows that it works ([`Pulse`]). If that stops, the
//!   sentinel kills it.
//!
//! # Limits
//!
//! - It needs Linux 5.9. Elsewhere, [`start`] returns an error and changes nothing.
//! - Before Linux 5.16, or without `/proc`, the sockets stay open during a core dump.
//! - If something kills both processes at once, the sockets may close as late as without it.
//! - It belongs to the process that called [`start`], not to forks of it. A daemon must call it after
//!   it has moved to the background.

#[cfg(target_os = "linux")]
mod closer;
#[cfg(target_os = "linux")]
mod fatal;
#[cfg(target_os = "linux")]
mod process;

#[cfg(not(target_os = "linux"))]
mod process {
    use std::{io, time::Duration};

    pub(crate) fn start(_: Option<Duration>) -> io::Result<()> {
        Err(io::Error::new(io::ErrorKind::Unsupported, "this needs Linux"))
    }
}

use std::io;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

/// Counts signs of life; 0 while none are expected. The sentinel reads it in the shared memory.
static BEATS: AtomicU32 = AtomicU32::new(0);

/// Starts the sentinel of this process.
///
/// With `hang_timeout`, it kills the process when a [`Pulse`] has stopped for that long. Choose a
/// time that is longer than any pause on a busy machine.
///
/// # Errors
///
/// This system is not Linux, the kernel is too old, a sandbox forbids what the sentinel needs, or
/// the process has one already. The program can go on without it.
pub fn start(hang_timeout: Option<Duration>) -> io::Result<()> {
    process::start(hang_timeout)
}

/// Shows the sentinel that the process works. When it is dropped, no more beats are expected.
#[derive(Debug, Default)]
pub struct Pulse;

impl Pulse {
    /// Says that the process works. After the first beat, the next one must come within the hang
    /// timeout.
    pub fn beat(&self) {
        BEATS.fetch_add(1, Ordering::Relaxed);
    }
}

impl Drop for Pulse {
    fn drop(&mut self) {
        BEATS.store(0, Ordering::Relaxed);
    }
}
