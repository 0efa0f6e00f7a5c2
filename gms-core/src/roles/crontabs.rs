//! Keeps the cluster's list of jobs in step with the hosts' crontabs.
//!
//! The view remembers a scheduled job even when no host requests it, because the hosts may only be
//! down. But a job whose line was deleted should be forgotten. So each host reports the version of
//! its copy of the crontab, and each job's state ("mark") records the version that last had the
//! job. The proposer of a view change forgets a job that no host requests once a newer copy lacks
//! it.
//!
//! A typo, or a host that is still starting, also makes jobs disappear. So the job's file must be
//! valid in the newer copy, and all jobs of that copy must be requested.
//!
//! The proposer compares states and needs no event, so a restart has the same result as a reload.
//!
//! Each job is a *role*, a name that one host owns at a time. One more role stands for the whole
//! crontab. Hosts request roles as *candidates*, through a member's *record* in the view.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use crate::member::Member;
use crate::model::candidacy::Candidacy;
use crate::model::crontab::{CRONTAB_PREFIX, CrontabReport, FLAWED_MAX, Files, Origin, Sighting, Versions};
use crate::model::job::{Class, RoleMark};
use crate::view::decoded::{JobChange, RequestTable};
use crate::view::{Change, Having, View};
use crate::wire::Feature;
use crate::wire::decode::value_bytes;

use super::keys::key_hash;

/// Member timeouts for which a deployment may run old and new hosts side by side.
const OVERLAP: u32 = 120;

/// One crontab line: the id of its host, and its file and version.
type Line = (u16, Origin);

/// One crontab as of the next view.
#[derive(Default)]
struct Crontab<'a> {
    role: &'a str,
    versions: Versions,
    live: Vec<Sighting>,
    /// For each copy in `live`: its files, and whether all their jobs are requested.
    files: Vec<(&'a Files, OnceCell<bool>)>,
    /// Whether some host reports no version, as hosts of release 0.1.3 don't.
    has_silent_host: bool,
}

struct Reconciler<'a> {
    view: &'a View,
    crontabs: BTreeMap<u32, Crontab<'a>>,
    /// Every requested job, with the crontab lines of its candidates.
    requested: BTreeMap<&'a str, Vec<Line>>,
    changes: BTreeMap<String, Option<(Class, RoleMark)>>,
}

/// Returns `changes` with what the crontabs add to them, sorted by name.
pub(super) fn follow(view: &View, change: &Change, changes: Vec<JobChange>, now_ms: u64) -> Vec<JobChange> {
    if !view.has(Feature::Crontabs) || view.is_restoring_schedules() {
        return changes;
    }
    let records: Vec<&Member> = view.records().filter_map(|m| view.member_after(change, &m.id)).collect();
    let requests = view.requests_after(change);
    let mut crontabs = gather(view, &records, &requests);
    if crontabs.is_empty() {
        return changes;
    }
    let overlap_ms = (view.timing().member_timeout * OVERLAP).as_millis().try_into().unwrap_or(u64::MAX);
    crontabs.values_mut().for_each(|it| it.versions.observe(&it.live, now_ms, overlap_ms));
    let mut requested = BTreeMap::<_, Vec<_>>::new();
    for record in &records {
        for role in record.jobs() {
            requested.entry(role).or_default().extend(lines(record, &requests, role));
        }
    }
    let changes = changes.into_iter().map(|it| (it.role, it.state)).collect();
    let mut next = Reconciler { view, crontabs, requested, changes };
    next.follow_jobs();
    next.write_versions(now_ms);
    next.changes.into_iter().map(|(role, state)| JobChange { role, state }).collect()
}

/// Collects each crontab's known versions and live copies, keyed by the hash of its role's name.
fn gather<'a>(
    view: &'a View,
    records: &[&'a Member],
    requests: &'a RequestTable,
) -> BTreeMap<u32, Crontab<'a>> {
    let mut all = BTreeMap::new();
    for (role, versions) in view.crontabs() {
        all.insert(key_hash(role), Crontab { role, versions: versions.clone(), ..Crontab::default() });
    }
    for record in records {
        let first = record.roles.partition_point(|wish| wish.key() < (false, CRONTAB_PREFIX));
        let roles = record.roles[first..].iter().map(|wish| wish.role.as_str());
        for role in roles.take_while(|role| role.starts_with(CRONTAB_PREFIX)) {
            let crontab = all.entry(key_hash(role)).or_insert_with(|| Crontab { role, ..Crontab::default() });
            for candidacy in candidates(record, requests, role) {
                let Some((report, files)) =
                    candidacy.report.crontab.as_deref().and_then(|it| Some((it, it.files()?)))
                else {
                    crontab.has_silent_host = true;
                    continue;
                };
                crontab.live.push(sighting(record, role, report, files));
                crontab.files.push((files, OnceCell::new()));
            }
        }
    }
    all
}

