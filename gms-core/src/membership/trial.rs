//! Holds a new list's cluster to all its founders until the grace period ends.
//!
//! A founder may be a voter of another cluster, and learn that only when that cluster polls it. It then
//! gives up. But its peers are a majority, and would go on to run each job a second time. So they give up too
//! if any founder is lost, and also if it is silent: it may have died before the poll.

use crate::facts::Facts;
use crate::member::MemberId;
use crate::seeds::founders::ENTRIES_MIN;
use crate::view::View;

use super::seed_table::SeedTable;

/// The voters of a new list's first view.
#[derive(Debug)]
pub(crate) struct Trial {
    founders: Vec<MemberId>,
}

impl Trial {
    /// Returns `None` for a later view, and for one that a majority has founded. Its list is then not new.
    pub(crate) fn of(view: &View, seeds: &SeedTable) -> Option<Self> {
        // A local cluster may lose a member at once, as in the demo. One of two voters has no majority anyway.
        if !seeds.had_new_list || seeds.is_local || view.seats() < ENTRIES_MIN {
            return None;
        }
        let founders = view.voters_by_seat().map(|voter| Some(voter?.id)).collect::<Option<_>>()?;
        (view.number() == 1).then_some(Self { founders })
    }

    /// Whether this member must give its cluster up.
    //= docs/protocol.md#st-25
    pub(crate) fn has_failed(&self, facts: &Facts, seeds: &SeedTable) -> bool {
        planted!(FoundersGoOnAlone => return false);
        if facts.now >= facts.startup_grace_ends {
            return false;
        }
        let is_heard = |id: &MemberId| {
            facts.contacts.get(id).is_some_and(|it| it.silence(facts.now) <= facts.timing().short_silence())
        };
        let is_there = |id: &MemberId| facts.is_me(id) || (facts.view.contains(id) && is_heard(id));
        !self.founders.iter().all(is_there) || seeds.lost_seats(facts.now, &facts.view) > 0
    }
}
