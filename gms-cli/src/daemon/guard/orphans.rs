//! Reaps what health checks and hooks leave behind. `gms lead` adopts all orphans, so they would stay as zombies.
//!
//! Waiting for any child would take the exit code of a guardian, a check or a hook from the task that started it.

use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};

use rustix::process::{Pid, WaitOptions, getpid, waitpid};
use tokio::process::{Child, Command};

use super::procfs::{Children, Stat};
use super::tree;

static AWAITED: Mutex<Vec<Pid>> = Mutex::new(Vec::new());

/// A hook, whose exit code nobody else takes.
pub(crate) struct Awaited(pub(crate) Pid);

impl Awaited {
    pub(crate) fn spawn(command: &mut Command) -> io::Result<(Child, Self)> {
        let mut all = awaited();
        let child = command.spawn()?;
        let pid =
            child.id().and_then(|id| Pid::from_raw(id.cast_signed())).expect("nobody has waited for it");
        all.push(pid);
        Ok((child, Self(pid)))
    }
}

impl Drop for Awaited {
    fn drop(&mut self) {
        awaited().retain(|pid| *pid != self.0);
    }
}

fn awaited() -> MutexGuard<'static, Vec<Pid>> {
    AWAITED.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Call it at any time. Of what this process starts, only guardians and hooks have another group.
pub(crate) fn reap_detached() {
    reap(|its, ours| its.group != ours.group);
}

/// Also reaps what `--on-event` has left in this process's group.
pub(crate) fn reap_own_group() {
    reap(|_, _| true);
}

fn reap(is_orphan: fn(&Stat, &Stat) -> bool) {
    let (Ok(mut children), Some(ours)) = (Children::look(), Stat::of(getpid())) else { return };
    for child in children.take(getpid()) {
        if Stat::of(child).is_some_and(|its| its.is_zombie && !its.is_self_exe && is_orphan(&its, &ours))
            && !awaited().contains(&child)
        {
            let _ = waitpid(Some(child), WaitOptions::NOHANG);
        }
    }
}

/// For a process in which some hook may run at any time. A zombie that is still there at the next sweep is nobody's.
#[derive(Default)]
pub(crate) struct Sweeper {
    seen: Vec<Pid>,
}

impl Sweeper {
    pub(crate) fn sweep(&mut self) {
        let mut zombies = Children::look().map(|mut children| children.take(getpid())).unwrap_or_default();
        zombies.retain(|pid| !tree::is_known(*pid) && Stat::of(*pid).is_some_and(|its| its.is_zombie));
        for orphan in zombies.extract_if(.., |pid| self.seen.contains(pid)) {
            let _ = waitpid(Some(orphan), WaitOptions::NOHANG);
        }
        self.seen = zombies;
    }
}
