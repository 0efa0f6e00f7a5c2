//! Decides which version of a crontab is newer.
//!
//! Each host has its own copy, and a version is a checksum of that copy's job names and valid
//! files. The cluster forgets a job that a newer version lacks, so it needs their order. But a
//! rollback looks just like a host that missed an edit. File times don't help, because images and
//! copies keep them. So the cluster remembers each host's last version: a version is newer if a
//! host has changed to it.
//!
//! Two cases are hard. A typo changes the checksum, but must not count as an edit. And a new host
//! with another version may be a deployment, or an unrelated crontab with the same name. The old
//! version is then only *superseded*, and becomes current again if its hosts stay.

use serde::{Deserialize, Serialize};

/// Each list must fit one field of a job's state in the view. More versions than hosts are kept, so
/// every host's version stays known.
const HOSTS_MAX: usize = 15;
const VERSIONS_MAX: usize = 32;

/// What the cluster remembers of one crontab. Both lists have the newest first.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Versions {
    pub(crate) list: Vec<Version>,
    pub(crate) hosts: Vec<Host>,
    /// When a version was last superseded.
    pub(crate) superseded_ms: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Version {
    id: u32,
    standing: Standing,
    /// Whether a later edit has dropped a job. A copy of a stale version brings no job back.
    is_stale: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
enum Standing {
    Current,
    /// A new host has brought another version. That is a deployment, or else another crontab with
    /// the same name.
    Superseded,
    /// A host has changed from it to another.
    Replaced,
}

/// The last known state of one host.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Host {
    seen: Sighting,
    /// The version of its last edit. A typo or a lost mount is no edit, so it neither deletes nor
    /// revives a job.
    base: u32,
    /// The [`Sighting::damage`] at that edit.
    base_damage: u8,
}

/// One host's copy of the crontab, as reported.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Sighting {
    pub(crate) host: u16,
    pub(crate) version: u32,
    /// A checksum of which files are invalid.
    pub(crate) flaws: u8,
    /// Grows with the number of invalid files.
    pub(crate) damage: u8,
}

impl Versions {
    /// Updates the order from all copies that hosts have now. A deployment runs two versions side
    /// by side for at most `overlap_ms`.
    //= docs/protocol.md#sc-20
    pub(crate) fn observe(&mut self, live: &[Sighting], now_ms: u64, overlap_ms: u64) {
        live.iter().for_each(|copy| self.observe_one(*copy, live, now_ms));
        // A deployment would be over by now. So a superseded version that hosts still use belongs
        // to a separate crontab, and becomes current again.
        if now_ms.abs_diff(self.superseded_ms) >= overlap_ms {
            let bases = self.bases(live);
            for version in self
                .list
                .iter_mut()
                .filter(|it| it.standing == Standing::Superseded && bases.contains(&it.id))
            {
                version.standing = Standing::Current;
            }
        }
    }

    fn observe_one(&mut self, copy: Sighting, live: &[Sighting], now_ms: u64) {
        let is_live = |host: &Host| live.contains(&host.seen);
        let own: Vec<Host> = self.hosts.iter().copied().filter(|host| host.seen.host == copy.host).collect();
        // The copy that this host used to have, if that is gone now.
        let before = own.iter().copied().find(|host| !is_live(host));
        if own.iter().any(|host| host.seen == copy && (before.is_none() || self.is_current(host.base))) {
            return;
        }
        let is_old = self.age(copy.version).is_some() && !self.is_current(copy.version);
        let has_current = self.bases(live).iter().any(|id| self.is_current(*id));
        let mut host = Host { seen: copy, base: copy.version, base_damage: copy.damage };
        match before {
            // A known host has changed its only copy.
            Some(old) if own.len() == 1 => {
                let is_damaged = copy.damage > old.base_damage
                    && (copy.flaws, copy.damage) != (old.seen.flaws, old.seen.damage);
                if is_damaged || copy.version == old.base {
                    // A file broke or was repaired. Neither is an edit, so the base stays.
                    host = Host { seen: copy, ..old };
                } else if self.is_stale(old.base) && has_current && self.age(copy.version).is_none() {
                    // This host had missed an edit, and now has a version never seen before. Its
                    // other files may still be outdated, so the new version is stale too.
                    self.list.push(Version {
                        id: copy.version,
                        standing: Standing::Replaced,
                        is_stale: true,
                    });
                } else if !(self.is_stale(old.base) && self.is_stale(copy.version)) {
                    self.promote(copy.version, Standing::Replaced, |id| id == old.base);
                }
            }
            // A new host with an old version is a rollback only once the newer copies are gone.
            None if is_old && has_current => return,
            None if self.bases(live).len() >= HOSTS_MAX => return,
            // The host is new, or has had two copies at once.
            _ => {
                self.promote(copy.version, Standing::Superseded, |_| true);
                self.superseded_ms = now_ms;
            }
        }
        self.hosts.retain(|host| host.seen.host != copy.host || host.seen != copy && is_live(host));
        self.hosts.insert(0, host);
        trim(&mut self.hosts, HOSTS_MAX, is_live);
        trim(&mut self.list, VERSIONS_MAX, |version| self.hosts.iter().any(|host| host.base == version.id));
    }

