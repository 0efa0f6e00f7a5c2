//! The trait that the runtime calls, and the values that cross it.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::ops::{Index, IndexMut};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;

use crate::member::{Endpoint, MemberId};
use crate::time::Timestamp;
use crate::view::View;

use super::{
    CertificateStatus, CheckHandle, Destination, Misfit, NoProof, ReplyHandle, SendFailure, WatchEnd,
    WatchReport,
};

/// A message or a network report that the transport received.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Incoming {
    /// A datagram.
    Datagram {
        /// The packet's source, IPv4-mapped addresses turned into IPv4.
        from: SocketAddr,
        /// When it was read from the socket.
        received_at: Timestamp,
        /// The datagram's payload.
        bytes: Bytes,
    },
    /// A whole frame.
    Frame {
        /// The connection's remote address.
        from: SocketAddr,
        /// The connection on which to reply.
        reply: ReplyHandle,
        /// When its last byte was read.
        received_at: Timestamp,
        /// The frame's payload, without the length prefix.
        bytes: Bytes,
    },
    /// The request of a peer's probe. Respond with [`Transport::answer_check`].
    Check {
        /// The connection's remote address.
        from: SocketAddr,
        /// The handle with which to answer the check.
        handle: CheckHandle,
        /// The request's payload, without the length prefix.
        bytes: Bytes,
    },
    /// A datagram to this address caused an ICMP "port unreachable", read from the socket's error
    /// queue. A transport need not report this.
    Unreachable {
        /// The datagram's destination address.
        to: SocketAddr,
    },
    /// An incompatible peer is at this address. Anyone can forge this report, so it only explains
    /// failures. A transport reports it at most a few times a second.
    Misfit {
        /// The incompatible peer's address.
        at: SocketAddr,
        /// Why the peer is incompatible.
        misfit: Misfit,
    },
}

/// A datagram to be sent.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Outgoing {
    /// The datagram's destination address.
    pub to: SocketAddr,
    /// Its bytes, at most [`DATAGRAM_BYTES_MAX`](super::DATAGRAM_BYTES_MAX).
    pub bytes: Bytes,
}

/// The result of a probe, with its response not yet decoded.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ProbeReply {
    /// The response's payload, without the length prefix.
    Answer(Bytes),
    /// ECONNREFUSED, and nothing else.
    Refused,
    /// Accepted, then closed or reset without an answer.
    Reset,
    /// No answer arrived before the deadline.
    TimedOut,
    /// There is no route to the peer (EHOSTUNREACH, ENETUNREACH).
    Unreachable,
    /// The attempt failed on this side (EMFILE, ENFILE, EADDRNOTAVAIL, EPERM, EACCES, ENOBUFS, or a
    /// connection to itself).
    LocalFault,
    /// The peer sent something other than one framed response.
    Garbage,
}

/// Why a transport can't go on.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TransportError {
    /// [`Transport::close`] was called; nothing more will come.
    #[error("the transport is closed")]
    Closed,
    /// The transport's own thread or socket failed; the transport is closed.
    #[error("the transport failed: {0}")]
    Failed(String),
}

/// Counters of a transport, all since its start.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct TransportStats {
    /// Datagrams handed to the kernel.
    pub datagrams_sent: u64,
    /// Datagrams read.
    pub datagrams_received: u64,
    /// Bytes of datagrams handed to the kernel.
    pub datagram_bytes_sent: u64,
    /// Bytes of datagrams read.
    pub datagram_bytes_received: u64,
    /// Datagrams that the kernel did not take.
    pub datagrams_unsent: u64,
    /// Datagrams read and thrown away because the reader was behind, or too large.
    pub datagrams_dropped: u64,
    /// Datagrams lost in the socket's receive buffer, where the system tells.
    pub receive_overflows: u64,
    /// Frames written.
    pub frames_sent: u64,
    /// Frames read.
    pub frames_received: u64,
    /// Connections accepted.
    pub connections_accepted: u64,
    /// Connections closed because a bound was reached or the peer was idle or too slow.
    pub connections_cut: u64,
    /// Frames and checks thrown away because they were malformed or the reader was behind.
    pub frames_dropped: u64,
    /// Datagrams dropped and connections closed, by cause.
    pub dropped: Dropped,
}

