//! Tracks peers with a configuration mismatch ([`Misfit`]), such as another key or transport.
//!
//! The event loop reports them to the protocol, so that a failed join can name its cause. If a peer
//! rejects our TCP connection, our next message to it also fails with that cause. A mismatched
//! datagram is only reported, because its source address may be forged.

use std::collections::BTreeMap;
use std::mem;
use std::net::SocketAddr;
use std::time::Duration;

use gms_core::Timestamp;
use gms_core::transport::{Misfit, SendFailure};

/// Maximum number of tracked addresses. It is ample for the seeds, the members that a joiner asks.
const MISMATCHES_MAX: usize = 64;
/// Minimum time between reports, so that a hostile peer can't flood the protocol.
const REPORT_INTERVAL: Duration = Duration::from_millis(200);

/// Configuration mismatches, by peer address.
#[derive(Debug, Default)]
pub(crate) struct Mismatches {
    /// Rejections that peers sent on our connections. Each fails the next message to that peer.
    rejections: BTreeMap<SocketAddr, Misfit>,
    /// Mismatches that have yet to be reported to the protocol.
    unreported: BTreeMap<SocketAddr, Misfit>,
    reported_at: Timestamp,
}

impl Mismatches {
    /// Records a mismatch in unauthenticated traffic from this address.
    pub(crate) fn note_datagram(&mut self, from: SocketAddr, misfit: Misfit) {
        if self.unreported.len() < MISMATCHES_MAX {
            self.unreported.insert(from, misfit);
        }
    }

    /// Records that this address rejected our handshake.
    pub(crate) fn note_rejection(&mut self, addr: SocketAddr, misfit: Misfit) {
        for known in [&mut self.rejections, &mut self.unreported] {
            if known.len() >= MISMATCHES_MAX {
                known.pop_first();
            }
            known.insert(addr, misfit);
        }
    }

    /// Takes the rejection of an earlier message to `addr`, if any. A rejection can arrive after
    /// that send has already returned success.
    pub(crate) fn take_rejection(&mut self, addr: SocketAddr) -> Option<SendFailure> {
        // Use it only once, because another process may be at that address next time.
        self.rejections.remove(&addr).map(SendFailure::Misfit)
    }

    /// Returns when the next report is due.
    pub(crate) fn due(&self) -> Timestamp {
        if self.unreported.is_empty() { Timestamp::FAR_FUTURE } else { self.reported_at + REPORT_INTERVAL }
    }

    /// Takes the mismatches to report, or none if no report is due.
    pub(crate) fn take_unreported(&mut self, now: Timestamp) -> BTreeMap<SocketAddr, Misfit> {
        if now < self.due() {
            return BTreeMap::new();
        }
        self.reported_at = now;
        mem::take(&mut self.unreported)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addr(n: u8) -> SocketAddr {
        SocketAddr::from(([10, 0, 0, n], 7790))
    }

    #[test]
    fn the_reader_is_told_a_few_times_a_second() {
        let mut mismatches = Mismatches::default();
        assert_eq!(mismatches.due(), Timestamp::FAR_FUTURE);
        mismatches.note_datagram(addr(1), Misfit::Key);
        let told =
            |mismatches: &mut Mismatches, now| mismatches.take_unreported(Timestamp::from_millis(now)).len();
        assert_eq!(told(&mut mismatches, 1_000), 1);
        mismatches.note_datagram(addr(1), Misfit::Key);
        assert_eq!(mismatches.due(), Timestamp::from_millis(1_200));
        assert_eq!((told(&mut mismatches, 1_199), told(&mut mismatches, 1_200)), (0, 1));
    }

    #[test]
    fn forged_datagrams_hide_no_refusal() {
        let mut mismatches = Mismatches::default();
        mismatches.note_rejection(addr(1), Misfit::Key);
        (100..=u8::MAX).for_each(|n| mismatches.note_datagram(addr(n), Misfit::Key));
        mismatches.note_rejection(addr(2), Misfit::Key);
        assert_eq!(mismatches.take_rejection(addr(1)), Some(SendFailure::Misfit(Misfit::Key)));
        assert_eq!(mismatches.take_rejection(addr(1)), None, "another process may be there now");
        assert_eq!(mismatches.take_rejection(addr(100)), None, "a datagram explains no failure");
        assert!(mismatches.take_unreported(Timestamp::from_millis(1_000)).contains_key(&addr(2)));
    }
}
