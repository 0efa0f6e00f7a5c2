use std::assert_matches;

use super::*;
use crate::evidence::Accusation;
use crate::model::roles::request::{RequestDetails, RequestKind};
use crate::roles::testing::Fixture;
use crate::roles::{Candidacy, Trouble, job_rows};
use crate::testing::*;
use crate::wire::roles::v2::testing::Requests;

/// The removal timeout, in milliseconds.
const R: u64 = 1_250;
const CLIENT: RequestKind = RequestKind { is_client: true, is_lock: false };

/// m0 of four members that want one role, and have all been heard at `millis`.
fn four(millis: u64) -> Fixture {
    let mut test = Fixture::new(4, &RoleRequest::new("job"));
    test.hear(millis, None);
    test
}

/// m2 owns the role since then.
fn owned(millis: u64) -> (Fixture, u8) {
    let (mut test, owner) = (four(millis), 2);
    let roles = vec![RoleChange::owner("job", Owner::Member(id(owner)))];
    test.install(Change { roles, ..test.empty() });
    (test, owner)
}

fn owner_after(test: &Fixture, change: &Change) -> Option<Owner> {
    test.assign(change).first().and_then(|change| change.owner)
}

/// The record of a final check that ended so.
fn crashed(n: u8, verdict: Verdict, reason: Reason) -> Crashed {
    let accusation =
        Accusation { by: id(1), reason, silent_for: Duration::from_secs(1), age: Duration::from_millis(10) };
    let evidence =
        Evidence { reason, accusations: vec![accusation], ..Evidence::clone(&evidence(verdict, &[])) };
    Crashed { member: id(n), evidence: Arc::new(evidence) }
}

#[test]
//= docs/protocol.md#ro-1
fn the_first_owner_is_named_r_after_the_first_view() {
    let mut test = four(R - 1);
    assert_eq!(owner_after(&test, &test.empty()), None, "a cluster before this one may have had an owner");
    test.hear(R, None);
    let Some(Owner::Member(owner)) = owner_after(&test, &test.empty()) else { panic!("nobody owns it") };
    assert!(test.facts.view.contains(&owner));
}

#[test]
//= docs/protocol.md#ro-6
//= docs/protocol.md#wr-10
fn untrusted_proof_blocks_the_role() {
    let (mut test, owner) = owned(10_000);
    let for_client =
        |owner: &mut Member| owner.set_requests(owner.roles.clone(), &[CLIENT], &Requests::default());
    test.install(test.amended(&id(2), for_client));
    let crashed = vec![crashed(owner, Verdict::Gone, Reason::Disconnected)];
    assert_eq!(owner_after(&test, &Change { crashed, ..test.empty() }), Some(Owner::Blocked));
}

#[test]
//= docs/protocol.md#ro-6
fn the_next_owner_begins_at_once_only_where_the_last_has_stopped() {
    let (test, owner) = owned(10_000);
    let removed = |crashed: Crashed| owner_after(&test, &Change { crashed: vec![crashed], ..test.empty() });
    let is_next = |found: Option<Owner>| matches!(found, Some(Owner::Member(next)) if next != id(owner));
    assert!(is_next(removed(crashed(owner, Verdict::Silent, Reason::Silent))));
    assert!(is_next(removed(crashed(owner, Verdict::Gone, Reason::Disconnected))));
    assert_eq!(removed(crashed(owner, Verdict::Gone, Reason::Refused)), Some(Owner::Blocked));
    let expelled = vec![expelled(owner)];
    assert_eq!(owner_after(&test, &Change { expelled, ..test.empty() }), Some(Owner::Blocked));
    assert_eq!(owner_after(&test, &test.empty()), None, "nothing moves without a reason");
}

#[test]
//= docs/protocol.md#ro-6
//= docs/protocol.md#ro-7
fn an_isolated_owner_blocks_its_role_for_r() {
    let (mut test, owner) = owned(10_000);
    test.hear(10_100, Some(owner));
    assert_eq!(owner_after(&test, &test.empty()), None, "the flag may be older than the turn");
    test.hear(20_000 + R, Some(owner));
    assert_eq!(owner_after(&test, &test.empty()), Some(Owner::Blocked));
    let roles = vec![RoleChange::owner("job", Owner::Blocked)];
    test.install(Change { roles, ..test.empty() });
    test.hear(20_000 + R * 2 - 1, None);
    assert_eq!(owner_after(&test, &test.empty()), None);
    test.hear(20_000 + R * 2, None);
    assert_matches!(owner_after(&test, &test.empty()), Some(Owner::Member(_)));
}

