//! Counts how often each process has found an address closed, or taken by another process.
//!
//! A verdict's evidence is the checker's own account. With these counts, an invariant can test it.

use std::collections::BTreeMap;
use std::net::SocketAddr;

/// The refused probes and ICMP errors, by address and then by the process that got them.
#[derive(Debug, Default)]
pub(crate) struct Refusals(BTreeMap<SocketAddr, BTreeMap<usize, u32>>);

impl Refusals {
    pub(crate) fn note(&mut self, address: SocketAddr, process: usize) {
        *self.0.entry(address).or_default().entry(process).or_default() += 1;
    }

    pub(crate) fn count(&self, address: SocketAddr, process: usize) -> u32 {
        self.0.get(&address).and_then(|counts| counts.get(&process)).copied().unwrap_or(0)
    }

    /// Whether `address` has refused any process but this one.
    pub(crate) fn has_reached_another(&self, address: SocketAddr, process: usize) -> bool {
        self.0.get(&address).is_some_and(|counts| counts.keys().any(|other| *other != process))
    }
}
