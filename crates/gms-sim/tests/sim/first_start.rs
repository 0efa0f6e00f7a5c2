//! Tests when a list may found a cluster: never a second one by mistake, and always one that has worked.
//!
//! T is the member timeout. Hosts 0 to 2 vote at first.

use gms_core::planted::{Planted, plant};

use crate::cluster::{T, plain};
use crate::*;

/// The planted faults that these tests catch.
pub(crate) const PLANTED: [Planted; 5] = [
    Planted::ShortListsFound,
    Planted::MajoritiesFoundNewLists,
    Planted::FoundersGoOnAlone,
    Planted::CallersAreIgnored,
    Planted::RivalsAreForgottenOnJoining,
];

/// Returns three voters and a worker with one role, and without invariants.
fn site() -> World {
    let scenario = Scenario { rejoin: true, roles: 1, ..plain(0, 4, 3) };
    World::new(scenario, Vec::new()).expect("a valid scenario")
}

fn restart_with(world: &mut World, host: Host, list: &[Host]) {
    world.inflict(Fault::Join { host, list: list.to_vec(), names: false });
    world.inflict(restart(host));
}

fn owners(world: &World) -> usize {
    world.up().filter(|it| it.may_act(world.now()) && it.node().turn("r0").is_some()).count()
}

/// Checks that the role keeps one owner after `script`, and gets two with the planted fault.
#[track_caller]
fn assert_needs(fault: Planted, script: impl Fn(&mut World)) {
    let doubles = [&[][..], &[fault]].map(|faults| {
        let _planted = plant(faults);
        let mut world = site();
        script(&mut world);
        let has_two = world.run_until(world.now() + T * 8, |world| owners(world) > 1);
        assert!(owners(&world) > 0);
        has_two
    });
    assert_eq!(doubles, [false, true], "{fault:?}");
}

//= docs/protocol.md#st-25
#[test]
fn a_host_that_lists_itself_waits() {
    // A new host, and a worker that restarts.
    for host in [4, 3] {
        assert_needs(Planted::ShortListsFound, |world| restart_with(world, host, &[host]));
    }
}

//= docs/protocol.md#st-25
#[test]
fn a_voter_and_two_new_hosts_wait() {
    assert_needs(Planted::MajoritiesFoundNewLists, |world| {
        restart_with(world, 2, &[2, 4, 5]);
        world.pass(T);
        [4, 5].into_iter().for_each(|host| restart_with(world, host, &[2, 4, 5]));
    });
}

/// Host 2 starts last, and founds before its old cluster can poll it.
fn found_before_the_poll(world: &mut World) {
    [4, 5].into_iter().for_each(|host| restart_with(world, host, &[2, 4, 5]));
    world.inflict(Fault::Partition { groups: vec![Vec::new(), vec![2, 4, 5]] });
    restart_with(world, 2, &[2, 4, 5]);
    world.pass(T / 2);
    world.inflict(Fault::Heal);
}

//= docs/protocol.md#st-22
//= docs/protocol.md#st-25
#[test]
fn a_late_rival_ends_the_new_cluster() {
    assert_needs(Planted::FoundersGoOnAlone, found_before_the_poll);
    assert_needs(Planted::CallersAreIgnored, found_before_the_poll);
}

//= docs/protocol.md#st-25
#[test]
fn a_founder_that_dies_ends_the_new_cluster() {
    assert_needs(Planted::FoundersGoOnAlone, |world| {
        [4, 5].into_iter().for_each(|host| restart_with(world, host, &[2, 4, 5]));
        world.inflict(Fault::Partition { groups: vec![Vec::new(), vec![2, 4, 5]] });
        restart_with(world, 2, &[2, 4, 5]);
        world.wait(T, |world| [4, 5].iter().all(|host| world.on(*host).view().is_some()));
        world.inflict(Fault::Heal);
        world.inflict(Fault::Down { host: 2 });
    });
}

//= docs/protocol.md#st-22
#[test]
fn a_called_voter_waits_out_the_grace_period() {
    let views = [&[][..], &[Planted::RivalsAreForgottenOnJoining]].map(|faults| {
        let _planted = plant(faults);
        let mut world = site();
        // Behind this cut, the list works.
        world.inflict(Fault::Partition { groups: vec![Vec::new(), vec![2, 4, 5]] });
        [2, 4, 5].into_iter().for_each(|host| restart_with(&mut world, host, &[2, 4, 5]));
        world.pass(T * 3);
        world.inflict(Fault::Heal);
        world.each([4, 5], restart);
        world.pass(T * 6);
        world.view(4).number()
    });
    assert!(views[0] < 10 && views[1] >= 10, "{views:?}");
}

//= docs/protocol.md#st-25
//= docs/protocol.md#st-27
#[test]
fn only_a_list_that_has_worked_misses_a_voter() {
    for (has_default_dirs, restarted, works) in [(false, 2, false), (true, 2, true), (false, 1, true)] {
        let mut world = site();
        if has_default_dirs {
            for host in 0..3 {
                world.inflict(Fault::DefaultDir { host });
                world.inflict(restart(host));
                world.pass(T * 2);
            }
        }
        world.inflict(Fault::Crash { host: 2 });
        world.each(0..restarted, restart);
        world.pass(T * 6);
        assert_eq!(world.has_lease(0), works, "{has_default_dirs}, {restarted}");
        world.inflict(Fault::Start { host: 2 });
        world.wait(T * 6, |world| world.is_whole(4));
    }
}
