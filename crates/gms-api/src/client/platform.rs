//! Shows a member which process to watch for proof of death. Only Linux can do that.

use std::io;

use tokio::net::UnixStream;

#[cfg(all(target_os = "linux", not(gms_portable)))]
pub(super) fn send_pidfd(stream: &UnixStream) -> io::Result<()> {
    use std::io::IoSlice;
    use std::mem::MaybeUninit;
    use std::os::fd::AsFd as _;

    use rustix::net::{SendAncillaryBuffer, SendAncillaryMessage, SendFlags, sendmsg};
    use rustix::process::{PidfdFlags, getpid, pidfd_open};

    let pidfd = pidfd_open(getpid(), PidfdFlags::empty())?;
    let attached = [pidfd.as_fd()];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    control.push(SendAncillaryMessage::ScmRights(&attached));
    // hyper can't attach descriptors, and servers skip an empty line before a request (RFC 9112, 2.2).
    sendmsg(stream, &[IoSlice::new(b"\r\n")], &mut control, SendFlags::NOSIGNAL)?;
    Ok(())
}

#[cfg(any(not(target_os = "linux"), gms_portable))]
pub(super) fn send_pidfd(_: &UnixStream) -> io::Result<()> {
    Err(io::Error::new(io::ErrorKind::Unsupported, "a proof needs Linux: claim without a proof"))
}
