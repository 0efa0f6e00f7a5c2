//! The mio event loop, which owns the listener and all connections, and does all reading.
//!
//! Each iteration waits for a socket event, a command or a deadline. It then does a bounded amount
//! of each kind of work, so that bulk traffic can't delay heartbeats. Finally it delivers all
//! received messages to the inbox, where the protocol reads them. It never blocks on a peer, a
//! caller or a full inbox.
//!
//! The loop starts on its own thread. When a cluster member starts on this transport, the loop
//! moves to that member's thread (`event_loop/task.rs`).

use std::io;
use std::sync::Arc;
use std::time::Duration;

use gms_core::transport::{Incoming, TransportError};
use gms_core::{Timestamp, clock};
use gms_net::accounts::Keyless;
use gms_net::source::Source;
use gms_net::watch::Sharing;
use mio::net::TcpListener;
use mio::{Events, Interest, Poll, Token, Waker};

use crate::datagrams::DatagramReader;
use crate::iteration::Iteration;
use crate::keys::SharedRing;
use crate::limits::{
    ACCEPT_PAUSE, ACCEPTS_PER_ITERATION, EVENTS_PER_ITERATION, Limits, READ_BYTES, STREAM_BYTES_PER_ITERATION,
};
use crate::shared::{Command, Shared};
use crate::socket::Sockets;
use crate::streams::Streams;

mod task;

const WAKER: Token = Token(0);
const UDP: Token = Token(1);
const LISTENER: Token = Token(2);
/// The first token for connections.
const FIRST_CONNECTION: usize = 3;

/// The state of the loop. Dropping it closes the transport.
#[derive(Debug)]
pub(crate) struct EventLoop {
    poll: Poll,
    events: Events,
    listener: TcpListener,
    shared: Arc<Shared>,
    datagrams: DatagramReader,
    streams: Streams,
    commands: Vec<Command>,
    iteration: Iteration,
    /// Events are edge-triggered, so these flags remember the sources that are not drained yet.
    datagrams_left: bool,
    errors_left: bool,
    accepts_left: bool,
    /// When to resume accepting after an error.
    accept_again_at: Option<Timestamp>,
    /// Whether connections that were paused by a full inbox can resume.
    resumes: bool,
    /// Must be the last field: it signals the end after all others are dropped, even in a panic.
    _end_guard: EndGuard,
}

impl EventLoop {
    /// Registers the sockets.
    pub(crate) fn new(
        mut sockets: Sockets,
        limits: Limits,
        keys: SharedRing,
        keyless: Option<Keyless>,
        sharing: Sharing,
    ) -> io::Result<Self> {
        let poll = Poll::new()?;
        let waker = Waker::new(poll.registry(), WAKER)?;
        poll.registry().register(&mut sockets.udp, UDP, Interest::READABLE)?;
        poll.registry().register(&mut sockets.tcp, LISTENER, Interest::READABLE)?;
        let datagrams = DatagramReader::new(&sockets.udp, &limits);
        let source = Source::new(sockets.addr.ip());
        let mut shared =
            Shared::new(sockets.udp, sockets.mapped, source, waker, limits, Arc::clone(&keys), sharing);
        shared.keyless = keyless;
        let shared = Arc::new(shared);
        let streams = Streams::new(poll.registry().try_clone()?, Arc::clone(&shared), keys, FIRST_CONNECTION);
        let iteration = Iteration {
            now: clock::now(),
            arrived: Vec::new(),
            room: shared.inbox.room(),
            budget: 0,
            scratch: vec![0; READ_BYTES].into_boxed_slice(),
        };
        Ok(Self {
            poll,
            events: Events::with_capacity(EVENTS_PER_ITERATION),
            listener: sockets.tcp,
            _end_guard: EndGuard(Arc::clone(&shared)),
            shared,
            datagrams,
            streams,
            commands: Vec::new(),
            iteration,
            datagrams_left: true,
            errors_left: false,
            accepts_left: true,
            accept_again_at: None,
            resumes: false,
        })
    }

    pub(crate) fn shared(&self) -> Arc<Shared> {
        Arc::clone(&self.shared)
    }

    /// Runs until the transport closes. Returns the loop early if a member wants to run it on its
    /// own thread.
    pub(crate) fn run(mut self) -> Option<Self> {
        while !self.shared.is_closing() {
            if self.shared.is_wanted() {
                return Some(self);
            }
            let deadline = if self.has_work() { Timestamp::ZERO } else { self.deadline() };
            let timeout = (deadline < Timestamp::FAR_FUTURE).then(|| deadline.since(clock::now()));
            if let Err(error) = self.wait_and_iterate(timeout) {
                self.fail(&error);
                break;
            }
        }
        None
    }

    fn fail(&self, error: &io::Error) {
        tracing::error!(%error, "the transport's event loop failed");
        self.shared.inbox.end(TransportError::Failed(error.to_string()));
    }

