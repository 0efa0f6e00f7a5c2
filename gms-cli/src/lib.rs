//! The `gms` program: run a member, ask a running one, watch a cluster survive a death.
//!
//! A crate of a binary: nothing here is meant as a library for others. `docs/glossary.md` defines the terms,
//! such as *view*.

mod args;
mod blocking;
mod commands;
mod crontab;
mod daemon;
#[cfg(test)]
mod documented;
mod environment_file;
mod exit;
mod files;
mod log_priority;
mod network;
mod output;
mod package;
mod platform;
mod printable;
mod remote;
mod render;
mod schedule;
mod service_variables;
mod shell;
mod signals;
mod title;
mod tools;
mod trace;

use std::process::ExitCode;

use gms_core::platform::IS_LINUX;

use crate::args::{Cli, Command, Misread};
use crate::daemon::{cron, guard, jobs, run};
use crate::tools::{demo, diagram, simulate};

/// Runs the program with the arguments of this process.
pub fn main() -> ExitCode {
    run::note_early_hangups();
    // Helper processes stop a job's program if gms dies. Hooks have none, so a panic must kill them.
    exit::at_any_panic(guard::kill_all_hooks);
    guard::become_check();
    if let Some(failure) = guard::become_hook() {
        return output::failure(&failure);
    }
    if IS_LINUX && let Some(args) = guard::own_args() {
        title::shorten();
        return guard::command(&args).map_or_else(|failure| output::failure(&failure), ExitCode::from);
    }
    let mut cli = match Cli::read() {
        Ok(cli) => cli,
        Err(Misread::Args(error)) => return output::usage(error),
        Err(Misread::File(failure)) => return output::failure(&failure),
    };
    title::shorten();
    if !IS_LINUX && let Some(what) = needs_linux(&cli.command) {
        let sentence = format!("{what} needs Linux: run it in a Linux container or virtual machine");
        return output::failure(&exit::Failure::usage(sentence));
    }
    // Only a program that the caller names needs the caller's open files, such as that of `<(…)`.
    if !matches!(cli.command, Command::Lead(_) | Command::Lock(_) | Command::Guard(_)) {
        // It works wherever `/proc` does, and no job of another user can start without that.
        let _ = platform::close_all_on_exec();
    }
    signals::exit_at_signals(&cli.command);
    if cli.has_default_timeout
        && let Err(failure) = commands::timeout::scale_default(&mut cli.command)
    {
        return output::failure(&args::environment::blame(failure));
    }
    match dispatch(cli) {
        Ok(code) => code.into(),
        Err(failure) => output::failure(&args::environment::blame(failure)),
    }
}

fn dispatch(cli: Cli) -> Result<exit::Code, exit::Failure> {
    match cli.command {
        Command::Demo(args) => demo::command(&args),
        Command::Run(args) => run::command(*args),
        Command::Doctor(args) => run::doctor(&args.run),
        Command::Status(args) => commands::status::command(&args),
        Command::Top(args) => commands::top::command(&args),
        Command::Wait(args) => commands::wait::command(&args, cli.has_default_timeout),
        Command::Why(args) => commands::past::why(&args),
        Command::History(args) => commands::past::history(&args),
        Command::Members(args) => commands::members::command(&args),
        Command::View(args) => commands::view::command(&args),
        Command::Seeds(args) => commands::seeds::command(&args),
        Command::Recover(args) => commands::recover::command(&args),
        Command::Bootstrap(args) => commands::bootstrap::command(&args),
        Command::Lead(args) => match &args.at {
            Some(at) => jobs::client::lead(&args, at),
            None => run::lead(*args),
        },
        Command::Cron(args) => cron::command(*args),
        Command::Lock(args) => jobs::client::lock(&args),
        Command::Guard(args) => guard::command(&args),
        Command::Jobs(args) => commands::roles::command(&args, render::jobs_table),
        Command::Roles(args) => commands::roles::command(&args, render::roles_table),
        Command::Tag(args) => commands::orders::tag(&args),
        Command::Drain(args) => commands::drain::command(&args),
        Command::Undrain(args) => commands::drain::undrain(&args),
        Command::Events(args) => commands::events::command(&args),
        Command::Leave(args) => commands::orders::leave(&args),
        Command::Suspect(args) => commands::orders::suspect(&args),
        Command::Check(args) => commands::orders::check(&args),
        Command::Remove(args) => commands::orders::remove(&args),
        Command::Simulate(args) => simulate::command(&args),
        Command::Diagram(args) => diagram::command(&args),
        Command::Keygen(args) => commands::keys::keygen(&args),
        Command::Key(args) => commands::keys::key(&args),
        Command::Versions(args) => commands::versions::command(&args),
        Command::Certs(args) => commands::certs::command(&args),
        Command::Config(args) => commands::config::command(&args),
        Command::Completions(args) => commands::manual::completions(args.shell),
        Command::Man(args) => commands::manual::man(&args.folder),
    }
}

/// Names a command that relies on Linux to kill a process in time.
fn needs_linux(command: &Command) -> Option<&'static str> {
    match command {
        Command::Lead(_) | Command::Guard(_) => Some("gms lead"),
        Command::Lock(_) => Some("gms lock"),
        Command::Cron(args) if !args.check => Some("gms cron"),
        Command::Demo(args) if args.fault == args::Fault::Hang => Some("gms demo --fault hang"),
        _ => None,
    }
}