#[test]
//= docs/protocol.md#ro-7
fn a_stuck_role_blocks_no_other_of_its_owner() {
    let (mut test, owner) = owned(10_000);
    test.decide(test.amended(&id(owner), |m| m.roles.push(RoleRequest::new("other"))));
    assert!(test.facts.view.turn_of(&id(owner), "other").is_some());
    let blocked = |role| RoleChange::owner(role, Owner::Blocked);
    test.tracker.absences.handle_stuck(&test.facts, id(owner), "other".into());
    assert_eq!(test.assign(&test.empty()), [blocked("other")]);
}

#[test]
//= docs/protocol.md#ro-6
fn a_block_ends_when_the_last_owner_stops() {
    let (mut test, owner) = owned(10_000);
    let (before, turn) = (Arc::clone(&test.facts.view), test.facts.view.turn_of(&id(owner), "job").unwrap());
    test.install(Change { roles: vec![RoleChange::owner("job", Owner::Blocked)], ..test.empty() });
    test.install(test.empty());
    let gives_up = |n| test.amended(&id(n), |m| m.roles[0].done = turn);
    let removed = |verdict, reason| Change { crashed: vec![crashed(owner, verdict, reason)], ..test.empty() };
    for change in [test.empty(), gives_up(1), removed(Verdict::Gone, Reason::Refused)] {
        assert_eq!(owner_after(&test, &change), None);
    }
    let stops = [gives_up(owner), removed(Verdict::Silent, Reason::Silent)];
    for change in &stops {
        assert_matches!(owner_after(&test, change), Some(Owner::Member(next)) if next != id(owner));
    }
    test.tracker.handle_view_installed(&test.facts, Some(&before));
    assert_eq!(owner_after(&test, &stops[0]), None, "a skipped view may have named another owner");
}

#[test]
//= docs/protocol.md#ro-8
fn a_moved_role_goes_to_the_chosen_member_when_its_owner_has_finished() {
    let (mut test, owner) = owned(10_000);
    let turn = test.facts.view.turn_token(test.facts.view.role("job").unwrap());
    test.moves = vec![Move { role: "job".into(), turn, to: id(3) }];
    assert_eq!(test.decide(test.empty()), [RoleChange::to("job", Some(id(3)))]);
    test.moves.clear();
    assert_eq!(test.assign(&test.empty()), [], "the owner goes on");
    let finished = test.amended(&id(owner), |m| m.roles[0].done = turn);
    assert_eq!(test.assign(&finished), [RoleChange::owner("job", Owner::Member(id(3)))]);
    let gives_up = test.amended(&id(3), |m| m.drains = true);
    assert_eq!(test.assign(&gives_up), [RoleChange::to("job", None)], "it would not take the role any more");
}

#[test]
//= docs/protocol.md#ro-3
fn later_joiners_move_no_role() {
    let (mut test, _) = owned(10_000);
    for n in 0..4 {
        test.decide(test.amended(&id(n), |m| m.roles.push(RoleRequest::new(format!("other{n}")))));
    }
    let others = test.facts.view.clone();
    assert_eq!(test.decide(test.amended(&id(1), |m| m.tags.clear())), []);
    assert_eq!(*others.roles(), *test.facts.view.roles());
}

#[test]
//= docs/protocol.md#ro-3
fn a_job_that_fails_everywhere_is_tried_by_everybody() {
    let (mut test, _) = owned(10_000);
    let mut tried = BTreeSet::new();
    for _ in 0..4 {
        let role = test.facts.view.role("job").unwrap();
        let (owner, turn) = (role.member().unwrap(), test.facts.view.turn_token(role));
        tried.insert(owner);
        test.decide(test.amended(&owner, |m| m.roles[0].done = turn));
    }
    assert_eq!(tried.len(), 4);
}

#[test]
//= docs/protocol.md#ro-1
fn a_role_that_nobody_wants_is_forgotten() {
    let (mut test, _) = owned(5_000);
    let used = test.facts.view.turn_of(&id(2), "job").unwrap();
    for n in 0..4 {
        assert!(test.facts.view.role("job").is_some());
        let change = test.amended(&id(n), |m| m.roles.clear());
        test.decide(change);
    }
    assert_eq!(test.facts.view.roles(), []);
    let change = test.amended(&id(1), |m| m.roles.push(RoleRequest::new("job")));
    test.decide(change);
    test.hear(50_000, None);
    test.decide(test.empty());
    assert!(test.facts.view.turn_of(&id(1), "job").is_some_and(|turn| turn > used));
}

#[test]
//= docs/protocol.md#cl-5
fn own_turns_pass_on_beside_a_clients() {
    let (mut test, owner) = owned(10_000);
    test.decide(test.amended(&id(owner), |record| {
        record.roles.push(RoleRequest::new("lent"));
        record.set_requests(record.roles.clone(), &[RequestKind::default(), CLIENT], &Requests::default());
    }));
    let crashed = vec![crashed(owner, Verdict::Gone, Reason::Disconnected)];
    test.decide(Change { crashed, ..test.empty() });
    assert_ne!(test.owner("job"), id(owner));
    assert_eq!(test.facts.view.role("lent").unwrap().owner, Owner::Blocked);
}

