//! The command line: commands, flags and environment variables.

pub(crate) mod addressee;
mod checks;
mod client;
mod config;
pub(crate) mod conflicts;
mod cron;
mod demo;
mod diagram;
pub(crate) mod environment;
mod habits;
pub(crate) mod health_url;
mod job;
mod keys;
mod lead;
pub(crate) mod lists;
mod lock;
pub(crate) mod lone_flag;
mod roles;
mod run;
mod seeds;
pub(crate) mod services;
pub(crate) mod settings;
pub(crate) mod short_names;
mod simulate;
mod status;
mod timeout;
mod transport;
pub(crate) mod usage;
mod values;
mod versions;
mod wrapper;

use std::fmt::Write as _;

use clap::parser::ValueSource;
use clap::{Args as _, CommandFactory as _, FromArgMatches as _, Parser, Subcommand};

pub(crate) use client::{
    At, CheckArgs, EventsArgs, LeaveArgs, Listing, MembersArgs, RemoveArgs, Secret, StatusFilter,
    SuspectArgs, ViewArgs,
};
pub(crate) use config::{ConfigArgs, ConfigCommand, ConfigFileArgs};
pub(crate) use cron::{CronArgs, JobOptions};
pub(crate) use demo::{DemoArgs, Fault};
pub(crate) use diagram::DiagramArgs;
pub(crate) use job::{AttemptArgs, HealthArgs, check_length};
pub(crate) use keys::{KeyArgs, KeyCommand, KeygenArgs};
pub(crate) use lead::{GuardArgs, LeadArgs};
pub(crate) use lock::LockArgs;
pub(crate) use roles::{
    DrainArgs, DrainWaitArgs, LogsArgs, OrderArgs, PauseArgs, RolesArgs, RolesCommand, TagArgs, TagCommand,
};
pub(crate) use run::{DoctorArgs, LogFormat, OutsideArgs, ProfileName, RunArgs, SentinelArgs};
pub(crate) use seeds::{BootstrapArgs, RecoverArgs, SeedsArgs, SeedsCommand, SetSeedsArgs};
pub(crate) use simulate::{FaultArgs, SimulateArgs, WorldArgs};
pub(crate) use status::{HistoryArgs, StatusArgs, TopArgs, WaitArgs, WhyArgs};
pub(crate) use transport::{CertsArgs, CertsCommand, TransportName};
pub(crate) use values::{Advertised, BindAddr, HttpAddr, Moment, Place};
pub(crate) use versions::{VersionsArgs, VersionsCommand};

use crate::exit::Failure;
use crate::output;

/// The widest line of a help text.
const COLUMNS_MAX: usize = 100;

/// The whole command line.
#[derive(Parser, Debug)]
#[command(name = "gms", version = env!("VERSION_WITH_COMMIT"))]
#[command(about = ABOUT, after_help = START, after_long_help = LONG_END)]
#[command(max_term_width = COLUMNS_MAX, help_expected = true)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
    /// Whether the user has left `--timeout` unset.
    #[arg(skip)]
    pub(crate) has_default_timeout: bool,
}

