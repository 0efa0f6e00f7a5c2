//! Flags of `gms lead` that say when its program runs, and on which host.

use std::time::Duration;

use clap::builder::BoolishValueParser;
use clap::{ArgMatches, Args, value_parser};
use gms_text::limits;
use jiff::tz::TimeZone;

use super::health_url::{HealthUrl, Unquoted};
use super::{checks, values};
use crate::schedule::{self, Expression};

#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Schedule")]
pub(crate) struct ScheduleArgs {
    /// Run the program at these times, such as "0 3 * * *"
    ///
    /// Write the five fields of a crontab, @hourly, @daily, @weekly, @monthly, @yearly or "@every 10s".
    /// Give all hosts the same schedule. One of them runs each scheduled time.
    #[arg(long, env = "GMS_SCHEDULE", value_name = "WHEN", value_parser = expression, help_heading = None)]
    pub(crate) schedule: Option<Expression>,
    /// Time zone of the schedule, such as Europe/Berlin
    #[arg(long, env = "GMS_TIME_ZONE", value_name = "ZONE", default_value = "UTC", value_parser = schedule::time_zone, hide_short_help = true)]
    pub(crate) time_zone: TimeZone,
    /// Stop a run that takes longer than this [default: never]
    #[arg(long, env = "GMS_RUN_TIMEOUT", value_name = "TIME", value_parser = values::some_time, hide_short_help = true)]
    pub(crate) run_timeout: Option<Duration>,
    #[command(flatten)]
    pub(crate) attempts: AttemptArgs,
    /// Shell command that one host runs for each failed, timed-out, interrupted or missed run
    ///
    /// It gets the end of the output on stdin, and GMS_JOB, GMS_SCHEDULED_AT, GMS_OUTCOME and GMS_EXIT_CODE.
    /// It is tried again if it fails or takes more than 30s.
    #[arg(long, env = "GMS_ON_FAILURE", value_name = "COMMAND", value_parser = notice_command, hide_short_help = true)]
    pub(crate) on_failure: Option<String>,
    /// Don't repeat a scheduled run that a failure or a stop of its host cut short
    ///
    /// By default the next owner starts it again, up to three attempts in all. For a program that fails, see --retries.
    #[arg(long, visible_alias = "no-rerun", env = "GMS_NO_RETRY", value_parser = BoolishValueParser::new(), hide_short_help = true)]
    pub(crate) no_retry: bool,
    /// When gms is stopped, give a run this long to finish before it gets SIGTERM
    ///
    /// A second signal ends the wait.
    #[arg(long, env = "GMS_FINISH_TIMEOUT", value_name = "TIME", default_value = "0s", value_parser = values::duration, hide_short_help = true)]
    pub(crate) finish_timeout: Duration,
    /// Count a run as done if it exits with 0 after SIGTERM
    ///
    /// By default it is repeated, because a program that gives up may also exit with 0.
    #[arg(long, env = "GMS_TRUST_EXIT_CODE", value_parser = BoolishValueParser::new(), hide_short_help = true)]
    pub(crate) trust_exit_code: bool,
    /// Exit codes that count as 0, such as 1,24
    #[arg(long, env = "GMS_SUCCESS_CODES", value_name = "CODES", value_parser = ExitCodes::parse, hide_short_help = true)]
    pub(crate) success_codes: Option<ExitCodes>,
    /// Wait for all processes that the program leaves in the background [default with --schedule: all but daemons]
    ///
    /// Otherwise gms kills them, and the program has failed. Those of a scheduled run get --stop-timeout first, and
    /// its daemons don't fail it.
    #[arg(long, env = "GMS_WAIT_FOR_BACKGROUND", value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = BoolishValueParser::new(), hide_possible_values = true, hide_short_help = true)]
    pub(crate) wait_for_background: Option<bool>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct ExitCodes(pub(crate) Vec<i32>);

impl ExitCodes {
    pub(super) fn parse(text: &str) -> Result<Self, &'static str> {
        let codes: Result<_, _> =
            gms_text::list(text).map(|code| code.parse::<u8>().map(i32::from)).collect();
        codes.map(Self).map_err(|_| "write numbers from 0 to 255, such as 1,24")
    }
}

