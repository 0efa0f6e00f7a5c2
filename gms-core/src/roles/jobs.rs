//! Computes the state of each job in the next view.
//!
//! A new owner must know which runs have finished, so the view keeps a [`JobRecord`] for each job.
//! Members can't write it. They put *entries* and operators' *orders* into their own records in the
//! view. The proposer applies them in the view change that also assigns the roles, so a takeover
//! needs no further view.
//!
//! The hard case is a result that arrives with or after the end of its owner's turn (term of
//! ownership). It is applied first, or the next owner would repeat a finished run.
//!
//! A job is a *role*, a name that one member owns at a time, and its *candidates* are the programs
//! that request it. A *slot* is the scheduled time of one run. A `Token` numbers a view, and also
//! identifies the turns that start in it.

mod commands;
mod standbys;

use std::collections::{BTreeMap, BTreeSet};

use crate::facts::Facts;
use crate::member::{Member, MemberId, is_name};
use crate::model::roles::crontab::{CRONTAB_PREFIX, Hold};
use crate::model::roles::job::{Cause, Class, JobRecord, JobUpdate, Progress, Terms};
use crate::model::roles::request::ROLES_MAX;
use crate::model::small_map::SmallMap;
use crate::model::token::Token;
use crate::view::roles::decoded::{JobChange, SCHEDULES_MAX};
use crate::view::roles::requests::RequestTable;
use crate::view::roles::table::{Move, Owner, RoleChange};
use crate::view::{Change, View};

use super::crontabs::{self, Edits, Yield};
use super::ranking::Ranking;
use super::restore::Restorer;

/// Most jobs without a schedule that are remembered after their last candidate has gone.
const ORPHANS_MAX: usize = 256;

/// What a change and its records say about one role.
#[derive(Default)]
struct JobInputs<'a> {
    change: Option<&'a RoleChange>,
    updates: SmallMap<MemberId, JobUpdate>,
    /// The members that stop asking for it.
    quitters: Vec<MemberId>,
    /// For a service that is restored from the previous cluster: whether it had a standby there.
    inherited: Option<bool>,
    /// Whether it has two hosts, and the view does not record that yet.
    gains_standby: bool,
}

/// Returns the rows that `change` needs to update the jobs and their durability setting ("terms").
/// Assign its roles first.
pub(crate) fn job_rows(
    facts: &Facts,
    change: &Change,
    restorer: &Restorer,
    moves: &[Move],
) -> Vec<RoleChange> {
    let view = &facts.view;
    let restored = restorer.restored(facts, next_token(view), facts.schedules_start_ms());
    let services = if restored.is_some() { restorer.services(view) } else { Vec::new() };
    let (mut jobs, mut terms) = (update_jobs(facts, change, moves, &services), view.terms());
    if let Some((restored, inherited)) = restored {
        // The sort is stable, so an inherited crontab takes the place of a new one.
        jobs.splice(..0, restorer.crontabs());
        jobs.sort_by(|one, other| one.role.cmp(&other.role));
        jobs.dedup_by(|one, other| one.role == other.role);
        jobs = within_limits(view, jobs);
        jobs.retain(|job| restored.iter().all(|other| other.role != job.role));
        jobs.extend(restored);
        terms = Some(inherited);
    }
    encode(view, change, &jobs, terms)
}

