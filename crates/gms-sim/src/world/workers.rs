//! Drives the real [`Worker`], as `gms cron` and `gms lead` do, with simulated programs, hooks and
//! connections.
//!
//! A worker is a host's cron daemon. Several hosts list the same job, so it first sends a member a
//! request (`claim`) for the job's lock (`role`). Its state machine does no I/O, so this module
//! feeds it inputs and carries out its outputs. `calls` carries its requests, `programs` runs its
//! programs, and `operator` applies faults and commands.
//!
//! As under systemd, a *unit* says how a host's worker is started, and a `Daemon` is the running
//! process.

mod calls;
mod operator;
mod programs;

use std::collections::{BTreeMap, BTreeSet};

use gms_core::engine::roles::ClaimRelease;
use gms_core::roles::{ClaimId, CrontabCopy, CrontabReport, Trouble};
use gms_core::{RoleOptions, Timestamp};
use gms_worker::{Input, JobId, JobInput, Members, Output, Reload, Request, Worker};

use crate::client::Takes;
use crate::client::job::{JOB, default_period};
use crate::clock::Clock;
use crate::draws::Situation;
use crate::jobs::{CRONTAB, Daemon, HostName, Logged, Record, Task, role_of};
use crate::network::Host;
use crate::scenario::{JobLine, Via};

use super::{Item, News, World};

/// The lowest claim id of workers. Each id has its worker's number in the upper 32 bits.
pub(super) const WORKER_CLAIMS: ClaimId = ClaimId(1 << 62);

/// The role and the options of a new claim.
type WantedRole = (String, RoleOptions);
/// The lines of a crontab, by role.
type Lines = BTreeMap<String, JobLine>;

/// What happens to one worker, or on its behalf.
#[derive(Debug)]
pub(super) enum WorkerItem {
    /// It reads its crontab and checks its health.
    Tick,
    Wake,
    Input(Input),
    /// A job's program may be due to end. Its supervising processes enforce the deadline even if
    /// the worker is frozen.
    Guard(JobId),
    HookEnds(JobId),
    /// The member on this host reads a request. One that opens a claim comes with its role and
    /// options.
    Call(Host, Request, Option<Box<WantedRole>>),
    /// The member on this host checks whether it can answer the worker's long polls.
    Poll(Host),
    /// The member on this host sees the connection of a claim close.
    HangUp(Host, ClaimId, ClaimRelease),
}

impl World {
    /// Starts the worker of a host, if it should run and does not.
    pub(super) fn start_unit(&mut self, host: Host) {
        let Some((via, fallback)) = self.truth.jobs.hosts.get(&host).and_then(|it| it.unit) else { return };
        if self.unit_on(host).is_some() || via == Via::OwnMember && self.resident(host).is_none() {
            return;
        }
        let number = self.add_client(host, Takes::Job, None);
        self.start_daemon(number, via, fallback);
        // A worker with its own member goes by that member's name, which a renamed host keeps.
        let names = self.job_host(host).names;
        self.daemon(number).name =
            (names > 0).then_some((host, if via == Via::OwnMember { 0 } else { names }));
    }

    /// The worker that follows the host's crontab.
    fn unit_on(&self, host: Host) -> Option<usize> {
        self.daemons_on(host).into_iter().find(|number| self.truth.clients[*number].job.is_none())
    }

    fn daemons_on(&self, host: Host) -> Vec<usize> {
        let numbers = self.truth.jobs.daemons.keys().copied();
        numbers.filter(|number| self.truth.clients[*number].host == host).collect()
    }

    fn start_daemon(&mut self, number: usize, via: Via, fallback: Option<Host>) {
        let members: Vec<Host> = [self.truth.clients[number].host].into_iter().chain(fallback).collect();
        let (count, open_timeout) = (members.len(), self.scenario.member_timeout);
        let remote = Members::Remote { count, open_timeout, uses_sessions: via == Via::Session };
        let daemon = Daemon {
            worker: Worker::new(if via == Via::OwnMember { Members::Own } else { remote }),
            via,
            name: None,
            members,
            tasks: BTreeMap::new(),
            tasks_made: 0,
            is_stopping: false,
            wakes_at: Timestamp::FAR_FUTURE,
            unanswered: BTreeSet::new(),
            sessions: BTreeSet::new(),
            servers: BTreeMap::new(),
        };
        self.truth.jobs.daemons.insert(number, daemon);
        self.tell_worker(number, Input::Local(0));
        self.plan_for(self.now, number, WorkerItem::Tick);
    }

    /// The worker's process ends, and its guardians end its programs.
    fn end_daemon(&mut self, number: usize) {
        for id in self.task_ids(number) {
            self.end_program(number, id, programs::KILLED);
        }
        self.truth.jobs.daemons.remove(&number);
        self.truth.clients[number].is_alive = false;
    }

    fn daemon(&mut self, number: usize) -> &mut Daemon {
        self.truth.jobs.daemons.get_mut(&number).expect("only a living worker acts")
    }

