//! What a change makes of the marks. Its proposer works that out, so a takeover needs no further view.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::facts::Facts;
use crate::member::{Member, MemberId, is_name};
use crate::roles::assignment::record;
use crate::roles::contest::Contest;
use crate::roles::marks::{self, ROLE_MARK_BYTES_MAX, job_place};
use crate::roles::progress::{Action, Progress};
use crate::roles::table::{Owner, ROLES_MAX, RoleChange};
use crate::roles::wishes::has_given_up;
use crate::time::Timestamp;
use crate::token::Token;
use crate::view::{Change, View};
use crate::wire::WireVersion;

use super::{Cause, Class, Notice, RoleMark, SCHEDULES_MAX};

/// Most jobs that are remembered after their last candidate crashed.
const ORPHANS_MAX: usize = 256;

/// What a change and its records say about one role.
#[derive(Default)]
struct News<'a> {
    change: Option<&'a RoleChange>,
    notices: BTreeMap<MemberId, Notice>,
    /// The members that stop asking for it.
    quitters: Vec<MemberId>,
}

/// The rows to add to `change`, whose roles are assigned.
//= docs/protocol.md#ro-15
pub(crate) fn update_marks(facts: &Facts, change: &Change) -> Vec<RoleChange> {
    let view = &facts.view;
    let mut new_records = change.updated.iter().chain(&change.joined);
    if view.wire_version() < WireVersion::V2 || new_records.any(|m| m.wire.newest < WireVersion::V2) {
        return Vec::new();
    }
    let mut all: BTreeMap<&str, News<'_>> = BTreeMap::new();
    for role in &change.roles {
        all.entry(&role.role).or_default().change = Some(role);
    }
    let mut records = Vec::new();
    for old in view.records() {
        let new = record(facts, change, &old.id);
        records.extend(new);
        for (role, notice) in marks::notices(new.unwrap_or(old)) {
            all.entry(role).or_default().notices.insert(old.id, notice);
        }
        if new.is_none_or(|new| new.version != old.version) {
            let quit = marks::jobs(old).filter(|role| new.is_none_or(|new| job_place(new, role).is_none()));
            quit.for_each(|role| all.entry(role).or_default().quitters.push(old.id));
        }
    }
    let next = Next { facts, change, records };
    let rows = all
        .iter()
        .filter(|(role, _)| is_name(role))
        .map(|(role, news)| (view.mark_row(role), next.row(role, news)));
    within_limits(view, rows.filter(|(old, new)| *old != new.as_deref()).collect())
}

/// When a slot that an owner has proposed comes due by this member's clock.
pub(in crate::roles) fn next_slot_due(facts: &Facts) -> Option<Timestamp> {
    let entries = facts.view.records().flat_map(marks::notices).filter_map(|(_, notice)| notice.entry);
    let waits = entries.filter_map(|entry| match entry.action {
        Action::Start { slot_ms, .. } => slot_ms.checked_sub(clock_ms(facts)).filter(|wait| *wait > 0),
        Action::Announce(_) | Action::End(_) => None,
    });
    waits.min().map(|wait| facts.now + Duration::from_millis(wait).min(facts.timing().member_timeout))
}

fn clock_ms(facts: &Facts) -> u64 {
    facts.clock.unix_us(facts.now) / 1_000
}

/// The view to come.
struct Next<'a> {
    facts: &'a Facts,
    change: &'a Change,
    records: Vec<&'a Member>,
}