fn sighting(record: &Member, role: &str, report: &CrontabReport, files: &Files) -> Sighting {
    let damage = files.unread.count_ones() as usize * (FLAWED_MAX + 1) + files.flawed.len();
    Sighting {
        host: host(record, role, report),
        version: report.version,
        flaws: key_hash(value_bytes(&(files.unread, &files.flawed))) as u8,
        damage: damage.try_into().unwrap_or(u8::MAX),
    }
}

/// Returns an id for the host that survives a restart.
///
/// A client (a separate process) may reconnect to another member, so it goes by its host name and
/// the crontab's location. A member may run in a container whose host name changes, so it goes by
/// its configured voter address (`seat`), or else by its member name.
fn host(record: &Member, role: &str, report: &CrontabReport) -> u16 {
    let checksum = match &record.seat {
        _ if record.kind_of(role).is_client => report.host ^ report.location.rotate_left(16),
        Some(seat) => key_hash(seat.to_string()),
        None => key_hash(&record.name),
    };
    checksum as u16
}

fn candidates<'a>(record: &Member, requests: &'a RequestTable, role: &str) -> &'a [Candidacy] {
    record.job_index(role).map_or(&[], |index| requests.of(&record.id).candidates(index))
}

fn lines(record: &Member, requests: &RequestTable, role: &str) -> impl Iterator<Item = Line> {
    let reports =
        candidates(record, requests, role).iter().filter_map(|candidacy| candidacy.report.crontab.as_deref());
    reports.filter_map(move |report| Some((host(record, role, report), report.origin()?)))
}

