use std::assert_matches;

use super::*;
use crate::testing::*;

const CHECK: CheckId = CheckId(7);

/// m0, the coordinator of a view of eight, a little more than R after it installed that view and heard everybody.
struct Fixture {
    facts: Facts,
    requests: OpenRequests,
    verdicts: Vec<(MemberId, VerdictInForce)>,
    admissible: Admissible,
    removal_votes: RemovalVoteRequests,
    roles: RoleTracker,
    running: Option<Timestamp>,
    proof_expected_until: Option<Timestamp>,
}

impl Fixture {
    fn new() -> Self {
        Self::with(8, 5)
    }

    /// m0 in a view of `n` members. The first `seats` of them hold the seats.
    fn with(n: u8, seats: u8) -> Self {
        let mut facts = Facts::of(view_with(n, seats, timing()), 0);
        (1..n).for_each(|other| facts.hears(0, other, 1));
        facts.at(1_260);
        Self {
            facts,
            requests: OpenRequests::default(),
            verdicts: Vec::new(),
            admissible: Admissible::default(),
            removal_votes: RemovalVoteRequests::default(),
            roles: RoleTracker::default(),
            running: None,
            proof_expected_until: None,
        }
    }

    fn condemn(&mut self, n: u8, verdict: Verdict) {
        let verdict = VerdictInForce {
            evidence: evidence(verdict, &[]),
            check: CHECK,
            started_at: at(1_000),
            request: RequestId::default(),
            relies_on_one_refusal: false,
            late_from: Timestamp::FAR_FUTURE,
        };
        self.verdicts.push((id(n), verdict));
    }

    /// Asks for the removal votes of everybody who is silent, and gets those of `n` from `granters`.
    fn collect_votes(&mut self, n: u8, granters: &[u8]) {
        let silent = self.verdicts.iter().filter(|(_, verdict)| verdict.evidence.verdict != Verdict::Gone);
        let age = self.facts.now.since(at(1_000));
        let silent: Vec<_> =
            silent.map(|(member, _)| RemovalTarget { member: *member, check: CHECK, age }).collect();
        self.removal_votes.sync(&self.facts, &silent, &mut Outbox::default());
        granters
            .iter()
            .for_each(|granter| self.removal_votes.handle_removal_vote(id(*granter), &id(n), CHECK));
    }

    fn ask(&mut self, request: ChangeRequest) {
        self.requests.add(&self.facts, request);
    }

    fn update(&mut self, record: Member) {
        self.ask(ChangeRequest::Update(record.into()));
    }

    fn plan(&self) -> Plan {
        let check_ends_before = |limit: Timestamp| self.running.filter(|ends| *ends <= limit);
        let agenda = Agenda {
            replica_step: None,
            requests: &self.requests,
            verdicts: &self.verdicts.iter().map(|(member, verdict)| (member, verdict)).collect::<Vec<_>>(),
            admissible: &|| self.admissible.clone(),
            roles: &self.roles,
            planned: &Cell::new(None),
            voters: &Voters::default(),
            last_seated: Timestamp::ZERO,
            proof_expected_until: self.proof_expected_until,
            check_ends_before: &check_ends_before,
        };
        build(&self.facts, agenda, &self.removal_votes)
    }

    fn empty(&self) -> Change {
        Change::empty(&self.facts.view, id(0))
    }
}

#[test]
fn without_anything_to_do_there_is_no_plan() {
    assert_eq!(Fixture::new().plan(), Plan::Nothing);
}

#[test]
//= docs/protocol.md#vw-1
fn everything_certain_makes_one_change() {
    let mut test = Fixture::new();
    test.ask(ChangeRequest::Leave(id(5)));
    test.ask(ChangeRequest::Leave(id(9)));
    test.ask(ChangeRequest::Remove(expelled(6)));
    test.condemn(3, Verdict::Gone);
    test.admissible.joiners.push(member(8).into());
    let change = Change {
        left: vec![id(5)],
        expelled: vec![expelled(6)],
        crashed: vec![crash(3, Verdict::Gone, &[])],
        joined: vec![member(8).into()],
        ..test.empty()
    };
    assert_eq!(test.plan(), Plan::Ready(change));
}

