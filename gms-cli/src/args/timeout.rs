//! `--timeout` limits the wait for one answer. In `flock` and `kubectl`, it limits the whole wait, so users of those
//! get a pointer.

use std::time::Duration;

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches};

use super::values;

const OF_LOCK: &str =
    "--timeout limits only the wait for a member's answer: to limit the wait for the lock, write -w";
/// The flags with which a command goes on for as long as it takes.
const ENDLESS: [&str; 3] = ["wait", "watch", "follow"];

/// The flag as `gms lock` has it.
pub(super) fn of_lock(arg: Arg) -> Arg {
    arg.help("How long to wait for its answer. For flock's --timeout, write -w").value_parser(parse_for_lock)
}

fn parse_for_lock(text: &str) -> Result<Duration, String> {
    let is_seconds = values::seconds_or_duration(text).is_ok();
    values::duration(text).map_err(|wrong| if is_seconds { format!("{OF_LOCK} {text}") } else { wrong })
}

/// Warns if the command would wait without limit. A variable or a file sets the flag for all commands, on purpose.
pub(super) fn doubt(matches: &ArgMatches) -> Option<String> {
    let (name, matches) = matches.subcommand()?;
    // clap panics when asked for a flag that this command lacks.
    let has = |flag: &str| matches.ids().any(|id| id == flag);
    if !has("timeout") || matches.value_source("timeout") != Some(ValueSource::CommandLine) {
        // The flag may belong to a nested subcommand, as in `gms jobs run`.
        return doubt(matches);
    }
    let is_on = |flag: &str| matches!(matches.try_get_one::<bool>(flag), Ok(Some(true)));
    if name == "lock" {
        return (!has("wait") && !is_on("nonblock")).then(|| OF_LOCK.into());
    }
    let flag = ENDLESS.into_iter().find(|flag| is_on(flag))?;
    Some(format!(
        "--timeout limits only the wait for each answer: to limit --{flag}, write timeout 10m gms ..."
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(line: &str) -> Option<String> {
        let command = crate::args::environment::without_variables(crate::args::command());
        match command.try_get_matches_from(line.split(' ')) {
            Ok(matches) => doubt(&matches),
            Err(error) => Some(error.to_string()),
        }
    }

    #[test]
    fn a_timeout_that_limits_no_wait_gets_a_pointer() {
        for (line, pointer) in [
            ("gms lock --timeout 1 x true", "write -w 1\n"),
            ("gms lock --timeout=0.5 x true", "write -w 0.5\n"),
            ("gms lock --timeout 0 x true", "write -w"),
            ("gms lock --timeout 1s x true", "write -w"),
            ("gms jobs run x --wait --timeout 5m", "to limit --wait"),
            ("gms drain --wait --timeout 5m", "to limit --wait"),
            ("gms status --watch --timeout 5m", "to limit --watch"),
        ] {
            assert!(said(line).is_some_and(|said| said.contains(pointer)), "{line}: {:?}", said(line));
        }
        for line in [
            "gms lock --timeout 1s -w 5 x true",
            "gms lock --timeout 1s -n x true",
            "gms lock x curl --timeout 1",
            "gms drain --wait",
            "gms jobs run x --timeout 5m",
            "gms wait --timeout 5m",
        ] {
            assert_eq!(said(line), None, "{line}");
        }
    }
}
