//! Reaps what health checks and hooks leave behind. `gms lead` adopts all orphans, so they would stay as zombies.
//!
//! Waiting for any child would take the exit code of a guardian, a check or a hook from the task that started it.

use rustix::process::{WaitOptions, getpid, waitpid};

use super::procfs::{Children, Stat};

/// Call it while no check runs. Hooks run in this process's group.
pub(super) fn reap_after_checks() {
    reap(|its, ours| its.group != ours.group);
}

/// Call it while no hook runs. A check has a group of its own in this process's session.
pub(crate) fn reap_after_hooks() {
    reap(|its, ours| its.group == ours.group || its.session != ours.session);
}

fn reap(is_orphan: fn(&Stat, &Stat) -> bool) {
    let (Ok(mut children), Some(ours)) = (Children::look(), Stat::of(getpid())) else { return };
    for child in children.take(getpid()) {
        if Stat::of(child).is_some_and(|its| its.is_zombie && !its.is_self_exe && is_orphan(&its, &ours)) {
            let _ = waitpid(Some(child), WaitOptions::NOHANG);
        }
    }
}