#[test]
//= docs/protocol.md#vw-3
fn each_member_goes_for_one_reason() {
    let mut test = Fixture::new();
    test.ask(ChangeRequest::Leave(id(1)));
    test.ask(ChangeRequest::Remove(expelled(1)));
    test.ask(ChangeRequest::Remove(expelled(2)));
    test.condemn(1, Verdict::Gone);
    test.condemn(2, Verdict::Silent);
    test.collect_votes(2, &[0, 3, 4]);
    let change = Change { left: vec![id(1)], expelled: vec![expelled(2)], ..test.empty() };
    assert_eq!(test.plan(), Plan::Ready(change));
}

#[test]
//= docs/protocol.md#st-4
fn a_silent_member_is_removed_with_removal_votes() {
    let mut test = Fixture::new();
    test.condemn(4, Verdict::Silent);
    assert_eq!(test.plan(), Plan::Wait(None));
    test.collect_votes(4, &[0, 1]);
    assert_eq!(test.plan(), Plan::Wait(Some(at(1_310))), "two of five seats; others may answer until then");
    test.facts.at(1_310);
    assert_eq!(test.plan(), Plan::Wait(None));
    test.collect_votes(4, &[2]);
    let change = Change { crashed: vec![crash(4, Verdict::Silent, &[0, 1, 2])], ..test.empty() };
    assert_eq!(test.plan(), Plan::Ready(change), "three of five seats");
}

#[test]
//= docs/protocol.md#vw-1
fn a_silent_member_waits_for_running_checks() {
    let mut test = Fixture::new();
    test.condemn(4, Verdict::Silent);
    test.collect_votes(4, &[0, 1, 2]);
    test.running = Some(at(1_500));
    assert_eq!(test.plan(), Plan::Wait(Some(at(1_500))));
    test.running = Some(at(1_501));
    assert_matches!(test.plan(), Plan::Ready(_));
}

#[test]
//= docs/protocol.md#vw-1
fn a_removal_for_silence_waits_for_pending_votes() {
    let mut test = Fixture::new();
    test.condemn(4, Verdict::Silent);
    test.condemn(5, Verdict::Silent);
    test.collect_votes(4, &[0, 1, 2]);
    assert_eq!(test.plan(), Plan::Wait(Some(at(1_310))));
    test.facts.at(1_310);
    let change = Change { crashed: vec![crash(4, Verdict::Silent, &[0, 1, 2])], ..test.empty() };
    assert_eq!(test.plan(), Plan::Ready(change));
}

#[test]
//= docs/protocol.md#vw-1
fn a_prompt_change_also_removes_members_that_were_voted_out() {
    let mut test = Fixture::new();
    test.condemn(4, Verdict::Silent);
    test.condemn(5, Verdict::Silent);
    test.collect_votes(4, &[0, 1, 2]);
    test.running = Some(at(1_400));
    test.ask(ChangeRequest::Leave(id(1)));
    let crashed = vec![crash(4, Verdict::Silent, &[0, 1, 2])];
    let change = Change { left: vec![id(1)], crashed, ..test.empty() };
    assert_eq!(test.plan(), Plan::Ready(change));
}

#[test]
//= docs/protocol.md#vw-21
//= docs/protocol.md#vw-23
fn empty_changes_lift_removal_votes_and_finish_views() {
    let mut finish = Fixture::new();
    let base = finish.facts.view.id();
    finish.ask(ChangeRequest::Unfinished { base, why: UnfinishedReason::RemovalVote });
    assert_eq!(finish.plan(), Plan::Ready(finish.empty()));
    let mut lift = Fixture::new();
    lift.condemn(4, Verdict::Silent);
    lift.collect_votes(4, &[]);
    lift.verdicts.clear();
    lift.collect_votes(4, &[]);
    assert_eq!(lift.plan(), Plan::Ready(lift.empty()));
}

