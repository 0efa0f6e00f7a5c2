//! Restores the scheduled jobs of the previous cluster after a new bootstrap.
//!
//! A cluster that loses its majority is replaced by a new one, which must not repeat a finished
//! run. So each member keeps a snapshot with the `JobRecord` of each scheduled job.
//! Every voter fetches the snapshots, because any voter may have to propose the view that restores
//! the jobs. The cluster has a fixed number of votes, or *seats*.
//!
//! A snapshot is *intact* if it reflects every run that its seat agreed to. There are two outcomes:
//!
//! - A majority of the seats have intact snapshots. Each run needed a majority too, so some
//!   snapshot shows it. The schedules continue where they stopped.
//! - Fewer have, even after a wait, so a finished run may be unknown. Each schedule then skips to
//!   the end of the *startup grace period*, in which a new cluster waits for the old one's leases
//!   to expire. The skipped span is reported as a *gap*.
//!
//! A `Token` numbers a view, and keeps growing from one cluster to the next. Schedules are
//! *durable* if each run waits until a majority has recorded it on disk.

use crate::facts::Facts;
use crate::io::outbox::Outbox;
use crate::member::{Member, MemberId};
use crate::message::NoteBody;
use crate::model::roles::job::{Class, JobRecord, Progress, Terms};
use crate::model::small_map::SmallMap;
use crate::model::token::Token;
use crate::seeds::quorum;
use crate::snapshot::{Schedules, Snapshot, Summary};
use crate::time::Timestamp;
use crate::view::View;
use crate::view::roles::decoded::{JobChange, SCHEDULES_MAX};

/// How many member timeouts to wait for a voter whose snapshot would make a majority.
const WAIT: u32 = 12;
/// The same for durable schedules. Their snapshots outlast a reboot, which may take minutes.
const DURABLE_WAIT: u32 = 60;

/// The snapshots that this member has fetched.
#[derive(Debug, Default)]
pub(crate) struct Restorer {
    /// When this member first saw that the cluster is restoring.
    since: Option<Timestamp>,
    /// The responses so far. `None` means that the member had no readable schedules.
    snapshots: SmallMap<MemberId, Option<Schedules>>,
    has_requested: bool,
    /// The wall-clock time from which runs are safe, as first read after the grace period.
    after_grace_ms: Option<u64>,
}

impl Restorer {
    pub(crate) fn handle_view_installed(&mut self, facts: &Facts) {
        self.since = facts.view.is_restoring_schedules().then(|| self.since.unwrap_or(facts.now));
        self.snapshots.retain(|id, _| self.since.is_some() && facts.view.contains(id));
    }

    pub(crate) const fn is_restoring(&self) -> bool {
        self.since.is_some()
    }

    /// Whether a snapshot has a scheduled job, or has not arrived yet. Many have only services.
    pub(crate) fn may_bring_schedules(&self, view: &View) -> bool {
        let mut rows = self.snapshots.values().flatten().flat_map(|snapshot| &snapshot.rows);
        self.is_restoring()
            && (self.missing(view).next().is_some()
                || rows.any(|row| JobChange::read_schedule(row).is_some()))
    }

    /// Whether scheduled jobs must stay without owners, because snapshots may still arrive.
    ///
    /// Once such a job has an owner, this cluster has schedules of its own and restores nothing.
    /// So a new cluster also waits during its grace period while a seat is vacant.
    pub(super) fn awaits_snapshots(&self, facts: &Facts) -> bool {
        let view = &facts.view;
        let is_new = facts.now < facts.startup_grace_ends && !view.has_own_schedules();
        // A replica founds a cluster alone, and the others bring their snapshots afterwards.
        let expects_more =
            view.voters_by_seat().any(|voter| voter.is_none()) || view.seeds().has_personal_seat();
        self.is_restoring() || is_new && expects_more || !facts.is_established
    }

    /// Requests the missing snapshots. `own` is this member's.
    pub(crate) fn fetch(&mut self, facts: &Facts, own: Option<&Snapshot>, out: &mut Outbox) {
        if self.is_restoring() && facts.view.is_voter(&facts.me.id) {
            if facts.now >= facts.startup_grace_ends && self.after_grace_ms.is_none() {
                self.after_grace_ms = facts.schedules_start_ms();
            }
            self.snapshots.entry(facts.me.id).or_insert_with(|| own?.schedules.clone());
            let is_repeated = std::mem::replace(&mut self.has_requested, true);
            for member in self.missing(&facts.view) {
                if is_repeated {
                    out.repeat_to(member.id);
                }
                out.note(member.id, NoteBody::AskSnapshot);
            }
        }
    }

    pub(crate) fn handle_snapshot(&mut self, facts: &Facts, from: MemberId, bytes: &[u8]) {
        if self.is_restoring() && self.missing(&facts.view).any(|member| member.id == from) {
            self.snapshots.insert(from, Snapshot::decode(bytes).and_then(|snapshot| snapshot.schedules));
        }
    }

