//! Measures how fast one socket can send heartbeats to many peers, without receiving any.
//!
//! There are three senders. `bare` makes one system call for each datagram, and `batched` one for
//! each batch. `through_a_member` runs GMS's state machine (the *node*), encoder and transport.
//!
//! The peers are sockets that are never read. A `Stage` holds the node and fakes their replies, so
//! that the node considers them alive.

use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

use bytes::Bytes;
use gms_core::Timestamp;
use gms_core::protocol::codec::encode_datagram;
use gms_core::transport::{Outgoing, Transport as _};
use gms_net::batch::{self, BATCH};
use gms_net::socket::SEND_BUFFER_BYTES;
use gms_udp::UdpTransport;

use super::cipher::{self, Cipher};
use super::report::Rate;
use super::{codec, failed, load};
use crate::harness::{Failure, nanos, now, thread_cpu};
use crate::measurements::stage::{FIRST_NUMBER, ME, Stage, heartbeat};

/// The peers' receive buffer size. It is small, so that thousands of unread sockets take little
/// memory.
const IGNORED_BYTES: usize = 4096;

/// The send benchmark, with the sockets of its peers.
#[derive(Debug)]
pub struct Sender {
    _receivers: Vec<UdpSocket>,
    addresses: Vec<SocketAddr>,
    stage: Stage,
    /// How many rounds of heartbeats the fake peers have answered.
    rounds: u64,
    /// Whether heartbeats are encrypted, for GMS and the baselines alike.
    pub(super) has_key: bool,
}

impl Sender {
    /// Opens a socket for each of the `receivers`. Their heartbeats are encrypted.
    ///
    /// # Errors
    ///
    /// The process runs out of file descriptors.
    pub fn new(receivers: usize) -> Result<Self, Failure> {
        let sockets = (0..receivers).map(|_| load::socket());
        let (sockets, addresses): (Vec<UdpSocket>, Vec<SocketAddr>) = sockets.collect::<Result<_, _>>()?;
        for socket in &sockets {
            socket2::SockRef::from(socket).set_recv_buffer_size(IGNORED_BYTES).map_err(failed)?;
        }
        let mut members = addresses.clone();
        members.insert(ME, SocketAddr::from(([127, 0, 0, 1], 1)));
        let stage = Stage::new(members, Timestamp::from_millis(1000));
        Ok(Self { _receivers: sockets, addresses, stage, rounds: 0, has_key: true })
    }

    /// Measures a loop that sends the same heartbeat to all peers repeatedly.
    ///
    /// # Errors
    ///
    /// The socket fails.
    pub fn bare(&mut self, time: Duration) -> Result<Rate, Failure> {
        let mut sealed = Vec::new();
        self.repeat(time, |socket, plain, mut cipher| {
            for (peer, address) in self.addresses.iter().enumerate() {
                let mut bytes = plain;
                if let Some(cipher) = &mut cipher {
                    sealed.clear();
                    cipher.seal(peer, plain, &mut sealed);
                    bytes = &sealed;
                }
                socket.send_to(bytes, *address).map_err(failed)?;
            }
            Ok(())
        })
    }

    /// The same loop with one system call for each batch.
    pub(super) fn batched(&self, time: Duration) -> Result<Rate, Failure> {
        let mut bytes = Vec::new();
        self.repeat(time, |socket, plain, mut cipher| {
            for (first, to) in (0..).step_by(BATCH).zip(self.addresses.chunks(BATCH)) {
                bytes.clear();
                for peer in first..first + to.len() {
                    match &mut cipher {
                        Some(cipher) => cipher.seal(peer, plain, &mut bytes),
                        None => bytes.extend_from_slice(plain),
                    }
                }
                let each = bytes.len() / to.len();
                if batch::send(socket, to.len(), |n| (to[n], &bytes[n * each..][..each])).0 < to.len() {
                    return Err(failed("the kernel did not take all datagrams"));
                }
            }
            Ok(())
        })
    }

