//! Tests each row of "Network cuts" in `docs/guarantees.md`.
//!
//! Each test cuts links, and checks how soon members are removed or recover. A member may act only
//! while a majority renews its *lease*. The first hosts are the *seeds* (voters), and host 0 is the
//! coordinator (leader). T is the member timeout.

use super::case::{Cut, T};
use crate::cluster::{all_told, formed};
use crate::*;

const MEMBERS: usize = 6;
// From the lowest up, the bits cut UDP and TCP from a host, and then UDP and TCP to it.
const OUTBOUND: u8 = 0b0011;
const INBOUND: u8 = 0b1100;
const ROUND_TRIPS: Duration = millis(20);

/// Returns clusters with three seeds, each at another phase of the heartbeats.
fn worlds() -> impl Iterator<Item = World> {
    (0..).zip(super::phases()).map(|(seed, phase)| {
        let mut world = formed(seed, MEMBERS, 3);
        world.pass(T * 2 + phase);
        world
    })
}

fn all_but(hosts: &[Host]) -> Vec<Host> {
    (0..MEMBERS).filter(|host| !hosts.contains(host)).collect()
}

fn cut(world: &mut World, hosts: &[Host], others: &[Host], kind: u8) {
    let cuts = pairs(hosts, others).flat_map(|(host, other)| Cut::between(*host, *other, kind));
    cuts.for_each(|cut| world.inflict(cut.fault()));
}

fn assert_removed_within(kind: u8, bound: Duration) {
    for hosts in sample([&[0][..], &[2], &[4], &[0, 5], &[3, 4]]) {
        for mut world in worlds() {
            let others = all_but(hosts);
            cut(&mut world, hosts, &others, kind);
            world.pass(T);
            assert!(hosts.iter().all(|host| !world.on(*host).may_act(world.now())), "{hosts:?}");
            // `see(hosts, n)` holds once each of these hosts lists `n` members.
            world.wait(bound - T + ROUND_TRIPS, |world| world.see(others.iter().copied(), others.len()));
            assert!(others.iter().all(|host| world.has_lease(*host)), "{hosts:?}");
        }
    }
}

#[test]
fn unheard_members_are_removed_in_time() {
    assert_removed_within(Cut::EVERYTHING, T * 5 / 4);
    assert_removed_within(OUTBOUND, T * 5 / 4);
}

#[test]
//= docs/protocol.md#vw-26
fn deaf_members_are_removed_in_time() {
    assert_removed_within(INBOUND, T * 9 / 4);
}

#[test]
//= docs/protocol.md#vw-21
fn one_removal_does_not_delay_the_next() {
    let deafen: fn(&mut World, Host) = |world, host| cut(world, &[host], &all_but(&[host]), INBOUND);
    let hang: fn(&mut World, Host) = |world, host| world.inflict(Fault::Sick { host, sick: true });
    for (fail, bound) in [(deafen, T * 9 / 4), (hang, T * 5 / 2)] {
        for mut world in worlds() {
            fail(&mut world, 4);
            world.pass(T * 3 / 4);
            fail(&mut world, 5);
            world.wait(bound + ROUND_TRIPS, |world| world.see(0..4, 4));
        }
    }
}

#[test]
//= docs/protocol.md#vw-26
fn a_member_that_hears_again_regains_its_lease() {
    for hosts in sample([&[0][..], &[4], &[0, 1]]) {
        for mut world in worlds() {
            hosts.iter().for_each(|host| cut(&mut world, &[*host], &all_but(&[*host]), INBOUND));
            world.pass(T * 3 / 2);
            world.inflict(Fault::Heal);
            world.wait(T * 2 / 5 + ROUND_TRIPS, |world| world.is_whole(MEMBERS));
            world.pass(T * 3);
            assert!(world.is_whole(MEMBERS));
        }
    }
}

#[test]
fn a_member_without_seeds_loses_its_lease() {
    for kind in sample([INBOUND, OUTBOUND, Cut::EVERYTHING]) {
        for mut world in worlds() {
            cut(&mut world, &[4], &[0, 1, 2], kind);
            for _ in 0..4 {
                world.pass(T);
                assert!((0..MEMBERS).all(|host| world.on(host).may_act(world.now()) == (host != 4)));
            }
        }
    }
}

#[test]
fn partial_cuts_end_no_lease() {
    let one_seed = [INBOUND, OUTBOUND, Cut::EVERYTHING].map(|kind| (vec![0], kind));
    let one_channel = [0b0101, 0b1010].map(|kind| (all_but(&[4]), kind));
    for (others, kind) in sample(one_seed.into_iter().chain(one_channel)) {
        for mut world in worlds() {
            cut(&mut world, &[4], &others, kind);
            world.pass(T * 5);
            assert!(world.is_whole(MEMBERS) && all_told!(LeaseEnded) == 0, "{kind:04b} to {others:?}");
        }
    }
}
