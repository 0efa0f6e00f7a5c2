//! The scheduled job that `Takes::Job` clients compete for, and the faults of each such client.
//!
//! The job is due at each multiple of a period, and each such time is a *slot*. To make the job
//! move between hosts, a client's health check fails now and then. Its wall clock also jumps, and
//! is wrong by up to the member timeout `t`.

use std::collections::BTreeMap;
use std::time::Duration;

use fastrand::Rng;
use gms_core::Timestamp;
use gms_core::roles::Progress;

use crate::lineages::Lineage;

/// The name of the job's *role*: the distributed lock that a client must hold to run it.
pub(crate) const JOB: &str = "client-job";
/// The most attempts for one slot.
pub(crate) const ATTEMPTS: u32 = 3;
/// One health check in this many starts a failure, and another one makes the wall clock jump.
const TROUBLE_EACH: u32 = 24;

/// The time between two slots until an operator changes it. It is long enough for a retry after a
/// takeover.
pub(crate) fn default_period(t: Duration) -> Duration {
    t * 3 / 2
}

/// The time between two slots of a schedule.
pub(crate) fn period_ms(schedule: &str) -> u64 {
    schedule.parse().expect("the text of a simulated schedule is its period")
}

/// The newest slot that has started, or the start of the schedule if that is later.
pub(crate) fn through_ms(progress: &Progress) -> u64 {
    let last = progress.last.map(|(run, _)| run);
    progress.running.or(last).map_or_default(|run| run.slot_ms).max(progress.from_ms)
}

/// The state of one job client.
#[derive(Debug, Default)]
pub(crate) struct Job {
    pub(crate) is_unhealthy: bool,
    /// The time between two slots, once an operator has changed it.
    pub(crate) every: Option<Duration>,
    /// The newest slot whose outcome each lineage has confirmed to this client.
    pub(crate) closed_ms: BTreeMap<Lineage, u64>,
    heals_at: Timestamp,
    pub(crate) wall_shift_ms: i64,
    /// Whether it plans by its own clock, as a hand-written client may.
    pub(crate) ignores_cluster_time: bool,
}

impl Job {
    pub(crate) fn new(client: usize, every: Option<Duration>) -> Self {
        Self { ignores_cluster_time: client % 2 == 1, every, ..Self::default() }
    }

    pub(crate) fn check_health(&mut self, now: Timestamp, t: Duration, rng: &mut Rng) {
        let skew = t.as_millis() as i64;
        match rng.u32(0..TROUBLE_EACH) {
            0 => self.heals_at = now + t.mul_f64(2.0 * rng.f64()),
            1 => self.wall_shift_ms = rng.i64(-skew..=skew),
            _ => {}
        }
        self.is_unhealthy = now < self.heals_at;
    }
}
