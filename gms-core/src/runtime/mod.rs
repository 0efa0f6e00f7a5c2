//! The async node: drives a [`Node`](crate::protocol::Node) over any [`Transport`](crate::transport::Transport).
//!
//! ```text
//!   application ── Gms ──► requests ──┐            ┌──► Shared (view, state, lease) ──► Gms
//!                                     ▼            │
//!   Transport ──► bytes ── codec ──► driver ──► Node ──► outputs ──► events ──► EventStream
//!       ▲                              │                   │
//!       └──────────── effects ◄────────┴───────────────────┘
//! ```
//!
//! The driver has a thread of its own, so a starved application can't delay it, and it waits for nobody: names are
//! resolved on other threads, frames and probes are tasks beside the loop, slow readers of events lose events.

mod claims;
pub mod clock;
pub mod metrics;
pub mod trace;

mod advertise;
mod alarm;
mod builder;
mod deprecated;
mod driver;
mod effects;
mod events;
mod handle;
mod histogram;
mod lease;
mod measures;
#[cfg(any(test, feature = "testing"))]
pub mod memory;
mod resolve;
mod role;
mod setup;
mod shared;
mod stats;
#[cfg(test)]
mod tests;
mod token_file;
mod warnings;
mod watchdog;

pub use advertise::Advertise;
pub use builder::{Builder, StartError};
pub use events::{EventStream, StampedEvent};
pub use handle::{CommandError, Gms, JoinError, SeedsError};
pub use histogram::Histogram;
pub use lease::Lease;
pub use measures::Measured;
pub use role::{MoveError, Role, RoleError, Shards, Turn};
pub use stats::Stats;
pub use watchdog::Watchdog;

// An earlier release exported these here.
pub use crate::seeds::SeedError;
pub use trace::{StepKind, TraceSink, TraceStep};
