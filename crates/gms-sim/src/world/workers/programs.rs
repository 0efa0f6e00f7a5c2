//! Simulates the programs and on-failure hooks that job workers start, and logs what they do.
//!
//! A program is only an end time and an exit status, drawn as its crontab line says. It may run
//! only while its worker, the host's cron daemon, holds the job's lock (has the `turn`). When the
//! lock expires, the program is killed even if the worker is frozen, as the real supervisors
//! (guardians) would do. The invariants read the log to find overlapping, repeated or missing runs.
//!
//! Throughout, `number` identifies a worker, and `id` one of its jobs. A *task* is the simulator's
//! state for that job. `plan_for` queues a later event for the worker, such as `Guard`, which looks
//! whether the program has ended. `Ended::Told` means that a signal ended it.

use gms_core::roles::Outcome;
use gms_core::{Timestamp, Token};
use gms_worker::{Ended, Event, Input, JobId, JobInput, JobOutput, Start};

use crate::client::Work;
use crate::draws::Situation;
use crate::jobs::{Logged, Program, Record};
use crate::lineages::Lineage;
use crate::scenario::Via;

use super::{WorkerItem, World};

/// The exit status of a program that is killed at its deadline, or because its worker died.
pub(super) const KILLED: Ended = Ended::Told(137);
/// For how many member timeouts a run hangs.
const HANGS_FOR: u32 = 20;

impl World {
    /// Whether a run of this job has begun after `since` and succeeded. For a service, whether it
    /// runs now and `since` has passed.
    #[doc(hidden)]
    pub fn has_worked_since(&self, job: u8, since: Timestamp) -> bool {
        let jobs = &self.truth.jobs;
        let records = jobs.log.iter().filter(|it| it.at >= since && it.job == job).map(|it| it.record);
        let mut runs = records.skip_while(|record| !matches!(record, Record::Started(..)));
        let serves = jobs.daemons.iter().any(|(number, daemon)| {
            let mut tasks =
                daemon.tasks.iter().filter(|(_, it)| it.line.job == job && it.line.every.is_none());
            tasks.any(|(id, task)| task.program.is_some_and(|it| self.is_active(*number, *id, it.token)))
        });
        serves && self.now >= since || runs.any(|it| matches!(it, Record::Ended(Some(Outcome::Exited(0)))))
    }

    /// Carries out what a worker wants done for one of its jobs.
    pub(super) fn act_for_job(&mut self, number: usize, id: JobId, output: JobOutput) {
        let t = self.scenario.member_timeout;
        match output {
            JobOutput::Start(start) => self.start_program(number, id, start),
            JobOutput::Extend(deadline) => self.set_deadline(number, id, deadline),
            // SIGTERM. The program takes a random time to exit.
            JobOutput::Stop => {
                let at = self.now + (t / 4).mul_f64(self.rng.f64());
                let task = self.task(number, id);
                if let Some(program) = task.program.as_mut().filter(|program| at < program.end.0) {
                    program.end = (at, Ended::Told(if task.line.trust_exit_code { 0 } else { 143 }));
                    self.plan_for(self.now, number, WorkerItem::Guard(id));
                }
            }
            // The worker saves the run's result on its host, which takes a moment.
            JobOutput::Record(..) => {
                let recorded = WorkerItem::Input(Input::Job(id, JobInput::Recorded));
                self.plan_for(self.now + t / 100, number, recorded);
            }
            // The worker runs the on-failure hook with a report (a notice).
            JobOutput::Notify(notice, _) => {
                let at = self.now + (t / 8).mul_f64(self.rng.f64());
                self.task(number, id).hook = Some((notice, at));
                self.plan_for(at, number, WorkerItem::HookEnds(id));
            }
            JobOutput::CancelNotice => self.task(number, id).hook = None,
            JobOutput::Log(Event::TurnBegan(token)) => {
                self.task(number, id).turn = Some((token, None));
                self.follow_turn(number, id);
            }
            // Remember the newest scheduled time whose result the worker saw confirmed.
            JobOutput::Log(Event::Progress(progress)) => {
                let lineage = self.lineage_of_task(number, id);
                if let Some((job, (run, _))) =
                    self.truth.clients[number].job.as_mut().zip(progress.last_result())
                {
                    let closed_ms = job.closed_ms.entry(lineage).or_default();
                    *closed_ms = run.slot_ms.max(*closed_ms);
                }
            }
            JobOutput::Finished(_) => {
                let task = self.daemon(number).tasks.remove(&id).expect("a job finishes once");
                assert!(task.program.is_none(), "a job leaves no program behind");
            }
            JobOutput::Log(_) | JobOutput::Standby(_) => {}
        }
    }

