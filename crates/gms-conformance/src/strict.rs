//! What `gms-udp` and `gms-quic` both do beyond the contract. Other transports need not, so
//! [`suite!`](crate::suite) runs these cases only by name.

use bytes::Bytes;
use gms_core::transport::{
    CheckHandle, Destination, FRAME_BYTES_MAX, Incoming, ProbeReply, SendFailure, Transport as _, WatchEnd,
};

use crate::Kind;
use crate::tools::*;

/// As in `gms-net`, which other transports should not have to build.
const CHECK_BYTES_MAX: usize = 256;

/// Messages that are empty or too large fail on this side.
pub async fn bounds(kind: &impl Kind) {
    let (one, two) = (kind.open().await, kind.open().await);
    for question in [vec![], vec![1; CHECK_BYTES_MAX + 1]] {
        assert_eq!(one.probe(check_addr(&two), question.into(), LONG).await, ProbeReply::LocalFault);
    }
    for frame in [Bytes::new(), vec![0; FRAME_BYTES_MAX + 1].into()] {
        assert_eq!(one.send_frame(to(&two), frame, LONG).await, Err(SendFailure::NotQueued));
    }
}

/// A closed port refuses every frame and watch, not only the first.
pub async fn refusals(kind: &impl Kind) {
    let (one, nobody) = (kind.open().await, nobody(kind).await);
    for _ in 0..3 {
        let failure = in_time(one.send_frame(Destination::Address(nobody), "x".into(), LONG)).await;
        assert_eq!(failure, Err(SendFailure::Refused));
    }
    let two = kind.open().await;
    works(&one, &two).await;
    in_time(two.close()).await;
    assert_eq!(in_time(one.watch(check_addr(&two))).await, WatchEnd::Refused);
}

/// A check names its sender, and takes only the first answer to its own handle.
pub async fn one_answer(kind: &impl Kind) {
    let (one, two) = (kind.open().await, kind.open().await);
    let given_up = tokio::select! {
        asked = receive_one(&two) => asked,
        reply = one.probe(check_addr(&two), "who?".into(), LONG) => panic!("{reply:?} without the reader"),
    };
    let Incoming::Check { handle: gone, .. } = given_up else { panic!("{given_up:?}") };
    let answering = async {
        let Incoming::Check { from, handle, bytes } = receive_one(&two).await else { panic!() };
        assert_eq!((from.ip(), &bytes[..]), (addr(&one).ip(), &b"who?"[..]));
        for (handle, answer) in
            [(gone, "late"), (CheckHandle(1 << 40), "unknown"), (handle, "me"), (handle, "twice")]
        {
            two.answer_check(handle, answer.into()).await;
        }
    };
    let (reply, ()) =
        in_time(async { tokio::join!(one.probe(check_addr(&two), "who?".into(), LONG), answering) }).await;
    assert_eq!(reply, ProbeReply::Answer("me".into()));
}

/// One connection carries a thousand frames in order, and the replies in both directions.
pub async fn one_connection(kind: &impl Kind) {
    let (one, two) = (std::sync::Arc::new(kind.open().await), kind.open().await);
    let Incoming::Frame { reply, .. } = crate::frames::in_order(&one, &two, 1000).await else { panic!() };
    assert_eq!((one.stats().frames_sent, two.stats().frames_received), (1000, 1000));
    in_time(two.send_frame(Destination::Reply(reply), "answer".into(), LONG)).await.unwrap();
    let Incoming::Frame { from, reply: back, bytes: answer, .. } = receive_one(&*one).await else { panic!() };
    assert_eq!((from, &answer[..]), (addr(&two), &b"answer"[..]));
    in_time(one.send_frame(Destination::Reply(back), "thanks".into(), LONG)).await.unwrap();
    assert_eq!(bytes(&receive_one(&two).await), "thanks");
    assert_eq!((one.stats().connections_accepted, two.stats().connections_accepted), (0, 1));
    // Replies fail once that connection is gone.
    in_time(one.close()).await;
    in_time(async {
        while two.send_frame(Destination::Reply(reply), "late".into(), LONG).await.is_ok() {
            tokio::task::yield_now().await;
        }
    })
    .await;
}
