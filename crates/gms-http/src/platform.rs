//! The socket calls that only Linux has, and what other systems use instead.

pub(crate) use system::*;

#[cfg(all(target_os = "linux", not(gms_portable)))]
mod system {
    use std::io::{self, IoSliceMut};
    use std::mem::MaybeUninit;
    use std::os::fd::{AsFd, OwnedFd};

    use nix::sys::socket::{getsockopt, setsockopt, sockopt};
    use rustix::net::{
        RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SocketFlags, accept_with, recvmsg,
    };

    /// Accepts a connection that does not block, and that no child inherits.
    pub(crate) fn accept(listener: &OwnedFd) -> io::Result<OwnedFd> {
        Ok(accept_with(listener, SocketFlags::CLOEXEC | SocketFlags::NONBLOCK)?)
    }

    /// Reads from a Unix socket. Returns the number of bytes, and a descriptor that came with them.
    pub(crate) fn receive(socket: &impl AsFd, bytes: &mut [u8]) -> io::Result<(usize, Option<OwnedFd>)> {
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
        let mut control = RecvAncillaryBuffer::new(&mut space);
        let count =
            recvmsg(socket, &mut [IoSliceMut::new(bytes)], &mut control, RecvFlags::CMSG_CLOEXEC)?.bytes;
        match control.drain().next() {
            Some(RecvAncillaryMessage::ScmRights(mut sent)) => Ok((count, sent.next())),
            _ => Ok((count, None)),
        }
    }

    pub(crate) fn peer_pidfd(socket: &impl AsFd) -> nix::Result<OwnedFd> {
        getsockopt(socket, sockopt::PeerPidfd)
    }

    pub(crate) fn cap_segments(listener: &impl AsFd, bytes: u32) {
        let _ = setsockopt(listener, sockopt::TcpMaxSeg, &bytes);
    }

    /// Makes the kernel end a connection whose peer has accepted no data for this long.
    pub(crate) fn set_user_timeout(stream: &impl AsFd, millis: u32) {
        let _ = rustix::net::sockopt::set_tcp_user_timeout(stream, millis);
    }
}

#[cfg(any(not(target_os = "linux"), gms_portable))]
mod system {
    use std::io;
    use std::os::fd::{AsFd, OwnedFd};

    use rustix::io::{FdFlags, fcntl_setfd, ioctl_fionbio};

    pub(crate) fn accept(listener: &OwnedFd) -> io::Result<OwnedFd> {
        let socket = rustix::net::accept(listener)?;
        fcntl_setfd(&socket, FdFlags::CLOEXEC)?;
        ioctl_fionbio(&socket, true)?;
        Ok(socket)
    }

    /// Only a proof of death needs a descriptor.
    pub(crate) fn receive(socket: &impl AsFd, bytes: &mut [u8]) -> io::Result<(usize, Option<OwnedFd>)> {
        Ok((rustix::io::read(socket, bytes)?, None))
    }

    pub(crate) fn peer_pidfd(_: &impl AsFd) -> nix::Result<OwnedFd> {
        Err(nix::Error::ENOPROTOOPT)
    }

    /// macOS refuses this limit before a connection is open.
    pub(crate) fn cap_segments(_: &impl AsFd, _: u32) {}

    pub(crate) fn set_user_timeout(_: &impl AsFd, _: u32) {}
}
