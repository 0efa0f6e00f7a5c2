//! While a majority of the seeds can talk to each other, a role has an owner, whatever else is cut.
//!
//! By default these tests run a sample of their cases. `GMS_SWEEP=full` runs all.

mod case;
mod channels;

use std::time::Duration;

use fastrand::Rng;
use gms_sim::{Fault, World};

use crate::sweep::short_or_full;
use case::{Case, Cluster, Cut, T};

/// Runs about `sample` of the cases, each at another phase of the heartbeats. Some run again beside locks.
#[expect(clippy::print_stdout, reason = "the sweep says how much it covered")]
fn sweep(cases: Vec<Case>, sample: usize) {
    let with_kills = cases.into_iter().flat_map(|case| {
        [None, Some(T / 10), Some(T * 4)].map(|kill_after| Case { kill_after, ..case.clone() })
    });
    let mut cases: Vec<_> = (0..).zip(with_kills.filter(Case::leaves_majority)).collect();
    let all = cases.len();
    assert!(all >= sample, "only {all} cases");
    Rng::with_seed(0).shuffle(&mut cases);
    cases.truncate(short_or_full(sample, all));
    let (mut gaps, mut failures) = (Vec::new(), Vec::new());
    for (number, case) in &cases {
        let wait = T / 5 * (number % 17) / 17;
        let busy =
            (number % 8 == 0).then(|| case.run_beside_locks(wait).map_err(|why| why + " beside locks"));
        for result in [case.run(wait)].into_iter().chain(busy) {
            match result {
                Ok(gap) => gaps.push(gap),
                Err(why) => failures.push(format!("case {number}: {why}: {case:?}")),
            }
        }
    }
    println!("ran {} of {all} cases; longest time without an owner: {:?}", cases.len(), gaps.iter().max());
    assert!(failures.is_empty(), "{} cases failed:\n{}", failures.len(), failures.join("\n"));
}

#[test]
//= docs/protocol.md#ro-7
fn an_owner_that_reaches_no_seed_is_replaced() {
    for cluster in Cluster::with_each_owner(4, 3).take(3) {
        let others = (0..3).filter(|seed| *seed != cluster.owner);
        let cuts = others.flat_map(|seed| Cut::between(cluster.owner, seed, Cut::EVERYTHING)).collect();
        let gap = Case { cluster, cuts, kill_after: None }.run(T).unwrap();
        assert!(!gap.is_zero(), "the owner did not lose its lease");
    }
}

/// Votes over TCP give it a lease, but no datagram comes to renew that.
#[test]
//= docs/protocol.md#ro-2
fn a_deaf_coordinator_does_not_name_itself() {
    let cluster = Cluster::with_each_owner(3, 3).next().unwrap();
    let cuts = Cut::between(0, 1, 0b0011).chain(Cut::between(2, 0, 0b0001)).collect();
    let case = Case { cluster, cuts, kill_after: None };
    for phase in (0..17).step_by(short_or_full(6, 1)) {
        case.run(T / 5 * phase / 17).unwrap();
    }
}

/// m3 keeps its lease through m0 and m1, until the view that removes m0.
#[test]
//= docs/protocol.md#ro-3
fn a_blocked_role_avoids_a_member_that_needs_the_removed_seed() {
    let cluster = Cluster::with_each_owner(5, 3).next().unwrap();
    let links = [(1, 0, 0b1111), (2, 0, 0b1101), (3, 2, 0b1011), (4, 1, 0b1011), (4, 2, 0b1011)];
    let cuts = links.into_iter().flat_map(|(a, b, kind)| Cut::between(a, b, kind)).collect();
    let case = Case { cluster, cuts, kill_after: None };
    for phase in (0..17).step_by(short_or_full(6, 1)) {
        case.run(T / 5 * phase / 17).unwrap();
    }
}

#[test]
//= docs/protocol.md#vw-25
fn an_owner_without_streams_keeps_its_role() {
    for cluster in Cluster::with_each_owner(4, 3) {
        let cuts = Cut::streams_of(cluster.owner, cluster.members).collect();
        let case = Case { cluster, cuts, kill_after: None };
        assert_eq!([case.run(T), case.run_without_notes()], [const { Ok(Duration::ZERO) }; 2], "{cluster:?}");
    }
}

#[test]
fn candidates_without_streams_delay_no_takeover() {
    for cluster in Cluster::with_each_owner(7, 3).filter(|cluster| cluster.owner == 1) {
        let cuts = (3..7).flat_map(|host| Cut::streams_of(host, cluster.members)).collect();
        let case = Case { cluster, cuts, kill_after: None };
        for phase in (0..17).step_by(short_or_full(6, 1)) {
            let mut world = case.begin(T / 5 * phase / 17);
            world.inflict(Fault::Down { host: cluster.owner });
            let has_moved = |world: &World| case::turn(world).is_some_and(|(host, _)| host != cluster.owner);
            world.run_until(world.now() + T * 17 / 10, has_moved);
            assert!(
                case::turn(&world).is_some_and(|(host, _)| host >= 3),
                "{:?} in phase {phase}",
                case::turn(&world)
            );
        }
    }
}

