use crate::testing::*;

use super::*;

/// Lets `count` times twenty numbers of m1 pass, of which every `nth` arrives. Returns the next number.
fn windows(facts: &mut Facts, from: u64, count: u64, nth: u64) -> u64 {
    let next = from + count * 20;
    let arrived = (from..next).filter(|number| (number - from + 1).is_multiple_of(nth));
    arrived.for_each(|number| facts.hears(number, 1, number));
    next
}

fn told(peers: &mut Peers, facts: &Facts) -> Vec<(&'static str, f32)> {
    let mut out = Outbox::default();
    peers.watch_links(facts, &mut out);
    let event = |action| match action {
        Action::Output(Output::Event(Event::LinkDegraded(report))) => {
            assert_eq!(report.member.id, id(1));
            ("degraded", report.loss_in)
        }
        Action::Output(Output::Event(Event::LinkRecovered(report))) => ("recovered", report.loss_in),
        other => panic!("{other:?}"),
    };
    out.drain().into_iter().map(event).collect()
}

#[test]
fn a_bad_link_and_its_recovery_are_reported() {
    let mut facts = Facts::of(view_of(3), 0);
    let mut peers = Peers::default();
    let next = windows(&mut facts, 1, 2, 1);
    assert_eq!(told(&mut peers, &facts), []);
    let next = windows(&mut facts, next, 2, 2);
    assert_eq!(told(&mut peers, &facts), [("degraded", 0.5)]);
    assert_eq!(told(&mut peers, &facts), []);
    windows(&mut facts, next, 3, 1);
    assert_eq!(told(&mut peers, &facts), [("recovered", 0.0)]);
    assert_eq!(told(&mut peers, &facts), []);
}

#[test]
fn a_bad_link_is_reported_for_one_reason() {
    let mut facts = Facts::of(view_of(3), 0);
    let (mut peers, mut out) = (Peers::default(), Outbox::default());
    peers.clear(id(1), facts.now, false);
    peers.of_mut(id(1)).clearing.as_mut().expect("it was cleared").is_degraded = true;
    let next = windows(&mut facts, 1, 2, 2);
    peers.watch_links(&facts, &mut out);
    assert!(peers.of(&id(1)).is_link_degraded);
    windows(&mut facts, next, 3, 1);
    peers.watch_links(&facts, &mut out);
    assert!(!peers.of(&id(1)).is_link_degraded);
    assert_eq!(out.drain(), []);
}

#[test]
//= docs/protocol.md#fd-20
fn a_link_that_gets_worse_is_reported_once() {
    let mut test = crate::health::testing::Fixture::new(5, 2);
    for _ in 0..40 {
        test.loses(3);
        test.hears(3);
    }
    test.with(|h, s, out| h.watch_links(s, out));
    assert_eq!(test.lines_with("link"), ["0 ! link to m3 bad"]);
    test.until_suspected(3, &[0, 1, 4]);
    test.with(|h, s, out| h.handle_final_check_passed(s, id(0), id(3), out));
    assert_eq!(test.lines_with("link"), Vec::<String>::new());
}
