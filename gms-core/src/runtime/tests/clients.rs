//! Claims that members make for clients.

use super::*;
use crate::ClientClaim;

/// Three seeds that give out turns.
pub(super) async fn ready(network: &MemoryNetwork) -> [Gms; 3] {
    let members = three(network).await.map(|member| member.gms);
    for gms in &members {
        soon(gms.lock("ready")).await.unwrap().release().await;
    }
    members
}

pub(super) async fn until(gms: &Gms, holds: impl Fn(&View) -> bool) {
    soon(gms.watch_view().wait_for(|view| view.as_deref().is_some_and(&holds))).await.unwrap();
}

/// Waits for an offer as a client does.
async fn offer(claim: &ClientClaim) -> Vec<(String, Token)> {
    soon(async {
        loop {
            let mut state = claim.renew(Vec::new()).await.unwrap();
            if let Some(turn) = state.turns.pop() {
                return vec![(turn.role, turn.token)];
            }
            drop(timeout(state.renew_within, claim.changed(state.version)).await);
        }
    })
    .await
}

async fn renew(claim: &ClientClaim, turn: &[(String, Token)]) -> Duration {
    claim.renew(turn.to_vec()).await.unwrap().turns[0].valid_for.unwrap()
}

#[gms_lab::test]
//= docs/protocol.md#cl-6
async fn an_opening_renews_only_while_its_caller_waits() {
    let [_m0, m1, m2] = ready(&MemoryNetwork::new()).await;
    let lock = || ClaimRequest::lock("l").options(RoleOptions::new().address("a:1"));
    let (holder, state) = m1.claim_and_renew(lock().without_waiting(), Duration::ZERO).await.unwrap();
    assert!(state.turns[0].valid_for.is_some());
    assert_eq!(holder.state().unwrap().turns[0].valid_for, None, "a poll must get no time");
    until(&m2, |view| view.role_address("l") == Some("a:1")).await;

    let refused = m2.claim_and_renew(lock().without_waiting(), Duration::MAX).await;
    assert!(matches!(refused, Err(ClaimError::Held { .. })), "{refused:?}");
    let (waiter, state) = m2.claim_and_renew(lock(), Duration::ZERO).await.unwrap();
    assert_eq!(state.turns, []);
    holder.close().await;
    let turn = offer(&waiter).await;
    assert_eq!(m2.active_turn("l").await, None, "the late offer was renewed");
    renew(&waiter, &turn).await;
}

#[gms_lab::test]
//= docs/protocol.md#ro-12
async fn the_address_follows_the_turn() {
    let [m0, m1, m2] = ready(&MemoryNetwork::new()).await;
    let request = |address| ClaimRequest::role("job").options(RoleOptions::new().address(address));
    let claims = [m1.claim(request("a:1")).await.unwrap(), m1.claim(request("b:2")).await.unwrap()];
    for (claim, address) in claims.iter().zip(["a:1", "b:2"]) {
        let turn = offer(claim).await;
        assert_eq!((m1.active_turn("job").await, m1.view().unwrap().role_address("job")), (None, None));
        renew(claim, &turn).await;
        assert_eq!((m1.active_turn("job").await, m0.active_turn("job").await), (Some(turn[0].1), None));
        until(&m2, |view| view.role_address("job") == Some(address) && view.is_client_turn("job")).await;
        claim.close().await;
        assert_eq!(claim.renew(turn).await, Err(ClaimError::Closed));
    }
    let mut shards =
        m0.shards_with("s", 2, RoleOptions::new().socket_addr(([10, 0, 0, 3], 3).into())).unwrap();
    let (_, turn) = soon(shards.next()).await.unwrap().unwrap();
    assert_eq!(m0.active_turn(turn.role()).await, Some(turn.token()));
    until(&m2, |view| ["s/0", "s/1"].map(|role| view.role_address(role)) == [Some("10.0.0.3:3"); 2]).await;
}

#[gms_lab::test]
//= docs/protocol.md#cl-3
async fn draining_and_leaving_wait_for_the_client() {
    let [m0, m1, _m2] = ready(&MemoryNetwork::new()).await;
    let claim = m1.claim(ClaimRequest::role("job")).await.unwrap();
    let (turn, mut rival) = (offer(&claim).await, m0.role("job").unwrap());
    renew(&claim, &turn).await;
    let seen = claim.state().unwrap().version;
    m1.drain().await.unwrap();
    let state = soon(claim.changed(seen)).await.unwrap();
    assert_eq!((state.turns[0].handover_asked, state.obstacle), (true, Some(ClaimError::Draining)));
    let deadline = clock::now() + renew(&claim, &turn).await;
    m1.leave().await;
    assert_eq!(soon(claim.ended()).await, ClaimError::Stopped);
    soon(rival.next()).await.unwrap();
    assert!(clock::now() > deadline);
}

#[gms_lab::test]
//= docs/protocol.md#ro-10
#[ignore = "slow, so .ci/run runs it"]
async fn a_member_owns_a_thousand_roles() {
    let [m0, m1, _m2] = ready(&MemoryNetwork::new()).await;
    // A turn that a busy machine has cost comes back only if somebody drops it.
    let run = |n| m1.role(format!("job-{n}")).unwrap().run(Duration::ZERO, |_| async { Ok(()) });
    let mut jobs: tokio::task::JoinSet<_> = (0..1_000).map(run).collect();
    until(&m0, |view| view.roles().iter().filter(|role| role.member().is_some()).count() == 1_000).await;
    jobs.shutdown().await;
    until(&m0, |view| view.roles().is_empty()).await;
}
