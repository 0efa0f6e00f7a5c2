//! `gms.toml`: the flags of `gms run`, `gms lead`, `gms cron` and `gms lock` in a file, and the mistakes in it.
//!
//! What the file says becomes the default of the flag, so that flags and variables win, and values are checked and
//! explained as they are on the command line.

use std::any::TypeId;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use clap::builder::Resettable;
use clap::{Arg, ArgAction, ArgMatches, Command};
use gms_text::permissions::{check_found, check_named};
use gms_text::{excerpt, limits};
use toml::{Spanned, Value};

use super::lone_flag::{check, detached, with_default};
use super::services::{self, SERVICE, ServiceSettings};
use super::usage::sentence;
use super::values::OrOff;
use super::{RunArgs, habits, lead};
use crate::exit::Failure;
use crate::files::unreadable;
use crate::package;

/// Flags that take a whole list as their one value.
const LISTS_IN_ONE_VALUE: [&str; 3] = ["at", "log", "success-codes"];

/// The files that the operator has named. They stay trusted for each reload.
static NAMED: Mutex<Vec<PathBuf>> = Mutex::new(Vec::new());

/// Lets any user own this file of settings, because the operator has named it.
pub(crate) fn trust(file: &Path) {
    named_files().push(file.into());
}

fn named_files() -> MutexGuard<'static, Vec<PathBuf>> {
    NAMED.lock().unwrap_or_else(PoisonError::into_inner)
}

/// What a file sets, with the names of the flags.
#[derive(Clone, PartialEq, Debug, Default)]
pub(crate) struct Settings {
    values: BTreeMap<String, Vec<String>>,
    /// The file of each value that a service's variable sets, or the name of this process's variable.
    origins: BTreeMap<String, PathBuf>,
}

impl Settings {
    /// Reads `file`. One file serves all commands, so it may have the keys of any.
    ///
    /// # Errors
    ///
    /// The file can't be read, is no TOML, or has a key or a value that the flags don't know. Or a stranger
    /// may write it, and so choose the member's health check and hooks.
    pub(crate) fn read(file: &Path) -> Result<Self, Failure> {
        Self::read_if_used(file, |_| true)
    }

    /// Like [`Self::read`], but a stranger's file counts as empty if the command would not use it.
    pub(super) fn read_if_used(file: &Path, is_used: impl Fn(&Self) -> bool) -> Result<Self, Failure> {
        let opened = gms_text::open(file).map_err(|error| unreadable(file.display(), &error))?;
        let about = opened.metadata().map_err(|error| unreadable(file.display(), &error))?;
        let is_named = named_files().iter().any(|named| named == file);
        let checked = if is_named { check_named(file, &about) } else { check_found(file, &about) };
        let Err(why) = checked else { return Self::read_from(opened, file) };
        // A stranger's pipe could hold this command up.
        if !is_named && about.is_file() && Self::read_from(opened, file).is_ok_and(|read| !is_used(&read)) {
            return Ok(Self::default());
        }
        let way_out = if is_named { "" } else { "; or name it in GMS_CONFIG, which trusts any owner" };
        Err(Failure::usage(format!("{} can't be used: {why}{way_out}", file.display())))
    }

    /// Like [`Self::read`], for settings that are only shown, or meant for another host. Anybody may own them.
    pub(crate) fn read_draft(file: &Path) -> Result<Self, Failure> {
        Self::read_from(gms_text::open(file).map_err(|error| unreadable(file.display(), &error))?, file)
    }

    fn read_from(opened: File, file: &Path) -> Result<Self, Failure> {
        let name = file.display();
        let text =
            gms_text::read_from(opened, limits::TEXT).map_err(|error| unreadable(file.display(), &error))?;
        Self::parse(&text)
            .map_err(|(line, wrong)| Failure::usage(format!("{name}, line {line}: {}", excerpt(&wrong))))
    }

    /// Reads the package's file, and the variables of its service, which win.
    pub(crate) fn of_package() -> Result<Self, Failure> {
        // The unit names it.
        trust(Path::new(package::SETTINGS));
        Self::read(Path::new(package::SETTINGS))?.with_variables(package::variables()?)
    }

    /// Adds the variables of this process that `gms run` reads.
    pub(crate) fn with_environment(self) -> Result<Self, Failure> {
        let root = super::command();
        let of = |name| root.find_subcommand(name).into_iter().flat_map(known);
        let short_names = of("lead").filter(|arg| arg.get_id().as_str().starts_with("health_"));
        let names = of("run").chain(short_names).filter_map(Arg::get_env);
        let variable = |name: &std::ffi::OsStr| {
            let (name, value) = (name.to_str()?, std::env::var(name).ok()?);
            Some(package::Variable { name: name.into(), value, file: name.into() })
        };
        self.with_variables(names.filter_map(variable).collect())
    }

