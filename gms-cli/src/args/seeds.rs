//! Flags of the commands about seeds.

use clap::builder::BoolishValueParser;
use clap::{Args, Subcommand};

use super::client::{At, Secret};
use super::values;

const SEEDS_EXAMPLES: &str = "\
Examples:
  gms voters
  gms seeds set 10.0.0.1,10.0.0.2,10.0.0.3
  gms seeds add 10.0.0.4:7790
  gms seeds remove 10.0.0.1:7790";

/// Arguments of `gms seeds`.
#[derive(Args, Clone, Debug)]
#[command(after_help = SEEDS_EXAMPLES, args_conflicts_with_subcommands = true)]
pub(crate) struct SeedsArgs {
    #[command(subcommand)]
    pub(crate) command: Option<SeedsCommand>,
    /// Print JSON
    #[arg(long, env = "GMS_JSON", value_parser = BoolishValueParser::new())]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) at: At,
}

const SET_EXAMPLES: &str = "\
Examples:
  gms seeds set 10.0.0.1,10.0.0.2,10.0.0.3
  gms seeds set auto

--timeout applies to each step. If the command is interrupted, run it again.";

const ADD_EXAMPLES: &str = "\
Example:
  gms seeds add 10.0.0.4:7790";

const REMOVE_EXAMPLES: &str = "\
Example:
  gms seeds remove 10.0.0.1:7790";

/// What to do with the seeds.
#[derive(Subcommand, Clone, Debug)]
pub(crate) enum SeedsCommand {
    /// Change the seeds to this list, without restarts
    ///
    /// Every member needs `--state-dir`. Start the new seeds first, with the cluster's present `--join`.
    /// Jobs keep running where they are.
    #[command(after_help = SET_EXAMPLES)]
    Set(SetSeedsArgs),
    /// Add a seed
    ///
    /// Start the new seed first, with the new list in `--join`. Afterwards restart the other members with
    /// the new list, one by one.
    #[command(after_help = ADD_EXAMPLES)]
    Add(ChangeArgs),
    /// Remove a seed
    ///
    /// Afterwards restart the members with the new list in `--join`, one by one.
    #[command(after_help = REMOVE_EXAMPLES)]
    Remove(ChangeArgs),
}

/// Arguments of `gms seeds set`.
#[derive(Args, Clone, Debug)]
pub(crate) struct SetSeedsArgs {
    /// The whole new list, or `auto` once all members have `--join any:HOST`
    #[arg(value_name = "HOST:PORT,…", required = true, value_parser = values::seeds_or_auto)]
    pub(crate) seeds: Vec<String>,
    /// Seeds that are not running, but are permanently off or have a state directory
    #[arg(long, value_name = "HOST:PORT,…", value_parser = values::seeds)]
    pub(crate) confirm: Vec<String>,
    #[command(flatten)]
    pub(crate) at: At,
    #[command(flatten)]
    pub(crate) secret: Secret,
}

/// Arguments of `gms seeds add` and `gms seeds remove`.
#[derive(Args, Clone, Debug)]
pub(crate) struct ChangeArgs {
    /// The seed, as `--join` names it
    #[arg(value_name = "HOST:PORT", value_parser = values::seed)]
    pub(crate) seed: String,
    /// Seeds that are not running, but have the current list in `--join`
    #[arg(long, value_name = "HOST:PORT,…", value_parser = values::seeds)]
    pub(crate) confirm: Vec<String>,
    #[command(flatten)]
    pub(crate) at: At,
    #[command(flatten)]
    pub(crate) secret: Secret,
}

const RECOVER_EXAMPLES: &str = "\
Examples:
  gms recover
  gms recover --lost 10.0.0.2:7790,10.0.0.3:7790

Without --lost, it shows which seeds are up, and changes nothing.

If you can replace a lost machine, give its name to the new one instead.
That is safer.";

/// Arguments of `gms recover`.
#[derive(Args, Clone, Debug)]
#[command(after_help = RECOVER_EXAMPLES)]
pub(crate) struct RecoverArgs {
    /// Every seed that is permanently off
    ///
    /// Never name a seed that may still run behind a broken network: there would be two clusters.
    #[arg(long, value_name = "HOST:PORT,…", value_parser = values::seeds)]
    pub(crate) lost: Vec<String>,
    #[command(flatten)]
    pub(crate) at: At,
    #[command(flatten)]
    pub(crate) secret: Secret,
}

const BOOTSTRAP_END: &str = "\
Examples:
  gms bootstrap --lost none && gms wait --ready
  gms bootstrap --lost 10.0.0.2,10.0.0.3

Run it at one replica: at the first start, or after most voters are lost.
You vouch that the lost replicas are permanently off, with their state
directories. Otherwise two clusters act, so keep it out of start scripts.

Without --lost, you vouch for all that don't answer. The command names them,
and waits two member timeouts for Ctrl-C.";

/// Arguments of `gms bootstrap`.
#[derive(Args, Clone, Debug)]
#[command(after_help = BOOTSTRAP_END)]
#[command(mut_arg("timeout", |arg| arg.help("How long to wait for each answer of the member")))]
pub(crate) struct BootstrapArgs {
    /// The replicas that are permanently off, or `none`; refuse if any other is silent
    #[arg(long, value_name = "ADDRESS,…", value_parser = values::lost_replicas)]
    pub(crate) lost: Vec<String>,
    /// Print JSON
    #[arg(long, env = "GMS_JSON", value_parser = BoolishValueParser::new())]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) at: At,
    #[command(flatten)]
    pub(crate) secret: Secret,
}
