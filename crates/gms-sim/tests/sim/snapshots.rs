//! Tests what becomes of a scheduled run that falls due during a power cut.
//!
//! The restarted voters restore the schedule from their snapshots. With the option for
//! durable schedules, a majority has synced those to disk, so the run starts late. With too few
//! reliable snapshots, they can't know whether it ran, and must report that period as a *gap*.

use gms_core::roles::Progress;

use crate::clients::{job_progress, keeps};
use crate::*;

/// The job's period. The members start at a full hour, about 2 s before time 0. So the *slots*
/// (scheduled times) come at about 18 s and 38 s.
const EVERY: Duration = Duration::from_secs(20);

/// The job runs once, and `down` lose their power from 28 s to 44 s.
fn outage(down: &[usize], mut faults: Vec<Step>) -> Outcome {
    faults.extend([keeps(0, 0, Takes::Job), at(0, Fault::Reschedule { host: 0, every: EVERY })]);
    for &host in down {
        faults.extend([Fault::Down { host }, Fault::Crash { host }].map(|fault| at(28, fault)));
        faults.extend([Fault::Up { host }, Fault::Start { host }].map(|fault| at(44, fault)));
    }
    faults.sort_by_key(|step| step.at);
    run(quick(3, 56, faults))
}

fn disks(is_durable: bool) -> Vec<Step> {
    let sync = Duration::from_millis(5);
    let of = |host| [Fault::StateDir { host, sync }, Fault::DurableSchedules { host, on: is_durable }];
    (0..3).flat_map(of).map(|fault| at(0, fault)).collect()
}

/// How many slots have run, how many are missed, and whether there is a gap.
fn account(outcome: &Outcome) -> (u64, u64, bool) {
    let Progress { finished, interrupted, running, missed, gap, .. } = job_progress(&outcome.world);
    (finished + interrupted + u64::from(running.is_some()), missed, gap.is_some())
}

#[test]
//= docs/protocol.md#sc-9
fn a_durable_job_runs_late_after_a_power_cut() {
    let lost = at(30, Fault::LoseStateDir { host: 1 });
    let full = (0..3).map(|host| at(10, Fault::FullDisk { host, on: true })).collect();
    for trouble in sample([vec![], vec![lost], full]) {
        assert_eq!(account(&outage(&[0, 1, 2], [disks(true), trouble].concat())), (2, 0, false));
    }
}

#[test]
//= docs/protocol.md#sc-8
fn a_minority_of_snapshots_shows_the_gap() {
    let lost = [0, 1].map(|host| at(30, Fault::LoseStateDir { host })).into();
    for (down, faults) in sample([
        (&[0, 1][..], vec![]),
        (&[0, 1, 2], disks(false)),
        (&[0, 1, 2], [disks(true), lost].concat()),
    ]) {
        assert_eq!(account(&outage(down, faults)), (1, 0, true), "{down:?}");
    }
}
