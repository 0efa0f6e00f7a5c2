//! Applies the faults and operator commands that concern jobs.
//!
//! A scenario can edit a host's crontab, give commands such as a pause, and start, stop or kill the
//! *worker*. That is the daemon that runs the host's jobs, and its *unit* says how it is started.
//! Commands and their confirmations are logged, so that the invariants can check that they took
//! effect.
//!
//! A running worker is a `Daemon`. It is one kind of *client*, a program that gets jobs from a
//! member, and `Via` says how it connects. A *job client* is a worker with a single job.

use std::collections::BTreeSet;
use std::time::Duration;

use gms_core::engine::roles::ClaimRelease;
use gms_core::roles::{JobState, Order, Run};
use gms_worker::Input;

use crate::client::Takes;
use crate::client::job::Job;
use crate::draws::Situation;
use crate::jobs::{CRONTAB, JobHost, Logged, Record, role_of};
use crate::network::Host;
use crate::scenario::{Fault, JobCommand, Via};

use super::World;

impl World {
    /// Applies a fault to jobs. Returns `false` if the caller must still apply it elsewhere.
    pub(in crate::world) fn apply_to_jobs(&mut self, fault: &Fault) -> bool {
        match *fault {
            Fault::Client { host, takes: Takes::Job, hold } => self.start_job_client(host, hold, None),
            Fault::Reschedule { host, every } => {
                for number in self.daemons_on(host) {
                    if self.truth.clients[number].job.is_some() {
                        self.kill_daemon(number, true);
                        self.start_job_client(host, self.truth.clients[number].hold, Some(every));
                    }
                }
            }
            Fault::Job(line) => drop(self.job_host(line.host).crontab.insert(line.job, line)),
            Fault::RemoveJob { host, job } => drop(self.job_host(host).crontab.remove(&job)),
            Fault::StartWorker { host, via, fallback } => self.set_unit(host, Some((via, fallback))),
            Fault::NameHost { host } => self.job_host(host).names += 1,
            Fault::StopWorker { host } => self.set_unit(host, None),
            Fault::FailHealth { host, span } => self.job_host(host).unhealthy_until = self.now + span,
            // An entry is a worker's report that a run starts or has ended.
            Fault::LoseEntries { host, share } => self.job_host(host).entry_loss = share,
            Fault::Roles { host, job, command } => match self.command_job(host, job, command) {
                Ok(()) => self.draws.note(command),
                Err(reason) => self.note_refusal(fault, &reason),
            },
            // With `proof`, the member can tell that the worker is dead, and frees its jobs at
            // once.
            Fault::KillClients { host, proof } => {
                self.daemons_on(host).into_iter().for_each(|number| self.kill_daemon(number, proof));
                return false;
            }
            Fault::RefuseClients { host, span } => {
                for number in self.daemons_on(host) {
                    if self.daemon(number).via != Via::OwnMember {
                        self.truth.clients[number].refused_until = self.now + span;
                    }
                }
            }
            Fault::CutClients { host, .. } => {
                for number in self.daemons_on(host) {
                    if self.daemon(number).via != Via::OwnMember {
                        self.hang_up(number, &ClaimRelease::Abandoned);
                    }
                }
                return false;
            }
            _ => return false,
        }
        true
    }

    pub(super) fn job_host(&mut self, host: Host) -> &mut JobHost {
        self.truth.jobs.hosts.entry(host).or_default()
    }

    fn start_job_client(&mut self, host: Host, hold: Option<Duration>, every: Option<Duration>) {
        let number = self.add_client(host, Takes::Job, hold);
        let job = Job::new(number, every);
        let via = if job.ignores_cluster_time { Via::Claims } else { Via::Session };
        self.truth.clients[number].job = Some(job);
        self.start_daemon(number, via, None);
    }

