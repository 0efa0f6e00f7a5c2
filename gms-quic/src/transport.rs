//! The public API: [`QuicTransport`] and its builder.
//!
//! Most methods queue a message or spawn a task on the transport's thread. A *frame* is a reliable
//! message, a *probe* or *check* is a liveness request, and a *watch* is an idle connection that
//! closes when the peer crashes.

use std::net::{IpAddr, SocketAddr, TcpListener};
use std::os::fd::AsFd;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use gms_core::member::{Endpoint, MemberId, canonical};
use gms_core::transport::{
    CertificateStatus, CheckHandle, Destination, Incoming, NoProof, Outgoing, ProbeReply, SendFailure,
    Transport, TransportError, TransportStats, Watch, WatchEnd,
};
use gms_core::view::View;
use gms_core::{Network, clock};
use gms_net::accounts::{Accounts, Keyless};
use gms_net::socket::{RECEIVE_BUFFER_BYTES, SEND_BUFFER_BYTES, bind_udp, bind_with_retries, listen};
use gms_net::watch::Sharing;
use socket2::Socket;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::check;
use crate::connections;
use crate::error::BindError;
use crate::event_loop::{self, Startup};
use crate::identity::Identity;
use crate::incarnations;
use crate::limits::{CHECK_BYTES_MAX, Limits};
use crate::outbox::QueuedFrame;
use crate::reload::{self, Certificates};
use crate::shared::Shared;
use crate::single_use;
use crate::tls;
use crate::watch;

/// QUIC's idle timeout, as a multiple of the failure detector's member timeout. The detector thus
/// judges a silent peer before QUIC closes its connection.
const IDLE_TIMEOUTS: u32 = 4;
/// The minimum idle timeout. A joiner may adopt a longer member timeout from its cluster than the
/// builder was given. If a connection then idles out, that only costs another handshake.
const IDLE_MIN: Duration = Duration::from_secs(10);

/// Caps [`Limits::dial_wait`] at the member timeout divided by this. That is much shorter than a
/// heartbeat interval, and much longer than a handshake.
const DIAL_WAIT_SHARE: u32 = 50;

/// A [`Transport`] over QUIC.
///
/// It also listens on the TCP port of the same number, so that peers notice a crash sooner. It
/// still works if a firewall blocks that port.
///
/// It runs on its own thread, so a busy application doesn't delay it. Dropping it closes its
/// sockets.
#[derive(Debug)]
pub struct QuicTransport {
    pub(crate) shared: Arc<Shared>,
    endpoint: Endpoint,
    certificates: Certificates,
    spare_sockets: Vec<std::os::fd::OwnedFd>,
}

/// Configures a [`QuicTransport`]. Create one with [`QuicTransport::builder`].
#[derive(Clone, Debug)]
pub struct QuicBuilder {
    cluster: String,
    identity: Identity,
    insecure: bool,
    accounts: Accounts,
    member_timeout: Duration,
    receive_buffer: usize,
    send_buffer: usize,
    advertise: Option<Endpoint>,
    limits: Limits,
    sharing: Sharing,
    spare_sockets: bool,
}

impl QuicBuilder {
    /// Sets this member's certificates.
    ///
    /// Defaults to [`Identity::SelfSigned`], with which the transport opens only on loopback, and admits
    /// only the processes of root and its own user.
    #[must_use]
    pub fn identity(mut self, identity: Identity) -> Self {
        self.identity = identity;
        self
    }

    /// Sets whether anyone who reaches the port may join a transport without certificates. Defaults to `false`.
    #[must_use]
    pub fn insecure(mut self, insecure: bool) -> Self {
        self.insecure = insecure;
        self
    }

    /// Sets whose processes a transport without certificates admits.
    #[doc(hidden)]
    #[must_use]
    pub fn accounts(mut self, accounts: Accounts) -> Self {
        self.accounts = accounts;
        self
    }

