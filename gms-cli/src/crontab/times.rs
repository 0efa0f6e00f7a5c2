//! Parses the schedule at the start of a crontab's line, including cronie's random ranges such as `0~30`.

use gms_core::roles::key_hash;

use super::first_word;
use crate::schedule::{self, Expression};

/// The values from which `~` chooses the minute, hour, day, month and weekday. Every month has 28 days.
const RANGES: [(u32, u32); 5] = [(0, 59), (0, 23), (1, 28), (1, 12), (0, 6)];
/// Full names, which the parser takes only by their first three letters.
const NAMES: &str = "january february march april june july august september october november december \
                     sunday monday tuesday wednesday thursday friday saturday";

/// Returns the times, and the rest of the line.
pub(super) fn split(line: &str) -> Result<(String, &str), String> {
    let (first, _) = first_word(line);
    let words_min =
        match first.to_ascii_lowercase().as_str() {
            "@reboot" => {
                return Err("a cluster has no reboot: to keep one copy running, use gms lead or gms-job@, \
                        and to run it on every host, leave the line in that host's cron"
                    .into());
            }
            "@every" => 2,
            _ if first.starts_with('@') => 1,
            _ if first.starts_with(|c: char| c.is_ascii_digit() || "*~".contains(c)) => 5,
            _ if first.contains(char::is_control) => return Err(CONTROL.into()),
            _ if !first.is_ascii() => return Err(NOT_ASCII.into()),
            _ => return Err(
                "it is no job and no variable: write \"0 3 * * * COMMAND\", \"NAME=VALUE\" or \"# comment\""
                    .into(),
            ),
        };
    let (mut words, mut rest) = (Vec::new(), line);
    // A period may have several parts, as in `@every 1h 30m`.
    let is_period = first.eq_ignore_ascii_case("@every");
    let continues = |rest| is_period && humantime::parse_duration(first_word(rest).0).is_ok();
    while !rest.is_empty() && (words.len() < words_min || continues(rest)) {
        let word;
        (word, rest) = first_word(rest);
        words.push(word);
    }
    let times = words.join(" ");
    if times.is_ascii() { Ok((times, rest)) } else { Err(NOT_ASCII.into()) }
}

const CONTROL: &str = "it has a control character, such as a colour code: remove it";
const NOT_ASCII: &str = "the times have a non-ASCII space or sign: type them again";

/// Whether this text begins with a valid schedule, as a job's line does.
pub(super) fn begins(text: &str) -> bool {
    split(text).is_ok_and(|(times, _)| parse(&times, "").is_ok())
}

/// Returns `None` for a day that never comes, such as 31 February, with which people switch a line off.
///
/// A hash of `salt` replaces cronie's random numbers, because all hosts must choose the same times.
pub(super) fn parse(times: &str, salt: &str) -> Result<Option<Expression>, String> {
    if times.starts_with('@') {
        return Expression::parse(times).map(Some);
    }
    let mut fields = Vec::new();
    for (place, (field, range)) in times.split(' ').zip(RANGES).enumerate() {
        let chance = key_hash(format!("{place} {salt}"));
        let items: Vec<_> = field.split(',').map(|item| choose(item, range, chance)).collect();
        fields.push(items.join(",").to_ascii_lowercase());
    }
    let mut text = fields.join(" ");
    for name in NAMES.split_whitespace() {
        text = text.replace(name, &name[..3]);
    }
    match Expression::parse(&text) {
        Err(mistake) if mistake.starts_with(schedule::NEVER) => Ok(None),
        parsed => parsed.map(Some),
    }
}

/// Returns a warning if the line runs far more often than such lines are meant to.
pub(super) fn doubt(times: &str) -> Option<&'static str> {
    let [minute, hour, day, _, weekday] = times.split(' ').collect::<Vec<_>>()[..] else { return None };
    // As in `* 3 * * *` or `* */2 * * *`.
    if minute == "*" && hour.trim_start_matches("*/").parse::<u8>().is_ok() {
        return Some("it runs in every minute of that hour: write 0 as the minute, or 0-59 if you mean that");
    }
    // `0 3 1-7 * mon` looks like the first Monday, but cron runs it when either field matches.
    (day.contains('-') && !weekday.starts_with(['*', '?'])).then_some(
        "it runs on all these days of the month, and also on every such weekday: \
         write * as the weekday, and test it in the command",
    )
}

/// Replaces `6~15` by one of these numbers. Anything else stays, for the parser to judge.
fn choose(item: &str, (least, most): (u32, u32), chance: u32) -> String {
    let chosen = item.split_once('~').and_then(|(from, to)| {
        let bound = |text: &str, default| {
            if text.is_empty() { Some(default) } else { text.parse::<u8>().ok().map(u32::from) }
        };
        let (from, to) = (bound(from, least)?, bound(to, most)?);
        Some(from + chance % (to.checked_sub(from)? + 1))
    });
    chosen.map_or_else(|| item.to_owned(), |number| number.to_string())
}
