//! Tests failure detection with lost hosts, partitions and broken links.
//!
//! The tests check which members are removed, how soon, and in how many *views* (versions of the
//! member list). A member that is cut off from the majority must report `Isolated`, and so stop
//! acting, before the others remove it.
//!
//! *Seeds* are the voting members, while `seed` is a random seed. T is the member timeout. `told`
//! counts the events of one kind on a host.

use gms_core::config::HeartbeatRecipients;
use gms_core::engine::{Command, RoleCommand};
use gms_core::event::{Event, State};
use gms_core::evidence::Verdict;

use crate::cluster::{
    REMOVAL, T, begin, clear_log, datagrams_in, events, formed, plain, told, whole_views_by,
};
use crate::*;

/// The hosts with a running process, apart from those in `except`.
fn others(world: &World, except: &[Host]) -> Vec<Host> {
    world.up().map(gms_sim::Process::host).filter(|host| !except.contains(host)).collect()
}

/// Waits until all other members have a view without `lost`, and returns their hosts.
#[track_caller]
fn remove(world: &mut World, lost: &[Host], limit: Duration) -> Vec<Host> {
    let rest = others(world, lost);
    world.wait(limit, |world| world.see(rest.iter().copied(), rest.len()));
    assert!(rest.iter().all(|host| world.view(rest[0]).contains(&world.id(*host))), "another one went");
    rest
}

#[track_caller]
fn lose(world: &mut World, lost: &[Host], limit: Duration) -> Vec<Host> {
    world.each(lost.iter().copied(), |host| Fault::Down { host });
    remove(world, lost, limit)
}

/// Asserts that none of `hosts` has reported isolation or a lost majority.
#[track_caller]
fn assert_calm(hosts: impl IntoIterator<Item = Host>) {
    for host in hosts {
        assert_eq!(told!(host, Isolated) + told!(host, QuorumLost), 0, "m{host}");
    }
}

/// Cuts `minority` off. It must know that before the others go on, and learn that it is out when
/// the network heals.
fn split(mut world: World, minority: &[Host]) {
    let members = world.up().count();
    world.inflict(Fault::Partition { groups: vec![others(&world, minority), minority.to_vec()] });
    remove(&mut world, minority, T * 3);
    assert!(minority.iter().all(|host| told!(*host, Isolated) > 0 && world.see([*host], members)));
    world.pass(T * 3);
    world.inflict(Fault::Heal);
    world.wait(T * 5, |world| minority.iter().all(|host| !world.on(*host).is_up()));
    assert!(minority.iter().all(|host| told!(*host, Excluded) == 1));
    world.each(minority.iter().copied(), |host| Fault::Start { host });
    world.wait(T * 10, |world| world.is_in_one_view(members));
}

#[test]
//= docs/protocol.md#st-2
fn hosts_that_are_lost_together_leave_in_one_view() {
    // The number of members, the number of voters, and the hosts that fail.
    let cases: [(usize, usize, &[Host]); 12] = [
        (2, 1, &[1]),
        (3, 3, &[0]),
        (3, 3, &[1]),
        (3, 3, &[2]),
        (5, 5, &[0]),
        (5, 5, &[3]),
        (6, 5, &[0, 5]),
        (7, 7, &[2, 3, 4]),
        (9, 9, &[0, 1, 2]),
        (9, 9, &[1, 4, 7]),
        (9, 9, &[5, 6, 7, 8]),
        (10, 3, &[3, 4, 5, 6, 7, 8, 9]),
    ];
    for (seed, (members, seeds, lost)) in sample(pairs(0..short_or_full(1, 5), cases)) {
        for fault in [|host| Fault::Down { host }, |host| Fault::Crash { host }] as [fn(Host) -> Fault; 2] {
            let mut world = formed(seed, members, seeds);
            world.each(lost.iter().copied(), fault);
            let rest = remove(&mut world, lost, REMOVAL);
            world.pass(T * 3 / 10);
            let is_done = |host: &Host| told!(*host, ViewInstalled) == 1 && world.has_lease(*host);
            assert!(rest.iter().all(is_done), "seed {seed}: {lost:?} of {members}, {}", fault(0));
        }
    }
}

#[test]
fn a_removal_for_silence_carries_its_evidence() {
    lose(&mut formed(1, 5, 5), &[3], REMOVAL);
    let crashed =
        |event| if let Event::ViewInstalled(it) = event { it.crashed.first().cloned() } else { None };
    let removed = events(1).into_iter().find_map(crashed).expect("one was removed");
    let evidence = removed.evidence;
    assert_eq!((removed.member.name.as_str(), evidence.verdict), ("m3", Verdict::Silent));
    assert!(evidence.silent_for >= T * 5 / 4 && evidence.removal_votes.len() >= 3, "{evidence:?}");
}

