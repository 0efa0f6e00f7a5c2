//! A view's role requests and job state, as types. Each is decoded once, and shared with the next view unless it changes.
//!
//! The records and rows stay the truth: the digest is made of them, and they keep what only a later build can read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use crate::member::{Member, MemberId, is_name};
use crate::model::crontab::{CRONTAB_PREFIX, Versions};
use crate::model::job::{Class, Progress, RoleMark, Terms};
use crate::model::request::{ROLES_MAX, Requests, RoleRequest};
use crate::token::Token;
use crate::wire::{Feature, v2, v3};

use super::pages::Page;
use super::table::{Owner, Role, RoleChange};
use super::{Having, View, ViewId};

/// Most scheduled roles of one view.
pub(crate) const SCHEDULES_MAX: usize = 1_024;

/// The requests of each member that has any.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct RequestTable(Arc<BTreeMap<MemberId, Arc<Decoded>>>);

/// A record, and its requests once somebody has asked for them.
///
/// They can take many times the memory of their bytes, so a view that merely arrives must not decode them.
#[derive(Debug)]
struct Decoded(Arc<Member>, OnceLock<Requests>);

impl PartialEq for Decoded {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl Eq for Decoded {}

impl RequestTable {
    /// This table with these records, and without the members that are `gone`.
    pub(super) fn with<'a>(
        &self,
        gone: impl Iterator<Item = &'a MemberId>,
        records: impl Iterator<Item = &'a Arc<Member>>,
    ) -> Self {
        let mut table = Arc::clone(&self.0);
        let new = records.map(|record| (&record.id, Some(record).filter(|it| !it.has_only_bare_jobs())));
        for (id, record) in new.chain(gone.map(|id| (id, None))) {
            if let Some(record) = record {
                Arc::make_mut(&mut table).insert(*id, Arc::new(Decoded(Arc::clone(record), OnceLock::new())));
            } else if table.contains_key(id) {
                Arc::make_mut(&mut table).remove(id);
            }
        }
        Self(table)
    }

    pub(crate) fn of(&self, member: &MemberId) -> &Requests {
        static NONE: Requests = Requests { by_wish: BTreeMap::new(), updates: BTreeMap::new() };
        self.0.get(member).map_or(&NONE, |it| it.1.get_or_init(|| it.0.decode_requests()))
    }

    /// The requests of `record`, each with the index and the name of its wish. The table must have this version of it.
    pub(crate) fn named<'a, 'r>(
        &'a self,
        record: &'r Member,
    ) -> impl Iterator<Item = (usize, &'r str, &'a RoleRequest)> {
        let requests = self.of(&record.id).by_wish.iter();
        requests
            .filter_map(|(place, request)| Some((*place, record.roles.get(*place)?.role.as_str(), request)))
    }
}

/// A job that a view remembers.
#[derive(PartialEq, Eq, Debug)]
pub(crate) struct Job {
    pub(crate) role: String,
    pub(crate) class: Class,
    /// `None` if this build can't read it.
    pub(crate) mark: Option<RoleMark>,
    /// The view that last changed it.
    pub(crate) since: ViewId,
}

/// The jobs of one page of the role table: one for each of its first rows.
pub(super) struct Jobs {
    list: Vec<Job>,
    schedules: usize,
    newest_revision: Option<Token>,
}

impl Jobs {
    fn decode(rows: &[Role], has_fields: bool) -> Self {
        let decode = |row: &Role| {
            let (role, class, mark) = v2::read_job_row(&row.name, has_fields);
            Job { role: role.to_owned(), class, mark, since: row.since }
        };
        let list: Vec<Job> = rows.iter().take_while(|row| v2::is_job_row(&row.name)).map(decode).collect();
        let progress = list.iter().filter_map(|job| job.mark.as_ref()?.progress.as_ref());
        Self {
            schedules: list.iter().filter(|job| job.class == Class::Schedule).count(),
            newest_revision: progress.map(|progress| progress.revision).max(),
            list,
        }
    }
}

/// What a change makes of one job. Without a state, the view forgets the job.
#[derive(Debug)]
pub(crate) struct JobChange {
    pub(crate) role: String,
    pub(crate) state: Option<(Class, RoleMark)>,
}

impl JobChange {
    /// Whether a view has room for a state of this size.
    pub(crate) fn fits(&self) -> bool {
        let fits = |has_fields, max| self.row(has_fields).is_none_or(|row| row.len() <= max);
        fits(false, v2::JOB_ROW_BYTES_MAX) && fits(true, v3::JOB_ROW_BYTES_MAX)
    }

    /// The schedule in a row of a memo.
    pub(crate) fn read_schedule(row: &str) -> Option<(&str, RoleMark)> {
        let (role, class, mark) = v2::read_job_row(row, true);
        Some((role, mark?)).filter(|_| class == Class::Schedule && is_name(role))
    }

