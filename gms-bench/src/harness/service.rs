//! A member or a client with its descendants, through kills, freezes and restarts.

use std::process::ExitStatus;

use rustix::process::Signal;

use super::{Hit, Process, Running, now};

/// Dropping it kills all its processes.
#[derive(Debug, Default)]
pub(crate) struct Service {
    pub(crate) running: Option<Running>,
    /// When [`Self::hit`] last began to send signals.
    pub(super) hit_at: u64,
    /// Processes that may be frozen, or may have outlived the main one.
    hit: Vec<Process>,
    /// Those that were frozen together with all the others.
    frozen: Vec<u32>,
}

impl Service {
    pub(crate) const fn new(running: Running) -> Self {
        Self { running: Some(running), hit_at: 0, hit: Vec::new(), frozen: Vec::new() }
    }

    /// The main process, from its launch until it is reaped.
    pub(crate) fn main(&self) -> Option<Process> {
        Process::open(self.running.as_ref()?.0.id())
    }

    /// Forgets a main process that has ended, and says how it did.
    pub(crate) fn reap(&mut self) -> Option<ExitStatus> {
        let status = self.running.as_mut()?.0.try_wait().ok()??;
        self.running = None;
        Some(status)
    }

    /// Signals the main process, its guardians and the program. Returns how many of the four were there.
    pub(crate) fn hit(&mut self, hits: [Hit; 4]) -> usize {
        let chain = self.main().map_or_else(Vec::new, Process::chain);
        let count = chain.len();
        self.hit_at = now();
        if hits == [Hit::Stop; 4] {
            let tree = self.main().map_or_else(Vec::new, Process::freeze_tree);
            self.frozen = tree.iter().map(|process| process.pid).collect();
            self.hit.extend(tree);
            return count;
        }
        // From below, so that nothing ends by itself before its turn comes.
        for (process, hit) in chain.iter().zip(hits).rev().filter(|(_, hit)| *hit != Hit::Nothing) {
            process.signal(if hit == Hit::Kill { Signal::KILL } else { Signal::STOP });
        }
        self.hit.extend(chain);
        count
    }

    /// Continues what is frozen. Returns the process ids if that was everything.
    pub(crate) fn thaw(&mut self) -> Vec<u32> {
        // The program wakes first, which is the worst case.
        self.hit.reverse();
        self.hit.retain(|process| process.signal(Signal::CONT));
        self.hit.sort_by_key(|process| process.pid);
        self.hit.dedup_by_key(|process| process.pid);
        std::mem::take(&mut self.frozen)
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        self.main().into_iter().for_each(Process::kill_tree);
        for process in &self.hit {
            process.signal(Signal::KILL);
        }
    }
}
