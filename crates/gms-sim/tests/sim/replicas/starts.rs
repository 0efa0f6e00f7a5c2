//! Tests that replicas end up in one cluster, whichever of them `--join` lists.
//!
//! A reunion would soon hide a second members-only cluster, so these tests note every cluster that
//! any process enters. T is the member timeout.

use std::collections::BTreeSet;

use gms_core::engine::{Input, Update};
use gms_core::member::ClusterId;

use super::*;
use crate::sweep::stride;

/// Replicas whose `--join` has fixed addresses. There are no invariants, which know only DNS.
struct Site {
    world: World,
    listed: Vec<Host>,
    clusters: BTreeSet<ClusterId>,
}

impl Site {
    fn new(seed: u64, listed: &[Host], mut settings: Vec<Fault>) -> Self {
        settings.insert(0, BY_COMMAND);
        let scenario = Scenario { start: Start::Together, ..site(seed, 3, settings) };
        let mut world = World::new(scenario, Vec::new()).expect("the scenario is valid");
        world.each(0..3, |host| Fault::Crash { host });
        world.pass(T);
        Self { world, listed: listed.to_vec(), clusters: BTreeSet::new() }
    }

    /// Starts members-only replicas in a random order, each up to `gap_us` after the last.
    fn started(seed: u64, members: usize, listed: &[Host], gap_us: u64) -> Self {
        let (mut site, mut rng) = (Self::new(seed, listed, vec![Fault::MembersOnly]), Rng::with_seed(seed));
        let mut hosts = Vec::from_iter(0..members);
        rng.shuffle(&mut hosts);
        for host in hosts {
            site.run(Duration::from_micros(rng.u64(..=gap_us)), |_| false);
            site.start(host);
        }
        site
    }

    fn start(&mut self, host: Host) {
        let hosts = self.listed.iter().map(|host| cluster::seed_name(*host)).collect();
        self.world
            .start_changed(host, |setup| setup.replica.as_mut().expect("it is a replica").hosts = hosts);
    }

    fn run(&mut self, limit: Duration, is_done: impl Fn(&World) -> bool) -> bool {
        self.world.run_until(self.world.now() + limit, |world| {
            self.clusters.extend(world.up().filter_map(|it| Some(it.view()?.cluster())));
            is_done(world)
        })
    }

    #[track_caller]
    fn forms_one_cluster(&mut self, members: usize, limit: Duration) {
        let is_whole = self.run(limit, |world| world.is_in_one_view(members));
        let seed = self.world.scenario().seed;
        assert_eq!((is_whole, self.clusters.len()), (true, 1), "seed {seed}, listed {:?}", self.listed);
    }

    fn is_partial(&mut self, host: Host) -> bool {
        self.world.with_engine(host, |engine, _| engine.node().shown().partial.is_some())
    }
}

fn seeds() -> impl Iterator<Item = u64> + Clone {
    (1..=short_or_full(5, 100)).step_by(stride())
}

//= docs/protocol.md#rp-30
#[test]
fn replicas_that_all_answer_skip_the_wait() {
    for (seed, listed) in pairs(seeds(), [0..10, 0..3, 7..10]) {
        Site::started(seed, 10, &Vec::from_iter(listed), seed % 3 * 2_000).forms_one_cluster(10, T / 5);
    }
}

//= docs/protocol.md#st-11
#[test]
fn a_few_replicas_do_not_gather_like_a_crowd() {
    for seed in seeds() {
        let mut site = Site::started(seed, 10, &Vec::from_iter(0..10), 2_000);
        assert!(site.run(T, |world| world.up().any(|it| it.view().is_some())));
        site.forms_one_cluster(10, T / 25);
    }
}

//= docs/protocol.md#rp-30
#[test]
fn a_lone_or_silent_address_keeps_the_wait() {
    for (seed, listed) in pairs(seeds(), [&[4][..], &[0], &[3, 4, 5], &[0, 1, 2, 3, 4, 5]]) {
        let mut site = Site::started(seed, 5, listed, seed % 3 * 300);
        site.run(T * 49 / 100, |_| false);
        assert!(site.clusters.is_empty());
        site.forms_one_cluster(5, T / 4);
    }
}