impl Next<'_> {
    /// The row of a role's mark after the change, if it has one.
    fn row(&self, role: &str, news: &News<'_>) -> Option<String> {
        let view = &self.facts.view;
        let is_job = |record: &&Member| job_place(record, role).is_some();
        let is_lost = |id: &MemberId| {
            self.change.evicts(id) || news.notices.get(id).is_some_and(|notice| notice.is_orphaned)
        };
        let is_wanted = self.records.iter().any(is_job);
        let is_orphaned = !is_wanted && news.quitters.iter().any(is_lost);
        let named = news.change.and_then(|change| change.owner);
        let begins = self.records.iter().any(|m| named == Some(Owner::Member(m.id)) && is_job(m));
        let new = || RoleMark { since_ms: clock_ms(self.facts), ..RoleMark::default() };
        let mut mark = view.role_mark(role).or_else(|| (begins || is_orphaned).then(new))?;
        if let Some(owner) = view.owner_record(role).filter(is_job) {
            // The result comes first, so the next owner never sees a finished run as running.
            //= docs/protocol.md#sc-2
            mark.progress = mark.progress.map(|old| self.advance(old, (role, owner), news).unwrap_or(old));
            if named.is_some() {
                (mark.last_owner, mark.cause) = (Some(owner.name.clone()), self.cause((role, owner), news));
                mark.since_ms = clock_ms(self.facts);
            }
        }
        if begins {
            self.begin_turn(&mut mark, role);
        }
        let class = match mark.schedule {
            _ if !is_wanted && news.notices.values().any(|notice| notice.forget) => return None,
            Some(_) => Class::Schedule,
            None if is_wanted => Class::Job,
            None if is_orphaned || news.quitters.is_empty() => Class::Orphan,
            None => return None,
        };
        Some(mark.row(role, class))
    }

    /// The progress with the owner's entry, if that applies now.
    //= docs/protocol.md#sc-1
    //= docs/protocol.md#sc-6
    fn advance(&self, old: Progress, (role, owner): (&str, &Member), news: &News<'_>) -> Option<Progress> {
        let view = &self.facts.view;
        let entry = news.notices.get(&owner.id)?.entry?;
        let new =
            old.with(entry, self.token()).filter(|_| view.turn_of(&owner.id, role) == Some(entry.turn))?;
        let Action::Start { slot_ms, .. } = entry.action else { return Some(new) };
        let owner = record(self.facts, self.change, &owner.id)?;
        let is_fit = marks::candidacies_at(owner, job_place(owner, role)?).first()?.report.unfit.is_none();
        let stays = news.change.is_none() && view.role(role)?.to.is_none() && !owner.drains && is_fit;
        planted!(OwnersClockDecides => return stays.then_some(new));
        (stays && slot_ms <= clock_ms(self.facts)).then_some(new)
    }

    //= docs/protocol.md#sc-5
    fn begin_turn(&self, mark: &mut RoleMark, role: &str) {
        mark.since_ms = clock_ms(self.facts);
        let schedule = Contest::of(&self.facts.view, self.records.iter().copied(), role).schedule;
        planted!(TurnsForgetProgress => mark.schedule = None);
        if schedule == mark.schedule {
            return;
        }
        let skew = u64::try_from(self.facts.timing().removal_silence().as_millis()).unwrap_or(u64::MAX);
        let from_ms = mark.since_ms.saturating_add(skew).max(mark.progress.map_or(0, |old| old.through_ms()));
        mark.progress =
            schedule.as_ref().map(|_| Progress { version: self.token(), from_ms, ..Progress::default() });
        mark.schedule = schedule;
    }

    /// Why the change ends the turn of `owner`.
    fn cause(&self, (role, owner): (&str, &Member), news: &News<'_>) -> Option<Cause> {
        let (view, id) = (&self.facts.view, &owner.id);
        let (turn, to) = (view.turn_of(id, role)?, view.role(role)?.to);
        let told = news.notices.get(id).and_then(|notice| notice.ended).filter(|(ended, _)| *ended == turn);
        let is_preempted =
            || Contest::of(view, view.records(), role).challengers(*id).any(|(m, _)| Some(m) == to);
        let leaves = if self.facts.is_me(id) {
            self.facts.leaving
        } else {
            self.facts.contacts.get(id).is_some_and(|it| it.flags().leaving)
        };
        Some(match (record(self.facts, self.change, id), told) {
            (None, _) if self.change.removes_crashed(id) => Cause::Crashed,
            (None, _) if self.change.evicts(id) => Cause::Removed,
            (None, _) => Cause::Left,
            (Some(_), _) if leaves => Cause::Left,
            (Some(_), Some((_, cause))) => cause,
            (Some(new), None) if !has_given_up(new, role, turn) => Cause::Unreachable,
            (Some(new), None) if new.drains => Cause::Drained,
            (Some(_), None) if to.is_none() => Cause::Released,
            (Some(_), None) if is_preempted() => Cause::Preempted,
            (Some(_), None) => Cause::Moved,
        })
    }

    fn token(&self) -> Token {
        Token(self.facts.view.token().0.saturating_add(1))
    }
}

/// Replaces old rows with new ones, as far as those fit. A change over a limit would apply to no view.
fn within_limits(view: &View, rows: Vec<(Option<&str>, Option<String>)>) -> Vec<RoleChange> {
    if rows.is_empty() {
        return Vec::new();
    }
    let mut schedules = 0..view.room_for_schedules();
    let others = view.mark_rows().iter().filter(|row| !Class::Schedule.has(&row.name)).count();
    let mut others =
        others.max(view.mark_rows().len().saturating_sub(SCHEDULES_MAX))..ROLES_MAX - SCHEDULES_MAX;
    let (mut orphans, mut changes) = (0..ORPHANS_MAX, BTreeMap::new());
    for (old, new) in rows {
        let new = new.filter(|new| {
            let is_schedule = Class::Schedule.has(new);
            let room = if is_schedule { &mut schedules } else { &mut others };
            new.len() <= ROLE_MARK_BYTES_MAX
                && (old.is_some_and(|old| Class::Schedule.has(old) == is_schedule) || room.next().is_some())
                && (!Class::Orphan.has(new) || orphans.next().is_some())
        });
        changes.extend(old.map(|old| (old.to_owned(), Owner::Free)));
        changes.extend(new.map(|new| (new, Owner::Blocked)));
    }
    let kept = view
        .mark_rows()
        .iter()
        .filter(|row| Class::Orphan.has(&row.name) && !changes.contains_key(&row.name));
    let mut kept: Vec<_> = kept.collect();
    kept.sort_by_key(|row| row.since);
    changes.extend(kept.iter().rev().skip(orphans.len()).map(|row| (row.name.clone(), Owner::Free)));
    changes.into_iter().map(|(row, owner)| RoleChange::owner(row, owner)).collect()
}
