//! Tests the speed, the cost and the false alarms of the early warning. A member reports a peer as
//! *quiet* when its heartbeat is late and it answers no ping. That removes nobody.

use crate::cluster::{all_told, begin, clear_log, datagrams_in, empty, events, plain, told};
use crate::*;

/// A running cluster with three voters. The member timeout T is 5 s, with a heartbeat every second.
fn cluster(members: usize, network: Link) -> World {
    let mut world = begin(Scenario { member_timeout: T, network, ..plain(1, members, 3) });
    // The voters of a large view send no requests just after it has formed.
    world.pass(if members > 128 { T * 4 } else { T });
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
    for (members, limit) in sample([(3, 1_500), (32, 1_500), (33, 1_500), (129, 1_500)]) {
        assert_all_warn(&mut cluster(members, Link::default()), members, millis(limit));
    }
}

#[test]
fn members_that_need_handshakes_warn_too() {
    let mut world = empty(Scenario { member_timeout: T, ..plain(1, 3, 3) });
    world.charge_handshakes(millis(1));
    world.each(0..3, |host| Fault::Start { host });
    world.wait(T * 4, |world| world.is_whole(3));
    world.each(3..32, |host| Fault::Start { host });
    world.wait(T, |world| world.is_whole(32));
    world.pass(seconds(2));
    // `all_told` counts the events of one kind on all hosts, and `told` on one.
    assert_eq!(all_told!(Quiet), 0);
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
    let warnings = all_told!(Quiet) as u64;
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
    assert_eq!([told!(4, Quiet), all_told!(Quiet), all_told!(HeardAgain)], [0, 4, 4]);
    assert_eq!(all_told!(LinkDegraded), 0);
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn twenty_percent_loss_seldom_causes_a_warning() {
    let mut world = cluster(10, Link::default());
    world.inflict(Fault::Loss { share: 0.2 });
    let seconds_run = short_or_full(1_200, 12_000);
    world.pass(seconds(seconds_run));
    // Four requests would fail for one of 300 heartbeats.
    let (warnings, with_four) = (all_told!(Quiet) as u64, 90 * seconds_run / 300);
    println!("{warnings} false warnings in {seconds_run} s");
    assert!(warnings * 20 < with_four, "{warnings}");
}

/// The sizes at which the voters' lists are tested.
fn sparse_sizes() -> Vec<usize> {
    short_or_full(vec![40], vec![33, 100, 300, 1024])
}

#[test]
//= docs/protocol.md#fd-38
fn all_are_warned_of_any_loss_at_a_bounded_cost() {
    for n in sparse_sizes() {
        // The coordinator, one host, a third and nine tenths.
        for lost in sample([0..1, n - 1..n, n - n / 3..n, n / 10 + 1..n]) {
            let mut world = cluster(n, Link::default());
            let idle = datagrams_in(&mut world, seconds(1));
            world.each(lost.clone(), |host| Fault::Down { host });
            let mut tenths = Vec::from_iter((0..20).map(|_| datagrams_in(&mut world, millis(100))));
            assert_eq!(all_told!(Quiet), lost.len() * (n - lost.len()), "{lost:?} of {n}");
            tenths.extend((0..10).map(|_| datagrams_in(&mut world, millis(100))));
            let added = tenths.windows(10).map(|second| second.iter().sum::<u64>()).max().unwrap() - idle;
            assert!(added <= 3 * 10 * n as u64, "{added} more datagrams in a second for {lost:?} of {n}");
            if lost.len() == 1 {
                world.wait(T, |world| world.see(1..n - 1, n - 1));
                assert_eq!(all_told!(HeardAgain), 0);
            }
        }
    }
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn lists_stay_true_at_twenty_percent_loss() {
    for n in sparse_sizes() {
        let mut world = cluster(n, Link::default());
        world.inflict(Fault::Loss { share: 0.2 });
        world.pass(seconds(short_or_full(120, 600)));
        // One member in 125 loses all three copies of a correction. If a second voter then errs about the
        // same peer, it warns briefly. A list that most voters got wrong would reach all members.
        assert!(all_told!(Quiet) * 50 < n, "{} false warnings among {n}", all_told!(Quiet));
        // A few members in 10 000 miss every copy of two voters' lists. Among 1024, one loss is too small
        // a sample to tell that from the limit. In a smaller cluster, the limit allows no miss at all.
        let losses = if n > 1_000 { 5 } else { 1 };
        let (mut warned, mut survivors) = (0, 0);
        for lost in (n - losses..n).rev() {
            clear_log();
            world.inflict(Fault::Down { host: lost });
            world.pass(seconds(2));
            warned += all_told!(Quiet);
            survivors += lost;
            // The next loss follows the removal, at another moment of the heartbeat interval.
            world.pass(T * 2 + millis(200));
        }
        println!("{warned} of {survivors} warnings came in time among {n}");
        assert!(warned * 1_000 >= survivors * 999, "{warned} of {survivors} among {n}");
    }
}

#[test]
fn a_healed_partition_warns_nobody_of_its_own_side() {
    let mut world = cluster(40, Link::default());
    world.inflict(Fault::Partition { groups: vec![(0..30).collect(), (30..40).collect()] });
    world.pass(millis(2_500));
    world.inflict(Fault::Heal);
    world.pass(T * 2);
    assert_eq!([all_told!(Quiet), all_told!(HeardAgain)], [30 * 10; 2]);
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_warning_outlasts_a_change_of_layout() {
    for (members, change) in sample([(32, Fault::Start { host: 32 }), (33, Fault::Leave { host: 10 })]) {
        let mut world = cluster(members, Link::default());
        assert_all_warn(&mut world, members, millis(1_500));
        world.inflict(change);
        world.pass(T * 2);
        assert_eq!(all_told!(HeardAgain), 0, "among {members}");
    }
}

#[test]
//= docs/protocol.md#fd-39
#[ignore = "slow, so .ci/run runs it"]
fn a_followed_member_needs_no_voter() {
    for (phase, voters_down) in [(0, 0), (1, 0), (2, 0), (0, 3), (1, 3), (2, 3)] {
        let mut world = cluster(40, Link::default());
        world.follow_list_on(20);
        world.each(0..voters_down, |host| Fault::Down { host });
        world.pass(T * 2 + seconds(phase));
        clear_log();
        world.cut(20, [5, 21, 35]);
        world.pass(millis(3_510));
        assert_eq!(told!(20, Quiet), 3);
        let rows = world.on(20).status(world.now()).members;
        assert!(rows.iter().any(|row| row.member.name == "m35" && row.silent_for > seconds(3)));
        world.inflict(Fault::Heal);
        world.pass(millis(3_510));
        assert_eq!([told!(20, Quiet), told!(20, HeardAgain)], [3, 3 + voters_down]);
    }
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_pair_of_followed_members_shares_its_polls() {
    let mut world = cluster(40, Link::default());
    (0..40).for_each(|host| world.follow_list_on(host));
    world.pass(T * 2);
    // As if each sent all heartbeats to the voters and six neighbours, and every third to the rest.
    let round = 3 * 39 + 37 * (3 + 6 + 30 / 3);
    let sent = datagrams_in(&mut world, seconds(12));
    assert!(sent <= 12 * round && all_told!(Quiet) == 0, "{sent}");
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_warning_outlasts_the_voters() {
    let mut world = cluster(40, Link::default());
    assert_all_warn(&mut world, 40, millis(1_500));
    world.each(0..3, |host| Fault::Down { host });
    world.pass(T * 3);
    assert_eq!(all_told!(HeardAgain), 0);
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn slow_members_of_a_growing_cluster_get_no_requests() {
    let mut world = cluster(129, Link::default());
    world.each(129..145, |host| Fault::Start { host });
    world.wait(T, |world| world.is_whole(145));
    world.pass(seconds(1));
    let idle = datagrams_in(&mut world, seconds(2));
    world.each(10..60, |host| Fault::Stop { host });
    let sent = datagrams_in(&mut world, seconds(2));
    assert!(sent < idle && all_told!(Quiet) == 0, "{sent} datagrams after {idle}");
    // Three missed heartbeats still count.
    world.pass(seconds(3));
    assert_eq!(told!(100, Quiet), 50);
}
