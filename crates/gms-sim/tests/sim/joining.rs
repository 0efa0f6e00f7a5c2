//! Tests deliberate membership changes: joins, graceful leaves, restarts and expulsions.
//!
//! A *view* is one numbered version of the member list. A restarted process is a new member, or
//! *incarnation*, and must replace its old entry. *Seeds* are the voting members, while `seed` is a
//! random seed. `plain` and `formed` take the random seed, the number of members and the number of
//! voters. T is the member timeout.

use std::sync::Arc;

use gms_core::Event;
use gms_core::engine::{Command, CommandToken};
use gms_core::event::{JoinRefusal, SeedAnswer, State, StopReason, ViewChange};
use gms_sim::network::address;

use crate::cluster::{T, empty, events, formed, plain, stop_reason};
use crate::*;

/// The view changes that the members on `host` have reported.
fn changes(host: Host) -> Vec<Arc<ViewChange>> {
    let change = |event| if let Event::ViewInstalled(change) = event { Some(change) } else { None };
    events(host).into_iter().filter_map(change).collect()
}

fn start_named(world: &mut World, host: Host, name: &str) {
    world.start_changed(host, |setup| setup.name = Some(name.to_owned()));
}

#[test]
//= docs/protocol.md#st-5
fn processes_that_start_together_join_in_few_views() {
    let sizes = (0..short_or_full(1, 20)).map(|seed| (seed, 12, 12)).chain([(5, short_or_full(60, 200), 24)]);
    for (seed, members, views_max) in sizes {
        let mut world = empty(plain(seed, 3, 3));
        world.each(0..members, |host| Fault::Start { host });
        world.wait(T * 10, |world| world.is_in_one_view(members));
        assert!(world.view(0).number() <= views_max, "seed {seed}: {} views", world.view(0).number());
    }
}

#[test]
//= docs/protocol.md#vw-9
fn seeds_that_start_last_are_waited_for() {
    let mut world = empty(plain(2, 3, 3));
    world.each(3..8, |host| Fault::Start { host });
    world.pass(T * 5);
    assert!((3..8).all(|host| world.on(host).node().state() == State::Joining));
    world.each(0..3, |host| Fault::Start { host });
    world.wait(T * 15, |world| world.is_in_one_view(8));
}

#[test]
//= docs/protocol.md#vw-9
fn a_failed_join_says_what_seeds_answered() {
    let mut world = empty(plain(2, 3, 3));
    world.inflict(Fault::Down { host: 1 });
    world.start_changed(9, |setup| setup.config.join_timeout = Some(T * 24));
    world.pass(T * 30);
    let Some(StopReason::JoinFailed(failure)) = stop_reason(9) else { panic!("{:?}", events(9)) };
    let answers: Vec<_> = failure.search.answers().iter().map(|(_, answer)| answer.clone()).collect();
    assert_eq!(answers, [SeedAnswer::Refused, SeedAnswer::NoAnswer, SeedAnswer::Refused]);
}

#[test]
//= docs/protocol.md#vw-12
fn a_restart_replaces_the_old_incarnation() {
    for (seed, host) in pairs(0..short_or_full(1, 10), [0, 2]) {
        let mut world = formed(seed, 4, 3);
        world.inflict(Fault::Restart { host, elsewhere: false });
        world.wait(T * 5, |world| world.is_in_one_view(4));
        assert_eq!(world.view(1).members()[3].member.id, world.id(host), "it comes back at the tail");
        let mut crashed = 0;
        for change in changes(1) {
            let entries = change.view.records().filter(|member| member.endpoint.addr == address(host, 0));
            assert!(entries.count() <= 1, "one entry for each address at all times");
            crashed += change.crashed.len();
            assert!(change.joined.is_empty() || crashed == 1, "the old one goes in the same view, or sooner");
        }
    }
}

#[test]
fn restarts_within_a_join_end_with_one_entry() {
    for seed in 0..short_or_full(1, 3) {
        let mut world = formed(seed, 4, 3);
        for round in 0..10 {
            world.inflict(Fault::Crash { host: 3 });
            world.pass(Duration::from_millis(30 * round));
            world.inflict(Fault::Start { host: 3 });
            world.pass(T / 10);
        }
        world.wait(T * 10, |world| world.is_in_one_view(4));
    }
}

