//! Tests that a distributed lock (*role*) has an owner while a majority of the voters is connected.
//!
//! Each case cuts UDP (datagrams), TCP (streams) or both on some links, and may kill the member
//! that owns the lock. In masks such as `0b0011`, the bits from the lowest up cut UDP and TCP one
//! way, and then UDP and TCP back.
//!
//! *Seeds* are the voting members, while `seed` is a random seed. T is the member timeout. The
//! member on host 0 is called m0, and so on.
//!
//! `Cluster::with_each_owner(4, 3)` yields clusters of four members and three seeds, one for each
//! possible owner. `cluster.cut(links)` makes a `Case`. `case.run(wait)` cuts those links after
//! `wait`, and returns the longest time without an owner, or an error if that was too long.
//!
//! By default these tests run a sample of their cases. `GMS_SWEEP=full` runs all, unless it has a
//! time budget.

mod bounds;
mod case;
mod channels;

use case::{Case, Cluster, Cut, T};

use crate::*;

/// Returns three variants of the case: the owner survives, is killed early, or is killed late. It
/// omits those that leave no majority.
fn with_kills(case: Case) -> impl Iterator<Item = Case> {
    let kills = [None, Some(T / 10), Some(T * 4)].into_iter();
    kills.map(move |kill_after| Case { kill_after, ..case.clone() }).filter(Case::leaves_majority)
}

/// Waits that put a cut at different phases of the heartbeats.
fn phases() -> impl Iterator<Item = Duration> {
    sample((0..17).step_by(short_or_full(6, 1))).map(|phase| T / 5 * phase / 17)
}

/// Returns the longest time without an owner. `number` picks the phase of the heartbeats, and
/// whether the case runs again while clients take locks.
fn longest_gap(number: u32, case: &Case) -> Duration {
    let wait = T / 5 * (number % 17) / 17;
    let gap = case.run(wait).unwrap_or_else(|why| panic!("{why}: {case:?}"));
    if !number.is_multiple_of(8) {
        return gap;
    }
    gap.max(case.run_beside_locks(wait).unwrap_or_else(|why| panic!("{why}, with locks: {case:?}")))
}

/// Runs a sample of `cases`, or all of them, each with and without a kill of the owner.
#[expect(clippy::print_stderr, reason = "it reports what it covered")]
fn sweep(cases: Vec<Case>) {
    let mut cases: Vec<_> = (0..).zip(cases.into_iter().flat_map(with_kills)).collect();
    let (few, all) = (15, cases.len() as u64);
    assert!(all >= few, "only {all} cases");
    // After this, any stretch of the list is a fair sample.
    Rng::with_seed(0).shuffle(&mut cases);
    let gaps = Sweep { fixed: 0..short_or_full(few, all), percent: 3 }
        .run_cases(&cases, |(number, case)| longest_gap(*number, case));
    eprintln!("ran {} of {all} cases; longest time without an owner: {:?}", gaps.len(), gaps.iter().max());
}

/// The owner is cut off from all other voters, so its lease ends and another member takes over.
#[test]
//= docs/protocol.md#ro-7
#[ignore = "slow, so .ci/run runs it"]
fn an_owner_that_reaches_no_seed_is_replaced() {
    for cluster in sample(Cluster::with_each_owner(4, 3).take(3)) {
        let others = (0..3).filter(|seed| *seed != cluster.owner);
        let cuts = others.flat_map(|seed| Cut::between(cluster.owner, seed, Cut::EVERYTHING));
        let gap = cluster.cut(cuts).run(T).unwrap();
        assert!(!gap.is_zero(), "the owner did not lose its lease");
    }
}

/// The coordinator (leader) receives no datagrams. Votes over TCP give it a lease, but no datagram
/// renews that, so it must not make itself the owner.
#[test]
//= docs/protocol.md#ro-2
fn a_deaf_coordinator_does_not_name_itself() {
    let cluster = Cluster::with_each_owner(3, 3).next().unwrap();
    let case = cluster.cut(Cut::between(0, 1, 0b0011).chain(Cut::between(2, 0, 0b0001)));
    phases().try_for_each(|wait| case.run(wait).map(drop)).unwrap();
}

/// m3 keeps its lease through m0 and m1, and loses it when m0 is removed. So it would be a bad next
/// owner.
#[test]
//= docs/protocol.md#ro-3
fn a_blocked_role_avoids_a_member_that_needs_the_removed_seed() {
    let cluster = Cluster::with_each_owner(5, 3).next().unwrap();
    let links = [(1, 0, 0b1111), (2, 0, 0b1101), (3, 2, 0b1011), (4, 1, 0b1011), (4, 2, 0b1011)];
    let case = cluster.cut(links.into_iter().flat_map(|(a, b, kind)| Cut::between(a, b, kind)));
    phases().try_for_each(|wait| case.run(wait).map(drop)).unwrap();
}

/// Leases need only UDP.
#[test]
//= docs/protocol.md#vw-25
#[ignore = "slow, so .ci/run runs it"]
fn an_owner_without_streams_keeps_its_role() {
    for cluster in sample(Cluster::with_each_owner(4, 3)) {
        let case = cluster.cut(Cut::streams_of(cluster.owner, cluster.members));
        assert_eq!(case.run(T), Ok(Duration::ZERO), "{cluster:?}");
    }
}

