//! Datagrams, frames and checks over QUIC.

use std::sync::Arc;

use gms_core::transport::{
    DATAGRAM_BYTES_MAX, Destination, Incoming, ProbeReply, SendFailure, Transport, TransportError,
};
use gms_quic::{BindError, QuicTransport};

use crate::support::*;

//= docs/protocol.md#fd-1
//= docs/protocol.md#wr-6
#[gms_lab::test]
async fn datagrams_go_both_ways_over_one_connection() {
    let (one, two) = (open().await, open().await);
    one.send(&mut vec![datagram(addr(&two), "ping")]).await.unwrap();
    let Incoming::Datagram { from, bytes: said, .. } = receive_one(&two).await else { panic!() };
    assert_eq!((from, &said[..]), (addr(&one), &b"ping"[..]));
    two.send(&mut vec![datagram(from, "pong")]).await.unwrap();
    assert_eq!(bytes(&receive_one(&one).await), "pong");
    in_time(two.send_frame(to(&one), "frame".into(), LONG)).await.unwrap();
    assert_eq!(bytes(&receive_one(&one).await), "frame");
    let accepted = [&one, &two].map(|t| t.stats().connections_accepted);
    assert_eq!(accepted, [0, 1], "the one that was made serves both");
}

//= docs/protocol.md#wr-1
#[gms_lab::test]
async fn a_datagram_that_fits_no_packet_arrives_all_the_same() {
    let (one, two) = (open().await, open().await);
    let largest = vec![7; DATAGRAM_BYTES_MAX];
    let too_large = vec![7; DATAGRAM_BYTES_MAX + 1];
    one.send(&mut vec![datagram(addr(&two), too_large), datagram(addr(&two), largest.clone())])
        .await
        .unwrap();
    assert_eq!(bytes(&receive_one(&two).await), &largest);
    assert_eq!((one.stats().datagrams_sent, one.stats().datagrams_unsent), (1, 1));
}

#[gms_lab::test]
async fn a_reader_that_is_behind_loses_no_frame() {
    const FRAME: usize = 64 << 10;
    let one = Arc::new(open().await);
    let two = open_with(|limits| limits.inbox_bytes = 4 * FRAME).await;
    let held = read_slowly(&one, &two, 100, FRAME, 0).await;
    assert!(held <= 4 * FRAME, "{held} bytes waited for the reader");
}

//= docs/protocol.md#fd-21
#[gms_lab::test]
async fn a_check_of_nobody_is_refused() {
    let (one, nobody) = (open().await, unused_addr());
    for _ in 0..3 {
        assert_eq!(in_time(one.probe(nobody, "who?".into(), LONG)).await, ProbeReply::Refused);
    }
}

//= docs/protocol.md#fd-21
#[gms_lab::test]
#[ignore = "needs IPv6"]
async fn a_check_of_nobody_is_refused_over_ipv6() {
    let (one, nobody) = (open().await, unused_addr());
    let v6 = std::net::SocketAddr::new("::1".parse().unwrap(), nobody.port());
    assert_eq!(in_time(one.probe(v6, "who?".into(), LONG)).await, ProbeReply::Refused);
}

//= docs/protocol.md#fd-21
//= docs/protocol.md#fd-22
#[gms_lab::test]
async fn a_socket_that_nobody_reads_is_silence_and_no_refusal() {
    let one = open().await;
    let stopped = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let reply = in_time(one.probe(stopped.local_addr().unwrap(), "who?".into(), SHORT)).await;
    assert_eq!(reply, ProbeReply::TimedOut);
    stopped.set_nonblocking(true).unwrap();
    let (mut packets, mut buffer) = (0, [0; 2000]);
    while stopped.recv(&mut buffer).is_ok() {
        packets += 1;
    }
    assert!(packets >= 2, "{packets}: a lost first packet would not be made up for");
}

#[gms_lab::test]
async fn simultaneous_dials_end_in_one_connection() {
    let (one, two) = (open().await, open().await);
    let (a, b) = tokio::join!(
        one.send_frame(to(&two), "from one".into(), LONG),
        two.send_frame(to(&one), "from two".into(), LONG)
    );
    assert_eq!((a, b), (Ok(()), Ok(())));
    assert_eq!(bytes(&receive_one(&two).await), "from one");
    assert_eq!(bytes(&receive_one(&one).await), "from two");
    for _ in 0..20 {
        works_with(&one, &two).await;
        works_with(&two, &one).await;
    }
}

