//! Keeps the cluster's list of jobs in step with the hosts' crontabs.
//!
//! Each host has its own copy of a crontab, and the copies may differ. The proposer of a view change
//! counts the hosts that have each job, and those that have removed it. It *holds back* a job that
//! half of them have removed, and *hides* it once no host requests it. Both can be undone, so the
//! job keeps its record until the view needs the room.
//!
//! A typo, or a host that is still starting, also makes jobs disappear. So a copy lacks a job only
//! if the job's file is valid there, and all jobs of that copy are requested.
//!
//! The proposer compares states and needs no event, so a restart has the same result as a reload.
//!
//! Each job is a *role*, a name that one host owns at a time. One more role stands for the whole
//! crontab. Hosts request roles as *candidates*, through a member's *record* in the view.

pub(super) mod copy;
mod edits;
mod generations;
mod pauses;

use std::collections::BTreeSet;

use crate::facts::Facts;
use crate::member::Member;
use crate::model::roles::crontab::{
    CRONTAB_PREFIX, CrontabReport, Files, Hold, HostSet, Hosts, LineOrigin, Listing,
};
use crate::model::roles::job::{Class, JobRecord, Order};
use crate::model::small_map::SmallMap;
use crate::model::token::Token;
use crate::view::roles::decoded::JobChange;
use crate::view::roles::requests::RequestTable;
use crate::view::{Change, Having, View};

use super::keys::key_hash;

pub(super) use edits::{Edits, Yield};

/// Member timeouts for which a host that is away still counts.
const GRACE: u32 = 120;
/// This many hidden jobs stay while there is room, so that an old image can't revive them.
const HIDDEN_KEPT: usize = 256;
/// The others stay for a day.
const HIDDEN_MS: u64 = 24 * 60 * 60 * 1_000;

/// A candidate's host and report. One that does not come from `gms cron` has none.
type CrontabOffer<'a> = Option<(u16, &'a CrontabReport)>;

/// One crontab as of the next view.
#[derive(Default)]
struct Crontab<'a> {
    role: &'a str,
    hosts: Hosts,
    /// The places in `hosts` that have the same host as in the last view.
    kept: HostSet,
    copies: Vec<LiveCopy<'a>>,
}

struct LiveCopy<'a> {
    host: u16,
    version: u32,
    files: &'a Files,
    /// Whether all its jobs are requested. A host that is starting or stopping requests only some.
    is_whole: bool,
}

struct Reconciler<'a> {
    facts: &'a Facts,
    token: Token,
    /// By the hash of their role's name.
    crontabs: SmallMap<u32, Crontab<'a>>,
    requested: SmallMap<&'a str, Vec<CrontabOffer<'a>>>,
    changes: SmallMap<String, Option<(Class, JobRecord)>>,
}

/// Returns `changes` with what the crontabs add to them, sorted by name. `token` is the new view's token.
pub(super) fn follow(
    facts: &Facts,
    change: &Change,
    token: Token,
    changes: Vec<JobChange>,
) -> Vec<JobChange> {
    let view = &*facts.view;
    let records = || view.records().filter_map(|m| view.member_after(change, &m.id));
    let is_crontab = |role: &&str| role.starts_with(CRONTAB_PREFIX);
    let new = records().flat_map(Member::jobs).filter(is_crontab).map(|role| (role, Hosts::default()));
    let all = new.chain(view.crontabs().map(|(role, hosts)| (role, hosts.clone())));
    let crontabs: SmallMap<_, _> =
        all.map(|(role, hosts)| (key_hash(role), Crontab { role, hosts, ..Crontab::default() })).collect();
    let is_idle = crontabs.is_empty() && view.listings().next().is_none();
    if is_idle || view.is_restoring_schedules() {
        return changes;
    }
    let (requests, mut requested) = (view.requests_after(change), SmallMap::<_, Vec<_>>::new());
    for (record, role) in records().flat_map(|m| m.jobs().map(move |role| (m, role))) {
        requested.entry(role).or_default().extend(offers(record, &requests, role));
    }
    let changes = changes.into_iter().map(|it| (it.role, it.state)).collect();
    let mut next = Reconciler { facts, token, crontabs, requested, changes };
    // One wrong clock must not end a host's grace. No run starts without cluster time either.
    if let Some(now_ms) = facts.cluster_time_ms() {
        next.observe_hosts(now_ms);
        next.follow_jobs(now_ms);
        next.follow_generations();
        next.pass_pauses_on(now_ms);
    }
    next.write_hosts();
    next.changes.into_iter().map(|(role, state)| JobChange { role, state }).collect()
}

