//! The public API: [`UdpTransport`], its builder, and the handle for rotating keys.
//!
//! Most methods queue a command for the event loop and await its result. A *frame* is a message
//! over TCP, a *probe* or *check* is a liveness request, and a *watch* is an idle connection that
//! closes when the peer crashes.

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use gms_core::member::{Endpoint, MemberId};
use gms_core::transport::{
    CheckHandle, Destination, FRAME_BYTES_MAX, Incoming, NoProof, Outgoing, ProbeReply, SendFailure,
    Transport, TransportError, TransportStats, Watch, WatchEnd, WatchReport,
};
use gms_core::view::View;
use gms_core::{Network, clock};
use gms_net::accounts::{Accounts, Keyless};
use gms_net::socket::bind_with_retries;
use gms_net::watch::Sharing;
use tokio::sync::oneshot;

use crate::datagrams;
use crate::error::BindError;
use crate::event_loop::EventLoop;
use crate::keys::{KeyRing, Protection, SharedRing};
use crate::limits::{CHECK_BYTES_MAX, Limits};
use crate::outbox::QueuedFrame;
use crate::purpose::Handshake;
use crate::shared::{Command, Shared};
use crate::socket::{self, RECEIVE_BUFFER_BYTES, SEND_BUFFER_BYTES};

/// A [`Transport`] over one UDP port and the TCP port of the same number.
///
/// It starts on its own thread, and moves to the protocol's thread when a member starts on it. So a
/// busy application doesn't delay it. Dropping it closes its sockets.
#[derive(Debug)]
pub struct UdpTransport {
    shared: Arc<Shared>,
    endpoint: Endpoint,
    /// The loop's initial thread. Joining it yields the loop, for a member to run on its own
    /// thread.
    thread: Mutex<Option<JoinHandle<Option<EventLoop>>>>,
    spare_sockets: Vec<std::os::fd::OwnedFd>,
}

/// Configures a [`UdpTransport`]. Create one with [`UdpTransport::builder`].
#[derive(Clone, Debug)]
pub struct UdpBuilder {
    receive_buffer: usize,
    send_buffer: usize,
    advertise: Option<Endpoint>,
    limits: Limits,
    keys: SharedRing,
    insecure: bool,
    accounts: Accounts,
    sharing: Sharing,
    spare_sockets: bool,
}

impl UdpBuilder {
    /// Sets whether to keep copies of the sockets for [`UdpTransport::take_spare_sockets`].
    /// Defaults to `false`.
    #[must_use]
    pub fn spare_sockets(mut self, spare: bool) -> Self {
        self.spare_sockets = spare;
        self
    }

    /// Sets the size of the UDP receive buffer in bytes. Defaults to 4 MiB.
    ///
    /// Linux caps it at `net.core.rmem_max`. A small buffer loses heartbeats during a pause.
    #[must_use]
    pub fn receive_buffer(mut self, bytes: usize) -> Self {
        self.receive_buffer = bytes;
        self
    }

    /// Sets the size of the UDP send buffer in bytes. Defaults to 4 MiB.
    ///
    /// Linux caps it at `net.core.wmem_max`. Packets for absent hosts wait in it. While it is half
    /// full, a silent host outside the cluster gets at most one packet in 3 s.
    #[must_use]
    pub fn send_buffer(mut self, bytes: usize) -> Self {
        self.send_buffer = bytes;
        self
    }

    /// Sets the address at which peers reach this transport, as behind NAT. Defaults to the bound
    /// address.
    #[must_use]
    pub fn advertise(mut self, endpoint: Endpoint) -> Self {
        self.advertise = Some(endpoint);
        self
    }

    /// Sets the cluster keys, usually from [`KeyRing::read`].
    ///
    /// Without keys, traffic is unencrypted. The transport then opens only on loopback, and admits only
    /// the processes of root and its own user for as long as it lives.
    #[must_use]
    pub fn keys(mut self, keys: KeyRing) -> Self {
        self.keys = Arc::new(keys);
        self
    }

