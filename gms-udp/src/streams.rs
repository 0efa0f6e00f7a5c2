//! The event loop's table of TCP connections.
//!
//! Frames (reliable messages) to one address share a pooled connection. Each probe (a liveness
//! check) and each watch (an idle connection that reveals a crash by closing) has its own. The
//! table drives ready connections round-robin, runs their timers, and evicts some when there are
//! too many or they buffer too much.
//!
//! A peer may close a pooled connection just as we queue a frame on it. So unwritten frames get one
//! retry on a new connection. A pooled connection that has [stalled](crate::stall) is replaced.

mod dial;
mod spares;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::{self, Write as _};
use std::mem;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use gms_core::Timestamp;
use gms_core::member::canonical;
use gms_core::transport::{Destination, DropReason, SendFailure};
use gms_net::accounts::Refusal;
use mio::net::TcpStream;
use mio::{Interest, Registry, Token};

use crate::admission::{Admission, Verdict};
use crate::connection::{Connection, DriveState};
use crate::crypto::random;
use crate::crypto::stream::{StreamCrypto, USER_REJECTION};
use crate::end::End;
use crate::iteration::Iteration;
use crate::keys::SharedRing;
use crate::limits::CHECK_BYTES_MAX;
use crate::outbox::QueuedFrame;
use crate::purpose::{CheckStage, Purpose};
use crate::shared::{Command, Shared};
use crate::{socket, stall};
use spares::Spares;

/// How many connections that carried a single frame stay open for its reply.
const SINGLE_USE_MAX: usize = 4;

/// All connections, by serial number. Numbers are never reused, so a stale handle or event can't
/// reach another connection.
#[derive(Debug)]
pub(crate) struct Streams {
    registry: Registry,
    shared: Arc<Shared>,
    /// The cluster keys for new connections.
    keys: SharedRing,
    connections: BTreeMap<usize, Connection>,
    /// Connections for frames made by this side, by the address dialled.
    pool: BTreeMap<SocketAddr, usize>,
    /// The last connections that were made for a single frame, oldest first.
    single_use: VecDeque<usize>,
    /// The serial number of each probe or watch, by its caller's id.
    waited_for: BTreeMap<u64, usize>,
    outgoing: usize,
    spares: Spares,
    /// The total memory of all read buffers.
    memory: usize,
    admission: Admission,
    /// At most one entry for each connection, never later than its deadline.
    timers: BTreeSet<(Timestamp, usize)>,
    ready: VecDeque<usize>,
    /// Connections whose reading is paused because the inbox is full.
    held: Vec<usize>,
    next_serial: usize,
}

impl Streams {
    /// An empty table; serial numbers, which are also the tokens of events, start at
    /// `first_serial`.
    pub(crate) fn new(
        registry: Registry,
        shared: Arc<Shared>,
        keys: SharedRing,
        first_serial: usize,
    ) -> Self {
        let limits = &shared.limits;
        let admission = Admission::new(limits.incoming, limits.incoming_per_source);
        Self {
            registry,
            shared,
            keys,
            connections: BTreeMap::new(),
            pool: BTreeMap::new(),
            single_use: VecDeque::new(),
            waited_for: BTreeMap::new(),
            outgoing: 0,
            spares: Spares::default(),
            memory: 0,
            admission,
            timers: BTreeSet::new(),
            ready: VecDeque::new(),
            held: Vec::new(),
            next_serial: first_serial,
        }
    }

    /// Executes a caller's command.
    pub(crate) fn handle_command(&mut self, now: Timestamp, command: Command) {
        match command {
            Command::SendFrame { to: Destination::Address(addr), frame } => {
                self.send_frame(now, canonical(addr), frame);
            }
            Command::SendFrame { to: Destination::Reply(handle), frame } => {
                let serial = usize::try_from(handle.0).unwrap_or(usize::MAX);
                self.queue_frame(serial, frame);
            }
            Command::SendFreshFrame { to, frame } => self.send_frame_fresh(now, canonical(to), frame),
            Command::StartProbe { id, address, question, deadline, done } => {
                if !done.is_closed() {
                    self.start_probe(now, id, canonical(address), question, deadline, done);
                }
            }
            Command::StartWatch { id, address, handshake, done } => {
                if !done.is_closed() {
                    self.start_watch(now, id, canonical(address), handshake, done);
                }
            }
            Command::Stop { id } => {
                if let Some(serial) = self.waited_for.get(&id) {
                    self.finish(now, *serial, End::Finished);
                }
            }
            Command::AnswerCheck { handle, answer } => {
                self.answer_check(now, usize::try_from(handle.0).unwrap_or(usize::MAX), answer);
            }
            Command::SetKeys(keys) => self.set_keys(now, keys),
            Command::Reconnect => {
                for serial in mem::take(&mut self.pool).into_values() {
                    self.finish(now, serial, End::Finished);
                }
            }
        }
    }

