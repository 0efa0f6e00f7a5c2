//! Caches what is derived from the members' records: decoded requests, deltas and differences.
//!
//! A record may describe two thousand jobs, so each pass over it costs more than the rest of a view.
//! Yet a new version is sent, voted on, installed and compared by several parts of a member. So the
//! results are kept beside the record, and later views share them until it changes.
//!
//! Every cached value is a function of the records alone. A miss only costs time.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use crate::member::{Member, MemberId, Shortened};
use crate::model::roles::candidacy::Candidacy;
use crate::model::roles::job::JobUpdate;
use crate::model::roles::request::{ROLE_REQUESTS_MAX, RequestDetails};
use crate::model::roles::scope::Scope;

/// The request details, such as schedules and addresses, of each member that has any.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct RequestTable(Arc<BTreeMap<MemberId, Arc<Cached>>>);

/// One version of a member's record.
///
/// Decoded requests can be many times larger, so merely receiving a view must not decode them.
#[derive(Debug)]
struct Cached {
    record: Arc<Member>,
    /// Shared with the versions that differ only in job updates.
    details: Arc<OnceLock<BTreeMap<usize, RequestDetails>>>,
    updates: OnceLock<BTreeMap<String, JobUpdate>>,
    /// The first newer version that this member has seen. Usually it is the one in a later view.
    successor: OnceLock<Successor>,
}

impl PartialEq for Cached {
    fn eq(&self, other: &Self) -> bool {
        self.record == other.record
    }
}

impl Eq for Cached {}

/// A newer version of a record, and how it differs.
#[derive(Debug)]
pub(in crate::view) struct Successor {
    pub(in crate::view) record: Arc<Member>,
    /// Holds `None` if a delta would not be shorter.
    pub(in crate::view) shortened: OnceLock<Option<Shortened>>,
    touched: OnceLock<Scope>,
}

impl RequestTable {
    /// Returns a copy with `records` added or replaced, and without the members that are `gone`.
    pub(in crate::view) fn with<'a>(
        &self,
        gone: impl Iterator<Item = &'a MemberId>,
        records: impl Iterator<Item = &'a Arc<Member>>,
    ) -> Self {
        let mut table = Arc::clone(&self.0);
        let needs_cache =
            |record: &&Arc<Member>| !record.has_only_bare_jobs() || record.roles.len() > ROLE_REQUESTS_MAX;
        let new = records.map(|record| (&record.id, Some(record).filter(needs_cache)));
        for (id, record) in new.chain(gone.map(|id| (id, None))) {
            if let Some(record) = record {
                let alike = self.0.get(id).filter(|old| old.record.has_same_details(record));
                let cached = Cached {
                    record: Arc::clone(record),
                    details: alike.map(|old| Arc::clone(&old.details)).unwrap_or_default(),
                    updates: OnceLock::new(),
                    successor: OnceLock::new(),
                };
                Arc::make_mut(&mut table).insert(*id, Arc::new(cached));
            } else if table.contains_key(id) {
                Arc::make_mut(&mut table).remove(id);
            }
        }
        Self(table)
    }

    pub(crate) fn of(&self, member: &MemberId) -> MemberRequests<'_> {
        MemberRequests(self.0.get(member).map(Arc::as_ref))
    }

    /// Returns the requests of `record`, each with its index and role name. The table must hold
    /// this version of the record.
    pub(crate) fn named<'a, 'r>(
        &'a self,
        record: &'r Member,
    ) -> impl Iterator<Item = (usize, &'r str, &'a RequestDetails)> {
        let requests = self.of(&record.id).details().iter();
        requests.filter_map(|(position, details)| {
            Some((*position, record.roles.get(*position)?.role.as_str(), details))
        })
    }

    /// Returns the members' updates for one job.
    pub(crate) fn updates_of(&self, role: &str) -> impl Iterator<Item = (MemberId, &JobUpdate)> {
        self.0.keys().filter_map(move |member| Some((*member, self.of(member).updates().get(role)?)))
    }

    /// Returns the members' updates for all jobs.
    pub(crate) fn all_updates(&self) -> impl Iterator<Item = (&String, &JobUpdate)> {
        self.0.keys().flat_map(|member| self.of(member).updates())
    }

    /// Returns the roles that `new` may affect. `old` is the version that this table holds.
    pub(crate) fn touched(&self, old: &Member, new: &Arc<Member>) -> Cow<'_, Scope> {
        match self.as_successor(new) {
            Some(successor) => Cow::Borrowed(successor.touched.get_or_init(|| new.touched_since(old))),
            None => Cow::Owned(new.touched_since(old)),
        }
    }

    /// Returns the cache for `record` as the next version, unless another version has taken it.
    pub(in crate::view) fn as_successor(&self, record: &Arc<Member>) -> Option<&Successor> {
        let successor = self.0.get(&record.id)?.successor.get_or_init(|| Successor {
            record: Arc::clone(record),
            shortened: OnceLock::new(),
            touched: OnceLock::new(),
        });
        Arc::ptr_eq(&successor.record, record).then_some(successor)
    }

    pub(in crate::view) fn successor_of(&self, member: &MemberId) -> Option<&Successor> {
        self.0.get(member)?.successor.get()
    }
}

/// The requests of one member. Each part is decoded on first use.
#[derive(Clone, Copy)]
pub(crate) struct MemberRequests<'a>(Option<&'a Cached>);

impl<'a> MemberRequests<'a> {
    /// The details of each request that has any, by its index in the record.
    pub(crate) fn details(self) -> &'a BTreeMap<usize, RequestDetails> {
        static NONE: BTreeMap<usize, RequestDetails> = BTreeMap::new();
        self.0.map_or(&NONE, |it| it.details.get_or_init(|| it.record.decode_details()))
    }

    /// The changes that the member requests to each job's state, such as the result of a run.
    pub(crate) fn updates(self) -> &'a BTreeMap<String, JobUpdate> {
        static NONE: BTreeMap<String, JobUpdate> = BTreeMap::new();
        self.0.map_or(&NONE, |it| it.updates.get_or_init(|| it.record.decode_updates()))
    }

    /// Returns the candidates behind the request at `index`. A request without details has one
    /// default candidate.
    pub(crate) fn candidates(self, index: usize) -> &'a [Candidacy] {
        static BARE: [Candidacy; 1] = [Candidacy::BARE];
        self.details().get(&index).and_then(|details| details.candidates.as_deref()).unwrap_or(&BARE)
    }
}
