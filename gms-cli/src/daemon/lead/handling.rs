//! What happens around the runs of a scheduled job.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use gms_api::RunOutput;
use gms_core::Token;
use gms_core::roles::Planner;

use crate::args::{AttemptArgs, JobOptions, ScheduleArgs};

const RETRY_DELAY: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, Default)]
pub(crate) struct Handling {
    pub(crate) attempts: AttemptArgs,
    /// The shell command that sends a notice.
    pub(crate) on_failure: Option<String>,
    /// How long a run may go on unsignalled when `gms` is told to stop.
    pub(crate) finish_timeout: Duration,
    /// Whether exit code 0 means that the work is done, even after SIGTERM.
    pub(crate) trusts_exit_code: bool,
    pub(crate) on_output: Option<OutputHook>,
}

impl Handling {
    pub(super) fn planner(&self, turn: Token, attempts: u32) -> Planner {
        let AttemptArgs { retries, retry_delay, start_within } = self.attempts;
        let planner =
            Planner::new(turn, attempts).retries(retries.unwrap_or(0), retry_delay.unwrap_or(RETRY_DELAY));
        let planner = start_within.into_iter().fold(planner, Planner::start_within);
        if self.on_failure.is_some() { planner.with_notices() } else { planner }
    }

    /// Whether it asks for something that a cluster with members of 0.1.2 lacks.
    pub(super) fn needs_orders(&self) -> bool {
        self.attempts.retries > Some(0) || self.attempts.start_within.is_some() || self.on_failure.is_some()
    }
}

/// Gets each attempt that has a result, on the host that ran it. It must not block.
#[derive(Clone)]
pub(crate) struct OutputHook(pub(crate) Arc<dyn Fn(&RunOutput) + Send + Sync>);

impl fmt::Debug for OutputHook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OutputHook")
    }
}

impl From<&ScheduleArgs> for Handling {
    fn from(args: &ScheduleArgs) -> Self {
        Self {
            attempts: args.attempts,
            on_failure: args.on_failure.clone(),
            finish_timeout: args.finish_timeout,
            trusts_exit_code: args.trust_exit_code,
            on_output: None,
        }
    }
}

impl From<&JobOptions> for Handling {
    fn from(options: &JobOptions) -> Self {
        Self {
            attempts: options.attempts,
            on_failure: options.on_failure.clone(),
            finish_timeout: options.finish_timeout.unwrap_or_default(),
            trusts_exit_code: options.trust_exit_code == Some(true),
            on_output: None,
        }
    }
}
