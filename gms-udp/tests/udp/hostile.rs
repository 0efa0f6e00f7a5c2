//! Idle connections, unfinished frames and random bytes must not block the transport or exhaust its memory.

use std::collections::VecDeque;
use std::net::UdpSocket;

use gms_core::transport::Transport;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use crate::support::*;

//= docs/protocol.md#wr-4
#[gms_lab::test]
async fn two_thousand_connections_that_say_nothing_leave_room_for_one_that_does() {
    raise_descriptors();
    const PER_SOURCE: u64 = 100;
    let transport = open_with(|limits| {
        limits.incoming_per_source = PER_SOURCE as usize;
        // Only the lack of room may cut a connection.
        limits.first_words = 10 * LONG;
    })
    .await;
    let mut talker = connect(&transport, &[&b"F"[..], &framed(b"before")].concat()).await;
    assert_eq!(bytes(&receive_one(&transport).await), "before");
    let mut silent = VecDeque::new();
    for _ in 0..2000 {
        silent.push_back(in_time(TcpStream::connect(addr(&transport))).await.unwrap());
        // The first in is the first out. Closing our end of those that were cut spares this test's descriptors.
        if silent.len() > 2 * PER_SOURCE as usize {
            assert_eq!(read_to_end(&mut silent.pop_front().unwrap()).await, b"");
        }
    }
    works(&transport).await;
    let stats = transport.stats();
    assert!(stats.connections_accepted >= 2000, "{stats:?}");
    let left = stats.connections_accepted - stats.connections_cut;
    assert!(left <= PER_SOURCE + 2, "{left} connections are open");
    // One that had carried a frame was not pushed out.
    talker.write_all(&framed(b"after")).await.unwrap();
    until(&transport, |i| bytes(i) == "after").await;
}

//= docs/protocol.md#wr-4
#[gms_lab::test]
async fn a_connection_that_says_nothing_is_closed_in_its_time() {
    let transport = open_with(|limits| limits.first_words = SHORT).await;
    for words in [&b""[..], b"C", b"C\0\0\0\x09part"] {
        is_cut_after(&transport, words).await;
    }
    assert_eq!(transport.stats().connections_cut, 3);
}

//= docs/protocol.md#wr-4
#[gms_lab::test]
async fn large_frames_that_never_end_share_a_bounded_memory() {
    const PART: usize = 400 << 10;
    // Room for three to six: a buffer may be up to twice as large as what is in it.
    let transport = open_with(|limits| limits.buffered_bytes = 6 * (PART + 4)).await;
    let mut connections = Vec::new();
    for _ in 0..10 {
        connections.push(connect(&transport, &[&b"F\0\x40\0\0"[..], &vec![0; PART]].concat()).await);
    }
    // The first in are the first out.
    for raw in &mut connections[..4] {
        assert_eq!(read_to_end(raw).await, b"");
    }
    assert!((4..=7).contains(&transport.stats().connections_cut), "{:?}", transport.stats());
    works(&transport).await;
}

#[gms_lab::test]
async fn a_connection_of_no_known_kind_is_cut_at_its_first_byte() {
    let transport = open().await;
    for first in [b'w', b'G', 0, 0xff, 0x16] {
        is_cut_after(&transport, &[first]).await;
    }
    let stats = transport.stats();
    assert_eq!((stats.connections_cut, stats.frames_dropped, stats.frames_received), (5, 5, 0));
}

#[gms_lab::test]
async fn random_bytes_change_counters_only() {
    const SEED: u64 = 7;
    let mut chance = fastrand::Rng::with_seed(SEED);
    let transport = open().await;
    let raw = UdpSocket::bind("127.0.0.1:0").unwrap();
    let mut connections = Vec::new();
    for i in 0..300 {
        let datagram: Vec<u8> = (0..chance.usize(0..1400)).map(|_| chance.u8(..)).collect();
        raw.send_to(&datagram, addr(&transport)).unwrap();
        let mut stream = TcpStream::connect(addr(&transport)).await.unwrap();
        let mut bytes: Vec<u8> = (0..chance.usize(1..3000)).map(|_| chance.u8(..)).collect();
        match i % 3 {
            0 => bytes[0] = b'F',
            1 => bytes[0] = b'C',
            _ => {}
        }
        // The other side may have cut it in the middle.
        let _ = stream.write_all(&bytes).await;
        connections.push(stream);
    }
    works(&transport).await;
    drop(connections);
    works(&transport).await;
    let stats = transport.stats();
    assert!(stats.datagrams_received >= 300 && stats.connections_accepted >= 300, "{stats:?}");
    assert!(stats.frames_dropped > 100, "{stats:?}");
}
