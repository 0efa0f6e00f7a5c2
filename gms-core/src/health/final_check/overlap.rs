//! Runs the recheck beside the first probe, if there is proof of death.
//!
//! Such a check has no grace period, so its two connections need not follow each other. The second, the
//! *early recheck*, leaves a quarter of a round trip after the first. That gives a living suspect time to
//! respond to the heartbeat request before both are refused. On a fast network the first refusal comes
//! sooner than that timer, and the ordinary recheck takes over.

use crate::evidence::{ProbeOutcome, Verdict};
use crate::facts::Facts;
use crate::io::ProbeId;
use crate::io::outbox::Outbox;
use crate::time::Timestamp;

use super::super::heartbeat_request::check_target;
use super::{CheckStage, FinalCheck};

/// For how long the early recheck's refusal counts. A verifier's confirmation follows it within one round trip.
const FRESH_ROUND_TRIPS: u32 = 2;

/// How far the early recheck has come.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum EarlyRecheck {
    Unwanted,
    Due(Timestamp),
    Running(ProbeId),
    /// It was refused at that time, and so was the first probe.
    Refused(Timestamp),
}

impl EarlyRecheck {
    /// Ends it. Returns its probe if that still runs.
    pub(super) const fn take_probe(&mut self) -> Option<ProbeId> {
        if let Self::Running(probe) = std::mem::replace(self, Self::Unwanted) { Some(probe) } else { None }
    }

    pub(super) fn cancel(&mut self, out: &mut Outbox) {
        if let Some(probe) = self.take_probe() {
            out.stop_probe(probe);
        }
    }
}

impl FinalCheck {
    /// Plans the early recheck. Call it when the first probe has just left.
    //= docs/protocol.md#fd-43
    pub(in crate::health) fn overlap_recheck(&mut self, facts: &Facts) {
        let rtt = self.round_trip(facts);
        if !rtt.is_zero() {
            self.early_recheck = EarlyRecheck::Due(facts.now + rtt / 4);
        }
        planted!(OneEarlyRefusalSuffices => self.early_recheck = EarlyRecheck::Refused(Timestamp::FAR_FUTURE));
    }

    pub(in crate::health) const fn early_recheck_at(&self) -> Timestamp {
        if let EarlyRecheck::Due(at) = self.early_recheck { at } else { Timestamp::FAR_FUTURE }
    }

    pub(in crate::health) fn start_early_recheck_if_due(&mut self, facts: &Facts, out: &mut Outbox) {
        if facts.now < self.early_recheck_at() {
            return;
        }
        self.early_recheck = match check_target(facts, &self.request.target) {
            Some(target) => EarlyRecheck::Running(out.start_probe(target, self.request.step)),
            None => EarlyRecheck::Unwanted,
        };
    }

    /// Records the outcome. Returns the verdict if that decides the check.
    pub(super) fn handle_early_recheck_done(
        &mut self,
        facts: &Facts,
        outcome: ProbeOutcome,
    ) -> Option<Verdict> {
        self.early_recheck = EarlyRecheck::Unwanted;
        match outcome {
            ProbeOutcome::Ok => {
                self.outcome = Some(outcome);
                return Some(Verdict::Alive);
            }
            ProbeOutcome::Refused if self.outcome == Some(outcome) => {
                self.early_recheck = EarlyRecheck::Refused(facts.now)
            }
            // It has overtaken the first probe, so it takes that one's place.
            ProbeOutcome::Refused => self.handle_refusal(facts),
            // The ordinary recheck will meet the same, and knows what follows from it.
            _ => {}
        }
        None
    }

    /// Whether the recheck is due, but the early one has already been refused in its place.
    pub(super) fn is_rechecked_early(&self, facts: &Facts) -> bool {
        let EarlyRecheck::Refused(refused_at) = self.early_recheck else { return false };
        // The accusation may be late, or this process may have stood still. A proxy can be back by then.
        let is_fresh = facts.now.since(refused_at) <= self.round_trip(facts) * FRESH_ROUND_TRIPS;
        let is_due = matches!(self.stage, CheckStage::Grace { ends } if ends <= facts.now);
        is_fresh && is_due && self.needs_no_grace()
    }
}
