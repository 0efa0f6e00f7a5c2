//! Both ends of a *watch*: an idle TCP connection whose closing proves that a process has died.
//!
//! The kernel closes a dead process's sockets at once, so peers can take over its work without a
//! timeout. But a proxy can close a connection too, and a restarted process can reuse the port. So
//! a handshake rules out both. It confirms the member's id, or *incarnation*, which changes with
//! each restart. It also confirms that both ends see the same source address, which a proxy would
//! change. Sizes are in bytes:
//!
//! ```text
//! watcher   incarnation (16), zeros (3)                   ─▶  watched
//!           ◀─ status (1), source address (16) and port (2) as seen there
//! ```
//!
//! After the handshake, a live process ends the connection only with a goodbye message or a reset.
//! So a bare FIN must come from its kernel, after the process has died.
//!
//! This rests on how Linux closes sockets. Elsewhere both ends let the handshake fail. The watch
//! then still reveals a crash, but roles wait for the timeout.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream};
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use std::{fmt, io};

use gms_core::MemberId;
use gms_core::platform::IS_LINUX;
use gms_core::transport::{NoProof, WatchEnd, WatchReport};
use socket2::{Domain, Socket, TcpKeepalive, Type};

use crate::source::Source;

/// A handshake request or response. Both have the same size, which prevents amplification.
pub type Handshake = [u8; 19];

/// The interval of the watcher's TCP keepalive probes.
const KEEPALIVE: Duration = Duration::from_secs(15);

/// Status: the request named this member, which now holds the connection open.
const HELD: u8 = 0;
/// Status: the request named a member id that this process does not have, or this is not Linux.
const UNCONFIRMED: u8 = 1;
/// Status: the connection could not be duplicated, or passed to the member's other processes. It
/// might close while the member's work still runs, so its end proves nothing.
const NOT_SHARED: u8 = 2;

/// Starts the watcher's connection to `to`, without waiting for it.
///
/// # Errors
///
/// The attempt failed at once.
pub fn connect(to: SocketAddr) -> io::Result<TcpStream> {
    connect_from(&Source::new(Ipv4Addr::UNSPECIFIED.into()), to)
}

/// Like [`connect`], from the member's own address.
#[doc(hidden)]
pub fn connect_from(source: &Source, to: SocketAddr) -> io::Result<TcpStream> {
    let socket = Socket::new(Domain::for_address(to), Type::STREAM, None)?;
    // A lost reset is not retransmitted. Without keepalives, the watcher would hold a dead
    // connection forever.
    socket.set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE))?;
    // Our ephemeral port must not prevent a server from binding to it.
    socket.set_reuse_address(true)?;
    // Close with a reset. After a FIN, the port would stay in TIME_WAIT for a minute, and many such
    // ports slow down every `bind` on this host.
    socket.set_linger(Some(Duration::ZERO))?;
    // This reserves the source port with `bind`. A port that `connect` picks can be reused for other
    // destinations. A proxy on this host could then connect from our very address and port, and
    // the handshake would not detect it.
    source.start(socket, to)
}

/// Builds the handshake request for watching `member`.
pub fn question(member: MemberId) -> Handshake {
    let mut question = Handshake::default();
    question[..16].copy_from_slice(member.as_bytes());
    question
}

/// Verifies the handshake response that arrived on the watcher's `socket`.
///
/// # Errors
///
/// The reason why the end of this connection will prove nothing.
//= docs/protocol.md#fd-34
pub fn check_answer(socket: &Socket, answer: &[u8]) -> Result<(), NoProof> {
    match (answer.first(), crate::socket::local_addr(socket)) {
        _ if !IS_LINUX => Err(NoProof::NoHandshake),
        (Some(&HELD), Ok(own)) if answer == encode_answer(HELD, own) => Ok(()),
        (Some(&HELD), Ok(_)) => Err(NoProof::NotDirect),
        (Some(&NOT_SHARED), _) => Err(NoProof::NotShared),
        _ => Err(NoProof::NoHandshake),
    }
}

/// Decides whether end of file proves a death. Call it only if no byte of a goodbye was read.
//= docs/protocol.md#fd-34
pub fn end_of_file(socket: &Socket) -> WatchReport {
    // A reset also reads as end of file once its error was consumed. But only FIN leaves the
    // socket in CLOSE_WAIT, where it still has a peer.
    match socket.peer_addr() {
        Ok(_) => WatchReport::proved(),
        Err(_) => WatchReport::unproved(WatchEnd::Broken, NoProof::Reset),
    }
}

fn encode_answer(status: u8, source: SocketAddr) -> Handshake {
    let ip = match source.ip() {
        IpAddr::V4(ip) => ip.to_ipv6_mapped(),
        IpAddr::V6(ip) => ip,
    };
    let mut answer = [status; size_of::<Handshake>()];
    answer[1..17].copy_from_slice(&ip.octets());
    answer[17..].copy_from_slice(&source.port().to_be_bytes());
    answer
}

