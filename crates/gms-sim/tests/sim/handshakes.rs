//! Tests that a mass start does not drown the cluster in connection handshakes.
//!
//! Over QUIC, each pair of members needs a connection. Here all members share one machine, so
//! connecting all pairs at once delays heartbeats until healthy members are removed. Members must
//! therefore open only the connections that they need, and those for polls gradually.
//!
//! *Seeds* are the voting members, and the *view* is the member list. T is the member timeout.

use std::ops::Range;

use gms_core::config::HeartbeatRecipients;
use gms_sim::Start;

use crate::cluster::{empty, plain, told};
use crate::*;

const MEMBERS: usize = 48;
const SECOND: Duration = seconds(1);
/// The CPU time of one handshake. All pairs of [`MEMBERS`] together take 9 s, like those of 127
/// members on two cores.
const CPU: Duration = Duration::from_millis(8);
const ROUND_TRIPS_MS: [u64; 2] = [1, 80];

fn scenario(rtt_ms: u64) -> Scenario {
    let network = delayed(Duration::from_micros(rtt_ms * 500));
    Scenario { member_timeout: T, network, start: Start::Together, ..plain(rtt_ms, 3, 3) }
}

/// Three seeds in a cluster, whose handshakes cost `cpu`.
fn seeds(rtt_ms: u64, cpu: Duration) -> World {
    let mut world = empty(scenario(rtt_ms));
    world.charge_handshakes(cpu);
    start(&mut world, 0..3);
    world.wait(T * 4, |world| world.is_whole(3));
    world
}

fn start(world: &mut World, hosts: Range<Host>) {
    world.each(hosts, |host| Fault::Start { host });
}

/// Counts how often a member lost the majority or saw a suspicion.
fn troubles(members: usize) -> usize {
    (0..members).map(|host| told!(host, Isolated) + told!(host, MemberSuspected)).sum()
}

/// Each member on `hosts` has heard all others, and none of them long ago.
#[track_caller]
fn assert_all_are_heard(world: &World, hosts: Range<Host>) {
    for host in hosts {
        let rows = world.on(host).status(world.now()).members;
        assert_eq!(rows.iter().filter(|row| row.rtt.is_some()).count(), MEMBERS - 1, "m{host}");
        assert!(rows.iter().all(|row| row.silent_for < SECOND * 4), "m{host}: {rows:?}");
    }
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn connecting_all_pairs_at_once_removes_members() {
    for rtt in sample(ROUND_TRIPS_MS) {
        // The invariants would stop this world before the removal.
        let all = Scenario { heartbeat_recipients: Some(HeartbeatRecipients::All), ..scenario(rtt) };
        let mut world = World::new(all, Vec::new()).expect("a valid scenario");
        world.wait(T * 4, |world| world.is_whole(3));
        world.charge_handshakes(CPU);
        start(&mut world, 3..MEMBERS);
        world.wait(T * 4, |world| world.up().any(|it| it.host() == 0) && world.up().count() < MEMBERS);
    }
}

#[test]
//= docs/protocol.md#fd-39
#[ignore = "slow, so .ci/run runs it"]
fn a_mass_start_costs_nobody_its_place() {
    for rtt in sample(ROUND_TRIPS_MS) {
        let mut world = seeds(rtt, CPU);
        start(&mut world, 3..MEMBERS);
        world.wait(T, |world| world.is_whole(MEMBERS));
        assert!(world.handshakes() < 10 * MEMBERS, "{} handshakes", world.handshakes());
        world.pass(SECOND * 2);
        let formed = world.handshakes();
        world.pass(T * 2);
        assert_eq!(world.handshakes(), formed);
        (0..MEMBERS).for_each(|host| world.follow_list_on(host));
        for _ in 0..32 {
            let before = world.handshakes();
            world.pass(SECOND);
            let opened = world.handshakes() - before;
            assert!(opened <= 2 * MEMBERS, "{opened} in a second");
        }
        assert_all_are_heard(&world, 0..MEMBERS);
        assert!(world.is_whole(MEMBERS) && troubles(MEMBERS) == 0);
    }
}

/// Starts the other members one by one, `gap` apart. Returns how many handshakes that takes.
fn handshakes_of_a_crowd(mut world: World, gap: Duration) -> usize {
    let before = world.handshakes();
    for host in 3..MEMBERS {
        start(&mut world, host..host + 1);
        world.pass(gap);
    }
    world.wait(T, |world| world.is_whole(MEMBERS));
    world.pass(SECOND);
    world.handshakes() - before
}

#[test]
//= docs/protocol.md#st-11
fn a_crowd_skips_views_that_connect_all_pairs() {
    let cpu = CPU / 8;
    for gap in sample([10, 5, 15].map(Duration::from_millis)) {
        // These seeds have started without knowing that peers cost handshakes.
        let mut unaware = empty(scenario(1));
        start(&mut unaware, 0..3);
        unaware.wait(T * 4, |world| world.is_whole(3));
        unaware.charge_handshakes(cpu);
        let hasty = handshakes_of_a_crowd(unaware, gap);
        let patient = handshakes_of_a_crowd(seeds(1, cpu), gap);
        assert!(patient < hasty * 9 / 10, "{patient} handshakes against {hasty}, {gap:?} apart");
        assert!(patient < 8 * MEMBERS, "{patient} handshakes, {gap:?} apart");
    }
}

#[test]
fn unconnected_peers_delay_no_removal() {
    let crash = (|host| Fault::Crash { host }) as fn(Host) -> Fault;
    for (fault, lost, limit) in
        sample([(crash, 1, SECOND / 10), (|host| Fault::Down { host }, 8, T * 27 / 20)])
    {
        let mut world = seeds(1, CPU / 8);
        start(&mut world, 3..MEMBERS);
        world.wait(T, |world| world.is_whole(MEMBERS));
        world.pass(SECOND * 2);
        let row: Vec<_> = (20..20 + lost).map(|place| world.view(0).members()[place].member.id).collect();
        let hosts: Vec<Host> = (0..MEMBERS).filter(|host| row.contains(&world.id(*host))).collect();
        world.each(hosts, fault);
        world.wait(limit, |world| world.see(0..3, MEMBERS - lost));
    }
}

#[test]
//= docs/protocol.md#wr-14
fn lateness_puts_no_datagrams_on_streams() {
    let mut world = seeds(1, CPU / 8);
    world.pass(T);
    let frames = world.metrics().frames;
    world.inflict(Fault::Stop { host: 2 });
    world.pass(SECOND * 7 / 2);
    assert_eq!(world.metrics().frames, frames);
}