    /// Sets whether anyone who reaches the port may join a transport without keys. Defaults to `false`.
    #[must_use]
    pub fn insecure(mut self, insecure: bool) -> Self {
        self.insecure = insecure;
        self
    }

    /// Sets whose processes a transport without keys admits.
    #[doc(hidden)]
    #[must_use]
    pub fn accounts(mut self, accounts: Accounts) -> Self {
        self.accounts = accounts;
        self
    }

    /// Sets the limits on connections and queues.
    #[must_use]
    pub fn limits(mut self, limits: Limits) -> Self {
        self.limits = limits;
        self
    }

    /// Passes each accepted watch connection to `share` before its handshake is answered.
    ///
    /// A peer holds that idle connection to detect this member's crash. When it closes, peers
    /// assume that this member's work has stopped, and may take it over. If the work runs in other
    /// processes, give them copies to hold, so that it stays open until they exit. They must not
    /// read from a copy, and can drop it when it polls `POLLHUP`.
    ///
    /// `share` runs on the member's thread and must not block. If it fails, the peer won't take the
    /// close as proof of a crash, so a takeover is slower.
    #[must_use]
    pub fn share_watches(
        mut self,
        share: impl Fn(std::os::fd::BorrowedFd<'_>) -> std::io::Result<()> + Send + Sync + 'static,
    ) -> Self {
        self.sharing = Sharing::new(share);
        self
    }

    /// Binds the UDP and TCP ports at `addr`, given as `IP:PORT`, and starts the transport.
    ///
    /// `addr` may also name an interface or a subnet, such as `eth1:7790`: see [`Network`].
    ///
    /// Port 0 picks a free port, and `[::]` also accepts IPv4. If the address is in use, this
    /// retries for 250 ms, which needs tokio's timers.
    ///
    /// # Errors
    ///
    /// Fails if the address is invalid or can't be bound, or if it is beyond loopback without
    /// [keys](Self::keys). No socket stays open.
    pub async fn bind(self, addr: &str) -> Result<UdpTransport, BindError> {
        let on_network = |_| {
            let network: Network = addr.parse().map_err(|_| BindError::Syntax(addr.to_owned()))?;
            network.address(&[]).map_err(BindError::Network)
        };
        self.bind_addr(addr.parse().or_else(on_network)?).await
    }

    /// Like [`bind`](Self::bind), for a [`SocketAddr`].
    ///
    /// # Errors
    ///
    /// Fails like [`bind`](Self::bind).
    pub async fn bind_addr(self, addr: SocketAddr) -> Result<UdpTransport, BindError> {
        let bind = || socket::bind(addr, self.receive_buffer, self.send_buffer);
        let is_in_use = |error: &BindError| matches!(error, BindError::InUse { .. });
        let sockets = bind_with_retries(bind, is_in_use).await?;
        let needs_guard = !self.keys.has_key() && !self.insecure;
        let keyless = needs_guard.then(|| Keyless::new(sockets.addr, self.accounts)).transpose();
        let keyless = keyless.map_err(|why| BindError::unprotected(addr, why))?;
        let endpoint = self.advertise.unwrap_or_else(|| Endpoint::single(sockets.addr));
        let spare_sockets = {
            let duplicate = || std::os::fd::AsFd::as_fd(&sockets.tcp).try_clone_to_owned();
            let spare = self.spare_sockets.then(duplicate).transpose();
            spare.map_err(|error| BindError::Loop(error.to_string()))?.into_iter().collect()
        };
        let event_loop = EventLoop::new(sockets, self.limits, self.keys, keyless, self.sharing)
            .map_err(|e| BindError::Loop(e.to_string()))?;
        let shared = event_loop.shared();
        let thread = std::thread::Builder::new()
            .name("gms-udp".into())
            .spawn(move || event_loop.run())
            .map_err(|e| BindError::Loop(e.to_string()))?;
        Ok(UdpTransport { shared, endpoint, thread: Mutex::new(Some(thread)), spare_sockets })
    }
}

impl UdpTransport {
    /// Opens a transport on loopback, which admits only the processes of root and its own user.
    ///
    /// For other hosts and users, use [`UdpBuilder::keys`].
    ///
    /// # Errors
    ///
    /// Fails like [`UdpBuilder::bind`].
    pub async fn bind(addr: &str) -> Result<Self, BindError> {
        Self::builder().bind(addr).await
    }

