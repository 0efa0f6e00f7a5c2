//! Tests that members with many jobs send only the changed part of their record.
//!
//! A member's *record* lists all its jobs, and is part of the replicated member list, the *view*.
//! Each run of a job updates it. The update travels as a *delta*. Its size must not grow with the
//! number of jobs, it must arrive without TCP streams, and all members must rebuild the same record
//! from it. T is the member timeout.

mod site;

use std::collections::BTreeMap;
use std::sync::Arc;

use gms_core::member::ClusterId;
use gms_core::protocol::message::FrameBody;
use gms_core::trace::StepKind;
use gms_core::{Event, View};
use gms_sim::{Look, Observer, invariants};

use crate::cluster::{T, plain};
use crate::*;
use site::Site;

fn bytes_of_a_run(jobs: u64) -> usize {
    let mut site = Site::start(jobs, 1);
    site.bytes = 0;
    site.run([jobs / 2].into_iter());
    site.bytes
}

#[test]
//= docs/protocol.md#wr-21
#[ignore = "slow, so .ci/run runs it"]
fn a_run_among_1000_jobs_moves_at_most_twice_the_bytes_of_one_among_10() {
    let [few, many] = [10, 1_000].map(bytes_of_a_run);
    assert!(many <= few * 2, "{many} bytes against {few}");
}

#[test]
//= docs/protocol.md#wr-22
#[ignore = "slow, so .ci/run runs it"]
fn a_host_without_streams_keeps_and_runs_many_jobs() {
    for &(jobs, owner) in short_or_full(&[(150, 0), (300, 1)][..], &[(150, 2), (1_000, 0), (1_000, 1)]) {
        let mut site = Site::start(jobs, owner);
        // The owner's fencing token for each job. It would change if the owner lost the job.
        let turns = site.turns_of(owner);
        site.without_streams = Some(owner);
        site.run(0..1);
        // These changes are long even as deltas.
        site.run(0..jobs);
        assert!(!turns.contains(&None) && site.turns_of(owner) == turns, "{jobs} jobs on m{owner}");
    }
}

/// A digest does not cover what records say, so this compares the views themselves.
#[derive(Debug, Default)]
struct SameRecords {
    views: BTreeMap<(ClusterId, u64), Arc<View>>,
    deltas: usize,
}

impl Observer for SameRecords {
    fn name(&self) -> &'static str {
        "deltas make the same records everywhere"
    }

    fn step(&mut self, look: Look<'_>, _: usize, kind: &StepKind<'_>) -> Result<(), String> {
        match kind {
            StepKind::Event(Event::ViewInstalled(change)) => {
                let view = &change.view;
                let first =
                    self.views.entry((view.cluster(), view.number())).or_insert_with(|| Arc::clone(view));
                if first != view {
                    return Err(format!("there are two views {}", view.id()));
                }
            }
            StepKind::SentFrame { frame, .. } => match &frame.body {
                FrameBody::ViewRequest { held } if held.0 == 0 => return Err("a delta did not fit".into()),
                FrameBody::RequestAccept { change, .. }
                    if change.updated.iter().any(|it| it.wire.is_empty()) =>
                {
                    self.deltas += 1;
                }
                _ => {}
            },
            _ if self.deltas == 0 && look.now > look.began + T * 10 => return Err("no delta was sent".into()),
            _ => {}
        }
        Ok(())
    }
}

#[test]
//= docs/protocol.md#wr-21
fn deltas_survive_bad_links_and_new_coordinators() {
    Sweep { fixed: 0..short_or_full(4, 100), percent: 3 }.run(|seed| {
        let mut observers = invariants::all();
        observers.push(Box::new(SameRecords::default()));
        let scenario = Scenario { roles: 30, rejoin: true, ..plain(seed, 4, 3) };
        let (mut world, mut rng) = (World::new(scenario, observers).unwrap(), Rng::with_seed(seed));
        world.pass(T * 2);
        // Only frames in datagrams are lost, repeated and reordered.
        let link = Link { loss: 0.05, duplicate: 0.2, reorder: 0.3, delay_mean: T / 200, ..Link::default() };
        world.inflict(Fault::Links { link });
        for _ in 0..12 {
            let coordinator =
                world.up().find(|it| it.view().is_some_and(|view| view.coordinator().id == it.member().id));
            let host = coordinator.filter(|_| rng.bool()).map_or_else(|| rng.usize(..4), |it| it.host());
            let faults = match rng.u8(..4) {
                0 => [Fault::Crash { host }, Fault::Start { host }],
                1 => [Fault::Stop { host }, Fault::Continue { host }],
                _ => [StreamMode::Hang, StreamMode::default()].map(|mode| Fault::Streams { host, mode }),
            };
            for (fault, longest) in faults.into_iter().zip([T * 2, T / 2]) {
                world.inflict(fault);
                world.pass(longest.mul_f64(rng.f64()));
            }
        }
        world.inflict(Fault::Heal);
        let owned = |world: &World| world.view(0).roles().iter().filter_map(|role| role.member()).count();
        world.wait(T * 30, |world| world.is_whole(4) && owned(world) == 30);
    });
}
