//! Variables in the place of flags. Those that are set to nothing count as unset: service files and shells often leave
//! them empty. Errors name the variable if the value came from there.

use std::ffi::{OsStr, OsString};

use clap::builder::Resettable;
use clap::error::{ContextKind, ContextValue};
use clap::{Command, CommandFactory as _};

use crate::exit::Failure;
use crate::title::arguments;

/// Scripts use this name too, for their own purposes.
const SERVICE: &str = "GMS_SERVICE";

/// Whether a variable counts as unset. Each definition of a service has an `=`.
pub(crate) fn is_ignored(name: &str, value: &str) -> bool {
    value.is_empty() || (name == SERVICE && !value.contains('='))
}

/// Returns a warning for `gms run`, whose user may have meant that variable for it.
pub(super) fn doubt() -> Option<String> {
    let value = std::env::var(SERVICE).ok().filter(|value| !value.is_empty())?;
    is_ignored(SERVICE, &value).then(|| {
        format!("{SERVICE} defines no service, and is ignored: for one, write NAME = {{ port = 8080 }}")
    })
}

/// `command` without the environment variables that count as unset at the moment.
pub(crate) fn without_empty_variables(command: Command) -> Command {
    without(command, &|variable| {
        std::env::var_os(variable)
            .is_some_and(|value| is_ignored(&variable.to_string_lossy(), &value.to_string_lossy()))
    })
}

/// `command` without any variable, so that the user's settings don't change a unit test.
#[cfg(test)]
pub(crate) fn without_variables(command: Command) -> Command {
    without(command, &|_| true)
}

fn without(command: Command, is_unwanted: &dyn Fn(&OsStr) -> bool) -> Command {
    command
        .mut_args(|arg| if arg.get_env().is_some_and(is_unwanted) { arg.env(Resettable::Reset) } else { arg })
        .mut_subcommands(|command| without(command, is_unwanted))
}

/// Finds a retired variable that is unsafe to ignore. Returns its name, and the error.
///
/// An unknown flag is an error anyway. An unknown variable is not, because other programs use this prefix too.
pub(crate) fn retired(lookup: impl Fn(&str) -> Option<OsString>) -> Option<(&'static str, String)> {
    let value = |name: &str| lookup(name).filter(|value| !value.is_empty());
    // A member would serve its API without the password.
    let (name, step) = if value("GMS_HTTP_TOKEN").is_some() && value("GMS_HTTP_SECRET").is_none() {
        ("GMS_HTTP_TOKEN", "rename it to GMS_HTTP_SECRET")
    // The user of `leave` relies on the member's exit to stop unsafe work.
    } else if value("GMS_QUORUM_LOSS").is_some_and(|value| value != "wait") {
        let step = "a member does not exit when it loses the majority, so unset it and run the work with \
                    `gms lead`, or react to the event quorum_lost with --on-event";
        ("GMS_QUORUM_LOSS", step)
    } else {
        return None;
    };
    Some((name, format!("{name} is retired: {step}")))
}

pub(crate) fn is_set(variable: impl AsRef<OsStr>) -> bool {
    std::env::var_os(variable).is_some_and(|value| !value.is_empty())
}

/// Finds a variable that looks like a setting of the chosen command, with a typing mistake. Returns the error.
///
/// A job with a misspelt schedule would run without pause.
pub(super) fn misspelt(root: &Command, args: &[OsString]) -> Option<String> {
    let chosen = root.find_subcommand(args.get(1)?)?;
    // `gms config` looks at the settings of the other commands.
    let used = if chosen.get_name() == "config" { root } else { chosen };
    std::env::vars_os().find_map(|(name, value)| {
        let name = name.to_str().filter(|name| name.starts_with("GMS_") && !value.is_empty())?;
        meant(used, name)?;
        // It may be the setting of a command that `root` lacks.
        let all = super::Cli::command();
        meant(&all, name).filter(|meant| variables(used).contains(meant))?;
        misspelling(&all, name, &value.to_string_lossy())
    })
}

