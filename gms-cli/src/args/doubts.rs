//! Finds *doubts*: warnings about settings that are valid, but probably don't do what the user meant.
//!
//! Each of these values may be meant, so none is an error. Each function checks one kind of input, and
//! returns the sentences to show.

use clap::parser::ValueSource;
use clap::{ArgMatches, Command};

use super::settings::Settings;
use super::values;
use crate::schedule;

/// Checks the flags of the chosen subcommand of `root`, wherever their values came from.
pub(super) fn of_flags(root: &Command, matches: &ArgMatches) -> Vec<String> {
    let Some((command, matches)) =
        matches.subcommand().and_then(|(name, it)| Some((root.find_subcommand(name)?, it)))
    else {
        return Vec::new();
    };
    let value = |id: &str| Some(matches.try_get_raw(id).ok()??.next()?.to_string_lossy().into_owned());
    // The subcommand may have a subcommand of its own.
    let mut doubts = of_flags(command, matches);
    doubts.extend(of_values(command, matches));
    if command.get_name() == "lead"
        && let Some(schedule) = value("schedule")
    {
        let zone = value("time_zone").unwrap_or_default();
        // The user chose a zone, unless the flag still has its built-in default.
        let is_zone_chosen =
            matches.value_source("time_zone") != Some(ValueSource::DefaultValue) || zone != "UTC";
        match schedule::split_zone(&schedule).0 {
            // A zone within the schedule overrides the flag.
            Some(own) if is_zone_chosen && own != zone => {
                doubts.push(format!(
                    "the schedule names {own}, so --time-zone {zone} has no effect: remove one"
                ));
            }
            _ if is_zone_chosen => {}
            // Without the flag, the user may expect an environment variable to set the zone.
            _ => doubts.extend(of_zone(&schedule, |name| std::env::var(name).ok())),
        }
    }
    doubts
}

/// Checks each flag's value on its own.
pub(crate) fn of_values(command: &Command, matches: &ArgMatches) -> Vec<String> {
    let of_flag = |arg: &clap::Arg| {
        let value = matches.try_get_raw(arg.get_id().as_str()).ok()??.next()?.to_string_lossy();
        let (flag, is_zero) = (arg.get_long()?, values::duration(&value).is_ok_and(|it| it.is_zero()));
        // The placeholder in the flag's help tells the type of its value.
        let doubts = match arg.get_value_names()?.first()?.as_str() {
            _ if flag == "trust-dns" && is_zero => {
                vec![format!(
                    "{value} turns it on, and vouches that DNS is never out of date: to turn it off, write off"
                )]
            }
            "WHEN" => Vec::from_iter(of_schedule(&value)),
            "FILE" | "DIR" | "PATH" if values::is_off(&value) || values::switch(&value).is_ok() => {
                vec![format!(
                    "{value} is read as a path, not as a switch: leave the setting out, or write ./{value}"
                )]
            }
            _ => return None,
        };
        Some(Vec::from_iter(doubts.iter().map(|doubt| format!("--{flag}: {doubt}"))))
    };
    command.get_arguments().filter_map(of_flag).flatten().collect()
}

/// Finds settings that `gms run` ignores, although they look like its own. One file serves all commands, so they
/// are no errors.
pub(crate) fn of_member(settings: &Settings, matches: &ArgMatches) -> Vec<String> {
    let has = |key: &str| is_given(settings, matches, key);
    let mut doubts = Vec::new();
    // A profile chooses a member timeout too, so `timeout` is then hardly meant as one.
    if settings.has("timeout") && !has("profile") && !has("member_timeout") {
        let doubt = "timeout is for gms lock, and gms run ignores it: for the member, set member_timeout \
                     (GMS_MEMBER_TIMEOUT)";
        doubts.push(doubt.into());
    }
    if !matches.contains_id("member_health_cmd") {
        let details = ["health_interval", "health_timeout", "health_fall", "health_rise"];
        let idle = details.iter().filter(|key| has(&format!("member_{key}")));
        doubts.extend(idle.map(|key| format!("member_{key} has no effect without member_health_cmd")));
    }
    doubts
}

/// Whether the settings, the command line or the environment has this key.
fn is_given(settings: &Settings, matches: &ArgMatches, key: &str) -> bool {
    // clap panics when asked for a flag that this command lacks.
    let source = matches.ids().find(|id| *id == key).and_then(|_| matches.value_source(key));
    settings.has(&key.replace('_', "-"))
        || source == Some(ValueSource::CommandLine)
        || super::environment::is_set(format!("GMS_{}", key.to_uppercase()))
}

/// Checks a schedule for a misleading cron step (`*/N`).
pub(crate) fn of_schedule(value: &str) -> Option<String> {
    schedule::step_doubt(schedule::split_zone(value).1)
}

/// Warns if an environment variable names a zone, which a schedule without `--time-zone` ignores.
pub(crate) fn of_zone(schedule: &str, variable: impl Fn(&str) -> Option<String>) -> Option<String> {
    // The schedule has its own zone, or is an interval and needs none.
    if schedule::split_zone(schedule).0.is_some() || schedule.trim_start().starts_with("@every") {
        return None;
    }
    ["CRON_TZ", "TZ"].into_iter().find_map(|name| {
        let zone = variable(name).filter(|zone| !matches!(zone.as_str(), "" | "UTC" | "UTC0" | "Etc/UTC"))?;
        Some(format!(
            "{name}={zone} does not move the schedule, which is in UTC: set --time-zone (GMS_TIME_ZONE)"
        ))
    })
}