// When a scheduled time gets an attempt. `gms cron` has these flags too.
#[derive(Args, Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct AttemptArgs {
    /// Repeat a run that fails or times out so many times, on another host if there is one [default: 0]
    #[arg(long, env = "GMS_RETRIES", value_name = "N", value_parser = value_parser!(u32).range(..=1000), hide_short_help = true)]
    pub(crate) retries: Option<u32>,
    /// Pause before the first retry; it doubles each time, up to an hour [default: 10s]
    #[arg(long, env = "GMS_RETRY_DELAY", value_name = "TIME", value_parser = values::some_time, hide_short_help = true)]
    pub(crate) retry_delay: Option<Duration>,
    /// Count a time as missed instead of starting it later than this [default: never]
    #[arg(long, env = "GMS_START_WITHIN", value_name = "TIME", value_parser = values::some_time, hide_short_help = true)]
    pub(crate) start_within: Option<Duration>,
}

#[derive(Args, Clone, PartialEq, Debug)]
#[command(next_help_heading = "Health check")]
pub(crate) struct HealthArgs {
    /// Shell command that must succeed for this host to have the role
    ///
    /// It also runs while this host waits, so check what the program needs, not the program itself.
    #[arg(long, env = "GMS_HEALTH_CMD", value_name = "COMMAND", value_parser = shell_command, hide_short_help = true)]
    pub(crate) health_cmd: Option<String>,
    /// URL that must answer with 200 to 399, in place of that command
    #[arg(long, env = "GMS_HEALTH_URL", value_name = "URL", value_parser = Unquoted, hide_short_help = true)]
    pub(crate) health_url: Option<HealthUrl>,
    /// Time from the start of one check to the next
    #[arg(long, env = "GMS_HEALTH_INTERVAL", value_name = "TIME", default_value = "1s", value_parser = values::some_time, hide_short_help = true)]
    pub(crate) health_interval: Duration,
    /// A check that takes longer is killed, and has failed
    #[arg(long, env = "GMS_HEALTH_TIMEOUT", value_name = "TIME", default_value = "5s", value_parser = values::some_time, hide_short_help = true)]
    pub(crate) health_timeout: Duration,
    /// Number of failed checks in a row that make this host unhealthy
    #[arg(long, env = "GMS_HEALTH_FALL", value_name = "N", default_value = "1", value_parser = value_parser!(u32).range(1..), hide_short_help = true)]
    pub(crate) health_fall: u32,
    /// Number of passed checks in a row that make it healthy again
    #[arg(long, env = "GMS_HEALTH_RISE", value_name = "N", default_value = "2", value_parser = value_parser!(u32).range(1..), hide_short_help = true)]
    pub(crate) health_rise: u32,
}

impl HealthArgs {
    pub(crate) const fn has_check(&self) -> bool {
        self.health_cmd.is_some() || self.health_url.is_some()
    }

    /// Refuses a check that can't run. `no_port` is the step for a path, if there is no port to fetch it at.
    pub(crate) fn refuse(&self, no_port: Option<&str>) -> Result<(), String> {
        match (&self.health_cmd, &self.health_url, no_port) {
            (Some(_), Some(_), _) => Err("health_cmd and health_url are both set: remove one".into()),
            (_, Some(url), Some(step)) if url.host_and_port().is_none() => Err(format!(
                "health_url is only a path, and has no port to go to: write a whole URL, or {step}"
            )),
            _ => Ok(()),
        }
    }
}

