//! Tests a host whose `--join` would found a second cluster: it gives way, or status fails on both sides.
//!
//! T is the member timeout. The first hosts are the *seeds*, which vote.

use gms_core::engine::Setup;
use gms_core::protocol::planted::{Planted, plant};

use crate::cluster::{T, plain, seed_list};
use crate::*;

/// The planted faults that these tests catch.
pub(crate) const PLANTED: [Planted; 5] = [
    Planted::CallersAreIgnored,
    Planted::FormerMembersAreForgotten,
    Planted::EveryEntryMustBelong,
    Planted::SoleVotersGetGuests,
    Planted::GuestsKeepDeadLists,
];

/// Returns five members without invariants, which assume that all have the same list.
fn five(seeds: usize) -> World {
    World::new(Scenario { rejoin: true, ..plain(0, 5, seeds) }, Vec::new()).expect("a valid scenario")
}

fn restart_changed(world: &mut World, host: Host, change: impl FnOnce(&mut Setup)) {
    world.inflict(Fault::Crash { host });
    world.start_changed(host, change);
}

fn restart_with(world: &mut World, host: Host, join: &[Host]) {
    restart_changed(world, host, |setup| setup.config.seeds = seed_list(join));
}

/// Whether all five come together, before two clusters have acted.
fn come_together(world: &mut World) -> bool {
    let are_split = |world: &World| {
        let acting = world.up().filter(|it| it.may_act(world.now()));
        let mut clusters = acting.filter_map(|it| it.view()).map(|view| view.cluster());
        clusters.next().is_some_and(|first| clusters.any(|other| other != first))
    };
    world.run_until(world.now() + T * 8, |world| are_split(world) || world.is_whole(5));
    world.is_whole(5)
}

/// Checks that all come together after these restarts, and that they don't with the planted fault.
#[track_caller]
fn assert_needs(fault: Planted, seeds: usize, hosts: &[Host], join: &[Host]) {
    let outcomes = [&[][..], &[fault]].map(|faults| {
        let _planted = plant(faults);
        let mut world = five(seeds);
        hosts.iter().for_each(|host| restart_with(&mut world, *host, join));
        come_together(&mut world)
    });
    assert_eq!(outcomes, [true, false], "{hosts:?} list {join:?}, with {seeds} voters");
}

fn problems(world: &World, host: Host) -> Vec<String> {
    world.on(host).health(world.now()).problems.into_iter().map(|it| it.kind).collect()
}

//= docs/protocol.md#st-22
#[test]
fn a_voter_that_lists_itself_gives_way() {
    assert_needs(Planted::CallersAreIgnored, 3, &[0], &[0]);
}

//= docs/protocol.md#st-22
#[test]
fn workers_that_list_themselves_give_way() {
    assert_needs(Planted::FormerMembersAreForgotten, 3, &[3], &[3]);
    assert_needs(Planted::FormerMembersAreForgotten, 1, &[3], &[3]);
    assert_needs(Planted::FormerMembersAreForgotten, 3, &[3, 4], &[3, 4]);
}

//= docs/protocol.md#st-22
#[test]
fn a_stranger_at_an_old_address_stays_apart() {
    let changes: [fn(&mut Setup); 2] =
        [|setup| setup.name = Some("other".into()), |setup| setup.config.cluster_name = "other".into()];
    for change in changes {
        let mut world = five(3);
        restart_changed(&mut world, 3, |setup| {
            setup.config.seeds = seed_list(&[3]);
            change(setup);
        });
        world.pass(T * 4);
        assert!(world.see([3], 1) && world.see([0, 1, 2, 4], 4) && world.has_lease(3));
        assert_eq!([0, 3].map(|host| problems(&world, host)), [[""; 0]; 2]);
    }
}

//= docs/protocol.md#st-22
#[test]
fn a_sole_voter_waits_for_an_isolated_member() {
    let mut world = five(3);
    world.inflict(Fault::Down { host: 1 });
    world.inflict(Fault::Crash { host: 0 });
    world.pass(T * 2);
    restart_with(&mut world, 0, &[0]);
    world.pass(T * 4);
    assert!(!world.has_lease(0));
    world.inflict(Fault::Heal);
    assert!(come_together(&mut world));
}

//= docs/protocol.md#st-22
#[test]
fn calls_to_a_former_member_end() {
    let mut world = five(3);
    world.inflict(Fault::Leave { host: 3 });
    world.pass(T * 122);
    restart_with(&mut world, 3, &[3]);
    world.pass(T * 2);
    assert!(world.see([3], 1) && world.has_lease(3));
}

//= docs/protocol.md#st-21
#[test]
fn one_more_address_keeps_no_joiner_out() {
    for join in [&[0, 9][..], &[1, 2, 9], &[3, 8, 9]] {
        assert_needs(Planted::EveryEntryMustBelong, 3, &[4], join);
    }
}

//= docs/protocol.md#st-21
#[test]
fn the_right_list_follows_no_sole_voter() {
    let outcomes = [&[][..], &[Planted::SoleVotersGetGuests]].map(|faults| {
        let _planted = plant(faults);
        let mut world = five(3);
        world.each(0..5, |host| Fault::Crash { host });
        restart_with(&mut world, 0, &[0]);
        restart_with(&mut world, 4, &[0, 1, 2]);
        world.pass(T * 3);
        world.view(0).len()
    });
    assert_eq!(outcomes, [1, 2]);
}

//= docs/protocol.md#st-21
#[test]
fn voters_that_are_all_guests_start_again() {
    let outcomes = [&[][..], &[Planted::GuestsKeepDeadLists]].map(|faults| {
        let _planted = plant(faults);
        let mut world = five(3);
        for host in 0..5 {
            restart_with(&mut world, host, &[0]);
            assert!(come_together(&mut world));
            // A guest gets its seat only with a later view, and the next restart must not cost the majority.
            world
                .wait(T, |world| world.up().all(|it| world.view(it.host()).holders().flatten().count() == 3));
        }
        restart_with(&mut world, 0, &[0]);
        restart_with(&mut world, 1, &[0]);
        come_together(&mut world)
    });
    assert_eq!(outcomes, [true, false]);
}

//= docs/protocol.md#st-21
#[test]
fn a_guest_without_a_way_back_is_named() {
    let mut world = five(3);
    restart_with(&mut world, 4, &[3, 9]);
    assert!(come_together(&mut world));
    let outdated = |world: &World| world.on(0).status(world.now()).outdated;
    world.inflict(Fault::Leave { host: 3 });
    world.pass(T * 11);
    assert_eq!(outdated(&world), [""; 0]);
    world.wait(T * 3, |world| outdated(world) == ["m4"]);
    world.inflict(Fault::Start { host: 3 });
    world.wait(T * 2, |world| outdated(world).is_empty());
}

//= docs/protocol.md#st-23
#[test]
fn both_clusters_report_each_other() {
    for seeds in [1, 3] {
        let mut world = five(seeds);
        restart_with(&mut world, 4, &[3]);
        assert!(come_together(&mut world));
        world.inflict(Fault::Down { host: 3 });
        // With another name, only the guest's `--join` leads to it.
        restart_changed(&mut world, 3, |setup| {
            setup.config.seeds = seed_list(&[3]);
            setup.name = Some("other".into());
        });
        world.pass(T * 3);
        world.inflict(Fault::Heal);
        world.pass(T * 2);
        assert_eq!([3, 4].map(|host| problems(&world, host)), [["other_seeds"]; 2], "{seeds} voters");
        world.inflict(Fault::Crash { host: 3 });
        world.pass(T * 3);
        assert_eq!(problems(&world, 4), [""; 0]);
    }
}
