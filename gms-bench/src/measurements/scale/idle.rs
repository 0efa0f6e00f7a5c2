//! Measures what the members of an idle cluster cost.

use std::time::Duration;

use serde::Serialize;

use super::crowd::{Crowd, SEEDS, seconds};
use crate::harness::{Failure, Net, Used, nanos, now};

/// About this many members are sampled for their cost. Reading all would disturb them.
const SAMPLE: usize = 40;

/// What one idle member costs. All but the memory is per second, and traffic needs namespaces.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct Cost {
    pub(crate) cpu_ms: f64,
    pub(crate) packets: Option<f64>,
    pub(crate) bytes: Option<f64>,
    pub(crate) private_mib: f64,
}

/// Measures the CPU time of one member.
pub(super) struct CpuMeter {
    place: usize,
    begun: u64,
    cpu: u64,
}

impl CpuMeter {
    pub(super) fn start(crowd: &Crowd, place: usize) -> Result<Self, Failure> {
        Ok(Self { place, begun: now(), cpu: crowd.used(place)?.cpu })
    }

    /// Waits until `time` after the start, and returns the seconds used.
    pub(super) fn read_after(self, crowd: &Crowd, time: Duration) -> Result<f64, Failure> {
        crowd.sleep_until(self.begun + nanos(time))?;
        Ok(seconds(self.cpu, crowd.used(self.place)?.cpu))
    }
}

/// Watches a cluster for `time`. Returns the cost of a voter, and that of another member.
pub(crate) fn measure(crowd: &mut Crowd, time: Duration) -> Result<(Cost, Cost), Failure> {
    let size = crowd.seen.len();
    let sample = (0..SEEDS).chain((SEEDS..size).step_by(size.div_ceil(SAMPLE)));
    let read = |crowd: &Crowd| -> Result<Vec<Used>, Failure> {
        sample.clone().map(|place| crowd.used(place)).collect()
    };
    let (begun, before) = (now(), read(crowd)?);
    crowd.watch(time)?;
    let (span, after) = (seconds(begun, now()), read(crowd)?);
    // Traffic is counted by interface. This many members of each group have one to themselves.
    let alone = match crowd.net() {
        Net::Loopback { .. } => 0,
        Net::Lab(_) => 1,
        Net::Routed(_) => size,
    };
    let cost = |before: &[Used], after: &[Used]| {
        let rate = |count: usize, of: fn(&Used) -> u64| {
            let growth =
                before.iter().zip(after).take(count).map(|(old, new)| of(new).saturating_sub(of(old)));
            growth.sum::<u64>() as f64 / span / count.min(after.len()) as f64
        };
        Cost {
            cpu_ms: rate(size, |used| used.cpu) / 1e6,
            packets: (alone > 0).then(|| rate(alone, |used| used.packets)),
            bytes: (alone > 0).then(|| rate(alone, |used| used.bytes)),
            private_mib: after.iter().map(|used| used.private).max().unwrap_or(0) as f64 / 1024.0,
        }
    };
    Ok((cost(&before[..SEEDS], &after[..SEEDS]), cost(&before[SEEDS..], &after[SEEDS..])))
}
