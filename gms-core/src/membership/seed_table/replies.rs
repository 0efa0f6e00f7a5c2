//! Shows who has answered at each seed's address, for the hints on wrong advertised addresses.

use std::net::SocketAddr;

use crate::event::SeedAnswer;
use crate::message::ClusterInfo;
use crate::time::Timestamp;

use super::SeedTable;

/// Who answers at an address of `--join`.
#[derive(Clone, Copy, Debug)]
pub enum Reply<'a> {
    /// The address is silent, or refuses connections.
    Nobody,
    /// A process with another key, transport, cluster name or list.
    Misfit,
    /// The process that asks.
    ThisProcess,
    /// Another process, which said this.
    Peer(&'a ClusterInfo),
}

impl SeedTable {
    /// Returns each resolved seed's address, and who answers there.
    pub(crate) fn replies(&self, now: Timestamp) -> Vec<(SocketAddr, Reply<'_>)> {
        let mut replies = Vec::new();
        for seed in self.polled().filter(|seed| !seed.name.is_personal()) {
            let Some(addr) = seed.addr else { continue };
            let answer = seed.status(now);
            let reply = match &seed.heard {
                _ if self.own_name() == Some(&seed.name) || self.leads_here(seed) => Reply::ThisProcess,
                _ if answer.is_misfit() => Reply::Misfit,
                Some(heard) if answer != SeedAnswer::NoAnswer => Reply::Peer(&heard.info),
                _ => Reply::Nobody,
            };
            replies.push((addr, reply));
        }
        replies
    }
}
