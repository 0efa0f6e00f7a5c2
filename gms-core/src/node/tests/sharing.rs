//! Nodes of one process hold one copy of a view.

use super::*;

#[test]
fn only_an_equal_view_is_shared() {
    let now = Timestamp::from_millis(1);
    let node = |n, config| {
        let mut node = Node::new(config, member(n), Past::default(), 1, now).expect("a valid configuration");
        node.step(now, Input::Timeout);
        node
    };
    let mut founder = node(0, lone_config());
    let own = Arc::clone(founder.view().expect("it founded a cluster"));
    let equal = Arc::new(View::clone(&own));
    assert!(founder.share_view(&equal));
    assert!(founder.view().is_some_and(|view| Arc::ptr_eq(view, &equal)));
    let change = Change::empty(&own, own.coordinator().id);
    let later = Arc::new(own.apply(&change).expect("its own change"));
    assert!(!founder.share_view(&later));
    assert!(founder.view().is_some_and(|view| Arc::ptr_eq(view, &equal)));
    let mut joiner = node(1, Config { seeds: seeds_of(2), ..Config::new("test") });
    assert!(!joiner.share_view(&equal), "it is in no view");
}
