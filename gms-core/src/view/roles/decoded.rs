//! Typed, cached access to the role requests and job state in a view.
//!
//! A role is a job, lock or shard with one owner at a time. The first wire format had no fields for
//! details such as schedules. So the details of requests travel as extension bytes in member
//! records. A [`JobRecord`] is encoded in the names of special rows of the role table.
//!
//! Both are decoded on first use, and the result is shared with later views until it changes. The
//! encoded form stays authoritative: the view's digest is based on it, and it preserves data that
//! only a later build can read.
//!
//! A *turn* is one term of ownership. `Terms` is unrelated: it holds the cluster's schedule
//! settings.

use std::collections::{BTreeMap, BTreeSet};

use crate::member::{MemberId, is_name};
use crate::model::roles::crontab::{CRONTAB_PREFIX, Hosts};
use crate::model::roles::job::{Class, JobRecord, Progress, Terms};
use crate::model::roles::request::ROLES_MAX;
use crate::model::token::Token;
use crate::view::pages::Page;
use crate::view::{Having, View, ViewId};
use crate::wire::roles::{v2, v3};

use super::requests::RequestTable;
use super::table::{Owner, RoleChange, RoleRow};

/// Most scheduled roles of one view.
pub(crate) const SCHEDULES_MAX: usize = 1_024;

/// The decoded row of one job.
#[derive(PartialEq, Eq, Debug)]
pub(crate) struct StoredJob {
    pub(crate) role: String,
    /// Whether the job is plain, scheduled, or an orphan whose last would-be owner crashed.
    pub(crate) class: Class,
    /// The job's state, or `None` if this build can't read it.
    pub(crate) record: Option<JobRecord>,
    /// The view that last changed it.
    pub(crate) since: ViewId,
}

/// The decoded job rows of one page of the role table. They precede the page's other rows.
pub(in crate::view) struct Jobs {
    list: Vec<StoredJob>,
    schedules: usize,
    newest_revision: Option<Token>,
}

impl Jobs {
    fn decode(rows: &[RoleRow]) -> Self {
        let decode = |row: &RoleRow| {
            let (role, class, record) = v2::read_job_row(&row.name);
            StoredJob { role: role.to_owned(), class, record, since: row.since }
        };
        let list: Vec<StoredJob> =
            rows.iter().take_while(|row| v2::is_job_row(&row.name)).map(decode).collect();
        let progress = list.iter().filter_map(|job| job.record.as_ref()?.progress.as_ref());
        Self {
            schedules: list.iter().filter(|job| job.class == Class::Schedule).count(),
            newest_revision: progress.map(|progress| progress.revision).max(),
            list,
        }
    }
}

fn jobs_in(page: &Page<RoleRow>) -> &Jobs {
    page.summary.jobs.get_or_init(|| Jobs::decode(&page.rows))
}

/// An update to one job's state. A `state` of `None` deletes the job.
#[derive(Debug)]
pub(crate) struct JobChange {
    pub(crate) role: String,
    pub(crate) state: Option<(Class, JobRecord)>,
}

impl JobChange {
    /// Whether a view has room for a state of this size.
    pub(crate) fn fits(&self) -> bool {
        self.row().is_none_or(|row| row.len() <= v3::JOB_ROW_BYTES_MAX)
    }

    /// Decodes a row from a previous cluster's snapshot, if it holds a schedule.
    pub(crate) fn read_schedule(row: &str) -> Option<(&str, JobRecord)> {
        let (role, class, record) = v2::read_job_row(row);
        if class == Class::Schedule && is_name(role) { Some((role, record?)) } else { None }
    }

    /// Decodes a row from a previous cluster's snapshot, if it holds a crontab's hosts.
    pub(crate) fn read_crontab(row: &str) -> Option<Self> {
        let (role, class, record) = v2::read_job_row(row);
        let record =
            record.filter(|record| record.hosts.is_some() && class != Class::Schedule && is_name(role))?;
        Some(Self { role: role.into(), state: Some((Class::Orphan, record)) })
    }

    /// Decodes a row from a previous cluster's snapshot, if it holds a service. Returns its name,
    /// and whether it had a standby.
    pub(crate) fn read_service(row: &str) -> Option<(&str, bool)> {
        let (role, class, record) = v2::read_job_row(row);
        (class != Class::Schedule && !role.starts_with(CRONTAB_PREFIX)).then_some((role, record?.had_standby))
    }

