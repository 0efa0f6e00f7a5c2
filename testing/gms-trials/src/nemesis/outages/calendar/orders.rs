//! Records the operator's commands (*orders*) for one cron job: pauses, resumes and manual runs.
//!
//! The checker needs them to know which scheduled times had to run. A command takes effect at an
//! unknown moment between being sent and being confirmed. So a run is *forbidden* only if the job
//! was certainly paused, and a missing run is *excused* if it may have been.

use std::ops::Range;

use super::{BootTime, PRECISION};

#[derive(Debug, Default)]
pub(in crate::nemesis::outages) struct Orders {
    pauses: Vec<Pause>,
    /// How many manual runs were requested, whether or not the cluster confirmed them.
    pub(in crate::nemesis::outages) requests: usize,
    /// When the last confirmed request was sent.
    pub(in crate::nemesis::outages) requested_at: Option<BootTime>,
}

/// One pause. Each range lasts from sending the command to its confirmation.
#[derive(Debug)]
struct Pause {
    paused: Range<BootTime>,
    resumed: Option<Range<BootTime>>,
}

impl Orders {
    pub(in crate::nemesis::outages) fn pause(&mut self, paused: Range<BootTime>) {
        if !self.is_paused() {
            self.pauses.push(Pause { paused, resumed: None });
        }
    }

    pub(in crate::nemesis::outages) fn resume(&mut self, resumed: Range<BootTime>) {
        if let Some(pause) = self.pauses.last_mut() {
            pause.resumed.get_or_insert(resumed);
        }
    }

    pub(in crate::nemesis::outages) fn is_paused(&self) -> bool {
        self.pauses.last().is_some_and(|pause| pause.resumed.is_none())
    }

    /// Whether the job was surely paused at this time.
    pub(super) fn forbid(&self, due: BootTime) -> bool {
        self.pauses.iter().any(|Pause { paused, resumed }| {
            paused.end + PRECISION < due && resumed.as_ref().is_none_or(|it| due + PRECISION < it.start)
        })
    }

    /// Whether a pause may have prevented the run at `due`, which could take up to `wait` to start.
    pub(super) fn excuse(&self, due: BootTime, wait: u64) -> bool {
        self.pauses.iter().any(|Pause { paused, resumed }| {
            paused.start <= due + wait && resumed.as_ref().is_none_or(|it| due <= it.end + PRECISION)
        })
    }
}
