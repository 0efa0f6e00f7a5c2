//! Tests of *replicas*: identical members whose cluster chooses its own voters.
//!
//! Each vote (a *seat*) belongs to one replica, and passes on when that one dies or leaves. An
//! operator or trusted DNS must vouch for a new cluster. These tests check who votes and how soon,
//! while the invariants check safety. The hard cases, in which a bug gives two clusters, are the
//! files in `tests/replicas`, which `planted` runs. T is the member timeout.

pub(crate) mod disks;
mod followers;
mod leavers;
mod mistakes;
mod names;
pub(crate) mod reunion;
mod starts;
mod timing;

use gms_core::engine::Engine;
use gms_core::replicas::BootstrapProgress;
use gms_core::roles::Progress;
use gms_core::seeds::{BootstrapError, SeedName};
use gms_sim::Start;

use crate::cluster::{T, all_told, begin, clear_log, plain, seed_list, told};
use crate::*;

const BY_COMMAND: Fault = Fault::Replicas { voters: 3, trust_dns: None };
const BY_DNS: Fault = Fault::Replicas { voters: 3, trust_dns: Some(seconds(2)) };

fn site(seed: u64, members: usize, settings: Vec<Fault>) -> Scenario {
    let faults = settings.into_iter().map(|fault| at(0, fault)).collect();
    Scenario { faults, rejoin: true, ..plain(seed, members, 3) }
}

/// Returns a cluster whose first three hosts vote.
fn cluster(seed: u64, members: usize, settings: Vec<Fault>) -> World {
    let mut world = begin(site(seed, 3, settings));
    world.each(3..members, |host| Fault::Start { host });
    world.wait(T * 2, |world| world.is_whole(members));
    world.pass(T / 2);
    clear_log();
    world
}

/// Adds a state directory on each of the first six hosts.
fn with_disks(mut settings: Vec<Fault>) -> Vec<Fault> {
    settings.extend((0..6).map(|host| Fault::StateDir { host, sync: millis(5) }));
    settings
}

/// Returns five replicas with a durable schedule, which host 4 has run at least once.
fn with_schedule(seed: u64) -> World {
    let mut settings = with_disks(vec![BY_COMMAND, Fault::Client { host: 4, takes: Takes::Job, hold: None }]);
    settings.extend((0..6).map(|host| Fault::DurableSchedules { host, on: true }));
    let mut world = cluster(seed, 5, settings);
    world.wait(T * 30, |world| progress(world).is_some_and(|it| it.finished > 0));
    world
}

fn progress(world: &World) -> Option<Progress> {
    world.on(4).view()?.role_mark("client-job")?.progress
}

/// Returns the sorted hosts that vote in the newest view, and its number of seats.
fn voters(world: &World) -> (Vec<Host>, usize) {
    let Some(view) = world.up().filter_map(|it| it.view()).max_by_key(|view| view.token()) else {
        return (Vec::new(), 0);
    };
    let mut hosts =
        Vec::from_iter(world.up().filter(|it| view.is_voter(&it.member().id)).map(|it| it.host()));
    hosts.sort_unstable();
    (hosts, view.seeds().len())
}

fn is_sound(world: &World, members: usize) -> bool {
    world.is_whole(members) && matches!(voters(world), (hosts, 3) if hosts.len() == 3)
}

#[track_caller]
fn assert_waits(world: &World, host: Host, for_what: &str) {
    let said = world.on(host).waits_for(world.now()).unwrap_or_default();
    assert!(said.contains(for_what) && !world.has_lease(host), "{said}");
}

/// Runs `gms bootstrap` to its end, whether or not it is true.
fn bootstrap(world: &mut World, host: Host) -> Result<BootstrapProgress, BootstrapError> {
    loop {
        match world.with_engine(host, Engine::bootstrap) {
            Ok(BootstrapProgress::Waiting(_)) => world.pass(T / 4),
            result => return result,
        }
    }
}

//= docs/protocol.md#rp-1
#[test]
fn a_seat_returns_only_with_its_directory() {
    let mut world = cluster(0, 3, with_disks(vec![BY_COMMAND]));
    let first = world.view(0).seeds().clone();
    world.inflict(Fault::Restart { host: 1, elsewhere: true });
    world.wait(T * 2, |world| is_sound(world, 3));
    assert_eq!(world.view(0).seeds(), &first);
    world.inflict(Fault::LoseStateDir { host: 2 });
    world.inflict(restart(2));
    world.wait(T * 2, |world| is_sound(world, 3));
    assert!(!world.view(0).seeds().has_names_of(&first));
}

//= docs/protocol.md#rp-2
#[test]
fn newcomers_find_a_cluster_that_dns_omits() {
    let dns = Fault::Dns { lag: T, fails: 0.0, lacks: 0.0, omits: vec![0, 1, 2] };
    let mut world = cluster(0, 3, vec![BY_COMMAND, dns]);
    world.each(3..5, |host| Fault::Start { host });
    world.wait(T * 4, |world| is_sound(world, 5));
}

