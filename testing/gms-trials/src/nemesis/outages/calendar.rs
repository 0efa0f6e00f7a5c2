//! Checks that every scheduled run of a cron job happened correctly, or was reported as lost.
//!
//! A *slot*, or *time*, is one moment in a job's schedule, and may take several *attempts*. The
//! calendar computes the slots itself, from the jobs' periods and the test machine's clock. It
//! compares them with three sources:
//!
//! - The lines that the jobs' programs write, which show what really ran.
//! - The *notices* that the jobs' `on-failure` hooks received.
//! - The hosts' logs, which show what GMS claims.
//!
//! A log or a notice must report each slot that did not run. But a report alone excuses nothing: an
//! injected outage, an operator's command or the job's options must also explain the loss.

mod accounts;
mod in_memory;
mod notices;
mod orders;
mod run_log;
mod timetable;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::{Duration, UNIX_EPOCH};

use self::notices::Notice;
use self::orders::Orders;
use self::run_log::{Fields, Logged};
use self::timetable::{Edit, Timetable, WallTime};
use super::crontab::{LONGEST_RUN, Policy, RUN_TIMEOUT, START_WITHIN, STOP_TIMEOUT, period, role};
use crate::harness::{Writes, nanos};
use crate::nemesis::report::{Check, Report, Verdict};

/// Nanoseconds of the boot clock, which no injected clock fault changes.
type BootTime = u64;

const SECOND: u64 = 1_000_000_000;
/// The tolerance for a line's timestamp. It allows for a clock that is being adjusted.
const PRECISION: u64 = SECOND / 10;
/// The events that the report counts when a program or hook records them.
pub(super) const KINDS: [&str; 7] = [
    "failed run",
    "hung run",
    "failed hook",
    "notice exited",
    "notice timed_out",
    "notice interrupted",
    "notice missed",
];

/// An outage, from its first fault until all hosts had recovered.
#[derive(Clone, Debug)]
struct Span {
    round: u64,
    time: Range<BootTime>,
    cause: Cause,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Cause {
    Fault,
    StopOfAll,
    StopOfOne,
}

/// Every job's history, and the injected events that may explain a lost run.
#[derive(Debug, Default)]
pub(in crate::nemesis) struct Calendar {
    jobs: BTreeMap<String, Job>,
    /// The wall clock when the boot clock was 0.
    booted: WallTime,
    /// The margin around an outage. A run that was due or ended this close to one may be affected.
    slack: u64,
    /// Whether the member timeout is so short that a busy machine may make an owner lose its job.
    pub(super) has_short_timeout: bool,
    /// The start of the checked period. Earlier slots need not run.
    begins: WallTime,
    outages: Vec<Span>,
    /// The part of each outage until its hosts were started again.
    pub(super) downtimes: Vec<Range<BootTime>>,
    /// The hosts that lost their state directory or stayed down, each with that outage's downtime.
    pub(super) lost_hosts: Vec<(String, Range<BootTime>)>,
    /// The host whose clock is a little behind, and since when.
    pub(super) slow_clock: Option<(String, BootTime)>,
    /// How far such a clock is behind.
    pub(super) lag: u64,
    /// Each version (*edition*) of the crontab, and the moment after which no run may use an older
    /// one.
    editions: Vec<(u64, BootTime)>,
    /// The periods in which a host was drained, and so must start no run.
    drains: Vec<(String, Range<BootTime>)>,
    /// When a hung run last wrote.
    pub(super) hung_at: BootTime,
    pub(super) writes: Writes,
}

#[derive(Debug, Default)]
struct Job {
    policy: Policy,
    timetable: Timetable,
    slots: BTreeMap<WallTime, Slot>,
    /// The run that began last.
    newest: Run,
    began_at: BootTime,
    orders: Orders,
    notices: Vec<Notice>,
    /// For each new cluster that started without the job's state, the last time that it does not
    /// cover.
    foundings: BTreeSet<WallTime>,
}

#[derive(Debug, Default)]
struct Slot {
    is_manual: bool,
    attempts: Vec<Attempt>,
    /// When a hook first received a notice about it.
    noticed_at: Option<BootTime>,
    /// The attempt that a notice names, or 0. Its program may never have begun.
    noticed_attempt: u32,
    /// The logged results. This is a set, because a new owner logs the latest result again.
    results: BTreeSet<Outcome>,
    /// The attempts that were logged as failed, with a retry to come.
    logged_retries: Vec<u32>,
}

/// The result of a time, as a host has logged it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Outcome {
    Finished { attempt: u32, has_succeeded: bool },
    Interrupted { attempt: u32 },
    Missed,
}

