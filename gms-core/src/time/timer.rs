//! The reasons for a node's timers, and a helper that picks the earliest deadline.
//!
//! Every deadline has a reason, so that a log can say why the node woke up.
//!
//! The voters decide each view, and the *coordinator* leads them.

use crate::time::Timestamp;

/// What a deadline is for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum WakeReason {
    /// Output is queued: drain it first.
    Drain,
    /// To send the periodic heartbeats.
    Heartbeat,
    /// To see whether the watched member has been silent for the member timeout.
    Watch,
    /// To repeat or end a check of a silent member.
    Check,
    /// To repeat an accusation.
    Suspicion,
    /// To continue or end a final check, the last test of a suspect.
    FinalCheck,
    /// To continue or end a test of a suspect for another member's final check.
    Verification,
    /// To scan all members for those that need a final check.
    Sweep,
    /// To renew the lease, or notice that contact with a majority has lapsed.
    Isolation,
    /// To poll the seeds, either to find a lost majority or to read their wall clocks.
    Seeds,
    /// To close the window in which changes are collected, or to repeat a proposal's requests.
    Proposal,
    /// To vote for a suspect's removal, once it has been silent for long enough.
    RemovalVote,
    /// To ask for a view that is missing.
    CatchUp,
    /// To query the seeds, bootstrap a cluster, or give up joining.
    Joining,
    /// To probe joiners, or to let them in.
    Admission,
    /// To stop waiting for a view without this member.
    Leaving,
    /// To repeat a request to the coordinator, such as to leave or to change the seeds.
    Request,
}

/// The earliest of several deadlines. The first one added wins a tie.
///
/// This runs after every message. Time and reason are separate fields, because copying them as a
/// padded pair stalls the processor.
#[derive(Debug)]
pub(crate) struct Earliest {
    at: Timestamp,
    reason: Option<WakeReason>,
}

impl Earliest {
    /// No deadline.
    pub(crate) const fn new() -> Self {
        Self { at: Timestamp::FAR_FUTURE, reason: None }
    }

    /// Takes one more deadline into account, if there is one.
    #[inline]
    pub(crate) fn note(&mut self, at: Option<Timestamp>, reason: WakeReason) {
        if let Some(at) = at
            && (at < self.at || self.reason.is_none())
        {
            self.at = at;
            self.reason = Some(reason);
        }
    }

    /// Takes one more deadline into account, if there is one.
    #[inline]
    pub(crate) fn note_pair(&mut self, deadline: Option<(Timestamp, WakeReason)>) {
        if let Some((at, reason)) = deadline {
            self.note(Some(at), reason);
        }
    }

    /// The earliest, if there is any.
    pub(crate) fn get(&self) -> Option<(Timestamp, WakeReason)> {
        self.reason.map(|reason| (self.at, reason))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_equal_deadlines_the_first_wins() {
        let at = |millis| Some(Timestamp::from_millis(millis));
        let mut earliest = Earliest::new();
        assert_eq!(earliest.get(), None);
        earliest.note(Some(Timestamp::FAR_FUTURE), WakeReason::Sweep);
        assert_eq!(earliest.get(), Some((Timestamp::FAR_FUTURE, WakeReason::Sweep)));
        earliest.note(at(7), WakeReason::Watch);
        earliest.note(None, WakeReason::Leaving);
        earliest.note_pair(Some((Timestamp::from_millis(7), WakeReason::Drain)));
        assert_eq!(earliest.get(), Some((Timestamp::from_millis(7), WakeReason::Watch)));
        earliest.note(at(6), WakeReason::RemovalVote);
        assert_eq!(earliest.get(), Some((Timestamp::from_millis(6), WakeReason::RemovalVote)));
    }
}
