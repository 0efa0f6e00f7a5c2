//! Generates random scenarios in which operators maintain a small cluster during outages.
//!
//! Each scenario, called a *day*, has one theme: a new list of voters, a rolling upgrade, a changed
//! job schedule, unequal settings, or wrong wall clocks. On most days, hosts also lose their
//! network and processes restart meanwhile.
//!
//! The word *seed* has two meanings here. `seed` is the random seed, while the *seeds* of a cluster
//! are its voting members.

use std::time::Duration;

use fastrand::Rng;
use gms_core::wire::WireVersions;

use crate::client::Takes;
use crate::network::Host;
use crate::scenario::{Fault, Scenario, Step, WIRE_MIN};

use super::day::Day;
use super::site::Site;
use super::{empty_day, member_timeout, recipients};

/// The member timeout of `--profile wan`. It is longer than the default, so voters that restart
/// with the default don't wait long enough for the old leases to end.
const LONG_TIMEOUT: Duration = Duration::from_secs(15);
/// How far a wall clock may be behind, in seconds. A run starts an hour after the Unix epoch, so
/// this must be less than an hour.
const CLOCK_BEHIND_MAX: f64 = 3_000.0;
const CLOCK_AHEAD_MAX: f64 = 12.0 * 3_600.0;

/// Generates the maintenance scenario for a random seed.
///
/// `seed % 5` picks the theme: a new list of voters, an upgrade, a changed schedule, members with
/// different settings, or wrong wall clocks.
pub fn maintenance(seed: u64) -> Scenario {
    let mut rng = Rng::with_seed(seed ^ 0x7570_6b65_6570_0000);
    let (work, seeds, t): (fn(&mut Site<'_>), _, _) = match seed % 5 {
        0 => (move_seeds, 3, member_timeout(seed)),
        1 => (upgrade, [1, 3][rng.usize(0..2)], member_timeout(seed)),
        2 => (change_schedule, 3, member_timeout(seed)),
        3 => (vary_settings, 3, LONG_TIMEOUT),
        _ => (set_clocks, [3, 5][rng.usize(0..2)], member_timeout(seed)),
    };
    let (members, roles) = (rng.usize(seeds.max(3)..=6), rng.u16(1..=2));
    let (run_for, heartbeat_recipients) = (t * 20, recipients(seed));
    let mut scenario =
        Scenario { members, seeds, roles, run_for, heartbeat_recipients, ..empty_day(seed, t) };
    let mut day = Day::new(&scenario, rng.fork());
    match rng.u32(0..4) {
        // Each pair is a weight and a family of faults.
        0 => {}
        1 => day.draw(&[(4, Day::outage), (1, Day::process), (1, Day::cuts)]),
        _ => day.draw(&[(1, Day::outage)]),
    }
    scenario.faults = day.faults;
    let site = &mut Site { scenario: &mut scenario, rng };
    work(site);
    change_addresses(site);
    super::finish(scenario)
}

/// A day of unequal settings without disks, on which all voters may forget the member timeout.
pub(super) fn forgotten_timeout(seed: u64) -> Scenario {
    let mut day = Scenario { seed, roles: 0, ..maintenance(seed / 6 * 5 + 3) };
    day.faults.retain(|step| !matches!(step.fault, Fault::StateDir { .. }));
    // The last phases need the right timeout again.
    let restart = |host| Step { at: day.run_for, fault: Fault::Restart { host, elsewhere: false } };
    let restarts = Vec::from_iter((0..day.hosts()).map(restart));
    day.faults.extend(restarts);
    day
}

/// Plans a rolling change: returns all hosts in a random order, at increasing times from `at` on.
fn host_by_host(site: &mut Site<'_>, mut at: Duration) -> Vec<(Duration, Host)> {
    let mut hosts: Vec<Host> = (0..site.scenario.members).collect();
    site.rng.shuffle(&mut hosts);
    let later = |host| {
        at += site.up_to(3);
        (at, host)
    };
    hosts.into_iter().map(later).collect()
}

/// Every host gets a state directory, and some of the disks are slow.
fn add_disks(site: &mut Site<'_>) {
    for host in 0..site.scenario.hosts() {
        let sync = if site.rng.u32(0..4) == 0 { site.up_to(2) } else { Duration::from_millis(5) };
        site.push(Duration::ZERO, Fault::StateDir { host, sync });
    }
}

/// Every host runs the scheduled job.
fn add_job(site: &mut Site<'_>) {
    for host in 0..site.scenario.members {
        site.push(Duration::ZERO, Fault::Client { host, takes: Takes::Job, hold: None });
    }
}

/// Gives non-voters new addresses. Voters keep theirs, because they are found only at their listed
/// address.
fn change_addresses(site: &mut Site<'_>) {
    for host in site.scenario.seeds..site.scenario.members {
        let at = site.up_to(60);
        site.push(at, Fault::ChangeAddress { host });
    }
}

/// The operator sets another seed list, while disks fill up and one host loses its directory.
fn move_seeds(site: &mut Site<'_>) {
    add_disks(site);
    let mut seeds: Vec<Host> = (0..site.scenario.members).collect();
    site.rng.shuffle(&mut seeds);
    seeds.truncate(site.rng.usize(2..=5));
    let (at, by) = (site.up_to(5), site.host());
    site.push(at, Fault::SetSeeds { seeds, by });
    for _ in 0..site.rng.u32(0..=2) {
        let (host, at, lasts) = (site.host(), site.up_to(15), site.up_to(5));
        site.push(at, Fault::FullDisk { host, on: true });
        site.push(at + lasts, Fault::FullDisk { host, on: false });
    }
    let (host, at) = (site.host(), site.up_to(30));
    site.push(at, Fault::LoseStateDir { host });
    site.push(at, Fault::Restart { host, elsewhere: false });
}

/// Upgrades all hosts from the oldest wire version to the newest, or rolls them back. A rollback first
/// limits one running member to the old version.
///
/// In a build with one wire version, both are a rolling restart.
fn upgrade(site: &mut Site<'_>) {
    let newest = WireVersions::of_this_build().newest.0;
    let is_rollback = site.rng.u32(0..3) == 0;
    let (before, version) = if is_rollback { (newest, WIRE_MIN) } else { (WIRE_MIN, newest) };
    let begins = site.up_to(4);
    let order = host_by_host(site, begins + site.scenario.member_timeout);
    if site.rng.bool() {
        add_job(site);
    }
    if let Some((_, host)) = order.last().filter(|_| is_rollback) {
        site.push(begins, Fault::LimitWire { host: *host, version });
    }
    for (at, host) in order {
        site.push(Duration::ZERO, Fault::LimitWire { host, version: before });
        for fault in [Fault::Crash { host }, Fault::LimitWire { host, version }, Fault::Start { host }] {
            site.push(at, fault);
        }
    }
}

/// The job gets another schedule, host by host.
fn change_schedule(site: &mut Site<'_>) {
    add_job(site);
    let (begins, every) = (site.up_to(10), site.scenario.member_timeout * site.rng.u32(1..=2));
    for (at, host) in host_by_host(site, begins) {
        site.push(at, Fault::Reschedule { host, every });
    }
}

/// Configures the member timeout on the first seed only. The other seeds adopt it, and a non-voter
/// has the same value, a conflicting one or none.
fn vary_settings(site: &mut Site<'_>) {
    add_disks(site);
    for host in 1..site.scenario.members {
        let own = [None, Some(LONG_TIMEOUT), Some(LONG_TIMEOUT / 2)][site.rng.usize(0..3)];
        let timeout = own.filter(|_| host >= site.scenario.seeds);
        site.push(Duration::ZERO, Fault::MemberTimeout { host, timeout });
        site.push(site.scenario.run_for, Fault::MemberTimeout { host, timeout: Some(LONG_TIMEOUT) });
    }
}

/// Sets wall clocks wrong by up to hours, and corrects some. At most one seed's clock is wrong at a
/// time.
fn set_clocks(site: &mut Site<'_>) {
    add_job(site);
    let mut seeds_right_at = Duration::ZERO;
    for _ in 0..site.rng.u32(1..=4) {
        let host = site.host();
        let is_seed = host < site.scenario.seeds;
        let at = if is_seed { seeds_right_at + site.up_to(5) } else { site.up_to(10) };
        let ends = at + site.up_to(15);
        let most = if site.rng.bool() { CLOCK_AHEAD_MAX } else { -CLOCK_BEHIND_MAX };
        let seconds = (most * site.rng.f64()).round();
        site.push(at, Fault::JumpWallClock { host, seconds });
        site.push(ends, Fault::JumpWallClock { host, seconds: -seconds });
        if is_seed {
            seeds_right_at = ends + site.scenario.member_timeout;
        }
    }
    if !seeds_right_at.is_zero() {
        // After the seeds restart, only their wall clocks keep fencing tokens growing (st-10). So
        // no process may end on a day on which a seed's clock is wrong.
        site.scenario.faults.retain(|step| {
            !matches!(step.fault, Fault::Crash { .. } | Fault::Restart { .. } | Fault::Leave { .. })
        });
    }
}
