//! Flags of `gms cron`. Some of them are also the options that a comment in a crontab gives to one job.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::builder::{BoolishValueParser, Resettable};
use clap::{Args, Command, FromArgMatches as _, value_parser};
use jiff::Timestamp;
use jiff::tz::TimeZone;

use super::job::{AttemptArgs, ExitCodes, notice_command};
use super::run::{MEMBER_END, RunArgs};
use super::{usage, values};
use crate::schedule;

const SHORT_EXAMPLES: &str = "\
Examples:
  gms cron --check --system /etc/gms/cron.d
  gms cron crontab --key gms.key --join 10.0.0.1,10.0.0.2,10.0.0.3";
/// With more flags, `-h` would not fit a screen.
const SHORT_HELP: [&str; 6] = ["check", "system", "keep-going", "at", "join", "key"];

const CRON_EXAMPLES: &str = "\
Examples:
  See the name and the next times of each job:
    gms cron --check crontab

  Run this on three hosts. Each line of the file runs on one of them:
    gms cron crontab --at unix:/run/gms/gms.sock

  Or without a `gms run` beside it:
    gms cron crontab --key gms.key --join 10.0.0.1,10.0.0.2,10.0.0.3

A comment above a line gives the job its name and options:
    # gms: name=backup run-timeout=2h retries=2
    0 3 * * * /usr/local/bin/backup

gms reads a file again when it changes, and at SIGHUP. The package's
/etc/gms/crontab and /etc/gms/cron.d name a user in each line, so they need
--system.";

/// Arguments of `gms cron`.
#[derive(Args, Clone, Debug)]
#[command(after_help = SHORT_EXAMPLES, after_long_help = format!("{CRON_EXAMPLES}\n\n{MEMBER_END}"))]
#[command(mut_args(|arg| {
    let is_rare = arg.get_long().is_some_and(|flag| !SHORT_HELP.contains(&flag));
    arg.hide_short_help(is_rare)
}))]
pub(crate) struct CronArgs {
    /// A crontab or a folder of them, the same on all hosts
    ///
    /// As in /etc/cron.d, the files of a folder count only if their names have just letters, digits, - and _.
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// More crontabs or folders
    #[arg(value_name = "FILE")]
    more: Vec<PathBuf>,
    /// Only print each job's name and next times
    ///
    /// With --json, it also prints each job's input and variables.
    #[arg(long)]
    pub(crate) check: bool,
    /// Print the times after this one, such as 2027-03-28T00:00Z [default: now]
    #[arg(long, value_name = "DATE", requires = "check", hide_short_help = true)]
    pub(crate) after: Option<Timestamp>,
    /// How many times to print for each job [default: 2]
    #[arg(long, value_name = "N", requires = "check", value_parser = value_parser!(u16).range(1..=1000), hide_short_help = true)]
    pub(crate) times: Option<u16>,
    /// Each line names its user
    #[arg(long, env = "GMS_SYSTEM", value_parser = BoolishValueParser::new())]
    pub(crate) system: bool,
    /// Skip wrong lines
    ///
    /// The other jobs run, and gms status names the line. A folder and several files always work this way.
    /// With this flag, a file or a folder may also be missing. --check still fails for a wrong line.
    #[arg(long, env = "GMS_KEEP_GOING", value_parser = BoolishValueParser::new())]
    pub(crate) keep_going: bool,
    /// Use this running member, instead of becoming one
    ///
    /// Write unix:PATH or HOST:PORT; commas separate fallbacks. Neither GMS_AT nor gms.toml sets this flag.
    #[arg(long, value_name = "ADDRESS", value_parser = values::at)]
    pub(crate) at: Option<String>,
    /// Certificate of the CA that signed its certificate (PEM), for `--at https://HOST:PORT`
    #[arg(long, env = "GMS_HTTP_CA", value_name = "FILE", hide_short_help = true)]
    pub(crate) http_ca: Option<PathBuf>,
    /// Time zone of the lines above the first CRON_TZ [default: this host's]
    #[arg(long, env = "GMS_TIME_ZONE", value_name = "ZONE", value_parser = schedule::time_zone, hide_short_help = true)]
    pub(crate) time_zone: Option<TimeZone>,
    /// Program that sends the output of a crontab's jobs to MAILTO
    #[arg(long, env = "GMS_SENDMAIL", value_name = "FILE", default_value = Self::SENDMAIL)]
    pub(crate) sendmail: PathBuf,
    /// Pass the variables of gms on to a crontab's jobs, except those that begin with GMS_
    #[arg(long, env = "GMS_KEEP_ENV", value_parser = BoolishValueParser::new(), hide_short_help = true)]
    pub(crate) keep_env: bool,
    /// Hosts that give their crontab the same name must have the same jobs [default: the file's name]
    #[arg(long, env = "GMS_CRONTAB_NAME", value_name = "NAME", value_parser = values::role, hide_short_help = true)]
    pub(crate) crontab_name: Option<String>,
    /// Allow a cluster of one, without --join
    #[arg(long, env = "GMS_ALONE", value_parser = BoolishValueParser::new(), hide_short_help = true)]
    pub(crate) alone: bool,
    #[command(flatten)]
    pub(crate) jobs: JobOptions,
    #[command(flatten, next_help_heading = None)]
    pub(crate) run: RunArgs,
}