    pub(crate) fn row(&self) -> Option<String> {
        self.state.as_ref().map(|(class, record)| v2::job_row(&self.role, *class, record))
    }
}

impl View {
    /// The requests of its members.
    pub(crate) fn requests(&self) -> &RequestTable {
        &self.index.requests
    }

    /// Returns the roles that some member requests with a schedule.
    pub(crate) fn scheduled_roles(&self) -> BTreeSet<&str> {
        let requests = self
            .records_having(Having::Roles)
            .flat_map(|m| m.roles.iter().enumerate().filter(|(position, _)| m.is_scheduled_at(*position)));
        requests.map(|(_, request)| request.role.as_str()).collect()
    }

    /// Returns the address that the role's owner has published for its current term of ownership.
    ///
    /// It appears one view after the work began. See
    /// [`RoleOptions::address`](crate::RoleOptions::address).
    //= docs/protocol.md#ro-12
    pub fn role_address(&self, role: &str) -> Option<&str> {
        let owner = self.owner_record(role)?;
        let (position, shard) = owner.cover(role)?;
        let turn = (shard.unwrap_or(0), self.turn_token(self.role(role)?));
        let addresses = &self.index.requests.of(&owner.id).details().get(&position)?.addresses;
        addresses.iter().find(|(_, turns)| turns.contains(&turn)).map(|(address, _)| address.as_str())
    }

    /// Returns a copy of a job's record.
    pub fn role_mark(&self, role: &str) -> Option<JobRecord> {
        self.job_record(role).filter(|record| !record.is_hidden()).cloned()
    }

    /// Returns the record of every job, sorted by role name.
    ///
    /// A scheduled job, or a job whose last would-be owner crashed, keeps its state until an
    /// operator deletes it. [`View::roles`] may not list such jobs.
    pub fn job_records(&self) -> impl Iterator<Item = (&str, JobRecord)> {
        self.remembered_jobs().filter_map(|job| {
            Some((job.role.as_str(), job.record.as_ref().filter(|it| !it.is_hidden())?.clone()))
        })
    }

    /// Returns the jobs with stored state, sorted by name.
    pub(crate) fn remembered_jobs(&self) -> impl Iterator<Item = &StoredJob> + Clone {
        self.job_pages().flat_map(|jobs| &jobs.list)
    }

    /// Returns each crontab: the role that stands for it, and its hosts.
    pub(crate) fn crontabs(&self) -> impl Iterator<Item = (&str, &Hosts)> {
        let is_before = |job: &StoredJob| job.role.as_str() < CRONTAB_PREFIX;
        let jobs = self.job_pages().flat_map(move |jobs| &jobs.list[jobs.list.partition_point(is_before)..]);
        jobs.take_while(|job| job.role.starts_with(CRONTAB_PREFIX))
            .filter_map(|job| Some((job.role.as_str(), job.record.as_ref()?.hosts.as_deref()?)))
    }

    pub(crate) fn remembered_job(&self, role: &str) -> Option<&StoredJob> {
        Some(self.job_with_row(role)?.0)
    }

    /// Returns the number of job rows, including the row of [schedule settings](Self::terms).
    pub(crate) fn job_count(&self) -> usize {
        self.roles.job_row_count()
    }

    pub(crate) fn schedule_count(&self) -> usize {
        self.job_pages().map(|jobs| jobs.schedules).sum()
    }

    /// Returns the token of the last view that changed any scheduled job's progress.
    pub(crate) fn newest_revision(&self) -> Option<Token> {
        self.job_pages().filter_map(|jobs| jobs.newest_revision).max()
    }

    /// Returns the jobs that are missing or different in `other`.
    pub(crate) fn jobs_unlike<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a StoredJob> {
        let pages = self.roles.pages_apart_from(&other.roles);
        let jobs = pages.flat_map(|page| &jobs_in(page).list);
        jobs.filter(|job| other.remembered_job(&job.role) != Some(job))
    }

    /// Whether `other` has the same job rows.
    pub(crate) fn has_same_job_rows(&self, other: &Self) -> bool {
        let is_job_row = |row: &&RoleRow| v2::is_job_row(&row.name);
        let (own, theirs) = (self.roles.apart_from(&other.roles), other.roles.apart_from(&self.roles));
        own.take_while(is_job_row).eq(theirs.take_while(is_job_row))
    }

