//! Switches a process to the Unix user of a crontab's job, to run the job or a hook such as `sendmail`.
//!
//! `std` can't give a child its supplementary groups, so a hook starts through this program once more.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ffi::OsStr;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use serde::{Deserialize, Serialize};

use crate::exit::Failure;

/// What this program is called while it starts a hook.
const HOOK: &str = "gms-hook";
/// Keeps a job's variables, such as `LD_PRELOAD`, from acting on a process that is still root's.
const HELD_BACK: &str = "GMS_HOOK_";

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Identity {
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    pub(crate) groups: Vec<u32>,
}

impl Identity {
    /// Call it only in a process with one thread.
    pub(super) fn assume(&self) -> io::Result<()> {
        crate::platform::become_user(self.uid, self.gid, &self.groups)
    }

    /// Runs `program` as this user, in a session of its own. Arguments and variables that the caller adds
    /// reach it too. Give it no process group, because a group's leader can't start a session.
    pub(crate) fn command(&self, program: &OsStr, variables: &BTreeMap<String, String>) -> Command {
        let mut command = Command::new("/proc/self/exe");
        command.arg0(HOOK).arg(serde_json::to_string(self).expect("it has only numbers")).arg(program);
        command.env_clear().envs(variables.iter().map(|(name, value)| (format!("{HELD_BACK}{name}"), value)));
        command
    }
}

/// Becomes the hook, if [`Identity::command`] has started this process. Then it returns only a failure.
pub(crate) fn become_hook() -> Option<Failure> {
    let mut words = std::env::args_os();
    words.next().filter(|name| name == HOOK)?;
    let identity: Identity = serde_json::from_slice(words.next()?.as_encoded_bytes()).ok()?;
    let program = words.next()?;
    let (held, added): (Vec<_>, Vec<_>) = std::env::vars().partition(|(name, _)| name.starts_with(HELD_BACK));
    let held = held.iter().map(|(name, value)| (&name[HELD_BACK.len()..], value));
    let mut hook = Command::new(&program);
    hook.args(words).env_clear().envs(held).envs(added);
    // Another user must not reach the terminal of `gms`, where root's shell may read.
    let detached = rustix::process::setsid().map_err(io::Error::from);
    let assumed = detached.and_then(|_| identity.assume());
    let Err(error) = assumed.and_then(|()| Err::<Infallible, _>(hook.exec()));
    Some(Failure::fault(format!("{} can't be run as the job's user: {error}", program.display())))
}

/// Whether this text of `shadow(5)` has closed the account by `today`, which counts the days since 1970.
pub(super) fn has_expired(shadow: &str, user: &str, today: u64) -> bool {
    let fields = shadow.lines().find_map(|line| line.strip_prefix(user)?.strip_prefix(':'));
    fields.and_then(|it| it.split(':').nth(6)?.parse().ok()).is_some_and(|end: u64| end <= today)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_account_expires_on_its_day() {
        let shadow = "anna:!:1:0:99999:7:::\nann:!:1:0:99999:7::20:\nbob:!:1:0:99999:7::21:";
        assert_eq!(
            ["ann", "anna", "bob", "eve"].map(|it| has_expired(shadow, it, 20)),
            [true, false, false, false]
        );
    }
}
