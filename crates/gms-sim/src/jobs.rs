//! The state of simulated cron jobs, and a log of what they really did.
//!
//! Several hosts list the same job in their crontabs, and the cluster lets one run it at a time.
//! The cluster's own records can't prove that this works. So the simulator logs each run, failure
//! report and operator command here, and the invariants compare the two.
//!
//! A *worker* is a host's cron daemon, `gms cron`. `world/workers.rs` drives the workers.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use gms_core::engine::roles::OrderId;
use gms_core::roles::{ClaimId, ClaimState, CrontabReport, Notice, Order, Outcome, Progress, Run};
use gms_core::{ClaimError, RoleOptions, Timestamp, Token};
use gms_worker::{Calendar, Ended, JobId, JobKind, JobSpec, Request, ScheduleSpec, Worker};

use crate::lineages::Lineage;
use crate::network::Host;
use crate::scenario::{JobLine, Via};

/// A host runs a job while it holds the job's lock, or *role*. This is the prefix of its name.
pub(crate) const PREFIX: &str = "job-";

/// The role under which workers report the crontab as a whole. All hosts give their file this name.
pub(crate) const CRONTAB: &str = "crontab:jobs";

/// A host, and a counter that tells its successive host names apart.
pub(crate) type HostName = (Host, u32);

/// These jobs are the versions of one unnamed line. Their names end in a checksum, as derived names do.
pub(crate) const UNNAMED: Range<u8> = 240..255;
/// These of them have a program in their names, so an edit may change their times too.
pub(crate) const WITH_PROGRAM: Range<u8> = 248..UNNAMED.end;

pub(crate) fn role_of(job: u8) -> String {
    let program = if WITH_PROGRAM.contains(&job) { "sync-" } else { "" };
    if UNNAMED.contains(&job) { format!("{PREFIX}{program}{job:06x}") } else { format!("{PREFIX}{job}") }
}

/// The job state of the whole simulation.
#[derive(Debug, Default)]
pub(crate) struct Jobs {
    pub(crate) hosts: BTreeMap<Host, JobHost>,
    /// The running workers. The key is the index of the `Client` that holds the worker's clock and
    /// connection.
    pub(crate) daemons: BTreeMap<usize, Daemon>,
    /// What happened to each scheduled job, in order.
    pub(crate) log: Vec<Logged>,
    /// The operator's commands that await an answer, each with its job and the time it was given.
    pub(crate) orders: BTreeMap<(Host, OrderId), (u8, Order, Timestamp)>,
    /// The scheduled jobs that each host has last reported.
    pub(crate) reported: BTreeMap<HostName, BTreeSet<u8>>,
    /// The job, scheduled time and number of each report that an on-failure hook failed to send.
    pub(crate) failed_hooks: BTreeSet<(u8, u64, u32)>,
}

// `Truth` was released as unwind safe. The compiler can't see that the workers' calendars never
// change.
impl std::panic::UnwindSafe for Jobs {}
impl std::panic::RefUnwindSafe for Jobs {}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Logged {
    pub(crate) at: Timestamp,
    pub(crate) job: u8,
    pub(crate) record: Record,
    /// `None` if the record may affect any cluster, as an edit or an unconfirmed command does.
    pub(crate) lineage: Option<Lineage>,
}

impl Logged {
    pub(crate) const fn everywhere(at: Timestamp, job: u8, record: Record) -> Self {
        Self { at, job, record, lineage: None }
    }
}

impl Jobs {
    /// Returns the records for a lineage that follow the first `read` of the log, and advances `read`.
    pub(crate) fn unread(
        &self,
        read: &mut usize,
        lineage: Option<Lineage>,
    ) -> impl Iterator<Item = Logged> + use<'_> {
        let new = &self.log[std::mem::replace(read, self.log.len())..];
        new.iter().copied().filter(move |it| it.lineage.is_none() || it.lineage == lineage)
    }

    /// Whether a hook has reported this failure, in any lineage.
    pub(crate) fn has_reported(&self, job: u8, run: Run, outcome: Outcome) -> bool {
        let is_meant = |notice: Notice| (notice.slot_ms, notice.outcome) == (run.slot_ms, outcome);
        self.log
            .iter()
            .any(|it| it.job == job && matches!(it.record, Record::Notified(notice) if is_meant(notice)))
    }

    /// Whether this attempt of a job has ended with `outcome`, in any lineage.
    pub(crate) fn has_result(&self, job: u8, run: Run, outcome: Outcome) -> bool {
        // By lineage: the next end in the log, and the end that follows the attempt's newest start.
        let (mut next_end, mut ends) = (BTreeMap::new(), BTreeMap::new());
        for it in self.log.iter().rev().filter(|it| it.job == job) {
            match it.record {
                Record::Ended(real) => _ = next_end.insert(it.lineage, real),
                Record::Started(real, _) if (real.slot_ms, real.attempt) == (run.slot_ms, run.attempt) => {
                    ends.entry(it.lineage).or_insert_with(|| next_end.remove(&it.lineage).flatten());
                }
                _ => {}
            }
        }
        ends.values().any(|end| *end == Some(outcome))
    }
}