//= docs/protocol.md#rp-2
#[test]
fn a_member_may_miss_all_voters_leaving() {
    let mut world = cluster(0, 4, vec![BY_COMMAND]);
    world.inflict(Fault::Down { host: 3 });
    world.each(4..7, |host| Fault::Start { host });
    world.pass(T * 2);
    world.each(0..3, |host| Fault::ShutDown { host });
    world.pass(T * 2);
    world.inflict(Fault::Up { host: 3 });
    world.wait(T * 4, |world| is_sound(world, 4));
}

//= docs/protocol.md#rp-3
//= docs/protocol.md#rp-12
#[test]
fn directories_resume_after_power_cuts_in_handovers() {
    Sweep { fixed: 0..short_or_full(3, 100), percent: 1 }.run(|seed| {
        let (mut world, mut rng) = (with_schedule(seed), Rng::with_seed(seed));
        let before = progress(&world).unwrap();
        world.each(0..rng.usize(1..=3), |host| Fault::ShutDown { host });
        let is_over = seed % 3 == 0;
        world.pass(if is_over { T } else { millis(rng.u64(40..120)) });
        world.each(0..5, |host| Fault::Restart { host, elsewhere: true });
        world.wait(T * 8, |world| world.is_whole(5));
        world.wait(T * 4, |world| progress(world).is_some());
        let after = progress(&world).unwrap();
        assert_eq!((after.gap, after.from_ms), (None, before.from_ms));
        world.wait(T * 4, |world| is_sound(world, 5));
    });
}

//= docs/protocol.md#rp-4
//= docs/protocol.md#rp-7
#[test]
fn a_seat_stays_vacant_without_a_spare() {
    let mut world = cluster(0, 3, with_disks(vec![BY_COMMAND, Fault::FullDisk { host: 3, on: true }]));
    world.inflict(Fault::Start { host: 3 });
    world.start_changed(4, |setup| setup.replica.as_mut().unwrap().voters = 0);
    world.inflict(Fault::Crash { host: 2 });
    world.pass(T * 4);
    assert!(world.is_whole(4));
    assert_eq!(voters(&world), (vec![0, 1], 3));
    world.inflict(Fault::FullDisk { host: 3, on: false });
    world.wait(T * 3, |world| voters(world) == (vec![0, 1, 3], 3));
}

//= docs/protocol.md#rp-6
#[test]
fn a_newcomer_fills_a_vacancy_at_once() {
    let fill = |seed| {
        let mut world = cluster(seed, 3, vec![BY_COMMAND]);
        world.inflict(Fault::Crash { host: 2 });
        world.pass(T);
        let began = world.now();
        world.inflict(Fault::Start { host: 3 });
        // The coordinator may need the newcomer's next heartbeat to see its lease, and plans with its own next one.
        world.wait(T * 9 / 20, |world| is_sound(world, 3));
        world.now().since(began)
    };
    // A probation of two heartbeat intervals would add 0.4 T to each.
    assert!((0..6).map(fill).min() < Some(T / 3));
}

//= docs/protocol.md#rp-5
#[test]
fn another_zone_gets_a_seat_after_probation() {
    let mut world = cluster(0, 3, vec![BY_COMMAND]);
    world.start_changed(3, |setup| setup.tags = vec![("zone".into(), "b".into())]);
    world.pass(T * 11);
    assert_eq!(voters(&world), (vec![0, 1, 2], 3));
    // The invariants allow no view this long after the last fault.
    world.inflict(Fault::Heal);
    world.wait(T * 2, |world| is_sound(world, 4) && voters(world).0.contains(&3));
    assert_eq!(all_told!(LeaseEnded), 0);
}

//= docs/protocol.md#rp-6
#[test]
fn killed_voters_are_replaced_within_one_timeout() {
    // Above 128 members, spares exchange heartbeats only with the voters and their neighbours.
    for &members in short_or_full(&[6][..], &[6, 40, 135]) {
        let mut world = cluster(0, members, vec![BY_COMMAND]);
        for host in 0..3 {
            world.inflict(Fault::Crash { host });
            world.wait(T, |world| is_sound(world, members - host - 1));
        }
        world.pass(T);
        assert_eq!(all_told!(LeaseEnded), 0);
    }
}

