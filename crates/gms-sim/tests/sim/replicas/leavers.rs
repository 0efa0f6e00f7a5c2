//! Tests that followers avoid a leaver before any view shows its leave. T is the member timeout.

use super::*;
use crate::cluster::{datagrams_in, empty};

const INTERVAL: Duration = Duration::from_millis(200);
/// Time enough for a datagram.
const AT_ONCE: Duration = Duration::from_millis(10);

#[derive(Clone, Copy, PartialEq, Debug)]
enum Kind {
    MembersOnly,
    Jobs,
    /// With jobs, over a transport that needs handshakes.
    Quic,
}

/// Returns a cluster whose first three hosts vote. A program follows the last host.
fn followed(seed: u64, members: usize, kind: Kind) -> World {
    let mut world = if kind == Kind::MembersOnly {
        World::new(site(seed, 3, vec![BY_COMMAND, Fault::MembersOnly]), Vec::new()).expect("it is valid")
    } else {
        let mut world = empty(Scenario { roles: 1, rejoin: true, ..plain(seed, 3, 3) });
        if kind == Kind::Quic {
            world.charge_handshakes(Duration::from_micros(100));
        }
        world.each(0..3, |host| Fault::Start { host });
        world
    };
    world.pass(T * 2);
    // One by one, so that the ring has the order of the hosts.
    for host in 3..members {
        world.inflict(Fault::Start { host });
        world.wait(T * 2, |world| world.on(host).view().is_some());
    }
    world.follow_list_on(members - 1);
    // Polls open their connections gradually.
    world.pass(if kind == Kind::Quic { T * 6 } else { T * 2 } + INTERVAL * (seed % 7) as u32 / 7);
    assert_eq!(world.serving_on(members - 1).len(), members);
    world
}

fn lose_coordinator(world: &mut World) {
    let host = (0..3).find(|host| world.id(*host) == world.view(0).coordinator().id).expect("it votes");
    world.inflict(Fault::Down { host });
}

/// Asserts that a leaver is out of service within `limit`, stays so, and takes no other host along.
#[track_caller]
fn is_avoided(world: &mut World, members: usize, limit: Duration) {
    let (leaver, follower) = (members / 2, members - 1);
    lose_coordinator(world);
    world.inflict(Fault::Leave { host: leaver });
    world.wait(limit, |world| !world.serving_on(follower).contains(&leaver));
    assert_eq!(world.view(follower).len(), members);
    let is_wrong = |world: &World| {
        (3..members).any(|host| world.serving_on(follower).contains(&host) == (host == leaver))
    };
    assert!(!world.run_until(world.now() + T * 3, is_wrong), "seed {}", world.scenario().seed);
    assert_eq!(world.violation(), None);
    assert!(world.with_engine(follower, |engine, _| engine.node().shown().leaving.len() <= 1));
    world.pass(T * 3);
    assert_eq!(world.with_engine(follower, |engine, _| engine.node().shown().leaving.clone()), []);
}

//= docs/protocol.md#fd-44
#[test]
fn a_leaver_stops_serving_without_a_view() {
    let kinds = [Kind::MembersOnly, Kind::Jobs, Kind::Quic];
    for (seed, kind) in pairs(0..short_or_full(1, 20), kinds) {
        let members = short_or_full(7, 16);
        let mut world = followed(seed, members, kind);
        world.inflict(Fault::Links { link: Link { duplicate: 0.3, reorder: 0.3, ..Link::default() } });
        is_avoided(&mut world, members, AT_ONCE);
    }
}

//= docs/protocol.md#fd-44
#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_leaver_tells_those_that_poll_it() {
    for (seed, kind) in pairs(0..short_or_full(1, 5), [Kind::MembersOnly, Kind::Quic]) {
        is_avoided(&mut followed(seed, 36, kind), 36, AT_ONCE);
    }
}

/// Returns a large view, in which the first hosts vote.
fn large() -> World {
    let mut world = cluster::formed(1, 135, 3);
    world.follow_list_on(134);
    world.pass(T);
    world
}

//= docs/protocol.md#fd-44
#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_lone_leaver_tells_a_large_view_with_its_second_round() {
    is_avoided(&mut large(), 135, INTERVAL + AT_ONCE);
}

//= docs/protocol.md#fd-44
#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_crowd_of_leavers_does_not_tell_all() {
    let mut world = large();
    let idle = datagrams_in(&mut world, T / 2);
    lose_coordinator(&mut world);
    world.each(3..134, |host| Fault::Leave { host });
    let sent = datagrams_in(&mut world, T / 2);
    assert!(sent < idle * 3, "{sent} datagrams, and {idle} before");
}

/// Returns six members without a majority, so that no view replaces a restarted one. Host 5 is followed.
fn without_majority(seed: u64) -> World {
    let mut world = followed(seed, 6, Kind::Jobs);
    world.each(0..2, |host| Fault::Down { host });
    world.pass(T * 2);
    world
}

//= docs/protocol.md#fd-44
#[test]
fn a_leaver_serves_again_once_its_process_is_back() {
    for (seed, times_out) in pairs(0..short_or_full(1, 20), [false, true]) {
        let mut world = without_majority(seed);
        world.inflict(Fault::Leave { host: 3 });
        world.wait(AT_ONCE, |world| !world.serving_on(5).contains(&3));
        if times_out {
            world.wait(T * 2, |world| !world.on(3).is_up());
        }
        world.inflict(Fault::Crash { host: 3 });
        world.inflict(Fault::Start { host: 3 });
        world.wait(T / 2, |world| world.serving_on(5).contains(&3));
        assert!(!world.run_until(world.now() + T * 3, |world| !world.serving_on(5).contains(&3)));
    }
}

//= docs/protocol.md#fd-44
#[test]
fn a_late_heartbeat_of_a_leaver_spares_its_successor() {
    for seed in 0..short_or_full(1, 20) {
        let mut world = without_majority(seed);
        world.inflict(Fault::Link { from: 3, to: 5, link: delayed(T / 2) });
        world.inflict(Fault::Leave { host: 3 });
        world.pass(AT_ONCE);
        world.inflict(Fault::Link { from: 3, to: 5, link: Link::default() });
        world.inflict(Fault::Crash { host: 3 });
        world.inflict(Fault::Start { host: 3 });
        let is_out = |world: &World| !world.serving_on(5).contains(&3);
        assert!(!world.run_until(world.now() + T * 3, is_out), "seed {seed}");
    }
}
