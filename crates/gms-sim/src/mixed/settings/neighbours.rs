//! Adds a second cluster with the same name and key, which takes over a host or an address of the first.

use std::time::Duration;

use crate::network::Host;
use crate::scenario::Fault;

use super::Site;

/// Starts the neighbour at `at`. `can_move_voters` says that `gms seeds set` would work. Returns when
/// the last host has started.
pub(super) fn move_in(site: &mut Site<'_>, at: Duration, can_move_voters: bool) -> Duration {
    let workers = site.scenario.seeds..site.scenario.members - 1;
    if can_move_voters && workers.len() >= site.scenario.seeds && site.rng.bool() {
        return take_addresses_of_voters(site, at);
    }
    let worker = site.rng.usize(workers);
    let first_new = site.scenario.members;
    let new_hosts = Vec::from_iter(first_new..first_new + site.rng.usize(1..=3));
    let mut voters = new_hosts.clone();
    let mut leaves_at = at + site.up_to(4);
    // Two new hosts need the worker as their third voter. It must have left before they ask there.
    if new_hosts.len() == 2 {
        voters.push(worker);
        leaves_at = at;
    }
    let t = site.scenario.member_timeout;
    for host in new_hosts {
        let start_at = at + t / 4 + site.up_to(1);
        hand_over(site, start_at, host, &voters, false);
    }
    let fault = if site.rng.bool() { Fault::Leave { host: worker } } else { Fault::Crash { host: worker } };
    site.push(leaves_at, fault);
    let start_at = leaves_at + site.up_to(2);
    let renamed = site.rng.u32(..3) == 0;
    hand_over(site, start_at, worker, &voters, renamed);
    start_at.max(at + t * 2)
}

/// The operator moves the votes to the workers, and new machines get the addresses of the old voters.
fn take_addresses_of_voters(site: &mut Site<'_>, at: Duration) -> Duration {
    let t = site.scenario.member_timeout;
    let old = Vec::from_iter(0..site.scenario.seeds);
    let new = Vec::from_iter(old.len()..old.len() * 2);
    site.push(at, Fault::SetSeeds { seeds: new.clone(), by: new[0] });
    let mut at = at + t * 12;
    // The runbook's last step takes effect only at a member's next restart.
    if site.rng.bool() {
        for host in old.len()..site.scenario.members - 1 {
            site.push(at, Fault::Join { host, list: new.clone(), names: false });
        }
    }
    old.iter().for_each(|host| site.push(at, Fault::Leave { host: *host }));
    at += t;
    for host in &old {
        at += site.up_to(1);
        hand_over(site, at, *host, &old, true);
    }
    at
}

/// Starts a process for the neighbour, on an empty disk.
fn hand_over(site: &mut Site<'_>, at: Duration, host: Host, voters: &[Host], renamed: bool) {
    site.push(at, Fault::Crash { host });
    site.push(at, Fault::LoseStateDir { host });
    site.push(at, Fault::Neighbour { host, renamed });
    site.push(at, Fault::Join { host, list: voters.to_vec(), names: false });
    site.push(at, Fault::Start { host });
}
