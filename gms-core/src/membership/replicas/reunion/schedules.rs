//! Copies to this cluster what only another one knows of the scheduled jobs.
//!
//! This cluster's schedules go on. It takes over the missing ones, runs that happened, failure notices and
//! pauses. Nothing records a resume, so a pause may be outdated. It stays all the same: an operator can
//! see a pause and end it, but can't undo a run.

use std::collections::BTreeSet;

use crate::model::roles::crontab::Hold;
use crate::model::roles::job::{Class, JobRecord, Progress};
use crate::model::token::Token;
use crate::view::View;
use crate::view::roles::decoded::JobChange;

/// A part of a job's state that is copied at most once.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Item {
    Schedule,
    Pause { at_ms: u64 },
    Run { slot_ms: u64 },
    Notice { slot_ms: u64, attempt: u32 },
}

/// The copying from one cluster.
#[derive(Debug, Default)]
pub(super) struct CopiedSchedules {
    /// What our view has had, by job. An operator or a hook may have removed it since.
    seen: BTreeSet<(String, Item)>,
}

/// Returns the scheduled jobs that a member of `view` wants. Others may come from a stale directory.
pub(super) fn wanted_in(view: &View) -> impl Iterator<Item = (&str, &JobRecord)> {
    view.scheduled_roles().into_iter().filter_map(|role| Some((role, view.job_record(role)?)))
}

impl CopiedSchedules {
    /// Returns the changes that the view after `own` needs, given the other cluster's `jobs`.
    //= docs/protocol.md#rp-27
    pub(super) fn missing<'a>(
        &mut self,
        own: &View,
        jobs: impl Iterator<Item = (&'a str, &'a JobRecord)>,
    ) -> Vec<JobChange> {
        planted!(ReunionDropsPauses => return Vec::new());
        // A cluster without schedules restores them from its joiners' snapshots.
        if !own.has_own_schedules() {
            return Vec::new();
        }
        let token = Token(own.token().0 + 1);
        let (mut changes, mut room) = (Vec::new(), own.room_for_schedules());
        for (role, record) in jobs {
            let Some(theirs) = &record.progress else { continue };
            let next = match own.job_record(role) {
                Some(known @ JobRecord { progress: Some(ours), .. }) => {
                    self.seen.insert((role.into(), Item::Schedule));
                    let mut next = *ours;
                    // An owner may be about to run the very time that the other cluster has finished.
                    if own.owner_record(role).is_none() && known.schedule == record.schedule {
                        next.take_result(theirs);
                        planted!(LaterBeginningWins => if theirs.reach() > ours.reach() {
                            next = *theirs;
                        });
                    }
                    next.take_open_run(theirs);
                    if next != *ours {
                        next = next.renewed(token);
                    }
                    self.note_seen(role, ours);
                    // A run that has been open here gets its result here.
                    let running =
                        theirs.running.filter(|it| self.is_new(role, Item::Run { slot_ms: it.slot_ms }));
                    next.take_notices(&Progress { running, ..*theirs }, |slot_ms, attempt| {
                        self.is_new(role, Item::Notice { slot_ms, attempt })
                    });
                    next.paused_ms = self.pause(role, ours, record);
                    let progress = Some(Progress { revision: token, ..next });
                    (next != *ours).then(|| JobRecord { progress, ..known.clone() })
                }
                None if room > 0 && self.is_new(role, Item::Schedule) => {
                    room -= 1;
                    Some(JobRecord { progress: Some(theirs.renewed(token)), ..record.clone() })
                }
                _ => None,
            };
            changes.extend(
                next.map(|record| JobChange { role: role.into(), state: Some((Class::Schedule, record)) }),
            );
        }
        changes.retain(JobChange::fits);
        changes
    }

    fn is_new(&self, role: &str, item: Item) -> bool {
        !self.seen.contains(&(role.into(), item))
    }

    fn note_seen(&mut self, role: &str, ours: &Progress) {
        self.seen.extend(ours.running.map(|it| (role.into(), Item::Run { slot_ms: it.slot_ms })));
        for notice in ours.notices.iter().flatten() {
            self.seen
                .insert((role.into(), Item::Notice { slot_ms: notice.slot_ms, attempt: notice.attempt }));
        }
    }

    /// Returns since when the job should be paused.
    fn pause(&mut self, role: &str, ours: &Progress, theirs: &JobRecord) -> Option<u64> {
        // A crontab pauses a line that too few of its hosts have. That is no operator's order.
        let is_held = theirs.listing.is_some_and(|it| it.hold == Hold::Held);
        let (Some(at_ms), false) = (theirs.progress?.paused_ms, is_held) else { return ours.paused_ms };
        if ours.paused_ms.is_some() {
            self.seen.insert((role.into(), Item::Pause { at_ms }));
        }
        if self.is_new(role, Item::Pause { at_ms }) { Some(at_ms) } else { ours.paused_ms }
    }
}