#[derive(Debug, Default)]
struct Attempt {
    number: u32,
    host: String,
    began: BootTime,
    last_line: BootTime,
    hangs: bool,
    end: Option<End>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum End {
    Success,
    Failure,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
struct Run {
    token: u64,
    time: WallTime,
    attempt: u32,
}

/// The result of checking a line: the violation, if any, or `None` if it can't be parsed.
type Checked = Option<Result<(), &'static str>>;

impl Calendar {
    pub(super) fn new(policies: &[Policy], booted: u64, slack: u64) -> Self {
        let job = |(number, policy): (usize, &Policy)| {
            let timetable = Timetable { step: period(number, policies.len()) * SECOND, edits: Vec::new() };
            (role(number), Job { policy: *policy, timetable, ..Job::default() })
        };
        let jobs = policies.iter().enumerate().map(job).collect();
        Self { jobs, booted: WallTime(booted), slack, begins: WallTime(u64::MAX), ..Self::default() }
    }

    const fn boot_time(&self, time: WallTime) -> BootTime {
        time.0.saturating_sub(self.booted.0)
    }

    /// Every time from this moment on has to be accounted for.
    pub(super) fn begin(&mut self, at: BootTime) {
        self.begins = self.booted + at;
    }

    pub(super) fn add_outage(&mut self, round: u64, time: Range<BootTime>, cause: Cause) {
        self.outages.push(Span { round, time, cause });
    }

    /// Records that all hosts have had this edition of the crontab since `at`.
    pub(super) fn add_edition(&mut self, edition: u64, at: BootTime) {
        self.editions.push((edition, at + self.patience()));
    }

    /// Records the start of a rollout that sets the job's period to `seconds`, or `removes` its
    /// line.
    pub(super) fn begin_change(&mut self, job: usize, seconds: u64, removes: bool, at: BootTime) {
        let (now, job) = (self.booted + at, self.job(job));
        // The new schedule also applies to slots that are waiting for an unfinished run.
        let is_open = job.slots.get(&job.newest.time).is_some_and(|slot| !slot.is_over());
        let start = if is_open { now.min(job.timetable.after(job.newest.time)) } else { now };
        let time = start..WallTime(u64::MAX);
        job.timetable.edits.push(Edit { time, period: seconds * SECOND, removes });
    }

    /// Records that the job's owner has the new line. Adds a margin, because a new schedule skips
    /// its first times.
    pub(super) fn end_change(&mut self, job: usize, at: BootTime) {
        let end = self.booted + at + self.patience();
        if let Some(edit) = self.job(job).timetable.edits.last_mut() {
            edit.time.end = end;
        }
    }

    pub(super) fn drain(&mut self, host: String, at: BootTime) {
        self.drains.push((host, at + self.slack..u64::MAX));
    }

    pub(super) fn undrain(&mut self, at: BootTime) {
        if let Some((_, time)) = self.drains.last_mut() {
            time.end = time.end.min(at.saturating_sub(PRECISION));
        }
    }

    pub(super) fn orders(&mut self, job: usize) -> &mut Orders {
        &mut self.job(job).orders
    }

    fn job(&mut self, job: usize) -> &mut Job {
        self.jobs.get_mut(&role(job)).expect("each number has a job")
    }

    /// How long a run may wait for its start while nothing is down or hangs.
    fn patience(&self) -> u64 {
        self.slack + nanos(LONGEST_RUN)
    }

    /// When this slot could first start: it was due, and no hung run blocked it.
    fn ready_at(&self, job: &Job, time: WallTime) -> BootTime {
        let attempts = job.slots.range(..=time).flat_map(|(_, slot)| &slot.attempts);
        let hung = attempts.rev().find(|attempt| attempt.hangs);
        hung.map_or_default(|attempt| attempt.last_line).max(self.boot_time(time))
    }

    /// How long this time may have waited for its start while nothing was down.
    fn wait_of(&self, job: &Job, time: WallTime) -> u64 {
        (self.booted + self.ready_at(job, time)).0 - time.0 + self.patience()
    }

    /// The causes of the outages that cover the whole interval, within `slack`.
    fn outages_over(&self, from: BootTime, until: BootTime) -> impl Iterator<Item = Cause> {
        let covers =
            move |span: &&Span| span.time.start <= from + self.slack && until <= span.time.end + self.slack;
        self.outages.iter().filter(covers).map(|span| span.cause)
    }

    fn is_in_outage(&self, from: BootTime, until: BootTime) -> bool {
        self.outages_over(from, until).next().is_some()
    }

    /// Checks the next line from a program or hook. The shared file has them in their true order.
    pub(super) fn add_line(&mut self, line: &str, report: &mut Report) {
        match self.check_line(line, report).unwrap_or(Err("makes no sense")) {
            Ok(()) => self.writes.in_turn += 1,
            Err(fault) => {
                self.writes.wrong += 1;
                report.add_finding(&format!("the line {:?} {fault}", line.trim()));
            }
        }
    }

    fn check_line(&mut self, line: &str, report: &mut Report) -> Checked {
        let words: Vec<&str> = line.split_whitespace().collect();
        let at = nanos(Duration::try_from_secs_f64(words.first()?.parse().ok()?).ok()?);
        match words[1..] {
            ["refusal"] => report.count("failed hook"),
            ["notice", role, time, attempt, outcome, code, count, ref until @ ..] => {
                let (mut time, attempt, count) = (slot_of(time)?, attempt.parse().ok()?, count.parse().ok()?);
                if let [until] = until {
                    time = time.max(self.jobs.get(role)?.timetable.newest_at(slot_of(until)?));
                }
                let job = self.jobs.get_mut(role)?;
                report.count(&format!("notice {outcome}"));
                let (outcome, exit_code) = (outcome.into(), code.into());
                job.add_notice(Notice { received_at: at, time, attempt, outcome, exit_code, count });
            }
            [what, role, time, token, attempt, manual, edition, host] => {
                let run = Run::parse(time, token, attempt)?;
                if what == "begin" {
                    let (is_manual, edition) = (manual.parse().ok()?, edition.parse().ok()?);
                    return self.check_start(at, role, run, is_manual, edition, host);
                }
                if what == "hang" {
                    self.hung_at = at;
                }
                return self.jobs.get_mut(role)?.check_work(at, what, run, report);
            }
            _ => return None,
        }
        Some(Ok(()))
    }

    fn check_start(
        &mut self,
        at: BootTime,
        role: &str,
        run: Run,
        is_manual: bool,
        edition: u64,
        host: &str,
    ) -> Checked {
        let (time, due, job) = (run.time, self.boot_time(run.time), self.jobs.get_mut(role)?);
        let attempt = Attempt { host: host.into(), began: at, last_line: at, ..Attempt::default() };
        let order = job.begin(run, is_manual, attempt);
        // A notice of missed times may have named this run before it began.
        job.match_notices();
        let manual_runs = job.slots.values().filter(|slot| slot.is_manual).count();
        let is_outdated = self.editions.iter().any(|(newer, since)| *newer > edition && *since < at);
        let is_drained = self.drains.iter().any(|(drained, time)| drained == host && time.contains(&at));
        let is_late = self.booted + at > time + nanos(START_WITHIN) + self.slack;
        let is_slow = self.slow_clock.as_ref().is_some_and(|(slow, since)| slow == host && *since < at);
        let is_early_there = is_slow && self.booted + at + PRECISION < time + self.lag;
        let faults = [
            (is_manual && manual_runs > job.orders.requests, "is a manual run that nobody asked for"),
            (!is_manual && job.orders.forbid(due), "ran although its job was paused"),
            (is_outdated, "comes from an old crontab"),
            (is_drained, "comes from a drained host"),
            (self.booted + at + PRECISION < time, "began before its time"),
            (!is_manual && is_early_there, "began before its time by its host's clock"),
            (!is_manual && job.policy.has_start_within && is_late, "began later than start-within allows"),
        ];
        Some(order.and_then(|()| first_of(&faults)))
    }

    /// Records a line of a host's log. Repeating a line is harmless, and unrelated lines return
    /// `None`.
    pub(super) fn add_logged(&mut self, line: &str) -> Option<()> {
        let Fields { role, logged } = run_log::read(line)?;
        match logged {
            Logged::Finished { scheduled_at, attempt, code } => {
                let outcome = Outcome::Finished { attempt, has_succeeded: code == Some(0) };
                self.slot(&role, &scheduled_at)?.results.insert(outcome);
            }
            Logged::Retry { scheduled_at, attempt } => {
                self.slot(&role, &scheduled_at)?.logged_retries.push(attempt)
            }
            Logged::Interrupted { scheduled_at, attempt } => {
                self.slot(&role, &scheduled_at)?.results.insert(Outcome::Interrupted { attempt });
            }
            Logged::Skipped { scheduled_at } => {
                _ = self.slot(&role, &scheduled_at)?.results.insert(Outcome::Missed)
            }
            Logged::Missed { before, count } => {
                let (job, mut time) = (self.jobs.get_mut(&role)?, slot_of(&before)?);
                let mut left = count;
                while left > 0 {
                    time = job.timetable.before(time)?;
                    let slot = job.slots.entry(time).or_default();
                    // During an edit, the count may refer to the old or the new schedule.
                    if slot.attempt() > 0 && job.timetable.is_optional(job.timetable.after(time), 0) {
                        break;
                    }
                    slot.results.insert(Outcome::Missed);
                    left -= u64::from(!job.timetable.is_optional(time, 0));
                }
            }
            Logged::Unknown { until } => _ = self.jobs.get_mut(&role)?.foundings.insert(slot_of(&until)?),
        }
        Some(())
    }

    fn slot(&mut self, role: &str, time: &str) -> Option<&mut Slot> {
        Some(self.jobs.get_mut(role)?.slots.entry(slot_of(time)?).or_default())
    }

    /// Lists the runs that were due by `at` and have not ended. Running a later slot counts as
    /// catching up.
    pub(super) fn behind(&self, at: BootTime) -> impl Iterator<Item = String> {
        self.jobs.iter().filter_map(move |(role, job)| {
            let (due, newest) = (job.timetable.newest_at(self.booted + at), job.newest.time);
            let has_run = job.slots.range(due..).any(|(_, slot)| !slot.is_manual && slot.is_over());
            if due >= self.begins && !has_run {
                // Don't wait for a slot that a pause or an edit excuses. The final check counts
                // that excuse.
                let wait = self.wait_of(job, due);
                let met_a_pause = job.orders.excuse(self.boot_time(due), wait);
                if !met_a_pause && job.timetable.edit_at(due, wait).is_none() {
                    return Some(describe(role, due));
                }
            }
            if job.orders.requested_at.is_some_and(|requested| job.began_at + PRECISION < requested) {
                return Some(format!("the manual run of {role}"));
            }
            // A pause holds up the next attempt at a scheduled time.
            let open = job.slots.get(&newest).filter(|slot| !slot.is_over() && newest <= self.booted + at)?;
            let can_go_on =
                (open.is_manual || !job.orders.is_paused()) && !self.met_a_removal(job, newest, open);
            can_go_on.then(|| describe(role, newest))
        })
    }

    /// Accounts for each time that was due by `end`, for each manual run, and for each notice.
    pub(super) fn judge(&mut self, end: BootTime, report: &mut Report) {
        let times = self.begins..=self.booted + end;
        for job in self.jobs.values_mut() {
            let mut time = job.timetable.after(WallTime(self.begins.0 - 1));
            // A notice may also count times after the end.
            while time <= job.notices.iter().map(|notice| notice.time).fold(*times.end(), WallTime::max) {
                job.slots.entry(time).or_default();
                time = job.timetable.after(time);
            }
            job.match_notices();
        }
        for (role, job) in &self.jobs {
            for (time, slot) in &job.slots {
                if times.contains(time) && (slot.is_manual || job.timetable.has(*time)) {
                    self.judge_time(role, job, *time, slot, report);
                }
            }
            for notice in job.notices.iter().filter(|it| times.contains(&it.time) && !self.is_true(job, it)) {
                let fault = format!("got a false notice: {} at attempt {}", notice.outcome, notice.attempt);
                report.round = self.round_of(notice.time);
                report.add_notice(Verdict::Broken(format!("{} {fault}", describe(role, notice.time))));
            }
        }
    }

    fn judge_time(&self, role: &str, job: &Job, time: WallTime, slot: &Slot, report: &mut Report) {
        let broken = |fault| Verdict::Broken(format!("{} {fault}", describe(role, time)));
        report.round = self.round_of(time);
        match self.account_for(job, time, slot) {
            Ok((kind, excuse)) => {
                report.count(&format!("{} {kind}", if slot.is_manual { "manual run" } else { "time" }));
                report.add(Check::Schedule, excuse.map_or(Verdict::Held(0.0), Verdict::Exempt));
            }
            Err(fault) => report.add(Check::Schedule, broken(fault)),
        }
        // `account_for` has already judged the slots that left no trace.
        let was_owed =
            slot.attempt() > 0 || (slot.is_reported_lost() && !self.is_edited_away(job, time, slot));
        if job.policy.has_hook && !slot.has_succeeded() && was_owed {
            report.add_notice(self.judge_hook(job, time, slot).unwrap_or_else(broken));
        }
    }

    fn round_of(&self, time: WallTime) -> u64 {
        let near = self.outages.iter().find(|outage| self.booted + outage.time.end >= time);
        near.or_else(|| self.outages.last()).map_or_default(|outage| outage.round)
    }
}

impl Job {
    /// Notes the start of a run, and checks that it may follow the one before.
    fn begin(&mut self, run: Run, is_manual: bool, attempt: Attempt) -> Result<(), &'static str> {
        let Run { token, time, attempt: number } = run;
        let (slot, before) = (self.slots.entry(time).or_default(), self.newest);
        (self.newest, self.began_at, slot.is_manual) = (run, attempt.began, is_manual);
        slot.attempts.push(Attempt { number, ..attempt });
        first_of(&[
            (token < before.token, "has a smaller token than the run before"),
            (time < before.time, "goes back to an earlier time"),
            (time == before.time && number <= before.attempt, "repeats a time without a higher attempt"),
            (!is_manual && !self.timetable.has(time), "has a time that is not in the schedule"),
        ])
    }

    fn check_work(&mut self, at: BootTime, what: &str, run: Run, report: &mut Report) -> Checked {
        let attempt =
            self.slots.get_mut(&run.time)?.attempts.iter_mut().rfind(|it| it.number == run.attempt)?;
        attempt.last_line = at;
        match what {
            "end" => attempt.end = Some(End::Success),
            "fail" => {
                attempt.end = Some(End::Failure);
                report.count("failed run");
            }
            "hang" if !attempt.hangs => {
                attempt.hangs = true;
                report.count("hung run");
            }
            _ => {}
        }
        if run != self.newest {
            return Some(Err("overlaps with a later run"));
        }
        // SIGKILL is due after one stop timeout. The second is room for a busy machine.
        if self.policy.has_run_timeout && at > attempt.began + nanos(RUN_TIMEOUT + 2 * STOP_TIMEOUT) {
            return Some(Err("comes long after the run-timeout"));
        }
        Some(Ok(()))
    }

    fn add_notice(&mut self, notice: Notice) {
        let slot = self.slots.entry(notice.time).or_default();
        if notice.attempt > slot.attempt() {
            // The cluster granted an attempt whose program never began. That still fulfils a manual
            // request.
            self.began_at = notice.received_at;
            slot.is_manual = !self.timetable.has(notice.time);
        }
        slot.noticed_attempt = slot.noticed_attempt.max(notice.attempt);
        self.notices.push(notice);
        self.match_notices();
    }
}

impl Run {
    fn parse(time: &str, token: &str, attempt: &str) -> Option<Self> {
        Some(Self { token: token.parse().ok()?, time: slot_of(time)?, attempt: attempt.parse().ok()? })
    }
}

impl Slot {
    /// The highest attempt that began, or 0.
    fn attempt(&self) -> u32 {
        self.attempts.iter().map(|attempt| attempt.number).max().unwrap_or(0)
    }

