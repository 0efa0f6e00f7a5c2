//! Tests when a list may found a cluster: never a second one by mistake, and always one that has worked.
//!
//! T is the member timeout. Hosts 0 to 2 vote at first.

use gms_core::engine::Setup;
use gms_core::planted::{Planted, plant};
use gms_sim::Start;

use crate::cluster::{T, plain, seed_list};
use crate::*;

/// The planted faults that these tests catch.
pub(crate) const PLANTED: [Planted; 7] = [
    Planted::ShortListsFound,
    Planted::MajoritiesFoundNewLists,
    Planted::FoundersGoOnAlone,
    Planted::CallersAreIgnored,
    Planted::RivalsAreForgottenOnJoining,
    Planted::StayingOutStopsNobody,
    Planted::LeasesAreStoredLate,
];

/// Returns three voters and a worker with one role, and without invariants.
fn site() -> World {
    let scenario = Scenario { rejoin: true, roles: 1, ..plain(0, 4, 3) };
    World::new(scenario, Vec::new()).expect("a valid scenario")
}

fn restart_with(world: &mut World, host: Host, list: &[Host]) {
    world.inflict(Fault::Join { host, list: list.to_vec(), names: false });
    world.inflict(restart(host));
}

fn owners(world: &World) -> usize {
    world.up().filter(|it| it.may_act(world.now()) && it.node().turn("r0").is_some()).count()
}

/// Checks that the role keeps one owner after `script`, and gets two with the planted fault.
#[track_caller]
fn assert_needs(fault: Planted, script: impl Fn(&mut World)) {
    assert_needs_beside(&[], fault, script);
}

/// The same while voters don't say that they stay out. That would often hide the fault, but the answer may be lost.
#[track_caller]
fn assert_needs_unwarned(fault: Planted, script: impl Fn(&mut World)) {
    assert_needs_beside(&[Planted::StayingOutStopsNobody], fault, script);
}

#[track_caller]
fn assert_needs_beside(others: &[Planted], fault: Planted, script: impl Fn(&mut World)) {
    let doubles = [&[][..], &[fault]].map(|faults| {
        let _planted = plant(&[faults, others].concat());
        let mut world = site();
        script(&mut world);
        let has_two = world.run_until(world.now() + T * 8, |world| owners(world) > 1);
        assert!(owners(&world) > 0);
        has_two
    });
    assert_eq!(doubles, [false, true], "{fault:?}");
}

//= docs/protocol.md#st-25
#[test]
fn a_host_that_lists_itself_waits() {
    // A new host, and a worker that restarts.
    for host in [4, 3] {
        assert_needs(Planted::ShortListsFound, |world| restart_with(world, host, &[host]));
    }
}

//= docs/protocol.md#st-25
#[test]
fn a_voter_and_two_new_hosts_wait() {
    assert_needs_unwarned(Planted::MajoritiesFoundNewLists, |world| {
        restart_with(world, 2, &[2, 4, 5]);
        world.pass(T);
        [4, 5].into_iter().for_each(|host| restart_with(world, host, &[2, 4, 5]));
    });
}

/// Host 2 starts last, and founds before its old cluster can poll it.
fn found_before_the_poll(world: &mut World) {
    [4, 5].into_iter().for_each(|host| restart_with(world, host, &[2, 4, 5]));
    world.inflict(Fault::Partition { groups: vec![Vec::new(), vec![2, 4, 5]] });
    restart_with(world, 2, &[2, 4, 5]);
    world.pass(T / 2);
    world.inflict(Fault::Heal);
}

//= docs/protocol.md#st-22
//= docs/protocol.md#st-25
#[test]
fn a_late_rival_ends_the_new_cluster() {
    assert_needs_unwarned(Planted::FoundersGoOnAlone, found_before_the_poll);
    assert_needs(Planted::CallersAreIgnored, found_before_the_poll);
}

//= docs/protocol.md#st-25
#[test]
fn a_founder_that_dies_ends_the_new_cluster() {
    assert_needs(Planted::FoundersGoOnAlone, |world| {
        [4, 5].into_iter().for_each(|host| restart_with(world, host, &[2, 4, 5]));
        world.inflict(Fault::Partition { groups: vec![Vec::new(), vec![2, 4, 5]] });
        restart_with(world, 2, &[2, 4, 5]);
        world.wait(T, |world| [4, 5].iter().all(|host| world.on(*host).view().is_some()));
        world.inflict(Fault::Heal);
        world.inflict(Fault::Down { host: 2 });
    });
}

//= docs/protocol.md#st-22
#[test]
fn a_called_voter_waits_out_the_grace_period() {
    let views = [&[][..], &[Planted::RivalsAreForgottenOnJoining]].map(|faults| {
        // Its peers go on only if they don't hear that it stays out.
        let _planted = plant(&[faults, &[Planted::StayingOutStopsNobody]].concat());
        let mut world = site();
        // Behind this cut, the list works.
        world.inflict(Fault::Partition { groups: vec![Vec::new(), vec![2, 4, 5]] });
        [2, 4, 5].into_iter().for_each(|host| restart_with(&mut world, host, &[2, 4, 5]));
        world.pass(T * 3);
        world.inflict(Fault::Heal);
        world.each([4, 5], restart);
        world.pass(T * 6);
        world.view(4).number()
    });
    assert!(views[0] < 10 && views[1] >= 10, "{views:?}");
}

