//! Copies this process, for the guardians of `gms lead`. It is in this crate because the call needs `unsafe`.

use std::io;

use rustix::process::Pid;

/// Makes a child that is a copy of this process. Returns its pid, and in the child `None`.
///
/// Call it before a second thread starts. The child has only the calling thread, and would wait for ever for a
/// lock that another one held. It also has all descriptors, and must close those that are not meant for it.
///
/// # Errors
///
/// The limit on processes is reached, or memory is short.
pub fn fork() -> io::Result<Option<Pid>> {
    // Only tests insist on it, because an emulator or a preloaded library may have a thread of its own.
    debug_assert_eq!(std::fs::read_dir("/proc/self/task").map_or(1, Iterator::count), 1);
    // SAFETY: the child gets a private copy of all memory, so it shares no object with its parent. The C library
    // holds its own locks during the call. Any other lock stays taken, so nothing half written is ever read.
    match unsafe { libc::fork() } {
        -1 => Err(io::Error::last_os_error()),
        pid => Ok(Pid::from_raw(pid)),
    }
}
