//! What the cluster remembers of a crontab: its hosts, and which of them have or have removed each job.
//!
//! A rollback looks just like a host that missed an edit, so the cluster can't tell which copy of a
//! crontab is newer. It counts hosts instead. The crontab's state lists them, and each job's state
//! has sets of them, with one bit for each place in that list.

use serde::{Deserialize, Serialize};

use super::LineOrigin;

/// A set of hosts, with a bit for each place in [`Hosts::list`].
pub(crate) type HostSet = u16;
/// The list must also fit one field of a job's state.
pub(crate) const HOSTS_MAX: usize = HostSet::BITS as usize;

/// The hosts of one crontab.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Hosts {
    pub(crate) list: Vec<Host>,
    /// The versions that release 0.1.4 has recorded, each with its standing and whether an edit has
    /// dropped one of its jobs. A time follows. Only its snapshots fill this field and the next.
    pub(crate) old_versions: (Vec<(u32, u8, bool)>, u64),
    /// The hosts that it has recorded. Each begins with its id and its version.
    pub(crate) old_hosts: Vec<(u16, u32, u8, u8, u32, u8)>,
}

/// Times are seconds since 1970.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Host {
    pub(crate) id: u16,
    /// When it last began to count.
    pub(crate) came_s: u32,
    presence: Presence,
}

/// The smallest is the first to give up its place.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
enum Presence {
    /// It has been away for so long that it does not count.
    Gone,
    Away(u32),
    Here,
}

/// A job's place in a crontab.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Listing {
    pub(crate) origin: LineOrigin,
    /// The hosts whose last valid file had the job.
    pub(crate) have: HostSet,
    /// The hosts that had it, and changed to a valid file without it.
    pub(crate) removed: HostSet,
    pub(crate) hold: Hold,
    /// The job is hidden while this equals the `since_ms` of its state. A new turn changes that
    /// time, and so shows the job again.
    pub(crate) hidden_ms: Option<u64>,
}

/// Tells whether two jobs have ever been in one copy of their crontab.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Generation {
    /// When the job came, this was above the `newest_sibling` of every job that its copy lacked.
    pub(crate) own: u32,
    /// The largest generation in any copy that has had the job.
    pub(crate) newest_sibling: u32,
}

/// Whether a job is held back. A hold pauses the job.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Hold {
    Free,
    /// The pause ends with the hold.
    Held,
    /// An operator has paused the job too.
    HeldAndPaused,
}

impl Hosts {
    /// Notes which hosts are `live`. One that is away counts for `grace_s`. Returns the places
    /// whose bits are still valid, because they have the same host as before.
    //= docs/protocol.md#sc-20
    pub(crate) fn observe(&mut self, live: &[u16], now_s: u32, grace_s: u32) -> HostSet {
        let mut kept = self.set(|_| true);
        let new = |id, came_s| Host { id, came_s, presence: Presence::Here };
        if self.list.is_empty() {
            self.list.extend(self.old_hosts.iter().take(HOSTS_MAX).map(|old| new(old.0, 0)));
        }
        // Time stands still while no host runs. Otherwise the first to return would decide alone.
        let idle_s = match self.list.iter().map(|host| host.presence).max() {
            Some(Presence::Away(since_s)) => now_s.saturating_sub(since_s),
            _ => 0,
        };
        for host in &mut self.list {
            // A blue-green deployment may alternate between two sets of names.
            if host.presence == Presence::Gone && live.contains(&host.id) {
                host.came_s = now_s;
            }
            host.presence = match host.presence {
                _ if live.contains(&host.id) => Presence::Here,
                Presence::Here => Presence::Away(now_s),
                Presence::Away(since_s) if !live.is_empty() => {
                    let since_s = since_s.saturating_add(idle_s).min(now_s);
                    if now_s - since_s < grace_s { Presence::Away(since_s) } else { Presence::Gone }
                }
                other => other,
            };
        }
        // In a larger fleet, a host that restarts must not lose its place to one that has none.
        let keeps_place = if live.len() < HOSTS_MAX { Presence::Here } else { Presence::Away(0) };
        for id in live {
            let oldest = self.list.iter().enumerate().min_by_key(|(_, host)| (host.presence, host.came_s));
            match oldest {
                _ if self.list.iter().any(|host| host.id == *id) => {}
                _ if self.list.len() < HOSTS_MAX => self.list.push(new(*id, now_s)),
                Some((place, host)) if host.presence < keeps_place => {
                    (self.list[place], kept) = (new(*id, now_s), kept & !(1 << place));
                }
                _ => {}
            }
        }
        kept
    }

    pub(crate) fn set(&self, is_in: impl Fn(&Host) -> bool) -> HostSet {
        self.list.iter().enumerate().filter(|(_, host)| is_in(host)).map(|(place, _)| 1 << place).sum()
    }

    /// Returns how many of these hosts still count.
    pub(crate) fn count(&self, hosts: HostSet) -> u32 {
        (hosts & self.set(|host| host.presence != Presence::Gone)).count_ones()
    }
}

impl Listing {
    /// Notes which hosts have the job `there` now, and which `lack` it. Returns whether to hold it back.
    //= docs/protocol.md#sc-21
    pub(crate) fn count(&mut self, hosts: &Hosts, there: HostSet, lack: HostSet) -> bool {
        let is_put_back = self.removed & there != 0;
        self.removed = (self.removed | self.have & lack) & !there;
        self.have = self.have & !lack | there;
        let have = hosts.count(self.have);
        let must_run =
            2 * have > hosts.count(HostSet::MAX) || is_put_back && self.removed.count_ones() < have;
        // A hold outlasts the hosts that removed the job, whose successors have never had it.
        !must_run && (self.hold != Hold::Free || hosts.count(self.removed) >= have.max(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::decode::value_bytes;

    #[test]
    fn a_full_list_fits_its_field() {
        let mut hosts = Hosts::default();
        (0..100).for_each(|n| _ = hosts.observe(&[u16::MAX - n], u32::MAX, 1));
        hosts.observe(&[], u32::MAX, 1);
        assert!(hosts.list.len() == HOSTS_MAX && value_bytes(&hosts.list).len() < 256);
    }
}
