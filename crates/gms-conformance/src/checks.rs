//! Conformance cases for *checks*, in which `Transport::probe` asks a peer whether it is alive. A transport
//! must tell an answer, a refusal, a timeout and garbage apart. The *reader* is the caller of the peer's
//! `receive`.

use gms_core::transport::{CheckHandle, Incoming, ProbeReply, Transport as _};

use crate::Kind;
use crate::tools::*;

/// A check is answered by the reader and by nobody else; handles that nobody waits for are ignored.
pub async fn answered(kind: &impl Kind) {
    let (one, two) = (kind.open().await, kind.open().await);
    two.answer_check(CheckHandle(1 << 40), "unknown".into()).await;
    assert_eq!(ask(&one, &two, "me").await, ProbeReply::Answer("me".into()));
}

/// A new transport at an old address answers, despite earlier connections to its predecessor.
pub async fn other_incarnation(kind: &impl Kind) {
    let (one, two) = (kind.open().await, kind.open().await);
    works(&one, &two).await;
    let at = check_addr(&two);
    in_time(two.close()).await;
    drop(two);
    let again = kind.open_at(Some(at)).await;
    assert_eq!(check_addr(&again), at);
    assert_eq!(ask(&one, &again, "another").await, ProbeReply::Answer("another".into()));
    works(&one, &again).await;
}

/// A check of a closed transport is refused, despite earlier connections to it.
pub async fn refused(kind: &impl Kind) {
    let (one, two) = (kind.open().await, kind.open().await);
    works(&one, &two).await;
    let at = check_addr(&two);
    in_time(two.close()).await;
    for _ in 0..3 {
        assert_eq!(in_time(one.probe(at, "who?".into(), LONG)).await, ProbeReply::Refused);
    }
}

/// A reader that does not answer is silence, whatever its transport or kernel accepts for it.
pub async fn accepted_but_silent(kind: &impl Kind) {
    let (one, two) = (kind.open().await, kind.open().await);
    assert_eq!(in_time(one.probe(check_addr(&two), "who?".into(), SHORT)).await, ProbeReply::TimedOut);
}

/// A malformed reply counts as garbage, not as an answer or a refusal. Later checks still work.
pub async fn garbage(kind: &impl Kind) {
    let (one, two) = (kind.open().await, kind.open().await);
    let babblers = kind.babblers().await;
    if babblers.is_empty() {
        did_not_run("checks::garbage", "Kind::babblers returns none");
    }
    for babbler in babblers {
        let reply = in_time(one.probe(babbler.addr, "who?".into(), LONG)).await;
        assert_eq!(reply, ProbeReply::Garbage, "{babbler:?}");
    }
    assert_eq!(ask(&one, &two, "me").await, ProbeReply::Answer("me".into()));
}

/// A check that is given up leaves nothing behind that takes the answer of the next.
pub async fn given_up(kind: &impl Kind) {
    let (one, two) = (kind.open().await, kind.open().await);
    let asked = tokio::select! {
        asked = receive_one(&two) => asked,
        reply = one.probe(check_addr(&two), "first".into(), LONG) => panic!("{reply:?} without the reader"),
    };
    let Incoming::Check { handle, bytes, .. } = asked else { panic!("{asked:?}") };
    assert_eq!(bytes, "first");
    two.answer_check(handle, "late".into()).await;
    assert_eq!(ask(&one, &two, "second").await, ProbeReply::Answer("second".into()));
}