/// The owner's host dies while the four members without a vote have no TCP. One of those must have
/// the lock within 1.7 T.
#[test]
#[ignore = "slow, so .ci/run runs it"]
fn candidates_without_streams_delay_no_takeover() {
    for cluster in Cluster::with_each_owner(7, 3).filter(|cluster| cluster.owner == 1) {
        let case = cluster.cut((3..7).flat_map(|host| Cut::streams_of(host, cluster.members)));
        for wait in phases() {
            let mut world = case.begin(wait);
            world.inflict(Fault::Down { host: cluster.owner });
            let has_moved = |world: &World| case::turn(world).is_some_and(|(host, _)| host != cluster.owner);
            world.run_until(world.now() + T * 17 / 10, has_moved);
            let turn = case::turn(&world);
            assert!(turn.is_some_and(|(host, _)| host >= 3), "{turn:?} after {wait:?}");
        }
    }
}

/// Among three voters, tries every combination of cuts on one voter's two links.
#[test]
//= docs/protocol.md#st-8
#[ignore = "slow, so .ci/run runs it"]
fn three_seeds_bear_every_cut_at_one() {
    let mut cases = Vec::new();
    for cluster in Cluster::with_each_owner(3, 3) {
        for (host, kinds) in pairs(0..3, 1..=u8::MAX) {
            let one = Cut::between(host, (host + 1) % 3, kinds & Cut::EVERYTHING);
            cases.push(cluster.cut(one.chain(Cut::between(host, (host + 2) % 3, kinds >> 4))));
        }
    }
    sweep(cases);
}

/// Cuts one member from each subset of the others. `set` has a bit for each of them.
#[test]
#[ignore = "slow, so .ci/run runs it"]
fn one_member_is_cut_from_any_others() {
    let mut cases = Vec::new();
    for cluster in Cluster::with_each_owner(4, 3) {
        for (host, kind) in pairs(0..4, 1..=Cut::EVERYTHING) {
            for set in (1..16).filter(|set| set >> host & 1 == 0) {
                let others = (0..4).filter(|other| set >> other & 1 == 1);
                cases.push(cluster.cut(others.flat_map(|other| Cut::between(host, other, kind))));
            }
        }
    }
    sweep(cases);
}

/// These cases are too many to list, so they are drawn at random.
#[test]
#[ignore = "slow, so .ci/run runs it"]
fn any_links_outside_a_majority_are_cut() {
    let clusters: Vec<_> = Cluster::with_each_owner(5, 3)
        .chain(Cluster::with_each_owner(6, 5))
        .take(sample_or_all(1, usize::MAX))
        .collect();
    let gaps = Sweep { fixed: 0..short_or_full(5, 3_000), percent: 3 }.run(|seed| {
        let mut rng = Rng::with_seed(seed);
        let cases: Vec<_> = with_kills(draw(clusters[rng.usize(..clusters.len())], &mut rng)).collect();
        longest_gap(rng.u32(..), rng.choice(&cases).expect("the cuts spare a majority"))
    });
    eprintln!("longest time without an owner: {:?}", gaps.iter().max());
}

/// Cuts links of up to three kinds, and spares those within one majority.
fn draw(cluster: Cluster, rng: &mut Rng) -> Case {
    let spared = rng.choose_multiple(0..cluster.seeds, cluster.seeds / 2 + 1);
    let kinds = [0; 3].map(|_| rng.u8(..=Cut::EVERYTHING));
    let links = (0..cluster.members).flat_map(|a| (0..a).map(move |b| (a, b)));
    let links = links.filter(|(a, b)| !spared.contains(a) || !spared.contains(b));
    let mut kind = || kinds.get(rng.usize(..4)).copied().unwrap_or_default();
    cluster.cut(links.flat_map(|(a, b)| Cut::between(a, b, kind())))
}

/// Random members restart while links are cut, so the voters may have to form a new cluster.
#[test]
//= docs/protocol.md#st-6
#[ignore = "slow, so .ci/run runs it"]
fn members_restart_under_any_cuts() {
    let sizes = [(3, 3), (5, 3), (4, 4), (6, 5)];
    let clusters: Vec<_> =
        sample(sizes).flat_map(|(all, seeds)| Cluster::with_each_owner(all, seeds)).collect();
    let gaps = Sweep { fixed: 0..short_or_full(4, 1_000), percent: 3 }.run(|seed| {
        let mut rng = Rng::with_seed(seed);
        let case = draw(clusters[rng.usize(..clusters.len())], &mut rng);
        let count = rng.usize(1..=case.cluster.members).min(rng.usize(1..=case.cluster.members));
        let (hosts, after) =
            (rng.choose_multiple(0..case.cluster.members, count), T.mul_f64(rng.f64() * 3.0));
        case.run_with_restarts(&hosts, after)
            .unwrap_or_else(|why| panic!("{why}: {hosts:?} after {after:?}, {case:?}"))
    });
    eprintln!("longest time without an owner: {:?}", gaps.iter().max());
}

/// `gms lead` tells its program to stop when T/5 of the lease is left.
#[test]
//= docs/protocol.md#st-3
#[ignore = "slow, so .ci/run runs it"]
fn a_short_cut_leaves_the_owner_enough_lease() {
    for cluster in sample(Cluster::with_each_owner(4, 3)) {
        let (mut world, host) = (cluster.start(), cluster.owner);
        let turn = case::turn(&world);
        // The owner's requests for acks and the heartbeats line up again every 0.6 T, so this
        // covers all phases.
        for phase in sample(0..120) {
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
