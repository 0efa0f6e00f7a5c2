//! Invariant: a cron job neither loses nor doubles a scheduled time as it moves between hosts.
//!
//! Each such time, or *slot*, is counted once, never starts early, and repeats only as a numbered
//! retry. In a stable cluster, the schedule keeps advancing. All this holds even if a minority of
//! the voters (`seeds`) has wrong wall clocks (sc-1 to sc-5 and sc-12 in `docs/protocol.md`). The
//! check compares the runs that really happened with the job's replicated record, `Progress`.
//!
//! GMS has no durable log, so if most voters restart, they bootstrap a new cluster from their
//! snapshots. If those may be stale, it reports a *gap*: a period with unknown runs.
//! Replicas can also found a second cluster. Each such *lineage* has its own history until they reunite.

use std::collections::BTreeMap;

use gms_core::member::ClusterId;
use gms_core::roles::{Outcome, Progress, Run};
use gms_core::{Timestamp, View};

use crate::client::job::{ATTEMPTS, JOB, period_ms, through_ms};
use crate::coverage::{Exemption, SCHEDULES, Tally};
use crate::observe::{Look, Observer};
use crate::process::Process;
use crate::truth::Phase;

use super::clients::{can_be_scheduled, is_waiting};
use super::progress::{are_together, time_limit};
use super::schedules_survive::WAITS;

/// For how many member timeouts the schedule may stall in a stable cluster. That covers the wait
/// for the job's previous host, the start of a new schedule, one period, and clock errors.
const STALL_MAX: u32 = 8;
/// For how many member timeouts a gap may go on once the new cluster may act. That covers the 1.25
/// before a schedule begins, a clock that is ahead, and a heartbeat.
const GAP_MARGIN: u32 = 3;

/// The job in one version of the replicated state (`View`).
#[derive(Debug)]
struct Seen {
    schedule: String,
    progress: Progress,
}

/// How many slots are running or in one of the counts.
pub(super) fn counted(progress: &Progress) -> u64 {
    let is_running = progress.running.is_some_and(|run| !run.is_manual);
    progress.finished + progress.missed + progress.interrupted + u64::from(is_running)
}

/// Whether a step takes over a run or a missed slot of another lineage, which then answers for the slots
/// before it (rp-27). A cluster's own runs are open before they have a result, and its own slots follow
/// its beginning.
pub(super) fn is_copied(look: Look<'_>, before: &Progress, after: &Progress) -> bool {
    let has_new_result = after.last != before.last
        && after.last.is_some_and(|(_, it)| !matches!(it, Outcome::Missed | Outcome::Interrupted));
    let newly_missed = if after.passed_ms == before.passed_ms { None } else { after.passed_ms };
    let new_slot = after.running.map(|run| run.slot_ms).or(newly_missed);
    look.truth.lineages.are_several()
        && before.running.is_none()
        && counted(after) > counted(before)
        && (has_new_result || new_slot.is_some_and(|slot_ms| slot_ms <= before.from_ms))
}

/// The newest process of each voter, dead or alive. It has the host's clock.
fn seed_hosts<'a>(look: Look<'a>) -> impl Iterator<Item = &'a Process> {
    let hosts = look.hosts_of(&look.truth.seeds);
    hosts.filter_map(move |host| look.processes.iter().rfind(|it| it.host == host))
}

/// Gives a reason to skip the check while a schedule may rightly wait for clocks, snapshots or
/// disks, even in a stable cluster.
pub(super) fn may_go_on(look: Look<'_>) -> Result<(), Exemption> {
    have_right_clocks(look).and_then(|()| have_snapshots(look))
}

/// Whether most voters run with clocks within half a member timeout of the true time, and so within
/// one timeout of each other.
fn have_right_clocks(look: Look<'_>) -> Result<(), Exemption> {
    let limit_ms = look.scenario.member_timeout.as_millis() as u64 / 2;
    let is_right = |seed: &&Process| seed.clock.wall_shift_ms().unsigned_abs() <= limit_ms;
    let right = seed_hosts(look).filter(is_right).filter(|it| it.is_running() && it.view().is_some()).count();
    Exemption::WrongClocks.when(2 * right <= look.truth.seeds.len())
}