/// Moves datagrams, frames and checks between processes.
///
/// All methods take `&self` and may be called at the same time; one task receives.
///
/// A member calls them on its own thread, in a single-threaded Tokio runtime with I/O and timers.
/// They may open Tokio's sockets and spawn tasks, but must not block. The exceptions are
/// [`stats`](Self::stats), [`certificate_status`](Self::certificate_status) and `Drop`, which may
/// run on any thread, and [`hand_over_io`](Self::hand_over_io), which runs before the runtime
/// exists. If the member can't start, the caller's task runs [`close`](Self::close).
#[async_trait]
pub trait Transport: Send + Sync + 'static {
    /// Where peers reach this transport.
    fn endpoint(&self) -> Endpoint;

    /// A short name, such as `udp`.
    fn name(&self) -> &'static str;

    /// Waits for input, and appends all that is queued, up to the implementation's limit. It must
    /// be cancel safe.
    ///
    /// # Errors
    ///
    /// [`TransportError`] once the transport is closed or broken; every later call fails the same
    /// way.
    async fn receive(&self, into: &mut Vec<Incoming>) -> Result<(), TransportError>;

    /// Sends all of `batch` and empties it. Best effort: never waits for a peer; what the kernel
    /// does not take is counted and dropped.
    ///
    /// # Errors
    ///
    /// [`TransportError`] once the transport is closed or broken.
    async fn send(&self, batch: &mut Vec<Outgoing>) -> Result<(), TransportError>;

    /// Sends one frame and returns when it was handed to the network.
    ///
    /// Frames to one destination may be lost, but keep the order in which their calls were first polled.
    ///
    /// # Errors
    ///
    /// [`SendFailure`]; the frame may still arrive after `Broken` or `TimedOut`.
    async fn send_frame(&self, to: Destination, frame: Bytes, deadline: Duration) -> Result<(), SendFailure>;

    /// Sends one frame over a new connection from a new port, and briefly keeps that open for a reply.
    ///
    /// A load balancer keeps each connection at one process, so a replica looks for its cluster in this
    /// way. The default uses [`send_frame`](Self::send_frame), which may never get past such a balancer.
    ///
    /// # Errors
    ///
    /// As for `send_frame`.
    async fn send_frame_fresh(
        &self,
        to: SocketAddr,
        frame: Bytes,
        deadline: Duration,
    ) -> Result<(), SendFailure> {
        self.send_frame(Destination::Address(to), frame, deadline).await
    }

    /// Makes a fresh connection to `address`, sends `question` and waits for the answer. Dropping
    /// the future closes the connection.
    async fn probe(&self, address: SocketAddr, question: Bytes, deadline: Duration) -> ProbeReply;

    /// Responds to an [`Incoming::Check`]. Unknown handles are ignored.
    async fn answer_check(&self, handle: CheckHandle, answer: Bytes);

    /// Opens a connection to `address` and keeps it open; returns when it ends or can't be opened.
    /// Dropping the future closes it. On a graceful shutdown, the peer's transport sends a goodbye
    /// first.
    ///
    /// A transport without watches never returns. Crashes are then detected more slowly.
    async fn watch(&self, address: SocketAddr) -> WatchEnd {
        let _ = address;
        std::future::pending().await
    }

    /// Tells the transport which incarnation it serves, for the handshakes of watchers. The
    /// runtime calls it at the start, and each time the member rejoins under a new id.
    fn identify(&self, member: MemberId) {
        let _ = member;
    }

    /// Asks a transport on a wildcard address to send everything from `ip`, the member's address.
    /// Peers' firewalls may admit no other.
    ///
    /// The runtime calls it at the start and after each change. `None` means that the host does not
    /// have that address, as behind NAT. The default leaves the source to the kernel.
    fn send_from(&self, ip: Option<IpAddr>) {
        let _ = ip;
    }

    /// Announces each new view. A transport whose send buffer runs short serves its members first.
    fn note_view(&self, view: &Arc<View>) {
        let _ = view;
    }

    /// Closes the connections that are kept for datagrams and frames, because this host has another
    /// address. By default they stay until they time out, and the member rejoins that much later.
    fn reconnect(&self) {}

    /// Opens a watch connection whose end can prove the death of `member`. Returns when the
    /// handshake is over or the connection has failed.
    ///
    /// Rules fd-34 and fd-35 of `docs/protocol.md` say what both ends must do. The default calls
    /// [`watch`](Self::watch) and proves nothing, so the roles of a dead member wait for 1.25
    /// member timeouts.
    async fn open_watch<'a>(&'a self, address: SocketAddr, member: MemberId) -> Watch<'a> {
        let _ = member;
        Watch::unproved(self.watch(address))
    }

    /// Whether its network exists only in this process, where no second cluster can do harm.
    fn is_in_memory(&self) -> bool {
        false
    }

    /// Returns whether [`watch`](Self::watch) ends when the peer's process dies. If not, members
    /// stagger their heartbeats, so that one of them soon hits the closed port.
    ///
    /// The runtime asks often, and the answer may change.
    fn watch_shows_crashes(&self) -> bool {
        false
    }

    /// Returns whether the first datagram to a peer costs a handshake. If so, a member connects
    /// only gradually to the peers that get none of its heartbeats.
    fn needs_handshakes(&self) -> bool {
        false
    }

    /// Returns whether datagrams and streams share one connection. If so, members never repeat a
    /// datagram on a stream, since both would fail together.
    fn is_multiplexed(&self) -> bool {
        false
    }

    /// Gives up the transport's own I/O thread, and returns its work as a future.
    ///
    /// The member's thread calls this once, and runs the future beside the protocol, on a Tokio
    /// runtime with I/O and timers. A packet then wakes one thread instead of two. The future must
    /// never block, and dropping it closes the transport. The default keeps the thread.
    fn hand_over_io(&self) -> Option<Pin<Box<dyn Future<Output = ()> + Send>>> {
        None
    }

    /// Returns whether the methods may use Tokio's sockets on the member's thread. The default is
    /// `true`.
    ///
    /// A transport that does all I/O elsewhere can return `false`. The member then needs fewer
    /// descriptors and system calls.
    fn needs_io_driver(&self) -> bool {
        true
    }

    /// Schedules `task` on each of the transport's own threads that carry messages, without waiting
    /// for it.
    ///
    /// A seed [raises their priority](crate::Builder::raise_seed_priority) this way, so leave out
    /// threads that the application shares. The default does nothing.
    fn run_on_threads(&self, task: fn()) {
        let _ = task;
    }

    /// The certificates in use, or `None` if the transport checks none.
    fn certificate_status(&self) -> Option<CertificateStatus> {
        None
    }

    /// A snapshot of the transport's counters.
    fn stats(&self) -> TransportStats;

    /// Closes sockets and ends threads; returns when they are closed. Pending calls end with
    /// errors.
    async fn close(&self);
}

