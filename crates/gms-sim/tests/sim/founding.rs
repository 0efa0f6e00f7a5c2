//! Tests *founding*, the bootstrap of a cluster, under faults, and changes to the list of voters.
//!
//! The *seeds* are the voting members, and they found a cluster. However they
//! restart or are partitioned, only one cluster may act. A *rival* is a listed seed that already
//! runs in a cluster with a very different seed list, and the others must not found a second one
//! beside it.
//!
//! A *view* is one numbered version of the member list. T is the member timeout. The variable
//! `seed` is a random seed.

use std::collections::BTreeSet;

use gms_core::engine::Command;
use gms_core::event::SeedAnswer;
use gms_core::seeds::{SeedChange, SeedChangeRefusal};

use crate::cluster::{T, after_power_cut, begin, empty, seed_list, seed_name};
use crate::*;

/// A scenario in which members rejoin after they are removed, or abandon their cluster.
fn plain(seed: u64, members: usize, seeds: usize) -> Scenario {
    Scenario { rejoin: true, ..cluster::plain(seed, members, seeds) }
}

fn formed(seed: u64, members: usize, seeds: usize) -> World {
    begin(plain(seed, members, seeds))
}

/// Asserts that `members` members share a view and have leases within `limit`, and that the view
/// then stays the same.
#[track_caller]
fn recovers(world: &mut World, members: usize, limit: Duration) {
    let token = |world: &World| world.up().find_map(|process| Some(process.view()?.token()));
    world.wait(limit, |world| world.is_whole(members));
    // A view that was half decided during the faults may still be finished.
    world.pass(T);
    let before = token(world);
    world.pass(T * 10);
    assert!(world.is_whole(members) && token(world) == before, "seed {}", world.scenario().seed);
}

/// Starts processes on `hosts` with this seed list, in place of those that run there.
fn start_with(world: &mut World, hosts: &[Host], seeds: &[Host]) {
    for &host in hosts {
        world.inflict(Fault::Crash { host });
        world.start_changed(host, |setup| setup.config.seeds = seed_list(seeds));
    }
}

#[test]
//= docs/protocol.md#st-5
fn seeds_with_a_cut_link_found_one_cluster() {
    for (seed, other) in pairs(0..short_or_full(1, 10), [0, 2]) {
        let mut world = after_power_cut(plain(seed, 3, 3));
        world.cut(1, [other]);
        world.each(0..3, |host| Fault::Start { host });
        world.wait(T * 10, |world| world.is_whole(3));
    }
}