    /// Refuses variables that need or exclude each other. clap treats them like flags, so a file
    /// can't supply one that is missing.
    pub(crate) fn check_variables(&self) -> Result<(), Failure> {
        let all = all_flags().mut_args(|arg| arg.env(Resettable::Reset));
        let as_flag = |arg: &Arg| {
            let flag = arg.get_long().filter(|flag| self.origins.contains_key(*flag))?;
            let value = self.values.get(flag)?.concat();
            Some(if arg.get_action().takes_values() {
                format!("--{flag}={value}")
            } else {
                format!("--{flag}")
            })
        };
        let flags: Vec<_> = all.get_arguments().filter_map(as_flag).collect();
        all.no_binary_name(true).try_get_matches_from(flags).map(drop).map_err(|error| {
            Failure::usage(format!(
                "variables count as flags, and {}: set these in one place",
                sentence(error)
            ))
        })
    }

    fn with_variables(self, variables: Vec<package::Variable>) -> Result<Self, Failure> {
        let (mut settings, all) = (self, all_flags());
        let last: BTreeMap<_, _> = variables.into_iter().map(|it| (it.name.clone(), it)).collect();
        if let Some((name, why)) =
            super::environment::retired(|name| Some(last.get(name)?.value.as_str().into()))
        {
            return Err(Failure::usage(format!("{}: {why}", last[name].file.display())));
        }
        let settings_only =
            last.into_values().filter(|it| !super::environment::is_ignored(&it.name, &it.value));
        for package::Variable { name, value, file } in settings_only {
            let at = |wrong: &str| format!("{}: {}", file.display(), excerpt(wrong));
            let is_named = |arg: &&Arg| arg.get_env().is_some_and(|it| *it == *name);
            let Some(arg) = known(&all).find(is_named) else {
                if let Some(wrong) = super::environment::misspelling(&all, &name, &value) {
                    return Err(Failure::usage(at(&wrong)));
                }
                continue;
            };
            let (flag, values) = (arg.get_long().unwrap_or_default(), vec![value]);
            check(arg, &values).map_err(|wrong| Failure::usage(at(&format!("{name}: {wrong}"))))?;
            settings.values.insert(flag.into(), values);
            settings.origins.insert(flag.into(), file);
        }
        Ok(settings)
    }

    /// The file of variables that sets this flag, if one does.
    pub(crate) fn origin(&self, flag: &str) -> Option<&Path> {
        self.origins.get(flag).map(PathBuf::as_path)
    }

    /// `file`, and the files of variables that add to it.
    pub(crate) fn sources(&self, file: &Path) -> String {
        let others: BTreeSet<_> = self.origins.values().collect();
        let others: Vec<_> = others.iter().map(|file| file.display().to_string()).collect();
        let with = if others.is_empty() { "" } else { " with " };
        format!("{}{with}{}", file.display(), others.join(" and "))
    }

    /// An error has the line number, and what is wrong there.
    fn parse(text: &str) -> Result<Self, (usize, String)> {
        check_size(text)?;
        let line = |offset| line_at(text, offset);
        let keys: BTreeMap<Spanned<String>, Value> = toml::from_str(text).map_err(|error| {
            let line = line(error.span().map_or_default(|span| span.start));
            let hint = text.lines().nth(line - 1).and_then(gms_text::lookalike).unwrap_or_default();
            (line, format!("{}{hint}", error.message()))
        })?;
        let (all, mut settings) = (all_flags(), Self::default());
        for (key, value) in keys {
            let (line, key) = (line(key.span().start), key.into_inner());
            let flag = key.replace('_', "-");
            let arg = known(&all)
                .find(|arg| arg.get_long() == Some(&flag))
                .ok_or_else(|| (line, unknown(&key, &all)))?;
            let values = if flag == SERVICE && value.is_table() {
                services::values_in(text).map_err(|(offset, wrong)| (line_at(text, offset), wrong))?
            } else {
                values(&value).ok_or_else(|| (line, unusable(&key, &value)))?
            };
            check(arg, &values).map_err(|wrong| (line, wrong))?;
            if let Some(kind) = wrong_kind(arg, &value) {
                return Err((line, format!("{key} is {kind}: write one text in quotes")));
            }
            if settings.values.insert(flag.clone(), values.clone()).is_some_and(|earlier| earlier != values) {
                return Err((line, format!("{key} and {flag} are the same setting: remove one")));
            }
        }
        Ok(settings)
    }

