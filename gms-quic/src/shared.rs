//! The state that the transport's tasks share with the threads that call it.
//!
//! It holds the *links* (long-lived connections to peers), the TLS configuration, the incoming
//! *checks* (liveness probes) that await a response, and the inbox of received messages. It also
//! applies reloaded certificates to open links, because TLS verifies a peer only in the handshake.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use gms_core::clock;
use gms_core::transport::{CheckHandle, SendFailure, TransportError};
use gms_net::accounts::Keyless;
use gms_net::counters::Counters;
use gms_net::inbox::Inbox;
use gms_net::ration::Rations;
use gms_net::socket::for_socket;
use gms_net::source::Source;
use gms_net::watch::{Responder, Sharing};
use quinn::{Connecting, Endpoint};
use tokio::runtime::Handle;
use tokio::sync::{Notify, oneshot};

use crate::buffered::BufferedBytes;
use crate::close_code::CloseCode;
use crate::gate::Gate;
use crate::limits::Limits;
use crate::link::Link;
use crate::members::Members;
use crate::peers::Peers;
use crate::report::Mismatches;
use crate::shutdown::Shutdown;
use crate::socket::SharedSocket;
use crate::tls::Tls;

/// The state of a transport.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) counters: Counters,
    pub(crate) inbox: Inbox,
    pub(crate) limits: Limits,
    /// Checks each peer's user, unless the transport has certificates or is insecure on purpose.
    pub(crate) keyless: Option<Keyless>,
    pub(crate) shutdown: Shutdown,
    /// Confirms our member id to peers that hold a TCP connection to detect our crash.
    pub(crate) responder: Responder,
    /// The thread's runtime.
    pub(crate) runtime: Handle,
    /// Notified when a new link is registered.
    pub(crate) linked: Notify,
    /// Whether we have logged that a peer's TCP port is unreachable.
    pub(crate) logged_missing_tcp: AtomicBool,
    /// The number of links whose peer is unreachable over TCP, which slows crash detection.
    pub(crate) links_without_tcp: AtomicUsize,
    /// The socket takes IPv4 addresses in their IPv6 form.
    mapped: bool,
    /// The address that peers use for this transport, or the wildcard that it is bound to.
    own: SocketAddr,
    pub(crate) source: Arc<Source>,
    pub(crate) rations: Arc<Rations>,
    pub(crate) members: Arc<Members>,
    pub(crate) mismatches: Mismatches,
    /// Datagrams being sent on a stream of their own.
    pub(crate) large_datagrams: AtomicUsize,
    /// Notified when the certificates are replaced.
    pub(crate) replaced: Notify,
    /// Notified when a reload leaves a link with a certificate that this member has replaced.
    pub(crate) outdated: Notify,
    endpoint: Mutex<Option<Endpoint>>,
    tls: Mutex<Arc<Tls>>,
    peers: Mutex<Peers>,
    /// Admission control for incoming connections.
    gate: Mutex<Gate>,
    buffered: Mutex<BufferedBytes>,
    /// The response channel of each pending check, by serial number.
    checks: Mutex<BTreeMap<u64, oneshot::Sender<Bytes>>>,
    room_again: Notify,
    serials: AtomicU64,
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // No panic can leave an update half done, so poisoning is harmless.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Shared {
    /// Must be called within the runtime.
    pub(crate) fn new(
        endpoint: Endpoint,
        socket: &SharedSocket,
        mapped: bool,
        own: SocketAddr,
        tls: Tls,
        limits: Limits,
        sharing: Sharing,
    ) -> Self {
        Self {
            counters: Counters::default(),
            inbox: Inbox::new(limits.room()),
            keyless: None,
            runtime: Handle::current(),
            linked: Notify::new(),
            logged_missing_tcp: AtomicBool::new(false),
            links_without_tcp: AtomicUsize::new(0),
            mapped,
            own,
            source: Arc::clone(&socket.source),
            rations: Arc::clone(&socket.rations),
            members: Arc::clone(&socket.members),
            mismatches: Mismatches::default(),
            large_datagrams: AtomicUsize::new(0),
            replaced: Notify::new(),
            outdated: Notify::new(),
            endpoint: Mutex::new(Some(endpoint)),
            tls: Mutex::new(Arc::new(tls)),
            peers: Mutex::default(),
            gate: Mutex::new(Gate::new(&limits)),
            buffered: Mutex::default(),
            checks: Mutex::default(),
            room_again: Notify::new(),
            shutdown: Shutdown::new(),
            responder: Responder::new(sharing),
            serials: AtomicU64::new(0),
            limits,
        }
    }

    /// Returns the address that peers use for this transport, if known.
    pub(crate) fn own(&self) -> Option<SocketAddr> {
        let ip = Some(self.own.ip()).filter(|ip| !ip.is_unspecified()).or_else(|| self.source.chosen())?;
        Some(SocketAddr::new(ip.to_canonical(), self.own.port()))
    }

    /// Returns a unique id for a connection, stream or check.
    pub(crate) fn new_serial(&self) -> u64 {
        self.serials.fetch_add(1, Ordering::Relaxed)
    }

    /// The certificates in use.
    pub(crate) fn tls(&self) -> Arc<Tls> {
        Arc::clone(&lock(&self.tls))
    }

    /// Switches to new certificates, and rechecks the open links against them.
    pub(crate) fn replace_tls(&self, tls: Tls) {
        if let Some(endpoint) = &*lock(&self.endpoint) {
            endpoint.set_server_config(Some(tls.server.clone()));
        }
        let old = std::mem::replace(&mut *lock(&self.tls), Arc::new(tls));
        self.replaced.notify_one();
        // Heartbeats need this lock, so the signatures are checked without it.
        let links: Vec<_> = self.peers().links().cloned().collect();
        links.iter().for_each(|link| self.review(link, &old));
    }

    /// Records the peer certificate of a link that was verified under `before`. Closes the link if
    /// a reload has since removed the peer's CA, and asks for a successor if it has changed our certificate.
    //= docs/protocol.md#wr-6
    pub(crate) fn review(&self, link: &Link, before: &Arc<Tls>) {
        let tls = self.tls();
        // A self-signed member has no CAs to check against.
        let Some(trust) = &tls.trust else { return };
        // Without a reload in between, the handshake's verification still holds.
        if Arc::ptr_eq(&tls, before) {
            *lock(&link.certificate) = trust.verified(&link.chain());
            return;
        }
        // Dates end no open connection, so its CA counts for as long as the file lists it. A handshake
        // that the reload has overtaken has no recorded certificate yet, and needs a valid CA.
        let listed = tls.listed.as_ref().filter(|_| lock(&link.certificate).is_some());
        let chain = link.chain();
        let certificate = trust.verify(&chain).or_else(|| listed?.verify(&chain));
        let is_trusted = certificate.is_some();
        *lock(&link.certificate) = certificate;
        if !is_trusted {
            tracing::warn!(target: "gms::quic", peer = %link.peer, "closed a connection: its CA is no longer trusted");
            // Close only QUIC. The peer may also hold an idle TCP connection to detect our crash,
            // and closing that would raise a false alarm.
            link.connection.close(CloseCode::Replaced.code(), b"");
        } else if link.is_outdated() || !tls.has_same_chain(before) {
            link.set_outdated();
            self.outdated.notify_one();
        }
    }

    /// Starts a connection to `to`. Must be called within the runtime.
    pub(crate) fn connect(&self, to: SocketAddr) -> Result<Connecting, SendFailure> {
        let endpoint = lock(&self.endpoint).clone().ok_or(SendFailure::NotQueued)?;
        let tls = self.tls();
        endpoint
            .connect_with(tls.link.clone(), for_socket(to, self.mapped), &tls.name)
            .map_err(|_| SendFailure::Local)
    }

    /// Returns whether a TCP connection to this peer has succeeded, so that no firewall is in the way.
    //= docs/protocol.md#wr-6
    pub(crate) fn has_open_tcp(&self, to: SocketAddr) -> bool {
        let peers = self.peers();
        peers.active(to).is_some_and(|link| link.tcp.is_open()) || self.members.has_open_tcp(to)
    }

    /// Handles an ICMP "port unreachable". Without TCP, the checks need the host's further errors.
    pub(crate) fn note_closed_port(&self, at: SocketAddr) {
        if !self.has_open_tcp(at) {
            self.members.hush(clock::now(), at);
        }
    }

    pub(crate) fn gate(&self) -> MutexGuard<'_, Gate> {
        lock(&self.gate)
    }

    pub(crate) fn buffered(&self) -> MutexGuard<'_, BufferedBytes> {
        lock(&self.buffered)
    }

    pub(crate) fn peers(&self) -> MutexGuard<'_, Peers> {
        lock(&self.peers)
    }

    /// Registers an incoming check. Returns its handle, and the receiver for its response.
    pub(crate) fn add_check(&self) -> (CheckHandle, oneshot::Receiver<Bytes>) {
        let (asker, answer) = oneshot::channel();
        let serial = self.new_serial();
        lock(&self.checks).insert(serial, asker);
        (CheckHandle(serial), answer)
    }

    /// Removes a check, and returns its response channel if it was still pending.
    pub(crate) fn take_check(&self, handle: CheckHandle) -> Option<oneshot::Sender<Bytes>> {
        lock(&self.checks).remove(&handle.0)
    }

    /// Waits until another frame may be delivered.
    pub(crate) async fn room_for_frame(&self) {
        self.wait_for_room(|| self.inbox.room().for_frame()).await;
    }

    /// Waits until another check may be delivered.
    pub(crate) async fn room_for_check(&self) {
        self.wait_for_room(|| self.inbox.room().for_check()).await;
    }

    async fn wait_for_room(&self, is_there: impl Fn() -> bool) {
        loop {
            let again = self.room_again.notified();
            tokio::pin!(again);
            again.as_mut().enable();
            // Check only after registering, so that no wake-up in between is missed. The empty
            // delivery tells the inbox that a task waits, and returns `true` if there is room now.
            if is_there() || self.inbox.deliver(&mut Vec::new(), true) {
                return;
            }
            again.await;
        }
    }

    /// Wakes the tasks that wait for room, after the inbox was emptied.
    pub(crate) fn notify_room(&self) {
        self.room_again.notify_waiters();
    }

    /// Fails all pending operations for shutdown, and returns the endpoint for the caller to close.
    pub(crate) fn shut_down(&self, error: TransportError) -> Option<Endpoint> {
        self.shutdown.request_close();
        self.inbox.end(error);
        let (waiting, links) = lock(&self.peers).clear();
        for waiting in waiting {
            waiting.fail(SendFailure::NotQueued);
        }
        for link in links {
            for frame in link.outbox.close() {
                frame.settle(Err(SendFailure::NotQueued));
            }
        }
        lock(&self.checks).clear();
        lock(&self.endpoint).take()
    }
}