#[test]
//= docs/protocol.md#vw-1
fn one_death_waits_for_another_proof() {
    let mut test = Fixture::new();
    test.condemn(2, Verdict::Gone);
    test.proof_expected_until = Some(at(2_000));
    assert_eq!(test.plan(), Plan::Wait(Some(at(2_000))));
    test.proof_expected_until = Some(test.facts.now);
    assert_matches!(test.plan(), Plan::Ready(_));
    test.proof_expected_until = Some(at(2_000));
    test.ask(ChangeRequest::Leave(id(4)));
    assert_matches!(test.plan(), Plan::Ready(_));
}

#[test]
//= docs/protocol.md#vw-12
fn a_restarted_member_replaces_its_former_incarnation() {
    let mut test = Fixture::new();
    let again = Arc::new(Member { id: id(40), ..member(4) });
    test.admissible.joiners = vec![Arc::clone(&again)];
    test.condemn(4, Verdict::Silent);
    assert_eq!(test.plan(), Plan::Wait(None), "without removal votes the former one stays");
    test.verdicts.clear();
    test.condemn(4, Verdict::Gone);
    let change = Change { crashed: vec![crash(4, Verdict::Gone, &[])], joined: vec![again], ..test.empty() };
    assert_eq!(test.plan(), Plan::Ready(change));
}

#[test]
//= docs/protocol.md#st-2
fn leavers_stay_until_the_others_are_a_majority() {
    let mut test = Fixture::with(5, 5);
    (1..5).for_each(|n| test.ask(ChangeRequest::Leave(id(n))));
    let two = Change { left: vec![id(1), id(2)], ..test.empty() };
    assert_eq!(test.plan(), Plan::Ready(two), "three of five seats are needed");
    let mut test = Fixture::with(8, 3);
    (1..8).for_each(|n| test.ask(ChangeRequest::Leave(id(n))));
    let all_but_one = Change { left: [1, 3, 4, 5, 6, 7].map(id).to_vec(), ..test.empty() };
    assert_eq!(test.plan(), Plan::Ready(all_but_one), "who has no seat may always leave");
}

#[test]
//= docs/protocol.md#st-2
fn voters_without_a_view_do_not_count() {
    let mut test = Fixture::with(3, 3);
    test.facts = Facts::of(View::clone(&test.facts.view), 0);
    test.facts.hears(1_200, 1, 1);
    test.facts.at(1_260);
    test.condemn(1, Verdict::Gone);
    assert_eq!(test.plan(), Plan::Wait(None), "m2 may never have received its view");
    test.facts.hears(1_260, 2, 1);
    assert_matches!(test.plan(), Plan::Ready(_));
}

#[test]
//= docs/protocol.md#st-2
fn needed_members_make_no_empty_views() {
    let mut test = Fixture::with(2, 2);
    test.ask(ChangeRequest::Remove(expelled(1)));
    assert_eq!(test.plan(), Plan::Nothing);
    let base = test.facts.view.id();
    test.ask(ChangeRequest::Unfinished { base, why: UnfinishedReason::RemovalVote });
    assert_eq!(test.plan(), Plan::Ready(test.empty()));
}

#[test]
//= docs/protocol.md#st-2
fn of_two_sick_voters_one_stays() {
    let mut test = Fixture::with(3, 3);
    test.condemn(1, Verdict::Silent);
    test.condemn(2, Verdict::Silent);
    test.collect_votes(1, &[0, 2]);
    test.collect_votes(2, &[0, 1]);
    let one = Change { crashed: vec![crash(1, Verdict::Silent, &[0, 2])], ..test.empty() };
    assert_eq!(test.plan(), Plan::Ready(one), "both together would leave one of three seats");
}

#[test]
//= docs/protocol.md#st-8
fn a_leaving_coordinator_names_its_successor() {
    let mut test = Fixture::new();
    test.facts.hears(1_250, 2, 2);
    test.facts.hears(1_250, 3, 2);
    test.ask(ChangeRequest::Leave(id(0)));
    let change = |coordinator| Change { left: vec![id(0)], coordinator: id(coordinator), ..test.empty() };
    assert_eq!(test.plan(), Plan::Ready(change(2)), "m1 has been silent for long");
    let mut test = Fixture::new();
    test.ask(ChangeRequest::Leave(id(0)));
    assert_eq!(test.plan(), Plan::Ready(change(1)), "nobody was heard lately");
}