    /// Creates a builder with the default settings.
    pub fn builder() -> UdpBuilder {
        UdpBuilder {
            receive_buffer: RECEIVE_BUFFER_BYTES,
            send_buffer: SEND_BUFFER_BYTES,
            advertise: None,
            limits: Limits::default(),
            keys: SharedRing::default(),
            insecure: false,
            accounts: Accounts::default(),
            sharing: Sharing::default(),
            spare_sockets: false,
        }
    }

    /// Returns a handle that inspects and replaces the keys while the transport runs.
    pub fn keys(&self) -> Keys {
        Keys(Arc::clone(&self.shared))
    }

    /// Takes the copies of the sockets that show peers that this process is alive.
    ///
    /// While any process holds them, the port stays open and peers don't judge this member dead.
    /// The list is empty without [`UdpBuilder::spare_sockets`], and after the first call.
    pub fn take_spare_sockets(&mut self) -> Vec<std::os::fd::OwnedFd> {
        std::mem::take(&mut self.spare_sockets)
    }

    /// Starts a watch connection at once. The future waits for its end, and closes it if dropped.
    fn start_watch(
        &self,
        address: SocketAddr,
        handshake: Option<Handshake>,
    ) -> impl Future<Output = WatchReport> {
        let (done, end) = oneshot::channel();
        let id = self.shared.new_id();
        // A rejected command drops its senders, which ends the watch.
        let running =
            self.shared.push(Command::StartWatch { id, address, handshake, done }).ok().map(|()| id);
        let guard = StopGuard { shared: &self.shared, running };
        async move {
            let mut guard = guard;
            let report = end.await.unwrap_or_else(|_| WatchEnd::Failed.into());
            guard.running = None;
            report
        }
    }
}

/// A handle to the keys of a running transport, returned by [`UdpTransport::keys`].
#[derive(Clone, Debug)]
pub struct Keys(Arc<Shared>);

/// The keys that a transport and its peers use.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct KeyStatus {
    /// This transport's keys. It sends with the first and accepts all of them.
    pub own: Vec<Protection>,
    /// What protected the last datagram from each address since the keys were last replaced.
    pub heard: Vec<(SocketAddr, Protection)>,
}

impl Keys {
    /// Replaces the keys, and closes connections that use a removed one.
    pub fn replace(&self, keys: KeyRing) {
        let keys = Arc::new(keys);
        self.0.datagram_crypto().set_keys(Arc::clone(&keys));
        // This fails only if the loop has ended, which closed all connections.
        let _ = self.0.push(Command::SetKeys(keys));
    }

    /// Returns the keys that this transport and its peers use.
    pub fn status(&self) -> KeyStatus {
        let crypto = self.0.datagram_crypto();
        KeyStatus { own: crypto.keys().protections(), heard: crypto.heard() }
    }
}

#[async_trait]
impl Transport for UdpTransport {
    fn endpoint(&self) -> Endpoint {
        self.endpoint
    }

    fn watch_shows_crashes(&self) -> bool {
        true
    }

