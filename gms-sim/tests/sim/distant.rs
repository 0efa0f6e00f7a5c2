//! Tests the reduced heartbeats in clusters of 33 to 128 members.
//!
//! The member list, or *view*, forms a ring. Two non-voters more than three places apart are
//! *distant*, and send each other only every third heartbeat. That must save traffic without
//! causing suspicions or delaying removals. Over QUIC, members stagger their heartbeats ("take
//! turns") and skip none.
//!
//! A member that doubts UDP sends copies as *frames* over TCP, so the tests count frames to detect
//! false alarms. T is the member timeout.

use gms_core::protocol::Command;
use gms_core::wire::WireVersion;
use gms_sim::scenario::Transport;

use crate::cluster::{REMOVAL, T, all_told, begin, formed, plain, told};
use crate::*;

const MEMBERS: usize = 33;
const INTERVAL: Duration = Duration::from_millis(200);

/// The host of the member at a place in the ring.
fn host_at(world: &World, place: usize) -> Host {
    let id = world.view(0).members()[place].member.id;
    (0..MEMBERS).find(|host| world.id(*host) == id).expect("each member has a host")
}

/// The longest silence that a member's status shows during `span`, in heartbeat intervals, rounded
/// up.
fn longest_silence(world: &mut World, host: Host, span: Duration) -> u128 {
    let mut longest = Duration::ZERO;
    for _ in 0..span.as_millis() / 50 {
        world.pass(Duration::from_millis(50));
        let rows = world.on(host).status(world.now()).members;
        longest = rows.iter().map(|row| row.silent_for).fold(longest, Duration::max);
    }
    // The network's delay varies a little.
    (longest - INTERVAL / 20).as_millis().div_ceil(INTERVAL.as_millis())
}

#[test]
//= docs/protocol.md#lv-13
fn distant_members_get_every_third_heartbeat() {
    let mut world = formed(1, MEMBERS, 3);
    let frames = world.metrics().frames;
    assert_eq!([0, 20].map(|host| longest_silence(&mut world, host, T)), [1, 3]);
    assert_eq!(world.metrics().frames, frames, "nobody doubts UDP");
}

#[test]
//= docs/protocol.md#lv-13
fn a_join_causes_no_round_from_everybody() {
    let mut world = formed(6, MEMBERS, 3);
    let before = world.metrics().datagrams;
    for host in MEMBERS..MEMBERS + 10 {
        world.inflict(Fault::Start { host });
        world.pass(INTERVAL / 4);
    }
    world.wait(INTERVAL, |world| world.is_whole(MEMBERS + 10));
    let sent = world.metrics().datagrams - before;
    assert!(sent < 7 * (MEMBERS * MEMBERS) as u64, "{sent} datagrams for ten joins");
    assert_eq!(longest_silence(&mut world, MEMBERS + 5, T), 3);
    assert_eq!(all_told("Isolated") + all_told("MemberSuspected"), 0);
}

#[test]
//= docs/protocol.md#lv-13
fn a_joiner_gets_time_to_connect_to_distant_members() {
    let mut world = formed(7, MEMBERS, 3);
    let distant = host_at(&world, 15);
    world.inflict(Fault::Start { host: MEMBERS });
    for (from, to) in [(distant, MEMBERS), (MEMBERS, distant)] {
        // The IP and UDP headers alone take 28 bytes, so this drops every datagram.
        world.inflict(Fault::Link { from, to, link: Link { mtu: Some(28), ..Link::default() } });
    }
    world.pass(T);
    let frames = world.metrics().frames;
    world.pass(T * 3);
    assert_eq!(world.metrics().frames, frames);
    world.wait(T * 9, |world| world.on(distant).node().channel_warnings().len() == 1);
    assert!(world.is_whole(MEMBERS + 1));
}

#[test]
fn members_that_take_turns_skip_nobody() {
    let mut world = begin(Scenario { transport: Transport::Quic, ..plain(1, MEMBERS, 3) });
    assert_eq!(longest_silence(&mut world, 20, T), 1);
}

#[test]
fn smaller_and_older_clusters_quietly_send_all_heartbeats() {
    let changes: [fn(&mut World); 2] = [
        |world| world.inflict(Fault::Leave { host: 10 }),
        |world| world.command_on(10, Command::LimitWire(Some(WireVersion(3)))),
    ];
    for (change, phase) in changes.into_iter().zip([0, 2]) {
        let mut world = formed(2, MEMBERS, 3);
        world.pass(INTERVAL * phase);
        change(&mut world);
        world.pass(INTERVAL);
        assert_eq!(longest_silence(&mut world, 20, T), 1);
        let frames = world.metrics().frames;
        assert!(frames < 4 * MEMBERS as u64, "{frames} frames for one view");
    }
}

#[test]
//= docs/protocol.md#wr-14
fn distant_members_do_without_udp() {
    let mut world = formed(3, MEMBERS, 3);
    let [from, to] = [10, 20].map(|place| host_at(&world, place));
    world.inflict(Fault::Link { from, to, link: Link { mtu: Some(28), ..Link::default() } });
    assert!(longest_silence(&mut world, to, T * 3) <= 7);
    let warnings = |world: &World| [from, to].map(|host| world.on(host).node().channel_warnings().len());
    assert_eq!(warnings(&world), [1, 1]);
    world.inflict(Fault::Heal);
    world.wait(T, |world| warnings(world) == [0, 0]);
}

#[test]
fn lost_neighbours_leave_in_time_and_in_one_view() {
    let mut world = formed(4, MEMBERS, 3);
    let lost: Vec<Host> = (10..18).map(|place| host_at(&world, place)).collect();
    world.each(lost, |host| Fault::Down { host });
    world.wait(REMOVAL, |world| world.see(0..3, MEMBERS - 8));
    world.pass(T);
    assert_eq!((told(0, "ViewInstalled"), world.metrics().false_suspicions), (1, 0));
}

#[test]
fn a_lossy_network_makes_nobody_a_suspect() {
    for seed in 0..short_or_full(1, 3) {
        let mut world = formed(seed, MEMBERS, 3);
        world.inflict(Fault::Loss { share: 0.2 });
        world.pass(T * short_or_full(4, 20));
        assert_eq!(all_told("Isolated") + all_told("MemberSuspected"), 0, "seed {seed}");
    }
}

#[test]
//= docs/protocol.md#st-15
fn a_distant_member_becomes_a_seed_and_ends_no_lease() {
    for phase in 0..short_or_full(1, 6) {
        let faults = (0..MEMBERS).map(|host| at(0, Fault::StateDir { host, sync: T / 100 })).collect();
        let mut world = begin(Scenario { faults, ..plain(5, MEMBERS, 1) });
        // The views then overtake the new seed's heartbeats.
        let link = delayed(T / 8);
        world.each(1..20, |to| Fault::Link { from: 20, to, link: link.clone() });
        world.pass(INTERVAL * phase);
        // An operator's second step follows the offer of the seat at once.
        for _ in 0..2 {
            world.inflict(Fault::SetSeeds { seeds: vec![0, 20], by: 0 });
            world.pass(T / 100);
        }
        world.wait(T * 3, |world| world.view(0).seats() == 2);
        world.pass(T / 2);
        assert_eq!(all_told("LeaseEnded"), 0, "phase {phase}");
    }
}
