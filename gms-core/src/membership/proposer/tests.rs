use super::*;
use crate::testing::*;

/// The first ballot of the second in the succession.
const FIRST: Ballot = Ballot { round: 1, place: 1 };

fn promise(view: &View, ballot: Ballot) -> FrameBody {
    FrameBody::RequestPromise { ballot, base: view.id(), base_digest: view.digest() }
}

/// One member with its proposer, in a view of four whose first three hold the seats, and what it is asked to decide.
struct Fixture {
    facts: Facts,
    proposer: Proposer,
    may_propose: MayPropose,
    acceptor: Acceptor,
    plan: Plan,
    out: Outbox,
}

impl Fixture {
    /// The first in the succession, with a leave of m2 to propose.
    fn coordinator() -> Self {
        Self::new(0, MayPropose::AsCoordinator)
    }

    /// The second in the succession, which found the first one silent.
    fn successor() -> Self {
        Self::new(1, MayPropose::AsSuccessor)
    }

    /// The same, after it has asked for promises at 100 ms.
    fn preparing() -> Self {
        let mut test = Self::successor();
        test.sends(100);
        test
    }

    fn new(me: u8, may_propose: MayPropose) -> Self {
        let facts = Facts::of(view_with(4, 3, timing()), me);
        let plan = Plan::Ready(leaving(&facts.view, &[2]));
        let (acceptor, out) = Default::default();
        Self { facts, proposer: Proposer::default(), may_propose, acceptor, plan, out }
    }

    fn advance(&mut self, millis: u64) -> Option<Arc<Change>> {
        let plan = || self.plan.clone();
        self.proposer.advance(self.facts.at(millis), self.may_propose, &self.acceptor, &plan, &mut self.out)
    }

    /// What goes out at this moment.
    fn sends(&mut self, millis: u64) -> Vec<(MemberId, FrameBody)> {
        assert_eq!(self.advance(millis), None);
        frames(&mut self.out)
    }

    /// Voters 1 and 2, a majority, promise `ballot` and have accepted nothing.
    fn is_promised(&mut self, ballot: Ballot) {
        [1, 2].iter().for_each(|n| self.proposer.handle_promised(id(*n), ballot, None));
    }

    /// The proposal to all voters, under the first ballot, that `who` leave.
    fn proposal(&self, who: &[u8]) -> Vec<(MemberId, FrameBody)> {
        to_each(
            &[0, 1, 2],
            &FrameBody::RequestAccept { ballot: FIRST, change: leaving(&self.facts.view, who) },
        )
    }

    fn refused(&mut self, ballot: Ballot, why: &Refusal) {
        self.proposer.handle_refused(&self.facts, ballot, why, &mut fastrand::Rng::with_seed(1));
    }
}

#[test]
//= docs/protocol.md#vw-1
fn an_idle_coordinator_proposes_at_once() {
    let mut test = Fixture::coordinator();
    let change = leaving(&test.facts.view, &[2]);
    let proposal = FrameBody::RequestAccept { ballot: ROUND_ZERO, change };
    assert_eq!(test.sends(100), to_each(&[0, 1, 2], &proposal));
}

#[test]
fn a_waiting_plan_is_looked_at_until_it_vanishes() {
    for (plan, next) in [(Plan::Wait(Some(at(300))), Some(at(300))), (Plan::Nothing, None)] {
        let mut test = Fixture::coordinator();
        test.plan = Plan::Wait(Some(at(300)));
        test.sends(100);
        test.plan = plan;
        assert_eq!(test.sends(105), []);
        assert_eq!(test.proposer.poll_timeout(at(105)), next);
    }
}

#[test]
//= docs/protocol.md#st-6
fn each_phase_gives_voters_time_again() {
    let mut test = Fixture::preparing();
    assert!(!test.proposer.are_votes_overdue(test.facts.at(599)));
    assert!(test.proposer.are_votes_overdue(test.facts.at(600)));
    test.is_promised(FIRST);
    test.sends(2000);
    assert_eq!(test.proposer.busy_since(), Some(at(100)));
    assert!(!test.proposer.are_votes_overdue(&test.facts));
}

