//! Tests that a member which loses only TCP or only UDP keeps working over the other.
//!
//! GMS normally sends heartbeats over UDP, and consensus messages (`frames`) over TCP. If one
//! fails, the other carries its traffic, and the status must name the broken one. Meanwhile one
//! member holds a distributed lock, and must never lose it.
//!
//! *Seeds* are the voting members. T is the member timeout.

use gms_core::engine::Command;

use super::case::{Cluster, Cut, T, turn};
use crate::*;

fn warnings(world: &World, host: Host) -> Vec<String> {
    let process = world.up().find(|process| process.host() == host).expect("the host is up");
    process.node().channel_warnings().iter().map(ToString::to_string).collect()
}

fn warning(fails: &str, member: Host, works: &str) -> String {
    format!("{fails} does not work between this member and m{member}, so they use only {works}")
}

/// Tags that make a member's record larger than 2 KB, so that it needs several datagrams.
fn large_tags() -> Command {
    Command::SetTags((0..16).map(|n| (format!("tag{n}"), "x".repeat(128))).collect())
}

fn finished_runs(world: &World) -> u64 {
    let record = world.up().next().and_then(|process| process.view()?.role_mark("client-job"));
    record.and_then(|record| record.progress).map_or_default(|progress| progress.finished)
}

/// Runs for `span`, in which the lock's holder and fencing token (`turn`) must not change.
fn keep_turn(world: &mut World, span: Duration, case: impl std::fmt::Debug) {
    let before = turn(world);
    let has_ended = world.run_until(world.now() + span, |world| turn(world) != before);
    assert!(before.is_some() && !has_ended, "{case:?}: {:?}", world.violation());
    assert_eq!(world.violation(), None, "{case:?}");
}

/// Repairs the network, and checks that the extra frames and the warnings stop.
fn heal(world: &mut World, members: usize) {
    world.inflict(Fault::Heal);
    world.run_for(T * 3);
    let frames = world.metrics().frames;
    keep_turn(world, T * 3, "after healing");
    assert_eq!(world.metrics().frames, frames);
    assert!((0..members).all(|host| warnings(world, host).is_empty()));
}

#[test]
//= docs/protocol.md#wr-13
#[ignore = "slow, so .ci/run runs it"]
fn a_service_and_a_schedule_go_on_while_connections_hang() {
    for cluster in Cluster::with_each_owner(4, 3) {
        let (mut world, host) = (cluster.start(), cluster.owner);
        world.inflict(Fault::Client { host, takes: Takes::Job, hold: None });
        assert!(world.run_until(world.now() + T * 30, |world| finished_runs(world) > 0));
        let before = finished_runs(&world);
        world.inflict(Fault::Streams { host, mode: StreamMode::Hang });
        keep_turn(&mut world, T * 20, cluster);
        assert!(finished_runs(&world) > before + 1, "{cluster:?}");
    }
}

#[test]
//= docs/protocol.md#wr-13
#[ignore = "slow, so .ci/run runs it"]
fn status_gets_its_answers_while_connections_hang() {
    for cluster in Cluster::with_each_owner(3, 3) {
        let mut world = cluster.start();
        world.run_for(T * 3);
        world.inflict(Fault::Streams { host: cluster.owner, mode: StreamMode::Hang });
        for host in 0..3 {
            let (local, survey) = world.survey(host).expect("the host is up");
            let problems = local.health(&survey).problems;
            assert!(problems.iter().all(|it| it.kind != "member_unreachable"), "m{host}: {problems:?}");
        }
    }
}

#[test]
//= docs/protocol.md#wr-13
#[ignore = "slow, so .ci/run runs it"]
fn a_seed_without_streams_votes_for_one_that_restarted() {
    for cluster in Cluster::with_each_owner(3, 3) {
        for (cut, restarted) in pairs(0..3, 0..3).filter(|(cut, host)| host != cut && *host != cluster.owner)
        {
            let case = cluster.cut(Cut::streams_of(cut, 3));
            let mut world = case.begin(Duration::ZERO);
            world.inflict(Fault::Restart { host: restarted, elsewhere: false });
            keep_turn(&mut world, T * 7, (&case, restarted));
            assert!(world.is_in_one_view(3), "{case:?}, m{restarted}");
            for host in (0..3).filter(|host| *host != cut) {
                assert_eq!(warnings(&world, host), [warning("TCP", cut, "UDP")], "{case:?}, m{restarted}");
            }
        }
    }
}

