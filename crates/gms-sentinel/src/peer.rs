//! The groups of a socket's peer. It is in this crate because the call needs `unsafe`.

use std::io;
use std::os::fd::{AsRawFd as _, BorrowedFd};

/// Returns the supplementary groups that the peer of a Unix socket had when it connected.
///
/// # Errors
///
/// This is no connected Unix socket, or the kernel is older than Linux 4.13.
pub fn peer_groups(socket: BorrowedFd<'_>) -> io::Result<Vec<u32>> {
    const GID_BYTES: usize = size_of::<libc::gid_t>();
    let mut groups: Vec<libc::gid_t> = vec![0; 64];
    loop {
        let mut bytes = libc::socklen_t::try_from(groups.len() * GID_BYTES).map_err(io::Error::other)?;
        let (socket, buffer) = (socket.as_raw_fd(), groups.as_mut_ptr().cast());
        // SAFETY: the kernel writes at most `bytes` bytes, which the buffer has, and keeps no pointer.
        let result = unsafe {
            libc::getsockopt(socket, libc::SOL_SOCKET, libc::SO_PEERGROUPS, buffer, &raw mut bytes)
        };
        let error = (result != 0).then(io::Error::last_os_error);
        // If the buffer is too short, the kernel says how long it must be.
        groups.resize(bytes as usize / GID_BYTES, 0);
        match error {
            None => return Ok(groups),
            Some(error) if error.raw_os_error() == Some(libc::ERANGE) => {}
            Some(error) => return Err(error),
        }
    }
}
