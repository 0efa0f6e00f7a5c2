//! Finds a *connected majority*: voters that could work together, whatever else was broken.
//!
//! GMS promises progress as long as a majority of its voters can talk to each other. So a cut link
//! or a starved process excuses a delay only if it leaves no such majority. A member outside that
//! majority is judged too, if it reaches all of its voters.

use gms_core::{Timestamp, View};

use crate::coverage::Exemption;
use crate::network::Host;
use crate::observe::Look;

/// Voters that have run steadily since some time, with good links between all of them.
#[derive(Debug)]
pub(super) struct Connected {
    pub(super) hosts: Vec<Host>,
    since: Timestamp,
}

impl Connected {
    /// Finds such a majority among the voters of `view` whose process index `is_eligible`. It prefers
    /// the coordinator (leader), then its successors in their order.
    pub(super) fn find(
        look: Look<'_>,
        view: &View,
        since: Timestamp,
        is_eligible: impl Fn(usize) -> bool,
    ) -> Result<Self, Exemption> {
        let eligible =
            voters(look, view).into_iter().filter(|index| carries_on(look, *index) && is_eligible(*index));
        let all: Vec<Host> = eligible.map(|index| look.processes[index].host).rev().collect();
        let mut reason = Exemption::NoMajority;
        // There are at most nine voters, so try each subset. The highest bit is the coordinator.
        for subset in
            (0..1_u32 << all.len()).rev().filter(|it| 2 * it.count_ones() as usize > view.seeds().len())
        {
            let hosts: Vec<Host> =
                (0..all.len()).filter(|bit| subset >> bit & 1 == 1).map(|bit| all[bit]).collect();
            match look.truth.conditions.were_steady_among(&hosts, since) {
                Ok(()) => return Ok(Self { hosts, since }),
                Err(obstacle) => reason = obstacle,
            }
        }
        Err(reason)
    }

    /// Whether the host of a process has been steady too, with good links to all of these voters.
    pub(super) fn reaches(&self, look: Look<'_>, index: usize) -> bool {
        let hosts = [self.hosts.as_slice(), &[look.processes[index].host]].concat();
        look.truth.conditions.were_steady_among(&hosts, self.since).is_ok()
    }
}

/// The processes that vote in `view`: the coordinator, then its successors in their order.
/// A *view* is one version of the member list, and its `office` is that order of succession.
pub(super) fn voters(look: Look<'_>, view: &View) -> Vec<usize> {
    view.office().filter_map(|member| look.process_of(&member.id)).collect()
}

/// Whether a process runs at least part of the time, is on the network, and means to stay.
pub(super) fn carries_on(look: Look<'_>, index: usize) -> bool {
    let process = &look.processes[index];
    process.is_up() && look.is_reachable(process) && !process.is_sick && !process.is_leaving
}
