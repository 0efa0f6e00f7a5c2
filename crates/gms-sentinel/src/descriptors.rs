//! Keeps inherited descriptors from a process's children. It is in this crate because the calls need `unsafe`.

use std::ffi::{c_int, c_uint};
use std::io;

use crate::process::close_range;

/// Marks all descriptors but the standard streams as close-on-exec. They stay open in this process.
///
/// # Errors
///
/// Linux is older than 5.11, and `/proc` is missing.
pub fn close_all_on_exec() -> io::Result<()> {
    if close_range(3, c_uint::MAX, libc::CLOSE_RANGE_CLOEXEC).is_ok() {
        return Ok(());
    }
    for entry in std::fs::read_dir("/proc/self/fd")? {
        let number = entry?.file_name().to_str().and_then(|name| name.parse::<c_int>().ok());
        if let Some(descriptor @ 3..) = number {
            // SAFETY: it touches no memory, and closes nothing. It fails only for a descriptor that is gone.
            unsafe { libc::fcntl(descriptor, libc::F_SETFD, libc::FD_CLOEXEC) };
        }
    }
    Ok(())
}
