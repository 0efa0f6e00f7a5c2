//! Flags of the commands about roles, and about what a member says of itself.

use clap::builder::{BoolishValueParser, NonEmptyStringValueParser};
use clap::{Args, Subcommand};

use super::client::{At, Secret};
use super::values;

const ROLES_EXAMPLES: &str = "\
Examples:
  gms jobs
  gms jobs show backup
  gms jobs run backup --wait
  gms jobs pause backup
  gms jobs logs backup
  gms jobs move backup --to orders-2
  gms jobs forget backup

gms cron and gms lead run jobs. The API and the libraries call a job a role.
gms jobs and gms roles have the same subcommands, and print the same JSON.";

/// Arguments of `gms jobs` and `gms roles`.
#[derive(Args, Clone, Debug)]
#[command(after_help = ROLES_EXAMPLES, args_conflicts_with_subcommands = true)]
pub(crate) struct RolesArgs {
    #[command(subcommand)]
    pub(crate) command: Option<RolesCommand>,
    /// Print JSON
    #[arg(long, env = "GMS_JSON", value_parser = BoolishValueParser::new())]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) at: At,
}

/// Calls each ROLE in the help a JOB.
pub(super) fn speak_of_jobs(jobs: clap::Command) -> clap::Command {
    jobs.mut_subcommands(|it| {
        it.mut_args(|arg| if arg.get_id() == "role" { arg.value_name("JOB") } else { arg })
    })
}

const MOVE_EXAMPLES: &str = "\
Example:
  gms jobs move backup --to orders-2

The present owner finishes its work first. gms jobs shows when the job has
moved.";

const FORGET_EXAMPLES: &str = "\
Example:
  gms jobs forget backup

The cluster keeps reporting a scheduled job, and one whose last host failed,
until you forget it. Stop the job on all hosts first.";

const STANDBYS_EXAMPLES: &str = "\
Example:
  gms jobs forget-standbys backup

gms status reports a job that had two hosts and has one, until you run this.";

const SHOW_EXAMPLES: &str = "\
Example:
  gms jobs show backup

Any member fetches this from the job's hosts. A command may hold secrets, so
reading it needs the same rights as changing the cluster. The exit code is 1 if
a host does not answer or refuses.";

const RUN_EXAMPLES: &str = "\
Example:
  gms jobs run backup --wait

The run starts when no other is going, also while the job is paused. If a
scheduled time is due, its run serves the request. A good run clears a failure.

With --wait, exits with the program's code, or with:
  75   The run was interrupted, or its result is unknown
  124  The run reached its --run-timeout";

const STOP_EXAMPLES: &str = "\
Example:
  gms jobs stop backup --wait

The program gets SIGTERM, and SIGKILL after its --stop-timeout. The run counts
as cancelled, and is not repeated. The next scheduled time runs, unless you
pause the job first.";

const PAUSE_EXAMPLES: &str = "\
Examples:
  gms jobs pause backup
  gms jobs pause --all

A run that is going finishes. The pause lasts until gms jobs resume.
--all pauses the schedules that exist now. Services and later jobs still run.";

const RESUME_EXAMPLES: &str = "\
Examples:
  gms jobs resume backup
  gms jobs resume --all

The times that fell into the pause don't run. This also fixes a schedule that
a wrong clock has moved into the future.";

const ACK_EXAMPLES: &str = "\
Example:
  gms jobs ack backup

Status and metrics then count the job as well, until it fails again.";

/// The scheduled job that an order is for.
#[derive(Args, Clone, Debug)]
pub(crate) struct OrderArgs {
    /// The job
    #[arg(value_name = "ROLE", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) role: String,
    #[command(flatten)]
    pub(crate) at: At,
    #[command(flatten)]
    pub(crate) secret: Secret,
}

/// One scheduled job, or all.
#[derive(Args, Clone, Debug)]
pub(crate) struct PauseArgs {
    /// The job
    #[arg(value_name = "ROLE", required = true, conflicts_with = "all", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) role: Option<String>,
    /// All scheduled jobs, in place of one
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    pub(crate) at: At,
    #[command(flatten)]
    pub(crate) secret: Secret,
}