    /// Whether one of the worker's members lets it work in this turn now.
    fn is_active(&self, number: usize, id: JobId, token: Token) -> bool {
        let daemon = &self.truth.jobs.daemons[&number];
        daemon.members.iter().filter_map(|host| self.resident(*host)).any(|index| {
            let process = &self.processes[index];
            let (local, role) = (process.clock.local(self.now), &daemon.tasks[&id].role);
            process.engine.clients().active_turn(local, process.node(), role) == Some(token)
        })
    }

    /// Records that a job still has its turn, and ends one that has lasted for the client's `hold`.
    pub(super) fn follow_turn(&mut self, number: usize, id: JobId) {
        let Some((token, _)) = self.task(number, id).turn else { return };
        if !self.is_active(number, id, token) {
            return;
        }
        let (now, hold) = (self.now, self.truth.clients[number].hold);
        let work = self.work_of(number, id);
        work.ends = work.ends.max(now);
        if hold.is_some_and(|hold| now >= work.began + hold) {
            self.task(number, id).is_retired = true;
            self.end_program(number, id, KILLED);
        }
    }

    /// The record of when the job worked in its current turn, created on first use. The invariants
    /// compare these records to find two owners at once.
    fn work_of(&mut self, client: usize, id: JobId) -> &mut Work {
        let (now, next) = (self.now, self.truth.work.len());
        let task = self.task(client, id);
        let (token, place) = task.turn.as_mut().expect("a job works in a turn");
        let place = *place.get_or_insert(next);
        if place == next {
            let work = Work { client, role: task.role.clone(), token: *token, began: now, ends: now };
            self.truth.work.push(work);
        }
        &mut self.truth.work[place]
    }

    /// Starts a program, and draws how long it runs and how it ends.
    fn start_program(&mut self, number: usize, id: JobId, start: Start) {
        // A frozen member's programs die when its lease ends, but no event marks that moment. End
        // them now, or they would seem to overlap with this one.
        for other in self.truth.jobs.daemons.keys().copied().collect::<Vec<_>>() {
            for id in self.task_ids(other) {
                self.end_if_due(other, id);
            }
        }
        // The member in the worker's own process may have lost its lease since it granted this run.
        if self.daemon(number).via == Via::OwnMember && !self.is_active(number, id, start.token) {
            return self.tell_worker(number, Input::Job(id, JobInput::Ended(Ended::NotStarted)));
        }
        let line = self.task(number, id).line;
        let mut lasts = line.lasts.mul_f64(self.rng.f64().powi(3));
        if self.rng.f64() < line.hangs {
            self.draws.note(Situation::HungRun);
            lasts = self.scenario.member_timeout * HANGS_FOR;
        }
        let end = match line.run_timeout {
            Some(timeout) if timeout < lasts => (self.now + timeout, Ended::TimedOut),
            _ => (
                self.now + lasts,
                Ended::ByItself((self.rng.f64() < line.fails || line.lacks_program).into()),
            ),
        };
        self.task(number, id).program =
            Some(Program { token: start.token, end, deadline: Timestamp::FAR_FUTURE });
        self.set_deadline(number, id, start.deadline);
        self.plan_for(self.now, number, WorkerItem::Guard(id));
        let Some(run) = start.run else { return self.draws.note(Situation::Service) };
        if self.truth.clients[number].job.is_some() {
            self.truth.runs.push((run, self.lineage_of_task(number, id)));
        }
        self.record(number, id, Record::Started(run, line));
        self.note_situation(number, run);
    }