#[test]
//= docs/protocol.md#vw-1
fn one_ballot_carries_one_value() {
    let mut test = Fixture::coordinator();
    let sent = test.sends(105);
    test.plan = Plan::Ready(leaving(&test.facts.view, &[1]));
    test.proposer.handle_accepted(id(2), ROUND_ZERO);
    assert_eq!(test.sends(304), [], "200 ms lie between two tries");
    assert_eq!(test.sends(305), sent[..2]);
    assert_eq!(test.proposer.silent_voters(&test.facts.view), [id(0), id(1)]);
    assert_eq!(test.proposer.busy_since(), Some(at(105)));
}

#[test]
//= docs/protocol.md#vw-3
fn a_majority_of_seats_decides() {
    let mut test = Fixture::coordinator();
    test.sends(105);
    test.proposer.handle_accepted(id(2), ROUND_ZERO);
    test.proposer.handle_accepted(id(2), ROUND_ZERO);
    test.proposer.handle_accepted(id(1), FIRST);
    test.proposer.handle_accepted(id(3), ROUND_ZERO);
    assert_eq!(test.sends(106), [], "one of three seats");
    test.proposer.handle_accepted(id(1), ROUND_ZERO);
    assert_eq!(test.advance(107).as_deref(), Some(&leaving(&test.facts.view, &[2])), "two of three seats");
}

#[test]
//= docs/protocol.md#st-8
fn a_successor_asks_the_voters_for_promises() {
    let mut test = Fixture::successor();
    let asked = promise(&test.facts.view, FIRST);
    assert_eq!(test.sends(100), to_each(&[0, 1, 2], &asked), "it collects meanwhile");
    assert_eq!(test.proposer.poll_timeout(at(100)), Some(at(300)));
    test.proposer.handle_promised(id(2), FIRST, None);
    assert_eq!(test.sends(300), to_each(&[0, 1], &asked));
}

#[test]
//= docs/protocol.md#vw-8
fn the_change_of_the_highest_ballot_is_adopted() {
    let mut test = Fixture::preparing();
    let [low, high] = [leaving(&test.facts.view, &[0]), leaving(&test.facts.view, &[1])];
    test.proposer.handle_promised(id(2), FIRST, Some((ROUND_ZERO, low)));
    assert_eq!(test.sends(101), [], "one of three seats");
    test.proposer.handle_promised(id(1), FIRST, Some((Ballot { round: 1, place: 2 }, high)));
    assert_eq!(test.sends(102), test.proposal(&[1]));
}

#[test]
//= docs/protocol.md#vw-8
fn where_nobody_accepted_anything_the_proposer_is_free() {
    let mut test = Fixture::preparing();
    test.proposer.handle_promised(id(2), FIRST, None);
    test.proposer.handle_promised(id(1), FIRST, None);
    assert_eq!(test.sends(105), test.proposal(&[2]));
}

#[test]
//= docs/protocol.md#vw-1
fn a_successor_collects_while_promises_come() {
    let mut test = Fixture::preparing();
    test.is_promised(FIRST);
    test.plan = Plan::Ready(leaving(&test.facts.view, &[1, 2]));
    assert_eq!(test.sends(101), test.proposal(&[1, 2]));
}

#[test]
//= docs/protocol.md#vw-1
fn a_ready_plan_ends_the_wait() {
    for (mut test, ballot) in [(Fixture::coordinator(), ROUND_ZERO), (Fixture::successor(), FIRST)] {
        test.plan = Plan::Wait(Some(at(150)));
        test.sends(100);
        test.is_promised(ballot);
        let change =
            Change { crashed: vec![crash(3, Verdict::Gone, &[])], ..Change::empty(&test.facts.view, id(0)) };
        test.plan = Plan::Ready(change.clone());
        assert_eq!(test.sends(101), to_each(&[0, 1, 2], &FrameBody::RequestAccept { ballot, change }));
    }
}

