//! Tests that consensus survives the loss of the leader at each step of a decision.
//!
//! The *coordinator* (leader) proposes each *view* (member list), and the *seeds* (voting members)
//! decide it by Paxos. Each test crashes a member, and disconnects the coordinator at one exact
//! point of that removal. The survivors must agree, and keep a view that was already decided.

use crate::cluster::{acceptors, begin};
use crate::*;

/// Crashes the last of five members, and disconnects the coordinator as soon as `is_there` is true.
///
/// `is_there` gets the number of the view before the crash, and how many other members have
/// accepted a change. Returns the final world and that view number.
fn lose_coordinator_when(seed: u64, is_there: impl Fn(&World, u64, usize) -> bool) -> (World, u64) {
    let scenario = scenario(5, 120, vec![at(5, Fault::Crash { host: 4 })]);
    let mut world = begin(Scenario { seed, rejoin: false, seeds: 5, ..scenario });
    let before = world.view(0).number();
    assert_eq!(world.view(0).coordinator().id, world.id(0), "the first host founds");
    world.wait(seconds(30), |world| is_there(world, before, acceptors()));
    world.inflict(Fault::Down { host: 0 });
    world.pass(seconds(60));
    // The three that are left are in one view without the two that are lost.
    assert!((1..4).all(|host| world.view(host).id() == world.view(1).id()), "seed {seed}");
    assert!(world.see(1..4, 3), "seed {seed}: {:?}", world.view(1));
    (world, before)
}

#[test]
fn a_coordinator_lost_before_anybody_accepted_leaves_the_decision_to_the_next() {
    for seed in 0..5 {
        lose_coordinator_when(seed, |world, before, _| {
            world.view(0).number() == before && world.metrics().suspicions > 0
        });
    }
}

#[test]
fn a_coordinator_lost_after_a_minority_accepted_leaves_one_view_per_number() {
    for seed in sample(0..5) {
        // One other and the coordinator itself: 2 of 5 seeds.
        lose_coordinator_when(seed, |_, _, accepted| accepted == 1);
    }
}

#[test]
fn a_coordinator_lost_after_a_majority_accepted_leaves_its_view_to_be_decided() {
    for seed in sample(0..5) {
        // Two others and the coordinator make 3 of 5 seeds, but the coordinator has not received
        // the votes yet.
        let (world, before) = lose_coordinator_when(seed, |_, _, accepted| accepted == 2);
        let sizes: Vec<usize> = world.metrics().views.values().map(|seen| seen.members).collect();
        assert!(sizes == [4, 3] || sizes == [3], "seed {seed}, view {before}: {sizes:?}");
    }
}

#[test]
fn a_view_decided_by_a_coordinator_that_told_nobody_is_installed_by_all() {
    for seed in sample(0..5) {
        let (world, before) = lose_coordinator_when(seed, |world, before, _| world.view(0).number() > before);
        // No number may name two views. So the survivors must adopt the lost coordinator's view
        // before they remove it.
        let seen = &world.metrics().views;
        let number =
            |more| seen.iter().find(|((_, number), _)| *number == before + more).map(|(_, seen)| seen);
        assert_eq!(number(1).map(|seen| seen.members), Some(4), "seed {seed}");
        assert_eq!(number(2).map(|seen| seen.members), Some(3), "seed {seed}");
    }
}
