//! A line of a crontab on this host, and how its command starts: as cron would start it.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Seek as _, Write as _};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Arc;

use rustix::fs::{MemfdFlags, memfd_create};
use rustix::process::{Gid, Uid};
use rustix::thread::{set_thread_groups, set_thread_res_gid, set_thread_res_uid};
use serde::{Deserialize, Serialize};

use crate::crontab::Entry;

#[derive(Debug)]
pub(crate) struct Task {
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

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Identity {
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    pub(crate) groups: Vec<u32>,
}

/// The jobs of a crontab's last good version.
#[derive(Clone, Debug)]
pub(crate) struct Roster {
    pub(crate) tasks: Arc<BTreeMap<String, Arc<Task>>>,
    pub(crate) version: u32,
    /// Why the file as it is now was refused.
    pub(crate) mistake: Option<String>,
    pub(crate) warnings: Vec<String>,
}

impl Task {
    /// What the command finds in its environment, besides the variables of its run.
    fn variables(&self) -> BTreeMap<String, String> {
        let Account { name, home, .. } = &*self.account;
        let pair = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
        let mut all = BTreeMap::from([("PATH", "/usr/bin:/bin")].map(pair));
        if self.keeps_environment {
            let own = std::env::vars_os()
                .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
            all.extend(own.filter(|(name, _)| !name.starts_with("GMS_")));
        }
        all.extend([("SHELL", "/bin/sh"), ("HOME", home), ("USER", name)].map(pair));
        all.extend(BTreeMap::clone(&self.entry.variables));
        all.extend([("LOGNAME", &**name), ("GMS_ROLE", &self.entry.name)].map(pair));
        all
    }

    /// Gives a hook the job's user and variables.
    pub(super) fn surround(&self, hook: &mut tokio::process::Command) {
        let variables = self.variables();
        // Without `GMS_ROLE`, the supervisor does not take it for a part of a run.
        hook.env_clear().envs(&variables).env_remove("GMS_ROLE");
        // The home may hang, or be closed to the user. This thread renews all turns, so it does not look.
        hook.current_dir("/");
        if let Some(identity) = &self.account.identity {
            // They may be root's terminal.
            hook.uid(identity.uid).gid(identity.gid).stdout(Stdio::null()).stderr(Stdio::null());
        }
    }

    pub(super) fn launch(&self) -> Launch {
        let Entry { command, input, .. } = &self.entry;
        let identity = self.account.identity.clone();
        Launch { command: command.clone(), input: input.clone(), variables: self.variables(), identity }
    }
}

/// What the process at the gate needs to become a task's shell. It comes with each run, so an edit needs no new turn.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Launch {
    command: String,
    input: String,
    variables: BTreeMap<String, String>,
    identity: Option<Identity>,
}

impl Launch {
    /// Takes the user and the folder, and returns what to `exec`. Call it only in a process with one thread.
    pub(super) fn enter(self) -> io::Result<Command> {
        if let Some(Identity { uid, gid, groups }) = self.identity {
            if File::open("/dev/tty").is_ok() {
                // Another user must not type on root's terminal.
                rustix::process::setsid()?;
            }
            let (uid, gid) = (Uid::from_raw(uid), Gid::from_raw(gid));
            set_thread_groups(&groups.into_iter().map(Gid::from_raw).collect::<Vec<_>>())?;
            set_thread_res_gid(gid, gid, gid)?;
            set_thread_res_uid(uid, uid, uid)?;
        }
        let variable = |name| self.variables.get(name).map_or("", String::as_str);
        // System users often have a home that does not exist.
        std::env::set_current_dir(variable("HOME")).or_else(|_| std::env::set_current_dir("/"))?;
        let mut shell = Command::new(variable("SHELL"));
        shell
            .args(["-c", &self.command])
            .env_clear()
            .envs(&self.variables)
            .stdin(in_memory(self.input.as_bytes())?);
        Ok(shell)
    }
}

/// A file with these bytes. Unlike a pipe, it needs no writer that waits for the reader.
pub(super) fn in_memory(bytes: &[u8]) -> io::Result<File> {
    let mut file = File::from(memfd_create("gms-input", MemfdFlags::CLOEXEC)?);
    file.write_all(bytes)?;
    file.rewind()?;
    Ok(file)
}
