//! Tests that processes which start at about the same time on a lossy network end in one cluster.
//!
//! One of the *seeds* (voting members) *founds* the cluster, by sending the others its first *view*
//! (member list). The tests also count the foundings.
//!
//! A link's ordinary loss would delay streams too, so a second seed could found before it gets the
//! first view. That is safe, but would spoil the count. So by default these tests drop only
//! datagrams, in random slices of time.

use std::collections::BTreeSet;
use std::ops::{Range, RangeBounds};

use crate::cluster::{after_power_cut, clusters, empty, whole_views_by};
use crate::sweep::in_parallel;
use crate::*;

/// The length of a slice, in which datagrams either all pass or are all lost.
const SLICE: Duration = Duration::from_millis(10);

struct Startup {
    world: World,
    rng: Rng,
    link: Link,
    /// The share of slices in which datagrams are lost, and in which streams hang.
    loss: [f64; 2],
    /// The faults that are yet to come, each with its time in milliseconds.
    faults: Vec<(u64, Fault)>,
    elapsed: Duration,
}

/// Runs a test for many random seeds, on hosts where nothing runs yet.
fn each_startup(members: usize, seeds: usize, test: impl Fn(u64, &mut Startup) + Sync) {
    each_startup_in(empty, members, seeds, test);
}

/// The same for a list that has worked, and so needs only a majority.
fn each_restart(members: usize, seeds: usize, test: impl Fn(u64, &mut Startup) + Sync) {
    each_startup_in(after_power_cut, members, seeds, test);
}

fn each_startup_in(
    make: fn(Scenario) -> World,
    members: usize,
    seeds: usize,
    test: impl Fn(u64, &mut Startup) + Sync,
) {
    in_parallel(&Vec::from_iter(sample(0..short_or_full(18, 200))), |&seed| {
        let world = make(Scenario { seed, members, seeds, ..Scenario::default() });
        let (rng, link) = (Rng::with_seed(seed), Link { tail_chance: 1.0, tail: SLICE, ..Link::default() });
        let (faults, elapsed) = Default::default();
        test(seed, &mut Startup { world, rng, link, loss: [0.1, 0.0], faults, elapsed });
    });
}

impl Startup {
    /// Schedules a start of each host at a random time in `within`, in milliseconds.
    fn start(&mut self, hosts: impl Iterator<Item = Host>, within: Range<u64>) {
        self.faults.extend(hosts.map(|host| (self.rng.u64(within.clone()), Fault::Start { host })));
    }

    /// Runs until `holds`, which also learns whether all faults have happened. `limit` counts from
    /// the beginning.
    #[track_caller]
    fn run(&mut self, limit: Duration, holds: impl Fn(&World, bool) -> bool) {
        let Self { world, rng, faults, .. } = self;
        faults.sort_by_key(|(at, _)| *at);
        while self.elapsed < limit {
            let due = faults.partition_point(|(at, _)| Duration::from_millis(*at) <= self.elapsed);
            faults.drain(..due).for_each(|(_, fault)| world.inflict(fault));
            // No datagram fits into one byte.
            let mtu = (rng.f64() < self.loss[0]).then_some(1);
            let streams = if rng.f64() < self.loss[1] { StreamMode::Hang } else { StreamMode::Work };
            world.inflict(Fault::Links { link: Link { mtu, streams, ..self.link.clone() } });
            self.elapsed += SLICE;
            if world.run_until(world.now() + SLICE, |world| holds(world, faults.is_empty())) {
                return;
            }
        }
        world.wait(Duration::ZERO, |world| holds(world, faults.is_empty()));
    }

    /// Loses datagrams only until two rounds of requests after the first founding. Lost heartbeats would
    /// delay the first contact, and may rightly end a first start (st-25).
    #[track_caller]
    fn lose_while_founding(&mut self, limit: Duration) {
        self.run(limit, |_, _| clusters() > 0);
        let calm_at = self.world.now() + self.world.scenario().member_timeout / 10;
        self.run(limit, |world, _| world.now() >= calm_at);
        self.loss = [0.0; 2];
    }

