//! The JSON line that a measured member prints whenever its member list changes.
//!
//! `gms-bench` computes detection times from these lines. The programs that run other membership
//! libraries (`testing/peers`) include this file too, so all are measured alike.

use std::io::Write as _;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

/// One member's list of live members, and when it changed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Line {
    /// The time of the change, from [`now`]. All processes on a machine share that clock.
    pub at: u64,
    /// The addresses of the live members, including this one. They are in the agreed order, if the
    /// system has one.
    pub members: Vec<SocketAddr>,
    /// The version of the member list, in systems whose members agree on one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub view: Option<u64>,
    /// The leader, in systems that have one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub coordinator: Option<SocketAddr>,
}

impl Line {
    /// Creates a line with the current time, for a system without an agreed list or a leader.
    pub fn of(members: impl IntoIterator<Item = SocketAddr>) -> Self {
        let mut members: Vec<SocketAddr> = members.into_iter().collect();
        members.sort_unstable();
        members.dedup();
        Self { at: now(), members, view: None, coordinator: None }
    }

    /// Prints the line to standard output and flushes it.
    ///
    /// # Errors
    ///
    /// The reader has closed the pipe.
    pub fn print(&self) -> std::io::Result<()> {
        print(self)
    }

    /// Prints the other kind of line: the early warning that a peer is `quiet`.
    ///
    /// # Errors
    ///
    /// The reader has closed the pipe.
    pub fn print_warning(quiet: SocketAddr) -> std::io::Result<()> {
        print(&serde_json::json!({ "at": now(), "quiet": quiet }))
    }
}

fn print(line: &impl Serialize) -> std::io::Result<()> {
    let mut bytes = serde_json::to_vec(line)?;
    bytes.push(b'\n');
    let mut out = std::io::stdout().lock();
    out.write_all(&bytes)?;
    out.flush()
}

/// Nanoseconds of `CLOCK_BOOTTIME`.
pub fn now() -> u64 {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
    let (seconds, nanos) = (u64::try_from(time.tv_sec), u64::try_from(time.tv_nsec));
    seconds.unwrap_or(0).saturating_mul(1_000_000_000).saturating_add(nanos.unwrap_or(0))
}
