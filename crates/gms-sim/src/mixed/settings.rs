//! Generates random days on which an operator rolls a half-right `--join` out to a running cluster.
//!
//! Each host restarts with one of the [`Spelling`]s that people type, in any order and at any pace.
//! Hosts have a state directory or not, and a few start while they are cut off. A wrong setting often
//! does its harm later, so it stays in place while several hosts restart, mostly behind a cut. On some
//! days, a [neighbouring cluster](neighbours) takes over a host, or two new hosts share a list with one voter.
//! On others, the voters move, and the operator later [rolls that back](rollback).
//! `run/settings.rs` judges the outcome. T is the member timeout.

mod neighbours;
mod rollback;

use std::collections::BTreeMap;
use std::time::Duration;

use fastrand::Rng;

use crate::network::{Host, MILD_LOSS};
use crate::scenario::{Fault, Scenario};

use super::site::Site;
use super::{empty_day, member_timeout, recipients};

/// A host that does not exist.
const TYPO: Host = 1_000;

/// What a host has in `--join`.
#[derive(Clone, Copy, Debug, strum::VariantArray)]
enum Spelling {
    AllVoters,
    /// The same, with host names in place of the cluster's IP addresses.
    Names,
    /// The voters, without the host itself.
    OnlyOthers,
    OneVoter,
    OneWorker,
    TwoWorkers,
    VoterAndWorker,
    OwnAddress,
    VoterAndRetired,
    VotersAndTypo,
    /// Three or five running hosts, which the operator wants as the voters.
    NewVoters,
}

/// The hosts that a rollout's settings name. All hosts get the same ones, as from a shared file.
struct Contacts {
    voter: Host,
    workers: [Host; 2],
    /// A former member that is off.
    retired: Host,
    new_voters: Vec<Host>,
}

/// Generates the day for a random seed.
pub(super) fn settings(seed: u64) -> Scenario {
    let mut rng = Rng::with_seed(seed ^ 0x6a6f_696e_7300_0000);
    let t = member_timeout(seed);
    let seeds = [3, 3, 3, 3, 3, 1, 2, 5][rng.usize(..8)];
    let mut scenario = Scenario {
        // The last host retires at once.
        members: seeds + rng.usize(2..=3) + 1,
        seeds,
        roles: 1,
        run_for: t * 200,
        heartbeat_recipients: recipients(seed),
        ..empty_day(seed, t)
    };
    if rng.u32(..4) == 0 {
        scenario.network.loss = MILD_LOSS * rng.f64();
    }
    let mut site = Site { scenario: &mut scenario, rng };
    site.push(Duration::ZERO, Fault::Leave { host: site.scenario.members - 1 });
    let share = add_directories(&mut site);
    let has_neighbour = site.rng.u32(..3) == 0;
    let mut end = t;
    if !has_neighbour && Rng::with_seed(seed ^ 0x6772_6f77_0000_0000).u32(..5) == 0 {
        end = add_two_hosts(&mut site, end);
    }
    let rolls_back = !has_neighbour && Rng::with_seed(seed ^ 0x6261_636b_0000_0000).u32(..4) == 0;
    if rolls_back {
        end = rollback::move_and_return(&mut site, end);
    } else if !has_neighbour || site.rng.u32(..4) == 0 {
        end = roll_out(&mut site, end);
        if site.rng.u32(..3) == 0 {
            end = roll_out(&mut site, end + t * 3);
        }
    }
    if has_neighbour {
        let can_move_voters = share == 1.0 && end == t;
        end = neighbours::move_in(&mut site, end + t, can_move_voters);
    }
    for _ in 0..site.rng.u32(1..=2) {
        end = restart_a_majority(&mut site, end + t * 3);
    }
    scenario.run_for = end;
    scenario.faults.extend(super::default_dirs(&scenario));
    scenario.faults.sort_by_key(|step| step.at);
    scenario
}

/// On half of the days no host has a state directory. On the others, all or some have one. Returns the share.
fn add_directories(site: &mut Site<'_>) -> f64 {
    let share = [0.0, 0.0, 0.5, 1.0][site.rng.usize(..4)];
    for host in 0..site.scenario.members {
        if site.rng.f64() < share {
            site.push(Duration::ZERO, Fault::StateDir { host, sync: Duration::from_millis(5) });
        }
    }
    share
}

/// Gives a voter and two new hosts a list of themselves, in any order. Returns when they have had time to act.
fn add_two_hosts(site: &mut Site<'_>, mut at: Duration) -> Duration {
    let t = site.scenario.member_timeout;
    let voter = site.rng.usize(..site.scenario.seeds);
    let list = vec![voter, site.scenario.members, site.scenario.members + 1];
    let mut hosts = list.clone();
    site.rng.shuffle(&mut hosts);
    // A new host that finds the voter still in its cluster just joins that.
    if site.rng.u32(..4) > 0 {
        site.push(at, Fault::Leave { host: voter });
    }
    for host in hosts {
        at += site.up_to(1);
        site.push(at, Fault::Crash { host });
        site.push(at, Fault::Join { host, list: list.clone(), names: false });
        site.push(at, Fault::Start { host });
    }
    at + t * 3
}

