//! Flags of `gms versions`.

use std::num::NonZeroU8;

use clap::builder::BoolishValueParser;
use clap::{Args, Subcommand};
use gms_core::wire::WireVersions;

use super::client::{At, Secret};

const VERSIONS_EXAMPLES: &str = "\
Examples:
  gms versions
  gms versions limit 4
  gms versions limit newest

A cluster uses the newest wire version that all members speak. Once it uses a
new one, older builds can't join without a limit. 0.2.0 needs none.";

/// Arguments of `gms versions`.
#[derive(Args, Clone, Debug)]
#[command(args_conflicts_with_subcommands = true, after_help = VERSIONS_EXAMPLES)]
pub(crate) struct VersionsArgs {
    #[command(subcommand)]
    pub(crate) command: Option<VersionsCommand>,
    /// Print JSON
    #[arg(long, env = "GMS_JSON", value_parser = BoolishValueParser::new())]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) at: At,
}

/// What to do with versions.
#[derive(Subcommand, Clone, Debug)]
pub(crate) enum VersionsCommand {
    /// Let older builds join again, by limiting the wire version of the whole cluster
    ///
    /// The limit lasts as long as the member that you ask. Restart that member last.
    #[command(after_help = "Example:\n  gms versions limit 4")]
    Limit {
        /// The newest wire version to use, or `newest` to end the limit
        #[arg(value_name = "VERSION", value_parser = limit)]
        version: Limit,
        #[command(flatten)]
        at: At,
        #[command(flatten)]
        secret: Secret,
    },
}

/// The newest wire version that may be used, if there is a limit.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limit(pub(crate) Option<NonZeroU8>);

fn limit(text: &str) -> Result<Limit, String> {
    if text == "newest" {
        return Ok(Limit(None));
    }
    let number: NonZeroU8 = text.parse().map_err(|_| String::from("give a version such as 4, or newest"))?;
    if number.get() < WireVersions::of_this_build().oldest.0 {
        return Err("this release needs wire version 4, and going back to 0.2.0 needs no limit".into());
    }
    Ok(Limit(Some(number)))
}