/// Says which setting a variable that is none looks like.
pub(crate) fn misspelling(command: &Command, name: &str, value: &str) -> Option<String> {
    let meant = meant(command, name)?;
    let arg = setting(command, meant)?;
    // The value must suit the setting, so a script's `GMS_BIN=/usr/bin/gms` is no `GMS_BIND`. But to lose a
    // schedule is worse than to refuse a stranger.
    let is_meant = meant == "GMS_SCHEDULE" || super::lone_flag::check(arg, &[value.into()]).is_ok();
    let name = gms_text::escape(name);
    is_meant.then(|| {
        format!(
            "{name} is no setting: did you mean {meant}? If it is your own, hide it from gms with env -u {name}, \
             and set it in the job's command"
        )
    })
}

fn setting<'a>(command: &'a Command, variable: &str) -> Option<&'a clap::Arg> {
    let own = command.get_arguments().find(|arg| arg.get_env().is_some_and(|it| it == variable));
    own.or_else(|| command.get_subcommands().find_map(|sub| setting(sub, variable)))
}

fn meant<'a>(command: &'a Command, name: &str) -> Option<&'a str> {
    let known = variables(command);
    // Scripts have their own `GMS_HTTP_PORT`, and Kubernetes gives it to every pod for a Service `gms-http`.
    if known.contains(&name) || name.ends_with("_PORT") {
        return None;
    }
    // Only this name is recognized without its prefix.
    let upper = if name == "SCHEDULE" { "GMS_SCHEDULE".into() } else { name.to_ascii_uppercase() };
    // Other programs, and Kubernetes, set variables with this prefix too. So only near misses count.
    let is_near = |known: &&&str| {
        // Allow one typing mistake, and one more for every 12 characters.
        let edits = known.len() / 12 + 1;
        // The distance is slow to compute, and is at least the difference in length.
        upper.chars().count().abs_diff(known.len()) <= edits
            && strsim::damerau_levenshtein(&upper, known) <= edits
    };
    known.iter().find(is_near).copied()
}

fn variables(command: &Command) -> Vec<&str> {
    let own = command.get_arguments().filter_map(|arg| arg.get_env()?.to_str());
    own.chain(command.get_subcommands().flat_map(variables)).collect()
}

/// The failure, which begins with the variable instead of the flag if the wrong value came from there.
///
/// An error about a setting begins with its flag. Swapping that word here spares each check, also in
/// the core, from knowing where its value came from.
pub(crate) fn blame(failure: Failure) -> Failure {
    // Building the command line once more would take as long as most commands do.
    if !failure.sentence.starts_with("--") {
        return failure;
    }
    let variable = variable(&super::command(), &failure.sentence, arguments());
    match (variable, failure.sentence.split_once(' ')) {
        (Some(variable), Some((_, rest))) => Failure { sentence: format!("{variable} {rest}"), ..failure },
        _ => failure,
    }
}

/// The same for an error of the command line.
pub(crate) fn blame_usage(mut error: clap::Error, command: &Command) -> clap::Error {
    for kind in [ContextKind::InvalidArg, ContextKind::PriorArg] {
        if let Some(ContextValue::String(flag)) = error.get(kind)
            && let Some(variable) = variable(command, flag, arguments())
        {
            error.insert(kind, ContextValue::String(variable));
        }
    }
    error
}

/// The variable that sets the flag with which `text` begins, unless the flag is among the arguments.
fn variable(command: &Command, text: &str, args: &[OsString]) -> Option<String> {
    let flag = text.split([' ', '=', ':']).next().filter(|flag| flag.starts_with("--"))?;
    let is_given = |arg: &OsString| arg.to_string_lossy().split('=').next() == Some(flag);
    if args.iter().any(is_given) {
        return None;
    }
    let variable = find(command, flag.trim_start_matches('-'))?;
    is_set(variable).then(|| variable.to_string_lossy().into_owned())
}

/// The variable of a flag, at whatever command it is.
fn find<'a>(command: &'a Command, flag: &str) -> Option<&'a OsStr> {
    let own = command.get_arguments().find(|arg| arg.get_long() == Some(flag)).and_then(|arg| arg.get_env());
    own.or_else(|| command.get_subcommands().find_map(|sub| find(sub, flag)))
}
