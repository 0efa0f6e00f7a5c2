//! Scenarios that expose deliberate bugs in the rules for clients and scheduled jobs.
//!
//! A client is a program that takes a distributed lock (*role*) through a member. These scenarios
//! interrupt its *turn* as the lock's owner. `cases.rs` pairs each scenario with its bug.
//!
//! The member on host 3 is called m3. m0 to m2 are the *seeds*, which vote, while `seed` is a
//! random seed. T is the member timeout.

use super::scripts::T;
use crate::clients::keeps;
use crate::*;

/// A client of m3 gets the role, and a client of m4 waits. Then `troubles` happen, each after its
/// delay in milliseconds.
fn rivals(seed: u64, hold: Option<Duration>, troubles: &[(u64, Fault)]) -> Scenario {
    let client = |at, host| Step { at, fault: Fault::Client { host, takes: Takes::Role, hold } };
    let mut faults = vec![client(Duration::ZERO, 3), client(T * 2, 4)];
    let at = |millis: u64| T * 3 + Duration::from_millis(millis + seed * 37 % 250);
    faults.extend(troubles.iter().map(|(millis, fault)| Step { at: at(*millis), fault: fault.clone() }));
    Scenario { seed, ..quick(5, 8, faults) }
}

pub(crate) fn member_crashes(seed: u64) -> Scenario {
    rivals(seed, None, &[(0, Fault::Crash { host: 3 })])
}

/// The first client loses its member, and releases its turn by presenting the turn's secret. Then
/// the next owner loses its member, and keeps working.
pub(crate) fn member_restarts_and_the_next_crashes(seed: u64) -> Scenario {
    let third = Fault::Client { host: 1, takes: Takes::Role, hold: None };
    let crashes = [3, 4].map(|host| (2_500, Fault::Crash { host }));
    rivals(seed, None, &[[(0, restart(3)), (2_000, third)], crashes].concat())
}

pub(crate) fn member_leaves(seed: u64) -> Scenario {
    rivals(seed, None, &[(0, Fault::Leave { host: 3 })])
}

pub(crate) fn member_is_cut_off(seed: u64) -> Scenario {
    rivals(seed, None, &[(0, Fault::Down { host: 3 })])
}

pub(crate) fn connection_breaks(seed: u64) -> Scenario {
    rivals(seed, None, &[(0, Fault::CutClients { host: 3, span: T * 2 })])
}

pub(crate) fn answers_are_late(seed: u64) -> Scenario {
    rivals(seed, None, &[(0, Fault::DelayClients { host: 3, by: T * 3 / 4 }), (700, Fault::Down { host: 3 })])
}

pub(crate) fn turns_are_short(seed: u64) -> Scenario {
    rivals(seed, Some(T / 5), &[])
}

/// Four clients share a scheduled job. Their turns end in mid-run, and at last all seeds restart.
pub(crate) fn job_moves(seed: u64) -> Scenario {
    let client = |host| Fault::Client { host, takes: Takes::Job, hold: Some(T * 4) };
    let starts = [1, 3, 4, 4].map(|host| at(0, client(host)));
    let faults = starts.into_iter().chain([0, 1, 2].map(|host| at(24, restart(host)))).collect();
    Scenario { seed, ..quick(5, 32, faults) }
}

/// The host that both leads the cluster and owns the job has its clock nine hours ahead.
pub(crate) fn clock_is_ahead(seed: u64) -> Scenario {
    let ahead = at(3, Fault::JumpWallClock { host: 0, seconds: 9.0 * 3_600.0 });
    Scenario { seed, ..quick(5, 10, vec![keeps(0, 0, Takes::Job), ahead]) }
}

fn job_with(seed: u64, faults: impl IntoIterator<Item = (Duration, Fault)>) -> Scenario {
    let steps = faults.into_iter().map(|(at, fault)| Step { at, fault });
    Scenario { seed, ..quick(3, 26, [keeps(0, 0, Takes::Job)].into_iter().chain(steps).collect()) }
}

/// m2 is cut off before a scheduled run, and returns as the seeds that ran it restart. Only its
/// outdated snapshot of the schedule is left.
pub(crate) fn a_stale_snapshot_is_left(seed: u64) -> Scenario {
    let restarts = [0, 1].map(|host| (T * 12, restart(host)));
    let cut = [
        (Duration::ZERO, Fault::Reschedule { host: 0, every: T * 10 }),
        (T * 5, Fault::Down { host: 2 }),
        (T * 12, Fault::Up { host: 2 }),
    ];
    job_with(seed, cut.into_iter().chain(restarts))
}

/// Runs must wait for slow disks to sync them. All hosts restart soon after a slot.
pub(crate) fn power_fails_before_sync(seed: u64) -> Scenario {
    let disk = |host| [Fault::StateDir { host, sync: T * 3 / 2 }, Fault::DurableSchedules { host, on: true }];
    let setup = (0..3).flat_map(disk).chain([Fault::Reschedule { host: 0, every: T * 10 }]);
    let at = T * 8 + T * (seed % 8) as u32 / 4;
    let restarts = (0..3).map(|host| (at, restart(host)));
    job_with(seed, setup.map(|fault| (Duration::ZERO, fault)).chain(restarts))
}

/// m2 is cut off. m0 starts a run with the vote of m1, and dies before m1 learns the decision.
pub(crate) fn only_a_vote_is_left(seed: u64) -> Scenario {
    let (every, at) = (T * 10, T * (77 + seed as u32 % 7) / 10);
    let faults = [
        (Duration::ZERO, Fault::Reschedule { host: 0, every }),
        (T * 3, Fault::Down { host: 2 }),
        (T * 6, Fault::Link { from: 1, to: 0, link: delayed(T / 4) }),
        // A cut would stop the vote too.
        (at, Fault::Link { from: 0, to: 1, link: delayed(T * 30) }),
        (at + T / 2, Fault::Crash { host: 0 }),
        (at + T / 2, Fault::Up { host: 2 }),
        (at + T, Fault::Client { host: 1, takes: Takes::Job, hold: None }),
        (at + T, Fault::Reschedule { host: 1, every }),
    ];
    job_with(seed, faults)
}
