//! Opens outgoing TCP connections without blocking.
//!
//! A connection carries frames (reliable messages), a probe (one liveness request and its
//! response), or a watch (it stays idle, and closes if the peer crashes).

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use gms_core::Timestamp;
use gms_core::transport::{ProbeReply, WatchReport};
use gms_net::watch;
use mio::net::TcpStream;
use tokio::sync::oneshot;

use super::Streams;
use crate::connection::Connection;
use crate::crypto::random;
use crate::crypto::stream::StreamCrypto;
use crate::end::End;
use crate::limits::{CHECK_BYTES_MAX, OUTGOING_MAX};
use crate::outbox::QueuedFrame;
use crate::purpose::{Handshake, Purpose};
use crate::socket;

impl Streams {
    /// Sends a liveness request on a new connection. The result goes to `done`.
    pub(super) fn start_probe(
        &mut self,
        now: Timestamp,
        id: u64,
        to: SocketAddr,
        question: Bytes,
        deadline: Timestamp,
        done: oneshot::Sender<ProbeReply>,
    ) {
        let question = QueuedFrame::new(question, CHECK_BYTES_MAX, Timestamp::FAR_FUTURE, None);
        let dialled = self.dial(now, to, Purpose::Probe { id, done: None }, deadline);
        // Sending on `done` may fail, because the caller may have stopped waiting.
        let (Some(question), Ok(&serial)) = (question, dialled.as_ref()) else {
            let end = dialled.err().unwrap_or(End::Finished);
            let _ = done.send(end.probe_reply(true));
            return;
        };
        self.waited_for.insert(id, serial);
        if let Some(connection) = self.connections.get_mut(&serial) {
            connection.purpose = Purpose::Probe { id, done: Some(done) };
            // An empty queue takes any frame.
            let _ = connection.outbox.push(question, &self.shared.limits);
        }
        self.arm(serial);
    }

    /// Opens a watch. When it ends, the reason goes to `done`. With a `handshake`, it first asks
    /// the peer to confirm its member id, so that a close can prove the death of that member.
    //= docs/protocol.md#fd-29
    pub(super) fn start_watch(
        &mut self,
        now: Timestamp,
        id: u64,
        to: SocketAddr,
        handshake: Option<Handshake>,
        done: oneshot::Sender<WatchReport>,
    ) {
        let due = now + self.shared.limits.connect;
        let question = handshake.as_ref().map(|handshake| watch::question(handshake.member));
        match self.dial(now, to, Purpose::Watch { id, handshake, done: None }, due) {
            Ok(serial) => {
                self.waited_for.insert(id, serial);
                let Some(connection) = self.connections.get_mut(&serial) else { return };
                if let Purpose::Watch { done: waiting, .. } = &mut connection.purpose {
                    *waiting = Some(done);
                }
                if let Some(question) = question {
                    connection.send_handshake(&question, &self.shared.limits);
                }
            }
            Err(end) => {
                // The caller may have stopped waiting.
                let _ = done.send(end.watch_end(true).into());
            }
        }
    }

    /// Starts to connect, with the deadline `due`. Returns the connection's serial number.
    pub(super) fn dial(
        &mut self,
        now: Timestamp,
        to: SocketAddr,
        purpose: Purpose,
        due: Timestamp,
    ) -> Result<usize, End> {
        if self.outgoing >= OUTGOING_MAX {
            return Err(End::Failed(io::Error::other("too many connections of our own")));
        }
        let stream = self.connect(to, &purpose).map_err(End::Failed)?;
        let serial = self.new_serial();
        let crypto = StreamCrypto::dialled(Arc::clone(&self.keys), random());
        let connection = Connection::new(serial, stream, to, purpose, crypto, now, due);
        self.insert(serial, connection).map_err(End::Failed)?;
        self.outgoing += 1;
        self.spares.handle_dial(now, serial);
        Ok(serial)
    }

    /// Starts a second socket for a connection whose dial is overdue.
    pub(super) fn dial_spare(&mut self, serial: usize) {
        let Some(connection) = self.connections.get(&serial) else { return };
        // After a local error, the first socket goes on alone.
        if self.spares.handle_overdue(connection)
            && let Ok(mut spare) = self.connect(connection.peer, &connection.purpose)
            && self.register(serial, &mut spare).is_ok()
        {
            self.spares.insert(serial, spare);
        }
    }

    fn connect(&self, to: SocketAddr, purpose: &Purpose) -> io::Result<TcpStream> {
        let stream = match purpose {
            Purpose::Watch { .. } => watch::connect_from(&self.shared.source, to),
            _ => self.shared.source.connect(to),
        };
        let stream = TcpStream::from_std(stream?);
        socket::set_nodelay(&stream);
        if matches!(purpose, Purpose::Frames) {
            socket::set_user_timeout(&stream);
        }
        Ok(stream)
    }
}
