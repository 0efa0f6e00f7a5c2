//! The harness of `takeover` and `nemesis`: hosts that run `gms lead`, and what their programs write.
//!
//! Every program appends lines to one file. The kernel puts the appends in order, so the file shows who worked when, whatever the
//! members believe. A *place* is the number of a host, from 0.

mod cluster;
mod folder;
mod program;
mod tree;
mod turns;

pub(crate) use cluster::{Cluster, Launch, Setup};
pub(crate) use program::{ProgramArgs, write_lines};
pub use tree::Hit;
pub(crate) use tree::{Process, guardian_hits};
pub(crate) use turns::{Stint, Writes};

/// The role that all members want.
pub(crate) const ROLE: &str = "job";

/// The name of the member at this place.
pub fn name(place: usize) -> String {
    format!("m{}", place + 1)
}
