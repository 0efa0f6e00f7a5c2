//! Limits incoming connections, in total and per IP address.
//!
//! With a plain limit, a flood of silent connections would lock real members out. So at the limit,
//! a new connection evicts the oldest *fresh* one, which has not yet delivered a whole frame
//! (message). A real peer sends its first frame within a round trip, and is safe from then on.
//!
//! A connection that has authenticated with the cluster key or a certificate is *trusted*. It
//! counts only towards a larger total, which the file descriptor limit caps.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use gms_core::config::MEMBERS_MAX;

use crate::socket::incoming_max;

/// Extra room for authenticated connections. Each member may have four: for frames, for crash
/// detection, for a liveness check, and one that is being replaced.
const TRUSTED_MAX: usize = 4 * MEMBERS_MAX;

/// What happens to a new connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Verdict {
    /// Accept the connection: there is room.
    Admit,
    /// Accept the connection after closing this older one, which has not sent a whole frame yet.
    Replace(usize),
    /// Reject the new connection: no older one can be evicted.
    Refuse,
}

#[derive(Debug, Default)]
struct Source {
    connections: usize,
    /// Connections that have not delivered a whole frame. Serial numbers grow, so the first is the
    /// oldest.
    fresh: BTreeSet<usize>,
}

/// Counts incoming connections by source address, and picks the one to evict.
//= docs/protocol.md#wr-4
#[derive(Debug)]
pub struct Admission {
    max: usize,
    per_source_max: usize,
    /// The limit on unauthenticated and trusted connections together.
    total_max: usize,
    /// Whether the file descriptor limit lowered `total_max`, and the warning has yet to be logged.
    lacks_descriptors: bool,
    trusted: BTreeSet<usize>,
    /// The number of unauthenticated connections.
    connections: usize,
    fresh: BTreeSet<usize>,
    sources: BTreeMap<IpAddr, Source>,
}

impl Admission {
    /// Creates an empty table for at most `max` unauthenticated connections, `per_source_max` per
    /// address.
    pub fn new(max: usize, per_source_max: usize) -> Self {
        let wanted = max.saturating_add(TRUSTED_MAX);
        let total_max = incoming_max(wanted);
        Self {
            max,
            per_source_max,
            total_max,
            lacks_descriptors: total_max < wanted,
            trusted: BTreeSet::new(),
            connections: 0,
            fresh: BTreeSet::new(),
            sources: BTreeMap::new(),
        }
    }

    /// Decides what to do with a new connection from `ip`, without registering it.
    pub fn ask(&self, ip: IpAddr) -> Verdict {
        let replace =
            |fresh: &BTreeSet<usize>| fresh.first().map_or(Verdict::Refuse, |s| Verdict::Replace(*s));
        match self.sources.get(&ip) {
            Some(source) if source.connections >= self.per_source_max => replace(&source.fresh),
            _ if self.connections >= self.max || self.is_full() => replace(&self.fresh),
            _ => Verdict::Admit,
        }
    }

    /// Registers an admitted connection.
    pub fn enter(&mut self, ip: IpAddr, serial: usize) {
        self.connections += 1;
        self.fresh.insert(serial);
        let source = self.sources.entry(ip).or_default();
        source.connections += 1;
        source.fresh.insert(serial);
        if self.is_full() && std::mem::take(&mut self.lacks_descriptors) {
            let most = self.total_max;
            tracing::warn!(target: "gms::transport", "the limit of open files allows only {most} incoming connections, and all are in use: raise `ulimit -n`, or LimitNOFILE= in the systemd unit");
        }
    }

    /// Records that the connection has authenticated, so it counts only towards the total.
    pub fn trust(&mut self, ip: IpAddr, serial: usize) {
        self.leave(ip, serial);
        self.trusted.insert(serial);
    }

    fn is_full(&self) -> bool {
        self.connections + self.trusted.len() >= self.total_max
    }

    /// Records that the connection delivered a whole frame.
    pub fn prove(&mut self, ip: IpAddr, serial: usize) {
        if self.fresh.remove(&serial)
            && let Some(source) = self.sources.get_mut(&ip)
        {
            source.fresh.remove(&serial);
        }
    }

    /// Unregisters a connection that was registered with `enter`.
    pub fn leave(&mut self, ip: IpAddr, serial: usize) {
        if self.trusted.remove(&serial) {
            return;
        }
        self.prove(ip, serial);
        self.connections -= 1;
        if let Some(source) = self.sources.get_mut(&ip) {
            source.connections -= 1;
            if source.connections == 0 {
                self.sources.remove(&ip);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 1));
    const B: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 2));

    #[test]
    fn a_source_at_its_bound_replaces_its_own_oldest_that_said_nothing() {
        let mut admission = Admission::new(10, 2);
        admission.enter(B, 1);
        admission.enter(A, 2);
        admission.enter(A, 3);
        assert_eq!(admission.ask(A), Verdict::Replace(2));
        admission.prove(A, 2);
        assert_eq!(admission.ask(A), Verdict::Replace(3));
        admission.prove(A, 3);
        assert_eq!(admission.ask(A), Verdict::Refuse);
        assert_eq!(admission.ask(B), Verdict::Admit);
    }

    #[test]
    fn at_the_bound_of_all_sources_the_oldest_of_all_makes_room() {
        let mut admission = Admission::new(2, 2);
        admission.enter(A, 1);
        admission.enter(B, 2);
        assert_eq!(admission.ask(B), Verdict::Replace(1));
        admission.leave(A, 1);
        assert_eq!(admission.ask(B), Verdict::Admit);
    }

    #[test]
    fn trusted_connections_only_count_towards_the_total() {
        let mut admission = Admission { total_max: 3, ..Admission::new(1, 1) };
        for serial in 0..3 {
            assert_eq!(admission.ask(A), Verdict::Admit);
            admission.enter(A, serial);
            admission.trust(A, serial);
        }
        assert_eq!(admission.ask(B), Verdict::Refuse);
        admission.leave(A, 0);
        assert_eq!(admission.ask(B), Verdict::Admit);
    }

    #[test]
    fn nothing_is_kept_of_a_source_without_connections() {
        let mut admission = Admission::new(2, 2);
        admission.enter(A, 1);
        admission.leave(A, 1);
        assert!(admission.sources.is_empty());
        assert!(admission.fresh.is_empty());
    }
}
