//! Tips for flags that users know from Serf, Consul and kubectl.
//!
//! clap suggests the flag with the most similar spelling, which for these is the wrong one.

use std::ffi::OsString;

use clap::Command;
use clap::error::{ContextKind, ContextValue, ErrorKind};

/// Foreign flags, our flag, and what follows it in the tip.
const HABITS: [(&[&str], &str, &str); 10] = [
    (&["--format", "--output", "-o"], "json", ""),
    (&["--event-handler"], "on-event", " PROGRAM"),
    (&["--node", "--node-name"], "name", " NAME"),
    (&["--retry-join", "--seeds", "--peers"], "join", " HOST:PORT,…"),
    (&["--encrypt", "--keyring-file"], "key", " FILE"),
    (&["--data-dir", "--snapshot"], "state-dir", " DIR"),
    (&["--log-level"], "log", " LEVEL"),
    (&["--selector", "-l"], "tag", " KEY=VALUE"),
    (&["--rpc-addr", "--http-addr"], "http", " IP:PORT"),
    (&["--rpc-addr", "--http-addr"], "at", " HOST:PORT"),
];

/// Replaces clap's tips, if the chosen command has our form of the unknown flag.
pub(super) fn suggest(mut error: clap::Error, root: &Command, args: &[OsString]) -> clap::Error {
    let command =
        args.iter().skip(1).fold(root, |command, arg| command.find_subcommand(arg).unwrap_or(command));
    let has = |flag: &str| command.get_arguments().any(|arg| arg.get_long() == Some(flag));
    if error.kind() == ErrorKind::UnknownArgument
        && let Some(ContextValue::String(unknown)) = error.get(ContextKind::InvalidArg)
        && let Some((_, flag, value)) =
            HABITS.iter().find(|(foreign, flag, _)| foreign.contains(&unknown.as_str()) && has(flag))
    {
        // The usage line repeats clap's guess.
        error.remove(ContextKind::Usage);
        error.remove(ContextKind::SuggestedArg);
        let tip = format!("write --{flag}{value}");
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}
