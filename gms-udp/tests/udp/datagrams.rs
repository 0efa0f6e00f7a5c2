//! Datagrams: both ways, in batches, over both families, bounded.

use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

use gms_core::clock;
use gms_core::transport::{DATAGRAM_BYTES_MAX, Destination, Incoming, Transport};
use gms_udp::UdpTransport;

use crate::support::*;

async fn exchange(one: &impl Transport, two: &impl Transport, one_addr: SocketAddr, two_addr: SocketAddr) {
    let before = clock::now();
    one.send(&mut vec![datagram(two_addr, "ping")]).await.unwrap();
    let Incoming::Datagram { from, received_at, bytes } = receive_one(two).await else { panic!() };
    assert_eq!((from, &bytes[..]), (one_addr, &b"ping"[..]));
    assert!(before <= received_at && received_at <= clock::now());
    two.send(&mut vec![datagram(from, "pong")]).await.unwrap();
    let Incoming::Datagram { from, bytes, .. } = receive_one(one).await else { panic!() };
    assert_eq!((from, &bytes[..]), (two_addr, &b"pong"[..]));
}

//= docs/protocol.md#fd-1
#[gms_lab::test]
async fn a_datagram_arrives_with_its_source_and_the_time_it_was_read() {
    exchange_at("127.0.0.1:0").await;
}

//= docs/protocol.md#fd-1
#[gms_lab::test]
#[ignore = "needs IPv6"]
async fn a_datagram_arrives_over_ipv6() {
    exchange_at("[::1]:0").await;
}

async fn exchange_at(at: &str) {
    let (one, two) = (UdpTransport::bind(at).await.unwrap(), UdpTransport::bind(at).await.unwrap());
    exchange(&one, &two, addr(&one), addr(&two)).await;
    let stats = one.stats();
    assert_eq!((stats.datagrams_sent, stats.datagram_bytes_sent), (1, 4));
    assert_eq!((stats.datagrams_received, stats.datagram_bytes_received), (1, 4));
}

//= docs/protocol.md#wr-5
#[gms_lab::test]
#[ignore = "needs IPv6"]
async fn a_dual_stack_transport_speaks_with_both_families_and_shows_ipv4_as_ipv4() {
    let dual = UdpTransport::builder().insecure(true).bind("[::]:0").await.unwrap();
    let v4 = open().await;
    let v6 = UdpTransport::bind("[::1]:0").await.unwrap();
    let port = addr(&dual).port();
    exchange(&dual, &v4, SocketAddr::new([127, 0, 0, 1].into(), port), addr(&v4)).await;
    exchange(&dual, &v6, SocketAddr::new(addr(&v6).ip(), port), addr(&v6)).await;
    let over_ipv4 = Destination::Address(([127, 0, 0, 1], port).into());
    in_time(v4.send_frame(over_ipv4, "frame".into(), LONG)).await.unwrap();
    let Incoming::Frame { from, .. } = receive_one(&dual).await else { panic!() };
    assert_eq!(from.ip(), addr(&v4).ip());
}

#[gms_lab::test]
async fn a_batch_arrives_whole_and_in_order() {
    let (one, two) = (open().await, open().await);
    let numbers: Vec<_> = (0..500_u32).map(|i| i.to_be_bytes().to_vec()).collect();
    let mut batch: Vec<_> = numbers.iter().map(|i| datagram(addr(&two), i.clone())).collect();
    one.send(&mut batch).await.unwrap();
    assert!(batch.is_empty());
    assert_eq!(receive(&two, 500).await.iter().map(|i| bytes(i).to_vec()).collect::<Vec<_>>(), numbers);
}

//= docs/protocol.md#wr-1
#[gms_lab::test]
async fn what_is_longer_than_a_datagram_may_be_is_neither_sent_nor_delivered() {
    let transport = open().await;
    let raw = UdpSocket::bind("127.0.0.1:0").unwrap();
    let largest = vec![7; DATAGRAM_BYTES_MAX];
    let too_large = vec![7; DATAGRAM_BYTES_MAX + 1];
    raw.send_to(&too_large, addr(&transport)).unwrap();
    raw.send_to(&largest, addr(&transport)).unwrap();
    assert_eq!(bytes(&receive_one(&transport).await).len(), DATAGRAM_BYTES_MAX);
    assert_eq!(transport.stats().datagrams_dropped, 1);

    let raw_addr = raw.local_addr().unwrap();
    transport.send(&mut vec![datagram(raw_addr, too_large), datagram(raw_addr, largest)]).await.unwrap();
    let mut buffer = [0; 2000];
    raw.set_read_timeout(Some(LONG)).unwrap();
    assert_eq!(raw.recv(&mut buffer).unwrap(), DATAGRAM_BYTES_MAX);
    assert_eq!((transport.stats().datagrams_sent, transport.stats().datagrams_unsent), (1, 1));
}

