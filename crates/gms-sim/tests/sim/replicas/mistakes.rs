//! Tests replicas beside a host that was set up wrongly: without `--join`, or with a copied directory.

use std::assert_matches;

use gms_core::event::{Event, ExclusionCause, JoinRefusal, StopReason};

use super::*;

/// Returns three replicas without invariants, which would object to the second cluster itself.
fn unjudged(seed: u64, settings: Vec<Fault>) -> World {
    World::new(site(seed, 3, settings), Vec::new()).expect("a valid scenario")
}

fn start_without_join(world: &mut World, host: Host) {
    world.start_changed(host, |setup| (setup.replica, setup.config.seeds) = (None, seed_list(&[])));
}

/// Restarts the voters in turn, and checks that each returns, though host 3 responds sooner.
fn restart_beside_another_cluster(world: &mut World) {
    world.wait(T * 3, |world| world.has_lease(3));
    for (from, to) in pairs(0..3, 0..3).filter(|(from, to)| from != to) {
        world.inflict(Fault::Link { from, to, link: delayed(millis(10)) });
    }
    for host in 0..3 {
        world.inflict(restart(host));
        world.pass(T * 3);
        assert!(world.see(0..3, 3) && world.see([3], 1), "host {host}");
    }
}

//= docs/protocol.md#rp-18
#[test]
fn restarted_replicas_shun_a_lone_fixed_seed() {
    for settings in [vec![BY_COMMAND], with_disks(vec![BY_COMMAND])] {
        let mut world = unjudged(0, settings);
        start_without_join(&mut world, 3);
        restart_beside_another_cluster(&mut world);
    }
}

//= docs/protocol.md#rp-18
#[test]
fn voters_resume_beside_a_lone_fixed_seed() {
    let mut world = unjudged(0, with_disks(vec![BY_COMMAND]));
    start_without_join(&mut world, 3);
    world.each(1..3, |host| Fault::Crash { host });
    world.pass(T * 5);
    world.each(1..3, |host| Fault::Start { host });
    world.wait(T * 8, |world| world.see(0..3, 3) && world.see([3], 1) && world.has_lease(0));
    let mut reports = (0..3).filter_map(|host| world.with_engine(host, |it, now| it.replica_report(now)));
    assert!(reports.any(|it| it.second_cluster.is_some()));
}

//= docs/protocol.md#rp-18
#[test]
fn restarted_voters_prefer_their_own_cluster() {
    let mut world = unjudged(0, with_disks(vec![BY_COMMAND]));
    world.cut(3, 0..3);
    world.start_changed(3, |setup| setup.replica.as_mut().unwrap().reunite = gms_core::Reunite::Never);
    assert_matches!(bootstrap(&mut world, 3), Ok(BootstrapProgress::Founded { .. }));
    world.wait(T * 3, |world| world.has_lease(3));
    world.inflict(Fault::Heal);
    restart_beside_another_cluster(&mut world);
}

//= docs/protocol.md#rp-1
#[test]
fn a_copy_of_a_spare_stays_out() {
    // The copy starts with the original, or after it.
    for delay in [Duration::ZERO, T] {
        let mut world = cluster(0, 3, with_disks(vec![BY_COMMAND]));
        world.inflict(Fault::Start { host: 3 });
        world.pass(delay);
        let original = world.with_engine(3, |it, _| it.setup().replica.clone());
        world.start_changed(4, |setup| setup.replica = original);
        world.pass(T * 3);
        assert!(world.see(0..3, 4));
        let (member, copy) = if world.has_lease(3) { (3, 4) } else { (4, 3) };
        assert!(cluster::events(copy).iter().any(says_seat_is_taken));
        // Now it is a directory that has moved.
        world.inflict(Fault::Crash { host: member });
        world.wait(T * 3, |world| world.is_whole(4));
    }
}

//= docs/protocol.md#rp-18
#[test]
fn a_stray_at_a_voters_address_is_shunned() {
    for delay in [0, 70, 140] {
        // Hosts 0 and 1 poll each other, but can't resume while DNS lists host 2.
        let mut world = unjudged(0, with_disks(vec![BY_DNS]));
        world.inflict(Fault::Down { host: 2 });
        world.each(0..2, restart);
        world.pass(T * 2 + millis(delay));
        world.inflict(Fault::Crash { host: 1 });
        world.inflict(Fault::LoseStateDir { host: 1 });
        start_without_join(&mut world, 1);
        world.pass(T * 3);
        assert!(world.see([1], 1) && world.on(0).view().is_none(), "{delay}");
    }
}

//= docs/protocol.md#rp-18
#[test]
fn a_cluster_that_went_back_is_no_stray() {
    let mut world = unjudged(0, with_disks(vec![BY_COMMAND]));
    world.inflict(Fault::Start { host: 3 });
    world.pass(T);
    world.inflict(Fault::Down { host: 3 });
    world.pass(T * 3);
    for seeds in [vec![0, 1, 2], vec![0]] {
        let fixed = seed_list(&seeds);
        world.inflict(Fault::SetSeeds { seeds, by: 0 });
        world.wait(T * 10, |world| world.view(0).seeds().has_names_of(&fixed));
        world.pass(T);
    }
    world.inflict(Fault::Up { host: 3 });
    world.wait(T * 6, |world| world.is_whole(4));
}

fn says_seat_is_taken(event: &Event) -> bool {
    let refusal = match event {
        Event::Waiting { refusal, .. } => refusal,
        Event::Stopped { reason: StopReason::JoinFailed(failure) } => &failure.refusal,
        _ => return matches!(event, Event::Excluded { cause: ExclusionCause::SeatTaken, .. }),
    };
    matches!(refusal, Some(JoinRefusal::SeatTaken(_)))
}
