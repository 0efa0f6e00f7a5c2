//! Any list of operations on a few *replicas*, members whose cluster chooses its own voters.
//!
//! Random messages would never pass a roll call or move a vote. So real engines talk to each other here,
//! and the input plays the operator, DNS, the disks, and a peer that forges what they say. With forged
//! messages and false bootstraps there may be two clusters, so the judge asks only what each replica
//! promises by itself.

mod forge;
mod judge;
mod site;
pub mod stories;

use std::collections::BTreeSet;

use gms_core::engine::{Command, Input};
use gms_core::transport::Misfit;

use super::draw::Draw;
use site::{HOSTS, Site, T, address, hosts_in};

/// Most operations of one input.
const OPERATIONS_MAX: usize = 64;

/// Each operation takes three bytes: its kind, a set of hosts with one bit each, and a value.
#[derive(Clone, Copy, Debug)]
enum Operation {
    /// Time passes: the value counts eighths of a member timeout.
    Run,
    /// New processes start, with the value as their options.
    Start,
    Kill,
    Leave,
    /// The operator runs `gms bootstrap` at exactly these hosts.
    Bootstrap,
    /// DNS lists exactly these hosts, and takes as many eighths of a member timeout as the value says.
    Dns,
    /// These hosts reach only each other.
    Cut,
    /// The disks work, hang or fail, or lose their files.
    Disk,
    /// The operator converts to the value's hosts as fixed seeds, or without any to personal seats.
    Convert,
    /// The next messages to these hosts are forged, as the following bytes say.
    Forge,
    /// The transport reports another key at the value's host.
    Misfit,
}

const OPERATIONS: [Operation; 16] = {
    use Operation::*;
    [Run, Start, Kill, Leave, Bootstrap, Dns, Cut, Disk, Convert, Forge, Misfit, Run, Run, Run, Forge, Start]
};

/// Runs the operations that `bytes` stand for.
///
/// # Panics
///
/// Where an invariant does not hold.
pub fn replicas(bytes: &[u8]) {
    replay_replicas(bytes);
}

/// As [`replicas`]; names the states that any replica came to.
///
/// # Panics
///
/// Where an invariant does not hold.
pub fn replay_replicas(bytes: &[u8]) -> BTreeSet<String> {
    let (mut draw, mut site) = (Draw::new(bytes), Site::default());
    for _ in 0..OPERATIONS_MAX {
        if !draw.is_over() {
            perform(&mut site, &mut draw);
        }
    }
    site.reached
}

fn perform(site: &mut Site, draw: &mut Draw<'_>) {
    let (operation, set, value) = (draw.of(&OPERATIONS), draw.byte(), draw.byte());
    let (hosts, span) = (hosts_in(set), T / 8 * u32::from(value % 128));
    match operation {
        Operation::Run => site.run(span),
        Operation::Start => hosts.for_each(|host| site.start(host, value)),
        Operation::Kill => hosts.for_each(|host| site.kill(host)),
        Operation::Leave => hosts.for_each(|host| site.feed(host, Input::Command(Command::Leave))),
        Operation::Bootstrap => site.ordered = hosts.collect(),
        Operation::Dns => (site.listed, site.lookup_takes) = (hosts.map(address).collect(), span),
        Operation::Cut => site.cut = hosts.collect(),
        Operation::Disk => hosts.for_each(|host| site.set_disk(host, value)),
        Operation::Convert => site.conversion = hosts.min().map(|host| (host, value)),
        Operation::Forge => {
            let recipe: [u8; 4] = std::array::from_fn(|_| draw.byte());
            hosts.for_each(|host| site.forger.plan(host, value, recipe));
        }
        Operation::Misfit => {
            let at = address(usize::from(value) % HOSTS);
            hosts.for_each(|host| site.feed(host, Input::Misfit { at, misfit: Misfit::Key }));
        }
    }
}
