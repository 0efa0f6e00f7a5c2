//! Model check of the Paxos that decides each view. Any proposer may act at any time, yet no two
//! views may get the same number. The rules are vw-2, vw-3, vw-8 and st-2 in docs/protocol.md.
//!
//! A message once sent may arrive at any later step, any number of times, or never. This covers
//! loss, doubling, reordering and crashes: nothing happens to a crashed member any more. No wait
//! has a length.
//!
//! A member with a "seat" is a voter, and a "choice" is a change that a proposer wants.

use stateright::{Model, Property};

use super::report::{breaks, holds, large_holds};
use super::voters::{Decision, FIRST_VIEW, Flaw, World};
use super::{is_full, number_of, numbered, plant, untimed};
use crate::membership::acceptor::Acceptor;
use crate::planted::Planted;
use crate::testing::*;

/// Bounds of a run.
#[derive(Clone, Debug)]
struct Agreement {
    /// Members that hold a seat. They come first.
    seats: u8,
    /// Members without a seat.
    others: u8,
    /// Members that may propose.
    proposers: Vec<usize>,
    /// How many different changes each proposer may want, one after the other.
    choices: usize,
    /// A member that wants to leave. Every proposed change lets it.
    leaver: Option<usize>,
    /// Highest round of each member.
    rounds: Vec<u32>,
    /// How many views are decided one after the other.
    views: u64,
    /// Whether decisions are sent to the others.
    spreads: bool,
    /// Whether members say why they do not vote, and proposers may give up.
    refuses: bool,
    flaw: Flaw,
    /// Faults in the machines.
    planted: &'static [Planted],
}

#[derive(Clone, Debug, PartialEq)]
enum Step {
    /// A proposer goes on, and wants this change.
    Act { who: usize, choice: usize },
    /// A proposer has no reason to propose any more.
    Yield { who: usize },
    /// The message at index `place` arrives. The other fields only make traces readable.
    Arrive { place: usize, from: usize, to: usize, what: &'static str },
    /// A flaw: an acceptor forgets everything.
    Forget { who: usize },
}

const ONE_VIEW: &str = "no two views have one number";
const LINKED: &str = "each decision stands on the view decided before";
const HELD: &str = "a leaver is let go when a majority has the view without it";
const TAKEN_OVER: &str = "a successor finishes what it found";
const SPREAD: &str = "everybody holds the last view";

impl Agreement {
    fn first_view(&self) -> View {
        view_with(self.seats + self.others, self.seats, untimed())
    }

    /// What `who` would like to change in `base`.
    fn choice(&self, base: &View, who: usize, choice: usize) -> Change {
        let mut change = Change::empty(base, id(numbered(who)));
        let step = usize::try_from(base.number()).expect("few views");
        // Joiners only make changes differ: nobody runs them.
        let joiner = member(u8::try_from(step * 20 + who * 4 + choice).expect("few changes"));
        change.joined = vec![joiner.into()];
        let leaver = self.leaver.map(|n| id(numbered(n)));
        change.left = leaver.into_iter().filter(|l| base.contains(l)).collect();
        change
    }

    fn is_within_rounds(&self, world: &World) -> bool {
        world.voters().zip(&self.rounds).all(|(voter, most)| voter.proposer.round() <= *most)
    }

    fn last_view(&self) -> u64 {
        FIRST_VIEW + self.views
    }
}

impl Model for Agreement {
    type State = World;
    type Action = Step;

    fn init_states(&self) -> Vec<World> {
        vec![World::new(&Arc::new(self.first_view()), usize::from(self.seats + self.others))]
    }

    fn actions(&self, world: &World, steps: &mut Vec<Step>) {
        for who in self.proposers.iter().copied() {
            let voter = world.voter(who);
            if voter.gone || voter.view.number() >= self.last_view() {
                continue;
            }
            steps.extend((0..self.choices).map(|choice| Step::Act { who, choice }));
            if self.refuses {
                steps.push(Step::Yield { who });
            }
        }
        for (place, it) in world.sent().enumerate() {
            steps.push(Step::Arrive { place, from: it.from, to: it.to, what: it.body.name() });
        }
        if self.flaw == Flaw::Forgetful {
            steps.extend((0..usize::from(self.seats)).map(|who| Step::Forget { who }));
        }
    }