/// Like [`job_rows`], but only for these `names`, and for a change that assigns no job. Returns `None`
/// if more than runs would change, because a crontab's other jobs may then follow.
pub(super) fn run_rows(facts: &Facts, change: &Change, names: &BTreeSet<String>) -> Option<Vec<RoleChange>> {
    let view = &facts.view;
    let requests = &view.requests_after(change);
    let mut all: BTreeMap<&str, JobInputs<'_>> = BTreeMap::new();
    for role in names.iter().filter(|role| view.remembered_job(role).is_some()) {
        for (member, update) in requests.updates_of(role) {
            all.entry(role).or_default().updates.insert(member, *update);
        }
    }
    let jobs =
        if all.is_empty() { Vec::new() } else { NextJobs::new(facts, change, requests, &[]).changes(&all) };
    let changes_only_runs = |job: &JobChange| {
        let (Some(old), Some((class, job_record))) = (view.remembered_job(&job.role), &job.state) else {
            return false;
        };
        // The end of a pause also ends a crontab's hold.
        let is_free = job_record.listing.is_none_or(|listing| listing.hold == Hold::Free);
        is_free
            && old.class == *class
            && old.record.as_ref().is_some_and(|old| old.differs_only_in_runs(job_record))
    };
    jobs.iter().all(changes_only_runs).then(|| encode(view, change, &within_limits(view, jobs), view.terms()))
}

/// Returns the rows for `jobs`, and for the durability setting if `change` alters `terms`.
fn encode(view: &View, change: &Change, jobs: &[JobChange], terms: Option<Terms>) -> Vec<RoleChange> {
    let mut rows = view.job_rows(jobs);
    let is_schedule = |job: &JobChange| matches!(job.state, Some((Class::Schedule, _)));
    if terms.is_some() || jobs.iter().any(is_schedule) || view.has_own_schedules() {
        let new = view.terms_after(change, terms.unwrap_or_default(), next_token(view));
        rows.extend(if view.terms() == Some(new) { Vec::new() } else { view.terms_rows(new) });
    }
    rows
}

fn next_token(view: &View) -> Token {
    Token(view.token().0.saturating_add(1))
}

//= docs/protocol.md#ro-15
fn update_jobs(facts: &Facts, change: &Change, moves: &[Move], inherited: &[(&str, bool)]) -> Vec<JobChange> {
    let view = &facts.view;
    let requests = &view.requests_after(change);
    // Not a `SmallMap`, because a peer's record may hold any number of updates.
    let mut all: BTreeMap<&str, JobInputs<'_>> = BTreeMap::new();
    for role in &change.roles {
        all.entry(&role.role).or_default().change = Some(role);
    }
    for (role, had_standby) in inherited {
        all.entry(role).or_default().inherited = Some(*had_standby);
    }
    for old in view.records() {
        let new = view.member_after(change, &old.id);
        // A departing member may have sent its last result.
        let newest = if new.is_some() { requests } else { view.requests() };
        for (role, update) in newest.of(&old.id).updates() {
            all.entry(role).or_default().updates.insert(old.id, *update);
        }
        if new.is_none_or(|new| new.version != old.version) {
            let quit = old.jobs().filter(|role| new.is_none_or(|new| new.job_index(role).is_none()));
            quit.for_each(|role| all.entry(role).or_default().quitters.push(old.id));
        }
    }
    let mut next = NextJobs::new(facts, change, requests, moves);
    for role in next.new_standbys() {
        all.entry(role).or_default().gains_standby = true;
    }
    within_limits(view, crontabs::follow(facts, change, next_token(view), next.changes(&all)))
}

fn clock_ms(facts: &Facts) -> u64 {
    facts.schedule_clock_ms()
}

/// The inputs from which the next view's job records follow.
struct NextJobs<'a> {
    facts: &'a Facts,
    change: &'a Change,
    records: Vec<&'a Member>,
    /// The members that ask for any role after the change. Unlike `records`, this includes joiners.
    hosts: Vec<&'a Member>,
    requests: &'a RequestTable,
    moves: &'a [Move],
    edits: Edits<'a>,
}

impl<'a> NextJobs<'a> {
    fn new(facts: &'a Facts, change: &'a Change, requests: &'a RequestTable, moves: &'a [Move]) -> Self {
        let view = &facts.view;
        let records: Vec<&Member> = view.records().filter_map(|m| view.member_after(change, &m.id)).collect();
        let joiners = change.joined.iter().map(|m| &**m);
        let hosts = records.iter().copied().chain(joiners).filter(|m| !m.roles.is_empty()).collect();
        Self { facts, change, records, hosts, requests, moves, edits: Edits::new(view) }
    }

