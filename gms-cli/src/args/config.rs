//! Flags of `gms config`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

const EXAMPLES: &str = "\
Examples:
  gms config init > gms.toml
  gms config check gms.toml
  gms config show

`gms run`, `gms lead`, `gms cron` and `gms lock` read gms.toml in the working
directory, or the file named by --config. Variables win over the file, and flags
over both. Other commands ask the member that this file describes, unless you
name one with --at.

If there is no gms.toml, `check` and `show` take the settings of the package's
service: /etc/gms/gms.toml, and what its unit and /etc/default/gms set.";

/// Arguments of `gms config`.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct ConfigArgs {
    #[command(subcommand)]
    pub(crate) command: ConfigCommand,
}

/// What to do with a configuration file.
#[derive(Subcommand, Debug)]
pub(crate) enum ConfigCommand {
    /// Check a file, and the files that it names
    ///
    /// It also checks a job's file for the unit gms-job@.
    #[command(
        after_help = "Example:\n  gms config check /etc/gms/gms.toml\n  gms config check /etc/gms/jobs/backup.conf"
    )]
    Check {
        #[command(flatten)]
        which: ConfigFileArgs,
        /// Ignore this host's files, addresses and variables, because the file is for another host
        #[arg(long)]
        skip_files: bool,
    },
    /// Show every setting, and where its value comes from
    #[command(after_help = "Example:\n  gms config show")]
    Show(ConfigFileArgs),
    /// Print a file with every setting and its default
    #[command(after_help = "Example:\n  gms config init > gms.toml")]
    Init,
}

/// Which file.
#[derive(Args, Debug)]
pub(crate) struct ConfigFileArgs {
    /// The file, which on a packaged host may also be the service's [default: gms.toml]
    #[arg(value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
}
