//! A slow peer causes no extra work, and an idle one none at all.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::Duration;

use gms_core::transport::{Destination, Transport};
use gms_quic::QuicTransport;
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::time::sleep;

use crate::support::*;

const CONNECT: Duration = Duration::from_secs(2);

/// Two transports that reach each other at `at`. The test decides what becomes of TCP connections.
struct Relayed {
    one: QuicTransport,
    two: QuicTransport,
    at: SocketAddr,
    tcp: TcpListener,
    path: Arc<Path>,
}

/// The path from `one` to `two`.
#[derive(Default)]
struct Path {
    packets: AtomicUsize,
    /// Whether packets are held up once `two` has answered.
    is_slow: AtomicBool,
}

impl Relayed {
    async fn new() -> Self {
        let open = async || open_with(|limits| limits.connect = CONNECT).await;
        let (one, two, path) = (open().await, open().await, Arc::<Path>::default());
        let (tcp, udp) = loop {
            let tcp = TcpListener::bind("127.0.0.1:0").await.unwrap();
            if let Ok(udp) = UdpSocket::bind(tcp.local_addr().unwrap()).await {
                break (tcp, udp);
            }
        };
        tokio::spawn(relay(Arc::new(udp), addr(&one), addr(&two), Arc::clone(&path)));
        Self { one, two, at: tcp.local_addr().unwrap(), tcp, path }
    }

    /// Sends one datagram each way.
    async fn beat(&self) {
        for (from, to) in [(&self.one, &self.two), (&self.two, &self.one)] {
            from.send(&mut vec![datagram(self.at, "beat")]).await.unwrap();
            receive_one(to).await;
        }
    }
}

async fn relay(socket: Arc<UdpSocket>, one: SocketAddr, two: SocketAddr, path: Arc<Path>) {
    let (mut packet, mut has_answered) = ([0; 2048], false);
    while let Ok((length, from)) = socket.recv_from(&mut packet).await {
        has_answered |= from == two;
        path.packets.fetch_add(usize::from(from == one), SeqCst);
        if from == one && has_answered && path.is_slow.load(SeqCst) {
            let socket = Arc::clone(&socket);
            tokio::spawn(async move {
                sleep(CONNECT + SHORT).await;
                socket.send_to(&packet[..length], two).await
            });
        } else {
            socket.send_to(&packet[..length], if from == one { two } else { one }).await.unwrap();
        }
    }
}

//= docs/protocol.md#wr-6
#[gms_lab::test]
async fn a_slow_peer_is_dialled_once() {
    let pair = Relayed::new().await;
    pair.path.is_slow.store(true, SeqCst);
    // A frame fails with its dial, so it arrives only if the first handshake is kept.
    in_time(pair.one.send_frame(Destination::Address(pair.at), "late".into(), LONG)).await.unwrap();
    assert_eq!(bytes(&receive_one(&pair.two).await), "late");
    assert_eq!(pair.two.stats().connections_accepted, 1);
}

//= docs/protocol.md#wr-6
#[gms_lab::test]
async fn a_pair_on_wildcards_shakes_hands_once() {
    let mut pair = [open_patient_at("0.0.0.0:0").await, open_patient_at("0.0.0.0:0").await];
    pair.sort_by_key(addr);
    pair.iter().for_each(|it| it.send_from(Some(Ipv4Addr::LOCALHOST.into())));
    let [low, high] = &pair;
    for (from, to) in [(high, low), (low, high)] {
        from.send(&mut vec![datagram((Ipv4Addr::LOCALHOST, addr(to).port()).into(), "beat")]).await.unwrap();
        sleep(SHORT).await;
    }
    tokio::join!(receive_one(low), receive_one(high));
    assert_eq!([low, high].map(|it| it.stats().connections_accepted), [0, 1]);
}

//= docs/protocol.md#fd-4
#[gms_lab::test]
async fn a_late_answer_over_tcp_is_no_firewall() {
    let pair = Relayed::new().await;
    pair.beat().await;
    sleep(CONNECT + SHORT).await;
    assert!(pair.one.watch_shows_crashes());
}

//= docs/protocol.md#fd-4
#[gms_lab::test]
async fn a_failed_tcp_test_is_soon_repeated() {
    let pair = Relayed::new().await;
    pair.beat().await;
    for _each_end in 0..2 {
        drop(in_time(pair.tcp.accept()).await);
    }
    eventually(|| !pair.one.watch_shows_crashes()).await;
    let (tcp, two) = (pair.tcp, addr(&pair.two));
    tokio::spawn(async move {
        while let (Ok((mut near, _)), Ok(mut far)) = (tcp.accept().await, TcpStream::connect(two).await) {
            let _ = tokio::io::copy_bidirectional(&mut near, &mut far).await;
        }
    });
    eventually(|| pair.one.watch_shows_crashes()).await;
    pair.one.send(&mut vec![datagram(pair.at, "beat")]).await.unwrap();
    receive_one(&pair.two).await;
    assert_eq!(pair.two.stats().connections_accepted, 1, "the link did not just time out");
}

//= docs/protocol.md#wr-6
#[gms_lab::test]
async fn a_heartbeat_takes_two_packets_and_an_idle_link_none() {
    let pair = Relayed::new().await;
    let packets_for = async |beats: usize| {
        pair.path.packets.store(0, SeqCst);
        for _ in 0..beats {
            pair.beat().await;
        }
        sleep(SHORT).await;
        pair.path.packets.load(SeqCst)
    };
    // The handshake adds packets to a round, and so does an acknowledgement that a busy machine delays.
    in_time(async { while packets_for(6).await > 12 {} }).await;
    in_time(async { while packets_for(0).await > 0 {} }).await;
}
