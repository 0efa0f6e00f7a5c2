use super::*;
use crate::model::roles::request::RequestKind;
use crate::roles::testing::Fixture;
use crate::roles::waiting_roles;
use crate::testing::*;
use crate::wire::roles::v2::testing::Requests;

const LOCK: RequestKind = RequestKind { is_client: false, is_lock: true };

/// Three members, one of which owns `job`, with nothing left to plan.
fn idle() -> Fixture {
    let mut test = Fixture::new(3, &RoleRequest::new("job"));
    test.hear(10_000, None);
    test.decide(test.empty());
    test.hear(20_000, None);
    let waiting = waiting_roles(&test.facts, &test.empty(), &test.tracker, &Scope::All);
    test.tracker.recheck(&test.facts, &Scope::All, waiting, None);
    let change = test.empty();
    assert_eq!(planned(&mut test, change).roles, []);
    assert_eq!(test.tracker.scope_of_plan(&test.facts, &test.empty()), Scope::NONE);
    test
}

fn planned(test: &mut Fixture, mut change: Change) -> Change {
    let result = plan(&test.facts, &mut change, &test.tracker, &[]);
    test.tracker.handle_planned(result);
    change
}

fn asks_for(test: &Fixture, name: &str, kind: RequestKind) -> Change {
    let requests = vec![RoleRequest::new(name), RoleRequest::new("job")];
    test.amended(&id(1), |m| m.set_requests(requests, &[kind, RequestKind::default()], &Requests::default()))
}

fn named(name: &str) -> Scope {
    Scope::Named([name.to_owned()].into())
}

#[test]
fn a_lock_touches_no_job() {
    let mut test = idle();
    let change = asks_for(&test, "a", LOCK);
    assert_eq!(test.facts.view.touched_by(&change), named("a"));
    let change = planned(&mut test, change);
    assert_eq!(change.roles, [RoleChange::owner("a", Owner::Member(id(1)))]);
    test.install(change);
    assert_eq!(test.tracker.scope_of_plan(&test.facts, &test.empty()), named("a"));
}

#[test]
fn jobs_drains_and_leaves_touch_all_roles() {
    let test = idle();
    let view = &test.facts.view;
    let drain = test.amended(&id(1), |m| m.drains = true);
    for change in [asks_for(&test, "a", RequestKind::default()), drain] {
        assert_eq!(view.touched_by(&change), Scope::All);
        assert_eq!(view.apply(&change).unwrap().touched_since(view), Scope::All);
    }
    assert_eq!(view.touched_by(&Change { left: vec![id(2)], ..test.empty() }), Scope::All);
    let blocked = Change { roles: vec![RoleChange::owner("job", Owner::Blocked)], ..test.empty() };
    assert_eq!(view.apply(&blocked).unwrap().touched_since(view), Scope::All);
}

#[test]
//= docs/protocol.md#ro-1
fn a_lost_proposal_is_planned_again() {
    let mut test = idle();
    let owner = test.owner("job");
    test.tracker.handle_isolated(&test.facts, owner, test.facts.view.id());
    test.tracker.recheck_now(&test.facts);
    let waiting = waiting_roles(&test.facts, &test.empty(), &test.tracker, &Scope::All);
    assert_eq!(waiting, ["job"]);
    // Forget what the recheck has found, so that only the proposal remembers the job.
    test.tracker.recheck(&test.facts, &Scope::All, Vec::new(), None);
    let blocks = RoleChange::owner("job", Owner::Blocked);
    let change = test.empty();
    assert!(planned(&mut test, change).roles.contains(&blocks));
    test.install(test.amended(&id(2), |m| m.tags.push(("zone".into(), "a".into()))));
    let change = test.empty();
    assert!(planned(&mut test, change).roles.contains(&blocks));
}