    /// Returns the members whose snapshots are needed and have not arrived. Each member that has a
    /// snapshot advertises a `Summary` of it in the view.
    fn missing<'a>(&self, view: &'a View) -> impl Iterator<Item = &'a Member> {
        // The `witness` is the member with the newest schedules, if it is not a voter. It is asked
        // in addition to the voters.
        let rank = |m: &&Member| Summary::schedules_token(m);
        let witness = view.records().max_by_key(rank);
        let witness = witness.filter(|m| !view.is_voter(&m.id));
        let sources = view.voters().filter(|m| Summary::of(m).is_some()).chain(witness);
        sources.filter(|m| !self.snapshots.contains_key(&m.id))
    }

    /// Returns `true` if the schedules continue, `false` if they restart, and `None` while it is
    /// worth waiting.
    //= docs/protocol.md#sc-8
    fn is_intact(&self, facts: &Facts, newest: Option<&Schedules>) -> Option<bool> {
        let (view, timing) = (&facts.view, facts.timing());
        // A snapshot read from disk can be intact only if the schedules were durable. Otherwise a
        // run may have started before the disk recorded it.
        let is_durable = newest.is_some_and(|newest| newest.is_durable);
        let is_intact = |voter: &&Member| {
            let snapshot = self.snapshots.get(&voter.id).and_then(Option::as_ref);
            snapshot.is_some_and(|snapshot| snapshot.is_intact(voter, view, is_durable))
        };
        let intact = view.voters().filter(is_intact).count();
        planted!(OneSnapshotIsEnough => if intact > 0 { return Some(true) });
        let (waited, is_urgent) = (facts.now.since(self.since?), holds_up_handover(view));
        if quorum::is_majority(intact, view.seats()) {
            // Every run is known. Wait only if a late member may bring the result of one.
            let has_waited = is_urgent || waited >= timing.member_timeout * WAIT;
            return (has_waited || !newest.is_some_and(|newest| self.awaits_result(view, newest)))
                .then_some(true);
        }
        if is_urgent {
            return (self.missing(view).next().is_none() || waited >= timing.member_timeout).then_some(false);
        }
        // Too few snapshots are intact. Wait long if the missing voters could complete a majority.
        // Otherwise wait briefly for outstanding responses, or not at all if there are none.
        let vacant = view.voters_by_seat().filter(Option::is_none).count();
        let to_come = vacant + self.missing(view).filter(|m| view.is_voter(&m.id)).count();
        let timeout = if quorum::is_majority(intact + to_come, view.seats()) {
            timing.member_timeout * if is_durable { DURABLE_WAIT } else { WAIT }
        } else {
            timing.removal_silence() * u32::from(self.missing(view).next().is_some())
        };
        // During the grace period, non-voting members may still return with their snapshots.
        (facts.now >= facts.startup_grace_ends && waited >= timeout).then_some(false)
    }

    /// Whether `newest` comes from disk and shows a run in progress on a member that is still
    /// expected. That member may be rebooting, with the run's result on its own disk.
    //= docs/protocol.md#sc-17
    fn awaits_result(&self, view: &View, newest: &Schedules) -> bool {
        let is_to_come = |host: &str| {
            self.missing(view).any(|member| member.name == host)
                || view.voters_by_seat().any(|voter| voter.is_none())
                    && view.records().all(|member| member.name != host)
        };
        newest.is_from_disk
            && newest.rows.iter().filter_map(|row| JobChange::read_schedule(row)).any(|(_, record)| {
                // `turn` identifies the owner that runs the attempt. It is `NONE` between attempts.
                let is_open =
                    record.progress.and_then(|it| it.running).is_some_and(|run| run.turn != Token::NONE);
                is_open && record.ran_on.as_deref().is_some_and(is_to_come)
            })
    }

    /// Returns the wall-clock time at which the gap ends. `from_ms` is when a schedule created now
    /// would start.
    ///
    /// The wait for snapshots may outlast the grace period. The old cluster can't have started a
    /// run in that extra time, so the gap ends with the grace period.
    //= docs/protocol.md#sc-8
    fn gap_end_ms(&self, facts: &Facts, from_ms: u64) -> u64 {
        planted!(GapsLastUntilRestore => return from_ms);
        let waited_ms =
            u64::try_from(facts.now.since(facts.startup_grace_ends).as_millis()).unwrap_or(u64::MAX);
        // There are two estimates of that moment. The stored reading is wrong if a wall clock was
        // corrected since. `from_ms - waited_ms` is wrong if this member's clock drifts. Take the
        // later one, which skips more and so is safer, but never go past `from_ms`.
        self.after_grace_ms
            .map_or(from_ms, |read_ms| read_ms.clamp(from_ms.saturating_sub(waited_ms), from_ms))
    }

    /// Returns each crontab's hosts, from the newest snapshot.
    pub(super) fn crontabs(&self) -> impl Iterator<Item = JobChange> {
        let newest = self.snapshots.values().flatten().max_by_key(|snapshot| snapshot.rank());
        newest.into_iter().flat_map(|snapshot| &snapshot.rows).filter_map(|row| JobChange::read_crontab(row))
    }

    /// Returns the services in the newest snapshot of an earlier cluster, and whether each had a
    /// standby.
    //= docs/protocol.md#ro-17
    pub(super) fn services(&self, view: &View) -> Vec<(&str, bool)> {
        // A seed that rejoins brings a snapshot of this cluster, with services that were forgotten since.
        let earlier = self.snapshots.values().flatten().filter(|snapshot| snapshot.precedes(view));
        let newest = earlier.max_by_key(|snapshot| snapshot.rank());
        let rows = newest.into_iter().flat_map(|snapshot| &snapshot.rows);
        rows.filter_map(|row| JobChange::read_service(row)).collect()
    }

    /// Returns the restored jobs and their durability setting (`Terms`), or `None` while waiting.
    /// `token` belongs to the view that will hold them. `from_ms` is when a schedule created now
    /// would start, if the voters' clocks agree on that.
    pub(super) fn restored(
        &self,
        facts: &Facts,
        token: Token,
        from_ms: Option<u64>,
    ) -> Option<(Vec<JobChange>, Terms)> {
        // Until then, snapshots with this cluster's tokens could outrank those of the next.
        //= docs/protocol.md#rp-15
        if !self.is_restoring() || !facts.is_established {
            return None;
        }
        let mut snapshots: Vec<&Schedules> = self.snapshots.values().flatten().collect();
        snapshots.sort_by_key(|snapshot| std::cmp::Reverse(snapshot.rank()));
        let gap_until = if self.is_intact(facts, snapshots.first().copied())? {
            None
        } else {
            Some(self.gap_end_ms(facts, from_ms?))
        };
        // A snapshot is *distrusted* if another GMS release has since used its state directory
        // without updating it, as after a rollback. That release may have run jobs that no snapshot
        // shows, so all snapshots count as stale. There are two exceptions: the newest snapshot is
        // from a later cluster than the distrusted one, or a majority of seats have trusted ones.
        //= docs/protocol.md#sc-9
        let trusted =
            snapshots.iter().filter(|snapshot| snapshot.is_from_seat() && !snapshot.is_distrusted()).count();
        let is_stale =
            snapshots.iter().any(|snapshot| snapshot.is_distrusted() && !snapshots[0].succeeds(snapshot))
                && !quorum::is_majority(trusted, facts.view.seats());
        let jobs = merge(&snapshots).into_iter().map(|(role, mut record)| {
            if is_stale {
                // Keep only the schedule, its position and its counts of runs.
                let progress = record.progress.map(Progress::history);
                record = JobRecord {
                    since_ms: record.since_ms,
                    schedule: record.schedule,
                    progress,
                    ..JobRecord::default()
                };
            }
            if let Some(progress) = &mut record.progress {
                // A member may have published the result of a run that the snapshot shows as
                // unfinished. Apply it first, because a gap would close that run as interrupted.
                let entries = facts
                    .view
                    .records()
                    .filter_map(|m| facts.view.requests().of(&m.id).updates().get(role)?.entry);
                *progress =
                    progress.with_late_result(entries, token, facts.schedule_clock_ms()).unwrap_or(*progress);
                gap_until.into_iter().for_each(|from_ms| progress.restart_after_gap(from_ms));
                *progress = progress.renewed(token);
            }
            JobChange { role: role.to_owned(), state: Some((Class::Schedule, record)) }
        });
        let is_durable = snapshots.first().is_some_and(|newest| newest.is_durable);
        // If a disk may still say "durable", runs wait until a majority has synced the new view.
        let since = if snapshots.iter().any(|snapshot| snapshot.was_durable) { token } else { Token::NONE };
        Some((jobs.filter(JobChange::fits).take(SCHEDULES_MAX).collect(), Terms { is_durable, since }))
    }
}