#[test]
//= docs/protocol.md#vw-11
fn a_name_is_free_only_after_a_leave_or_a_death() {
    let mut world = formed(1, 4, 3);
    start_named(&mut world, 8, "m1");
    assert_eq!(world.refusal(8), JoinRefusal::NameInUse("m1".into()).to_string());
    assert!(world.is_in_one_view(4));
    world.inflict(Fault::Leave { host: 3 });
    world.wait(T * 5, |world| !world.on(3).is_up());
    start_named(&mut world, 9, "m3");
    world.wait(T * 5, |world| world.is_in_one_view(4));
    world.inflict(Fault::Crash { host: 2 });
    start_named(&mut world, 10, "m2");
    world.wait(T * 2, |world| world.is_in_one_view(4));
}

#[test]
//= docs/protocol.md#vw-11
fn a_joiner_adopts_the_timing_or_is_refused() {
    let mut world = formed(1, 3, 3);
    world.inflict(Fault::MemberTimeout { host: 8, timeout: Some(T * 2) });
    world.inflict(Fault::MemberTimeout { host: 9, timeout: None });
    world.each([8, 9], |host| Fault::Start { host });
    let refusal = world.refusal(8);
    assert!(refusal.contains("member-timeout is 1s at the member that was asked, but 2s"), "{refusal}");
    world.wait(T * 5, |world| world.is_in_one_view(4));
    assert_eq!(world.view(9).timing().member_timeout, T);
}

#[test]
//= docs/protocol.md#vw-14
fn a_member_and_a_coordinator_leave_gracefully() {
    for (seed, host) in pairs(0..short_or_full(1, 5), [0, 1, 3]) {
        let mut world = formed(seed, 4, 3);
        world.inflict(Fault::Leave { host });
        world.wait(T / 10, |world| world.is_in_one_view(3));
        assert_eq!(stop_reason(host), Some(StopReason::Left));
        let change = &changes((host + 1) % 4)[0];
        assert_eq!((change.left.len(), change.crashed.len()), (1, 0));
    }
}

#[test]
//= docs/protocol.md#vw-14
fn half_the_cluster_leaves_then_the_rest() {
    let mut world = formed(3, 6, 5);
    world.each(3..6, |host| Fault::Leave { host });
    world.wait(T * 3, |world| world.is_in_one_view(3));
    world.each(0..3, |host| Fault::Leave { host });
    world.wait(T * 3, |world| world.up().count() == 0);
    assert_eq!((0..6).map(stop_reason).collect::<Vec<_>>(), vec![Some(StopReason::Left); 6]);
}

#[test]
//= docs/protocol.md#vw-14
#[ignore = "slow, so .ci/run runs it"]
fn seeds_that_leave_together_let_each_other_go() {
    for (size, seed) in pairs([3, 4, 5], 0..60) {
        let mut world = formed(seed, size, size);
        let mut hosts: Vec<Host> = (0..size).collect();
        let mut random = Rng::with_seed(seed);
        random.shuffle(&mut hosts);
        for host in hosts {
            world.inflict(Fault::Leave { host });
            world.pass(Duration::from_micros(random.u64(..1500)));
        }
        world.pass(T * 9 / 10);
        let reasons: Vec<_> = (0..size).map(stop_reason).collect();
        assert_eq!(reasons, vec![Some(StopReason::Left); size], "seed {seed}");
    }
}

#[test]
//= docs/protocol.md#st-2
fn a_seed_that_is_needed_leaves_at_once() {
    let mut world = formed(3, 4, 3);
    world.inflict(Fault::Leave { host: 1 });
    world.wait(T, |world| world.is_in_one_view(3));
    world.inflict(Fault::Leave { host: 2 });
    assert_eq!(stop_reason(2), Some(StopReason::Left));
    world.pass(T * 5);
    assert!(world.see([0], 3), "nobody can decide a view without it");
    assert!(!world.has_lease(0) && !world.has_lease(3));
}