    /// The keys that `other` sets differently.
    pub(crate) fn differences(&self, other: &Self) -> Vec<String> {
        let flags: BTreeSet<_> = self.values.keys().chain(other.values.keys()).collect();
        let changed = flags.into_iter().filter(|flag| self.values.get(*flag) != other.values.get(*flag));
        changed.map(|flag| flag.replace('-', "_")).collect()
    }

    /// The named services. Reading the file has checked them.
    pub(crate) fn services(&self) -> Vec<ServiceSettings> {
        let values = self.values.get(SERVICE).into_iter().flatten();
        values.filter_map(|text| services::parse(text).ok()).flat_map(|list| list.0).collect()
    }

    /// Lets a member compare each reload with the file from which its arguments come.
    pub(super) fn keep_in(self, args: &mut RunArgs) {
        args.file_values = self.values;
    }

    /// The settings that were [kept](Self::keep_in) in these arguments.
    pub(crate) fn of_start(args: &RunArgs) -> Self {
        Self { values: args.file_values.clone(), ..Self::default() }
    }

    /// The flags that the file sets.
    pub(crate) fn flags(&self) -> impl Iterator<Item = &str> {
        self.values.keys().map(String::as_str)
    }

    /// Whether the file sets this flag.
    pub(crate) fn has(&self, flag: &str) -> bool {
        self.values.contains_key(flag)
    }

    /// What the file sets this flag to.
    pub(super) fn value(&self, flag: &str) -> Option<String> {
        self.values.get(flag).map(|values| values.join(","))
    }

    /// `command` with these settings as the defaults of its flags.
    pub(crate) fn apply(&self, command: Command) -> Command {
        command.mut_args(|arg| match arg.get_long().and_then(|flag| self.values.get(flag)) {
            Some(values) => with_default(arg, values),
            None => arg,
        })
    }

    /// `arg` with the setting of another flag as its default.
    pub(super) fn default_from(&self, flag: &str, arg: Arg) -> Arg {
        match self.values.get(flag) {
            Some(values) => with_default(arg, values),
            None => arg,
        }
    }
}

/// `gms run`, with the flags that a file may set for the other commands.
pub(crate) fn all_flags() -> Command {
    let root = super::command();
    let mut commands = CONFIGURED.iter().filter_map(|name| root.find_subcommand(name));
    let run = commands.next().expect("run comes first").clone();
    // `gms lead` has a flag `--health-cmd`, which would clash with the alias of `gms run`.
    let run = run.mut_args(|arg| arg.alias(Resettable::Reset));
    commands.flat_map(known).fold(run, |all, arg| {
        let is_there = all.get_arguments().any(|other| other.get_long() == arg.get_long());
        if is_there { all } else { all.arg(detached(arg)) }
    })
}

/// Says if `insecure` has no effect. clap refuses that on the command line, but not in a file.
pub(crate) fn without_effect(args: &RunArgs) -> Option<String> {
    let has_credentials = args.key.is_some() || args.quic.tls_cert.is_some();
    (args.insecure && has_credentials)
        .then(|| "insecure has no effect beside a key or certificates: remove it".into())
}

fn line_at(text: &str, offset: usize) -> usize {
    text[..text.floor_char_boundary(offset)].matches('\n').count() + 1
}

fn check_size(text: &str) -> Result<(), (usize, String)> {
    let mut size = 0;
    for (at, line) in text.lines().enumerate() {
        // Such a line may be the end of a multi-line string, with more settings behind it.
        let is_comment =
            line.trim_start().starts_with('#') && !line.contains("'''") && !line.contains(r#"""""#);
        size += 1 + if is_comment { 0 } else { line.len() as u64 };
        if size > limits::SETTINGS {
            let limit = limits::display(limits::SETTINGS);
            return Err((
                at + 1,
                format!("the settings are larger than {limit}: name a file such as `gms config init` prints"),
            ));
        }
    }
    Ok(())
}

/// What the value is, if the flag accepts it only because every value becomes text.
fn wrong_kind(arg: &Arg, value: &Value) -> Option<&'static str> {
    let is_list = matches!(arg.get_action(), ArgAction::Append)
        || arg.get_long().is_some_and(|flag| LISTS_IN_ONE_VALUE.contains(&flag));
    match value {
        Value::Array(items) if !is_list => match &items[..] {
            [only] => wrong_kind(arg, only),
            _ => Some("a list"),
        },
        Value::Boolean(false) if arg.get_value_parser().type_id() == TypeId::of::<OrOff>() => None,
        Value::Boolean(false) if arg.get_possible_values().iter().any(|it| it.matches("false", false)) => {
            None
        }
        Value::Boolean(_) if arg.get_value_parser().type_id() != TypeId::of::<bool>() => Some("a boolean"),
        _ => None,
    }
}

