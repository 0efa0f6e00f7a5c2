//! Flags of `gms doctor`: those of `gms run`.

use clap::Args;

use super::run::RunArgs;

const EXAMPLES: &str = "\
Examples:
  gms doctor
  gms doctor --key gms.key --join 10.0.0.1,10.0.0.2,10.0.0.3
  gms doctor --config /etc/gms/gms.toml --json

It takes the settings of `gms run`, also from gms.toml and from variables. Run
it on each host, before or while a member runs there. It changes nothing.

Exit codes:
  0  No problem found; there may be warnings
  1  Problems found
  2  Bad usage or configuration";

/// Arguments of `gms doctor`.
#[derive(Args, Clone, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct DoctorArgs {
    #[command(flatten)]
    pub(crate) run: RunArgs,
}