    /// Sets when the program is killed unless its lock is renewed. `local` is by the worker's
    /// clock.
    fn set_deadline(&mut self, number: usize, id: JobId, local: Timestamp) {
        let deadline = self.truth.clients[number].clock.world(local);
        if self.daemon(number).via != Via::OwnMember
            && let Some(program) = &mut self.task(number, id).program
        {
            program.deadline = deadline;
            self.work_of(number, id).ends = deadline;
        }
    }

    /// Ends a program that is due, or schedules the next check. A program may use its whole turn,
    /// even while its worker is frozen.
    pub(super) fn guard(&mut self, number: usize, id: JobId) {
        if let Some(program) = self.end_if_due(number, id) {
            self.plan_for(program.end.0.min(program.deadline), number, WorkerItem::Guard(id));
        }
    }

    /// Ends a program that has finished or is out of time. Returns it if it keeps running.
    fn end_if_due(&mut self, number: usize, id: JobId) -> Option<Program> {
        let program = self.daemon(number).tasks.get(&id)?.program?;
        let is_own = self.daemon(number).via == Via::OwnMember;
        if self.now >= program.deadline || is_own && !self.is_active(number, id, program.token) {
            self.end_program(number, id, KILLED);
        } else if self.now >= program.end.0 {
            self.end_program(number, id, program.end.1);
        }
        self.task(number, id).program
    }

    /// Ends the program, logs its outcome and tells the worker.
    pub(super) fn end_program(&mut self, number: usize, id: JobId, ended: Ended) {
        if self.task(number, id).program.take().is_none() {
            return;
        }
        let (now, work) = (self.now, self.work_of(number, id));
        work.ends = work.ends.min(now);
        // The share of successful runs that leave a background process behind.
        let strays = self.task(number, id).line.strays;
        let outcome = match ended {
            Ended::ByItself(0) if strays > 0.0 && self.rng.f64() < strays => {
                self.draws.note(Situation::KilledWork);
                self.tell_worker(number, Input::Job(id, JobInput::Daemonized));
                Some(Outcome::Killed(0))
            }
            Ended::ByItself(code) | Ended::Told(code @ 0) => Some(Outcome::Exited(code)),
            Ended::TimedOut => {
                self.draws.note(Situation::TimedOutRun);
                Some(Outcome::TimedOut)
            }
            _ => None,
        };
        self.record(number, id, Record::Ended(outcome));
        self.tell_worker(number, Input::Job(id, JobInput::Ended(ended)));
    }

    /// Ends an on-failure hook that is due. With `hook_fails`, its first try for each report fails.
    pub(super) fn end_hook(&mut self, number: usize, id: JobId) {
        let now = self.now;
        let Some(task) = self.daemon(number).tasks.get_mut(&id) else { return };
        let (line, Some((notice, _))) = (task.line, task.hook.take_if(|(_, at)| *at <= now)) else { return };
        let result = if line.hook_fails
            && self.truth.jobs.failed_hooks.insert((line.job, notice.slot_ms, notice.number))
        {
            Err(String::from("exited with code 1"))
        } else {
            self.draws.note(Situation::Notice);
            self.record(number, id, Record::Notified(notice));
            Ok(())
        };
        self.feed(number, Input::Job(id, JobInput::Notified(result)));
    }

    /// The lineage that gave a job its newest turn.
    fn lineage_of_task(&self, number: usize, id: JobId) -> Lineage {
        let (token, _) = self.truth.jobs.daemons[&number].tasks[&id].turn.unwrap_or_default();
        self.truth.lineages.of_turn(self.truth.clients[number].host, token)
    }

    /// Logs an event of a crontab's scheduled job for the invariants.
    fn record(&mut self, number: usize, id: JobId, record: Record) {
        let line = self.task(number, id).line;
        if line.every.is_some() && self.truth.clients[number].job.is_none() {
            let lineage = Some(self.lineage_of_task(number, id));
            self.truth.jobs.log.push(Logged { at: self.now, job: line.job, record, lineage });
        }
    }
}
