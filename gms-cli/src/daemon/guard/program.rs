//! The inputs for running a job's program: its fixed settings, and the [`Terms`] of one run.
//!
//! A program may run only during a *turn*: this host's ownership of the job, which expires unless renewed.

use std::ffi::OsString;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;

use gms_worker::JobInput;

use super::caller::Caller;
use super::capture::Tail;
use super::launch::Launch;
use super::watches::Watches;

/// The program of a job, and on whose behalf it runs.
#[derive(Clone, Debug)]
pub(crate) struct Program {
    /// The job's name in the cluster.
    pub(crate) role: String,
    /// The executable and its arguments.
    pub(crate) words: Vec<OsString>,
    /// The variables that it does not inherit.
    pub(crate) withheld: Vec<&'static str>,
    pub(crate) run_timeout: Option<Duration>,
    /// How long it may take to end after SIGTERM.
    pub(crate) stop_timeout: Duration,
    /// How long its descendants may run on after it has ended by itself.
    pub(crate) linger: Duration,
    /// Whether that includes daemons, which have left its session. Otherwise they are stopped when the others have ended.
    pub(crate) counts_daemons: bool,
    /// The exit code that replaces a 0 if descendants had to be killed.
    pub(crate) killed_work_code: i32,
    /// Whether the threads and helper processes that stop it ask for real-time priority.
    pub(crate) realtime: bool,
    /// Whether its output passes through pipes of `gms`, which fill [`Terms::output`].
    pub(crate) captures_output: bool,
    /// Whether its lines get the job's name. Those of a single program may go into a script's pipe, and get none.
    pub(crate) labels_output: bool,
    /// Whether this process runs other programs beside it.
    pub(crate) is_one_of_many: bool,
    pub(crate) caller: Arc<Caller>,
    /// Duplicates of the member's sockets. They stay open until the program ends, so no peer takes over
    /// sooner.
    pub(crate) sockets: Arc<Vec<OwnedFd>>,
    /// The connections whose close tells peers that the program has ended.
    pub(crate) watches: Arc<Watches>,
}

/// Reads how long a turn lasts from now on.
pub(crate) type Remaining = Box<dyn Fn() -> Duration + Send + Sync>;

/// What one run needs to know of its turn.
pub(crate) struct Terms {
    /// The turn's fencing token, which the program gets as `GMS_TOKEN`.
    pub(crate) token: u64,
    /// The cluster's member timeout, from which the guard derives its own timing.
    pub(crate) member_timeout: Duration,
    pub(crate) remaining: Remaining,
    pub(crate) variables: Vec<(&'static str, String)>,
    /// For a crontab's line: the user, shell, environment and stdin that cron would give it.
    pub(crate) launch: Option<Launch>,
    /// The end of this run's captured output, for `gms jobs logs`.
    pub(crate) output: Tail,
    /// Reports events, such as a suspended program, to the job's state machine.
    pub(crate) tell: Box<dyn Fn(JobInput) + Send + Sync>,
}