#[test]
//= docs/protocol.md#wr-13
#[ignore = "slow, so .ci/run runs it"]
fn the_only_candidate_has_no_streams_and_a_large_record() {
    for cluster in Cluster::with_each_owner(4, 3).take(2) {
        for host in (0..4).filter(|host| *host != cluster.owner) {
            let case = cluster.cut(Cut::streams_of(host, 4));
            let mut world = case.begin(Duration::ZERO);
            world.command_on(host, large_tags());
            world.inflict(Fault::Client { host, takes: Takes::Role, hold: Some(T * 60) });
            let works =
                |world: &World| world.look().truth.client_work().iter().any(|work| work.began <= world.now());
            assert!(world.run_until(world.now() + T * 3, works), "{case:?}");
            keep_turn(&mut world, T * 3, &case);
            let all = world.look().truth.client_work();
            assert!(matches!(all, [work] if work.ends > world.now()), "{case:?}");
        }
    }
}

#[test]
//= docs/protocol.md#wr-13
#[ignore = "slow, so .ci/run runs it"]
fn a_failed_watch_shows_cut_streams_in_a_quiet_cluster() {
    let cluster = Cluster::with_each_owner(5, 3).next().unwrap();
    let mut world = cluster.start();
    world.inflict(Fault::Streams { host: 4, mode: StreamMode::Hang });
    // The simulated network has no keepalive that would end the watches.
    world.each([4, 0], |host| Fault::DropWatches { host, on: true });
    world.inflict(Fault::Forget { host: 4 });
    keep_turn(&mut world, T * 4, cluster);
    for seed in 0..3 {
        assert_eq!(warnings(&world, seed), [warning("TCP", 4, "UDP")]);
    }
    heal(&mut world, 5);
}

#[test]
//= docs/protocol.md#wr-14
#[ignore = "slow, so .ci/run runs it"]
fn an_owner_without_datagrams_keeps_enough_lease() {
    for (cluster, kind) in pairs(Cluster::with_each_owner(4, 3), [0b0001, 0b0100, 0b0101]) {
        let host = cluster.owner;
        let cuts = (0..4).filter(|other| *other != host).flat_map(|other| Cut::between(host, other, kind));
        let case = cluster.cut(cuts);
        let mut world = case.begin(T * u32::from(kind) / 30);
        let mut until = world.processes()[host].lease_until();
        world.run_until(world.now() + T * 4, |world| {
            // `gms lead` tells its program to stop when T/5 is left.
            assert!(until.since(world.now()) > T / 5, "{case:?}");
            until = world.processes()[host].lease_until();
            false
        });
        assert_eq!(warnings(&world, (host + 1) % 4), [warning("UDP", host, "TCP")], "{case:?}");
        assert!(world.is_in_one_view(4), "{case:?}");
        heal(&mut world, 4);
    }
}

#[test]
//= docs/protocol.md#wr-14
fn founders_without_datagrams_warn_from_their_first_lease() {
    let mut world = cluster::empty(Scenario { rejoin: true, ..cluster::plain(1, 3, 3) });
    for (a, b) in [(0, 1), (0, 2), (1, 2)] {
        Cut::between(a, b, 0b0101).for_each(|cut| world.inflict(cut.fault()));
    }
    world.each(0..3, |host| Fault::Start { host });
    assert!(world.run_until(world.now() + T * 10, |world| world.is_whole(3)));
    let is_silent = |world: &World| (0..3).any(|host| warnings(world, host).len() != 2);
    assert!(!is_silent(&world) && !world.run_until(world.now() + T * 3, is_silent));
    world.inflict(Fault::Heal);
    world.run_for(T * 2);
    assert!((0..3).all(|host| warnings(&world, host).is_empty()));
}

#[test]
//= docs/protocol.md#vw-25
#[ignore = "slow, so .ci/run runs it"]
fn a_record_that_no_channel_carries_costs_only_the_role_that_needs_it() {
    let cluster = Cluster::with_each_owner(4, 3).nth(3).unwrap();
    let mut world = cluster.start();
    world.command_on(3, large_tags());
    world.inflict(Fault::Client { host: 3, takes: Takes::Job, hold: None });
    let has_owner = |world: &World| {
        world.processes()[0].view().and_then(|view| view.role("client-job")?.member()).is_some()
    };
    assert!(world.run_until(world.now() + T * 30, |world| finished_runs(world) > 0 && has_owner(world)));
    let link = Link { mtu: Some(1_000), streams: StreamMode::Hang, ..Link::default() };
    (0..3).for_each(|to| world.inflict(Fault::Link { from: 3, to, link: link.clone() }));
    keep_turn(&mut world, T * 8, cluster);
    assert!(!has_owner(&world));
}
