//! Detects that this process was paused, for example by swapping or SIGSTOP.
//!
//! After a pause all peers seem silent, although none has failed. So the detector compares when the
//! event loop runs with when it planned to. A delay of more than one heartbeat interval is a pause,
//! and the caller extends its failure timeouts by it. T is the member timeout.

use std::collections::VecDeque;
use std::time::Duration;

use crate::config::Timing;
use crate::time::Timestamp;

/// Number of pauses remembered. With the default interval of T/5, fewer than this fit into 2 T.
const PAUSES_MAX: usize = 16;

/// Compares when the loop runs with when it planned to.
#[derive(Debug, Default)]
pub(crate) struct PauseDetector {
    planned: Option<Timestamp>,
    recent: VecDeque<(Timestamp, Duration)>,
}

impl PauseDetector {
    /// Records when the loop is to run next.
    pub(crate) const fn plan(&mut self, next: Option<Timestamp>) {
        self.planned = next;
    }

    /// Returns the length of the pause that has just ended, if there was one.
    //= docs/protocol.md#fd-26
    pub(crate) fn observe(&mut self, now: Timestamp, heartbeat_interval: Duration) -> Option<Duration> {
        planted!(PauseUnnoticed => return None);
        let planned = self.planned.take()?;
        let late = now.since(planned);
        if late <= heartbeat_interval {
            self.planned = Some(planned);
            return None;
        }
        if self.recent.len() == PAUSES_MAX {
            self.recent.pop_front();
        }
        self.recent.push_back((now, late));
        Some(late)
    }

    /// Whether pauses took more than T/2 of the last 2 T. A coordinator flags that in its messages.
    //= docs/protocol.md#fd-26
    pub(crate) fn is_paused(&self, now: Timestamp, timing: &Timing) -> bool {
        let span = timing.member_timeout * 2;
        let recent = self.recent.iter().filter(|(at, _)| now.since(*at) <= span);
        recent.map(|(_, lost)| *lost).sum::<Duration>() > timing.member_timeout / 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{at, timing};

    #[test]
    //= docs/protocol.md#fd-26
    fn lateness_beyond_a_heartbeat_interval_is_a_pause() {
        let mut detector = PauseDetector::default();
        let interval = timing().heartbeat_interval;
        detector.plan(Some(at(1_000)));
        assert_eq!(detector.observe(at(900), interval), None);
        assert_eq!(detector.observe(at(1_200), interval), None);
        assert_eq!(detector.observe(at(1_500), interval), Some(Duration::from_millis(500)));
        assert_eq!(detector.observe(at(9_000), interval), None, "nothing was planned since");
    }

    #[test]
    //= docs/protocol.md#fd-26
    fn a_coordinator_that_loses_much_time_says_paused() {
        let mut detector = PauseDetector::default();
        let timing = timing();
        detector.plan(Some(at(1_000)));
        detector.observe(at(1_400), timing.heartbeat_interval);
        assert!(!detector.is_paused(at(1_400), &timing));
        detector.plan(Some(at(1_500)));
        detector.observe(at(1_800), timing.heartbeat_interval);
        assert!(detector.is_paused(at(1_800), &timing));
        assert!(!detector.is_paused(at(3_500), &timing));
    }
}
