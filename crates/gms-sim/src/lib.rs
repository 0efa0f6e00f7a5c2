//! A deterministic simulator that runs whole GMS clusters in one thread, in virtual time.
//!
//! A [`Scenario`] lists the members, the network and the faults. With the same random seed, it
//! takes the same steps every time. [`World`] runs real [`Node`](gms_core::engine::Node)s through
//! it, and their messages pass through the real codec. Clocks, kernels, disks and the network are
//! simulated.
//!
//! Observers see every step, and those in [`invariants`] fail the run when a promise breaks. Start
//! with `run::run` to run a scenario, or `mixed` to generate a random one. `docs/testing.md`
//! explains how to use the simulator.

mod client;
mod clock;
mod conditions;
pub mod coverage;
mod disks;
mod draws;
pub mod invariants;
mod jobs;
pub mod journal;
mod lineages;
pub mod metrics;
pub mod mixed;
pub mod network;
mod observe;
mod process;
pub mod published;
mod queue;
mod refusals;
mod replicas;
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