//= docs/protocol.md#rp-8
#[test]
fn a_turn_outlasts_scaling_to_one() {
    for &members in short_or_full(&[6][..], &[6, 40, 135]) {
        let mut world = cluster(0, members, vec![BY_COMMAND]);
        let last = members - 1;
        world.inflict(Fault::Client { host: last, takes: Takes::Role, hold: None });
        world.wait(T, |_| told!(last, RoleAcquired) == 1);
        world.each(0..3, |host| Fault::ShutDown { host });
        world.wait(T * 2, |world| is_sound(world, members - 3));
        world.each(3..last, |host| Fault::ShutDown { host });
        world.wait(T * 2, |world| world.is_whole(1) && voters(world) == (vec![last], 1));
        world.each(0..2, |host| Fault::Start { host });
        world.wait(T * 2, |world| is_sound(world, 3));
        assert_eq!(told!(last, RoleLost), 0);
    }
}

//= docs/protocol.md#rp-8
#[test]
fn no_leave_times_out_if_all_stop() {
    let mut world = cluster(0, 5, vec![BY_COMMAND]);
    world.each(0..5, |host| Fault::ShutDown { host });
    // Voter 2 learns that all leave, but misses whatever the others send as they exit.
    world.wait(T, |world| world.view(2).records().all(|member| member.drains));
    world.inflict(Fault::Down { host: 2 });
    world.wait(T, |world| world.up().count() == 0);
    assert_eq!(world.metrics().leaves_timed_out, 0);
}

//= docs/protocol.md#rp-8
#[test]
fn the_list_stays_while_all_finish_jobs() {
    let mut world = cluster(0, 5, vec![BY_COMMAND]);
    for host in 0..5 {
        world.with_engine(host, |engine, _| engine.retire());
        world.pass(millis(5));
    }
    world.pass(T * 2);
    assert_eq!(voters(&world), (vec![0, 1, 2], 3));
}

//= docs/protocol.md#rp-6
#[test]
fn a_lost_spare_holds_up_no_handover() {
    // With this member timeout, a leaver stops before a removal could end.
    let t = T * 10;
    let mut world = begin(Scenario { member_timeout: t, ..site(0, 3, vec![BY_COMMAND]) });
    world.each(3..7, |host| Fault::Start { host });
    world.pass(t);
    world.inflict(Fault::Down { host: 6 });
    world.pass(t * 9 / 10);
    // This change of the list delays the removal, so the next leavers find a verdict.
    world.inflict(Fault::ShutDown { host: 2 });
    world.pass(t * 2 / 5);
    world.each(0..2, |host| Fault::ShutDown { host });
    world.wait(t / 2, |world| {
        let (hosts, seats) = voters(world);
        2 * hosts.iter().filter(|host| **host > 2).count() > seats
    });
    world.wait(t * 3, |world| world.see(3..6, 3) && voters(world) == (vec![3, 4, 5], 3));
}

//= docs/protocol.md#rp-9
#[test]
fn simultaneous_commands_found_one_cluster() {
    for seed in 0..short_or_full(2, 30) {
        let mut world = begin(Scenario { start: Start::Together, ..site(seed, 4, vec![BY_COMMAND]) });
        world.pass(T * 5);
        assert_waits(&world, 0, "no replica that answers is in a cluster");
        world.each(0..4, |host| Fault::Bootstrap { host });
        world.wait(T * 6, |world| is_sound(world, 4));
        assert_eq!((cluster::clusters(), world.refused_commands()), (1, &[][..]));
    }
}

//= docs/protocol.md#rp-10
#[test]
#[ignore = "slow, so .ci/run runs it"]
fn the_command_founds_only_without_a_cluster() {
    let mut world = cluster(0, 5, with_disks(vec![BY_COMMAND]));
    assert_eq!(bootstrap(&mut world, 4), Ok(BootstrapProgress::Works));
    world.each(0..2, |host| Fault::Crash { host });
    world.pass(T * 6);
    assert_waits(&world, 4, "1 of 3 voters");
    let silent = [0, 1].map(|host| gms_sim::network::address(host, 0)).to_vec();
    assert_eq!(bootstrap(&mut world, 4), Ok(BootstrapProgress::Founded { silent }));
    world.wait(T * 3, |world| is_sound(world, 3));
    // The old majority returns against the operator's word, but finds the new cluster.
    world.each(0..2, |host| Fault::Start { host });
    world.wait(T * 2, |world| is_sound(world, 5));
}

//= docs/protocol.md#rp-19
#[test]
fn voters_go_on_whenever_the_command_is_interrupted() {
    for (quarters, back) in sample(pairs(1..short_or_full(13, 20), [1, 2]).step_by(short_or_full(3, 1))) {
        let mut world = cluster(quarters, 3, with_disks(vec![BY_COMMAND]));
        world.each(0..2, |host| Fault::Crash { host });
        world.pass(T * 4);
        // The roll call then outlasts the order.
        world.inflict(Fault::StateDir { host: 0, sync: T * 3 });
        for _ in 0..quarters + 4 {
            drop(world.with_engine(2, Engine::bootstrap));
            world.pass(T / 4);
        }
        world.each(0..back, |host| Fault::Start { host });
        world.wait(T * 25, |world| world.is_whole(back + 1) && world.has_lease(2));
    }
}

