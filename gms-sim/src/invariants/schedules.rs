//! Each scheduled time is counted once, never starts early, and repeats only with a higher attempt (sc-1 to sc-5). Where all is
//! well, the schedule goes on. A minority of wrong clocks changes neither (sc-12).

use std::collections::{BTreeMap, BTreeSet};

use gms_core::Timestamp;
use gms_core::member::ClusterId;
use gms_core::roles::{Outcome, Progress};

use crate::client::job::{ATTEMPTS, JOB, SCHEDULES_SINCE, period_ms};
use crate::coverage::{Exemption, Tally};
use crate::observe::{Look, Observer};
use crate::process::{Process, seed_host};

use super::clients::is_waiting;
use super::progress::{are_together, time_limit};

/// Longest time without progress where all is well, in T: a blocked role, a new schedule, a period, and wrong clocks.
const STALL_MAX: u32 = 8;

/// What a view said about the job, and when.
#[derive(Debug)]
struct Seen {
    at: Timestamp,
    schedule: String,
    progress: Progress,
    /// How many slots earlier schedules had counted.
    earlier: u64,
}

/// How many slots are running or in one of the counts.
fn counted(progress: &Progress) -> u64 {
    progress.finished + progress.missed + progress.interrupted + u64::from(progress.running.is_some())
}

/// The newest slot that was started, or else the beginning.
fn through_ms(progress: &Progress) -> u64 {
    let last = progress.last.map(|(run, _)| run);
    progress.running.or(last).map_or(0, |run| run.slot_ms).max(progress.from_ms)
}

/// The newest process of each seed, dead or alive. It has the host's clock.
fn seed_hosts<'a>(look: Look<'a>) -> impl Iterator<Item = &'a Process> {
    let hosts = look.truth.seeds.names().iter().map(seed_host);
    hosts.filter_map(move |host| look.processes.iter().rfind(|it| it.host == host))
}

/// Whether a majority of the seeds runs with clocks within T/2 of the true time, and so within T of each other.
fn have_right_clocks(look: Look<'_>) -> Result<(), Exemption> {
    let limit_ms = look.scenario.member_timeout.as_millis() as u64 / 2;
    let is_right = |seed: &&Process| seed.clock.wall_shift_ms().unsigned_abs() <= limit_ms;
    let right = seed_hosts(look).filter(is_right).filter(|it| it.is_running() && it.view().is_some()).count();
    Exemption::WrongClocks.when(2 * right <= look.truth.seeds.len())
}

/// Compares what views say about the job with what its clients really ran.
#[derive(Debug, Default)]
pub(crate) struct SlotsAreCounted {
    newest: BTreeMap<ClusterId, Seen>,
    /// The newest slot to which a view gave an outcome.
    closed_ms: u64,
    /// The latest time that any member's wall clock has shown.
    wall_ms: u64,
    /// The latest time that the wall clocks of a majority of the seeds have reached together.
    majority_ms: u64,
    /// The slots and attempts that clients started.
    started: BTreeSet<(u64, u32)>,
    moved_at: Timestamp,
    next_look: Timestamp,
    tally: Tally,
}

impl Observer for SlotsAreCounted {
    fn name(&self) -> &'static str {
        "each scheduled time is accounted for"
    }

    fn tally(&self) -> Tally {
        self.tally.clone()
    }

    fn handled(&mut self, look: Look<'_>, by: usize, _: usize) -> Result<(), String> {
        if look.truth.clients.iter().all(|client| client.job.is_none()) {
            self.moved_at = look.now;
            return Ok(());
        }
        let result = self.check_runs(look).and_then(|()| self.check_view(look, by));
        result.and_then(|()| self.check_pace(look)).map_err(|text| look.truth.conditions.explain(text))
    }
}

impl SlotsAreCounted {
    fn check_runs(&mut self, look: Look<'_>) -> Result<(), String> {
        for run in &look.truth.runs[self.started.len()..] {
            self.tally.check();
            let (new, last) = ((run.slot_ms, run.attempt), self.started.last());
            if last >= Some(&new) || run.slot_ms <= self.closed_ms || run.attempt > ATTEMPTS {
                return Err(format!("{run:?} began after {last:?}, with slot {} closed", self.closed_ms));
            }
            self.started.insert(new);
        }
        Ok(())
    }

