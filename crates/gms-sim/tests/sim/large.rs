//! Tests clusters of more than 128 members, whose voters must not be flooded by the others.
//!
//! At this size, a member sends heartbeats only to the *seeds* (voting members) and to a few
//! neighbours in the monitoring ring. The seeds' acks renew its lease, and without them
//! it reports `Isolated`. The tests bound the traffic, and check that stalled seeds or mass
//! failures hide no death.
//!
//! The *view* is the member list, and T is the member timeout. `all_told` counts an event on all
//! hosts.

use std::ops::Range;

use crate::cluster::{REMOVAL, T, all_told, begin, clear_log, datagrams_in, formed, plain};
use crate::*;

const MEMBERS: usize = 135;
const SEEDS: Range<Host> = 0..3;

#[test]
//= docs/protocol.md#lv-10
#[ignore = "slow, so .ci/run runs it"]
fn seeds_answer_heartbeats_and_send_no_more_for_it() {
    let mut world = formed(1, MEMBERS, 3);
    world.pass(T);
    let sent = datagrams_in(&mut world, T);
    assert!(sent <= 5 * 9 * MEMBERS as u64, "{sent} datagrams in five intervals");
    // Seeds must ack at once. An ack that waited for their next heartbeat would leave as little
    // as 0.6 T of the lease.
    world.each(SEEDS, |host| Fault::Stop { host });
    world.pass(T * 78 / 100);
    assert_eq!(all_told!(Isolated), 0);
}

#[test]
//= docs/protocol.md#lv-10
#[ignore = "slow, so .ci/run runs it"]
fn a_lossy_network_costs_nobody_the_lease() {
    for seed in 0..short_or_full(1, 3) {
        let mut world = formed(seed, MEMBERS, 3);
        world.inflict(Fault::Loss { share: 0.1 });
        world.pass(T * short_or_full(3, 20));
        assert_eq!(all_told!(Isolated) + all_told!(ViewInstalled), 0, "seed {seed}");
    }
}

#[test]
//= docs/protocol.md#lv-8
//= docs/protocol.md#lv-11
#[ignore = "slow, so .ci/run runs it"]
fn stalled_seeds_come_back_to_a_quiet_cluster() {
    let mut world = formed(2, MEMBERS, 3);
    let idle = datagrams_in(&mut world, T);
    world.each(SEEDS, |host| Fault::Stop { host });
    world.inflict(Fault::Down { host: 50 });
    let most = (0..3).map(|_| datagrams_in(&mut world, T)).max().unwrap();
    assert!(most < idle, "{most} datagrams in T without the seeds, and {idle} with them");
    world.each(SEEDS, |host| Fault::Continue { host });
    world.wait(T + REMOVAL, |world| world.see(SEEDS, MEMBERS - 1));
    world.pass(T);
    assert!((0..MEMBERS).all(|host| host == 50 || world.has_lease(host)));
    let checks = all_told!(FinalCheckStarted);
    assert!(checks <= 3, "{checks} final checks for one lost host");
}

#[test]
//= docs/protocol.md#lv-11
#[ignore = "slow, so .ci/run runs it"]
fn seeds_that_keep_stalling_still_remove_a_lost_host() {
    let mut world = formed(3, MEMBERS, 3);
    world.inflict(Fault::Down { host: 50 });
    for _ in 0..5 {
        world.each(SEEDS, |host| Fault::Stop { host });
        world.pass(T * 11 / 10);
        world.each(SEEDS, |host| Fault::Continue { host });
        world.pass(T * 9 / 10);
    }
    assert!(world.see(SEEDS, MEMBERS - 1));
}

#[test]
//= docs/protocol.md#lv-12
fn many_deaths_at_once_wait_for_no_silence() {
    let mut world = formed(4, MEMBERS, 3);
    let victims = (5..MEMBERS).step_by(10);
    world.each(victims.clone(), |host| Fault::Crash { host });
    world.wait(T / 10, |world| world.is_whole(MEMBERS - victims.len()));
}

