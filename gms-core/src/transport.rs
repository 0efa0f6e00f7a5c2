//! The [`Transport`] trait, and the types that an implementation needs.
//!
//! A transport offers four services:
//!
//! - *Datagrams* are best-effort messages, such as heartbeats.
//! - *Frames* are messages on a reliable, ordered stream.
//! - A *probe* opens a new connection for one check request and its response.
//! - A *watch* is an idle connection whose end signals that the peer has crashed. It is optional.
//!
//! A watch can even *prove* a death. A live peer says goodbye or resets the connection, so a plain
//! close must come from its kernel. This needs a handshake that shows a direct connection to the
//! right *incarnation* (member id). With proof, the peer's *roles* (jobs and locks) move at once.
//!
//! A transport never interprets the bytes, and makes no protocol decision. It stamps messages with
//! [`clock::now`](crate::clock::now) when it reads them.
//!
//! Without the feature `runtime`, only the values that the [`engine`](crate::engine) shares with a transport are left.

#[cfg(feature = "runtime")]
mod certificates;
#[cfg(feature = "runtime")]
mod interface;
#[cfg(all(feature = "runtime", any(test, feature = "testing")))]
pub mod memory;

pub use crate::io::{CheckHandle, Destination, Misfit, ReplyHandle, SendFailure};
pub use crate::message::{DATAGRAM_BYTES_MAX, FRAME_BYTES_MAX};
pub use crate::model::proof::{NoProof, WatchEnd, WatchReport};
#[cfg(feature = "runtime")]
pub use certificates::{Certificate, CertificateStatus};
#[cfg(feature = "runtime")]
pub use interface::{
    DropReason, Dropped, Incoming, Outgoing, ProbeReply, Transport, TransportError, TransportStats, Watch,
};