    /// Tells the transport the cluster's member timeout. Defaults to 5 s.
    ///
    /// Idle connections close after four times this value, but not before 10 s. Too small a value
    /// causes needless handshakes.
    #[must_use]
    pub fn member_timeout(mut self, timeout: Duration) -> Self {
        self.member_timeout = timeout;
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
    /// `share` runs on the transport's thread and must not block. If it fails, the peer won't take
    /// the close as proof of a crash, so a takeover is slower.
    #[must_use]
    pub fn share_watches(
        mut self,
        share: impl Fn(std::os::fd::BorrowedFd<'_>) -> std::io::Result<()> + Send + Sync + 'static,
    ) -> Self {
        self.sharing = Sharing::new(share);
        self
    }

    /// Sets whether to keep copies of the sockets for [`QuicTransport::take_spare_sockets`].
    /// Defaults to `false`.
    #[must_use]
    pub fn spare_sockets(mut self, spare: bool) -> Self {
        self.spare_sockets = spare;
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
    /// Fails if the address is invalid or can't be bound, if the certificates are unusable, or if the
    /// address is beyond loopback without [certificates](Self::identity). No socket stays open.
    pub async fn bind(self, addr: &str) -> Result<QuicTransport, BindError> {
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
    pub async fn bind_addr(self, addr: SocketAddr) -> Result<QuicTransport, BindError> {
        let idle = (self.member_timeout.saturating_mul(IDLE_TIMEOUTS)).max(IDLE_MIN);
        let contents = reload::contents(&self.identity);
        let (tls, keys) = tls::prepare(&self.identity, &self.cluster, idle, None)?;
        let is_in_use = |error: &BindError| matches!(error, BindError::InUse { .. });
        let (socket, listener, bound) = match bind_with_retries(|| self.bind_both(addr), is_in_use).await {
            Ok((socket, listener, bound)) => (socket, Some(listener), bound),
            Err(_) => {
                let (socket, bound) = self.bind_udp(addr)?;
                tracing::info!(target: "gms::quic", addr = %bound, "no TCP port: the others notice a crash of this process later");
                (socket, None, bound)
            }
        };
        let needs_guard = tls.credentials.is_none() && !self.insecure;
        let keyless = needs_guard.then(|| Keyless::new(bound, self.accounts)).transpose();
        let keyless = keyless.map_err(|why| BindError::unprotected(addr, why))?;
        let mapped = gms_net::socket::is_mapped(&socket, bound);
        let mut limits = self.limits;
        limits.dial_wait = limits.dial_wait.min(self.member_timeout / DIAL_WAIT_SHARE);
        let endpoint = self.advertise.unwrap_or_else(|| Endpoint::single(bound));
        let spare_sockets = if self.spare_sockets {
            let tcp = listener.as_ref().map(AsFd::as_fd);
            let sockets = std::iter::once(socket.as_fd()).chain(tcp);
            let duplicates = sockets.map(|socket| socket.try_clone_to_owned());
            duplicates.collect::<Result<_, _>>().map_err(|error| BindError::from_io(addr, &error))?
        } else {
            Vec::new()
        };
        let startup = Startup {
            socket: socket.into(),
            listener,
            mapped,
            own: endpoint.addr,
            keys,
            tls,
            keyless,
            limits,
            sharing: self.sharing,
        };
        let shared = event_loop::start(startup).map_err(|error| BindError::Thread(error.to_string()))?;
        let certificates =
            Certificates::new(Arc::clone(&shared), self.identity, self.cluster, idle, contents);
        let transport = QuicTransport { shared, endpoint, certificates, spare_sockets };
        transport.certificates.follow_files().map_err(|error| BindError::Thread(error.to_string()))?;
        Ok(transport)
    }

    /// Binds the UDP port, and the TCP port of the same number.
    fn bind_both(&self, addr: SocketAddr) -> Result<(Socket, TcpListener, SocketAddr), BindError> {
        let (socket, bound) = self.bind_udp(addr)?;
        let listener = listen(bound).map_err(|error| BindError::from_io(addr, &error))?;
        Ok((socket, listener.into(), bound))
    }

    fn bind_udp(&self, addr: SocketAddr) -> Result<(Socket, SocketAddr), BindError> {
        let failed = |error: std::io::Error| BindError::from_io(addr, &error);
        let socket = bind_udp(addr, self.receive_buffer, self.send_buffer).map_err(failed)?;
        let bound = gms_net::socket::local_addr(&socket).map_err(failed)?;
        Ok((socket, bound))
    }
}

impl QuicTransport {
    /// Opens a transport on loopback, which admits only the processes of root and its own user.
    ///
    /// For other hosts and users, use [`QuicBuilder::identity`].
    ///
    /// # Errors
    ///
    /// Fails like [`QuicBuilder::bind`].
    pub async fn bind(cluster: &str, addr: &str) -> Result<Self, BindError> {
        Self::builder(cluster).bind(addr).await
    }

    /// Creates a builder for the named cluster, with the default settings.
    pub fn builder(cluster: &str) -> QuicBuilder {
        QuicBuilder {
            cluster: cluster.to_owned(),
            identity: Identity::default(),
            insecure: false,
            accounts: Accounts::default(),
            member_timeout: Duration::from_secs(5),
            receive_buffer: RECEIVE_BUFFER_BYTES,
            send_buffer: SEND_BUFFER_BYTES,
            advertise: None,
            limits: Limits::default(),
            sharing: Sharing::default(),
            spare_sockets: false,
        }
    }

    /// Takes the copies of the sockets that show peers that this process is alive.
    ///
    /// While any process holds them, the port stays open and peers don't judge this member dead.
    /// The list is empty without [`QuicBuilder::spare_sockets`], and after the first call.
    pub fn take_spare_sockets(&mut self) -> Vec<std::os::fd::OwnedFd> {
        std::mem::take(&mut self.spare_sockets)
    }

    /// Returns a handle that reloads the certificates at once. Without it, the transport notices
    /// new files within about two seconds.
    pub fn certificates(&self) -> Certificates {
        self.certificates.clone()
    }

    /// Spawns a task on the transport's thread. Dropping the handle aborts it.
    fn run<T: Send + 'static>(&self, task: impl Future<Output = T> + Send + 'static) -> AbortOnDrop<T> {
        AbortOnDrop(self.shared.runtime.spawn(task))
    }
}

#[async_trait]
impl Transport for QuicTransport {
    fn endpoint(&self) -> Endpoint {
        self.endpoint
    }

    fn name(&self) -> &'static str {
        "quic"
    }

    async fn receive(&self, into: &mut Vec<Incoming>) -> Result<(), TransportError> {
        if self.shared.inbox.receive(into).await? {
            self.shared.notify_room();
        }
        Ok(())
    }

    async fn send(&self, batch: &mut Vec<Outgoing>) -> Result<(), TransportError> {
        connections::send(&self.shared, batch).ok_or_else(|| self.shared.inbox.why_ended())
    }

    /// See [`Transport::send_frame`]. Dropping the future takes the frame back if none of it was
    /// written yet.
    async fn send_frame(&self, to: Destination, frame: Bytes, deadline: Duration) -> Result<(), SendFailure> {
        let (done, result) = oneshot::channel();
        let may_retry = matches!(to, Destination::Address(_));
        let frame = QueuedFrame::new(frame, clock::now() + deadline, may_retry, done)
            .ok_or(SendFailure::NotQueued)?;
        match to {
            Destination::Address(addr) => connections::send_frame(&self.shared, canonical(addr), frame),
            Destination::Reply(handle) => connections::send_reply(&self.shared, handle.0, frame),
        }
        match timeout(deadline, result).await {
            Ok(result) => result.unwrap_or(Err(SendFailure::NotQueued)),
            Err(_) => Err(SendFailure::TimedOut),
        }
    }

    async fn send_frame_fresh(
        &self,
        to: SocketAddr,
        frame: Bytes,
        deadline: Duration,
    ) -> Result<(), SendFailure> {
        let (done, result) = oneshot::channel();
        let frame = QueuedFrame::new(frame, clock::now() + deadline, false, done);
        let frame = frame.ok_or(SendFailure::NotQueued)?;
        if self.shared.shutdown.is_closing() {
            return Err(SendFailure::NotQueued);
        }
        self.shared.runtime.spawn(single_use::send(Arc::clone(&self.shared), canonical(to), frame));
        result.await.unwrap_or(Err(SendFailure::NotQueued))
    }

    async fn probe(&self, address: SocketAddr, question: Bytes, deadline: Duration) -> ProbeReply {
        if question.is_empty() || question.len() > CHECK_BYTES_MAX || self.shared.shutdown.is_closing() {
            return ProbeReply::LocalFault;
        }
        let probe = check::probe(Arc::clone(&self.shared), canonical(address), question, deadline);
        self.run(probe).result().await.unwrap_or(ProbeReply::LocalFault)
    }

    /// See [`Transport::watch`]. It ends when the QUIC connection or its companion TCP connection
    /// closes.
    async fn watch(&self, address: SocketAddr) -> WatchEnd {
        let watch = watch::watch(Arc::clone(&self.shared), canonical(address));
        self.run(watch).result().await.unwrap_or(WatchEnd::Failed)
    }

    fn watch_shows_crashes(&self) -> bool {
        // Only TCP closes at once in a crash, so every connected peer must be reachable over TCP.
        self.shared.links_without_tcp.load(Ordering::Relaxed) == 0
    }

    fn note_view(&self, view: &Arc<View>) {
        self.shared.rations.note_view(view);
        incarnations::note_view(&self.shared, view);
    }

    fn send_from(&self, ip: Option<IpAddr>) {
        self.shared.source.choose(ip);
    }

    fn is_multiplexed(&self) -> bool {
        true
    }

    fn needs_handshakes(&self) -> bool {
        true
    }

    fn reconnect(&self) {
        self.shared.peers().close_links();
    }

    fn identify(&self, member: MemberId) {
        self.shared.responder.identify(member);
    }

    async fn open_watch<'a>(&'a self, address: SocketAddr, member: MemberId) -> Watch<'a> {
        // The handshake confirms that the peer is `member`. Only then can a close prove its death.
        let (done, handshake) = oneshot::channel();
        let watch = self.run(watch::prove(Arc::clone(&self.shared), canonical(address), member, done));
        let end = async { watch.result().await.unwrap_or_else(|| WatchEnd::Failed.into()) };
        Watch::new(handshake.await.unwrap_or(Err(NoProof::NoHandshake)), end)
    }

