//! Tests the detection of crashes without a timeout, and false alarms that look the same.
//!
//! When a process dies, its kernel closes the *watch*, a connection that a peer holds to it. It
//! also refuses new connections, and answers datagrams with ICMP errors. The survivors must then
//! install one new *view* (member list) within milliseconds. Firewalls and proxies can hide or
//! imitate these signs.
//!
//! *Seeds* are the voting members, while `seed` is a random seed. T is the member timeout.

use gms_core::config::CrashDetection;
use gms_sim::Transport;

use crate::*;

/// The time allowed for a removal, far less than a heartbeat interval. It covers the kernel's
/// teardown, a probe, the leader's final check, the wait for other deaths, and two rounds of
/// messages.
const AT_ONCE: Duration = Duration::from_millis(60);

/// Crashes all of `lost` at one instant, and asserts that a single view removes them within
/// `AT_ONCE`.
fn die_together(members: usize, lost: &[usize], seed: u64) {
    let faults = lost.iter().map(|host| at(7, Fault::Crash { host: *host })).collect();
    // Use enough seeds for a majority of them to survive.
    let outcome = run(Scenario { seed, seeds: members.min(9), ..scenario(members, 12, faults) });
    let report = Report::new(&outcome);
    assert_eq!(report.views, 1, "{lost:?} of {members}, seed {seed}: {report}");
    assert_ends_with(&outcome, members - lost.len());
    let slowest = outcome.metrics.detections.iter().map(|d| d.after).max().expect("somebody saw it");
    assert!(slowest <= AT_ONCE, "{lost:?} of {members}, seed {seed}: {slowest:?}\n{report}");
}

#[test]
fn whoever_dies_of_ten_is_out_at_once() {
    for host in sample(0..10) {
        die_together(10, &[host], 1);
    }
}

#[test]
//= docs/protocol.md#fd-19
fn a_frozen_member_that_is_killed_in_its_final_check_is_out_at_once() {
    for (host, seed) in pairs(1..4, 0..5) {
        let faults = vec![at(4, Fault::Stop { host }), at(9, Fault::Crash { host })];
        let faults = faults.into_iter().map(|step| Step { at: step.at + T / 25 * seed, ..step }).collect();
        let outcome = run(Scenario { seed: seed.into(), ..scenario(4, 12, faults) });
        assert_ends_with(&outcome, 3);
        assert!(outcome.metrics.detections.iter().all(|it| it.after <= AT_ONCE * 2));
    }
}

