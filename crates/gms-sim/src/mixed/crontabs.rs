//! Generates random scenarios, called *days*, in which a small cluster runs several cron jobs.
//!
//! Each host has a crontab file, and a *worker* process that runs it. Operators edit the files,
//! restart the workers and give commands, while programs and hosts fail.
//!
//! On half of the days the hosts' files also list different jobs. Operators deploy and roll back,
//! edit single hosts, restore them from snapshots and rename them. A file is represented as a byte,
//! with one bit for each job. T is the member timeout.
//!
//! On a third of the days every file also has an unnamed line, which becomes another job with each edit.

use std::time::Duration;

use fastrand::Rng;
use gms_core::wire::WireVersions;

use crate::jobs::{UNNAMED, WITH_PROGRAM};
use crate::network::Host;
use crate::scenario::{Fault, JobCommand, JobLine, Scenario, Via, WIRE_MIN};

use super::site::Site;
use super::{HEAL_FOR, transport};

/// The length of a day, in T. The invariants demand timely runs only between faults, so the faults
/// are far apart.
const DAY: u32 = 120;
/// The length of a long absence of some workers, in T. The cluster drops a job that half of the
/// hosts have removed, and after this long an absent host no longer counts. Such days are longer.
const REST: u32 = 140;
/// The jobs of another application, whose crontab has the same name.
const OTHER_APP: u8 = 0b1100_0000;

/// Generates the crontab scenario for a random seed.
pub fn crontabs(seed: u64) -> Scenario {
    let mut rng = Rng::with_seed(seed ^ 0x6372_6f6e_7461_6273);
    // `seeds` is the number of voting members, and has nothing to do with the random seed.
    let (seeds, t) = ([3, 3, 3, 3, 3, 1][rng.usize(0..6)], Duration::from_secs([1, 5][rng.usize(0..2)]));
    // Whether the hosts' files list different jobs.
    let has_copies = rng.bool();
    let mut rests = has_copies && rng.u32(0..5) == 0;
    let mut scenario = Scenario {
        members: seeds + rng.usize(0..=1),
        seeds,
        seed,
        member_timeout: t,
        run_for: t * if rests { DAY + REST * 3 / 2 } else { DAY },
        heal_for: t * HEAL_FOR,
        transport: transport(seed),
        ..Scenario::default()
    };
    let (end, files) = (scenario.run_for, vec![0; scenario.members]);
    // It draws hosts and times (`up_to` a number of T), and adds faults to the scenario.
    let site = Site { scenario: &mut scenario, rng };
    let ways = [Way::Reload, Way::Restart, if seed.is_multiple_of(3) { Way::NewName } else { Way::Restart }];
    let (lines, units, editions) = (Vec::new(), Vec::new(), Vec::new());
    let mut day = Day { site, t, has_copies, ways, lines, units, files, editions, unnamed: None };
    day.install();
    day.add_unnamed_line();
    day.commands();
    let mut at = t * 4;
    while at < end {
        at += if has_copies && !day.one_in(4) { t * 8 + day.site.up_to(6) } else { day.site.up_to(30) };
        // Episodes below 4 need equal files, and those from 10 make them differ. Each returns its end.
        at = match day.site.rng.u32(if has_copies { 4..28 } else { 0..10 }) {
            _ if at > t * 50 && std::mem::take(&mut rests) => {
                // A bit mask, which picks each host with a chance of one in four.
                let hosts = day.site.rng.u8(..) & day.site.rng.u8(..);
                day.stop_workers(at, hosts, t * REST)
            }
            _ if day.unnamed.is_some() && day.one_in(3) => day.edit_unnamed_line(at),
            _ if day.one_in(8) => day.delay_command(at),
            _ if day.one_in(8) => day.refuse_connections(at),
            10..=14 => day.deploy(at),
            15..=18 => day.edit_single_hosts(at),
            19..=23 => day.restore(at),
            24.. => {
                let (hosts, span) = (day.site.rng.u8(..), day.site.up_to(12));
                day.stop_workers(at, hosts, span)
            }
            0..=1 => day.edit(at),
            2 => day.restart_with_another_file(at),
            3 => day.remove(at),
            4..=5 => day.lose_majority(at),
            _ => day.trouble(at),
        };
    }
    super::finish(scenario)
}

/// How a host switches to another file.
#[derive(Clone, Copy, PartialEq)]
enum Way {
    Reload,
    Restart,
    NewName,
}

