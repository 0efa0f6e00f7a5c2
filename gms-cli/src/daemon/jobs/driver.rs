//! The event loop that does the I/O for all jobs of this process.
//!
//! The core's [`Worker`], a pure state machine, decides when each job starts and stops. This loop feeds it
//! the time, signals and results. It sends the worker's requests to a cluster member, and passes its starts
//! and stops to one [`Runner`] task per job.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use gms_api::RunOutput;
use gms_core::roles::Trouble;
use gms_core::{Timestamp, clock};
use gms_worker::{Call, Finish, Input, JobId, JobInput, JobOutput, Members, Output, Reload, Request, Worker};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::sleep;

use super::health::Checker;
use super::job::{Job, Kind};
use super::journal::Journal;
use super::member::Source;
use super::no_thread;
use super::programs::{self, ProgramChecks};
use super::runner::{Command, Order, Runner};
use super::{Inputs, notices};
use crate::daemon::guard::Standby;
use crate::exit::Failure;

/// The job that the command line names. All others end with it.
pub(super) const MAIN: JobId = JobId(0);
/// The loop rereads the clocks this often, because timers miss a clock change or a system suspend.
const SLEEP_MAX: Duration = Duration::from_secs(1);

pub(super) struct Driver {
    worker: Worker,
    /// The member in this process, or the remote members of which this process is a client.
    source: Source,
    main: Arc<Job>,
    /// The pre-started helper processes of the main job, until it is added.
    prepared: Option<Standby>,
    /// How the main job ended.
    finish: Option<Finish>,
    jobs: BTreeMap<JobId, Handle>,
    last_id: JobId,
    /// The sending end of `queue`, through which tasks report to the worker.
    inputs: Inputs,
    queue: mpsc::UnboundedReceiver<Input>,
    /// Changes when a signal asks this process to stop.
    stops: watch::Receiver<bool>,
    /// The runners and hooks, which end before the process does.
    tasks: JoinSet<()>,
    /// Runs the main job's health check.
    checker: Checker,
    /// Checks that the jobs' programs exist. `None` for `gms lock`, whose program starts at once.
    program_checks: Option<ProgramChecks>,
}

/// What the driver keeps for one job.
struct Handle {
    job: Arc<Job>,
    journal: Journal,
    commands: mpsc::UnboundedSender<Command>,
    /// When the running program must have ended. Only set with remote members.
    deadline: Option<watch::Sender<Timestamp>>,
    /// Dropping it stops the program.
    keep_running: Option<oneshot::Sender<Infallible>>,
    /// The last failed run, for `--on-failure`.
    failed: watch::Receiver<Option<RunOutput>>,
    /// The task that runs `--on-failure`.
    notice: Option<AbortHandle>,
}

impl Driver {
    /// Creates the driver without spawning a Tokio task, so that it can still move to another thread.
    pub(super) fn new(main: Job, prepared: Standby, source: Source) -> Result<Self, Failure> {
        let members = match &source {
            Source::Own(_) => Members::Own,
            Source::Remote(all, open_timeout) => Members::Remote {
                count: all.len(),
                open_timeout: *open_timeout,
                uses_sessions: main.is_crontab(),
            },
        };
        let (inputs, queue) = mpsc::unbounded_channel();
        Ok(Self {
            worker: Worker::new(members),
            source,
            stops: main.program.caller.stops(),
            checker: Checker::start(MAIN, &main, &inputs).map_err(no_thread)?,
            program_checks: match main.kind {
                Kind::Lock(_) => None,
                _ => Some(programs::start(inputs.clone()).map_err(no_thread)?),
            },
            main: Arc::new(main),
            prepared: Some(prepared),
            finish: None,
            jobs: BTreeMap::new(),
            last_id: MAIN,
            inputs,
            queue,
            tasks: JoinSet::new(),
        })
    }

    /// Adds the main job, and returns it.
    pub(super) fn start(&mut self) -> Arc<Job> {
        self.main.warn_of_outside_work();
        let prepared = self.prepared.take().expect("a driver starts once");
        self.insert(MAIN, Arc::clone(&self.main), prepared);
        Arc::clone(&self.main)
    }

    pub(super) fn add(&mut self, job: Arc<Job>) -> JobId {
        self.last_id.0 += 1;
        self.insert(self.last_id, job, Standby::default());
        self.last_id
    }

    fn insert(&mut self, id: JobId, job: Arc<Job>, standby: Standby) {
        let ((commands, queue), (last_failure, failed)) = (mpsc::unbounded_channel(), watch::channel(None));
        let runner =
            Runner { id, job: Arc::clone(&job), inputs: self.inputs.clone(), standby, failed: last_failure };
        self.tasks.spawn(runner.serve(queue));
        let (spec, journal) =
            (job.spec.clone(), Journal::new(Arc::clone(&job), matches!(self.source, Source::Own(_))));
        self.jobs.insert(
            id,
            Handle { job, journal, commands, deadline: None, keep_running: None, failed, notice: None },
        );
        self.handle(Input::Add(id, spec));
        self.check_programs(id);
    }

