//! Compares the candidates for one role: whose schedule applies, who is eligible, and who may
//! preempt.
//!
//! A *role* is named work that one member owns at a time. A *candidate* is a program that offers to
//! do it: a member's own application, or a client of that member.
//!
//! Candidates may disagree on a job's schedule, for example during a deployment. One schedule is in
//! force, normally the last owner's for as long as any candidate has it. A candidate is eligible if
//! it has that schedule and does not report itself unfit. Eligible candidates rank by [`Merit`].
//!
//! Unfit candidates keep their schedule in force only for a while. Otherwise a broken host could
//! keep the job from ever running.

use std::collections::BTreeSet;

use crate::member::{Member, MemberId};
use crate::model::roles::candidacy::{Candidacy, Trouble};
use crate::model::roles::refusals::ScheduleConflict;
use crate::model::roles::request::shard_of;
use crate::model::roles::scope::Scope;
use crate::model::small_map::SmallMap;
use crate::view::View;
use crate::view::roles::requests::RequestTable;
use crate::view::roles::table::RoleRow;

/// For this many member timeouts, unfit candidates keep their schedule in force on a role without
/// an owner.
const UNFIT_HOLDS_FOR: u32 = 12;

/// How good a candidate is. The largest wins, field by field.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Merit {
    /// A host without the program would fail a scheduled run. It stays eligible, so that the failure
    /// is recorded and notified if no host has the program.
    //= docs/protocol.md#ro-14
    has_program: bool,
    /// A scheduled program on a host with a wrong clock would name and expire its files by that
    /// clock.
    //= docs/protocol.md#sc-13
    has_right_clock: bool,
    priority: i32,
}

impl Merit {
    /// The merit of a candidate without options.
    pub(super) const PLAIN: Self = Self { has_program: true, has_right_clock: true, priority: 0 };
}

/// All candidates that request one role as a job, and not as a lock or a shard.
pub(super) struct Ranking<'a> {
    /// Oldest member first.
    candidates: Vec<(MemberId, &'a Candidacy)>,
    /// The schedule in force.
    pub(super) schedule: Option<&'a str>,
    /// Whether the view has room to store that schedule.
    has_room: bool,
    wrong_clocks: Vec<MemberId>,
    /// The members that may take the job to deliver its notices. Empty unless one waits.
    notifiers: Vec<MemberId>,
}

impl<'a> Ranking<'a> {
    pub(super) fn in_view(view: &'a View, role: &str) -> Self {
        Self::of(view, view.records(), view.requests(), role, None)
    }

