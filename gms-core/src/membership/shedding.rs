//! Load shedding, so that a flood of joiners can't delay a member's heartbeats.
//!
//! A member measures how long each joiner's request waited in its input queue. It serves only a
//! few late requests per batch, and drops the rest. Joiners in turn back off if responses are slow.
//! Both sides are bounded, so that joining still makes progress under overload.

use std::time::Duration;

use crate::config::Timing;
use crate::time::Timestamp;

/// A request that has waited this long in the member's own queue shows that the member is behind.
const LATE: Duration = Duration::from_millis(100);
/// Late requests served from each batch of input, so that even the slowest member lets joiners in.
const LATE_MAX: usize = 32;

/// An answer that takes this long shows that the seed, or the joiner's own host, is overloaded.
const SLOW: Duration = Duration::from_millis(250);
/// The longest back-off. A joiner must ask again before it forgets the cluster.
const BACK_OFF_MAX: Duration = Duration::from_secs(3);

/// Returns the least delay between a joiner's requests, given how long the last response `took`.
//= docs/protocol.md#lv-9
pub(super) fn back_off(took: Duration, timing: &Timing) -> Duration {
    // Voters replace a coordinator that ignores a joiner, but they forget the joiner after one
    // member timeout. It must retry before then.
    let most = BACK_OFF_MAX.min(timing.member_timeout * 3 / 5);
    if took < SLOW { Duration::ZERO } else { took.saturating_mul(8).min(most) }
}

/// Counts the late requests of a batch. All its inputs are handled with one reading of the clock.
#[derive(Debug, Default)]
pub(crate) struct Shedding {
    batch: Timestamp,
    late: usize,
}

impl Shedding {
    /// Whether to ignore a joiner's request.
    //= docs/protocol.md#lv-9
    pub(crate) fn sheds(&mut self, now: Timestamp, received_at: Timestamp) -> bool {
        if now.since(received_at) < LATE {
            return false;
        }
        if self.batch != now {
            *self = Self { batch: now, late: 0 };
        }
        self.late += 1;
        self.late > LATE_MAX
    }
}
