//! Tests members-only replicas that set another timing than their cluster has.

use gms_core::config::{CrashDetection, HeartbeatRecipients, TimingOverrides};
use gms_core::event::State;

use super::*;

fn timeout(member_timeout: Duration) -> TimingOverrides {
    TimingOverrides { member_timeout: Some(member_timeout), ..TimingOverrides::default() }
}

/// Returns three members. The invariants assume one timing, so they are off.
fn pool(seed: u64) -> World {
    let scenario = site(seed, 3, vec![BY_COMMAND, Fault::MembersOnly]);
    World::new(scenario, vec![Box::new(cluster::Logger)]).expect("a valid scenario")
}

fn start(world: &mut World, host: Host, timing: &TimingOverrides, voters: u8) {
    world.start_changed(host, |setup| {
        setup.config.timing = timing.clone();
        setup.replica.as_mut().expect("it is a replica").voters = voters;
    });
}

fn all_have(world: &World, members: usize, timing: &TimingOverrides) -> bool {
    let timing = timing.resolve().expect("it is valid");
    world.is_in_one_view(members)
        && world
            .up()
            .all(|it| it.node().state() == State::Member && *world.view(it.host()).timing() == timing)
}

/// Replaces the three first members by `members` with this timing. The last old one is still leaving.
fn roll_out(world: &mut World, members: usize, timing: &TimingOverrides) {
    (3..3 + members).for_each(|host| start(world, host, timing, 3));
    for old in 0..3 {
        world.pass(T * 5);
        assert!(all_have(world, members + 3 - old, &timeout(T)), "{timing:?}");
        assert_eq!(world.with_engine(3, |engine, now| engine.warnings(now)), []);
        world.inflict(Fault::ShutDown { host: old });
    }
}

//= docs/protocol.md#rp-40
#[test]
fn a_rollout_changes_the_timing_and_troubles_nobody() {
    let sparse = TimingOverrides {
        heartbeat_interval: Some(T / 2),
        heartbeat_recipients: Some(HeartbeatRecipients::Predecessors(1)),
        crash_detection: Some(CrashDetection::Strict),
        ..timeout(T)
    };
    let sizes = [1, 6, 34, 130].into_iter().take(short_or_full(2, 4));
    for (members, timing) in sample(pairs(sizes, [timeout(T / 10), timeout(T * 8), sparse])) {
        let (mut world, new) = (pool(members as u64), timing.member_timeout.unwrap());
        roll_out(&mut world, members, &timing);
        world.wait(T * 3, |world| world.is_in_one_view(members));
        clear_log();
        world.wait(T.max(new) * 5, |world| all_have(world, members, &timing));
        world.pass(new * 3);
        let troubles = all_told!(Quiet | MemberSuspected | Isolated | Excluded | LinkDegraded);
        assert_eq!(troubles, 0, "among {members} with {timing:?}");
        if members > 1 {
            let lost = (4..).find(|host| !voters(&world).0.contains(host)).unwrap();
            let is_removed = |world: &World| world.view(3).len() < members;
            world.inflict(Fault::Down { host: lost });
            assert!(!world.run_until(world.now() + new / 2, is_removed));
            world.wait(new * 2, is_removed);
        }
    }
}

#[test]
fn unset_values_stay_the_clusters() {
    let strict =
        |rest: TimingOverrides| TimingOverrides { crash_detection: Some(CrashDetection::Strict), ..rest };
    let mut world = pool(0);
    roll_out(&mut world, 3, &strict(TimingOverrides::default()));
    world.pass(T * 10);
    assert!(all_have(&world, 3, &strict(timeout(T))));
    (6..9).for_each(|host| start(&mut world, host, &timeout(T * 2), 3));
    for host in 3..6 {
        world.pass(T * 5);
        world.inflict(Fault::ShutDown { host });
    }
    world.wait(T * 15, |world| all_have(world, 3, &strict(timeout(T * 2))));
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn only_a_balancer_may_leave_the_timing_unset() {
    let (new, unset) = (timeout(T * 2), TimingOverrides::default());
    for (timing, voters, result) in
        [(&unset, 0, &new), (&unset, 3, &timeout(T)), (&timeout(T), 0, &timeout(T))]
    {
        let mut world = pool(0);
        start(&mut world, 6, timing, voters);
        (3..6).for_each(|host| start(&mut world, host, &new, 3));
        world.pass(T * 3);
        world.each(0..3, |host| Fault::ShutDown { host });
        world.pass(T * 15);
        assert!(all_have(&world, 4, result), "{timing:?} with {voters} voters");
    }
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_changeover_outlasts_its_coordinator() {
    for (step, is_cut) in sample(pairs(0..24, [false, true]).step_by(short_or_full(5, 1))) {
        let (mut world, new) = (pool(step.into()), timeout(T / 4));
        roll_out(&mut world, 5, &new);
        world.wait(T * 3, |world| world.is_in_one_view(5));
        world.pass(T * step / 6);
        let host = world.up().find(|it| it.member().id == world.view(3).coordinator().id).unwrap().host();
        world.inflict(if is_cut { Fault::Down { host } } else { Fault::Crash { host } });
        world.pass(T * 6);
        world.inflict(Fault::Up { host });
        world.wait(T * 10, |world| all_have(world, 4 + usize::from(is_cut), &new));
    }
}

//= docs/protocol.md#rp-22
#[test]
fn sides_with_different_timing_reunite() {
    for other in [T / 10, T * 10] {
        let mut world = pool(0);
        (3..5).for_each(|host| world.cut(host, 0..3));
        (3..5).for_each(|host| start(&mut world, host, &timeout(other), 3));
        world.pass(T.max(other) * 4);
        assert_eq!(world.view(3).timing().member_timeout, other);
        world.inflict(Fault::Heal);
        world.wait(T.max(other) * 6, |world| all_have(world, 5, &timeout(T)));
    }
}
