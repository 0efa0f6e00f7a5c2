//! Limits on the time, memory and connections that peers can use, and the tuning of QUIC.
//!
//! A *frame* is a message on a stream, and a *check* is a liveness probe on its own connection.
//! Received messages wait in the inbox for the *reader*, the protocol code that calls
//! `Transport::receive`.

use std::time::Duration;

pub use gms_net::CHECK_BYTES_MAX;
use gms_net::inbox::Room;

/// Datagrams queued for an address while it is being dialled. A heartbeat or a joiner's first
/// request needs only one or two, and queued datagrams soon go stale.
pub(crate) const WAITING_DATAGRAMS_MAX: usize = 16;

/// Maximum number of oversized datagrams in flight. Each uses its own stream.
pub(crate) const LARGE_DATAGRAMS_MAX: usize = 256;

/// Unidirectional streams that a peer may have open: its frame stream, an aborted earlier one, and
/// oversized datagrams. Each allowed stream takes memory, even if unused.
pub(crate) const UNI_STREAMS_MAX: u32 = 8;
/// Bidirectional streams that a peer may have open. Only a check uses one.
pub(crate) const BIDI_STREAMS_MAX: u32 = 1;

/// The flow control window of a stream, in bytes.
pub(crate) const STREAM_WINDOW: u32 = 1 << 20;
/// The flow control window of a connection, in bytes.
pub(crate) const CONNECTION_WINDOW: u32 = 2 << 20;
/// The window of an incoming connection until it delivers a whole message. It limits 1024 hostile
/// connections to 64 MiB. A larger first frame takes a few more round trips.
pub(crate) const FIRST_WINDOW: u32 = 64 << 10;
/// Bytes of frames that were written and not acknowledged.
pub(crate) const SEND_WINDOW: u64 = 2 << 20;
/// Size of each connection's send and receive buffers for datagrams.
pub(crate) const DATAGRAM_BUFFER: usize = 256 << 10;
/// Packets per send with segmentation offload. Each connection keeps a buffer for this many.
/// quinn's 10 would speed up 4 MiB frames by a tenth over loopback, but not heartbeats.
pub(crate) const SEGMENTS_MAX: usize = 4;

/// With this many handshakes in progress, new peers must validate their address with a Retry.
pub(crate) const RETRY_ABOVE: usize = 32;
/// With this many handshakes in progress, new ones are ignored.
pub(crate) const HANDSHAKES_MAX: usize = 256;
/// The same limit for one IP address, so that a single host leaves room for others.
pub(crate) const HANDSHAKES_PER_SOURCE_MAX: usize = 192;

/// After this time, a handshake is slow enough to test whether the path drops large packets.
pub(crate) const SLOW_HANDSHAKE: Duration = Duration::from_secs(1);

/// The number of addresses in backoff above which expired entries are pruned.
pub(crate) const BACKOFF_ENTRIES_MAX: usize = 4096;

/// How long a replaced connection stays open, so that messages in flight can arrive.
pub(crate) const RETIRED_FOR: Duration = Duration::from_secs(2);
/// The longest that a connection for a single frame waits for the reply.
pub(crate) const SINGLE_USE_LASTS: Duration = Duration::from_secs(1);

/// The initial backoff after a failed dial.
pub(crate) const BACKOFF_MIN: Duration = Duration::from_millis(50);
/// The maximum backoff. It is shorter than the default heartbeat interval, so the next heartbeat
/// notices a healed network.
pub(crate) const BACKOFF_MAX: Duration = Duration::from_millis(800);

/// How long closing may take. Goodbyes go out within a millisecond; only their acknowledgement
/// would take longer.
pub(crate) const CLOSE_MAX: Duration = Duration::from_millis(50);

/// The initial round-trip estimate. A lost first packet is resent after three times this long
/// (RFC 9002, section 6.2.2), and each further pause doubles.
pub(crate) const LINK_RTT: Duration = Duration::from_millis(100);
/// The initial estimate for checks, which have less time. They resend after about 60, 180, 420 and
/// 900 ms.
pub(crate) const CHECK_RTT: Duration = Duration::from_millis(20);
/// The most that a check takes over from its link's estimate, which a paused peer can inflate to seconds.
pub(crate) const CHECK_RTT_MAX: Duration = Duration::from_millis(333);

/// How long the shared socket leaves a host's ICMP errors to the checks. That covers a removal among hosts
/// that are 80 ms apart.
pub(crate) const HUSH_MAX: Duration = Duration::from_millis(700);

/// Limits on connections and queues. The defaults suit almost all clusters.
///
/// The *reader* is the caller of `Transport::receive`.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Limits {
    /// Maximum number of incoming connections without a valid certificate. Default 1024. At the
    /// limit, the oldest that has delivered nothing is evicted; failing that, the new one is
    /// refused. Without certificates, too small a limit turns away members of large clusters.
    pub incoming: usize,
    /// The same limit for one IP address. Default 512, so one host can take half of
    /// [`incoming`](Self::incoming).
    pub incoming_per_source: usize,
    /// Time for a peer's first answer in a handshake. Default 3 s. It doubles after a failed attempt.
    /// The rest of the handshake may take six times as long.
    pub connect: Duration,
    /// How long to wait for a peer with a lower address to dial us, if only datagrams are queued
    /// for it. Default 100 ms, capped at a fiftieth of the failure detector's member timeout. If it
    /// is too short, both sides dial after a membership change, and briefly hold two connections.
    pub dial_wait: Duration,
    /// Time from the first byte of a frame to its last. Default 10 s.
    pub half_frame: Duration,
    /// Handshake timeout for an incoming TCP connection, and the timeout for reading a check's
    /// request and for sending its response. Default 5 s each.
    pub first_words: Duration,
    /// Time for the reader to respond to a check. Default 30 s.
    pub unanswered_check: Duration,
    /// Bytes of partial and undelivered frames on all connections. Default 64 MiB, or 16 of the
    /// largest frames. Above it, the transport closes the slowest connections, starting with those
    /// that never delivered a message.
    pub buffered_bytes: usize,
    /// Responses per second to peers that use another transport. Default 4096. No response is
    /// longer than its request.
    pub answers_per_second: u32,
    /// Frames queued on one connection. Default 1024.
    pub queue_frames: usize,
    /// Bytes queued on one connection. Default 16 MiB: four of the largest frames. One frame always
    /// fits.
    pub queue_bytes: usize,
    /// Datagrams that wait for the reader. Default 16 384. At the limit, new ones are dropped.
    pub inbox_datagrams: usize,
    /// Checks that wait for the reader. Default 1024.
    pub inbox_checks: usize,
    /// Frames that wait for the reader. Default 4096. At the limit, reading from streams pauses.
    pub inbox_frames: usize,
    /// Bytes of frames that wait for the reader. Default 32 MiB. At the limit, reading from streams
    /// pauses.
    pub inbox_bytes: usize,
}

impl Limits {
    /// Returns the time for the rest of a handshake, once the peer has been heard.
    pub(crate) const fn answered_handshake(&self) -> Duration {
        self.connect.saturating_mul(6)
    }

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
            incoming_per_source: 512,
            connect: Duration::from_secs(3),
            dial_wait: Duration::from_millis(100),
            half_frame: Duration::from_secs(10),
            first_words: Duration::from_secs(5),
            unanswered_check: Duration::from_secs(30),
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