/// Excuses a stall while a new cluster may wait for a voter's snapshot, or too few disks work.
/// Either excuse counts only if `gms status` names the cause.
fn have_snapshots(look: Look<'_>) -> Result<(), Exemption> {
    let lacks_seed = look
        .views()
        .any(|view| view.is_restoring_schedules() && view.voters_by_seat().any(|it| it.is_none()));
    let is_durable = seed_hosts(look).any(|it| look.truth.disks.has_schedules(it.host));
    let since = look.truth.changed_at;
    let may_wait = lacks_seed && look.now < since + time_limit(look, since, WAITS[usize::from(is_durable)]);
    let can_sync =
        seed_hosts(look).filter(|it| look.is_present(it) && !look.truth.disks.fails(it.host)).count();
    let is_said = |codes: &[&str]| {
        let present = look.processes.iter().filter(|it| look.is_present(it));
        present.flat_map(|it| it.health(look.now).problems).any(|it| codes.contains(&it.kind.as_str()))
    };
    let lacks_disks = 2 * can_sync <= look.truth.seeds.len();
    Exemption::AwaitsSnapshots.when(
        may_wait && is_said(&["schedules_wait"])
            || lacks_disks && is_said(&["schedules_not_stored", "seeds_lag"]),
    )
}

/// Checks that the gap in a cluster's first progress is no longer than necessary. Its proposer has
/// had a lease since `acts_since`.
pub(super) fn fault_of_gap(
    look: Look<'_>,
    tally: &mut Tally,
    first: &Progress,
    period_ms: u64,
    acts_since: Option<Timestamp>,
) -> Option<&'static str> {
    let (gap, acts_since) = first.gap.zip(acts_since)?;
    tally.admit(look.truth.conditions.were_fair_since(acts_since).and_then(|()| have_right_clocks(look)))?;
    let t = look.scenario.member_timeout;
    let known = acts_since.max(look.truth.restores_since)
        + t * GAP_MARGIN
        + look.truth.conditions.loss_allowance(acts_since, t);
    (gap.until_ms / period_ms > known.as_nanos() / 1_000_000 / period_ms)
        .then_some("a gap has a time that no older cluster can have run")
}

/// Describes schedules that still wait for snapshots, or a job of clients that has run nothing that
/// was due after `since`.
pub(crate) fn stalled_schedule(look: Look<'_>, since: Timestamp) -> Option<String> {
    let is_wanted = look.truth.clients.iter().any(|it| {
        it.job.as_ref().is_some_and(|job| can_be_scheduled(look, job)) && it.is_alive && look.serves(it.host)
    });
    let has_run = look.truth.runs.last().is_some_and(|(run, _)| Timestamp::from_millis(run.slot_ms) > since);
    (look.acting_view().is_none_or(|view| view.is_restoring_schedules()) || is_wanted && !has_run)
        .then(|| String::from("the schedule stands still"))
}

fn has_begun(look: Look<'_>, run: Run) -> bool {
    look.truth.runs.iter().rev().any(|(real, _)| (real.slot_ms, real.attempt) == (run.slot_ms, run.attempt))
}

/// Compares what views say about the job with what its clients really ran.
#[derive(Debug, Default)]
pub(crate) struct SlotsAreCounted {
    newest: BTreeMap<ClusterId, Seen>,
    /// By schedule and start time: how many slots were counted before that start, less those
    /// that another lineage answers for.
    earlier: BTreeMap<(String, u64), i64>,
    /// For each cluster: the newest slot to which it gave an outcome.
    closed_ms: BTreeMap<ClusterId, u64>,
    /// The cluster that most recently updated the progress.
    cluster: Option<ClusterId>,
    /// The latest time that any member's wall clock has shown.
    wall_ms: u64,
    /// The latest time that the wall clocks of a majority of the voters have reached together.
    majority_ms: u64,
    /// The slot and attempt that a client started last.
    started: Option<(u64, u32)>,
    runs_read: usize,
    /// When each process first had a lease.
    acts_since: BTreeMap<usize, Timestamp>,
    moved_at: Timestamp,
    next_look: Timestamp,
    tally: Tally,
}

impl Observer for SlotsAreCounted {
    reported_as!(SCHEDULES);