    /// Returns the new state of each job that these inputs change, sorted by name.
    fn changes(&mut self, all: &BTreeMap<&'a str, JobInputs<'_>>) -> Vec<JobChange> {
        let mut changes = Vec::new();
        for (role, inputs) in all.iter().filter(|(role, _)| is_name(role)) {
            let state = self.state(role, inputs);
            let old = self.facts.view.remembered_job(role).map(|job| (job.class, job.record.as_ref()));
            if old != state.as_ref().map(|(class, job_record)| (*class, Some(job_record))) {
                self.edits.note(role, state.as_ref().and_then(|(_, job_record)| job_record.progress));
                changes.push(JobChange { role: (*role).to_owned(), state });
            }
        }
        changes
    }

    /// The state of a job after the change, if the view is to remember it.
    fn state(&self, role: &str, inputs: &JobInputs<'_>) -> Option<(Class, JobRecord)> {
        let view = &self.facts.view;
        let is_job = |record: &&Member| record.job_index(role).is_some();
        let is_wanted = self.records.iter().any(is_job);
        let is_orphaned = !is_wanted && inputs.quitters.iter().any(|id| self.is_lost(id, inputs));
        let named = inputs.change.and_then(|change| change.owner);
        let starts = self.records.iter().any(|m| named == Some(Owner::Member(m.id)) && is_job(m));
        let new = || JobRecord { since_ms: clock_ms(self.facts), ..JobRecord::default() };
        // A service may lose its hosts before any of them was fit to run it.
        let loses_standby = || !inputs.quitters.is_empty() && view.has_standby(role);
        let needs_job_record =
            || starts || is_orphaned || inputs.inherited.is_some() || inputs.gains_standby || loses_standby();
        let mut job_record = view.job_record(role).cloned().or_else(|| needs_job_record().then(new))?;
        job_record.progress =
            job_record.progress.map(|old| self.take_late_result(old, role, inputs).unwrap_or(old));
        if let Some(owner) = view.owner_record(role).filter(is_job) {
            // The result comes first, so the next owner never sees a finished run as running.
            //= docs/protocol.md#sc-2
            if let Some(new) = job_record.progress.and_then(|old| self.advance(old, (role, owner), inputs)) {
                job_record.progress = Some(new);
                if new.running.is_some_and(|run| Some(run.turn) == view.turn_of(&owner.id, role)) {
                    job_record.ran_on = Some(owner.name.clone());
                }
            }
            if named.is_some() {
                (job_record.last_owner, job_record.cause) =
                    (Some(owner.name.clone()), self.cause((role, owner), inputs));
                job_record.since_ms = clock_ms(self.facts);
            }
        }
        if let Some(change) = inputs.change {
            let may_spread = job_record.schedule.is_some();
            job_record.is_spreading =
                may_spread && change.to.is_some() && self.moves.iter().all(|it| it.role != role);
        }
        self.apply_commands(&mut job_record, role, inputs);
        if starts {
            self.start_turn(&mut job_record, role);
        }
        self.follow_standbys(role, &mut job_record, inputs, is_wanted);
        let class = match job_record.schedule {
            // A hidden job keeps its hold, because a host with a stale crontab may return.
            _ if !is_wanted && !job_record.is_hidden() && self.forgets(&job_record, inputs) => return None,
            Some(_) => Class::Schedule,
            None if is_wanted => Class::Job,
            None if is_orphaned || inputs.quitters.is_empty() => Class::Orphan,
            // Its last host may have stopped on purpose, but so does each host in a bad deployment.
            //= docs/protocol.md#ro-17
            None if is_kept_service(role, &job_record) => Class::Orphan,
            None => return None,
        };
        Some((class, job_record))
    }