    fn next_state(&self, world: &World, step: Step) -> Option<World> {
        let _planted = plant(self.planted);
        let mut next = world.clone();
        match step {
            Step::Act { who, choice } => {
                let change = self.choice(&world.voter(who).view, who, choice);
                next.act(who, &change, self.flaw);
            }
            Step::Yield { who } => next.stop_proposing(who, self.flaw),
            Step::Arrive { place, .. } => next.arrive(place, self.flaw),
            Step::Forget { who } => next.change_voter(who, |voter| voter.acceptor = Acceptor::default()),
        }
        next.withhold(self.spreads, self.refuses);
        self.is_within_rounds(&next).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut properties = vec![
            Property::always(ONE_VIEW, |_, world: &World| {
                let agree = |a: &Decision, b: &Decision| a.makes != b.makes || a.digest == b.digest;
                let is_decided = |view: &View| {
                    world.decisions.iter().any(|d| d.makes.0 == view.number() && d.digest == view.digest())
                };
                world.decisions.array_windows().all(|[a, b]| agree(a, b))
                    && world.voters().all(|v| v.view.number() <= FIRST_VIEW || is_decided(&v.view))
            }),
            Property::always(LINKED, |model: &Self, world: &World| {
                let first = model.first_view().digest();
                world.decisions.iter().all(|d| {
                    let before = world.decisions.iter().find(|b| b.makes.next() == d.makes);
                    before.map_or(first, |b| b.digest) == d.base
                })
            }),
        ];
        if self.proposers.len() > 1 {
            properties.push(Property::sometimes(TAKEN_OVER, |model: &Self, world: &World| {
                let (view, first) = (model.first_view(), model.proposers[0]);
                let mut by_others = world.decisions.iter().filter(|d| d.by != first);
                by_others
                    .any(|d| (0..model.choices).any(|n| model.choice(&view, first, n).digest() == d.digest))
            }));
        }
        if self.spreads {
            properties.push(Property::sometimes(SPREAD, |model: &Self, world: &World| {
                world.voters().all(|v| v.gone || v.view.number() == model.last_view())
            }));
        }
        if self.leaver.is_some() {
            properties.push(Property::always(HELD, |model: &Self, world: &World| {
                let Some(leaver) = model.leaver.filter(|who| world.voter(*who).gone) else { return true };
                let leaver = id(numbered(leaver));
                let without = world.voters().find(|v| !v.view.contains(&leaver));
                let holds = |id: &MemberId| !world.voter(number_of(id)).view.contains(&leaver);
                without.is_some_and(|v| v.view.is_majority(holds))
            }));
        }
        properties
    }
}

fn three() -> Agreement {
    Agreement {
        seats: 3,
        others: 0,
        proposers: vec![0, 1],
        choices: 1,
        leaver: None,
        rounds: vec![0, 1, 0],
        views: 1,
        spreads: false,
        refuses: false,
        flaw: Flaw::None,
        planted: &[],
    }
}

fn four() -> Agreement {
    Agreement { seats: 4, rounds: vec![0, 1, 0, 0], ..three() }
}

#[test]
//= docs/protocol.md#vw-2
//= docs/protocol.md#vw-3
//= docs/protocol.md#vw-8
#[ignore = "slow, so .ci/run runs it"]
fn two_proposers_among_three_members_decide_one_view() {
    holds("agreement, 2 ballots", three());
    holds("agreement, 2 ballots, 2 choices, refusals", Agreement { choices: 2, refuses: true, ..three() });
    holds("agreement, 3 ballots", Agreement { rounds: vec![1, 1, 0], ..three() });
    if is_full() {
        let refuses = Agreement { rounds: vec![1, 1, 0], refuses: true, ..three() };
        holds("agreement, 3 ballots, refusals", refuses);
        holds("agreement, 4 ballots", Agreement { rounds: vec![1, 2, 0], ..three() });
        let all = Agreement { proposers: vec![0, 1, 2], rounds: vec![0, 1, 1], ..three() };
        holds("agreement, 3 proposers", all.clone());
        holds("agreement, 3 proposers, 4 ballots", Agreement { rounds: vec![1, 1, 1], ..all });
    }
}

#[test]
//= docs/protocol.md#vw-8
//= docs/protocol.md#st-2
fn two_proposers_among_four_members_decide_one_view() {
    large_holds("agreement, 4 members", four());
    if is_full() {
        holds("agreement, 4 members, 3 ballots", Agreement { rounds: vec![1, 1, 0, 0], ..four() });
    }
}

#[test]
#[ignore = "takes long: it searches many states"]
fn flaws_of_voters_break_agreement() {
    for flaw in [Flaw::Forgetful, Flaw::BlindSuccessor, Flaw::OwnSeeds] {
        breaks(&format!("agreement, {flaw:?}"), Agreement { flaw, ..three() }, ONE_VIEW);
    }
}

#[test]
#[cfg(feature = "planted")]
#[ignore = "slow, so .ci/run runs it"]
fn faults_planted_in_the_machines_break_agreement() {
    let faults: [&[Planted]; 3] =
        [&[Planted::OneVoteDecides], &[Planted::AcceptedIgnored], &[Planted::PromiseForgotten]];
    for planted in faults {
        breaks(&format!("agreement, {planted:?}"), Agreement { planted, ..three() }, ONE_VIEW);
    }
    let half = Agreement { planted: &[Planted::HalfIsMajority], ..four() };
    breaks("agreement, half is a majority", half, ONE_VIEW);
}

#[test]
//= docs/protocol.md#vw-2
//= docs/protocol.md#vw-5
//= docs/protocol.md#st-8
fn views_that_follow_each_other_are_one_chain() {
    let chain = Agreement { proposers: vec![0], rounds: vec![0; 4], views: 2, spreads: true, ..three() };
    holds("two views", Agreement { others: 1, ..chain.clone() });
    if is_full() {
        holds("two views, 2 ballots", Agreement { proposers: vec![0, 1], rounds: vec![0, 1, 0], ..chain });
    }
}

#[test]
//= docs/protocol.md#vw-3
fn leavers_are_let_go_when_a_majority_has_the_new_view() {
    let leave =
        Agreement { leaver: Some(0), proposers: vec![0], rounds: vec![0; 4], spreads: true, ..three() };
    holds("the coordinator leaves", leave.clone());
    breaks("the coordinator leaves", Agreement { flaw: Flaw::HastyGoodbye, ..leave.clone() }, HELD);
    holds("one of four leaves", Agreement { leaver: Some(3), seats: 4, ..leave.clone() });
    holds("a member without a seat leaves", Agreement { leaver: Some(3), others: 1, ..leave.clone() });
    if is_full() {
        let contested = Agreement { proposers: vec![0, 1], rounds: vec![0, 1, 0], ..leave };
        holds("the coordinator leaves, 2 ballots", contested);
    }
}