    /// Returns the version of the last edit of each live copy.
    fn bases(&self, live: &[Sighting]) -> Vec<u32> {
        self.hosts.iter().filter(|host| live.contains(&host.seen)).map(|host| host.base).collect()
    }

    /// Returns the edit that this `version` of `host` stands for, if it is known.
    pub(crate) fn base(&self, host: u16, version: u32) -> Option<u32> {
        let known = self.hosts.iter().find(|it| (it.seen.host, it.seen.version) == (host, version));
        known.map(|it| it.base).or_else(|| self.age(version).map(|_| version))
    }

    /// Whether a job's line comes from a stale copy. The line may be reported before its copy, and
    /// the host's last copy then counts.
    pub(crate) fn is_stale_line(&self, host: u16, version: u32) -> bool {
        let last = || self.hosts.iter().find(|it| it.seen.host == host).map(|it| it.base);
        self.base(host, version).or_else(last).is_some_and(|id| self.is_stale(id))
    }

    /// Makes `id` the newest version, and gives the older ones this standing.
    fn promote(&mut self, id: u32, standing: Standing, is_older: impl Fn(u32) -> bool) {
        self.list.retain(|version| version.id != id);
        self.list
            .iter_mut()
            .filter(|it| is_older(it.id))
            .for_each(|it| it.standing = it.standing.max(standing));
        self.list.insert(0, Version { id, standing: Standing::Current, is_stale: false });
    }

    /// Notes that the cluster has forgotten a job of version `id`.
    pub(crate) fn note_dropped(&mut self, id: u32, live: &[Sighting]) {
        // Mark versions as stale only if a host was seen to change away from `id`. A version that
        // is merely superseded may belong to another crontab, whose jobs must keep running.
        if self.find(id).is_some_and(|version| version.standing == Standing::Replaced) {
            let bases = self.bases(live);
            for version in self.list.iter_mut().skip(1) {
                version.is_stale |= version.standing == Standing::Replaced || !bases.contains(&version.id);
            }
        }
    }

    /// Whether `copy` is current and newer than version `old`, in which a job was last seen.
    pub(crate) fn succeeds(&self, copy: Sighting, old: u32) -> bool {
        let Some(new) = self.base(copy.host, copy.version).filter(|new| self.is_current(*new)) else {
            return false;
        };
        if new == old {
            // The job was only in a copy with a typo, so it is gone once no host has that copy.
            return self.hosts.iter().all(|host| host.base != old || host.seen.version == old);
        }
        self.find(old).is_none_or(|it| it.standing != Standing::Current && self.age(new) < self.age(old))
    }

    pub(crate) fn is_superseded(&self, id: u32) -> bool {
        self.find(id).is_some_and(|version| version.standing == Standing::Superseded)
    }

    fn is_stale(&self, id: u32) -> bool {
        self.find(id).is_some_and(|version| version.is_stale)
    }

    /// How many versions are newer.
    pub(crate) fn age(&self, id: u32) -> Option<usize> {
        self.list.iter().position(|version| version.id == id)
    }

    fn is_current(&self, id: u32) -> bool {
        self.find(id).is_some_and(|version| version.standing == Standing::Current && !version.is_stale)
    }

    fn find(&self, id: u32) -> Option<Version> {
        self.age(id).map(|age| self.list[age])
    }

    /// Whether its lists fit their fields, whatever numbers they come to hold.
    pub(crate) const fn is_within_limits(&self) -> bool {
        self.hosts.len() <= HOSTS_MAX && self.list.len() <= VERSIONS_MAX
    }
}

/// Removes the oldest item that is not needed, if there is one too many.
fn trim<T>(list: &mut Vec<T>, max: usize, is_needed: impl Fn(&T) -> bool) {
    if list.len() > max {
        list.remove(list.iter().rposition(|item| !is_needed(item)).unwrap_or(max));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_lists_fit_their_fields() {
        let mut versions = Versions::default();
        for n in 0..100 {
            let copy =
                Sighting { host: u16::MAX - n, version: u32::MAX - u32::from(n), flaws: 255, damage: 255 };
            versions.observe(&[copy], u64::MAX, 1);
        }
        assert_eq!((versions.hosts.len(), versions.list.len()), (HOSTS_MAX, VERSIONS_MAX));
        let config = bincode::config::standard();
        assert!(bincode::serde::encode_to_vec(&versions.hosts, config).unwrap().len() < 256);
        assert!(bincode::serde::encode_to_vec((&versions.list, u64::MAX), config).unwrap().len() < 256);
    }
}