    /// Applies the result of a turn that has ended, if no other attempt has started.
    //= docs/protocol.md#sc-2
    fn take_late_result(&self, old: Progress, role: &str, inputs: &JobInputs<'_>) -> Option<Progress> {
        let (view, turn) = (&self.facts.view, old.running?.turn);
        if view.role(role).is_some_and(|role| view.turn_token(role) == turn) {
            return None;
        }
        let entries = inputs.updates.values().filter_map(|update| update.entry);
        old.with_late_result(entries, self.token(), clock_ms(self.facts))
    }

    /// Applies the owner's entry. Returns `None` if there is none, or if it does not apply
    /// now.
    //= docs/protocol.md#sc-1
    //= docs/protocol.md#sc-6
    fn advance(
        &self,
        old: Progress,
        (role, owner): (&str, &Member),
        inputs: &JobInputs<'_>,
    ) -> Option<Progress> {
        let view = &self.facts.view;
        let entry = inputs.updates.get(&owner.id)?.entry?;
        let new = old.with(entry, self.token(), clock_ms(self.facts))?;
        if view.turn_of(&owner.id, role) != Some(entry.turn) {
            return None;
        }
        let Some(slot_ms) = entry.action.due_ms() else { return Some(new) };
        let is_due = Some(slot_ms) <= self.facts.cluster_time_ms();
        if new.version == old.version {
            // This is a skip during a run, which starts nothing. Accept it even from an owner that
            // should hand over, because a hung run keeps that owner in place.
            return is_due.then_some(new);
        }
        // Start a run only if the owner is healthy and is not about to hand the job over.
        let owner = self.facts.view.member_after(self.change, &owner.id)?;
        let is_fit =
            self.requests.of(&owner.id).candidates(owner.job_index(role)?).first()?.report.unfit.is_none();
        let stays = inputs.change.is_none() && view.role(role)?.to.is_none() && !owner.drains && is_fit;
        planted!(OwnersClockDecides => return stays.then_some(new));
        if !(stays && is_due) {
            return None;
        }
        match self.edits.must_yield(role, entry.action) {
            None => Some(new),
            Some(Yield::Wait) => None,
            Some(Yield::Plan) => Some(old.renewed(self.token())),
            Some(Yield::Slot { next_ms }) => Some(old.without_slot(slot_ms, next_ms).renewed(self.token())),
        }
    }

    /// Records the start of a turn, and switches the job to the schedule that is now in force.
    //= docs/protocol.md#sc-5
    fn start_turn(&self, job_record: &mut JobRecord, role: &str) {
        job_record.since_ms = clock_ms(self.facts);
        let schedule = Ranking::of(
            &self.facts.view,
            self.records.iter().copied(),
            self.requests,
            role,
            Some(job_record.since_ms),
        )
        .schedule
        .map(str::to_owned);
        planted!(TurnsForgetProgress => (job_record.schedule, job_record.progress) = (None, None));
        if schedule == job_record.schedule {
            return;
        }
        let starts_ms = self.facts.schedules_start_ms().unwrap_or(job_record.since_ms);
        let mut progress = Progress { from_ms: starts_ms, ..Progress::default() };
        if let Some(old) = job_record.progress {
            progress = old;
            progress.change_schedule(job_record.since_ms);
            planted!(ChangesDropDueSlots => (progress.from_ms, progress.next_ms) = (starts_ms.max(old.through_ms()), None));
        }
        if job_record.progress.is_none() {
            //= docs/protocol.md#sc-18
            job_record.orders.newest = self.token();
        }
        job_record.progress = schedule.as_ref().map(|_| progress.renewed(self.token()));
        job_record.schedule = schedule;
    }

