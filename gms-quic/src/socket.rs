//! The UDP sockets under quinn: one shared by all long-lived connections, and one for each outgoing
//! *check* (liveness probe).
//!
//! quinn notices a dead peer only at its idle timeout, so these sockets also expose ICMP "port
//! unreachable" errors. On the shared socket, they arrive in the error queue and count as hints. A
//! check's socket is connected to one peer, so there the error is the check's result.

use std::future::Future;
use std::io::{self, IoSliceMut};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};

use gms_core::clock;
use gms_core::member::canonical;
use gms_net::fault::Fault;
use gms_net::rate_limiter::RateLimiter;
use gms_net::ration::Rations;
use gms_net::socket::send_past_errors;
use gms_net::source::{Source, serves};
use gms_net::strangers;
use quinn::udp::{RecvMeta, Transmit, UdpSocketState};
use quinn::{AsyncUdpSocket, UdpPoller};
use tokio::io::Interest;
use tokio::net::UdpSocket;
use tokio::sync::watch;

use crate::limits::SEGMENTS_MAX;
use crate::members::Members;

/// Polls a socket for writability. Each connection has its own.
struct Writable {
    socket: Arc<UdpSocket>,
    waiting: Option<Pin<Box<dyn Future<Output = io::Result<()>> + Send + Sync>>>,
}

impl Writable {
    fn of(socket: &Arc<UdpSocket>) -> Pin<Box<dyn UdpPoller>> {
        Box::pin(Self { socket: Arc::clone(socket), waiting: None })
    }
}

impl std::fmt::Debug for Writable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Writable").finish_non_exhaustive()
    }
}

impl UdpPoller for Writable {
    fn poll_writable(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = &mut *self;
        let waiting = this.waiting.get_or_insert_with(|| {
            let socket = Arc::clone(&this.socket);
            Box::pin(async move { socket.writable().await })
        });
        let done = ready!(waiting.as_mut().poll(cx));
        this.waiting = None;
        Poll::Ready(done)
    }
}

/// The socket that all connections share.
#[derive(Debug)]
pub(crate) struct SharedSocket {
    io: Arc<UdpSocket>,
    /// The rate limiter for responses to peers that use the plain UDP transport.
    answers: Mutex<RateLimiter>,
    pub(crate) rations: Arc<Rations>,
    pub(crate) members: Arc<Members>,
    state: UdpSocketState,
    pub(crate) source: Arc<Source>,
}

impl SharedSocket {
    /// Takes over a bound socket that does not block. Must be called within the runtime.
    pub(crate) fn new(socket: std::net::UdpSocket, answers: RateLimiter) -> io::Result<Self> {
        let state = UdpSocketState::new((&socket).into())?;
        let source = Arc::new(Source::new(socket.local_addr()?.ip()));
        Ok(Self {
            io: Arc::new(UdpSocket::from_std(socket)?),
            answers: Mutex::new(answers),
            rations: Arc::default(),
            members: Arc::default(),
            state,
            source,
        })
    }

    /// Returns the socket, for the task that reads its error queue.
    pub(crate) fn io(&self) -> Arc<UdpSocket> {
        Arc::clone(&self.io)
    }

    /// Notifies peers that use the plain UDP transport that this member uses QUIC. quinn would drop
    /// their datagrams silently.
    //= docs/protocol.md#wr-6
    fn respond_to_udp_peers(&self, bufs: &[IoSliceMut<'_>], meta: &[RecvMeta]) {
        for (buffer, meta) in bufs.iter().zip(meta) {
            if let Some(answer) = strangers::answer_to_udp(&buffer[..meta.stride.min(meta.len)])
                && self.answers.lock().is_ok_and(|mut answers| answers.take(clock::now()))
            {
                // If this is lost, the peer retries.
                let (destination, src_ip) = (meta.addr, meta.dst_ip);
                let _ = self.send(&Transmit {
                    destination,
                    ecn: None,
                    contents: &answer,
                    segment_size: None,
                    src_ip,
                });
            }
        }
    }

    //= docs/protocol.md#wr-23
    fn send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        // quinn names a source only on connections that a peer opened: the address that it dialled.
        let own = || self.source.chosen().filter(|own| serves(*own, transmit.destination));
        // Some paths drop packets with ECN marks, and quinn keeps marking until a packet is acknowledged.
        let transmit = &Transmit { src_ip: transmit.src_ip.or_else(own), ecn: None, ..*transmit };
        match send_past_errors(|| self.state.try_send((&*self.io).into(), transmit)) {
            Err(e) if e.kind() == io::ErrorKind::WouldBlock => Err(e),
            // Treat a send error as packet loss. quinn would close the connection for it.
            Err(error) => {
                tracing::debug!(%error, to = %transmit.destination, "a packet was not sent");
                Ok(())
            }
            Ok(()) => Ok(()),
        }
    }
}

