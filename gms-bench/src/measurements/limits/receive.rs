//! Measures how fast one socket can receive heartbeats from many senders, without answering.
//!
//! Three readers get the same load. `bare` discards datagrams one by one, and `batched` reads many
//! in each system call. `through_a_member` runs GMS's transport, decoder and state machine.
//!
//! A `Stage` holds that state machine (the *node*) and a list of fake members. A `Load` thread
//! sends their heartbeats, and its CPU time is not counted.

use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use gms_core::clock;
use gms_core::engine::Input;
use gms_core::protocol::codec::decode_datagram;
use gms_core::transport::{Incoming, Transport as _};
use gms_net::batch;
use gms_net::socket::RECEIVE_BUFFER_BYTES;
use gms_udp::UdpTransport;
use mio::{Events, Interest, Poll, Token};

use super::cipher::{self, Cipher};
use super::failed;
use super::load::{self, Load};
use super::report::Rate;
use crate::harness::{Failure, nanos, now, process_cpu, thread_cpu};
use crate::measurements::stage::{ME, Stage};

/// The size of a read buffer. As in the transport, it is one byte more than the largest datagram.
const DATAGRAM_BYTES: usize = 1201;
/// The shortest warm-up before counting starts.
const WARM_UP: Duration = Duration::from_millis(50);
/// The least number of warm-up heartbeats for each sender. A peer's first ones cost more.
const WARM_UP_HEARTBEATS: usize = 32;
/// The longest warm-up.
const WARM_UP_MAX: Duration = Duration::from_secs(10);

/// The receive benchmark, with the sockets of its senders.
#[derive(Debug)]
pub struct Receiver {
    senders: Arc<Vec<UdpSocket>>,
    addresses: Vec<SocketAddr>,
    window: u64,
    /// Whether heartbeats are encrypted, for GMS and the baselines alike.
    pub(super) has_key: bool,
}

/// Opens a socket on loopback, with the same receive buffer size as the transport.
fn reader() -> Result<(UdpSocket, SocketAddr), Failure> {
    let (socket, address) = load::socket()?;
    socket2::SockRef::from(&socket).set_recv_buffer_size(RECEIVE_BUFFER_BYTES).map_err(failed)?;
    Ok((socket, address))
}

impl Receiver {
    /// Opens a socket for each of the `senders`. Their heartbeats are encrypted.
    ///
    /// # Errors
    ///
    /// The process runs out of file descriptors.
    pub fn new(senders: usize) -> Result<Self, Failure> {
        let (sockets, addresses) = (0..senders).map(|_| load::socket()).collect::<Result<_, _>>()?;
        let granted = socket2::SockRef::from(&reader()?.0).recv_buffer_size().map_err(failed)?;
        Ok(Self { senders: Arc::new(sockets), addresses, window: load::window(granted), has_key: true })
    }

    /// The most heartbeats in flight. It is chosen to fit the receive buffer that the kernel
    /// granted.
    pub const fn window(&self) -> u64 {
        self.window
    }

    /// Creates a node with the address `me`, and starts sending heartbeats there.
    fn under_load(&self, me: SocketAddr, cipher: Option<Cipher>) -> Result<(Stage, Load), Failure> {
        let mut addresses = self.addresses.clone();
        addresses.insert(ME, me);
        let stage = Stage::new(addresses, clock::now());
        let load = Load::start(&stage, Arc::clone(&self.senders), cipher, self.window)?;
        Ok((stage, load))
    }

    /// Measures a loop that reads and discards datagrams.
    ///
    /// # Errors
    ///
    /// The socket fails.
    pub fn bare(&mut self, time: Duration) -> Result<Rate, Failure> {
        let mut buffer = vec![0; DATAGRAM_BYTES];
        self.read_and_forget(time, reader()?, |socket, opener| read_some(socket, &mut buffer, opener))
    }

    /// The same loop with one system call for each batch.
    pub(super) fn batched(&self, time: Duration) -> Result<Rate, Failure> {
        let (socket, address) = reader()?;
        let mut batch = batch::Reader::new(&socket, DATAGRAM_BYTES);
        self.read_and_forget(time, (socket, address), |socket, opener| {
            batch.read(socket)?;
            let opens = |bytes: &mut [u8]| opener.is_none_or(|opener| opener.open(bytes).is_some());
            Ok(batch.datagrams().map(|(_, bytes)| u64::from(opens(bytes))).sum())
        })
    }