    fn task(&mut self, number: usize, id: JobId) -> &mut Task {
        self.daemon(number).tasks.get_mut(&id).expect("nothing follows the end of a job")
    }

    fn task_ids(&self, number: usize) -> Vec<JobId> {
        self.truth.jobs.daemons[&number].tasks.keys().copied().collect()
    }

    fn plan_for(&mut self, at: Timestamp, worker: usize, item: WorkerItem) {
        if at < Timestamp::FAR_FUTURE {
            self.queue.push(at, Item::Worker { worker, item: Box::new(item) });
        }
    }

    /// Gives a worker an input as soon as its process runs.
    fn tell_worker(&mut self, number: usize, input: Input) {
        self.plan_for(self.now, number, WorkerItem::Input(input));
    }

    pub(super) fn happen_to_worker(&mut self, number: usize, item: WorkerItem) {
        let (client, t) = (&self.truth.clients[number], self.scenario.member_timeout);
        let (host, frozen_until) = (client.host, client.frozen_until);
        let via = self.truth.jobs.daemons.get(&number).map(|daemon| daemon.via);
        let is_held = |host| self.resident(host).is_some_and(|index| self.processes[index].is_held(self.now));
        match item {
            WorkerItem::Call(to, ..) | WorkerItem::Poll(to) | WorkerItem::HangUp(to, ..) if is_held(to) => {
                self.plan_for(self.now + t / 10, number, item);
            }
            WorkerItem::HangUp(to, id, how) => self.serve_hang_up(to, id, how),
            _ if via.is_none() => {}
            // Its member has left.
            _ if via == Some(Via::OwnMember) && self.resident(host).is_none() => self.end_daemon(number),
            WorkerItem::Call(to, request, opens) => {
                self.serve_request(number, to, request, opens.map(|it| *it))
            }
            WorkerItem::Poll(to) => self.serve_waiting(number, to),
            WorkerItem::Guard(id) => self.guard(number, id),
            _ if self.now < frozen_until => self.plan_for(frozen_until, number, item),
            _ if via == Some(Via::OwnMember) && is_held(host) => {
                self.plan_for(self.now + t / 10, number, item)
            }
            WorkerItem::HookEnds(id) => self.end_hook(number, id),
            WorkerItem::Tick => self.tick_daemon(number),
            WorkerItem::Wake => {
                if self.truth.jobs.daemons[&number].wakes_at <= self.now {
                    self.daemon(number).wakes_at = Timestamp::FAR_FUTURE;
                    self.feed(number, Input::Timeout);
                }
            }
            WorkerItem::Input(input) => self.feed(number, input),
        }
    }

    fn feed(&mut self, number: usize, input: Input) {
        // Of an answer and its timeout, only the first counts.
        if let Input::Answer(id, _) = &input
            && !self.daemon(number).unanswered.remove(id)
        {
            return;
        }
        let (clock, now_ms) = self.worker_clocks(number);
        let local = clock.local(self.now);
        for input in [input, Input::Clock(now_ms)] {
            self.daemon(number).worker.handle(local, input);
        }
        while let Some(output) = self.daemon(number).worker.poll_output() {
            match output {
                Output::Request(request) => self.send_request(number, request),
                Output::Job(id, output) => self.act_for_job(number, id, output),
            }
        }
        let (now, daemon) = (self.now, self.daemon(number));
        let at = daemon.worker.poll_timeout().map_or(Timestamp::FAR_FUTURE, |at| clock.world(at).max(now));
        if at < daemon.wakes_at {
            daemon.wakes_at = at;
            self.plan_for(at, number, WorkerItem::Wake);
        }
    }

    /// A worker's monotonic clock, and the time that its driver tells it.
    fn worker_clocks(&self, number: usize) -> (Clock, u64) {
        let client = &self.truth.clients[number];
        if self.truth.jobs.daemons[&number].via == Via::OwnMember
            && let Some(index) = self.resident(client.host)
        {
            let (clock, node) = (self.processes[index].clock, self.processes[index].node());
            let cluster_time = node.cluster_time_ms(clock.local(self.now));
            return (clock, cluster_time.unwrap_or_else(|| clock.unix_us(self.now) / 1_000));
        }
        let shift_ms = client.job.as_ref().map_or_default(|job| job.wall_shift_ms);
        (client.clock, Clock::new(self.now, shift_ms).unix_us(self.now) / 1_000)
    }

    fn tick_daemon(&mut self, number: usize) {
        let (host, t) = (self.truth.clients[number].host, self.scenario.member_timeout);
        if !self.daemon(number).is_stopping {
            self.load_crontab(number);
        } else if self.daemon(number).tasks.is_empty() {
            self.end_daemon(number);
            return self.start_unit(host);
        }
        self.plan_for(self.now + t / 4, number, WorkerItem::Tick);
        let unhealthy_until = self.job_host(host).unhealthy_until;
        let mut is_healthy = self.now >= unhealthy_until;
        if let Some(job) = &mut self.truth.clients[number].job {
            job.check_health(self.now, t, &mut self.rng);
            job.is_unhealthy |= !is_healthy;
            is_healthy = !job.is_unhealthy;
        }
        for id in self.task_ids(number) {
            self.follow_turn(number, id);
            let task = self.task(number, id);
            if task.line.health && std::mem::replace(&mut task.is_healthy, is_healthy) != is_healthy {
                let verdict = if is_healthy { Ok(()) } else { Err(String::from("the check fails")) };
                self.tell_worker(number, Input::Job(id, JobInput::Health(verdict)));
            }
        }
        self.feed(number, Input::Timeout);
    }

