//! The async node: drives the protocol's engine over any
//! [`Transport`](crate::transport::Transport).
//!
//! ```text
//!   application ── Gms ──► requests ──┐            ┌──► Shared (view, state, lease) ──► Gms
//!                                     ▼            │
//!   Transport ──► bytes ── codec ──► driver ─► Engine ─► outputs ──► events ──► EventStream
//!       ▲                              │                   │
//!       └──────────── effects ◄────────┴───────────────────┘
//! ```
//!
//! The driver is the event loop. It has its own thread, so a starved application can't delay it. It
//! never blocks: other threads resolve names, background tasks handle connections, and slow readers
//! lose events.
//!
//! Handles never import the driver. They send it a `Request`, and read what it publishes in
//! `Shared`.

pub mod metrics;
pub mod trace;

// Rustdoc lists the methods of `Gms` in the order of their modules, and most programs need these.
mod builder;
mod services;
mod serving;
mod shutdown;

pub mod address;
mod alarm;
mod drain_file;
mod drains;
mod driver;
mod effects;
mod errors;
mod handle;
mod lease;
mod listing;
mod member_log;
pub(crate) mod observe;
mod priority;
mod questions;
mod quiet_log;
mod request;
mod roles;
mod seeds;
mod shared;
pub(crate) mod state_dir;
mod streams;
#[cfg(test)]
mod tests;
mod warnings;
mod watchdog;
mod watchdog_state;

pub use address::advertise::Advertise;
pub use address::network::{Network, NetworkError};
pub use builder::Builder;
pub use drains::Drains;
pub use errors::{JoinError, RoleError, StartError};
pub use handle::Gms;
pub use lease::Lease;
pub use observe::measures::{Histogram, Measured};
pub use observe::stats::Stats;
pub use questions::{AskError, Question};
pub use roles::client::{ClientClaim, ClientSession};
pub use roles::role::{JobError, JobResult, Reporter, Role, Shards};
pub use roles::turn::Turn;
pub use serving::{ServingList, ServingStream};
pub use streams::events::{EventStream, StampedEvent};
pub use streams::members::{MemberChange, MemberStream};
pub use watchdog::Watchdog;
