//! Detects wall clocks and job schedules that are far from cluster time.
//!
//! One wrong clock must not start jobs early. So schedules follow *cluster time*, the latest time
//! that a majority of the voters' clocks has reached. A member whose clock is off by more than the
//! member timeout (T) publishes the error in its record in the view. If a majority was wrong and
//! has been corrected, a schedule can be stuck in the future, which causes a warning.

use std::time::Duration;

use crate::event::Warning;
use crate::facts::seat_clocks::Clocks;
use crate::member::MemberId;
use crate::message::ClusterInfo;
use crate::time::Timestamp;

use super::InView;

/// How far a schedule may be ahead of cluster time without a warning, in units of 1.25 T. This
/// leaves room for a new schedule, which starts up to 2.25 T ahead so that it repeats no run.
const AHEAD_MAX: u32 = 3;

impl InView {
    /// Records a voter's clock reading, if `info` responds to our poll.
    pub(super) fn handle_clock_response(&mut self, info: &ClusterInfo) {
        if self.clock_poll.handle_response(&mut self.facts, info) {
            // Cluster time may have advanced or become known. A job's run may now be due, or a new
            // job may be ready to be assigned to a member.
            self.roles.recheck_now(&self.facts);
        }
    }

    /// Starts or stops polling the voters' clocks, depending on whether schedules need them.
    pub(super) fn follow_schedules(&mut self) {
        self.clock_poll.follow(&self.facts, self.own_requests.record(&self.facts));
    }

    /// Drops invalid readings, and publishes this member's clock error if it has changed enough.
    //= docs/protocol.md#sc-13
    pub(super) fn check_clocks(&mut self) {
        let mut error_us = Some(0);
        let clocks = self.clocks(self.facts.now);
        // These are the readings of the voters' clocks.
        let mut readings = std::mem::take(&mut self.facts.seat_clocks);
        if let Some(clocks) = clocks {
            let is_heard = |id: &MemberId| self.facts.is_heard_lately(id);
            readings.forget_wrong(&self.facts.view, &clocks, is_heard);
            self.facts.seat_clocks = readings;
            self.follow_schedules();
            let is_voter = self.facts.view.is_voter(&self.facts.me.id);
            error_us = if self.facts.isolated { None } else { clocks.own_error_us(is_voter) };
        }
        let Some(error_ms) = error_us.map(|us| us / 1_000) else { return };
        let (t, error) = (self.facts.timing().member_timeout, Duration::from_millis(error_ms.unsigned_abs()));
        // Each update of the record needs a view change, so a clock near the limit must not flap.
        // Publish an error above T, withdraw it below 0.75 T, and correct it if it moves by over T.
        let new = match self.own_requests.record(&self.facts).clock_error_ms() {
            None if error > t => Some(error_ms),
            Some(_) if error < t * 3 / 4 => None,
            Some(published_ms) if Duration::from_millis(published_ms.abs_diff(error_ms)) > t => {
                Some(error_ms)
            }
            None | Some(_) => return,
        };
        self.own_requests.amend(&self.facts, |me| me.set_clock_error_ms(new));
    }

    /// Returns the voters' clocks, if this member polls them.
    pub(in crate::node) fn clocks(&self, now: Timestamp) -> Option<Clocks> {
        let facts = &self.facts;
        self.clock_poll.is_on().then(|| facts.seat_clocks.read(now, &facts.view, &facts.me.id, facts.clock))
    }

    /// Returns a warning for each schedule that is stuck in the future.
    //= docs/protocol.md#sc-13
    pub(in crate::node) fn future_schedules(&self, now: Timestamp) -> impl Iterator<Item = Warning> {
        // Warn only if the clocks agree. Otherwise cluster time may be wrong, and an operator who
        // resumes the job would repeat runs.
        let time_us = self.clocks(now).filter(Clocks::agree).and_then(|clocks| clocks.cluster_time_us());
        let limit = self.facts.timing().removal_silence() * AHEAD_MAX;
        self.facts.view.remembered_jobs().filter_map(move |job| {
            // The job's progress is how far the schedule has run.
            let progress = job.record.as_ref().filter(|record| !record.is_hidden())?.progress?;
            let ahead = progress.lead(time_us? / 1_000);
            (ahead > limit).then(|| Warning::ScheduleInFuture { role: job.role.clone(), ahead })
        })
    }
}
