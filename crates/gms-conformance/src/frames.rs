//! Conformance cases for *frames*, a transport's reliable messages. They must arrive whole and in order, and
//! every send must finish or fail.

use std::sync::Arc;

use bytes::Bytes;
use gms_core::transport::{Destination, FRAME_BYTES_MAX, Incoming, SendFailure, Transport};

use crate::Kind;
use crate::shared::{fates, read_slowly, spawn_frames};
use crate::tools::*;

/// Frames to one destination arrive in the order in which they were sent.
pub async fn order(kind: &impl Kind) {
    in_order(&Arc::new(kind.open().await), &kind.open().await, 300).await;
}

/// Sends `count` frames at once, checks their order, and returns the first.
pub(crate) async fn in_order(one: &Arc<impl Transport>, two: &impl Transport, count: u32) -> Incoming {
    let tasks = spawn_frames(one, to(two), (0..count).map(|i| i.to_be_bytes().to_vec()), LONG);
    let mut arrived = receive(two, count as usize).await;
    let numbers: Vec<u32> =
        arrived.iter().map(|i| u32::from_be_bytes(bytes(i)[..].try_into().unwrap())).collect();
    assert_eq!(numbers, (0..count).collect::<Vec<_>>());
    assert_eq!(fates(tasks).await, vec![Ok(()); count as usize]);
    arrived.swap_remove(0)
}

/// The largest frame arrives whole.
pub async fn size(kind: &impl Kind) {
    let (one, two) = (kind.open().await, kind.open().await);
    let largest: Bytes = (0..FRAME_BYTES_MAX).map(|i| (i / 7) as u8).collect();
    let sending = one.send_frame(to(&two), largest.clone(), LONG);
    let (sent, arrived) = in_time(async { tokio::join!(sending, receive_one(&two)) }).await;
    assert_eq!(sent, Ok(()));
    assert!(*bytes(&arrived) == largest, "the frame's bytes differ");
}

/// A reader that is slow loses nothing.
pub async fn slow_reader(kind: &impl Kind) {
    let (one, two) = (Arc::new(kind.open().await), kind.open().await);
    read_slowly(&one, &two, 60, 256 << 10, 50).await;
}

/// The receiver can reply through the frame's handle, without knowing the sender's address.
pub async fn answers(kind: &impl Kind) {
    let (one, two) = (kind.open().await, kind.open().await);
    in_time(one.send_frame(to(&two), "question".into(), LONG)).await.unwrap();
    let Incoming::Frame { reply, .. } = receive_one(&two).await else { panic!() };
    in_time(two.send_frame(Destination::Reply(reply), "answer".into(), LONG)).await.unwrap();
    assert_eq!(bytes(&receive_one(&one).await), "answer");
}

/// A frame to nobody is refused.
pub async fn refusal(kind: &impl Kind) {
    let (one, nobody) = (kind.open().await, nobody(kind).await);
    let failure = in_time(one.send_frame(Destination::Address(nobody), "x".into(), LONG)).await;
    assert_eq!(failure, Err(SendFailure::Refused));
}

/// If the receiver closes midway, every pending send returns, and other peers stay reachable.
pub async fn broken_midway(kind: &impl Kind) {
    let (one, two, three) = (Arc::new(kind.open().await), kind.open().await, kind.open().await);
    let tasks = spawn_frames(&one, to(&two), vec![vec![1; 1 << 20]; 20], LONG / 3);
    until(&two, |i| matches!(i, Incoming::Frame { .. })).await;
    in_time(two.close()).await;
    // What was handed over is sent, what was not failed: either is an end.
    fates(tasks).await;
    works(&*one, &three).await;
}

/// A frame that is not delivered in its time fails, and does not hold up others.
pub async fn deadline(kind: &impl Kind) {
    let (one, two) = (kind.open().await, kind.open().await);
    let nobody = nobody(kind).await;
    let failure = in_time(one.send_frame(Destination::Address(nobody), "x".into(), SHORT)).await;
    assert!(failure.is_err());
    works(&one, &two).await;
}
