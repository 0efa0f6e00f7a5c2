//! One connection: what it is for, how far it has come, and what moves it on. Knows nothing of other connections.

mod watch;

use std::io::{self, IoSlice, Read, Write};
use std::net::SocketAddr;

use gms_core::Timestamp;
use gms_core::transport::{CheckHandle, FRAME_BYTES_MAX, Incoming, ReplyHandle};
use mio::net::TcpStream;

use crate::counters::Counters;
use crate::crypto::stream::{REFUSAL, StreamCrypto};
use crate::end::End;
use crate::frames::Assembler;
use crate::inbox::Room;
use crate::keys::KeyRing;
use crate::limits::{CHECK_BYTES_MAX, Limits};
use crate::outbox::{Outbox, Written};
use crate::role::{CheckStage, LEAD_CHECK, LEAD_FRAMES, LEAD_PROOF, LEAD_WATCH, Role};
use crate::shared::Shared;
use crate::socket;
use crate::turn::Turn;

/// The way out: what is written leaves sealed.
struct Sealed<'a> {
    crypto: &'a mut StreamCrypto,
    stream: &'a TcpStream,
}

impl Write for Sealed<'_> {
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

/// Where a connection stands after it was driven.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Progress {
    /// Waits for the kernel.
    Waits,
    /// Has more to do, the turn's budget is spent.
    Again,
    /// Is not read from until the reader has caught up.
    Held,
}

/// A connection and its state.
#[derive(Debug)]
pub(crate) struct Connection {
    serial: usize,
    stream: TcpStream,
    /// The other side, canonical.
    pub(crate) peer: SocketAddr,
    /// Whether the other side made it.
    pub(crate) incoming: bool,
    pub(crate) role: Role,
    /// Not yet established.
    pub(crate) connecting: bool,
    crypto: StreamCrypto,
    /// What the other side wrote, opened.
    reader: Assembler,
    pub(crate) outbox: Outbox,
    /// When the present stage must be over; means nothing for an established connection for frames.
    pub(crate) due: Timestamp,
    active_at: Timestamp,
    /// Since when a frame, or the first frame of an incoming connection, is awaited.
    frame_awaited_since: Option<Timestamp>,
    /// It carried a whole frame or a handshake for this member, or was made by this side.
    pub(crate) proven: bool,
    /// Not read from because the reader is behind; its time to speak does not run.
    pub(crate) held: bool,
    /// Stands in the queue of those that are to be driven.
    pub(crate) queued: bool,
    /// Its entry in the table of timers.
    pub(crate) timer: Option<Timestamp>,
}

