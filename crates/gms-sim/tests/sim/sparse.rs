//! Tests the reduced heartbeats in clusters of 33 to 128 members.
//!
//! Only voters and ring neighbours exchange heartbeats there. That must save traffic without causing
//! suspicions or delaying removals.
//!
//! A member that doubts UDP sends copies as *frames* over TCP, so the tests count frames to detect
//! false alarms. T is the member timeout.

use gms_sim::scenario::Transport;

use crate::cluster::{REMOVAL, T, all_told, begin, datagrams_in, formed, plain, told};
use crate::*;

const MEMBERS: usize = 33;
const INTERVAL: Duration = Duration::from_millis(200);

/// The host of the member at a place in the ring.
fn host_at(world: &World, place: usize) -> Host {
    let id = world.view(0).members()[place].member.id;
    (0..MEMBERS).find(|host| world.id(*host) == id).expect("each member has a host")
}

#[test]
//= docs/protocol.md#lv-8
fn a_join_causes_no_round_from_everybody() {
    let mut world = formed(6, MEMBERS, 3);
    let before = world.metrics().datagrams;
    for host in MEMBERS..MEMBERS + 10 {
        world.inflict(Fault::Start { host });
        world.pass(INTERVAL / 4);
    }
    world.wait(INTERVAL, |world| world.is_whole(MEMBERS + 10));
    let sent = world.metrics().datagrams - before;
    assert!(sent < 3 * (MEMBERS * MEMBERS) as u64, "{sent} datagrams for ten joins");
    world.pass(T);
    assert_eq!(all_told!(Isolated) + all_told!(MemberSuspected), 0);
}

#[test]
//= docs/protocol.md#lv-1
fn an_ordinary_member_sends_six_heartbeats() {
    for (members, transport) in sample([(33, Transport::Udp), (33, Transport::Quic), (64, Transport::Udp)]) {
        let mut world = begin(Scenario { transport, ..plain(1, members, 3) });
        world.pass(T);
        let frames = world.metrics().frames;
        // Six of the neighbours are voters, which get only one.
        let round = 3 * (members - 1) + 6 * (members - 3) - 6;
        assert_eq!(datagrams_in(&mut world, T), 5 * round as u64);
        assert_eq!(world.metrics().frames, frames, "nobody doubts UDP");
    }
}

#[test]
fn a_death_adds_few_messages() {
    for transport in sample([Transport::Udp, Transport::Quic]) {
        let mut world = begin(Scenario { transport, ..plain(1, 40, 3) });
        world.pass(T);
        let (idle, frames) = (datagrams_in(&mut world, T), world.metrics().frames);
        world.inflict(Fault::Crash { host: 39 });
        let messages = datagrams_in(&mut world, T) + world.metrics().frames - frames;
        assert!(world.is_whole(39));
        // This includes what the voters send.
        assert!(messages <= idle + 6 * 39, "{messages} messages after {idle}");
    }
}

#[test]
fn a_change_of_layout_alarms_nobody() {
    let mut world = formed(2, MEMBERS, 3);
    world.inflict(Fault::Leave { host: 10 });
    world.pass(T * 2);
    let rows = world.on(20).status(world.now()).members;
    assert_eq!(rows.iter().filter(|row| row.rtt.is_none()).count(), 1, "it hears all others");
    let frames = world.metrics().frames;
    assert!(frames < 4 * MEMBERS as u64, "{frames} frames for one view");
    assert_eq!(all_told!(Quiet), 0);
}

#[test]
//= docs/protocol.md#wr-14
fn neighbours_and_polled_peers_do_without_udp() {
    for (place, is_followed) in sample([(21, false), (21, true), (19, true), (10, true)]) {
        let mut world = formed(3, MEMBERS, 3);
        let [from, to] = [place, 20].map(|place| host_at(&world, place));
        if is_followed {
            world.follow_list_on(to);
        }
        // The IP and UDP headers alone take 28 bytes, so this drops every datagram.
        world.inflict(Fault::Link { from, to, link: Link { mtu: Some(28), ..Link::default() } });
        world.pass(T * 3);
        let warnings = |world: &World| [from, to].map(|host| world.on(host).node().channel_warnings().len());
        assert_eq!(
            (warnings(&world), all_told!(Quiet), all_told!(MemberSuspected)),
            ([1, 1], 0, 0),
            "{place}"
        );
        world.inflict(Fault::Heal);
        world.wait(T * 2, |world| warnings(world) == [0, 0]);
    }
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn lost_neighbours_leave_in_time_and_in_one_view() {
    let mut world = formed(4, MEMBERS, 3);
    let lost: Vec<Host> = (10..18).map(|place| host_at(&world, place)).collect();
    world.each(lost, |host| Fault::Down { host });
    world.wait(REMOVAL, |world| world.see(0..3, MEMBERS - 8));
    world.pass(T);
    assert_eq!((told!(0, ViewInstalled), world.metrics().false_suspicions), (1, 0));
}

#[test]
fn a_lossy_network_makes_nobody_a_suspect() {
    for seed in 0..short_or_full(1, 3) {
        let mut world = formed(seed, MEMBERS, 3);
        world.inflict(Fault::Loss { share: 0.2 });
        world.pass(T * short_or_full(4, 20));
        assert_eq!(all_told!(Isolated) + all_told!(MemberSuspected), 0, "seed {seed}");
    }
}

#[test]
//= docs/protocol.md#st-15
#[ignore = "slow, so .ci/run runs it"]
fn an_ordinary_member_becomes_a_seed_and_ends_no_lease() {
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
        assert_eq!(all_told!(LeaseEnded), 0, "phase {phase}");
    }
}
