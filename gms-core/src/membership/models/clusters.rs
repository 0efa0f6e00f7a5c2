//! Model check of successive clusters (st-5 to st-7, st-10).
//!
//! Processes restart and lose all memory, members abandon their views, and seeds bootstrap new
//! clusters. Members of two clusters must never act at the same time, and fencing tokens must grow
//! from one cluster to the next.
//!
//! Each seed address is a "seat" with one vote, and a process in no cluster is "free". A member may "act"
//! while it has a lease, which needs acks from a majority within the member timeout T. A new cluster starts
//! with a grace period of at least the longer removal timeout R, so that old leases expire.

mod admitting;
mod fingerprint;
mod process;
mod setting;
mod world;

use stateright::{Model, Property};

use super::report::{breaks, dead_end, holds, large_holds};
use super::{is_full, plant};
use setting::{Flaw, Joins, Setting, Timeouts, three};
use world::{Hosts, World, contains};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Step {
    /// A tick passes.
    Wait,
    /// The process at a seat dies, and a new one starts there.
    Restart(usize),
    /// The second process acks what the first sends now.
    Ack(usize, usize),
    /// A free process founds a cluster with these others.
    Found(usize, Hosts),
    /// A first view arrives.
    Install(usize),
    /// A member gets answers from these seeds, and abandons its view if they give a reason.
    Ask(usize, Hosts),
    /// A member gives its view up without a reason.
    AbandonView(usize),
    /// A member proposes to admit `joiner`, and `voter` votes first.
    Propose { who: usize, joiner: usize, voter: usize },
    /// The second member votes for what the first has proposed.
    Vote(usize, usize),
    /// A member has the votes of a majority.
    Decide(usize),
    /// The first member learns the newer view of the second.
    Learn(usize, usize),
}

const ONE_ACTS: &str = "members of two clusters never act at the same time";
const GROWS: &str = "tokens grow from one cluster to the next";
const ONE_VIEW: &str = "no two views of a cluster have one number";

impl Model for Setting {
    type State = World;
    type Action = Step;

    fn init_states(&self) -> Vec<World> {
        let _planted = plant(self.planted);
        vec![if self.first_cluster.is_some() { World::in_one_cluster(self) } else { World::new(self) }]
    }

    fn actions(&self, world: &World, steps: &mut Vec<Step>) {
        let all = || 0..self.seeds.len();
        let may_wait = self.ticks.is_none_or(|most| world.tick < world.began + most);
        steps.extend(may_wait.then_some(Step::Wait));
        steps.extend((0..world.invitations.len()).map(Step::Install));
        for who in all() {
            let may_restart = self.restarts.is_none_or(|most| world.restarts < most);
            steps.extend(may_restart.then_some(Step::Restart(who)));
            let sets = (1..1_u8 << self.seeds.len()).filter(|set| !contains(*set, who));
            if world.is_free(who) {
                let is_free = |set: &Hosts| all().all(|n| !contains(*set, n) || world.is_free(n));
                steps.extend(sets.filter(is_free).map(|set| Step::Found(who, set)));
                continue;
            }
            steps.extend(sets.map(|set| Step::Ask(who, set)));
            steps.extend(self.abandons_freely.then_some(Step::AbandonView(who)));
            steps.extend(all().filter(|by| world.may_ack(who, *by)).map(|by| Step::Ack(who, by)));
            if self.joins != Joins::Never {
                self.add_joins(world, who, steps);
            }
        }
    }

    fn next_state(&self, world: &World, step: Step) -> Option<World> {
        let _planted = plant(self.planted);
        let mut next = world.clone();
        let happens = match step {
            Step::Wait => next.wait(),
            Step::Restart(host) => next.restart(host),
            Step::Ack(who, by) => next.ack(who, by),
            Step::Found(who, with) => next.found(self, who, with),
            Step::Install(place) => next.install(place),
            Step::Ask(who, of) => next.ask(self, who, of),
            Step::AbandonView(who) => next.abandon_view(self, who),
            Step::Propose { who, joiner, voter } => next.propose(self, who, joiner, voter),
            Step::Vote(of, who) => next.vote(of, who),
            Step::Decide(who) => next.decide(who),
            Step::Learn(who, from) => next.learn(who, from),
        };
        happens.then(|| {
            next.settle(self);
            next
        })
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(ONE_ACTS, |_, world: &World| world.acting.len() <= 1),
            Property::always(GROWS, |_, world: &World| !world.token_went_back),
            Property::always(ONE_VIEW, |_, world: &World| !world.has_two_views()),
            Property::sometimes("a later incarnation acts", |_, world: &World| world.has_later_acted),
        ]
    }
}

impl Setting {
    fn add_joins(&self, world: &World, who: usize, steps: &mut Vec<Step>) {
        let others = || (0..self.seeds.len()).filter(|other| *other != who);
        if self.joins == Joins::Late {
            steps.push(Step::Decide(who));
            steps.extend(others().map(|voter| Step::Vote(who, voter)));
        }
        steps.extend(others().filter(|from| !world.is_free(*from)).map(|from| Step::Learn(who, from)));
        for joiner in others().filter(|joiner| world.is_free(*joiner)) {
            let voters = others().filter(|voter| *voter != joiner && !world.is_free(*voter));
            steps.extend(voters.map(|voter| Step::Propose { who, joiner, voter }));
        }
    }
}

