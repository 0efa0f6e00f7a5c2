//! Judges scheduled runs. What was due follows from the periods and this machine's clock, and what ran from the programs' lines.
//!
//! The logs of the hosts excuse nothing. They only have to name each time that did not run. All times are in nanoseconds: slots
//! since 1970, and everything else on the boot clock.

mod orders;

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, UNIX_EPOCH};

use self::orders::Orders;
use crate::cluster::nanos;
use crate::job::Writes;
use crate::nemesis::report::{Check, Report, Verdict};
use crate::nemesis::run_log::{self, Fields, Logged};

/// The program of every job. Its argument is how many seconds it works. No wrong clock changes `/proc/uptime`.
pub(super) const PROGRAM: &str = r#"note() {
    read -r up _ </proc/uptime
    echo "$up $1 $GMS_ROLE $GMS_SCHEDULED_AT $GMS_TOKEN $GMS_ATTEMPT $GMS_MANUAL $EDITION" >>lines
}
note begin
left=$1
while [ "$left" -gt 0 ]; do
    sleep 1 || exit
    note work
    left=$((left - 1))
done
note end
"#;
pub(super) const LONGEST_RUN: Duration = Duration::from_secs(3);
/// GMS gives a time up after so many attempts.
const ATTEMPTS: u32 = 3;
const SECOND: u64 = 1_000_000_000;
/// How exactly a line says when it was written, with room for a clock that is being adjusted.
const PRECISION: u64 = SECOND / 10;

pub(super) fn role(job: usize) -> String {
    format!("job{job}")
}

/// The seconds between two runs of a job. Jobs are due in pairs, and any number of them makes less than one run a second.
pub(super) const fn period(job: usize, jobs: usize) -> u64 {
    (jobs / 2 + 6 + job / 2 * 6) as u64
}

pub(super) const fn seconds_of_a_run(job: usize) -> u64 {
    job as u64 % (LONGEST_RUN.as_secs() + 1)
}

/// An outage, from its first fault until the site was whole again.
#[derive(Clone, Debug)]
pub(super) struct Span {
    pub(super) round: u64,
    pub(super) time: Range<u64>,
}

#[derive(Debug)]
pub(super) struct Calendar {
    jobs: BTreeMap<String, Job>,
    /// The wall clock when the boot clock was 0.
    booted: u64,
    /// How long before an outage a run may have been due, or have ended, and still be hit by it.
    slack: u64,
    /// Earlier times need not run.
    begins: u64,
    outages: Vec<Span>,
    /// Each edition of the crontab, and from when on no run may begin with an older one.
    editions: Vec<(u64, u64)>,
    pub(super) writes: Writes,
}

#[derive(Debug, Default)]
struct Job {
    period: u64,
    slots: BTreeMap<u64, Slot>,
    /// The token, slot and attempt of the run that began last.
    newest: (u64, u64, u32),
    began_at: u64,
    orders: Orders,
}

#[derive(Debug, Default)]
struct Slot {
    is_manual: bool,
    /// The highest attempt that began, or 0.
    attempt: u32,
    /// The first attempt that came to its end, and when.
    ended: Option<(u32, u64)>,
    /// The lowest attempt that was logged as finished.
    logged_finished: Option<u32>,
    is_logged_interrupted: bool,
    is_logged_missed: bool,
}

impl Calendar {
    pub(super) fn new(jobs: usize, booted: u64, slack: u64) -> Self {
        let job = |job| Job { period: period(job, jobs) * SECOND, ..Job::default() };
        let jobs = (0..jobs).map(|number| (role(number), job(number))).collect();
        let (outages, editions) = (Vec::new(), Vec::new());
        Self { jobs, booted, slack, begins: u64::MAX, outages, editions, writes: Writes::default() }
    }

    /// Every time from this moment on has to be accounted for.
    pub(super) const fn begin(&mut self, at: u64) {
        self.begins = self.booted + at;
    }

    pub(super) fn add_outage(&mut self, outage: Span) {
        self.outages.push(outage);
    }

    /// All hosts have this edition of the crontab since `at`.
    pub(super) fn add_edition(&mut self, edition: u64, at: u64) {
        self.editions.push((edition, at + self.patience()));
    }