    /// Admits an accepted connection, or closes it if there is no room or its user is refused.
    pub(crate) fn handle_accepted(&mut self, now: Timestamp, stream: TcpStream, peer: SocketAddr) {
        self.shared.counters.connections_accepted.add(1);
        let peer = canonical(peer);
        //= docs/protocol.md#wr-36
        if let Some(keyless) = &self.shared.keyless
            && let Err(refusal) = keyless.check_caller(&stream, peer)
        {
            if refusal == Refusal::OtherUser {
                // If this is lost, the peer retries.
                let _ = (&stream).write(&[USER_REJECTION]);
                self.shared.counters.cut(DropReason::OtherKey);
            }
            return;
        }
        match self.admission.ask(peer.ip()) {
            Verdict::Admit => {}
            Verdict::Replace(serial) => {
                self.finish(now, serial, End::Displaced(DropReason::TooManyConnections))
            }
            Verdict::Refuse => {
                self.shared.counters.cut(DropReason::TooManyConnections);
                return;
            }
        }
        socket::set_nodelay(&stream);
        socket::set_user_timeout(&stream);
        // The connection is `Fresh` until the peer states its purpose, which it must do by `due`.
        let due = now + self.shared.limits.first_words;
        let serial = self.new_serial();
        let crypto = StreamCrypto::accepted(Arc::clone(&self.keys), random());
        let connection = Connection::new(serial, stream, peer, Purpose::Fresh, crypto, now, due);
        if self.insert(serial, connection).is_ok() {
            self.admission.enter(peer.ip(), serial);
        }
    }

    /// Notes that the poller has reported a connection, perhaps with its end.
    pub(crate) fn handle_event(&mut self, serial: usize, has_ended: bool) {
        if let Some(connection) = self.connections.get_mut(&serial) {
            connection.note_event(has_ended);
            self.mark_ready(serial);
        }
    }

    /// Queues a connection to be driven.
    fn mark_ready(&mut self, serial: usize) {
        if let Some(connection) = self.connections.get_mut(&serial)
            && !connection.queued
        {
            connection.queued = true;
            self.ready.push_back(serial);
        }
    }

    /// Drives each ready connection once, until this iteration's byte budget is spent.
    pub(crate) fn drive_ready(&mut self, iteration: &mut Iteration) {
        for _ in 0..self.ready.len() {
            if iteration.budget == 0 {
                break;
            }
            if let Some(serial) = self.ready.pop_front() {
                self.drive(serial, iteration);
            }
        }
    }

    pub(crate) fn handle_timeout(&mut self, now: Timestamp) {
        while let Some(&(at, serial)) = self.timers.first()
            && at <= now
        {
            self.timers.pop_first();
            let Some(connection) = self.connections.get_mut(&serial) else { continue };
            connection.timer = None;
            match connection.expire(now, &self.shared.limits) {
                Some(end) => self.finish(now, serial, end),
                None => self.arm(serial),
            }
        }
        while let Some(serial) = self.spares.take_overdue(now) {
            self.dial_spare(serial);
        }
    }

    /// Resumes the paused connections, once the inbox has room again.
    pub(crate) fn release_held(&mut self, now: Timestamp) {
        for serial in mem::take(&mut self.held) {
            if let Some(connection) = self.connections.get_mut(&serial) {
                connection.release(now, &self.shared.limits);
                self.mark_ready(serial);
                self.arm(serial);
            }
        }
    }

    /// Returns whether any connection waits for room in the inbox.
    pub(crate) fn has_held(&self) -> bool {
        !self.held.is_empty()
    }

    /// Whether there is work that no event will announce.
    pub(crate) fn has_ready(&self) -> bool {
        !self.ready.is_empty()
    }

    /// When [`handle_timeout`](Self::handle_timeout) has something to do.
    pub(crate) fn deadline(&self) -> Timestamp {
        self.timers.first().map_or(Timestamp::FAR_FUTURE, |(at, _)| *at).min(self.spares.deadline())
    }

    /// Closes all connections. Partly written frames fail with `Broken`, and the others with
    /// `NotQueued`.
    pub(crate) fn close(&mut self) {
        for (_, mut connection) in mem::take(&mut self.connections) {
            // If the peer watches us on this connection, tell it that this close is no crash.
            connection.say_goodbye();
            let (begun, rest) = connection.outbox.drain();
            if let Some(frame) = begun {
                frame.settle(Err(SendFailure::Broken));
            }
            for frame in rest {
                frame.settle(Err(SendFailure::NotQueued));
            }
        }
    }