    fn check_view(&mut self, look: Look<'_>, by: usize) -> Result<(), String> {
        let process = &look.processes[by];
        self.wall_ms = self.wall_ms.max(process.clock.unix_us(look.now) / 1_000);
        let mut clocks: Vec<u64> = seed_hosts(look).map(|it| it.clock.unix_us(look.now) / 1_000).collect();
        clocks.sort_unstable();
        let reached = clocks.iter().rev().nth(look.truth.seeds.len() / 2);
        self.majority_ms = self.majority_ms.max(reached.copied().unwrap_or(self.wall_ms));
        let Some(view) = process.view() else { return Ok(()) };
        let (cluster, mark) = (view.cluster(), view.role_mark(JOB).unwrap_or_default());
        let is_older = |version| self.newest.get(&cluster).is_none_or(|old| old.progress.version < version);
        if view.wire_version() < SCHEDULES_SINCE && is_older(view.token()) {
            // That drops all marks, and schedules begin anew (sc-5).
            self.newest.remove(&cluster);
            return Ok(());
        }
        let Some((schedule, new)) = mark.schedule.zip(mark.progress).filter(|(_, new)| is_older(new.version))
        else {
            return Ok(());
        };
        self.tally.check();
        self.moved_at = look.now;
        let period = period_ms(&schedule, look.scenario.member_timeout);
        let mut seen = Seen { at: look.now, schedule, progress: new, earlier: 0 };
        let from_ms;
        (from_ms, seen.earlier) = match self.newest.remove(&cluster) {
            Some(old) if old.schedule == seen.schedule => (old.progress.from_ms, old.earlier),
            // A changed schedule keeps its counts, and retries or counts the run that was going.
            Some(old) => (new.from_ms, counted(&old.progress)),
            None => (self.check_founding(look, &seen).map(|()| new.from_ms)?, 0),
        };
        let earlier = seen.earlier;
        self.newest.insert(cluster, seen);
        self.closed_ms = self.closed_ms.max(new.last.map_or(0, |(run, _)| run.slot_ms));
        let finished = new.last.filter(|(_, outcome)| *outcome != Outcome::Interrupted);
        // A member carries readings forward by its own clock, which may drift, and right clocks differ too.
        let due_ms = self.majority_ms + view.timing().removal_silence().as_millis() as u64;
        let fault = if new.running.is_some_and(|run| run.slot_ms > self.wall_ms) {
            "a slot starts before it is due on any member"
        } else if new.running.is_some_and(|run| run.slot_ms > due_ms) {
            "a slot starts before it is due on a majority of the seeds"
        } else if from_ms / period + counted(&new) != through_ms(&new) / period + earlier {
            "the counts don't add up"
        } else if finished.is_some_and(|(run, _)| !self.started.contains(&(run.slot_ms, run.attempt))) {
            "a run that never began has finished"
        } else {
            return Ok(());
        };
        Err(format!("{fault}: {new:?}"))
    }

    /// A new cluster should account for the slots since the last one's, unless the processes that knew of them have ended.
    fn check_founding(&mut self, look: Look<'_>, new: &Seen) -> Result<(), String> {
        let old = self.newest.values().max_by_key(|old| old.at).filter(|old| old.schedule == new.schedule);
        let Some(old) = old else { return Ok(()) };
        let period = period_ms(&new.schedule, look.scenario.member_timeout);
        let lost = (new.progress.from_ms / period).saturating_sub(through_ms(&old.progress) / period);
        if lost == 0 {
            return Ok(());
        }
        let has_lived = |host: &usize| {
            look.processes.iter().any(|it| it.host == *host && it.exists() && it.born_at < old.at)
        };
        let seeds = &look.truth.seeds;
        let lived = seeds.names().iter().map(seed_host).filter(has_lived).count();
        if 2 * lived <= seeds.len() {
            self.tally.exempt(Exemption::NoMajority);
            return Ok(());
        }
        let text = format!("{lost} slots are in no count, though {lived} of {} seeds ran on", seeds.len());
        look.pardon(Exemption::ForgottenSchedule, &mut self.tally, &text)
    }

    fn check_pace(&mut self, look: Look<'_>) -> Result<(), String> {
        if look.now < self.next_look {
            return Ok(());
        }
        self.next_look = look.now + look.scenario.member_timeout / 4;
        let mut jobs = look.truth.clients.iter().filter(|client| client.job.is_some());
        let is_well = || are_together(look).and_then(|_| have_right_clocks(look));
        if !jobs.any(|client| is_waiting(look, client)) || self.tally.admit(is_well()).is_none() {
            self.moved_at = look.now;
        }
        let since = self.moved_at.max(look.truth.changed_at());
        let changed = look.truth.clients.iter().filter_map(|client| client.job.as_ref()?.every).max();
        if look.now.since(since) > time_limit(look, since, STALL_MAX) + changed.unwrap_or_default() {
            return Err(format!("the schedule has stood still for {:?}", look.now.since(since)));
        }
        Ok(())
    }
}
