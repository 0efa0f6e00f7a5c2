//! A *link*: the long-lived QUIC connection to a peer, with its send queue and state.
//!
//! It carries all messages except liveness checks, which open their own connections.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use gms_core::member::canonical;
use gms_core::transport::Certificate;
use gms_core::{Timestamp, clock};
use quinn::Connection;
use rustls::pki_types::CertificateDer;
use tokio::sync::{Notify, watch};

use crate::end::LinkEnd;
use crate::outbox::Outbox;
use crate::tcp_access::TcpAccess;

/// A packet that only asks for an acknowledgement.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Ping {
    pub(crate) sent_at: Timestamp,
    acks_before: u64,
}

/// A long-lived connection, shared by the tasks that read, write and watch it.
#[derive(Debug)]
pub(crate) struct Link {
    /// An id that this transport never reuses.
    pub(crate) serial: u64,
    pub(crate) connection: Connection,
    /// The peer's address in the handshake, with IPv4-mapped addresses converted to IPv4. It stays
    /// the same if a NAT later moves the connection.
    pub(crate) peer: SocketAddr,
    /// Whether this side opened the connection.
    pub(crate) dialled: bool,
    pub(crate) since: Timestamp,
    /// If two members dial each other at once, both keep the link with the lower rank. It is
    /// derived from the TLS session, so both ends compute the same value.
    pub(crate) rank: [u8; 16],
    pub(crate) outbox: Outbox,
    /// The passwords for idle TCP connections to this peer. Members hold those beside the link,
    /// because the kernel closes them as soon as a process crashes.
    pub(crate) tcp: Arc<TcpAccess>,
    /// Whether we dialled it, or the peer has delivered a whole message. New connections can't
    /// evict it then.
    pub(crate) proven: AtomicBool,
    /// Another connection has replaced it. Wakes the task that closes it after a while.
    pub(crate) retired: Notify,
    /// Signals that it is evicted to make room for another connection.
    pub(crate) cut: Arc<Notify>,
    /// The peer's verified certificate.
    pub(crate) certificate: Mutex<Option<Certificate>>,
    /// Why the last handshake for a successor was refused.
    pub(crate) refusal: Mutex<Option<&'static str>>,
    /// The last ping since the member at its address has departed (`incarnations.rs`).
    pub(crate) ping: Mutex<Option<Ping>>,
    outdated: AtomicBool,
    end: watch::Sender<Option<LinkEnd>>,
}

impl Link {
    /// `peer` is the address of the handshake. The connection's own address won't do, because any
    /// later packet can change it, even before the new path is validated.
    pub(crate) fn new(
        serial: u64,
        peer: SocketAddr,
        connection: Connection,
        dialled: bool,
        cut: Arc<Notify>,
    ) -> Self {
        let mut rank = [0; 16];
        if connection.export_keying_material(&mut rank, b"gms link", b"").is_err() {
            tracing::debug!("a connection has no rank");
        }
        Self {
            serial,
            peer: canonical(peer),
            tcp: Arc::new(TcpAccess::of(&connection)),
            connection,
            dialled,
            since: clock::now(),
            rank,
            outbox: Outbox::default(),
            proven: AtomicBool::new(dialled),
            retired: Notify::new(),
            cut,
            certificate: Mutex::default(),
            refusal: Mutex::default(),
            ping: Mutex::default(),
            outdated: AtomicBool::new(false),
            end: watch::Sender::new(None),
        }
    }

    pub(crate) fn chain(&self) -> Vec<CertificateDer<'static>> {
        self.connection.peer_identity().and_then(|it| it.downcast().ok()).map_or_default(|chain| *chain)
    }

    /// Whether the peer has renewed its certificate between the two handshakes.
    pub(crate) fn has_other_certificate_than(&self, old: &Self) -> bool {
        // Without a CA, only the accepting side shows one, so a difference would mean nothing.
        let (new, old) = (self.chain(), old.chain());
        !new.is_empty() && !old.is_empty() && new != old
    }

    /// Whether this member has replaced the certificate that it showed in the handshake.
    pub(crate) fn is_outdated(&self) -> bool {
        self.outdated.load(Ordering::Relaxed)
    }

    pub(crate) fn set_outdated(&self) {
        self.outdated.store(true, Ordering::Relaxed);
    }

    /// Counts the peer's acknowledgements. Only the process that made the handshake can send one.
    pub(crate) fn acks(&self) -> u64 {
        self.connection.stats().frame_rx.acks
    }

    /// Whether it may lead to an incarnation that has departed.
    pub(crate) fn is_in_doubt(&self) -> bool {
        self.last_ping().is_some()
    }

    /// Records a ping that is about to be sent.
    pub(crate) fn note_ping(&self) -> Ping {
        let ping = Ping { sent_at: clock::now(), acks_before: self.acks() };
        *self.ping.lock().unwrap_or_else(PoisonError::into_inner) = Some(ping);
        ping
    }

    pub(crate) fn unanswered_ping(&self) -> Option<Ping> {
        self.last_ping().filter(|ping| ping.acks_before == self.acks())
    }

    fn last_ping(&self) -> Option<Ping> {
        *self.ping.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reports the end to the callers of [`Self::ended`]. Only the first call counts.
    pub(crate) fn set_end(&self, end: LinkEnd) {
        self.end.send_if_modified(|known| {
            let is_first = known.is_none();
            known.get_or_insert(end);
            is_first
        });
    }

    /// Puts a connection that had been replaced back in use.
    pub(crate) fn reinstate(&self) {
        self.end.send_replace(None);
    }

    /// Waits until it ends.
    pub(crate) async fn ended(&self) -> LinkEnd {
        let mut end = self.end.subscribe();
        match end.wait_for(Option::is_some).await {
            Ok(end) => end.unwrap_or(LinkEnd::Broken),
            Err(_) => LinkEnd::Broken,
        }
    }
}