    /// The versions of a crontab in a row of a memo.
    pub(crate) fn read_crontab(row: &str) -> Option<Self> {
        let (role, class, mark) = v2::read_job_row(row, true);
        let mark =
            mark.filter(|mark| mark.versions.is_some() && class != Class::Schedule && is_name(role))?;
        Some(Self { role: role.into(), state: Some((Class::Orphan, mark)) })
    }

    fn row(&self, has_fields: bool) -> Option<String> {
        self.state.as_ref().map(|(class, mark)| v2::job_row(&self.role, *class, mark, has_fields))
    }
}

impl View {
    /// The requests of its members.
    pub(crate) fn requests(&self) -> &RequestTable {
        &self.index.requests
    }

    /// The roles for which some candidate has a schedule.
    pub(crate) fn scheduled_roles(&self) -> BTreeSet<&str> {
        let wishes = self
            .records_having(Having::Roles)
            .flat_map(|m| m.roles.iter().enumerate().filter(|(place, _)| m.is_scheduled_at(*place)));
        wishes.map(|(_, wish)| wish.role.as_str()).collect()
    }

    /// The address that the owner of this role has published for its present turn.
    ///
    /// It appears one view after the work began. See [`RoleOptions::address`](crate::RoleOptions::address).
    //= docs/protocol.md#ro-12
    pub fn role_address(&self, role: &str) -> Option<&str> {
        let owner = self.owner_record(role)?;
        let (place, shard) = owner.cover(role)?;
        let turn = (shard.unwrap_or(0), self.turn_token(self.role(role)?));
        let addresses = &self.index.requests.of(&owner.id).by_wish.get(&place)?.addresses;
        addresses.iter().find(|(_, turns)| turns.contains(&turn)).map(|(address, _)| address.as_str())
    }

    /// What the cluster remembers about a role, from wire version 2.
    pub fn role_mark(&self, role: &str) -> Option<RoleMark> {
        self.job_state(role).cloned()
    }

    /// All marks, by the names of their roles.
    ///
    /// A schedule, and a job whose last candidate crashed, keep their marks until an operator
    /// forgets them. [`View::roles`] may not list those.
    pub fn role_marks(&self) -> impl Iterator<Item = (&str, RoleMark)> {
        self.remembered_jobs().filter_map(|job| Some((job.role.as_str(), job.mark.clone()?)))
    }

    /// The jobs that it remembers, by name.
    pub(crate) fn remembered_jobs(&self) -> impl Iterator<Item = &Job> + Clone {
        self.job_pages().flat_map(|jobs| &jobs.list)
    }

    /// The role and the versions of each crontab.
    pub(crate) fn crontabs(&self) -> impl Iterator<Item = (&str, &Versions)> {
        let is_before = |job: &Job| job.role.as_str() < CRONTAB_PREFIX;
        let jobs = self.job_pages().flat_map(move |jobs| &jobs.list[jobs.list.partition_point(is_before)..]);
        jobs.take_while(|job| job.role.starts_with(CRONTAB_PREFIX))
            .filter_map(|job| Some((job.role.as_str(), job.mark.as_ref()?.versions.as_deref()?)))
    }

    pub(crate) fn remembered_job(&self, role: &str) -> Option<&Job> {
        Some(self.job_with_row(role)?.0)
    }

    /// How many jobs it remembers. The terms count as one.
    pub(crate) fn job_count(&self) -> usize {
        self.roles.marks()
    }

    pub(crate) fn schedule_count(&self) -> usize {
        self.job_pages().map(|jobs| jobs.schedules).sum()
    }

    /// The newest revision of any schedule's progress.
    pub(crate) fn newest_revision(&self) -> Option<Token> {
        self.job_pages().filter_map(|jobs| jobs.newest_revision).max()
    }

    /// The jobs that `other` lacks, or has otherwise.
    pub(crate) fn jobs_unlike<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a Job> {
        // In another wire version, the same rows can read otherwise.
        let is_read_alike = self.has(Feature::Memos) == other.has(Feature::Memos);
        let all = (!is_read_alike).then(|| self.job_pages()).into_iter().flatten();
        let own = is_read_alike.then(|| self.roles.pages_apart_from(&other.roles)).into_iter().flatten();
        let jobs = all.chain(own.map(|page| self.jobs_in(page))).flat_map(|jobs| &jobs.list);
        jobs.filter(|job| other.remembered_job(&job.role) != Some(job))
    }

    /// Whether `other` has the same rows with the state of jobs.
    pub(crate) fn has_same_marks(&self, other: &Self) -> bool {
        let is_mark = |row: &&Role| v2::is_job_row(&row.name);
        let (own, theirs) = (self.roles.apart_from(&other.roles), other.roles.apart_from(&self.roles));
        own.take_while(is_mark).eq(theirs.take_while(is_mark))
    }

