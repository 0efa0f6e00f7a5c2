//! `gms.toml`: the flags of `gms run` and `gms lead` in a file.
//!
//! What the file says becomes the default of the flag, so that flags and variables win, and values are checked and
//! explained as they are on the command line.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use clap::builder::{OsStr, Resettable};
use clap::{Arg, ArgAction, Command};
use toml::{Spanned, Value};

use crate::exit::Failure;

/// Read where no other file is named.
pub(crate) const USUAL_FILE: &str = "gms.toml";
/// Commands that a file configures.
const CONFIGURED: [&str; 3] = ["run", "lead", "doctor"];

/// What a file sets, with the names of the flags.
#[derive(Clone, PartialEq, Debug, Default)]
pub(crate) struct Settings(BTreeMap<String, Vec<String>>);

impl Settings {
    /// Reads `file` for the flags of `run`.
    ///
    /// # Errors
    ///
    /// The file can't be read, is no TOML, or has a key or a value that the flags don't know.
    pub(crate) fn read(file: &Path, run: &Command) -> Result<Self, Failure> {
        let text = crate::files::read_text(file).map_err(|error| {
            Failure::usage(format!("{} can't be read ({error}): name a readable file", file.display()))
        })?;
        Self::parse(&text, run)
            .map_err(|(line, wrong)| Failure::usage(format!("{}, line {line}: {wrong}", file.display())))
    }

    fn parse(text: &str, run: &Command) -> Result<Self, (usize, String)> {
        let line = |offset: usize| text[..offset.min(text.len())].matches('\n').count() + 1;
        let keys: BTreeMap<Spanned<String>, Value> = toml::from_str(text)
            .map_err(|error| (line(error.span().map_or(0, |span| span.start)), error.message().to_owned()))?;
        let mut settings = BTreeMap::new();
        for (key, value) in keys {
            let wrong = |wrong| (line(key.span().start), wrong);
            let flag = key.get_ref().replace('_', "-");
            let arg = known(run)
                .find(|arg| arg.get_long() == Some(&flag))
                .ok_or_else(|| wrong(unknown(key.get_ref(), run)))?;
            let values = values(&value).ok_or_else(|| {
                wrong(format!("{} takes a text, a number, true, false, or a list of them", key.get_ref()))
            })?;
            check(arg, &values).map_err(wrong)?;
            settings.insert(flag, values);
        }
        Ok(Self(settings))
    }

    /// Whether the file sets this flag.
    pub(crate) fn has(&self, flag: &str) -> bool {
        self.0.contains_key(flag)
    }

    /// `command` with these settings as the defaults of its flags.
    pub(crate) fn apply(&self, command: Command) -> Command {
        command.mut_args(|arg| match arg.get_long().and_then(|flag| self.0.get(flag)) {
            Some(values) => with_default(arg, values),
            None => arg,
        })
    }
}

/// `command` with the file that `args` or the environment name, else `gms.toml` where there is one.
pub(super) fn configured(command: Command, args: &[std::ffi::OsString]) -> Result<Command, Failure> {
    // Whatever else is wrong with the command line is said when it is parsed for good.
    let Ok(matches) = command.clone().ignore_errors(true).try_get_matches_from(args) else {
        return Ok(command);
    };
    let Some((name, matches)) = matches.subcommand().filter(|(name, _)| CONFIGURED.contains(name)) else {
        return Ok(command);
    };
    let named = matches.try_get_one::<PathBuf>("config").ok().flatten().cloned();
    let Some(file) = named.or_else(usual_file) else { return Ok(command) };
    let name = name.to_owned();
    let settings = Settings::read(&file, command.find_subcommand(&name).unwrap_or(&command))?;
    Ok(command.mut_subcommand(name, |command| settings.apply(command)))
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

fn unknown(key: &str, run: &Command) -> String {
    let names = known(run).filter_map(|arg| arg.get_long()).map(|flag| flag.replace('-', "_"));
    let nearest = names
        .max_by(|one, other| strsim::jaro_winkler(key, one).total_cmp(&strsim::jaro_winkler(key, other)));
    let nearest = nearest.unwrap_or_default();
    format!("there is no setting {key:?}: did you mean {nearest}? `gms config init` shows all")
}

fn values(value: &Value) -> Option<Vec<String>> {
    Some(match value {
        Value::String(text) => vec![text.clone()],
        Value::Integer(number) => vec![number.to_string()],
        Value::Boolean(is_set) => vec![is_set.to_string()],
        Value::Array(items) => {
            let items: Option<Vec<_>> = items.iter().map(values).collect();
            items?.concat()
        }
        Value::Float(_) | Value::Datetime(_) | Value::Table(_) => return None,
    })
}

/// Has clap parse the values, so that it says the same as on the command line.
fn check(arg: &Arg, values: &[String]) -> Result<(), String> {
    // Other flags that it names are not there, which clap takes for a bug in debug builds.
    let arg =
        arg.clone().env(Resettable::Reset).conflicts_with(Resettable::Reset).requires(Resettable::Reset);
    let lone = Command::new("gms").no_binary_name(true).arg(with_default(arg, values));
    lone.try_get_matches_from::<_, &str>([]).map(drop).map_err(|error| sentence(&error))
}

/// What clap says is wrong, in one line.
pub(crate) fn sentence(error: &clap::Error) -> String {
    let text = error.to_string();
    // What follows the first empty line is about the command line.
    let lines = text.trim_start_matches("error: ").lines().take_while(|line| !line.is_empty());
    lines.fold(String::new(), |mut all, line| {
        let _ = write!(all, "{}{}", if all.is_empty() { "" } else { " " }, line.trim());
        all
    })
}

fn with_default(arg: Arg, values: &[String]) -> Arg {
    let takes_one = !matches!(arg.get_action(), ArgAction::Append);
    let values = if takes_one { vec![values.join(",")] } else { values.to_vec() };
    arg.default_values(values.into_iter().map(OsStr::from))
}

#[cfg(test)]
mod tests;