type ShareFn = dyn Fn(&Socket) -> io::Result<()> + Send + Sync;

/// A callback that passes accepted watch connections to other processes that work for this member.
/// The kernel then sends the FIN only once those have exited too. The default does nothing.
// `AssertUnwindSafe` keeps the transports' builders unwind safe, which is part of their API.
#[derive(Clone, Default)]
pub struct Sharing(Option<Arc<AssertUnwindSafe<Box<ShareFn>>>>);

impl Sharing {
    /// Calls `share` with each connection.
    pub fn new(
        share: impl Fn(std::os::fd::BorrowedFd<'_>) -> io::Result<()> + Send + Sync + 'static,
    ) -> Self {
        let share = move |socket: &Socket| share(std::os::fd::AsFd::as_fd(socket));
        Self(Some(Arc::new(AssertUnwindSafe(Box::new(share)))))
    }
}

impl fmt::Debug for Sharing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Sharing").field(&self.0.is_some()).finish()
    }
}

/// The watched side, which responds to handshakes for one member id at a time.
#[derive(Debug)]
pub struct Responder {
    member: Mutex<Option<MemberId>>,
    sharing: Sharing,
}

impl Responder {
    /// A responder that serves no incarnation yet.
    pub const fn new(sharing: Sharing) -> Self {
        Self { member: Mutex::new(None), sharing }
    }

    /// Sets the member id that handshakes must name from now on.
    pub fn identify(&self, member: MemberId) {
        *self.member.lock().unwrap_or_else(PoisonError::into_inner) = Some(member);
    }

    /// Returns the answer to send, and a guard to keep for as long as the connection.
    //= docs/protocol.md#fd-35
    pub fn answer(
        &self,
        socket: &Socket,
        peer: SocketAddr,
        asked: &[u8],
    ) -> (Handshake, Option<ResetOnDrop>) {
        let member = *self.member.lock().unwrap_or_else(PoisonError::into_inner);
        if member.is_none_or(|member| asked != question(member)) {
            return (encode_answer(UNCONFIRMED, peer), None);
        }
        let guard = socket.try_clone().ok().map(ResetOnDrop);
        if !IS_LINUX {
            // `NOT_SHARED` would make the watcher reconnect again and again.
            return (encode_answer(UNCONFIRMED, peer), guard);
        }
        let is_held =
            guard.is_some() && self.sharing.0.as_ref().is_none_or(|share| (share.0)(socket).is_ok());
        (encode_answer(if is_held { HELD } else { NOT_SHARED }, peer), guard)
    }
}

/// Resets a connection when it is dropped, also by a panic. It holds a copy of the socket, so
/// closing the original first sends no FIN.
#[derive(Debug)]
pub struct ResetOnDrop(Socket);

impl Drop for ResetOnDrop {
    //= docs/protocol.md#fd-35
    fn drop(&mut self) {
        // Linger 0 is portable, but resets only when the last copy of the socket closes. On Linux,
        // disconnecting resets at once. Other processes see a hang-up, and can drop their copy.
        let _ = self.0.set_linger(Some(Duration::ZERO));
        crate::platform::disconnect(&self.0);
    }
}

#[cfg(all(target_os = "linux", not(gms_portable)))]
#[cfg(test)]
mod tests {
    use std::io::Read as _;
    use std::net::TcpListener;

    use super::*;

    fn connection() -> (Socket, Socket) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let watcher = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        watcher.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
        (watcher.into(), listener.accept().unwrap().0.into())
    }

    #[test]
    //= docs/protocol.md#fd-34
    fn fin_is_proof() {
        let (mut watcher, watched) = connection();
        drop(watched);
        assert_eq!(watcher.read(&mut [0]).unwrap(), 0);
        assert_eq!(end_of_file(&watcher), WatchReport::proved());
    }

    #[test]
    //= docs/protocol.md#fd-34
    fn a_watcher_lets_go_with_a_reset() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let watcher = connect(listener.local_addr().unwrap()).unwrap();
        let (mut watched, _) = listener.accept().unwrap();
        watched.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
        drop(watcher);
        assert_eq!(watched.read(&mut [0]).map_err(|error| error.kind()), Err(io::ErrorKind::ConnectionReset));
    }

    #[test]
    //= docs/protocol.md#fd-35
    fn a_shed_connection_never_looks_like_fin() {
        let (mut watcher, watched) = connection();
        let _copy = watched.try_clone().unwrap();
        drop(ResetOnDrop(watched));
        assert_eq!(watcher.read(&mut [0]).unwrap_err().kind(), io::ErrorKind::ConnectionReset);
        assert_eq!(watcher.read(&mut [0]).unwrap(), 0);
        assert_eq!(end_of_file(&watcher).proof, Err(NoProof::Reset));
    }
}
