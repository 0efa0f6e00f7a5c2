//! The measured side of the throughput benchmark: a real state machine behind a real transport.
//!
//! The state machine (the *node*) sends only one round a second. So the benchmark discards that
//! round, and encodes an answer to each heartbeat itself. The answer carries the round's sequence
//! number, so the peers' acks keep the node connected.

use std::error::Error;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use gms_core::clock;
use gms_core::engine::Input;
use gms_core::protocol::codec::{decode_datagram, encode_datagram};
use gms_core::protocol::message::{Ack, Datagram};
use gms_core::transport::{Incoming, Outgoing, Transport, TransportError};

use crate::harness::{nanos, now, process_cpu};
use crate::measurements::limits::Rate;
use crate::measurements::stage::{ME, Stage, heartbeat};

/// The warm-up lasts for this many heartbeats for each peer, whose first ones cost more.
const WARM_UP_HEARTBEATS: u64 = 8;
/// How long the warm-up or a sample may take longer than planned.
const PATIENCE: Duration = Duration::from_secs(30);

/// Sends each datagram back until `done`, so that the peers can connect before the node exists.
pub(super) async fn echo_until<T>(
    transport: &dyn Transport,
    done: impl Future<Output = T>,
) -> Result<T, TransportError> {
    let (mut done, mut arrived) = (std::pin::pin!(done), Vec::new());
    loop {
        tokio::select! {
            result = &mut done => return Ok(result),
            received = transport.receive(&mut arrived) => received?,
        }
        let echo = |arrival| match arrival {
            Incoming::Datagram { from, bytes, .. } => Some(Outgoing { to: from, bytes }),
            _ => None,
        };
        let mut echoes = arrived.drain(..).filter_map(echo).collect();
        transport.send(&mut echoes).await?;
    }
}

/// A node that answers each heartbeat at once.
pub(super) struct Member {
    stage: Stage,
    transport: Arc<dyn Transport>,
    /// The next answer, apart from its recipient and its ack.
    answer: Datagram,
    arrived: Vec<Incoming>,
    /// The recipient of each answer in a batch, and where its bytes are.
    answers: Vec<(SocketAddr, Range<usize>)>,
    outgoing: Vec<Outgoing>,
}

impl Member {
    /// Creates a node whose view has these `addresses`. Its own is at place [`ME`].
    pub(super) fn new(transport: Arc<dyn Transport>, addresses: Vec<SocketAddr>) -> Self {
        let stage = Stage::new(addresses, clock::now());
        let answer = heartbeat(&stage.view, ME, stage.heard_by(0), 0);
        Self { stage, transport, answer, arrived: Vec::new(), answers: Vec::new(), outgoing: Vec::new() }
    }

    /// Warms up, and then takes `count` samples of this length.
    pub(super) async fn rates(&mut self, count: usize, each: Duration) -> Result<Vec<Rate>, Box<dyn Error>> {
        let peers = self.stage.others().count() as u64;
        self.sample(each, peers * WARM_UP_HEARTBEATS).await?;
        let mut rates = Vec::new();
        for _ in 0..count {
            rates.push(self.sample(each, peers).await?);
        }
        Ok(rates)
    }

    /// Runs for `time`, and then until it has handled at least `least` heartbeats.
    async fn sample(&mut self, time: Duration, least: u64) -> Result<Rate, Box<dyn Error>> {
        let (begun, cpu, mut count) = (now(), process_cpu(), 0);
        let counting = async {
            while count < least || now() < begun + nanos(time) {
                count += self.handle_batch().await?;
                // The transport's I/O may be a task on this thread.
                tokio::task::consume_budget().await;
            }
            Ok::<_, Box<dyn Error>>(())
        };
        let counted = tokio::time::timeout(time + PATIENCE, counting).await;
        counted.map_err(|_| format!("the member recorded only {count} heartbeats in {PATIENCE:?}"))??;
        Ok(Rate::of_nanos(count, now() - begun, process_cpu() - cpu))
    }

    /// Waits for heartbeats, and answers those that the node records. Returns their number.
    async fn handle_batch(&mut self) -> Result<u64, Box<dyn Error>> {
        let Self { stage, transport, answer, arrived, answers, outgoing } = self;
        transport.receive(arrived).await?;
        stage.now = stage.now.max(clock::now());
        stage.node.begin_batch();
        // As in the real runtime, the datagrams of a batch share one buffer.
        let mut buffer = Vec::with_capacity(arrived.len() * 64);
        for arrival in arrived.drain(..) {
            let Incoming::Datagram { from, received_at, bytes } = arrival else { continue };
            let datagram = decode_datagram(&bytes)?;
            answer.header.recipient = datagram.header.sender;
            answer.header.ack = Some(Ack { number: datagram.header.number, age_us: 0 });
            let input = Input::Datagram { from, received_at: received_at.min(stage.now), datagram };
            stage.node.step(stage.now, input);
            if stage.node.dropped().is_none() {
                let start = buffer.len();
                encode_datagram(answer, &mut buffer)?;
                answers.push((from, start..buffer.len()));
            }
        }
        stage.node.step(stage.now, Input::Timeout);
        stage.drain(|_, datagram| answer.header.number = datagram.header.number);
        let (count, bytes) = (answers.len() as u64, Bytes::from(buffer));
        outgoing.extend(answers.drain(..).map(|(to, range)| Outgoing { to, bytes: bytes.slice(range) }));
        transport.send(outgoing).await?;
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use gms_udp::UdpTransport;

    use super::*;
    use crate::measurements::stage::{FIRST_NUMBER, address};

    #[tokio::test]
    async fn only_recorded_heartbeats_are_counted_and_answered() {
        let bind = || UdpTransport::bind("127.0.0.1:0");
        let (mine, peer) = (Arc::new(bind().await.unwrap()), bind().await.unwrap());
        let to = mine.endpoint().addr;
        let mut member = Member::new(mine, vec![peer.endpoint().addr, to, address(2)]);
        let valid = member.stage.heartbeat(0, FIRST_NUMBER);
        let mut foreign = valid.clone();
        (foreign.header.cluster, foreign.header.number) = (Default::default(), 7);
        for (datagram, count) in [(foreign, 0), (valid, 1)] {
            let mut bytes = Vec::new();
            encode_datagram(&datagram, &mut bytes).unwrap();
            peer.send(&mut vec![Outgoing { to, bytes: bytes.into() }]).await.unwrap();
            assert_eq!(member.handle_batch().await.unwrap(), count);
        }
        let mut arrived = Vec::new();
        peer.receive(&mut arrived).await.unwrap();
        let [Incoming::Datagram { bytes, .. }] = &arrived[..] else { panic!("{arrived:?}") };
        assert_eq!(decode_datagram(bytes).unwrap().header.ack.unwrap().number, FIRST_NUMBER);
    }
}
