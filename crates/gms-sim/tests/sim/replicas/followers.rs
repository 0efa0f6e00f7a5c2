//! Tests what followers get while their member can't tell lost peers from a cut. T is the member timeout.

use super::*;

/// Returns a members-only cluster. It has no invariants, which would object to a second one.
fn members_only(members: usize) -> World {
    let mut world = World::new(site(0, members, vec![BY_COMMAND, Fault::MembersOnly]), Vec::new())
        .expect("the scenario is valid");
    world.pass(T * 3);
    world
}

/// Returns four backends, and a balancer on host 4.
fn with_balancer() -> World {
    let mut world = members_only(4);
    world.start_changed(4, |setup| setup.replica.as_mut().expect("it is a replica").voters = 0);
    world.pass(T * 2);
    world
}

/// Returns six members with three fixed seeds. A program follows host 5.
fn with_fixed_seeds() -> World {
    let mut world = begin(Scenario { roles: 1, ..plain(0, 6, 3) });
    world.follow_list_on(5);
    world.pass(T);
    world
}

/// Returns the hosts that a follower of `host` gets, with a `?` after the quiet ones.
fn list(world: &World, host: Host) -> String {
    let list = world.up().find(|it| it.host() == host).and_then(|it| it.followed()).unwrap_or_default();
    list.iter().map(|(host, is_quiet)| host.to_string() + if *is_quiet { "?" } else { "" }).collect()
}

#[track_caller]
fn gets(world: &mut World, host: Host, limit: Duration, wanted: &str) {
    world.run_until(world.now() + limit, |world| list(world, host) == wanted);
    assert_eq!(list(world, host), wanted);
}