fn unknown(key: &str, run: &Command) -> String {
    // The comparison takes long for a long key.
    let key = &excerpt(key);
    let typed = key.to_lowercase().replace('_', "-");
    let likely = known(run).filter_map(|arg| arg.get_long()).filter(|flag| habits::is_likely(&typed, flag));
    let nearest = likely.min_by_key(|flag| strsim::damerau_levenshtein(&typed, flag));
    let has = |flag: &str| known(run).any(|arg| arg.get_long() == Some(flag));
    let meant = habits::our_flag(&format!("--{typed}"), has).map(|(flag, _)| flag).or(nearest);
    let guess = meant.map(|flag| format!("did you mean {}? ", flag.replace('-', "_"))).unwrap_or_default();
    format!("there is no setting {key:?}: {guess}`gms config init` shows all")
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

/// Says how to write a value that no flag can take.
fn unusable(key: &str, value: &Value) -> String {
    match value {
        _ if key == "tag" => r#"tag is a list of strings: write tag = ["service=web"]"#.into(),
        _ if key == SERVICE => "write a table for each service, such as [service.web]".into(),
        Value::Table(_) => format!("{key} can't be a table: write {key} = \"VALUE\""),
        Value::Float(_) | Value::Datetime(_) => {
            format!("{key} can't be a fraction or a date: write its value in quotes")
        }
        _ => format!("{key} has an item that is no string: write each item in quotes"),
    }
}

#[cfg(test)]
mod tests;

/// Read where no other file is named.
pub(crate) const USUAL_FILE: &str = "gms.toml";
/// Commands that a file configures.
const CONFIGURED: [&str; 5] = ["run", "lead", "lock", "doctor", "cron"];

/// `command` with the file that `args` or the environment name, else `gms.toml` where there is one, and its settings.
///
/// `names_member` says whether `gms lock` would take its address from a file.
pub(super) fn configured(
    command: Command,
    args: &[std::ffi::OsString],
    names_member: fn(&Settings) -> bool,
) -> Result<(Command, Settings), Failure> {
    if !args.iter().any(|arg| CONFIGURED.iter().any(|name| arg == name)) {
        return Ok((command, Settings::default()));
    }
    // Whatever else is wrong with the command line is said by the final parse.
    let Ok(matches) = command.clone().ignore_errors(true).try_get_matches_from(args) else {
        return Ok((command, Settings::default()));
    };
    let Some((name, matches)) = matches.subcommand().filter(|(name, _)| CONFIGURED.contains(name)) else {
        return Ok((command, Settings::default()));
    };
    let named = matches.try_get_one::<PathBuf>("config").ok().flatten().cloned();
    let is_used = |read: &Settings| {
        command.find_subcommand(name).is_none_or(|it| uses(it, matches, read, names_member))
    };
    let settings = match named.inspect(|file| trust(file)).or_else(usual_file) {
        Some(file) => Settings::read_if_used(&file, is_used)?,
        None if name == "doctor" && is_packaged() => Settings::of_package()?,
        None => return Ok((command, Settings::default())),
    };
    let command = command.mut_subcommand(name, |command| match (name, settings.apply(command)) {
        // A file's `at` is for `gms lock`. It must not turn a member into a client.
        ("lead" | "cron", command) => command.mut_arg("at", |at| at.default_value(None)),
        (_, command) => command,
    });
    Ok((command, settings))
}

/// Whether `command` would take anything from these settings.
fn uses(
    command: &Command,
    matches: &ArgMatches,
    settings: &Settings,
    names_member: fn(&Settings) -> bool,
) -> bool {
    let is_given = |id: &str| matches.contains_id(id) && !super::is_default(matches, id);
    let has_at = command.get_arguments().any(|arg| arg.get_id() == "at") && is_given("at");
    let is_lock = command.get_name() == "lock";
    if !is_lock && !has_at {
        // A member reads the file again at each reload.
        return true;
    }
    let is_taken = |arg: &Arg| {
        let flag = arg.get_long().unwrap_or_default();
        settings.has(flag) && !is_given(arg.get_id().as_str()) && (is_lock || !lead::sets_up_member(flag))
    };
    known(command).any(is_taken) || (!has_at && names_member(settings))
}

/// Whether a command that was given no file is to use the package's settings.
pub(crate) fn is_packaged() -> bool {
    named_file().is_none() && usual_file().is_none() && package::has(package::SETTINGS)
}

/// The file that `gms run` would read in place of `gms.toml`.
pub(crate) fn named_file() -> Option<PathBuf> {
    std::env::var_os("GMS_CONFIG").filter(|file| !file.is_empty()).map(PathBuf::from)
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
