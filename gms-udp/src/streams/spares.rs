//! Starts a second connection beside one whose first packet seems lost.
//!
//! Linux repeats a lost SYN only after a second, which is longer than a whole removal. So a dial that has
//! no answer after [`SPARE_AFTER`] gets a *spare* socket. The first of the two to be accepted or to fail
//! becomes the connection, and the other is closed. Neither has carried a byte by then, so the caller
//! gets one result, and the peer one request.
//!
//! A spare is useless if the peer is absent, far away or behind a firewall, and members redial such peers
//! for ever. So an address whose spare did not win is *slow*, and gets no more until a dial is answered in
//! time. Only probes always get one, because they are rare and a removal waits for them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use gms_core::Timestamp;
use gms_net::source::{SPARE_AFTER, is_dial_over};
use mio::net::TcpStream;

use crate::connection::Connection;
use crate::limits::{OUTGOING_MAX, SPARES_MAX};
use crate::purpose::Purpose;

/// The spares of all dials, by the serial number of their connection.
#[derive(Debug, Default)]
pub(super) struct Spares {
    /// Serial numbers grow with time, so the first entry is due first.
    due: BTreeMap<usize, Timestamp>,
    sockets: BTreeMap<usize, TcpStream>,
    slow: BTreeSet<SocketAddr>,
}

impl Spares {
    pub(super) fn handle_dial(&mut self, now: Timestamp, serial: usize) {
        self.due.insert(serial, now + SPARE_AFTER);
    }

    /// When the next dial is overdue.
    pub(super) fn deadline(&self) -> Timestamp {
        self.due.first_key_value().map_or(Timestamp::FAR_FUTURE, |(_, at)| *at)
    }

    /// Returns a dial that has just become overdue.
    pub(super) fn take_overdue(&mut self, now: Timestamp) -> Option<usize> {
        let first = self.due.first_entry().filter(|first| *first.get() <= now)?;
        Some(first.remove_entry().0)
    }

    /// Records that the dial of `connection` is overdue. Returns whether it should get a spare.
    //= docs/protocol.md#wr-32
    pub(super) fn handle_overdue(&mut self, connection: &Connection) -> bool {
        if self.slow.len() > OUTGOING_MAX {
            self.slow.pop_first();
        }
        let was_quick = self.slow.insert(connection.peer);
        let is_probe = matches!(connection.purpose, Purpose::Probe { .. });
        (was_quick || is_probe) && self.sockets.len() < SPARES_MAX
    }

    pub(super) fn insert(&mut self, serial: usize, spare: TcpStream) {
        self.sockets.insert(serial, spare);
    }

    /// Puts the spare in the place of the connection's own socket, if only the spare has an answer.
    pub(super) fn promote_winner(&mut self, serial: usize, connection: &mut Connection) {
        let has_won = self.sockets.get(&serial).is_some_and(is_dial_over);
        if has_won
            && !is_dial_over(connection.stream_mut())
            && let Some(spare) = self.sockets.remove(&serial)
        {
            *connection.stream_mut() = spare;
            self.slow.remove(&connection.peer);
        }
    }

    /// Records that a dial to `peer` was accepted or has failed.
    pub(super) fn handle_answer(&mut self, serial: usize, peer: SocketAddr) {
        if self.due.contains_key(&serial) {
            self.slow.remove(&peer);
        }
        self.cancel(serial);
    }

    /// Closes a connection's spare, or keeps it from getting one.
    pub(super) fn cancel(&mut self, serial: usize) {
        self.due.remove(&serial);
        self.sockets.remove(&serial);
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::sync::Arc;

    use super::*;
    use crate::crypto::random;
    use crate::crypto::stream::StreamCrypto;

    //= docs/protocol.md#wr-32
    #[test]
    fn a_slow_address_gets_spares_only_for_probes() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (peer, now) = (listener.local_addr().unwrap(), Timestamp::ZERO);
        let dial = |purpose| {
            let crypto = StreamCrypto::dialled(Arc::default(), random());
            Connection::new(0, TcpStream::connect(peer).unwrap(), peer, purpose, crypto, now, now)
        };
        let mut spares = Spares::default();
        assert!(spares.handle_overdue(&dial(Purpose::Frames)));
        spares.handle_answer(1, peer);
        assert!(!spares.handle_overdue(&dial(Purpose::Frames)), "that answer was late");
        assert!(spares.handle_overdue(&dial(Purpose::Probe { id: 0, done: None })));
        spares.handle_dial(now, 2);
        spares.handle_answer(2, peer);
        assert_eq!(spares.deadline(), Timestamp::FAR_FUTURE);
        assert!(spares.handle_overdue(&dial(Purpose::Frames)));
    }
}
