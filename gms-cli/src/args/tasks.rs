//! Groups the commands in `gms --help` by task. clap itself has only one heading for all commands.

use std::fmt::Write as _;

use clap::Command;

/// Each heading with its commands.
pub(super) const TASKS: [(&str, &[&str]); 7] = [
    ("Try it", &["demo", "simulate"]),
    ("Set up", &["keygen", "certs", "config", "doctor", "completions", "man"]),
    ("Run", &["run", "lead", "lock", "wait"]),
    ("Watch", &["status", "top", "members", "view", "events"]),
    ("Investigate", &["why", "history", "check", "diagram"]),
    ("Manage jobs and members", &["roles", "drain", "undrain", "tag", "leave", "suspect", "remove"]),
    ("Manage the cluster", &["seeds", "key", "versions", "recover"]),
];

/// Makes the help of `root` list its commands under the headings of [`TASKS`].
pub(super) fn group(root: Command) -> Command {
    let (header, literal) = (root.get_styles().get_header(), root.get_styles().get_literal());
    let width = root.get_subcommands().map(|command| command.get_name().len()).max().unwrap_or_default();
    let mut template = String::from("{about-with-newline}\n{usage-heading} {usage}\n");
    for (task, names) in TASKS {
        let _ = writeln!(template, "\n{header}{task}:{header:#}");
        for name in names {
            let about = root.find_subcommand(name).and_then(Command::get_about).cloned().unwrap_or_default();
            let _ = writeln!(template, "  {literal}{name:width$}{literal:#}  {about}");
        }
    }
    let _ = write!(template, "\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    root.help_template(template)
}
