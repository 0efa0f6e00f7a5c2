//! Tests the stop of a whole cluster, in which the last members have no majority to let them go.
//!
//! T is the member timeout. The first three hosts vote.

use gms_core::event::StopReason;

use crate::cluster::{T, begin, formed, plain, stop_reason};
use crate::*;

//= docs/protocol.md#vw-14
#[test]
fn a_voter_awaits_a_slowly_decided_drain() {
    let mut world = formed(0, 2, 2);
    world.inflict(Fault::Client { host: 0, takes: Takes::Role, hold: Some(T * 100) });
    let owns = |world: &World| world.view(0).roles_of(world.id(0)).next().is_some();
    world.wait(T * 5, owns);
    world.inflict(Fault::Links { link: delayed(T / 10) });
    world.inflict(Fault::ShutDown { host: 1 });
    let sees_drain = |world: &World, of| {
        world.on(1).view().and_then(|view| view.member(&world.id(of))).is_some_and(|it| it.drains)
    };
    world.wait(T * 2, |world| sees_drain(world, 1));
    // The owner asks in time, but the view that says so takes three more trips.
    world.pass(T / 5);
    world.inflict(Fault::ShutDown { host: 0 });
    world.wait(T, |world| sees_drain(world, 0));
    world.wait(T * 5, |world| world.up().next().is_none());
}

/// Stops five members in a random order and at a random pace. Each must have left within 0.4 T.
fn stop_in_any_order(seed: u64, mode: &[Fault]) {
    let faults = mode.iter().map(|fault| at(0, fault.clone())).collect();
    let voters = if mode.is_empty() { [3, 1, 5, 2, 3][seed as usize % 5] } else { 3 };
    let mut world = begin(Scenario { faults, rejoin: true, ..plain(seed, 5, voters) });
    world.pass(T / 2);
    let (mut rng, mut hosts) = (Rng::with_seed(seed), [0, 1, 2, 3, 4]);
    if seed > 0 {
        rng.shuffle(&mut hosts);
    }
    let gap = [T / 10, T / 500, Duration::ZERO, T / 100, T * 2, T / 2_000][seed as usize % 6];
    let mut deadlines = Vec::new();
    for host in hosts {
        world.inflict(if rng.bool() { Fault::Leave { host } } else { Fault::ShutDown { host } });
        deadlines.push((host, world.now() + T * 2 / 5));
        let pause = if host == hosts[4] { T } else { gap.mul_f64(rng.f64()) };
        let is_late =
            |world: &World| deadlines.iter().any(|(host, by)| world.on(*host).is_up() && world.now() > *by);
        assert!(!world.run_until(world.now() + pause, is_late), "seed {seed}, {mode:?}: {hosts:?}");
    }
    assert_eq!(world.violation(), None, "seed {seed}, {mode:?}");
    for host in hosts {
        assert_eq!(stop_reason(host), Some(StopReason::Left), "seed {seed}, {mode:?}: m{host} of {hosts:?}");
    }
}

//= docs/protocol.md#vw-14
#[test]
fn fixed_voters_stop_in_any_order() {
    Sweep { fixed: 0..60, percent: 0 }.run(|seed| stop_in_any_order(seed, &[]));
}

//= docs/protocol.md#rp-8
#[test]
fn replicas_stop_in_any_order() {
    let mode = [Fault::Replicas { voters: 3, trust_dns: None }, Fault::MembersOnly];
    Sweep { fixed: 0..20, percent: 0 }.run(|seed| {
        stop_in_any_order(seed, &mode[..1]);
        stop_in_any_order(seed, &mode);
    });
}

//= docs/protocol.md#vw-14
#[test]
fn one_goodbye_excuses_no_cut() {
    let mut world = formed(0, 4, 3);
    world.cut(3, [0, 2]);
    world.each([1, 3], |host| Fault::Leave { host });
    world.wait(T * 2, |world| !world.on(3).is_up());
    assert_eq!(stop_reason(3), Some(StopReason::LeaveTimedOut));
}

//= docs/protocol.md#vw-14
#[test]
fn a_leavers_own_pause_does_not_use_up_its_timeout() {
    // The longer pause outlasts the engine's deadline too. The others stand still as well, as on a starved host.
    for pause in [T * 11 / 10, T * 2 + Duration::from_secs(1)] {
        for leaver in [0, 1, 3] {
            let mut world = formed(0, 4, 3);
            world.inflict(Fault::Links { link: delayed(T / 100) });
            world.inflict(Fault::Leave { host: leaver });
            world.pass(T / 200);
            world.each(0..4, |host| Fault::Stop { host });
            world.pass(pause);
            world.each(0..4, |host| Fault::Continue { host });
            world.wait(T, |world| !world.on(leaver).is_up());
            assert_eq!(stop_reason(leaver), Some(StopReason::Left), "m{leaver} after {pause:?}");
        }
    }
}