/// The hosts of the non-voters, in ring order.
fn ring(world: &World) -> Vec<Host> {
    let mut hosts: Vec<Host> = (SEEDS.end..MEMBERS).collect();
    hosts.sort_by_key(|host| world.view(0).place(&world.id(*host)));
    hosts
}

#[test]
//= docs/protocol.md#lv-12
#[ignore = "slow, so .ci/run runs it"]
fn a_hundred_dead_neighbours_leave_in_one_view() {
    let delay = Duration::from_millis(1);
    let mut world = begin(Scenario { network: delayed(delay), ..plain(5, MEMBERS, 3) });
    world.pass(T);
    let (victims, before) = (ring(&world).into_iter().skip(10).take(100), world.view(0).number());
    world.each(victims, |host| Fault::Crash { host });
    // One after the other, they would take two round trips each.
    world.wait(delay * 60, |world| world.is_whole(MEMBERS - 100));
    assert_eq!(world.view(0).number(), before + 1);
}

#[test]
//= docs/protocol.md#fd-33
#[ignore = "slow, so .ci/run runs it"]
fn further_deaths_hold_a_removal_up_only_briefly() {
    let mut world = formed(6, MEMBERS, 3);
    world.pass(T);
    let victims: Vec<Host> = ring(&world).into_iter().step_by(2).take(25).collect();
    for &host in &victims {
        world.inflict(Fault::Crash { host });
        world.pass(Duration::from_millis(8));
    }
    assert!(victims[..10].iter().all(|host| !world.view(0).contains(&world.id(*host))));
}

/// The checker also probes those between the dead. Some live, some are stopped for a moment, and
/// some refuse connections.
#[test]
//= docs/protocol.md#lv-12
#[ignore = "slow, so .ci/run runs it"]
fn the_living_among_dead_neighbours_stay() {
    Sweep { fixed: 0..short_or_full(1, 12), percent: 2 }.run(|seed| {
        let mut rng = Rng::with_seed(seed);
        let network = Link { duplicate: 0.05, reorder: 0.1, ..Link::default() };
        let mut world = begin(Scenario { network, ..plain(seed, MEMBERS, 3) });
        world.pass(T);
        let (living, dead): (Vec<_>, Vec<_>) = ring(&world).into_iter().partition(|_| rng.u8(..5) == 0);
        let stopped = || living.iter().copied().step_by(3);
        world.each(stopped(), |host| Fault::Stop { host });
        let refusing = living.iter().copied().skip(1).step_by(3);
        world.each(refusing, |host| Fault::Streams { host, mode: StreamMode::Refuse });
        world.each(dead, |host| Fault::Crash { host });
        world.pass(T / 4);
        world.each(stopped(), |host| Fault::Continue { host });
        world.inflict(Fault::Heal);
        world.wait(T * 2, |world| world.is_whole(SEEDS.len() + living.len()));
    });
}

/// Seeds and others stall and die in turn. Each death must be found in time, and no invariant may
/// break.
#[test]
#[ignore = "slow, so .ci/run runs it"]
fn stalls_hide_no_death() {
    Sweep { fixed: 0..short_or_full(1, 6), percent: 2 }.run(|seed| {
        let mut rng = Rng::with_seed(seed);
        let mut world = begin(Scenario { rejoin: true, ..plain(seed, MEMBERS, 3) });
        for (round, victim) in rng.choose_multiple(3..MEMBERS, short_or_full(1, 4)).into_iter().enumerate() {
            let stalled = rng.choose_multiple(SEEDS, rng.clone().usize(1..=3));
            world.each(stalled.clone(), |host| Fault::Stop { host });
            world.pass(T * rng.u32(..15) / 10);
            world.inflict(Fault::Crash { host: victim });
            world.pass(T * rng.u32(..15) / 10);
            world.each(stalled, |host| Fault::Continue { host });
            world.wait(T * 5, |world| world.is_whole(MEMBERS - 1 - round));
            clear_log();
        }
    });
}