impl Cli {
    /// The arguments of this process, completed by its environment and its configuration file.
    pub(crate) fn read() -> Result<Self, Misread> {
        let args: Vec<_> = std::env::args_os().collect();
        let is_lock = args.get(1).is_some_and(|name| name == "lock");
        let command = if is_lock { only_lock() } else { Self::command() };
        let misspelt = environment::misspelt(&command, &args);
        let command = if is_lock { tidy(command) } else { polished(only_chosen(command, &args)) };
        let command = environment::without_empty_variables(command);
        let (command, settings) =
            settings::configured(command, &args, addressee::names_member).map_err(Misread::File)?;
        let (command, is_named) = addressee::aim(command, &args, &settings).map_err(Misread::File)?;
        let mut command = short_names::for_chosen(command, &args, &settings);
        let mut matches = command
            .try_get_matches_from_mut(&args)
            .map_err(|error| lists::suggest_quotes(error, &args))
            .map_err(|error| habits::suggest(error, &command, &args))
            .map_err(|error| Misread::Args(environment::blame_usage(error, &command)))?;
        let retired = environment::retired(|name| std::env::var_os(name)).map(|(_, why)| why);
        if let Some(why) = retired.or(misspelt) {
            return Err(Misread::Args(clap::Error::raw(clap::error::ErrorKind::InvalidValue, why + "\n")));
        }
        lead::refuse_idle_flags(&mut command, &matches).map_err(Misread::Args)?;
        conflicts::refuse(&settings, &matches).map_err(|why| Misread::File(Failure::usage(why)))?;
        wrapper::refuse_check(&matches).map_err(Misread::File)?;
        if is_default(&matches, "at") && !is_named {
            crate::package::allow_socket();
        }
        let has_default_timeout = is_default(&matches, "timeout");
        let overrides_services = is_given(&matches, "service_lists");
        let mut warnings = Vec::from_iter(timeout::doubt(&matches));
        let mut cli = Self::from_arg_matches_mut(&mut matches)
            .map_err(|error| Misread::Args(error.format(&mut command)))?;
        warnings.extend(lists::split(&mut cli.command));
        if matches!(cli.command, Command::Run(_)) {
            warnings.extend(environment::doubt());
        }
        if let Some(run) = cli.command.member_mut() {
            settings.keep_in(run);
            run.overrides_services = overrides_services;
        }
        let member = cli.command.member_mut().map(|run| &*run);
        warnings.extend(member.into_iter().flat_map(settings::without_effect));
        let logs_json = member.is_some_and(|run| run.outside.log_format == LogFormat::Json);
        warnings.iter().map(String::as_str).for_each(if logs_json {
            output::warn_as_json
        } else {
            output::warn
        });
        Ok(Self { has_default_timeout, ..cli })
    }

    /// Parses these words alone. clap's own methods would also read the environment of whoever runs the tests.
    #[cfg(test)]
    pub(crate) fn from_words<'a>(words: impl IntoIterator<Item = &'a str>) -> Result<Self, clap::Error> {
        let matches = environment::without_variables(Self::command()).try_get_matches_from(words)?;
        let mut cli = Self::from_arg_matches(&matches)?;
        lists::split(&mut cli.command);
        Ok(cli)
    }
}

/// The command line without any other command than `gms lock`. Scripts may run that hundreds of times, and
/// defining all flags takes half of a start's page faults.
fn only_lock() -> clap::Command {
    let lock = LockArgs::augment_args(clap::Command::new("lock"));
    clap::Command::new("gms").max_term_width(COLUMNS_MAX).subcommand(lock)
}

/// Empties the commands that `args` don't choose. Copying all their flags would slow each start down.
fn only_chosen(root: clap::Command, args: &[std::ffi::OsString]) -> clap::Command {
    let Some(chosen) = args.get(1).and_then(|name| root.find_subcommand(name)) else { return root };
    let chosen = chosen.get_name().to_owned();
    root.mut_subcommands(|it| {
        if it.get_name() == chosen { it } else { clap::Command::new(it.get_name().to_owned()) }
    })
}

/// Whether the command has this flag, and the user has not set it.
fn is_default(matches: &clap::ArgMatches, flag: &str) -> bool {
    if let Some((_, inner)) = matches.subcommand() {
        return is_default(inner, flag);
    }
    matches.ids().any(|id| id == flag) && matches.value_source(flag) == Some(ValueSource::DefaultValue)
}

/// Whether the command line or a variable sets `flag`.
fn is_given(matches: &clap::ArgMatches, flag: &str) -> bool {
    if let Some((_, inner)) = matches.subcommand() {
        return is_given(inner, flag);
    }
    matches.ids().any(|id| id == flag) && !is_default(matches, flag)
}

/// Why a command line can't be understood.
#[derive(Debug)]
pub(crate) enum Misread {
    /// Itself.
    Args(clap::Error),
    /// The file that completes it, or the process that has started this one.
    File(Failure),
}

const ABOUT: &str = "\
GMS detects failed processes and hosts, over UDP or QUIC, and gives every member of a cluster \
the same list of who is alive. Built on that, it runs a job on exactly one host.";