#[test]
//= docs/protocol.md#vw-14
fn leaving_during_a_partition_ends_in_bounded_time() {
    let mut world = formed(3, 5, 5);
    world.inflict(Fault::Partition { groups: vec![vec![0, 1], vec![2, 3, 4]] });
    world.pass(T / 2);
    world.inflict(Fault::Leave { host: 1 });
    world.wait(T * 2, |world| !world.on(1).is_up());
    assert_eq!(stop_reason(1), Some(StopReason::LeaveTimedOut));
}

#[test]
//= docs/protocol.md#vw-3
fn a_leaver_that_dies_has_left() {
    let mut world = formed(3, 5, 3);
    world.inflict(Fault::Leave { host: 3 });
    world.pass(Duration::from_millis(2));
    world.inflict(Fault::Crash { host: 3 });
    world.wait(T * 3, |world| world.is_in_one_view(4));
    assert!(changes(0).iter().any(|change| change.left.len() == 1 && change.crashed.is_empty()));
}

#[test]
//= docs/protocol.md#vw-15
fn an_expelled_member_is_told_why() {
    for by in [0, 2] {
        let mut world = formed(3, 5, 3);
        world.inflict(Fault::Expel { host: 4, by });
        world.wait(T * 3, |world| world.is_in_one_view(4));
        let says_all = |event: &Event| {
            let text = format!("{event:?}");
            ["Expelled", "the scenario says so", &format!("m{by}")].iter().all(|part| text.contains(part))
        };
        assert!(events(4).iter().any(says_all), "{:?}", events(4));
        world.pass(T * 3);
        assert!(world.is_in_one_view(4));
    }
}

#[test]
//= docs/protocol.md#st-11
fn joiners_that_die_at_once_harm_nobody() {
    let mut world = formed(3, 3, 3);
    world.each(10..20, |host| Fault::Start { host });
    world.wait(T * 5, |world| world.view(0).len() > 3);
    world.each(10..20, |host| Fault::Crash { host });
    world.wait(T * 15, |world| world.is_in_one_view(3));
}

/// The path MTU lets the joiners' small messages pass, so they are admitted. Their first view is
/// too large, and never arrives.
#[test]
//= docs/protocol.md#st-11
#[ignore = "slow, so .ci/run runs it"]
fn joiners_that_never_get_their_view_harm_nobody() {
    let link = Link { stream_mtu: Some(200), ..Link::default() };
    for seed in 0..short_or_full(1, 5) {
        let mut world = formed(seed, 3, 3);
        for to in 10..15 {
            world.each(0..3, |from| Fault::Link { from, to, link: link.clone() });
            world.inflict(Fault::Start { host: to });
        }
        world.pass(T * 20);
        assert!(changes(0).iter().any(|change| !change.joined.is_empty()), "they were let in");
        assert!((10..15).all(|host| changes(host).is_empty()), "no view came");
        world.inflict(Fault::Crash { host: 1 });
        world.wait(T * 2, |world| [0, 2].iter().all(|host| world.view(*host).by_name("m1").is_none()));
        assert!(world.has_lease(0) && world.has_lease(2));
        world.inflict(Fault::Heal);
        world.wait(T * 20, |world| world.is_whole(7));
    }
}

#[test]
fn a_joiner_whose_own_connections_hang_waits() {
    let mut world = formed(3, 3, 3);
    world.inflict(Fault::HangOutgoing { host: 3, on: true });
    world.inflict(Fault::Start { host: 3 });
    world.pass(T * 10);
    assert!(world.on(3).view().is_none());
    world.inflict(Fault::Heal);
    world.wait(T * 5, |world| world.is_whole(4));
}

#[test]
fn a_users_accusation_harms_no_healthy_member() {
    let mut world = formed(3, 4, 3);
    let member = world.id(2);
    world.command_on(1, Command::Suspect { member });
    world.command_on(3, Command::Check { token: CommandToken(1), member });
    world.pass(T * 3);
    assert!(world.is_in_one_view(4) && changes(0).is_empty());
}
