//! The state machine of one non-blocking TCP connection.
//!
//! A connection has one purpose ([`Purpose`]). It carries *frames* (length-prefixed messages), or one
//! *check* (a liveness probe and its response), or it is a *watch*, which stays idle and reveals a
//! crash by closing. The event loop calls [`Connection::drive`] when the socket is ready. That
//! reads, decrypts, delivers whole messages to the inbox, and writes what is queued.
//!
//! An incoming connection is `Fresh` until its first (*lead*) byte states the purpose. A check is a
//! `Probe` at the end that asks, and a `Check` at the end that responds. A watch is a `Watch` at
//! the watcher. At the other end it is a `Greeting` during its handshake, and then `Watched`.
//!
//! Deadlines stop a slow peer from tying up resources. But when the inbox is full, the connection
//! is *held*: we stop reading and suspend its read deadline, because the delay is not the peer's
//! fault.

mod watch;

use std::io::{self, IoSlice, Read, Write};
use std::net::SocketAddr;

use gms_core::Timestamp;
use gms_core::transport::{CheckHandle, FRAME_BYTES_MAX, Incoming, ReplyHandle};
use mio::net::TcpStream;

use crate::counters::Counters;
use crate::crypto::stream::{REJECTION, StreamCrypto};
use crate::end::End;
use crate::frames::Assembler;
use crate::inbox::Room;
use crate::iteration::Iteration;
use crate::keys::KeyRing;
use crate::limits::{CHECK_BYTES_MAX, Limits};
use crate::outbox::{Outbox, Written};
use crate::purpose::{CheckStage, LEAD_CHECK, LEAD_FRAMES, LEAD_PROOF, LEAD_WATCH, Purpose};
use crate::shared::Shared;
use crate::socket;

/// A writer that encrypts into the stream, if the connection uses a key.
struct SealingWriter<'a> {
    crypto: &'a mut StreamCrypto,
    stream: &'a TcpStream,
}

impl Write for SealingWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_vectored(&[IoSlice::new(bytes)])
    }

    fn write_vectored(&mut self, bytes: &[IoSlice<'_>]) -> io::Result<usize> {
        self.crypto.write(bytes, self.stream)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.crypto.flush(self.stream)
    }
}

/// The result of driving a connection that stays open.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum DriveState {
    /// It waits for the socket to become ready.
    Waits,
    /// It has more to do, but this iteration's byte budget is spent.
    Again,
    /// Reading is paused until the inbox has room.
    Held,
}

/// What the kernel may have for a read. A read that finds nothing is not free, and there would be
/// two for each frame.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Unread {
    /// Nothing until the poller's next event.
    Nothing,
    Bytes,
    /// The end of the stream, or an error. It may follow bytes, and gets no event of its own then.
    End,
}

/// A connection and its state.
#[derive(Debug)]
pub(crate) struct Connection {
    serial: usize,
    stream: TcpStream,
    /// The peer's address, with IPv4-mapped addresses converted to IPv4.
    pub(crate) peer: SocketAddr,
    /// Whether the peer opened the connection.
    pub(crate) incoming: bool,
    pub(crate) purpose: Purpose,
    /// Not yet established.
    pub(crate) connecting: bool,
    unread: Unread,
    crypto: StreamCrypto,
    /// Received plaintext that has not been delivered yet.
    reader: Assembler,
    pub(crate) outbox: Outbox,
    /// The deadline of the current stage. An established frame connection ignores it.
    pub(crate) due: Timestamp,
    active_at: Timestamp,
    /// When we started to wait for the rest of a frame, or for an incoming connection's first
    /// frame.
    frame_awaited_since: Option<Timestamp>,
    /// Whether it is outgoing, or has delivered a whole frame or a valid watch handshake. New
    /// connections can't evict it then.
    pub(crate) proven: bool,
    /// Whether reading and its deadline are paused because the inbox is full.
    pub(crate) held: bool,
    /// Whether it is in the queue of ready connections.
    pub(crate) queued: bool,
    /// Its entry in the table of timers.
    pub(crate) timer: Option<Timestamp>,
}

