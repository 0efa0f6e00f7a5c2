//! Copies to the older cluster what only the younger one knows of the scheduled jobs.
//!
//! The older cluster's schedules go on. It takes over the missing ones, runs that happened, and pauses.
//! But the younger cluster may have started from a stale directory. So a pause counts only if an
//! operator ordered it there, and a schedule only if a member there still has its job.

use std::collections::BTreeSet;

use crate::model::crontab::Hold;
use crate::model::job::{Class, RoleMark};
use crate::model::token::Token;
use crate::view::View;
use crate::view::decoded::JobChange;
use crate::wire::Feature;

/// The copying from one cluster.
#[derive(Debug, Default)]
pub(super) struct Schedules {
    /// The jobs and pauses that our view has had. An operator may have undone them since.
    taken: BTreeSet<(String, Option<u64>)>,
    pub(super) ignored_pauses: Vec<String>,
}

impl Schedules {
    /// Returns the changes that the view after `own` needs.
    //= docs/protocol.md#rp-27
    pub(super) fn missing(&mut self, own: &View, other: &View) -> Vec<JobChange> {
        // `planted!` lets a test inject a bug here.
        planted!(ReunionDropsPauses => return Vec::new());
        // A cluster without schedules restores them from its joiners' snapshots.
        if !own.has_own_schedules() || !own.has(Feature::Memos) || !other.has(Feature::Memos) {
            return Vec::new();
        }
        let (token, born_ms) =
            (Token(own.token().0 + 1), other.cluster().birth().unwrap_or(other.epoch) / 1000);
        let (mut changes, mut room) = (Vec::new(), own.room_for_schedules());
        self.ignored_pauses.clear();
        for role in other.scheduled_roles() {
            let Some(mark @ RoleMark { progress: Some(theirs), .. }) = other.job_state(role) else {
                continue;
            };
            let is_held = mark.listing.as_ref().is_some_and(|it| it.hold == Hold::Held);
            let pause = theirs.paused_ms.filter(|at_ms| *at_ms >= born_ms && !is_held);
            let key = (role.to_owned(), pause);
            let next = match own.job_state(role) {
                Some(known @ RoleMark { progress: Some(ours), .. }) => {
                    // An owner may be about to run the very time that the other cluster has finished.
                    let may_advance = own.owner_record(role).is_none() && known.schedule == mark.schedule;
                    let mut next = *ours;
                    if may_advance {
                        next.take_result(theirs);
                        planted!(LaterBeginningWins => if theirs.reach() > ours.reach() {
                            next = *theirs;
                        });
                    }
                    next.take_open_run(theirs);
                    if next != *ours {
                        next = next.renewed(token);
                    }
                    if pause.is_none() || ours.paused_ms.is_some() {
                        self.taken.insert(key);
                    } else if !self.taken.contains(&key) {
                        (next.paused_ms, next.revision) = (pause, token);
                    }
                    if theirs.paused_ms.is_some() && !is_held && pause.or(ours.paused_ms).is_none() {
                        self.ignored_pauses.push(role.into());
                    }
                    (next != *ours).then(|| RoleMark { progress: Some(next), ..known.clone() })
                }
                None if room > 0 && !self.taken.contains(&key) => {
                    room -= 1;
                    Some(RoleMark { progress: Some(theirs.renewed(token)), ..mark.clone() })
                }
                _ => None,
            };
            changes.extend(
                next.map(|mark| JobChange { role: role.into(), state: Some((Class::Schedule, mark)) }),
            );
        }
        changes.retain(JobChange::fits);
        changes
    }
}