#[test]
//= docs/protocol.md#st-6
fn members_come_along_when_all_seeds_restart() {
    for (seed, seeds) in pairs(0..short_or_full(1, 5), [1, 2, 3, 5]) {
        let mut world = formed(seed, 6, seeds);
        let before = world.view(5).token();
        world.each(0..seeds, |host| Fault::Crash { host });
        world.pass(Duration::from_millis(400 * seed));
        world.each(0..seeds, |host| Fault::Start { host });
        recovers(&mut world, 6, T * 5);
        assert!(world.view(5).token() > before);
    }
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn partitions_with_restarts_never_make_two_clusters() {
    Sweep { fixed: 0..short_or_full(10, 200), percent: 2 }.run(|seed| {
        let mut world = formed(seed, 5, 3);
        let mut rng = Rng::with_seed(seed);
        for _ in 0..4 {
            let (one, other) = (0..5).partition(|_| rng.bool());
            world.inflict(Fault::Partition { groups: vec![one, other] });
            world.pass(T.mul_f64(rng.f64() * 3.0));
            world.each((0..5).filter(|_| rng.u8(0..3) == 0), restart);
            world.pass(T.mul_f64(rng.f64() * 3.0));
            world.inflict(Fault::Heal);
            world.pass(T.mul_f64(rng.f64()));
        }
        recovers(&mut world, 5, T * 30);
    });
}

/// A process of another cluster starts at the address of a seed that died.
#[test]
//= docs/protocol.md#st-1
fn clusters_with_other_seeds_stay_apart() {
    for seed in 0..short_or_full(1, 5) {
        let others = [1, 10, 11, 12];
        let mut world = begin(Scenario { lists: [(12, vec![1, 10, 11])].into(), ..plain(seed, 5, 3) });
        let cluster = world.view(4).cluster();
        // Without the cut, the new cluster would give way before it acts.
        world.inflict(Fault::Partition { groups: vec![vec![0, 2, 3, 4], others.into()] });
        start_with(&mut world, &others, &others[..3]);
        world.pass(T * 4);
        world.inflict(Fault::Heal);
        world.pass(T * 6);
        assert!(world.see([0, 2, 3, 4], 4) && world.see(others, 4));
        for host in world.up().map(|process| process.host()) {
            assert!(world.has_lease(host));
            assert_ne!(world.view(host).cluster() == cluster, others.contains(&host));
        }
        let told = world.on(0).node().status(world.now()).seeds;
        assert!(matches!(told[1].answer, SeedAnswer::OtherSeeds(_)), "{told:?}");
    }
}

/// Has the member on host 0 add a seed, without the simulated operator's precautions. Returns the
/// refusal, if any.
fn add_seed(world: &mut World, host: Host) -> Option<SeedChangeRefusal> {
    let change = SeedChange::Add(seed_name(host));
    let refusal = world.on(0).node().refuses_seeds(&change, &[]);
    world.command_on(0, Command::ChangeSeeds { change, confirmed: Vec::new() });
    refusal
}

#[test]
//= docs/protocol.md#st-12
fn the_seed_list_grows_one_by_one() {
    let mut world = formed(4, 2, 2);
    assert_eq!(add_seed(&mut world, 2), None, "two of three are a majority");
    world.pass(T * 2);
    let refusal = add_seed(&mut world, 3);
    assert!(matches!(refusal, Some(SeedChangeRefusal::Outdated(_))), "{refusal:?}");
    world.pass(T * 5);
    assert_eq!(world.view(0).seeds().len(), 3, "the second change was made all the same");
    for (host, members) in [(0, 2), (1, 2), (2, 3)] {
        start_with(&mut world, &[host], &[0, 1, 2]);
        recovers(&mut world, members, T * 8);
    }
    assert_eq!(add_seed(&mut world, 3), None);
    recovers(&mut world, 3, T * 5);
    assert_eq!(world.view(0).seeds().len(), 4);
}

#[test]
//= docs/protocol.md#st-12
fn a_running_member_takes_its_new_seat() {
    let mut world = formed(4, 4, 3);
    assert_eq!(add_seed(&mut world, 3), None);
    world.wait(T, |world| world.view(0).voters_by_seat().flatten().count() == 4);
}

#[test]
//= docs/protocol.md#st-13
fn two_of_five_seeds_go_on_after_recover() {
    let mut world = formed(5, 7, 5);
    world.each(1..4, |host| Fault::Down { host });
    world.each(1..4, |host| Fault::Crash { host });
    world.pass(T * 10);
    assert!(world.up().all(|it| it.node().lease().is_none()), "two of five decide nothing");
    world.inflict(Fault::Recover { host: 0, lost: vec![1, 2, 3] });
    recovers(&mut world, 4, T * 8);
    assert_eq!(world.view(0).seeds().len(), 2);
}

/// Asserts that no two clusters have leases at once for 8 T, whatever their seed lists, and that
/// one has them at the end.
#[track_caller]
fn only_one_cluster_acts(world: &mut World) {
    let acting = |world: &World| {
        let leased = world.up().filter(|process| process.node().lease().is_some());
        leased.filter_map(|process| Some(process.view()?.cluster())).collect::<BTreeSet<_>>().len()
    };
    world.run_until(world.now() + T * 8, |world| acting(world) > 1);
    assert_eq!((acting(world), world.violation()), (1, None), "seed {}", world.scenario().seed);
}

/// Runs host 0 as a cluster of its own. Hosts 1 and 2 then start with a seed list that includes it,
/// and must wait.
fn beside_a_rival(seed: u64, faults: impl FnOnce(&mut World)) -> World {
    let mut world = formed(seed, 1, 1);
    faults(&mut world);
    start_with(&mut world, &[1, 2], &[0, 1, 2]);
    only_one_cluster_acts(&mut world);
    world
}

#[test]
//= docs/protocol.md#st-5
fn no_founding_beside_a_rival_despite_faults() {
    for seed in sample(0..short_or_full(10, 40)) {
        let mut rng = Rng::with_seed(seed);
        let mut world = beside_a_rival(seed, |world| {
            world.inflict(Fault::Loss { share: rng.f64() * 0.2 });
            // Only one of the two may hear of the rival.
            world.cut(0, rng.bool().then(|| rng.usize(1..3)));
        });
        world.inflict(Fault::Partition { groups: vec![vec![0], vec![1, 2]] });
        only_one_cluster_acts(&mut world);
        world.inflict(Fault::Heal);
        start_with(&mut world, &[0], &[0, 1, 2]);
        world.wait(T * 8, |world| world.is_whole(3));
    }
}

/// Returns three voters, of which host 2 has restarted with the distant `list`, and waits.
fn with_a_waiting_voter(list: &[Host]) -> World {
    // The invariants assume that all hosts have one list.
    let mut world = World::new(plain(1, 3, 3), Vec::new()).expect("a valid scenario");
    start_with(&mut world, list.strip_prefix(&[0]).unwrap_or(list), list);
    only_one_cluster_acts(&mut world);
    assert!(world.on(2).view().is_none());
    world
}

#[test]
fn seeds_found_once_the_rival_has_ended() {
    let mut world = with_a_waiting_voter(&[2, 3, 4]);
    world.each(0..2, |host| Fault::Crash { host });
    recovers(&mut world, 3, T * 5);
}

#[test]
//= docs/protocol.md#st-13
fn recovery_gives_up_a_silent_rival() {
    let mut world = with_a_waiting_voter(&[0, 2, 3]);
    world.each([0, 1, 3], |host| Fault::Down { host });
    world.each([0, 1, 3], |host| Fault::Crash { host });
    world.pass(T * 6);
    world.inflict(Fault::Recover { host: 2, lost: vec![0, 3] });
    recovers(&mut world, 1, T * 8);
}

#[test]
//= docs/protocol.md#st-6
fn a_resting_cluster_yields_to_a_rival() {
    for seed in 0..short_or_full(1, 10) {
        let mut world = empty(plain(seed, 1, 1));
        start_with(&mut world, &[1, 2], &[0, 1, 2]);
        world.pass(Duration::from_millis(100 * seed));
        world.inflict(Fault::Start { host: 0 });
        only_one_cluster_acts(&mut world);
    }
}

#[test]
fn neither_of_two_overlapping_lists_founds() {
    for seed in sample(0..short_or_full(10, 40)) {
        let mut world = empty(plain(seed, 9, 9));
        start_with(&mut world, &[0, 1], &[0, 1, 2]);
        start_with(&mut world, &[2, 3], &[1, 2, 3]);
        world.pass(T * 8);
        assert!(world.up().all(|process| process.view().is_none()), "seed {seed}");
    }
}

#[test]
//= docs/protocol.md#st-5
fn the_majority_founds_with_its_timing() {
    for (seed, odd) in pairs(0..short_or_full(1, 10), 0..3) {
        let mut world = after_power_cut(plain(seed, 3, 3));
        for host in 0..3 {
            let timeout = if host == odd { T / 2 } else { T };
            world.start_changed(host, |setup| setup.config.timing.member_timeout = Some(timeout));
        }
        assert!(world.refusal(odd).contains("member-timeout is 1s at the member that was asked"));
        recovers(&mut world, 2, T * 5);
    }
}

#[test]
//= docs/protocol.md#st-16
fn a_stored_list_gives_no_second_cluster() {
    // The seed that was alone is in the new list or not, and starts with the others or after them.
    let cases = pairs([[0, 1, 2], [1, 2, 3]], [T * 4, T / 10, Duration::ZERO]);
    for (seed, (join, lag)) in pairs(0..short_or_full(1, 10), Vec::from_iter(cases)) {
        let mut world = formed(seed, 3, 1);
        let alone = world.view(0).seeds().clone();
        world.each(0..3, |host| Fault::Crash { host });
        world.each(0..4, |host| Fault::StateDir { host, sync: T / 100 });
        let start = |world: &mut World, host, stored| {
            world.start_changed(host, |setup| {
                (setup.config.seeds, setup.stored_seeds) = (seed_list(&join), stored);
            });
        };
        join.into_iter().filter(|host| *host != 0).for_each(|host| start(&mut world, host, None));
        world.pass(lag);
        start(&mut world, 0, Some(alone));
        recovers(&mut world, join[2] + 1, T * 8);
    }
}

#[test]
//= docs/protocol.md#vw-14
#[ignore = "slow, so .ci/run runs it"]
fn a_rolling_restart_ends_no_other_turn() {
    for (seed, [first, next]) in pairs(0..short_or_full(3, 20), [[0, 1], [2, 0]]) {
        let mut world = begin(Scenario { roles: 4, ..plain(seed, 4, 3) });
        let owns =
            |world: &World| world.view(3).roles().iter().any(|role| role.member() == Some(world.id(3)));
        world.wait(T * 10, |world| world.is_whole(4) && owns(world));
        world.inflict(Fault::Leave { host: first });
        world.pass(T * 2);
        world.inflict(Fault::Start { host: first });
        world.wait(T * 5, |world| world.has_lease(first));
        let lease = world.on(3).node().lease().map(|lease| lease.number);
        world.inflict(Fault::Leave { host: next });
        world.wait(T, |world| !world.on(next).is_up());
        world.pass(T);
        assert_eq!(world.on(3).node().lease().map(|lease| lease.number), lease, "seed {seed}");
    }
}
