//! Tracks what each HTTP connection is doing, so that a full server can close the least useful one.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};

/// What a connection is used for. A full server closes them in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Use {
    /// No request: its head is unfinished or not begun, or the last answer is not read to its end.
    None,
    /// A request waits for its answer.
    Asking,
    /// The client reads the event stream.
    Following,
}

/// One connection's use, shared by its task, its requests and the accept loop.
#[derive(Clone, Debug)]
pub(crate) struct ConnectionState {
    usage: Arc<AtomicU8>,
    is_known: Arc<AtomicBool>,
    /// The client's address, unless it came to the Unix socket.
    pub(crate) address: Option<SocketAddr>,
    /// The user of a client that came to the port from this host, if the kernel has named it.
    pub(crate) uid: Option<u32>,
}

impl ConnectionState {
    pub(crate) fn new() -> Self {
        Self {
            usage: Arc::new(AtomicU8::new(Use::None as u8)),
            is_known: Arc::default(),
            address: None,
            uid: None,
        }
    }

    /// Notes that the client may write, or knows the id of a claim on a job. Until then it is a *stranger*.
    pub(crate) fn recognise(&self) {
        self.is_known.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_stranger(&self) -> bool {
        !self.is_known.load(Ordering::Relaxed)
    }

    pub(crate) fn used_for(&self) -> Use {
        match self.usage.load(Ordering::Relaxed) {
            n if n == Use::Asking as u8 => Use::Asking,
            n if n == Use::Following as u8 => Use::Following,
            _ => Use::None,
        }
    }

    /// Notes that a request has arrived.
    pub(crate) fn asked(&self) {
        self.usage.store(Use::Asking as u8, Ordering::Relaxed);
    }

    /// Notes that the response is ready. An event stream stays in use.
    pub(crate) fn answered(&self) {
        if self.used_for() == Use::Asking {
            self.usage.store(Use::None as u8, Ordering::Relaxed);
        }
    }

    /// The answer to the request goes on until the guard is dropped.
    pub(crate) fn follow(&self) -> Following {
        self.usage.store(Use::Following as u8, Ordering::Relaxed);
        Following(self.clone())
    }
}

/// Marks a connection as streaming events, until it is dropped.
#[derive(Debug)]
pub(crate) struct Following(ConnectionState);

impl Drop for Following {
    fn drop(&mut self) {
        self.0.usage.store(Use::None as u8, Ordering::Relaxed);
    }
}