#[test]
fn staggered_starts_give_one_cluster() {
    for (seed, listed) in pairs(seeds(), [0..5, 0..6]) {
        Site::started(seed, 5, &Vec::from_iter(listed), 300_000).forms_one_cluster(5, T);
    }
}

//= docs/protocol.md#rp-30
#[test]
fn a_restart_beside_a_cluster_founds_none() {
    for (seed, (listed, restarts)) in pairs(seeds(), [(&[0][..], 1), (&[0, 9], 1), (&[0, 1, 2], 2)]) {
        let mut site = Site::started(seed, 5, listed, 1_000);
        site.forms_one_cluster(5, T * 2);
        for host in 0..restarts {
            site.world.pass(T * 2);
            site.world.inflict(Fault::Crash { host });
        }
        site.world.pass(T / 8 * (seed % 16) as u32);
        (0..restarts).for_each(|host| site.start(host));
        site.forms_one_cluster(5, T * 2);
    }
}

//= docs/protocol.md#rp-41
#[test]
fn an_early_cluster_is_partial_at_first() {
    let mut site = Site::started(0, 2, &[0, 1], 0);
    site.forms_one_cluster(2, T / 5);
    site.world.pass(T * 7 / 4);
    assert!(site.is_partial(0) && site.is_partial(1));
    site.world.pass(T / 2);
    assert!(!site.is_partial(0) && !site.is_partial(1));
}

#[test]
fn followers_outlast_a_restart_of_all_listed() {
    for seed in seeds() {
        let mut site = Site::started(seed, 6, &[0, 1], 1_000);
        for host in 0..2 {
            site.world.pass(T * 2);
            site.world.inflict(Fault::Crash { host });
        }
        site.world.pass(T + millis(seed * 37 % 1_000));
        (0..2).for_each(|host| site.start(host));
        for step in 0..100 {
            site.world.pass(T / 50);
            for host in 0..2 {
                let list = site.world.up().find(|it| it.host() == host).and_then(|it| it.followed());
                assert!(
                    list.is_none_or(|it| it.len() > 2 || site.is_partial(host)),
                    "seed {seed}, step {step}"
                );
            }
        }
        assert!(site.world.is_in_one_view(6));
    }
}

//= docs/protocol.md#rp-31
#[test]
fn clusters_meet_after_the_listed_host_retires() {
    for restarts in [false, true] {
        let mut site = Site::new(0, &[0], with_disks(Vec::new()));
        (0..4).for_each(|host| site.start(host));
        site.world.pass(T);
        site.world.inflict(Fault::FalseBootstrap { host: 0 });
        site.world.wait(T * 10, |world| is_sound(world, 4));
        // After a planned stop, only the directory of that replica knows both sides.
        if restarts {
            site.world.inflict(Fault::ShutDown { host: 3 });
            site.world.pass(T * 2);
        }
        site.world.cut(3, 0..3);
        if restarts {
            site.start(3);
            // The simulated directory keeps addresses only after a crash.
            let voters = site.world.view(0).voters().map(|it| (it.seat.clone().unwrap(), it.endpoint.addr));
            let stored = Input::Update(Update::LastSeedAddresses(voters.collect()));
            site.world.with_engine(3, |engine, now| engine.handle(now, stored));
        }
        site.world.pass(T * 2);
        site.world.inflict(Fault::FalseBootstrap { host: 3 });
        site.world.wait(T * 14, |world| world.see([3], 1) && world.has_lease(3));
        site.world.inflict(Fault::ShutDown { host: 0 });
        site.world.pass(T * 3);
        site.world.inflict(Fault::Heal);
        site.world.wait(T * 6, |world| world.is_whole(3));
    }
}

//= docs/protocol.md#rp-31
#[test]
fn a_listed_cluster_leaves_reused_addresses_alone() {
    let mut world = cluster(0, 4, vec![BY_COMMAND]);
    world.inflict(Fault::Dns { lag: Duration::ZERO, fails: 0.0, lacks: 0.0, omits: vec![3] });
    world.inflict(Fault::Crash { host: 3 });
    world.pass(T * 3);
    world.start_changed(3, |setup| setup.replica.as_mut().unwrap().hosts = vec![cluster::seed_name(3)]);
    world.pass(T * 3);
    assert!(world.on(3).view().is_none());
}
