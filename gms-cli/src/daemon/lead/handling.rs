//! What happens around the runs of a scheduled job.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use gms_api::RunOutput;
use gms_core::Token;
use gms_core::roles::Planner;

use crate::args::{JobOptions, ScheduleArgs};

const RETRY_DELAY: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, Default)]
pub(crate) struct Handling {
    /// How often a failed run is repeated.
    pub(crate) retries: u32,
    /// The pause before the first of those, if it is not [`RETRY_DELAY`].
    pub(crate) retry_delay: Option<Duration>,
    pub(crate) start_within: Option<Duration>,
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
        let planner =
            Planner::new(turn, attempts).retries(self.retries, self.retry_delay.unwrap_or(RETRY_DELAY));
        let planner = self.start_within.into_iter().fold(planner, Planner::start_within);
        if self.on_failure.is_some() { planner.with_notices() } else { planner }
    }

    /// Whether it asks for something that a cluster with members of 0.1.2 lacks.
    pub(super) const fn needs_orders(&self) -> bool {
        self.retries > 0 || self.start_within.is_some() || self.on_failure.is_some()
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
            retries: args.retries,
            retry_delay: args.retry_delay,
            start_within: args.start_within,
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
            retries: options.retries.unwrap_or(0),
            retry_delay: options.retry_delay,
            start_within: options.start_within,
            on_failure: options.on_failure.clone(),
            finish_timeout: options.finish_timeout.unwrap_or_default(),
            trusts_exit_code: options.trust_exit_code == Some(true),
            on_output: None,
        }
    }
}
