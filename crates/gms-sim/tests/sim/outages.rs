//! Tests hosts that lose their network again and again.
//!
//! They must serve soon after each outage, but seldom take work from healthy owners. The planted fault
//! `FlappersWaitOutside` gives the plain backoff to compare with.

use gms_core::planted::{Planted, plant};
use gms_sim::scenario::Row;

use crate::cluster::{begin, clear_log, told};
use crate::*;

/// The planted faults that these tests catch.
pub(crate) const PLANTED: [Planted; 5] = [
    Planted::DampedOwnersKeepAll,
    Planted::FlappersWaitOutside,
    Planted::HealingDropsOwnSide,
    Planted::NoDamping,
    Planted::RacksSkipTheWait,
];

const REPLICAS: Fault = Fault::Replicas { voters: 3, trust_dns: None };

/// A day that has only the outages of one of three zones.
fn zones(seed: u64, mode: &[Fault]) -> Scenario {
    let mut day = Scenario { members: 9, ..stopwatch::timed(seed, &[Row::ZoneOutages]) };
    day.faults.extend(mode.iter().map(|setting| at(0, setting.clone())));
    day
}

#[test]
//= docs/protocol.md#fd-41
fn a_zone_serves_soon_after_each_outage() {
    let modes = [&[][..], &[REPLICAS], &[REPLICAS, Fault::MembersOnly]];
    Sweep { fixed: 0..short_or_full(6, 150), percent: 1 }
        .run(|seed| drop(run(zones(seed, modes[seed as usize % 3]))));
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn days_find_each_broken_promise() {
    for (fault, symptom) in sample([
        (Planted::HealingDropsOwnSide, "a host in reach is dropped"),
        (Planted::FlappersWaitOutside, "a host serves late"),
        (Planted::FlappersWaitOutside, "a lost host stays in"),
    ]) {
        let _planted = plant(&[fault]);
        let mut violations = (0..10).filter_map(|seed| run::run(zones(seed, &[])).unwrap().violation);
        assert!(violations.any(|it| it.to_string().contains(symptom)), "{fault:?}: {symptom}");
    }
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn days_of_racks_find_a_damped_owner_that_keeps_all() {
    let (_, draw) = gms_sim::mixed::KINDS.iter().find(|(name, _)| *name == "racks").expect("a kind of day");
    let _planted = plant(&[Planted::DampedOwnersKeepAll]);
    for symptom in sample(["shares its shards unevenly", "shares its jobs unevenly", "lacks its service"]) {
        let mut violations = (0..30).filter_map(|seed| run::run(draw(seed)).unwrap().violation);
        assert!(violations.any(|it| it.to_string().contains(symptom)), "{symptom}");
    }
}

/// Four members with a T of one second. `jobs` has the faults of a scenario file.
fn site(shards: u16, jobs: &str) -> Scenario {
    let text = format!("members = 4\nmember_timeout = '1s'\nshards = {shards}\nfault = [{jobs}]");
    Scenario::from_toml(&text).expect("a valid scenario")
}

/// Hosts 2 and 3 offer two jobs, and host 3 with these `options`.
fn jobs(via: &str, options: &str) -> Scenario {
    let line = |(job, (host, options))| {
        format!(
            "{{ at = '0s', do = 'job', host = {host}, job = {job}, every = '5s', lasts = '100ms' {options} }},"
        )
    };
    let lines: String = pairs(0..2, [(2, ""), (3, options)]).map(line).collect();
    site(0, &format!("{lines} {{ at = '0s', do = 'start-worker', hosts = '2-3', via = '{via}' }}"))
}

/// Lets host 3 flap. Returns after how many outages it took work from another member.
fn takings(site: &Scenario, planted: &[Planted]) -> usize {
    let _planted = plant(planted);
    let has_work = |world: &World| world.view(0).roles().iter().any(|it| it.member() == Some(world.id(3)));
    let mut world = begin(site.clone());
    world.wait(seconds(20), has_work);
    let mut count = 0;
    for _ in 0..sample_or_all(4, 10) {
        world.inflict(Fault::Down { host: 3 });
        world.pass(seconds(2));
        world.inflict(Fault::Up { host: 3 });
        world.pass(seconds(if site.shards > 0 { 4 } else { 12 }));
        count += usize::from(has_work(&world));
    }
    // The longest backoff is 60 T, and jobs spread 6 T later, between two runs.
    world.wait(seconds(75), has_work);
    count
}

#[test]
//= docs/protocol.md#ro-18
#[ignore = "slow, so .ci/run runs it"]
fn a_flapping_host_seldom_takes_work() {
    let preempts = ", priority = 1, preempt_after = '1s'";
    for site in
        sample([site(8, ""), jobs("session", ""), jobs("session", preempts), jobs("own-member", preempts)])
    {
        let [damped, outside, unchecked] =
            [&[][..], &[Planted::FlappersWaitOutside], &[Planted::NoDamping]].map(|it| takings(&site, it));
        println!("{damped} damped, {outside} with the wait outside, {unchecked} with neither");
        assert!(damped <= outside && outside < unchecked, "{damped}, {outside}, {unchecked}");
    }
}

#[test]
fn a_damped_member_takes_free_shards() {
    let mut world = begin(site(8, ""));
    for _ in 0..3 {
        world.inflict(Fault::Down { host: 3 });
        world.pass(seconds(2));
        clear_log();
        world.inflict(Fault::Up { host: 3 });
        world.pass(seconds(1));
    }
    assert_eq!((world.has_lease(3), told!(3, RoleAcquired)), (true, 0));
    world.each(0..3, |host| Fault::Drain { host, on: true });
    world.pass(seconds(1));
    assert_eq!(world.view(0).roles_of(world.id(3)).count(), 8);
}

/// A rack of 40 has ten outages. After each, another host is lost. Returns the times of their warnings.
fn warnings_beside_a_rack(members: usize, planted: &[Planted]) -> Vec<Duration> {
    let _planted = plant(planted);
    // The invariants would take most of the time.
    let mut world = World::new(scenario(members, 0, Vec::new()), Vec::new()).expect("a valid scenario");
    // Only with a claim does the simulator update the lists of followers.
    world.inflict(Fault::Client { host: 4, takes: Takes::Role, hold: None });
    world.pass(T * 4);
    let round = |lost: Host| {
        world.inflict(Fault::Partition { groups: vec![Vec::new(), (members - 40..members).collect()] });
        world.pass(seconds(8));
        world.inflict(Fault::Heal);
        world.pass(seconds(5));
        let began = world.now();
        world.inflict(Fault::Stop { host: lost });
        while world.on(5).followed().is_some_and(|is_quiet| is_quiet.get(&lost) == Some(&false)) {
            assert!(world.now() < began + T * 2, "no warning of m{lost}");
            world.pass(millis(100));
        }
        let took = world.now().since(began);
        world.inflict(Fault::Crash { host: lost });
        world.pass(seconds(10) - took);
        took
    };
    (10..20).map(round).collect()
}

#[test]
//= docs/protocol.md#vw-24
#[ignore = "takes long: it simulates hundreds of members"]
fn a_flapping_rack_seldom_delays_other_warnings() {
    let [waiting, returning] = [&[][..], &[Planted::RacksSkipTheWait]].map(|planted| {
        let times = warnings_beside_a_rack(short_or_full(200, 1_000), planted);
        println!("{planted:?}: {times:?}");
        times.iter().filter(|it| **it > seconds(2)).count()
    });
    assert!(waiting < returning, "{waiting} late warnings with the long wait, and {returning} without");
}
