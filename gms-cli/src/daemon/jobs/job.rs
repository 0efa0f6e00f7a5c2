//! Builds a [`Job`] from the flags of `gms lead`, or from a crontab and its lines.
//!
//! Its settings have three readers. `spec` tells the core's state machine when to run it. `program` says how
//! to start and stop the process. The rest goes into the request for its *role*, the name that the cluster
//! gives to one host at a time.

use std::ffi::OsString;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use gms_api::client::Client;
use gms_api::{ClaimRequest, Definition};
use gms_core::RoleOptions;
use gms_core::roles::{Progress, Report};
use gms_worker::{Calendar, JobKind, JobSpec, ScheduleSpec};
use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
use tokio::sync::watch;

use super::definition;
use super::mail::Mailer;
use super::no_thread;
use super::task::{Roster, Task};
use crate::args::{AttemptArgs, CronArgs, HealthArgs, LeadArgs, LogFormat};
use crate::daemon::guard::{Caller, Program, Stops, Watches};
use crate::daemon::{executable, inherited, outside};
use crate::exit::Failure;
use crate::schedule::Schedule;

/// The default of `--stop-timeout`.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// No time limit for work in the background. `Duration::MAX` would overflow the milliseconds that the
/// supervising helper processes read.
const FOR_EVER: Duration = Duration::from_millis(u64::MAX);
/// The variables that describe one job. A `gms lead` that its program starts must not take them for its own.
const JOB_VARIABLES: &[&str] = &[
    "GMS_SCHEDULE",
    "GMS_TIME_ZONE",
    "GMS_RUN_TIMEOUT",
    "GMS_NO_RETRY",
    "GMS_RETRIES",
    "GMS_RETRY_DELAY",
    "GMS_START_WITHIN",
    "GMS_ON_FAILURE",
    "GMS_FINISH_TIMEOUT",
    "GMS_TRUST_EXIT_CODE",
    "GMS_SUCCESS_CODES",
    "GMS_WAIT_FOR_BACKGROUND",
    "GMS_HEALTH_CMD",
    "GMS_HEALTH_URL",
    "GMS_HEALTH_INTERVAL",
    "GMS_HEALTH_TIMEOUT",
    "GMS_HEALTH_FALL",
    "GMS_HEALTH_RISE",
    "GMS_PRIORITY",
    "GMS_PREEMPT_AFTER",
    "GMS_PUBLISH",
    "GMS_EXIT",
    "GMS_FORWARD_HUP",
];

pub(crate) struct Job {
    pub(super) spec: JobSpec,
    pub(super) kind: Kind,
    pub(crate) program: Program,
    /// Its command is empty for a lock and a whole crontab.
    pub(super) definition: watch::Sender<Definition>,
    /// The address of `--publish`, which the cluster shows while this host owns the job.
    address: Option<String>,
    priority: i32,
    preempt_after: Option<Duration>,
    pub(super) health: Option<HealthArgs>,
}

/// What only the driver needs for each [`JobKind`].
pub(super) enum Kind {
    Service,
    Scheduled(Scheduled),
    /// `gms lock`. The client, if any, asks who holds the lock, to tell a waiting user.
    Lock(Option<Box<Client>>),
    /// A whole crontab: its reloads, and its first path. Its `program` is only a template for its lines.
    Crontab(watch::Receiver<Roster>, PathBuf),
}

pub(super) struct Scheduled {
    pub(super) schedule: Arc<Schedule>,
    /// The shell command that reports a failed or missed run.
    pub(super) on_failure: Option<String>,
    pub(super) line: Option<Line>,
}

/// A line of a crontab. Each run takes the newest version.
pub(super) struct Line {
    pub(super) task: watch::Sender<Arc<Task>>,
    pub(super) mailer: Mailer,
}

impl Calendar for Schedule {
    fn slot_after(&self, progress: &Progress, ms: u64) -> Option<u64> {
        self.slot_after_run(progress, ms)
    }
}

impl Scheduled {
    fn spec(&self, attempts: AttemptArgs, no_retry: bool) -> ScheduleSpec {
        let defaults = ScheduleSpec::new(Arc::<Schedule>::clone(&self.schedule));
        ScheduleSpec {
            attempts: if no_retry { 1 } else { defaults.attempts },
            retries: attempts.retries.unwrap_or(defaults.retries),
            retry_delay: attempts.retry_delay.unwrap_or(defaults.retry_delay),
            start_within: attempts.start_within,
            has_notices: self.on_failure.is_some(),
            ..defaults
        }
    }
}

