//! What a supervisor runs.

use std::ffi::OsString;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;

use gms_api::ClaimRequest;
use gms_core::RoleOptions;
use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
use tokio::sync::watch;

use super::caller::{Caller, Stops};
use super::condition::Condition;
use super::handling::{Handling, OutputHook};
use super::mail::Mailer;
use super::task::{Roster, Task};
use super::{Watches, no_thread};
use crate::args::{CronArgs, HealthArgs, LeadArgs};
use crate::daemon::{executable, inherited, outside};
use crate::exit::Failure;
use crate::schedule::Schedule;

/// How often a scheduled run may start. It may be the run itself that brings its hosts down.
const ATTEMPTS_MAX: u32 = 3;
/// The default of `--stop-timeout`.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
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
    "GMS_HEALTH_CMD",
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

/// The program to run, and on whose behalf.
#[derive(Clone, Debug)]
pub(crate) struct Job {
    pub(super) role: String,
    /// What to publish with each turn.
    pub(super) address: Option<String>,
    pub(super) priority: i32,
    pub(super) preempt_after: Option<Duration>,
    pub(super) schedule: Option<Schedule>,
    pub(super) attempts: u32,
    pub(super) run_timeout: Option<Duration>,
    pub(super) handling: Handling,
    /// The command of the health check, and its settings.
    pub(super) health: Option<(String, HealthArgs)>,
    pub(super) condition: Arc<Condition>,
    pub(super) program: Vec<OsString>,
    /// The variables that the program does not inherit.
    pub(super) withheld: &'static [&'static str],
    /// Whether `gms lead` ends with the program.
    pub(super) exit: bool,
    /// How long the program may take to end after SIGTERM.
    pub(super) stop_timeout: Duration,
    /// How long its descendants may run on after it has ended by itself.
    pub(super) linger: Duration,
    /// Whether those who stop the program ask for real-time priority.
    pub(super) realtime: bool,
    pub(super) caller: Arc<Caller>,
    /// Duplicates of the sockets that show others that the member lives.
    pub(super) sockets: Arc<Vec<OwnedFd>>,
    pub(crate) watches: Arc<Watches>,
    /// Set if it stands for a whole crontab, and runs nothing itself.
    pub(super) rosters: Option<watch::Receiver<Roster>>,
    /// Set if it is a line of a crontab. Each run takes the newest version.
    pub(super) task: Option<watch::Sender<Arc<Task>>>,
}

