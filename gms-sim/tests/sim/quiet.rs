//! Tests the speed, the cost and the false alarms of the early warning. A member reports a peer as
//! *quiet* when its heartbeat is late and it answers no ping. That removes nobody.

use crate::cluster::{all_told, begin, clear_log, datagrams_in, empty, events, plain, told};
use crate::*;

/// A running cluster with three voters. The member timeout T is 5 s, with a heartbeat every second.
fn cluster(members: usize, network: Link) -> World {
    let mut world = begin(Scenario { member_timeout: T, network, ..plain(1, members, 3) });
    world.pass(T);
    world
}

/// Takes the last host down, and asserts that all others warn of it within `limit`.
#[track_caller]
fn assert_all_warn(world: &mut World, members: usize, limit: Duration) {
    let lost = members - 1;
    clear_log();
    world.inflict(Fault::Down { host: lost });
    world.pass(limit + millis(10));
    for host in 0..lost {
        let said: Vec<String> = events(host).iter().map(ToString::to_string).collect();
        assert_eq!(said, [format!("m{lost} is quiet")], "m{host}");
    }
}

#[test]
//= docs/protocol.md#fd-36
fn every_survivor_warns_of_a_lost_host() {
    for (members, limit) in [(3, 1_500), (32, 1_500), (40, 3_500)] {
        assert_all_warn(&mut cluster(members, Link::default()), members, millis(limit));
    }
}

#[test]
fn members_that_connect_gradually_warn_too() {
    let mut world = empty(Scenario { member_timeout: T, ..plain(1, 3, 3) });
    world.charge_handshakes(millis(1));
    world.each(0..3, |host| Fault::Start { host });
    world.wait(T * 4, |world| world.is_whole(3));
    world.each(3..32, |host| Fault::Start { host });
    world.wait(T, |world| world.is_whole(32));
    world.pass(seconds(19));
    // `all_told` counts the events of one kind on all hosts, and `told` on one.
    assert_eq!(all_told("Quiet"), 0);
    assert_all_warn(&mut world, 32, millis(1_500));
}

#[test]
fn a_sound_cluster_sends_only_heartbeats() {
    let mut world = cluster(10, delayed(millis(40)));
    // Ten members, nine peers each, twenty heartbeats.
    assert_eq!(datagrams_in(&mut world, seconds(20)), 10 * 9 * 20);
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn five_percent_loss_seldom_causes_a_warning() {
    let member_hours = short_or_full(3, 100);
    let mut world = cluster(10, Link { loss: 0.05, ..Link::default() });
    world.pass(seconds(360 * member_hours));
    let warnings = all_told("Quiet") as u64;
    println!("{warnings} false warnings in {member_hours} member-hours");
    assert!(warnings < member_hours, "{warnings}");
}

#[test]
fn a_brief_cut_blames_only_its_host() {
    let mut world = cluster(5, Link::default());
    world.cut(4, 0..4);
    world.pass(seconds(2));
    world.inflict(Fault::Heal);
    world.pass(T * 6);
    assert_eq!([told(4, "Quiet"), all_told("Quiet"), all_told("HeardAgain")], [0, 4, 4]);
    assert_eq!(all_told("LinkDegraded"), 0);
}
