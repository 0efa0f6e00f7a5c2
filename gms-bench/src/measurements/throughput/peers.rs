//! The load of the throughput benchmark: peers that each keep one heartbeat in flight.
//!
//! A peer is a task with a real transport, but without a state machine. The tasks share one thread, and
//! each transport keeps its own. A lost heartbeat or answer only pauses its peer.

use std::error::Error;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use gms_core::clock;
use gms_core::protocol::codec::{decode_datagram, encode_datagram};
use gms_core::protocol::message::{Ack, Datagram, Header};
use gms_core::transport::{Incoming, Outgoing, Transport, TransportError};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::measurements::stage::{FIRST_NUMBER, ME, Stage};

/// How many peers connect at once. A thousand concurrent handshakes could time out.
const DIALS_AT_ONCE: usize = 100;
/// How long those peers may take to connect.
const CONNECT_MAX: Duration = Duration::from_secs(30);
/// How often a connecting peer tries again. A transport may drop the first datagram.
const DIAL_EVERY: Duration = Duration::from_millis(100);
/// A heartbeat that is unanswered for this long counts as lost.
const LOST_AFTER: Duration = Duration::from_secs(1);

/// The peers of one member.
pub(super) struct Peers {
    transports: Vec<Arc<dyn Transport>>,
    member: SocketAddr,
}

impl Peers {
    /// Waits until `member` has sent each peer a datagram back, so that all handshakes are over.
    pub(super) async fn connect(
        transports: Vec<Arc<dyn Transport>>,
        member: SocketAddr,
    ) -> Result<Self, Box<dyn Error>> {
        // It names no cluster, so the node drops any copy that comes late.
        let hello = Datagram { header: Header::default(), ..Stage::of(3).heartbeat(0, FIRST_NUMBER) };
        for some in transports.chunks(DIALS_AT_ONCE) {
            let dials = JoinSet::from_iter(some.iter().map(|it| dial(Arc::clone(it), member, hello.clone())));
            let results = timeout(CONNECT_MAX, dials.join_all()).await;
            results.map_err(|_| "the member does not answer")?.into_iter().collect::<Result<(), _>>()?;
        }
        Ok(Self { transports, member })
    }

    /// The addresses of the whole cluster, with the member's at place [`ME`].
    pub(super) fn addresses(&self) -> Vec<SocketAddr> {
        let mut addresses = Vec::from_iter(self.transports.iter().map(|it| it.endpoint().addr));
        addresses.insert(ME, self.member);
        addresses
    }

    /// Sends heartbeats until a transport fails.
    pub(super) async fn send_heartbeats(self) -> Result<(), Box<dyn Error>> {
        // The same addresses give the same view as the member has.
        let stage = Stage::new(self.addresses(), clock::now());
        let start = |(peer, place)| beat(peer, self.member, stage.heartbeat(place, FIRST_NUMBER));
        let mut tasks = JoinSet::from_iter(self.transports.into_iter().zip(stage.others()).map(start));
        Ok(tasks.join_next().await.ok_or("there are no peers")???)
    }
}

async fn dial(peer: Arc<dyn Transport>, to: SocketAddr, hello: Datagram) -> Result<(), TransportError> {
    loop {
        send(&*peer, to, &hello).await?;
        if let Ok(received) = timeout(DIAL_EVERY, peer.receive(&mut Vec::new())).await {
            return received;
        }
    }
}

async fn beat(
    peer: Arc<dyn Transport>,
    to: SocketAddr,
    mut heartbeat: Datagram,
) -> Result<(), TransportError> {
    loop {
        send(&*peer, to, &heartbeat).await?;
        if let Ok(answer) = timeout(LOST_AFTER, answer_to(&*peer, &heartbeat.header)).await {
            heartbeat.header.ack = Some(Ack { number: answer?.header.number, age_us: 0 });
        }
        heartbeat.header.number += 1;
    }
}

/// Waits for the answer that acks `sent`. A late answer must not start a second heartbeat.
async fn answer_to(peer: &dyn Transport, sent: &Header) -> Result<Datagram, TransportError> {
    let decode = |arrival| match arrival {
        Incoming::Datagram { bytes, .. } => decode_datagram(&bytes).ok(),
        _ => None,
    };
    let acks = |answer: &Datagram| {
        // The bare loop returns the heartbeat itself.
        let is_returned = answer.header == *sent;
        is_returned || answer.header.ack.is_some_and(|echo| echo.number == sent.number)
    };
    loop {
        let mut arrived = Vec::new();
        peer.receive(&mut arrived).await?;
        if let Some(answer) = arrived.into_iter().filter_map(decode).find(acks) {
            return Ok(answer);
        }
    }
}

async fn send(peer: &dyn Transport, to: SocketAddr, datagram: &Datagram) -> Result<(), TransportError> {
    let mut bytes = Vec::with_capacity(64);
    encode_datagram(datagram, &mut bytes).expect("a heartbeat fits");
    peer.send(&mut vec![Outgoing { to, bytes: bytes.into() }]).await
}
