//! A connection to the Unix socket. Unlike tokio's stream, it keeps a descriptor that the client sends.
//!
//! A client sends its pidfd that way, to open a *proof*: the member then watches both for the client's death.

use std::io::{self, ErrorKind};
use std::os::fd::OwnedFd;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::UnixStream;

/// The connection, which stays open for as long as hyper or a proof holds it.
pub(crate) struct Peer {
    pub(crate) socket: UnixStream,
    descriptor: Mutex<Option<OwnedFd>>,
}

impl Peer {
    pub(crate) fn new(socket: UnixStream) -> Self {
        Self { socket, descriptor: Mutex::default() }
    }

    /// Takes the last descriptor that the client sent.
    pub(crate) fn take_descriptor(&self) -> Option<OwnedFd> {
        self.descriptor.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    fn receive(&self, into: &mut ReadBuf<'_>) -> io::Result<()> {
        // Zeroing hyper's buffer instead would make all its pages resident, for each client.
        let mut bytes = [0; 4096];
        let room = into.remaining().min(bytes.len());
        let (count, sent) = crate::platform::receive(&self.socket, &mut bytes[..room])?;
        into.put_slice(&bytes[..count]);
        if sent.is_some() {
            *self.descriptor.lock().unwrap_or_else(PoisonError::into_inner) = sent;
        }
        Ok(())
    }
}

/// hyper's handle on a [`Peer`].
pub(crate) struct PeerStream(pub(super) Arc<Peer>);

impl AsyncRead for PeerStream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        loop {
            ready!(self.0.socket.poll_read_ready(cx))?;
            match self.0.socket.try_io(Interest::READABLE, || self.0.receive(into)) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                result => return Poll::Ready(result),
            }
        }
    }
}

impl AsyncWrite for PeerStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        loop {
            ready!(self.0.socket.poll_write_ready(cx))?;
            match self.0.socket.try_write(bytes) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                result => return Poll::Ready(result),
            }
        }
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        // Only the client may hang up on a proof. Any other connection closes when it is dropped.
        Poll::Ready(Ok(()))
    }
}
