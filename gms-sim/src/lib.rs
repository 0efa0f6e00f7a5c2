//! The simulated world: whole clusters in one thread under a virtual clock and a seeded network.
//!
//! A [`Scenario`] and its seed define a run: the same steps, every time. [`World`] moves real [`Node`](gms_core::protocol::Node)s
//! through it; their messages pass the real codec. Observers watch every step; those in [`invariants`] say what must
//! hold. `docs/testing.md` tells how to use it.

mod client;
mod clock;
mod conditions;
pub mod coverage;
mod disks;
mod draws;
pub mod invariants;
mod jobs;
pub mod journal;
pub mod metrics;
pub mod mixed;
pub mod network;
mod observe;
mod process;
pub mod published;
mod queue;
pub mod report;
pub mod run;
pub mod scenario;
pub mod shrink;
pub mod truth;
mod world;

pub use client::{Takes, Work};
pub use draws::Draws;
pub use observe::{Look, Observer, Violation};
pub use process::Process;
pub use report::Report;
pub use scenario::{Fault, Scenario, ScenarioError, Start, Step, Transport};
pub use world::World;
