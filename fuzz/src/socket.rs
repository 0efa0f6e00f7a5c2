//! Any bytes for the sockets of a transport without a key, over loopback: as a stranger, and as the peer that it calls.
//!
//! A test of `gms-udp` includes this file, and replays the corpus.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use gms_core::MemberId;
use gms_core::transport::{Incoming, ProbeReply, Transport};
use gms_net::strangers;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::time::timeout;

const MEMBER: MemberId = MemberId::from_bytes([b'm'; 16]);
/// Nothing here waits for a timer, so whatever takes this long hangs.
const PATIENCE: Duration = Duration::from_mins(1);
/// Follows each datagram, to show that the transport has read it.
const LAST: &[u8] = b"\x01last";

/// The first byte says where the others go.
///
/// # Panics
///
/// Where an invariant does not hold.
pub(crate) async fn socket(transport: impl Transport, input: &[u8]) {
    transport.identify(MEMBER);
    let (place, bytes) = input.split_first().unwrap_or((&0, &[]));
    let run = async {
        match place % 5 {
            0 => connection(&transport, bytes).await,
            1 => datagram(&transport, bytes).await,
            2 => probe(&transport, bytes).await,
            place => watch(&transport, place == 4, bytes).await,
        }
    };
    timeout(PATIENCE, run).await.expect("the transport comes to an end");
    transport.close().await;
}

/// Writes `bytes` and an end of file, and returns what the transport writes until it closes.
async fn exchange(mut stream: TcpStream, bytes: &[u8]) -> Vec<u8> {
    let mut answer = Vec::new();
    // The transport may reset the connection at any point.
    let _ = (stream.write_all(bytes).await, stream.shutdown().await, stream.read_to_end(&mut answer).await);
    answer
}

async fn connection(transport: &impl Transport, bytes: &[u8]) {
    let stream = TcpStream::connect(transport.endpoint().check_addr).await.expect("it listens");
    let answer = exchange(stream, bytes).await;
    assert!(answer.len() <= bytes.len(), "a stranger gets more than it sent");
    datagram(transport, bytes).await;
}

/// Also checks that all which has arrived is a part of `bytes`.
async fn datagram(transport: &impl Transport, bytes: &[u8]) {
    let socket = UdpSocket::bind("127.0.0.1:0").await.expect("a free port");
    for datagram in [bytes, LAST] {
        socket.send_to(datagram, transport.endpoint().addr).await.expect("loopback takes it");
    }
    let mut arrived = Vec::new();
    while !arrived.iter().any(|it| matches!(it, Incoming::Datagram { bytes, .. } if bytes == LAST)) {
        transport.receive(&mut arrived).await.expect("it is open");
    }
    for arrival in arrived {
        if let Incoming::Datagram { bytes: got, .. }
        | Incoming::Frame { bytes: got, .. }
        | Incoming::Check { bytes: got, .. } = arrival
        {
            let is_sent = got.is_empty() || got == LAST || bytes.windows(got.len()).any(|part| got == part);
            assert!(is_sent, "{got:?} arrived, but nobody sent it");
        }
    }
    // A member over QUIC answers with the second.
    let answers = [strangers::answer_to_quic(bytes), strangers::answer_to_udp(bytes).map(Vec::from)];
    assert!(answers.iter().flatten().all(|it| it.len() <= bytes.len()), "a stranger gets more than it sent");
}

/// A peer's address, and the peer, which says what `say` makes of the caller's address.
async fn peer(say: impl FnOnce(SocketAddr) -> Vec<u8>) -> (SocketAddr, impl Future<Output = ()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    (listener.local_addr().expect("it is bound"), async move {
        let (stream, caller) = listener.accept().await.expect("the transport calls");
        exchange(stream, &say(caller)).await;
    })
}

async fn probe(transport: &impl Transport, bytes: &[u8]) {
    let (address, peer) = peer(|_| bytes.to_vec()).await;
    let (reply, ()) = tokio::join!(transport.probe(address, Bytes::from_static(b"?"), PATIENCE * 2), peer);
    if let ProbeReply::Answer(answer) = reply {
        assert!(bytes[4..].starts_with(&answer), "{answer:?} arrived, but nobody sent it");
    }
}

/// The right answer names the watcher's port, which no input can know. So `is_held` puts it before the bytes.
async fn watch(transport: &impl Transport, is_held: bool, bytes: &[u8]) {
    let (address, peer) = peer(|caller| {
        let IpAddr::V4(ip) = caller.ip() else { unreachable!("the peer listens on 127.0.0.1") };
        let held =
            [&[0, 0, 0, 19, 0][..], &ip.to_ipv6_mapped().octets(), &caller.port().to_be_bytes()].concat();
        [if is_held { &held[..] } else { &[] }, bytes].concat()
    })
    .await;
    let (report, ()) =
        tokio::join!(async { transport.open_watch(address, MEMBER).await.ended().await }, peer);
    // An input of 23 bytes may have guessed the port.
    let may_prove = if is_held { bytes.is_empty() } else { bytes.len() == 23 };
    assert!(may_prove || report.proof.is_err(), "only a handshake and a bare end of file prove a death");
}
