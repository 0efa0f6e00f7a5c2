//! Detects an abandoned decision, so that this member can request a new view to clear it.
//!
//! A proposer may stop halfway. Voters are then left with an accepted Paxos value, or with a
//! removal vote, which stops them from acking the suspect's heartbeats. That suspect still hears a
//! majority, but without their acks it is "isolated" and has no lease. Only the next view clears
//! these states, so a member requests one if any of them lasts too long.
//!
//! A one-way link looks the same, and no view fixes it. So the wait starts at the removal timeout
//! (R), and doubles after each empty view that did not help.

use std::time::Duration;

use crate::config::Timing;
use crate::message::UnfinishedReason;
use crate::time::Timestamp;

/// Caps the wait at 8 R.
const DOUBLINGS_MAX: u32 = 3;
/// The back-off resets after this many member timeouts without a removal vote or isolation.
const QUIET: u32 = 4;

/// The symptoms of an unfinished decision at this member.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Symptoms {
    /// When it accepted a change.
    pub(crate) accepted: Option<Timestamp>,
    /// When it granted the oldest removal vote still in force.
    pub(crate) voted_at: Option<Timestamp>,
    /// Whether it is isolated and hears a majority all the same.
    pub(crate) isolated_among_many: bool,
}

/// The timers and the back-off for requesting a view.
#[derive(Debug, Default)]
pub(crate) struct Unfinished {
    isolated_since: Option<Timestamp>,
    /// When this member last had a removal vote in force, or seemed to be the target of one.
    held_at: Timestamp,
    /// The number of consecutive empty views that did not help.
    in_vain: u32,
}

impl Unfinished {
    /// Why a view is due, if one is. Called once a heartbeat interval.
    //= docs/protocol.md#vw-23
    pub(crate) fn update(
        &mut self,
        now: Timestamp,
        timing: &Timing,
        symptoms: Symptoms,
    ) -> Option<UnfinishedReason> {
        self.isolated_since = symptoms.isolated_among_many.then(|| self.isolated_since.unwrap_or(now));
        if self.is_held(symptoms) {
            self.held_at = now;
        } else if now.since(self.held_at) > timing.member_timeout * QUIET {
            self.in_vain = 0;
        }
        let timeout = self.timeout(timing);
        let older = |at: Option<Timestamp>, span| at.is_some_and(|at| now.since(at) > span);
        if older(symptoms.accepted, timing.check_timeout) {
            Some(UnfinishedReason::Accepted)
        } else if older(symptoms.voted_at, timeout) {
            Some(UnfinishedReason::RemovalVote)
        } else if older(self.isolated_since, timeout) {
            Some(UnfinishedReason::Isolated)
        } else {
            None
        }
    }

    /// Updates the back-off. `symptoms` describes the old view, and `changes_nobody` an empty change.
    pub(crate) fn handle_view_installed(&mut self, symptoms: Symptoms, changes_nobody: bool) {
        if !changes_nobody {
            self.in_vain = 0;
        } else if self.is_held(symptoms) {
            self.in_vain = self.in_vain.saturating_add(1);
        }
        // The new view may not help, so wait the full time before requesting another.
        self.isolated_since = None;
    }

    /// Returns the current wait: R, doubled for each view that did not help.
    fn timeout(&self, timing: &Timing) -> Duration {
        timing.removal_silence() * (1 << self.in_vain.min(DOUBLINGS_MAX))
    }

    /// Whether this member has a removal vote in force, or seems to be the target of one.
    fn is_held(&self, symptoms: Symptoms) -> bool {
        symptoms.voted_at.is_some() || symptoms.isolated_among_many || self.isolated_since.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{at, timing};

    const NOTHING: Symptoms = Symptoms { accepted: None, voted_at: None, isolated_among_many: false };

    /// The first heartbeat, from `start` on, at which a view is due.
    fn due(unfinished: &mut Unfinished, start: u64, symptoms: Symptoms) -> Option<(u64, UnfinishedReason)> {
        let beats = (start..start + 20_000).step_by(50);
        beats.into_iter().find_map(|now| Some((now, unfinished.update(at(now), &timing(), symptoms)?)))
    }

    #[test]
    //= docs/protocol.md#vw-23
    fn unfinished_views_make_another_due() {
        let mut unfinished = Unfinished::default();
        let voted = Symptoms { voted_at: Some(at(1_000)), ..NOTHING };
        assert_eq!(due(&mut unfinished, 1_000, NOTHING), None);
        assert_eq!(due(&mut unfinished, 1_000, voted), Some((2_300, UnfinishedReason::RemovalVote)));
        let accepted = Symptoms { accepted: Some(at(1_000)), ..voted };
        assert_eq!(due(&mut unfinished, 1_000, accepted), Some((1_300, UnfinishedReason::Accepted)));
        let isolated = Symptoms { isolated_among_many: true, ..NOTHING };
        let mut unfinished = Unfinished::default();
        assert_eq!(due(&mut unfinished, 1_000, isolated), Some((2_300, UnfinishedReason::Isolated)));
    }

    #[test]
    //= docs/protocol.md#vw-23
    fn empty_views_are_asked_for_more_rarely() {
        let mut unfinished = Unfinished::default();
        let mut now = 1_000;
        let mut waits = Vec::new();
        for _ in 0..5 {
            let voted = Symptoms { voted_at: Some(at(now)), ..NOTHING };
            let (asked, _) = due(&mut unfinished, now, voted).unwrap();
            waits.push(asked - now);
            unfinished.handle_view_installed(voted, true);
            now = asked;
        }
        assert_eq!(waits, [1_300, 2_550, 5_050, 10_050, 10_050]);
        unfinished.handle_view_installed(NOTHING, false);
        let voted = Symptoms { voted_at: Some(at(now)), ..NOTHING };
        assert_eq!(due(&mut unfinished, now, voted).unwrap().0 - now, 1_300, "that view changed somebody");
    }

    #[test]
    fn patience_ends_with_four_t_without_removal_votes() {
        let mut unfinished = Unfinished::default();
        for (quiet, waits) in [(3_900, 2_550), (4_100, 1_300)] {
            let voted = Symptoms { voted_at: Some(at(1_000)), ..NOTHING };
            unfinished = Unfinished { held_at: at(1_000), ..unfinished };
            unfinished.in_vain = 0;
            unfinished.handle_view_installed(voted, true);
            unfinished.update(at(1_000 + quiet), &timing(), NOTHING);
            let start = 1_000 + quiet;
            let voted = Symptoms { voted_at: Some(at(start)), ..NOTHING };
            assert_eq!(due(&mut unfinished, start, voted).unwrap().0 - start, waits);
        }
    }
}
