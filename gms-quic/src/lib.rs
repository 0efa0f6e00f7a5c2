//! An encrypted transport for [`gms_core`] over QUIC, built on quinn, with optional mutual TLS.
//!
//! Choose it for certificates, for a network that you don't trust, or if TCP is blocked. Otherwise
//! `gms-udp` costs less. This starts a member:
//!
//! ```
//! use gms_core::Gms;
//! use gms_quic::QuicTransport;
//!
//! # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let transport = QuicTransport::bind("orders", "127.0.0.1:0").await?;
//! let (gms, _events) = Gms::builder("orders").name("orders-1").start(transport).await?;
//! assert_eq!(gms.joined().await?.len(), 1); // others give its address to `join`
//! gms.leave().await;
//! # Ok(()) }
//! ```
//!
//! **Authentication.** With [`Identity::SelfSigned`], only root and this user can connect, on loopback.
//! With [`Identity::Files`], both sides must present a certificate from a trusted CA that has the cluster's name
//! ([`certificate_name`]). A second thread rereads those files when they change.
//!
//! # How it works
//!
//! Two members share one long-lived connection, their *link*. Heartbeats and other small messages
//! travel as QUIC datagrams, or on their own stream if they don't fit a packet. *Frames*, the
//! reliable messages, use one stream in each direction. A *check*, a liveness probe, has its own
//! connection and socket, and the core itself must respond to it. The transport only moves bytes,
//! and makes no protocol decisions.
//!
//! The TCP port of the same number carries no messages. It reveals a crash sooner than QUIC can,
//! but the transport also works if a firewall blocks it.
//!
//! A thread named `gms-quic` runs quinn. Nothing blocks on a peer, and [`Limits`] bounds the
//! resources that peers can use.
//!
//! **A quicker start.** AWS-LC, which does the cryptography, first spends tens of milliseconds on collecting
//! entropy. If you build with `AWS_LC_SYS_NO_JITTER_ENTROPY=1`, it takes its seed from the kernel instead.
//!
//! **Debug builds.** A peer whose address changes, as behind a NAT, can trip a
//! [debug assertion in quinn](https://github.com/quinn-rs/quinn/issues/2658). To avoid that, set
//! `debug-assertions = false` under `[profile.dev.package.quinn-proto]` in your `Cargo.toml`.
//!
//! **The code.** Modules import each other in one direction only:
//!
//! ```text
//! transport -> event_loop -> accept, watch -> connections -> streams, tcp -> shared
//!                            accept -> check -> tcp
//!                            renewal -> connections
//! transport -> single_use -> check, connections
//! transport -> incarnations -> streams
//! shared -> peers -> link -> outbox
//! shared -> socket -> members
//! transport -> reload -> shared
//! shared -> tls -> identity -> files, trust, verify -> expiry -> tls_error
//! ```

mod accept;
mod buffered;
pub mod certs;
mod charge;
mod check;
mod close_code;
mod congestion;
mod connections;
mod end;
mod error;
mod error_queue;
mod event_loop;
mod expiry;
mod files;
mod gate;
mod identity;
mod incarnations;
mod limits;
mod link;
mod members;
mod mtu;
mod naming;
mod outbox;
mod peers;
mod reload;
mod renewal;
mod report;
mod shared;
mod shutdown;
mod single_use;
mod socket;
mod streams;
mod tcp;
mod tcp_access;
#[cfg(test)]
mod tests;
mod timers;
mod tls;
mod tls_error;
mod transport;
mod trust;
mod users;
mod verify;
mod watch;

use gms_x509::dates;

pub use error::BindError;
pub use identity::{Identity, TlsFiles};
pub use limits::{CHECK_BYTES_MAX, Limits};
pub use naming::certificate_name;
pub use reload::Certificates;
pub use tls_error::{TlsError, TlsFault, TlsPart};
pub use transport::{QuicBuilder, QuicTransport};

/// Compiles the example of docs/guide/security.md, which needs both transports.
#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/security.md")]
struct Security;
