//! Forwards the commands for rivals, jobs and the nemesis to the program `gms-trials`.
//!
//! That package is three times as large as this one. It is no dependency, so `cargo bench` does not
//! compile it. The first such command builds it instead.

use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use crate::harness::{BENCH, Failure, drivers};

/// Each command, with its subject for `--help`. A test of gms-trials checks that none is missing.
const SHOWN: [(&str, &str); 16] = [
    ("headline", "All figures that the manual quotes"),
    ("compare", "Other membership systems under the same faults"),
    ("render", "Saved reports of `compare`, merged into one"),
    ("accuracy", "Detection time against mistakes"),
    ("reaction", "How soon a follower's program starts"),
    ("recovery", "How soon --members-only has the true list"),
    ("kills", "Kills among ten members"),
    ("replicas", "How soon a killed voter is replaced"),
    ("flood", "A death amid junk traffic"),
    ("followers", "Heartbeats while programs read events"),
    ("takeover", "How long a job has no owner"),
    ("late-writes", "Whether an old owner writes after its successor"),
    ("clients", "Takeovers and locks of clients, beside etcd"),
    ("cron", "The cost and the delay of cron jobs"),
    ("floating-ip", "The outage of a floating address"),
    ("nemesis", "Jobs under random, overlapping faults"),
];
const HIDDEN: [&str; 5] = ["relay", "follow", "probe", "write-lines", "lend-network"];

/// The commands without their flags, for `--help` and for suggestions after a typo.
pub(crate) fn commands() -> impl Iterator<Item = clap::Command> {
    let shown = SHOWN.map(|(name, subject)| clap::Command::new(name).about(subject));
    shown.into_iter().chain(HIDDEN.map(|name| clap::Command::new(name).hide(true)))
}

/// Whether the arguments ask for one of these commands, or for its help.
pub(crate) fn is_wanted(words: &[OsString]) -> bool {
    words.iter().find(|word| *word != "help").is_some_and(|word| commands().any(|it| word == it.get_name()))
}

/// Replaces this process, so that signals and the exit code need no passing on.
pub(crate) fn run(words: &[OsString]) -> Result<(), Failure> {
    let trials = drivers::trials()?;
    let error = Command::new(&trials).arg0(BENCH).args(words).exec();
    Err(Failure::fault(format!("{} can't be run: {error}", trials.display())))
}
