//! The passwords for TCP connections between the two ends of a QUIC connection.
//!
//! Members hold an idle TCP connection to a peer, because the kernel closes it as soon as the peer
//! crashes. It has no TLS, so both ends authenticate with values exported from their QUIC session.

use std::sync::atomic::{AtomicBool, Ordering};

use quinn::{Connection, VarInt};
use tokio::sync::Semaphore;

/// Maximum incoming TCP connections per QUIC connection: one to detect a crash, one to test
/// reachability, and stale ones.
const PER_LINK_MAX: usize = 4;

pub(crate) type Password = [u8; 16];

/// The TCP credentials and reachability that belong to one QUIC connection.
#[derive(Debug)]
pub(crate) struct TcpAccess {
    /// Sent by the side that connects.
    pub(crate) hello: Password,
    /// Sent in response, so that no other program is mistaken for the member.
    pub(crate) welcome: Password,
    /// Sent before a graceful shutdown.
    pub(crate) goodbye: Password,
    /// One permit for each incoming TCP connection.
    pub(crate) permits: Semaphore,
    /// Whether the peer has ever responded over TCP.
    is_open: AtomicBool,
}

impl TcpAccess {
    pub(crate) fn of(connection: &Connection) -> Self {
        let mut passwords = [Password::default(); 3];
        if connection.export_keying_material(passwords.as_flattened_mut(), b"gms tcp", b"").is_err() {
            // The passwords would be all zeros, which anyone could guess.
            connection.close(VarInt::from_u32(0), b"no keys");
        }
        let [hello, welcome, goodbye] = passwords;
        let (permits, is_open) = (Semaphore::new(PER_LINK_MAX), AtomicBool::new(false));
        Self { hello, welcome, goodbye, permits, is_open }
    }

    pub(crate) fn is_opened_by(&self, password: &Password) -> bool {
        self.hello == *password
    }

    /// Returns whether the peer's TCP port has been reachable. Only then is "connection refused"
    /// evidence of a crash, and not of a firewall.
    pub(crate) fn is_open(&self) -> bool {
        self.is_open.load(Ordering::Relaxed)
    }

    pub(crate) fn set_open(&self) {
        self.is_open.store(true, Ordering::Relaxed);
    }
}
