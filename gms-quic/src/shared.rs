//! The state that the transport's thread and its callers share.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use gms_core::clock;
use gms_core::transport::{CheckHandle, SendFailure, TransportError};
use gms_net::counters::Counters;
use gms_net::inbox::Inbox;
use gms_net::socket::for_socket;
use gms_net::watch::{Responder, Sharing};
use quinn::{Connecting, Endpoint};
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore, oneshot};

use crate::end::CloseCode;
use crate::gate::Gate;
use crate::held::Held;
use crate::life::Life;
use crate::limits::Limits;
use crate::link::Link;
use crate::peers::Peers;
use crate::tls::Tls;

/// The state of a transport.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) counters: Counters,
    pub(crate) inbox: Inbox,
    pub(crate) limits: Limits,
    pub(crate) life: Life,
    pub(crate) responder: Responder,
    /// The thread's runtime.
    pub(crate) runtime: Handle,
    /// A new connection stays open.
    pub(crate) linked: Notify,
    /// The turn to make a connection that is not urgent.
    pub(crate) dial_turn: Semaphore,
    /// The log says already that TCP does not get through.
    pub(crate) tcp_is_missed: AtomicBool,
    /// Connections whose other end does not answer over TCP.
    pub(crate) links_without_tcp: AtomicUsize,
    /// The socket takes IPv4 addresses in their IPv6 form.
    mapped: bool,
    /// The address that peers use for this transport, if known.
    pub(crate) own: Option<SocketAddr>,
    /// Datagrams being sent on a stream of their own.
    pub(crate) large_datagrams: AtomicUsize,
    /// The certificates were replaced.
    pub(crate) replaced: Notify,
    endpoint: Mutex<Option<Endpoint>>,
    tls: Mutex<Arc<Tls>>,
    peers: Mutex<Peers>,
    gate: Mutex<Gate>,
    held: Mutex<Held>,
    /// Where the answers to checks go, by serial.
    checks: Mutex<BTreeMap<u64, oneshot::Sender<Bytes>>>,
    room_again: Notify,
    serials: AtomicU64,
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Every change under these locks is complete when a panic could strike, so the state is sound.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Shared {
    pub(crate) fn new(
        endpoint: Endpoint,
        mapped: bool,
        own: Option<SocketAddr>,
        runtime: Handle,
        tls: Tls,
        limits: Limits,
        sharing: Sharing,
    ) -> Self {
        Self {
            counters: Counters::default(),
            inbox: Inbox::new(limits.room()),
            runtime,
            linked: Notify::new(),
            dial_turn: Semaphore::new(1),
            tcp_is_missed: AtomicBool::new(false),
            links_without_tcp: AtomicUsize::new(0),
            mapped,
            own,
            large_datagrams: AtomicUsize::new(0),
            replaced: Notify::new(),
            endpoint: Mutex::new(Some(endpoint)),
            tls: Mutex::new(Arc::new(tls)),
            peers: Mutex::default(),
            gate: Mutex::new(Gate::new(&limits)),
            held: Mutex::default(),
            checks: Mutex::default(),
            room_again: Notify::new(),
            life: Life::new(),
            responder: Responder::new(sharing),
            serials: AtomicU64::new(0),
            limits,
        }
    }

    /// A number that no other connection or check of this transport has.
    pub(crate) fn draw_serial(&self) -> u64 {
        self.serials.fetch_add(1, Ordering::Relaxed)
    }

    /// The certificates in use.
    pub(crate) fn tls(&self) -> Arc<Tls> {
        Arc::clone(&lock(&self.tls))
    }

    /// Uses other certificates from now on, also for the connections that are open.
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

    /// Notes the certificate of a connection that was good under `before`, and closes it if it is outdated.
    //= docs/protocol.md#wr-6
    pub(crate) fn review(&self, link: &Link, before: &Arc<Tls>) {
        let tls = self.tls();
        let Some(trust) = &tls.trust else { return };
        if Arc::ptr_eq(&tls, before) {
            *lock(&link.certificate) = trust.verified(&link.chain());
            return;
        }
        let certificate = trust.verify(&link.chain());
        let stays = match &certificate {
            // Only a handshake shows a new certificate, but a peer whose own has expired would fail that.
            Some(theirs) => tls.shows_the_same(before) || theirs.expires_at < clock::wall(),
            None => {
                tracing::warn!(target: "gms::quic", peer = %link.peer, "closed a connection: its CA is no longer trusted");
                false
            }
        };
        *lock(&link.certificate) = certificate;
        if !stays {
            // The peer's watch over TCP stays open. It carries no message, and its end would prove a death.
            link.connection.close(CloseCode::Replaced.code(), b"");
        }
    }

    /// Closes the connections that [`Self::review`] keeps for peers with expired certificates, if those have new ones.
    ///
    /// Otherwise two members that renew too late would never see each other's. Must be called within the runtime.
    pub(crate) fn retry_expired_peers(&self) {
        let is_expired =
            |link: &Link| lock(&link.certificate).as_ref().is_some_and(|it| it.expires_at < clock::wall());
        let links: Vec<_> = self.peers().links().cloned().collect();
        for link in links.into_iter().filter(|link| is_expired(link)) {
            let Ok(handshake) = self.connect(link.peer) else { continue };
            tokio::spawn(async move {
                if let Ok(trial) = handshake.await {
                    trial.close(CloseCode::Replaced.code(), b"");
                    link.connection.close(CloseCode::Replaced.code(), b"");
                }
            });
        }
    }

    /// Begins a connection to `to`. Must be called within the runtime.
    pub(crate) fn connect(&self, to: SocketAddr) -> Result<Connecting, SendFailure> {
        let endpoint = lock(&self.endpoint).clone().ok_or(SendFailure::NotQueued)?;
        let tls = self.tls();
        endpoint
            .connect_with(tls.link.clone(), for_socket(to, self.mapped), &tls.name)
            .map_err(|_| SendFailure::Local)
    }

    pub(crate) fn gate(&self) -> MutexGuard<'_, Gate> {
        lock(&self.gate)
    }

    pub(crate) fn held(&self) -> MutexGuard<'_, Held> {
        lock(&self.held)
    }

    pub(crate) fn peers(&self) -> MutexGuard<'_, Peers> {
        lock(&self.peers)
    }

    /// Enters a check that waits for its answer.
    pub(crate) fn add_check(&self) -> (CheckHandle, oneshot::Receiver<Bytes>) {
        let (asker, answer) = oneshot::channel();
        let serial = self.draw_serial();
        lock(&self.checks).insert(serial, asker);
        (CheckHandle(serial), answer)
    }

    /// Removes a check. Returns where its answer goes, or `None` if nobody waits for it.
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
            // Registered before looking, so that a reader that empties the queue in between is heard.
            if is_there() || self.inbox.deliver(&mut Vec::new(), true) {
                return;
            }
            again.await;
        }
    }

    /// Wakes those who wait for room: the reader has emptied the queue.
    pub(crate) fn room_is_there(&self) {
        self.room_again.notify_waiters();
    }

    /// Fails everything that waits, and returns the endpoint.
    pub(crate) fn let_go(&self, error: TransportError) -> Option<Endpoint> {
        self.life.ask_to_close();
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