    /// As [`View::role_mark`], without a copy.
    pub(crate) fn job_state(&self, role: &str) -> Option<&RoleMark> {
        self.remembered_job(role)?.mark.as_ref()
    }

    /// The progress of a schedule, while the view names this turn.
    pub(crate) fn progress(&self, role: &str, turn: Token) -> Option<Progress> {
        self.role(role).filter(|role| self.turn_token(role) == turn)?;
        self.job_state(role)?.progress
    }

    /// Whether it remembers a job that nobody asks for.
    pub(crate) fn can_forget(&self, role: &str) -> bool {
        is_name(role)
            && self.remembered_job(role).is_some()
            && self.records_having(Having::Roles).all(|m| m.job_place(role).is_none())
    }

    pub(crate) fn room_for_schedules(&self) -> usize {
        SCHEDULES_MAX.saturating_sub(self.schedule_count()).min(ROLES_MAX.saturating_sub(self.job_count()))
    }

    /// `changes` as a change carries them. A free row that nobody wants is dropped, and a blocked one stays.
    pub(crate) fn job_rows(&self, changes: &[JobChange]) -> Vec<RoleChange> {
        let mut rows = BTreeMap::new();
        for change in changes {
            let old = self.job_with_row(&change.role).map(|(_, row)| row.name.clone());
            let new = change.row(self.has(Feature::Memos));
            if old != new {
                rows.extend(old.map(|old| (old, Owner::Free)));
                rows.extend(new.map(|new| (new, Owner::Blocked)));
            }
        }
        rows.into_iter().map(|(row, owner)| RoleChange::owner(row, owner)).collect()
    }

    /// How it keeps its schedules. A view has terms from its first schedule on, or once it has restored the memos.
    pub(crate) fn terms(&self) -> Option<Terms> {
        v2::read_terms_row(&self.roles.iter().next()?.name)
    }

    /// New terms, as a change carries them.
    pub(crate) fn terms_rows(&self, terms: Terms) -> Vec<RoleChange> {
        let old = self.roles.iter().next().filter(|row| v2::is_terms_row(&row.name));
        let old = old.map(|row| RoleChange::owner(&row.name, Owner::Free));
        old.into_iter().chain([RoleChange::owner(v2::terms_row(terms), Owner::Blocked)]).collect()
    }

    /// The rows of its schedules and crontabs, for a memo.
    pub(crate) fn schedule_rows(&self) -> impl Iterator<Item = &str> {
        let jobs = self.remembered_jobs().zip(self.roles.iter());
        let is_crontab = |job: &Job| job.mark.as_ref().is_some_and(|mark| mark.versions.is_some());
        jobs.filter(move |(job, _)| job.class == Class::Schedule || is_crontab(job))
            .map(|(_, row)| row.name.as_str())
    }

    /// Leaves only what version 2 knows of jobs.
    //= docs/protocol.md#wr-20
    pub(super) fn drop_job_fields(&mut self) {
        let plain = |row: &Role| {
            let (role, class, mark) = v2::read_job_row(&row.name, false);
            Some(Role { name: v2::job_row(role, class, &mark?, false), ..row.clone() })
        };
        let marks = self.roles.iter().take(self.job_count()).filter_map(plain);
        self.roles = Arc::new(marks.chain(self.each_role().cloned()).collect());
    }

    /// The rows that hold the state of jobs. Only for the simulator, which recomputes digests.
    #[doc(hidden)]
    pub fn mark_rows(&self) -> &[Role] {
        &self.roles.as_slice()[..self.job_count()]
    }

    fn jobs_in<'a>(&self, page: &'a Page<Role>) -> &'a Jobs {
        let has_fields = self.has(Feature::Memos);
        page.summary.jobs[usize::from(has_fields)].get_or_init(|| Jobs::decode(&page.rows, has_fields))
    }

    fn job_pages(&self) -> impl Iterator<Item = &Jobs> + Clone {
        let pages = self.roles.pages().iter().map(|(_, page)| self.jobs_in(page));
        pages.take_while(|jobs| !jobs.list.is_empty())
    }

    fn job_with_row(&self, role: &str) -> Option<(&Job, &Role)> {
        let (pages, is_before) = (self.roles.pages(), |job: &Job| job.role.as_str() < role);
        let before = pages.partition_point(|(_, page)| self.jobs_in(page).list.last().is_some_and(is_before));
        let page = &pages.get(before)?.1;
        let jobs = &self.jobs_in(page).list;
        let at = jobs.partition_point(is_before);
        jobs.get(at).filter(|job| job.role == role).map(|job| (job, &page.rows[at]))
    }
}