impl Job {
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
        Ok(Self {
            role: role.into(),
            address: None,
            priority: 0,
            preempt_after: None,
            schedule: None,
            attempts: 1,
            run_timeout: None,
            handling: Handling::default(),
            health: None,
            condition: Arc::default(),
            program: program.into(),
            withheld: &[],
            exit: false,
            stop_timeout,
            linger: Duration::ZERO,
            realtime: false,
            caller,
            sockets: Arc::default(),
            watches,
            rosters: None,
            task: None,
        })
    }

    pub(crate) fn of_lead(args: &LeadArgs) -> Result<Self, Failure> {
        // A wrong name shows now, and not when the turn comes.
        executable::check(args.program[0].as_ref()).map_err(Failure::usage)?;
        let caller = match (&args.at, args.forward_hup) {
            (Some(_), _) => {
                Caller::of_client(Stops { waiting: &[SIGTERM, SIGINT], running: &[SIGTERM, SIGINT] })
            }
            (None, true) => Caller::of_member(&[SIGQUIT, SIGUSR1, SIGUSR2, SIGHUP]),
            (None, false) => Caller::of_member(&[SIGQUIT, SIGUSR1, SIGUSR2]),
        };
        let job = Self::new(&args.role, &args.program, args.stop_timeout, caller.map_err(no_thread)?)?;
        let (when, health) = (&args.when, &args.health);
        if health.health_cmd.is_some() {
            job.condition
                .update(|facts| facts.unhealthy = Some("the first health check has not finished".into()));
        }
        Ok(Self {
            address: args.publish.clone(),
            priority: args.priority,
            preempt_after: args.preempt_after,
            schedule: when
                .schedule
                .clone()
                .map(|expression| Schedule { expression, zone: when.time_zone.clone() }),
            attempts: if when.no_retry { 1 } else { ATTEMPTS_MAX },
            run_timeout: when.run_timeout,
            handling: if when.schedule.is_some() { when.into() } else { Handling::default() },
            health: health.health_cmd.clone().map(|command| (command, health.clone())),
            // Scripts for cron often end before their `tee` or `sendmail`.
            linger: if when.schedule.is_some() { args.stop_timeout } else { Duration::ZERO },
            withheld: JOB_VARIABLES,
            exit: args.exit,
            realtime: args.run.wants_realtime(),
            ..job
        })
    }

    pub(crate) fn of_fleet(
        role: &str,
        rosters: watch::Receiver<Roster>,
        args: &CronArgs,
    ) -> Result<Self, Failure> {
        let stops = Stops { waiting: &[SIGTERM, SIGINT], running: &[] };
        let caller = if args.at.is_some() { Caller::of_client(stops) } else { Caller::of_member(&[]) };
        let job = Self::new(role, &["sh".into()], STOP_TIMEOUT, caller.map_err(no_thread)?)?;
        Ok(Self { rosters: Some(rosters), realtime: args.run.wants_realtime(), ..job })
    }

    /// The job for one line of this crontab.
    pub(super) fn of_task(&self, task: &Arc<Task>, mailer: Mailer) -> Self {
        let (entry, options) = (&task.entry, &task.entry.options);
        let stop_timeout = options.stop_timeout.unwrap_or(STOP_TIMEOUT);
        let (sender, newest) = watch::channel(Arc::clone(task));
        let mail = OutputHook(Arc::new(move |run| mailer.post(Arc::clone(&newest.borrow()), run)));
        Self {
            role: entry.name.clone(),
            priority: options.priority.unwrap_or(0),
            schedule: Some(entry.schedule.clone()),
            attempts: if options.no_retry == Some(true) { 1 } else { ATTEMPTS_MAX },
            run_timeout: options.run_timeout,
            handling: Handling { on_output: Some(mail), ..options.into() },
            stop_timeout,
            linger: stop_timeout,
            condition: Arc::default(),
            caller: Arc::default(),
            rosters: None,
            task: Some(sender),
            ..self.clone()
        }
    }

    pub(super) fn task(&self) -> Option<Arc<Task>> {
        self.task.as_ref().map(|task| Arc::clone(&task.borrow()))
    }

    pub(super) const fn is_one_of_many(&self) -> bool {
        self.task.is_some()
    }

    /// Takes a new version of its line, unless that has other times or options. Returns whether it did.
    pub(super) fn adopt(&self, new: &Arc<Task>) -> bool {
        let terms = |task: &Task| (task.entry.schedule.text(), task.entry.options.clone());
        let same = self.task.as_ref().filter(|old| terms(&old.borrow()) == terms(new));
        same.map(|task| task.send_replace(Arc::clone(new))).is_some()
    }

    pub(crate) fn holding(self, sockets: Vec<OwnedFd>) -> Self {
        Self { sockets: Arc::new(sockets), ..self }
    }

    /// How a member asks for the role.
    pub(super) fn role_options(&self) -> RoleOptions {
        let options = RoleOptions::new().priority(self.priority).report(self.condition.report());
        let options = self.address.iter().fold(options, RoleOptions::address);
        let options = self.preempt_after.into_iter().fold(options, RoleOptions::preempt_after);
        self.schedule.iter().map(Schedule::text).fold(options, RoleOptions::schedule)
    }

    /// How a client does.
    pub(super) fn claim_request(&self) -> ClaimRequest {
        let mut request = ClaimRequest::default();
        (request.role, request.address) = (Some(self.role.clone()), self.address.clone());
        request.priority = Some(self.priority);
        request.preempt_after_ms =
            self.preempt_after.map(|time| time.as_millis().try_into().unwrap_or(u64::MAX));
        request.schedule = self.schedule.as_ref().map(Schedule::text);
        let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
        request.label = Some(host).filter(|host| gms_core::member::is_name(host));
        request
    }

    /// Waits until this host must stop the program, whatever the cluster says.
    pub(super) async fn must_stop(&self) {
        tokio::select! {
            () = self.caller.stopped() => {}
            () = self.condition.unfit() => {}
        }
    }

    /// The same for a program that runs, which may get time to finish.
    pub(super) async fn must_end_run(&self) {
        let time = self.handling.finish_timeout;
        let has_had_time = async {
            self.caller.stopped().await;
            if !time.is_zero() {
                let (role, most) = (&self.role, humantime::format_duration(time));
                tracing::info!(role, "the run gets {most} to finish; another signal stops it");
                let _ = tokio::time::timeout(time, self.caller.stopped_again()).await;
            }
        };
        tokio::select! {
            () = has_had_time => {}
            () = self.condition.unfit() => {}
        }
    }

    pub(super) fn warn_of_outside_work(&self) {
        let words: Vec<_> = self.program.iter().map(|word| word.to_string_lossy()).collect();
        if let Some(warning) = outside::warning(&words.join(" ")) {
            tracing::warn!("{warning}");
        }
    }
}
