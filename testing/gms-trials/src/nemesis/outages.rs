//! `gms-bench nemesis --durable-schedules`: checks that cron jobs survive outages, even of all
//! hosts.
//!
//! The *site* is three voting members that run `gms cron` and store job state on disk. Each host
//! has its own disk and wall clock. A round has four steps:
//!
//! - It sets up *hardships*, such as full disks, wrong clocks and failing jobs.
//! - It gives *orders*, which are operator commands such as pausing a job.
//! - It causes one outage, such as a restart, a power cut or a partition.
//! - It waits until every job has caught up by running its newest due time.
//!
//! The [`Calendar`] then checks what ran against what was due. T is the member timeout.
//!
//! `--status` ([`status`]) and `--crontabs` ([`copies`]) use the same site, with their own jobs.

mod calendar;
mod copies;
mod crontab;
mod operator;
mod plan;
mod probe;
mod site;
mod status;

use std::path::PathBuf;
use std::time::Duration;

pub(super) use self::calendar::Calendar;
use self::plan::{ALL, Outage, Round};
use self::site::{Site, UNITS};
use super::Options;
use super::report::{Check, Report, Verdict};
use super::stalls::Stalls;
use crate::harness::{Failure, Interrupt, name, nanos, now};

/// The time limit for catching up, in T. Starting a new cluster and taking the jobs over needs 8
/// timeouts, and a round may raise the timeout to 1.5 T.
const CATCHING_UP: u32 = 12;
/// Added to that limit, because a member without `--member-timeout` starts a cluster with the
/// default timeout of 5 s.
const WITHOUT_A_FLAG: Duration = Duration::from_secs(15);
/// Added to that limit for each job, because all may have to start at once.
const START_OF_A_JOB: Duration = Duration::from_millis(200);
/// With a member timeout below this, a busy machine alone may make an owner lose its job.
const CALM_TIMEOUT: Duration = Duration::from_secs(3);
/// How long processes may take to notice that their clock was changed.
const CLOCK_SETTLES: Duration = Duration::from_secs(2);
const TICK: Duration = Duration::from_millis(200);

/// The kind of rounds that a site goes through.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Mode {
    /// Outages, with this number of jobs.
    Schedules(u16),
    Status,
    Copies,
}

/// A running site and its checks. Dropping it ends all processes.
#[derive(Debug)]
pub(super) struct Outages {
    site: Site,
    mode: Mode,
    calendar: Calendar,
    report: Report,
    stalls: Stalls,
    t: Duration,
    limit: Duration,
}

impl Outages {
    /// Starts the site, and waits until each job has an owner.
    pub(super) fn start(
        options: &Options,
        mode: Mode,
        older: Option<PathBuf>,
        interrupt: Interrupt,
    ) -> Result<Self, Failure> {
        let t = options.member_timeout;
        let mut report = Report::default();
        let (jobs, subject, drawable) = match mode {
            Mode::Schedules(jobs) => {
                report.has_calendar = true;
                let faults = Vec::from_iter(plan::draw(0, 0, 1, false).kinds().map(|(kind, _)| kind));
                let kinds =
                    [&faults[..], &["resume", "forget"], &site::KINDS, &crontab::OPTIONS, &calendar::KINDS];
                (jobs, format!("{jobs} durable schedules"), kinds.concat())
            }
            Mode::Status => (0, "status".into(), status::announce(&mut report)),
            Mode::Copies => (0, "copies of a crontab".into(), copies::announce(&mut report)),
        };
        (report.title, report.drawable) = (format!("{}, {subject}", options.title()), drawable);
        let site = Site::new(options, jobs.into(), older, interrupt)?;
        let policies = &site.crontab.policies;
        policies.iter().flat_map(|policy| policy.options()).for_each(|(option, _)| report.count(option));
        site.journal.note(&format!("{}, in {}", report.title, site.cluster.folder.path().display()));
        let wall = Duration::from_micros(gms_core::clock::unix_us());
        let mut calendar = Calendar::new(policies, nanos(wall).saturating_sub(now()), nanos(t * 3));
        calendar.has_short_timeout = t < CALM_TIMEOUT;
        // The lag of a slow clock stays below T, the largest error that `gms status` accepts.
        calendar.lag = nanos(t.min(CALM_TIMEOUT) / 3);
        let limit = t * CATCHING_UP + WITHOUT_A_FLAG + START_OF_A_JOB * jobs.into() + crontab::LONGEST_RUN;
        let mut this = Self { site, mode, calendar, report, stalls: Stalls::watch()?, t, limit };
        this.until_whole()?;
        // A new schedule begins 1.25 T after it got its owner.
        this.wait(2.0)?;
        this.calendar.begin(now());
        if mode == Mode::Status {
            this.start_jobs()?;
        }
        Ok(this)
    }

