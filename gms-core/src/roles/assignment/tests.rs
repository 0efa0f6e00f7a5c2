use std::sync::Arc;
use std::time::Duration;

use super::*;
use crate::evidence::{Accusation, Evidence, Reason, Verdict};
use crate::roles::RoleWish;
use crate::roles::marks::WISH_MARKS;
use crate::roles::testing::Desk;
use crate::testing::id;
use crate::view::{Crashed, Expelled};
use crate::wire::WireVersion;

/// m0 of four members that want one role.
fn four() -> Desk {
    Desk::new(4, &RoleWish::new("job"))
}

/// m2 owns the role since then.
fn owned(millis: u64) -> (Desk, u8) {
    let (mut desk, owner) = (four(), 2);
    desk.hear(millis, None);
    let roles = vec![RoleChange::owner("job", Owner::Member(id(owner)))];
    desk.install(Change { roles, ..desk.empty() });
    (desk, owner)
}

fn owner_after(desk: &Desk, change: &Change) -> Option<Owner> {
    desk.assign(change).first().and_then(|change| change.owner)
}

/// The record of a final check that ended so.
fn crashed(n: u8, verdict: Verdict, reason: Reason) -> Crashed {
    let accusation =
        Accusation { by: id(1), reason, silent_for: Duration::from_secs(1), age: Duration::from_millis(10) };
    let evidence = Evidence {
        checker: id(0),
        reason,
        accusations: vec![accusation],
        more_accusations: 0,
        silent_for: Duration::from_secs(1),
        check_took: Duration::from_millis(10),
        requests_sent: 1,
        probe: None,
        verifiers: Vec::new(),
        verdict,
        fenced_by: Vec::new(),
    };
    Crashed { member: id(n), evidence: Arc::new(evidence) }
}

#[test]
//= docs/protocol.md#ro-1
fn the_first_owner_is_named_r_after_the_first_view() {
    let mut desk = four();
    let r = u64::try_from(desk.facts.timing().removal_silence().as_millis()).unwrap();
    desk.hear(r - 1, None);
    assert_eq!(owner_after(&desk, &desk.empty()), None, "a cluster before this one may have had an owner");
    desk.hear(r, None);
    let Some(Owner::Member(owner)) = owner_after(&desk, &desk.empty()) else { panic!("nobody owns it") };
    assert!(desk.facts.view.contains(&owner));
}

#[test]
//= docs/protocol.md#ro-6
//= docs/protocol.md#wr-10
fn untrusted_proof_blocks_the_role() {
    let setups: [fn(&Desk) -> Change; 3] = [
        |desk| desk.amended(&id(3), |old_build| old_build.wire.newest = WireVersion(1)),
        |desk| desk.amended(&id(2), |owner| owner.extensions = vec![(WISH_MARKS, vec![1])]),
        // The accuser may have been the last old build.
        |desk| Change { left: vec![id(1)], ..desk.empty() },
    ];
    for setup in setups {
        let (mut desk, owner) = owned(10_000);
        desk.install(setup(&desk));
        let crashed = vec![crashed(owner, Verdict::Gone, Reason::Disconnected)];
        assert_eq!(owner_after(&desk, &Change { crashed, ..desk.empty() }), Some(Owner::Blocked));
    }
}

#[test]
//= docs/protocol.md#ro-6
fn the_next_owner_begins_at_once_only_where_the_last_has_stopped() {
    let (desk, owner) = owned(10_000);
    let removed = |crashed: Crashed| owner_after(&desk, &Change { crashed: vec![crashed], ..desk.empty() });
    let is_next = |found: Option<Owner>| matches!(found, Some(Owner::Member(next)) if next != id(owner));
    assert!(is_next(removed(crashed(owner, Verdict::Silent, Reason::Silent))));
    assert!(is_next(removed(crashed(owner, Verdict::Gone, Reason::Disconnected))));
    assert_eq!(removed(crashed(owner, Verdict::Gone, Reason::Refused)), Some(Owner::Blocked));
    let expelled = vec![Expelled { member: id(owner), reason: "test".into(), by: "m1".into() }];
    assert_eq!(owner_after(&desk, &Change { expelled, ..desk.empty() }), Some(Owner::Blocked));
    assert_eq!(owner_after(&desk, &desk.empty()), None, "nothing moves without a reason");
}

#[test]
//= docs/protocol.md#ro-6
//= docs/protocol.md#ro-7
fn an_isolated_owner_blocks_its_role_for_r() {
    let (mut desk, owner) = owned(10_000);
    let r = u64::try_from(desk.facts.timing().removal_silence().as_millis()).unwrap();
    desk.hear(10_100, Some(owner));
    assert_eq!(owner_after(&desk, &desk.empty()), None, "the flag may be older than the turn");
    desk.hear(20_000 + r, Some(owner));
    assert_eq!(owner_after(&desk, &desk.empty()), Some(Owner::Blocked));
    let roles = vec![RoleChange::owner("job", Owner::Blocked)];
    desk.install(Change { roles, ..desk.empty() });
    desk.hear(20_000 + r * 2 - 1, None);
    assert_eq!(owner_after(&desk, &desk.empty()), None);
    desk.hear(20_000 + r * 2, None);
    assert!(matches!(owner_after(&desk, &desk.empty()), Some(Owner::Member(_))));
}

