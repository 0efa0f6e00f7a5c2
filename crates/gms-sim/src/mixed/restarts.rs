//! Generates random scenarios in which a scheduled job must survive the loss of its cluster.
//!
//! When most voters restart, they bootstrap a new cluster. It restores the job's progress from the
//! snapshots that members keep in memory or in a state directory. With *durable schedules*, a run
//! starts only after a majority has synced it to disk.
//!
//! These scenarios force one bootstrap after another, with power cuts, restarts, and lost or full
//! disks.

use std::time::Duration;

use fastrand::Rng;
use gms_core::wire::WireVersions;

use crate::client::Takes;
use crate::network::Host;
use crate::scenario::{Fault, Scenario, WIRE_MIN};

use super::site::Site;
use super::{empty_day, member_timeout};

/// Generates the restart scenario for a random seed.
///
/// Of four consecutive values of `seed`, one has no state directories, one has them, and two also
/// have durable schedules.
pub fn restarts(seed: u64) -> Scenario {
    let mut rng = Rng::with_seed(seed ^ 0x7265_7374_6172_7473);
    let (seeds, t) = ([3, 3, 3, 3, 5, 1, 2][rng.usize(0..7)], member_timeout(seed));
    let members = seeds + rng.usize(0..=1);
    let mut scenario = Scenario { members, seeds, run_for: t * 40, ..empty_day(seed, t) };
    let site = &mut Site { scenario: &mut scenario, rng };
    let (has_disks, is_durable) = (!seed.is_multiple_of(4), seed % 4 >= 2);
    for host in 0..site.scenario.members {
        site.push(Duration::ZERO, Fault::Client { host, takes: Takes::Job, hold: None });
        if has_disks {
            let sync = if site.rng.bool() { site.up_to(1) } else { Duration::from_millis(5) };
            site.push(Duration::ZERO, Fault::StateDir { host, sync });
        }
        if is_durable {
            site.push(Duration::ZERO, Fault::DurableSchedules { host, on: true });
        }
    }
    let mut at = t * 2;
    while at < t * 36 {
        at += site.up_to(8);
        at = match site.rng.u32(0..12) {
            0..=1 => cut_in_turn(site, at),
            2 if has_disks => spoil_disk(site, at),
            3 if is_durable => change_setting(site, at),
            _ => lose_hosts(site, at),
        };
    }
    super::finish(scenario)
}

/// Most or all hosts lose their power or their process, at slightly different times.
///
/// Like the functions below, it returns the time from which the next fault may follow.
fn lose_hosts(site: &mut Site<'_>, at: Duration) -> Duration {
    let (is_power_cut, spared) = (site.rng.bool(), site.rng.bool().then(|| site.host()));
    let mut ends = at;
    for host in (0..site.scenario.members).filter(|host| Some(*host) != spared) {
        let lost = if site.rng.bool() { at } else { at + site.up_to(2) };
        let longest = if site.rng.u32(0..8) == 0 { 16 } else { 3 };
        let back = lost + site.up_to(longest);
        if is_power_cut {
            site.push(lost, Fault::Down { host });
            site.push(back, Fault::Up { host });
        }
        site.push(lost, Fault::Crash { host });
        if site.rng.u32(0..10) == 0 {
            site.push(lost, Fault::LoseStateDir { host });
        }
        site.push(back, Fault::Start { host });
        ends = ends.max(back);
    }
    ends
}

/// One seed reconnects just as another is cut off, which forces a bootstrap without any restart.
fn cut_in_turn(site: &mut Site<'_>, at: Duration) -> Duration {
    let first: Host = site.rng.usize(0..site.scenario.seeds);
    let second = (first + site.rng.usize(1..=2)) % site.scenario.seeds;
    let changes = at + site.scenario.member_timeout * 2 + site.up_to(2);
    let (cut, ends) = (changes + site.up_to(1) / 4, changes + site.scenario.member_timeout + site.up_to(6));
    site.push(at, Fault::Down { host: first });
    site.push(changes, Fault::Up { host: first });
    site.push(cut, Fault::Down { host: second });
    site.push(ends, Fault::Up { host: second });
    ends
}

/// A disk is full for a while, and may have lost the space that was reserved. Other trouble goes on
/// meanwhile.
fn spoil_disk(site: &mut Site<'_>, at: Duration) -> Duration {
    let (host, ends) = (site.host(), (at + site.up_to(15)).min(site.scenario.run_for));
    site.push(at, Fault::FullDisk { host, on: true });
    site.push(ends, Fault::FullDisk { host, on: false });
    if site.rng.bool() {
        site.push(at, Fault::LoseStateDir { host });
        site.push(at, Fault::Restart { host, elsewhere: false });
    }
    at
}

/// One host limits the wire version for a while, or durability is turned off host by host. Old
/// snapshots must not count after the latter.
fn change_setting(site: &mut Site<'_>, mut at: Duration) -> Duration {
    if site.rng.bool() {
        let (host, ends) = (site.host(), (at + site.up_to(8)).min(site.scenario.run_for));
        site.push(at, Fault::LimitWire { host, version: WIRE_MIN });
        site.push(ends, Fault::LimitWire { host, version: WireVersions::of_this_build().newest.0 });
        return ends;
    }
    for host in 0..site.scenario.seeds {
        at += site.up_to(3);
        site.push(at, Fault::DurableSchedules { host, on: false });
        site.push(at, Fault::Restart { host, elsewhere: false });
    }
    at
}
