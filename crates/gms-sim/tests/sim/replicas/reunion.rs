//! Tests clusters of replicas that meet: after a false bootstrap, as strangers, and with members only.
//!
//! Most worlds here have no invariants, which would object to the second cluster itself. The days of
//! the kinds `reunions` and `members-only` have them.

use std::assert_matches;
use std::panic::catch_unwind;

use gms_core::Token;
use gms_core::event::State;
use gms_core::planted::{Planted, plant};
use gms_core::replicas::{ReplicaReport, ReunionObstacle, Wait};
use gms_sim::scenario::{JobCommand, JobLine, Via};

use super::*;

/// The planted faults of reunion, each with a test that must then fail.
pub(crate) const CASES: &[(Planted, fn())] = &[
    (Planted::NoLift, the_oldest_of_three_remains),
    (Planted::ArrivalsDontWait, the_oldest_of_three_remains),
    (Planted::SilentHalfIsDropped, followers::days_judge_the_followers),
    (Planted::FlapsDontRenewHold, followers::a_balancer_keeps_its_list_while_links_flap),
    (Planted::JoinersDontLift, a_directory_brings_its_tokens),
    (Planted::StrangersReunite, sites_with_a_reused_address_stay_apart),
    (Planted::LaterBeginningWins, an_open_run_outlasts_a_cluster_that_ran_nothing),
    (Planted::ProbesOnlyOnce, a_cluster_ends_only_if_it_could_join),
    (Planted::JoinersDropPauses, returning_voters_bring_their_pause),
    (Planted::RestartsJoinStrangers, a_site_restarts_beside_strangers),
    (Planted::NoAskingBack, either_side_may_be_the_only_finder),
    (Planted::ReunionDropsPauses, a_pause_on_the_losing_side_survives),
    (Planted::ForgetsFormerMembers, members_only_sides_reunite_without_dns),
];

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn each_planted_fault_fails_its_test() {
    for (fault, test) in sample(CASES) {
        let _planted = plant(&[*fault]);
        assert!(catch_unwind(test).is_err(), "{fault:?}");
    }
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn the_stopwatch_of_a_day_finds_planted_faults() {
    let (day, _) = files::load("replicas/two-clusters-meet.toml");
    for (seed, fault, symptom) in sample([
        (0, Planted::ProbesOnlyOnce, "PartlyAtFirst"),
        (4, Planted::JoinersDontLift, "SecondRestarts: the owner of r0 has the token"),
        (4, Planted::LaterBeginningWins, "an open run or a count is lost"),
        (5, Planted::JoinersDropPauses, "FirstLosesPower: a confirmed pause is lost"),
    ]) {
        let violation = || run::run(Scenario { seed, ..day.clone() }).unwrap().violation;
        assert_eq!(violation(), None);
        let _planted = plant(&[fault]);
        assert!(violation().is_some_and(|it| it.text.contains(symptom)), "{fault:?}");
    }
}

/// Returns replicas that all want a role, and of which the first three vote.
fn replicas(seed: u64, members: usize, mut settings: Vec<Fault>) -> World {
    settings.insert(0, BY_COMMAND);
    let mut world =
        World::new(Scenario { roles: 1, ..site(seed, 3, settings) }, Vec::new()).expect("a valid scenario");
    world.each(3..members, |host| Fault::Start { host });
    world.pass(T * 3);
    world
}

/// Cuts each of `sides` off, and bootstraps it. Returns the largest token in use.
fn split(world: &mut World, sides: &[&[Host]]) -> Token {
    let groups = [Vec::new()].into_iter().chain(sides.iter().map(|side| side.to_vec())).collect();
    world.inflict(Fault::Partition { groups });
    world.pass(T * 2);
    world.each(sides.iter().map(|side| side[0]), |host| Fault::FalseBootstrap { host });
    world.wait(T * 14, |world| turns(world).len() == sides.len() + 1);
    world.pass(T);
    turns(world).into_iter().max().expect("each side has an owner")
}

fn turns(world: &World) -> Vec<Token> {
    world.up().filter(|it| it.may_act(world.now())).filter_map(|it| it.node().turn("r0")).collect()
}

fn is_one_above(world: &World, members: usize, used: Token) -> bool {
    world.is_whole(members) && matches!(turns(world)[..], [token] if token > used)
}

/// Returns the length of the list that a follower of `host` gets as current.
fn shown(world: &World, host: Host) -> Option<usize> {
    let member = world.up().find(|it| it.host() == host && it.node().state() == State::Member)?;
    Some(member.view()?.len())
}

fn all_show(world: &World, hosts: std::ops::Range<Host>) -> bool {
    hosts.clone().all(|host| shown(world, host) == Some(hosts.len()))
}

fn report(world: &mut World, host: Host) -> ReplicaReport {
    world.with_engine(host, |engine, now| engine.replica_report(now)).expect("it is a replica")
}

//= docs/protocol.md#rp-23
//= docs/protocol.md#rp-24
//= docs/protocol.md#rp-28
#[test]
#[ignore = "slow, so .ci/run runs it"]
fn the_oldest_of_three_remains() {
    let mut world = replicas(0, 8, Vec::new());
    let oldest = world.view(0).cluster();
    let used = split(&mut world, &[&[3, 4, 5, 6], &[7]]);
    world.inflict(Fault::Heal);
    world.wait(T * 6, |world| {
        let has_own_side = |host| (3..7).all(|it| world.view(host).by_name(&format!("m{it}")).is_some());
        assert!((3..7).all(|host| shown(world, host).is_none() || has_own_side(host)));
        is_one_above(world, 8, used)
    });
    for host in [0, 3, 7] {
        let reunion = report(&mut world, host).reunion.unwrap();
        assert_eq!((reunion.cluster, world.view(host).cluster()), (oldest, oldest));
        assert!((T..T * 8).contains(&reunion.overlap), "{reunion:?}");
    }
    world.pass(T * 2);
    assert_eq!(report(&mut world, 0).second_cluster, None);

    // A former coordinator of a younger cluster has no reason to lift again.
    let epoch = |world: &World| world.view(3).token().0 - world.view(3).number();
    let lifted = epoch(&world);
    for host in (0..8).filter(|host| *host != 3) {
        world.inflict(Fault::Leave { host });
        world.pass(T * 2);
    }
    assert_eq!((world.view(3).len(), epoch(&world)), (1, lifted));
}

//= docs/protocol.md#rp-21
#[test]
fn either_side_may_be_the_only_finder() {
    for omits in [vec![0, 1, 2], vec![3]] {
        let mut world = replicas(0, 4, Vec::new());
        let used = split(&mut world, &[&[3]]);
        let dns = Fault::Dns { lag: Duration::ZERO, fails: 0.0, lacks: 0.0, omits };
        world.inflict(dns.clone());
        world.pass(T * 3);
        world.inflict(Fault::Heal);
        world.inflict(dns);
        world.wait(T * 6, |world| is_one_above(world, 4, used));
    }
}

//= docs/protocol.md#rp-22
#[test]
fn sites_with_a_reused_address_stay_apart() {
    let mut world = replicas(0, 3, Vec::new());
    world.cut(3, 0..3);
    world.start_changed(3, |setup| {
        setup.replica.as_mut().unwrap().hosts = [0, 3].map(cluster::seed_name).into()
    });
    split(&mut world, &[&[3]]);
    let views = [0, 3].map(|host| world.view(host).token().0 - world.view(host).number());
    world.inflict(Fault::Heal);
    world.pass(T * 10);
    assert_eq!([0, 3].map(|host| world.view(host).token().0 - world.view(host).number()), views);
    assert_eq!(report(&mut world, 3).meeting.unwrap().obstacle, Some(ReunionObstacle::Strangers));
}

//= docs/protocol.md#rp-25
#[test]
fn a_directory_brings_its_tokens() {
    let mut world = replicas(0, 4, with_disks(Vec::new()));
    let used = split(&mut world, &[&[3]]);
    world.inflict(Fault::Crash { host: 3 });
    world.inflict(Fault::Heal);
    world.inflict(Fault::Start { host: 3 });
    world.wait(T * 4, |world| is_one_above(world, 4, used));
}

//= docs/protocol.md#rp-26
#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_power_cut_at_any_step_leaves_one_cluster() {
    for (step, hosts) in sample(pairs(0..40, [0..3, 3..5, 0..5]).step_by(short_or_full(17, 1))) {
        let disks = (0..5).map(|host| Fault::StateDir { host, sync: millis(40) });
        let mut world = replicas(step, 5, disks.collect());
        let used = split(&mut world, &[&[3, 4]]);
        let younger = world.view(3).cluster();
        world.inflict(Fault::Heal);
        world.wait(T * 3, |world| world.view(0).token() > used);
        world.pass(millis(step * 12));
        let is_still_largest = turns(&world).into_iter().max() == Some(used);
        world.each(hosts, restart);
        // If the older cluster dies before it has used its lift, the younger one's owner may keep its turn.
        let goes_on =
            |world: &World| world.is_whole(5) && world.view(0).cluster() == younger && turns(world) == [used];
        world.wait(T * 12, |world| is_one_above(world, 5, used) || is_still_largest && goes_on(world));
    }
}