//= docs/protocol.md#st-25
//= docs/protocol.md#st-27
#[test]
fn only_a_list_that_has_worked_misses_a_voter() {
    for (has_default_dirs, restarted, works) in [(false, 2, false), (true, 2, true), (false, 1, true)] {
        let mut world = site();
        if has_default_dirs {
            keep_state(&mut world);
        }
        world.inflict(Fault::Crash { host: 2 });
        world.each(0..restarted, restart);
        world.pass(T * 6);
        assert_eq!(world.has_lease(0), works, "{has_default_dirs}, {restarted}");
        world.inflict(Fault::Start { host: 2 });
        world.wait(T * 6, |world| world.is_whole(4));
    }
}

/// Checks the causes and steps that `gms status` shows on `host`.
#[track_caller]
fn assert_says(world: &mut World, host: Host, words: &str) {
    let (local, survey) = world.survey(host).expect("a member runs there");
    let causes = local.health(&survey).to_diagnosis().causes;
    let said: String = causes.iter().map(|cause| format!("{} {}", cause.summary, cause.next)).collect();
    assert!(said.contains(words), "{said}");
}

/// Returns three voters that don't run yet, without invariants.
fn stopped_site() -> World {
    let scenario = Scenario { rejoin: true, start: Start::Together, ..plain(0, 3, 3) };
    let mut world = World::new(scenario, Vec::new()).expect("a valid scenario");
    world.each(0..3, |host| Fault::Crash { host });
    world.pass(T);
    world
}

/// Has the voters keep default directories.
fn keep_state(world: &mut World) {
    for host in 0..3 {
        world.inflict(Fault::DefaultDir { host });
        world.inflict(restart(host));
        world.pass(T * 2);
    }
}

/// Moves the votes to hosts 2 to 4, and stops the first voters. Their directories still have the first list.
fn move_voters(world: &mut World) {
    keep_state(world);
    world.each(0..4, |host| Fault::Crash { host });
    (2..5).for_each(|host| restart_with(world, host, &[2, 3, 4]));
    world.pass(T * 3);
    world.inflict(Fault::Crash { host: 2 });
}

fn roll_back(world: &mut World, hosts: &[Host]) {
    hosts.iter().for_each(|host| restart_with(world, *host, &[0, 1, 2]));
}

//= docs/protocol.md#st-25
#[test]
fn a_rollback_founds_no_second_cluster() {
    assert_needs(Planted::StayingOutStopsNobody, |world| {
        move_voters(world);
        roll_back(world, &[0, 1, 2]);
    });
    assert_needs(Planted::StayingOutStopsNobody, |world| {
        move_voters(world);
        roll_back(world, &[2]);
        world.pass(T);
        roll_back(world, &[0, 1]);
    });
    // Host 2 has a third list.
    assert_needs(Planted::StayingOutStopsNobody, |world| {
        move_voters(world);
        restart_with(world, 2, &[2, 7, 8]);
        roll_back(world, &[0, 1]);
    });
}

#[test]
fn voters_say_why_they_wait_after_a_rollback() {
    let mut world = site();
    move_voters(&mut world);
    roll_back(&mut world, &[0, 1, 2]);
    world.pass(T * 3);
    assert_says(&mut world, 0, "a cluster with other voters keeps 10.0.0.2:7790 out");
    assert_says(&mut world, 2, "`--join 10.0.0.2:7790,10.0.0.3:7790,10.0.0.4:7790`");

    world.each([3, 4], |host| Fault::Down { host });
    world.pass(T * 8);
    assert_says(&mut world, 2, "only if that cluster is off for good, restart this member");
    world.inflict(restart(2));
    world.wait(T * 4, |world| world.has_lease(0));
}

//= docs/protocol.md#st-25
#[test]
fn no_cluster_waits_for_its_own_past() {
    let mut world =
        World::new(Scenario { rejoin: true, ..plain(0, 5, 5) }, Vec::new()).expect("a valid scenario");
    keep_state(&mut world);
    // Host 4 stays out for this cluster, and never hears from host 3 again.
    restart_with(&mut world, 4, &[4, 7, 8]);
    world.pass(T * 2);
    world.inflict(Fault::Down { host: 3 });
    world.each(0..3, restart);
    world.wait(T * 4, |world| world.has_lease(0));
}

//= docs/protocol.md#st-25
#[test]
fn a_stranger_at_a_voters_address_adds_no_wait() {
    let strangers: [fn(&mut Setup); 3] = [
        |setup| setup.config.cluster_name = "other".into(),
        |setup| setup.config.seeds = seed_list(&[2, 7, 8]),
        |setup| setup.config.seeds = seed_list(&[0]),
    ];
    for stranger in strangers {
        let mut world = site();
        keep_state(&mut world);
        world.each(0..4, |host| Fault::Crash { host });
        world.start_changed(2, stranger);
        world.each(0..2, |host| Fault::Start { host });
        world.wait(T * 2, |world| world.has_lease(0));
    }
}

