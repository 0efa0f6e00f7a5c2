//! Whole members over the network in memory.

mod candidates;
mod clients;
mod cluster;
mod jobs;
#[cfg(target_os = "linux")]
mod kill_if_late;
mod locks;
mod members;
mod questions;
mod roles;
mod start;