impl Job {
    /// A service without options.
    pub(super) fn new(
        role: &str,
        program: &[OsString],
        stop_timeout: Duration,
        caller: Arc<Caller>,
    ) -> Result<Self, Failure> {
        inherited::capture();
        let watches = Watches::new().map(Arc::new).map_err(|error| {
            Failure::fault(format!("no socket can be opened ({error}): raise this process's limits"))
        })?;
        Ok(Self::of_program(Program {
            role: role.into(),
            words: program.into(),
            withheld: Vec::new(),
            run_timeout: None,
            stop_timeout,
            linger: Duration::ZERO,
            counts_daemons: true,
            killed_work_code: 0,
            realtime: false,
            captures_output: false,
            labels_output: false,
            is_one_of_many: false,
            caller,
            sockets: Arc::default(),
            watches,
        }))
    }

    fn of_program(program: Program) -> Self {
        let spec = JobSpec::new(&program.role, JobKind::Service);
        Self {
            spec,
            kind: Kind::Service,
            program,
            definition: watch::Sender::default(),
            address: None,
            priority: 0,
            preempt_after: None,
            health: None,
        }
    }

    fn set_schedule(&mut self, spec: ScheduleSpec, scheduled: Scheduled) {
        (self.spec.kind, self.kind) = (JobKind::Scheduled(spec), Kind::Scheduled(scheduled));
        self.program.captures_output = true;
    }

    /// Lets a run last until its work in the background ends, unless `waits` says no. A yes includes daemons.
    fn wait_for_background(&mut self, waits: Option<bool>) {
        // Even then it gets some time, because scripts often end before their `tee` or `sendmail`.
        self.program.linger = if waits == Some(false) { self.program.stop_timeout } else { FOR_EVER };
        self.program.counts_daemons = waits == Some(true);
    }

    pub(crate) fn of_lead(args: &LeadArgs) -> Result<Self, Failure> {
        // Report a missing program now, and not during a takeover.
        executable::check(args.program[0].as_ref()).map_err(Failure::usage)?;
        executable::check_writers(args.program[0].as_ref()).map_err(Failure::usage)?;
        let caller = match (&args.at, args.forward_hup) {
            (Some(_), _) => {
                Caller::of_client(Stops { waiting: &[SIGTERM, SIGINT], running: &[SIGTERM, SIGINT] })
            }
            (None, true) => Caller::of_member(&[SIGQUIT, SIGUSR1, SIGUSR2, SIGHUP]),
            (None, false) => Caller::of_member(&[SIGQUIT, SIGUSR1, SIGUSR2]),
        };
        let mut job = Self::new(&args.role, &args.program, args.stop_timeout, caller.map_err(no_thread)?)?;
        job.definition.send_replace(definition::of_program(&args.program));
        let (when, health) = (&args.when, &args.health);
        (job.address, job.priority, job.preempt_after) =
            (args.publish.clone(), args.priority, args.preempt_after);
        health.refuse(Some("name it member_health_url if it is the member's")).map_err(Failure::usage)?;
        job.health = health.has_check().then(|| health.clone());
        (job.spec.exits, job.spec.has_health_check) = (args.exit, job.health.is_some());
        job.program.withheld = [JOB_VARIABLES, crate::service_variables::ALL].concat();
        job.program.run_timeout = when.run_timeout;
        job.program.realtime = args.run.wants_realtime();
        if let Some(expression) = when.schedule.clone() {
            let schedule = Arc::new(Schedule { expression, zone: when.time_zone.clone() });
            let scheduled = Scheduled { schedule, on_failure: when.on_failure.clone(), line: None };
            let spec = ScheduleSpec {
                finish_timeout: when.finish_timeout,
                trusts_exit_code: when.trust_exit_code,
                success_codes: when.success_codes.clone().unwrap_or_default().0,
                ..scheduled.spec(when.attempts, when.no_retry)
            };
            job.set_schedule(spec, scheduled);
        }
        // A service that has crashed must start again, although its workers live on.
        if job.scheduled().is_some() || when.wait_for_background == Some(true) {
            job.wait_for_background(when.wait_for_background);
        }
        Ok(job)
    }

    pub(crate) fn of_crontab(
        role: &str,
        rosters: watch::Receiver<Roster>,
        args: &CronArgs,
    ) -> Result<Self, Failure> {
        let stops = Stops { waiting: &[SIGTERM, SIGINT], running: &[] };
        let caller = if args.at.is_some() { Caller::of_client(stops) } else { Caller::of_member(&[]) };
        let mut job = Self::new(role, &["sh".into()], STOP_TIMEOUT, caller.map_err(no_thread)?)?;
        // With JSON, the reader is a program, so the jobs' output gets no labels.
        job.program.labels_output = !args.run.outside.json && args.run.outside.log_format == LogFormat::Text;
        let path = args.paths().find_map(|path| std::path::absolute(path).ok()).unwrap_or_default();
        (job.spec.kind, job.kind) = (JobKind::Crontab, Kind::Crontab(rosters, path));
        job.program.realtime = args.run.wants_realtime();
        Ok(job)
    }

