//! Describes the machine for reports, measures how busy it is, and raises the limit on open files.

use std::time::Duration;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde::{Deserialize, Serialize};

use super::{Failure, Interrupt};

/// A machine is idle if it uses less than this percentage of its CPU time for a second.
const IDLE_PERCENT: u64 = 10;
const IDLE_WAIT_SECONDS: u32 = 30;

/// The hardware and software that a measurement ran on.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Machine {
    /// The processor's name.
    pub processor: String,
    /// The number of processors available.
    pub processors: usize,
    /// The kernel's release.
    pub kernel: String,
    /// The one-minute load average at the start. It is 0 on an idle machine.
    pub load: String,
    /// The version of GMS.
    pub gms: String,
}

impl Machine {
    /// Describes this machine.
    pub fn here() -> Self {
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

    /// The first two paragraphs of a report. `gms-bench headline` replaces both with its own.
    pub fn heading(&self, title: &str) -> String {
        let Self { gms, load, .. } = self;
        format!("# {title}\n\nMeasured by gms-bench {gms} on {}, from a load of {load}.\n\n", self.text())
    }

    /// Describes the machine in one line.
    pub fn text(&self) -> String {
        format!("{} × {} with Linux {}", self.processors, self.processor, self.kernel)
    }
}

/// Waits a while for the machine to become idle. Returns its CPU use in the last second, in
/// percent.
///
/// The load average would not do: it stays high for minutes after a large cluster has ended.
pub fn wait_until_idle(interrupt: &Interrupt) -> Result<u64, Failure> {
    let mut percent = 100;
    for _ in 0..IDLE_WAIT_SECONDS {
        let before = Ticks::now();
        std::thread::sleep(Duration::from_secs(1));
        interrupt.check()?;
        percent = before.percent_since(|ticks| ticks.busy);
        if percent < IDLE_PERCENT {
            break;
        }
    }
    Ok(percent)
}

/// The clock ticks of all processors since boot.
#[derive(Clone, Copy, Debug, Default)]
pub struct Ticks {
    /// The ticks that were not idle.
    pub busy: u64,
    /// Ticks that a hypervisor gave to other machines while this one had work.
    pub stolen: u64,
    all: u64,
}

impl Ticks {
    /// Reads the kernel's counters.
    pub fn now() -> Self {
        let stat = std::fs::read_to_string("/proc/stat").unwrap_or_default();
        let ticks: Vec<u64> = stat.split_whitespace().skip(1).map_while(|word| word.parse().ok()).collect();
        let [user, nice, system, idle, iowait, irq, softirq, stolen, ..] = ticks[..] else {
            return Self::default();
        };
        let busy = user + nice + system + irq + softirq;
        Self { busy, stolen, all: busy + stolen + idle + iowait }
    }

    /// Returns the percentage of the ticks since `self` that are of this `kind`.
    pub fn percent_since(self, kind: fn(Self) -> u64) -> u64 {
        let now = Self::now();
        100 * kind(now).saturating_sub(kind(self)) / now.all.saturating_sub(self.all).max(1)
    }
}

/// Returns the available memory in GiB, if the kernel reports it.
pub fn free_memory_gib() -> Option<u64> {
    let info = std::fs::read_to_string("/proc/meminfo").ok()?;
    let line = info.lines().find_map(|line| line.strip_prefix("MemAvailable:"))?;
    let kib: u64 = line.split_whitespace().next()?.parse().ok()?;
    Some(kib >> 20)
}

/// Lets this process and its children open as many descriptors as the hard limit allows, and
/// returns that limit.
///
/// # Errors
///
/// The system refuses that.
pub fn raise_descriptors() -> Result<u64, Failure> {
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })
        .map_err(|error| Failure::fault(format!("the limit of descriptors can't be raised: {error}")))?;
    Ok(maximum.unwrap_or(u64::MAX))
}
