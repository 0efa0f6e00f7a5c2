//! Tests *guests*: non-voters whose `--join` has only some members of the cluster.
//!
//! T is the member timeout. The first hosts are the *seeds*, which vote.

use gms_core::engine::Command;
use gms_core::seeds::SeedChange;

use crate::cluster::{T, begin, plain, seed_list, seed_name};
use crate::*;

/// Returns four members, and host 4 as a guest that has joined through `contacts`.
fn with_guest(seeds: usize, contacts: &[Host]) -> World {
    let mut world = begin(Scenario { rejoin: true, ..plain(0, 4, seeds) });
    start(&mut world, 4, contacts);
    world.wait(T, |world| world.is_whole(5));
    world
}

fn start(world: &mut World, host: Host, join: &[Host]) {
    world.start_changed(host, |setup| setup.config.seeds = seed_list(join));
}

fn is_outdated(world: &World, host: Host) -> bool {
    world.on(0).node().status(world.now()).outdated.contains(&format!("m{host}"))
}

//= docs/protocol.md#st-21
#[test]
fn any_members_address_is_enough() {
    for (seeds, contacts) in [(3, &[1][..]), (3, &[3]), (3, &[0, 1]), (3, &[2, 3]), (2, &[1]), (1, &[3])] {
        assert!(!is_outdated(&with_guest(seeds, contacts), 4), "{contacts:?} of {seeds}");
    }
}

#[test]
fn a_directory_adds_no_warning() {
    let mut world = with_guest(3, &[3]);
    world.inflict(Fault::StateDir { host: 5, sync: millis(5) });
    start(&mut world, 5, &[3]);
    world.pass(T * 2);
    assert!(world.is_whole(6));
    assert_eq!(world.with_engine(5, |engine, now| engine.warnings(now)), []);
}

//= docs/protocol.md#st-21
#[test]
fn a_guest_rejoins_without_its_contact() {
    let mut world = with_guest(3, &[3]);
    world.inflict(Fault::Crash { host: 3 });
    world.each(0..3, restart);
    world.wait(T * 6, |world| world.is_whole(4));
    assert!(!is_outdated(&world, 4));
}

//= docs/protocol.md#st-21
#[test]
fn only_its_own_seat_outdates_a_guest() {
    for added in [3, 4] {
        let mut world = with_guest(3, &[1]);
        let change = SeedChange::Add(seed_name(added));
        world.command_on(0, Command::ChangeSeeds { change, confirmed: Vec::new() });
        world.pass(T);
        assert_eq!(
            (world.view(0).voters_by_seat().flatten().count(), is_outdated(&world, 4)),
            (4, added == 4)
        );
    }
}

//= docs/protocol.md#st-21
#[test]
fn a_learned_list_founds_nothing() {
    let mut world = with_guest(3, &[1]);
    world.inflict(Fault::Crash { host: 2 });
    start(&mut world, 2, &[0]);
    world.wait(T * 2, |world| world.is_whole(5) && world.view(0).is_voter(&world.id(2)));
    assert!(is_outdated(&world, 2));
    world.inflict(Fault::Crash { host: 1 });
    world.inflict(restart(0));
    // The invariants take host 2 for a voter with the right `--join`, and would demand a cluster after 5 T.
    world.pass(T * 19 / 4);
    assert!(world.on(0).view().is_none() && world.on(2).view().is_none());
    world.inflict(Fault::Start { host: 1 });
    world.wait(T * 6, |world| world.is_whole(5));
}