/// One event in the log of a job.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Record {
    Started(Run, JobLine),
    /// A run that was cut short has no outcome.
    Ended(Option<Outcome>),
    /// The job's on-failure hook has delivered this report.
    Notified(Notice),
    Ordered(Order),
    /// The cluster confirmed the command that the operator gave at this time.
    Confirmed(Order, Timestamp),
    /// A member has agreed to forget the job.
    Forgot,
    /// A host's worker has found that its file has gained or lost the line.
    Loaded(HostName, bool),
}

/// The state of a host that survives restarts of its worker.
#[derive(Debug, Default)]
pub(crate) struct JobHost {
    pub(crate) crontab: BTreeMap<u8, JobLine>,
    /// How many host names it has had.
    pub(crate) names: u32,
    /// The worker's service definition: how it connects, and the host of its fallback member.
    /// `None` if the worker should stay down.
    pub(crate) unit: Option<(Via, Option<Host>)>,
    pub(crate) unhealthy_until: Timestamp,
    /// The share of its reports of a run's start or end that never reach a member.
    pub(crate) entry_loss: f64,
}

/// One process that drives a [`Worker`].
#[derive(Debug)]
pub(crate) struct Daemon {
    pub(crate) worker: Worker,
    pub(crate) via: Via,
    /// The name under which it reports its crontab, if it does.
    pub(crate) name: Option<HostName>,
    /// The hosts of its members, its own first.
    pub(crate) members: Vec<Host>,
    pub(crate) tasks: BTreeMap<JobId, Task>,
    pub(crate) tasks_made: u64,
    pub(crate) is_stopping: bool,
    pub(crate) wakes_at: Timestamp,
    /// The requests that have no answer yet.
    pub(crate) unanswered: BTreeSet<u64>,
    /// The sessions that it has opened, each with its member's host. A session renews several
    /// *claims* (requests for roles) in one call.
    pub(crate) sessions: BTreeSet<(Host, u64)>,
    /// What the member on each host keeps for it.
    pub(crate) servers: BTreeMap<Host, Server>,
}

/// The part of a member's HTTP server that serves one worker. It dies with that member.
#[derive(Debug, Default)]
pub(crate) struct Server {
    /// The role of each claim, and its latest state.
    pub(crate) claims: BTreeMap<ClaimId, (String, Result<ClaimState, ClaimError>)>,
    /// The pending long polls. Each has its arrival by the member's clock, and its timeout in true
    /// time.
    pub(crate) waiting: Vec<(Request, Timestamp, Timestamp)>,
    /// The sessions whose next renewal does not wait.
    pub(crate) woken: BTreeSet<u64>,
}

/// One job of a worker.
#[derive(Debug, Default)]
pub(crate) struct Task {
    pub(crate) role: String,
    pub(crate) line: JobLine,
    pub(crate) report: Option<CrontabReport>,
    /// Whether its line was edited or removed.
    pub(crate) is_retired: bool,
    /// What the worker was last told of its health.
    pub(crate) is_healthy: bool,
    /// The fencing token of its newest *turn* as the role's holder, and that turn's index in the
    /// list of all `Work`.
    pub(crate) turn: Option<(Token, Option<usize>)>,
    pub(crate) program: Option<Program>,
    /// The notice whose hook runs, and when that ends.
    pub(crate) hook: Option<(Notice, Timestamp)>,
}

/// A running program. Its times are in true simulated time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Program {
    pub(crate) token: Token,
    /// When and how it ends, unless its turn ends first.
    pub(crate) end: (Timestamp, Ended),
    pub(crate) deadline: Timestamp,
}

/// A schedule that is due at each multiple of this number of milliseconds.
#[derive(Debug)]
struct Every(u64);

impl Calendar for Every {
    fn slot_after(&self, _: &Progress, ms: u64) -> Option<u64> {
        (ms / self.0 + 1).checked_mul(self.0)
    }
}

impl Task {
    pub(crate) fn new(role: String, line: JobLine) -> Self {
        Self { role, line, is_healthy: !line.health, ..Self::default() }
    }

    pub(crate) fn spec(&self, is_in_crontab: bool) -> JobSpec {
        let line = &self.line;
        let unscheduled = if self.role == CRONTAB { JobKind::Crontab } else { JobKind::Service };
        let kind = line.every.map_or(unscheduled, |every| {
            JobKind::Scheduled(ScheduleSpec {
                calendar: Arc::new(Every(every.as_millis() as u64)),
                attempts: line.attempts(),
                retries: line.retries,
                retry_delay: line.retry_delay,
                start_within: line.start_within,
                has_notices: line.on_failure,
                finish_timeout: line.finish_timeout,
                trusts_exit_code: line.trust_exit_code,
                success_codes: Vec::new(),
            })
        });
        let crontab = self.report.clone().map(Arc::new);
        JobSpec { has_health_check: line.health, is_in_crontab, crontab, ..JobSpec::new(&self.role, kind) }
    }

    /// The options for the job's claim. The schedule's text is its period in milliseconds.
    pub(crate) fn options(&self) -> RoleOptions {
        let mut options = RoleOptions::new().service().priority(self.line.priority);
        if let Some(every) = self.line.every {
            options = options.schedule(every.as_millis().to_string());
        }
        if let Some(time) = self.line.preempt_after {
            options = options.preempt_after(time);
        }
        options
    }
}
