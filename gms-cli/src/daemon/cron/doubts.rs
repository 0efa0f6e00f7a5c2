//! Warnings about a valid line that won't do what its author meant, on this host or in a cluster.

use std::path::Path;

use crate::crontab::shell::{self, is_among};
use crate::daemon::jobs::Task;
use crate::daemon::{executable, outside};

/// What the crontabs of packages run to look after their own host.
const HOUSEKEEPING: &str = "cron.hourly cron.daily cron.weekly cron.monthly anacron logrotate e2scrub_all fstrim \
                            checkarray debian-sa1 sa1 sessionclean updatedb unattended-upgrade ntpdate";
/// Commands that need no file.
const BUILTINS: &str = ". alias case cd command declare echo eval exec exit export false for hash if kill let printf \
                        pushd pwd read set shopt source test time trap true type ulimit umask unset until wait while";

/// Those that follow from the text of the command.
pub(super) fn of_command(task: &Task) -> impl Iterator<Item = &'static str> {
    let (command, masked) = (&task.entry.command, shell::masked(&task.entry.command));
    let commands: Vec<_> = shell::commands(&masked).collect();
    let runs = |program| commands.iter().any(|words| words[0] == program);
    let shell = Path::new(task.entry.variable("SHELL").unwrap_or("/bin/sh"));
    let is_dash = shell.canonicalize().is_ok_and(|shell| shell.ends_with("dash"));
    let needs_bash = ["source", "[[", "pushd", "shopt"].into_iter().any(runs)
        || ["<(", ">(", "<<<", "|&", ">& /", ">&/"].iter().any(|sign| masked.contains(sign))
        || ["$RANDOM", "{RANDOM}", "(RANDOM", "( RANDOM"].iter().any(|it| command.contains(it))
            && !masked.contains("bash");
    let signs = ["&&", ">&", "<&", "|&", "&>"].iter().fold(masked.clone(), |text, it| text.replace(it, " "));
    let leaves_work = signs.contains('&') && !runs("wait");
    let is_housekeeping =
        |word: &&str| is_among(HOUSEKEEPING, word.trim_end_matches('/').rsplit('/').next().unwrap_or(word));
    let rules = [
        (
            is_dash && masked.contains("&>"),
            "this shell takes &> for &, so the command goes to the background and its exit code is lost: \
             write >FILE 2>&1, or set SHELL=/bin/bash",
        ),
        (
            is_dash && needs_bash,
            "the command needs bash, and its shell is dash: set SHELL=/bin/bash above it",
        ),
        (
            leaves_work && task.entry.options.wait_for_background != Some(true),
            "gms kills what a command leaves in the background, after stop-timeout: \
             run it in the foreground, or write # gms: wait-for-background above the line",
        ),
        (
            commands.iter().flatten().any(is_housekeeping),
            "every host needs this for itself, and gms runs it on only one: leave the line in cron",
        ),
    ];
    rules.into_iter().filter(|(applies, _)| *applies).map(|(_, doubt)| doubt).chain(outside::warning(command))
}

/// About the job's folder and first program. Only `--check` looks, because their file system may hang.
pub(super) fn of_files(task: &Task) -> Option<String> {
    if task.entry.variable("HOME").is_some_and(|home| !Path::new(home).is_dir()) {
        return Some("its HOME is no folder on this host, so it starts in /: correct HOME".into());
    }
    let masked = shell::masked(&task.entry.command);
    let words = shell::commands(&masked).next()?;
    let is_plain = words[0].chars().all(|c| c.is_alphanumeric() || "-_./".contains(c));
    let program = Some(words[0]).filter(|word| is_plain && !is_among(BUILTINS, word))?;
    if program.contains('/') {
        return program.starts_with('/').then(|| executable::check(program.as_ref()).err())?;
    }
    let path = task.variables().remove("PATH").filter(|_| !masked.contains("PATH="))?;
    let is_found = std::env::split_paths(&path).any(|folder| folder.join(program).is_file());
    let or =
        if task.entry.user.is_none() && words.len() > 1 { ", or add --system if it is a user" } else { "" };
    (!is_found).then(|| format!("{program} is no program in {path}: set PATH above the line{or}"))
}
