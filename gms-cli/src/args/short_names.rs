//! Gives a member the check that `health_cmd` or `GMS_HEALTH_CMD` sets, as `--health-cmd` does.
//!
//! `gms lead` has two checks, its job's and its member's, so the member's settings have long names such as
//! `member_health_cmd`. Other members have one check. There, each long setting falls back on its short name.

use std::ffi::OsString;

use clap::Command;

use super::environment;
use super::settings::Settings;

/// The commands that have a member's check, and no job's.
const WITH_ONE_CHECK: [&str; 3] = ["run", "doctor", "cron"];

/// `root`, in which the command that `args` choose falls back on the short names.
pub(super) fn for_chosen(root: Command, args: &[OsString], settings: &Settings) -> Command {
    let chosen = args.get(1).and_then(|name| WITH_ONE_CHECK.into_iter().find(|it| name == it));
    let Some(chosen) = chosen else { return root };
    let is_check_flag = |arg: &OsString| {
        let arg = arg.to_string_lossy().replace("--member-", "--");
        matches!(arg.split('=').next(), Some("--health-cmd" | "--health-url"))
    };
    let has_flag = args.iter().any(is_check_flag);
    let has_variable = |flag: &str| environment::is_set(variable(flag));
    root.mut_subcommand(chosen, |command| fall_back(command, settings, has_flag, has_variable))
}

/// `has_flag` says that the command line has the member's check. `has_variable` is asked with a flag's name.
pub(crate) fn fall_back(
    command: Command,
    settings: &Settings,
    has_flag: bool,
    has_variable: impl Fn(&str) -> bool,
) -> Command {
    let is_given = |flag: &str| settings.has(flag) || has_variable(flag);
    command.mut_args(|arg| {
        let Some(short) = stand_in(arg.get_long().unwrap_or_default(), has_flag, is_given) else {
            return arg;
        };
        let arg = settings.default_from(&short, arg);
        if has_variable(&short) { arg.env(variable(&short)) } else { arg }
    })
}

/// Returns the short name on which the flag `long` falls back, if it does.
pub(crate) fn stand_in(long: &str, has_flag: bool, is_given: impl Fn(&str) -> bool) -> Option<String> {
    let detail = long.strip_prefix("member-health-")?;
    // With two checks, the short settings describe that of the jobs.
    let has_check =
        |owner: &str| ["cmd", "url"].iter().any(|kind| is_given(&format!("{owner}health-{kind}")));
    let has_two_checks = has_check("") && (has_flag || has_check("member-"));
    (!has_two_checks && !is_given(long)).then(|| format!("health-{detail}"))
}

pub(crate) fn variable(flag: &str) -> String {
    format!("GMS_{}", flag.replace('-', "_").to_uppercase())
}
