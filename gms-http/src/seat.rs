//! A connection's seat among the bounded number of them: what it is used for decides who gives way.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};

/// What a connection is used for, from what gives way first to what gives way last.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Use {
    /// No request: its head is unfinished or not begun, or the last answer is not read to its end.
    None,
    /// A request waits for its answer.
    Asking,
    /// Somebody follows the events.
    Following,
}

/// One connection's use, shared by its task, its requests and the one who assigns seats.
#[derive(Clone, Debug)]
pub(crate) struct Seat {
    usage: Arc<AtomicU8>,
    is_known: Arc<AtomicBool>,
    /// The client's, unless it came to the socket.
    pub(crate) address: Option<SocketAddr>,
}

impl Seat {
    pub(crate) fn new() -> Self {
        Self { usage: Arc::new(AtomicU8::new(Use::None as u8)), is_known: Arc::default(), address: None }
    }

    /// The client has shown the secret or the id of a claim.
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

    /// A request is there.
    pub(crate) fn asked(&self) {
        self.usage.store(Use::Asking as u8, Ordering::Relaxed);
    }

    /// Its answer is there, which may be one that goes on.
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

/// An answer that goes on.
#[derive(Debug)]
pub(crate) struct Following(Seat);

impl Drop for Following {
    fn drop(&mut self) {
        self.0.usage.store(Use::None as u8, Ordering::Relaxed);
    }
}
