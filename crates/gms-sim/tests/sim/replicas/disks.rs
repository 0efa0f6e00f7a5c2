//! Tests what replicas keep through power cuts, and on slow or full disks.
//!
//! Each scenario file here has a function that recognizes its wrong outcome. The tests in `planted`
//! show that the matching bug brings that outcome about.

use std::assert_matches;

use super::*;
use crate::files::load;

/// Returns the progress of the scenario's job, as each member with a lease sees it.
fn schedules(world: &World) -> impl Iterator<Item = Progress> {
    let views = world.up().filter(|it| it.may_act(world.now())).filter_map(|it| it.view());
    views.filter_map(|view| view.role_mark("job-0").or_else(|| view.role_mark("client-job"))?.progress)
}

fn is_over(world: &World) -> bool {
    world.elapsed() >= world.scenario().run_for
}

pub(crate) fn ends_without_voters(world: &World) -> bool {
    is_over(world) && !is_sound(world, world.up().count())
}

pub(crate) fn ends_without_the_pause(world: &World) -> bool {
    is_over(world) && !schedules(world).any(|it| it.paused_ms.is_some() && it.finished > 0)
}

pub(crate) fn leaves_a_gap(world: &World) -> bool {
    // The next successful run clears the gap, so the end would not show it.
    schedules(world).any(|it| it.gap.is_some())
        || is_over(world) && !schedules(world).any(|it| it.finished > 3)
}

fn end_of(file: &str) -> World {
    run(load(format!("replicas/{file}.toml")).0).world
}

//= docs/protocol.md#rp-15
#[test]
fn nobody_acts_before_most_voters_sync_the_token() {
    let mut world = with_schedule(0);
    let old = world.view(0).seeds().clone();
    world.each(0..5, |host| Fault::Crash { host });
    world.each([0, 1, 4], |host| Fault::Start { host });
    world.pass(T / 10);
    world.inflict(Fault::BrokenDisk { host: 1, on: true });
    world.wait(T * 3, |world| world.see([0, 1, 4], 3));
    world.pass(T * 3);
    assert!(!world.has_lease(0) && progress(&world).is_none());
    // Neither a voter nor a spare has stored the new stamp.
    world.each([0, 4], restart);
    for host in [0, 4] {
        assert_eq!(world.with_engine(host, |it, _| it.setup().stored_seeds.clone()), Some(old.clone()));
    }
    world.inflict(Fault::BrokenDisk { host: 1, on: false });
    world.wait(T * 20, |world| is_sound(world, 3) && progress(world).is_some_and(|it| it.gap.is_none()));
}

//= docs/protocol.md#rp-16
#[test]
fn full_disks_store_handovers_and_resume() {
    let mut world = with_schedule(0);
    world.each(0..5, |host| Fault::FullDisk { host, on: true });
    world.inflict(Fault::Crash { host: 0 });
    world.wait(T, |world| is_sound(world, 4));
    world.inflict(Fault::ShutDown { host: 1 });
    world.wait(T * 2, |world| is_sound(world, 3));
    let before = progress(&world).unwrap().finished;
    world.each(2..5, restart);
    world.wait(T * 30, |world| progress(world).is_some_and(|it| it.gap.is_none() && it.finished > before));
}

//= docs/protocol.md#rp-12
#[test]
fn a_spares_directory_shows_the_gap() {
    let mut world = with_schedule(0);
    world.pass(T / 10);
    world.each(0..5, |host| Fault::Crash { host });
    world.inflict(Fault::Start { host: 4 });
    world.inflict(Fault::Bootstrap { host: 4 });
    world.wait(T * 15, |world| progress(world).is_some());
    assert!(progress(&world).is_some_and(|it| it.gap.is_some() && it.finished > 0));
}

//= docs/protocol.md#rp-12
#[test]
#[ignore = "slow, so .ci/run runs it"]
fn repeated_power_cuts_among_handovers_leave_no_gap() {
    Sweep { fixed: 0..short_or_full(3, 200), percent: 1 }.run(|seed| {
        let (mut world, mut rng) = (with_schedule(seed), Rng::with_seed(seed));
        let before = progress(&world).unwrap();
        for host in 0..5 {
            world.inflict(Fault::StateDir { host, sync: millis([5, 40, 150][rng.usize(..3)]) });
        }
        for _ in 0..4 {
            for host in Vec::from_iter((0..5).filter(|_| rng.bool())) {
                world.inflict(if rng.u8(..4) == 0 {
                    Fault::Crash { host }
                } else {
                    Fault::ShutDown { host }
                });
            }
            world.pass(millis(rng.u64(40..900)));
            world.each(0..5, |host| Fault::Crash { host });
            world.each(0..5, |host| Fault::Start { host });
            // The next shutdowns meet a cluster that is still restoring.
            world.wait(T * 8, |world| world.up().any(|it| it.view().is_some()));
            world.pass(millis(rng.u64(..400)));
        }
        world.wait(T * 20, |world| is_sound(world, 5) && progress(world).is_some());
        let after = progress(&world).unwrap();
        assert_eq!((after.gap, after.from_ms), (None, before.from_ms));
    });
}

//= docs/protocol.md#rp-12
#[test]
#[ignore = "slow, so .ci/run runs it"]
fn restarts_after_a_step_leave_no_gap() {
    for file in sample([
        "the-last-voter-restarts-twice",
        "all-voters-leave-behind-a-cut",
        "a-step-follows-the-restore",
    ]) {
        let mut world = end_of(file);
        world.wait(T * 15, |world| schedules(world).next().is_some());
        assert!(schedules(&world).all(|it| it.gap.is_none()), "{file}");
    }
}

//= docs/protocol.md#rp-17
#[test]
fn the_command_lets_an_intact_majority_resume() {
    // The operator asks a voter, a spare, or a replica that is new.
    for asked in sample([0, 1, 4, 5]) {
        let mut world = with_schedule(0);
        let before = progress(&world).unwrap();
        world.inflict(Fault::Down { host: 2 });
        world.each([0, 1, 3, 4], |host| Fault::Crash { host });
        world.inflict(BY_DNS);
        world.each([0, 1, 4, 5], |host| Fault::Start { host });
        world.pass(T * 5);
        assert_waits(&world, asked, "where no replica answers");
        assert_eq!(bootstrap(&mut world, asked), Ok(BootstrapProgress::Works));
        world.wait(T * 15, |world| progress(world).is_some());
        let after = progress(&world).unwrap();
        assert_eq!((after.gap, after.from_ms), (None, before.from_ms));
    }
}

//= docs/protocol.md#rp-17
#[test]
fn an_interrupted_command_lets_nobody_resume_later() {
    let mut world = cluster(0, 4, with_disks(vec![BY_DNS]));
    world.inflict(Fault::Down { host: 2 });
    // Both voters get the word of host 3, but can't use it yet.
    world.cut(0, [1]);
    world.each([0, 1, 3], restart);
    world.pass(T * 3);
    for _ in 0..13 {
        assert_matches!(world.with_engine(3, Engine::bootstrap), Ok(BootstrapProgress::Waiting(_)));
        world.pass(T / 4);
    }
    world.pass(T * 6);
    world.inflict(Fault::Heal);
    world.inflict(Fault::Down { host: 2 });
    world.pass(T * 5);
    assert_waits(&world, 0, "where no replica answers");
}