#[test]
//= docs/protocol.md#st-8
fn three_seeds_bear_every_cut_at_one() {
    let mut cases = Vec::new();
    for cluster in Cluster::with_each_owner(3, 3) {
        for (host, kinds) in (0..3).flat_map(|host| (1..=u8::MAX).map(move |kinds| (host, kinds))) {
            let one = Cut::between(host, (host + 1) % 3, kinds & Cut::EVERYTHING);
            let cuts = one.chain(Cut::between(host, (host + 2) % 3, kinds >> 4)).collect();
            cases.push(Case { cluster, cuts, kill_after: None });
        }
    }
    sweep(cases, 15);
}

#[test]
fn one_member_is_cut_from_any_others() {
    let mut cases = Vec::new();
    for cluster in Cluster::with_each_owner(4, 3) {
        for (host, kind) in (0..4).flat_map(|host| (1..=Cut::EVERYTHING).map(move |kind| (host, kind))) {
            for set in (1..16).filter(|set| set >> host & 1 == 0) {
                let others = (0..4).filter(|other| set >> other & 1 == 1);
                let cuts = others.flat_map(|other| Cut::between(host, other, kind)).collect();
                cases.push(Case { cluster, cuts, kill_after: None });
            }
        }
    }
    sweep(cases, 15);
}

/// These are too many to list, so they are drawn.
#[test]
fn any_links_outside_a_majority_are_cut() {
    let (mut cases, mut rng) = (Vec::new(), Rng::with_seed(1));
    for cluster in Cluster::with_each_owner(5, 3).chain(Cluster::with_each_owner(6, 5)) {
        cases.extend((0..100).map(|_| draw(cluster, &mut rng)));
    }
    sweep(cases, 15);
}

/// Cuts links of up to three kinds, and spares those within one majority.
fn draw(cluster: Cluster, rng: &mut Rng) -> Case {
    let spared = rng.choose_multiple(0..cluster.seeds, cluster.seeds / 2 + 1);
    let kinds = [0; 3].map(|_| rng.u8(..=Cut::EVERYTHING));
    let links = (0..cluster.members).flat_map(|a| (0..a).map(move |b| (a, b)));
    let links = links.filter(|(a, b)| !spared.contains(a) || !spared.contains(b));
    let mut kind = || kinds.get(rng.usize(..4)).copied().unwrap_or_default();
    Case { cluster, cuts: links.flat_map(|(a, b)| Cut::between(a, b, kind())).collect(), kill_after: None }
}

#[test]
//= docs/protocol.md#st-6
fn members_restart_under_any_cuts() {
    let sizes = [(3, 3), (5, 3), (4, 4), (6, 5)];
    let clusters: Vec<_> =
        sizes.iter().flat_map(|(all, seeds)| Cluster::with_each_owner(*all, *seeds)).collect();
    let (mut gaps, mut failures) = (Vec::new(), Vec::new());
    for number in 0..short_or_full(10, 1_000) {
        let mut rng = Rng::with_seed(number);
        let case = draw(clusters[rng.usize(..clusters.len())], &mut rng);
        let count = rng.usize(1..=case.cluster.members).min(rng.usize(1..=case.cluster.members));
        let (hosts, after) =
            (rng.choose_multiple(0..case.cluster.members, count), T.mul_f64(rng.f64() * 3.0));
        match case.run_with_restarts(&hosts, after) {
            Ok(gap) => gaps.push(gap),
            Err(why) => failures.push(format!("case {number}: {why}: {hosts:?} after {after:?}, {case:?}")),
        }
    }
    println!("{} cases passed; longest time without an owner: {:?}", gaps.len(), gaps.iter().max());
    assert!(failures.is_empty(), "{} cases failed:\n{}", failures.len(), failures.join("\n"));
}

/// `gms lead` tells its program to stop when T/5 of the lease is left.
#[test]
//= docs/protocol.md#st-3
fn a_short_cut_leaves_the_owner_enough_lease() {
    for cluster in Cluster::with_each_owner(4, 3) {
        let (mut world, host) = (cluster.start(), cluster.owner);
        let turn = case::turn(&world);
        // The owner's questions and the heartbeats repeat together after 0.6 T.
        for phase in 0..120 {
            world.run_for(T * phase / 200);
            for (fault, lasts) in [(Fault::Down { host }, T * 55 / 100), (Fault::Up { host }, T / 2)] {
                world.inflict(fault);
                let mut until = world.processes()[host].lease_until();
                world.run_until(world.now() + lasts, |world| {
                    // What was left just before this event, which may renew the lease.
                    let left = until.since(world.now());
                    assert!(left > T / 5 && left <= T, "{left:?} left in phase {phase} of {cluster:?}");
                    until = world.processes()[host].lease_until();
                    false
                });
            }
        }
        assert_eq!((case::turn(&world), world.violation()), (turn, None));
    }
}
