//! GMS runs a job on exactly one host of a cluster, and moves it when that host fails. It also gives every process
//! the same list of who is alive.
//!
//! [`Gms::role`] runs a job, and [`Gms::lock`] takes a lock across hosts.
//!
//! The list is a [`View`], and views are numbered. When a process joins, leaves or dies, the members agree on the next
//! view. A member that loses contact with the majority learns it before the others go on without it.
//!
//! # Start here
//!
//! [`Gms::builder`] describes a member, and [`Builder::start`] runs it over a [`Transport`], such as `UdpTransport` of
//! the crate `gms-udp`. You get a handle, [`Gms`], and a stream of [`Event`]s:
//!
#![cfg_attr(not(doctest), doc = include_str!("example.md"))]
//!
//! Two events matter most. [`ViewInstalled`](Event::ViewInstalled) says who is in the cluster.
//! [`Isolated`](Event::Isolated) says that the others may act in this member's place from now on.
//!
//! # Old paths
//!
//! The modules `codec`, `input`, `message`, `node`, `output`, `quorum`, `ring`, `runtime`, `time` and `timer` keep
//! old code compiling. New code finds their items at the root or in [`protocol`].
//!
//! # Features
//!
//! - `runtime` (default): everything that needs threads and a clock. Without it, only the state machine in [`protocol`]
//!   and its data types are left.
//! - `metrics`: `metrics::Publisher` passes the member's metrics to the recorder of the crate `metrics`.
//! - `testing`: `transport::memory`, a network in memory for your tests.
//! - `planted`: switches that break one rule of the protocol each, for the project's own tests.

#[macro_use]
mod planted;

pub mod clients;
#[cfg(feature = "runtime")]
pub mod clock;
pub mod config;
#[doc(hidden)]
pub mod engine;
pub mod event;
pub mod evidence;
pub mod member;
pub mod protocol;
pub mod roles;
pub mod seeds;
#[cfg(feature = "runtime")]
pub mod transport;
pub mod view;
pub mod wire;
#[doc(hidden)]
pub mod worker;

mod channels;
mod compat;
mod contacts;
mod facts;
mod health;
mod io;
mod membership;
mod memo;
mod model;
mod outbox;
mod proof;
mod reach;
mod rejoin;
mod seat_clocks;
mod token;

// Public only because an earlier release exported these paths. `#[deprecated]` on a module would also mark its
// items under their current paths, and with `#[doc(hidden)]` cargo-semver-checks takes `Transport` for sealed.
pub mod codec;
pub mod message;
pub mod node;
pub mod quorum;
pub mod ring;
#[cfg(feature = "runtime")]
pub mod runtime;
pub mod time;
pub mod timer;

#[cfg(test)]
pub(crate) mod testing;

/// Compiles the example of docs/guide/extending.md.
#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/extending.md")]
struct Driving;

#[doc(inline)]
pub use clients::ClaimError;
pub use compat::root::*;
pub use compat::{input, output};
#[doc(inline)]
pub use event::Event;
#[doc(inline)]
pub use member::{Member, MemberId};
#[doc(inline)]
pub use roles::RoleOptions;
#[cfg(feature = "runtime")]
#[doc(inline)]
pub use runtime::{
    Advertise, Builder, ClientClaim, CommandError, EventStream, ForgetError, Gms, Histogram, JobError,
    JobResult, JoinError, Lease, Measured, MemberChange, MemberStream, MoveError, OrderError, Reporter, Role,
    RoleError, SeedsError, Shards, StampedEvent, StartError, Stats, Turn, Watchdog, metrics, trace,
};
#[cfg(feature = "runtime")]
#[doc(hidden)]
pub use runtime::{AskError, ClientSession, Question};
#[doc(inline)]
pub use time::Timestamp;
pub use token::Token;
#[cfg(feature = "runtime")]
#[doc(inline)]
pub use transport::Transport;
#[doc(inline)]
pub use view::View;
