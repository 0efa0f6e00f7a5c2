//! How the process at the gate becomes the shell of a crontab's line.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Seek as _, Write as _};
use std::process::Command;

use rustix::fs::{MemfdFlags, memfd_create};
use rustix::process::{Gid, Uid};
use rustix::thread::{set_thread_groups, set_thread_res_gid, set_thread_res_uid};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Identity {
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    pub(crate) groups: Vec<u32>,
}

/// What the process at the gate needs to become a task's shell. It comes with each run, so an edit needs no new turn.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Launch {
    pub(crate) command: String,
    pub(crate) input: String,
    pub(crate) variables: BTreeMap<String, String>,
    pub(crate) identity: Option<Identity>,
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
pub(crate) fn in_memory(bytes: &[u8]) -> io::Result<File> {
    let mut file = File::from(memfd_create("gms-input", MemfdFlags::CLOEXEC)?);
    file.write_all(bytes)?;
    file.rewind()?;
    Ok(file)
}
