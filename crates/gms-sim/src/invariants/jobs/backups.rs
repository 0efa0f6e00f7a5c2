//! Decides whether the state of jobs must survive the loss of their cluster.
//!
//! If most voters restart, they bootstrap a new cluster from the snapshots on their disks.
//! GMS promises that nothing is lost if a majority of those is intact. The new cluster soon writes
//! new snapshots, so the invariants note beforehand which disks had one.

use gms_core::{Timestamp, View};

use crate::coverage::Exemption;
use crate::network::Host;
use crate::observe::Look;
use crate::scenario::Fault;

/// The voters that had durable schedules on their disks at some moment.
#[derive(Debug, Default)]
pub(super) struct Backups {
    at: Timestamp,
    hosts: Vec<Host>,
    seats: usize,
}

impl Backups {
    pub(super) fn now(look: Look<'_>, view: &View) -> Self {
        let seeds =
            look.hosts_of(if look.truth.lineages.are_several() { view.seeds() } else { &look.truth.seeds });
        Self {
            at: look.now,
            seats: view.seeds().len(),
            hosts: seeds.filter(|host| look.truth.disks.has_schedules(*host)).collect(),
        }
    }

    /// Exempts a new cluster, unless it can read a majority of these snapshots.
    pub(super) fn are_intact(&self, look: Look<'_>) -> Result<(), Exemption> {
        let is_intact = |host: Host| {
            // A new cluster does not wait for ever for a voter that stays away.
            look.processes.iter().any(|it| it.host == host && it.exists() && look.is_reachable(it))
                && !look.truth.disks.was_emptied_since(host, self.at)
        };
        let intact = self.hosts.iter().filter(|host| is_intact(**host)).count();
        let was_turned_off = look.has_had(|it| matches!(it, Fault::DurableSchedules { on: false, .. }));
        // The newest list may be another lineage's.
        let seats = if look.truth.lineages.are_several() { self.seats } else { look.truth.seeds.len() };
        Exemption::NoSnapshot.when(was_turned_off || 2 * intact <= seats)
    }
}
