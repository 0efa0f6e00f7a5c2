//! The result of a final check, the coordinator's last test of a suspect.
//!
//! A verdict of `Gone` (the process has ended) or `Silent` (the check timed out) stays in force
//! until the member is removed. Until then, a sign of life can refute it. Old messages may still be
//! in flight, so only one that was sent after the check started counts.
//!
//! A checker may lose all contact with the majority before the removal. When the network heals, the
//! voters could agree to the removal before the member's first answer arrives. So a `Silent` verdict
//! is *outdated* by such an outage, and the checker repeats the check.

use std::sync::Arc;
use std::time::Duration;

use crate::evidence::{Evidence, Verdict};
use crate::facts::Facts;
use crate::facts::contacts::Contact;
use crate::health::heartbeat_request::is_proof_of_life;
use crate::io::CommandToken;
use crate::member::MemberId;
use crate::message::{CheckId, RequestId};
use crate::time::Timestamp;

/// How far apart simultaneous deaths can appear. A loaded machine needs tens of milliseconds to end
/// several processes.
pub(super) const PROOF_MAX: Duration = Duration::from_millis(40);

/// A verdict of `Gone` or `Silent` that waits for the member's removal.
#[derive(Clone, Debug)]
pub(crate) struct VerdictInForce {
    /// The verdict and its evidence. The proposer adds the removal votes.
    pub(crate) evidence: Arc<Evidence>,
    /// The final check.
    pub(crate) check: CheckId,
    /// When that started.
    pub(crate) started_at: Timestamp,
    pub(crate) request: RequestId,
    /// Whether only our own connection was refused. That is enough only in a cluster of two.
    pub(crate) relies_on_one_refusal: bool,
    /// Messages that arrive from this time on must have been sent after the check started.
    pub(crate) late_from: Timestamp,
}

impl VerdictInForce {
    /// Whether the verdict rests on silence, and this member has been cut off since the check started.
    //= docs/protocol.md#fd-25
    pub(crate) fn is_outdated(&self, facts: &Facts) -> bool {
        self.evidence.verdict == Verdict::Silent && facts.cut_off_at.is_some_and(|at| at > self.started_at)
    }

    /// Whether a message from the member refutes the verdict.
    pub(super) fn is_refuted_by(&self, contact: &Contact) -> bool {
        // A message may seem recent only because it arrives after `late_from`. That refutes
        // `Silent` but not `Gone`, since a dead process's kernel may still deliver data.
        let is_late = contact.counts && contact.at >= self.late_from;
        is_proof_of_life(contact, self.started_at, self.request)
            || is_late && self.evidence.verdict == Verdict::Silent
    }
}

/// A final check that is over.
#[derive(Debug)]
pub(super) struct FinishedCheck {
    pub(super) suspect: MemberId,
    pub(super) evidence: Arc<Evidence>,
    /// Whether the verdict may remove the suspect, rather than only inform a user.
    pub(super) is_official: bool,
    /// Whether the verdict is `Gone`, on more evidence than refused connections.
    pub(super) is_surely_dead: bool,
    /// The user commands that wait for the verdict.
    pub(super) tokens: Vec<CommandToken>,
    /// The verdict to put in force, unless the member is alive.
    pub(super) in_force: Option<VerdictInForce>,
}