    /// Asserts that one cluster forms within `seconds`, after a number of foundings in the given
    /// range. All running processes must then join it.
    #[track_caller]
    fn agree(&mut self, seconds: u64, foundings: impl RangeBounds<usize>) {
        self.run(Duration::from_secs(seconds), |world, is_calm| is_calm && has_one_cluster(world));
        let count = clusters();
        assert!(foundings.contains(&count), "seed {}: {count} foundings", self.world.scenario().seed);
        self.world.inflict(Fault::Links { link: Link::default() });
        self.world.wait(T * 10, |world| world.is_in_one_view(world.up().count()));
    }
}

/// Whether a majority of the seeds is in one cluster, and no process is in another.
fn has_one_cluster(world: &World) -> bool {
    let (seeds, members) = (world.scenario().seeds, || world.up().filter(|it| it.view().is_some()));
    let clusters: BTreeSet<_> = members().filter_map(|it| Some(it.view()?.cluster())).collect();
    clusters.len() == 1 && members().filter(|it| it.host() < seeds).count() > seeds / 2
}

#[test]
//= docs/protocol.md#st-5
fn twelve_that_start_together_have_one_founder() {
    each_startup(12, 3, |_, startup| {
        startup.start(0..12, 0..50);
        startup.lose_while_founding(T / 2);
        startup.agree(3, 1..=1);
    });
}

#[test]
//= docs/protocol.md#st-5
fn seeds_that_start_together_wait_for_no_second_round_of_joins() {
    for seed in 0..short_or_full(10, 200) {
        let mut world = empty(Scenario { seed, members: 3, seeds: 3, ..Scenario::default() });
        world.each(0..3, |host| Fault::Start { host });
        world.wait(T / 50, |world| world.is_in_one_view(3));
    }
}

#[test]
fn two_of_three_seeds_found_without_the_third() {
    each_restart(12, 3, |seed, startup| {
        startup.start((0..12).filter(|host| *host as u64 != seed % 3), 0..50);
        startup.lose_while_founding(T / 2);
        startup.agree(3, 1..=1);
    });
}

#[test]
fn seeds_may_start_last() {
    each_startup(8, 3, |_, startup| {
        startup.start(3..8, 0..50);
        startup.start(0..3, 5_000..5_300);
        startup.lose_while_founding(Duration::from_secs(9));
        startup.agree(9, 1..=1);
    });
}

/// Both ends of the link may try to found with the third seed. It joins one of them, and the other
/// gives up.
#[test]
fn one_broken_link_leaves_one_cluster() {
    each_restart(3, 3, |seed, startup| {
        let (one, other) = [(0, 1), (0, 2), (1, 2)][seed as usize % 3];
        startup.world.cut(one, [other]);
        startup.start(0..3, 0..50);
        startup.agree(10, 1..=2);
    });
}

#[test]
fn another_process_founds_after_a_dead_founder() {
    each_restart(6, 3, |seed, startup| {
        startup.start(0..6, 0..50);
        startup.run(T, |_, _| clusters() > 0);
        let (host, is_sent) = (whole_views_by()[0], seed % 2 == 1);
        if !is_sent {
            // The first view is already under way, so the links have to swallow it.
            let link = Link { streams: StreamMode::Hang, ..Link::default() };
            startup.world.each(0..3, |to| Fault::Link { from: host, to, link: link.clone() });
        }
        startup.world.inflict(Fault::Crash { host });
        startup.agree(12, if is_sent { 1..=2 } else { 2..=2 });
    });
}

#[test]
fn restarted_seeds_agree_soon() {
    each_startup(5, 3, |_, startup| {
        startup.loss = [0.3, 0.0];
        startup.start(0..5, 0..50);
        for _ in 0..3 {
            let (host, at) = (startup.rng.usize(0..3), startup.rng.u64(1..4_000));
            startup.faults.push((at, Fault::Crash { host }));
            startup.start(host..host + 1, at + 1..at + 500);
        }
        startup.agree(25, 1..);
    });
}

#[test]
fn seeds_agree_on_a_slow_and_lossy_network() {
    for seeds in sample([3, 5]) {
        each_startup(seeds, seeds, |seed, startup| {
            (startup.loss, startup.link.tail) = ([0.3, 0.2], Duration::from_millis(400));
            startup.start(0..seeds, 0..if seed % 3 == 0 { 50 } else { 3_000 });
            startup.agree(60, 1..);
        });
    }
}
