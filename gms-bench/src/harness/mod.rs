//! Starts, watches and ends real processes, for this package and for gms-trials.
//!
//! [`Hosts`] are loopback addresses or network namespaces, with one temporary folder. No process
//! outlives the benchmark. A *place* is the index of a host, from 0.

pub(crate) mod align;
pub mod args;
mod capacity;
pub mod chart;
mod cost;
pub mod drivers;
mod failure;
mod folder;
mod hosts;
mod interrupt;
mod line;
mod machine;
pub mod member;
mod members;
mod net;
mod output;
pub mod phase;
pub mod routed;
mod stats;
mod system;
mod tethered;
mod transport;

use std::path::PathBuf;
use std::time::Duration;

pub use capacity::Capacity;
pub use cost::{Used, process_cpu, thread_cpu};
pub use drivers::{default_gms, gms_or_default};
pub use failure::Failure;
pub use folder::{BENCH, Folder, LINES, RUNS, Tail};
pub use hosts::{Hosts, SECRET, Setup};
pub use interrupt::Interrupt;
pub use line::{Line, now};
pub use machine::{Machine, Ticks, free_memory_gib, raise_descriptors, wait_until_idle};
pub use members::{Members, Reader, read_news, seeds_among};
pub use net::{Net, lab_obstacle};
pub use output::{
    DASH, create_out, figure, print, progress_bar, table, tell, time, two_digits, write_file, write_json,
};
pub use stats::{Spread, median, median_interval};
pub use system::{Burden, Peer, System, Tools, Tuning};
pub use tethered::{Running, become_program};
pub use transport::{Binding, CLUSTER, Carrier, Factory, secure_flags, write_credentials};

/// The file name of the program under test.
pub const GMS: &str = "gms";

/// The name of the member at this place.
pub fn name(place: usize) -> String {
    format!("m{}", place + 1)
}

/// Returns the path of this executable.
pub fn myself() -> Result<PathBuf, Failure> {
    std::env::current_exe()
        .map_err(|error| Failure::fault(format!("gms-bench can't find its own file: {error}")))
}

/// Converts a span to the unit of [`now`].
pub fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}