// Not for every `Box<T>`: that would clash with what programs have implemented for boxes of their
// own.
#[warn(clippy::missing_trait_methods, reason = "a default would hide the method of the boxed transport")]
#[async_trait]
impl Transport for Box<dyn Transport> {
    fn endpoint(&self) -> Endpoint {
        (**self).endpoint()
    }

    fn name(&self) -> &'static str {
        (**self).name()
    }

    async fn receive(&self, into: &mut Vec<Incoming>) -> Result<(), TransportError> {
        (**self).receive(into).await
    }

    async fn send(&self, batch: &mut Vec<Outgoing>) -> Result<(), TransportError> {
        (**self).send(batch).await
    }

    async fn send_frame(&self, to: Destination, frame: Bytes, deadline: Duration) -> Result<(), SendFailure> {
        (**self).send_frame(to, frame, deadline).await
    }

    async fn send_frame_fresh(
        &self,
        to: SocketAddr,
        frame: Bytes,
        deadline: Duration,
    ) -> Result<(), SendFailure> {
        (**self).send_frame_fresh(to, frame, deadline).await
    }

    async fn probe(&self, address: SocketAddr, question: Bytes, deadline: Duration) -> ProbeReply {
        (**self).probe(address, question, deadline).await
    }

    async fn answer_check(&self, handle: CheckHandle, response: Bytes) {
        (**self).answer_check(handle, response).await;
    }

    async fn watch(&self, address: SocketAddr) -> WatchEnd {
        (**self).watch(address).await
    }

    fn identify(&self, member: MemberId) {
        (**self).identify(member);
    }

    fn send_from(&self, ip: Option<IpAddr>) {
        (**self).send_from(ip);
    }

    fn note_view(&self, view: &Arc<View>) {
        (**self).note_view(view);
    }

    fn reconnect(&self) {
        (**self).reconnect();
    }

    async fn open_watch<'a>(&'a self, address: SocketAddr, member: MemberId) -> Watch<'a> {
        (**self).open_watch(address, member).await
    }

    fn is_in_memory(&self) -> bool {
        (**self).is_in_memory()
    }

    fn watch_shows_crashes(&self) -> bool {
        (**self).watch_shows_crashes()
    }

    fn needs_handshakes(&self) -> bool {
        (**self).needs_handshakes()
    }

    fn is_multiplexed(&self) -> bool {
        (**self).is_multiplexed()
    }

    fn hand_over_io(&self) -> Option<Pin<Box<dyn Future<Output = ()> + Send>>> {
        (**self).hand_over_io()
    }

    fn needs_io_driver(&self) -> bool {
        (**self).needs_io_driver()
    }

    fn run_on_threads(&self, task: fn()) {
        (**self).run_on_threads(task);
    }

    fn certificate_status(&self) -> Option<CertificateStatus> {
        (**self).certificate_status()
    }

    fn stats(&self) -> TransportStats {
        (**self).stats()
    }

    async fn close(&self) {
        (**self).close().await;
    }
}

