//! Decides when "connection refused" shows that the suspect of a final check has died.
//!
//! The kernel refuses connections as soon as a process is gone, long before a timeout would
//! expire. But it also refuses them while a port proxy restarts, and a firewall may refuse only one
//! peer. So two members must see the refusal, unless the cluster has only two members. The checker
//! then waits a grace period and connects once more (the recheck).
//!
//! Proof of death skips the grace period. It comes from the suspect's *watcher*, its predecessor in
//! the ring, which holds a connection to it and sees the kernel close that connection.

use std::time::Duration;

use crate::config::CrashDetection;
use crate::evidence::{ProbeOutcome, Reason, Verdict};
use crate::facts::Facts;
use crate::health::verdict::PROOF_MAX;
use crate::io::outbox::Outbox;
use crate::time::Timestamp;

use super::{CheckStage, FinalCheck};

impl FinalCheck {
    /// Starts the recheck, whose outcome decides.
    //= docs/protocol.md#fd-21
    pub(super) fn recheck(&mut self, facts: &Facts, out: &mut Outbox) {
        self.request.disconnect(out);
        if self.needs_no_grace() {
            self.request.probe = self.early_recheck.take_probe();
        } else {
            // It began before the grace period was over.
            self.early_recheck.cancel(out);
        }
        self.request.connect(facts, self.request.step, out);
        self.stage = CheckStage::Rechecking;
    }

    /// Records that our connection was refused.
    pub(super) fn handle_refusal(&mut self, facts: &Facts) {
        self.outcome = Some(ProbeOutcome::Refused);
        self.refused_at = Some(facts.now);
        self.consider_grace(facts);
    }

    /// Returns until when this check is likely to end as `Gone`. Other removals wait that long, so
    /// that one view change can remove all members that died together.
    pub(in crate::health) fn proof_expected_until(&self, facts: &Facts) -> Option<Timestamp> {
        let starts = match self.outcome {
            None => self.request.started_at,
            // A port that refused us will probably refuse the verifiers next.
            Some(ProbeOutcome::Refused) => self.refused_at.unwrap_or(self.request.started_at),
            Some(_) => return None,
        };
        // A verifier's refusal takes one round trip longer than ours, and the recheck takes another.
        let under_way = self.round_trip(facts) * 2;
        Some((starts + self.grace(facts) + under_way + PROOF_MAX).min(self.request.ends))
    }

    pub(in crate::health) fn grace(&self, facts: &Facts) -> Duration {
        let timing = facts.timing();
        timing.refused_grace.max(self.round_trip(facts) * 4).min(timing.check_timeout)
    }

    /// Returns the round trip to the suspect, or zero if it is unknown.
    pub(super) fn round_trip(&self, facts: &Facts) -> Duration {
        facts.contacts.get(&self.request.target).and_then(|r| r.link().rtt()).unwrap_or_default()
    }

    /// Whether there is evidence of death beyond refused connections.
    //= docs/protocol.md#fd-21
    pub(in crate::health) fn needs_no_grace(&self) -> bool {
        let is_proved = self.accusations.iter().any(|a| a.reason == Reason::Disconnected);
        // `Disconnected` is the watcher's proof, but a member that dies with its watcher leaves
        // none. Then it is enough that its datagram port is closed as well as its listener.
        is_proved || self.has_lost_watcher && self.is_unreachable
    }

    /// Records that the suspect's watcher has just died.
    pub(in crate::health) fn handle_watcher_died(&mut self, facts: &Facts) {
        // Deaths within `PROOF_MAX` of each other count as simultaneous.
        self.has_lost_watcher |= facts.now < self.request.started_at + PROOF_MAX;
        self.consider_grace(facts);
    }

    /// Records that a datagram to the suspect came back as unreachable.
    pub(in crate::health) fn handle_unreachable(&mut self, facts: &Facts) {
        self.is_unreachable = true;
        self.consider_grace(facts);
    }

    /// Cancels the grace period if a third member has joined and only our connection was refused.
    //= docs/protocol.md#fd-21
    pub(in crate::health) fn handle_view_installed(&mut self, facts: &Facts) {
        if matches!(self.stage, CheckStage::Grace { .. } | CheckStage::Rechecking)
            && !self.is_refusal_confirmed(facts)
        {
            self.stage = CheckStage::Asking;
        }
    }

    /// Whether another member confirms the refusal, or the cluster has no third member to do so.
    fn is_refusal_confirmed(&self, facts: &Facts) -> bool {
        planted!(OneRefusalIsProof => return true);
        facts.view.len() <= 2 || self.have_others_seen_it_gone(facts)
    }

    fn have_others_seen_it_gone(&self, facts: &Facts) -> bool {
        self.verifiers.is_any_refused()
            || self.accusations.iter().any(|a| a.saw_it_gone && !facts.is_me(&a.by))
    }

    pub(super) fn relies_on_one_refusal(&self, facts: &Facts, verdict: Verdict) -> bool {
        let is_refused_here = verdict == Verdict::Gone && self.outcome == Some(ProbeOutcome::Refused);
        is_refused_here && facts.view.len() <= 2 && !self.have_others_seen_it_gone(facts)
    }

    /// Starts the grace period once our connection was refused and that is confirmed.
    //= docs/protocol.md#fd-21
    pub(super) fn consider_grace(&mut self, facts: &Facts) {
        // In strict mode, the operator has chosen not to trust refused connections.
        let is_strict = facts.timing().crash_detection == CrashDetection::Strict;
        if is_strict || self.outcome != Some(ProbeOutcome::Refused) || !self.is_refusal_confirmed(facts) {
            return;
        }
        self.stage = match self.stage {
            CheckStage::Asking | CheckStage::Grace { .. } if self.needs_no_grace() => {
                CheckStage::Grace { ends: facts.now }
            }
            CheckStage::Asking => CheckStage::Grace { ends: facts.now + self.grace(facts) },
            stage => stage,
        };
    }
}
