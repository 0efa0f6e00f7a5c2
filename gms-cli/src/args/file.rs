//! `gms.toml`: the flags of `gms run`, `gms lead` and `gms lock` in a file.
//!
//! What the file says becomes the default of the flag, so that flags and variables win, and values are checked and
//! explained as they are on the command line.

use std::path::PathBuf;

use clap::{Arg, Command};

use super::settings::Settings;
use crate::exit::Failure;

/// Read where no other file is named.
pub(crate) const USUAL_FILE: &str = "gms.toml";
/// Commands that a file configures.
pub(super) const CONFIGURED: [&str; 4] = ["run", "lead", "lock", "doctor"];

/// `command` with the file that `args` or the environment name, else `gms.toml` where there is one, and its mistakes.
pub(super) fn configured(
    command: Command,
    args: &[std::ffi::OsString],
) -> Result<(Command, Vec<String>), Failure> {
    // Whatever else is wrong with the command line is said when it is parsed for good.
    let Ok(matches) = command.clone().ignore_errors(true).try_get_matches_from(args) else {
        return Ok((command, Vec::new()));
    };
    let Some((name, matches)) = matches.subcommand().filter(|(name, _)| CONFIGURED.contains(name)) else {
        return Ok((command, Vec::new()));
    };
    let named = matches.try_get_one::<PathBuf>("config").ok().flatten().cloned();
    let Some(file) = named.or_else(usual_file) else { return Ok((command, Vec::new())) };
    let name = name.to_owned();
    let settings = Settings::read(&file)?;
    let command = command.mut_subcommand(name, |command| settings.apply(command));
    // A file's `at` is for `gms lock`. It must not turn a member into a client.
    let command = command.mut_subcommand("lead", |lead| lead.mut_arg("at", |at| at.default_value(None)));
    Ok((command, settings.mistakes))
}

/// `gms.toml` in the working directory.
pub(crate) fn usual_file() -> Option<PathBuf> {
    Some(PathBuf::from(USUAL_FILE)).filter(|file| file.exists())
}

/// The flags that a file may set.
pub(crate) fn known(run: &Command) -> impl Iterator<Item = &Arg> {
    run.get_arguments()
        .filter(|arg| !arg.is_hide_set())
        .filter(|arg| arg.get_long().is_some_and(|flag| flag != "config") && arg.get_env().is_some())
}
