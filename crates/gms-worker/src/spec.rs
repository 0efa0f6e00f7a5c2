//! The configuration of a worker, the state machine that runs a process's jobs.
//!
//! For each job, the worker opens a *claim* (a registration for the job's role) at a member of the
//! cluster. The job's program runs only during a *turn*, one term of ownership that the member
//! grants. The *driver* is the caller that does the worker's I/O.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use gms_core::Token;
use gms_core::roles::{CrontabReport, Planner, Progress};

/// Where a worker gets its turns.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Members {
    /// From the member in its own process. Such turns need no renewal, and the driver says when
    /// they end.
    Own,
    /// From members in other processes, which the worker tries in order as their client.
    Remote {
        /// How many addresses it has.
        count: usize,
        /// How long each member may take to open a claim.
        open_timeout: Duration,
        /// Whether one request renews all claims. A single claim gains nothing by that.
        uses_sessions: bool,
    },
}

/// What the worker needs to know of a job. The driver keeps the program, and the options of the
/// claim.
#[derive(Clone, Debug)]
pub struct JobSpec {
    /// The name of the role or lock.
    pub name: String,
    /// What happens in a turn.
    pub kind: JobKind,
    /// Whether the job finishes when its program has ended.
    pub exits: bool,
    /// Whether the job takes no turn until its first health check has passed.
    pub has_health_check: bool,
    /// Whether it is one of a crontab's many jobs. It then retries less often, and keeps trying
    /// after a rejection.
    pub is_in_crontab: bool,
    /// The version of that crontab, which the job reports when it opens its first claim.
    pub crontab: Option<Arc<CrontabReport>>,
}

impl JobSpec {
    /// Returns a job without options.
    pub fn new(name: impl Into<String>, kind: JobKind) -> Self {
        Self {
            name: name.into(),
            kind,
            exits: false,
            has_health_check: false,
            is_in_crontab: false,
            crontab: None,
        }
    }

    pub(super) const fn lock(&self) -> Option<LockSpec> {
        if let JobKind::Lock(lock) = self.kind { Some(lock) } else { None }
    }
}

/// What a job does in a turn.
#[derive(Clone, Debug)]
pub enum JobKind {
    /// Its program runs for the whole turn.
    Service,
    /// Its program runs at scheduled times.
    Scheduled(ScheduleSpec),
    /// Its program runs once, in one turn.
    Lock(LockSpec),
    /// Nothing runs. Its reports show which version of a crontab this host has.
    Crontab,
}

/// How long a client waits for a lock.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LockSpec {
    /// Whether it takes only a free lock.
    pub is_try: bool,
    /// How long it waits in all.
    pub wait: Duration,
    /// How long it searches for a member that accepts its claim.
    pub connect_timeout: Duration,
}

/// The times of a schedule, in milliseconds since 1970.
pub trait Calendar: Debug + Send + Sync {
    /// Returns the time of the first scheduled run after `ms`.
    fn slot_after(&self, progress: &Progress, ms: u64) -> Option<u64>;
}

/// When a scheduled job runs, and what follows a failure.
#[derive(Clone, Debug)]
pub struct ScheduleSpec {
    /// The scheduled times.
    pub calendar: Arc<dyn Calendar>,
    /// How many times a run may start if its hosts keep failing. There is a limit because the run
    /// itself may be what brings them down. With 1, a run that a stop cuts short is not repeated either.
    pub attempts: u32,
    /// How often a failed run is repeated.
    pub retries: u32,
    /// The delay before the first retry.
    pub retry_delay: Duration,
    /// A run that can't start within this delay counts as missed.
    pub start_within: Option<Duration>,
    /// Whether the driver can deliver failure notifications.
    pub has_notices: bool,
    /// How long a run may go on when the worker is told to stop.
    pub finish_timeout: Duration,
    /// Whether exit code 0 means that the work is done, even after SIGTERM.
    pub trusts_exit_code: bool,
    /// The exit codes that count as 0.
    pub success_codes: Vec<i32>,
}

impl ScheduleSpec {
    /// Returns a schedule with the defaults of `gms lead`.
    pub fn new(calendar: Arc<dyn Calendar>) -> Self {
        Self {
            calendar,
            attempts: 3,
            retries: 0,
            retry_delay: Duration::from_secs(10),
            start_within: None,
            has_notices: false,
            finish_timeout: Duration::ZERO,
            trusts_exit_code: false,
            success_codes: Vec::new(),
        }
    }

    pub(super) fn planner(&self, turn: Token) -> Planner {
        let planner = Planner::new(turn, self.attempts)
            .retries(self.retries, self.retry_delay)
            .start_within(self.start_within.unwrap_or(Duration::MAX));
        if self.has_notices { planner.with_notices() } else { planner }
    }
}
