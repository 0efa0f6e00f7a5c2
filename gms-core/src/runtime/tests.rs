//! Whole members over the network in memory.

mod candidates;
mod clients;
mod cluster;
mod jobs;
mod locks;
mod roles;
mod start;
