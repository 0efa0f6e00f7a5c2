//! Heartbeats of many members read from one socket: bare, and by a whole member.

use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use gms_core::clock;
use gms_core::protocol::codec::decode_datagram;
use gms_core::protocol::input::Input;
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

/// As large as the transport's: a byte more than a datagram may have.
const DATAGRAM_BYTES: usize = 1201;
/// How long load is on at least before the count begins.
const WARM_UP: Duration = Duration::from_millis(50);
/// How many heartbeats of each sender come before it at least: first contact costs more, and comes once.
const WARM_UP_HEARTBEATS: usize = 32;
/// How long the wait for them is, at most.
const WARM_UP_MAX: Duration = Duration::from_secs(10);

/// Senders, and what they send to.
#[derive(Debug)]
pub struct Receiver {
    senders: Arc<Vec<UdpSocket>>,
    addresses: Vec<SocketAddr>,
    window: u64,
    /// Whether both sides of a pair use a key.
    pub(super) has_key: bool,
}

/// A socket on loopback, with a receive buffer as the transport has.
fn reader() -> Result<(UdpSocket, SocketAddr), Failure> {
    let (socket, address) = load::socket()?;
    socket2::SockRef::from(&socket).set_recv_buffer_size(RECEIVE_BUFFER_BYTES).map_err(failed)?;
    Ok((socket, address))
}

impl Receiver {
    /// As many senders, each with a socket of its own.
    ///
    /// # Errors
    ///
    /// There are no descriptors for so many.
    pub fn new(senders: usize) -> Result<Self, Failure> {
        let (sockets, addresses) = (0..senders).map(|_| load::socket()).collect::<Result<_, _>>()?;
        let granted = socket2::SockRef::from(&reader()?.0).recv_buffer_size().map_err(failed)?;
        Ok(Self { senders: Arc::new(sockets), addresses, window: load::window(granted), has_key: false })
    }

    /// How many heartbeats are under way at most, so that the receive buffer, whose size the system bounds, never
    /// overflows.
    pub const fn window(&self) -> u64 {
        self.window
    }

    /// The stage of a node at `me`, and the load on it.
    fn under_load(&self, me: SocketAddr, cipher: Option<Cipher>) -> Result<(Stage, Load), Failure> {
        let mut addresses = self.addresses.clone();
        addresses.insert(ME, me);
        let stage = Stage::new(addresses, clock::now());
        let load = Load::start(&stage, Arc::clone(&self.senders), cipher, self.window)?;
        Ok((stage, load))
    }

    /// A loop that reads and forgets.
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
                    // A signal; whoever asked for it looks between measurements.
                    Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                    polled => polled.map_err(failed)?,
                }
                // The clock is read once in a while, not for each.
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

    /// A whole member: the transport, the codec and the node that records, on one thread.
    ///
    /// # Errors
    ///
    /// The transport fails, or the node did not record what it got.
    pub fn through_a_member(&mut self, time: Duration) -> Result<Rate, Failure> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failed)?;
        let transport = runtime.block_on(cipher::transport(self.has_key)).map_err(failed)?;
        let me = transport.endpoint().addr;
        // This blocks until the transport answers, so that must still have its own thread.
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

/// Reads at most 64 datagrams; an error says that none was there.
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
    /// Takes what arrives until `end`, and returns how many heartbeats that were.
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
                stage.node.handle_input(stage.now, input);
                count += 1;
            }
            self.load.taken(count - before);
            stage.node.handle_timeout(stage.now);
            // What it sends is not sent here; the played members hear it all the same.
            let mut number = 0;
            if stage.drain(|_, datagram| number = datagram.head.number) > 0 {
                self.load.hear(number);
            }
        }
        Ok(count)
    }
}