#[test]
//= docs/protocol.md#vw-8
fn changes_of_another_base_are_not_adopted() {
    let mut test = Fixture::preparing();
    test.proposer.handle_promised(id(2), FIRST, Some((ROUND_ZERO, leaving(&test.facts.view, &[0]))));
    let of_a_stranger = leaving(&test.facts.view, &[9]);
    test.proposer.handle_promised(id(1), FIRST, Some((Ballot { round: 1, place: 2 }, of_a_stranger)));
    assert_eq!(test.sends(102), test.proposal(&[0]));
}

#[test]
fn nothing_is_proposed_after_the_last_round() {
    let mut test = Fixture::preparing();
    let last = Ballot { round: u32::MAX, place: 0 };
    test.refused(FIRST, &Refusal::Promised(last));
    assert_eq!(test.sends(1_000), []);
    assert_eq!(test.sends(2_000), []);
    assert_eq!(test.proposer.poll_timeout(at(2_000)), None);
}

#[test]
fn promises_of_another_ballot_count_for_nothing() {
    let mut test = Fixture::preparing();
    test.proposer.handle_promised(id(2), Ballot { round: 2, place: 1 }, None);
    test.proposer.handle_promised(id(1), Ballot { round: 1, place: 2 }, None);
    assert_eq!(test.sends(101), []);
}

#[test]
//= docs/protocol.md#vw-8
fn an_overtaken_proposer_comes_back_higher() {
    let mut test = Fixture::preparing();
    test.refused(Ballot { round: 9, place: 9 }, &Refusal::Promised(Ballot { round: 9, place: 0 }));
    assert_eq!(test.proposer.poll_timeout(at(100)), Some(at(300)), "about another ballot");
    test.refused(FIRST, &Refusal::Promised(Ballot { round: 3, place: 0 }));
    let back = test.proposer.poll_timeout(at(100)).expect("it comes back");
    assert!(back >= at(125) && back <= at(150), "an eighth of 200 ms by place, as much by chance: {back:?}");
    assert_eq!(test.sends(124), []);
    let asked = promise(&test.facts.view, Ballot { round: 4, place: 1 });
    assert_eq!(test.sends(150), to_each(&[0, 1, 2], &asked));
}

#[test]
//= docs/protocol.md#vw-1
fn a_ballot_is_never_used_twice() {
    let mut test = Fixture::preparing();
    test.refused(FIRST, &Refusal::Promised(Ballot { round: 1, place: 0 }));
    let view = test.facts.view.clone();
    let asked = |round| promise(&view, Ballot { round, place: 1 });
    assert_eq!(test.sends(150), to_each(&[0, 1, 2], &asked(2)));
    let may_propose = std::mem::replace(&mut test.may_propose, MayPropose::No);
    assert_eq!(test.sends(350), []);
    test.may_propose = may_propose;
    assert_eq!(test.sends(360), to_each(&[0, 1, 2], &asked(3)), "after it stood down");
}

#[test]
//= docs/protocol.md#vw-8
fn a_coordinator_with_votes_needs_both_phases() {
    let view = Fixture::coordinator().facts.view;
    let (mut promised, mut accepted) = (Acceptor::default(), Acceptor::default());
    assert!(promised.handle_request_promise(&view, &id(1), FIRST).is_some());
    assert!(
        accepted.handle_request_accept(at(50), &view, &id(0), ROUND_ZERO, leaving(&view, &[2])).is_some()
    );
    let ballot = Ballot { round: 1, place: 0 };
    for acceptor in [promised, accepted] {
        let mut test = Fixture::coordinator();
        test.acceptor = acceptor;
        assert_eq!(test.sends(100), to_each(&[0, 1, 2], &promise(&test.facts.view, ballot)));
    }
}

#[test]
fn a_member_stops_proposing_when_it_no_longer_leads() {
    let mut test = Fixture::preparing();
    test.may_propose = MayPropose::No;
    assert_eq!(test.sends(400), []);
    assert!(test.proposer.is_idle());
    assert_eq!(test.proposer.busy_since(), None);
}

#[test]
//= docs/protocol.md#vw-8
fn a_ballot_in_flight_outlasts_the_right_to_propose() {
    let mut test = Fixture::preparing();
    test.may_propose = MayPropose::No;
    assert_eq!(test.sends(101), []);
    test.is_promised(FIRST);
    assert_eq!(test.sends(102), test.proposal(&[2]));
}