impl Connection {
    /// Creates a connection. [`Purpose::Fresh`] makes it incoming, and any other value outgoing.
    pub(crate) fn new(
        serial: usize,
        stream: TcpStream,
        peer: SocketAddr,
        purpose: Purpose,
        crypto: StreamCrypto,
        now: Timestamp,
        due: Timestamp,
    ) -> Self {
        let incoming = matches!(purpose, Purpose::Fresh);
        let outbox = match purpose {
            Purpose::Fresh => Outbox::default(),
            Purpose::Watch { handshake: None, .. } => Outbox::with_lead_alone(purpose.lead()),
            _ => Outbox::with_lead(purpose.lead()),
        };
        let frame_bytes_max =
            if matches!(purpose, Purpose::Frames) { FRAME_BYTES_MAX } else { CHECK_BYTES_MAX };
        Self {
            serial,
            stream,
            peer,
            incoming,
            purpose,
            connecting: !incoming,
            unread: Unread::Bytes,
            crypto,
            reader: Assembler::new(frame_bytes_max),
            outbox,
            due,
            active_at: now,
            frame_awaited_since: None,
            proven: !incoming,
            held: false,
            queued: false,
            timer: None,
        }
    }

    /// Returns the stream, for registration with the poller.
    pub(crate) fn stream_mut(&mut self) -> &mut TcpStream {
        &mut self.stream
    }

    /// Notes that the poller has reported the socket.
    pub(crate) fn note_event(&mut self, has_ended: bool) {
        if has_ended {
            self.unread = Unread::End;
        } else if self.unread == Unread::Nothing {
            self.unread = Unread::Bytes;
        }
    }

    /// Returns whether it is incoming and has authenticated with the cluster key.
    pub(crate) fn is_trusted(&self) -> bool {
        self.incoming && self.crypto.is_authentic()
    }

    /// Returns the number of bytes that were read but not yet delivered.
    pub(crate) fn buffered(&self) -> usize {
        self.reader.len() + self.crypto.pending()
    }

    /// Returns the memory that the read buffers use.
    pub(crate) fn memory(&self) -> usize {
        self.reader.capacity() + self.crypto.pending()
    }

    /// Returns the sort key for eviction when memory is short. The lowest goes first: unproven
    /// connections, and then the one that has spent longest on its current frame.
    pub(crate) fn eviction_key(&self) -> (bool, Timestamp) {
        (self.proven, self.frame_awaited_since.unwrap_or(self.active_at))
    }

    pub(crate) fn count_end(&self, end: &End, counters: &Counters) {
        if matches!(self.purpose, Purpose::Probe { .. } | Purpose::Watch { .. }) {
            return;
        }
        if matches!(end, End::TimedOut | End::Displaced(_) | End::Malformed | End::OtherKey(_)) {
            counters.connections_cut.add(1);
        }
        let is_frames = matches!(self.purpose, Purpose::Frames);
        // Whether the peer still owed us data. If not, a timeout is just an idle close.
        let is_awaited = !is_frames || self.frame_awaited_since.is_some();
        if self.incoming
            && let Some(reason) = end.drop_reason(is_awaited)
        {
            counters.dropped.add(reason);
        }
        // A part of a frame, or a frame that could not be delivered, is lost with it.
        if matches!(end, End::Malformed) || is_frames && self.buffered() > 0 {
            counters.frames_dropped.add(1);
        }
    }

    /// Does all I/O that is possible without blocking. Returns `Err` if the connection must close.
    ///
    /// It reads first, so that it never writes a frame to a connection that the peer is known to
    /// have closed.
    pub(crate) fn drive(&mut self, iteration: &mut Iteration, shared: &Shared) -> Result<DriveState, End> {
        if self.connecting && !self.finish_connecting(iteration.now, shared)? {
            return Ok(DriveState::Waits);
        }
        let read = self.read(iteration, shared)?;
        let written = self.write(iteration, &shared.counters)?;
        Ok(if written == Written::BudgetSpent { DriveState::Again } else { read })
    }

    fn finish_connecting(&mut self, now: Timestamp, shared: &Shared) -> Result<bool, End> {
        if let Some(error) = self.stream.take_error().map_err(End::Failed)? {
            return Err(End::Failed(error));
        }
        match self.stream.peer_addr() {
            Ok(_) => {}
            Err(e) if e.kind() == io::ErrorKind::NotConnected => return Ok(false),
            Err(e) => return Err(End::Failed(e)),
        }
        if socket::is_to_itself(&self.stream) {
            return Err(End::ToItself);
        }
        self.connecting = false;
        self.active_at = now;
        //= docs/protocol.md#wr-36
        if let Some(keyless) = &shared.keyless {
            keyless.check_listener(&self.stream, self.peer)?;
        }
        Ok(true)
    }