#[test]
//= docs/protocol.md#st-2
fn without_a_majority_of_the_seeds_nobody_goes_on() {
    for (seeds, host) in [(1, 0), (2, 0), (2, 1)] {
        let mut world = begin(Scenario { rejoin: true, ..plain(3, 4, seeds) });
        world.inflict(Fault::Crash { host });
        world.pass(T * 5);
        assert!(world.is_in_one_view(4) && world.up().all(|it| it.node().lease().is_none()));
        assert!(told!(3, QuorumLost) > 0 && told!(3, Isolated) > 0);
        world.inflict(Fault::Start { host });
        world.wait(T * 5, |world| world.is_whole(4));
    }
}

#[test]
//= docs/protocol.md#st-2
fn a_split_without_a_majority_removes_nobody() {
    let splits = [(4, vec![vec![0, 1, 4], vec![2, 3]]), (5, vec![vec![0, 1], vec![2], vec![3, 4]])];
    for (seed, (seeds, groups)) in pairs(0..short_or_full(1, 5), splits) {
        let mut world = formed(seed, 5, seeds);
        world.inflict(Fault::Partition { groups });
        world.pass(T * 5);
        for host in 0..5 {
            assert!(!world.has_lease(host) && told!(host, Isolated) > 0 && told!(host, QuorumLost) > 0);
            assert_eq!(told!(host, ViewInstalled), 0);
        }
        world.inflict(Fault::Heal);
        world.wait(T * 5, |world| {
            world.is_whole(5) && world.up().all(|it| it.node().state() == State::Member)
        });
        assert_eq!(told!(4, ViewInstalled), 0, "seed {seed}, {seeds} seeds");
    }
}

#[test]
//= docs/protocol.md#fd-19
fn a_kill_is_found_at_once_while_a_probe_is_on_its_way() {
    let mut world = formed(0, 4, 3);
    world.inflict(Fault::Stop { host: 3 });
    world.wait(T * 2, |_| told!(0, FinalCheckStarted) > 0);
    world.inflict(Fault::Crash { host: 3 });
    world.wait(T / 10, |world| world.see(0..3, 3));
}

#[test]
//= docs/protocol.md#fd-25
fn a_check_from_before_a_split_removes_nobody_after_it() {
    // With these random seeds, the removal votes arrive before the first answer of m2.
    for seed in sample([19, 27, 57, 61]) {
        let mut world = formed(seed, 5, 5);
        world.inflict(Fault::Partition { groups: vec![vec![0, 1, 3, 4], vec![2]] });
        world.pass(Duration::from_millis(1 + seed * 37 % 1_300));
        world.inflict(Fault::Partition { groups: vec![vec![0, 1], vec![2], vec![3, 4]] });
        world.pass(T * 5 + Duration::from_millis(seed * 13 % 200));
        assert!(told!(0, FinalCheckFailed) > 0, "seed {seed}");
        world.inflict(Fault::Heal);
        world.pass(T * 2);
        assert!(world.is_whole(5), "seed {seed}");
    }
}

#[test]
//= docs/protocol.md#vw-16
//= docs/protocol.md#st-3
fn a_minority_is_isolated_before_others_go_on() {
    for seed in 0..short_or_full(1, 5) {
        split(formed(seed, 5, 5), &[3, 4]);
        split(formed(seed, 5, 5), &[0, 1]);
        split(formed(seed, 4, 3), &[2, 3]);
        split(formed(seed, 9, 3), &[0, 3, 4, 5, 6, 7, 8]);
        for minority in sample([&[0, 1, 7][..], &[0, 1, 5, 6, 7, 8], &[5, 6, 7, 8]]) {
            split(in_order(seed, 9), minority);
        }
    }
}

#[test]
fn a_stopped_member_wakes_up_excluded() {
    for (seed, host) in pairs(0..short_or_full(1, 5), [0, 3]) {
        let mut world = formed(seed, 5, 5);
        world.inflict(Fault::Stop { host });
        remove(&mut world, &[host], REMOVAL);
        world.pass(T * 2);
        world.inflict(Fault::Continue { host });
        world.wait(T * 2, |world| !world.on(host).is_up());
        assert_eq!(told!(host, Excluded), 1);
    }
}

#[test]
//= docs/protocol.md#fd-28
fn a_sick_member_is_removed_as_if_silent() {
    let mut world = formed(3, 4, 3);
    world.inflict(Fault::Sick { host: 2, sick: true });
    remove(&mut world, &[2], T * 3);
    world.wait(T * 3, |world| !world.on(2).is_up());
}

