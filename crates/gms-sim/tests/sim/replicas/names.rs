//! Tests reunions of clusters that have members of the same name.

use std::assert_matches;

use gms_core::event::State;
use gms_core::replicas::ReunionObstacle;

use super::*;

/// Starts a younger cluster with these names beside m0, m1 and m2, and lets the two meet.
fn meet(names: &[&str], members_only: bool) -> World {
    let settings = [BY_COMMAND].into_iter().chain(members_only.then_some(Fault::MembersOnly)).collect();
    let mut world = World::new(site(0, 3, settings), Vec::new()).expect("a valid scenario");
    for (host, name) in (3..).zip(names) {
        world.cut(host, 0..3);
        world.start_changed(host, |setup| setup.name = Some((*name).into()));
    }
    world.pass(T * 2);
    if !members_only {
        world.inflict(Fault::FalseBootstrap { host: 3 });
    }
    world.wait(T * 14, |world| sizes(world).len() == 3 + names.len());
    world.pass(T * 2);
    world.inflict(Fault::Heal);
    world
}

/// Returns the size of the list at each member whose list is current.
fn sizes(world: &World) -> Vec<usize> {
    world
        .up()
        .filter(|it| it.node().state() == State::Member)
        .filter_map(|it| Some(it.view()?.len()))
        .collect()
}

//= docs/protocol.md#rp-22
#[test]
fn a_taken_name_keeps_only_its_member_out() {
    for (names, members_only) in
        sample(pairs([&["m2"][..], &["m2", "a", "b"], &["a", "b", "c", "m2"]], [true, false]))
    {
        let (mut world, size) = (meet(names, members_only), names.len() + 2);
        let is_one = |world: &World| sizes(world) == vec![size; size];
        world.wait(T * 5, is_one);
        assert!(!world.run_until(world.now() + T * 30, |world| !is_one(world)), "{names:?}");
        world.inflict(Fault::Crash { host: 2 });
        world.wait(T * 5, is_one);
    }
}

#[test]
fn a_site_with_the_same_names_stays_apart() {
    let mut world = meet(&["m0", "m1"], true);
    world.pass(T * 10);
    assert_eq!(sizes(&world), [3, 3, 3, 2, 2]);
    let meeting = (0..3).find_map(|host| world.with_engine(host, |it, now| it.replica_report(now))?.meeting);
    assert_matches!(meeting.unwrap().obstacle, Some(ReunionObstacle::Name(_)));
}