//= docs/protocol.md#rp-26
#[test]
fn a_cluster_ends_only_if_it_could_join() {
    let mut world = replicas(0, 4, Vec::new());
    split(&mut world, &[&[3]]);
    world.inflict(Fault::Heal);
    world.cut(3, 1..3);
    world.pass(T * 9);
    assert_eq!(report(&mut world, 3).meeting.unwrap().obstacle, Some(ReunionObstacle::Unreachable));
    assert!(world.has_lease(3));
    world.inflict(Fault::Heal);
    world.wait(T * 6, |world| world.is_whole(4));
}

fn nightly(world: &World, host: Host) -> Progress {
    world.on(host).view().and_then(|view| view.role_mark("job-0")?.progress).unwrap_or_default()
}

/// Returns three durable voters with a run that hangs or awaits its retry, and a newcomer's cluster.
fn beside_newcomer(fails: bool) -> World {
    let durable = (0..4).map(|host| Fault::DurableSchedules { host, on: true });
    let mut world = replicas(0, 3, with_disks(durable.collect()));
    for host in [0, 3] {
        let mut line = JobLine::default();
        (line.host, line.every, line.retries, line.retry_delay) = (host, Some(T * 60), 1, T * 20);
        (line.fails, line.hangs) = if fails { (1.0, 0.0) } else { (0.0, 1.0) };
        world.inflict(Fault::Job(line));
        world.inflict(Fault::StartWorker { host, via: Via::OwnMember, fallback: None });
    }
    world.wait(T * 65, |world| nightly(world, 0).running.is_some());
    world.cut(3, 0..3);
    world.inflict(Fault::Start { host: 3 });
    split(&mut world, &[&[3]]);
    world.wait(T * 3, |world| nightly(world, 3).next_ms.is_some());
    world
}

