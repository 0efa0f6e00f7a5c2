//! The socket calls that only Linux has, and what other systems use instead.

#[cfg(all(target_os = "linux", not(gms_portable)))]
mod linux;

use std::io;
use std::net::SocketAddr;
use std::os::fd::{BorrowedFd, OwnedFd};

#[cfg(all(target_os = "linux", not(gms_portable)))]
pub(crate) use linux::*;
#[cfg(any(not(target_os = "linux"), gms_portable))]
pub(crate) use portable::*;

/// Maximum number of datagrams per system call. Each datagram needs its own buffer, and 32 already
/// save up to 97 % of the calls.
pub const BATCH: usize = 32;

/// Opens a socket of `sock_diag(7)`.
///
/// `gms_portable` keeps it, because most tests of the portable code run members without a key.
#[cfg(target_os = "linux")]
pub(crate) fn sock_diag() -> io::Result<OwnedFd> {
    use rustix::net::{AddressFamily, SocketFlags, SocketType, netlink, socket_with};
    Ok(socket_with(
        AddressFamily::NETLINK,
        SocketType::DGRAM,
        SocketFlags::CLOEXEC,
        Some(netlink::SOCK_DIAG),
    )?)
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn sock_diag() -> io::Result<OwnedFd> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Whether the kernel reports a peer's process even for a Unix socket that has no peer.
#[cfg(target_os = "linux")]
pub(crate) fn invents_peers() -> bool {
    use nix::sys::socket::{getsockopt, sockopt::PeerCredentials};
    let Ok(socket) = std::os::unix::net::UnixDatagram::unbound() else { return false };
    getsockopt(&socket, PeerCredentials).is_ok_and(|peer| peer.pid() != 0)
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn invents_peers() -> bool {
    false
}

fn send_first<'a>(
    socket: BorrowedFd<'_>,
    mut datagrams: impl Iterator<Item = (SocketAddr, &'a [u8])>,
) -> io::Result<usize> {
    let Some((to, bytes)) = datagrams.next() else { return Ok(0) };
    rustix::net::sendto(socket, bytes, rustix::net::SendFlags::empty(), &to)?;
    Ok(1)
}

#[cfg(any(test, not(target_os = "linux"), gms_portable))]
pub(crate) fn read_one_by_one<'a>(
    socket: BorrowedFd<'_>,
    slots: impl Iterator<Item = &'a mut [u8]>,
    arrived: &mut Vec<(Option<SocketAddr>, usize)>,
) -> io::Result<bool> {
    for slot in slots {
        match rustix::net::recvfrom(socket, slot, rustix::net::RecvFlags::empty()) {
            Ok((length, _, from)) => arrived.push((from.and_then(|it| it.try_into().ok()), length)),
            Err(error) if arrived.is_empty() => return Err(error.into()),
            Err(error) => return Ok(error != rustix::io::Errno::WOULDBLOCK),
        }
    }
    Ok(true)
}

#[cfg(any(not(target_os = "linux"), gms_portable))]
pub(crate) mod portable {
    use std::net::IpAddr;
    use std::os::fd::AsFd;

    use super::{BorrowedFd, SocketAddr, io};

    #[derive(Debug)]
    pub(crate) struct Receiver {
        pub(crate) overflows: usize,
    }

    impl Receiver {
        pub(crate) fn new(_: BorrowedFd<'_>) -> Self {
            Self { overflows: 0 }
        }

        pub(crate) fn read<'a>(
            &self,
            socket: BorrowedFd<'_>,
            slots: impl Iterator<Item = &'a mut [u8]>,
            arrived: &mut Vec<(Option<SocketAddr>, usize)>,
        ) -> io::Result<bool> {
            super::read_one_by_one(socket, slots, arrived)
        }
    }

    /// The kernel chooses the source address.
    pub(crate) fn send_some<'a>(
        socket: BorrowedFd<'_>,
        _: Option<IpAddr>,
        datagrams: impl Iterator<Item = (SocketAddr, &'a [u8])>,
    ) -> io::Result<usize> {
        super::send_first(socket, datagrams)
    }

    pub(crate) fn defer_port(_: &impl AsFd) {}

    pub(crate) fn disconnect(_: &impl AsFd) {}

    /// A queue that is always empty.
    #[derive(Debug)]
    #[non_exhaustive]
    pub struct ErrorReader;

    impl ErrorReader {
        /// Leaves the socket as it is.
        pub fn new(_: &impl AsFd, _is_v6: bool) -> Self {
            Self
        }

        #[doc(hidden)]
        pub fn read_with(
            &mut self,
            socket: &impl AsFd,
            _: impl Fn(IpAddr),
        ) -> io::Result<Option<SocketAddr>> {
            self.read(socket)
        }

        /// Fails with `WouldBlock`.
        pub fn read(&mut self, _: &impl AsFd) -> io::Result<Option<SocketAddr>> {
            Err(io::ErrorKind::WouldBlock.into())
        }
    }
}
