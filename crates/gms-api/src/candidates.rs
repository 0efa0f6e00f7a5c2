//! The JSON with which a client runs a scheduled job, and reports on its own health.
//!
//! A *candidate* is a process that could run a job (a *role*). The one that owns it, for a *turn*, sends an
//! [`Entry`] to start or end each run. The cluster applies those to the job's replicated [`Progress`].

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How a candidate and its program are doing. It replaces the last report as a whole.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Report {
    /// Why it should not have the role now: `unhealthy`, or `pausing` before a restart.
    pub unfit: Option<String>,
    /// A few words for operators. The member keeps the first 100 bytes.
    pub detail: Option<String>,
    /// How often it has restarted the program.
    #[serde(default)]
    pub restarts: u32,
    /// The program's last exit code.
    pub last_exit: Option<i32>,
    /// Whether the program keeps failing.
    #[serde(default)]
    pub failing: bool,
    /// Whether a signal has suspended the program.
    #[serde(default)]
    pub stopped: bool,
    /// Only for `gms cron`: checksums of its crontab. They count only from an operator.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub crontab: Option<Vec<u8>>,
    /// Only for `gms`: what it knows about the job on its host, if `detail` does not say it all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub findings: Option<Vec<u8>>,
}

/// How far a schedule has come. A slot is a scheduled time, in milliseconds since 1970.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Progress {
    /// Grows with each entry that the cluster takes.
    pub version: u64,
    /// No slot up to this time starts anew, because an earlier cluster may have run it.
    pub from_ms: u64,
    /// The first slot that is not started yet.
    pub next_ms: Option<u64>,
    /// The run without an outcome. If its turn has ended, it waits for a retry.
    pub running: Option<Run>,
    /// The newest run with an outcome.
    pub last: Option<Run>,
    /// How many slots ran to their end or timed out.
    pub finished: u64,
    /// How many slots never started.
    pub missed: u64,
    /// How many slots were started and given up.
    pub interrupted: u64,
    /// Grows with each change of any field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
    /// Since when the job is paused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub paused_ms: Option<u64>,
    /// When an operator asked for a run that has not started yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requested_ms: Option<u64>,
    /// The slot whose run an operator has stopped, until that run has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stop_ms: Option<u64>,
    /// Times that may or may not have run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gap: Option<Gap>,
    /// True if an operator has acknowledged the last result.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub acknowledged: Option<bool>,
    /// Takes the place of `last` after a gap or a pause.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub earlier: Option<Run>,
    /// Why `running` waits, and until when.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry: Option<Retry>,
    /// When a run last succeeded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub succeeded_ms: Option<u64>,
    /// The failures that no owner has reported yet, oldest first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub notices: Option<Vec<Notice>>,
}

/// One attempt at one scheduled time.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Run {
    /// The scheduled time, in milliseconds since 1970.
    pub slot_ms: u64,
    /// The number of the attempt, from 1.
    pub attempt: u32,
    /// The turn that may run it.
    pub token: u64,
    /// How many slots were missed just before this one.
    pub missed: u32,
    /// `exited`, `timed_out`, `killed`, `cancelled`, `interrupted`, or `missed` if it was too late to start.
    pub outcome: Option<String>,
    /// The exit code, if it has exited.
    pub exit_code: Option<i32>,
    /// True if an operator asked for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub manual: Option<bool>,
    /// How many earlier attempts failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failures: Option<u32>,
    /// How many earlier attempts were stopped as planned.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stops: Option<u32>,
    /// When the cluster granted this attempt.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_ms: Option<u64>,
    /// When the cluster learned of its end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_ms: Option<u64>,
}

/// Scheduled times of which a new cluster can't tell whether they ran. They never run.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Gap {
    /// The first such time.
    pub from_ms: u64,
    /// The end of the span.
    pub until_ms: u64,
}

/// A failed attempt that is to be repeated.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Retry {
    /// When the next attempt is due.
    pub at_ms: u64,
    /// How the last one ended: `exited` or `timed_out`.
    pub outcome: String,
    /// Its exit code.
    pub exit_code: Option<i32>,
}

/// A failure that somebody should hear of.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Notice {
    /// Counts the job's notices, from 1.
    pub number: u32,
    /// The scheduled time. Missed times are this one or lie just before it.
    pub slot_ms: u64,
    /// The last attempt, or 0 for missed times and for a gap, which is `interrupted`.
    pub attempt: u32,
    /// `exited`, `timed_out`, `killed`, `cancelled`, `interrupted` or `missed`.
    pub outcome: String,
    /// The exit code, if it has exited.
    pub exit_code: Option<i32>,
    /// How many failures or missed times it stands for.
    pub count: u32,
    /// If set, it covers all times from `slot_ms` to this one, and counts them as one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until_ms: Option<u64>,
}

/// One step of a schedule. Give `start_ms`, or `outcome`, or only `next_ms`.
///
/// `stopped` and the fields from `manual` on need a progress that has a `revision`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Entry {
    /// The client's turn.
    pub token: u64,
    /// The version of the progress that it follows. It does nothing to any other.
    pub after: u64,
    /// The slot to start or retry.
    pub start_ms: Option<u64>,
    /// How many slots that skips.
    #[serde(default)]
    pub missed: u32,
    /// The next slot.
    pub next_ms: Option<u64>,
    /// Ends the run as `exited`, `timed_out`, `killed`, `cancelled` or `interrupted`. `stopped` ends only the attempt, at no cost.
    pub outcome: Option<String>,
    /// The exit code, with `exited` or `killed`.
    pub exit_code: Option<i32>,
    /// True, with only `start_ms`: starts the run that an operator has asked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub manual: Option<bool>,
    /// True, with `start_ms`: counts that slot as missed instead of starting it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub skip: Option<bool>,
    /// With `outcome`: keeps the run open, and has it repeated after this long.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry_after_ms: Option<u64>,
    /// The notices up to this number are delivered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub noticed: Option<u32>,
    /// With `outcome`: how long the attempt took.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub took_ms: Option<u32>,
}
