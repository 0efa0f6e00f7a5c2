//! Admission control for incoming QUIC connections.
//!
//! A handshake costs CPU and memory before the peer has authenticated, and its source address may
//! be forged. So under load, a peer must first validate its address with a QUIC Retry. Above a hard
//! limit, new handshakes are ignored.
//!
//! [`Admission`] limits the number of connections. At that limit, a new one evicts the oldest that
//! has neither authenticated nor delivered a message.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use gms_net::admission::{Admission, Verdict};
use tokio::sync::Notify;

use crate::limits::{HANDSHAKES_MAX, HANDSHAKES_PER_SOURCE_MAX, Limits, RETRY_ABOVE};

/// The incoming connections, and their handshakes under way.
#[derive(Debug)]
pub(crate) struct Gate {
    handshakes: usize,
    handshakes_by_source: BTreeMap<IpAddr, usize>,
    admission: Admission,
    /// The source and eviction signal of each connection that has a place, by serial number.
    cuts: BTreeMap<usize, (IpAddr, Arc<Notify>)>,
}

/// How to reply to a peer that asks for a handshake.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Reply {
    /// Start the handshake.
    Accept,
    /// Send a stateless Retry, so that the peer must prove its address first.
    Retry,
    /// Send nothing. A real peer retransmits.
    Ignore,
}

impl Gate {
    pub(crate) fn new(limits: &Limits) -> Self {
        let incoming = gms_net::socket::incoming_max(limits.incoming);
        Self {
            handshakes: 0,
            handshakes_by_source: BTreeMap::new(),
            admission: Admission::new(incoming, limits.incoming_per_source),
            cuts: BTreeMap::new(),
        }
    }

    /// Decides how to reply to a peer that asks for a handshake. Changes nothing.
    //= docs/protocol.md#wr-4
    pub(crate) fn ask(&self, source: IpAddr, is_validated: bool) -> Reply {
        let from_there = self.handshakes_by_source.get(&source).copied().unwrap_or(0);
        if self.handshakes >= HANDSHAKES_MAX || from_there >= HANDSHAKES_PER_SOURCE_MAX {
            return Reply::Ignore;
        }
        if self.handshakes >= RETRY_ABOVE && !is_validated { Reply::Retry } else { Reply::Accept }
    }

    /// Registers a connection that starts its handshake, and returns its eviction signal. Returns
    /// `None` if the table is full and no connection can be evicted.
    pub(crate) fn enter(&mut self, source: IpAddr, serial: u64) -> Option<Arc<Notify>> {
        match self.admission.ask(source) {
            Verdict::Admit => {}
            Verdict::Replace(oldest) => {
                // Take its place now. Its task may run only after more have arrived, and each of
                // those must evict another one.
                if let Some(cut) = self.remove(oldest) {
                    cut.notify_one();
                }
            }
            Verdict::Refuse => return None,
        }
        let cut = Arc::new(Notify::new());
        self.admission.enter(source, key(serial));
        self.cuts.insert(key(serial), (source, Arc::clone(&cut)));
        self.handshakes += 1;
        *self.handshakes_by_source.entry(source).or_default() += 1;
        Some(cut)
    }

    /// Records the end of a handshake, successful or not.
    pub(crate) fn end_handshake(&mut self, source: IpAddr) {
        self.handshakes -= 1;
        if let Some(count) = self.handshakes_by_source.get_mut(&source) {
            *count -= 1;
            if *count == 0 {
                self.handshakes_by_source.remove(&source);
            }
        }
    }

    /// Records that a connection has delivered a whole message, which protects it from eviction.
    pub(crate) fn prove(&mut self, source: IpAddr, serial: u64) {
        self.admission.prove(source, key(serial));
    }

    /// Records a valid certificate, which exempts the connection from the limits on unauthenticated
    /// peers.
    pub(crate) fn trust(&mut self, source: IpAddr, serial: u64) {
        // It may have been evicted just as its handshake ended.
        if self.cuts.contains_key(&key(serial)) {
            self.admission.trust(source, key(serial));
        }
    }

    /// Unregisters a connection that [`Self::enter`] admitted.
    pub(crate) fn leave(&mut self, serial: u64) {
        self.remove(key(serial));
    }

    /// Frees a connection's place and returns its eviction signal, unless it was evicted before.
    fn remove(&mut self, key: usize) -> Option<Arc<Notify>> {
        let (source, cut) = self.cuts.remove(&key)?;
        self.admission.leave(source, key);
        Some(cut)
    }
}

fn key(serial: u64) -> usize {
    usize::try_from(serial).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(n: u8) -> IpAddr {
        [10, 0, 0, n].into()
    }

    //= docs/protocol.md#wr-4
    #[test]
    fn each_newcomer_evicts_another_connection() {
        let mut gate = Gate::new(&Limits { incoming: 2, ..Limits::default() });
        let cuts: Vec<_> = (0..5).map(|serial| gate.enter(source(1), serial).unwrap()).collect();
        let is_cut = |cut: &Arc<Notify>| std::pin::pin!(cut.notified()).enable();
        assert_eq!(cuts.iter().map(is_cut).collect::<Vec<_>>(), [true, true, true, false, false]);
        // The evicted ones end later, and free no second place.
        gate.trust(source(1), 0);
        (0..3).for_each(|serial| gate.leave(serial));
        gate.enter(source(1), 5).unwrap();
        assert!(is_cut(&cuts[3]) && !is_cut(&cuts[4]));
    }

    //= docs/protocol.md#wr-4
    #[test]
    fn many_under_way_must_show_themselves_and_no_source_takes_all_places() {
        let mut gate = Gate::new(&Limits::default());
        let mut serials = 0..;
        let mut fill = |from: u8, count: usize| {
            let let_in = (0..count).take_while(|_| {
                let may = gate.ask(source(from), true) == Reply::Accept;
                may && gate.enter(source(from), serials.next().unwrap()).is_some()
            });
            (let_in.count(), gate.ask(source(9), false))
        };
        assert_eq!(fill(1, RETRY_ABOVE), (RETRY_ABOVE, Reply::Retry));
        assert_eq!(fill(1, 1_000), (HANDSHAKES_PER_SOURCE_MAX - RETRY_ABOVE, Reply::Retry));
        assert_eq!(fill(2, 1_000), (HANDSHAKES_MAX - HANDSHAKES_PER_SOURCE_MAX, Reply::Ignore));
        gate.end_handshake(source(1));
        assert_eq!(gate.ask(source(9), true), Reply::Accept);
    }
}
