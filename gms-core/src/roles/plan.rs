//! Plans the roles of the next view, and looks only at those that may need a change.
//!
//! Planning a thousand jobs takes milliseconds, on the thread that sends heartbeats. But most views
//! only pass a lock on or record a run, and no other role depends on either. So the plan starts with
//! the roles that were touched since the last one. If it finds anything else to do there, it drops its
//! result and plans all roles.
//!
//! The hard case is a role that changes by time alone, such as one whose owner has fallen silent. The
//! [tracker](super::tracker) marks all roles once per heartbeat interval, and sooner while one is in
//! doubt. Leaving a role out can only delay its change, and never gives it two owners.

use crate::facts::Facts;
use crate::model::roles::scope::{COMPARED_MAX, Scope};
use crate::view::Change;
use crate::view::roles::table::{Move, RoleChange};

use super::assignment::{assign, assign_locks};
use super::jobs::{job_rows, run_rows};
use super::tracker::{Planned, RoleTracker};

/// Adds the roles and job states to `change`. `moves` are the handovers that operators have requested.
/// Pass the result to [`RoleTracker::handle_planned`].
//= docs/protocol.md#ro-1
pub(crate) fn plan(facts: &Facts, change: &mut Change, tracker: &RoleTracker, moves: &[Move]) -> Planned {
    let mut scope = if moves.is_empty() { tracker.scope_of_plan(facts, change) } else { Scope::All };
    let mut is_uneven = tracker.is_uneven();
    if let Some(rows) = plan_named(facts, change, tracker, &scope) {
        let is_small = facts.view.role_count() <= COMPARED_MAX;
        debug_assert!(
            !is_small || matches_full_plan(facts, change, tracker, &rows),
            "{scope:?} gave {rows:?}"
        );
        change.roles = rows;
    } else {
        scope = Scope::All;
        is_uneven = plan_all(facts, change, tracker, moves);
    }
    let proposal = (!change.roles.is_empty()).then(|| (change.digest(), scope));
    Planned { proposal, is_uneven }
}

/// Returns whether the scheduled jobs are spread unevenly.
fn plan_all(facts: &Facts, change: &mut Change, tracker: &RoleTracker, moves: &[Move]) -> bool {
    let assignment = assign(facts, change, tracker, moves);
    change.roles = assignment.changes;
    change.roles.extend(job_rows(facts, change, &tracker.restorer, moves));
    assignment.is_uneven
}

/// Returns the rows for the roles in `scope`, or `None` if all roles must be planned.
fn plan_named(
    facts: &Facts,
    change: &Change,
    tracker: &RoleTracker,
    scope: &Scope,
) -> Option<Vec<RoleChange>> {
    let names = scope.names()?;
    // A frequent job can move to an emptier host only right after a run.
    let may_spread =
        tracker.is_uneven() && names.iter().any(|name| facts.view.remembered_job(name).is_some());
    if may_spread || tracker.restorer.is_restoring() {
        return None;
    }
    let mut rows = assign_locks(facts, change, tracker, scope)?;
    rows.extend(run_rows(facts, change, names)?);
    Some(rows)
}

/// Whether a plan of all roles gives these `rows` too, or differs only because time has passed.
fn matches_full_plan(facts: &Facts, change: &Change, tracker: &RoleTracker, rows: &[RoleChange]) -> bool {
    let full_rows = |mut change: Change| {
        plan_all(facts, &mut change, tracker, &[]);
        change.roles
    };
    let full = full_rows(change.clone());
    // A host may have become steady enough to take a job, which this change has made idle.
    let spreads = full.iter().any(|row| row.to.is_some());
    full == rows || spreads || !full_rows(Change::empty(&facts.view, facts.me.id)).is_empty()
}

#[cfg(test)]
mod tests;