    /// Times `round`, which sends the heartbeat to all.
    fn repeat(
        &self,
        time: Duration,
        mut round: impl FnMut(&mio::net::UdpSocket, &[u8], Option<&mut Cipher>) -> Result<(), Failure>,
    ) -> Result<Rate, Failure> {
        let (socket, _) = load::socket()?;
        socket2::SockRef::from(&socket).set_send_buffer_size(SEND_BUFFER_BYTES).map_err(failed)?;
        socket.set_nonblocking(true).map_err(failed)?;
        let socket = mio::net::UdpSocket::from_std(socket);
        let bytes = codec::encoded(&heartbeat(&self.stage.view, 0, FIRST_NUMBER, FIRST_NUMBER));
        let mut cipher = self.has_key.then(|| Cipher::new(self.addresses.len(), [1; 8]));
        let mut rate = Rate::default();
        let end = now() + nanos(time);
        while now() < end {
            let (begun, cpu) = (now(), thread_cpu());
            round(&socket, &bytes, cipher.as_mut())?;
            add(&mut rate, self.addresses.len(), begun, cpu);
        }
        Ok(rate)
    }

    /// Measures a whole member: the node, the encoder and the transport.
    ///
    /// The fake peers answer between rounds, and that time is not counted.
    ///
    /// # Errors
    ///
    /// The transport fails, or the node lost contact although all answered.
    pub fn through_a_member(&mut self, time: Duration) -> Result<Rate, Failure> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().map_err(failed)?;
        runtime.block_on(async {
            let transport = cipher::transport(self.has_key).await.map_err(failed)?;
            let mut rate = Rate::default();
            let end = now() + nanos(time);
            let mut batch = Batch::default();
            // The first datagram to a peer derives its key. Do that before timing, as the bare loop
            // does.
            batch
                .outgoing
                .extend(self.addresses.iter().map(|to| Outgoing { to: *to, bytes: "hello".into() }));
            batch.send(&transport).await?;
            while now() < end {
                self.answer();
                let (begun, cpu) = (now(), thread_cpu());
                let mut number = 0;
                let count = self.stage.round(|to, datagram| {
                    number = datagram.header.number;
                    batch.add(to, datagram);
                });
                batch.send(&transport).await?;
                add(&mut rate, count, begun, cpu);
                self.stage.others().for_each(|place| self.stage.note_sent(place, number));
            }
            let stats = transport.stats();
            transport.close().await;
            if stats.datagrams_unsent > 0 || !self.stage.is_connected() {
                return Err(failed("the kernel did not take all datagrams, or the node lost contact"));
            }
            Ok(rate)
        })
    }

    /// Gives the node a heartbeat from every peer.
    fn answer(&mut self) {
        self.rounds += 1;
        for place in self.stage.others() {
            let heartbeat = self.stage.heartbeat(place, FIRST_NUMBER + self.rounds);
            self.stage.receive(place, heartbeat);
        }
        self.stage.drain(|_, _| {});
    }
}

fn add(rate: &mut Rate, count: usize, begun: u64, cpu: u64) {
    rate.datagrams += count as u64;
    rate.seconds += (now() - begun) as f64 / 1e9;
    rate.cpu_seconds += (thread_cpu() - cpu) as f64 / 1e9;
}

/// One round's datagrams in a single buffer, which is how the real runtime passes them to a
/// transport.
#[derive(Default)]
struct Batch {
    bytes: Vec<u8>,
    places: Vec<(SocketAddr, std::ops::Range<usize>)>,
    outgoing: Vec<Outgoing>,
}

impl Batch {
    fn add(&mut self, to: SocketAddr, datagram: &gms_core::protocol::message::Datagram) {
        let start = self.bytes.len();
        encode_datagram(datagram, &mut self.bytes).expect("a heartbeat fits");
        self.places.push((to, start..self.bytes.len()));
    }

    async fn send(&mut self, transport: &UdpTransport) -> Result<(), Failure> {
        let room = self.bytes.len();
        let bytes = Bytes::from(std::mem::replace(&mut self.bytes, Vec::with_capacity(room)));
        self.outgoing
            .extend(self.places.drain(..).map(|(to, place)| Outgoing { to, bytes: bytes.slice(place) }));
        transport.send(&mut self.outgoing).await.map_err(failed)
    }
}
