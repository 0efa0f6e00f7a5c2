//! Times rounds of heartbeats in lockstep, from one sender to many sleeping peers. The baseline for
//! GMS's QUIC transport is quinn, the library that it is built on.
//!
//! A round has one heartbeat for each peer, and the next round starts when all have arrived. So no
//! buffer overflows, and QUIC can't put two heartbeats into one packet. Every endpoint has its own
//! thread, both with a transport of GMS and with plain quinn.
//!
//! Most of a round is the time to wake those threads, and the peers' work counts too. So this does
//! not show what a member can sustain. The module `throughput` measures that.

use std::error::Error;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use gms_core::config::MEMBER_TIMEOUT_MAX;
use gms_core::protocol::codec::decode_datagram;
use gms_core::protocol::message::Datagram;
use gms_core::transport::{Incoming, Outgoing, Transport};
use gms_net::socket::{RECEIVE_BUFFER_BYTES, SEND_BUFFER_BYTES, bind_udp};
use gms_quic::QuicTransport;
use quinn::{ClientConfig, Connection, Endpoint, EndpointConfig, ServerConfig, TokioRuntime};
use rustls::RootCertStore;
use rustls::pki_types::PrivatePkcs8KeyDer;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::codec::{encoded, sample};
use super::failed;
use super::report::Rate;
use crate::harness::{Binding, CLUSTER, Failure, nanos, now, process_cpu};

/// How many peers to connect at once. A thousand concurrent handshakes could time out.
const DIALS_AT_ONCE: usize = 50;
/// A round that takes longer has lost a heartbeat, and is sent again.
const LOST_AFTER: Duration = Duration::from_secs(4);
const TRIES: usize = 3;
/// How long rounds run before counting starts.
const WARM_UP: Duration = Duration::from_millis(100);
const LOOPBACK: &str = "127.0.0.1:0";

/// One sender, and the peers that it is connected to.
#[expect(missing_debug_implementations, reason = "`dyn Transport` has none")]
pub struct FanOut {
    ends: Ends,
    peers: usize,
    heartbeat: Datagram,
    /// Gets a permit for each heartbeat that arrives.
    arrived: Arc<Semaphore>,
    runtime: Runtime,
}

enum Ends {
    Gms { sender: Arc<dyn Transport>, peers: Vec<Arc<dyn Transport>> },
    Quinn { connections: Vec<Connection>, _threads: Vec<Runtime> },
}

impl FanOut {
    /// Connects transports of GMS, which `bind` opens. Each peer takes about six descriptors.
    ///
    /// # Errors
    ///
    /// Sockets, threads or handshakes fail.
    pub fn over(bind: fn(SocketAddr) -> Binding, peers: usize) -> Result<Self, Failure> {
        let runtime = Builder::new_current_thread().enable_all().build().map_err(failed)?;
        let arrived = Arc::new(Semaphore::new(0));
        let any_port = LOOPBACK.parse().map_err(failed)?;
        let open = || runtime.block_on(bind(any_port)).map(Arc::<dyn Transport>::from).map_err(failed);
        let open_peer = |_| open().inspect(|peer| drop(runtime.spawn(read(peer.clone(), arrived.clone()))));
        let ends = Ends::Gms { sender: open()?, peers: (0..peers).map(open_peer).collect::<Result<_, _>>()? };
        let fan_out = Self { ends, peers, heartbeat: sample(), arrived, runtime };
        for first in (0..peers).step_by(DIALS_AT_ONCE) {
            fan_out.reach(first..peers.min(first + DIALS_AT_ONCE))?;
        }
        Ok(fan_out)
    }

    /// Connects endpoints of quinn with its own defaults. They encode and decode nothing.
    pub(super) fn bare(peers: usize) -> Result<Self, Box<dyn Error>> {
        let key = rcgen::generate_simple_self_signed([CLUSTER.to_owned()])?;
        let (cert, key) = (key.cert.der().clone(), PrivatePkcs8KeyDer::from(key.signing_key.serialize_der()));
        let server = ServerConfig::with_single_cert(vec![cert.clone()], key.into())?;
        let mut roots = RootCertStore::empty();
        roots.add(cert)?;
        let client = ClientConfig::with_root_certificates(Arc::new(roots))?;
        let ((runtime, sender), arrived) = (endpoint(None)?, Arc::new(Semaphore::new(0)));
        let (mut connections, mut threads) = (Vec::new(), Vec::new());
        for _ in 0..peers {
            let (thread, peer) = endpoint(Some(server.clone()))?;
            let to = peer.local_addr()?;
            thread.spawn(read_bare(peer, Arc::clone(&arrived)));
            // This can't hang: quinn abandons a handshake after 30 s.
            let connect =
                async { Ok::<_, Box<dyn Error>>(sender.connect_with(client.clone(), to, CLUSTER)?.await?) };
            connections.push(runtime.block_on(connect)?);
            threads.push(thread);
        }
        let ends = Ends::Quinn { connections, _threads: threads };
        Ok(Self { ends, peers, heartbeat: sample(), arrived, runtime })
    }

