//! Tests an edited `--join` through a second failure, and neighbours with the same name and key.
//!
//! T is the member timeout. The first hosts are the *seeds*, which vote. No host has a state directory
//! unless a test says so.

use gms_core::planted::{Planted, plant};

use crate::cluster::{T, plain};
use crate::*;

/// The planted faults that these tests catch.
pub(crate) const PLANTED: [Planted; 1] = [Planted::DistantGuestsVote];

/// Returns members with one role, and without invariants.
fn site(members: usize, seeds: usize) -> World {
    let scenario = Scenario { rejoin: true, roles: 1, ..plain(0, members, seeds) };
    World::new(scenario, Vec::new()).expect("a valid scenario")
}

fn restart_with(world: &mut World, host: Host, list: &[Host], names: bool) {
    world.inflict(Fault::Join { host, list: list.to_vec(), names });
    world.inflict(restart(host));
}

fn owners(world: &World) -> usize {
    world.up().filter(|it| it.may_act(world.now()) && it.node().turn("r0").is_some()).count()
}

fn problems(world: &World, host: Host) -> Vec<String> {
    world.on(host).health(world.now()).problems.into_iter().map(|it| it.kind).collect()
}

/// Runs `script` as it is, and with the planted fault.
fn without_and_with<R>(fault: Planted, script: impl Fn() -> R) -> [R; 2] {
    [&[][..], &[fault]].map(|faults| {
        let _planted = plant(faults);
        script()
    })
}

//= docs/protocol.md#st-24
#[test]
fn a_finished_rollout_survives_a_cut() {
    let cases: [(usize, &[Host]); 4] =
        [(3, &[0, 1, 2, 3, 4]), (5, &[0, 1, 2]), (3, &[0, 1, 3]), (3, &[3, 4, 5])];
    for (seeds, new) in cases {
        let doubles = without_and_with(Planted::DistantGuestsVote, || {
            let mut world = site(6, seeds);
            for host in (0..6).rev() {
                restart_with(&mut world, host, new, false);
                world.pass(T * 3);
            }
            assert!(world.is_whole(6), "{new:?}");
            world.inflict(Fault::Partition { groups: vec![Vec::new(), new.to_vec()] });
            world.each(new.to_vec(), restart);
            world.run_until(world.now() + T * 6, |world| owners(world) > 1)
        });
        // Only then do the old voters keep a majority outside the cut.
        assert_eq!(doubles, [false, new == [3, 4, 5]], "from {seeds} voters to {new:?}");
    }
}

//= docs/protocol.md#st-24
#[test]
fn a_rollout_halts_at_the_first_voter() {
    // The new list may drop that voter, and either list may have names.
    for (new, names) in pairs([[0, 1, 3], [1, 2, 3]], [(false, false), (false, true), (true, false)]) {
        let mut world = site(5, 3);
        if names.0 {
            (0..5).for_each(|host| restart_with(&mut world, host, &[0, 1, 2], true));
            world.wait(T * 4, |world| world.is_whole(5));
        }
        for host in [4, 3, 0] {
            restart_with(&mut world, host, &new, names.1);
            world.pass(T * 3);
        }
        assert!(world.on(0).view().is_none() && world.see(1..5, 4), "{new:?}, {names:?}");
        assert_eq!(owners(&world), 1);
        assert!(problems(&world, 1).contains(&"seed_misfit".into()), "the others see its list");

        restart_with(&mut world, 0, &[0, 1, 2], names.1);
        world.wait(T * 2, |world| world.is_whole(5) && world.view(0).is_voter(&world.id(0)));
    }
}

/// Returns a cluster of the hosts below 5, whose worker 4 has moved to a neighbour with these voters.
fn with_neighbour(seeds: usize, voters: &[Host]) -> World {
    let mut world = site(5, seeds);
    for &host in voters.iter().filter(|host| **host != 4) {
        restart_with(&mut world, host, voters, false);
    }
    if !voters.contains(&4) {
        world.pass(T * 2);
    }
    restart_with(&mut world, 4, voters, false);
    world.pass(T * 4);
    world
}

fn has_alarm(world: &World) -> bool {
    world.up().any(|it| problems(world, it.host()).contains(&"other_seeds".into()))
}

//= docs/protocol.md#st-24
#[test]
fn a_moved_worker_merges_no_clusters() {
    for (seeds, voters) in [(3, [5, 6, 7]), (3, [4, 5, 6]), (1, [4, 5, 6])] {
        let mut world = with_neighbour(seeds, &voters);
        assert!(!has_alarm(&world), "{voters:?}");
        world.each(0..2, restart);
        world.pass(T * 6);
        let last = voters[2];
        assert!(world.see(0..4, 4) && world.see(4..=last, last - 3), "{voters:?}");
    }
}

//= docs/protocol.md#st-24
#[test]
fn new_hosts_at_old_addresses_stay_apart() {
    let mut world = site(6, 3);
    world.each(0..6, |host| Fault::StateDir { host, sync: millis(5) });
    world.each(0..6, restart);
    world.pass(T * 3);
    world.inflict(Fault::SetSeeds { seeds: vec![3, 4, 5], by: 3 });
    world.wait(T * 20, |world| world.view(3).seeds().has_names_of(&cluster::seed_list(&[3, 4, 5])));
    world.each(0..3, |host| Fault::Crash { host });
    for host in 0..3 {
        world.inflict(Fault::LoseStateDir { host });
        world.inflict(Fault::Neighbour { host, renamed: true });
        restart_with(&mut world, host, &[0, 1, 2], false);
    }
    world.pass(T * 4);
    assert!(world.see(0..3, 3) && world.see(3..6, 3));
}

//= docs/protocol.md#st-23
#[test]
fn status_elsewhere_names_the_danger_and_the_step() {
    let mut world = site(5, 3);
    restart_with(&mut world, 4, &[2, 3, 4], false);
    world.wait(T * 3, |world| world.is_whole(5));
    world.pass(T * 2);
    let (local, survey) = world.survey(0).expect("it runs");
    let causes = local.health(&survey).to_diagnosis().causes;
    let [cause] = &causes[..] else { panic!("{causes:?}") };
    assert!(cause.summary.starts_with("A restart could run jobs twice, because --join on m4 "), "{cause:?}");
    assert!(
        cause.next.starts_with(&format!("restart m4 with `--join {}`", world.view(0).seeds())),
        "{cause:?}"
    );
}

/// The guest's list names the sole voter, but a host that is off may remember that it has worked.
//= docs/protocol.md#st-23
#[test]
fn a_sole_voters_guest_warns_with_reason() {
    let mut world = site(3, 1);
    for host in 0..3 {
        world.inflict(Fault::DefaultDir { host });
        restart_with(&mut world, host, &[0, 1, 2], false);
    }
    world.pass(T * 4);
    world.each(0..3, |host| Fault::Crash { host });
    restart_with(&mut world, 0, &[0], false);
    world.pass(T * 3);
    world.inflict(Fault::Start { host: 1 });
    world.wait(T * 3, |world| world.see(0..2, 2) && problems(world, 1).contains(&"distant_join".into()));

    world.inflict(Fault::Partition { groups: vec![Vec::new(), vec![1, 2]] });
    world.inflict(restart(1));
    world.inflict(Fault::Start { host: 2 });
    world.wait(T * 6, |world| owners(world) > 1);
}