// The same flags for the member itself. They need their own names, because `gms lead` has both checks.
// Other commands take the short names too: see `short_names`.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Health check of the member's service")]
pub(crate) struct MemberHealthArgs {
    /// Shell command that checks the service on this host
    ///
    /// The member's tag `gms.health` says `passing` or `failing`. A failing member stays in the cluster, and
    /// keeps its vote and its jobs. `gms members --serving` leaves it out, and also its named services, unless it
    /// has the tag `service`.
    #[arg(long, env = "GMS_MEMBER_HEALTH_CMD", value_name = "COMMAND", value_parser = shell_command, hide_short_help = true)]
    member_health_cmd: Option<String>,
    /// URL that must answer with 200 to 399, in place of that command
    ///
    /// A path, such as /healthz, is fetched at the member's address and its tag `port`.
    #[arg(long, env = "GMS_MEMBER_HEALTH_URL", value_name = "URL", value_parser = Unquoted, hide_short_help = true)]
    member_health_url: Option<HealthUrl>,
    /// Time from the start of one check to the next
    #[arg(long, env = "GMS_MEMBER_HEALTH_INTERVAL", value_name = "TIME", default_value = "1s", value_parser = values::some_time, hide_short_help = true)]
    member_health_interval: Duration,
    /// A check that takes longer is killed, and has failed
    #[arg(long, env = "GMS_MEMBER_HEALTH_TIMEOUT", value_name = "TIME", default_value = "5s", value_parser = values::some_time, hide_short_help = true)]
    member_health_timeout: Duration,
    /// Number of failed checks in a row that mark this member as failing
    #[arg(long, env = "GMS_MEMBER_HEALTH_FALL", value_name = "N", default_value = "1", value_parser = value_parser!(u32).range(1..), hide_short_help = true)]
    member_health_fall: u32,
    /// Number of passed checks in a row that mark it as passing again
    #[arg(long, env = "GMS_MEMBER_HEALTH_RISE", value_name = "N", default_value = "2", value_parser = value_parser!(u32).range(1..), hide_short_help = true)]
    member_health_rise: u32,
    /// Take a service out while its port is closed
    ///
    /// It applies to the tags `service` and `port`, and to each named service that does not set it. Turn it off where
    /// other hosts reach a port that this host can't.
    #[arg(long, env = "GMS_WATCH_PORT", value_name = "BOOL", num_args = 0..=1, default_value = "true", default_missing_value = "true", action = clap::ArgAction::Set, value_parser = BoolishValueParser::new(), hide_possible_values = true, hide_short_help = true)]
    pub(crate) watch_port: bool,
}

impl MemberHealthArgs {
    pub(crate) fn health(&self) -> HealthArgs {
        HealthArgs {
            health_cmd: self.member_health_cmd.clone(),
            health_url: self.member_health_url.clone(),
            health_interval: self.member_health_interval,
            health_timeout: self.member_health_timeout,
            health_fall: self.member_health_fall,
            health_rise: self.member_health_rise,
        }
    }
}

/// Whether the job has a check, or with the prefix `member_` the member.
pub(super) fn has_check(matches: &ArgMatches, prefix: &str) -> bool {
    ["cmd", "url"].iter().any(|kind| matches.contains_id(&format!("{prefix}health_{kind}")))
}

/// Parses `--schedule`. Only a crontab may have a step such as `*/90`, because cron runs that.
fn expression(text: &str) -> Result<Expression, String> {
    let expression = Expression::parse(text)?;
    schedule::step_doubt(schedule::split_zone(text).1).map_or(Ok(expression), Err)
}

pub(super) fn shell_command(text: &str) -> Result<String, String> {
    let check = command(text, "an empty check would always pass")?;
    checks::refuse(&check)?;
    Ok(check)
}

pub(super) fn notice_command(text: &str) -> Result<String, String> {
    command(text, "an empty command would tell nobody")
}

fn command(text: &str, if_empty: &str) -> Result<String, String> {
    if text.trim().is_empty() {
        return Err(format!("{if_empty}: write a command"));
    }
    check_length(text).map(|()| text.into())
}

/// Refuses a text that no program can get as one argument or variable.
pub(crate) fn check_length(text: &str) -> Result<(), String> {
    if (text.len() as u64) < limits::ARGUMENT {
        return Ok(());
    }
    let limit = limits::display(limits::ARGUMENT);
    Err(format!(
        "Linux starts no program with an argument or variable of {limit} or more: put it into a file"
    ))
}