/// Gives a member one candidate for the job.
fn describe(test: &mut Fixture, n: u8, candidacy: Candidacy) {
    let request = RequestDetails { candidates: Some(vec![candidacy]), ..RequestDetails::default() };
    let requests = Requests { details: [(0, request)].into(), ..Requests::default() };
    test.install(
        test.amended(&id(n), |m| m.set_requests(m.roles.clone(), &[RequestKind::default()], &requests)),
    );
}

fn scheduled(text: &str) -> Candidacy {
    Candidacy { schedule: Some(text.into()), ..Candidacy::default() }
}

/// Installs `change` with what it makes of the roles and of the job's state.
fn decide_with_state(test: &mut Fixture, change: impl FnOnce(&Fixture) -> Change) {
    let mut change = change(test);
    change.roles = test.assign(&change);
    change.roles.extend(job_rows(&test.facts, &change, &test.tracker.restorer, &test.moves));
    test.install(change);
}

fn give_up(test: &mut Fixture) {
    let (owner, done) = (test.owner("job"), test.facts.view.token());
    decide_with_state(test, |test| test.amended(&owner, |m| m.roles[0].done = done));
}

#[test]
//= docs/protocol.md#ro-11
//= docs/protocol.md#ro-14
fn priorities_hold_while_a_lock_waits_for_the_name() {
    let mut test = four(10_000);
    describe(&mut test, 2, Candidacy { priority: 100, ..Candidacy::default() });
    let (lock, done) = (RequestKind { is_client: true, is_lock: true }, test.facts.view.token());
    let request = RoleRequest { done, ..RoleRequest::new("job") };
    test.install(test.amended(&id(3), |m| m.set_requests(vec![request], &[lock], &Requests::default())));
    test.decide(test.empty());
    assert_eq!(test.owner("job"), id(2));
    give_up(&mut test);
    assert_eq!(test.owner("job"), id(3), "the lock has its turn all the same");
}

#[test]
//= docs/protocol.md#ro-14
fn a_host_without_the_program_comes_last() {
    let mut test = four(10_000);
    let mut lacking = Candidacy { priority: 9, ..scheduled("daily") };
    (lacking.report.failing, lacking.report.detail) = (true, Some(Trouble::NoProgram.words().into()));
    (0..4).for_each(|n| describe(&mut test, n, lacking.clone()));
    decide_with_state(&mut test, Fixture::empty);
    let owner = test.owner("job");
    assert_eq!(test.assign(&test.empty()), [], "no host is better");
    let good = if owner == id(1) { 2 } else { 1 };
    describe(&mut test, good, scheduled("daily"));
    decide_with_state(&mut test, Fixture::empty);
    assert_eq!(test.facts.view.role("job").unwrap().to, Some(id(good)));
}

#[test]
//= docs/protocol.md#sc-7
fn a_drained_member_does_not_hold_on_to_its_schedule() {
    let mut test = four(10_000);
    for n in 0..4 {
        describe(&mut test, n, scheduled(if n == 0 { "old" } else { "new" }));
    }
    decide_with_state(&mut test, Fixture::empty);
    assert_eq!(test.owner("job"), id(0));
    test.install(test.amended(&id(0), |m| m.drains = true));
    give_up(&mut test);
    assert_ne!(test.owner("job"), id(0));
    assert_eq!(test.facts.view.role_mark("job").unwrap().schedule.as_deref(), Some("new"));
}

#[test]
//= docs/protocol.md#sc-7
fn a_schedule_beats_none() {
    let mut test = four(10_000);
    describe(&mut test, 3, scheduled("daily"));
    assert_eq!(owner_after(&test, &test.empty()), Some(Owner::Member(id(3))));
    // The members without a schedule may have been there first.
    let mut test = four(10_000);
    decide_with_state(&mut test, Fixture::empty);
    let late = (0..4).find(|n| id(*n) != test.owner("job")).unwrap();
    describe(&mut test, late, scheduled("daily"));
    assert_eq!(test.facts.view.schedule_conflict("job", Some("daily")), None);
    assert!(test.facts.view.schedule_conflict("job", None).is_some());
    assert_eq!(test.decide(test.empty()), [RoleChange::to("job", Some(id(late)))]);
    give_up(&mut test);
    assert_eq!(test.owner("job"), id(late));
}

#[test]
//= docs/protocol.md#ro-2
fn a_request_from_the_future_gets_no_turn() {
    let mut test = Fixture::new(4, &RoleRequest { done: Token(1 << 40), ..RoleRequest::new("job") });
    test.hear(2_000, None);
    assert_eq!(test.assign(&test.empty()), []);
    let reset = test.amended(&id(2), |record| record.roles[0].done = Token::NONE);
    assert_eq!(owner_after(&test, &reset), Some(Owner::Member(id(2))));
}
