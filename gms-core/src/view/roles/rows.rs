//! Stores and updates a view's role table, [in pages](crate::view::pages) that successive views share.
//!
//! A role is a job, lock or shard with one owner at a time. The table has one row per role, sorted
//! by name. Each page summarizes its rows, so that queries can skip most pages. A row is dropped
//! once its role is free and no member requests it.
//!
//! The table also stores job state, because the released wire format has no field for it. Such a
//! "job row" encodes the state in its name, and sorts before all roles.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included};
use std::sync::OnceLock;

use super::decoded::Jobs;
use super::table::{Owner, RoleChange, RoleRow};
use crate::member::{Member, MemberId, NAME_BYTES_MAX};
use crate::model::roles::request::{ROLES_MAX, shard_names, shard_of};
use crate::view::pages::{Pages, Row};
use crate::view::{Having, View};
use crate::wire::roles::v2::{is_job_row, is_terms_row};
use crate::wire::roles::v3::JOB_ROW_BYTES_MAX;

/// The role table, sorted by name.
pub(in crate::view) type Rows = Pages<RoleRow>;

/// The summary of one page of rows.
pub(in crate::view) struct RolePageSummary {
    /// Sorted, without duplicates.
    owners: Vec<MemberId>,
    /// Whether a role has no owner, but its last owner may still be working on it.
    has_blocked_role: bool,
    has_handover: bool,
    has_free: bool,
    /// The page's job rows, decoded on first use.
    pub(in crate::view) jobs: OnceLock<Jobs>,
}

impl Row for RoleRow {
    const PAGE_MAX: usize = 64;

    type Summary = RolePageSummary;

    fn summarize(rows: &[Self]) -> RolePageSummary {
        let mut owners: Vec<_> = rows.iter().filter_map(Self::member).collect();
        owners.sort_unstable();
        owners.dedup();
        RolePageSummary {
            owners,
            has_blocked_role: rows.iter().any(|row| row.owner == Owner::Blocked && !is_job_row(&row.name)),
            has_handover: rows.iter().any(|row| row.to.is_some()),
            has_free: rows.iter().any(|row| row.owner == Owner::Free),
            jobs: Default::default(),
        }
    }
}

impl RolePageSummary {
    fn has_owner(&self, id: &MemberId) -> bool {
        self.owners.binary_search(id).is_ok()
    }
}

impl Rows {
    pub(in crate::view) fn named(&self, name: &str) -> Option<&RoleRow> {
        let position = self.partition_point(|row| row.name.as_str() < name);
        (position < self.len()).then(|| &self[position]).filter(|row| row.name == name)
    }

    /// How many rows hold the state of jobs.
    pub(in crate::view) fn job_row_count(&self) -> usize {
        self.partition_point(|row| is_job_row(&row.name))
    }

    pub(in crate::view) fn has_owner(&self, id: &MemberId) -> bool {
        self.pages().iter().any(|(_, page)| page.summary.has_owner(id))
    }

    /// Applies `changes` for the new `view`. Returns `None` if the result is invalid.
    ///
    /// Only changed rows are checked. The caller must check that no unchanged row still belongs to
    /// a removed member.
    pub(in crate::view) fn changed(&self, changes: &[RoleChange], view: &View) -> Option<Self> {
        let (mut known, mut new) = (BTreeMap::new(), Vec::new());
        // `to` is the target of a requested handover. A change without an owner sets only that.
        for RoleChange { role: name, owner, to } in changes {
            let role = owner.map(|owner| RoleRow { name: name.clone(), owner, since: view.id, to: *to });
            match (self.named(name), role) {
                (Some(old), None) => known.entry(name.as_str()).or_insert_with(|| old.clone()).to = *to,
                (Some(_), Some(role)) => drop(known.insert(name.as_str(), role)),
                (None, role) => new.push(role?),
            }
        }
        // Drop free roles that no member requests. No history is needed, since a later owner's
        // fencing token comes from a newer view.
        //= docs/protocol.md#ro-1
        let kept = self.iter_where(|page| page.has_free).map(|(_, row)| row);
        let rows =
            kept.filter(|row| !known.contains_key(row.name.as_str())).chain(known.values()).chain(&new);
        let unwanted = unwanted(rows.filter(|row| row.owner == Owner::Free).map(|row| &*row.name), view);
        let stays = |row: &&RoleRow| row.owner != Owner::Free || !unwanted.contains(row.name.as_str());

        let mut edits: BTreeMap<&str, Option<&RoleRow>> = unwanted.iter().map(|name| (*name, None)).collect();
        for row in known.values().chain(&new).filter(stays) {
            let is_twice = edits.insert(&row.name, Some(row)).flatten().is_some();
            if is_twice || !fits(row, view) {
                return None;
            }
        }
        Some(self.merged(edits)).filter(Self::is_within_limits)
    }