#[test]
//= docs/protocol.md#fd-33
#[ignore = "slow, so .ci/run runs it"]
fn every_pattern_of_deaths_below_half_of_seven_makes_one_view_at_once() {
    for pattern in 1_u32..1 << 7 {
        let lost: Vec<usize> = (0..7).filter(|host| pattern & (1 << host) != 0).collect();
        if lost.len() <= 3 {
            die_together(7, &lost, u64::from(pattern));
        }
    }
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn five_of_fifty_wherever_they_stand_make_one_view_at_once() {
    for seed in 0..short_or_full(1, 8) {
        let mut hosts: Vec<usize> = (0..50).collect();
        Rng::with_seed(seed).shuffle(&mut hosts);
        die_together(50, &hosts[..5], seed);
    }
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn five_neighbours_of_fifty_with_the_coordinator_make_one_view_at_once() {
    for first in short_or_full(vec![48], vec![48, 20, 47]) {
        let lost: Vec<usize> = (first..first + 5).map(|host| host % 50).collect();
        die_together(50, &lost, 3);
    }
}

#[test]
//= docs/protocol.md#ro-6
fn only_a_direct_watch_passes_roles_at_once() {
    let all_owned = |world: &World| {
        (0..6).all(|shard| world.up().any(|process| process.node().turn(&format!("s/{shard}")).is_some()))
    };
    for transport in [Transport::Udp, Transport::Quic] {
        for (path, is_proof) in [
            (None, true),
            (Some(Fault::Proxy { host: 2, transparent: false }), false),
            (Some(Fault::DropWatches { host: 2, on: true }), false),
        ] {
            let faults = path.iter().map(|fault| at(0, fault.clone())).collect();
            let mut world = run(Scenario { transport, shards: 6, ..scenario(3, 10, faults) }).world;
            world.inflict(Fault::Crash { host: 2 });
            let crashed_at = world.now();
            assert!(world.run_until(crashed_at + T * 2, all_owned), "{:?}", world.violation());
            let took = world.now().since(crashed_at);
            assert!(if is_proof { took <= AT_ONCE } else { took >= T }, "{transport:?}, {path:?}: {took:?}");
        }
    }
}

#[test]
//= docs/protocol.md#fd-34
fn a_watch_that_opened_while_streams_hung_gives_proof_again() {
    let all_owned = |world: &World| {
        (0..6).all(|shard| world.up().any(|process| process.node().turn(&format!("s/{shard}")).is_some()))
    };
    let faults = vec![
        at(3, Fault::Streams { host: 2, mode: StreamMode::Hang }),
        at(3, Fault::Forget { host: 2 }),
        at(5, Fault::Heal),
    ];
    let mut world = run(Scenario { shards: 6, ..scenario(3, 10, faults) }).world;
    world.inflict(Fault::Crash { host: 2 });
    assert!(world.run_until(world.now() + AT_ONCE, all_owned), "{:?}", world.violation());
}

/// A cluster on QUIC, behind firewalls that block TCP. Only an ICMP error for the next datagram
/// reveals a crash.
fn by_datagrams(members: usize, seconds: u64, mut faults: Vec<Step>) -> Scenario {
    faults.extend((0..members).map(|host| at(0, Fault::DropWatches { host, on: true })));
    Scenario { transport: Transport::Quic, ..scenario(members, seconds, faults) }
}

#[test]
fn where_datagrams_alone_show_a_death_the_next_in_turn_finds_it() {
    let mut slower = 0;
    for seed in 0..10 {
        // Vary the crash's position within the heartbeat interval.
        let faults = vec![Step { at: millis(7_000 + seed * 137), fault: Fault::Crash { host: 3 } }];
        let outcome = run(Scenario { seed, ..by_datagrams(10, 12, faults) });
        assert_ends_with(&outcome, 9);
        let slowest = outcome.metrics.detections.iter().map(|d| d.after).max().expect("somebody saw it");
        // The nine survivors stagger their heartbeats, so one sends within two tenths of an
        // interval.
        let interval = outcome.world.scenario().member_timeout / 4;
        assert!(slowest < interval / 5 + AT_ONCE, "seed {seed}: {slowest:?}");
        slower += usize::from(slowest > AT_ONCE);
    }
    assert!(slower > 0, "some deaths must be found later than by connections that close");
}

#[test]
fn three_of_ten_that_die_at_once_leave_by_one_view_where_datagrams_alone_show_it() {
    for seed in sample(0..10) {
        let faults = [2, 3, 7].map(|host| at(7, Fault::Crash { host })).to_vec();
        let outcome = run(Scenario { seed, ..by_datagrams(10, 12, faults) });
        assert_eq!(Report::new(&outcome).views, 1, "seed {seed}");
        assert_ends_with(&outcome, 7);
    }
}

#[test]
fn a_view_of_two_loses_the_one_that_is_no_seed_at_once() {
    let outcome = run(Scenario { seeds: 1, ..scenario(2, 12, vec![at(7, Fault::Crash { host: 1 })]) });
    assert_ends_with(&outcome, 1);
    assert!(outcome.metrics.detections[0].after <= AT_ONCE, "{:?}", outcome.metrics.detections);
}

#[test]
fn a_connection_tracker_that_forgets_everything_again_and_again_changes_nothing() {
    let faults =
        (5..60).flat_map(|second| (0..7).map(move |host| at(second, Fault::Forget { host }))).collect();
    let outcome = run(scenario(7, 70, faults));
    assert_untouched(&outcome);
    assert_eq!(outcome.metrics.suspicions, 0);
}

#[test]
//= docs/protocol.md#fd-30
fn a_firewall_that_refuses_to_everybody_removes_nobody_whose_cluster_is_strict() {
    for host in [0, 3] {
        let faults = vec![
            at(5, Fault::Streams { host, mode: StreamMode::Refuse }),
            at(6, Fault::Forget { host }),
            at(30, Fault::Streams { host, mode: StreamMode::Work }),
        ];
        let strict = Some(CrashDetection::Strict);
        let outcome = run(Scenario { crash_detection: strict, ..scenario(7, 60, faults) });
        assert_untouched(&outcome);
    }
}

#[test]
fn a_process_that_dies_in_a_strict_cluster_is_out_by_its_silence() {
    let strict = Some(CrashDetection::Strict);
    let outcome =
        run(Scenario { crash_detection: strict, ..scenario(7, 30, vec![at(7, Fault::Crash { host: 3 })]) });
    assert_ends_with(&outcome, 6);
    let after = outcome.metrics.detections.iter().map(|d| d.after).min().unwrap();
    assert!(after > seconds(5), "{after:?}");
}

#[test]
fn a_stopped_process_keeps_its_connections_and_is_found_by_silence_alone() {
    let outcome = run(scenario(7, 30, vec![at(7, Fault::Stop { host: 3 })]));
    let report = Report::new(&outcome);
    assert_eq!((report.views, report.removals), (1, 1), "{report}");
    let after = outcome.metrics.detections.iter().map(|d| d.after).min().unwrap();
    assert!(after > seconds(5), "{after:?}");
}
