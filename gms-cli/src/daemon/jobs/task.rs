//! A line of a crontab on this host, and how its command starts: as cron would start it.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;

use crate::crontab::Entry;
use crate::daemon::guard::{Identity, Launch};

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