    /// Plays the round with this number.
    pub(super) fn play(&mut self, seed: u64, number: u64) -> Result<(), Failure> {
        self.report.round = number;
        self.report.count("round");
        self.site.cluster.net.lab()?.disturb()?;
        match self.mode {
            Mode::Schedules(jobs) => {
                self.play_outage(plan::draw(seed, number, jobs.into(), self.site.older.is_some()))
            }
            Mode::Status => self.play_status(seed, number),
            Mode::Copies => self.play_copies(seed, number),
        }
    }

    fn play_outage(&mut self, round: Round) -> Result<(), Failure> {
        let number = self.report.round;
        self.site.journal.note(&format!("round {number}: {round:?}"));
        round.kinds().for_each(|(kind, count)| (0..count).for_each(|_| self.report.count(kind)));
        self.install(round.versions)?;
        self.set_hardships(&round)?;
        self.operate(&round)?;
        if let Some(change) = round.change {
            self.prepare(change);
            if !change.is_at_restart {
                self.roll_out(change.stale)?;
                self.wait(round.pause / 2.0)?;
            }
        }

        let start = now();
        self.inflict(&round)?;
        self.calendar.downtimes.push(start..now());
        let lost = round.lost_directory.into_iter().chain(round.stays_down);
        self.calendar.lost_hosts.extend(lost.map(|place| (name(place), start..now())));
        self.catch_up("the outage")?;
        self.heal(&round)?;
        self.until_whole()?;
        self.calendar.add_outage(number, start..now(), round.outage.cause());
        if let Some(place) = round.lost_directory.filter(|_| round.is_diskless) {
            self.restart(place, "a new state directory")?;
        }
        self.tidy_up(&round)?;
        // Let a host that lost its state directory write a new one before the next outage.
        self.wait(2.0)
    }

    /// Ends the run, and accounts for every scheduled time.
    pub(super) fn finish(mut self, has_broken_off: bool) -> Report {
        let end = now();
        if !has_broken_off && self.catch_up("the last round").and_then(|()| self.settle(end)).is_ok() {
            self.calendar.judge(end, &mut self.report);
        }
        self.note_findings();
        self.report.writes = self.calendar.writes;
        self.report.stalled = self.stalls.since(0);
        self.report
    }

    /// Waits for the retries and failure notices of the runs due by `end`, and reads the logs.
    fn settle(&mut self, end: u64) -> Result<(), Failure> {
        let since = now();
        loop {
            let (logs, mut trial) = (self.site.logs(), Report::default());
            // Read the programs' lines after the logs, so that every run logged as finished has its
            // lines.
            self.wait(1.0)?;
            logs.lines().for_each(|line| _ = self.calendar.add_logged(line));
            self.calendar.judge(end, &mut trial);
            if trial.findings().is_empty() || now() > self.deadline(since) {
                return Ok(());
            }
        }
    }

    /// The deadline of a wait that began at `since`. A hung run extends it, because it rightly
    /// blocks its job.
    fn deadline(&self, since: u64) -> u64 {
        since.max(self.calendar.hung_at) + nanos(self.limit)
    }

    pub(super) fn note_progress(&self, progress: &str) {
        self.site.journal.note(&format!("{progress}, findings: {}", self.report.findings().len()));
    }

    /// Applies the round's hardships. They don't count as an outage, so they excuse no missed run.
    fn set_hardships(&mut self, round: &Round) -> Result<(), Failure> {
        round.troubles.iter().try_for_each(|(job, trouble)| self.cause_trouble(*job, *trouble))?;
        round.full_disks.iter().try_for_each(|place| self.site.fill_disk(*place))?;
        if let Some(place) = round.slow_clock {
            self.site.set_clock(place, -(self.calendar.lag as f64) / 1e9)?;
            self.calendar.slow_clock = Some((name(place), now() + nanos(CLOCK_SETTLES)));
        }
        round.wrong_clock.map_or(Ok(()), |(place, hours)| self.site.set_clock(place, f64::from(hours * 3600)))
    }