impl CronArgs {
    pub(crate) const SENDMAIL: &str = "/usr/sbin/sendmail";

    pub(crate) fn paths(&self) -> impl Iterator<Item = &Path> {
        std::iter::once(&self.file).chain(&self.more).map(PathBuf::as_path)
    }
}

/// What flags say for all jobs, and a comment for one.
#[derive(Args, Clone, PartialEq, Eq, Debug, Default)]
#[command(next_help_heading = "For each job, unless its comment says otherwise")]
pub(crate) struct JobOptions {
    /// Stop a run that takes longer than this [default: never]
    #[arg(long, env = "GMS_RUN_TIMEOUT", value_name = "TIME", value_parser = values::some_time, hide_short_help = true)]
    pub(crate) run_timeout: Option<Duration>,
    #[command(flatten)]
    pub(crate) attempts: AttemptArgs,
    /// Shell command that one host runs for each failed, timed-out, interrupted or missed run
    ///
    /// It runs as the job's user, and gets what the --on-failure of `gms lead` gets.
    #[arg(long, env = "GMS_ON_FAILURE", value_name = "COMMAND", value_parser = notice_command, hide_short_help = true)]
    pub(crate) on_failure: Option<String>,
    /// How long the program may take to end after SIGTERM [default: 10s]
    #[arg(long, env = "GMS_STOP_TIMEOUT", value_name = "TIME", value_parser = values::duration, hide_short_help = true)]
    pub(crate) stop_timeout: Option<Duration>,
    /// Don't repeat a run that a failure or a stop of its host cut short
    #[arg(long, visible_alias = "no-rerun", env = "GMS_NO_RETRY", value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = BoolishValueParser::new(), hide_possible_values = true, hide_short_help = true)]
    pub(crate) no_retry: Option<bool>,
    /// When gms is stopped, give a run this long to finish before it gets SIGTERM [default: 0s]
    #[arg(long, env = "GMS_FINISH_TIMEOUT", value_name = "TIME", value_parser = values::duration, hide_short_help = true)]
    pub(crate) finish_timeout: Option<Duration>,
    /// Count a run as done if it exits with 0 after SIGTERM
    #[arg(long, env = "GMS_TRUST_EXIT_CODE", value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = BoolishValueParser::new(), hide_possible_values = true, hide_short_help = true)]
    pub(crate) trust_exit_code: Option<bool>,
    /// Exit codes that count as 0, such as 1,24
    #[arg(long, env = "GMS_SUCCESS_CODES", value_name = "CODES", value_parser = ExitCodes::parse, hide_short_help = true)]
    pub(crate) success_codes: Option<ExitCodes>,
    /// Wait for all processes that the program leaves in the background [default: all but daemons]
    ///
    /// With false, gms kills them after --stop-timeout, and the run has failed unless they were daemons.
    #[arg(long, env = "GMS_WAIT_FOR_BACKGROUND", value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = BoolishValueParser::new(), hide_possible_values = true, hide_short_help = true)]
    pub(crate) wait_for_background: Option<bool>,
    /// A free job goes to the host with the highest priority [default: 0]
    #[arg(long, env = "GMS_PRIORITY", value_name = "N", allow_negative_numbers = true)]
    pub(crate) priority: Option<i32>,
}

impl JobOptions {
    /// Sets one option, which a comment has as `key` or `key=value`.
    pub(crate) fn set(&mut self, key: &str, value: Option<&str>) -> Result<(), String> {
        let command = Self::augment_args(Command::new("gms").no_binary_name(true).disable_help_flag(true))
            .mut_args(|arg| arg.env(Resettable::Reset));
        let known: Vec<_> =
            command.get_arguments().filter_map(clap::Arg::get_long_and_visible_aliases).flatten().collect();
        if !known.contains(&key) {
            return Err(format!("there is no option {key:?}: write name, {}", known.join(", ")));
        }
        let word = value.map_or_else(|| format!("--{key}"), |value| format!("--{key}={value}"));
        let matches = command.try_get_matches_from([word]).map_err(usage::sentence)?;
        self.update_from_arg_matches(&matches).map_err(usage::sentence)
    }
}
