//! Finds the roles that a view, or a planned change, may affect.
//!
//! Two kinds of change concern only their own role: anything about a lock, and the runs of a job
//! whose owner and candidates stay. These yield names. Any other change may move work between
//! members, or change how they rank, and so yields [`Scope::All`].

use crate::model::roles::scope::{Scope, unmatched};
use crate::view::{Change, View};
use crate::wire::roles::v2;

impl View {
    /// Returns the roles that may differ from the view `old`, which need not be the previous one.
    pub(crate) fn touched_since(&self, old: &Self) -> Scope {
        let has_same_frame = (self.cluster, self.epoch, self.len()) == (old.cluster, old.epoch, old.len())
            && (&self.seeds, &self.timing) == (&old.seeds, &old.timing);
        // Without rows, a full pass costs less than the comparison.
        if !has_same_frame || self.roles.len() == 0 {
            return Scope::All;
        }
        let mut scope = Scope::NONE;
        let records = old.members.apart_from(&self.members).zip(self.members.apart_from(&old.members));
        for (before, after) in records.map(|(before, after)| (&before.member, &after.member)) {
            if before.id != after.id {
                return Scope::All;
            }
            if before.version != after.version {
                scope.merge(&old.requests().touched(before, after));
            }
        }
        let old_rows = old.roles.apart_from(&self.roles);
        let new_rows = self.roles.apart_from(&old.roles);
        let rows = unmatched(old_rows, new_rows, |one, other| one.name < other.name);
        for (view, rows) in [old, self].into_iter().zip(rows) {
            for row in rows {
                let (role, stands_alone) = if v2::is_job_row(&row.name) {
                    let (job, _) = v2::split_job_row(&row.name);
                    (job, self.differs_only_in_runs(old, job))
                } else {
                    (row.name.as_str(), view.is_lock(&row.name))
                };
                if !stands_alone {
                    return Scope::All;
                }
                scope.add(role);
            }
        }
        scope
    }

    /// Returns the roles that the members and records of `change` may affect.
    pub(crate) fn touched_by(&self, change: &Change) -> Scope {
        if !change.joined.is_empty() || change.removed().next().is_some() || change.seeds.is_some() {
            return Scope::All;
        }
        let mut scope = Scope::NONE;
        for record in &change.updated {
            let Some(old) = self.member(&record.id) else { return Scope::All };
            scope.merge(&self.requests().touched(old, record));
        }
        scope
    }

    fn differs_only_in_runs(&self, old: &Self, job: &str) -> bool {
        let (Some(before), Some(after)) = (old.remembered_job(job), self.remembered_job(job)) else {
            return false;
        };
        let job_records = before.record.as_ref().zip(after.record.as_ref());
        before.class == after.class
            && job_records.is_some_and(|(before, after)| before.differs_only_in_runs(after))
    }
}
