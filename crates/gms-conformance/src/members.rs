//! Real members over the transport. A member calls it from another thread and runtime than the one
//! that opened it, which no other case does.

use std::time::Duration;

use gms_core::Gms;
use gms_core::evidence::Verdict;

use crate::Kind;
use crate::tools::*;

const RUNS: &str = "the member must keep running: look for a panic of its thread";

/// Three seeds form a cluster, check each other, replace an owner that stops, and shut down together.
pub async fn cluster(kind: &impl Kind) {
    let transports = [kind.open().await, kind.open().await, kind.open().await];
    let seeds = transports.each_ref().map(addr);
    if seeds != transports.each_ref().map(check_addr) {
        return did_not_run("members::cluster", "a seed needs one address for datagrams and frames");
    }
    let mut members = Vec::new();
    for transport in transports {
        let builder = Gms::builder("conformance").join_addrs(seeds).member_timeout(Duration::from_secs(2));
        members.push(in_time(builder.start(transport)).await.unwrap().0);
    }
    let [one, two, three] = &members[..] else { unreachable!() };
    let mut owner = one.role("job").expect(RUNS);
    let turn = running(&members, "grant a role", owner.next()).await.expect(RUNS);
    let checking = async {
        // One check may fail on a busy machine.
        while two.check(three.me().id).await != Ok(Verdict::Alive) {
            tokio::time::sleep(SHORT).await;
        }
    };
    running(&members, "check each other", checking).await;

    let mut standby = two.role("job").expect(RUNS);
    one.abort();
    let next = running(&members[1..], "replace a dead owner", standby.next()).await.expect(RUNS);
    assert!(next.token() > turn.token());
    drop(next);
    // A candidate could get another turn, and the shutdown would wait for its release.
    drop(standby);
    in_time(async { tokio::join!(two.shut_down(LONG * 2), three.shut_down(LONG * 2)) }).await;
}

/// Waits for `step`. Fails the case if that takes too long, or if one of `members` stops.
async fn running<T>(members: &[Gms], what: &str, step: impl Future<Output = T>) -> T {
    let mut stops = tokio::task::JoinSet::new();
    for member in members {
        let member = member.clone();
        stops.spawn(async move { member.stopped().await });
    }
    tokio::select! {
        biased;
        Some(reason) = stops.join_next() => panic!("a member stopped before it could {what}: {reason:?}"),
        result = step => result,
        () = tokio::time::sleep(LONG) => panic!("the members did not {what} in time"),
    }
}