/// The way to a state from which the processes at a majority of the voters, or at all of them, can
/// never act again without a restart.
fn stuck(name: &str, setting: &Setting, is_for_all: bool) -> Option<Vec<Step>> {
    let needed = if is_for_all { setting.seeds.len() } else { setting.seeds.len() / 2 + 1 };
    let is_well = |world: &World| world.acting.len() == 1 && world.acting_processes(setting) >= needed;
    dead_end(name, setting, is_well, |step| !matches!(step, Step::Restart(_) | Step::AbandonView(_)))
}

#[test]
//= docs/protocol.md#st-5
//= docs/protocol.md#st-7
//= docs/protocol.md#st-10
fn two_clusters_never_act_at_the_same_time() {
    large_holds("clusters", three());
    if is_full() {
        holds("clusters, all begin free", Setting { first_cluster: None, ..three() });
        let timeouts = Timeouts { member: 2, removal: 3 };
        holds("clusters, T of 2 ticks", Setting { timeouts, first_cluster: Some(timeouts), ..three() });
        holds(
            "clusters, members abandon their view at any time",
            Setting { abandons_freely: true, ..three() },
        );
        holds("clusters, clocks a tick apart", Setting { behind: [0, 1, 1], ..three() });
        holds("clusters, T was longer before", longer_before());
    }
}

/// If founding took all seeds, no old cluster would be left to act, and the searches would prove nothing.
#[test]
fn a_majority_founds_a_cluster_beside_an_old_lease() {
    let setting = three();
    let mut world = World::in_one_cluster(&setting);
    world.restart(0);
    world.restart(1);
    assert!(world.found(&setting, 0, 1 << 1));
    world.settle(&setting);
    assert_eq!(world.acting_processes(&setting), 1);
}

#[test]
//= docs/protocol.md#st-6
#[ignore = "takes long: it searches many states"]
fn a_cluster_recovers_from_every_state() {
    assert_eq!(stuck("recovery", &three(), false), None);
    let way = stuck(
        "recovery, no member abandons its view",
        &Setting { flaw: Flaw::NeverAbandons, ..three() },
        false,
    );
    assert!(way.is_some(), "members of a dead view stay in it");
    if is_full() {
        let joins = Setting { joins: Joins::AtOnce, restarts: Some(1), ..three() };
        assert_eq!(stuck("recovery of all, 1 restart", &joins, true), None);
    }
}

#[test]
//= docs/protocol.md#st-2
#[ignore = "slow, so .ci/run runs it"]
fn clusters_let_in_processes_that_restarted() {
    let joins = Setting { joins: Joins::AtOnce, restarts: Some(1), ..three() };
    large_holds("joins, 2 ticks, 1 restart", Setting { ticks: Some(2), ..joins.clone() });
    if is_full() {
        holds("joins, 1 restart", joins.clone());
        holds("joins, 2 restarts", Setting { restarts: Some(2), ..joins.clone() });
        holds("joins, late votes, 1 restart", Setting { joins: Joins::Late, ..joins });
    }
}

/// All processes begin in a cluster with a longer T than they have configured now. They do not
/// restart.
fn longer_before() -> Setting {
    let first_cluster = Some(Timeouts { member: 3, removal: 4 });
    Setting { first_cluster, restarts: Some(0), abandons_freely: true, ..three() }
}

#[test]
#[ignore = "takes long: it searches many states"]
fn flaws_of_clusters_are_found() {
    let goes_on = Setting { flaw: Flaw::GoesOnServing, restarts: Some(0), abandons_freely: true, ..three() };
    breaks("clusters, members go on serving", goes_on, ONE_ACTS);
    let forgets = Setting { flaw: Flaw::ForgetsLeases, ..longer_before() };
    breaks("clusters, leases are forgotten", forgets, ONE_ACTS);
    if is_full() {
        let (timeouts, behind) = (Timeouts { member: 2, removal: 3 }, [0, 2, 2]);
        let flaw = Flaw::OldAcksEndGracePeriod;
        let old = Setting { flaw, timeouts, behind, first_cluster: None, ..three() };
        breaks("clusters, old acks end the grace period", old, GROWS);
    }
}

#[test]
#[ignore = "takes long: it searches many states"]
fn clusters_need_their_assumptions() {
    breaks("clusters, clocks R apart", Setting { behind: [0, 2, 2], ..three() }, GROWS);
    let restarts = Setting { restarts: None, abandons_freely: false, ..longer_before() };
    breaks("clusters, T was longer before a restart", restarts, ONE_ACTS);
}

#[test]
#[cfg(feature = "planted")]
#[ignore = "takes long: it searches many states"]
fn faults_planted_in_the_machines_of_clusters_are_found() {
    use crate::planted::Planted;
    breaks("clusters, NoStartupGrace", Setting { planted: &[Planted::NoStartupGrace], ..three() }, ONE_ACTS);
    let without_clock = Setting { planted: &[Planted::EpochWithoutClock], ..three() };
    breaks("clusters, EpochWithoutClock", without_clock, GROWS);
    let stays = Setting { planted: &[Planted::NeverAbandons], ..three() };
    assert!(stuck("recovery, NeverLetsGo", &stays, false).is_some());
}