/// Member `n` as the voter in the seat of member `seat`.
fn at_seat(n: u8, seat: u8) -> Member {
    Member { seat: Some(seed(seat)), version: 1, ..member(n) }
}

/// m0 of six in which m2 has left its seat, the third of three.
fn with_a_vacant_seat() -> Fixture {
    let mut test = Fixture::with(6, 3);
    let view = leave(&test.facts.view, &[2]).0;
    test.facts = Facts::of(View::clone(&view), 0);
    [1, 3, 4, 5].iter().for_each(|n| test.facts.hears(0, *n, 1));
    test
}

#[test]
//= docs/protocol.md#st-2
fn a_vacant_seat_goes_to_one_member() {
    let mut test = with_a_vacant_seat();
    test.update(at_seat(3, 2));
    test.update(at_seat(4, 2));
    test.update(at_seat(5, 1));
    let change = Change { updated: vec![at_seat(3, 2).into()], ..test.empty() };
    assert_eq!(test.plan(), Plan::Ready(change.clone()));
    assert!(test.facts.view.apply(&change).unwrap().is_voter(&id(3)));
    test.admissible.joiners.push(seated(2).into());
    let change = Change { joined: vec![seated(2).into()], ..test.empty() };
    assert_eq!(test.plan(), Plan::Ready(change), "a joiner comes first");
}

#[test]
//= docs/protocol.md#st-2
fn a_new_voter_lets_another_leave() {
    let mut test = with_a_vacant_seat();
    test.ask(ChangeRequest::Leave(id(1)));
    assert_eq!(test.plan(), Plan::Nothing);
    test.update(at_seat(3, 2));
    let change = Change { left: vec![id(1)], updated: vec![at_seat(3, 2).into()], ..test.empty() };
    assert_eq!(test.plan(), Plan::Ready(change));
}

#[test]
fn a_record_of_another_process_is_not_taken() {
    let mut test = Fixture::new();
    test.update(Member { name: "other".into(), version: 1, ..member(5) });
    test.update(Member { endpoint: member(9).endpoint, version: 1, ..member(6) });
    assert_eq!(test.plan(), Plan::Nothing);
    let own = Member { version: 1, ..member(7) };
    test.update(own.clone());
    assert_eq!(test.plan(), Plan::Ready(Change { updated: vec![own.into()], ..test.empty() }));
}

#[test]
fn a_removed_member_gets_no_new_record() {
    let mut test = Fixture::new();
    test.update(Member { version: 1, ..test.facts.view.member(&id(2)).unwrap().clone() });
    test.condemn(2, Verdict::Silent);
    test.collect_votes(2, &[0, 1, 3]);
    let Plan::Ready(change) = test.plan() else { panic!("{:?}", test.plan()) };
    assert_eq!((change.crashed.len(), change.updated.len()), (1, 0));
    assert!(test.facts.view.apply(&change).is_ok());
}

#[test]
//= docs/protocol.md#st-2
fn a_leaver_does_not_stay_beside_its_restart() {
    let mut test = Fixture::with(5, 5);
    (1..4).for_each(|n| test.ask(ChangeRequest::Leave(id(n))));
    test.admissible.joiners.push(Member { id: id(9), ..seated(3) }.into());
    test.admissible.replaced.push(crash(3, Verdict::Gone, &[]));
    let Plan::Ready(change) = test.plan() else { panic!("{:?}", test.plan()) };
    assert_eq!(change.left, [id(1), id(3)], "m2 stays for one view more");
    assert!(test.facts.view.apply(&change).is_ok());
}

#[test]
//= docs/protocol.md#st-2
fn a_leaver_does_not_stay_beside_whoever_takes_its_seat() {
    let mut test = Fixture::with(4, 3);
    test.update(at_seat(3, 1));
    [0, 2, 1].into_iter().for_each(|n| test.ask(ChangeRequest::Leave(id(n))));
    let Plan::Ready(change) = test.plan() else { panic!("{:?}", test.plan()) };
    assert!(test.facts.view.apply(&change).is_ok(), "{change:?}");
}
