//! Checks the value that a file or a variable gives one flag, apart from all other flags.

use clap::builder::{OsStr, Resettable};
use clap::{Arg, ArgAction, Command};

use super::services::{self, SERVICE};
use super::usage::sentence;

/// Has clap parse the values, so that it says the same as on the command line.
pub(crate) fn check(arg: &Arg, values: &[String]) -> Result<(), String> {
    if arg.get_long().is_some_and(|flag| flag.ends_with("health-cmd")) {
        // clap would quote the command, and status shows the error of a reload to all.
        super::checks::refuse(&values.concat())?;
    }
    if arg.get_long() == Some(SERVICE) {
        return values.iter().try_for_each(|text| services::parse(text).map(drop));
    }
    let arg = detached(arg).env(Resettable::Reset);
    let lone = Command::new("gms").no_binary_name(true).arg(with_default(arg, values));
    lone.try_get_matches_from::<_, &str>([]).map(drop).map_err(sentence)
}

/// The flag without its rules about other flags, whose absence clap takes for a bug.
pub(super) fn detached(arg: &Arg) -> Arg {
    arg.clone()
        .conflicts_with(Resettable::Reset)
        .requires(Resettable::Reset)
        .overrides_with(Resettable::Reset)
}

pub(super) fn with_default(arg: Arg, values: &[String]) -> Arg {
    let takes_one = !matches!(arg.get_action(), ArgAction::Append);
    let values = if takes_one { vec![values.join(",")] } else { values.to_vec() };
    arg.default_values(values.into_iter().map(OsStr::from))
}