    fn inflict(&mut self, round: &Round) -> Result<(), Failure> {
        self.site.journal.note(&format!("  {:?}", round.outage));
        if round.drained().is_some_and(|host| round.outage.victims().contains(&host)) {
            self.calendar.undrain(now());
        }
        match round.outage {
            Outage::Restart | Outage::Stop(_) => self.site.stop(round.outage.victims(), UNITS)?,
            Outage::KillMembers(ref places) => places.iter().for_each(|place| self.site.kill_member(*place)),
            Outage::KillClients(ref places) => places.iter().for_each(|place| self.site.kill_client(*place)),
            Outage::Kill(ref places) => places.iter().for_each(|place| self.site.kill(*place)),
            Outage::PowerCut(ref places) => self.site.cut_power(places)?,
            Outage::Cuts(first, second) => {
                self.site.cut_off(Some(first))?;
                self.wait(round.length)?;
                self.site.cut_off(Some(second))?;
            }
        }
        if let Some(change) = round.change.filter(|change| change.is_at_restart) {
            self.roll_out(change.stale)?;
        }
        round.lost_directory.iter().try_for_each(|place| self.site.lose_directory(*place))?;
        self.wait(round.length)?;
        self.site.cut_off(None)?;
        self.site.set_up(round);
        ALL.into_iter()
            .filter(|place| Some(*place) != round.stays_down)
            .for_each(|place| self.site.boot(place));
        if round.timing.iter().any(Option::is_some) {
            // A cluster refuses a member with a different timeout, so later starts omit the flag.
            self.wait(4.0)?;
            self.site.set_timing([None; 3]);
            // Two voters with different timeouts can't form a cluster. Neither is then refused and
            // exits, so restart one.
            if let Some(place) = round.insists_in_vain() {
                self.site.kill(place);
                self.site.boot(place);
            }
        }
        // Start the processes now, because the time limit counts from their start.
        self.wait(0.0)
    }

    /// Waits until every job has run the newest time that is due now, and what the operator asked
    /// for.
    fn catch_up(&mut self, after: &str) -> Result<(), Failure> {
        let since = now();
        while self.calendar.behind(since).next().is_some() && now() < self.deadline(since) {
            self.tick()?;
        }
        let waited = now().saturating_sub(since.max(self.calendar.hung_at)) as f64 / nanos(self.t) as f64;
        let late: Vec<String> = self.calendar.behind(since).collect();
        let verdict = late.first().map_or(Verdict::Held(waited), |first| {
            let (jobs, limit) = (late.len(), self.limit);
            Verdict::Broken(format!("{jobs} jobs were behind {limit:?} after {after}, such as {first}"))
        });
        self.report.add(Check::CatchUp, verdict);
        if self.calendar.hung_at > since {
            self.report.add(Check::CatchUp, Verdict::Exempt("the part of a wait in which a run hung"));
        }
        self.site.journal.note(&format!("  {} jobs behind after {waited:.1} T", late.len()));
        Ok(())
    }

    fn until_whole(&mut self) -> Result<(), Failure> {
        let deadline = now() + nanos(self.limit * 2);
        loop {
            self.wait(0.5)?;
            let Some(place) = ALL.into_iter().find(|place| !self.site.is_whole_at(*place)) else {
                self.report.add(Check::Whole, Verdict::Held(0.0));
                return Ok(());
            };
            if now() > deadline {
                let complaint =
                    format!("{} misses a member, a candidate, an owner or a new schedule", name(place));
                self.report.add(Check::Whole, Verdict::Broken(complaint.clone()));
                return Err(self.site.cluster.give_up(&complaint));
            }
        }
    }

    /// Keeps the site running for `timeouts` times T.
    fn wait(&mut self, timeouts: f64) -> Result<(), Failure> {
        let deadline = now() + nanos(self.t.mul_f64(timeouts));
        self.tick()?;
        while now() < deadline {
            self.tick()?;
        }
        Ok(())
    }

    fn tick(&mut self) -> Result<(), Failure> {
        self.site.cluster.interrupt.check()?;
        self.site.revive(&mut self.report)?;
        std::thread::sleep(TICK);
        self.site.cluster.folder.read_lines(|line| self.calendar.add_line(line, &mut self.report))?;
        self.note_findings();
        Ok(())
    }

    fn note_findings(&mut self) {
        self.site.journal.note_findings(&mut self.report, &mut self.site.cluster.folder);
    }
}
