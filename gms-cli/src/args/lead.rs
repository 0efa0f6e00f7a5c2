//! Flags of `gms lead`, and of the guardian that it starts.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::BoolishValueParser;
use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command};

use super::job::{HealthArgs, ScheduleArgs, has_check};
use super::run::{MEMBER_END, RunArgs};
use super::values;

const LEAD_EXAMPLES: &str = "\
Examples:
  Run this on three hosts. One of them runs job.sh, the others wait:
    gms lead job --key gms.key --join 10.0.0.1,10.0.0.2,10.0.0.3 -- ./job.sh

  `gms keygen` makes the key file.

  Or run any number of jobs through the `gms run --socket` of each host:
    gms lead job --at unix:/run/gms/gms.sock -- ./job.sh

  Run it each night, or only where a check passes:
    gms lead job --at unix:/run/gms/gms.sock --schedule '0 3 * * *' -- ./job.sh
    gms lead job --at unix:/run/gms/gms.sock --health-cmd ./check.sh -- ./job.sh

  See who runs it:
    gms jobs

The program finds GMS_ROLE, GMS_TOKEN and GMS_MEMBER_TIMEOUT_MS in its
environment, and with a schedule GMS_SCHEDULED_AT, GMS_ATTEMPT and GMS_MANUAL.
It gets SIGTERM when it should hand over, and SIGKILL when its time is over,
even if gms is frozen. gms passes SIGQUIT, SIGUSR1 and SIGUSR2 on to it.";

/// Arguments of `gms lead`.
#[derive(Args, Clone, Debug)]
#[command(after_help = LEAD_EXAMPLES, after_long_help = format!("{LEAD_EXAMPLES}\n\n{MEMBER_END}"))]
#[command(mut_arg("cluster", |arg| arg.hide_short_help(true)))]
pub(crate) struct LeadArgs {
    /// Name of the job, the same on all hosts
    #[arg(value_name = "ROLE", value_parser = values::role)]
    pub(crate) role: String,
    /// Take the role through this running member, instead of becoming one
    ///
    /// Write unix:PATH or HOST:PORT; commas separate fallbacks. Neither GMS_AT nor gms.toml sets this flag.
    #[arg(long, value_name = "ADDRESS", value_parser = values::at, hide_short_help = true)]
    pub(crate) at: Option<String>,
    /// Certificate of the CA that signed its certificate (PEM), for `--at https://HOST:PORT`
    #[arg(long, env = "GMS_HTTP_CA", value_name = "FILE", hide_short_help = true)]
    pub(crate) http_ca: Option<PathBuf>,
    /// Address of the program, which others can look up while it has the role
    #[arg(long, env = "GMS_PUBLISH", value_parser = values::published, value_name = "ADDRESS", hide_short_help = true)]
    pub(crate) publish: Option<String>,
    /// When the program ends, end too, with its exit code
    ///
    /// By default another host takes over, or this one starts it again after a pause that grows.
    #[arg(long, env = "GMS_EXIT", value_parser = BoolishValueParser::new(), hide_short_help = true)]
    pub(crate) exit: bool,
    /// How long the program may take to end after SIGTERM
    #[arg(long, env = "GMS_STOP_TIMEOUT", value_name = "TIME", default_value = "10s", value_parser = values::duration, hide_short_help = true)]
    pub(crate) stop_timeout: Duration,
    /// Pass SIGHUP on to the program, besides reading the keys again
    ///
    /// With --at, the program always gets it.
    #[arg(long, env = "GMS_FORWARD_HUP", value_parser = BoolishValueParser::new(), hide_short_help = true)]
    pub(crate) forward_hup: bool,
    /// A free role goes to the healthy host with the highest priority
    #[arg(
        long,
        env = "GMS_PRIORITY",
        value_name = "N",
        default_value = "0",
        allow_negative_numbers = true,
        hide_short_help = true
    )]
    pub(crate) priority: i32,
    /// Take the role from a lower priority after being healthy for this long [default: never]
    #[arg(long, env = "GMS_PREEMPT_AFTER", value_name = "TIME", value_parser = values::duration, hide_short_help = true)]
    pub(crate) preempt_after: Option<Duration>,
    /// Allow a cluster of one, without --join
    #[arg(long, env = "GMS_ALONE", value_parser = BoolishValueParser::new(), hide_short_help = true)]
    pub(crate) alone: bool,
    // Before the groups, whose last heading would apply to it.
    /// The program and its arguments
    #[arg(last = true, required = true, value_name = "PROGRAM")]
    pub(crate) program: Vec<OsString>,
    #[command(flatten)]
    pub(crate) when: ScheduleArgs,
    #[command(flatten)]
    pub(crate) health: HealthArgs,
    #[command(flatten, next_help_heading = None)]
    pub(crate) run: RunArgs,
}

/// The flags of `gms run` that also have an effect with `--at`.
const CLIENT_FLAGS: [&str; 5] = ["config", "http-secret", "log", "log-format", "realtime"];

/// Whether this flag has no effect beside `--at`.
pub(super) fn sets_up_member(flag: &str) -> bool {
    let run = RunArgs::augment_args(Command::new("run"));
    let is_of_member = flag == "alone" || run.get_arguments().any(|arg| arg.get_long() == Some(flag));
    is_of_member && !CLIENT_FLAGS.contains(&flag)
}

/// Refuses flags that would have no effect. clap would also refuse their variables, which may be meant for
/// `gms run` or another job.
pub(super) fn refuse_idle_flags(root: &mut Command, matches: &ArgMatches) -> Result<(), clap::Error> {
    let Some((name @ ("run" | "lead" | "cron"), matches)) = matches.subcommand() else { return Ok(()) };
    let Some(lead) = root.find_subcommand_mut(name) else { return Ok(()) };
    let mistake = |flag: &str| match flag {
        "time-zone" | "no-retry" | "retries" | "retry-delay" | "start-within" | "on-failure"
        | "finish-timeout" | "trust-exit-code" | "success-codes"
            if name == "lead" && !matches.contains_id("schedule") =>
        {
            Some(format!("--{flag} needs --schedule"))
        }
        // `--check` starts nothing, so it accepts any flags.
        _ if name == "cron" && matches.get_flag("check") => None,
        _ if flag.starts_with("health-") && !has_check(matches, "") => {
            Some(format!("--{flag} needs --health-cmd or --health-url"))
        }
        _ if flag.starts_with("member-health-") && !has_check(matches, "member_") => {
            Some(format!("--{flag} needs --member-health-cmd or --member-health-url"))
        }
        // The last rule is about `--at`, which `gms run` lacks.
        _ if name == "run" => None,
        _ if matches.contains_id("at") && sets_up_member(flag) => {
            Some(format!("--{flag} sets up a member, but --at uses a running one: leave out one of them"))
        }
        _ => None,
    };
    let given = lead
        .get_arguments()
        .filter(|arg| matches.value_source(arg.get_id().as_str()) == Some(ValueSource::CommandLine));
    let message = given.filter_map(clap::Arg::get_long).find_map(mistake);
    message.map_or(Ok(()), |message| Err(lead.error(ErrorKind::ArgumentConflict, message)))
}

/// Arguments of the guardian.
#[derive(Args, Clone, Debug)]
#[command(after_help = "Example:\n  gms lead backup -- ./backup.sh")]
pub(crate) struct GuardArgs {
    /// The program and its arguments
    #[arg(last = true, required = true, value_name = "PROGRAM")]
    pub(crate) program: Vec<OsString>,
}
