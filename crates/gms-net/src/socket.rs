//! Socket helpers for both transports: dual-stack binding, buffers that outlast a pause of the
//! process, and retries for transient errors.

use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr, SocketAddrV6};
use std::time::Duration;

use socket2::{Domain, Socket, Type};

/// Requested size of the UDP receive buffer. Linux caps it at `net.core.rmem_max`.
///
/// The kernel charges about 832 bytes per heartbeat, so its default holds 256. With 128 members, a
/// pause of over two heartbeat intervals would lose some. This size, which the kernel doubles,
/// holds about 10 000.
pub const RECEIVE_BUFFER_BYTES: usize = 4 << 20;

/// Requested size of the UDP send buffer. Packets to a vanished host wait in it for address
/// resolution, up to 208 KiB per host. Once it is half full, silent hosts get fewer packets.
pub const SEND_BUFFER_BYTES: usize = 4 << 20;

/// Maximum retries of one send after `ECONNREFUSED`.
///
/// That error reports an earlier datagram to a closed port. The kernel queues such errors, and each
/// time another thread reads one, the next can fail a send. So a send may fail once per queued
/// error, and a queue of [`RECEIVE_BUFFER_BYTES`] holds about this many.
const REFUSED_RETRIES_MAX: usize = 10_000;

/// Maximum retries after other errors. It is low because they may concern this datagram, which may
/// have no route.
const ERROR_RETRIES_MAX: usize = 4;

/// The largest TCP segment. With its headers it is smaller than our largest datagram, so it passes
/// wherever datagrams do.
const SEGMENT_BYTES_MAX: u32 = 1024;

/// The listen backlog, which holds a burst of one connection from each member of a large cluster.
const BACKLOG: i32 = 1024;

/// Binds a non-blocking UDP socket to `addr`. `[::]` also accepts IPv4.
///
/// # Errors
///
/// The operating system's error.
pub fn bind_udp(addr: SocketAddr, receive_buffer: usize, send_buffer: usize) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(addr), Type::DGRAM, None)?;
    prepare(&socket, addr)?;
    // Smaller buffers still work. The kernel caps the sizes silently, so read the result back.
    let _ = socket.set_recv_buffer_size(receive_buffer);
    let _ = socket.set_send_buffer_size(send_buffer);
    let held = socket.recv_buffer_size().unwrap_or(0);
    if held < receive_buffer {
        tracing::info!(
            asked = receive_buffer,
            held,
            "the receive buffer of datagrams is smaller than asked: raise net.core.rmem_max"
        );
    }
    socket.bind(&addr.into())?;
    Ok(socket)
}

/// Opens a non-blocking TCP listener at `addr`. `[::]` also accepts IPv4.
///
/// # Errors
///
/// The operating system's error.
#[doc(hidden)]
pub fn listen(addr: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(addr), Type::STREAM, None)?;
    prepare(&socket, addr)?;
    // A restart must not wait for connections of the last run that linger in TIME_WAIT. (On Windows
    // the option means something else: it would let a second process take the port.)
    #[cfg(not(windows))]
    socket.set_reuse_address(true)?;
    cap_segments(&socket, addr.ip());
    socket.bind(&addr.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket)
}

/// Limits the TCP segments of a socket that will listen at `ip`, or connect to it.
///
/// A tunnel may drop large packets without an ICMP error. A connection then opens, and hangs at its
/// first large message. The handshake announces the limit, so it holds in both directions, even if
/// only one end sets it.
//= docs/protocol.md#wr-24
pub(crate) fn cap_segments(socket: &Socket, ip: IpAddr) {
    if !ip.to_canonical().is_loopback() {
        // Without the limit, connections still work on most paths.
        let _ = socket.set_tcp_mss(SEGMENT_BYTES_MAX);
    }
}

/// Makes `socket` non-blocking, and dual-stack if `addr` is `[::]`.
///
/// # Errors
///
/// The operating system's error.
pub fn prepare(socket: &Socket, addr: SocketAddr) -> io::Result<()> {
    if addr.is_ipv6() {
        let dual = addr.ip() == Ipv6Addr::UNSPECIFIED;
        socket.set_only_v6(!dual)?;
    }
    socket.set_nonblocking(true)
}

/// The local address to which `socket` is bound.
///
/// # Errors
///
/// The operating system's error.
pub fn local_addr(socket: &Socket) -> io::Result<SocketAddr> {
    socket.local_addr()?.as_socket().ok_or_else(|| io::ErrorKind::AddrNotAvailable.into())
}

/// Returns whether the socket is dual-stack, and so needs IPv4-mapped addresses.
pub fn is_mapped(socket: &Socket, bound: SocketAddr) -> bool {
    bound.ip() == Ipv6Addr::UNSPECIFIED && !socket.only_v6().unwrap_or(true)
}

/// Converts an IPv4 destination to its IPv4-mapped form if the socket is dual-stack (`mapped`).
pub fn for_socket(to: SocketAddr, mapped: bool) -> SocketAddr {
    match to {
        SocketAddr::V4(v4) if mapped => SocketAddrV6::new(v4.ip().to_ipv6_mapped(), v4.port(), 0, 0).into(),
        to => to,
    }
}