impl Reconciler<'_> {
    fn state(&self, role: &str) -> Option<(Class, &RoleMark)> {
        match self.changes.get(role) {
            Some(state) => state.as_ref().map(|(class, mark)| (*class, mark)),
            None => self.view.remembered_job(role).and_then(|job| Some((job.class, job.mark.as_ref()?))),
        }
    }

    /// Notes where each job comes from, and forgets those that were dropped.
    //= docs/protocol.md#sc-21
    fn follow_jobs(&mut self) {
        let view = self.view;
        let new: Vec<_> =
            self.changes.keys().filter(|role| view.remembered_job(role).is_none()).cloned().collect();
        let known =
            view.remembered_jobs().map(|job| (&job.role, job.mark.as_ref().and_then(|mark| mark.origin)));
        // A job that never had an owner gets its first mark when its last candidate crashes.
        let last_line = |role| Some(view.records().find_map(|m| lines(m, view.requests(), role).next())?.1);
        for (role, before) in known.chain(new.iter().map(|role| (role, last_line(role.as_str())))) {
            let lines = self.requested.get(role.as_str());
            let after = lines.map_or(before, |lines| self.newest(lines, before));
            let is_dropped =
                lines.is_none() && after.is_some_and(|it| self.drops(role, it) || view.is_dropped(role));
            let state = if is_dropped { None } else { self.state(role) };
            let stays = state.is_some();
            if is_dropped || state.is_some_and(|(_, mark)| mark.origin != after) {
                let state = state.map(|(class, mark)| (class, RoleMark { origin: after, ..mark.clone() }));
                self.changes.insert(role.clone(), state);
            }
            if !stays
                && let Some(origin) = after
                && let Some(crontab) = self.crontabs.get_mut(&origin.crontab)
            {
                crontab.versions.note_dropped(origin.version, &crontab.live);
            }
        }
    }

    /// Returns the newest crontab version and file that contain a job. Returns `None` if the job is
    /// now run without a crontab, for example by the `gms lead` command.
    fn newest(&self, lines: &[Line], before: Option<Origin>) -> Option<Origin> {
        let Some((_, first)) = lines.first() else {
            return before.filter(|it| self.crontabs.get(&it.crontab).is_some_and(|it| it.has_silent_host));
        };
        let known = lines.iter().filter_map(|(host, line)| {
            let versions = &self.crontabs.get(&line.crontab)?.versions;
            let version = versions.base(*host, line.version)?;
            Some((versions.age(version), Origin { version, ..*line }))
        });
        let newest = known.min_by_key(|(age, origin)| (*age, Some(*origin) != before));
        newest.map(|(_, origin)| origin).or(before).or(Some(*first))
    }

    /// Whether a valid, newer copy lacks this job, which no host requests.
    fn drops(&self, role: &str, origin: Origin) -> bool {
        let Some(crontab) = self.crontabs.get(&origin.crontab) else { return false };
        // A superseded version may really be a separate crontab whose host is down. If a paused job
        // were forgotten, that host would bring it back unpaused.
        let is_paused = self.state(role).and_then(|(_, mark)| mark.progress?.paused_ms).is_some();
        if is_paused && crontab.versions.is_superseded(origin.version) {
            return false;
        }
        crontab.live.iter().zip(&crontab.files).any(|(copy, (files, is_whole))| {
            let is_in_copy = |(_, line): &Line| {
                (line.crontab, line.version) == (origin.crontab, copy.version) && files.is_valid(line.file)
            };
            let count = || self.requested.values().filter(|lines| lines.iter().any(is_in_copy)).count();
            crontab.versions.succeeds(*copy, origin.version)
                && files.is_valid(origin.file)
                // A host that is starting or stopping requests only some of its jobs.
                && *is_whole.get_or_init(|| count() == files.jobs as usize)
        })
    }

    /// Keeps the versions in the mark of each crontab's role. They outlast its hosts and jobs,
    /// because a host that the cluster has forgotten would return as a new one, and roll later
    /// edits back.
    //= docs/protocol.md#sc-20
    fn write_versions(&mut self, now_ms: u64) {
        for Crontab { role, versions, .. } in std::mem::take(&mut self.crontabs).into_values() {
            let (state, is_requested) = (self.state(role), self.requested.contains_key(role));
            let was_requested = self.view.records_having(Having::Roles).any(|m| m.job_index(role).is_some());
            let is_kept = is_requested || was_requested;
            let class = if is_requested { Class::Job } else { Class::Orphan };
            let is_written = state.is_some_and(|(old, mark)| {
                old == Class::Schedule || old == class && mark.versions.as_deref() == Some(&versions)
            });
            if is_kept && !is_written && !versions.list.is_empty() {
                let mark = state
                    .map_or_else(|| RoleMark { since_ms: now_ms, ..RoleMark::default() }, |it| it.1.clone());
                self.changes
                    .insert(role.into(), Some((class, RoleMark { versions: Some(versions.into()), ..mark })));
            }
        }
    }
}

impl View {
    /// Whether this mark only holds the versions of a crontab that has no job left.
    pub(super) fn is_empty_crontab(&self, role: &str, mark: &RoleMark) -> bool {
        mark.versions.is_some() && {
            let crontab = key_hash(role);
            self.remembered_jobs().filter_map(|job| job.mark.as_ref()?.origin).all(|it| it.crontab != crontab)
        }
    }

    /// Whether a candidate's crontab is from before an edit that dropped a job.
    pub(super) fn is_stale(&self, record: &Member, role: &str, candidacy: &Candidacy) -> bool {
        let line = candidacy
            .report
            .crontab
            .as_deref()
            .filter(|it| it.origin().is_some() && self.has(Feature::Crontabs));
        line.is_some_and(|line| {
            let crontab = self.crontabs().find(|(name, _)| key_hash(name) == line.crontab);
            crontab
                .is_some_and(|(_, versions)| versions.is_stale_line(host(record, role, line), line.version))
        })
    }

    /// Whether the cluster has forgotten this job, and only stale crontabs have it.
    pub(super) fn is_dropped(&self, role: &str) -> bool {
        let all = if self.job_state(role).is_none() && self.group_of(role).is_none() {
            self.candidacies(role)
        } else {
            Vec::new()
        };
        !all.is_empty() && all.iter().all(|(record, candidacy)| self.is_stale(record, role, candidacy))
    }
}

#[cfg(test)]
mod tests;