    fn read(&mut self, iteration: &mut Iteration, shared: &Shared) -> Result<DriveState, End> {
        self.hand_over(iteration, shared)?;
        loop {
            if !self.has_room(&iteration.room) {
                return Ok(DriveState::Held);
            }
            if iteration.budget == 0 {
                return Ok(DriveState::Again);
            }
            if self.unread == Unread::Nothing {
                return Ok(DriveState::Waits);
            }
            match self.stream.read(&mut iteration.scratch) {
                Ok(0) => return Err(End::Eof),
                Ok(n) => {
                    // A short read has emptied the socket.
                    if n < iteration.scratch.len() && self.unread == Unread::Bytes {
                        self.unread = Unread::Nothing;
                    }
                    iteration.budget = iteration.budget.saturating_sub(n);
                    self.active_at = iteration.now;
                    self.crypto.read(&mut iteration.scratch[..n], &mut self.reader)?;
                    if matches!(self.purpose, Purpose::Fresh) {
                        self.read_purpose(iteration.now)?;
                    }
                    self.hand_over(iteration, shared)?;
                }
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => {
                    self.unread = Unread::Nothing;
                    return Ok(DriveState::Waits);
                }
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                Err(e) => return Err(End::Failed(e)),
            }
        }
    }

    /// Returns whether the inbox has room for this connection's next message.
    fn has_room(&self, room: &Room) -> bool {
        match self.purpose {
            // Always read the encryption handshake, because sending depends on it.
            _ if self.crypto.is_awaiting_response() => true,
            Purpose::Fresh | Purpose::Check(CheckStage::Reading) => room.for_check(),
            Purpose::Frames => room.for_frame(),
            Purpose::Check(CheckStage::Asked | CheckStage::Answering)
            | Purpose::Probe { .. }
            | Purpose::Watch { .. }
            | Purpose::Greeting
            | Purpose::Watched { .. } => true,
        }
    }

    /// Reads the first byte of an incoming connection, which states its purpose.
    fn read_purpose(&mut self, now: Timestamp) -> Result<(), End> {
        let Some(lead) = self.reader.take_byte() else { return Ok(()) };
        match lead {
            LEAD_FRAMES => {
                self.purpose = Purpose::Frames;
                self.reader.set_frame_bytes_max(FRAME_BYTES_MAX);
                self.frame_awaited_since = Some(now);
            }
            LEAD_CHECK => self.purpose = Purpose::Check(CheckStage::Reading),
            LEAD_WATCH => self.be_watched(None),
            // A watch with a handshake that confirms our member id, so its close can prove a crash.
            LEAD_PROOF => self.purpose = Purpose::Greeting,
            _ => return Err(End::Malformed),
        }
        Ok(())
    }

    /// Processes the complete messages in the buffer, while the inbox has room.
    fn hand_over(&mut self, iteration: &mut Iteration, shared: &Shared) -> Result<(), End> {
        match &self.purpose {
            Purpose::Fresh => Ok(()),
            Purpose::Frames => self.hand_over_frames(iteration, &shared.counters),
            Purpose::Check(CheckStage::Reading) => {
                if !iteration.room.for_check() {
                    return Ok(());
                }
                let Some(bytes) = self.reader.next_frame()? else { return Ok(()) };
                if !self.reader.is_empty() {
                    return Err(End::Malformed);
                }
                self.purpose = Purpose::Check(CheckStage::Asked);
                self.due = iteration.now + shared.limits.unanswered_check;
                iteration.deliver(Incoming::Check {
                    from: self.peer,
                    handle: CheckHandle(self.serial as u64),
                    bytes,
                });
                Ok(())
            }
            Purpose::Check(CheckStage::Asked | CheckStage::Answering) if self.reader.is_empty() => Ok(()),
            Purpose::Check(CheckStage::Asked | CheckStage::Answering) => Err(End::Malformed),
            Purpose::Watch { .. } => self.read_as_watcher(),
            Purpose::Greeting => self.answer_watcher(shared),
            Purpose::Watched { .. } => self.expect_silence(),
            Purpose::Probe { .. } => match self.reader.next_frame()? {
                Some(_) if !self.reader.is_empty() => Err(End::Malformed),
                Some(answer) => Err(End::Answered(answer)),
                None => Ok(()),
            },
        }
    }

    fn hand_over_frames(&mut self, iteration: &mut Iteration, counters: &Counters) -> Result<(), End> {
        let mut awaited_since = self.frame_awaited_since.unwrap_or(iteration.now);
        while iteration.room.for_frame() {
            let Some(bytes) = self.reader.next_frame()? else { break };
            counters.frames_received.add(1);
            self.proven = true;
            awaited_since = iteration.now;
            let (from, reply) = (self.peer, ReplyHandle(self.serial as u64));
            iteration.deliver(Incoming::Frame { from, reply, received_at: iteration.now, bytes });
        }
        let between_frames = self.proven && self.buffered() == 0;
        self.frame_awaited_since = if between_frames { None } else { Some(awaited_since) };
        Ok(())
    }

