//! Scripts in which clients compete for one role.

use std::time::Duration;

use gms_sim::{Fault, Scenario, Step, Takes};

const T: Duration = Duration::from_secs(1);

/// A client of m3 gets the role, one of m4 waits, and then these happen, each after so many milliseconds.
fn rivals(seed: u64, hold: Option<Duration>, troubles: &[(u64, Fault)]) -> Scenario {
    let client = |at, host| Step { at, fault: Fault::Client { host, takes: Takes::Role, hold } };
    let mut faults = vec![client(Duration::ZERO, 3), client(T * 2, 4)];
    let at = |millis: u64| T * 3 + Duration::from_millis(millis + seed * 37 % 250);
    faults.extend(troubles.iter().map(|(millis, fault)| Step { at: at(*millis), fault: fault.clone() }));
    Scenario { seed, member_timeout: T, run_for: T * 8, faults, ..Scenario::default() }
}

pub(crate) fn member_crashes(seed: u64) -> Scenario {
    rivals(seed, None, &[(0, Fault::Crash { host: 3 })])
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
    let starts = [1, 3, 4, 4].map(|host| Step { at: Duration::ZERO, fault: client(host) });
    let restarts =
        [0, 1, 2].map(|host| Step { at: T * 24, fault: Fault::Restart { host, elsewhere: false } });
    let faults = starts.into_iter().chain(restarts).collect();
    Scenario { seed, member_timeout: T, run_for: T * 32, faults, ..Scenario::default() }
}

/// The host that is coordinator and owner has its clock nine hours ahead.
pub(crate) fn clock_is_ahead(seed: u64) -> Scenario {
    let faults = vec![
        Step { at: Duration::ZERO, fault: Fault::Client { host: 0, takes: Takes::Job, hold: None } },
        Step { at: T * 3, fault: Fault::JumpWallClock { host: 0, seconds: 9.0 * 3_600.0 } },
    ];
    Scenario { seed, member_timeout: T, run_for: T * 10, faults, ..Scenario::default() }
}
