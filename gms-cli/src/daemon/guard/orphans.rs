//! Adopts and reaps what health checks and hooks leave behind.
//!
//! An orphan normally goes to process 1. In a container that is often the application, which never reaps,
//! so each check would leave a zombie. A process that runs hooks therefore adopts their orphans, and a
//! thread reaps them as they end.
//!
//! A plain `wait` would steal the exit code of a child that another task waits for: a hook, or a *guardian*
//! (the helper process above a job's program). While there may be any, this module picks the zombies from
//! `/proc`, and skips those.

use std::sync::Once;
use std::time::Duration;

use rustix::process::{
    Pid, Signal, WaitId, WaitIdOptions, WaitOptions, getpid, kill_process, kill_process_group, wait, waitid,
    waitpid,
};
use signal_hook::consts::SIGCHLD;
use signal_hook::iterator::Signals;

use super::procfs::{Children, Stat};
use super::{awaited, tree};
use crate::platform::set_child_subreaper;

/// `--realtime` counts the whole stack as locked memory.
const STACK_BYTES: usize = 128 * 1024;

/// Kills a hook with all that it has started.
pub(crate) fn kill_hook(pid: Pid) {
    // Some descendants leave its group, as `timeout` does. The hook itself may have no group of its own.
    let below = tree::descendants(pid).unwrap_or_default();
    let _ = kill_process_group(pid, Signal::KILL);
    below.iter().chain([&pid]).for_each(|pid| _ = kill_process(*pid, Signal::KILL));
}

/// Kills all hooks, and lets no other start. Call it only just before this process exits.
pub(crate) fn kill_all_hooks() {
    // The thread that calls this may have panicked while it held the lock.
    for _ in 0..200 {
        if let Some(list) = awaited::try_list() {
            list.children.iter().copied().for_each(kill_hook);
            return std::mem::forget(list);
        }
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// From now on, adopts and reaps all orphans below this process. Call it before each hook.
pub(crate) fn keep_reaping() {
    static START: Once = Once::new();
    START.call_once(|| {
        // Only Linux can. Elsewhere, process 1 reaps them.
        let _ = set_child_subreaper(Some(getpid()));
        let Ok(mut ends) = Signals::new([SIGCHLD]) else { return };
        let thread = std::thread::Builder::new().name("gms-reaper".into()).stack_size(STACK_BYTES);
        drop(thread.spawn(move || ends.forever().for_each(|_| reap())));
    });
    // The system may have refused the thread. And a check such as `kill -0` takes a zombie for alive.
    reap();
}

fn reap() {
    let look = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    let has_zombie = matches!(waitid(WaitId::All, look), Ok(Some(_)));
    if !has_zombie {
        return;
    }
    let list = awaited::list();
    if list.is_complete && list.children.is_empty() {
        // This also works where `/proc` is missing, or belongs to another PID namespace.
        while let Ok(Some(_)) = wait(WaitOptions::NOHANG) {}
        return;
    }
    drop(list);
    let Ok(mut children) = Children::look() else { return };
    for child in children.take(getpid()) {
        if !Stat::of(child).is_some_and(|its| its.is_zombie && !its.is_self_exe) {
            continue;
        }
        let list = awaited::list();
        if !list.children.contains(&child) {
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
