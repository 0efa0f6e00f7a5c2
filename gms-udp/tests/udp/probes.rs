//! Tests both ends of a *probe*, a TCP request that asks whether a peer is alive. The receiver calls it a
//! *check*. Raw sockets play the peer, to cause each outcome.

use std::net::SocketAddr;
use std::time::Duration;

use gms_core::transport::{ProbeReply, Transport};
use gms_udp::CHECK_BYTES_MAX;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use crate::support::*;

/// Probes a raw listener that reads the question and then does what `serve` does.
/// The connection stays open if `serve` returns it.
async fn probe_raw<F: Future>(serve: impl FnOnce(TcpStream) -> F) -> ProbeReply {
    let transport = open().await;
    let (listener, raw_addr) = raw_listener().await;
    let served = async {
        let mut stream = accept(&listener).await;
        assert_eq!(read_exact(&mut stream, 9).await, b"C\0\0\0\x04who?");
        serve(stream).await
    };
    let (reply, _open) =
        in_time(async { tokio::join!(transport.probe(raw_addr, "who?".into(), LONG), served) }).await;
    reply
}

/// Probes a raw listener that answers with these bytes, and then closes its side or not.
async fn probe_answered(answer: &[u8], closes: bool) -> ProbeReply {
    let serve = |mut stream: TcpStream| async move {
        stream.write_all(answer).await.unwrap();
        if closes {
            stream.shutdown().await.unwrap();
        }
        stream
    };
    probe_raw(serve).await
}

//= docs/protocol.md#fd-21
#[gms_lab::test]
async fn a_probe_of_nobody_is_refused() {
    let (transport, nobody) = (open().await, unused_addr());
    assert_eq!(in_time(transport.probe(nobody, "who?".into(), LONG)).await, ProbeReply::Refused);
}

//= docs/protocol.md#fd-21
#[gms_lab::test]
#[ignore = "needs IPv6"]
async fn a_probe_of_nobody_is_refused_over_ipv6() {
    let (transport, nobody) = (open().await, unused_addr());
    let v6 = SocketAddr::new("::1".parse().unwrap(), nobody.port());
    assert_eq!(in_time(transport.probe(v6, "who?".into(), LONG)).await, ProbeReply::Refused);
}

#[gms_lab::test]
async fn a_connection_that_is_accepted_and_closed_is_a_reset_and_no_refusal() {
    for part in [&[][..], &framed(b"answer")[..6]] {
        assert_eq!(probe_answered(part, true).await, ProbeReply::Reset, "{part:?}");
    }
}

#[gms_lab::test]
async fn a_connection_that_is_reset_is_a_reset() {
    let reset = probe_raw(|stream| async move {
        socket2::SockRef::from(&stream).set_linger(Some(Duration::ZERO)).unwrap();
    });
    assert_eq!(reset.await, ProbeReply::Reset);
}

//= docs/protocol.md#fd-22
#[gms_lab::test]
async fn a_connection_that_is_accepted_and_not_answered_times_out_and_is_closed() {
    let transport = open().await;
    let (listener, raw_addr) = raw_listener().await;
    let reply = in_time(transport.probe(raw_addr, "who?".into(), SHORT)).await;
    assert_eq!(reply, ProbeReply::TimedOut);
    let mut stream = accept(&listener).await;
    let question = read_to_end(&mut stream).await;
    assert!(b"C\0\0\0\x04who?".starts_with(&question), "{question:?}");
}

#[gms_lab::test]
async fn an_answer_may_come_one_byte_at_a_time() {
    let reply = probe_raw(|mut stream| async {
        stream.set_nodelay(true).unwrap();
        for byte in framed(b"answer") {
            stream.write_all(&[byte]).await.unwrap();
            tokio::task::yield_now().await;
        }
        stream
    });
    assert_eq!(reply.await, ProbeReply::Answer("answer".into()));
}

#[gms_lab::test]
async fn anything_but_one_framed_answer_is_garbage() {
    let two = [framed(b"answer"), framed(b"another")].concat();
    let too_long = framed(&vec![1; CHECK_BYTES_MAX + 1]);
    for answer in [&b"\0\0\0\0"[..], b"HTTP/1.1 400 Bad Request\r\n\r\n", &two, &too_long] {
        assert_eq!(probe_answered(answer, false).await, ProbeReply::Garbage, "{answer:?}");
    }
    let longest = vec![1; CHECK_BYTES_MAX];
    assert_eq!(probe_answered(&framed(&longest), false).await, ProbeReply::Answer(longest.into()));
}

#[gms_lab::test]
async fn giving_up_on_a_probe_closes_its_connection() {
    let transport = open().await;
    let (listener, raw_addr) = raw_listener().await;
    let mut probe = transport.probe(raw_addr, "who?".into(), LONG);
    let mut stream = tokio::select! {
        stream = accept(&listener) => stream,
        reply = &mut probe => panic!("{reply:?}"),
    };
    read_exact(&mut stream, 9).await;
    drop(probe);
    assert_eq!(read_to_end(&mut stream).await, b"");
}

//= docs/protocol.md#wr-4
#[gms_lab::test]
async fn a_check_that_nobody_answers_is_closed_in_its_time() {
    let two = open_with(|limits| limits.unanswered_check = SHORT).await;
    let one = open().await;
    assert_eq!(in_time(one.probe(addr(&two), "who?".into(), LONG)).await, ProbeReply::Reset);
    assert_eq!(two.stats().connections_cut, 1);
}

#[gms_lab::test]
async fn a_malformed_check_is_cut_and_not_delivered() {
    let transport = open().await;
    let mut trailing = framed(b"who?");
    trailing.push(0);
    for question in [&framed(&[1; CHECK_BYTES_MAX + 1])[..], &[0; 4], &trailing] {
        is_cut_after(&transport, &[b"C", question].concat()).await;
    }
    assert_eq!(transport.stats().frames_dropped, 3);
    // Nothing arrived before this.
    let other = open().await;
    other.send(&mut vec![datagram(addr(&transport), "next")]).await.unwrap();
    assert_eq!(bytes(&receive_one(&transport).await), "next");
}
