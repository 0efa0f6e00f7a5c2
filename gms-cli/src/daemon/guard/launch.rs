//! Starts the command of a crontab's line as cron would: with its user, home, shell, environment and stdin.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Seek as _, Write as _};
use std::process::Command;

use serde::{Deserialize, Serialize};

use super::user::{self, Identity};
use crate::shell::bash;

const DAY_US: u64 = 24 * 3600 * 1_000_000;

/// What a pre-started process needs to become that shell. It is sent with each run, so an edit applies at
/// once.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Launch {
    pub(crate) command: String,
    pub(crate) input: String,
    pub(crate) variables: BTreeMap<String, String>,
    pub(crate) identity: Option<Identity>,
}

impl Launch {
    /// Switches to the job's user and home, and returns what to `exec`. Call it only in a process with one
    /// thread.
    pub(super) fn enter(self) -> io::Result<Command> {
        let variable = |name| self.variables.get(name).map_or_default(String::as_str);
        // As under cron, `kill -- -$$` then reaches the job, and no job can type on the terminal of `gms`.
        // But in a session's leader, setsid(1) sends its work to the background, where it may count as a daemon.
        if !self.command.contains("setsid") || self.identity.is_some() && File::open("/dev/tty").is_ok() {
            rustix::process::setsid()?;
        }
        if let Some(identity) = &self.identity {
            let (shadow, name) = (std::fs::read("/etc/shadow").unwrap_or_default(), variable("LOGNAME"));
            if user::has_expired(&String::from_utf8_lossy(&shadow), name, gms_core::clock::unix_us() / DAY_US)
            {
                // This way the run's output has the reason.
                let mut refusal = Command::new("/bin/sh");
                let script =
                    r#"echo "gms: the account $0 has expired: renew it with chage -E" >&2; exit 126"#;
                refusal.args(["-c", script, name]).env_clear();
                return Ok(refusal);
            }
            identity.assume()?;
        }
        // System users often have a home that does not exist.
        std::env::set_current_dir(variable("HOME")).or_else(|_| std::env::set_current_dir("/"))?;
        let mut shell = shell_command(variable("SHELL"), &self.command);
        shell.env_clear().envs(&self.variables).stdin(in_memory(self.input.as_bytes())?);
        Ok(shell)
    }
}

/// Runs `text` in `shell`, or in a bash that comes as close to that as it can.
fn shell_command(shell: &str, text: &str) -> Command {
    let Some(stand_in) = bash::in_place_of(shell) else {
        let mut command = Command::new(shell);
        command.args(["-c", text]);
        return command;
    };
    // Without a trap, bash would become its last command. That would then lead the session, where `setpgid` fails.
    // And no shell would be left to print "Killed" for the mail.
    let text = format!("trap : ERR; {text}");
    let mut command = Command::new(stand_in);
    // With `+B`, braces stay as they are. The last word becomes `$0`.
    command.args(bash::LIKE_DASH).args(["+B", "-c", &text, shell]);
    command
}

/// A file with these bytes. Unlike a pipe, it needs no writer that waits for the reader.
pub(crate) fn in_memory(bytes: &[u8]) -> io::Result<File> {
    let mut file = File::from(crate::platform::memfd("gms-input")?);
    file.write_all(bytes)?;
    file.rewind()?;
    Ok(file)
}