//= docs/protocol.md#rp-24
//= docs/protocol.md#rp-27
#[test]
#[ignore = "slow, so .ci/run runs it"]
fn an_open_run_outlasts_a_cluster_that_ran_nothing() {
    // After a restart, the voters' cluster is the younger one.
    for (fails, restarts) in sample(pairs([true, false], [0, 3])) {
        let mut world = beside_newcomer(fails);
        world.each(0..restarts, restart);
        world.pass(T * 4);
        let open = nightly(&world, 0).running.unwrap();
        world.inflict(Fault::Heal);
        world.wait(T * 6, |world| world.is_whole(4));
        assert!((0..4).all(|host| report(&mut world, host).winds_down_until > gms_core::Timestamp::ZERO));
        world.wait(T * 26, |world| nightly(world, 0).last.is_some());
        let (run, _) = nightly(&world, 0).last.unwrap();
        assert_eq!((run.slot_ms, run.attempt), (open.slot_ms, open.attempt + 1), "{fails}, {restarts}");
    }
}

//= docs/protocol.md#rp-27
#[test]
fn a_pause_on_the_losing_side_survives() {
    let mut world = replicas(0, 5, Vec::new());
    world.each([0, 4], |host| {
        let mut line = JobLine::default();
        (line.host, line.every) = (host, Some(T * 3));
        Fault::Job(line)
    });
    world.each([0, 4], |host| Fault::StartWorker { host, via: Via::OwnMember, fallback: None });
    world.pass(T * 3);
    let used = split(&mut world, &[&[4]]);
    world.inflict(Fault::Roles { host: 4, job: 0, command: JobCommand::Pause });
    world.inflict(Fault::Heal);
    world.wait(T * 6, |world| is_one_above(world, 5, used));
    assert!(world.view(0).role_mark("job-0").unwrap().progress.unwrap().paused_ms.is_some());
}

//= docs/protocol.md#rp-42
#[test]
#[ignore = "slow, so .ci/run runs it"]
fn returning_voters_bring_their_pause() {
    let mut world = beside_newcomer(true);
    world.inflict(Fault::Roles { host: 0, job: 0, command: JobCommand::Pause });
    world.pass(T);
    let before = nightly(&world, 0);
    world.each(0..3, |host| Fault::Crash { host });
    world.inflict(Fault::Heal);
    world.each(0..2, |host| Fault::Start { host });
    world.wait(T * 2, |world| nightly(world, 3).paused_ms.is_some());
    assert_eq!(nightly(&world, 3).running, before.running);

    world.inflict(Fault::Roles { host: 3, job: 0, command: JobCommand::Resume });
    world.pass(T * 3);
    world.inflict(Fault::Start { host: 2 });
    world.pass(T * 3);
    assert!(world.is_whole(4) && nightly(&world, 3).paused_ms.is_none());
}