#[track_caller]
fn keeps(world: &mut World, host: Host, span: Duration, wanted: &str) {
    world.run_until(world.now() + span, |world| list(world, host) != wanted);
    assert_eq!(list(world, host), wanted);
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
pub(super) fn days_judge_the_followers() {
    let (_, draw) = gms_sim::mixed::KINDS.iter().find(|(name, _)| *name == "members-only").unwrap();
    let violation = run::run(draw(2)).unwrap().violation;
    assert!(violation.is_none(), "{violation:?}");
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn days_with_flapping_links_lose_nobody() {
    let days = [
        include_str!("../../followers/few-recipients-1.toml"),
        include_str!("../../followers/few-recipients-2.toml"),
        include_str!("../../followers/few-recipients-3.toml"),
        include_str!("../../followers/removed-at-the-healing.toml"),
    ];
    for day in days {
        assert_eq!(run::run(Scenario::from_toml(day).unwrap()).unwrap().violation, None);
    }
}

//= docs/protocol.md#fd-40
#[test]
fn a_restarted_member_that_waits_to_join_is_not_quiet() {
    let mut world = with_fixed_seeds();
    world.each(0..2, |host| Fault::Down { host });
    world.pass(T * 2);
    // After the last restart, the follower's member hears nobody.
    for host in 2..5 {
        world.inflict(restart(host));
        keeps(&mut world, 5, T * 2, "0?1?2345");
    }
    world.inflict(Fault::Crash { host: 3 });
    gets(&mut world, 5, T / 2, "0?1?23?45");
    world.inflict(Fault::Down { host: 4 });
    gets(&mut world, 5, T, "0?1?23?4?5");
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_member_that_hears_nobody_withdraws_its_warnings() {
    let mut world = with_fixed_seeds();
    for host in 0..4 {
        world.cut(5, [host]);
        world.pass(T / 10);
    }
    gets(&mut world, 5, T / 2, "0?1?2?3?45");
    world.cut(5, [4]);
    gets(&mut world, 5, T / 2, "012345");
    keeps(&mut world, 5, T * 40, "012345");
}

#[test]
//= docs/protocol.md#fd-40
fn the_first_answer_after_a_cut_makes_no_other_peer_quiet() {
    for tenths in sample(4..14) {
        let mut world = begin(Scenario { roles: 1, rejoin: true, ..plain(0, 3, 3) });
        world.follow_list_on(2);
        world.pass(T);
        world.cut(2, [0, 1]);
        world.pass(T * 3 + T * tenths / 50);
        world.inflict(Fault::Heal);
        world.inflict(Fault::Link { from: 1, to: 2, link: delayed(T / 50) });
        world.run_until(world.now() + T * 2, |world| list(world, 2).contains('?'));
        assert_eq!(list(&world, 2), "012", "healed {tenths} tenths of an interval later");
    }
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_survivor_that_owes_no_heartbeats_stays_listed() {
    let heartbeat_recipients = Some(gms_core::config::HeartbeatRecipients::Predecessors(1));
    let scenario = Scenario { heartbeat_recipients, ..site(0, 3, vec![BY_COMMAND, Fault::MembersOnly]) };
    let mut world = World::new(scenario, Vec::new()).unwrap();
    for host in 3..12 {
        world.inflict(Fault::Start { host });
        world.pass(T / 2);
    }
    // Host 11 gets heartbeats only from the voters, one of which is its neighbour in the ring.
    world.each(0..3, |host| Fault::Down { host });
    let has_lost = |world: &World| {
        world
            .up()
            .filter(|it| it.host() >= 3)
            .filter_map(|it| it.followed())
            .any(|it| it.range(3..).count() < 9)
    };
    assert!(!world.run_until(world.now() + T * 5, has_lost));
    assert_eq!(list(&world, 11), "34567891011");
}

#[test]
fn the_survivor_of_two_drops_a_killed_peer() {
    for (host, survivor) in [(0, 1), (1, 0)] {
        let mut world = members_only(2);
        world.inflict(Fault::Crash { host });
        world.pass(T * 2 / 5);
        assert!(!list(&world, survivor).replace(&format!("{host}?"), "").contains(&host.to_string()));
        gets(&mut world, survivor, T, &survivor.to_string());
    }
}

#[test]
fn a_balancer_gets_the_successor_of_all_backends() {
    let mut world = with_balancer();
    world.each(0..4, |host| Fault::Down { host });
    world.inflict(Fault::Start { host: 5 });
    gets(&mut world, 4, T * 2, "0?1?2?3?45");
    keeps(&mut world, 4, T * 11, "0?1?2?3?45");
    gets(&mut world, 4, T * 2, "45");
}

//= docs/protocol.md#rp-32
#[test]
pub(super) fn a_balancer_keeps_its_list_while_links_flap() {
    let mut world = with_balancer();
    // Only the balancer's links return, so the newcomer's cluster can't reunite.
    world.cut(5, 0..4);
    world.inflict(Fault::Start { host: 5 });
    for _ in 0..3 {
        world.cut(4, 0..4);
        gets(&mut world, 4, T * 3, "0?1?2?3?45");
        keeps(&mut world, 4, T * 9, "0?1?2?3?45");
        world.inflict(Fault::Heal);
        world.cut(5, 0..4);
        gets(&mut world, 4, T, "012345");
    }
}

#[test]
fn a_list_is_partial_after_a_restart_behind_a_cut() {
    let no_dns = Fault::Dns { lag: Duration::ZERO, fails: 1.0, lacks: 0.0, omits: Vec::new() };
    let is_partial =
        |world: &mut World| world.with_engine(3, |engine, _| engine.node().shown().partial.is_some());
    for has_dns in [true, false] {
        let mut world = members_only(4);
        assert!(!is_partial(&mut world));
        world.cut(3, 0..3);
        if !has_dns {
            world.inflict(no_dns.clone());
        }
        world.inflict(restart(3));
        world.pass(T * 12);
        assert!(is_partial(&mut world) && list(&world, 3) == "3");
        world.pass(T * 3);
        assert!(!is_partial(&mut world));
    }
}
