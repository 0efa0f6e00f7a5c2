//! Deltas whose base a member lacks.

use super::*;

/// A change in which m2 gets this version, and many requests whose names begin with `prefix`.
fn role_requests(view: &View, version: u32, prefix: &str) -> Change {
    let roles = (10..60).map(|n| RoleRequest::new(format!("{prefix}{n}"))).collect();
    let record = Member { version, roles, ..view.member(&id(2)).unwrap().clone() };
    Change { updated: vec![record.into()], ..Change::empty(view, id(0)) }
}

fn sent(node: &mut Node) -> Vec<(Timestamp, SocketAddr, FrameBody)> {
    frames(drain(node).into_iter().map(|output| (node.now, output)).collect())
}

#[test]
//= docs/protocol.md#wr-21
fn a_request_that_overtakes_its_base_waits_for_it() {
    let (mut node, view) = member_of_three(0);
    drain(&mut node);
    let first = role_requests(&view, 1, "a");
    let next = view.apply(&first).unwrap();
    let delta = next.shorten(&role_requests(&next, 2, "a")).updated.remove(0);
    assert!(delta.is_delta());
    let request = FrameBody::Request(ChangeRequest::Update(Arc::clone(&delta)));
    node.step(at(1_010), frame(2, 0, &next, 2, request));
    node.step(at(1_010), frame(1, 0, &next, 2, install(first)));
    let mut sent = sent(&mut node).into_iter();
    let proposed = sent.find_map(pick!((_, _, FrameBody::RequestAccept { change, .. }) => change.updated));
    assert_eq!(proposed, Some(vec![delta]));
}

#[test]
//= docs/protocol.md#wr-21
fn a_member_with_a_wrong_base_takes_a_whole_view() {
    let (mut node, view) = member_of_three(1);
    reply(&mut node, 1_000, frame(0, 1, &view, 1, install(role_requests(&view, 1, "b"))));
    let base = view.apply(&role_requests(&view, 1, "a")).unwrap();
    let change = role_requests(&base, 2, "a");
    let proposal = FrameBody::RequestAccept { ballot: ROUND_ZERO, change: base.shorten(&change) };
    node.step(at(1_010), frame(0, 1, &base, 2, proposal));
    assert!(!drain(&mut node).iter().any(|output| matches!(output, Output::SendStream { .. })), "it voted");
    let next = base.apply(&change).unwrap();
    node.step(at(1_010), frame(0, 1, &next, 3, install(base.shorten(&change))));
    assert!(sent(&mut node).contains(&(at(1_010), addr(0), FrameBody::ViewRequest { held: ViewId::NONE })));
    assert_eq!(node.view().unwrap().id(), base.id());
    node.step(at(1_010), frame(0, 1, &next, 4, whole(&next)));
    assert_eq!(**node.view().unwrap(), next);
}
