//! Tests how the QUIC transport notices a peer's death: by a broken *watch* (a connection held for that
//! purpose), an ICMP error or a stateless reset. The *victim* is a child process that the test kills.

use std::net::SocketAddr;

use gms_conformance::victim::{self, Victim};
use gms_core::transport::{Destination, Incoming, ProbeReply, Transport, WatchEnd};
use gms_quic::QuicTransport;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::support::*;

fn start_victim() -> Victim {
    Victim::start("conformance::the_victim_of_the_suite", "quic")
}

/// A member whose TCP port another program has.
async fn open_without_tcp() -> (QuicTransport, std::net::TcpListener) {
    let other = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let at = other.local_addr().unwrap().to_string();
    (QuicTransport::bind(CLUSTER, &at).await.unwrap(), other)
}

//= docs/protocol.md#fd-29
#[gms_lab::test]
async fn a_watch_works_without_the_tcp_port() {
    let (watcher, (watched, _other)) = (open().await, open_without_tcp().await);
    let mut watch = Box::pin(watcher.watch(addr(&watched)));
    held(&mut watch, &watched).await;
    works_with(&watcher, &watched).await;
    in_time(watched.close()).await;
    assert_eq!(in_time(watch).await, WatchEnd::Goodbye);
}

/// Kills a process that is watched, and returns where it was.
async fn breaks_with(victim: Victim, watcher: &QuicTransport) -> SocketAddr {
    let mut watch = Box::pin(watcher.watch(victim.addr));
    // A busy machine may take long for the handshake. An answer shows that it is over.
    tokio::select! {
        end = &mut watch => panic!("{end:?} while the process lives"),
        reply = watcher.probe(victim.addr, "?".into(), LONG) => assert_eq!(reply, ProbeReply::Answer(victim::ANSWER.into())),
    }
    let early = tokio::time::timeout(SHORT, &mut watch).await;
    assert!(early.is_err(), "{early:?} while the process lives");
    let dead = victim.kill();
    assert_eq!(in_time(watch).await, WatchEnd::Broken);
    dead
}

//= docs/protocol.md#fd-29
#[gms_lab::test]
async fn a_killed_process_breaks_a_watch_without_a_packet() {
    let watcher = open().await;
    let dead = breaks_with(start_victim(), &watcher).await;
    assert_eq!(in_time(watcher.watch(dead)).await, WatchEnd::Refused);
}

/// Kernels send few ICMP errors. Here there is none at all, since another program has the UDP port.
//= docs/protocol.md#fd-21
#[gms_lab::test]
async fn a_refused_tcp_connection_proves_a_death() {
    let watcher = open().await;
    let dead = breaks_with(start_victim(), &watcher).await;
    let _silent = std::net::UdpSocket::bind(dead).unwrap();
    assert_eq!(in_time(watcher.probe(dead, "?".into(), LONG)).await, ProbeReply::Refused);
}

//= docs/protocol.md#wr-4
#[gms_lab::test]
async fn a_stranger_can_hold_no_tcp_connection() {
    let transport = open_with(|limits| limits.first_words = SHORT).await;
    let mut stranger = tokio::net::TcpStream::connect(addr(&transport)).await.unwrap();
    stranger.write_all(&[b'Q'; 17]).await.unwrap();
    let mut answer = Vec::new();
    // The end may come as a reset.
    let _ = in_time(stranger.read_to_end(&mut answer)).await;
    assert_eq!((answer, transport.stats().connections_cut), (Vec::new(), 1));
}

//= docs/protocol.md#wr-4
#[gms_lab::test]
async fn strangers_leave_room_for_a_watch() {
    const STRANGERS: usize = 300;
    let victim = start_victim();
    let mut strangers = Vec::new();
    for _ in 0..STRANGERS {
        strangers.push(tokio::net::TcpStream::connect(victim.addr).await.unwrap());
    }
    breaks_with(victim, &open().await).await;
}

//= docs/protocol.md#fd-30
#[gms_lab::test]
async fn a_datagram_on_a_connection_to_a_killed_process_is_reported_as_unreachable() {
    let victim = start_victim();
    let transport = open().await;
    in_time(transport.send_frame(Destination::Address(victim.addr), "hello".into(), LONG)).await.unwrap();
    let dead = victim.kill();
    transport.send(&mut vec![datagram(dead, "heartbeat")]).await.unwrap();
    until(&transport, |i| *i == Incoming::Unreachable { to: dead }).await;
    works(&transport).await;
}

#[gms_lab::test]
async fn a_dead_neighbour_costs_the_others_no_datagram() {
    let victim = start_victim();
    let (one, two) = (open().await, open().await);
    in_time(one.send_frame(Destination::Address(victim.addr), "hello".into(), LONG)).await.unwrap();
    works_with(&one, &two).await;
    let dead = victim.kill();
    for i in 0..50_u8 {
        one.send(&mut vec![datagram(dead, "lost"), datagram(addr(&two), vec![i])]).await.unwrap();
        assert_eq!(bytes(&receive_one(&two).await)[..], [i]);
    }
}

/// By a stateless reset: the process at the same address has the keys of the one before.
//= docs/protocol.md#fd-29
#[gms_lab::test]
async fn a_process_started_again_at_the_same_address_ends_the_old_connections_at_once() {
    let watcher = open().await;
    let at = breaks_with(start_victim(), &watcher).await;
    let again = QuicTransport::bind(CLUSTER, &at.to_string()).await.unwrap();
    let heartbeats = async {
        loop {
            watcher.send(&mut vec![datagram(at, "heartbeat")]).await.unwrap();
            tokio::time::sleep(SHORT / 10).await;
        }
    };
    tokio::select! {
        _ = until(&again, |i| matches!(i, Incoming::Datagram { .. })) => {}
        () = heartbeats => {}
    }
    works_with(&watcher, &again).await;
}

//= docs/protocol.md#fd-29
#[gms_lab::test]
async fn a_watch_goes_on_when_two_connections_become_one() {
    let (one, two) = (open().await, open().await);
    let mut watch = Box::pin(one.watch(addr(&two)));
    let mut back = Box::pin(two.watch(addr(&one)));
    let later = tokio::time::timeout(SHORT * 10, async {
        tokio::select! {
            end = &mut watch => panic!("{end:?}"),
            end = &mut back => panic!("{end:?}"),
        }
    });
    assert!(later.await.is_err());
    works_with(&one, &two).await;
}

//= docs/protocol.md#fd-4
#[gms_lab::test]
async fn watches_count_only_while_tcp_gets_through() {
    let (watcher, (blocked, other)) = (open().await, open_without_tcp().await);
    assert!(watcher.watch_shows_crashes());
    drop(other);
    works_with(&watcher, &blocked).await;
    eventually(|| !watcher.watch_shows_crashes()).await;
    in_time(blocked.close()).await;
    eventually(|| watcher.watch_shows_crashes()).await;
}

#[gms_lab::test]
async fn a_single_use_connection_needs_no_tcp() {
    let (asker, asked) = (open().await, open().await);
    asker.send_frame_fresh(addr(&asked), vec![1].into(), LONG).await.unwrap();
    // Each round gives the refusal of the TCP connection time to arrive.
    for _ in 0..5 {
        works_with(&asker, &asked).await;
        assert!(asked.watch_shows_crashes());
    }
}
