//! Parses a crontab's `NAME=VALUE` lines, and warns about values that probably don't do what was meant.

use std::collections::BTreeMap;

use jiff::tz::TimeZone;

use super::{BLANKS, first_word, times};
use crate::schedule;

/// The variable that sets the command's time zone. It does not affect the schedule.
const COMMAND_ZONE: &str = "TZ";

/// The name and the value, if the line is `NAME = VALUE`. Both may be in quotes.
pub(super) fn assignment(line: &str) -> Result<Option<(&str, &str)>, String> {
    let Some((name, value)) = line.split_once('=') else { return Ok(None) };
    let (name, value) = (name.trim_end_matches(BLANKS), value.trim_matches(BLANKS));
    if name.starts_with("export ") {
        return Err("a crontab is no shell script: remove \"export\"".into());
    }
    let plain = unquoted(name).unwrap_or(name);
    // Unquoted blanks before the `=` mean a job, as in `0 3 * * * run --level=2`.
    let is_job = plain == name && name.contains(BLANKS);
    if plain.is_empty() || is_job {
        return Ok(None);
    }
    if !plain.is_ascii() {
        return Err("the variable's name has a non-ASCII space or sign: type it again".into());
    }
    if value.starts_with(['"', '\'']) && unquoted(value).is_none() {
        return Err(format!("the value of {plain} must end with its quote: give a comment its own line"));
    }
    Ok(Some((plain, unquoted(value).unwrap_or(value))))
}

/// The variable that a wrong line was meant to set.
pub(super) fn meant_name(line: &str) -> Option<&str> {
    if words(line).next() == Some("CRON_TZ") && !line.contains('=') {
        return Some("CRON_TZ");
    }
    let (name, value) = line.strip_prefix("export ").unwrap_or(line).split_once('=')?;
    // Other schedulers take `CRON_TZ=UTC 0 3 * * * COMMAND` for a job.
    let is_job =
        name.trim().contains(char::is_whitespace) || name == "CRON_TZ" && times::begins(first_word(value).1);
    (!is_job && !name.is_empty()).then(|| name.trim())
}

/// The parts of a text that could be names of variables.
pub(super) fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').filter(|word| !word.is_empty())
}

fn unquoted(text: &str) -> Option<&str> {
    ['"', '\''].into_iter().find_map(|quote| text.strip_prefix(quote)?.strip_suffix(quote))
}

/// Returns a warning about an assignment. The first rule that matches wins.
pub(super) fn doubt(name: &str, value: &str) -> Option<String> {
    let is_expanded = |rest: &str| rest.starts_with(|c: char| c == '{' || c == '(' || c.is_ascii_uppercase());
    let why = match name {
        "RANDOM_DELAY" => "has no effect here: to spread jobs, write a minute such as 0~30",
        _ if name.contains(char::is_control) => "has a control character, such as a colour code: remove it",
        "LOGNAME" => "can't be changed: remove the line",
        "MAILTO" | "MAILFROM" if !value.contains(" #") => return None,
        _ if value.contains(" #") || value.contains("\t#") => {
            "includes what follows the #: give a comment its own line"
        }
        _ if value.starts_with("~/") || value.split('$').skip(1).any(is_expanded) => {
            "is set as it is written, because cron expands neither $ nor ~: write the value out"
        }
        _ if value.contains(['“', '”', '‘', '’', '\u{a0}']) => {
            "includes curly quotes or a non-ASCII space: type them again"
        }
        COMMAND_ZONE if !is_zone(value) => {
            "is no time zone that this host knows, so commands see UTC: correct it"
        }
        // A misspelling of one of cron's variables, such as `MAIL_TO`.
        _ if ["CRONTZ", "CRONTIMEZONE", "MAILTO"].contains(&&*name.replace('_', "").to_ascii_uppercase())
            && name != "CRON_TZ" =>
        {
            "only reaches the commands: cron's own variables are CRON_TZ and MAILTO"
        }
        _ if name.starts_with("GMS_") => {
            "only reaches the commands: a job's options go into a comment, \"# gms: …\""
        }
        _ => return None,
    };
    Some(format!("{name} {why}"))
}

/// Whether the C library can read this value of `TZ` as a path, a POSIX rule or a zone's name.
fn is_zone(value: &str) -> bool {
    let value = value.trim_start_matches(':');
    value.is_empty()
        || value.starts_with('/')
        || TimeZone::posix(value).is_ok()
        || schedule::time_zone(value).is_ok()
}

/// Warns if `TZ` differs from `zone`, that of the schedule, and no `CRON_TZ` shows that this is meant.
pub(super) fn zone_doubt(variables: &BTreeMap<String, String>, zone: &TimeZone) -> Option<String> {
    if variables.contains_key("CRON_TZ") {
        return None;
    }
    let other = variables.get(COMMAND_ZONE)?;
    let name = zone.iana_name().unwrap_or("UTC");
    (schedule::time_zone(other).ok().as_ref() != Some(zone)).then(|| {
        format!("TZ only reaches the command, and the times are in {name}: set CRON_TZ to change them")
    })
}
