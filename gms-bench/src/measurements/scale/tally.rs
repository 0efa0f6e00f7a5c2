//! The short report that a member prints at each membership change in `gms-bench scale`.
//!
//! It has only a count and the removals. With a thousand members, printing whole lists would cost
//! more than the work being measured. The program that runs the library foca for comparison
//! (`testing/peers`) includes this file too.

use std::io::Write as _;

use serde::{Deserialize, Serialize};

/// The environment variable that makes the foca program print tallies instead of whole lists.
pub const TALLIES: &str = "GMS_BENCH_TALLIES";

/// One change at one member. Each member has its own port, which names it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Tally {
    /// When it happened, by the clock that all processes share.
    pub at: u64,
    /// The port of the reporting member.
    pub me: u16,
    /// How many members it sees, itself included.
    pub size: usize,
    /// The members that it has just removed.
    pub gone: Vec<u16>,
    /// Its leader, in systems that have one.
    pub coordinator: Option<u16>,
    /// Whether it has lost contact with the majority.
    pub isolated: bool,
    /// The member that it has just been warned of.
    pub quiet: Option<u16>,
}

impl Tally {
    /// Prints it in one write, because all members append to one file.
    ///
    /// # Errors
    ///
    /// The file can't be written.
    pub fn print(&self) -> std::io::Result<()> {
        let mut bytes = serde_json::to_vec(self)?;
        bytes.push(b'\n');
        std::io::stdout().write_all(&bytes)
    }
}
