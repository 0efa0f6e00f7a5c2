//! Reaps what health checks and hooks leave behind. `gms lead` adopts all orphans, so they would stay as zombies.
//!
//! A plain `wait` would steal the exit code of a child that another task waits for: a hook, or a *guardian*
//! (the helper process above a job's program). So this module picks the zombies from `/proc`, and skips
//! those.

use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError, TryLockError};
use std::time::Duration;

use rustix::process::{Pid, Signal, WaitOptions, getpid, kill_process, kill_process_group, waitpid};
use tokio::process::{Child, Command};

use super::procfs::{Children, Stat};
use super::tree;

static AWAITED: Mutex<Vec<Pid>> = Mutex::new(Vec::new());

/// Registers a running hook, so that the reapers here leave its exit code alone.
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

/// Kills a hook with all that it has started, and returns those processes.
pub(crate) fn kill_hook(pid: Pid) -> Vec<Pid> {
    // Some descendants leave its group, as `timeout` does. The hook itself may have no group of its own.
    let below = tree::descendants(pid).unwrap_or_default();
    let _ = kill_process_group(pid, Signal::KILL);
    below.iter().chain([&pid]).for_each(|pid| _ = kill_process(*pid, Signal::KILL));
    below
}

/// Kills all hooks, and lets no other start. Call it only just before this process exits.
pub(crate) fn kill_all_hooks() {
    // The thread that calls this may have panicked while it held the lock.
    for _ in 0..200 {
        let all = match AWAITED.try_lock() {
            Ok(all) => all,
            Err(TryLockError::Poisoned(all)) => all.into_inner(),
            Err(TryLockError::WouldBlock) => {
                std::thread::sleep(Duration::from_millis(1));
                continue;
            }
        };
        all.iter().for_each(|pid| drop(kill_hook(*pid)));
        return std::mem::forget(all);
    }
}

fn awaited() -> MutexGuard<'static, Vec<Pid>> {
    AWAITED.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Reaps orphans in other process groups. That is always safe: of what this process starts, only guardians
/// and hooks have another group.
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

/// Reaps zombies that two sweeps in a row have seen. A task that waited for one would have reaped it by then.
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