    fn handled(&mut self, look: Look<'_>, by: usize, _: usize) -> Result<(), String> {
        if look.truth.clients.iter().all(|client| client.job.is_none()) {
            self.moved_at = look.now;
            return Ok(());
        }
        if look.processes[by].may_act(look.now) {
            self.acts_since.entry(by).or_insert(look.now);
        }
        let result = self.check_runs(look, by).and_then(|()| self.check_view(look, by));
        result.and_then(|()| self.check_pace(look)).map_err(|text| look.truth.conditions.explain(text))
    }
}

impl SlotsAreCounted {
    fn check_runs(&mut self, look: Look<'_>, by: usize) -> Result<(), String> {
        let unread = &look.truth.runs[std::mem::replace(&mut self.runs_read, look.truth.runs.len())..];
        for (run, lineage) in unread.iter().filter(|(_, lineage)| Some(*lineage) == look.lineage_of(by)) {
            self.tally.check();
            let (new, last) = ((run.slot_ms, run.attempt), self.started);
            // A power cut may undo an outcome that was never confirmed to an owner.
            let confirmed = look
                .truth
                .clients
                .iter()
                .filter_map(|client| client.job.as_ref()?.closed_ms.get(lineage).copied());
            let closed_ms = confirmed.chain(self.cluster.map(|it| self.closed_ms[&it])).max().unwrap_or(0);
            if last >= Some(new) || run.slot_ms <= closed_ms || run.attempt > ATTEMPTS {
                return Err(format!("{run:?} began after {last:?}, with slot {closed_ms} closed"));
            }
            self.started = Some(new);
        }
        Ok(())
    }

    fn read_clocks(&mut self, look: Look<'_>, by: usize) {
        let process = &look.processes[by];
        self.wall_ms = self.wall_ms.max(process.clock.unix_us(look.now) / 1_000);
        let mut clocks: Vec<u64> = seed_hosts(look).map(|it| it.clock.unix_us(look.now) / 1_000).collect();
        clocks.sort_unstable();
        let reached = clocks.iter().rev().nth(look.truth.seeds.len() / 2);
        self.majority_ms = self.majority_ms.max(reached.copied().unwrap_or(self.wall_ms));
    }

    fn check_view(&mut self, look: Look<'_>, by: usize) -> Result<(), String> {
        self.read_clocks(look, by);
        let Some(view) = look.processes[by].view() else { return Ok(()) };
        let (cluster, record) = (view.cluster(), view.role_mark(JOB).unwrap_or_default());
        let is_older = |version| self.newest.get(&cluster).is_none_or(|old| old.progress.version < version);
        // A missed slot from another lineage changes the counts, but not the version.
        let is_copy = |new: &Progress| {
            let old = self.newest.get(&cluster).map(|old| &old.progress);
            old.is_some_and(|old| old.revision < new.revision && is_copied(look, old, new))
        };
        let Some((schedule, new)) =
            record.schedule.zip(record.progress).filter(|(_, new)| is_older(new.version) || is_copy(new))
        else {
            return Ok(());
        };
        self.tally.check();
        self.moved_at = look.now;
        let period = period_ms(&schedule);
        if let Some(fault) = self.fault_of_beginning(look, view, period, &new) {
            return Err(format!("{fault}: {new:?}"));
        }
        let adds_up = self.adds_up(look, cluster, &schedule, &new);
        self.newest.insert(cluster, Seen { schedule, progress: new });
        let inherited =
            self.cluster.filter(|_| !self.closed_ms.contains_key(&cluster) && !view.has_durable_schedules());
        let inherited =
            inherited.filter(|_| look.truth.disks.slowest.is_zero()).map_or_default(|it| self.closed_ms[&it]);
        let closed_ms = self.closed_ms.entry(cluster).or_insert(inherited);
        *closed_ms = (*closed_ms).max(new.last.map_or_default(|(run, _)| run.slot_ms));
        self.cluster = Some(cluster);
        let finished = new.last.filter(|(_, outcome)| *outcome != Outcome::Interrupted);
        // Allow a margin. A member extrapolates the seeds' times by its own clock, which may drift,
        // and even correct clocks differ.
        let due_ms = self.majority_ms + view.timing().removal_silence().as_millis() as u64;
        let fault = if new.running.is_some_and(|run| run.slot_ms > self.wall_ms) {
            "a slot starts before it is due on any member"
        } else if new.running.is_some_and(|run| run.slot_ms > due_ms) {
            "a slot starts before it is due on a majority of the seeds"
        } else if !adds_up {
            "the counts don't add up"
        } else if finished.is_some_and(|(run, _)| !has_begun(look, run)) {
            "a run that never began has finished"
        } else {
            return Ok(());
        };
        Err(format!("{fault}: {new:?}"))
    }

