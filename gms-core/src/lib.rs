//! GMS is a health monitor for a group of processes. It detects which ones have died, and gives
//! every survivor the same list of who is alive. It builds on Apache Geode's failure detector.
//!
//! That list is a [`View`], and views are numbered. When a process joins, leaves or dies, the
//! members agree on the next view. The *voters*, usually three or five members, decide it. Their
//! fixed addresses are the [`seeds`].
//!
//! # Crates and transports
//!
//! | crate | what it is |
//! | --- | --- |
//! | `gms-core` | This crate: the protocol, and a runtime that drives it over any [`Transport`]. |
//! | `gms-udp` | The UDP and TCP transport. Choose it for the lowest cost and one shared key. |
//! | `gms-quic` | The QUIC transport. Choose it for certificates, or if TCP is blocked. |
//! | `gms-cli` | The `gms` program, which runs a member and inspects a cluster. |
//!
//! # Follow who is alive
//!
//! [`Gms::builder`] describes a member, and [`Builder::start`] runs it over a [`Transport`], such
//! as `UdpTransport` of the crate `gms-udp`. You get a handle, [`Gms`]. This program joins three
//! local members, and follows the list:
//!
#![cfg_attr(not(doctest), doc = include_str!("example.md"))]
//!
//! A *quiet* member has stopped answering, but is not removed yet. `start` also returns a stream of
//! all [`Event`]s, which a member list does not need.
//!
//! A member list needs only these items:
//!
//! | to | use |
//! | --- | --- |
//! | start and stop | [`Builder::join`], [`Builder::members_only`], [`Builder::tag`], [`Gms::shut_down`] |
//! | read the list | [`Gms::view`], [`View::records`], [`Member`] |
//! | follow its changes | [`Gms::watch_members`], [`MemberChange`] |
//! | route requests | [`Gms::watch_serving`], [`ServingList`], [`Gms::set_health`] |
//!
//! # How a death is found
//!
//! 1. The members form a ring, and each one watches the heartbeats of its successor.
//! 2. If the successor is silent for the member timeout (5 s by default), its watcher sends it a
//!    heartbeat request.
//! 3. If no response comes, the watcher sends an accusation to the *coordinator*, the voter that
//!    proposes views.
//! 4. The coordinator makes a final check, with datagrams and a new connection. It doesn't wait for
//!    the report if it notices the silence itself.
//! 5. If that check fails, a majority of the voters agrees on a view without the suspect.
//!
//! A lost host is removed after about 1.25 member timeouts. A killed process is removed within
//! a few round trips if its host still refuses TCP connections. A member that is only cut off loses its
//! [`Lease`] before the others can remove it for silence.
//!
//! # What is built on that
//!
//! - [`Gms::role`] runs a job on exactly one member, and moves it when that member fails.
//! - [`Gms::lock`] takes a lock across hosts.
//! - [`Gms::shards`] spreads numbered pieces of work over the members.
//!
//! Each gives you a [`Turn`]: one term of ownership, with a fencing [`Token`].
//!
//! # Identical replicas
//!
//! If no host has a lasting name, give each one `.join(["any:web"])`, where `web` resolves to the
//! replicas. The cluster then chooses its [voters](Builder::voters), and replaces those that go.
//! With [members only](Builder::members_only), it starts by itself. For jobs, start it once with
//! [`Gms::bootstrap`], or let it [trust DNS](Builder::trust_dns).
//!
//! # Features
//!
//! - `runtime` (default): everything that needs threads and a clock. Without it, only the state
//!   machine in [`engine`] and its data types are left.
//! - `metrics`: `metrics::Publisher` passes the member's metrics to the recorder of the crate
//!   `metrics`.
//! - `testing`: `transport::memory`, a network in memory for your tests.
//! - `planted`: switches that break one rule of the protocol each, for the project's own tests.

#[doc(hidden)]
#[macro_use]
pub mod planted;

#[cfg(feature = "runtime")]
pub mod clock;
pub mod config;
pub mod diagnosis;
pub mod engine;
pub mod event;
pub mod evidence;
#[cfg_attr(not(feature = "runtime"), allow(dead_code, reason = "only the runtime has streams of the list"))]
pub mod followers;
pub mod member;
#[cfg(feature = "runtime")]
pub mod platform;
pub mod protocol;
pub mod replicas;
pub mod roles;
pub mod seeds;
pub mod transport;
pub mod view;
pub mod wire;

mod facts;
mod health;
mod io;
mod membership;
mod message;
mod model;
mod node;
#[cfg(feature = "runtime")]
mod runtime;
mod snapshot;
mod time;

#[cfg(test)]
pub(crate) mod testing;

/// Compiles the example of docs/guide/extending.md.
#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/extending.md")]
struct Driving;

#[doc(inline)]
pub use event::Event;
pub use followers::list::Departure;
pub use io::{CommandError, ForgetError, MoveError, OrderError, SeedsError};
pub use member::services::NamedService;
#[doc(inline)]
pub use member::{Member, MemberId};
pub use membership::replicas::Reunite;
pub use model::roles::options::RoleOptions;
pub use model::roles::refusals::ClaimError;
pub use model::token::Token;
#[cfg(feature = "runtime")]
pub use runtime::state_dir::check_state_dir;
#[cfg(feature = "runtime")]
#[doc(inline)]
pub use runtime::{
    Advertise, AskError, Builder, ClientClaim, ClientSession, Drains, EventStream, Gms, Histogram, JobError,
    JobResult, JoinError, Lease, Measured, MemberChange, MemberStream, Network, NetworkError, Question,
    Reporter, Role, RoleError, ServingList, ServingStream, Shards, StampedEvent, StartError, Stats, Turn,
    Watchdog, address, metrics, trace,
};
#[doc(inline)]
pub use time::Timestamp;
#[cfg(feature = "runtime")]
#[doc(inline)]
pub use transport::Transport;
#[doc(inline)]
pub use view::View;
