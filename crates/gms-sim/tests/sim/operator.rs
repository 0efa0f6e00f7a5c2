//! Tests an operator's changes to a running cluster, mainly to its voting members.
//!
//! The *seed list* has the voters' addresses, and each seed's vote is its *seat*. The operator
//! adds, removes or replaces seeds, or runs `gms recover` after a majority is lost for good. In
//! most tests the members compete for an exclusive role meanwhile, so the invariants would catch a
//! split brain. The seeds start on hosts 0 to 2.

use crate::cluster::begin;
use crate::*;

fn run_with_role(faults: Vec<Step>) -> Outcome {
    run(Scenario { roles: 1, ..scenario(5, 110, faults) })
}

/// Asserts that `members` members have a lease, and that each lists the hosts `seeds` as the
/// voters.
fn assert_seeds(outcome: &Outcome, members: usize, seeds: &[usize]) {
    let seeds: Vec<String> =
        seeds.iter().map(|host| gms_sim::network::address(*host, 0).to_string()).collect();
    let acting = outcome.world.up().filter(|process| process.may_act(outcome.world.now()));
    let lists: Vec<String> = acting.map(|process| process.node().seeds().to_string()).collect();
    assert_eq!(lists, vec![seeds.join(","); members], "{:?}", outcome.world.refused_commands());
}

#[test]
//= docs/protocol.md#st-12
fn a_seed_is_replaced_in_two_steps() {
    let mut faults = vec![at(1, Fault::AddSeed { host: 5, by: 1 })];
    faults.extend((0..5).map(|host| at(10 + 8 * host as u64, restart(host))));
    faults.push(at(50, Fault::RemoveSeed { host: 0, by: 1 }));
    // These two were a majority of the first list.
    faults.extend([0, 1].map(|host| at(70, Fault::Crash { host })));
    assert_seeds(&run_with_role(faults), 4, &[1, 2, 5]);
}

#[test]
fn the_coordinator_gives_up_its_seat() {
    assert_seeds(&run_with_role(vec![at(1, Fault::RemoveSeed { host: 0, by: 1 })]), 5, &[1, 2]);
}

#[test]
//= docs/protocol.md#vw-14
fn a_leaver_waits_for_a_new_seed_to_take_its_seat() {
    let mut world = begin(scenario(5, 60, Vec::new()));
    let cluster = world.processes()[0].view().unwrap().cluster();
    world.inflict(Fault::AddSeed { host: 3, by: 1 });
    let patience = Duration::from_secs(20);
    world.run_until(world.now() + patience, |world| world.processes()[2].node().seeds().len() == 4);
    world.inflict(Fault::Leave { host: 2 });
    world.run_for(patience);
    let views: Vec<_> =
        world.up().filter_map(|p| p.view()).map(|v| (v.cluster(), v.len(), v.seats())).collect();
    assert_eq!((views, world.violation()), (vec![(cluster, 4, 4); 4], None));
}

#[test]
fn a_refused_change_is_reported() {
    let faults = vec![at(1, Fault::AddSeed { host: 3, by: 1 }), at(20, Fault::RemoveSeed { host: 0, by: 1 })];
    let outcome = run_with_role(faults);
    assert_seeds(&outcome, 5, &[0, 1, 2, 3]);
    let refused = outcome.world.refused_commands();
    let [only] = refused else { panic!("{refused:?}") };
    assert!(only.starts_with("remove-seed") && only.contains("--join"), "{only}");
}

#[test]
//= docs/protocol.md#st-13
fn survivors_go_on_after_recover() {
    let mut faults = [0, 1].map(|host| [at(1, Fault::Down { host }), at(1, Fault::Crash { host })]).concat();
    faults.push(at(10, Fault::Recover { host: 2, lost: vec![0, 1] }));
    assert_seeds(&run_with_role(faults), 3, &[2]);
}

/// Runs these faults on five members with state directories.
fn run_with_disks(faults: impl IntoIterator<Item = Step>) -> Outcome {
    let disks = (0..5).map(|host| at(0, Fault::StateDir { host, sync: Duration::from_millis(300) }));
    run_with_role(disks.chain(faults).collect())
}

fn set_seeds() -> Step {
    at(1, Fault::SetSeeds { seeds: vec![2, 3, 4], by: 2 })
}

#[test]
//= docs/protocol.md#st-14
//= docs/protocol.md#st-15
fn stored_seeds_outlast_a_restart_of_all() {
    let mut faults = vec![set_seeds()];
    faults.extend((0..5).map(|host| at(70, Fault::Crash { host })));
    // By `--join`, only one of these is a seed.
    faults.extend((2..5).map(|host| at(71, Fault::Start { host })));
    assert_seeds(&run_with_disks(faults), 3, &[2, 3, 4]);
}

#[test]
//= docs/protocol.md#st-14
#[ignore = "slow, so .ci/run runs it"]
fn a_full_disk_holds_the_next_step_up() {
    let full = at(1, Fault::FullDisk { host: 1, on: true });
    assert_seeds(&run_with_disks([full.clone(), set_seeds()]), 5, &[0, 1, 2, 3]);
    let freed = at(30, Fault::FullDisk { host: 1, on: false });
    assert_seeds(&run_with_disks([full, set_seeds(), freed]), 5, &[2, 3, 4]);
}

#[test]
//= docs/protocol.md#st-16
fn a_member_without_its_directory_finds_the_new_seeds() {
    let lost = [Fault::LoseStateDir { host: 0 }, restart(0)];
    let faults = [set_seeds()].into_iter().chain(lost.map(|fault| at(70, fault)));
    assert_seeds(&run_with_disks(faults), 5, &[2, 3, 4]);
}

#[test]
//= docs/protocol.md#wr-11
fn a_member_comes_back_at_its_new_address() {
    let outcome = run_with_role(vec![at(1, Fault::ChangeAddress { host: 4 })]);
    assert_seeds(&outcome, 5, &[0, 1, 2]);
    let view = outcome.world.processes()[0].view().unwrap();
    assert_eq!(view.by_name("m4").unwrap().endpoint.addr, gms_sim::network::address(4, 1));
}