    /// Sends a heartbeat to each peer, and waits until all have arrived.
    ///
    /// # Errors
    ///
    /// The sender fails, or heartbeats are lost again and again.
    pub fn round(&self) -> Result<(), Failure> {
        self.reach(0..self.peers)
    }

    /// Repeats rounds for this time. The CPU time is that of the sender and all peers.
    pub(super) fn rate(&self, time: Duration) -> Result<Rate, Failure> {
        let repeat = |time| {
            let (begun, cpu, mut datagrams) = (now(), process_cpu(), 0);
            while datagrams == 0 || now() < begun + nanos(time) {
                self.round()?;
                datagrams += self.peers as u64;
            }
            Ok(Rate::of_nanos(datagrams, now() - begun, process_cpu() - cpu))
        };
        repeat(WARM_UP).and_then(|_| repeat(time))
    }

    fn reach(&self, peers: Range<usize>) -> Result<(), Failure> {
        let count = u32::try_from(peers.len()).map_err(failed)?;
        self.runtime.block_on(async {
            for _ in 0..TRIES {
                self.send(peers.clone()).await?;
                if let Ok(Ok(permits)) = timeout(LOST_AFTER, self.arrived.acquire_many(count)).await {
                    permits.forget();
                    return Ok(());
                }
            }
            Err(failed("they don't arrive"))
        })
    }

    async fn send(&self, range: Range<usize>) -> Result<(), Failure> {
        match &self.ends {
            Ends::Gms { sender, peers } => {
                let addresses = peers[range].iter().map(|peer| peer.endpoint().addr);
                let batch = addresses.map(|to| Outgoing { to, bytes: encoded(&self.heartbeat).into() });
                sender.send(&mut batch.collect()).await.map_err(failed)
            }
            Ends::Quinn { connections, .. } => {
                let bytes = Bytes::from(encoded(&self.heartbeat));
                connections[range].iter().try_for_each(|it| it.send_datagram(bytes.clone())).map_err(failed)
            }
        }
    }
}

impl Drop for FanOut {
    /// Closes all transports concurrently, because each may wait 50 ms for its connections to
    /// close.
    fn drop(&mut self) {
        let Ends::Gms { sender, peers } = &self.ends else { return };
        let closing = peers.iter().chain([sender]).cloned().map(|it| async move { it.close().await });
        self.runtime.block_on(async { JoinSet::from_iter(closing).join_all().await });
    }
}

/// Opens QUIC for the comparison with plain quinn. Neither follows certificate files.
pub(super) fn bind_quic(addr: SocketAddr) -> Binding {
    // The long timeout keeps its connections open while something else is measured.
    let builder = QuicTransport::builder(CLUSTER).member_timeout(MEMBER_TIMEOUT_MAX);
    Box::pin(async move { Ok(Box::new(builder.bind_addr(addr).await?) as _) })
}

async fn read(peer: Arc<dyn Transport>, arrived: Arc<Semaphore>) {
    let is_decoded =
        |it: &Incoming| matches!(it, Incoming::Datagram { bytes, .. } if decode_datagram(bytes).is_ok());
    let mut incoming = Vec::new();
    while peer.receive(&mut incoming).await.is_ok() {
        arrived.add_permits(incoming.drain(..).filter(is_decoded).count());
    }
}

/// Starts quinn on a new thread, with the same socket buffers as a transport.
fn endpoint(server: Option<ServerConfig>) -> Result<(Runtime, Endpoint), Box<dyn Error>> {
    let thread = Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let socket = bind_udp(LOOPBACK.parse()?, RECEIVE_BUFFER_BYTES, SEND_BUFFER_BYTES)?.into();
    let open = async { Endpoint::new(EndpointConfig::default(), server, socket, Arc::new(TokioRuntime)) };
    let endpoint = thread.block_on(open)?;
    Ok((thread, endpoint))
}

/// Ends at any error. The sender notices that, because nothing arrives.
async fn read_bare(peer: Endpoint, arrived: Arc<Semaphore>) -> Option<()> {
    let connection = peer.accept().await?.await.ok()?;
    loop {
        connection.read_datagram().await.ok()?;
        arrived.add_permits(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::harness::Carrier;

    #[test]
    fn quinn_and_both_transports_carry_heartbeats() {
        let transports = [Carrier::Udp.factory().bind, bind_quic].map(|bind| FanOut::over(bind, 8).unwrap());
        for fan_out in transports.into_iter().chain([FanOut::bare(8).unwrap()]) {
            let rate = fan_out.rate(Duration::from_millis(50)).unwrap();
            assert!(rate.datagrams > 0 && rate.cpu_seconds > 0.0, "{rate:?}");
        }
    }
}