impl Connection {
    /// A connection that was accepted, if its role is [`Role::Fresh`], or is being made by this side.
    pub(crate) fn new(
        serial: usize,
        stream: TcpStream,
        peer: SocketAddr,
        role: Role,
        crypto: StreamCrypto,
        now: Timestamp,
        due: Timestamp,
    ) -> Self {
        let incoming = matches!(role, Role::Fresh);
        let outbox = match role {
            Role::Fresh => Outbox::default(),
            Role::Watch { handshake: None, .. } => Outbox::with_lead_alone(role.lead()),
            _ => Outbox::with_lead(role.lead()),
        };
        let frame_bytes_max = if matches!(role, Role::Frames) { FRAME_BYTES_MAX } else { CHECK_BYTES_MAX };
        Self {
            serial,
            stream,
            peer,
            incoming,
            role,
            connecting: !incoming,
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

    /// The stream, to be registered.
    pub(crate) fn stream_mut(&mut self) -> &mut TcpStream {
        &mut self.stream
    }

    /// Whether the other side made it, and has proved the key.
    pub(crate) fn is_trusted(&self) -> bool {
        self.incoming && self.crypto.is_authentic()
    }

    /// Bytes that wait for the rest of their frame, or for the reader.
    pub(crate) fn buffered(&self) -> usize {
        self.reader.len() + self.crypto.pending()
    }

    /// Memory that these take.
    pub(crate) fn memory(&self) -> usize {
        self.reader.capacity() + self.crypto.pending()
    }

    /// Which of several connections that buffer too much is closed first: one that has never brought a whole frame, and the one that has
    /// taken longest over its present one.
    pub(crate) fn merit(&self) -> (bool, Timestamp) {
        (self.proven, self.frame_awaited_since.unwrap_or(self.active_at))
    }

    /// Counts its end.
    pub(crate) fn count_end(&self, end: &End, counters: &Counters) {
        if matches!(self.role, Role::Probe { .. } | Role::Watch { .. }) {
            return;
        }
        if matches!(end, End::TimedOut | End::Displaced(_) | End::Malformed | End::OtherKey(_)) {
            counters.connections_cut.add(1);
        }
        let is_frames = matches!(self.role, Role::Frames);
        let is_awaited = !is_frames || self.frame_awaited_since.is_some();
        if let Some(reason) = end.drop_reason(is_awaited).filter(|_| self.incoming) {
            counters.dropped.add(reason);
        }
        // A part of a frame, or a frame that could not be delivered, is lost with it.
        if matches!(end, End::Malformed) || is_frames && self.buffered() > 0 {
            counters.frames_dropped.add(1);
        }
    }

    /// Does what can be done without waiting: reads before it writes, so that a connection which the peer has
    /// closed is noticed before a frame is entrusted to it.
    pub(crate) fn drive(&mut self, turn: &mut Turn, shared: &Shared) -> Result<Progress, End> {
        if self.connecting && !self.finish_connecting(turn.now)? {
            return Ok(Progress::Waits);
        }
        let read = self.read(turn, shared)?;
        let written = self.write(turn, &shared.counters)?;
        Ok(if written == Written::BudgetSpent { Progress::Again } else { read })
    }

    fn finish_connecting(&mut self, now: Timestamp) -> Result<bool, End> {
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
        Ok(true)
    }

    fn read(&mut self, turn: &mut Turn, shared: &Shared) -> Result<Progress, End> {
        self.hand_over(turn, shared)?;
        loop {
            if !self.has_room(&turn.room) {
                return Ok(Progress::Held);
            }
            if turn.budget == 0 {
                return Ok(Progress::Again);
            }
            match self.stream.read(&mut turn.scratch) {
                Ok(0) => return Err(End::Eof),
                Ok(n) => {
                    turn.budget = turn.budget.saturating_sub(n);
                    self.active_at = turn.now;
                    self.crypto.read(&mut turn.scratch[..n], &mut self.reader)?;
                    if matches!(self.role, Role::Fresh) {
                        self.begin(turn.now)?;
                    }
                    self.hand_over(turn, shared)?;
                }
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => return Ok(Progress::Waits),
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                Err(e) => return Err(End::Failed(e)),
            }
        }
    }

    /// Whether what it might bring can be delivered.
    fn has_room(&self, room: &Room) -> bool {
        match self.role {
            // It brings a greeting, and without that nothing can be sent.
            _ if self.crypto.is_awaiting_answer() => true,
            Role::Fresh | Role::Check(CheckStage::Reading) => room.for_check(),
            Role::Frames => room.for_frame(),
            Role::Check(CheckStage::Asked | CheckStage::Answering)
            | Role::Probe { .. }
            | Role::Watch { .. }
            | Role::Greeting
            | Role::Watched { .. } => true,
        }
    }

    /// The first byte tells what an incoming connection is for.
    fn begin(&mut self, now: Timestamp) -> Result<(), End> {
        let Some(lead) = self.reader.take_byte() else { return Ok(()) };
        match lead {
            LEAD_FRAMES => {
                self.role = Role::Frames;
                self.reader.set_frame_bytes_max(FRAME_BYTES_MAX);
                self.frame_awaited_since = Some(now);
            }
            LEAD_CHECK => self.role = Role::Check(CheckStage::Reading),
            LEAD_WATCH => self.be_watched(None),
            LEAD_PROOF => self.role = Role::Greeting,
            _ => return Err(End::Malformed),
        }
        Ok(())
    }

    /// Delivers what is whole, as far as there is room.
    fn hand_over(&mut self, turn: &mut Turn, shared: &Shared) -> Result<(), End> {
        match &self.role {
            Role::Fresh => Ok(()),
            Role::Frames => self.hand_over_frames(turn, &shared.counters),
            Role::Check(CheckStage::Reading) => {
                if !turn.room.for_check() {
                    return Ok(());
                }
                let Some(bytes) = self.reader.next_frame()? else { return Ok(()) };
                if !self.reader.is_empty() {
                    return Err(End::Malformed);
                }
                self.role = Role::Check(CheckStage::Asked);
                self.due = turn.now + shared.limits.unanswered_check;
                turn.deliver(Incoming::Check {
                    from: self.peer,
                    handle: CheckHandle(self.serial as u64),
                    bytes,
                });
                Ok(())
            }
            Role::Check(CheckStage::Asked | CheckStage::Answering) if self.reader.is_empty() => Ok(()),
            Role::Check(CheckStage::Asked | CheckStage::Answering) => Err(End::Malformed),
            Role::Watch { .. } => self.read_as_watcher(),
            Role::Greeting => self.answer_watcher(shared),
            Role::Watched { .. } => self.expect_silence(),
            Role::Probe { .. } => match self.reader.next_frame()? {
                Some(_) if !self.reader.is_empty() => Err(End::Malformed),
                Some(answer) => Err(End::Answered(answer)),
                None => Ok(()),
            },
        }
    }

    fn hand_over_frames(&mut self, turn: &mut Turn, counters: &Counters) -> Result<(), End> {
        let mut awaited_since = self.frame_awaited_since.unwrap_or(turn.now);
        while turn.room.for_frame() {
            let Some(bytes) = self.reader.next_frame()? else { break };
            counters.frames_received.add(1);
            self.proven = true;
            awaited_since = turn.now;
            let (from, reply) = (self.peer, ReplyHandle(self.serial as u64));
            turn.deliver(Incoming::Frame { from, reply, received_at: turn.now, bytes });
        }
        let between_frames = self.proven && self.buffered() == 0;
        self.frame_awaited_since = if between_frames { None } else { Some(awaited_since) };
        Ok(())
    }

    fn write(&mut self, turn: &mut Turn, counters: &Counters) -> Result<Written, End> {
        let before = turn.budget;
        let is_frames = matches!(self.role, Role::Frames);
        let Self { crypto, stream, .. } = self;
        let written = self.outbox.write(Sealed { crypto, stream }, &mut turn.budget, || {
            if is_frames {
                counters.frames_sent.add(1);
            }
        });
        if turn.budget < before {
            self.active_at = turn.now;
        }
        let written = match self.crypto.flush(&self.stream) {
            Ok(()) => written.map_err(End::Failed)?,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Written::Blocked,
            Err(error) => return Err(End::Failed(error)),
        };
        if written == Written::All && matches!(self.role, Role::Check(CheckStage::Answering)) {
            return Err(End::Finished);
        }
        Ok(written)
    }

    /// When to look at it again if nothing happens.
    pub(crate) fn deadline(&self, limits: &Limits) -> Timestamp {
        self.own_deadline(limits).min(self.outbox.deadline())
    }

    fn own_deadline(&self, limits: &Limits) -> Timestamp {
        let never = Timestamp::FAR_FUTURE;
        match self.role {
            Role::Fresh | Role::Check(CheckStage::Reading) if self.held => never,
            Role::Fresh | Role::Greeting | Role::Check(_) | Role::Probe { .. } => self.due,
            Role::Frames | Role::Watch { .. } if self.connecting => self.due,
            // Nothing is written until the answer comes, so the kernel would never find out that the other host is gone.
            Role::Frames if self.crypto.is_awaiting_answer() => self.due,
            Role::Watch { handshake: Some(_), .. } => self.due,
            Role::Watch { .. } | Role::Watched { .. } => never,
            Role::Frames if self.held => never,
            Role::Frames => match self.frame_awaited_since {
                Some(since) => since + limits.half_frame,
                None if !self.outbox.is_empty() => never,
                None if self.incoming => self.active_at + limits.idle + limits.idle / 2,
                None => self.active_at + limits.idle,
            },
        }
    }

    /// Takes back what is late; says whether the connection is over with it.
    pub(crate) fn expire(&mut self, now: Timestamp, limits: &Limits) -> Option<End> {
        self.outbox.withdraw_late(now);
        if self.outbox.is_stuck(now) || self.own_deadline(limits) <= now {
            return Some(End::TimedOut);
        }
        // Nobody waits for it any more: the next frame gets a fresh attempt instead of the kernel's slow repetition.
        let useless = self.connecting && matches!(self.role, Role::Frames) && self.outbox.is_empty();
        useless.then_some(End::Finished)
    }

    /// Tells the other side that another key is needed, as far as that goes without waiting.
    pub(crate) fn refuse(&mut self) {
        // Where it does not get through the other side tries again.
        let _ = self.stream.write(&[REFUSAL]);
    }

    /// Whether it is protected by one of these keys, or not protected where these allow that. One that has not settled that yet still
    /// has the old keys, and has to begin anew.
    pub(crate) fn is_accepted_by(&self, keys: &KeyRing) -> bool {
        self.crypto.protection().is_some_and(|protection| keys.accepts(protection))
    }

    /// The reader has caught up: its time to speak runs anew.
    pub(crate) fn release(&mut self, now: Timestamp, limits: &Limits) {
        self.held = false;
        self.frame_awaited_since = self.frame_awaited_since.map(|_| now);
        self.active_at = now;
        if matches!(self.role, Role::Fresh | Role::Check(CheckStage::Reading)) {
            self.due = now + limits.first_words;
        }
    }
}
