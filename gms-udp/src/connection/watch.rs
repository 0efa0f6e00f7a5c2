//! Both ends of a *watch*: an idle TCP connection whose closing reveals a crash.
//!
//! The watcher names the member that it expects, and the watched side confirms. After that
//! handshake, the only valid data is a goodbye byte, sent on a graceful close. A live process
//! otherwise resets the connection, so a bare FIN proves that it has died. [`gms_net::watch`] has
//! the details.

use std::io::IoSlice;

use bytes::Bytes;
use gms_core::Timestamp;
use gms_core::transport::{NoProof, WatchReport};
use gms_net::watch::{self, Handshake, ResetOnDrop};
use socket2::SockRef;

use super::Connection;
use crate::end::End;
use crate::limits::{CHECK_BYTES_MAX, Limits};
use crate::outbox::QueuedFrame;
use crate::purpose::{GOODBYE, Purpose};
use crate::shared::Shared;
use crate::socket;

impl Connection {
    /// Queues a handshake request or response.
    pub(crate) fn send_handshake(&mut self, bytes: &Handshake, limits: &Limits) {
        let frame =
            QueuedFrame::new(Bytes::copy_from_slice(bytes), CHECK_BYTES_MAX, Timestamp::FAR_FUTURE, None);
        // An empty queue takes any frame.
        let _ = self.outbox.push(frame.expect("a handshake is shorter than a check"), limits);
    }

    /// Responds to the watcher's request once it is complete.
    pub(super) fn answer_watcher(&mut self, shared: &Shared) -> Result<(), End> {
        let Some(question) = self.reader.next_frame()? else { return Ok(()) };
        if question.len() != size_of::<Handshake>() {
            return Err(End::Malformed);
        }
        let (answer, guard) = shared.responder.answer(&SockRef::from(&self.stream), self.peer, &question);
        self.send_handshake(&answer, &shared.limits);
        self.be_watched(guard);
        self.expect_silence()
    }

    /// Makes this the watched end. `guard` is present if the handshake named this member. It resets
    /// the connection when dropped, so that this process never sends a FIN while it lives.
    pub(super) fn be_watched(&mut self, guard: Option<ResetOnDrop>) {
        // New connections can't evict a `proven` one. Otherwise a flood of them could remove the
        // watch, and so delay a failover.
        self.proven = guard.is_some();
        self.purpose = Purpose::Watched { _guard: guard };
        socket::enable_keepalive(&self.stream);
    }

    /// Reads the handshake response if it is outstanding, and then a goodbye.
    pub(super) fn read_as_watcher(&mut self) -> Result<(), End> {
        if let Purpose::Watch { handshake: awaited @ Some(_), .. } = &mut self.purpose {
            let Some(answer) = self.reader.next_frame()? else { return Ok(()) };
            if let Some(handshake) = awaited.take() {
                // The caller may have stopped waiting.
                let _ = handshake.done.send(watch::check_answer(&SockRef::from(&self.stream), &answer));
            }
        }
        if self.reader.starts_with(GOODBYE) { Err(End::Goodbye) } else { self.expect_silence() }
    }

    pub(super) fn expect_silence(&self) -> Result<(), End> {
        if self.reader.is_empty() { Ok(()) } else { Err(End::Malformed) }
    }

    /// Reports how the connection ended to the caller that started the watch.
    //= docs/protocol.md#fd-34
    pub(crate) fn report_watch(&mut self, end: &End) {
        let report = match end {
            // Leftover bytes may be part of an encrypted goodbye from a live peer. So end of file
            // can prove a death only if the buffer is empty.
            End::Eof if self.buffered() == 0 => watch::end_of_file(&SockRef::from(&self.stream)),
            _ => WatchReport::unproved(end.watch_end(self.connecting), NoProof::Reset),
        };
        if let Purpose::Watch { done, .. } = &mut self.purpose
            && let Some(done) = done.take()
        {
            // The caller may have stopped waiting.
            let _ = done.send(report);
        }
    }

    /// Notifies the watcher of a graceful close, without blocking.
    //= docs/protocol.md#fd-29
    pub(crate) fn say_goodbye(&mut self) {
        if matches!(self.purpose, Purpose::Watched { .. }) {
            // If this is lost, the watcher rechecks this member.
            let _ = self.crypto.write(&[IoSlice::new(&[GOODBYE])], &self.stream);
        }
    }
}