#[test]
fn a_deaf_or_mute_member_goes_alone() {
    for ((seed, host), is_deaf) in pairs(pairs(0..short_or_full(1, 5), [0, 2]), [true, false]) {
        let mut world = formed(seed, 5, 3);
        let cut = |from, to| Fault::Cut { from, to };
        world.each(others(&world, &[host]), |it| if is_deaf { cut(it, host) } else { cut(host, it) });
        world.pass(T * 4);
        assert_eq!(remove(&mut world, &[host], Duration::ZERO).len(), 4);
    }
}

#[test]
//= docs/protocol.md#fd-12
fn a_single_cut_link_changes_nothing() {
    for (seed, (a, b)) in sample((0..).zip([(1, 2), (0, 3), (2, 4), (0, 1), (0, 1), (0, 1)])) {
        let mut world = formed(seed, 5, 3);
        world.cut(a, [b]);
        world.pass(T * 60);
        let checks: usize = (0..5).map(|host| told!(host, FinalCheckStarted)).sum();
        assert!(world.is_in_one_view(5) && checks <= 60, "link {a}-{b}: {checks} final checks in a minute");
        assert_eq!(told!(3, CoordinatorChanged), 0);
    }
}

/// Changes that need the coordinator (leader) of six members, each with the resulting number of
/// members.
const WORK: [(Fault, usize); 4] = [
    (Fault::Start { host: 6 }, 7),
    (Fault::Leave { host: 5 }, 5),
    (Fault::Expel { host: 5, by: 3 }, 5),
    (Fault::Crash { host: 5 }, 5),
];

#[test]
//= docs/protocol.md#wr-13
fn a_coordinator_whose_streams_fail_gets_votes_in_datagrams() {
    for (work, members) in WORK {
        let mut world = formed(0, 6, 5);
        world.inflict(Fault::Streams { host: 0, mode: StreamMode::Hang });
        // Joiners need a stream, so a successor lets them in.
        let is_join = matches!(work, Fault::Start { .. });
        world.inflict(work);
        world.wait(if is_join { T * 7 / 2 } else { T * 2 }, |world| world.see(0..5, members));
        world.pass(T * 5);
        assert!(told!(2, CoordinatorChanged) == usize::from(is_join) && world.see(0..5, members));
    }
}

#[test]
//= docs/protocol.md#st-8
fn a_coordinator_that_reaches_few_holds_nothing_up() {
    for (seed, (work, members)) in sample(pairs(0..short_or_full(1, 2), WORK)) {
        let mut world = formed(seed, 6, 5);
        world.cut(0, 3..6);
        world.inflict(work);
        world.wait(T * 4, |world| world.see(1..5, members));
        world.pass(T * 20);
        assert!(told!(2, CoordinatorChanged) <= 1 && world.see(1..5, members), "seed {seed}");
    }
}

#[test]
//= docs/protocol.md#vw-2
fn a_voter_whose_own_connections_hang_still_votes() {
    let mut world = formed(0, 5, 3);
    world.inflict(Fault::Leave { host: 0 });
    world.wait(T, |world| world.is_in_one_view(4));
    let voter = if world.view(1).coordinator().name == "m1" { 2 } else { 1 };
    world.inflict(Fault::HangOutgoing { host: voter, on: true });
    world.inflict(Fault::Crash { host: 4 });
    world.wait(T * 3, |world| world.is_in_one_view(3));
}

#[test]
//= docs/protocol.md#st-8
fn the_last_candidate_needs_no_link_to_the_coordinator() {
    // The simulated application ends turns at random, but leaves such names to clients.
    const ROLE: &str = "client-none";
    let take = || Command::Role { role: ROLE.into(), command: RoleCommand::Take };
    for phase in sample(0..10) {
        let mut world = formed(0, 5, 3);
        world.command_on(3, take());
        world.wait(T * 3, |world| world.on(3).node().turn(ROLE).is_some());
        world.command_on(4, take());
        world.pass(T * 2 + T * phase / 50);
        assert_eq!(world.view(1).coordinator().name, "m0");
        world.cut(4, [0]);
        world.cut(3, 0..3);
        world.pass(T * 3);
        let turn = world.on(4).node().turn(ROLE);
        world.pass(T * 20);
        assert!(turn.is_some() && world.on(4).node().turn(ROLE) == turn, "phase {phase}");
    }
}

