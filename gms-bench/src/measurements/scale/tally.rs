//! What a member prints in `gms-bench scale`. Whole member lists would cost more than what is measured.
//!
//! The same file is compiled into the driver of foca (`gms-bench/peers`).

use std::io::Write as _;

use serde::{Deserialize, Serialize};

/// The environment variable that makes a peer's driver print tallies.
pub const TALLIES: &str = "GMS_BENCH_TALLIES";

/// One change at one member. Each member has its own port, which names it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Tally {
    /// When it happened, by the clock that all processes share.
    pub at: u64,
    /// Who reports it.
    pub me: u16,
    /// How many members it sees, itself included.
    pub size: usize,
    /// The members that it has just removed.
    pub gone: Vec<u16>,
    /// Its coordinator, in systems that have one.
    pub coordinator: Option<u16>,
    /// Whether it has lost contact with the majority.
    pub isolated: bool,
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
