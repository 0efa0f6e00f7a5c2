//! Tests the checker's head start after a watcher's hint, on a slow network where round trips count.
//!
//! A hint must speed a true death up, and must cost a living member nothing. A transparent proxy
//! that dies gives false proof, so these tests use one to lie.

use gms_core::Event;

use crate::*;

const ROUND_TRIP: Duration = millis(80);

fn distant(seed: u64, members: usize, faults: Vec<Step>) -> Scenario {
    Scenario { seed, network: delayed(ROUND_TRIP / 2), ..scenario(members, 15, faults) }
}

/// A cluster whose members know their round trips. With `proxied`, that host is behind a transparent proxy.
fn settled(seed: u64, members: usize, proxied: Option<usize>) -> World {
    let faults = proxied.map(|host| at(0, Fault::Proxy { host, transparent: true }));
    let mut world = cluster::begin(distant(seed, members, Vec::from_iter(faults)));
    if let Some(host) = proxied {
        // The watch connection must be one that began through the proxy.
        world.pass(seconds(1));
        world.inflict(Fault::Forget { host });
    }
    world.pass(millis(8_000 + seed * 130));
    cluster::clear_log();
    world
}

/// Returns the hosts of seven members, from the coordinator on. Each watches the next.
fn ring(world: &World) -> [Host; 7] {
    let mut hosts = std::array::from_fn(|host| host);
    hosts.sort_by_key(|host| world.view(0).place(&world.id(*host)));
    hosts
}

/// m3 dies. The hint and the coordinator's own probes are quick, but m3 is far from all others.
pub(crate) fn only_the_checker_is_near(seed: u64) -> Scenario {
    let far = |from| at(7, Fault::Link { from, to: 3, link: delayed(ROUND_TRIP * 8) });
    let mut faults = Vec::from([1, 2, 4].map(far));
    faults.push(at(7, Fault::Crash { host: 3 }));
    distant(seed, 5, faults)
}

/// m3 dies, and the coordinator's datagrams don't reach its host.
pub(crate) fn a_kill_without_icmp(seed: u64) -> Scenario {
    let link = Link { mtu: Some(20), ..delayed(ROUND_TRIP / 2) };
    distant(seed, 5, vec![at(7, Fault::Link { from: 0, to: 3, link }), at(7, Fault::Crash { host: 3 })])
}

#[test]
//= docs/protocol.md#fd-43
fn all_know_of_a_kill_within_four_round_trips_and_a_half() {
    for host in sample(0..10) {
        let mut world = settled(host as u64, 10, None);
        let survivors = (0..10).filter(move |it| *it != host);
        world.inflict(Fault::Crash { host });
        // The coordinator's successor needs promises first.
        let round_trips = if host == 0 { 5.5 } else { 4.5 };
        world.wait(ROUND_TRIP.mul_f64(round_trips), |world| world.see(survivors.clone(), 9));
    }
}

#[test]
//= docs/protocol.md#fd-43
fn the_checker_tells_each_step_once_and_in_order() {
    for host in 1..5 {
        let mut world = settled(host as u64, 5, None);
        world.inflict(Fault::Crash { host });
        world.pass(seconds(2));
        let step = |event: &Event| match event {
            Event::MemberSuspected { .. } => Some("suspected"),
            Event::FinalCheckStarted { .. } => Some("started"),
            Event::FinalCheckPassed { .. } => Some("passed"),
            Event::FinalCheckFailed { .. } => Some("failed"),
            _ => None,
        };
        let mut steps = Vec::from_iter(cluster::events(0).iter().filter_map(step));
        assert_eq!(steps[0], "suspected", "m{host}");
        // Each member that gets an ICMP error may report too.
        steps.retain(|it| *it != "suspected");
        assert_eq!(steps, ["started", "failed"], "m{host}");
    }
}

#[test]
//= docs/protocol.md#fd-43
fn a_false_hint_tells_the_application_nothing() {
    for host in 0..5 {
        let mut world = settled(host as u64, 5, Some(host));
        world.inflict(Fault::KillProxy { host });
        world.inflict(Fault::Heal);
        world.pass(seconds(5));
        assert_eq!(cluster::all_told!(MemberSuspected) + cluster::all_told!(FinalCheckStarted), 0);
        assert!(world.is_whole(5));
    }
}

#[test]
//= docs/protocol.md#fd-43
fn a_member_that_answers_datagrams_survives_false_proof_and_a_firewall() {
    for (host, seed) in sample(pairs(0..5, 0..4)) {
        let mut world = settled(seed, 5, Some(host));
        let before = world.id(host);
        world.inflict(Fault::KillProxy { host });
        world.inflict(Fault::Heal);
        world.inflict(Fault::Streams { host, mode: StreamMode::Refuse });
        world.pass(seconds(5));
        assert!(cluster::all_told!(MemberSuspected) > 0, "m{host}, seed {seed}: the watcher is misled");
        assert!(world.is_whole(5), "m{host}, seed {seed}");
        assert_eq!(world.id(host), before);
    }
}

