//! What a member does with cluster time: it plans by it, and tells of clocks and schedules that are far from it.

use std::time::Duration;

use crate::event::Warning;
use crate::member::MemberId;
use crate::message::ClusterInfo;
use crate::seat_clocks::Clocks;
use crate::time::Timestamp;

use super::InView;

/// How many R a progress may be ahead of cluster time. A new schedule begins up to T + R ahead.
const AHEAD_MAX: u32 = 3;

impl InView {
    /// Takes an answer if it is about a holder's clock.
    pub(super) fn handle_clock_answer(&mut self, info: &ClusterInfo) {
        if self.clock_poll.handle_answer(&mut self.facts, info) {
            // A slot may have come due, or a new schedule may get its owner.
            self.roles.look_now(&self.facts);
        }
    }

    pub(super) fn follow_schedules(&mut self) {
        self.clock_poll.follow(&self.facts, self.own_requests.record(&self.facts));
    }

    /// Drops the readings that no longer count, and has the record say whether this member's clock is wrong.
    //= docs/protocol.md#sc-13
    pub(super) fn check_clocks(&mut self) {
        let mut error_us = Some(0);
        let clocks = self.clocks(self.facts.now);
        let mut readings = std::mem::take(&mut self.facts.seat_clocks);
        if let Some(clocks) = clocks {
            let is_heard = |id: &MemberId| self.facts.is_heard_lately(id);
            readings.forget_wrong(&self.facts.view, &clocks, is_heard);
            self.facts.seat_clocks = readings;
            self.follow_schedules();
            let is_holder = self.facts.view.is_holder(&self.facts.me.id);
            error_us = clocks.own_error_us(is_holder).filter(|_| !self.facts.isolated);
        }
        let Some(error_ms) = error_us.map(|us| us / 1_000) else { return };
        let (t, error) = (self.facts.timing().member_timeout, Duration::from_millis(error_ms.unsigned_abs()));
        // Each new record costs a view, so a clock near the limit must not change it back and forth.
        let new = match self.own_requests.record(&self.facts).clock_error_ms() {
            None if error > t => Some(error_ms),
            Some(_) if error < t * 3 / 4 => None,
            Some(told_ms) if Duration::from_millis(told_ms.abs_diff(error_ms)) > t => Some(error_ms),
            None | Some(_) => return,
        };
        self.own_requests.amend(&self.facts, |me| me.set_clock_error_ms(new));
    }

    /// The seats' clocks, if this member keeps track of them.
    pub(in crate::node) fn clocks(&self, now: Timestamp) -> Option<Clocks> {
        let facts = &self.facts;
        self.clock_poll.is_on().then(|| facts.seat_clocks.read(now, &facts.view, &facts.me.id, facts.clock))
    }

    /// The schedules that wait for a time which only wrong clocks have shown.
    //= docs/protocol.md#sc-13
    pub(in crate::node) fn future_schedules(&self, now: Timestamp) -> impl Iterator<Item = Warning> {
        // Otherwise cluster time may be what is wrong, and a resume would repeat runs.
        let time_us = self.clocks(now).filter(Clocks::agree).and_then(|clocks| clocks.cluster_time_us());
        let limit = self.facts.timing().removal_silence() * AHEAD_MAX;
        self.facts.view.remembered_jobs().filter_map(move |job| {
            let progress = job.mark.as_ref()?.progress?;
            let ahead = progress.lead(time_us? / 1_000);
            (ahead > limit).then(|| Warning::ScheduleInFuture { role: job.role.clone(), ahead })
        })
    }
}
