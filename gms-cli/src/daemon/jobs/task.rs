//! The loaded form of this host's crontabs, and the environment in which their commands run.
//!
//! A [`Roster`] has a [`Source`] for each path of `gms cron`, which has files, which have a [`Task`] per job.

use std::collections::BTreeMap;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;

use crate::args::CronArgs;
use crate::crontab::{Entry, Remark};
use crate::daemon::guard::{Identity, Launch};
use crate::service_variables;

/// One job of a crontab: its parsed line, and what this host needs to run it.
#[derive(Debug)]
pub(crate) struct Task {
    pub(crate) file: PathBuf,
    pub(crate) entry: Entry,
    pub(crate) account: Arc<Account>,
    pub(crate) sendmail: PathBuf,
    pub(crate) keeps_environment: bool,
}

#[derive(Debug)]
pub(crate) struct Account {
    pub(crate) name: String,
    pub(crate) home: String,
    /// `None` for the user of this process.
    pub(crate) identity: Option<Identity>,
}

/// The jobs that this host's files have.
#[derive(Clone, Debug, Default)]
pub(crate) struct Roster {
    pub(crate) tasks: Arc<BTreeMap<String, Arc<Task>>>,
    /// A checksum of all the files.
    pub(crate) version: u32,
    /// What is wrong with the files, for status.
    pub(crate) mistake: Option<String>,
    pub(crate) warnings: Vec<String>,
    /// Whether this is the last good version of a file that has been refused since.
    pub(crate) is_stale: bool,
    pub(crate) sources: Vec<Source>,
}

impl Roster {
    pub(crate) fn is_one_file(&self) -> bool {
        matches!(&self.sources[..], [only] if !only.is_folder)
    }

    pub(crate) fn files(&self) -> impl Iterator<Item = &CronFile> {
        self.sources.iter().flat_map(|source| &source.files)
    }
}

/// A file or a folder that the command line names.
#[derive(Clone, Debug)]
pub(crate) struct Source {
    pub(crate) name: String,
    pub(crate) is_folder: bool,
    pub(crate) state: FileState,
    /// The crontabs of a folder. For a file or a missing path, this has one entry.
    pub(crate) files: Vec<CronFile>,
}

#[derive(Clone, Debug)]
pub(crate) struct CronFile {
    /// The same on all hosts, such as `crontab` or `cron.d/app`.
    pub(crate) name: String,
    pub(crate) path: PathBuf,
    pub(crate) state: FileState,
    pub(crate) version: u32,
    pub(crate) tasks: Vec<Arc<Task>>,
    pub(crate) mistakes: Vec<Remark>,
}

impl CronFile {
    /// Whether it has all the jobs that its author meant.
    pub(crate) fn is_valid(&self) -> bool {
        self.state == FileState::Read && self.mistakes.is_empty()
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum FileState {
    Read,
    /// It has no byte, or no entry. A full disk leaves such a file, and a failed mount such a folder.
    Empty,
    Missing,
    Refused(String),
}

impl Task {
    /// What the command finds in its environment, besides the variables of its run.
    pub(crate) fn variables(&self) -> BTreeMap<String, String> {
        let Account { name, home, .. } = &*self.account;
        let pair = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
        let mut all = BTreeMap::from([("PATH", "/usr/bin:/bin")].map(pair));
        if self.keeps_environment {
            let own = std::env::vars_os()
                .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
            let is_for_gms = |name: &str| name.starts_with("GMS_") || service_variables::ALL.contains(&name);
            all.extend(own.filter(|(name, _)| !is_for_gms(name)));
        }
        all.extend([("SHELL", "/bin/sh"), ("HOME", home), ("USER", name)].map(pair));
        all.extend(BTreeMap::clone(&self.entry.variables));
        all.extend([("LOGNAME", &**name), ("GMS_ROLE", &self.entry.name)].map(pair));
        all
    }

    /// Where the shell looks for the command's programs, unless a file of the user's may change that.
    pub(crate) fn search_path(&self) -> Option<String> {
        let mut variables = self.variables();
        let reads_file = variables.contains_key("BASH_ENV")
            || self.entry.variable("SHELL").is_some_and(|it| it.ends_with("zsh"));
        if reads_file { None } else { variables.remove("PATH") }
    }

    /// Whether `MAILTO` or `--sendmail` asks for mail. If not, a missing `sendmail` is not an error.
    pub(crate) fn asks_for_mail(&self) -> bool {
        let to = self.entry.variable("MAILTO");
        to.map_or_else(|| self.sendmail != Path::new(CronArgs::SENDMAIL), |to| !to.is_empty())
    }

    /// Prepares `sendmail` or the `on-failure` command, with the job's user, groups and variables.
    /// It gets a process group of its own.
    pub(super) fn hook(&self, program: &Path) -> tokio::process::Command {
        let mut variables = self.variables();
        // With this variable, the hook could be killed as a leftover of the job's program.
        variables.remove("GMS_ROLE");
        let mut hook;
        if let Some(identity) = &self.account.identity {
            hook = identity.command(program.as_os_str(), &variables);
            // Another user must not inherit our stdout and stderr, which may be root's terminal.
            hook.stdout(Stdio::null()).stderr(Stdio::piped());
        } else {
            hook = Command::new(program);
            hook.env_clear().envs(&variables).process_group(0);
        }
        // The home may hang, or be closed to the user. This thread renews all jobs' leases, so it must not
        // block.
        hook.current_dir("/");
        hook.into()
    }

    pub(super) fn launch(&self) -> Launch {
        let Entry { command, input, .. } = &self.entry;
        let identity = self.account.identity.clone();
        Launch { command: command.clone(), input: input.clone(), variables: self.variables(), identity }
    }
}
