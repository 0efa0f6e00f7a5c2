//! Tests members that stay *sick*: their watchdog reports that the application hangs.
//!
//! A sick member still answers, but counts as silent, so it is normally removed. A sick *seed*
//! (voting member) must still vote to remove dead members. It stays in the *view* (member list) if
//! the other seeds are no majority without it.

use crate::*;

#[test]
//= docs/protocol.md#st-4
fn a_sick_seed_votes_for_the_removal_of_a_dead_one() {
    let sick = at(10, Fault::Sick { host: 1, sick: true });
    let down = |host| at(10, Fault::Down { host });
    let outcome = run(Scenario { rejoin: false, ..scenario(5, 120, vec![sick, down(2), down(3)]) });
    let report = Report::new(&outcome);
    let last = outcome.world.processes()[0].view().expect("in a view");
    assert_eq!((last.len(), report.removals), (3, 2), "{report}");
    assert!(report.views <= 3, "{report}");
}

#[test]
//= docs/protocol.md#st-4
fn a_sick_member_that_nobody_can_remove_stays() {
    // Host 0 is the only seed, so no other member can vote it out.
    let faults = vec![at(10, Fault::Sick { host: 0, sick: true })];
    let outcome = run(Scenario { seeds: 1, ..scenario(2, 200, faults) });
    let report = Report::new(&outcome);
    let last = outcome.world.processes()[1].view().expect("in a view");
    assert_eq!((last.len(), report.views, report.removals), (2, 0, 0), "{report}");
}