    async fn answer_check(&self, handle: CheckHandle, answer: Bytes) {
        let Some(asker) = self.shared.take_check(handle) else { return };
        if answer.is_empty() || answer.len() > CHECK_BYTES_MAX {
            self.shared.counters.frames_dropped.add(1);
            return;
        }
        // The peer may have closed the check's connection.
        let _ = asker.send(answer);
    }

    fn run_on_threads(&self, task: fn()) {
        self.shared.runtime.spawn(async move { task() });
    }

    fn certificate_status(&self) -> Option<CertificateStatus> {
        self.certificates.status()
    }

    fn needs_io_driver(&self) -> bool {
        false
    }

    fn stats(&self) -> TransportStats {
        self.shared.counters.stats()
    }

    async fn close(&self) {
        self.shared.shutdown.request_close();
        self.shared.shutdown.ended.wait().await;
    }
}

impl Drop for QuicTransport {
    fn drop(&mut self) {
        self.shared.shutdown.request_close();
        // Wait, so that the port is free when `drop` returns.
        self.shared.shutdown.ended.block();
    }
}

pub(crate) struct AbortOnDrop<T>(pub(crate) JoinHandle<T>);

impl<T> AbortOnDrop<T> {
    /// Waits for the result. Returns `None` if the transport closed first.
    pub(crate) async fn result(mut self) -> Option<T> {
        (&mut self.0).await.ok()
    }
}

impl<T> Drop for AbortOnDrop<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::link::Link;

    /// After a quick restart, a peer's new connection can lose the tie-break against its dead one.
    /// It becomes active once the dead one closes, and a watch must then work on it.
    #[tokio::test]
    async fn a_reinstated_connection_carries_a_watch() {
        let open = async || QuicTransport::bind("test", "127.0.0.1:0").await.unwrap();
        let (one, two) = (open().await, open().await);
        let (at, member) = (two.endpoint().addr, MemberId::from_bytes([7; 16]));
        two.identify(member);
        connections::link_to(&one.shared, at).await.unwrap();
        let connection = one.shared.connect(at).unwrap().await.unwrap();
        let rival = Arc::new(Link::new(one.shared.new_serial(), at, connection, true, Arc::default()));
        one.shared.peers().link(clock::now(), &rival, Duration::ZERO);
        one.shared.peers().unlink(&rival);
        assert_eq!(one.open_watch(at, member).await.handshake(), Ok(()));
    }
}