    /// Returns a copy with `edits` applied. `Some` inserts or replaces a row, and `None` deletes
    /// it.
    fn merged(&self, edits: BTreeMap<&str, Option<&RoleRow>>) -> Self {
        let mut edits = edits.into_iter().peekable();
        let next = self.rewritten(|_, rows| {
            let last = rows.last()?;
            edits.peek().filter(|(name, _)| *name <= last.name.as_str())?;
            let mut next = Vec::with_capacity(rows.len() + 1);
            for row in rows {
                let mut is_replaced = false;
                while let Some((name, new)) = edits.next_if(|(name, _)| *name <= row.name.as_str()) {
                    is_replaced = name == row.name;
                    next.extend(new.cloned());
                }
                next.extend((!is_replaced).then(|| row.clone()));
            }
            Some(next)
        });
        next.with(edits.filter_map(|(_, new)| new.cloned()))
    }

    /// Validates the table of a received view.
    pub(in crate::view) fn is_plausible(&self, view: &View) -> bool {
        self.iter().is_sorted_by(|one, next| one.name < next.name)
            && self.iter().all(|row| fits(row, view))
            && self.is_within_limits()
    }

    fn is_within_limits(&self) -> bool {
        // The row with the cluster's schedule settings does not count towards the limit.
        let terms = usize::from(self.iter().next().is_some_and(|row| is_terms_row(&row.name)));
        (self.job_row_count() - terms).max(self.len() - self.job_row_count()) <= ROLES_MAX
    }
}

impl View {
    /// Returns the roles in the pages whose summary satisfies `fit`.
    fn roles_where(&self, fit: impl Fn(&RolePageSummary) -> bool + Clone) -> impl Iterator<Item = &RoleRow> {
        self.roles.iter_where(fit).map(|(_, row)| row).filter(|row| !is_job_row(&row.name))
    }

    /// The roles that this member owns, in the order of their names.
    pub fn roles_of(&self, owner: MemberId) -> impl Iterator<Item = &RoleRow> {
        self.roles_where(move |page| page.has_owner(&owner)).filter(move |role| role.member() == Some(owner))
    }

    /// Returns the members that own a role, possibly with duplicates.
    pub(crate) fn role_owners(&self) -> impl Iterator<Item = MemberId> {
        self.roles.pages().iter().flat_map(|(_, page)| &page.summary.owners).copied()
    }

    /// The roles whose last owner may still be at work.
    pub(crate) fn blocked_roles(&self) -> impl Iterator<Item = &RoleRow> {
        self.roles_where(|page| page.has_blocked_role).filter(|role| role.owner == Owner::Blocked)
    }

    /// Returns the roles whose owner is draining or was asked to hand them over.
    pub fn handovers(&self) -> impl Iterator<Item = &RoleRow> {
        let requested = self.roles_where(|page| page.has_handover).filter(|role| role.to.is_some());
        let drained = self.records_having(Having::Drains).flat_map(|record| self.roles_of(record.id));
        requested.chain(drained.filter(|role| role.to.is_none()))
    }

    /// Whether a handover of this role waits by design: for a scheduled run, or for a lock's holder.
    pub fn lets_work_finish(&self, role: &RoleRow) -> bool {
        let run = self.job_record(&role.name).and_then(|job_record| job_record.progress?.running);
        run.is_some_and(|run| run.turn == self.turn_token(role)) || self.is_lock(&role.name)
    }
}

/// Whether `row` is valid in `view`.
fn fits(row: &RoleRow, view: &View) -> bool {
    let longest = if is_job_row(&row.name) { JOB_ROW_BYTES_MAX } else { NAME_BYTES_MAX };
    (1..=longest).contains(&row.name.len())
        && row.since <= view.id
        && row.member().map_or_else(|| row.to.is_none(), |owner| view.contains(&owner))
}

/// The `names` that no member asks for, either alone or as part of a group.
fn unwanted<'a>(names: impl Iterator<Item = &'a str>, view: &View) -> BTreeSet<&'a str> {
    // Members can't request job rows, so those need no search.
    let (job_rows, mut names): (BTreeSet<_>, BTreeSet<_>) = names.partition(|name| is_job_row(name));
    let is_named = |record: &Member, name: &str| {
        [false, true].into_iter().any(|is_group| record.request_index((is_group, name)).is_some())
    };
    let mut records = view.records_having(Having::Roles);
    while !names.is_empty()
        && let Some(record) = records.next()
    {
        // Either side can have thousands of entries, so iterate over the smaller one.
        if names.len() <= record.roles.len() {
            let is_covered = |name: &str| shard_of(name).is_some_and(|(group, _)| is_named(record, group));
            names.retain(|name| !is_named(record, name) && !is_covered(name));
            continue;
        }
        for request in record.roles.iter().map(|request| request.role.as_str()) {
            let shards = shard_names(request);
            let near = names.range::<str, _>((Included(&*shards.start), Excluded(&*shards.end))).copied();
            let covered: Vec<_> =
                near.filter(|name| shard_of(name).is_some_and(|(group, _)| group == request)).collect();
            for name in covered.into_iter().chain([request]) {
                names.remove(name);
            }
        }
    }
    names.extend(job_rows);
    names
}

#[cfg(test)]
mod tests;
