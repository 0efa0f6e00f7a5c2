//! Tests a cluster whose *seeds*, the voting members, are lost, partitioned or restarted.
//!
//! Only a majority of the seeds can change the *view* (member list). Members without a *seat*
//! (vote) don't count. After any mix of restarts, all members must end in one cluster, and fencing
//! tokens must keep growing.
//!
//! Hosts 0 to 2 are the seeds, unless a test says otherwise. Times are in seconds.

use crate::*;

#[test]
//= docs/protocol.md#st-2
#[ignore = "slow, so .ci/run runs it"]
fn half_of_four_seeds_is_no_majority() {
    let split = |second| at(second, Fault::Partition { groups: vec![vec![0, 1], vec![2, 3]] });
    let heal = |second| at(second, Fault::Heal);
    let faults = vec![split(10), heal(40), split(60), heal(90), split(110), heal(140)];
    let outcome = run(Scenario { seeds: 4, ..scenario(4, 180, faults) });
    let report = Report::new(&outcome);
    assert!(report.isolations > 0, "{report}");
    assert!(report.view_sizes.iter().all(|size| *size == 4), "{report}");
    assert!(outcome.world.is_in_one_view(4), "{report}");
}

#[test]
//= docs/protocol.md#st-2
fn a_single_seed_goes_on_alone() {
    let faults = vec![at(10, Fault::Down { host: 0 }), at(60, Fault::Up { host: 0 })];
    let outcome = run(Scenario { seeds: 1, ..scenario(5, 120, faults) });
    let report = Report::new(&outcome);
    assert_eq!((report.removals, report.isolations), (4, 4), "{report}");
    assert!(report.view_sizes.contains(&1), "{report}");
    assert!(outcome.world.is_in_one_view(5), "{report}");
}

#[test]
//= docs/protocol.md#st-2
fn all_members_without_a_seat_may_go() {
    let faults = (3..9).map(|host| at(10, Fault::Crash { host })).collect();
    assert_ends_with(&run(Scenario { rejoin: false, ..scenario(9, 40, faults) }), 3);
}

#[test]
//= docs/protocol.md#st-6
#[ignore = "slow, so .ci/run runs it"]
fn whoever_is_started_again_is_in_one_cluster() {
    for (pattern, pause) in pairs(1_u32..1 << 5, [0, 1, 10]) {
        let hosts = || (0..5).filter(|host| pattern & (1 << host) != 0);
        let crash =
            hosts().map(|host| at(10, if pause == 0 { restart(host) } else { Fault::Crash { host } }));
        let start = hosts().filter(|_| pause > 0).map(|host| at(10 + pause, Fault::Start { host }));
        let faults = crash.chain(start).collect();
        let outcome = run(Scenario { seed: pattern.into(), ..scenario(5, 10 + pause + 25, faults) });
        assert!(outcome.world.is_in_one_view(5), "{pattern:#b} after {pause} s: {}", Report::new(&outcome));
    }
}

#[test]
//= docs/protocol.md#st-5
fn a_partition_and_a_restart_leave_one_cluster() {
    // One seed is cut off, another one restarts meanwhile: in all orders.
    for (cut, restarted) in sample([(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)]) {
        let others = (0..5).filter(|host| *host != cut).collect();
        let faults = vec![
            at(10, Fault::Partition { groups: vec![vec![cut], others] }),
            at(12, restart(restarted)),
            at(40, Fault::Heal),
        ];
        let outcome = run(scenario(5, 40 + 25, faults));
        assert!(outcome.world.is_in_one_view(5), "{cut}, {restarted}: {}", Report::new(&outcome));
    }
}

#[test]
//= docs/protocol.md#st-5
fn hosts_whose_network_comes_up_after_their_processes_are_in_one_cluster() {
    let hosts = [0, 1, 3];
    let mut faults: Vec<Step> = hosts.map(|host| at(10, restart(host))).to_vec();
    faults.extend(hosts.map(|host| at(10, Fault::Down { host })));
    faults.extend(hosts.map(|host| at(14, Fault::Up { host })));
    let outcome = run(scenario(5, 14 + 25, faults));
    assert!(outcome.world.is_in_one_view(5), "{}", Report::new(&outcome));
}

#[test]
//= docs/protocol.md#st-10
fn a_cluster_started_again_by_slow_clocks_has_larger_tokens() {
    // All clocks go back to before the cluster began. Only the members that keep running know the
    // old tokens.
    let back = |host| at(20, Fault::JumpWallClock { host, seconds: -60.0 });
    let mut faults: Vec<Step> = (0..5).map(back).collect();
    faults.extend([0, 1].map(|host| Step { at: millis(20_001), fault: restart(host) }));
    assert!(run(scenario(5, 50, faults)).world.is_in_one_view(5));
}
