//! Tests a host whose `--join` would found a second cluster: it joins, or status fails on both sides.
//!
//! T is the member timeout. The first hosts are the *seeds*, which vote.

use gms_core::engine::Setup;
use gms_core::planted::{Planted, plant};

use crate::cluster::{T, plain, seed_list};
use crate::*;

/// The planted faults that these tests catch.
pub(crate) const PLANTED: [Planted; 1] = [Planted::GuestsKeepDeadLists];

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

fn problems(world: &World, host: Host) -> Vec<String> {
    world.on(host).health(world.now()).problems.into_iter().map(|it| it.kind).collect()
}

//= docs/protocol.md#st-21
#[test]
fn one_more_address_keeps_no_joiner_out() {
    for join in [&[0, 9][..], &[1, 2, 9], &[3, 8, 9]] {
        let mut world = five(3);
        restart_with(&mut world, 4, join);
        assert!(come_together(&mut world), "{join:?}");
    }
}

//= docs/protocol.md#st-21
#[test]
fn voters_that_are_all_guests_start_again() {
    let outcomes = [&[][..], &[Planted::GuestsKeepDeadLists]].map(|faults| {
        let _planted = plant(faults);
        let mut world = five(3);
        for host in [1, 2, 3, 4] {
            restart_with(&mut world, host, &[0]);
            assert!(come_together(&mut world));
            // A guest gets its seat only with a later view, and the next restart must not cost the majority.
            world.wait(T, |world| {
                world.up().all(|it| world.view(it.host()).voters_by_seat().flatten().count() == 3)
            });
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
        // Only the guest's `--join` leads to it.
        restart_with(&mut world, 3, &[3]);
        world.pass(T * 3);
        world.inflict(Fault::Heal);
        world.pass(T * 2);
        assert_eq!([3, 4].map(|host| problems(&world, host)), [["other_seeds"]; 2], "{seeds} voters");
        world.inflict(Fault::Crash { host: 3 });
        world.pass(T * 3);
        assert_eq!(problems(&world, 4), [""; 0]);
    }
}