#[test]
//= docs/protocol.md#ro-6
fn a_block_ends_when_the_last_owner_stops() {
    let (mut desk, owner) = owned(10_000);
    let (before, turn) = (Arc::clone(&desk.facts.view), desk.facts.view.turn_of(&id(owner), "job").unwrap());
    desk.install(Change { roles: vec![RoleChange::owner("job", Owner::Blocked)], ..desk.empty() });
    desk.install(desk.empty());
    let gives_up = |n| desk.amended(&id(n), |m| m.roles[0].done = turn);
    let removed = |verdict, reason| Change { crashed: vec![crashed(owner, verdict, reason)], ..desk.empty() };
    for change in [desk.empty(), gives_up(1), removed(Verdict::Gone, Reason::Refused)] {
        assert_eq!(owner_after(&desk, &change), None);
    }
    let stops = [gives_up(owner), removed(Verdict::Silent, Reason::Silent)];
    for change in &stops {
        assert!(matches!(owner_after(&desk, change), Some(Owner::Member(next)) if next != id(owner)));
    }
    desk.keeper.handle_view_installed(&desk.facts, Some(&before));
    assert_eq!(owner_after(&desk, &stops[0]), None, "a skipped view may have named another owner");
}

#[test]
//= docs/protocol.md#ro-8
fn a_moved_role_goes_to_the_chosen_member_when_its_owner_has_finished() {
    let (mut desk, owner) = owned(10_000);
    let turn = desk.facts.view.turn_token(desk.facts.view.role("job").unwrap());
    desk.moves = vec![Move { role: "job".into(), turn, to: id(3) }];
    assert_eq!(desk.decide(desk.empty()), [RoleChange::to("job", Some(id(3)))]);
    desk.moves.clear();
    assert_eq!(desk.assign(&desk.empty()), [], "the owner goes on");
    let finished = desk.amended(&id(owner), |m| m.roles[0].done = turn);
    assert_eq!(desk.assign(&finished), [RoleChange::owner("job", Owner::Member(id(3)))]);
    let gives_up = desk.amended(&id(3), |m| m.drains = true);
    assert_eq!(desk.assign(&gives_up), [RoleChange::to("job", None)], "it would not take the role any more");
}

#[test]
//= docs/protocol.md#ro-3
fn later_joiners_move_no_role() {
    let (mut desk, _) = owned(10_000);
    for n in 0..4 {
        desk.decide(desk.amended(&id(n), |m| m.roles.push(RoleWish::new(format!("other{n}")))));
    }
    let others = desk.facts.view.clone();
    assert_eq!(desk.decide(desk.amended(&id(1), |m| m.tags.clear())), []);
    assert_eq!(*others.roles(), *desk.facts.view.roles());
}

#[test]
//= docs/protocol.md#ro-3
fn a_job_that_fails_everywhere_is_tried_by_everybody() {
    let (mut desk, _) = owned(10_000);
    let mut tried = BTreeSet::new();
    for _ in 0..4 {
        let role = desk.facts.view.role("job").unwrap();
        let (owner, turn) = (role.member().unwrap(), desk.facts.view.turn_token(role));
        tried.insert(owner);
        desk.decide(desk.amended(&owner, |m| m.roles[0].done = turn));
    }
    assert_eq!(tried.len(), 4);
}

#[test]
//= docs/protocol.md#ro-1
fn a_role_that_nobody_wants_is_forgotten() {
    let (mut desk, _) = owned(5_000);
    let used = desk.facts.view.turn_of(&id(2), "job").unwrap();
    for n in 0..4 {
        assert!(desk.facts.view.role("job").is_some());
        let change = desk.amended(&id(n), |m| m.roles.clear());
        desk.decide(change);
    }
    assert_eq!(desk.facts.view.roles(), []);
    let change = desk.amended(&id(1), |m| m.roles.push(RoleWish::new("job")));
    desk.decide(change);
    desk.hear(50_000, None);
    desk.decide(desk.empty());
    assert!(desk.facts.view.turn_of(&id(1), "job").is_some_and(|turn| turn > used));
}

#[test]
//= docs/protocol.md#cl-5
fn own_turns_pass_on_beside_a_clients() {
    let (mut desk, owner) = owned(10_000);
    desk.decide(desk.amended(&id(owner), |record| {
        record.roles.push(RoleWish::new("lent"));
        record.extensions = vec![(WISH_MARKS, vec![0, 1])];
    }));
    desk.decide(Change {
        crashed: vec![crashed(owner, Verdict::Gone, Reason::Disconnected)],
        ..desk.empty()
    });
    assert_ne!(desk.owner("job"), id(owner));
    assert_eq!(desk.facts.view.role("lent").unwrap().owner, Owner::Blocked);
}
