//! Benchmarks of the failure detector: detection latency and heartbeat throughput, at scale.
//!
//! - [`measurements`] has the commands, and the cases of criterion.
//! - [`harness`] starts, watches and ends their processes.
//!
//! This file is the command line. `docs/benchmarks.md` explains the results.

mod forward;
pub mod harness;
pub mod measurements;

use std::ffi::OsString;
use std::process::ExitCode;

use clap::{CommandFactory as _, FromArgMatches as _, Parser};

use crate::harness::{Failure, member, tell};
use crate::measurements::{limits, scale, transports};

/// Measurements of GMS.
// The hidden commands are helper processes that the others start.
#[derive(Debug, Parser)]
#[command(name = "gms-bench", version, max_term_width = 100)]
pub enum Command {
    /// Compare UDP and QUIC on a network with your delay and loss
    Transports(transports::TransportsArgs),
    /// Measure how large clusters form, what they cost, and how fast they detect failures
    Scale(scale::ScaleArgs),
    /// Run one member, for `scale`
    #[command(hide = true)]
    CrowdMember(scale::member::CrowdMemberArgs),
    /// Compare single steps of a heartbeat with the most that the machine can do
    Limits(limits::LimitsArgs),
    /// Run one member, for criterion and `compare`
    #[command(hide = true)]
    Member(member::MemberArgs),
    /// Execute a program that is killed when its parent ends
    #[command(hide = true)]
    Tethered {
        /// The program and its arguments
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, required = true)]
        words: Vec<OsString>,
    },
}

impl Command {
    /// Runs the command.
    pub fn run(self) -> Result<(), Failure> {
        match self {
            Self::Transports(args) => transports::command(&args),
            Self::Scale(args) => scale::command(&args),
            Self::CrowdMember(args) => scale::member::run(&args),
            Self::Limits(args) => limits::command(&args),
            Self::Member(args) => member::run(&args),
            Self::Tethered { words } => harness::become_program(&words),
        }
    }
}

/// This package's commands, and the names of those that it forwards to gms-trials.
pub fn command_line() -> clap::Command {
    Command::command().subcommands(forward::commands())
}

/// Runs the program with the arguments of this process.
pub fn main() -> ExitCode {
    let words = Vec::from_iter(std::env::args_os().skip(1));
    if forward::is_wanted(&words) {
        return exit_code(forward::run(&words));
    }
    let command = Command::from_arg_matches(&command_line().get_matches());
    exit_code(command.unwrap_or_else(|error| error.exit()).run())
}

/// Prints a failure, and returns the exit code.
pub fn exit_code(result: Result<(), Failure>) -> ExitCode {
    let Err(failure) = result else { return ExitCode::SUCCESS };
    tell(&format!("gms-bench: {failure}"));
    failure.code()
}