/// What to do with roles.
#[derive(Subcommand, Clone, Debug)]
pub(crate) enum RolesCommand {
    /// Show a job's file, line and command on each host
    #[command(after_help = SHOW_EXAMPLES)]
    Show {
        #[command(flatten)]
        job: OrderArgs,
        /// Print JSON
        #[arg(long, env = "GMS_JSON", value_parser = BoolishValueParser::new())]
        json: bool,
    },
    /// Run a scheduled job once more, now
    #[command(after_help = RUN_EXAMPLES)]
    Run {
        #[command(flatten)]
        job: OrderArgs,
        /// Wait for the end of the run, and exit with its code
        #[arg(long)]
        wait: bool,
    },
    /// Stop the run that is going, or that waits for a retry
    #[command(after_help = STOP_EXAMPLES)]
    Stop {
        #[command(flatten)]
        job: OrderArgs,
        /// Wait until the run has ended
        #[arg(long)]
        wait: bool,
    },
    /// Pause a schedule on all hosts
    #[command(after_help = PAUSE_EXAMPLES)]
    Pause(PauseArgs),
    /// End a pause
    #[command(after_help = RESUME_EXAMPLES)]
    Resume(PauseArgs),
    /// Acknowledge a failed run or a gap
    #[command(after_help = ACK_EXAMPLES)]
    Ack(OrderArgs),
    /// Show the last runs of a scheduled job, and their output
    Logs(LogsArgs),
    /// Give a job to another member
    #[command(after_help = MOVE_EXAMPLES)]
    Move {
        /// The job
        #[arg(value_name = "ROLE")]
        role: String,
        /// Name or id of the member that gets it
        #[arg(long, value_name = "MEMBER")]
        to: String,
        #[command(flatten)]
        at: At,
        #[command(flatten)]
        secret: Secret,
    },
    /// Accept that a job has only one host left
    #[command(after_help = STANDBYS_EXAMPLES)]
    ForgetStandbys {
        /// The job
        #[arg(value_name = "JOB", required_unless_present = "all", value_parser = NonEmptyStringValueParser::new())]
        role: Option<String>,
        /// All jobs that have lost their last standby
        #[arg(long, conflicts_with = "role")]
        all: bool,
        #[command(flatten)]
        at: At,
        #[command(flatten)]
        secret: Secret,
    },
    /// Drop a job that no host runs any more
    #[command(after_help = FORGET_EXAMPLES)]
    Forget {
        /// The job
        #[arg(value_name = "ROLE", value_parser = NonEmptyStringValueParser::new())]
        role: String,
        #[command(flatten)]
        at: At,
        #[command(flatten)]
        secret: Secret,
    },
}

const LOGS_EXAMPLES: &str = "\
Examples:
  gms jobs logs backup
  gms jobs logs backup --follow
  gms jobs logs backup --failed --last 1
  gms jobs logs backup --list --last 50

Output stays on the host that ran the job, and any member fetches it from there.
It may hold secrets, so reading it needs the same rights as changing the
cluster. The exit code is 1 if a host's runs are missing.";

/// Arguments of `gms jobs logs`.
#[derive(Args, Clone, Debug)]
#[command(after_help = LOGS_EXAMPLES)]
pub(crate) struct LogsArgs {
    /// The job
    #[arg(value_name = "ROLE", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) role: String,
    /// Number of runs to show
    #[arg(short = 'n', long, value_name = "N", default_value = "5", value_parser = clap::builder::RangedU64ValueParser::<usize>::new().range(1..))]
    pub(crate) last: usize,
    /// Go on with the run that is going, and with later ones, until Ctrl-C
    ///
    /// With --json, each piece of output is a line.
    #[arg(short, long)]
    pub(crate) follow: bool,
    /// Show only runs that did not succeed
    #[arg(long)]
    pub(crate) failed: bool,
    /// Leave out the output
    #[arg(long)]
    pub(crate) list: bool,
    /// Print one line of JSON for each run
    #[arg(long, env = "GMS_JSON", value_parser = BoolishValueParser::new())]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) at: At,
    #[command(flatten)]
    pub(crate) secret: Secret,
}

const DRAIN_EXAMPLES: &str = "\
Examples:
  gms drain && gms leave
  gms drain --wait && reboot
  gms drain web && systemctl restart web && gms undrain web

With a state directory, only gms undrain SERVICE ends a service's drain. The
member's own also ends with a clean stop, but not with a crash.";

/// Arguments of `gms drain`.
#[derive(Args, Clone, Debug)]
#[command(after_help = DRAIN_EXAMPLES)]
pub(crate) struct DrainWaitArgs {
    /// Return only when the member has no role or lock left, however long that takes
    ///
    /// It also waits until followers can know of the drain. For a service, it waits only for that.
    #[arg(long)]
    pub(crate) wait: bool,
    #[command(flatten)]
    pub(crate) member: DrainArgs,
}

/// The member to drain or undrain.
#[derive(Args, Clone, Debug)]
#[command(after_help = DRAIN_EXAMPLES)]
pub(crate) struct DrainArgs {
    /// Only this service [default: the member]
    ///
    /// While the member drains, none of its services gets requests. Its drain and a service's each need their own undrain.
    #[arg(value_name = "SERVICE", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) service: Option<String>,
    #[command(flatten)]
    pub(crate) at: At,
    #[command(flatten)]
    pub(crate) secret: Secret,
}

const TAGS_LAST: &str = "\
A restart of the member undoes this. To make it last, also change its --tag,
or `tag` in its gms.toml.";

/// Arguments of `gms tag`.
#[derive(Args, Clone, Debug)]
#[command(after_help = format!("Examples:\n  gms tag set zone=b\n  gms tag remove zone\n\n{TAGS_LAST}"))]
pub(crate) struct TagArgs {
    #[command(subcommand)]
    pub(crate) command: TagCommand,
}

/// What to do with tags.
#[derive(Subcommand, Clone, Debug)]
pub(crate) enum TagCommand {
    /// Add tags, or change them
    #[command(after_help = format!("Example:\n  gms tag set zone=b version=2\n\n{TAGS_LAST}"))]
    Set {
        /// The tags
        #[arg(value_name = "KEY=VALUE", required = true, value_parser = values::tag)]
        tags: Vec<(String, String)>,
        #[command(flatten)]
        at: At,
        #[command(flatten)]
        secret: Secret,
    },
    /// Remove tags
    #[command(after_help = format!("Example:\n  gms tag remove zone\n\n{TAGS_LAST}"))]
    Remove {
        /// Their keys
        #[arg(value_name = "KEY", required = true)]
        keys: Vec<String>,
        #[command(flatten)]
        at: At,
        #[command(flatten)]
        secret: Secret,
    },
}
