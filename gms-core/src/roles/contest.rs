//! Compares the candidates for one role: whose schedule holds, who is eligible, and who may preempt.

use std::collections::BTreeMap;

use crate::member::{Member, MemberId};
use crate::view::View;
use crate::wire::WireVersion;

use super::candidacy::Candidacy;
use super::marks;
use super::table::Role;
use super::wishes::cover;

/// Why a candidate's schedule, or its lack of one, keeps it waiting.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ScheduleConflict {
    /// Other candidates came first with another schedule.
    #[error(
        "the role has {} in this cluster, but this candidate has {}: use the same, or stop the others",
        describe(there.as_deref()),
        describe(asked.as_deref())
    )]
    #[non_exhaustive]
    Differs {
        /// The candidate's schedule.
        asked: Option<String>,
        /// The schedule in force.
        there: Option<String>,
    },
    /// The cluster uses wire version 1, because of the member with this name.
    #[error("schedules need wire version 2, but {0} speaks only version 1: upgrade it, or lift its limit")]
    OldMember(String),
    /// The view has no room for another schedule.
    #[error("a cluster has at most 1024 schedules: forget some that nobody runs")]
    TooMany,
}

fn describe(schedule: Option<&str>) -> String {
    schedule.map_or_else(|| "no schedule".to_owned(), |schedule| format!("the schedule {schedule:?}"))
}

/// All who ask for one role as a job, and not as a lock or a shard.
pub(super) struct Contest {
    /// Oldest member first.
    candidates: Vec<(MemberId, Candidacy)>,
    /// The schedule in force.
    pub(super) schedule: Option<String>,
    has_room: bool,
}

impl Contest {
    /// The contest among `records`, which may be those of the view after `view`.
    pub(super) fn of<'a>(view: &View, records: impl Iterator<Item = &'a Member>, role: &str) -> Self {
        Self::new(view, records, role, marks::candidacies_at)
    }

    /// The contests in which somebody says more than a bare wish. It reads each record once.
    pub(super) fn all<'a>(view: &View, records: &[&'a Member]) -> BTreeMap<&'a str, Self> {
        let mut said: BTreeMap<&str, BTreeMap<MemberId, Vec<Candidacy>>> = BTreeMap::new();
        for record in records {
            for (role, candidacy) in marks::candidacies(record) {
                said.entry(role).or_default().entry(record.id).or_default().extend(candidacy);
            }
        }
        let contests = said.into_iter().map(|(role, mut said)| {
            let read = |m: &Member, _| said.remove(&m.id).unwrap_or_else(|| vec![Candidacy::default()]);
            (role, Self::new(view, records.iter().copied(), role, read))
        });
        contests.collect()
    }

    //= docs/protocol.md#sc-7
    fn new<'a>(
        view: &View,
        records: impl Iterator<Item = &'a Member>,
        role: &str,
        mut read: impl FnMut(&Member, usize) -> Vec<Candidacy>,
    ) -> Self {
        let mut candidates = Vec::new();
        for (record, place) in records.filter_map(|m| Some((m, marks::job_place(m, role)?))) {
            candidates.extend(read(record, place).into_iter().map(|said| (record.id, said)));
        }
        let (marked, owner) =
            (view.role_mark(role).map(|mark| mark.schedule), view.role(role).and_then(Role::member));
        // Unfit candidates count, or a failed health check could turn a nightly job into a loop.
        let leading = candidates
            .iter()
            .min_by_key(|(id, said)| (marked.as_ref() != Some(&said.schedule), owner != Some(*id)));
        let schedule = leading.and_then(|(_, said)| said.schedule.clone());
        let has_room = schedule.is_none() || marked.flatten().is_some() || view.room_for_schedules() > 0;
        Self { candidates, schedule, has_room }
    }

    /// The priority of the member's best eligible candidate.
    pub(super) fn priority(&self, member: &Member, role: &str) -> Option<i32> {
        if marks::job_place(member, role).is_none() {
            // A lock on a job's name runs no schedule, and only keeps the job waiting.
            return Some(0);
        }
        self.eligible().filter(|(id, _)| *id == member.id).map(|(_, said)| said.priority).max()
    }

    /// The members that may take the role from `owner`, with their priorities. The owner is among them if it has a better client.
    //= docs/protocol.md#ro-14
    pub(super) fn challengers(&self, owner: MemberId) -> impl DoubleEndedIterator<Item = (MemberId, i32)> {
        let holder = self.candidates.iter().find(|(id, _)| *id == owner);
        let to_beat = holder.map_or(i32::MAX, |(_, said)| said.priority);
        let better = self.eligible().filter(move |(_, said)| said.preempts && said.priority > to_beat);
        better.map(|(id, said)| (*id, said.priority))
    }

    fn eligible(&self) -> impl DoubleEndedIterator<Item = &(MemberId, Candidacy)> {
        self.candidates.iter().filter(|(_, said)| self.has_room && said.is_eligible(self.schedule.as_deref()))
    }
}

impl View {
    /// All who ask for a role, including those that [can't get it now](Self::candidates).
    ///
    /// A member lists up to eight of its clients. The owner lists the one with the turn first.
    pub fn candidacies(&self, role: &str) -> Vec<(&Member, Candidacy)> {
        let asking = self.records().filter_map(|m| Some((m, cover(m, role)?.0)));
        asking
            .flat_map(|(m, place)| marks::candidacies_at(m, place).into_iter().map(move |said| (m, said)))
            .collect()
    }

    /// Why a candidate with this schedule, or without one, can't get the role.
    pub fn schedule_conflict(&self, role: &str, schedule: Option<&str>) -> Option<ScheduleConflict> {
        if self.wire_version() < WireVersion::V2 {
            let old = schedule.and_then(|_| self.records().find(|m| m.wire.newest < WireVersion::V2))?;
            return Some(ScheduleConflict::OldMember(old.name.clone()));
        }
        // Members ask this for each of their schedules in each view, so the usual answer reads no record.
        if self.role_mark(role).is_some_and(|mark| mark.schedule.as_deref() == schedule) {
            return None;
        }
        let contest = Contest::of(self, self.records(), role);
        if !contest.candidates.is_empty() && contest.schedule.as_deref() != schedule {
            let asked = schedule.map(str::to_owned);
            return Some(ScheduleConflict::Differs { asked, there: contest.schedule });
        }
        (!contest.has_room).then_some(ScheduleConflict::TooMany)
    }

    pub(crate) fn schedule_in_force(&self, role: &str) -> Option<String> {
        Contest::of(self, self.records(), role).schedule
    }
}
