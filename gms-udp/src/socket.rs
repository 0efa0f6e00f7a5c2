//! Binds the UDP socket and the TCP listener to one port number, and sets the options of TCP
//! connections.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

pub(crate) use gms_net::socket::{RECEIVE_BUFFER_BYTES, SEND_BUFFER_BYTES, for_socket};
use gms_net::socket::{bind_udp, is_mapped, listen, local_addr};
use mio::net::{TcpListener, TcpStream, UdpSocket};
use socket2::{SockRef, TcpKeepalive};

use crate::error::{BindError, Protocol};
pub(crate) use crate::platform::set_cork;

/// Attempts to find a port that is free for both protocols, if the caller asked for port 0. Even
/// with half of all ports taken, they all fail only once in four billion.
const PORT_TRIES: u32 = 32;

/// How long sent bytes may stay unacknowledged before a connection is given up. Without it a
/// connection that went through a partition retries ever more rarely, for up to 15 minutes, while a
/// fresh one would work at once.
const UNACKNOWLEDGED_MAX: Duration = Duration::from_secs(5);

/// Idle time before a TCP keepalive probe on a watch, the connection that a peer holds to detect
/// our crash. A probe costs two small packets.
const KEEPALIVE_IDLE: Duration = Duration::from_mins(1);

/// Both sockets, bound to one port.
#[derive(Debug)]
pub(crate) struct Sockets {
    pub(crate) udp: UdpSocket,
    pub(crate) tcp: TcpListener,
    /// The address of both.
    pub(crate) addr: SocketAddr,
    /// Whether IPv4 travels over the IPv6 datagram socket.
    pub(crate) mapped: bool,
}

/// Binds both sockets to `addr`; port 0 takes one that is free for both.
pub(crate) fn bind(
    addr: SocketAddr,
    receive_buffer: usize,
    send_buffer: usize,
) -> Result<Sockets, BindError> {
    let tries = if addr.port() == 0 { PORT_TRIES } else { 1 };
    let mut failed = Vec::new();
    while failed.len() < tries as usize {
        let udp = bind_udp(addr, receive_buffer, send_buffer)
            .map_err(|e| BindError::from_io(addr, Protocol::Udp, &e))?;
        let bound = local_addr(&udp).map_err(|e| BindError::from_io(addr, Protocol::Udp, &e))?;
        match listen(bound) {
            Ok(tcp) => {
                let mapped = is_mapped(&udp, bound);
                let (udp, tcp) = (UdpSocket::from_std(udp.into()), TcpListener::from_std(tcp.into()));
                return Ok(Sockets { udp, tcp, addr: bound, mapped });
            }
            // Keep the socket open, so that the next attempt gets another port.
            Err(e) if e.kind() == io::ErrorKind::AddrInUse && addr.port() == 0 => failed.push(udp),
            Err(e) => return Err(BindError::from_io(bound, Protocol::Tcp, &e)),
        }
    }
    Err(BindError::NoCommonPort { addr, tries })
}

/// Disables Nagle's algorithm. Correctness does not depend on that, so errors are ignored.
pub(crate) fn set_nodelay(stream: &TcpStream) {
    let _ = stream.set_nodelay(true);
}

/// Sets `TCP_USER_TIMEOUT` where it exists. Outgoing liveness probes don't use it, because their
/// caller sets the deadline.
pub(crate) fn set_user_timeout(stream: &TcpStream) {
    crate::platform::set_user_timeout(stream, UNACKNOWLEDGED_MAX);
}

/// Makes the close of this connection discard all that the kernel has not delivered.
pub(crate) fn discard_at_close(stream: &TcpStream) {
    let _ = SockRef::from(stream).set_linger(Some(Duration::ZERO));
}

/// Enables TCP keepalive. Without it, an idle connection from a vanished host would stay open
/// forever.
pub(crate) fn enable_keepalive(stream: &TcpStream) {
    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE_IDLE);
    let _ = SockRef::from(stream).set_tcp_keepalive(&keepalive);
}

/// Returns whether the socket connected to itself. That can happen when it dials a local port in
/// the ephemeral range.
pub(crate) fn is_to_itself(stream: &TcpStream) -> bool {
    matches!((stream.local_addr(), stream.peer_addr()), (Ok(local), Ok(peer)) if local == peer)
}

#[cfg(test)]
mod tests {
    use socket2::{Domain, Socket, Type};

    use super::*;

    #[test]
    fn both_sockets_have_one_port_and_the_second_to_ask_for_it_is_told() {
        let first = bind("127.0.0.1:0".parse().unwrap(), 1 << 16, 1 << 16).unwrap();
        assert_eq!(first.udp.local_addr().unwrap(), first.addr);
        assert_eq!(first.tcp.local_addr().unwrap(), first.addr);
        assert_ne!(first.addr.port(), 0);
        let error = bind(first.addr, 1 << 16, 1 << 16).unwrap_err();
        assert_eq!(error, BindError::InUse { addr: first.addr, protocol: Protocol::Udp });
        drop(first.udp);
        let error = bind(first.addr, 1 << 16, 1 << 16).unwrap_err();
        assert_eq!(error, BindError::InUse { addr: first.addr, protocol: Protocol::Tcp });
    }

    //= docs/protocol.md#fd-21
    #[test]
    fn a_connection_to_itself_is_told_from_others() {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
        socket.bind(&"127.0.0.1:0".parse::<SocketAddr>().unwrap().into()).unwrap();
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let other = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        assert!(!is_to_itself(&TcpStream::from_std(other)));
        socket.connect(&socket.local_addr().unwrap()).unwrap();
        assert!(is_to_itself(&TcpStream::from_std(socket.into())));
    }
}