    /// The lines that a worker should follow, by role.
    fn crontab_of(&self, number: usize) -> Lines {
        let (client, t) = (&self.truth.clients[number], self.scenario.member_timeout);
        let Some(job) = &client.job else {
            let lines = self.truth.jobs.hosts[&client.host].crontab.values().filter(|line| !line.is_wrong);
            let whole = (CRONTAB.to_owned(), JobLine { job: u8::MAX, ..JobLine::default() });
            let whole = self.truth.jobs.daemons[&number].name.map(|_| whole);
            return lines.map(|line| (role_of(line.job), *line)).chain(whole).collect();
        };
        // Job clients have the priorities 0, 1 and 2 in turn, and every other one preempts. Some
        // runs outlast two slots.
        let line = JobLine {
            every: Some(job.every.unwrap_or_else(|| default_period(t))),
            lasts: t * 7 / 2,
            priority: number as i32 % 3,
            preempt_after: number.is_multiple_of(2).then_some(t),
            health: true,
            ..JobLine::default()
        };
        BTreeMap::from([(JOB.to_owned(), line)])
    }

    /// Builds the reports that `gms cron` sends about its crontab, and logs which jobs were added
    /// or removed. Services are left out, because `gms cron` runs none.
    fn report(&mut self, name: HostName, lines: &Lines) -> BTreeMap<String, CrontabReport> {
        let new: BTreeSet<u8> = lines.values().filter(|it| it.every.is_some()).map(|it| it.job).collect();
        let jobs = &mut self.truth.jobs;
        let old = jobs.reported.remove(&name).unwrap_or_default();
        // A file with a mistake can't show that a line was deleted.
        let is_valid = jobs.hosts[&name.0].crontab.values().all(|line| !line.is_wrong);
        let kept = if is_valid { new.clone() } else { &new | &old };
        let loaded = |job: &u8| Logged::everywhere(self.now, *job, Record::Loaded(name, new.contains(job)));
        jobs.log.extend(old.symmetric_difference(&kept).map(loaded));
        jobs.reported.insert(name, kept);
        let mut copy = CrontabCopy::default();
        copy.add_path(is_valid);
        new.iter().for_each(|job| copy.add_job(&role_of(*job), 0));
        let (whole, mut all) = copy.reports(CRONTAB, format!("{name:?}").as_bytes(), b"");
        all.insert(CRONTAB.into(), whole);
        all
    }

    /// Adds, replaces and removes jobs. One that has given up starts again, as under a service
    /// manager.
    fn load_crontab(&mut self, number: usize) {
        let (mut lines, mut inputs) = (self.crontab_of(number), Vec::new());
        let is_unit = self.truth.clients[number].job.is_none();
        let mut reports = self.daemon(number).name.map(|name| self.report(name, &lines)).unwrap_or_default();
        let (copy, mut gone) = (reports.get(CRONTAB).cloned(), Vec::new());
        let daemon = self.truth.jobs.daemons.get_mut(&number).expect("only a living worker acts");
        for (id, task) in daemon.tasks.iter_mut().filter(|(_, task)| !task.is_retired) {
            if lines.get(&task.role) == Some(&task.line) {
                lines.remove(&task.role);
                if let Some(report) = reports.remove(&task.role).filter(|it| task.report.as_ref() != Some(it))
                {
                    task.report = Some(report.clone());
                    inputs.push(Input::Job(*id, JobInput::Crontab(report)));
                }
                continue;
            }
            task.is_retired = true;
            self.draws.note(Situation::Reload);
            if !lines.contains_key(&task.role) {
                match &copy {
                    Some(copy) => gone.push((*id, Reload::LineGone(copy.clone()))),
                    None => inputs.push(Input::Job(*id, JobInput::Remove)),
                }
            }
        }
        for (role, line) in lines {
            daemon.tasks_made += 1;
            let (id, task) =
                (JobId(daemon.tasks_made), Task { report: reports.remove(&role), ..Task::new(role, line) });
            inputs.push(Input::Add(id, task.spec(is_unit && daemon.via != Via::Claims)));
            if line.lacks_program {
                inputs.push(Input::Job(id, JobInput::Trouble(Trouble::NoProgram, Some(String::new()))));
            }
            daemon.tasks.insert(id, task);
        }
        inputs.into_iter().for_each(|input| self.feed(number, input));
        for (id, reload) in gone {
            let now = self.worker_clocks(number).0.local(self.now);
            reload.apply(&mut self.daemon(number).worker, now, id);
            self.feed(number, Input::Timeout);
        }
    }
}
