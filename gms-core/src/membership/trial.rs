//! Holds a new list's cluster to all its founders until the grace period ends.
//!
//! A founder may be a voter of another cluster, and learn that only when that cluster polls it. It then
//! gives up. But its peers are a majority, and would go on to run each job a second time. So they give up too
//! if any founder is lost, and also if it is silent: it may have died before the poll.
//!
//! So a cluster that loses a founder early never gives a lease, and the next one need not wait for any. That
//! matters when an operator corrects a member timeout of minutes.

use std::time::Duration;

use crate::facts::Facts;
use crate::member::MemberId;
use crate::seeds::founders::ENTRIES_MIN;
use crate::time::Timestamp;
use crate::view::View;

use super::seed_table::SeedTable;

/// The voters of a new list's first view.
#[derive(Debug)]
pub(crate) struct Trial {
    founders: Vec<MemberId>,
    checked_at: Timestamp,
}

impl Trial {
    /// Returns `None` for a later view, and for one that a majority has founded. Its list is then not new.
    pub(crate) fn of(now: Timestamp, view: &View, seeds: &SeedTable) -> Option<Self> {
        // A local cluster may lose a member at once, as in the demo. One of two voters has no majority anyway.
        if !seeds.had_new_list || seeds.is_local || view.seats() < ENTRIES_MIN {
            return None;
        }
        let founders = view.voters_by_seat().map(|voter| Some(voter?.id)).collect::<Option<_>>()?;
        (view.number() == 1).then_some(Self { founders, checked_at: now })
    }

    /// Whether this member must give its cluster up. Call it at least once per heartbeat interval.
    //= docs/protocol.md#st-25
    pub(crate) fn has_failed(&mut self, facts: &Facts, seeds: &SeedTable) -> bool {
        planted!(FoundersGoOnAlone => return false);
        let checked_at = std::mem::replace(&mut self.checked_at, facts.now);
        if checked_at >= facts.startup_grace_ends {
            return false;
        }
        // This process has stood still, so what it hears now may come from a founder that died long ago.
        if facts.now.since(checked_at) > facts.timing().short_silence() {
            return true;
        }
        let is_heard = |id: &MemberId| {
            facts.contacts.get(id).is_some_and(|it| it.silence(facts.now) <= facts.timing().short_silence())
        };
        let is_there = |id: &MemberId| facts.is_me(id) || (facts.view.contains(id) && is_heard(id));
        !self.founders.iter().all(is_there) || seeds.lost_seats(facts.now, &facts.view) > 0
    }
}

/// Returns for how long after its first `view` the loss of the member `me` keeps the cluster from giving leases.
//= docs/protocol.md#st-7
pub(crate) fn provisional_for(
    view: &View,
    grace_period: Duration,
    me: &MemberId,
    seeds: &SeedTable,
) -> Duration {
    let timing = view.timing();
    let is_founder = seeds.had_new_list && view.number() == 1 && view.is_voter(me);
    // One or two voters need each other for a majority, and more do during their trial.
    let is_needed = view.seats() < ENTRIES_MIN || !seeds.is_local;
    let awaits_older_leases = grace_period > timing.removal_silence();
    if !is_founder || !is_needed || awaits_older_leases {
        return Duration::ZERO;
    }
    planted!(LeasesAreStoredLate => return grace_period * 2);
    // The snapshot follows with the next heartbeat. Peers need two more to notice a silent founder, and may
    // stand still for another two.
    grace_period.saturating_sub(timing.reaction_time() * 5)
}