/// A watch connection, from [`Transport::open_watch`]. Dropping it
/// closes the connection.
pub struct Watch<'a> {
    handshake: Result<(), NoProof>,
    end: Pin<Box<dyn Future<Output = WatchReport> + Send + 'a>>,
}

impl<'a> Watch<'a> {
    /// Wraps the result of a handshake and a future that waits for the end of the connection.
    pub fn new(handshake: Result<(), NoProof>, end: impl Future<Output = WatchReport> + Send + 'a) -> Self {
        Self { handshake, end: Box::pin(end) }
    }

    /// Wraps a connection that has no handshake, or could not be opened.
    pub fn unproved(end: impl Future<Output = WatchEnd> + Send + 'a) -> Self {
        Self::new(Err(NoProof::NoHandshake), async { end.await.into() })
    }

    /// Tells whether the end of this connection can prove a death.
    ///
    /// # Errors
    ///
    /// The reason why it can't.
    pub const fn handshake(&self) -> Result<(), NoProof> {
        self.handshake
    }

    /// Waits until the connection ends. After a failed handshake, the report has no proof.
    //= docs/protocol.md#fd-34
    pub async fn ended(self) -> WatchReport {
        let report = self.end.await;
        WatchReport { proof: self.handshake.and(report.proof), ..report }
    }
}

impl fmt::Debug for Watch<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watch").field("handshake", &self.handshake).finish_non_exhaustive()
    }
}

/// Why a transport dropped a datagram, or closed an incoming connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug, strum::VariantArray, strum::IntoStaticStr)]
#[non_exhaustive]
#[strum(serialize_all = "snake_case")]
pub enum DropReason {
    /// The message can't be decrypted: it was forged, damaged, or meant for an earlier run of this
    /// process.
    Forged,
    /// The message is a replay of an earlier one.
    Replayed,
    /// The message's sender uses another key or certificate, or none.
    OtherKey,
    /// The message's sender speaks another transport.
    OtherTransport,
    /// The message is malformed.
    Malformed,
    /// This member reads more slowly than messages come.
    Backlog,
    /// There were too many connections.
    TooManyConnections,
    /// The peer took too long to start or finish a message.
    TooSlow,
    /// Incomplete messages took up too much memory.
    TooManyBytes,
    /// The rate limit for responses to unauthenticated peers was reached.
    TooManyAnswers,
}

impl DropReason {
    /// All variants, in the order of their declaration.
    pub const ALL: &[Self] = <Self as strum::VariantArray>::VARIANTS;

    /// The reason's name in counters.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// As in the log: `too many connections`.
impl fmt::Display for DropReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name().replace('_', " "))
    }
}

/// How often each [`DropReason`] occurred.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Dropped([u64; DropReason::ALL.len()]);

impl Dropped {
    /// Each reason and its count.
    pub fn iter(&self) -> impl Iterator<Item = (DropReason, u64)> {
        DropReason::ALL.iter().copied().zip(self.0)
    }
}

impl Index<DropReason> for Dropped {
    type Output = u64;

    fn index(&self, reason: DropReason) -> &u64 {
        &self.0[reason as usize]
    }
}

impl IndexMut<DropReason> for Dropped {
    fn index_mut(&mut self, reason: DropReason) -> &mut u64 {
        &mut self.0[reason as usize]
    }
}
