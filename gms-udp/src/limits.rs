//! Limits on the time, memory and connections that peers can use.
//!
//! A *frame* is a message over TCP, and a *check* is a liveness probe on its own connection.
//! Received messages wait in the inbox for the *reader*, the protocol code that calls
//! `Transport::receive`.

use std::time::Duration;

pub use gms_net::CHECK_BYTES_MAX;
use gms_net::inbox::Room;

/// Datagrams read per iteration of the event loop.
///
/// At 0.3 µs each, they take about 0.1 ms. More would delay checks, and fewer would wake the reader
/// several times for one round of heartbeats.
pub(crate) const DATAGRAMS_PER_ITERATION: usize = 256;

/// Iterations before the loop yields to the protocol on a shared thread. After a stall, the loop
/// must read the waiting heartbeats first, or the protocol would take their senders for silent.
/// This covers 2 s of heartbeats from a thousand members. A flood delays the protocol by 2 ms.
pub(crate) const ITERATIONS_IN_A_ROW: usize = 8;

/// ICMP errors read per iteration. Losing 128 members at once takes two iterations.
pub(crate) const ERRORS_PER_ITERATION: usize = 64;

/// Bytes moved over all connections per iteration. Copying them takes about 0.3 ms, so large frames
/// hardly delay the timestamps of heartbeats.
pub(crate) const STREAM_BYTES_PER_ITERATION: usize = 1 << 20;

/// Size of one read from a connection. Larger reads gain nothing measurable.
pub(crate) const READ_BYTES: usize = 64 << 10;

/// Connections accepted per iteration, at about 10 µs each.
pub(crate) const ACCEPTS_PER_ITERATION: usize = 64;

/// Events taken from the kernel at a time.
pub(crate) const EVENTS_PER_ITERATION: usize = 256;

/// The pause in accepting when descriptors or memory run out. It avoids spinning, and is much
/// shorter than a check's timeout.
pub(crate) const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Maximum number of commands queued for the loop, each with a waiting caller. A member queues a
/// new membership view for all peers at once.
pub(crate) const COMMANDS_MAX: usize = 8192;
/// Maximum bytes in queued commands, which is the most that a member has in flight.
pub(crate) const COMMAND_BYTES_MAX: usize = 256 << 20;

/// Maximum number of outgoing connections: twice what frames and checks to every member of the
/// largest cluster need.
pub(crate) const OUTGOING_MAX: usize = 4096;
/// Maximum number of second sockets for dials whose SYN seems lost. If more are overdue, the cause is an
/// outage.
pub(crate) const SPARES_MAX: usize = 64;

/// Limits on connections and queues. The defaults suit almost all clusters.
///
/// The *reader* is the caller of `Transport::receive`.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Limits {
    /// Maximum number of unauthenticated incoming connections. Default 1024. Together with
    /// authenticated ones, they never take more than half of the process's file descriptors.
    ///
    /// At the limit, a new connection evicts the oldest one that has not delivered a whole frame,
    /// or else is closed. Without a key, too low a limit rejects members of large clusters.
    pub incoming: usize,
    /// The same limit for one IP address. Default 256, enough for 128 members on one host with two
    /// connections each. If it is too high, one host can use up [`incoming`](Self::incoming).
    pub incoming_per_source: usize,
    /// Handshake timeout: the time for a new connection to state its purpose and send any check
    /// request. It also limits sending a check's response. Default 5 s, the default member timeout.
    pub first_words: Duration,
    /// Time from the first byte of a frame to its last. Default 10 s: the largest frame at 0.4
    /// MB/s.
    pub half_frame: Duration,
    /// Time for the reader to respond to a check. Default 30 s, which is longer than the prober
    /// waits in any timing profile.
    pub unanswered_check: Duration,
    /// Connect timeout for frame connections. Default 3 s, which allows for two lost packets. After
    /// that, a new attempt is faster than the kernel's next retransmission.
    pub connect: Duration,
    /// Idle timeout of a connection for frames. Default 60 s. The accepting side waits 1.5 times as
    /// long, so that the side that might write closes first and no frame is lost.
    pub idle: Duration,
    /// Memory for partial and undelivered frames on all connections. Default 64 MiB: at least 8 of
    /// the largest frames, or one read on each of 1024 connections.
    ///
    /// Above it, the transport closes the slowest connections, starting with those that never
    /// delivered a frame. Too low a limit forces resends when many members send large frames at
    /// once.
    pub buffered_bytes: usize,
    /// Responses per second to unauthenticated peers. Default 4096, enough for every member of the
    /// largest cluster after a restart. Peers over the limit retry. No response is longer than its
    /// request.
    pub answers_per_second: u32,
    /// Frames queued on one connection. Default 1024.
    pub queue_frames: usize,
    /// Bytes queued on one connection. Default 16 MiB: four of the largest frames. One frame always
    /// fits.
    pub queue_bytes: usize,
    /// Datagrams that wait for the reader. Default 16 384 (at most 20 MB), a second's traffic among
    /// a thousand members. At the limit, new ones are dropped: the old ones say more about who is
    /// alive, and are cheaper to keep.
    pub inbox_datagrams: usize,
    /// Checks that wait for the reader. Default 1024, one per incoming connection. At the limit,
    /// reading pauses on connections that might carry a check.
    pub inbox_checks: usize,
    /// Frames that wait for the reader. Default 4096. At the limit, reading frames pauses.
    pub inbox_frames: usize,
    /// Bytes of frames that wait for the reader. Default 32 MiB. At the limit, reading frames
    /// pauses.
    pub inbox_bytes: usize,
}

impl Limits {
    /// Returns the capacity of the inbox.
    pub(crate) fn room(&self) -> Room {
        Room {
            datagrams: self.inbox_datagrams,
            checks: self.inbox_checks,
            frames: self.inbox_frames,
            frame_bytes: self.inbox_bytes,
        }
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            incoming: 1024,
            incoming_per_source: 256,
            first_words: Duration::from_secs(5),
            half_frame: Duration::from_secs(10),
            unanswered_check: Duration::from_secs(30),
            connect: Duration::from_secs(3),
            idle: Duration::from_mins(1),
            buffered_bytes: 64 << 20,
            answers_per_second: 4096,
            queue_frames: 1024,
            queue_bytes: 16 << 20,
            inbox_datagrams: 16_384,
            inbox_checks: 1024,
            inbox_frames: 4096,
            inbox_bytes: 32 << 20,
        }
    }
}
