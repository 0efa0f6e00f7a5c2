//! Warnings about values that releases have accepted, and that their authors hardly meant.

use clap::parser::ValueSource;
use clap::{ArgMatches, Command};

use crate::schedule;

/// About the flags of the chosen command, wherever their values came from.
pub(super) fn of_flags(root: &Command, matches: &ArgMatches) -> Vec<String> {
    let Some((command, matches)) =
        matches.subcommand().and_then(|(name, it)| Some((root.find_subcommand(name)?, it)))
    else {
        return Vec::new();
    };
    let value = |id: &str| Some(matches.try_get_raw(id).ok()??.next()?.to_string_lossy().into_owned());
    // Certificates do last for months.
    let mut doubts = if command.get_name() == "certs" { Vec::new() } else { of_flags(command, matches) };
    for arg in command.get_arguments().filter(|_| command.get_name() != "certs") {
        let is_time = arg.get_value_names().is_some_and(|names| names == ["TIME"] || names == ["WHEN"]);
        if let Some((flag, value)) = arg.get_long().filter(|_| is_time).zip(value(arg.get_id().as_str())) {
            doubts.extend(of_value(&value).iter().map(|doubt| format!("--{flag}: {doubt}")));
        }
    }
    if let Some(schedule) = value("schedule").filter(|_| command.get_name() == "lead") {
        let zone = value("time_zone").unwrap_or_default();
        let is_set = matches.value_source("time_zone") != Some(ValueSource::DefaultValue) || zone != "UTC";
        match schedule::split_zone(&schedule).0 {
            Some(own) if is_set && own != zone => {
                doubts.push(format!(
                    "the schedule names {own}, so --time-zone {zone} has no effect: remove one"
                ));
            }
            _ if is_set => {}
            _ => doubts.extend(of_zone(&schedule, |name| std::env::var(name).ok())),
        }
    }
    doubts
}

/// About a duration or a schedule.
pub(crate) fn of_value(value: &str) -> Vec<String> {
    let (_, value) = schedule::split_zone(value);
    schedule::months(value).into_iter().chain(schedule::step_doubt(value)).collect()
}

/// About the variables beside a schedule without `--time-zone`.
pub(crate) fn of_zone(schedule: &str, variable: impl Fn(&str) -> Option<String>) -> Option<String> {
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
