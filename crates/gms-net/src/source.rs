//! Makes a member's traffic leave from the member's own address.
//!
//! Left alone, the kernel picks a source address from its routes. On a host with several addresses,
//! that may be one which the peers' firewalls don't admit, or a temporary one that expires under an
//! open connection. So each connection binds to the member's address first, and each datagram from
//! a wildcard socket names it.
//!
//! The kernel still chooses where that address can't serve: for a peer of the other IP family,
//! between loopback and the network, and behind NAT, where the host does not have the address.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream};
use std::os::fd::AsFd;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use socket2::{Domain, Socket, Type};

use crate::socket::cap_segments;

/// How long a TCP dial may stay unanswered before a second one starts beside it, as in RFC 8305. Linux
/// itself repeats a lost SYN only after a second.
pub const SPARE_AFTER: Duration = Duration::from_millis(250);

/// The address from which a transport sends.
#[derive(Debug)]
pub struct Source {
    /// The address of the transport's sockets, unless that is a wildcard.
    bound: Option<IpAddr>,
    /// The address that the member has chosen for a wildcard.
    chosen: Mutex<Option<IpAddr>>,
}

impl Source {
    /// Creates the source of a transport that is bound to `bound`.
    pub fn new(bound: IpAddr) -> Self {
        let bound = Some(bound.to_canonical()).filter(|ip| !ip.is_unspecified());
        Self { bound, chosen: Mutex::new(None) }
    }

    /// Sets the member's address. It has no effect unless the transport is bound to a wildcard.
    pub fn choose(&self, ip: Option<IpAddr>) {
        let ip = if self.bound.is_none() { ip.map(|ip| ip.to_canonical()) } else { None };
        *self.chosen.lock().unwrap_or_else(PoisonError::into_inner) = ip;
    }

    /// The address that datagrams from the transport's own socket must name, where it [`serves`].
    pub fn chosen(&self) -> Option<IpAddr> {
        *self.chosen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The local address for a new socket that talks to `to`. Its port is 0.
    //= docs/protocol.md#wr-23
    pub fn towards(&self, to: SocketAddr) -> SocketAddr {
        let any = if to.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        let own = self.bound.or_else(|| self.chosen());
        let own = own.filter(|ip| serves(*ip, to) && ip.is_ipv4() == to.is_ipv4());
        SocketAddr::new(own.unwrap_or(any), 0)
    }

    /// Starts a TCP connection to `to`, without waiting for it.
    ///
    /// # Errors
    ///
    /// The attempt failed at once.
    pub fn connect(&self, to: SocketAddr) -> io::Result<TcpStream> {
        let socket = Socket::new(Domain::for_address(to), Type::STREAM, None)?;
        // Let `connect` pick the port. A port that `bind` picks is closed to all other
        // destinations, also during TIME_WAIT, so many short connections would use them up.
        crate::platform::defer_port(&socket);
        self.start(socket, to)
    }

    /// Binds `socket`, and starts to connect it.
    pub(crate) fn start(&self, socket: Socket, to: SocketAddr) -> io::Result<TcpStream> {
        socket.set_nonblocking(true)?;
        cap_segments(&socket, to.ip());
        socket.bind(&self.towards(to).into())?;
        match rustix::net::connect(&socket, &to) {
            Ok(()) | Err(Errno::INPROGRESS) => Ok(socket.into()),
            Err(error) => Err(error.into()),
        }
    }
}

/// Returns whether a connection that was started has been accepted or has failed. It keeps its error.
pub fn is_dial_over(stream: &impl AsFd) -> bool {
    poll(&mut [PollFd::new(stream, PollFlags::OUT)], Some(&Timespec::default())) == Ok(1)
}

/// Returns whether `from` can be the source of a packet to `to`.
pub fn serves(from: IpAddr, to: SocketAddr) -> bool {
    let to = to.ip().to_canonical();
    // A link-local address means nothing without its interface.
    let is_link_local = |ip| matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local());
    from.is_ipv4() == to.is_ipv4()
        && from.is_loopback() == to.is_loopback()
        && !is_link_local(from)
        && !is_link_local(to)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    //= docs/protocol.md#wr-23
    fn the_kernel_chooses_only_where_it_must() {
        for (bound, chosen, to, from) in [
            ("10.0.0.2", None, "10.0.0.9:1", "10.0.0.2"),
            ("10.0.0.2", Some("10.0.0.3"), "10.0.0.9:1", "10.0.0.2"),
            ("::", Some("10.0.0.3"), "10.0.0.9:1", "10.0.0.3"),
            ("::", Some("fd00::3"), "[fd00::9]:1", "fd00::3"),
            ("::", Some("fd00::3"), "10.0.0.9:1", "0.0.0.0"),
            ("::", Some("10.0.0.3"), "[fd00::9]:1", "::"),
            ("0.0.0.0", None, "10.0.0.9:1", "0.0.0.0"),
            ("0.0.0.0", Some("127.0.0.1"), "10.0.0.9:1", "0.0.0.0"),
            ("0.0.0.0", Some("10.0.0.3"), "127.0.0.1:1", "0.0.0.0"),
        ] {
            let source = Source::new(bound.parse().unwrap());
            source.choose(chosen.map(|ip| ip.parse().unwrap()));
            assert_eq!(source.towards(to.parse().unwrap()).ip().to_string(), from, "{bound} to {to}");
        }
    }
}