//= docs/protocol.md#st-24
#[test]
fn a_stale_worker_is_named() {
    let mut world = site();
    world.each(0..2, |host| Fault::Crash { host });
    [2, 4, 5].into_iter().for_each(|host| restart_with(&mut world, host, &[2, 4, 5]));
    world.pass(T * 6);
    assert_says(&mut world, 2, "still runs at 10.0.0.3:7790");
    assert_says(&mut world, 4, "no vote comes from 10.0.0.2:7790");
    restart_with(&mut world, 3, &[2, 4, 5]);
    world.wait(T * 4, |world| world.is_whole(4));
}

/// The worker sees the same as beside two dead voters.
//= docs/protocol.md#st-24
#[test]
fn a_worker_behind_a_cut_stops_a_founding() {
    assert_needs(Planted::CallersAreIgnored, |world| {
        world.inflict(Fault::Partition { groups: vec![Vec::new(), vec![2, 3, 4, 5]] });
        [2, 4, 5].into_iter().for_each(|host| restart_with(world, host, &[2, 4, 5]));
    });
}

#[test]
fn dropped_voters_that_run_are_named() {
    let mut world =
        World::new(Scenario { rejoin: true, ..plain(0, 5, 5) }, Vec::new()).expect("a valid scenario");
    world.each(0..3, |host| Fault::Crash { host });
    (0..3).for_each(|host| restart_with(&mut world, host, &[0, 1, 2]));
    world.pass(T * 6);
    assert_says(&mut world, 0, "still runs at 10.0.0.");
    assert_says(
        &mut world,
        0,
        "stop gms there or restart it with `--join 10.0.0.0:7790,10.0.0.1:7790,10.0.0.2:7790`",
    );
    (3..5).for_each(|host| restart_with(&mut world, host, &[0, 1, 2]));
    world.wait(T * 4, |world| world.is_whole(5));
}

#[test]
fn a_first_start_names_a_parted_pair() {
    let mut world = stopped_site();
    world.cut(1, [2]);
    world.each(0..3, |host| Fault::Start { host });
    world.pass(T * 2);
    assert_says(&mut world, 0, "out of reach for 10.0.0.1:7790, 10.0.0.2:7790");
}

const LONG: Duration = Duration::from_secs(20);

fn start_with_timeout(world: &mut World, hosts: &[Host], timeout: Duration) {
    for &host in hosts {
        world.inflict(Fault::MemberTimeout { host, timeout: Some(timeout) });
        world.inflict(restart(host));
    }
}

/// Returns three voters with default directories, at their first start with a long member timeout.
fn slow_first_start() -> World {
    let mut world = stopped_site();
    world.each(0..3, |host| Fault::DefaultDir { host });
    start_with_timeout(&mut world, &[0, 1, 2], LONG);
    world
}

//= docs/protocol.md#st-7
#[test]
fn a_corrected_timeout_waits_for_no_leases() {
    for pause in [Duration::ZERO, T] {
        let mut world = slow_first_start();
        world.pass(T);
        for host in 0..3 {
            start_with_timeout(&mut world, &[host], T);
            world.pass(pause);
        }
        world.wait(T * 4, |world| world.has_lease(0));
    }
}

/// Whenever a founder is lost, either no lease follows, or even its own disk knows of them.
//= docs/protocol.md#st-7
#[test]
fn leases_that_may_exist_are_waited_for() {
    let forgets_leases = |lost_after: Duration| {
        let mut world = slow_first_start();
        world.pass(lost_after);
        world.each([0], |host| Fault::Down { host });
        world.each([0], |host| Fault::Crash { host });
        let had_lease = world.run_until(world.now() + LONG * 2, |world| world.has_lease(1));
        world.each(1..3, |host| Fault::Crash { host });
        world.each(1..3, |host| Fault::LoseStateDir { host });
        world.inflict(Fault::Heal);
        start_with_timeout(&mut world, &[0, 1, 2], T);
        had_lease && world.run_until(world.now() + LONG, |world| world.has_lease(0))
    };
    let results = [&[][..], &[Planted::LeasesAreStoredLate]].map(|faults| {
        let _planted = plant(faults);
        (1..14).any(|tenths| forgets_leases(LONG * tenths / 10))
    });
    assert_eq!(results, [false, true]);
}

#[test]
fn status_explains_a_long_grace_period() {
    let mut world = slow_first_start();
    world.pass(T);
    assert_says(&mut world, 0, "waits longer than its member timeout");
    world.wait(LONG * 2, |world| world.has_lease(0));
    start_with_timeout(&mut world, &[0, 1, 2], T);
    world.pass(T * 3);
    assert_says(&mut world, 0, "an earlier one, which had a longer member timeout");
}