    fn name(&self) -> &'static str {
        "udp"
    }

    async fn receive(&self, into: &mut Vec<Incoming>) -> Result<(), TransportError> {
        if self.shared.inbox.receive(into).await? {
            self.shared.wake();
        }
        Ok(())
    }

    async fn send(&self, batch: &mut Vec<Outgoing>) -> Result<(), TransportError> {
        datagrams::send(&self.shared, batch).ok_or_else(|| self.shared.inbox.why_ended())
    }

    /// See [`Transport::send_frame`]. Dropping the future takes the frame back if none of it was
    /// written yet.
    async fn send_frame(&self, to: Destination, frame: Bytes, deadline: Duration) -> Result<(), SendFailure> {
        let (done, result) = oneshot::channel();
        let frame = QueuedFrame::new(frame, FRAME_BYTES_MAX, clock::now() + deadline, Some(done))
            .ok_or(SendFailure::NotQueued)?;
        self.shared.push(Command::SendFrame { to, frame }).map_err(|_| SendFailure::NotQueued)?;
        result.await.unwrap_or(Err(SendFailure::NotQueued))
    }

    async fn send_frame_fresh(
        &self,
        to: SocketAddr,
        frame: Bytes,
        deadline: Duration,
    ) -> Result<(), SendFailure> {
        let (done, result) = oneshot::channel();
        let frame = QueuedFrame::new(frame, FRAME_BYTES_MAX, clock::now() + deadline, Some(done))
            .ok_or(SendFailure::NotQueued)?;
        self.shared.push(Command::SendFreshFrame { to, frame }).map_err(|_| SendFailure::NotQueued)?;
        result.await.unwrap_or(Err(SendFailure::NotQueued))
    }

    async fn probe(&self, address: SocketAddr, question: Bytes, deadline: Duration) -> ProbeReply {
        if question.is_empty() || question.len() > CHECK_BYTES_MAX {
            return ProbeReply::LocalFault;
        }
        let (done, reply) = oneshot::channel();
        let id = self.shared.new_id();
        let deadline = clock::now() + deadline;
        if self.shared.push(Command::StartProbe { id, address, question, deadline, done }).is_err() {
            return ProbeReply::LocalFault;
        }
        let mut guard = StopGuard { shared: &self.shared, running: Some(id) };
        let reply = reply.await.unwrap_or(ProbeReply::LocalFault);
        guard.running = None;
        reply
    }

    /// See [`Transport::watch`]. The connection stays idle, and only its closing matters.
    async fn watch(&self, address: SocketAddr) -> WatchEnd {
        self.start_watch(address, None).await.end
    }

    fn note_view(&self, view: &Arc<View>) {
        self.shared.rations.note_view(view);
    }

    fn send_from(&self, ip: Option<IpAddr>) {
        self.shared.source.choose(ip);
    }

    fn reconnect(&self) {
        // If the command queue is full, the old connections stay until they time out.
        let _ = self.shared.push(Command::Reconnect);
    }

    fn identify(&self, member: MemberId) {
        self.shared.responder.identify(member);
    }

    async fn open_watch<'a>(&'a self, address: SocketAddr, member: MemberId) -> Watch<'a> {
        // The handshake confirms that the peer is `member`. Only then can a close prove its death.
        let (done, result) = oneshot::channel();
        let end = self.start_watch(address, Some(Handshake { member, done }));
        Watch::new(result.await.unwrap_or(Err(NoProof::NoHandshake)), end)
    }

    async fn answer_check(&self, handle: CheckHandle, answer: Bytes) {
        if self.shared.push(Command::AnswerCheck { handle, answer }).is_err() {
            self.shared.counters.frames_dropped.add(1);
        }
    }

    fn hand_over_io(&self) -> Option<std::pin::Pin<Box<dyn Future<Output = ()> + Send>>> {
        let thread = self.thread.lock().ok()?.take()?;
        self.shared.ask_for_loop();
        Some(Box::pin(thread.join().ok()??.run_as_task()))
    }

    fn stats(&self) -> TransportStats {
        self.shared.counters.stats()
    }

    async fn close(&self) {
        self.shared.request_close();
        self.shared.ended.wait().await;
    }
}

impl Drop for UdpTransport {
    fn drop(&mut self) {
        self.shared.request_close();
        // Wait, so that the port is free when `drop` returns.
        self.shared.ended.block();
    }
}

/// Closes the connection of a probe or watch if the caller drops its future.
struct StopGuard<'a> {
    shared: &'a Shared,
    running: Option<u64>,
}

impl Drop for StopGuard<'_> {
    fn drop(&mut self) {
        if let Some(id) = self.running {
            // This fails only if the loop has ended, which closed the connection.
            let _ = self.shared.push(Command::Stop { id });
        }
    }
}
