//! Starts, watches and ends real processes, for the measurements and the fault injector
//! (`nemesis`).
//!
//! A `Cluster` is a set of hosts, on loopback or in network namespaces, with one temporary folder.
//! It runs `gms` there, or one of the `rivals` such as etcd, and no process outlives it. A *place*
//! is the index of a host, from 0.
//!
//! Many benchmarks let the hosts compete for one job. The winner runs a test program, which appends
//! lines to a shared file. The kernel orders the appends, so the file shows who worked when,
//! whatever the members believe.

pub(crate) mod args;
pub(crate) mod cgroup;
pub(crate) mod chart;
mod cluster;
mod cost;
pub(crate) mod drivers;
mod failure;
mod folder;
mod interrupt;
pub(crate) mod lend;
mod line;
mod machine;
pub(crate) mod member;
mod net;
mod output;
mod program;
mod python;
pub(crate) mod rivals;
mod service;
mod stats;
mod system;
mod tethered;
mod transport;
mod tree;
mod turns;
mod workers;

use std::path::PathBuf;
use std::time::Duration;

pub(crate) use cluster::{Cluster, Launch, SECRET, SELDOM, Setup};
pub(crate) use cost::{Used, process_cpu, thread_cpu};
pub use drivers::default_gms;
pub(crate) use drivers::gms_or_default;
pub use failure::Failure;
pub(crate) use folder::{BENCH, Folder, LINES, RUNS, Tail};
pub use interrupt::Interrupt;
pub use line::{Line, now};
pub use machine::raise_descriptors;
pub(crate) use machine::{Machine, Ticks, free_memory_gib, wait_until_idle};
pub(crate) use net::{Net, lab_obstacle};
pub(crate) use output::{
    DASH, create_out, figure, print, progress_bar, table, tell, time, write_file, write_json,
};
pub(crate) use program::{ProgramArgs, Write, plain_program, write_lines};
pub(crate) use python::PYTHON;
pub use python::Python;
pub(crate) use service::Service;
pub use stats::Spread;
pub(crate) use stats::{median, median_interval};
pub use system::{Burden, Peer, System, Tools, Tuning};
pub(crate) use tethered::{Running, become_program};
pub(crate) use transport::CLUSTER;
pub use transport::Carrier;
pub use tree::Hit;
pub(crate) use tree::{Process, guardian_hits, supervisor_hits};
pub(crate) use turns::{Excuse, Stint, Writes};
pub(crate) use workers::WORKERS;
pub use workers::{Language, Workers};

/// The file name of the program under test.
pub(crate) const GMS: &str = "gms";
/// The name of the *role*, a job with one owner at a time, that all members compete for.
pub(crate) const ROLE: &str = "job";

/// The name of the member at this place.
pub fn name(place: usize) -> String {
    format!("m{}", place + 1)
}

/// Returns the path of this executable.
pub(crate) fn myself() -> Result<PathBuf, Failure> {
    std::env::current_exe()
        .map_err(|error| Failure::fault(format!("gms-bench can't find its own file: {error}")))
}

pub(crate) fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}