/// Two transports, the one with the lower address first.
async fn patient_ones() -> [QuicTransport; 2] {
    let mut two = [open_patient().await, open_patient().await];
    two.sort_by_key(addr);
    two
}

#[gms_lab::test]
async fn of_two_with_datagrams_for_each_other_the_one_with_the_lower_address_dials() {
    let [low, high] = patient_ones().await;
    high.send(&mut vec![datagram(addr(&low), "first")]).await.unwrap();
    low.send(&mut vec![datagram(addr(&high), "second")]).await.unwrap();
    assert_eq!(bytes(&receive_one(&high).await), "second");
    assert_eq!(bytes(&receive_one(&low).await), "first");
    let accepted = [&low, &high].map(|t| t.stats().connections_accepted);
    assert_eq!(accepted, [0, 1]);
}

#[gms_lab::test]
async fn a_frame_waits_for_nobody_to_dial() {
    let [low, high] = patient_ones().await;
    high.send(&mut vec![datagram(addr(&low), "ping")]).await.unwrap();
    in_time(high.send_frame(to(&low), "frame".into(), LONG)).await.unwrap();
    receive(&low, 2).await;
}

#[gms_lab::test]
async fn a_lost_host_delays_no_other_dial() {
    let (one, peer) = (open_with(|limits| limits.connect = LONG * 2).await, open().await);
    let lost = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let mut round = vec![datagram(lost.local_addr().unwrap(), "round"); 16];
    round.push(datagram(addr(&peer), "round"));
    one.send(&mut round).await.unwrap();
    assert_eq!(bytes(&receive_one(&peer).await), "round");
}

#[gms_lab::test]
async fn closing_ends_every_pending_call_and_frees_the_port() {
    let one = Arc::new(open().await);
    let bound = addr(&*one);
    let stopped = tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let nobody_reads = stopped.local_addr().unwrap();
    let (r, p) = (Arc::clone(&one), Arc::clone(&one));
    let receiving = tokio::spawn(async move { r.receive(&mut Vec::new()).await });
    let probing = tokio::spawn(async move { p.probe(nobody_reads, "who?".into(), LONG * 10).await });
    let sending = spawn_frames(&one, Destination::Address(nobody_reads), ["x"], LONG * 10);
    // One packet of each.
    for _ in 0..2 {
        in_time(stopped.recv(&mut [0; 2000])).await.unwrap();
    }
    in_time(one.close()).await;
    assert_eq!(in_time(receiving).await.unwrap(), Err(TransportError::Closed));
    assert_eq!(in_time(probing).await.unwrap(), ProbeReply::LocalFault);
    assert_eq!(fates(sending).await, [Err(SendFailure::NotQueued)]);
    assert_eq!(one.send(&mut vec![datagram(bound, "x")]).await, Err(TransportError::Closed));
    let again = QuicTransport::bind(CLUSTER, &bound.to_string()).await.unwrap();
    works(&again).await;
    let error = QuicTransport::bind(CLUSTER, &bound.to_string()).await.unwrap_err();
    assert_eq!(error, BindError::InUse { addr: bound });
    drop(again);
    drop(QuicTransport::bind(CLUSTER, &bound.to_string()).await.unwrap());
}

#[gms_lab::test]
async fn a_transport_at_the_address_of_another_that_is_gone_is_reached_at_once() {
    let one = open().await;
    for _ in 0..5 {
        let two = open().await;
        let bound = addr(&two);
        works_with(&one, &two).await;
        drop(two);
        let again = QuicTransport::bind(CLUSTER, &bound.to_string()).await.unwrap();
        let sent = async {
            loop {
                one.send(&mut vec![datagram(bound, "still there?")]).await.unwrap();
                let mut arrived = Vec::new();
                if tokio::time::timeout(SHORT, again.receive(&mut arrived)).await.is_ok() {
                    return;
                }
            }
        };
        in_time(sent).await;
        works_with(&again, &one).await;
    }
}

#[gms_lab::test]
async fn a_replica_replaces_the_founder() {
    replaces_the_founder(open().await, open().await).await;
}

//= docs/protocol.md#wr-36
#[tokio::test]
async fn beyond_loopback_it_needs_certificates_or_the_word_insecure() {
    let error = QuicTransport::bind(CLUSTER, "0.0.0.0:0").await.unwrap_err();
    assert!(error.to_string().contains("with certificates, or call insecure(true)"), "{error}");
    QuicTransport::builder(CLUSTER).insecure(true).bind("0.0.0.0:0").await.unwrap();
}