    fn kill_daemon(&mut self, number: usize, has_proof: bool) {
        if has_proof || self.daemon(number).via == Via::OwnMember {
            self.hang_up(number, &ClaimRelease::Dead);
        }
        if self.truth.clients[number].job.is_none() {
            self.job_host(self.truth.clients[number].host).unit = None;
        }
        self.end_daemon(number);
    }

    /// Sets how a host's worker starts, or keeps it down. A running worker gets SIGTERM, and the
    /// next starts when it has ended.
    fn set_unit(&mut self, host: Host, unit: Option<(Via, Option<Host>)>) {
        self.job_host(host).unit = unit;
        if let Some(number) = self.unit_on(host) {
            self.daemon(number).is_stopping = true;
            self.tell_worker(number, Input::Stop);
        }
        self.start_unit(host);
    }

    fn command_job(&mut self, host: Host, job: u8, command: JobCommand) -> Result<(), String> {
        let (index, role) = (self.answering(host)?, role_of(job));
        let process = &mut self.processes[index];
        let open = process.view().and_then(|view| view.role_mark(&role)?.progress?.running);
        let (now, engine) = (process.clock.local(self.now), &mut process.engine);
        let order = match command {
            JobCommand::Run => Some(Order::Run),
            JobCommand::Pause => Some(Order::Pause),
            JobCommand::Resume => Some(Order::Resume),
            JobCommand::Ack => Some(Order::Acknowledge),
            JobCommand::Stop => Some(Order::Stop { slot_ms: open.ok_or("no run is open")?.slot_ms }),
            JobCommand::Move => {
                engine.move_role(now, role.clone(), process.member.id).map_err(|error| error.to_string())?;
                None
            }
            JobCommand::Forget => {
                engine.forget_role(role.clone()).map_err(|error| error.to_string())?;
                self.truth.jobs.log.push(Logged::everywhere(self.now, job, Record::Forgot));
                None
            }
        };
        if let Some(order) = order {
            let id = engine.order(now, &role, order).map_err(|error| error.to_string())?;
            self.truth.jobs.orders.insert((host, id), (job, order, self.now));
            self.truth.jobs.log.push(Logged::everywhere(self.now, job, Record::Ordered(order)));
        }
        self.timeout(index);
        Ok(())
    }

    /// Records the orders that a member has confirmed.
    pub(in crate::world) fn answer_orders(&mut self, index: usize) {
        let (process, jobs) = (&mut self.processes[index], &mut self.truth.jobs);
        while let Some((id, answer)) = process.engine.poll_order() {
            let (job, order, given) =
                jobs.orders.remove(&(process.host, id)).expect("each order gets one answer");
            if answer.is_ok() {
                let lineage = self.truth.lineages.of(process.view());
                jobs.log.push(Logged { at: self.now, job, record: Record::Confirmed(order, given), lineage });
            }
        }
    }

    /// Notes under which conditions a run has started.
    pub(super) fn note_situation(&mut self, number: usize, run: Run) {
        let disks: BTreeSet<_> = self.up().map(|process| process.engine.setup().stores_seeds).collect();
        let units = self.truth.jobs.hosts.values().filter(|host| host.unit.is_some());
        let files: Vec<Vec<_>> =
            units.map(|host| host.crontab.values().map(|line| line.shared()).collect()).collect();
        let view = self.up().find_map(|process| process.view());
        let has_held_job = view
            .is_some_and(|view| view.job_records().any(|(job, _)| view.job(job).state == JobState::Dropped));
        let jobs =
            self.daemon(number).tasks.values().filter(|it| !it.is_retired && it.role != CRONTAB).count();
        for (situation, applies) in [
            (Situation::SeveralJobs, jobs > 1),
            (Situation::HeldJob, has_held_job),
            (Situation::RetriedRun, run.failures > 0),
            (Situation::ManualRun, run.is_manual),
            (Situation::UnequalFiles, files.array_windows().any(|[a, b]| a != b)),
            (Situation::UnequalDisks, disks.len() > 1),
        ] {
            if applies {
                self.draws.note(situation);
            }
        }
    }
}
