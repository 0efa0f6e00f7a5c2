//! What happens around the runs of a scheduled job.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use gms_api::RunOutput;

use crate::args::ScheduleArgs;

#[derive(Clone, Debug, Default)]
pub(crate) struct Handling {
    /// How long a run may go on unsignalled when `gms` is told to stop.
    pub(crate) finish_timeout: Duration,
    /// Whether exit code 0 means that the work is done, even after SIGTERM.
    pub(crate) trusts_exit_code: bool,
    pub(crate) on_output: Option<OutputHook>,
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
        Self { finish_timeout: args.finish_timeout, trusts_exit_code: args.trust_exit_code, on_output: None }
    }
}