struct Day<'a> {
    site: Site<'a>,
    t: Duration,
    /// Whether the hosts' files have different jobs.
    has_copies: bool,
    /// The ways to draw from. On most days, hosts keep their names.
    ways: [Way; 3],
    /// The line of each job.
    lines: Vec<JobLine>,
    /// What starts the worker of each host.
    units: Vec<Fault>,
    /// The current file of each host. `editions` has every file that any host has had.
    files: Vec<u8>,
    editions: Vec<u8>,
    /// The version of the unnamed line that all hosts have between edits.
    unnamed: Option<JobLine>,
}

impl Day<'_> {
    fn one_in(&mut self, count: u32) -> bool {
        self.site.rng.u32(0..count) == 0
    }

    fn job(&mut self) -> u8 {
        let ever = self.editions.iter().fold(0, |all, file| all | file);
        self.one_of(ever).trailing_zeros() as u8
    }

    /// Picks one set bit of `jobs`, or returns 0 if there is none.
    fn one_of(&mut self, jobs: u8) -> u8 {
        let bits: Vec<u8> = (0..8).map(|job| 1 << job).filter(|bit| jobs & bit != 0).collect();
        self.site.rng.choice(bits).unwrap_or(0)
    }

    fn line(&mut self, job: u8) -> JobLine {
        let (t, on_failure) = (self.t, !self.one_in(4));
        JobLine {
            job,
            every: (self.has_copies || !self.one_in(10))
                .then(|| t * [2, 3, 4, 6, 12][self.site.rng.usize(0..5)]),
            lasts: self.site.up_to(6),
            fails: [0.0, 0.3, 0.8][self.site.rng.usize(0..3)],
            hangs: if self.one_in(if self.has_copies { 6 } else { 2 }) { 0.1 } else { 0.0 },
            strays: if self.one_in(4) { 0.3 } else { 0.0 },
            retries: self.site.rng.u32(0..=2),
            retry_delay: self.site.up_to(2),
            start_within: self.one_in(2).then(|| t + self.site.up_to(3)),
            on_failure,
            hook_fails: on_failure && self.one_in(3),
            run_timeout: self.one_in(3).then(|| t + self.site.up_to(8)),
            no_retry: self.one_in(4),
            finish_timeout: if self.one_in(2) { self.site.up_to(6) } else { Duration::ZERO },
            trust_exit_code: self.one_in(4),
            health: self.one_in(2),
            ..JobLine::default()
        }
    }

    fn write(&mut self, at: Duration, host: Host, job: u8) {
        if self.files[host] & (1 << job) == 0 {
            return;
        }
        let (priority, preempt_after) = (self.site.rng.i32(0..=1), self.one_in(5).then_some(self.t * 2));
        let mut line = JobLine { host, priority, preempt_after, ..self.lines[usize::from(job)] };
        // On one day in five, only host 0 has the hooks.
        if self.site.scenario.seed % 5 == 1 && host > 0 {
            line.on_failure = false;
            line.hook_fails = false;
        }
        self.site.push(at, Fault::Job(line));
    }

    fn install(&mut self) {
        let (at, count) = (Duration::ZERO, self.site.rng.u8(2..=4) - u8::from(self.has_copies));
        self.lines = (0..8).map(|job| self.line(job)).collect();
        let (has_disks, is_durable) = (!self.one_in(4), !self.one_in(3));
        for host in 0..self.site.scenario.members {
            if has_disks && !self.one_in(8) {
                let sync = if self.one_in(3) { self.site.up_to(1) / 4 } else { Duration::from_millis(5) };
                self.site.push(at, Fault::StateDir { host, sync });
                self.site.push(at, Fault::DurableSchedules { host, on: is_durable });
            }
            if self.one_in(if self.has_copies { 40 } else { 10 }) {
                self.site.push(at, Fault::LimitWire { host, version: WIRE_MIN });
            }
            if self.one_in(3) {
                self.site.push(at, Fault::LoseEntries { host, share: 0.3 });
            }
            if !self.one_in(40) {
                self.site.push(at, Fault::NameHost { host });
            }
            let file = match self.site.rng.u32(0..8) {
                0 if self.has_copies => self.one_of(OTHER_APP),
                1 if self.has_copies => (2 << count) - 1,
                _ => (1 << count) - 1,
            };
            self.ship(at, host, file, Way::Reload);
            let via = [Via::Session, Via::Session, Via::Claims, Via::OwnMember][self.site.rng.usize(0..4)];
            let other = self.site.host();
            let fallback = (via != Via::OwnMember && other != host && self.one_in(2)).then_some(other);
            self.units.push(Fault::StartWorker { host, via, fallback });
            self.site.push(at, self.units[host].clone());
        }
    }

    fn command(&mut self, at: Duration, job: u8, command: JobCommand) {
        let host = self.site.host();
        self.site.push(at, Fault::Roles { host, job, command });
    }

    /// Adds operator commands at random times, also in the middle of other faults.
    fn commands(&mut self) {
        use JobCommand::{Ack, Forget, Move, Pause, Resume, Run, Stop};
        for _ in 0..self.site.rng.u32(4..=12) {
            let (at, job) = (self.site.up_to(DAY), self.job());
            let command =
                [Run, Run, Pause, Pause, Resume, Ack, Move, Forget, Stop, Stop][self.site.rng.usize(0..10)];
            self.command(at, job, command);
            if command == Pause {
                let lasts = self.site.up_to(if self.has_copies { 60 } else { 20 });
                if self.one_in(2) {
                    self.command(at + lasts / 4, job, Run);
                }
                self.command(at + lasts, job, Resume);
            }
        }
    }

    /// A command is stuck behind a broken link, and the operator gives another one elsewhere. Host 0 is
    /// usually the coordinator.
    fn delay_command(&mut self, at: Duration) -> Duration {
        use JobCommand::{Pause, Resume, Run};
        let (job, host) = (self.job(), self.site.scenario.members - 1);
        let other = if self.one_in(4) { self.site.host() } else { 0 };
        if host == other {
            return at;
        }
        let (first, second) =
            [(Resume, Pause), (Pause, Resume), (Run, Run), (Run, Pause)][self.site.rng.usize(0..4)];
        let (later, end) = (at + self.site.up_to(1), at + self.t * 4);
        self.site.push(at, Fault::Cut { from: host, to: other });
        self.site.push(at, Fault::Roles { host, job, command: first });
        self.site.push(later, Fault::Roles { host: other, job, command: second });
        self.site.push(end.min(self.site.scenario.run_for).max(at), Fault::Heal);
        let resumed = end + self.site.up_to(6);
        self.command(resumed, job, Resume);
        end
    }

    /// A worker keeps its connections, but gets no new ones.
    fn refuse_connections(&mut self, at: Duration) -> Duration {
        let (host, span) = (self.site.host(), self.site.up_to(20));
        // The stopwatch needs the workers afterwards.
        let span = span.min(self.site.scenario.run_for.saturating_sub(at));
        self.site.push(at, Fault::RefuseClients { host, span });
        at + span
    }

    fn add_unnamed_line(&mut self) {
        if self.one_in(3) {
            // An unedited line with the same times must go on as before.
            let own = Some(self.t * self.site.rng.u32(1..=4));
            let every = if self.one_in(2) { self.lines[0].every.or(own) } else { own };
            let first =
                if self.site.scenario.seed.is_multiple_of(2) { UNNAMED.start } else { WITH_PROGRAM.start };
            let line = JobLine { every, ..self.line(first) };
            for host in 0..self.units.len() {
                self.site.push(Duration::ZERO, Fault::Job(JobLine { host, ..line }));
            }
            self.unnamed = Some(line);
        }
    }

    /// Edits the unnamed line host by host. Sometimes the first hosts go back instead, and sometimes a host
    /// fails meanwhile.
    fn edit_unnamed_line(&mut self, mut at: Duration) -> Duration {
        let Some(old) = self.unnamed.filter(|old| UNNAMED.contains(&(old.job + 1))) else { return at };
        // The old and the new times have some in common.
        let is_retimed = WITH_PROGRAM.contains(&old.job);
        let every = if is_retimed { Some(self.t * (2 + u32::from(old.job % 3))) } else { old.every };
        let new = JobLine { job: old.job + 1, every, ..old };
        let mut hosts: Vec<Host> = (0..self.units.len()).collect();
        self.site.rng.shuffle(&mut hosts);
        let (restarts, goes_back) = (self.one_in(2), self.one_in(4));
        let mut steps: Vec<_> = hosts.iter().map(|host| (*host, old, new)).collect();
        if goes_back {
            steps.truncate(self.site.rng.usize(1..=hosts.len()));
            steps.extend(steps.clone().into_iter().map(|(host, old, new)| (host, new, old)));
        } else {
            self.unnamed = Some(new);
        }
        if self.one_in(3) {
            let troubled = at + self.site.up_to(8);
            self.trouble(troubled);
        }
        for (host, from, to) in steps {
            if restarts {
                self.site.push(at, self.units[host].clone());
            }
            self.site.push(at, Fault::RemoveJob { host, job: from.job });
            self.site.push(at, Fault::Job(JobLine { host, ..to }));
            at += self.site.up_to(8);
        }
        at + self.t * 6
    }

    fn change_line(&mut self) -> u8 {
        let job = self.job();
        let JobLine { on_failure, hook_fails, .. } = self.lines[usize::from(job)];
        self.lines[usize::from(job)] = JobLine { on_failure, hook_fails, ..self.line(job) };
        job
    }

    /// Changes a line host by host, and overlooks some hosts.
    ///
    /// Like the other operations below, it returns the time at which it ends.
    fn edit(&mut self, mut at: Duration) -> Duration {
        let (job, restarts) = (self.change_line(), self.one_in(2));
        for host in 0..self.units.len() {
            at += self.site.up_to(2);
            if restarts {
                self.site.push(at, self.units[host].clone());
            }
            if !self.one_in(12) {
                self.write(at, host, job);
            }
        }
        at
    }

    fn restart_with_another_file(&mut self, at: Duration) -> Duration {
        let (job, back) = (self.change_line(), at + self.site.up_to(12));
        for host in 0..self.units.len() {
            self.site.push(at, Fault::StopWorker { host });
            self.write(at, host, job);
            self.site.push(back, self.units[host].clone());
        }
        back
    }

    /// Removes a line and puts it back. If the workers restart without it, only the operator's
    /// command makes the cluster forget the job.
    fn remove(&mut self, at: Duration) -> Duration {
        let (job, restarts, lasts) = (self.job(), self.one_in(2), self.site.up_to(10));
        for host in 0..self.units.len() {
            if restarts {
                self.site.push(at, self.units[host].clone());
            }
            self.site.push(at, Fault::RemoveJob { host, job });
            self.write(at + lasts, host, job);
        }
        self.command(at + lasts / 2, job, JobCommand::Forget);
        at + lasts
    }

    /// Gives a host another file.
    fn ship(&mut self, at: Duration, host: Host, file: u8, way: Way) {
        if way != Way::Reload {
            self.site.push(at, Fault::StopWorker { host });
            let back = at + self.site.up_to(1);
            self.site.push(back, self.units[host].clone());
        }
        if way == Way::NewName {
            self.site.push(at, Fault::NameHost { host });
        }
        let changed = std::mem::replace(&mut self.files[host], file) ^ file;
        for job in (0..8).filter(|job| changed & (1 << job) != 0) {
            self.site.push(at, Fault::RemoveJob { host, job });
            self.write(at, host, job);
        }
        self.editions.push(file);
    }

    /// Adds a job to a file, removes one, or renames one.
    fn changed(&mut self, file: u8) -> u8 {
        let pool = if file & OTHER_APP == 0 { !OTHER_APP } else { OTHER_APP };
        let (old, new) = (self.one_of(file), self.one_of(pool & !file));
        file ^ [old, new, old | new][self.site.rng.usize(0..3)]
    }

    fn old_edition(&mut self) -> u8 {
        self.editions[self.site.rng.usize(0..self.editions.len())]
    }

    /// The hosts get a new file or an old one, in turn or at once. Some are overlooked, and the
    /// first may be a canary.
    fn deploy(&mut self, mut at: Duration) -> Duration {
        let file = if self.one_in(3) { self.old_edition() } else { self.changed(self.files[0]) };
        let (way, pace) = (self.ways[self.site.rng.usize(0..3)], self.site.rng.u32(0..3));
        for host in 0..self.units.len() {
            if (self.files[host] & OTHER_APP == 0) == (file & OTHER_APP == 0) && !self.one_in(10) {
                self.ship(at, host, file, way);
            }
            at += self.site.up_to(if host == 0 && pace == 2 { 15 } else { 3 }) * pace.min(1);
        }
        at + self.t
    }

    fn edit_single_hosts(&mut self, mut at: Duration) -> Duration {
        for _ in 0..self.site.rng.u32(1..=3) {
            let host = self.site.host();
            let file = self.changed(self.files[host]);
            self.ship(at, host, file, Way::Reload);
            at += self.site.up_to(10);
        }
        at
    }

    /// A host returns from a snapshot, or a new one starts from an old image. Then the others may
    /// restart together.
    fn restore(&mut self, at: Duration) -> Duration {
        let (host, file, way) = (self.site.host(), self.old_edition(), self.ways[self.site.rng.usize(1..3)]);
        self.ship(at, host, file, way);
        let (later, span) = (at + self.site.up_to(12), self.site.up_to(6));
        if self.one_in(3) { later } else { self.stop_workers(later, !(1 << host), span) }
    }

    /// Stops the workers for `span`. `hosts` has one bit for each host.
    fn stop_workers(&mut self, at: Duration, hosts: u8, span: Duration) -> Duration {
        for host in 0..self.units.len() {
            if hosts & (1 << host) != 0 {
                let back = at + span + self.site.up_to(2);
                self.site.push(at, Fault::StopWorker { host });
                self.site.push(back, self.units[host].clone());
            }
        }
        at + span + self.t * 2
    }

    /// Most or all members die, some with their hosts, and some stay away for long.
    fn lose_majority(&mut self, at: Duration) -> Duration {
        let (spared, mut ends) = (self.one_in(2).then(|| self.site.host()), at);
        for host in (0..self.units.len()).filter(|host| Some(*host) != spared) {
            let longest = if self.one_in(3) { 25 } else { 3 };
            let (lost, back) = (at + self.site.up_to(1), at + self.t + self.site.up_to(longest));
            self.site.push(lost, Fault::Crash { host });
            self.site.push(back, Fault::Start { host });
            if self.one_in(2) {
                self.site.push(lost, Fault::KillClients { host, proof: false });
                self.site.push(back, self.units[host].clone());
            }
            if self.one_in(10) {
                self.site.push(lost, Fault::LoseStateDir { host });
            }
            ends = ends.max(back);
        }
        ends
    }

    /// Adds one temporary fault, usually on a single host.
    fn trouble(&mut self, at: Duration) -> Duration {
        let (host, other, span) = (self.site.host(), self.site.host(), self.site.up_to(6));
        let newest = WireVersions::of_this_build().newest.0;
        let (begin, end) = match self.site.rng.u32(0..19) {
            0 => (Fault::Drain { host, on: true }, Some(Fault::Drain { host, on: false })),
            1 => (Fault::FailHealth { host, span }, None),
            2 => (Fault::KillClients { host, proof: self.one_in(2) }, Some(self.units[host].clone())),
            3 => (Fault::FreezeClients { host, span }, None),
            4 => (Fault::CutClients { host, span }, None),
            5 => (
                Fault::DelayClients { host, by: span / 8 },
                Some(Fault::DelayClients { host, by: Duration::ZERO }),
            ),
            6 => (Fault::Down { host }, Some(Fault::Up { host })),
            7 => (Fault::Stop { host }, Some(Fault::Continue { host })),
            8 => (
                Fault::LimitWire { host, version: WIRE_MIN },
                Some(Fault::LimitWire { host, version: newest }),
            ),
            9 => (Fault::Leave { host }, Some(Fault::Restart { host, elsewhere: false })),
            10 => (Fault::Crash { host }, Some(Fault::Start { host })),
            11 | 12 => (Fault::Loss { share: 0.4 * self.site.rng.f64() }, Some(Fault::Loss { share: 0.0 })),
            13 | 14 if other != host => (Fault::Cut { from: host, to: other }, Some(Fault::Heal)),
            // A sole voter's wall clock is the cluster's time, so it must stay right.
            15 | 16 if self.site.scenario.seeds > 1 => {
                let seconds = self.t.as_secs_f64() * f64::from(self.site.rng.i32(-20..=20));
                (
                    Fault::JumpWallClock { host, seconds },
                    Some(Fault::JumpWallClock { host, seconds: -seconds }),
                )
            }
            _ => (Fault::Restart { host, elsewhere: false }, None),
        };
        self.site.push(at, begin);
        if let Some(end) = end
            && at <= self.site.scenario.run_for
        {
            self.site.push((at + span).min(self.site.scenario.run_for), end);
        }
        at + span
    }
}
