use super::*;
use crate::testing::{id, leave, view_of};
use std::sync::Arc;

#[test]
//= docs/protocol.md#vw-5
fn whoever_missed_a_few_changes_gets_them() {
    let first = Arc::new(view_of(5));
    let (second, a) = leave(&first, &[4]);
    let (third, b) = leave(&second, &[3]);
    let mut history = History::default();
    history.push(Some(a.clone()));
    history.push(Some(b.clone()));
    assert_eq!(history.since(first.id(), &third), Some(vec![a, b.clone()]));
    assert_eq!(history.since(second.id(), &third), Some(vec![b]));
    assert_eq!(history.since(ViewId::NONE, &third), None, "a joiner takes the whole view");
    assert!(history.has_let_go(id(3).short()) && !history.has_let_go(id(4).short()));
    history.push(None);
    assert_eq!(history.since(second.id(), &third), None, "what came before a gap is of no use");
}

#[test]
fn changes_share_records_with_the_view() {
    let first = Arc::new(view_of(2));
    let joining = |view: &View, n: u8| {
        let joined = vec![crate::testing::member(n).into()];
        let change = Change { joined, ..Change::empty(view, id(0)) };
        let next = Arc::new(view.apply(&change).unwrap());
        let digest = next.digest();
        (next, Decided { change, digest })
    };
    let (second, a) = joining(&first, 5);
    let (third, b) = joining(&second, 6);
    let mut history = History::default();
    history.push(Some(a));
    history.push(Some(b));
    let other = joining(&joining(&first, 5).0, 6).0;
    assert_eq!(other, third);
    history.share_records(&other);
    let joined = history.changes.iter().flat_map(|d| &d.change.joined);
    let shared = [&other.members()[2].member, &other.members()[3].member];
    assert!(joined.zip(shared).all(|(record, shared)| Arc::ptr_eq(record, shared)));
}

#[test]
fn large_records_shorten_the_history() {
    let view = view_of(2);
    let mut record = crate::testing::member(1);
    record.roles = vec![crate::roles::RoleWish::new("job"); 2_048];
    let change = Change { updated: vec![record.into()], ..Change::empty(&view, id(0)) };
    let mut history = History::default();
    (0..16).for_each(|_| history.push(Some(Decided { change: change.clone(), digest: view.digest() })));
    assert_eq!(history.changes.len(), 10);
}
