//! Property test of Paxos: two proposers never decide different values.
//!
//! Real proposers and acceptors run under random schedules that lose, duplicate and reorder frames.
//! To provoke conflicts, a proposer wants a different change each time it acts.

use proptest::prelude::*;

use super::acceptor::Acceptor;
use super::proposer::{Plan, Proposer};
use super::succession::MayPropose;
use crate::testing::*;
use crate::view::Digest;

#[derive(Clone, Copy, Debug)]
enum Step {
    /// A frame on its way arrives.
    Deliver(usize),
    /// A frame on its way arrives, and will arrive once more.
    Double(usize),
    /// A frame on its way is lost.
    Lose(usize),
    /// Time passes, and a proposer may act.
    Act(usize, u64),
    /// A proposer may not act for the moment.
    Hold(usize),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        12 => any::<usize>().prop_map(Step::Deliver),
        2 => any::<usize>().prop_map(Step::Double),
        2 => any::<usize>().prop_map(Step::Lose),
        4 => (any::<usize>(), 0..300_u64).prop_map(|(who, millis)| Step::Act(who, millis)),
        1 => any::<usize>().prop_map(Step::Hold),
    ]
}

struct Member {
    facts: Facts,
    acceptor: Acceptor,
    /// `None` if it does not propose, or has decided.
    proposer: Option<Proposer>,
    may_propose: MayPropose,
}

struct Cluster {
    members: Vec<Member>,
    proposers: usize,
    on_their_way: Vec<(usize, usize, FrameBody)>,
    decided: Vec<Digest>,
    choices: u8,
    millis: u64,
    rng: fastrand::Rng,
}

impl Cluster {
    fn new(n: u8, proposers: usize) -> Self {
        let member = |place: u8| Member {
            facts: Facts::of(view_of(n), place),
            acceptor: Acceptor::default(),
            proposer: (usize::from(place) < proposers).then(Proposer::default),
            may_propose: if place == 0 { MayPropose::AsCoordinator } else { MayPropose::AsSuccessor },
        };
        Self {
            members: (0..n).map(member).collect(),
            proposers,
            on_their_way: Vec::new(),
            decided: Vec::new(),
            choices: 0,
            millis: 1,
            rng: fastrand::Rng::with_seed(1),
        }
    }

    fn take(&mut self, step: Step) {
        let on_their_way = self.on_their_way.len();
        let pick = |which: usize| which % on_their_way.max(1);
        match step {
            Step::Deliver(_) | Step::Double(_) | Step::Lose(_) if on_their_way == 0 => {}
            Step::Deliver(which) => {
                let (from, to, body) = self.on_their_way.swap_remove(pick(which));
                self.deliver(from, to, body);
            }
            Step::Double(which) => {
                let (from, to, body) = self.on_their_way[pick(which)].clone();
                self.deliver(from, to, body);
            }
            Step::Lose(which) => {
                self.on_their_way.swap_remove(pick(which));
            }
            Step::Act(who, millis) => {
                self.millis += millis;
                self.act(who % self.proposers, None);
            }
            Step::Hold(who) => self.act(who % self.proposers, Some(MayPropose::No)),
        }
    }

    /// A proposer goes on. Each time it would propose something new.
    fn act(&mut self, who: usize, may_propose: Option<MayPropose>) {
        self.choices = (self.choices + 1) % 200;
        let now = self.millis;
        let Member { facts, acceptor, proposer, may_propose: own } = &mut self.members[who];
        let Some(machine) = proposer else { return };
        let joined = vec![member(20 + self.choices).into()];
        let choice = Change { joined, ..Change::empty(&facts.view, facts.me.id) };
        let plan = || Plan::Ready(choice.clone());
        let mut out = Outbox::default();
        let may_propose = may_propose.unwrap_or(*own);
        if let Some(change) = machine.advance(facts.at(now), may_propose, acceptor, &plan, &mut out) {
            self.decided.push(change.digest());
            *proposer = None;
        }
        let view = self.members[who].facts.view.clone();
        let sent = frames(&mut out).into_iter();
        self.on_their_way.extend(sent.map(|(to, body)| (who, view.place(&to).expect("a member"), body)));
    }

    fn deliver(&mut self, from: usize, to: usize, body: FrameBody) {
        let sender = self.members[from].facts.me.id;
        let Member { facts, acceptor, proposer, .. } = &mut self.members[to];
        let answer = match body {
            FrameBody::RequestPromise { ballot, .. } => {
                acceptor.handle_request_promise(&facts.view, &sender, ballot)
            }
            FrameBody::RequestAccept { ballot, change } => {
                acceptor.handle_request_accept(facts.now, &facts.view, &sender, ballot, change)
            }
            answer => {
                let Some(machine) = proposer else { return };
                match answer {
                    FrameBody::Promised { ballot, accepted, .. } => {
                        machine.handle_promised(sender, ballot, accepted);
                    }
                    FrameBody::Accepted { ballot, .. } => machine.handle_accepted(sender, ballot),
                    FrameBody::Refused { ballot, why, .. } => {
                        machine.handle_refused(facts.at(self.millis), ballot, &why, &mut self.rng);
                    }
                    other => panic!("nobody sends {}", other.name()),
                }
                return self.act(to, None);
            }
        };
        self.on_their_way.extend(answer.map(|answer| (to, from, answer)));
    }

    /// Delivers everything, and lets the remaining proposers go on one by one until each has decided.
    fn come_to_rest(&mut self) {
        for _ in 0..20 {
            let Some(who) = self.members.iter().position(|m| m.proposer.is_some()) else { return };
            self.millis += 400;
            self.act(who, None);
            while let Some((from, to, body)) = self.on_their_way.pop() {
                self.deliver(from, to, body);
            }
        }
    }
}

proptest! {
    // scripts/long.sh asks for more cases, through `PROPTEST_CASES`.
    #[test]
    //= docs/protocol.md#vw-2
    //= docs/protocol.md#vw-8
    fn no_two_proposers_decide_two_values_and_the_last_one_decides(
        n in 3_u8..=5,
        proposers in 2_usize..=3,
        steps in proptest::collection::vec(step(), 0..200),
    ) {
        let mut cluster = Cluster::new(n, proposers);
        steps.into_iter().for_each(|step| cluster.take(step));
        cluster.come_to_rest();
        prop_assert_eq!(cluster.decided.len(), proposers, "everybody decides in the end");
        prop_assert!(cluster.decided.array_windows().all(|[a, b]| a == b), "{:?}", cluster.decided);
    }
}
