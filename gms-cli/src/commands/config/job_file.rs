//! Checks the environment file of a `gms-job@` systemd unit.
//!
//! The unit runs one job with `gms lead`, and the file sets that command's flags as `GMS_*` variables.
//!
//! systemd skips a line that it doesn't understand. A job that loses its schedule that way runs without pause.

use std::collections::BTreeMap;
use std::path::Path;

use gms_text::{decode, excerpt};

use crate::args::{self, conflicts, environment, lone_flag};
use crate::daemon::outside;
use crate::environment_file::{Assignment, assignments};
use crate::exit::Failure;
use crate::output;
use crate::schedule::Expression;

/// The variable with the job's shell command.
const COMMAND: &str = "COMMAND";
/// The variable with its schedule.
const SCHEDULE: &str = "GMS_SCHEDULE";
/// The variables with its health check, and with a member's. The unit starts no member.
const CHECKS: [(&str, &str); 2] =
    [("GMS_HEALTH_CMD", "GMS_MEMBER_HEALTH_CMD"), ("GMS_HEALTH_URL", "GMS_MEMBER_HEALTH_URL")];

/// Whether this text is a job's environment file, rather than a `gms.toml`, whose keys are in lower case.
pub(super) fn is_one(bytes: &[u8]) -> bool {
    let text = decode(bytes);
    let mut lines = text.lines().map(|line| line.trim_start().trim_start_matches("export ").trim_start());
    lines.any(|line| line.starts_with("GMS_") || line.starts_with(COMMAND))
}

pub(super) fn check(file: &Path, bytes: &[u8]) -> Result<(), Failure> {
    let (root, mut mistakes, mut set) = (args::command(), Vec::new(), BTreeMap::new());
    let at = |line, text: &str| format!("{}, line {line}: {}", file.display(), excerpt(text));
    for Assignment { line, name, value, misreading } in assignments(bytes) {
        let mistake = match (&value, &misreading) {
            (Err(why), _) | (Ok(_), Some(why)) => Some((*why).into()),
            (Ok(value), None) => mistake(&root, &name, value),
        };
        mistakes.extend(mistake.map(|mistake| at(line, &mistake)));
        set.insert(name, (line, value.unwrap_or_default()));
    }
    // Find lines that look like assignments, but that the parser did not take for any.
    for (line, text) in (1..).zip(String::from_utf8_lossy(bytes).lines()) {
        let name = text.split_once('=').map_or_default(|(name, _)| name.trim());
        if setting(&root, name).is_some() && !set.contains_key(name) && mistakes.is_empty() {
            let lost =
                "systemd takes this for a part of the line above: close its quote, or remove its last \\";
            mistakes.push(at(line, lost));
        }
    }
    let value = |name: &str| set.get(name).map(|(_, value)| value.clone()).filter(|value| !value.is_empty());
    if let Some((name, why)) = environment::retired(|name| value(name).map(Into::into)) {
        let (line, _) = set[name];
        mistakes.push(at(line, &why));
    }
    if let Some(schedule) = value(SCHEDULE).and_then(|text| Expression::parse(&text).ok())
        && value("GMS_TIME_ZONE").is_none()
        && let Err(why) = conflicts::refuse_ignored_zone(&schedule, value)
    {
        let (line, _) = set[SCHEDULE];
        mistakes.push(at(line, &why));
    }
    if let Some((line, command)) = set.get(COMMAND)
        && let Some(warning) = outside::warning(command)
    {
        output::warn(&format!("{}, line {line}: {warning}", file.display()));
    }
    // A file without a command may hold the variables of a member.
    let lacks_check = value(COMMAND).is_some() && CHECKS.iter().all(|(own, _)| value(own).is_none());
    for (own, of_member) in CHECKS.into_iter().filter(|(_, it)| lacks_check && value(it).is_some()) {
        let cure = format!("for a job's check, rename it to {own}; the member's belongs in gms.toml");
        mistakes.push(at(set[of_member].0, &format!("{of_member} has no effect here: {cure}")));
    }
    let [command, url] = CHECKS.map(|(own, _)| value(own));
    if let (Some(_), Some(url)) = (value(COMMAND), url)
        && (command.is_some() || url.starts_with('/'))
    {
        mistakes.push(at(
            set[CHECKS[1].0].0,
            "a job has either GMS_HEALTH_CMD, or a whole URL in GMS_HEALTH_URL",
        ));
    }
    if mistakes.is_empty() { Ok(()) } else { Err(Failure::usage(mistakes.join("\n  "))) }
}

/// Returns the flag of `gms lead` that this variable sets.
fn setting<'a>(root: &'a clap::Command, name: &str) -> Option<&'a clap::Arg> {
    root.find_subcommand("lead")?.get_arguments().find(|arg| arg.get_env().is_some_and(|it| it == name))
}

