//! The `gms` program: run a member, ask a running one, watch a cluster survive a death.
//!
//! A crate of a binary: nothing here is meant as a library for others.

mod archive;
mod args;
mod certs;
mod client;
mod config;
mod demo;
mod diagram;
#[cfg(test)]
mod documented;
mod event_json;
mod exit;
mod files;
mod keygen;
mod lead;
mod names;
mod output;
mod render;
mod run;
mod serve;
mod signals;
mod simulate;
mod sink;
mod status_json;
#[cfg(any(test, feature = "fuzzing"))]
mod testing;
mod tls;
mod trace;

use std::process::ExitCode;

#[cfg(any(test, feature = "fuzzing"))]
#[doc(hidden)]
pub use serve::fuzzing;

use crate::args::{Cli, Command, Misread};
use crate::exit::{Code, Failure};

/// Runs the program with the arguments of this process.
pub fn main() -> ExitCode {
    if let Some(args) = lead::guard_args() {
        return lead::guard(&args).map_or_else(|failure| output::failure(&failure), ExitCode::from);
    }
    let cli = match Cli::read() {
        Ok(cli) => cli,
        Err(Misread::Args(error)) => return output::usage(&error),
        Err(Misread::File(failure)) => return output::failure(&failure),
    };
    let result = match cli.command {
        Command::Demo(args) => demo::command(&args),
        Command::Run(args) => run::command(*args),
        Command::Doctor(args) => run::doctor(&args.run),
        Command::Status(args) => client::status(&args),
        Command::Top(args) => client::top(&args),
        Command::Wait(args) => client::wait(&args),
        Command::Why(args) => client::why(&args),
        Command::History(args) => client::history(&args),
        Command::Members(args) => client::members(&args),
        Command::View(args) => client::view(&args),
        Command::Seeds(args) => client::seeds(&args),
        Command::Recover(args) => client::recover(&args),
        Command::Lead(args) => run::lead(*args),
        Command::Guard(args) => lead::guard(&args),
        Command::Roles(args) => client::roles(&args),
        Command::Tag(args) => client::tag(&args),
        Command::Drain(args) => client::drain(&args),
        Command::Undrain(args) => client::undrain(&args),
        Command::Events(args) => client::events(&args),
        Command::Leave(args) => client::leave(&args),
        Command::Suspect(args) => client::suspect(&args),
        Command::Check(args) => client::check(&args),
        Command::Remove(args) => client::remove(&args),
        Command::Simulate(args) => simulate::command(&args),
        Command::Diagram(args) => diagram::command(&args),
        Command::Keygen(args) => keygen::command(&args),
        Command::Key(args) => client::key(&args),
        Command::Versions(args) => client::versions(&args),
        Command::Certs(args) => certs::command(&args),
        Command::Config(args) => config::config(&args),
        Command::Completions(args) => completions(args.shell),
        Command::Man(args) => manual(&args.folder),
    };
    match result {
        Ok(code) => code.into(),
        Err(failure) => output::failure(&args::environment::blame(failure)),
    }
}

fn completions(shell: clap_complete::Shell) -> Result<Code, Failure> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut args::command(), "gms", &mut script);
    output::stdout(&script)?;
    Ok(Code::Success)
}

fn manual(folder: &std::path::Path) -> Result<Code, Failure> {
    clap_mangen::generate_to(args::command(), folder).map_err(|error| {
        Failure::fault(format!("{} can't be written ({error}): name a folder that exists", folder.display()))
    })?;
    Ok(Code::Success)
}
