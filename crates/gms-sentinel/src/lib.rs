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
//! # Privileges
//!
//! You may drop privileges after [`start`]. `ps` still shows the sentinel under the first user, but
//! a seccomp filter lets it do nothing except wait, signal your process and exit. Without seccomp,
//! a privileged process gets no sentinel.
//!
//! [`start`] also adds a thread to your process. The C library's `setuid` covers all threads. Calls
//! that cover only one, such as `capset`, must come before [`start`].
//!
//! # Limits
//!
//! - It needs Linux 5.9. Elsewhere, [`start`] returns an error and changes nothing.
//! - Before Linux 5.16, or without `/proc`, the sockets stay open during a core dump.
//! - If something kills both processes at once, the sockets may close as late as without it.
//! - Process 1 of a container can't die of a signal such as SIGABRT. It exits with 128 plus the
//!   signal's number instead, and with 134 if it hangs.
//! - It belongs to the process that called [`start`], not to forks of it. A daemon must call it after
//!   it has moved to the background.

#[cfg(all(target_os = "linux", not(gms_portable)))]
mod arguments;
#[cfg(all(target_os = "linux", not(gms_portable)))]
mod closer;
#[cfg(all(target_os = "linux", not(gms_portable)))]
mod descriptors;
#[cfg(all(target_os = "linux", not(gms_portable)))]
mod fatal;
#[cfg(all(target_os = "linux", not(gms_portable)))]
mod fork;
// Only for the guardians of `gms lead`.
#[cfg(all(target_os = "linux", not(gms_portable)))]
#[doc(hidden)]
pub mod kill;
#[cfg(all(target_os = "linux", not(gms_portable)))]
mod peer;
#[cfg(all(target_os = "linux", not(gms_portable)))]
mod priority;
#[cfg(all(target_os = "linux", not(gms_portable)))]
mod process;
#[cfg(all(target_os = "linux", not(gms_portable)))]
mod sandbox;

#[cfg(any(not(target_os = "linux"), gms_portable))]
mod process {
    use std::{io, time::Duration};

    pub(crate) fn start(_: Option<Duration>) -> io::Result<()> {
        Err(io::Error::new(io::ErrorKind::Unsupported, "this needs Linux"))
    }
}

use std::io;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

// Only for the title of `gms`.
#[cfg(all(target_os = "linux", not(gms_portable)))]
#[doc(hidden)]
pub use arguments::replace_arguments;
// Only for the children of `gms`.
#[cfg(all(target_os = "linux", not(gms_portable)))]
#[doc(hidden)]
pub use descriptors::close_all_on_exec;
// Only for the guardians of `gms lead`.
#[cfg(all(target_os = "linux", not(gms_portable)))]
#[doc(hidden)]
pub use fork::fork;
// Only for the socket of `gms run`.
#[cfg(all(target_os = "linux", not(gms_portable)))]
#[doc(hidden)]
pub use peer::peer_groups;
#[cfg(all(target_os = "linux", not(gms_portable)))]
pub use priority::set_realtime_priority;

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
    process::start(hang_timeout)?;
    #[cfg(all(target_os = "linux", not(gms_portable)))]
    fatal::catch_signals();
    Ok(())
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
