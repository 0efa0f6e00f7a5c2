//! Smoke tests of the simulator itself.
//!
//! A crash takes effect, the recovery phase ("healing") starts no extra process, and a caller can
//! interrupt a large run promptly.

use std::ops::ControlFlow;

use gms_sim::Start;
use gms_sim::run::Spectator;

use crate::*;

/// Five members run for 30 s, and one crashes after 2 s. Each survivor must drop it from its member
/// list (view).
#[test]
fn a_crashed_member_is_out_of_all_views() {
    let faults = vec![at(2, Fault::Crash { host: 3 })];
    let outcome = run(scenario(5, 30, faults));
    assert!(outcome.world.is_in_one_view(4), "{:?}", outcome.metrics);
    assert_eq!(outcome.metrics.detections.len(), 4);
}

/// The list of voters (seeds) names three hosts, but only two ever run a member. Healing restarts
/// dead voters, and must not take the third host for one.
#[test]
fn healing_starts_no_process_where_none_ever_ran() {
    let scenario = Scenario { heal_for: seconds(30), ..scenario(2, 1, Vec::new()) };
    assert!(scenario.seeds > scenario.members);
    assert_eq!(run(scenario).world.processes().len(), 2);
}

/// A run calls its progress callback (`Spectator`) every `EVENTS_PER_LOOK` events, even if
/// simulated time hardly moves. So Ctrl-C works while 400 members start.
#[test]
fn a_large_world_can_be_left_within_a_simulated_second() {
    /// Counts its calls, and ends the run at the second.
    struct Impatient(u32);
    impl Spectator for Impatient {
        fn passes(&mut self, _: &World) -> ControlFlow<()> {
            self.0 += 1;
            if self.0 < 2 { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        }
    }
    let scenario = Scenario { members: 400, start: Start::Together, ..Scenario::default() };
    let outcome = run::run_watched(scenario, &mut Impatient(0)).unwrap();
    assert_eq!(outcome.events, 2 * run::EVENTS_PER_LOOK);
}
