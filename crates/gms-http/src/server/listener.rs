//! The kinds of listener: TCP, with or without TLS, and a Unix socket.

use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::unix::AsyncFd;
use tokio::io::{AsyncRead, AsyncWrite, Interest};
use tokio::net::{TcpStream, UnixStream};
use tokio::sync::mpsc;

use crate::peer::{Peer, PeerStream};
use crate::tls::Followed;

/// How long a client on another host may leave data unacknowledged. Linux would wait for a quarter of an
/// hour, in which a vanished reader of events would keep its place.
const UNACKNOWLEDGED_MAX_MS: u32 = 30_000;

/// Any kind of connection. Boxing it compiles hyper once, and spares plain connections the size of TLS.
pub(super) trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

#[derive(Clone)]
pub(crate) enum Kind {
    Tcp,
    Tls(Followed),
    Unix,
}

/// A listening socket that another can replace, while its connections stay open.
pub(crate) struct Listener {
    socket: AsyncFd<OwnedFd>,
    successors: mpsc::UnboundedReceiver<OwnedFd>,
}

impl Listener {
    pub(super) fn new(socket: OwnedFd, successors: mpsc::UnboundedReceiver<OwnedFd>) -> io::Result<Self> {
        Ok(Self { socket: register(socket)?, successors })
    }

    pub(super) async fn accept(&mut self) -> io::Result<OwnedFd> {
        loop {
            let successor = tokio::select! {
                // First serve the clients that have reached the old socket.
                biased;
                accepted = self.socket.async_io(Interest::READABLE, crate::platform::accept) => return accepted,
                Some(successor) = self.successors.recv() => successor,
            };
            self.socket = register(successor)?;
        }
    }
}

#[expect(deprecated, reason = "AsyncFd::new is sound for an OwnedFd, and its successor is unsafe")]
fn register(socket: OwnedFd) -> io::Result<AsyncFd<OwnedFd>> {
    rustix::io::ioctl_fionbio(&socket, true)?;
    AsyncFd::new(socket)
}

impl Kind {
    /// Makes an accepted connection ready for HTTP. Returns `None` if the TLS handshake fails or is late.
    pub(super) async fn open(
        &self,
        accepted: OwnedFd,
        patience: Duration,
    ) -> Option<(Box<dyn Stream>, Option<Arc<Peer>>)> {
        if matches!(self, Self::Unix) {
            let peer = Arc::new(Peer::new(UnixStream::from_std(accepted.into()).ok()?));
            return Some((Box::new(PeerStream(Arc::clone(&peer))), Some(peer)));
        }
        let stream = TcpStream::from_std(accepted.into()).ok()?;
        stream.set_nodelay(true).ok()?;
        // The limit also hits a reader that pauses with a full buffer, as behind a pager. A local one can't vanish.
        if stream.peer_addr().is_ok_and(|peer| !peer.ip().to_canonical().is_loopback()) {
            crate::platform::set_user_timeout(&stream, UNACKNOWLEDGED_MAX_MS);
        }
        let Self::Tls(identity) = self else { return Some((Box::new(stream), None)) };
        let acceptor = identity.acceptor().await;
        let stream = tokio::time::timeout(patience, Box::pin(acceptor.accept(stream))).await.ok()?.ok()?;
        Some((Box::new(stream), None))
    }
}
