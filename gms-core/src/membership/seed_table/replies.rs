//! Shows who has answered at each seed's address, for the hints on wrong advertised addresses.

use std::net::SocketAddr;

use crate::diagnosis::outsider::JoinReply;
use crate::event::SeedAnswer;
use crate::time::Timestamp;

use super::SeedTable;

impl SeedTable {
    /// Returns each resolved seed's address, and who answers there.
    pub(crate) fn replies(&self, now: Timestamp) -> Vec<(SocketAddr, JoinReply<'_>)> {
        let mut replies = Vec::new();
        for seed in self.polled().filter(|seed| !seed.name.is_personal()) {
            let Some(addr) = seed.addr else { continue };
            let answer = seed.status(now);
            let reply = match &seed.heard {
                _ if self.own_name() == Some(&seed.name) || self.leads_here(seed) => JoinReply::ThisProcess,
                _ if answer.is_misfit() => JoinReply::Misfit,
                Some(heard) if answer != SeedAnswer::NoAnswer => JoinReply::Peer(&heard.info),
                _ => JoinReply::Nobody,
            };
            replies.push((addr, reply));
        }
        replies
    }
}
