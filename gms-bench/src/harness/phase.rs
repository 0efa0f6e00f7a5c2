//! Spreads faults evenly over their victims' heartbeat interval.
//!
//! Timeouts count from the last heartbeat. So a freeze just before the next one is noticed almost
//! an interval sooner than a freeze just after it. Ten random moments would move the median by a
//! sixth of the interval from run to run, which hides real changes.
//!
//! Instead, the interval is cut into equal slices, and each fault hits the middle of another one.
//! A fault's *phase* is the share of the interval that has passed since the victim's heartbeat.

use std::time::Duration;

use super::{Members, nanos, now};

/// The most members of a small cluster, in which all exchange heartbeats.
const SMALL_MAX: usize = 32;
/// How often each of the other membership systems probes or gossips.
const RIVAL_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the phase of one of `count` faults, which are numbered from 0.
pub fn of(fault: usize, count: usize) -> f64 {
    ((fault % count) as f64 + 0.5) / count as f64
}

/// Returns the middles of `count` equal slices of the interval.
///
/// Each lies `stride` slices after the one before, so a caller can match the order to the time
/// that a fault takes. `stride` and `count` must have no common factor.
pub(crate) fn spread(count: usize, stride: usize) -> impl Iterator<Item = f64> {
    (0..count).map(move |fault| of(fault * stride, count))
}

/// Returns the first moment at `phase` that is not before `earliest`.
///
/// `heartbeat` is the time of any earlier heartbeat. All times are in nanoseconds.
pub(crate) fn next_moment(heartbeat: u64, interval: u64, phase: f64, earliest: u64) -> u64 {
    let first = heartbeat + (interval as f64 * phase) as u64;
    first + earliest.saturating_sub(first).div_ceil(interval) * interval
}

/// Returns the time until `victim` is at `phase`. `gms_interval` is `None` for another system.
pub fn delay(cluster: &Members, victim: usize, gms_interval: Option<Duration>, phase: f64) -> Duration {
    let interval = nanos(gms_interval.unwrap_or(RIVAL_INTERVAL));
    let lists = |place| {
        Vec::from_iter(
            cluster.history(place).iter().map(|line| List { at: line.at, size: line.members.len() }),
        )
    };
    let founded_at = lists(0).first().map_or_default(|list| list.at);
    let heartbeat = match gms_interval {
        Some(_) => estimate_heartbeat(&lists(victim), founded_at, interval),
        // Their timers run from their start.
        None => founded_at,
    };
    let now = now();
    Duration::from_nanos(next_moment(heartbeat, interval, phase, now) - now)
}

/// A member list that a member has reported.
#[derive(Clone, Copy, Debug)]
pub(crate) struct List {
    pub(crate) at: u64,
    pub(crate) size: usize,
}

/// Returns the time of a heartbeat of a member of GMS that can't be asked, from its `lists`.
///
/// In a small cluster, each view restarts the heartbeats (fd-4). In a medium one, they count from the
/// cluster's founding (lv-14). In a large one, each member has its own rhythm, which no list shows.
pub(crate) fn estimate_heartbeat(lists: &[List], founded_at: u64, interval: u64) -> u64 {
    let mut heartbeat = founded_at;
    let mut last = List { at: 0, size: 0 };
    for &list in lists {
        // A reader may make two lists of one view.
        let is_repeat = list.size == last.size && list.at < last.at + interval / 100;
        if list.size > SMALL_MAX {
            heartbeat = founded_at;
        } else if list.size < last.size {
            // No member waits for the round that confirms a loss, so it comes a little later.
            let regular = next_moment(heartbeat, interval, 0.0, list.at);
            heartbeat = regular.min(list.at + interval / 10);
        } else if !is_repeat {
            heartbeat = list.at;
        }
        last = list;
    }
    heartbeat
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_slice_gets_one_fault() {
        assert_eq!(Vec::from_iter(spread(4, 1)), [0.125, 0.375, 0.625, 0.875]);
        assert_eq!(Vec::from_iter(spread(4, 3)), [0.125, 0.875, 0.625, 0.375]);
    }

    #[test]
    fn a_fault_waits_for_its_phase() {
        let moments = [0, 1280, 1281, 5000].map(|earliest| next_moment(1030, 1000, 0.25, earliest));
        assert_eq!(moments, [1280, 1280, 2280, 5280]);
    }

    #[test]
    fn views_restart_only_a_small_clusters_heartbeats() {
        let estimate = |lists: &[(u64, usize)]| {
            let lists = Vec::from_iter(lists.iter().map(|&(at, size)| List { at, size }));
            estimate_heartbeat(&lists, 7, 1000)
        };
        assert_eq!(estimate(&[(50, 9), (300, 10)]), 300);
        assert_eq!(estimate(&[(300, 10), (800, 10)]), 800);
        assert_eq!(estimate(&[(300, 10), (2500, 9), (2501, 9)]), 2600);
        assert_eq!(estimate(&[(300, 10), (2250, 9)]), 2300);
        assert_eq!(estimate(&[(300, 10), (400, 100), (2500, 99)]), 7);
    }
}