/// Restarts some or all hosts with new settings, from `at` on. Returns when the last one is back.
fn roll_out(site: &mut Site<'_>, mut at: Duration) -> Duration {
    let voters = site.scenario.seeds;
    let retired = site.scenario.members - 1;
    let mut workers = Vec::from_iter(voters..retired);
    site.rng.shuffle(&mut workers);
    let mut new_voters = Vec::from_iter(0..retired);
    site.rng.shuffle(&mut new_voters);
    new_voters.truncate(if site.rng.bool() { 3 } else { 5 });
    let voter = site.rng.usize(..voters);
    let contacts = Contacts { voter, workers: [workers[0], workers[1]], retired, new_voters };
    let mut hosts = if site.rng.u32(..4) == 0 { workers } else { Vec::from_iter(0..retired) };
    site.rng.shuffle(&mut hosts);

    let common = if site.rng.u32(..3) == 0 { Spelling::NewVoters } else { draw_spelling(&mut site.rng) };
    let is_uniform = site.rng.u32(..3) > 0;
    let waits_until_ready = site.rng.u32(..3) > 0;
    let mut end = at;
    for host in hosts {
        let spelling = if is_uniform { common } else { draw_spelling(&mut site.rng) };
        let list = list_of(spelling, host, voters, &contacts);
        let names = matches!(spelling, Spelling::Names) || site.rng.u32(..16) == 0;
        site.push(at, Fault::Join { host, list, names });
        let back_at = restart(site, host, at);
        end = end.max(back_at);
        at = if waits_until_ready {
            back_at + site.scenario.member_timeout * 2 + site.up_to(1)
        } else {
            at + site.up_to(1) / 2
        };
    }
    end
}

/// Restarts most hosts of some `--join` together, with the settings that they have. Returns when all is quiet again.
fn restart_a_majority(site: &mut Site<'_>, at: Duration) -> Duration {
    let mut lists = BTreeMap::from([(None, Vec::from_iter(0..site.scenario.seeds))]);
    for step in &site.scenario.faults {
        if let Fault::Join { host, list, .. } = &step.fault {
            lists.insert(Some(*host), list.clone());
        }
    }
    let mut hosts = site.rng.choice(lists.into_values()).expect("the first list is there");
    let majority = hosts.len() / 2 + 1;
    hosts.retain(|host| ![TYPO, site.scenario.members - 1].contains(host));
    site.rng.shuffle(&mut hosts);
    hosts.truncate(majority + site.rng.usize(..2));
    if !hosts.is_empty() && site.rng.u32(..3) > 0 {
        site.push(at, Fault::Partition { groups: vec![Vec::new(), hosts.clone()] });
    }
    for host in hosts {
        let start_at = at + site.up_to(1);
        site.push(at, Fault::Crash { host });
        site.push(start_at, Fault::Start { host });
    }
    let end = at + site.scenario.member_timeout * 2 + site.up_to(4);
    site.push(end, Fault::Heal);
    end
}

fn draw_spelling(rng: &mut Rng) -> Spelling {
    let all = <Spelling as strum::VariantArray>::VARIANTS;
    all[rng.usize(..all.len())]
}

fn list_of(spelling: Spelling, host: Host, voters: usize, contacts: &Contacts) -> Vec<Host> {
    match spelling {
        Spelling::AllVoters | Spelling::Names => Vec::from_iter(0..voters),
        Spelling::OnlyOthers if voters == 1 && host == 0 => contacts.workers.into(),
        Spelling::OnlyOthers => (0..voters).filter(|voter| *voter != host).collect(),
        Spelling::OneVoter => vec![contacts.voter],
        Spelling::OneWorker => vec![contacts.workers[0]],
        Spelling::TwoWorkers => contacts.workers.into(),
        Spelling::VoterAndWorker => vec![contacts.voter, contacts.workers[0]],
        Spelling::OwnAddress => vec![host],
        Spelling::VoterAndRetired => vec![contacts.voter, contacts.retired],
        Spelling::VotersAndTypo => (1..voters).chain([TYPO]).collect(),
        Spelling::NewVoters => contacts.new_voters.clone(),
    }
}

/// Stops a host's member in one of the usual ways, and starts it again. Returns when its network works.
fn restart(site: &mut Site<'_>, host: Host, at: Duration) -> Duration {
    let t = site.scenario.member_timeout;
    let mut start_at = at + site.up_to(1);
    match site.rng.u32(..4) {
        0 => site.push(at, Fault::Crash { host }),
        // A power cut, of which no closed connection tells.
        1 => {
            site.push(at, Fault::Down { host });
            site.push(at, Fault::Crash { host });
            start_at += t / 2;
        }
        _ => site.push(at, Fault::Leave { host }),
    }
    if site.rng.u32(..6) == 0 {
        site.push(start_at, Fault::LoseStateDir { host });
    }
    let mut back_at = start_at;
    if site.rng.u32(..10) == 0 {
        site.push(start_at, Fault::Down { host });
        back_at += site.up_to(3);
    }
    site.push(start_at, Fault::Restart { host, elsewhere: false });
    site.push(back_at, Fault::Up { host });
    back_at
}