    fn drive(&mut self, serial: usize, iteration: &mut Iteration) {
        let Some(connection) = self.connections.get_mut(&serial) else { return };
        connection.queued = false;
        let (was_proven, was_trusted) = (connection.proven, connection.is_trusted());
        let before = connection.memory();
        let was_connecting = connection.connecting;
        if was_connecting {
            self.spares.promote_winner(serial, connection);
        }
        let driven = connection.drive(iteration, &self.shared);
        if was_connecting && (driven.is_err() || !connection.connecting) {
            self.spares.handle_answer(serial, connection.peer);
        }
        self.memory = self.memory + connection.memory() - before;
        match driven {
            Ok(progress) => {
                // New connections can't evict one that is *trusted* (it has shown the cluster key)
                // or *proven* (it has delivered a whole frame or a valid watch handshake).
                if connection.is_trusted() && !was_trusted {
                    self.admission.trust(connection.peer.ip(), serial);
                } else if connection.proven && !was_proven {
                    self.admission.prove(connection.peer.ip(), serial);
                }
                if progress == DriveState::Held && !connection.held {
                    connection.held = true;
                    self.held.push(serial);
                }
                if progress == DriveState::Again {
                    self.mark_ready(serial);
                }
                self.arm(serial);
                self.bound_memory(iteration.now);
            }
            Err(end) => self.finish(iteration.now, serial, end),
        }
    }

    /// Closes connections until what all of them have buffered is within its bound.
    //= docs/protocol.md#wr-4
    fn bound_memory(&mut self, now: Timestamp) {
        while self.memory > self.shared.limits.buffered_bytes {
            let holders = self.connections.iter().filter(|(_, connection)| connection.buffered() > 0);
            let Some((&serial, _)) = holders.min_by_key(|(_, connection)| connection.eviction_key()) else {
                return;
            };
            self.finish(now, serial, End::Displaced(DropReason::TooManyBytes));
        }
    }

    fn send_frame(&mut self, now: Timestamp, to: SocketAddr, frame: QueuedFrame) {
        // If the peer rejected our key or transport after an earlier send had returned, report that
        // to this sender.
        let rejection = self.shared.mismatches().take_rejection(to);
        if let Some(rejection) = rejection {
            return frame.settle(Err(rejection));
        }
        self.close_if_stalled(now, to);
        if let Some(serial) = self.pool.get(&to) {
            return self.queue_frame(*serial, frame);
        }
        let due = now + self.shared.limits.connect;
        match self.dial(now, to, Purpose::Frames, due) {
            Ok(serial) => {
                self.pool.insert(to, serial);
                self.queue_frame(serial, frame);
            }
            Err(end) => frame.settle(Err(end.send_failure(true))),
        }
    }

    fn send_frame_fresh(&mut self, now: Timestamp, to: SocketAddr, mut frame: QueuedFrame) {
        if self.single_use.len() == SINGLE_USE_MAX
            && let Some(oldest) = self.single_use.pop_front()
        {
            self.finish(now, oldest, End::Finished);
        }
        // A retry would take the pooled connection.
        frame.retried = true;
        match self.dial(now, to, Purpose::Frames, now + self.shared.limits.connect) {
            Ok(serial) => {
                self.single_use.push_back(serial);
                self.queue_frame(serial, frame);
            }
            Err(end) => frame.settle(Err(end.send_failure(true))),
        }
    }

    /// Closes the pooled connection to `to` if its packets no longer get through.
    //= docs/protocol.md#wr-13
    fn close_if_stalled(&mut self, now: Timestamp, to: SocketAddr) {
        if let Some(&serial) = self.pool.get(&to)
            && let Some(connection) = self.connections.get_mut(&serial)
            && !connection.connecting
            && stall::is_stalled(connection.stream_mut())
        {
            // Otherwise its frames could still arrive, after those on the next connection.
            socket::discard_at_close(connection.stream_mut());
            self.finish(now, serial, End::TimedOut);
        }
    }

    fn queue_frame(&mut self, serial: usize, frame: QueuedFrame) {
        match self.connections.get_mut(&serial) {
            Some(connection) if matches!(connection.purpose, Purpose::Frames) => {
                if let Err(frame) = connection.outbox.push(frame, &self.shared.limits) {
                    return frame.settle(Err(SendFailure::NotQueued));
                }
                self.mark_ready(serial);
                self.arm(serial);
            }
            _ => frame.settle(Err(SendFailure::Broken)),
        }
    }

    /// Queues the protocol's response to a peer's liveness check, if that check still waits.
    fn answer_check(&mut self, now: Timestamp, serial: usize, answer: Bytes) {
        let Some(connection) = self.connections.get_mut(&serial) else { return };
        if !matches!(connection.purpose, Purpose::Check(CheckStage::Asked)) {
            return;
        }
        let Some(answer) = QueuedFrame::new(answer, CHECK_BYTES_MAX, Timestamp::FAR_FUTURE, None) else {
            self.shared.counters.frames_dropped.add(1);
            return self.finish(now, serial, End::Finished);
        };
        connection.purpose = Purpose::Check(CheckStage::Answering);
        connection.due = now + self.shared.limits.first_words;
        // An empty queue takes any frame.
        let _ = connection.outbox.push(answer, &self.shared.limits);
        self.mark_ready(serial);
        self.arm(serial);
    }

