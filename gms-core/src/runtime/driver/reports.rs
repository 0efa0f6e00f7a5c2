//! Tells the node what became of its frames, probes and watch connections.

use super::Driver;
use crate::input::Input;
use crate::runtime::effects::Report;
use crate::runtime::trace::StepKind;
use crate::time::Timestamp;

impl Driver {
    pub(super) fn take_reports(&mut self, now: Timestamp) {
        let mut reports = std::mem::take(&mut self.reports);
        for report in reports.drain(..) {
            match report {
                Report::FrameFailed { token, to, name, failure } => {
                    self.shared.counters.frames_failed.add_one();
                    self.trace.record(now, &self.me, StepKind::FrameFailed { to, name, failure });
                    self.hand_over(now, Input::FrameFailed { token, failure });
                }
                Report::WatchEnded { watch, address, report } => {
                    self.trace.record(now, &self.me, StepKind::WatchEnded { address, end: report.end });
                    if self.life.is_running() {
                        self.node.handle_watch_report(now, watch, report);
                        self.collect();
                    }
                }
                Report::ProbeDone { probe, target, outcome } => {
                    self.trace.record(now, &self.me, StepKind::ProbeDone { target: &target, outcome });
                    self.hand_over(now, Input::ProbeDone { probe, outcome });
                }
            }
        }
        self.reports = reports;
    }
}
