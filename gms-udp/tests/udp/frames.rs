//! Frames: whole, in order, bounded, and no peer holds up another.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use gms_core::transport::{Destination, FRAME_BYTES_MAX, Incoming, ReplyHandle, SendFailure, Transport};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::support::*;

/// Sends three frames that are more than the kernel's buffers of both ends hold. They block a pooled
/// connection to a peer that does not read.
fn block(transport: &Arc<impl Transport>, to: SocketAddr, deadline: Duration) -> Vec<Sending> {
    spawn_frames(transport, Destination::Address(to), vec![vec![1; FRAME_BYTES_MAX]; 3], deadline)
}

#[gms_lab::test]
async fn a_length_that_no_frame_has_cuts_the_connection() {
    let transport = open().await;
    for length in [0, u32::try_from(FRAME_BYTES_MAX).unwrap() + 1, u32::MAX] {
        is_cut_after(&transport, &[&b"F"[..], &length.to_be_bytes()].concat()).await;
    }
    assert_eq!((transport.stats().frames_dropped, transport.stats().connections_cut), (3, 3));
    works(&transport).await;
}

#[gms_lab::test]
async fn an_answer_on_a_connection_that_is_gone_is_broken() {
    let transport = open().await;
    let mut raw = connect(&transport, &[&b"F"[..], &framed(b"last words")].concat()).await;
    let Incoming::Frame { reply, .. } = receive_one(&transport).await else { panic!() };
    raw.shutdown().await.unwrap();
    assert_eq!(read_to_end(&mut raw).await, b"");
    for handle in [reply, ReplyHandle(1 << 40)] {
        let failure = in_time(transport.send_frame(Destination::Reply(handle), "x".into(), LONG)).await;
        assert_eq!(failure, Err(SendFailure::Broken));
    }
}

#[gms_lab::test]
async fn half_a_frame_of_a_peer_that_died_is_never_delivered() {
    let transport = open().await;
    let mut raw = connect(&transport, &[b"F", &framed(&[1; 1000])[..500]].concat()).await;
    raw.shutdown().await.unwrap();
    assert_eq!(read_to_end(&mut raw).await, b"");
    assert_eq!(transport.stats().frames_dropped, 1);
    let other = open().await;
    in_time(other.send_frame(to(&transport), "whole".into(), LONG)).await.unwrap();
    assert_eq!(bytes(&receive_one(&transport).await), "whole");
}

//= docs/protocol.md#wr-4
#[gms_lab::test]
async fn half_a_frame_is_not_waited_for_longer_than_its_time() {
    let transport = open_with(|limits| limits.half_frame = SHORT).await;
    for part in [&b"F"[..], b"F\0\0", b"F\0\0\0\x09part"] {
        is_cut_after(&transport, part).await;
    }
    assert_eq!(transport.stats().connections_cut, 3);
}

#[gms_lab::test]
async fn a_connection_that_carries_nothing_is_closed_and_the_next_frame_gets_a_fresh_one() {
    let transport = open_with(|limits| limits.idle = SHORT).await;
    let (listener, raw_addr) = raw_listener().await;
    for _ in 0..2 {
        in_time(transport.send_frame(Destination::Address(raw_addr), "x".into(), LONG)).await.unwrap();
        assert_eq!(read_to_end(&mut accept(&listener).await).await, b"F\0\0\0\x01x");
    }
}

#[gms_lab::test]
async fn a_peer_that_does_not_read_holds_up_nobody_and_its_frames_time_out() {
    let (one, two) = (Arc::new(open().await), open().await);
    let (listener, raw_addr) = raw_listener().await;
    let stuck = block(&one, raw_addr, SHORT * 10);
    let _silent = accept(&listener).await;
    for _ in 0..10 {
        in_time(one.send_frame(to(&two), "through".into(), LONG)).await.unwrap();
        assert_eq!(bytes(&receive_one(&two).await), "through");
    }
    let fates = fates(stuck).await;
    assert!(fates.contains(&Err(SendFailure::TimedOut)), "{fates:?}");
    assert!(fates.iter().all(|f| matches!(f, Ok(()) | Err(SendFailure::TimedOut))), "{fates:?}");
    assert!(one.stats().connections_cut >= 1, "half a frame can't be taken back: its connection is cut");
}