    fn write(&mut self, iteration: &mut Iteration, counters: &Counters) -> Result<Written, End> {
        let before = iteration.budget;
        let is_frames = matches!(self.purpose, Purpose::Frames);
        let Self { crypto, stream, .. } = self;
        // Frames that wait together share packets. `gms doctor` relies on this to get large ones.
        let is_batch = self.outbox.len() > 1;
        if is_batch {
            socket::set_cork(stream, true);
        }
        let written = self.outbox.write(SealingWriter { crypto, stream }, &mut iteration.budget, || {
            if is_frames {
                counters.frames_sent.add(1);
            }
        });
        if is_batch {
            socket::set_cork(stream, false);
        }
        if iteration.budget < before {
            self.active_at = iteration.now;
        }
        let written = match self.crypto.flush(&self.stream) {
            Ok(()) => written.map_err(End::Failed)?,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Written::Blocked,
            Err(error) => return Err(End::Failed(error)),
        };
        if written == Written::All && matches!(self.purpose, Purpose::Check(CheckStage::Answering)) {
            return Err(End::Finished);
        }
        Ok(written)
    }

    /// Returns when [`Self::expire`] must next be called.
    pub(crate) fn deadline(&self, limits: &Limits) -> Timestamp {
        self.own_deadline(limits).min(self.outbox.deadline())
    }

    fn own_deadline(&self, limits: &Limits) -> Timestamp {
        let never = Timestamp::FAR_FUTURE;
        match self.purpose {
            Purpose::Fresh | Purpose::Check(CheckStage::Reading) if self.held => never,
            Purpose::Fresh | Purpose::Greeting | Purpose::Check(_) | Purpose::Probe { .. } => self.due,
            Purpose::Frames | Purpose::Watch { .. } if self.connecting => self.due,
            // We write nothing until the peer responds to the encryption handshake. Without data in
            // flight, the kernel would never notice a vanished host, so keep the connect deadline.
            Purpose::Frames if self.crypto.is_awaiting_response() => self.due,
            Purpose::Watch { handshake: Some(_), .. } => self.due,
            Purpose::Watch { .. } | Purpose::Watched { .. } => never,
            Purpose::Frames if self.held => never,
            Purpose::Frames => match self.frame_awaited_since {
                Some(since) => since + limits.half_frame,
                // Queued frames have their own deadlines.
                None if !self.outbox.is_empty() => never,
                // Wait longer than the dialler, so that we don't close just as it writes a frame.
                None if self.incoming => self.active_at + limits.idle + limits.idle / 2,
                None => self.active_at + limits.idle,
            },
        }
    }

    /// Fails the overdue frames. Returns a reason if the connection must close too.
    pub(crate) fn expire(&mut self, now: Timestamp, limits: &Limits) -> Option<End> {
        self.outbox.withdraw_late(now);
        if self.outbox.is_stuck(now) || self.own_deadline(limits) <= now {
            return Some(End::TimedOut);
        }
        // Abandon a connection attempt that no frame waits for. The next frame then gets a new one,
        // instead of the kernel's slow SYN retries.
        let useless = self.connecting && matches!(self.purpose, Purpose::Frames) && self.outbox.is_empty();
        useless.then_some(End::Finished)
    }

    /// Notifies the peer that its key was rejected, without blocking.
    pub(crate) fn reject(&mut self) {
        // If this is lost, the peer retries.
        let _ = self.stream.write(&[REJECTION]);
    }

    /// Returns whether `keys` allow this connection's key, or its lack of one. Returns `false`
    /// before a key is chosen, because the connection would choose from the old keys.
    pub(crate) fn is_accepted_by(&self, keys: &KeyRing) -> bool {
        self.crypto.protection().is_some_and(|protection| keys.accepts(protection))
    }

    /// Resumes a held connection, and restarts its read deadline.
    pub(crate) fn release(&mut self, now: Timestamp, limits: &Limits) {
        self.held = false;
        self.frame_awaited_since = self.frame_awaited_since.map(|_| now);
        self.active_at = now;
        if matches!(self.purpose, Purpose::Fresh | Purpose::Check(CheckStage::Reading)) {
            self.due = now + limits.first_words;
        }
    }
}