    fn wait_and_iterate(&mut self, timeout: Option<Duration>) -> io::Result<()> {
        match self.poll.poll(&mut self.events, timeout) {
            Err(e) if e.kind() == io::ErrorKind::Interrupted => return Ok(()),
            result => result?,
        }
        for event in &self.events {
            match event.token() {
                WAKER => {}
                UDP => {
                    self.datagrams_left = true;
                    self.errors_left |= event.is_error();
                }
                LISTENER => self.accepts_left = true,
                Token(serial) => {
                    // Read datagrams first, so that later data or a close on a connection can't
                    // overtake them.
                    self.datagrams_left = true;
                    self.streams.handle_event(serial, event.is_read_closed() || event.is_error());
                }
            }
        }
        self.resumes = self.iterate();
        Ok(())
    }

    /// Returns whether the last iteration left work undone, or may have left events in the kernel.
    fn has_work(&self) -> bool {
        self.resumes
            || self.datagrams_left
            || self.errors_left
            || self.accepts_left
            || self.streams.has_ready()
            || self.events.iter().count() == EVENTS_PER_ITERATION
    }

    /// Returns when the next timer is due.
    fn deadline(&self) -> Timestamp {
        let accept_again_at = self.accept_again_at.unwrap_or(Timestamp::FAR_FUTURE);
        self.streams.deadline().min(accept_again_at).min(self.shared.mismatches().due())
    }

    /// Does one iteration's work. Returns whether paused connections can resume.
    fn iterate(&mut self) -> bool {
        self.read_datagrams();
        self.iteration.budget = STREAM_BYTES_PER_ITERATION;
        let now = clock::now();
        self.iteration.now = now;
        // Resume the connections that a full inbox paused (held), once it has room for both
        // ordinary messages and liveness checks.
        if self.streams.has_held() && self.iteration.room.for_both() {
            self.streams.release_held(now);
        }
        self.shared.take_commands(&mut self.commands);
        for command in self.commands.drain(..) {
            self.streams.handle_command(now, command);
        }
        self.accept(now);
        self.streams.drive_ready(&mut self.iteration);
        // Check deadlines after reading, so that data which arrived in time does not time out.
        self.streams.handle_timeout(now);
        // Report peers that use another key or transport, so that a failed join can name its cause.
        for (at, misfit) in self.shared.mismatches().take_unreported(now) {
            if self.iteration.room.datagrams > 0 {
                self.iteration.deliver(Incoming::Misfit { at, misfit });
            }
        }
        self.shared.inbox.deliver(&mut self.iteration.arrived, self.streams.has_held())
    }

    /// Reads datagrams and ICMP errors, as the first part of an iteration.
    fn read_datagrams(&mut self) {
        self.iteration.room = self.shared.inbox.room();
        if self.datagrams_left {
            self.datagrams_left = self.datagrams.read(&mut self.iteration, &self.shared);
        }
        if self.errors_left {
            self.errors_left = self.datagrams.read_errors(&mut self.iteration, &self.shared);
        }
    }

    fn accept(&mut self, now: Timestamp) {
        if self.accept_again_at.is_some_and(|at| at <= now) {
            self.accept_again_at = None;
            self.accepts_left = true;
        }
        if self.accept_again_at.is_some() {
            self.accepts_left = false;
        }
        let mut accepts = if self.accepts_left { ACCEPTS_PER_ITERATION } else { 0 };
        while accepts > 0 {
            accepts -= 1;
            match self.listener.accept() {
                Ok((stream, peer)) => self.streams.handle_accepted(now, stream, peer),
                Err(e) => match e.kind() {
                    io::ErrorKind::WouldBlock => {
                        self.accepts_left = false;
                        return;
                    }
                    io::ErrorKind::Interrupted
                    | io::ErrorKind::ConnectionAborted
                    | io::ErrorKind::ConnectionReset => {}
                    // We are out of descriptors or memory. The connection stays in the backlog, so
                    // an immediate retry would spin.
                    _ => {
                        tracing::warn!(error = %e, "accepting connections rests for a moment");
                        self.accept_again_at = Some(now + ACCEPT_PAUSE);
                        self.accepts_left = false;
                        return;
                    }
                },
            }
        }
    }
}

impl Drop for EventLoop {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            self.streams.close();
        }
        // A child process that is just starting has a copy of the listener, which would go on accepting.
        let _ = socket2::SockRef::from(&self.listener).shutdown(std::net::Shutdown::Both);
    }
}

/// A guard that signals the end of the loop to all callers when it is dropped.
#[derive(Debug)]
struct EndGuard(Arc<Shared>);

impl Drop for EndGuard {
    fn drop(&mut self) {
        let shared = &self.0;
        let error = if std::thread::panicking() {
            TransportError::Failed("the event loop panicked".into())
        } else {
            TransportError::Closed
        };
        shared.inbox.end(error);
        // Dropping the commands wakes their callers with a failure.
        drop(shared.close_commands());
        shared.close_udp();
        shared.ended.set();
    }
}