    fn read_and_forget(
        &self,
        time: Duration,
        (socket, address): (UdpSocket, SocketAddr),
        mut read_some: impl FnMut(&mio::net::UdpSocket, Option<&Cipher>) -> io::Result<u64>,
    ) -> Result<Rate, Failure> {
        socket.set_nonblocking(true).map_err(failed)?;
        let mut socket = mio::net::UdpSocket::from_std(socket);
        let mut poll = Poll::new().map_err(failed)?;
        poll.registry().register(&mut socket, Token(0), Interest::READABLE).map_err(failed)?;
        let mut events = Events::with_capacity(16);
        let cipher = || self.has_key.then(|| Cipher::new(self.senders.len() + 1, [1; 8]));
        let opener = cipher();
        let (_stage, load) = self.under_load(address, cipher())?;
        let mut read_until = |end: u64| -> Result<u64, Failure> {
            let mut count = 0;
            while now() < end {
                match poll.poll(&mut events, Some(Duration::from_millis(10))) {
                    // A signal arrived. The caller checks for Ctrl-C between measurements.
                    Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                    polled => polled.map_err(failed)?,
                }
                // Read the clock once for each batch, not for each datagram.
                while let Ok(read) = read_some(&socket, opener.as_ref()) {
                    count += read;
                    load.taken(read);
                    if now() >= end {
                        break;
                    }
                }
            }
            Ok(count)
        };
        read_until(now() + nanos(WARM_UP))?;
        let (begun, cpu) = (now(), thread_cpu());
        let datagrams = read_until(begun + nanos(time))?;
        Ok(Rate::of_nanos(datagrams, now() - begun, thread_cpu() - cpu))
    }

    /// Measures a whole member on one thread: the transport, the decoder and the node.
    ///
    /// # Errors
    ///
    /// The transport fails, or the node did not record what it got.
    pub fn through_a_member(&mut self, time: Duration) -> Result<Rate, Failure> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failed)?;
        let transport = runtime.block_on(cipher::transport(self.has_key)).map_err(failed)?;
        let me = transport.endpoint().addr;
        // This blocks until the transport answers, so do it while the transport has its own thread.
        let cipher = self.has_key.then(|| Cipher::for_transport(self.senders.len() + 1, me));
        let io = transport.hand_over_io().ok_or_else(|| failed("the transport keeps its thread"))?;
        let io = runtime.spawn(io);
        runtime.block_on(async {
            let (stage, load) = self.under_load(me, cipher.transpose().map_err(failed)?)?;
            let mut member = Member { stage, transport, load, arrived: Vec::new() };
            let (warm_at, late_at) = (now() + nanos(WARM_UP), now() + nanos(WARM_UP_MAX));
            let mut heard = member.run_until(warm_at).await?;
            while heard < (self.senders.len() * WARM_UP_HEARTBEATS) as u64 && now() < late_at {
                heard += member.run_until(now() + nanos(WARM_UP)).await?;
            }
            let (begun, cpu, load_cpu) = (now(), process_cpu(), member.load.cpu());
            let datagrams = member.run_until(begun + nanos(time)).await?;
            let (ended, cpu_ended, load_ended) = (now(), process_cpu(), member.load.cpu());
            member.transport.close().await;
            io.await.map_err(failed)?;
            if !member.stage.is_connected() {
                return Err(Failure::fault("the node did not record the heartbeats that it got"));
            }
            let spent = (cpu_ended - cpu).saturating_sub(load_ended - load_cpu);
            Ok(Rate::of_nanos(datagrams, ended - begun, spent))
        })
    }
}

/// Reads up to 64 datagrams. Fails if there was none to read.
fn read_some(socket: &mio::net::UdpSocket, buffer: &mut [u8], opener: Option<&Cipher>) -> io::Result<u64> {
    let mut read = 0;
    while read < 64 {
        match socket.recv_from(buffer) {
            Ok((length, _)) if opener.is_none_or(|opener| opener.open(&mut buffer[..length]).is_some()) => {
                read += 1
            }
            Ok(_) => break,
            Err(error) if read == 0 => return Err(error),
            Err(_) => break,
        }
    }
    Ok(read)
}

/// A node behind its transport.
struct Member {
    stage: Stage,
    transport: UdpTransport,
    load: Load,
    arrived: Vec<Incoming>,
}

impl Member {
    /// Processes heartbeats until `end`, and returns their number.
    async fn run_until(&mut self, end: u64) -> Result<u64, Failure> {
        let mut count = 0;
        while now() < end {
            let arrived = tokio::time::timeout(WARM_UP_MAX, self.transport.receive(&mut self.arrived));
            arrived.await.map_err(|_| failed("the transport accepted no heartbeat"))?.map_err(failed)?;
            let stage = &mut self.stage;
            stage.now = stage.now.max(clock::now());
            let before = count;
            stage.node.begin_batch();
            for arrival in self.arrived.drain(..) {
                let Incoming::Datagram { from, received_at, bytes } = arrival else { continue };
                let datagram = decode_datagram(&bytes).map_err(failed)?;
                let input = Input::Datagram { from, received_at: received_at.min(stage.now), datagram };
                stage.node.step(stage.now, input);
                count += 1;
            }
            self.load.taken(count - before);
            stage.node.step(stage.now, Input::Timeout);
            // The node's own heartbeats are discarded, but the fake members still acknowledge them.
            let mut number = 0;
            if stage.drain(|_, datagram| number = datagram.header.number) > 0 {
                self.load.hear(number);
            }
        }
        Ok(count)
    }
}
