//! Finds, inspects and signals the processes of one host.
//!
//! `gms lead` runs a program on one host at a time, as a chain of four processes: itself, an outer
//! *guardian*, an inner guardian, and the program. The guardians are watchdogs that end the program
//! if `gms lead` dies or its lease expires. To test them, benchmarks kill and freeze the first
//! three processes in many combinations.

use std::os::fd::OwnedFd;
use std::path::PathBuf;

use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};

/// What a fault does to one process. An array of four applies to `gms lead`, its outer guardian,
/// its inner guardian and the program, in that order.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Hit {
    /// It is left alone.
    Nothing,
    /// SIGKILL
    Kill,
    /// SIGSTOP
    Stop,
}

/// Returns every combination that hits at least one guardian and spares the program.
pub(crate) fn supervisor_hits() -> Vec<[Hit; 4]> {
    // This order puts the hardest case first: all three are stopped.
    let hits = [Hit::Stop, Hit::Kill, Hit::Nothing];
    let all = hits.into_iter().flat_map(move |member| {
        hits.into_iter()
            .flat_map(move |outer| hits.into_iter().map(move |inner| [member, outer, inner, Hit::Nothing]))
    });
    all.filter(|hit| hit[1..3] != [Hit::Nothing; 2]).collect()
}

/// Returns the combinations that also spare `gms lead` or a guardian. Every release survives these.
pub(crate) fn guardian_hits() -> Vec<[Hit; 4]> {
    supervisor_hits().into_iter().filter(|hit| hit[..3].contains(&Hit::Nothing)).collect()
}

/// A process, held by a pidfd so that a late signal can't reach another process that reuses its id.
#[derive(Debug)]
pub(crate) struct Process {
    pub(crate) pid: u32,
    handle: OwnedFd,
}

impl Process {
    pub(crate) fn open(pid: u32) -> Option<Self> {
        let handle = pidfd_open(Pid::from_raw(pid.try_into().ok()?)?, PidfdFlags::empty()).ok()?;
        Some(Self { pid, handle })
    }

    /// Sends `signal`, and returns whether the process still existed.
    pub(crate) fn signal(&self, signal: Signal) -> bool {
        pidfd_send_signal(&self.handle, signal).is_ok()
    }

    /// Whether its id is still in use.
    pub(crate) fn exists(&self) -> bool {
        self.status("State:").is_some()
    }

    /// Whether it is neither frozen nor dead.
    pub(crate) fn is_running(&self) -> bool {
        self.status("State:").is_some_and(|state| state.starts_with(['R', 'S', 'D']))
    }

    /// The file that it runs.
    pub(crate) fn executable(&self) -> Option<PathBuf> {
        std::fs::read_link(format!("/proc/{}/exe", self.pid)).ok()
    }

    /// Sends SIGHUP if the process has a handler for it.
    ///
    /// A member that has only just started has none and would die. It has yet to read its files
    /// anyway.
    pub(crate) fn reload(&self) {
        let mask = self.status("SigCgt:").and_then(|mask| u64::from_str_radix(&mask, 16).ok());
        if mask.is_some_and(|mask| mask & 1 != 0) {
            self.signal(Signal::HUP);
        }
    }

    /// How many nanoseconds this program and its guardians have waited for a processor so far.
    pub(super) fn held_up(self) -> u64 {
        let parent = |child: &Self| Self::open(child.status("PPid:")?.parse().ok()?).filter(Self::has_role);
        // A client without guardians started long before it got the job, so its waits don't count.
        if parent(&self).is_none() {
            return 0;
        }
        let waited = |process: Self| {
            let times = std::fs::read_to_string(format!("/proc/{}/schedstat", process.pid)).ok()?;
            times.split(' ').nth(1)?.parse::<u64>().ok()
        };
        std::iter::successors(Some(self), parent).filter_map(waited).sum()
    }

    /// A field of `/proc/PID/status`.
    pub(crate) fn status(&self, field: &str) -> Option<String> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid)).ok()?;
        status.lines().find_map(|line| Some(line.strip_prefix(field)?.trim().to_owned()))
    }

    /// Returns this member, its two guardians and the program, as far as they exist. The member's
    /// other child, the sentinel, is skipped because it lacks `GMS_ROLE`.
    pub(super) fn chain(self) -> Vec<Self> {
        std::iter::successors(Some(self), |parent| parent.children().into_iter().find(Self::has_role))
            .collect()
    }

    /// It and all its descendants, parents first.
    pub(crate) fn tree(self) -> Vec<Self> {
        let below = self.children().into_iter().flat_map(Self::tree);
        std::iter::once(self).chain(below).collect()
    }

    /// Freezes it and all its descendants, and returns them. Parents come first, so that no new
    /// child escapes.
    pub(crate) fn freeze_tree(self) -> Vec<Self> {
        self.signal(Signal::STOP);
        let below = self.children().into_iter().flat_map(Self::freeze_tree);
        std::iter::once(self).chain(below).collect()
    }

    /// Kills it and all its descendants.
    pub(crate) fn kill_tree(self) {
        for process in self.freeze_tree().iter().rev() {
            process.signal(Signal::KILL);
        }
    }

    /// Whether `GMS_ROLE` is in its environment, which marks a job's processes.
    pub(super) fn has_role(&self) -> bool {
        let environment = std::fs::read(format!("/proc/{}/environ", self.pid)).unwrap_or_default();
        environment.split(|byte| *byte == 0).any(|variable| variable.starts_with(b"GMS_ROLE="))
    }

    fn children(&self) -> Vec<Self> {
        let threads = std::fs::read_dir(format!("/proc/{}/task", self.pid)).into_iter().flatten().flatten();
        let lists: String = threads
            .filter_map(|thread| std::fs::read_to_string(thread.path().join("children")).ok())
            .collect();
        lists.split_ascii_whitespace().filter_map(|pid| Self::open(pid.parse().ok()?)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_combination_leaves_one_alone() {
        assert_eq!(guardian_hits().len(), 3 * 3 * 3 - 2 * 2 * 2 - 3);
        assert!(guardian_hits().iter().all(|hits| hits[..3].contains(&Hit::Nothing)));
    }
}
