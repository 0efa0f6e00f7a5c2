//! Both ends of a watch connection: the handshake, the goodbye, and what the end proves.

use std::io::IoSlice;

use bytes::Bytes;
use gms_core::Timestamp;
use gms_core::transport::{NoProof, WatchReport};
use gms_net::watch::{self, Handshake, ResetOnDrop};
use socket2::SockRef;

use super::Connection;
use crate::end::End;
use crate::limits::{CHECK_BYTES_MAX, Limits};
use crate::outbox::Queued;
use crate::role::{GOODBYE, Role};
use crate::shared::Shared;
use crate::socket;

impl Connection {
    /// Queues the question or the answer.
    pub(crate) fn send_handshake(&mut self, bytes: &Handshake, limits: &Limits) {
        let frame = Queued::new(Bytes::copy_from_slice(bytes), CHECK_BYTES_MAX, Timestamp::FAR_FUTURE, None);
        // An empty queue takes any frame.
        let _ = self.outbox.push(frame.expect("a handshake is shorter than a check"), limits);
    }

    /// Answers the watcher's question once it is whole.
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

    pub(super) fn be_watched(&mut self, guard: Option<ResetOnDrop>) {
        // Otherwise strangers could displace the connection, and so slow takeovers down.
        self.proven = guard.is_some();
        self.role = Role::Watched { _guard: guard };
        socket::notice_lost_host(&self.stream);
    }

    /// Reads the answer if one is awaited, and then a goodbye.
    pub(super) fn read_as_watcher(&mut self) -> Result<(), End> {
        if let Role::Watch { handshake: awaited @ Some(_), .. } = &mut self.role {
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

    /// Tells the watcher how the connection ended.
    //= docs/protocol.md#fd-34
    pub(crate) fn report_watch(&mut self, end: &End) {
        let report = match end {
            // Bytes that are left over may be part of a sealed goodbye.
            End::Eof if self.buffered() == 0 => watch::end_of_file(&SockRef::from(&self.stream)),
            _ => WatchReport::unproved(end.watch_end(self.connecting), NoProof::Reset),
        };
        if let Role::Watch { done, .. } = &mut self.role
            && let Some(done) = done.take()
        {
            // The caller may have stopped waiting.
            let _ = done.send(report);
        }
    }

    /// Tells the other side that this one closes in order, as far as that goes without waiting.
    //= docs/protocol.md#fd-29
    pub(crate) fn say_goodbye(&mut self) {
        if matches!(self.role, Role::Watched { .. }) {
            // Where it does not get through the other side takes a second look.
            let _ = self.crypto.write(&[IoSlice::new(&[GOODBYE])], &self.stream);
        }
    }
}