    /// Ranks the candidates in the members' `records`, which may belong to the view after `view`.
    /// Only the proposer of that view passes `now_ms`.
    //= docs/protocol.md#sc-7
    pub(super) fn of<'m>(
        view: &View,
        records: impl Iterator<Item = &'m Member>,
        requests: &'a RequestTable,
        role: &str,
        now_ms: Option<u64>,
    ) -> Self {
        let (mut candidates, mut drained, mut wrong_clocks) = (Vec::new(), Vec::new(), Vec::new());
        let remembered = view.job_record(role).map(|job_record| &job_record.schedule);
        let has_notice = view.has_waiting_notice(role);
        let mut notifiers = Vec::new();
        for (record, index) in records.filter_map(|m| Some((m, m.job_index(role)?))) {
            candidates.extend(requests.of(&record.id).candidates(index).iter().map(|it| (record.id, it)));
            drained.extend(record.drains.then_some(record.id));
            wrong_clocks.extend(record.clock_error_ms().map(|_| record.id));
            notifiers.extend((has_notice && !record.is_damped()).then_some(record.id));
        }
        let owner = view.role(role).and_then(RoleRow::member);
        let is_counted = remembered.is_some_and(Option::is_some);
        let fits = is_counted
            || candidates.iter().all(|(_, candidacy)| candidacy.schedule.is_none())
            || view.room_for_schedules() > 0;
        // Unfit candidates count for a while, or a health check that flaps would change the
        // schedule each time.
        let timeout_ms = (view.timing().member_timeout * UNFIT_HOLDS_FOR).as_millis() as u64;
        let has_waited = |since_ms: u64| now_ms.is_some_and(|now_ms| now_ms.abs_diff(since_ms) >= timeout_ms);
        let is_stuck =
            owner.is_none() && view.job_record(role).is_none_or(|job_record| has_waited(job_record.since_ms));
        // The leading candidate sets the schedule; `false` sorts first. One without a schedule
        // would run a nightly job in a loop, so it comes last if the view can store a schedule.
        let leading = candidates.iter().min_by_key(|(id, candidacy)| {
            let is_new = remembered != Some(&candidacy.schedule);
            let gives_way = is_stuck && candidacy.report.unfit.is_some();
            (
                fits && candidacy.schedule.is_none(),
                drained.contains(id),
                gives_way,
                is_new,
                owner != Some(*id),
            )
        });
        let schedule = leading.and_then(|(_, candidacy)| candidacy.schedule.as_deref());
        let has_room = fits || schedule.is_none();
        Self { candidates, schedule, has_room, wrong_clocks, notifiers }
    }

    /// Ranks the candidates of each role in `scope` for which some candidate has options or a report.
    pub(super) fn all(
        view: &View,
        records: &[&'a Member],
        requests: &'a RequestTable,
        scope: &'a Scope,
        now_ms: u64,
    ) -> SmallMap<&'a str, Self> {
        let is_described = |record: &Member, role: &str| {
            let details =
                record.job_index(role).and_then(|index| requests.of(&record.id).details().get(&index));
            details.is_some_and(|it| it.candidates.is_some())
        };
        let roles: BTreeSet<&str> = if let Some(names) = scope.names() {
            names
                .iter()
                .map(String::as_str)
                .filter(|role| records.iter().any(|m| is_described(m, role)))
                .collect()
        } else {
            let all = records.iter().flat_map(|m| requests.named(m));
            all.filter(|(.., it)| it.candidates.is_some()).map(|(_, role, _)| role).collect()
        };
        roles
            .into_iter()
            .map(|role| (role, Self::of(view, records.iter().copied(), requests, role, Some(now_ms))))
            .collect()
    }

    /// The merit of the member's best eligible candidate.
    pub(super) fn priority(&self, member: &Member, role: &str) -> Option<Merit> {
        if member.job_index(role).is_none() {
            // This member requests the name as a lock or shard, so schedules don't apply to it.
            return Some(Merit::PLAIN);
        }
        self.eligible().filter(|(id, _)| *id == member.id).map(|it| self.merit(it)).max()
    }

    /// Returns the members that may take the role from `owner`, with their merits. The owner is
    /// among them if another of its client programs is a better candidate.
    //= docs/protocol.md#ro-14
    pub(super) fn challengers(&self, owner: MemberId) -> impl DoubleEndedIterator<Item = (MemberId, Merit)> {
        let incumbent = self.candidates.iter().find(|(id, _)| *id == owner);
        let to_beat = incumbent.map_or(Merit { priority: i32::MAX, ..Merit::PLAIN }, |it| self.merit(it));
        let lacks_schedule =
            self.schedule.is_some() && incumbent.is_some_and(|(_, candidacy)| candidacy.schedule.is_none());
        let lacks_hook = incumbent.is_some_and(|(_, candidacy)| !candidacy.report.findings.has_hook);
        self.eligible().filter_map(move |candidate| {
            let ((id, candidacy), merit) = (candidate, self.merit(candidate));
            let has_better_host = !candidacy.report.failing
                && (merit.has_program, merit.has_right_clock)
                    > (to_beat.has_program, to_beat.has_right_clock);
            //= docs/protocol.md#sc-11
            let can_notify = candidacy.has_working_hook() && merit.has_right_clock >= to_beat.has_right_clock;
            let must_notify = lacks_hook && can_notify && self.notifiers.contains(id);
            let preempts = candidacy.preempts && merit > to_beat;
            (lacks_schedule || has_better_host || must_notify || preempts).then_some((*id, merit))
        })
    }

    fn merit(&self, (id, candidacy): &(MemberId, &Candidacy)) -> Merit {
        Merit {
            has_program: self.schedule.is_none() || !candidacy.report.findings.has(Trouble::NoProgram),
            has_right_clock: self.schedule.is_none() || !self.wrong_clocks.contains(id),
            priority: candidacy.priority,
        }
    }

    fn eligible(&self) -> impl DoubleEndedIterator<Item = &(MemberId, &'a Candidacy)> {
        self.candidates.iter().filter(|(_, candidacy)| self.has_room && candidacy.is_eligible(self.schedule))
    }
}

impl View {
    /// Returns the members that would take a role now. [`View::candidacies`] also lists those that
    /// are unfit.
    pub fn candidates<'a>(&'a self, role: &'a str) -> impl Iterator<Item = &'a Member> {
        let count = shard_of(role).and_then(|(group, _)| self.shard_count(group));
        let ranking = Ranking::in_view(self, role);
        self.records().filter(move |m| m.suits(role, count) && ranking.priority(m, role).is_some())
    }

    /// Returns all members that ask for a role, including those that [can't get it
    /// now](Self::candidates).
    ///
    /// A member lists up to eight of its clients. The owner lists the one that has the role first.
    pub fn candidacies(&self, role: &str) -> Vec<(&Member, Candidacy)> {
        let requesting = self.records().filter_map(|m| Some((m, m.cover(role)?.0)));
        requesting
            .flat_map(|(m, index)| {
                self.requests()
                    .of(&m.id)
                    .candidates(index)
                    .iter()
                    .map(move |candidacy| (m, candidacy.clone()))
            })
            .collect()
    }

    /// Returns why a candidate with this schedule, or without one, can't get the role.
    pub fn schedule_conflict(&self, role: &str, schedule: Option<&str>) -> Option<ScheduleConflict> {
        // Members call this for each of their schedules in each view, so the usual case reads no
        // record.
        if schedule.is_some()
            && self.job_record(role).is_some_and(|job_record| job_record.schedule.as_deref() == schedule)
        {
            return None;
        }
        let ranking = Ranking::in_view(self, role);
        if !ranking.candidates.is_empty() && ranking.schedule != schedule {
            let asked = schedule.map(str::to_owned);
            return Some(ScheduleConflict::Differs { asked, there: ranking.schedule.map(str::to_owned) });
        }
        (!ranking.has_room).then_some(ScheduleConflict::TooMany)
    }

    /// Whether the job has a failure that no hook has reported.
    pub(crate) fn has_waiting_notice(&self, role: &str) -> bool {
        let progress = self.job_record(role).and_then(|job_record| job_record.progress.as_ref());
        progress.is_some_and(|it| it.notices[0].is_some())
    }

    pub(crate) fn schedule_in_force(&self, role: &str) -> Option<String> {
        Ranking::in_view(self, role).schedule.map(str::to_owned)
    }
}