#[gms_lab::test]
async fn a_frame_that_was_queued_on_a_connection_that_broke_gets_one_fresh_connection() {
    let one = Arc::new(open().await);
    let (listener, raw_addr) = raw_listener().await;
    let stuck = block(&one, raw_addr, LONG);
    let first = accept(&listener).await;
    first.readable().await.unwrap();
    let last = spawn_frames(&one, Destination::Address(raw_addr), ["last"], LONG);
    // Once its own frame is back, the loop has queued those that were sent before it.
    in_time(one.send_frame(to(&*one), "round trip".into(), LONG)).await.unwrap();
    drop(first);
    let mut second = accept(&listener).await;
    let (mut read, mut tail, mut chunk) = (0, Vec::new(), vec![0; 1 << 20]);
    while !tail.ends_with(&framed(b"last")) {
        let n = in_time(second.read(&mut chunk)).await.unwrap();
        assert_ne!(n, 0, "closed before the last frame");
        read += n;
        tail.extend_from_slice(&chunk[..n]);
        tail.drain(..tail.len().saturating_sub(8));
    }
    assert_eq!(fates(last).await, [Ok(())]);
    let fates = fates(stuck).await;
    // The one that had begun is lost; those after it came whole, each once.
    let begun = fates.iter().position(|fate| *fate == Err(SendFailure::Broken)).expect("one had begun");
    assert!(fates.iter().enumerate().all(|(i, fate)| i == begun || *fate == Ok(())), "{fates:?}");
    assert_eq!(read, 1 + (2 - begun) * (4 + FRAME_BYTES_MAX) + 8);
}

#[gms_lab::test]
async fn a_pooled_connection_that_the_peer_closed_costs_no_frame() {
    let one = open().await;
    let (listener, raw_addr) = raw_listener().await;
    for i in 0..50_u8 {
        in_time(one.send_frame(Destination::Address(raw_addr), vec![i].into(), LONG)).await.unwrap();
        let mut connection = accept(&listener).await;
        assert_eq!(read_exact(&mut connection, 6).await, [b'F', 0, 0, 0, 1, i]);
    }
}

#[gms_lab::test]
async fn the_queue_of_one_connection_is_bounded() {
    let one = Arc::new(open_with(|limits| limits.queue_frames = 3).await);
    let (listener, raw_addr) = raw_listener().await;
    let stuck = block(&one, raw_addr, LONG);
    let _silent = accept(&listener).await;
    let mut more = spawn_frames(&one, Destination::Address(raw_addr), ["x"; 3], LONG);
    assert_eq!(in_time(more.pop().unwrap()).await.unwrap(), Err(SendFailure::NotQueued));
    in_time(one.close()).await;
    assert!(!fates(stuck).await.contains(&Err(SendFailure::TimedOut)));
}

#[gms_lab::test]
async fn a_frame_whose_sender_gave_up_is_taken_back() {
    let one = Arc::new(open().await);
    let (listener, raw_addr) = raw_listener().await;
    let stuck = block(&one, raw_addr, LONG);
    let mut raw = accept(&listener).await;
    let given_up = one.send_frame(Destination::Address(raw_addr), "given up".into(), LONG);
    assert!(tokio::time::timeout(SHORT, given_up).await.is_err());
    let last = spawn_frames(&one, Destination::Address(raw_addr), ["last"], LONG);
    let large = read_exact(&mut raw, 1 + 3 * (4 + FRAME_BYTES_MAX)).await;
    assert_eq!(large[0], b'F');
    assert_eq!(read_exact(&mut raw, 8).await, framed(b"last"));
    assert_eq!(fates(last).await, [Ok(())]);
    assert_eq!(fates(stuck).await, [Ok(()); 3]);
}

#[gms_lab::test]
async fn when_the_reader_is_behind_connections_are_not_read_and_nothing_is_lost() {
    const FRAME: usize = 64 << 10;
    const BOUND: usize = 4 * FRAME;
    let one = Arc::new(open().await);
    let two = open_with(|limits| limits.inbox_bytes = BOUND).await;
    let held = read_slowly(&one, &two, 200, FRAME, 10).await;
    assert!(held <= BOUND, "{held} bytes waited for the reader");
}