/// Returns an id for the host that survives a restart.
///
/// A client (a separate process) may reconnect to another member, so it goes by its host name and
/// the crontab's location. A member may run in a container whose host name changes, so it goes by
/// its configured voter address (`seat`), or else by its member name.
fn host(record: &Member, role: &str, report: &CrontabReport) -> u16 {
    let checksum = match &record.seat {
        _ if record.kind_of(role).is_client => report.host ^ report.location.rotate_left(16),
        // A replica's seat comes and goes.
        Some(seat) if !seat.is_personal() => key_hash(seat.to_string()),
        _ => key_hash(&record.name),
    };
    checksum as u16
}

fn offers<'a>(
    record: &'a Member,
    requests: &'a RequestTable,
    role: &str,
) -> impl Iterator<Item = CrontabOffer<'a>> {
    let all = record.job_index(role).map_or_default(|index| requests.of(&record.id).candidates(index));
    all.iter().map(move |it| it.report.crontab.as_deref().map(|report| (host(record, role, report), report)))
}

fn lines<'a>(offers: &'a [CrontabOffer<'_>]) -> impl Iterator<Item = (u16, LineOrigin)> + 'a {
    offers.iter().flatten().filter_map(|(host, report)| Some((*host, report.origin()?)))
}

fn seconds(ms: u64) -> u32 {
    (ms / 1_000).try_into().unwrap_or(u32::MAX)
}

impl<'a> Reconciler<'a> {
    fn state(&self, role: &str) -> Option<(Class, &JobRecord)> {
        let old =
            || self.facts.view.remembered_job(role).and_then(|it| Some((it.class, it.record.as_ref()?)));
        self.changes
            .get(role)
            .map_or_else(old, |state| state.as_ref().map(|(class, job_record)| (*class, job_record)))
    }

    fn offers(&self, role: &str) -> &[CrontabOffer<'a>] {
        self.requested.get(role).map_or_default(Vec::as_slice)
    }

    fn grace_s(&self) -> u32 {
        (self.facts.timing().member_timeout * GRACE).as_secs().try_into().unwrap_or(u32::MAX)
    }

    fn observe_hosts(&mut self, now_ms: u64) {
        let grace_s = self.grace_s();
        for (id, crontab) in &mut self.crontabs {
            let reports = self.requested.get(crontab.role).into_iter().flatten().flatten();
            let live: Vec<u16> = reports.clone().map(|(host, _)| *host).collect();
            crontab.kept = crontab.hosts.observe(&live, seconds(now_ms), grace_s);
            for &(host, report) in reports.filter(|(host, _)| crontab.hosts.set(|it| it.id == *host) != 0) {
                let (version, Some(files)) = (report.version, report.files()) else { continue };
                // Equal versions have equal jobs, so the line of any host will do. That matters,
                // because a member with many jobs lists only two candidates for each.
                let is_its =
                    |it: LineOrigin| (it.crontab, it.version) == (*id, version) && files.is_valid(it.file);
                let count = self.requested.values().filter(|all| lines(all).any(|it| is_its(it.1))).count();
                let is_whole = count == files.jobs as usize;
                crontab.copies.push(LiveCopy { host, version, files, is_whole });
            }
        }
    }

    /// Updates each job, and forgets the hidden ones that are too old or too many.
    fn follow_jobs(&mut self, now_ms: u64) {
        let view = &*self.facts.view;
        let new: Vec<_> =
            self.changes.keys().filter(|role| view.remembered_job(role).is_none()).cloned().collect();
        let mut hidden = Vec::new();
        for role in view.remembered_jobs().map(|job| &job.role).chain(&new) {
            let Some((class, old)) = self.state(role) else { continue };
            let mut job_record = old.clone();
            self.follow_job(role, &mut job_record, now_ms);
            if job_record.is_hidden() {
                hidden.extend(job_record.listing.map(|it| (it.have != 0, job_record.since_ms, role)));
            }
            if job_record != *old {
                // A job that never had an owner has nothing to keep.
                let is_kept = job_record.progress.is_some() || !job_record.is_hidden();
                self.changes.insert(role.clone(), is_kept.then_some((class, job_record)));
            }
        }
        // The jobs that a stale host still has go last.
        hidden.sort_unstable();
        let is_new = |role: &&str| view.job_record(role).is_none_or(|it| it.schedule.is_none());
        // A job may get its owner in the change that first requests it, and then needs its room at once.
        let starting = self.changes.iter().filter(|(_, state)| matches!(state, Some((Class::Schedule, _))));
        let waiting: BTreeSet<_> =
            starting.map(|(role, _)| role.as_str()).chain(view.scheduled_roles()).filter(is_new).collect();
        let lacking = waiting.len().saturating_sub(view.room_for_schedules());
        for (n, (_, since_ms, role)) in hidden.iter().enumerate() {
            if n < lacking || n + HIDDEN_KEPT < hidden.len() && now_ms.saturating_sub(*since_ms) > HIDDEN_MS {
                self.changes.insert((*role).clone(), None);
            }
        }
    }

    //= docs/protocol.md#sc-21
    fn follow_job(&self, role: &str, job_record: &mut JobRecord, now_ms: u64) {
        let (view, offers) = (&self.facts.view, self.offers(role));
        let is_paused = job_record.progress.is_some_and(|it| it.paused_ms.is_some());
        if let Some(listing) = job_record.listing.as_mut().filter(|it| it.hold != Hold::Free && !is_paused) {
            // An operator has resumed the job, and so overruled the hosts that removed it.
            (listing.hold, listing.removed) = (Hold::Free, 0);
        }
        let before = job_record.listing.map_or(Hold::Free, |it| it.hold);
        let mut listing = self.listing(role, job_record);
        let (is_dropped, is_replaced) = listing
            .as_mut()
            .map_or((false, false), |it| self.count(role, it, job_record.since_ms, is_paused));
        let hold = match before {
            _ if !is_dropped => Hold::Free,
            Hold::Free if is_paused => Hold::HeldAndPaused,
            Hold::Free => Hold::Held,
            held => held,
        };
        let changes_pause = hold != before && [hold, before].contains(&Hold::Held);
        if changes_pause && let Some(progress) = &mut job_record.progress {
            let order = if is_dropped { Order::Pause } else { Order::Resume };
            let turn = view.role(role).filter(|it| it.member().is_some()).map(|it| view.turn_token(it));
            progress.apply_command(order, (self.token, now_ms), turn, view.timing().member_timeout);
        }
        let is_hidden = offers.is_empty() && (is_dropped || is_replaced || job_record.is_hidden());
        job_record.listing =
            listing.map(|it| Listing { hold, hidden_ms: is_hidden.then_some(job_record.since_ms), ..it });
        // The listing has taken over what a snapshot of 0.1.4 had here.
        job_record.origin = None;
        job_record.had_standby &= !is_dropped;
    }

    /// Returns the job's listing with its present origin, or a first one. A job that has moved to
    /// another crontab starts anew, and one that has moved to `gms lead` has none.
    fn listing(&self, role: &str, job_record: &JobRecord) -> Option<Listing> {
        let (view, mut offers) = (&self.facts.view, self.offers(role));
        // A job that never had an owner gets its first record when its last candidate crashes.
        let last: Vec<_>;
        if offers.is_empty() && view.remembered_job(role).is_none() {
            last = view.records().flat_map(|m| self::offers(m, view.requests(), role)).collect();
            offers = &last;
        }
        let known = job_record.listing.map(|it| it.origin).or(job_record.origin);
        let distance = |it: &LineOrigin| known.map(|known| (known.crontab != it.crontab, known != *it));
        let crontab = |origin: &LineOrigin| self.crontabs.get(&origin.crontab);
        let origin = lines(offers).map(|(_, origin)| origin).min_by_key(distance);
        let origin = origin.or_else(|| offers.is_empty().then_some(known)?)?;
        let none = Hosts::default();
        let (hosts, kept) = crontab(&origin).map_or((&none, 0), |it| (&it.hosts, it.kept));
        if let Some(old) = job_record.listing.filter(|it| it.origin.crontab == origin.crontab) {
            return Some(Listing { origin, have: old.have & kept, removed: old.removed & kept, ..old });
        }
        // A snapshot of 0.1.4 has the same facts by version.
        let version = job_record.origin.map(|it| it.version);
        let had_it = |id| hosts.old_hosts.iter().any(|old| (old.0, Some(old.1)) == (id, version));
        let is_stale = |(_, line): (u16, LineOrigin)| {
            hosts.old_versions.0.iter().any(|old| old.0 == line.version && old.2)
        };
        let was_dropped = view.remembered_job(role).is_none() && lines(offers).all(is_stale);
        let hold = if was_dropped { Hold::Held } else { Hold::Free };
        let has_it = |id| lines(offers).any(|(host, line)| (host, line.crontab) == (id, origin.crontab));
        let have = hosts.set(|it| had_it(it.id) || has_it(it.id));
        // Without them, the hold would end permanently if the other hosts were away for a while.
        let removed = if was_dropped { hosts.set(|_| true) & !have } else { 0 };
        Some(Listing { origin, have, removed, hold, hidden_ms: None })
    }

    /// Counts the live copies. Returns whether hosts have dropped the job, and whether hosts without it
    /// have replaced all that had it. Its last turn ended at `since_ms`.
    fn count(&self, role: &str, listing: &mut Listing, since_ms: u64, is_paused: bool) -> (bool, bool) {
        let offers = self.offers(role);
        let LineOrigin { crontab: id, file, .. } = listing.origin;
        // A crontab decides nothing for the candidates outside it.
        let is_own = offers.iter().all(|it| it.is_some_and(|(_, report)| report.crontab == id));
        let Some(Crontab { hosts, copies, .. }) = self.crontabs.get(&id) else {
            return (is_own && listing.hold != Hold::Free, false);
        };
        let may_have_heir = is_paused && listing.removed == 0;
        let is_settled = |copy: &LiveCopy<'_>| !(may_have_heir && self.awaits_heir(role, (id, copy.version)));
        let (mut there, mut lack) = (0, 0);
        for copy in copies {
            let mut own =
                lines(offers).filter(|(_, line)| (line.crontab, line.version) == (id, copy.version));
            if own.any(|(host, line)| host == copy.host || copy.files.is_valid(line.file)) {
                there |= hosts.set(|it| it.id == copy.host);
            } else if copy.is_whole && copy.files.is_valid(file) && is_settled(copy) {
                lack |= hosts.set(|it| it.id == copy.host);
            }
        }
        let is_dropped = listing.count(hosts, there, lack) && is_own;
        // A host that has long run beside the job without having it belongs to another application.
        let new = hosts.set(|it| it.came_s.saturating_add(self.grace_s()) > seconds(since_ms));
        (is_dropped, hosts.count(listing.have) == 0 && lack & new != 0)
    }

    /// Keeps the hosts in the job record of each crontab's role. It outlasts them, because
    /// otherwise the first to return would be a majority.
    //= docs/protocol.md#sc-20
    fn write_hosts(&mut self) {
        for (_, Crontab { role, hosts, .. }) in std::mem::take(&mut self.crontabs) {
            let (state, is_requested) = (self.state(role), self.requested.contains_key(role));
            let was_requested =
                self.facts.view.records_having(Having::Roles).any(|m| m.job_index(role).is_some());
            let class = if is_requested { Class::Job } else { Class::Orphan };
            let is_written = state.is_some_and(|(old, job_record)| {
                old == Class::Schedule || old == class && job_record.hosts.as_deref() == Some(&hosts)
            });
            let is_kept = is_requested || was_requested || state.is_some();
            if is_kept && !is_written && hosts != Hosts::default() {
                let new = || JobRecord { since_ms: self.facts.schedule_clock_ms(), ..JobRecord::default() };
                let job_record =
                    JobRecord { hosts: Some(hosts.into()), ..state.map_or_else(new, |it| it.1.clone()) };
                self.changes.insert(role.into(), Some((class, job_record)));
            }
        }
    }
}

impl View {
    /// Whether this record only holds the hosts of a crontab that has no job left.
    pub(super) fn is_empty_crontab(&self, role: &str, job_record: &JobRecord) -> bool {
        let job_records = self.remembered_jobs().flat_map(|job| &job.record).filter(|it| !it.is_hidden());
        let mut origins = job_records.filter_map(|it| it.listing.map(|it| it.origin).or(it.origin));
        job_record.hosts.is_some() && origins.all(|it| it.crontab != key_hash(role))
    }

    /// Returns each crontab and version that has a job that is held back. It may have old commands too.
    pub(super) fn stale_versions(&self) -> BTreeSet<(u32, u32)> {
        let held = self.listings().filter(|it| it.hold != Hold::Free);
        held.map(|it| (it.origin.crontab, it.origin.version)).collect()
    }

    fn listings(&self) -> impl Iterator<Item = Listing> {
        self.remembered_jobs().filter_map(|job| job.record.as_ref()?.listing)
    }
}

#[cfg(test)]
mod tests;
