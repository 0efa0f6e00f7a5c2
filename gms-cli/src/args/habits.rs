//! Tips for unknown flags, settings and commands. A tip is likely, or absent.
//!
//! Users bring words from Serf, Consul and kubectl. For those, the most similar spelling is the wrong
//! guess, so tables name our form. Any other guess must pass as a typing mistake or a part of the name.

use std::ffi::OsString;

use clap::Command;
use clap::error::{ContextKind, ContextValue, ErrorKind};

/// Foreign or former flags, our flag, and what follows it in the tip.
const HABITS: [(&[&str], &str, &str); 14] = [
    (&["--format", "--output", "-o"], "json", ""),
    (&["--event-handler"], "on-event", " PROGRAM"),
    (&["--node", "--node-name"], "name", " NAME"),
    (&["--retry-join", "--start-join", "--seed", "--seeds", "--peers"], "join", " HOST:PORT,…"),
    (&["--encrypt", "--keyring-file"], "key", " FILE"),
    (&["--data-dir", "--snapshot"], "state-dir", " DIR"),
    (&["--health-check", "--healthcheck"], "health-cmd", " COMMAND"),
    (&["--health-check", "--healthcheck"], "member-health-cmd", " COMMAND"),
    (&["--timeout"], "member-timeout", " DURATION"),
    (&["--log-level"], "log", " LEVEL"),
    (&["--selector", "-l"], "tag", " KEY=VALUE"),
    (&["--rpc-addr", "--http-addr"], "http", " IP:PORT"),
    (&["--rpc-addr", "--http-addr"], "at", " HOST:PORT"),
    (&["--http-token"], "http-secret", " FILE"),
];

/// Foreign commands, and what follows `gms` in the tip.
const COMMANDS: [(&[&str], &str); 10] = [
    (&["stop", "shutdown", "quit"], "leave"),
    (&["start", "agent", "serve"], "run"),
    (&["join"], "run --join HOST"),
    (&["list", "ls", "nodes", "peers"], "members"),
    (&["info", "health"], "status"),
    (&["monitor"], "events"),
    (&["watch"], "members --watch -- PROGRAM"),
    (&["maint", "maintenance"], "drain, and afterwards gms undrain"),
    (&["force-leave", "kick", "evict"], "remove MEMBER"),
    (&["log", "logs"], "events, or gms jobs logs JOB"),
];

/// Replaces clap's guesses with our form of a foreign word, and drops the unlikely ones.
pub(super) fn suggest(mut error: clap::Error, root: &Command, args: &[OsString]) -> clap::Error {
    let command =
        args.iter().skip(1).fold(root, |command, arg| command.find_subcommand(arg).unwrap_or(command));
    let (typed, guessed) = match error.kind() {
        ErrorKind::UnknownArgument => (ContextKind::InvalidArg, ContextKind::SuggestedArg),
        ErrorKind::InvalidSubcommand => (ContextKind::InvalidSubcommand, ContextKind::SuggestedSubcommand),
        _ => return error,
    };
    let Some(ContextValue::String(typed)) = error.get(typed).cloned() else { return error };
    let is_first = args.get(1).is_some_and(|first| first == typed.as_str());
    let tip = match COMMANDS.iter().find(|(foreign, _)| is_first && foreign.contains(&typed.as_str())) {
        Some((_, ours)) => Some(format!("write gms {ours}")),
        None => flag_tip(&typed, command, args),
    };
    let mut guesses = match error.remove(guessed) {
        Some(ContextValue::String(guess)) => vec![guess],
        Some(ContextValue::Strings(guesses)) => guesses,
        _ => Vec::new(),
    };
    let has_guessed = !guesses.is_empty();
    guesses.retain(|guess| tip.is_none() && is_likely(&typed, guess));
    if !guesses.is_empty() {
        error.insert(guessed, ContextValue::Strings(guesses));
    } else if has_guessed || tip.is_some() {
        // The usage line repeats clap's guess.
        error.remove(ContextKind::Usage);
    }
    if let Some(tip) = tip {
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

/// Returns the tip for a foreign or former flag, or for one of ours with a single dash.
fn flag_tip(typed: &str, command: &Command, args: &[OsString]) -> Option<String> {
    let has = |flag: &str| {
        let mut all = command.get_arguments();
        all.any(|arg| {
            arg.get_long() == Some(flag) || arg.get_all_aliases().is_some_and(|it| it.contains(&flag))
        })
    };
    let tip = |typed: &str| our_flag(typed, has).map(|(flag, value)| format!("write --{flag}{value}"));
    if typed.len() != 2 || !typed.starts_with('-') {
        return tip(typed);
    }
    // Serf writes `-join`, of which clap reports only `-j`.
    let word =
        args.iter().filter_map(|arg| arg.to_str()?.split('=').next()).find(|it| it.starts_with(typed))?;
    if has(&word[1..]) {
        return Some(format!("write -{word}, with two dashes"));
    }
    tip(&format!("-{word}")).or_else(|| tip(typed))
}

/// Returns our form of a foreign flag among those that a command `has`, and what follows it in a tip.
pub(super) fn our_flag(typed: &str, has: impl Fn(&str) -> bool) -> Option<(&'static str, &'static str)> {
    let habit = HABITS.iter().find(|(foreign, flag, _)| foreign.contains(&typed) && has(flag));
    habit.map(|&(_, flag, value)| (flag, value))
}

/// Whether a user who wrote `typed` may well have meant `known`.
pub(super) fn is_likely(typed: &str, known: &str) -> bool {
    let [typed, known] = [typed, known].map(|name| name.trim_start_matches('-'));
    let is_part = typed.len() >= 3 && (known.starts_with(typed) || known.ends_with(&format!("-{typed}")));
    // Allow one typing mistake, and one more for every 7 characters.
    is_part || typed.starts_with(known) || strsim::damerau_levenshtein(typed, known) <= known.len() / 7 + 1
}