    /// Whether the counts of `new` have each slot since the schedule's beginning once.
    ///
    /// The counts may also hold slots of an earlier schedule. So this checks that their *surplus*, the
    /// counted slots less the elapsed ones, stays constant. With 7 slots from before and 3 since, the
    /// counts must total 10. A lost slot lowers the surplus, and a doubled one raises it.
    fn adds_up(&mut self, look: Look<'_>, cluster: ClusterId, schedule: &str, new: &Progress) -> bool {
        let period = period_ms(schedule);
        // Slots are the multiples of `period`, so dividing a time by it gives a slot's number.
        let surplus = |from_ms| (counted(new) + from_ms / period) as i64 - (through_ms(new) / period) as i64;
        // Find the schedule's beginning, and the surplus to expect if that beginning is new to us.
        let (from_ms, first_surplus) = match self.newest.get(&cluster) {
            Some(old) if old.schedule == schedule => (old.progress.from_ms, 0),
            // A changed schedule keeps its counts, and retries or counts the run that was going.
            Some(old) => (new.from_ms, counted(&old.progress) as i64),
            // A new cluster goes on from a known beginning, or keeps some counts.
            None => (new.from_ms, surplus(new.from_ms).max(0)),
        };
        let expected = self.earlier.entry((schedule.into(), from_ms)).or_insert(first_surplus);
        match self.newest.get(&cluster).filter(|old| old.schedule == schedule).map(|old| &old.progress) {
            // A reunion has skipped slots that the other cluster counted, so measure from here on.
            Some(old) if is_copied(look, old, new) => *expected = surplus(from_ms),
            // The old schedule had a slot due that the new one lacks, and no later slot runs in
            // its place. That adds one to the counts (sc-15).
            Some(old)
                if old.next_ms.is_some_and(|ms| ms == from_ms + 1 && !ms.is_multiple_of(period))
                    && new.next_ms > old.next_ms
                    && through_ms(new) == from_ms =>
            {
                *expected += 1
            }
            _ => {}
        }
        *expected == surplus(from_ms)
    }

    /// Checks that a changed schedule or a new cluster skips no slot needlessly. The counts restart
    /// from its beginning, so they would not show that.
    fn fault_of_beginning(
        &mut self,
        look: Look<'_>,
        view: &View,
        period: u64,
        new: &Progress,
    ) -> Option<&'static str> {
        let Some(old) = self.newest.get(&view.cluster()) else {
            let acts_since = self.acts_since.get(&look.process_of(&view.coordinator().id)?).copied();
            return fault_of_gap(look, &mut self.tally, new, period, acts_since);
        };
        let old_period = period_ms(&old.schedule);
        let mut passed = through_ms(&old.progress) / old_period + 1..=new.from_ms / old_period;
        (old_period != period && passed.any(|slot| (slot * old_period).is_multiple_of(period)))
            .then_some("a change has dropped a time of both schedules")
    }

    fn check_pace(&mut self, look: Look<'_>) -> Result<(), String> {
        if look.truth.phase == Phase::Chaos || look.now < self.next_look {
            return Ok(());
        }
        self.next_look = look.now + look.scenario.member_timeout / 4;
        let mut jobs = look.truth.clients.iter().filter(|client| client.job.is_some());
        let is_well = || are_together(look).and_then(|()| may_go_on(look));
        if !jobs.any(|client| is_waiting(look, client)) || self.tally.admit(is_well()).is_none() {
            self.moved_at = look.now;
        }
        let since = self.moved_at.max(look.truth.changed_at);
        let changed = look.truth.clients.iter().filter_map(|client| client.job.as_ref()?.every).max();
        if look.now.since(since)
            > time_limit(look, since, STALL_MAX) + changed.unwrap_or_default() + look.truth.disks.slowest * 4
        {
            return Err(format!("the schedule has stood still for {:?}", look.now.since(since)));
        }
        Ok(())
    }
}