//= docs/protocol.md#rp-11
#[test]
fn slow_lookups_only_delay_a_founding() {
    let mut world = begin(Scenario { start: Start::Together, ..site(0, 1, vec![BY_DNS]) });
    world.inflict(Fault::SlowLookups { take: T * 6 });
    world.each(1..3, |host| Fault::Start { host });
    // The first lookup finds the others. The second starts before the call, so only the third counts.
    world.pass(T * 17);
    assert!(world.up().all(|it| it.view().is_none()));
    world.wait(T * 20, |world| is_sound(world, 3));
}

//= docs/protocol.md#rp-11
#[test]
#[ignore = "slow, so .ci/run runs it"]
fn trusted_dns_founds_after_dropping_the_dead() {
    let dns = |fails| Fault::Dns { lag: T * 2, fails, lacks: 0.0, omits: Vec::new() };
    let mut world = cluster(0, 5, vec![BY_DNS]);
    world.each(0..2, |host| Fault::Down { host });
    world.pass(T * 10);
    assert_waits(&world, 4, "where no replica answers");
    world.inflict(dns(1.0));
    world.each(0..2, |host| Fault::Crash { host });
    world.pass(T * 10);
    assert_waits(&world, 4, "does not resolve");
    world.inflict(dns(0.0));
    world.wait(T * 11, |world| is_sound(world, 3));
}

//= docs/protocol.md#rp-12
#[test]
fn a_founding_shows_the_schedules_gap() {
    let mut world = with_schedule(0);
    let before = progress(&world).unwrap();
    world.each(0..3, |host| Fault::Crash { host });
    // The founder itself knows nothing of the schedule.
    world.inflict(Fault::Start { host: 5 });
    world.pass(T * 3);
    world.inflict(Fault::Bootstrap { host: 5 });
    world.wait(T * 8, |world| is_sound(world, 3) && progress(world).is_some());
    let after = progress(&world).unwrap();
    assert!(after.gap.is_some() && after.finished >= before.finished, "{after:?}");
}

//= docs/protocol.md#rp-13
#[test]
fn conversion_both_ways_ends_no_lease() {
    for (seed, members) in sample(pairs(0..short_or_full(1, 10), [3, 5])) {
        let mut world = cluster(seed, members, with_disks(Vec::new()));
        let (id, fixed) = (world.view(0).cluster(), seed_list(&[0, 1, 2]));
        world.inflict(BY_COMMAND);
        for host in 0..members {
            world.inflict(restart(host));
            world.wait(T * 2, |world| is_sound(world, members));
            world.pass(T / 2);
        }
        assert!(world.view(0).seeds().has_names_of(&fixed));
        world.inflict(Fault::AutoSeeds { by: 1 });
        world.wait(T * 10, |world| {
            is_sound(world, members) && world.view(0).seeds().names().iter().all(SeedName::is_personal)
        });
        world.pass(T);
        world.inflict(Fault::SetSeeds { seeds: vec![0, 1, 2], by: 1 });
        world.wait(T * 10, |world| world.view(0).seeds().has_names_of(&fixed));
        for host in 0..members {
            world.pass(T / 2);
            world.inflict(Fault::Crash { host });
            world.start_changed(host, |setup| (setup.replica, setup.config.seeds) = (None, fixed.clone()));
            world.wait(T * 2, |world| is_sound(world, members));
        }
        assert_eq!((world.view(0).cluster(), all_told!(LeaseEnded)), (id, 0));
    }
}

//= docs/protocol.md#rp-14
#[test]
fn a_member_with_fixed_seeds_stays_out() {
    let mut world = begin(site(0, 1, vec![BY_COMMAND]));
    // Two lists of one entry would otherwise count as the same.
    world.start_changed(1, |setup| (setup.replica, setup.config.seeds) = (None, seed_list(&[0])));
    world.pass(T * 3);
    assert!(world.see([0], 1) && world.on(1).view().is_none());
    assert!(told!(1, Waiting) > 0);
    assert_eq!(world.on(1).node().status(world.now()).seeds[0].answer, gms_core::event::SeedAnswer::Replica);
    assert_eq!(world.view(0).wire_version().0, 4);
}

#[test]
fn bad_values_are_named() {
    for (keys, said) in [
        ("'replicas', voters = 2", "voters is 2"),
        ("'dns', lag = '1y'", "at most 1000h"),
        ("'slow-lookups', take = '1y'", "take is"),
    ] {
        let error = Scenario::from_toml(&format!("fault = [{{ at = '0s', do = {keys} }}]")).unwrap_err();
        assert!(error.to_string().contains(said), "{error}");
    }
}
