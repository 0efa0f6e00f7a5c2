//! Who is quiet? The listed members that we don't hear, unless the fault is probably ours.
//!
//! Early warnings and probes give the evidence. Twice it misleads, and then we *distrust* it:
//!
//! - When our own network fails, the peers fall silent one by one. The last one would get all requests.
//!   So a member that hears nobody withdraws its recent warnings.
//! - Voters that were cut off from us report our whole side as silent, until they have heard each member
//!   again. So a member that has just missed the voters checks their reports with probes.

use crate::facts::Facts;
use crate::member::MemberId;
use crate::time::Timestamp;

use super::Hearing;
use super::doubts::{Doubt, Doubts, FAILURES, Sign};
use super::serving::RECENT;

/// The evidence that this member does not believe at present.
#[derive(Debug, Default)]
pub(super) struct Distrust {
    /// When this member last began to hear nobody.
    deaf_since: Timestamp,
    /// Until when it distrusts its own warnings for that.
    warnings_until: Timestamp,
    /// Until when it distrusts the voters' lists of quiet members.
    pub(super) lists_until: Timestamp,
}

impl Distrust {
    /// Distrusts the voters' lists if we miss half of the voters.
    pub(super) fn judge_lists(&mut self, facts: &Facts, hearing: &Hearing<'_>) {
        if !hearing.is_followed {
            return;
        }
        let mut missed = 0;
        let mut late = 0;
        for voter in facts.view.voters() {
            if hearing.misses(facts, &voter.id) {
                missed += 1;
            } else if hearing.late.contains(&voter.id) {
                late += 1;
            }
        }
        if missed * 2 >= facts.view.seats() {
            self.lists_until = facts.now + facts.timing().short_silence();
        } else if (missed + late) * 2 >= facts.view.seats() {
            // The cut may end before they are overdue. Loss looks the same, so this delays a warning less.
            self.lists_until = self.lists_until.max(facts.now + facts.timing().heartbeat_interval);
        }
    }

    /// Distrusts our own warnings if we hear nobody, and no probe shows that our network works.
    pub(super) fn judge_warnings(&mut self, facts: &Facts, hearing: &Hearing<'_>, doubts: &Doubts) {
        let Some(since) = hearing.deaf_since else { return };
        self.deaf_since = since;
        if !doubts.reaches_any_host() {
            // After the healing, each peer needs an interval to be heard. So this outlasts the first answer.
            self.warnings_until = facts.now + facts.timing().short_silence();
        }
    }

    /// Returns the members to show as quiet, sorted.
    //= docs/protocol.md#fd-40
    pub(super) fn quiet(&self, now: Timestamp, hearing: &Hearing<'_>, doubts: &Doubts) -> Vec<MemberId> {
        let quiet = doubts.iter().filter(|(id, doubt)| self.is_quiet(now, hearing, id, doubt));
        quiet.map(|(id, _)| *id).collect()
    }

    fn is_quiet(&self, now: Timestamp, hearing: &Hearing<'_>, id: &MemberId, doubt: &Doubt) -> bool {
        let is_warned = hearing.warned.contains(id);
        match doubt.sign {
            Sign::Unknown => false,
            Sign::Answers if now < doubt.excused_until => false,
            // The doubt may be older than the voters' list, as when we heard nobody during the cut.
            Sign::Answers if now < self.lists_until && !hearing.silent.contains(id) => false,
            // An answer excuses only a new incarnation from heartbeats, unless we get none from anybody.
            Sign::Answers => doubt.is_itself && is_warned && hearing.deaf_since.is_none(),
            Sign::Refuses => true,
            Sign::Silent if doubt.is_held => true,
            // Only a silence that began long before our own deafness has another cause.
            Sign::Silent if now < self.warnings_until => self.deaf_since.since(doubt.since) > RECENT,
            Sign::Silent => is_warned || doubt.failures >= FAILURES,
        }
    }
}