    fn check_programs(&self, id: JobId) {
        if let Some((program_checks, handle)) = self.program_checks.as_ref().zip(self.jobs.get(&id))
            && !handle.job.is_crontab()
        {
            let _ = program_checks.send((id, Arc::downgrade(&handle.job)));
        }
    }

    /// Forgets a job's failed `on-failure` and mail deliveries, and looks for its programs, as a restart
    /// would.
    pub(super) fn refresh(&mut self, id: JobId) {
        for trouble in [Trouble::Notice, Trouble::Mail] {
            self.tell(id, JobInput::Trouble(trouble, None));
        }
        self.check_programs(id);
    }

    pub(super) fn tell(&mut self, id: JobId, input: JobInput) {
        self.handle(Input::Job(id, input));
    }

    pub(super) fn reload(&mut self, id: JobId, reload: Reload) {
        reload.apply(&mut self.worker, clock::now(), id);
        self.handle(Input::Timeout);
    }

    /// Returns when all jobs and their processes have ended. It is cancel safe.
    pub(super) async fn run(&mut self) -> Finish {
        while !self.jobs.is_empty() || !self.tasks.is_empty() {
            let pause =
                self.worker.poll_timeout().map_or(SLEEP_MAX, |at| at.since(clock::now()).min(SLEEP_MAX));
            let input = tokio::select! {
                // A signal comes first, because it may explain the end of a program.
                biased;
                Ok(()) = self.stops.changed() => Input::Stop,
                Some(input) = self.queue.recv() => input,
                Some(_) = self.tasks.join_next() => continue,
                () = sleep(pause) => Input::Timeout,
            };
            self.handle(input);
        }
        self.checker.stop().await;
        self.finish.clone().expect("the main job has finished")
    }

    /// Gives the worker the time and one input, and carries out all that it asks for.
    fn handle(&mut self, input: Input) {
        let cluster_time =
            if let Source::Own(local) = &self.source { local.gms.cluster_time_ms() } else { None };
        let now_ms = cluster_time.unwrap_or_else(|| clock::unix_us() / 1000);
        let now = clock::now();
        self.worker.handle(now, Input::Clock(now_ms));
        self.worker.handle(now, input);
        while let Some(output) = self.worker.poll_output() {
            match output {
                Output::Request(request) => self.send(request),
                Output::Job(id, output) => self.act(id, output),
            }
        }
    }

    fn send(&mut self, request: Request) {
        let job = if let Call::Open(_, id, _) = request.call {
            Some(Arc::clone(&self.jobs[&id].job))
        } else {
            None
        };
        match &mut self.source {
            Source::Own(local) => local.send(request, job.as_deref(), &self.inputs),
            Source::Remote(all, _) => all[request.member].send(request, job, &self.inputs),
        }
    }

    fn act(&mut self, id: JobId, output: JobOutput) {
        let handle = self.jobs.get_mut(&id).expect("nothing follows the end of a job");
        match output {
            JobOutput::Standby(is_near) => drop(handle.commands.send(Command::Standby(is_near))),
            JobOutput::Start(start) => {
                // A function that tells how long the program may still run.
                let remaining = match &self.source {
                    Source::Own(local) => local.remaining(start.claim),
                    Source::Remote(..) => {
                        let deadline = handle.deadline.insert(watch::Sender::new(start.deadline)).subscribe();
                        Box::new(move || deadline.borrow().since(clock::now()))
                    }
                };
                let (keep_running, stop) = oneshot::channel();
                handle.keep_running = Some(keep_running);
                let order = Order { start, member: self.source.member(start.member), remaining, stop };
                let _ = handle.commands.send(Command::Start(Box::new(order)));
            }
            JobOutput::Extend(until) => handle.deadline.iter().for_each(|deadline| _ = deadline.send(until)),
            JobOutput::Stop => drop(handle.keep_running.take()),
            JobOutput::Record(run, end) => drop(handle.commands.send(Command::Record(end, run.took_ms))),
            JobOutput::Notify(notice, member_index) => {
                let (job, failed) = (Arc::clone(&handle.job), handle.failed.borrow().clone());
                let (member, inputs) = (self.source.member(member_index), self.inputs.clone());
                handle.notice = Some(self.tasks.spawn(async move {
                    let result = notices::deliver(&job, notice, failed, &member).await;
                    let _ = inputs.send(Input::Job(id, JobInput::Notified(result)));
                }));
            }
            JobOutput::CancelNotice => handle.notice.iter().for_each(AbortHandle::abort),
            JobOutput::Log(event) => handle.journal.log(event),
            JobOutput::Finished(finish) => {
                self.jobs.remove(&id);
                if id == MAIN {
                    self.finish = Some(finish);
                    // A second stop would cut short the runs that got time to finish.
                    if !self.main.program.caller.is_stopped() {
                        self.worker.handle(clock::now(), Input::Stop);
                    }
                }
            }
        }
    }
}
