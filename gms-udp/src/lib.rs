//! Transport for [`gms_core`] over plain UDP and TCP, on mio.
//!
//! Choose it on a private network, for the lowest cost and one shared key. For certificates, or if TCP
//! is blocked, choose `gms-quic`. This starts a member:
//!
//! ```
//! use gms_core::Gms;
//! use gms_udp::UdpTransport;
//!
//! # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let transport = UdpTransport::bind("127.0.0.1:0").await?;
//! let (gms, _events) = Gms::builder("orders").name("orders-1").start(transport).await?;
//! assert_eq!(gms.joined().await?.len(), 1); // others give its address to `join`
//! gms.leave().await;
//! # Ok(()) }
//! ```
//!
//! Without a key, the transport opens only on loopback, and admits only root and its own user.
//! With one ([`UdpBuilder::keys`]), only its holders can read, write or change messages.
//!
//! # How it works
//!
//! The transport only moves bytes, and leaves all protocol decisions to the core. Datagrams, such
//! as heartbeats, go over UDP. TCP uses the same port number, and a connection's first byte states
//! its purpose.
//!
//! `F` carries *frames*, which are reliable messages. `C` carries one *check*, a liveness probe
//! that the core itself must respond to. Both use a four-byte, big-endian length prefix. `W` opens
//! a *watch*, an idle connection that reveals a crash by closing, and `P` opens one with a
//! handshake. A graceful shutdown first sends `G` (goodbye) on each watch.
//!
//! One event loop reads and timestamps all messages, and delivers them in batches. It runs on a
//! thread named `gms-udp` until a member moves it to its own. Callers send datagrams from their own
//! threads. Nothing blocks on a peer, and [`Limits`] bounds the resources that peers can use.

mod connection;
mod crypto;
mod datagrams;
mod end;
mod error;
mod event_loop;
#[cfg(any(test, feature = "fuzzing"))]
#[doc(hidden)]
pub mod fuzzing;
mod iteration;
mod keys;
mod limits;
mod mismatches;
mod outbox;
mod platform;
mod purpose;
mod shared;
mod socket;
mod stall;
mod streams;
mod transport;

use gms_net::{admission, counters, error_queue, fault, frames, inbox};

pub use error::{BindError, Protocol};
pub use keys::{Fingerprint, Key, KeyError, KeyFault, KeyRing, NotAKey, Protection};
pub use limits::{CHECK_BYTES_MAX, Limits};
pub use transport::{KeyStatus, Keys, UdpBuilder, UdpTransport};

/// Compiles the examples of docs/guide/embedding.md, which need a transport.
#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/embedding.md")]
struct Embedding;

/// Compiles the examples of docs/guide/embedding-jobs.md.
#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/embedding-jobs.md")]
struct EmbeddingJobs;

/// Compiles the example of the README.
#[cfg(doctest)]
#[doc = include_str!("../../README.md")]
struct Readme;

/// Compiles the example on the front page of gms-core, which can't depend on this crate.
#[cfg(doctest)]
#[doc = include_str!("../../gms-core/src/example.md")]
struct FrontPage;