/// Caps a limit on incoming connections at half of the process's file descriptors. A flood then
/// can't take the descriptors that outgoing liveness checks need.
pub fn incoming_max(asked: usize) -> usize {
    if let Ok((soft, _)) = nix::sys::resource::getrlimit(nix::sys::resource::Resource::RLIMIT_NOFILE) {
        let half = usize::try_from(soft / 2).unwrap_or(usize::MAX).max(1);
        return asked.min(half);
    }
    asked
}

/// Retries for an address in use. A killed process releases its port within milliseconds, or later
/// on a loaded machine.
const BIND_TRIES: u32 = 10;
const BIND_AGAIN_AFTER: Duration = Duration::from_millis(25);

/// Calls `bind`, and retries for 250 ms while the address is in use. Needs tokio's timer. A killed
/// process holds its port briefly, so an immediate restart would otherwise fail.
///
/// # Errors
///
/// Those of `bind`.
pub async fn bind_with_retries<T, E>(
    bind: impl Fn() -> Result<T, E>,
    is_in_use: impl Fn(&E) -> bool,
) -> Result<T, E> {
    for _ in 0..BIND_TRIES {
        match bind() {
            Err(error) if is_in_use(&error) => tokio::time::sleep(BIND_AGAIN_AFTER).await,
            done => return done,
        }
    }
    bind()
}

/// Calls `send`, and retries if it fails with an error left by an earlier datagram.
///
/// The kernel reports a pending ICMP error on the next send, and does not send that datagram.
///
/// # Errors
///
/// Returns `WouldBlock` at once, and any other error once the retries are used up.
pub fn send_past_errors<T>(mut send: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let (mut refusals, mut errors) = (0, 0);
    loop {
        match send() {
            Ok(sent) => return Ok(sent),
            Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
            Err(e) if e.kind() == io::ErrorKind::ConnectionRefused && refusals < REFUSED_RETRIES_MAX => {
                refusals += 1;
            }
            Err(e) if e.kind() == io::ErrorKind::WouldBlock || errors == ERROR_RETRIES_MAX => return Err(e),
            Err(_) => errors += 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ipv4_is_mapped_on_a_dual_stack_socket_only() {
        let v4: SocketAddr = "10.0.0.1:7790".parse().unwrap();
        let v6: SocketAddr = "[fd00::1]:7790".parse().unwrap();
        assert_eq!(for_socket(v4, true), "[::ffff:10.0.0.1]:7790".parse().unwrap());
        assert_eq!(for_socket(v4, false), v4);
        assert_eq!(for_socket(v6, true), v6);
    }

    #[test]
    //= docs/protocol.md#wr-24
    fn a_listener_limits_segments_in_both_directions() {
        let listener = listen("0.0.0.0:0".parse().unwrap()).unwrap();
        listener.set_nonblocking(false).unwrap();
        let port = local_addr(&listener).unwrap().port();
        let dialled = Socket::from(std::net::TcpStream::connect(("127.0.0.1", port)).unwrap());
        for end in [dialled, listener.accept().unwrap().0] {
            assert!(end.tcp_mss().unwrap() <= SEGMENT_BYTES_MAX);
        }
    }

    /// Datagrams to a closed port leave errors behind, which must not fail sends to a live peer.
    //= docs/protocol.md#fd-30
    #[cfg(target_os = "linux")]
    #[test]
    fn the_dead_cost_the_living_no_datagram() {
        let bind = || std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        let (socket, living, dead) = (bind(), bind(), bind().local_addr().unwrap());
        socket.set_nonblocking(true).unwrap();
        living.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
        let to = living.local_addr().unwrap();
        let mut errors = crate::error_queue::ErrorReader::new(&socket, false);
        std::thread::scope(|scope| {
            let (done, is_done) = std::sync::mpsc::channel::<()>();
            let socket = &socket;
            scope.spawn(move || {
                while is_done.try_recv() == Err(std::sync::mpsc::TryRecvError::Empty) {
                    let _ = errors.read(socket);
                }
            });
            for i in 0..20_000_u32 {
                for _ in 0..i % 5 {
                    let _ = socket.send_to(b"lost", dead);
                }
                send_past_errors(|| socket.send_to(&i.to_be_bytes(), to)).unwrap();
                let mut said = [0; 8];
                assert_eq!(living.recv(&mut said).unwrap(), 4);
                assert_eq!(said[..4], i.to_be_bytes());
            }
            drop(done);
        });
    }

    #[test]
    fn a_datagram_without_a_way_is_given_up() {
        let mut tried = 0;
        let mut fail = |kind: io::ErrorKind| {
            tried += 1;
            Err::<(), _>(io::Error::from(kind))
        };
        for kind in [io::ErrorKind::NetworkUnreachable, io::ErrorKind::WouldBlock] {
            assert_eq!(send_past_errors(|| fail(kind)).unwrap_err().kind(), kind);
        }
        assert_eq!(tried, 6);
    }
}
