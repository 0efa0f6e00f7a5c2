use super::super::testing::{Fixture, tenants};
use super::*;
use crate::roles::{RoleRow, ShardsRequest};
use crate::testing::*;

/// Members that share `shards` evenly.
fn sharing(members: u8, shards: u16) -> Fixture {
    let mut test = Fixture::new(members, &tenants(shards));
    test.hear(10_000, None);
    assert_eq!(test.decide(test.empty()).len(), usize::from(shards));
    test
}

fn is_even(test: &Fixture) -> bool {
    let shares = test.shares();
    shares.values().max().unwrap() - shares.values().min().unwrap() <= 1
}

/// All who are asked to hand shards over do so.
fn hand_over(test: &mut Fixture) -> usize {
    let asked: Vec<RoleRow> =
        test.facts.view.roles().iter().filter(|role| role.to.is_some()).cloned().collect();
    for role in &asked {
        let (done, (_, shard)) = (test.facts.view.turn_token(role), shard_of(&role.name).unwrap());
        let change = test.amended(&role.member().unwrap(), |m| {
            let shards = ShardsRequest { given_up: vec![shard], ..m.roles[0].shards.clone().unwrap() };
            (m.roles[0].done, m.roles[0].shards) = (done, Some(shards));
        });
        test.decide(change);
        assert_eq!(test.facts.view.role(&role.name).unwrap().member(), role.to);
    }
    asked.len()
}

#[test]
//= docs/protocol.md#ro-9
fn a_lost_member_s_shards_move_and_no_others() {
    let mut test = sharing(20, 1_000);
    assert!(test.shares().values().all(|share| *share == 50));
    let lost = id(7);
    let crashed = vec![crash(7, Verdict::Silent, &[])];
    let before = Arc::clone(&test.facts.view);
    let changes = test.decide(Change { crashed, ..test.empty() });
    assert_eq!(changes.len(), 50);
    assert!(changes.iter().all(|change| before.role(&change.role).unwrap().member() == Some(lost)));
    assert!(is_even(&test));
    assert_eq!(test.assign(&test.empty()), [], "nothing else is to be done");
}

#[test]
//= docs/protocol.md#ro-9
fn a_newcomer_gets_its_share_by_planned_handovers() {
    let mut test = sharing(3, 64);
    let newcomer = member(9);
    test.install(Change { joined: vec![newcomer.clone().into()], ..test.empty() });
    let asks = test.decide(test.amended(&newcomer.id, |m| m.roles = vec![tenants(64)]));
    assert_eq!(asks.len(), 3 * 4);
    assert!(asks.iter().all(|change| change.owner.is_none() && change.to == Some(newcomer.id)));
    let mut moved = 0;
    while !is_even(&test) {
        moved += hand_over(&mut test);
    }
    moved += hand_over(&mut test);
    assert_eq!((moved, test.assign(&test.empty())), (16, vec![]));
}

#[test]
//= docs/protocol.md#ro-9
fn a_large_group_moves_in_large_batches() {
    let mut test = sharing(3, 2_400);
    let newcomer = member(9);
    test.install(Change { joined: vec![newcomer.clone().into()], ..test.empty() });
    let asks = test.decide(test.amended(&newcomer.id, |m| m.roles = vec![tenants(2_400)]));
    assert_eq!(asks.len(), 2_400 / 8);
    assert_eq!(test.assign(&test.empty()), [], "no more move until those have");
}

#[test]
//= docs/protocol.md#ro-9
fn the_first_count_of_shards_holds() {
    let mut test = sharing(3, 8);
    let other = id(1);
    test.decide(test.amended(&other, |m| m.roles = Vec::new()));
    assert_eq!(test.shares()[&other], 0);
    assert_eq!(test.decide(test.amended(&other, |m| m.roles = vec![tenants(16)])), []);
    assert_eq!(test.facts.view.shard_count("tenants"), Some(8));
    for n in [0, 2] {
        test.decide(test.amended(&id(n), |m| m.roles = Vec::new()));
    }
    assert_eq!(test.facts.view.shard_count("tenants"), Some(16), "nobody wants the old ones any more");
    assert_eq!(test.shares()[&other], 16);
}

#[test]
//= docs/protocol.md#ro-9
fn no_shard_moves_while_others_wait_for_their_last_owner() {
    let mut test = sharing(4, 16);
    let newcomer = member(9);
    let change =
        Change { expelled: vec![expelled(3)], joined: vec![newcomer.clone().into()], ..test.empty() };
    assert_eq!(test.decide(change).len(), 4);
    assert_eq!(test.decide(test.amended(&newcomer.id, |m| m.roles = vec![tenants(16)])), []);
    test.hear(20_000, None);
    assert_eq!(test.decide(test.empty()).len(), 4);
    assert_eq!(test.shares()[&newcomer.id], 4, "it gets what has become free, and nobody is asked");
}

#[test]
fn a_busy_shard_goes_to_somebody_else() {
    let mut test = sharing(3, 3);
    let owner = test.owner("tenants/1");
    let busy = |m: &mut Member| m.roles[0].shards.as_mut().unwrap().busy = vec![1];
    let changes = test.decide(test.amended(&owner, busy));
    let next = test.owner("tenants/1");
    assert_ne!(next, owner);
    assert!(changes.contains(&RoleChange::owner("tenants/1", Owner::Member(next))));
    let back: Vec<&RoleChange> = changes.iter().filter(|change| change.to.is_some()).collect();
    assert!(
        matches!(back[..], [change] if change.to == Some(owner) && change.role != "tenants/1"),
        "{back:?}"
    );
}

/// Returns the shares of four members, after member 1 has had all 12 shards.
fn shares_after_flaps(damped: &[u8]) -> Vec<usize> {
    let mut test = sharing(4, 12);
    for n in [0, 2, 3] {
        test.decide(test.amended(&id(n), |m| m.roles = Vec::new()));
    }
    for n in damped {
        test.decide(test.amended(&id(*n), |m| {
            m.extensions = vec![crate::wire::container::of_this_build()];
            m.set_damped(true);
        }));
    }
    for n in [2, 3] {
        test.install(test.amended(&id(n), |m| m.roles = vec![tenants(12)]));
    }
    test.decide(test.empty());
    while hand_over(&mut test) > 0 {}
    test.shares().into_values().collect()
}

#[test]
//= docs/protocol.md#ro-18
fn damping_protects_only_an_undamped_owner() {
    assert_eq!(shares_after_flaps(&[1, 2, 3]), [0, 4, 4, 4]);
    assert_eq!(shares_after_flaps(&[1, 2]), [0, 4, 4, 4]);
    assert_eq!(shares_after_flaps(&[2, 3]), [0, 12, 0, 0]);
    assert_eq!(shares_after_flaps(&[2]), [0, 6, 0, 6]);
}
