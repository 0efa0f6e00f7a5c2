//! Helpers for the unit tests of the invariants.
//!
//! A correct cluster never breaks an invariant. So these tests form a small cluster, forge an event
//! that never happened in it, and expect the invariant to object. Most forge a new *view* (member
//! list) that removes the last member.

use std::sync::Arc;
use std::time::Duration;

use gms_core::event::{Removed, Subject, ViewChange};
use gms_core::evidence::{Evidence, Reason, Verdict};
use gms_core::view::{Change, Crashed};
use gms_core::{Event, MemberId, View};

use crate::scenario::Scenario;
use crate::world::World;

/// The member timeout of the test clusters.
pub(super) const T: Duration = Duration::from_secs(1);

/// A scenario without faults. Up to three of its members are seeds, which vote.
pub(super) fn scenario(members: usize) -> Scenario {
    Scenario { members, seeds: members.min(3), member_timeout: T, ..Scenario::default() }
}

/// A cluster of `members` that has run without faults for 6 T.
pub(super) fn formed(members: usize) -> World {
    let mut world = World::new(scenario(members), Vec::new()).unwrap();
    world.run_for(T * 6);
    world
}

/// The view of the first process.
pub(super) fn view(world: &World) -> Arc<View> {
    Arc::clone(world.processes()[0].view().unwrap())
}

/// The id of a process.
pub(super) fn id(world: &World, process: usize) -> MemberId {
    world.processes()[process].member().id
}

/// The reasons for removing the last process, as the first found them by probing it. For the
/// verdict `Silent`, all others have voted for the removal.
pub(super) fn evidence(world: &World, verdict: Verdict) -> Evidence {
    let last = world.processes().len() - 1;
    let removal_votes =
        if verdict == Verdict::Silent { (0..last).map(|p| id(world, p)).collect() } else { Vec::new() };
    Evidence {
        checker: id(world, 0),
        reason: Reason::Silent,
        accusations: Vec::new(),
        more_accusations: 0,
        silent_for: T * 3 / 2,
        check_took: T / 4,
        requests_sent: 4,
        probe: None,
        verifiers: Vec::new(),
        verdict,
        removal_votes,
    }
}

/// The change that removes the last process as crashed.
pub(super) fn removal(world: &World, evidence: Evidence) -> Change {
    let member = id(world, world.processes().len() - 1);
    let crashed = vec![Crashed { member, evidence: Arc::new(evidence) }];
    Change { crashed, ..Change::empty(&view(world), id(world, 0)) }
}

/// The event for installing the view that results from applying `change` to `base`.
pub(super) fn installed(base: &View, change: &Change) -> Event {
    let subject = |id: &MemberId| Subject { id: *id, name: base.name_of(id) };
    let removed = |c: &Crashed| Removed { member: subject(&c.member), evidence: Arc::clone(&c.evidence) };
    Event::ViewInstalled(Arc::new(ViewChange {
        view: Arc::new(base.apply(change).unwrap()),
        joined: change.joined.iter().map(|member| Subject::from(&**member)).collect(),
        left: change.left.iter().map(subject).collect(),
        crashed: change.crashed.iter().map(removed).collect(),
        expelled: Vec::new(),
        gone: Vec::new(),
    }))
}

/// The event of a view that a process installed as its first.
pub(super) fn first(view: &Arc<View>) -> Event {
    let (view, (joined, left, crashed, expelled, gone)) = (Arc::clone(view), Default::default());
    Event::ViewInstalled(Arc::new(ViewChange { view, joined, left, crashed, expelled, gone }))
}

/// Asserts that the invariant failed, with `words` in its message.
#[track_caller]
pub(super) fn assert_breaks(judged: Result<(), String>, words: &str) {
    assert!(judged.as_ref().is_err_and(|error| error.contains(words)), "{judged:?} lacks {words:?}");
}
