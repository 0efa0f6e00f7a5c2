//! The JSON that describes a job's state, results and changes.
//!
//! A job is a *role*: a name that the cluster gives to one of its *candidates* at a time, for a *turn*.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::values::{Unknown, words};
use crate::{PastRun, Progress, Warning};

/// The prefix of a role that stands for a whole crontab. Under it, each `gms cron` reports its version.
#[doc(hidden)]
pub const CRONTAB_PREFIX: &str = gms_core::roles::CRONTAB_PREFIX;

/// How the work of a role is doing.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Job {
    /// The same in a word.
    pub state: JobState,
    /// Since when it has this owner, or none. Null for shards.
    pub since: Option<String>,
    /// For a shard, its group.
    pub group: Option<String>,
    /// How often its present candidates have restarted the program.
    pub restarts: u64,
    /// How the program last ended, for people.
    pub last_result: Option<String>,
    /// Its schedule.
    pub schedule: Option<String>,
    /// When the next run is due. A time in the past means that it is late.
    pub next_run: Option<String>,
    /// How far the schedule has come.
    pub progress: Option<Progress>,
    /// The cluster can't tell what became of scheduled times up to this one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub known_since: Option<String>,
    /// How its last runs ended, oldest first. The list of all roles has only the newest.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub results: Vec<JobResult>,
    /// All who ask for it, even if they can't take it now. Empty for a shard.
    pub candidates: Vec<Candidate>,
    /// The host without which it would stop, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub only_host: Option<String>,
    /// What needs an operator.
    pub problems: Vec<Warning>,
    #[serde(flatten)]
    #[schema(ignore)]
    pub(crate) unknown: Unknown,
}

/// How a run ended. Times are milliseconds since 1970.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct JobResult {
    /// Its scheduled time. It grows from run to run, also for manual ones.
    pub slot_ms: u64,
    /// The number of its last attempt, from 1.
    pub attempt: u32,
    /// Whether an operator asked for it, beside the schedule.
    pub manual: bool,
    /// `exited`, `timed_out`, `killed`, `cancelled`, `interrupted` or `missed`.
    pub outcome: String,
    /// The exit code, if it has exited.
    pub exit_code: Option<i32>,
    /// When that attempt started. Null if it is unknown.
    pub started_ms: Option<u64>,
    /// How long it took.
    pub duration_ms: Option<u64>,
}

impl JobResult {
    /// Whether the program exited with 0, and none of its work was killed.
    pub fn has_succeeded(&self) -> bool {
        self.exit_code == Some(0) && self.outcome != "killed"
    }
}

/// An order for a scheduled job that the cluster has taken.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Ordered {
    /// The job.
    pub role: String,
    /// For `run`: the first run with a higher `slot_ms` is the one that was asked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after_ms: Option<u64>,
    /// For `stop`: the run that ends.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slot_ms: Option<u64>,
}

words! {
    /// How a job is doing.
    JobState {
        /// It waits for its first owner, or until a new cluster may act.
        Starting = "starting",
        Running = "running",
        /// Its owner waits for the next scheduled time.
        Scheduled = "scheduled",
        /// An operator has paused its schedule.
        Paused = "paused",
        /// Its program keeps failing, or its last scheduled run failed.
        Failing = "failing",
        /// A signal has stopped its program.
        Suspended = "suspended",
        /// It is between two owners.
        Moving = "moving",
        /// It has no owner, because health checks fail.
        Unhealthy = "unhealthy",
        /// It has no owner, because its candidates are drained.
        Drained = "drained",
        /// It has no owner, and nobody is left to take it.
        Orphaned = "orphaned",
        /// It is held back, because at least half of its hosts have removed it from their crontab.
        Dropped = "dropped",
    }
}

/// A member or client that asks for a job.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Candidate {
    /// The member's name, or `LABEL via MEMBER` for a client with another name.
    pub name: String,
    /// The member that it asks through.
    pub member: String,
    /// Its priority.
    pub priority: i32,
    /// Why it can't take the job: `drained`, `unhealthy`, `pausing` or `other_schedule`.
    pub obstacle: Option<String>,
    /// What it says about its trouble.
    pub detail: Option<String>,
    /// How often it has restarted the program.
    pub restarts: u32,
    /// The last exit code of its program.
    pub last_exit: Option<i32>,
}

/// What a view changed about a job.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct JobChange {
    /// When it happened. For `found`, when the turn began, if that is known.
    pub at: String,
    /// The role, or the group of shards.
    pub role: String,
    /// What changed.
    pub change: JobChangeKind,
    /// For `owner`: the member that had the job until now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// The member that has the job now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// The token of that member's turn.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<u64>,
    /// Why the turn of `from` ended, such as `crashed`, `moved`, `unhealthy` or `failed`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// For the end of a run: how it ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result: Option<JobResult>,
    /// For `owner`: the run that the turn of `from` has left without a result.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lost_run: Option<Box<PastRun>>,
    /// For `runs_missed`: which times.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missed: Option<Box<crate::MissedTimes>>,
    /// The same in a sentence.
    pub text: String,
}

words! {
    /// What changed about a job.
    JobChangeKind {
        /// A turn began or ended.
        Owner = "owner",
        /// The member learned of a turn whose start it had missed.
        Found = "found",
        /// Shards of a group changed owners.
        Shards = "shards",
        /// A candidate reported on its health or its program.
        Report = "report",
        /// A schedule began.
        Schedule = "schedule",
        RunStarted = "run_started",
        RunSucceeded = "run_succeeded",
        RunFailed = "run_failed",
        RunsMissed = "runs_missed",
        /// An attempt failed, and another will follow.
        RunRetries = "run_retries",
        /// A new cluster took the schedule over from the last one.
        Restored = "restored",
        /// A new cluster can't tell whether some scheduled times ran.
        Gap = "gap",
        /// An operator asked for a run.
        Requested = "requested",
        Paused = "paused",
        Resumed = "resumed",
        Acknowledged = "acknowledged",
        /// A job without an owner was dropped from the list.
        Forgotten = "forgotten",
    }
}

impl JobChange {
    /// Whether it says who owns the job.
    pub const fn is_move(&self) -> bool {
        matches!(self.change, JobChangeKind::Owner | JobChangeKind::Found | JobChangeKind::Shards)
    }

    /// Whether it only says that a schedule works.
    pub const fn is_routine(&self) -> bool {
        matches!(self.change, JobChangeKind::RunStarted | JobChangeKind::RunSucceeded)
    }
}

/// Who owned the jobs when.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Timeline {
    /// The member's time.
    pub now: String,
    /// The last changes of owner, oldest first for each job.
    pub moves: Vec<JobChange>,
}

/// A job that the cluster has forgotten.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Forgotten {
    /// Its name.
    pub forgotten: String,
}
