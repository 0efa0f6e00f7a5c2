//! Building blocks shared by the transports `gms-udp` and `gms-quic`, which don't depend on each
//! other. This crate is internal to them, and changes as they need.
//!
//! For I/O, [`socket`] opens UDP sockets, `source` sends from the member's address, [`frames`]
//! splits streams into messages, [`inbox`] queues them for the protocol, and [`ended`] signals
//! shutdown. `ration` keeps packets for absent hosts from filling the send buffer.
//!
//! Against floods, [`admission`] limits connections and [`rate_limiter`] limits responses. [`counters`]
//! and [`drops`] keep statistics. [`strangers`] recognizes a peer that uses the other transport.
//!
//! [`accounts`] tells which user of this host is at the other end of a socket. The HTTP API and its client use
//! that too.
//!
//! To detect crashes, [`watch`] holds a TCP connection that closes when the peer dies. [`fault`]
//! and, on Linux, [`error_queue`] interpret socket errors.

pub mod accounts;
pub mod admission;
pub mod rate_limiter;
// Many datagrams in one system call. Public only so that gms-udp and gms-bench can share it.
#[doc(hidden)]
pub mod batch;
pub mod counters;
pub mod drops;
pub mod ended;
#[cfg(all(target_os = "linux", not(gms_portable)))]
pub mod error_queue;
/// Only Linux reports ICMP errors to an unconnected socket.
#[cfg(any(not(target_os = "linux"), gms_portable))]
pub mod error_queue {
    pub use crate::platform::portable::ErrorReader;
}
pub mod fault;
pub mod frames;
pub mod inbox;
mod platform;
#[doc(hidden)]
pub mod ration;
pub mod socket;
#[doc(hidden)]
pub mod source;
pub mod strangers;
pub mod watch;

/// Maximum size of the request or response of a check (a liveness probe), without the length
/// prefix.
///
/// A request has about 60 bytes of ids and a view number. The limit leaves room to grow, but too
/// little to abuse.
pub const CHECK_BYTES_MAX: usize = 256;
