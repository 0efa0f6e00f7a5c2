//! Kills, freezes and resumes a member or client together with its descendants.
//!
//! `gms` runs a job as a chain of four processes: itself, two nested *guardians*, and the program.
//! The guardians are watchdogs that end the program if `gms` dies or its lease expires. A fault may
//! hit any of the four. This module remembers them, so that it can resume or kill them even after
//! their parent has died.

use std::process::ExitStatus;

use rustix::process::Signal;

use super::{Hit, Process, Running, now};

/// A main process and its descendants. Dropping it kills them all.
#[derive(Debug, Default)]
pub(crate) struct Service {
    pub(crate) running: Option<Running>,
    /// When [`Self::hit`] last began to send signals.
    pub(super) hit_at: u64,
    /// Processes that may be frozen, or may have outlived the main one.
    hit: Vec<Process>,
    /// The ids of the stopped processes, if the whole tree was stopped.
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

    /// Reaps the main process if it has exited, and returns its exit status.
    pub(crate) fn reap(&mut self) -> Option<ExitStatus> {
        let status = self.running.as_mut()?.0.try_wait().ok()??;
        self.running = None;
        Some(status)
    }

    /// Signals the main process, its guardians and the program. Returns how many of the four were
    /// there.
    pub(crate) fn hit(&mut self, hits: [Hit; 4]) -> usize {
        let chain = self.main().map_or_default(Process::chain);
        let count = chain.len();
        self.hit_at = now();
        if hits == [Hit::Stop; 4] {
            let tree = self.main().map_or_default(Process::freeze_tree);
            self.frozen = tree.iter().map(|process| process.pid).collect();
            self.hit.extend(tree);
            return count;
        }
        // Signal children first, so that none exits over its parent's death before its own signal.
        for (process, hit) in chain.iter().zip(hits).rev().filter(|(_, hit)| *hit != Hit::Nothing) {
            process.signal(if hit == Hit::Kill { Signal::KILL } else { Signal::STOP });
        }
        self.hit.extend(chain);
        count
    }

    /// Resumes the stopped processes. Returns their ids only if the whole tree was stopped.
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
