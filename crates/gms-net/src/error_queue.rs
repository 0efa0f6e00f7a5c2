//! Reads ICMP "port unreachable" errors from a UDP socket's error queue (`IP_RECVERR`, Linux only).
//!
//! A host sends this error for a datagram to a closed port, which is an early hint that the peer
//! has crashed. An unconnected socket gets the error, and the datagram's destination, only through
//! this queue.

use std::io::{self, IoSliceMut};
use std::net::{IpAddr, SocketAddr, SocketAddrV4, SocketAddrV6};
use std::os::fd::{AsFd, AsRawFd};

use nix::libc::{sock_extended_err, sockaddr_in, sockaddr_in6};
use nix::sys::socket::{ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, setsockopt, sockopt};

/// The errno for "port unreachable". Other ICMP errors describe the route, not the process.
const CONNECTION_REFUSED: u32 = nix::libc::ECONNREFUSED.unsigned_abs();
/// The errno for a packet that has waited in vain for ARP or neighbour discovery.
const HOST_UNREACHABLE: u32 = nix::libc::EHOSTUNREACH.unsigned_abs();

/// Reads the error queue.
#[derive(Debug)]
pub struct ErrorReader {
    control: Vec<u8>,
}

impl ErrorReader {
    /// Enables the error queue of `socket`. A failure is only logged, because crashes are also
    /// detected in other ways.
    pub fn new(socket: &impl AsFd, is_v6: bool) -> Self {
        // A dual-stack socket needs both: IPv4 travels mapped, and its errors are those of IPv4.
        let v4 = setsockopt(socket, sockopt::Ipv4RecvErr, &true);
        let v6 = if is_v6 { setsockopt(socket, sockopt::Ipv6RecvErr, &true) } else { Ok(()) };
        if let Err(error) = v6.and(if is_v6 { Ok(()) } else { v4 }) {
            tracing::debug!(%error, "the kernel does not tell which datagrams find nobody");
        }
        Self { control: nix::cmsg_space!(sock_extended_err, sockaddr_in, sockaddr_in6, u32) }
    }

    /// Takes one error off the queue. Returns the datagram's destination if the error is "port
    /// unreachable".
    ///
    /// # Errors
    ///
    /// `WouldBlock` if the queue is empty, or the operating system's error.
    pub fn read(&mut self, socket: &impl AsRawFd) -> io::Result<Option<SocketAddr>> {
        self.read_with(socket, |_| {})
    }

    /// Like [`Self::read`], and calls `note_absent` if the error is "host unreachable".
    #[doc(hidden)]
    pub fn read_with(
        &mut self,
        socket: &impl AsRawFd,
        note_absent: impl Fn(IpAddr),
    ) -> io::Result<Option<SocketAddr>> {
        // The kernel also returns the original payload, which we don't need.
        let mut payload = [0_u8; 1];
        let mut slices = [IoSliceMut::new(&mut payload)];
        let (fd, flags) = (socket.as_raw_fd(), MsgFlags::MSG_ERRQUEUE);
        let message = recvmsg::<SockaddrStorage>(fd, &mut slices, Some(&mut self.control), flags)?;
        let mut refused = false;
        for control in message.cmsgs()? {
            if let ControlMessageOwned::Ipv4RecvErr(error, _) | ControlMessageOwned::Ipv6RecvErr(error, _) =
                control
            {
                refused |= error.ee_errno == CONNECTION_REFUSED;
                if error.ee_errno == HOST_UNREACHABLE
                    && let Some(to) = message.address.and_then(socket_addr)
                {
                    note_absent(to.ip());
                }
            }
        }
        Ok(if refused { message.address.and_then(socket_addr) } else { None })
    }
}

/// Converts an IPv4 or IPv6 address from the kernel's format. Returns `None` for other families.
#[inline] // Saves a copy of 128 bytes for each datagram.
pub fn socket_addr(addr: SockaddrStorage) -> Option<SocketAddr> {
    if let Some(v4) = addr.as_sockaddr_in() {
        return Some(SocketAddrV4::from(*v4).into());
    }
    addr.as_sockaddr_in6().map(|v6| SocketAddrV6::from(*v6).into())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use gms_core::clock;
    use gms_core::member::canonical;

    use super::*;

    fn reads_refusal(own: &str, dead: &str, sent_to: impl Fn(SocketAddr) -> SocketAddr) {
        let socket = crate::socket::bind_udp(own.parse().unwrap(), 1 << 16, 1 << 16).unwrap();
        let socket = std::net::UdpSocket::from(socket);
        let mut reader = ErrorReader::new(&socket, own.starts_with('['));
        let dead = std::net::UdpSocket::bind(dead).unwrap().local_addr().unwrap();
        assert!(reader.read(&socket).is_err(), "nothing is there before anything is sent");
        let until = clock::now() + Duration::from_secs(10);
        loop {
            // An error of the datagram before may be told instead of sending this one.
            let _ = socket.send_to(b"heartbeat", sent_to(dead));
            match reader.read(&socket) {
                Ok(to) => break assert_eq!(to.map(canonical), Some(dead)),
                Err(error) => assert!(clock::now() < until, "no error came back: {error}"),
            }
        }
    }

    //= docs/protocol.md#fd-30
    #[test]
    fn a_datagram_to_a_closed_port_comes_back_with_its_address() {
        reads_refusal("127.0.0.1:0", "127.0.0.1:0", |to| to);
    }

    //= docs/protocol.md#fd-30
    #[test]
    #[ignore = "needs IPv6"]
    fn a_datagram_to_a_closed_port_comes_back_over_ipv6() {
        reads_refusal("[::1]:0", "[::1]:0", |to| to);
        reads_refusal("[::]:0", "127.0.0.1:0", |to| crate::socket::for_socket(to, true));
    }
}