/// Returns what is wrong with one assignment, such as a misspelled name or an invalid value.
fn mistake(root: &clap::Command, name: &str, value: &str) -> Option<String> {
    if let Err(why) = args::check_length(&format!("{name}={value}")) {
        return Some(format!("{name}: {why}"));
    }
    let Some(arg) = setting(root, name) else {
        return environment::misspelling(root, name, value);
    };
    match value {
        "" if name == SCHEDULE => Some(
            "GMS_SCHEDULE is empty, so the job would run without pause: set it, or remove the line".into(),
        ),
        _ if environment::is_ignored(name, value) => None,
        _ => lone_flag::check(arg, &[value.into()]).err().map(|wrong| format!("{name}: {wrong}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_schedule_that_would_be_lost_is_refused() {
        for (line, mistake) in [
            ("GMS_SHEDULE=@monthly", "did you mean GMS_SCHEDULE?"),
            ("gms_schedule=@monthly", "did you mean GMS_SCHEDULE?"),
            ("SCHEDULE=@monthly", "did you mean GMS_SCHEDULE?"),
            ("export GMS_SCHEDULE=@monthly", "remove \"export\""),
            ("GMS_SCHEDULE: @monthly", "write NAME=VALUE"),
            ("GMS_SCHEDULE=''", "is empty"),
            ("GMS_SCHEDULE=0 3 * *", "5 fields"),
            ("\u{feff}GMS_SCHEDULE=@monthly", "byte order mark"),
            ("\u{a0}GMS_SCHEDULE=@monthly", "only letters"),
            ("GMS_SCHEDULE=@monthly\0", "whole file"),
        ] {
            let text = format!("COMMAND='a\nb' \\\n  c\n{line}\n").into_bytes();
            let said = check(Path::new("f"), &text).unwrap_err().sentence;
            assert!(is_one(&text) && said.starts_with("f, line 4: ") && said.contains(mistake), "{said}");
        }
    }

    #[test]
    fn a_line_that_takes_the_schedule_is_refused() {
        for (above, mistake) in [
            (&b"COMMAND='echo a"[..], "line 2: systemd takes this for a part"),
            (b"COMMAND=echo a \\", "line 2: systemd takes this for a part"),
            (b"COMMAND=echo \\\r\n a", "line 2: systemd skips this line"),
            (b"COMMAND=echo caf\xe9", "line 1: systemd skips the whole file"),
        ] {
            let said = check(Path::new("f"), &[above, b"\nGMS_SCHEDULE='0 3 * * *'\n"].concat()).unwrap_err();
            assert!(said.sentence.contains(mistake), "{said}");
        }
    }

    #[test]
    fn what_a_shell_would_read_differently_is_refused() {
        for (line, mistake) in [
            ("COMMAND='backup --all' # nightly", "its own line"),
            ("COMMAND= # later", "its own line"),
            ("FLAGS=\"--serving --tag service=web\"\t# the pool", "its own line"),
            ("FLAGS=--serving # all", "its own line"),
            ("DIR=/srv # the data", "its own line"),
            ("DIR='' # none", "its own line"),
            ("COMMAND='/opt/my tool' --all", "one pair"),
            ("COMMAND='backup' '--all'", "one pair"),
            ("COMMAND='backup' GMS_SCHEDULE=@daily", "one pair"),
            ("COMMAND='backup' \\\n'--all'", "one pair"),
            (r"COMMAND='echo it'\''s'", "one pair"),
            ("COMMAND='backup\nDIR=/srv", "one pair"),
            ("PATH=$PATH:/opt/bin", "expands neither"),
            ("DIR=\"${HOME}/x\"", "expands neither"),
            ("DAY=$(date)", "expands neither"),
            ("DIR=~/x", "expands neither"),
        ] {
            let said = check(Path::new("f"), line.as_bytes()).unwrap_err().sentence;
            assert!(said.starts_with("f, line 1: ") && said.contains(mistake), "{line}: {said}");
        }
    }

    #[test]
    fn what_works_as_meant_is_correct() {
        for line in [
            "COMMAND=backup --all # nightly",
            "COMMAND='backup --all # nightly'  ",
            "COMMAND=\"backup $DIR\"",
            "COMMAND=\"$HOME\"/bin/backup \"a b\"",
            "COMMAND='backup' \\\n  --all",
            r#"COMMAND='echo "it'"'"'s"'"#,
            "FLAGS=--tag zone=$ZONE",
            "GMS_HEALTH_CMD=test -d $HOME",
            "URL=https://example.org/#top",
            "COLOR=#fff",
            "TEXT='$HOME # ~/'",
            "TEXT=\"\\$HOME\"",
            "HASH=$2y$10$Abc",
            "OPTIONS=-Da=\"b c\" -x",
            "GMS_SERVICE=web",
            "GMS_BIN=/usr/bin/gms",
        ] {
            check(Path::new("f"), line.as_bytes()).unwrap_or_else(|why| panic!("{line}: {why}"));
        }
    }

    #[test]
    fn a_released_file_is_correct() {
        for file in [
            &include_bytes!("../../../../testing/released/88f92a1/job.conf")[..],
            b"; a\n COMMAND = echo it's\nGMS_SCHEDULE=\"0 3 * * *\" \nGMS_PRIORITY=\nA=b",
            b"\xef\xbb\xbf# a\r\n# caf\xe9\r\nCOMMAND=true\r\nGMS_SCHEDULE=@daily\r\n",
        ] {
            check(Path::new("f"), file).unwrap();
        }
        assert!(!is_one(b"# GMS_NAME\nname = \"a\""));
    }
}
