//! Backs off from suspecting a member that keeps turning out to be alive.
//!
//! A suspect is *cleared* when it passes the coordinator's final check. If only our link to it is
//! broken, we would suspect it again after every member timeout (T). So each repeated clearing of
//! a member that we still don't hear doubles our timeout for it, up to 8 T.
//!
//! One packet over a bad link must not undo the backoff. The timeout returns to T only after we
//! have heard the member steadily for T.

use std::time::Duration;

use crate::config::Timing;
use crate::facts::Facts;
use crate::facts::contacts::{Contact, Record};
use crate::health::peers::{Clearing, Peers};
use crate::member::MemberId;
use crate::time::Timestamp;

/// Limits the timeout to 8 T.
const DOUBLINGS_MAX: u32 = 3;

impl Clearing {
    /// Takes back the last doubling, because the member has answered directly. It stays doubtful.
    pub(super) const fn undo_doubling(&mut self) {
        if self.times > 1 {
            self.times -= 1;
        }
    }
}

impl Peers {
    /// Returns when the member's silence starts: at its last contact or its last clearing.
    //= docs/protocol.md#fd-12
    pub(super) fn watched_since(&self, record: &Record) -> Timestamp {
        let cleared = self.of(&record.id()).clearing.as_ref().map_or(Timestamp::ZERO, |c| c.at);
        record.last_contact().max(cleared)
    }

    /// Returns how long the member may be silent before it is checked.
    //= docs/protocol.md#fd-12
    pub(super) fn timeout(&self, id: &MemberId, timing: &Timing) -> Duration {
        let clearing = self.of(id).clearing.as_ref();
        planted!(ClearedIsForgotten => if clearing.is_some() { return Duration::MAX; });
        let times = clearing.map_or_default(|c| c.times);
        timing.member_timeout * (1 << times.saturating_sub(1).min(DOUBLINGS_MAX))
    }

    /// Returns when the member's silence justifies a final check without an accusation.
    pub(super) fn final_check_due(&self, record: &Record, timing: &Timing) -> Timestamp {
        self.watched_since(record) + self.timeout(&record.id(), timing)
    }

    /// Whether the member was cleared while we did not hear it, and is not yet heard steadily.
    pub(super) fn is_doubtful(&self, id: &MemberId) -> bool {
        self.of(id).clearing.as_ref().is_some_and(|c| c.times > 0)
    }

    /// Records that a member was cleared, and backs off unless it is `heard` here too.
    //= docs/protocol.md#fd-2
    pub(super) fn clear(&mut self, id: MemberId, now: Timestamp, heard: bool) {
        let new = Clearing { at: now, times: 0, contact: None, is_degraded: false };
        let clearing = self.of_mut(id).clearing.get_or_insert(new);
        clearing.at = now;
        if !heard {
            clearing.times = clearing.times.saturating_add(1);
            clearing.contact = None;
        }
    }

    /// Ends the backoff once the sender has been heard steadily for T.
    ///
    /// Returns `Some` if the clearing was dropped, with whether the link was reported as degraded.
    pub(super) fn handle_contact(&mut self, facts: &Facts, contact: &Contact) -> Option<bool> {
        let entry = &mut self.known(&contact.from)?.clearing;
        let clearing = entry.as_mut()?;
        let timing = facts.timing();
        let gap_max = timing.short_silence();
        // When a host returns, another member's word can overtake the host's own answer. That clearing
        // says nothing about our link, so its doubling is taken back.
        if clearing.contact.is_none() && contact.at.since(clearing.at) <= gap_max {
            clearing.undo_doubling();
        }
        let start = match clearing.contact {
            Some((start, end)) if contact.at.since(end) <= gap_max => start,
            _ => contact.at,
        };
        clearing.contact = Some((start, contact.at));
        if clearing.times > 0 && contact.at.since(start) < timing.member_timeout {
            return None;
        }
        entry.take().map(|clearing| clearing.is_degraded)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::testing::Fixture;
    use crate::testing::id;

    #[test]
    fn only_steady_heartbeats_end_the_backoff() {
        for (gap, is_doubtful) in [(600, true), (400, false)] {
            let (mut test, mut peers) = (Fixture::new(5, 0), Peers::default());
            let now = test.now;
            peers.clear(id(3), now, false);
            for _ in 0..4 {
                test.pass(gap, &[1, 2, 4]);
                let contact = test.hears(3);
                peers.handle_contact(&test, &contact);
            }
            assert_eq!(peers.is_doubtful(&id(3)), is_doubtful);
        }
    }
}