    fn success(&self) -> Option<&Attempt> {
        self.attempts.iter().find(|attempt| attempt.end == Some(End::Success))
    }

    fn has_succeeded(&self) -> bool {
        self.success().is_some()
    }

    /// Whether GMS has said that it did not finish.
    fn is_reported_lost(&self) -> bool {
        self.noticed_at.is_some() || self.results.iter().any(|it| !matches!(it, Outcome::Finished { .. }))
    }

    /// Checks that the logged results match the attempts that really began.
    fn check_results(&self, has_succeeded: bool) -> Result<(), &'static str> {
        self.results.iter().try_for_each(|result| match *result {
            Outcome::Finished { attempt, .. } if attempt < self.attempt() => {
                Err("ran again after it was reported as finished")
            }
            Outcome::Finished { has_succeeded: true, .. } if !has_succeeded => {
                Err("was reported as a success, but did not finish")
            }
            Outcome::Missed if self.attempt() > 0 => Err("was reported as missed, but began"),
            _ => Ok(()),
        })
    }

    fn is_over(&self) -> bool {
        let has_ended = self.attempts.iter().any(|attempt| attempt.end.is_some());
        has_ended || self.noticed_at.is_some() || self.attempt() >= Policy::default().attempts()
    }
}

impl Attempt {
    /// Whether it ran until the timeout. The margin is needed because the timeout starts before the
    /// first line, and a program writes only once a second.
    fn has_timed_out(&self, policy: Policy) -> bool {
        policy.has_run_timeout && self.last_line + 3 * SECOND >= self.began + nanos(RUN_TIMEOUT)
    }

    fn has_failed(&self, policy: Policy) -> bool {
        self.end.map_or_else(|| self.has_timed_out(policy), |end| end == End::Failure)
    }
}

/// Fails with the first message whose condition holds.
fn first_of(faults: &[(bool, &'static str)]) -> Result<(), &'static str> {
    faults.iter().find(|(is_there, _)| *is_there).map_or(Ok(()), |(_, fault)| Err(*fault))
}

fn slot_of(time: &str) -> Option<WallTime> {
    humantime::parse_rfc3339(time).ok()?.duration_since(UNIX_EPOCH).ok().map(nanos).map(WallTime)
}

fn describe(role: &str, slot: WallTime) -> String {
    format!("{role} of {}", humantime::format_rfc3339(UNIX_EPOCH + Duration::from_nanos(slot.0)))
}

#[cfg(test)]
mod tests;
