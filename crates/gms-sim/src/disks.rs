//! Simulates how each host writes its snapshot of the cluster to disk.
//!
//! If most voters restart, they restore the state of scheduled jobs from these snapshots. Writes
//! take time, so a crash can lose the newest one. A disk writes one snapshot at a time, and keeps
//! only the newest of those that wait.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use gms_core::engine::Snapshot;
use gms_core::{Timestamp, Token};

use crate::lineages::Lineage;
use crate::network::Host;

#[derive(Debug, Default)]
struct Disk {
    stored: Option<Snapshot>,
    /// The snapshot that is being written, and the newest of those that wait for it.
    writing: Option<Snapshot>,
    waiting: Option<Snapshot>,
    /// Whether the last write failed.
    fails: bool,
    emptied_at: Option<Timestamp>,
    /// Whether it has stored durable schedules since it was last emptied.
    had_schedules: bool,
}

/// The disks of all hosts.
#[derive(Debug, Default)]
pub(crate) struct Disks {
    by_host: BTreeMap<Host, Disk>,
    /// The hosts whose disks have no room for a new file.
    pub(crate) full: BTreeSet<Host>,
    /// Those of them on which even a write to reserved space fails.
    pub(crate) broken: BTreeSet<Host>,
    /// When each replica last stored a cluster's list of voters, and the stamp by which lists rank.
    pub(crate) stamps: BTreeMap<Host, (Timestamp, Token, Option<Lineage>)>,
    /// The longest time that a write has taken.
    pub(crate) slowest: Duration,
}

impl Disks {
    pub(crate) fn stored(&self, host: Host) -> Option<&Snapshot> {
        self.by_host.get(&host)?.stored.as_ref()
    }

    pub(crate) fn has_schedules(&self, host: Host) -> bool {
        self.stored(host).is_some_and(Snapshot::has_durable_schedules)
    }

    pub(crate) fn had_schedules(&self, host: Host) -> bool {
        self.by_host.get(&host).is_some_and(|disk| disk.had_schedules)
    }

    /// Whether the last write on this host failed.
    pub(crate) fn fails(&self, host: Host) -> bool {
        self.by_host.get(&host).is_some_and(|disk| disk.fails)
    }

    /// Queues a snapshot. Returns whether the disk was idle, so that the write begins now.
    pub(crate) fn begin(&mut self, host: Host, snapshot: Snapshot) -> bool {
        let disk = self.by_host.entry(host).or_default();
        let is_idle = disk.writing.is_none();
        *(if is_idle { &mut disk.writing } else { &mut disk.waiting }) = Some(snapshot);
        is_idle
    }

    /// Ends a write, and begins the next. Returns the snapshot that is synced, unless the write has
    /// failed.
    pub(crate) fn finish(&mut self, host: Host, is_full: bool) -> Option<&Snapshot> {
        let disk = self.by_host.entry(host).or_default();
        // The first write reserves space for all later ones, so only it can find the disk full.
        disk.fails = is_full && disk.stored.is_none() || self.broken.contains(&host);
        if disk.fails {
            disk.writing = disk.waiting.take().or_else(|| disk.writing.take());
            return None;
        }
        let written = std::mem::replace(&mut disk.writing, disk.waiting.take())?;
        disk.had_schedules |= written.has_durable_schedules();
        Some(disk.stored.insert(written))
    }

    pub(crate) fn is_writing(&self, host: Host) -> bool {
        self.by_host.get(&host).is_some_and(|disk| disk.writing.is_some())
    }

    /// Discards the unsynced snapshots of a process that has died.
    pub(crate) fn drop_writes(&mut self, host: Host) {
        self.by_host.entry(host).and_modify(|disk| (disk.writing, disk.waiting) = (None, None));
    }

    pub(crate) fn empty(&mut self, now: Timestamp, host: Host) {
        self.stamps.remove(&host);
        self.by_host
            .entry(host)
            .and_modify(|disk| (disk.stored, disk.emptied_at, disk.had_schedules) = (None, Some(now), false));
    }

    /// Whether a fault has emptied this disk since then, or the operator before `gms bootstrap`.
    pub(crate) fn was_emptied_since(&self, host: Host, since: Timestamp) -> bool {
        self.by_host.get(&host).is_some_and(|disk| disk.emptied_at >= Some(since))
    }
}