    /// Why the change ends the turn of `owner`.
    fn cause(&self, (role, owner): (&str, &Member), inputs: &JobInputs<'_>) -> Option<Cause> {
        let (view, id) = (&self.facts.view, &owner.id);
        let (turn, to) = (view.turn_of(id, role)?, view.role(role)?.to);
        let reported =
            inputs.updates.get(id).and_then(|update| update.ended).filter(|(ended, _)| *ended == turn);
        let is_preempted = || Ranking::in_view(view, role).challengers(*id).any(|(m, _)| Some(m) == to);
        Some(match (self.facts.view.member_after(self.change, id), reported) {
            // A lift is not the owner's fault.
            _ if self.change.is_lift() => return None,
            (None, _) if self.change.removes_crashed(id) => Cause::Crashed,
            (None, _) if self.change.evicts(id) => Cause::Removed,
            (None, _) => Cause::Left,
            (Some(_), _) if self.is_leaving(id) => Cause::Left,
            (Some(_), Some((_, cause))) => cause,
            (Some(new), None) if !new.has_given_up(role, turn) => Cause::Unreachable,
            (Some(new), None) if new.drains => Cause::Drained,
            (Some(_), None) if to.is_none() => Cause::Released,
            (Some(_), None) if is_preempted() => Cause::Preempted,
            (Some(_), None) if view.job_record(role).is_some_and(|job_record| job_record.is_spreading) => {
                Cause::Spread
            }
            (Some(_), None) => Cause::Moved,
        })
    }

    /// Whether a member that quits a job was removed, or has lost its last client.
    fn is_lost(&self, id: &MemberId, inputs: &JobInputs<'_>) -> bool {
        self.change.evicts(id) || inputs.updates.get(id).is_some_and(|update| update.is_orphaned)
    }

    fn is_leaving(&self, id: &MemberId) -> bool {
        if self.facts.is_me(id) {
            self.facts.leaving
        } else {
            self.facts.contacts.get(id).is_some_and(|it| it.flags().leaving)
        }
    }

    fn token(&self) -> Token {
        next_token(&self.facts.view)
    }
}

/// Whether a job without a schedule stays until an operator forgets it.
fn is_kept_service(role: &str, job_record: &JobRecord) -> bool {
    planted!(StoppedServicesVanish => return false);
    (job_record.had_standby || job_record.others_finished) && !role.starts_with(CRONTAB_PREFIX)
}

/// Forgets the jobs that don't fit, and the oldest jobs without a candidate. A view would reject a
/// change that exceeds a limit.
fn within_limits(view: &View, mut changes: Vec<JobChange>) -> Vec<JobChange> {
    if changes.is_empty() {
        return changes;
    }
    let jobs = view.remembered_jobs();
    // Each range counts the free places of one class of job. `next()` takes a place.
    let gone = changes.iter().filter(|it| it.state.is_none()).filter_map(|it| view.remembered_job(&it.role));
    let freed = gone.filter(|job| job.class == Class::Schedule).count();
    let mut schedules = 0..view.room_for_schedules() + freed;
    let others = jobs.clone().filter(|job| matches!(job.class, Class::Job | Class::Orphan)).count();
    let mut others = others.max(view.job_count().saturating_sub(SCHEDULES_MAX))..ROLES_MAX - SCHEDULES_MAX;
    let mut orphans = 0..ORPHANS_MAX;
    for change in &mut changes {
        let Some((class, _)) = change.state else { continue };
        let is_schedule = class == Class::Schedule;
        let room = if is_schedule { &mut schedules } else { &mut others };
        let is_counted = view
            .remembered_job(&change.role)
            .is_some_and(|old| (old.class == Class::Schedule) == is_schedule);
        let fits = change.fits()
            && (is_counted || room.next().is_some())
            && (class != Class::Orphan || orphans.next().is_some());
        if !fits {
            change.state = None;
        }
    }
    let is_changed = |role: &String| changes.binary_search_by(|change| change.role.cmp(role)).is_ok();
    let mut kept: Vec<_> = jobs.filter(|job| job.class == Class::Orphan && !is_changed(&job.role)).collect();
    kept.sort_by_key(|job| job.since);
    let oldest = kept.iter().rev().skip(orphans.len());
    changes.extend(oldest.map(|job| JobChange { role: job.role.clone(), state: None }));
    changes
}
