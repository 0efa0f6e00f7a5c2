//! How jobs are doing, and what happened to them.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::values::{Unknown, words};
use crate::{Progress, Warning};

/// How the role begins for which each `gms cron` asks. Its candidates report the version of their crontab.
#[doc(hidden)]
pub const CRONTAB_PREFIX: &str = "crontab:";

/// How the work of a role is doing.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Job {
    /// The same in a word.
    pub state: JobState,
    /// Since when it has this owner, or none. Null for shards and in wire version 1.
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
    /// All who ask for it, even if they can't take it now. Empty for a shard.
    pub candidates: Vec<Candidate>,
    /// What needs an operator.
    pub problems: Vec<Warning>,
    #[serde(flatten)]
    #[schema(ignore)]
    pub(crate) unknown: Unknown,
}

words! {
    /// How a job is doing.
    JobState {
        /// It waits for its first owner, or until a new cluster may act.
        Starting = "starting",
        Running = "running",
        /// Its owner waits for the next scheduled time.
        Scheduled = "scheduled",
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