impl AsyncUdpSocket for SharedSocket {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        Writable::of(&self.io)
    }

    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        let now = clock::now();
        if self.members.is_hushed(now, canonical(transmit.destination)) {
            // To quinn this is a lost packet.
            return Ok(());
        }
        if !self.rations.admit(now, &*self.io, transmit.destination.ip(), transmit.contents.len()) {
            tracing::debug!(to = %transmit.destination, "a packet for a silent host was dropped: raise net.core.wmem_max");
            return Ok(());
        }
        self.io.try_io(Interest::WRITABLE, || self.send(transmit))
    }

    fn poll_recv(
        &self,
        cx: &mut Context<'_>,
        bufs: &mut [IoSliceMut<'_>],
        meta: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        loop {
            ready!(self.io.poll_recv_ready(cx))?;
            let read = self.io.try_io(Interest::READABLE, || self.state.recv((&*self.io).into(), bufs, meta));
            // An error is either `WouldBlock` or an ICMP error for an earlier datagram, so poll
            // again.
            if let Ok(count) = read {
                let now = clock::now();
                for packet in &meta[..count] {
                    self.rations.note_heard(now, packet.addr.ip());
                    self.members.note_heard(canonical(packet.addr));
                }
                self.respond_to_udp_peers(bufs, &meta[..count]);
                return Poll::Ready(Ok(count));
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.io.local_addr()
    }

    fn may_fragment(&self) -> bool {
        self.state.may_fragment()
    }

    fn max_transmit_segments(&self) -> usize {
        self.state.max_gso_segments().min(SEGMENTS_MAX)
    }

    fn max_receive_segments(&self) -> usize {
        self.state.gro_segments()
    }
}

/// The socket of one check. It is connected, so the kernel reports ICMP errors for this peer
/// directly to it.
#[derive(Debug)]
pub(crate) struct CheckSocket {
    io: Arc<UdpSocket>,
    fault: watch::Sender<Option<Fault>>,
    hello: Mutex<Hello>,
}

/// What a check's socket does with the two packets of its ClientHello.
#[derive(Debug)]
enum Hello {
    /// The first will leave, and the second will wait.
    BeforeFirst,
    /// The next packet will wait.
    BeforeSecond,
    /// This packet waits until the peer is heard. Later ones, which repeat lost data, pass it.
    Holding(Vec<u8>),
    /// Nothing waits.
    Free,
}

impl CheckSocket {
    /// A socket at `from`, connected to `to`. Must be called within the runtime.
    pub(crate) fn connect(from: SocketAddr, to: SocketAddr) -> io::Result<Self> {
        let mut socket = std::net::UdpSocket::bind(from)?;
        if socket.local_addr()?.port() == to.port() {
            // The kernel may hand out the port of a dead peer on this host, and the check would then
            // reach itself. The first socket is still open here, so the second gets another port.
            socket = std::net::UdpSocket::bind(SocketAddr::new(from.ip(), 0))?;
        }
        socket.connect(to)?;
        socket.set_nonblocking(true)?;
        let io = Arc::new(UdpSocket::from_std(socket)?);
        Ok(Self { io, fault: watch::Sender::new(None), hello: Mutex::new(Hello::Free) })
    }

    /// Makes the second packet wait until the peer has acknowledged the first.
    ///
    /// A closed port would answer both with an ICMP error, and its host sends only a few of those.
    //= docs/protocol.md#wr-33
    pub(crate) fn save_errors(&self) {
        *self.hello() = Hello::BeforeFirst;
    }

    /// Keeps `packet` if it has to wait, and returns whether it does.
    fn hold(&self, packet: &[u8]) -> bool {
        let mut hello = self.hello();
        match *hello {
            Hello::BeforeFirst => *hello = Hello::BeforeSecond,
            Hello::BeforeSecond => {
                *hello = Hello::Holding(packet.to_vec());
                return true;
            }
            Hello::Holding(_) | Hello::Free => {}
        }
        false
    }

    /// Sends the packet that has waited for the peer.
    fn release(&self) {
        let hello = std::mem::replace(&mut *self.hello(), Hello::Free);
        if let Hello::Holding(packet) = hello {
            // If this is lost, quinn repeats it.
            let _ = self.send(&packet);
        }
    }

    fn hello(&self) -> MutexGuard<'_, Hello> {
        self.hello.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Fails only if the socket is full. Any other error is the check's result.
    fn send(&self, packet: &[u8]) -> io::Result<()> {
        match self.io.try_send(packet) {
            Err(e) if e.kind() == io::ErrorKind::WouldBlock => Err(e),
            Err(error) => {
                self.note(&error);
                Ok(())
            }
            Ok(_) => Ok(()),
        }
    }

    /// Waits for the socket's first error. An error wakes neither readers nor writers, so quinn
    /// would only see it with the next packet.
    pub(crate) async fn first_fault(self: Arc<Self>) -> Fault {
        let mut first_fault = self.fault.subscribe();
        loop {
            let known = *first_fault.borrow_and_update();
            if let Some(fault) = known {
                return fault;
            }
            tokio::select! {
                ready = self.io.ready(Interest::ERROR) => {
                    let error = match ready {
                        Ok(_) => self.io.try_io(Interest::ERROR, || match self.io.take_error() {
                            Ok(None) => Err(io::ErrorKind::WouldBlock.into()),
                            Ok(Some(error)) | Err(error) => Ok(error),
                        }),
                        Err(error) => Ok(error),
                    };
                    if let Ok(error) = error {
                        self.note(&error);
                    }
                }
                _ = first_fault.changed() => {}
            }
        }
    }

    /// Records the first error. Local errors count too, because they also prevent a response.
    fn note(&self, error: &io::Error) {
        self.fault.send_if_modified(|fault| {
            let is_first = fault.is_none();
            fault.get_or_insert(Fault::of(error));
            is_first
        });
    }
}

impl AsyncUdpSocket for CheckSocket {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        Writable::of(&self.io)
    }

    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        if self.fault.borrow().is_some() {
            // The check has failed, so suppress quinn's close packet. It would draw another ICMP
            // error, and the peer's kernel rate-limits those. A later check might then get none,
            // and could not confirm that the port is closed.
            return Ok(());
        }
        if self.hold(transmit.contents) {
            return Ok(());
        }
        self.send(transmit.contents)
    }

    fn poll_recv(
        &self,
        cx: &mut Context<'_>,
        bufs: &mut [IoSliceMut<'_>],
        meta: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        let (Some(buffer), Some(meta)) = (bufs.first_mut(), meta.first_mut()) else {
            return Poll::Ready(Ok(0));
        };
        loop {
            ready!(self.io.poll_recv_ready(cx))?;
            match self.io.try_recv(buffer) {
                Ok(length) => {
                    self.release();
                    let addr = self.io.peer_addr()?;
                    *meta = RecvMeta { addr, len: length, stride: length, ..RecvMeta::default() };
                    return Poll::Ready(Ok(1));
                }
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => self.note(&error),
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.io.local_addr()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    //= docs/protocol.md#wr-6
    #[tokio::test]
    async fn packets_carry_no_ecn_mark() {
        let socket = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        let (destination, ecn) = (socket.local_addr().unwrap(), Some(quinn::udp::EcnCodepoint::Ect0));
        socket.set_nonblocking(true).unwrap();
        let socket = SharedSocket::new(socket, RateLimiter::new(1)).unwrap();
        socket
            .send(&Transmit { destination, ecn, contents: b"beat", segment_size: None, src_ip: None })
            .unwrap();
        let (mut bytes, mut meta) = ([0; 8], [RecvMeta::default()]);
        let mut bufs = [IoSliceMut::new(&mut bytes)];
        std::future::poll_fn(|cx| socket.poll_recv(cx, &mut bufs, &mut meta)).await.unwrap();
        assert_eq!((meta[0].len, meta[0].ecn), (4, None));
    }

    #[tokio::test]
    async fn a_check_never_takes_its_peers_port() {
        let dead = std::net::UdpSocket::bind("127.0.0.77:0").unwrap().local_addr().unwrap();
        let socket = Arc::new(CheckSocket::connect(dead, dead).unwrap());
        socket.io.send(b"is anybody there?").await.unwrap();
        assert_eq!(socket.first_fault().await, Fault::Refused);
    }

    //= docs/protocol.md#wr-33
    #[tokio::test]
    async fn the_second_packet_waits_for_the_peer() {
        let peer = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let destination = peer.local_addr().unwrap();
        let socket = CheckSocket::connect(SocketAddr::new(destination.ip(), 0), destination).unwrap();
        socket.save_errors();
        socket.io.writable().await.unwrap();
        for contents in [b"1", b"2", b"3"] {
            let transmit = Transmit { destination, ecn: None, contents, segment_size: None, src_ip: None };
            socket.try_send(&transmit).unwrap();
        }
        peer.send_to(b"ack", socket.local_addr().unwrap()).await.unwrap();
        let (mut bytes, mut meta) = ([0; 8], [RecvMeta::default()]);
        let mut bufs = [IoSliceMut::new(&mut bytes)];
        std::future::poll_fn(|cx| socket.poll_recv(cx, &mut bufs, &mut meta)).await.unwrap();
        for expected in [b"1", b"3", b"2"] {
            let mut packet = [0];
            peer.recv(&mut packet).await.unwrap();
            assert_eq!(&packet, expected);
        }
    }

    #[tokio::test]
    async fn whoever_was_refused_sends_nothing_more() {
        let listener = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        drop(listener);
        let socket = Arc::new(CheckSocket::connect(SocketAddr::new(address.ip(), 0), address).unwrap());
        let send = |contents| {
            let transmit =
                Transmit { destination: address, ecn: None, contents, segment_size: None, src_ip: None };
            socket.try_send(&transmit).unwrap();
        };
        socket.io.writable().await.unwrap();
        send(b"is anybody there?");
        assert_eq!(Arc::clone(&socket).first_fault().await, Fault::Refused);
        let listener = std::net::UdpSocket::bind(address).unwrap();
        send(b"then I give up");
        let other = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        other.send_to(b"the end", address).unwrap();
        let mut read = [0; 32];
        let length = listener.recv(&mut read).unwrap();
        assert_eq!(&read[..length], b"the end");
    }
}