const START: &str = "\
New here? Run `gms demo`. It needs no setup and takes two seconds.";

const LONG_END: &str = "\
New here? Run `gms demo`. It needs no setup and takes two seconds.

Examples:
  gms demo
  gms run --name a --key gms.key --join 10.0.0.1,10.0.0.2,10.0.0.3
  gms members
  gms status
  gms lead web --key gms.key --join 10.0.0.1,10.0.0.2,10.0.0.3 -- ./server
  gms cron crontab --key gms.key --join 10.0.0.1,10.0.0.2,10.0.0.3
  gms jobs

Exit codes:
  0    Success
  1    Something failed, such as a port that is in use
  2    Bad usage or configuration
  3    run: could not join
  4    run: removed from the cluster (with --no-rejoin)
  5    Reserved: no command uses it
  6    members, view: the member is cut off from the majority
  101  A bug in gms: please report its message
  130  simulate: interrupted

gms status and gms lock have their own exit codes: see their --help.";

/// The command line as it is parsed and shown.
pub(crate) fn command() -> clap::Command {
    polished(Cli::command())
}

/// Adds what the derived definition can't express.
fn polished(root: clap::Command) -> clap::Command {
    let command = root.mut_subcommand("doctor", |doctor| {
        // It is empty if another command was chosen.
        let has_flags = doctor.get_arguments().next().is_some();
        if has_flags { doctor.mut_arg("json", |arg| arg.help("Print JSON")) } else { doctor }
    });
    group_by_task(tidy(command.mut_subcommand("jobs", roles::speak_of_jobs)))
}

/// Keeps the variables' values out of the help.
fn tidy(command: clap::Command) -> clap::Command {
    // `gms run` has a variable for each flag: its help says so once, not forty times.
    let is_run = matches!(command.get_name(), "run" | "doctor");
    command
        .mut_args(|arg| arg.hide_env(is_run).hide_env_values(true))
        .mut_args(|arg| if is_run { run::without_job(arg) } else { arg })
        .mut_subcommands(tidy)
}

/// What to do.
#[derive(Subcommand, Debug)]
pub(crate) enum Command {
    /// See GMS at work: five members on this machine, one is killed
    Demo(DemoArgs),
    /// Run a member
    ///
    /// It runs until SIGTERM or SIGINT (Ctrl-C), then leaves the cluster and exits.
    Run(Box<RunArgs>),
    /// Find what keeps this host from its cluster: ports, names, keys, limits
    Doctor(Box<DoctorArgs>),
    /// Say whether the cluster is healthy, and what to do if not
    Status(StatusArgs),
    /// Watch the cluster live in the terminal
    Top(TopArgs),
    /// Wait until the cluster is ready, in scripts
    Wait(WaitArgs),
    /// Explain what happened to a job or a member
    Why(WhyArgs),
    /// List who came and went and where jobs moved, and why
    History(HistoryArgs),
    /// List the members of the cluster
    Members(MembersArgs),
    /// Show the cluster's state and its members
    View(ViewArgs),
    /// List the voters, or change the seeds (alias: voters)
    #[command(visible_alias = "voters")]
    Seeds(SeedsArgs),
    /// Continue after most fixed voters are permanently lost
    Recover(RecoverArgs),
    /// Start a cluster of identical replicas, unless one works
    Bootstrap(BootstrapArgs),
    /// Run a program on exactly one of several hosts
    ///
    /// If its host or its process fails, another one starts the program.
    Lead(Box<LeadArgs>),
    /// Run each line of a crontab on exactly one of several hosts
    ///
    /// It reads the file as cron does. If a host fails, the others take its jobs over.
    Cron(Box<CronArgs>),
    // Its help is on the type, where `only_lock` finds it too.
    Lock(LockArgs),
    /// The part of `gms lead` that ends the program in time
    #[command(hide = true)]
    Guard(GuardArgs),
    /// List the jobs; run, pause or move one, or read its logs
    Jobs(RolesArgs),
    /// Like `gms jobs`, and also list locks, tokens and candidates
    Roles(RolesArgs),
    /// Change the tags of a member
    Tag(TagArgs),
    /// Take roles and requests off a member, or requests off one service
    Drain(DrainWaitArgs),
    /// Let a member or a service have work again after `gms drain`
    Undrain(DrainArgs),
    /// Follow events: who joined, left or crashed
    Events(EventsArgs),
    /// Make a member leave the cluster and exit
    Leave(LeaveArgs),
    /// Report a member that seems broken, so that it is checked
    Suspect(SuspectArgs),
    /// Check whether a member is alive
    Check(CheckArgs),
    /// Remove a member from the cluster, even if it is alive
    Remove(RemoveArgs),
    /// Simulate a cluster of any size, with crashes and network faults
    ///
    /// Nothing runs on your network. After every step, GMS checks that its promises hold.
    Simulate(Box<SimulateArgs>),
    /// Show which member runs which build, or limit the wire version
    Versions(VersionsArgs),
    /// Draw the messages between members as a sequence diagram
    Diagram(DiagramArgs),
    /// Create a key for a cluster
    Keygen(KeygenArgs),
    /// Show which member uses which key
    Key(KeyArgs),
    /// Create and show certificates for `--transport quic`
    Certs(CertsArgs),
    /// Check, show or create a configuration file
    Config(ConfigArgs),
    /// Print a completion script for your shell
    Completions(CompletionsArgs),
    /// Write the manual pages
    Man(ManArgs),
}

