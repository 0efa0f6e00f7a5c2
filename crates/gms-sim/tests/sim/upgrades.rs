//! Tests rolling upgrades and rollbacks between this build and an imitation of the next.
//!
//! `Planted::NextBuild` makes the core speak wire version 5, with another heartbeat and another
//! rule for choosing the owners of roles. A cluster must use the newest version that all its
//! members speak, and keep working while they are replaced. T is the member timeout.

use std::cell::{Cell, RefCell};

use gms_core::engine::Command;
use gms_core::planted::{Planted, PlantedGuard, plant};
use gms_core::wire::{WireVersion, WireVersions};

use crate::cluster::{T, begin, empty, plain};
use crate::*;

thread_local! {
    /// The hosts that run the next build, one bit each.
    static UPGRADED: Cell<u32> = const { Cell::new(0) };
    /// The switch to the next build applies to the whole thread, so it is set before each host's
    /// step.
    static BUILD: RefCell<Option<PlantedGuard>> = const { RefCell::new(None) };
}

fn enter(host: Host) {
    drop(BUILD.take());
    BUILD.set((UPGRADED.get() >> host & 1 == 1).then(|| plant(&[Planted::NextBuild])));
}

fn start(world: &mut World, host: Host, is_next: bool) {
    UPGRADED.set(UPGRADED.get() & !(1 << host) | u32::from(is_next) << host);
    world.inflict(Fault::Start { host });
}

/// Whether five members agree on the member list and have leases, and both roles have an owner.
fn works(world: &World) -> bool {
    world.is_whole(5) && world.view(0).roles().iter().filter_map(|role| role.member()).count() == 2
}

/// Runs a test on a cluster of five of this build, or of the next.
fn with_cluster<R>(is_next: bool, test: impl FnOnce(&mut World) -> R) -> R {
    let mut world = empty(Scenario { roles: 2, ..plain(1, 5, 3) });
    world.before_steps(enter);
    (0..5).for_each(|host| start(&mut world, host, is_next));
    world.wait(T * 60, works);
    let result = test(&mut world);
    drop(BUILD.take());
    result
}

/// Replaces the process on a host. Returns the wire version in use after that.
fn replace(world: &mut World, host: Host, is_next: bool) -> u8 {
    world.inflict(Fault::Leave { host });
    world.wait(T * 60, |world| !world.on(host).is_up());
    start(world, host, is_next);
    world.wait(T * 60, works);
    world.view(host).wire_version().0
}

#[test]
//= docs/protocol.md#wr-7
fn the_last_upgrade_raises_the_wire_version() {
    let versions = with_cluster(false, |world| [0, 1, 2, 3, 4].map(|host| replace(world, host, true)));
    assert_eq!(versions, [4, 4, 4, 4, 5]);
}

#[test]
fn an_upgraded_cluster_refuses_old_builds() {
    let refusal = with_cluster(true, |world| {
        start(world, 5, false);
        world.refusal(5)
    });
    let expected = format!("wire version {}, and the cluster uses 5", WireVersions::of_this_build());
    assert!(refusal.contains(&expected), "{refusal}");
}

#[test]
fn a_limit_lets_old_builds_return() {
    let versions = with_cluster(true, |world| {
        world.command_on(0, Command::LimitWire(Some(WireVersion(4))));
        world.wait(T * 60, |world| (0..5).all(|host| world.view(host).wire_version().0 == 4));
        // The limit ends when host 0 is replaced. By then, old builds keep the version down.
        [4, 3, 2, 1, 0].map(|host| replace(world, host, false))
    });
    assert_eq!(versions, [4; 5]);
}

#[test]
fn a_seed_that_founds_off_the_network_may_lock_an_old_member_out() {
    let _next_build = plant(&[Planted::NextBuild]);
    let faults = vec![
        at(0, Fault::LimitWire { host: 1, version: 4 }),
        at(5, Fault::Down { host: 0 }),
        at(7, restart(0)),
        at(7, restart(1)),
        at(57, Fault::Up { host: 0 }),
    ];
    let world = run(Scenario { seeds: 1, ..scenario(2, 70, faults) }).world;
    assert!(world.see([0], 1) && !world.on(1).is_up());
}

#[test]
//= docs/protocol.md#wr-7
fn the_wire_version_follows_the_oldest_member() {
    let _next_build = plant(&[Planted::NextBuild]);
    let old = [1, 2].map(|host| at(0, Fault::LimitWire { host, version: 4 }));
    let mut world = begin(Scenario { roles: 2, ..scenario(5, 110, old.into()) });
    let steps = [restart(0), Fault::LimitWire { host: 1, version: 5 }, Fault::Crash { host: 2 }];
    let versions = steps.map(|fault| {
        world.inflict(fault);
        world.run_for(Duration::from_secs(30));
        world.processes()[1].view().unwrap().wire_version().0
    });
    assert_eq!((versions, world.violation()), ([4, 4, 5], None));
}

/// The only seed is upgraded first, and founds a cluster with the newer wire version.
#[test]
//= docs/protocol.md#wr-7
fn a_new_cluster_takes_older_members_back() {
    let _next_build = plant(&[Planted::NextBuild]);
    let faults = vec![
        at(0, Fault::LimitWire { host: 0, version: 4 }),
        at(0, Fault::LimitWire { host: 2, version: 4 }),
        at(58, Fault::Crash { host: 0 }),
        at(58, Fault::LimitWire { host: 0, version: 5 }),
        at(58, Fault::Start { host: 0 }),
    ];
    let world = run(Scenario { seeds: 1, seed: 41, roles: 2, ..scenario(3, 80, faults) }).world;
    assert!(world.is_in_one_view(3));
    assert_eq!(world.view(0).wire_version(), WireVersion(4));
}

/// Only the next build has two wire versions between which the days of maintenance can move.
#[test]
#[ignore = "slow, so .ci/run runs it"]
fn random_upgrades_and_rollbacks_pass() {
    Sweep { fixed: 0..short_or_full(4, 40), percent: 1 }.run(|seed| {
        let _next_build = plant(&[Planted::NextBuild]);
        let day = gms_sim::mixed::maintenance(seed * 5 + 1);
        assert!(day.faults.iter().any(|step| matches!(step.fault, Fault::LimitWire { version: 5, .. })));
        run(day);
    });
}