//= docs/protocol.md#fd-6
#[gms_lab::test]
async fn what_the_kernel_does_not_take_is_counted_and_does_not_stop_the_rest() {
    let (one, two) = (open().await, open().await);
    let v6: SocketAddr = "[::1]:9".parse().unwrap();
    one.send(&mut vec![datagram(v6, "lost"), datagram(addr(&two), "sent")]).await.unwrap();
    assert_eq!(bytes(&receive_one(&two).await), "sent");
    assert_eq!((one.stats().datagrams_sent, one.stats().datagrams_unsent), (1, 1));
}

#[gms_lab::test]
async fn when_the_reader_is_behind_the_newest_datagrams_are_dropped_and_counted() {
    let one = open().await;
    let two = open_with(|limits| limits.inbox_datagrams = 10).await;
    let mut batch: Vec<_> = (0..50_u8).map(|i| datagram(addr(&two), vec![i])).collect();
    one.send(&mut batch).await.unwrap();
    // A check is read after the datagrams that arrived before it.
    let probe = one.probe(addr(&two), "all read?".into(), LONG);
    let asked = async {
        eventually(|| two.stats().datagrams_received >= 50).await;
        let mut arrived = Vec::new();
        while !arrived.iter().any(|i| matches!(i, Incoming::Check { .. })) {
            two.receive(&mut arrived).await.unwrap();
        }
        let Some(Incoming::Check { handle, .. }) = arrived.pop() else { panic!("{arrived:?}") };
        two.answer_check(handle, "yes".into()).await;
        arrived
    };
    let (_, arrived) = in_time(async { tokio::join!(probe, asked) }).await;
    let numbers: Vec<u8> = arrived.iter().map(|i| bytes(i)[0]).collect();
    assert_eq!(numbers, (0..10).collect::<Vec<_>>());
    assert_eq!(two.stats().datagrams_dropped, 40);
}

#[gms_lab::test]
async fn giving_up_on_receiving_loses_nothing() {
    let (one, two) = (open().await, open().await);
    let mut arrived = Vec::new();
    for i in 0..20_u8 {
        let early = tokio::time::timeout(Duration::ZERO, two.receive(&mut arrived)).await;
        assert!(early.is_err() || !arrived.is_empty());
        one.send(&mut vec![datagram(addr(&two), vec![i])]).await.unwrap();
    }
    while arrived.len() < 20 {
        in_time(two.receive(&mut arrived)).await.unwrap();
    }
    let numbers: Vec<u8> = arrived.iter().map(|i| bytes(i)[0]).collect();
    assert_eq!(numbers, (0..20).collect::<Vec<_>>());
}

/// Its loop runs on the test's thread, as on that of a member.
#[cfg(all(target_os = "linux", not(gms_portable)))]
//= docs/protocol.md#fd-30
#[gms_lab::test]
async fn a_members_thread_reads_backlogs_and_errors() {
    // Dropping it in a failed test would wait for this very thread.
    let transport = std::mem::ManuallyDrop::new(open().await);
    tokio::spawn(transport.hand_over_io().unwrap());
    // A connected socket refuses everybody else.
    let refuser = UdpSocket::bind("127.0.0.1:0").unwrap();
    let (me, dead) = (addr(&*transport), refuser.local_addr().unwrap());
    refuser.connect(dead).unwrap();
    for (datagrams, errors) in [(1, 0), (0, 1), (32, 0), (300, 0), (0, 70), (33, 3), (1, 0)] {
        let mut batch =
            [vec![datagram(me, "sent"); datagrams], vec![datagram(dead, "lost"); errors]].concat();
        transport.send(&mut batch).await.unwrap();
        let arrived = receive(&*transport, datagrams + errors).await;
        let refused = arrived.iter().filter(|it| **it == Incoming::Unreachable { to: dead }).count();
        assert_eq!((arrived.len() - refused, refused), (datagrams, errors));
    }
    transport.close().await;
}