    /// The job for one line of this crontab.
    pub(super) fn of_line(&self, task: &Arc<Task>, mailer: Mailer) -> Self {
        let (entry, options) = (&task.entry, &task.entry.options);
        let mut job = Self::of_program(Program {
            role: entry.name.clone(),
            run_timeout: options.run_timeout,
            stop_timeout: options.stop_timeout.unwrap_or(STOP_TIMEOUT),
            is_one_of_many: true,
            // It gets neither the terminal nor the signals of this process.
            caller: Arc::default(),
            ..self.program.clone()
        });
        (job.priority, job.spec.is_in_crontab) = (options.priority.unwrap_or(0), true);
        job.definition.send_replace(definition::of_line(task));
        let line = Some(Line { task: watch::Sender::new(Arc::clone(task)), mailer });
        let scheduled = Scheduled {
            schedule: Arc::new(entry.schedule.clone()),
            on_failure: options.on_failure.clone(),
            line,
        };
        let spec = ScheduleSpec {
            finish_timeout: options.finish_timeout.unwrap_or_default(),
            trusts_exit_code: options.trust_exit_code == Some(true),
            success_codes: options.success_codes.clone().unwrap_or_default().0,
            ..scheduled.spec(options.attempts, options.no_retry == Some(true))
        };
        job.set_schedule(spec, scheduled);
        job.wait_for_background(options.wait_for_background);
        job.program.counts_daemons |= is_detached(task);
        job
    }

    /// Whether it stands for all lines of a crontab.
    pub(crate) const fn is_crontab(&self) -> bool {
        matches!(self.kind, Kind::Crontab(..))
    }

    pub(super) const fn scheduled(&self) -> Option<&Scheduled> {
        if let Kind::Scheduled(scheduled) = &self.kind { Some(scheduled) } else { None }
    }

    fn line(&self) -> Option<&Line> {
        self.scheduled()?.line.as_ref()
    }

    pub(super) fn task(&self) -> Option<Arc<Task>> {
        self.line().map(|line| Arc::clone(&line.task.borrow()))
    }

    /// Takes a new version of its line, unless that has other times or options. Returns whether it did.
    pub(super) fn adopt(&self, new: &Arc<Task>) -> bool {
        let schedule_and_options =
            |task: &Task| (task.entry.schedule.text(), task.entry.options.clone(), is_detached(task));
        let Some(line) = self.line() else { return false };
        if schedule_and_options(&line.task.borrow()) != schedule_and_options(new) {
            return false;
        }
        let definition = definition::of_line(new);
        if *self.definition.borrow() != definition {
            self.definition.send_replace(definition);
        }
        line.task.send_replace(Arc::clone(new));
        true
    }

    pub(crate) fn holding(mut self, sockets: Vec<OwnedFd>) -> Self {
        self.program.sockets = Arc::new(sockets);
        self
    }

    /// How a member asks for the role.
    pub(super) fn role_options(&self, report: Report) -> RoleOptions {
        let options = RoleOptions::new().service().priority(self.priority).report(report);
        let options = self.address.iter().fold(options, RoleOptions::address);
        let options = self.preempt_after.into_iter().fold(options, RoleOptions::preempt_after);
        self.scheduled().iter().map(|it| it.schedule.text()).fold(options, RoleOptions::schedule)
    }

    /// How a client asks for the role, over HTTP.
    pub(super) fn claim_request(&self, report: Option<Report>) -> ClaimRequest {
        let (mut request, name) = (ClaimRequest::default(), Some(self.spec.name.clone()));
        if let JobKind::Lock(lock) = self.spec.kind {
            (request.lock, request.is_try) = (name, lock.is_try);
            return request;
        }
        (request.role, request.address) = (name, self.address.clone());
        (request.priority, request.report) = (Some(self.priority), report.map(Into::into));
        request.preempt_after_ms =
            self.preempt_after.map(|time| time.as_millis().try_into().unwrap_or(u64::MAX));
        request.schedule = self.scheduled().map(|it| it.schedule.text());
        let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
        request.label = Some(host).filter(|host| gms_core::member::is_name(host));
        request
    }

    pub(super) fn warn_of_outside_work(&self) {
        let words: Vec<_> = self.program.words.iter().map(|word| word.to_string_lossy()).collect();
        if let Some(warning) = outside::warning(&words.join(" ")) {
            tracing::warn!("{warning}");
        }
    }
}

/// Whether the line moves its whole command to a new session, which then holds its work.
fn is_detached(task: &Task) -> bool {
    let program = task.entry.command.split_whitespace().next().unwrap_or_default();
    Path::new(program).ends_with("setsid")
}
