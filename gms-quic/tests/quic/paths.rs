//! Paths that change or drop packets.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use gms_core::transport::{Destination, Incoming, Misfit, Transport};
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

//= docs/protocol.md#wr-6
#[gms_lab::test]
async fn a_link_survives_a_new_source_port() {
    let (one, two) = (open().await, open().await);
    let (at, port) = nat(addr(&two)).await;
    in_time(one.send_frame(Destination::Address(at), "before".into(), LONG)).await.unwrap();
    let Incoming::Frame { from, .. } = receive_one(&two).await else { panic!() };
    port.store(1, Ordering::SeqCst);
    one.send(&mut vec![datagram(at, "ping")]).await.unwrap();
    assert!(matches!(receive_one(&two).await, Incoming::Datagram { from: same, .. } if same == from));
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
            if let Some(answer) =
                gms_net::strangers::answer_to_udp(&packet[..length]).filter(|_| length <= 1172)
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