#[test]
//= docs/protocol.md#fd-43
fn a_late_report_revives_no_old_refusal() {
    const HOST: Host = 3;
    for seed in sample(0..8) {
        let mut world = settled(seed, 7, Some(HOST));
        let before = world.id(HOST);
        let ring = ring(&world);
        let place = ring.iter().position(|it| *it == HOST).unwrap();
        let watcher = ring[place - 1];
        let no_datagrams = Link { mtu: Some(20), ..delayed(ROUND_TRIP / 2) };
        world.each((0..7).filter(|it| *it != HOST), |from| Fault::Link {
            from,
            to: HOST,
            link: no_datagrams.clone(),
        });
        world.inflict(Fault::KillProxy { host: HOST });
        // The hint has left by then. The report will arrive two round trips after the proxy's return.
        world.pass(ROUND_TRIP);
        world.inflict(Fault::Link { from: watcher, to: ring[0], link: delayed(ROUND_TRIP * 3) });
        world.pass(ROUND_TRIP * 3 / 2);
        world.inflict(Fault::Heal);
        world.pass(seconds(5));
        assert!(cluster::all_told!(FinalCheckStarted) > 0, "seed {seed}: the watcher is misled");
        assert_eq!(world.id(HOST), before, "seed {seed}");
    }
}

#[test]
//= docs/protocol.md#fd-43
fn a_watcher_that_dies_after_its_hint_leaves_in_the_same_view() {
    for (seed, micros) in sample(pairs(0..3, (2_800..4_200).step_by(100))) {
        let mut world = cluster::formed(seed, 7, 7);
        world.pass(seconds(3));
        let [_, watcher, host, ..] = ring(&world);
        let before = world.view(0).id();
        world.inflict(Fault::Crash { host });
        // The watch connection ends after about 3 ms.
        world.pass(Duration::from_micros(micros));
        world.inflict(Fault::Crash { host: watcher });
        world.wait(millis(100), |world| world.view(0).len() == 5);
        if micros < 3_500 {
            assert_eq!(world.view(0).id().0, before.0 + 1, "seed {seed}, {micros} µs");
        }
    }
}

#[test]
//= docs/protocol.md#fd-43
fn a_late_report_after_a_hint_splits_no_removal() {
    for (seed, late_ms) in sample(pairs(0..3, [20, 5, 15, 30])) {
        let mut world = cluster::formed(seed, 7, 3);
        // Between two rounds of heartbeats, whose ICMP errors would bring other reports.
        world.pass(millis(3_300));
        let [.., first, _, watcher, second] = ring(&world);
        let before = world.view(0).id();
        // This delays only the watcher's probe, and so its report.
        world.inflict(Fault::Link { from: watcher, to: second, link: delayed(millis(late_ms)) });
        world.inflict(Fault::Crash { host: first });
        world.inflict(Fault::Crash { host: second });
        world.wait(millis(100), |world| world.view(0).len() == 5);
        assert_eq!(world.view(0).id().0, before.0 + 1, "seed {seed}, {late_ms} ms");
    }
}

/// Kills neighbours in the ring, which must leave in one view. Returns how long the coordinator took.
fn kill_distant_neighbours(seed: u64, count: usize) -> Duration {
    let mut world = settled(seed, 7, None);
    let before = world.view(0).id();
    let killed_at = world.now();
    let ring = ring(&world);
    // Only the first has a living watcher, so the checker finds the others round trips later.
    world.each(ring[4..][..count].iter().copied(), |host| Fault::Crash { host });
    world.wait(ROUND_TRIP * 13, |world| world.view(0).len() == 7 - count);
    assert_eq!(world.view(0).id().0, before.0 + 1, "seed {seed}");
    world.now().since(killed_at)
}

#[test]
//= docs/protocol.md#fd-21
fn a_distant_member_that_dies_with_its_watcher_gets_no_grace() {
    let mut times = Vec::from_iter((0..8).map(|seed| kill_distant_neighbours(seed, 2)));
    times.sort();
    // The ICMP error for a heartbeat can start its check too early for that rule, so this is the median.
    assert!(times[times.len() / 2] < ROUND_TRIP * 8, "{times:?}");
}

#[test]
//= docs/protocol.md#vw-1
fn three_distant_neighbours_leave_in_one_view() {
    for seed in sample(0..8) {
        kill_distant_neighbours(seed, 3);
    }
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_restart_on_the_same_port_at_any_step_of_the_check_rejoins() {
    for (host, eighths) in sample(pairs(0..5, 0..24)) {
        let mut world = settled(eighths.into(), 5, None);
        let before = world.id(host);
        world.inflict(Fault::Crash { host });
        world.pass(ROUND_TRIP * eighths / 8);
        world.inflict(restart(host));
        world.wait(seconds(10), |world| world.is_whole(5) && !world.view(host).contains(&before));
    }
}
