//! Warnings about a valid line that won't do what its author meant, on this host or in a cluster.

use std::path::Path;

use crate::daemon::executable::ScriptFault;
use crate::daemon::jobs::Task;
use crate::daemon::{executable, outside};
use crate::shell::{self, is_among};

/// What the crontabs of packages run to look after their own host.
const HOUSEKEEPING: &str = "cron.hourly cron.daily cron.weekly cron.monthly anacron logrotate e2scrub_all fstrim \
                            checkarray debian-sa1 sa1 sessionclean updatedb unattended-upgrade ntpdate";

/// Returns the warnings that follow from the command's text alone.
pub(super) fn of_command(task: &Task) -> impl Iterator<Item = &'static str> {
    // `masked` hides quoted text, so signs in it are real shell syntax.
    let (command, masked) = (&task.entry.command, shell::masked(&task.entry.command));
    let is_housekeeping =
        |word: &&str| is_among(HOUSEKEEPING, word.trim_end_matches('/').rsplit('/').next().unwrap_or(word));
    let is_for_each_host = shell::commands(&masked).any(|words| words.iter().any(is_housekeeping));
    let doubt = "every host needs this for itself, and gms runs it on only one: leave the line in cron";
    is_for_each_host.then_some(doubt).into_iter().chain(outside::warning(command))
}

/// Warns of a missing home or program. Only `--check` looks here, because their file system may hang.
pub(super) fn of_files(task: &Task) -> Option<String> {
    if task.entry.variable("HOME").is_some_and(|home| !Path::new(home).is_dir()) {
        return Some("its HOME is no folder on this host, so it starts in /: correct HOME".into());
    }
    let path = task.search_path();
    let fault_of = |script: &str| executable::check_script(script, path.as_deref()).err();
    let Some(why) = fault_of(&task.entry.command) else {
        return Some(format!(
            "on-failure will fail, because {}",
            fault_of(task.entry.options.on_failure.as_ref()?)?
        ));
    };
    // Without --system, the user column of a system crontab looks like a missing program.
    let is_bare_word = matches!(why, ScriptFault::NotInPath { .. });
    let may_be_user = task.entry.user.is_none() && task.entry.command.contains(' ') && is_bare_word;
    Some(if may_be_user { format!("{why}, or add --system if it is a user") } else { why.to_string() })
}
