//! Serves a member's HTTP API, so that `gms status`, `gms why`, `gms drain`, `gms top`, Prometheus and
//! the dashboard work with a program that embeds GMS.
//!
//! ```no_run
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let transport = gms_udp::UdpTransport::bind("127.0.0.1:7790").await?;
//! let (gms, events) = gms_core::Gms::builder("orders").start(transport).await?;
//! let server = gms_http::serve(&gms, events, "127.0.0.1:7780", gms_http::Options::new())?;
//! gms.stopped().await;
//! server.stop();
//! # Ok(())
//! # }
//! ```
//!
//! [`serve`] has its own port and thread. [`router`] returns the same routes for your axum
//! application. The crate `gms-api` has the types and a client.
//!
//! # Effects on your program
//!
//! The crate turns on serde_json's `preserve_order`, so a `Map` no longer sorts its keys.

mod app;
mod archive;
mod backlog;
mod caller;
mod claims;
mod connection;
mod control;
mod error;
#[cfg(any(test, feature = "fuzzing"))]
#[doc(hidden)]
pub mod fuzzing;
mod health;
mod lookups;
mod member_list;
mod options;
mod peer;
mod platform;
mod problem;
mod recorder;
mod replicas;
mod routes;
mod runs;
mod secret;
mod server;
mod sink;
mod start;
#[cfg(any(test, feature = "fuzzing"))]
mod testing;
mod thread;
mod tls;

pub use error::Error;
pub use options::Options;
pub use server::Server;
pub use start::{router, serve};

/// What the program `gms` needs beyond the public API. It may change in any release.
#[doc(hidden)]
pub mod daemon {
    pub use crate::app::{Extras, KeySource, Remarks};
    pub use crate::backlog::EventReader;
    pub use crate::caller::blindness;
    pub use crate::control::hand_over;
    pub use crate::health::metrics;
    pub use crate::recorder::Recorder;
    pub use crate::runs::RunKeeper;
    pub use crate::secret::Secret;
    pub use crate::server::Serving;
    pub use crate::sink::{LineSink, LineWriter, Lines};
    pub use crate::start::serve_recorded;
}

#[cfg(test)]
mod tests;