impl Command {
    /// The flags of a member, if this command has them.
    fn member_mut(&mut self) -> Option<&mut RunArgs> {
        match self {
            Self::Run(args) => Some(args),
            Self::Doctor(args) => Some(&mut args.run),
            Self::Lead(args) => Some(&mut args.run),
            Self::Cron(args) => Some(&mut args.run),
            _ => None,
        }
    }
}

const COMPLETIONS_EXAMPLES: &str = "\
Examples:
  gms completions bash > /etc/bash_completion.d/gms
  gms completions zsh > ~/.zfunc/_gms";

/// Arguments of `gms completions`.
#[derive(clap::Args, Debug)]
#[command(after_help = COMPLETIONS_EXAMPLES)]
pub(crate) struct CompletionsArgs {
    /// Your shell
    #[arg(value_name = "SHELL")]
    pub(crate) shell: clap_complete::Shell,
}

/// Arguments of `gms man`.
#[derive(clap::Args, Debug)]
#[command(after_help = "Example:\n  gms man /usr/local/share/man/man1")]
pub(crate) struct ManArgs {
    /// Folder for one page per command
    #[arg(value_name = "FOLDER")]
    pub(crate) folder: std::path::PathBuf,
}

#[cfg(test)]
mod tests;

/// Each heading with its commands.
const TASKS: [(&str, &[&str]); 7] = [
    ("Try it", &["demo", "simulate"]),
    ("Run a cluster", &["run", "members", "status", "top", "view", "events", "wait"]),
    ("Investigate a failure", &["why", "history", "check", "diagram"]),
    ("Run jobs on one host", &["lead", "cron", "lock", "jobs", "roles", "drain", "undrain"]),
    ("Set up", &["keygen", "certs", "config", "doctor", "completions", "man"]),
    ("Manage members", &["tag", "leave", "suspect", "remove"]),
    ("Manage the cluster", &["bootstrap", "seeds", "key", "versions", "recover"]),
];

/// Makes the help of `root` list its commands under the headings of [`TASKS`]. clap itself has only one heading for all.
fn group_by_task(root: clap::Command) -> clap::Command {
    let (header, literal) = (root.get_styles().get_header(), root.get_styles().get_literal());
    let width = root.get_subcommands().map(|command| command.get_name().len()).max().unwrap_or_default();
    let mut template = String::from("{about-with-newline}\n{usage-heading} {usage}\n");
    for (task, names) in TASKS {
        let _ = writeln!(template, "\n{header}{task}:{header:#}");
        for name in names {
            let about =
                root.find_subcommand(name).and_then(clap::Command::get_about).cloned().unwrap_or_default();
            let _ = writeln!(template, "  {literal}{name:width$}{literal:#}  {about}");
        }
    }
    let _ = write!(template, "\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    root.help_template(template)
}