/// Whether a replica that shuts down must pass its vote on, which it can't before the restore.
//= docs/protocol.md#rp-12
fn holds_up_handover(view: &View) -> bool {
    view.seeds().has_personal_seat()
        && view.has_first_list()
        && view.voters().filter_map(Member::replica).any(|it| it.leaves)
        && view.records().filter_map(Member::replica).any(|it| it.voters > 0 && !it.leaves)
}

/// Returns the jobs of the newest snapshot, which must come first. Each job gets the furthest
/// progress that any snapshot has for it.
///
/// "Newest" goes by token, and a cluster's first token depends on the wall clock. So a cluster that
/// started with a fast clock and ran nothing can leave the newest snapshot, with old progress.
fn merge<'a>(snapshots: &[&'a Schedules]) -> SmallMap<&'a str, JobRecord> {
    let jobs =
        |snapshot: &&'a Schedules| snapshot.rows.iter().filter_map(|row| JobChange::read_schedule(row));
    let mut records: SmallMap<_, _> = snapshots.iter().take(1).flat_map(jobs).collect();
    for (role, other) in snapshots.iter().skip(1).flat_map(jobs) {
        let known = records.get_mut(role).and_then(|record| record.progress.as_mut());
        if let Some((known, other)) =
            known.zip(other.progress).filter(|(known, other)| other.reach() > known.reach())
        {
            *known = Progress { paused_ms: known.paused_ms, ..other };
        }
    }
    records
}

#[cfg(test)]
mod tests;
