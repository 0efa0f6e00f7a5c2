//! Random bytes and unfinished handshakes or frames must not block the transport or exhaust its memory.

use std::net::UdpSocket;

use gms_core::transport::{DropReason, Transport};
use gms_quic::{Identity, Limits, QuicTransport, certs};

use crate::support::*;

//= docs/protocol.md#wr-4
#[gms_lab::test]
async fn random_bytes_change_counters_only() {
    let transport = open().await;
    let raw = UdpSocket::bind("127.0.0.1:0").unwrap();
    for packet in random_packets(7) {
        let _ = raw.send_to(&packet, addr(&transport));
    }
    works(&transport).await;
    assert_eq!(transport.stats().frames_received, 1, "that of the peer alone");
}

/// Handshakes that are begun and never finished, each a new one, from another address.
//= docs/protocol.md#wr-4
#[gms_lab::test]
async fn a_thousand_half_done_handshakes_leave_room_for_one_that_is_finished() {
    let (transport, one) = (open().await, open().await);
    let config = raw_client(None, &authority().cert);
    for i in 0..1000_u16 {
        let socket = stranger(i);
        for packet in initial(i, addr(&transport), &config) {
            socket.send_to(&packet, addr(&transport)).unwrap();
        }
    }
    works_with(&one, &transport).await;
    let stats = transport.stats();
    assert!(stats.connections_accepted <= 4, "{stats:?}");
}

//= docs/protocol.md#wr-4
#[gms_lab::test]
async fn large_frames_that_never_end_share_a_bounded_memory() {
    const PART: usize = 40 << 10;
    let (dir, ca) = (tempfile::tempdir().unwrap(), authority());
    let files = write(dir.path(), &certs::member(&ca, CLUSTER, "m", valid()).unwrap(), &ca);
    let mut limits = Limits::default();
    // Room for three.
    limits.buffered_bytes = 3 * PART + PART / 2;
    let builder = QuicTransport::builder(CLUSTER).identity(Identity::Files(files.clone())).limits(limits);
    let transport = builder.bind("127.0.0.1:0").await.unwrap();
    let client = quinn::Endpoint::client("127.0.0.1:0".parse().unwrap()).unwrap();
    let mut connections = Vec::new();
    for _ in 0..10 {
        let (config, server) = (raw_client(Some(&files), &ca.cert), gms_quic::certificate_name(CLUSTER));
        let connecting = client.connect_with(config, addr(&transport), &server).unwrap();
        let connection = in_time(connecting).await.unwrap();
        let mut stream = connection.open_uni().await.unwrap();
        stream.write_all(b"F\0\x40\0\0").await.unwrap();
        stream.write_all(&vec![0; PART]).await.unwrap();
        connections.push((connection, stream));
    }
    eventually(|| transport.stats().dropped[DropReason::TooManyBytes] >= 7).await;
    works_with(&open_certified(dir.path(), &ca, CLUSTER, CLUSTER).await, &transport).await;
    assert_eq!(transport.stats().dropped[DropReason::TooManyBytes], 7);
}
