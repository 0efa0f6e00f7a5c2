//! Telling locks from jobs. A lock can change hands a thousand times a second, which no log wants to show.

use crate::member::Member;
use crate::view::View;

use super::marks::Kind;

impl View {
    /// Whether the owner of this role holds it as a lock. Without an owner, whether a member waits
    /// for it as a lock.
    pub fn is_lock(&self, role: &str) -> bool {
        let locks = |record: &Member| Kind::of(record, role).is_lock;
        self.owner_record(role).map_or_else(|| self.records().any(locks), locks)
    }
}

/// Whether `next` directly follows `view`, and is only about locks.
//= docs/protocol.md#ro-11
#[cfg(feature = "runtime")]
pub(crate) fn only_locks_differ(view: &View, next: &View) -> bool {
    use super::{Role, RoleWish, marks};

    fn jobs(record: &Member) -> impl Iterator<Item = (&RoleWish, Kind)> {
        let wishes = record.roles.iter().enumerate().map(|(place, wish)| (wish, Kind::at(record, place)));
        wishes.filter(|(_, kind)| !kind.is_lock)
    }
    let has_locks = |record: &Member| jobs(record).count() < record.roles.len();
    let is_about_locks = |(old, new): (&Member, &Member)| {
        (has_locks(old) || has_locks(new))
            && (&old.seat, &old.tags, old.drains) == (&new.seat, &new.tags, new.drains)
            && old.wire.newest == new.wire.newest
            && jobs(old).eq(jobs(new))
            && marks::notes_on_jobs(old).eq(marks::notes_on_jobs(new))
    };
    let keeps_jobs = |one: &View, other: &View| {
        let is_kept = |role: &Role| other.role(&role.name) == Some(role);
        one.roles().iter().all(|role| is_kept(role) || one.is_lock(&role.name))
    };
    let mut updated =
        view.records().zip(next.records()).filter(|(old, new)| old.version != new.version).peekable();
    view.id().next() == next.id()
        && view.records().map(|m| m.id).eq(next.records().map(|m| m.id))
        && (view.seeds(), view.coordinator().id) == (next.seeds(), next.coordinator().id)
        && (updated.peek().is_some() || view.roles() != next.roles())
        && view.mark_rows() == next.mark_rows()
        && updated.all(is_about_locks)
        && keeps_jobs(view, next)
        && keeps_jobs(next, view)
}
