//! Flags of `gms lock`. Those that `flock` has mean the same here, except `--timeout`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use clap::builder::BoolishValueParser;

use super::{At, Secret, values};
use crate::exit::Failure;
use crate::shell::bash;

const LOCK_END: &str = "\
Examples:
  gms lock migrate -- ./migrate.sh
  gms lock -n backup --at unix:/run/gms/gms.sock -- ./backup.sh

The program finds GMS_ROLE and GMS_TOKEN in its environment.

Exits with the program's code, or with:
  1         The lock is held (with -n or -w; -E changes this code)
  2         Bad usage
  69        No member could give the lock, so the program did not run
  75        The lock was lost, so the program was stopped
  124       The program succeeded, but its work in the background was killed
  126, 127  The program can't be run, or was not found";

/// Run a program once, while no other host runs it
///
/// It waits for the lock, runs the program and releases the lock, as flock does on one host.
#[derive(Args, Clone, Debug)]
#[command(after_help = LOCK_END, mut_arg("timeout", super::timeout::of_lock))]
pub(crate) struct LockArgs {
    /// Name of the lock, the same on all hosts
    #[arg(value_name = "NAME", value_parser = values::role)]
    pub(crate) name: String,
    /// Fail instead of waiting if the lock is held
    ///
    /// It still waits for the cluster to answer, and for a new cluster to start.
    #[arg(short, long, env = "GMS_NONBLOCK", value_parser = BoolishValueParser::new(), aliases = ["nb", "nonblocking"])]
    pub(crate) nonblock: bool,
    /// Fail if the lock is still held after this time, such as 30s or 0.5
    #[arg(short, long, env = "GMS_WAIT", value_name = "TIME", value_parser = values::seconds_or_duration)]
    pub(crate) wait: Option<Duration>,
    /// Exit code for those two failures
    #[arg(short = 'E', long, env = "GMS_CONFLICT_EXIT_CODE", value_name = "CODE", default_value = "1")]
    pub(crate) conflict_exit_code: u8,
    /// Say who holds the lock. On a terminal, a waiter always does
    #[arg(long, env = "GMS_VERBOSE", value_parser = BoolishValueParser::new(), hide_short_help = true)]
    pub(crate) verbose: bool,
    /// How long the program may take to end after SIGTERM
    ///
    /// Work that it leaves in the background gets the same time to finish.
    #[arg(long, env = "GMS_STOP_TIMEOUT", value_name = "TIME", default_value = "10s", value_parser = values::duration, hide_short_help = true)]
    pub(crate) stop_timeout: Duration,
    /// Run this command with $SHELL -c, in place of PROGRAM
    #[arg(short, long, value_name = "COMMAND", conflicts_with = "program")]
    command: Option<OsString>,
    /// File with settings [default: gms.toml, if there is one]
    #[arg(long, env = "GMS_CONFIG", value_name = "FILE", hide_short_help = true)]
    config: Option<PathBuf>,
    /// No effect: every lock is exclusive
    #[arg(short = 'x', short_alias = 'e', long, hide = true)]
    exclusive: bool,
    /// No effect: the program gets no descriptor of the lock
    #[arg(short = 'o', long, hide = true)]
    close: bool,
    /// Refused
    #[arg(short, short_aliases = ['u', 'F'], long, aliases = ["unlock", "no-fork"], hide = true)]
    shared: bool,
    #[command(flatten)]
    pub(crate) at: At,
    #[command(flatten)]
    pub(crate) secret: Secret,
    /// The program and its arguments
    #[arg(required_unless_present = "command", trailing_var_arg = true, value_name = "PROGRAM")]
    program: Vec<OsString>,
}

impl LockArgs {
    /// The program and its arguments, which are never empty.
    pub(crate) fn program(&self) -> Result<Vec<OsString>, Failure> {
        if self.shared {
            return Err(Failure::usage(
                "a lock is exclusive, and gms holds it until the program ends: leave out -s, -u and -F",
            ));
        }
        let Some(command) = &self.command else { return Ok(self.program.clone()) };
        let shell = std::env::var_os("SHELL").filter(|shell| !shell.is_empty());
        Ok(vec![shell.unwrap_or_else(|| bash::SH.into()), "-c".into(), command.clone()])
    }
}
