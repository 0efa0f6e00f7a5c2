//! Describes the machine for reports, and asks for its resources.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde::{Deserialize, Serialize};

use super::Failure;

/// The machine and the programs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Machine {
    /// The processor's name.
    pub(crate) processor: String,
    /// How many there are.
    pub(crate) processors: usize,
    /// The kernel's release.
    pub(crate) kernel: String,
    /// Runnable tasks when it began, averaged over a minute: 0 on a machine that does nothing else.
    pub(crate) load: String,
    /// The version of GMS.
    pub(crate) gms: String,
}

impl Machine {
    /// This one.
    pub(crate) fn here() -> Self {
        let read = |file: &str| std::fs::read_to_string(file).unwrap_or_default();
        let cpu = read("/proc/cpuinfo");
        let model = cpu.lines().find_map(|line| line.strip_prefix("model name")?.split_once(": "));
        let first_word = |text: String| text.split_whitespace().next().unwrap_or_default().to_owned();
        Self {
            processor: model.map_or("unknown", |(_, name)| name).to_owned(),
            processors: std::thread::available_parallelism().map_or(1, Into::into),
            kernel: first_word(read("/proc/sys/kernel/osrelease")),
            load: first_word(read("/proc/loadavg")),
            gms: env!("CARGO_PKG_VERSION").to_owned(),
        }
    }
}

/// Memory that programs may still take, in GiB, where the system tells.
pub(crate) fn free_memory_gib() -> Option<u64> {
    let info = std::fs::read_to_string("/proc/meminfo").ok()?;
    let line = info.lines().find_map(|line| line.strip_prefix("MemAvailable:"))?;
    let kib: u64 = line.split_whitespace().next()?.parse().ok()?;
    Some(kib >> 20)
}

/// Lets this process and its children open as many descriptors as the hard limit allows, and returns that limit.
pub(crate) fn raise_descriptors() -> Result<u64, Failure> {
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })
        .map_err(|error| Failure::fault(format!("the limit of descriptors can't be raised: {error}")))?;
    Ok(maximum.unwrap_or(u64::MAX))
}
