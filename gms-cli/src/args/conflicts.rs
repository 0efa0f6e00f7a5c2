//! Refuses settings that are valid one by one, but together don't do what they say.
//!
//! A parser sees only one value. These rules see all, wherever they came from, so a start and `gms config check`
//! share them. Each error names the cure.

use clap::ArgMatches;
use clap::parser::ValueSource;
use jiff::tz::TimeZone;

use super::settings::Settings;
use super::{environment, job, short_names};
use crate::schedule::{Expression, agree, time_zone};

/// The values of `TZ` that ask for no zone in particular, or for UTC even on a host without tzdata.
const NO_OTHER_ZONE: [&str; 4] = ["", "GMT", "Etc/GMT", "/etc/localtime"];

/// Applies the rules for the command that `matches` choose.
pub(super) fn refuse(settings: &Settings, matches: &ArgMatches) -> Result<(), String> {
    let Some((name @ ("run" | "lead" | "cron"), matches)) = matches.subcommand() else { return Ok(()) };
    if name == "lead" {
        of_lead(settings, matches)?;
    }
    let is_client = name != "run" && matches.contains_id("at");
    let only_checks = name == "cron" && matches.get_flag("check");
    if is_client || only_checks { Ok(()) } else { refuse_missing_check(settings, matches) }
}

fn of_lead(settings: &Settings, matches: &ArgMatches) -> Result<(), String> {
    let Some(schedule) = matches.get_one::<Expression>("schedule") else { return Ok(()) };
    // A file or a variable may set the zone for other jobs, but a flag is meant for this one.
    if let Expression::Cron(_, Some(own)) = schedule
        && matches.value_source("time_zone") == Some(ValueSource::CommandLine)
        && matches.get_one::<TimeZone>("time_zone").is_some_and(|flag| !agree(flag, own))
    {
        return Err("the schedule names its own zone, so --time-zone has no effect: remove one".into());
    }
    if is_given(settings, matches, "time-zone") {
        return Ok(());
    }
    refuse_ignored_zone(schedule, |name| std::env::var(name).ok())
}

/// Refuses a schedule without `--time-zone`, and so in UTC, if a variable asks for another zone.
///
/// To obey the variable would move the times of an existing job.
pub(crate) fn refuse_ignored_zone(
    schedule: &Expression,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<(), String> {
    for name in ["CRON_TZ", "TZ"] {
        let zone = variable(name).unwrap_or_default();
        let plain = zone.trim_start_matches(':');
        // The C library also takes a path, or a rule such as `UTC0`.
        let in_tzdata = plain.rsplit("zoneinfo/").next().unwrap_or(plain);
        let meant = time_zone(in_tzdata).ok().or_else(|| TimeZone::posix(plain).ok());
        if !NO_OTHER_ZONE.contains(&plain) && schedule.needs_zone(meant.as_ref()) {
            return Err(format!(
                "{name}={} does not move the schedule: set --time-zone (GMS_TIME_ZONE) to that zone, or to UTC",
                gms_text::excerpt(&zone)
            ));
        }
    }
    Ok(())
}

/// Refuses the details of a member's check without its command. The service would serve unchecked.
pub(crate) fn refuse_missing_check(settings: &Settings, matches: &ArgMatches) -> Result<(), String> {
    if job::has_check(matches, "member_") {
        return Ok(());
    }
    let mut details = ["interval", "timeout", "fall", "rise"].into_iter();
    match details.find(|detail| is_given(settings, matches, &format!("member-health-{detail}"))) {
        Some(detail) => Err(format!(
            "member_health_{detail} is set, but no check runs: set member_health_cmd or member_health_url, or remove it"
        )),
        None => Ok(()),
    }
}

/// Whether the settings, the command line or the environment has this flag.
fn is_given(settings: &Settings, matches: &ArgMatches, flag: &str) -> bool {
    settings.has(flag)
        || matches.value_source(&flag.replace('-', "_")) == Some(ValueSource::CommandLine)
        || environment::is_set(short_names::variable(flag))
}