/// Starts a replica of a second site, whose `--join` has its own hosts and host 0.
fn start_in_site(world: &mut World, host: Host, site: &[Host]) {
    let hosts: Vec<_> = [0].iter().chain(site).map(|host| cluster::seed_name(*host)).collect();
    world.start_changed(host, |setup| setup.replica.as_mut().expect("it is a replica").hosts = hosts);
}

/// Bootstraps such a site beside hosts 0 to 2, and lets the two meet. Returns the largest token in use.
fn found_site(world: &mut World, site: &[Host]) -> Token {
    let dns = Fault::Dns { lag: Duration::ZERO, fails: 0.0, lacks: 0.0, omits: site.to_vec() };
    for &host in site {
        world.cut(host, 0..3);
        start_in_site(world, host, site);
    }
    let used = split(world, &[site]);
    world.inflict(Fault::Heal);
    world.inflict(dns);
    world.pass(T * 4);
    used
}

//= docs/protocol.md#rp-43
#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_site_restarts_beside_strangers() {
    let (mut world, site) = (replicas(0, 3, with_disks(Vec::new())), [3, 4, 5]);
    found_site(&mut world, &site);
    let production = world.view(0).token();
    world.each(4..6, |host| Fault::Crash { host });
    world.pass(T * 5);
    world.each(site, |host| Fault::Crash { host });
    start_in_site(&mut world, 3, &site);
    world.pass(T * 20);
    assert_matches!(report(&mut world, 3).waits_for, Some(Wait::OtherSite(_)));
    start_in_site(&mut world, 4, &site);
    world.wait(T * 4, |world| turns(world).len() == 2);
    assert_eq!(world.view(0).token(), production);

    // Both restart, so neither cluster works.
    world.each(3..5, |host| Fault::Crash { host });
    world.each(0..3, restart);
    site.iter().for_each(|host| start_in_site(&mut world, *host, &site));
    world.pass(T * 6);
    assert_eq!(([0, 3].map(|host| world.view(host).len()), turns(&world).len()), ([3, 3], 2));

    // A replica that stays alone may just have an outdated `--join`.
    world.each(site, |host| Fault::Crash { host });
    start_in_site(&mut world, 3, &site);
    world.wait(T * 62, |world| world.is_whole(4));
}

//= docs/protocol.md#rp-25
#[test]
fn a_founder_without_a_directory_brings_its_tokens() {
    let mut world = replicas(0, 3, Vec::new());
    let used = found_site(&mut world, &[3]);
    world.inflict(Fault::Crash { host: 3 });
    world.inflict(Fault::Start { host: 3 });
    world.wait(T * 4, |world| is_one_above(world, 4, used));
}

//= docs/protocol.md#rp-29
//= docs/protocol.md#rp-30
#[test]
fn members_only_needs_no_operator_and_gives_no_lease() {
    let mut world = replicas(0, 10, vec![Fault::MembersOnly]);
    assert!(all_show(&world, 0..10));
    world.each(0..3, |host| Fault::Crash { host });
    world.wait(T * 5 / 2, |world| all_show(world, 3..10));
    world.start_changed(0, |setup| setup.replica.as_mut().unwrap().members_only = false);
    world.pass(T * 4);
    assert!(all_show(&world, 3..10) && world.up().all(|it| it.node().lease().is_none()));
}

//= docs/protocol.md#rp-31
#[test]
fn members_only_sides_reunite_without_dns() {
    let mut world = replicas(0, 8, vec![Fault::MembersOnly]);
    let dns = Fault::Dns { lag: Duration::ZERO, fails: 1.0, lacks: 0.0, omits: Vec::new() };
    world.inflict(Fault::Partition { groups: vec![Vec::new(), vec![0, 1, 2]] });
    world.inflict(dns.clone());
    world.pass(T * 6);
    assert!(all_show(&world, 0..3) && all_show(&world, 3..8));
    world.inflict(Fault::Heal);
    world.inflict(dns);
    world.wait(T * 3, |world| all_show(world, 0..8));
}
