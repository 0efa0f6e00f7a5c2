//! The parts of a scenario that describe jobs: crontab lines, workers and operator commands.
//!
//! Several hosts can list the same job, and the cluster lets one of them run it at a time. A
//! *worker* is the process that runs a host's jobs, such as `gms cron`. No real program runs in the
//! simulator, so a line also says how long its program takes and how often it fails.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use strum::{IntoStaticStr, VariantNames};

use crate::network::Host;
use crate::network::link::share;

/// One job on one host: the options of `gms lead`, and how its program behaves.
#[derive(Clone, Copy, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct JobLine {
    /// The host whose crontab has the line.
    pub host: Host,
    /// The job's number. The cluster knows it as `job-0`, `job-1` and so on. The numbers 240 to 254 are
    /// versions of one unnamed line, from `job-0000f0` on. From 248 on they name a program, as in
    /// `job-sync-0000f8`.
    #[serde(default)]
    pub job: u8,
    /// The time between two runs. If omitted, the job is a service, which runs continuously.
    #[serde(default, with = "humantime_serde", skip_serializing_if = "is_default")]
    pub every: Option<Duration>,
    /// The longest time that a run takes, unless it hangs. Most take far less.
    #[serde(default, with = "humantime_serde", skip_serializing_if = "is_default")]
    pub lasts: Duration,
    /// The share of runs that exit with 1.
    #[serde(default, deserialize_with = "share", skip_serializing_if = "is_default")]
    pub fails: f64,
    /// The share of runs that hang for 20 member timeouts.
    #[serde(default, deserialize_with = "share", skip_serializing_if = "is_default")]
    pub hangs: f64,
    /// The share of good runs that leave work in the background, which their worker kills.
    #[serde(default, deserialize_with = "share", skip_serializing_if = "is_default")]
    pub strays: f64,
    /// How often a failed run is repeated.
    #[serde(default, skip_serializing_if = "is_default")]
    pub retries: u32,
    /// The pause before the first retry.
    #[serde(default, with = "humantime_serde", skip_serializing_if = "is_default")]
    pub retry_delay: Duration,
    /// How late a run may start.
    #[serde(default, with = "humantime_serde", skip_serializing_if = "is_default")]
    pub start_within: Option<Duration>,
    /// Whether a hook reports failures.
    #[serde(default, skip_serializing_if = "is_default")]
    pub on_failure: bool,
    /// Whether that hook fails at its first try to report each failure.
    #[serde(default, skip_serializing_if = "is_default")]
    pub hook_fails: bool,
    /// When a run is ended for taking too long.
    #[serde(default, with = "humantime_serde", skip_serializing_if = "is_default")]
    pub run_timeout: Option<Duration>,
    /// Whether a run is given up when its host fails.
    #[serde(default, skip_serializing_if = "is_default")]
    pub no_retry: bool,
    /// How long a run may go on when its worker is stopped.
    #[serde(default, with = "humantime_serde", skip_serializing_if = "is_default")]
    pub finish_timeout: Duration,
    /// Whether the program finishes its work when it is told to stop, and the worker believes that.
    #[serde(default, skip_serializing_if = "is_default")]
    pub trust_exit_code: bool,
    /// This host's priority.
    #[serde(default, skip_serializing_if = "is_default")]
    pub priority: i32,
    /// When this host takes the job from one with a lower priority.
    #[serde(default, with = "humantime_serde", skip_serializing_if = "is_default")]
    pub preempt_after: Option<Duration>,
    /// Whether it has a health check.
    #[serde(default, skip_serializing_if = "is_default")]
    pub health: bool,
    /// Whether this host lacks the program, so that each run here fails.
    #[serde(default, skip_serializing_if = "is_default")]
    pub lacks_program: bool,
    /// Whether the line has a mistake. The worker skips it, and reports its file as invalid.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_wrong: bool,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl JobLine {
    /// Each option's key, and whether the line uses it.
    pub(crate) fn options(&self) -> [(&'static str, bool); 12] {
        [
            ("every", self.every.is_some()),
            ("retries", self.retries > 0),
            ("start_within", self.start_within.is_some()),
            ("on_failure", self.on_failure),
            ("hook_fails", self.hook_fails),
            ("run_timeout", self.run_timeout.is_some()),
            ("no_retry", self.no_retry),
            ("finish_timeout", !self.finish_timeout.is_zero()),
            ("trust_exit_code", self.trust_exit_code),
            ("priority", self.priority != 0),
            ("preempt_after", self.preempt_after.is_some()),
            ("health", self.health),
        ]
    }

    /// The line without what hosts are meant to set differently.
    pub(crate) const fn shared(self) -> Self {
        Self { host: 0, priority: 0, preempt_after: None, health: false, ..self }
    }

    /// How often a run may start if its hosts fail.
    pub(crate) const fn attempts(&self) -> u32 {
        if self.no_retry { 1 } else { 3 }
    }
}

/// How a worker connects to the member that grants it jobs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize, IntoStaticStr, VariantNames)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case", prefix = "via=")]
#[non_exhaustive]
pub enum Via {
    /// As a client with one renewal for all jobs, like `gms cron --at`.
    #[default]
    Session,
    /// As a client that renews each claim by itself, like `gms lead --at`.
    Claims,
    /// From the member in its own process, with which it dies and starts again.
    OwnMember,
}

/// A subcommand of `gms roles`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, IntoStaticStr, VariantNames)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case", prefix = "command=")]
#[non_exhaustive]
pub enum JobCommand {
    /// Asks for an extra run.
    Run,
    /// Pauses the schedule.
    Pause,
    /// Ends a pause.
    Resume,
    /// Acknowledges a failure, or a gap in the job's history.
    Ack,
    /// Moves the job to the operator's host.
    Move,
    /// Has the cluster forget a job that no host has.
    Forget,
    /// Ends the open run.
    Stop,
}