    /// As [`View::role_mark`], without a copy, and also for a job that its crontab has hidden.
    pub fn job_record(&self, role: &str) -> Option<&JobRecord> {
        self.remembered_job(role)?.record.as_ref()
    }

    /// Returns a schedule's progress, if `turn` is the token of its current term of ownership.
    pub(crate) fn progress(&self, role: &str, turn: Token) -> Option<Progress> {
        self.role(role).filter(|role| self.turn_token(role) == turn)?;
        self.job_record(role)?.progress
    }

    /// Whether the job has stored state, but no member requests it.
    #[cfg(feature = "runtime")]
    pub(crate) fn can_forget(&self, role: &str) -> bool {
        self.can_forget_without(role, None)
    }

    /// The same, once the request of the member `withdrawn` has left the view.
    pub(crate) fn can_forget_without(&self, role: &str, withdrawn: Option<MemberId>) -> bool {
        is_name(role)
            && self
                .remembered_job(role)
                .is_some_and(|job| !job.record.as_ref().is_some_and(JobRecord::is_hidden))
            && self
                .records_having(Having::Roles)
                .all(|m| m.job_index(role).is_none() || Some(m.id) == withdrawn)
    }

    pub(crate) fn room_for_schedules(&self) -> usize {
        SCHEDULES_MAX.saturating_sub(self.schedule_count()).min(ROLES_MAX.saturating_sub(self.job_count()))
    }

    /// Encodes `changes` as changes to the role table.
    pub(crate) fn job_rows(&self, changes: &[JobChange]) -> Vec<RoleChange> {
        let mut rows = BTreeMap::new();
        for change in changes {
            let old = self.job_with_row(&change.role).map(|(_, row)| row.name.clone());
            let new = change.row();
            if old != new {
                // The state is part of the row's name, so a new state needs a new row. Setting the
                // old row to `Free` deletes it. `Blocked` keeps the new one without an owner.
                rows.extend(old.map(|old| (old, Owner::Free)));
                rows.extend(new.map(|new| (new, Owner::Blocked)));
            }
        }
        rows.into_iter().map(|(row, owner)| RoleChange::owner(row, owner)).collect()
    }

    /// Returns the cluster-wide schedule settings. They exist from the first schedule on, or once
    /// the previous cluster's snapshots have been restored.
    pub(crate) fn terms(&self) -> Option<Terms> {
        v2::read_terms_row(&self.roles.iter().next()?.name)
    }

    /// Encodes new schedule settings as changes to the role table.
    pub(crate) fn terms_rows(&self, terms: Terms) -> Vec<RoleChange> {
        let old = self.roles.iter().next().filter(|row| v2::is_terms_row(&row.name));
        let old = old.map(|row| RoleChange::owner(&row.name, Owner::Free));
        old.into_iter().chain([RoleChange::owner(v2::terms_row(terms), Owner::Blocked)]).collect()
    }

    /// Returns the rows for a snapshot: schedules, crontabs, and the services that had a standby or
    /// are already missed.
    pub(crate) fn schedule_rows(&self) -> impl Iterator<Item = &str> {
        let jobs = self.remembered_jobs().zip(self.roles.iter());
        let is_kept = |record: &JobRecord| record.hosts.is_some() || record.had_standby;
        jobs.filter(move |(job, _)| {
            matches!(job.class, Class::Schedule | Class::Orphan) || job.record.as_ref().is_some_and(is_kept)
        })
        .map(|(_, row)| row.name.as_str())
    }

    /// The rows that hold the state of jobs. Only for the simulator, which recomputes digests.
    pub fn job_record_rows(&self) -> &[RoleRow] {
        &self.roles.as_slice()[..self.job_count()]
    }

    fn job_pages(&self) -> impl Iterator<Item = &Jobs> + Clone {
        let pages = self.roles.pages().iter().map(|(_, page)| jobs_in(page));
        pages.take_while(|jobs| !jobs.list.is_empty())
    }

    fn job_with_row(&self, role: &str) -> Option<(&StoredJob, &RoleRow)> {
        let (pages, is_before) = (self.roles.pages(), |job: &StoredJob| job.role.as_str() < role);
        let before = pages.partition_point(|(_, page)| jobs_in(page).list.last().is_some_and(is_before));
        let page = &pages.get(before)?.1;
        let jobs = &jobs_in(page).list;
        let at = jobs.partition_point(is_before);
        jobs.get(at).filter(|job| job.role == role).map(|job| (job, &page.rows[at]))
    }
}
