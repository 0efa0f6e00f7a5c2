//! One connection to a peer that stays open and carries everything but checks.

use std::net::SocketAddr;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};

use gms_core::member::canonical;
use gms_core::transport::Certificate;
use gms_core::{Timestamp, clock};
use quinn::Connection;
use rustls::pki_types::CertificateDer;
use tokio::sync::{Notify, watch};

use crate::end::LinkEnd;
use crate::outbox::Outbox;
use crate::tcp_access::TcpAccess;

/// A connection that stays open.
#[derive(Debug)]
pub(crate) struct Link {
    /// Never used twice.
    pub(crate) serial: u64,
    pub(crate) connection: Connection,
    /// The other side, canonical.
    pub(crate) peer: SocketAddr,
    /// Whether this side made it.
    pub(crate) dialled: bool,
    pub(crate) since: Timestamp,
    /// Decides which of two connections stays. Both sides know the same number, and nobody else does.
    pub(crate) rank: [u8; 16],
    pub(crate) outbox: Outbox,
    /// For TCP connections to the other side, and from there.
    pub(crate) tcp: Arc<TcpAccess>,
    /// The peer has sent a whole message over it.
    pub(crate) proven: AtomicBool,
    /// Another connection has replaced it. Wakes the task that closes it after a while.
    pub(crate) retired: Notify,
    /// It must make room for another.
    pub(crate) cut: Arc<Notify>,
    /// What the other side has shown.
    pub(crate) certificate: Mutex<Option<Certificate>>,
    end: watch::Sender<Option<LinkEnd>>,
}

impl Link {
    pub(crate) fn new(serial: u64, connection: Connection, dialled: bool, cut: Arc<Notify>) -> Self {
        let mut rank = [0; 16];
        if connection.export_keying_material(&mut rank, b"gms link", b"").is_err() {
            tracing::debug!("a connection has no rank");
        }
        Self {
            serial,
            peer: canonical(connection.remote_address()),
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
            end: watch::Sender::new(None),
        }
    }

    /// The other side's certificate, and those between it and the CA's.
    pub(crate) fn chain(&self) -> Vec<CertificateDer<'static>> {
        self.connection
            .peer_identity()
            .and_then(|it| it.downcast().ok())
            .map_or_else(Vec::new, |chain| *chain)
    }

    /// Tells those who watch how it ended. Only the first call counts.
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