    pub(super) fn orders(&mut self, job: usize) -> &mut Orders {
        &mut self.jobs.get_mut(&role(job)).expect("each number has a job").orders
    }

    /// How long a run may wait for its start while nothing is down.
    fn patience(&self) -> u64 {
        self.slack + nanos(LONGEST_RUN)
    }

    /// Takes a program's line. The kernel has put the lines in the order in which they were written.
    pub(super) fn add_line(&mut self, line: &str, report: &mut Report) {
        match self.follow(line).unwrap_or(Err("makes no sense")) {
            Ok(()) => self.writes.in_turn += 1,
            Err(fault) => {
                self.writes.wrong += 1;
                report.add_finding(&format!("the line {:?} {fault}", line.trim()));
            }
        }
    }

    fn follow(&mut self, line: &str) -> Option<Result<(), &'static str>> {
        let [up, what, role, time, token, attempt, manual, edition] =
            line.split_whitespace().collect::<Vec<_>>()[..]
        else {
            return None;
        };
        let at = nanos(Duration::try_from_secs_f64(up.parse().ok()?).ok()?);
        let (job, time, attempt) = (self.jobs.get_mut(role)?, slot_of(time)?, attempt.parse().ok()?);
        let (run, before) = ((token.parse().ok()?, time, attempt), job.newest);
        let slot = job.slots.entry(time).or_default();
        if what != "begin" {
            if what == "end" {
                slot.ended.get_or_insert((attempt, at));
            }
            return Some(if run == before { Ok(()) } else { Err("overlaps with a later run") });
        }
        let (is_manual, edition): (bool, u64) = (manual.parse().ok()?, edition.parse().ok()?);
        (job.newest, job.began_at) = (run, at);
        (slot.attempt, slot.is_manual) = (slot.attempt.max(attempt), is_manual);
        let manual_runs = job.slots.values().filter(|slot| slot.is_manual).count();
        let is_outdated = self.editions.iter().any(|(newer, since)| *newer > edition && *since < at);
        let faults = [
            (run.0 < before.0, "has a smaller token than the run before"),
            (time < before.1, "goes back to an earlier time"),
            (time == before.1 && attempt <= before.2, "repeats a time without a higher attempt"),
            (is_manual && manual_runs > job.orders.requests, "is a manual run that nobody asked for"),
            (
                !is_manual && job.orders.forbid(time.saturating_sub(self.booted)),
                "ran although its job was paused",
            ),
            (is_outdated, "comes from an old crontab"),
            (!is_manual && !time.is_multiple_of(job.period), "has a time that is not in the schedule"),
            (self.booted + at + PRECISION < time, "began before its time"),
        ];
        Some(faults.iter().find(|(is_there, _)| *is_there).map_or(Ok(()), |(_, fault)| Err(*fault)))
    }

    /// Takes a line of the log of the hosts. Most are about other things.
    pub(super) fn add_logged(&mut self, line: &str) -> Option<()> {
        let Fields { role, logged } = run_log::read(line)?;
        match logged {
            Logged::Finished { scheduled_at, attempt, .. } => {
                let logged = &mut self.slot(&role, &scheduled_at)?.logged_finished;
                *logged = Some(logged.map_or(attempt, |lowest| lowest.min(attempt)));
            }
            Logged::Interrupted { scheduled_at, .. } => {
                self.slot(&role, &scheduled_at)?.is_logged_interrupted = true;
            }
            Logged::Missed { before, count } => {
                let (job, next) = (self.jobs.get_mut(&role)?, slot_of(&before)?);
                for back in 1..=count {
                    job.slots.entry(next.checked_sub(back * job.period)?).or_default().is_logged_missed =
                        true;
                }
            }
            Logged::Unknown { .. } => {}
        }
        Some(())
    }

    fn slot(&mut self, role: &str, time: &str) -> Option<&mut Slot> {
        Some(self.jobs.get_mut(role)?.slots.entry(slot_of(time)?).or_default())
    }

    /// The runs that were owed `at`, and are not over. A later time stands in for an earlier one.
    pub(super) fn behind(&self, at: u64) -> impl Iterator<Item = String> {
        self.jobs.iter().filter_map(move |(role, job)| {
            let (due, newest) = ((self.booted + at) / job.period * job.period, job.newest.1);
            let has_run = job.slots.range(due..).any(|(_, slot)| !slot.is_manual && slot.is_over());
            if due >= self.begins && !has_run && !job.orders.excuse(due - self.booted, self.patience()) {
                return Some(describe(role, due));
            }
            if job.orders.requested_at.is_some_and(|requested| job.began_at + PRECISION < requested) {
                return Some(format!("the manual run of {role}"));
            }
            // A pause holds up the next attempt at a scheduled time.
            let open = job.slots.get(&newest).filter(|slot| !slot.is_over() && newest <= self.booted + at)?;
            (open.is_manual || !job.orders.is_paused()).then(|| describe(role, newest))
        })
    }

    /// Accounts for each time that was due by `end`, and for each manual run.
    pub(super) fn judge(&self, end: u64, report: &mut Report) {
        for (role, job) in &self.jobs {
            let numbers = self.begins.div_ceil(job.period)..=(self.booted + end) / job.period;
            let manual =
                job.slots.iter().filter(|(_, slot)| slot.is_manual).map(|(time, _)| (*time, "manual run"));
            for (time, what) in numbers.map(|number| (number * job.period, "time")).chain(manual) {
                match self.account_for(job, time) {
                    Ok(kind) => {
                        report.count(&format!("{what} {kind}"));
                        report.add(Check::Schedule, Verdict::Held(0.0));
                    }
                    Err(fault) => {
                        let near = self.outages.iter().find(|outage| self.booted + outage.time.end >= time);
                        report.round = near.or_else(|| self.outages.last()).map_or(0, |outage| outage.round);
                        report.add(
                            Check::Schedule,
                            Verdict::Broken(format!("{} {fault}", describe(role, time))),
                        );
                    }
                }
            }
        }
    }

    fn account_for(&self, job: &Job, time: u64) -> Result<&'static str, &'static str> {
        let nothing = Slot::default();
        let slot = job.slots.get(&time).unwrap_or(&nothing);
        let is_in_outage = |from: u64, until: u64| {
            let mut outages = self.outages.iter();
            outages.any(|Span { time, .. }| time.start <= from + self.slack && until <= time.end + self.slack)
        };
        if slot.logged_finished.is_some_and(|attempt| attempt < slot.attempt) {
            return Err("ran again after it was reported as finished");
        }
        if slot.is_logged_missed && slot.attempt > 0 {
            return Err("was reported as missed, but began");
        }
        let (due, next) = (time - self.booted, (time / job.period + 1) * job.period - self.booted);
        let met_a_pause = !slot.is_manual && job.orders.excuse(due, self.patience());
        match slot.ended {
            Some((attempt, _)) if attempt == slot.attempt => {
                Ok(if attempt == 1 { "finished" } else { "retried" })
            }
            // Its host may have died before anybody knew of the end.
            Some((_, at)) if is_in_outage(at, at) => Ok("retried after an end that was lost"),
            Some(_) => Err("ran again after it had finished"),
            None if slot.logged_finished.is_some() => Err("was reported as finished, but did not finish"),
            None if met_a_pause && slot.attempt == 0 => Ok("paused"),
            None if !slot.is_logged_missed && !slot.is_logged_interrupted => {
                Err("is unknown: it never finished")
            }
            None if slot.attempt >= ATTEMPTS || met_a_pause => Ok("interrupted"),
            // Only the next time may take the place of one.
            None if !is_in_outage(due + nanos(LONGEST_RUN), next) => Err("was left out needlessly"),
            None => Ok(if slot.is_logged_missed { "missed" } else { "interrupted" }),
        }
    }
}

impl Slot {
    const fn is_over(&self) -> bool {
        self.ended.is_some() || self.attempt >= ATTEMPTS
    }
}

fn slot_of(time: &str) -> Option<u64> {
    run_log::since_1970(time).map(nanos)
}

fn describe(role: &str, slot: u64) -> String {
    format!("{role} of {}", humantime::format_rfc3339(UNIX_EPOCH + Duration::from_nanos(slot)))
}

#[cfg(test)]
mod tests;
