//! Tests QUIC over bad network paths: a NAT that changes its port, a small MTU and lost acknowledgements.

use std::assert_matches;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use gms_core::transport::{Destination, Incoming, Misfit, ProbeReply, Transport};
use tokio::net::UdpSocket;

use crate::support::*;

/// Starts a NAT in front of `server`. Returns its address, and which of its two ports it uses.
async fn nat(server: SocketAddr) -> (SocketAddr, Arc<AtomicUsize>) {
    let bind = async || UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let (inside, outside, port) = (bind().await, [bind().await, bind().await], Arc::new(AtomicUsize::new(0)));
    let found = (inside.local_addr().unwrap(), Arc::clone(&port));
    tokio::spawn(async move {
        let (mut out, mut back, mut client) = ([0; 2048], [0; 2048], server);
        loop {
            tokio::select! {
                Ok((length, from)) = inside.recv_from(&mut out) => {
                    client = from;
                    outside[port.load(Ordering::SeqCst)].send_to(&out[..length], server).await.unwrap();
                }
                Ok(length) = outside[port.load(Ordering::SeqCst)].recv(&mut back) => {
                    inside.send_to(&back[..length], client).await.unwrap();
                }
            }
        }
    });
    found
}

/// Starts a path to `server` for one client, and returns its address. It has an MTU of 1280, and loses
/// the packet with the number `lost`, counting both directions.
async fn narrow_path(server: SocketAddr, lost: usize) -> SocketAddr {
    // What is left beside the headers of IPv6 and UDP.
    const PAYLOAD_MAX: usize = 1280 - 48;
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let at = socket.local_addr().unwrap();
    tokio::spawn(async move {
        let mut packet = [0; 2048];
        let mut client = server;
        for number in 0..usize::MAX {
            let (length, from) = socket.recv_from(&mut packet).await.unwrap();
            if from != server {
                client = from;
            }
            let to = if from == server { client } else { server };
            if number != lost && length <= PAYLOAD_MAX {
                socket.send_to(&packet[..length], to).await.unwrap();
            }
        }
    });
    at
}

//= docs/protocol.md#wr-6
#[gms_lab::test]
async fn handshakes_survive_a_loss_on_a_narrow_path() {
    let (dir, ca) = (tempfile::tempdir().unwrap(), authority());
    // These cover the ClientHello, the server's reply and the client's certificate.
    for lost in 0..8 {
        let one = open_certified(dir.path(), &ca, CLUSTER, CLUSTER).await;
        let two = open_certified(dir.path(), &ca, CLUSTER, CLUSTER).await;
        let at = narrow_path(addr(&two), lost).await;
        let answer = async {
            let Incoming::Check { handle, .. } = receive_one(&two).await else { panic!() };
            two.answer_check(handle, "alive".into()).await;
        };
        let (reply, ()) = tokio::join!(one.probe(at, "?".into(), LONG), answer);
        assert_eq!(reply, ProbeReply::Answer("alive".into()), "without packet {lost}");
        let at = narrow_path(addr(&two), lost).await;
        in_time(one.send_frame(Destination::Address(at), "hello".into(), LONG)).await.unwrap();
        assert_eq!(bytes(&receive_one(&two).await), "hello", "without packet {lost}");
    }
}

//= docs/protocol.md#wr-6
#[gms_lab::test]
async fn a_link_survives_a_new_source_port() {
    let (one, two) = (open().await, open().await);
    let (at, port) = nat(addr(&two)).await;
    in_time(one.send_frame(Destination::Address(at), "before".into(), LONG)).await.unwrap();
    let Incoming::Frame { from, .. } = receive_one(&two).await else { panic!() };
    port.store(1, Ordering::SeqCst);
    one.send(&mut vec![datagram(at, "ping")]).await.unwrap();
    assert_matches!(receive_one(&two).await, Incoming::Datagram { from: same, .. } if same == from);
    in_time(two.send_frame(Destination::Address(from), "pong".into(), LONG)).await.unwrap();
    assert_eq!(bytes(&receive_one(&one).await), "pong");
    assert_eq!(two.stats().connections_accepted, 1);
}

//= docs/protocol.md#wr-6
#[gms_lab::test]
async fn a_path_too_narrow_for_quic_is_named() {
    let (one, narrow) = (open().await, UdpSocket::bind("127.0.0.1:0").await.unwrap());
    let at = narrow.local_addr().unwrap();
    // It stands for a member behind an MTU of 1200, which leaves 1172 bytes for a datagram.
    tokio::spawn(async move {
        let mut packet = [0; 2048];
        while let Ok((length, from)) = narrow.recv_from(&mut packet).await {
            if length <= 1172
                && let Some(answer) = gms_net::strangers::answer_to_udp(&packet[..length])
            {
                narrow.send_to(&answer, from).await.unwrap();
            }
        }
    });
    one.send(&mut vec![datagram(at, "ping")]).await.unwrap();
    assert!(
        matches!(receive_one(&one).await, Incoming::Misfit { at: peer, misfit: Misfit::Mtu } if peer == at)
    );
}

//= docs/protocol.md#wr-6
#[gms_lab::test]
async fn a_link_keeps_sending_without_acknowledgements() {
    let (one, two, relay) = (open().await, open().await, UdpSocket::bind("127.0.0.1:0").await.unwrap());
    let (at, mut packet) = (relay.local_addr().unwrap(), [0; 2048]);
    one.send(&mut vec![datagram(at, "hello")]).await.unwrap();
    loop {
        tokio::select! {
            _ = receive_one(&two) => break,
            Ok((length, from)) = relay.recv_from(&mut packet) => {
                let to = if from == addr(&one) { addr(&two) } else { addr(&one) };
                relay.send_to(&packet[..length], to).await.unwrap();
            }
        }
    }
    // The relay now drops everything. The window holds under 12 of these datagrams, and quinn's own
    // probes add at most 20 before the link times out.
    let (mut heartbeats, mut seen) = (tokio::time::interval(Duration::from_millis(10)), 0);
    // Unequal sizes make quinn end a batch early, without a report to the congestion controller.
    let burst = || vec![datagram(at, vec![0; 600]), datagram(at, vec![0; 1000])];
    while seen < 60 {
        tokio::select! {
            _ = heartbeats.tick() => one.send(&mut burst()).await.unwrap(),
            Ok(length) = relay.recv(&mut packet) => {
                // Only the packets of a handshake have a long header.
                assert!(packet[0] & 0x80 == 0 || seen == 0, "the link timed out after {seen} datagrams");
                seen += usize::from(length > 1000 && packet[0] & 0x80 == 0);
            }
        }
    }
}