/// A cluster of five seeds, which the other members join in the order of their hosts. It uses the
/// sparse heartbeats of large clusters.
fn in_order(seed: u64, members: usize) -> World {
    let heartbeat_recipients = Some(HeartbeatRecipients::Predecessors(1));
    let mut world = begin(Scenario { heartbeat_recipients, ..plain(seed, 5, 5) });
    for host in 5..members {
        world.inflict(Fault::Start { host });
        world.wait(T * 5, |world| world.is_in_one_view(host + 1));
    }
    world.pass(T);
    assert_calm(0..members);
    assert!(!whole_views_by().contains(&0), "the coordinator gave a joiner its view");
    clear_log();
    world
}

#[test]
//= docs/protocol.md#lv-1
fn heartbeats_go_to_seeds_and_one_neighbour() {
    let sent = datagrams_in(&mut in_order(1, 9), T * 10);
    // 50 intervals: five seeds send to all others, m5 to the seeds, and each behind it to the one
    // before it as well.
    let expected = 50 * (5 * 8 + 5 + 3 * 6);
    assert!(sent.abs_diff(expected) <= expected / 20, "{sent} instead of {expected}");
    assert_calm(0..9);
}

#[test]
//= docs/protocol.md#st-4
//= docs/protocol.md#lv-4
fn a_large_view_loses_any_hosts_in_time() {
    for seed in 0..short_or_full(1, 3) {
        for lost in sample([&[6][..], &[0], &[3], &[5, 6], &[1, 2], &[0, 8], &[5, 6, 7, 8]]) {
            assert_calm(lose(&mut in_order(seed, 9), lost, REMOVAL));
        }
        lose(&mut in_order(seed, 20), &[6, 7, 8, 9, 10, 11], T * 17 / 10);
        assert_eq!(told!(0, ViewInstalled), 1);
    }
}

#[test]
//= docs/protocol.md#st-3
fn a_member_stays_while_it_reaches_a_majority_of_the_seeds() {
    for seed in 0..short_or_full(1, 3) {
        let mut world = in_order(seed, 9);
        world.cut(6, 0..2);
        world.pass(T * 20);
        assert!(world.is_in_one_view(9));
        assert_calm(0..9);
        world.cut(6, 2..5);
        world.wait(T * 2, |_| told!(6, Isolated) > 0);
        assert!(world.is_in_one_view(9), "it is isolated before its removal");
        assert_calm(remove(&mut world, &[6], T * 5));
    }
}

#[test]
//= docs/protocol.md#st-4
fn a_cut_link_delays_no_removal() {
    for seed in 0..short_or_full(1, 3) {
        let mut world = in_order(seed, 9);
        world.cut(0, [2]);
        world.pass(T * 5);
        assert_eq!(lose(&mut world, &[6], T * 2).len(), 8);
    }
}

#[test]
//= docs/protocol.md#st-2
fn members_that_leave_in_turn_isolate_nobody() {
    for seed in 0..short_or_full(1, 3) {
        let mut world = in_order(seed, 10);
        for host in [0, 7, 1, 8, 5] {
            world.inflict(Fault::Leave { host });
            world.pass(T / 3);
        }
        assert!(world.is_in_one_view(5));
        world.pass(T * 3);
        assert_calm(others(&world, &[]));
    }
}

#[test]
//= docs/protocol.md#lv-5
fn other_members_give_joiners_their_view() {
    let mut world = in_order(1, 9);
    for (lost, joiner) in [8, 7, 6, 5].into_iter().zip(9..) {
        world.inflict(Fault::Down { host: lost });
        world.inflict(Fault::Start { host: joiner });
        world.wait(T, |world| world.on(joiner).view().is_some());
        world.wait(T * 5, |world| world.see([0], 9));
    }
    let givers = whole_views_by();
    assert!(givers.len() >= 4 && !givers.contains(&0), "{givers:?}");
}

#[test]
#[ignore = "takes long: it simulates 131 members"]
//= docs/protocol.md#lv-1
//= docs/protocol.md#lv-5
fn a_cluster_grows_past_128_and_shrinks() {
    let mut world = formed(3, 127, 3);
    for host in 127..131 {
        world.inflict(Fault::Start { host });
        world.pass(T / 2);
        assert!(world.is_in_one_view(host + 1));
    }
    let sent = datagrams_in(&mut world, T * 2);
    assert!(sent < 10 * (3 * 130 + 128 * 7), "{sent} datagrams in ten intervals");
    lose(&mut world, &[130], T * 2);
    assert!(told!(130, Isolated) > 0);
    for host in [129, 50, 0] {
        world.inflict(Fault::Leave { host });
        world.pass(T);
    }
    let rest = remove(&mut world, &[130], Duration::ZERO);
    assert_eq!(rest.len(), 127);
    assert_calm(rest);
}
