use super::*;
use crate::testing::*;

/// The report on `total` seeds, if these are not reachable.
fn report(total: usize, unreachable: &[u8]) -> QuorumReport {
    QuorumReport {
        seeds_reachable: total - unreachable.len(),
        seeds_needed: total / 2 + 1,
        seeds_total: total,
        unreachable: unreachable.iter().map(|n| seed(*n)).collect(),
    }
}

#[test]
//= docs/protocol.md#vw-16
fn the_majority_is_lost_after_r_without_contact() {
    let mut facts = Facts::of(view_of(4), 3);
    let mut watch = QuorumWatch::default();
    facts.hears(1_000, 1, 1);
    facts.hears(2_000, 2, 1);
    assert_eq!(watch.update(facts.at(1_250), None), None, "m0 is counted for R from the view on");
    assert_eq!(watch.update(facts.at(1_251), None), None, "3 of 4");
    assert_eq!(watch.update(facts.at(2_250), None), None);
    let lost = Event::QuorumLost(report(4, &[0, 1]));
    assert_eq!(watch.update(facts.at(2_251), None), Some(lost));
    assert_eq!(watch.update(facts.at(2_300), None), None, "it is said once");
    facts.hears(2_400, 1, 2);
    let regained = Event::QuorumRegained(report(4, &[0]));
    assert_eq!(watch.update(facts.at(2_400), None), Some(regained));
    assert_eq!(watch.update(facts.at(2_500), None), None);
}

#[test]
//= docs/protocol.md#vw-16
fn a_coordinator_without_votes_has_no_majority() {
    let mut facts = Facts::of(view_of(4), 0);
    let mut watch = QuorumWatch::default();
    (1..4).for_each(|n| facts.hears(900, n, 1));
    let stuck = [id(2), id(3)];
    let lost = Event::QuorumLost(report(4, &[2, 3]));
    assert_eq!(watch.update(facts.at(1_000), Some(&stuck)), Some(lost));
    let regained = Event::QuorumRegained(report(4, &[]));
    assert_eq!(watch.update(facts.at(1_100), None), Some(regained));
}

#[test]
//= docs/protocol.md#vw-16
//= docs/protocol.md#st-2
fn a_vacant_seat_is_unreachable() {
    let (view, _) = leave(&view_of(5), &[1, 3]);
    let mut facts = Facts::of(View::clone(&view), 0);
    let mut watch = QuorumWatch::default();
    facts.hears(1_000, 2, 1);
    assert_eq!(watch.update(facts.at(1_250), None), None, "3 of 5");
    assert_eq!(super::report(&facts, |_| false), report(5, &[1, 3]));
    assert_eq!(super::report(&facts, |m| *m == id(2)), report(5, &[1, 2, 3]), "a suspect is no help");
    let lost = Event::QuorumLost(report(5, &[1, 3, 4]));
    assert_eq!(watch.update(facts.at(1_251), None), Some(lost), "m4 was never heard");
}

#[test]
//= docs/protocol.md#vw-16
fn members_without_a_seat_do_not_count() {
    let mut facts = Facts::of(view_with(6, 3, timing()), 5);
    let mut watch = QuorumWatch::default();
    (3..5).for_each(|n| facts.hears(2_000, n, 1));
    facts.hears(2_000, 0, 1);
    assert_eq!(watch.update(facts.at(2_100), None), Some(Event::QuorumLost(report(3, &[1, 2]))));
    facts.hears(2_200, 2, 1);
    assert_eq!(watch.update(facts.at(2_200), None), Some(Event::QuorumRegained(report(3, &[1]))));
}

/// A member without contact may hear the others all the same.
#[test]
fn isolated_seeds_are_heard_too() {
    let mut facts = Facts::of(view_of(3), 0);
    let span = Duration::from_millis(400);
    assert!(!hears_majority(facts.at(100), span));
    let mut header = header(1, 0, &facts.view, 1);
    header.flags.isolated = true;
    facts.contacts.hear(&header, at(200));
    assert!(hears_majority(facts.at(600), span));
    assert!(!hears_majority(facts.at(601), span));
}