    fn new_serial(&mut self) -> usize {
        let serial = self.next_serial;
        self.next_serial += 1;
        serial
    }

    fn insert(&mut self, serial: usize, mut connection: Connection) -> io::Result<()> {
        self.register(serial, connection.stream_mut())?;
        self.connections.insert(serial, connection);
        self.arm(serial);
        Ok(())
    }

    fn register(&self, serial: usize, stream: &mut TcpStream) -> io::Result<()> {
        self.registry.register(stream, Token(serial), Interest::READABLE | Interest::WRITABLE)
    }

    /// Ensures that a timer fires no later than the connection's deadline. An earlier timer is left
    /// alone, because nearly every read postpones the deadline.
    fn arm(&mut self, serial: usize) {
        let Some(connection) = self.connections.get_mut(&serial) else { return };
        let deadline = connection.deadline(&self.shared.limits);
        if deadline == Timestamp::FAR_FUTURE || connection.timer.is_some_and(|timer| timer <= deadline) {
            return;
        }
        if let Some(timer) = connection.timer.replace(deadline) {
            self.timers.remove(&(timer, serial));
        }
        self.timers.insert((deadline, serial));
    }

    /// Closes a connection, and reports the result to its waiting callers.
    fn finish(&mut self, now: Timestamp, serial: usize, end: End) {
        let Some(mut connection) = self.connections.remove(&serial) else { return };
        self.memory -= connection.memory();
        if let Some(timer) = connection.timer {
            self.timers.remove(&(timer, serial));
        }
        if connection.held {
            self.held.retain(|held| *held != serial);
        }
        if connection.incoming {
            self.admission.leave(connection.peer.ip(), serial);
        } else {
            self.outgoing -= 1;
            self.spares.cancel(serial);
        }
        tracing::trace!(peer = %connection.peer, ?end, "connection ended");
        connection.count_end(&end, &self.shared.counters);
        self.report_mismatch(now, &mut connection, &end);
        match &mut connection.purpose {
            // These are incoming, so no local caller waits for them.
            Purpose::Fresh | Purpose::Check(_) | Purpose::Greeting | Purpose::Watched { .. } => {}
            Purpose::Watch { id, .. } => {
                self.waited_for.remove(id);
                connection.report_watch(&end);
            }
            Purpose::Probe { id, done } => {
                self.waited_for.remove(id);
                if let Some(done) = done.take() {
                    // The caller may have stopped waiting.
                    let _ = done.send(end.probe_reply(connection.connecting));
                }
            }
            Purpose::Frames => self.finish_frames(now, serial, connection, &end),
        }
    }

    /// Fails or retries the frames of a closed connection. Unwritten frames get one retry, because
    /// the peer may only have closed an idle connection.
    fn finish_frames(&mut self, now: Timestamp, serial: usize, mut connection: Connection, end: &End) {
        let peer = connection.peer;
        if self.pool.get(&peer) == Some(&serial) {
            self.pool.remove(&peer);
        }
        let failure = self.shared.why_failed(peer, end.send_failure(connection.connecting));
        let retry = !connection.incoming && !connection.connecting;
        let (begun, rest) = connection.outbox.drain();
        drop(connection);
        if let Some(frame) = begun {
            frame.settle(Err(failure));
        }
        for mut frame in rest {
            if retry && !frame.retried {
                frame.retried = true;
                self.send_frame(now, peer, frame);
            } else {
                frame.settle(Err(failure));
            }
        }
    }
}

impl Streams {
    /// Replaces the keys, and closes the connections that they no longer allow.
    fn set_keys(&mut self, now: Timestamp, keys: SharedRing) {
        let is_old = |connection: &Connection| !connection.is_accepted_by(&keys);
        let old: Vec<usize> = self
            .connections
            .iter()
            .filter(|(_, connection)| is_old(connection))
            .map(|(serial, _)| *serial)
            .collect();
        self.keys = keys;
        for serial in old {
            if let Some(connection) = self.connections.get_mut(&serial) {
                connection.say_goodbye();
            }
            self.finish(now, serial, End::Finished);
        }
    }

    /// Records a key or transport mismatch, and notifies the peer if we are the side that rejects.
    fn report_mismatch(&self, now: Timestamp, connection: &mut Connection, end: &End) {
        match end {
            End::OtherKey(theirs) => {
                connection.reject();
                self.shared.note_other_key(now, connection.peer, *theirs);
            }
            End::Refused(misfit) => self.shared.mismatches().note_rejection(connection.peer, *misfit),
            _ => {}
        }
    }
}
