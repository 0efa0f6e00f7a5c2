//! Reads and writes the role requests in a member's record.
//!
//! A role is a job, lock or shard with one owner at a time. The record, a member's entry in the
//! view, has one request ([`RoleRequest`]) for each role or group of shards that the member wants.
//! A turn is one term of ownership, identified by a growing fencing token. An owner releases a role
//! by setting its request's `done` to the token of its turn.
//!
//! The record's extensions have the details, by the same index: a [`RequestKind`] (such
//! as lock or job) and a [`RequestDetails`] (such as schedules and addresses).

use std::collections::BTreeMap;

use crate::model::roles::job::JobUpdate;
use crate::model::roles::request::{
    MEMBER_ROLES_MAX, ROLE_REQUESTS_MAX, RequestDetails, RequestKind, RoleRequest, ShardsRequest, shard_of,
};
use crate::model::roles::scope::Scope;
use crate::model::roles::secret::TurnKey;
use crate::model::token::Token;
use crate::wire::extension::{self, Extension as _};
use crate::wire::roles::v2::{self, RawRequests};

use super::Member;

impl Member {
    /// Whether the role requests are valid and within the size limits.
    //= docs/protocol.md#wr-10
    pub(super) fn has_valid_role_requests(&self) -> bool {
        let role_requests = &self.roles;
        let may_have_many = || {
            role_requests.len() <= MEMBER_ROLES_MAX
                && role_requests.is_sorted_by(|one, next| one.key() < next.key())
        };
        // Job state is stored under reserved role names, which members must not request.
        let is_plausible = |request: &RoleRequest| request.is_plausible() && !v2::is_job_row(&request.role);
        (role_requests.len() <= ROLE_REQUESTS_MAX || may_have_many())
            && role_requests.iter().all(is_plausible)
    }

    /// Returns the index of the role request with this [key](RoleRequest::key): `(is_group, name)`.
    pub(crate) fn request_index(&self, key: (bool, &str)) -> Option<usize> {
        if self.roles.len() <= ROLE_REQUESTS_MAX {
            // Only large records are guaranteed to be sorted.
            return self.roles.iter().position(|request| request.key() == key);
        }
        self.roles.binary_search_by(|request| request.key().cmp(&key)).ok()
    }

    /// Returns the member's request for the shards of `group`.
    pub(crate) fn group_request(&self, group: &str) -> Option<&ShardsRequest> {
        self.roles[self.request_index((true, group))?].shards.as_ref()
    }

    /// Returns the index of the request that covers `role`. If that is a request for the role's
    /// group, also returns the shard number.
    pub(crate) fn cover(&self, role: &str) -> Option<(usize, Option<u16>)> {
        self.request_index((false, role)).map(|index| (index, None)).or_else(|| {
            let (group, shard) = shard_of(role)?;
            let index = self.request_index((true, group))?;
            (shard < self.roles[index].shards.as_ref()?.count).then_some((index, Some(shard)))
        })
    }

    fn request_for(&self, role: &str) -> Option<(&RoleRequest, Option<(u16, &ShardsRequest)>)> {
        let (index, shard) = self.cover(role)?;
        let request = &self.roles[index];
        Some((request, shard.zip(request.shards.as_ref())))
    }

    /// Whether the member has released the term `turn`, or no longer requests the role.
    //= docs/protocol.md#ro-5
    pub(crate) fn has_given_up(&self, role: &str, turn: Token) -> bool {
        self.request_for(role).is_none_or(|(request, shard)| {
            let is_done = request.done >= turn;
            // A group's shards share one `done`, so `given_up` lists those that it applies to. The
            // member can't own a `busy` shard, because work from an old turn is still running.
            shard.map_or(is_done, |(shard, shards)| {
                is_done && shards.given_up.contains(&shard) || shards.busy.contains(&shard)
            })
        })
    }

    /// Whether the member would accept ownership of `role` now.
    pub(crate) fn wants(&self, role: &str) -> bool {
        let is_able =
            |shard: Option<(u16, &ShardsRequest)>| shard.is_none_or(|(shard, s)| !s.busy.contains(&shard));
        !self.drains && self.request_for(role).is_some_and(|(_, shard)| is_able(shard))
    }

    /// Whether the member would accept `role` and, for a shard, agrees on the shard `count`.
    //= docs/protocol.md#ro-2
    pub(crate) fn suits(&self, role: &str, count: Option<u16>) -> bool {
        self.wants(role) && shard_of(role).is_none_or(|(group, _)| self.agrees(group, count))
    }

    /// Whether the member expects `count` shards in `group`, or does not request that group.
    pub(crate) fn agrees(&self, group: &str, count: Option<u16>) -> bool {
        self.group_request(group).is_none_or(|shards| Some(shards.count) == count)
    }

    /// Returns the kind of the role request at this index.
    pub(crate) fn kind_at(&self, index: usize) -> RequestKind {
        v2::read_kind(&self.extensions, index)
    }

    /// Whether the role request at this index has a schedule, even one that this build can't read.
    pub(crate) fn is_scheduled_at(&self, index: usize) -> bool {
        v2::read_is_scheduled(&self.extensions, index)
    }

    /// Whether any role request has a schedule.
    pub(crate) fn has_schedule(&self) -> bool {
        !self.has_only_bare_jobs() && (0..self.roles.len()).any(|index| self.is_scheduled_at(index))
    }

    /// Whether all role requests have the default kind and no further details.
    pub(crate) fn has_only_bare_jobs(&self) -> bool {
        !v2::has_any_requests(&self.extensions)
    }

    /// Returns the kind of the request that covers `role`.
    pub(crate) fn kind_of(&self, role: &str) -> RequestKind {
        // Most records have no kinds, so skip the search for them.
        let request = if self.has_only_bare_jobs() { None } else { self.cover(role) };
        request.map(|(index, _)| self.kind_at(index)).unwrap_or_default()
    }

    /// Returns the requested roles that are jobs: neither shard groups nor locks.
    pub(crate) fn jobs(&self) -> impl Iterator<Item = &str> {
        let single = self.roles.iter().enumerate().filter(|(_, request)| request.shards.is_none());
        single.filter(|(index, _)| !self.kind_at(*index).is_lock).map(|(_, request)| request.role.as_str())
    }

    /// Returns the names of the roles and groups that the member's own process asks for. Locks don't count.
    pub fn own_roles(&self) -> impl Iterator<Item = &str> {
        let is_own = |kind: RequestKind| !kind.is_client && !kind.is_lock;
        let own = self.roles.iter().enumerate().filter(move |(index, _)| is_own(self.kind_at(*index)));
        own.map(|(_, request)| request.role.as_str())
    }

    /// Returns whether the member asks for anything on behalf of a client.
    pub fn has_clients(&self) -> bool {
        (0..self.roles.len()).any(|index| self.kind_at(index).is_client)
    }

    /// Returns the index of the request for `role`, if that is one of the [jobs](Self::jobs).
    pub(crate) fn job_index(&self, role: &str) -> Option<usize> {
        self.request_index((false, role)).filter(|index| !self.kind_at(*index).is_lock)
    }

    /// Returns the requests for groups of shards.
    pub(crate) fn group_requests(&self) -> impl Iterator<Item = &RoleRequest> {
        // A large record is sorted, and has its groups last.
        let is_sorted = self.roles.len() > ROLE_REQUESTS_MAX;
        let first =
            if is_sorted { self.roles.partition_point(|request| request.shards.is_none()) } else { 0 };
        self.roles[first..].iter().filter(|request| request.shards.is_some())
    }

    /// Decodes the details of the role requests, by their index. A view caches the result for its members.
    pub(crate) fn decode_details(&self) -> BTreeMap<usize, RequestDetails> {
        v2::read_details(&self.extensions, self.roles.len())
    }

    /// Decodes the job updates, by role. A view caches these too.
    pub(crate) fn decode_updates(&self) -> BTreeMap<String, JobUpdate> {
        v2::read_updates(&self.extensions, self.roles.len())
    }

    /// Whether [`Self::decode_details`] returns the same for `other`.
    pub(crate) fn has_same_details(&self, other: &Self) -> bool {
        self.roles.len() == other.roles.len()
            && v2::has_same_details(&self.extensions, &other.extensions, self.roles.len())
    }

    /// Returns the roles that this version of the record may affect, if it replaces `old`.
    pub(crate) fn touched_since(&self, old: &Self) -> Scope {
        // The key and the synced view change with locks and runs, and rank no candidate.
        let affects_all = |extension: &&(u8, Vec<u8>)| {
            ![extension::REQUESTS, TurnKey::NUMBER, extension::STORAGE].contains(&extension.0)
        };
        let has_same_standing = (&self.seat, self.drains, self.wire) == (&old.seat, old.drains, old.wire)
            && self.extensions.iter().filter(affects_all).eq(old.extensions.iter().filter(affects_all));
        if !has_same_standing {
            return Scope::All;
        }
        let requests = RawRequests::new(&self.roles, &self.extensions);
        requests.touched_since(RawRequests::new(&old.roles, &old.extensions))
    }

    /// Returns the encoded details of all role requests.
    pub(crate) fn request_details(&self) -> Option<&[u8]> {
        extension::find(&self.extensions, extension::REQUESTS)
    }

    pub(crate) fn set_request_details(&mut self, details: Option<Vec<u8>>) {
        self.extensions = v2::with_request_bytes(&self.extensions, details);
    }

    /// Returns a copy with other requests, which have no details yet.
    pub(crate) fn with_bare_requests(&self, roles: Vec<RoleRequest>) -> Self {
        self.with_requests(roles, v2::with_request_bytes(&self.extensions, None))
    }

    /// Returns a copy with other requests and extensions. Unlike a clone, it does not copy the old ones
    /// first.
    pub(crate) fn with_requests(&self, roles: Vec<RoleRequest>, extensions: Vec<(u8, Vec<u8>)>) -> Self {
        Self {
            name: self.name.clone(),
            seat: self.seat.clone(),
            tags: self.tags.clone(),
            build: self.build.clone(),
            roles,
            extensions,
            ..*self
        }
    }
}
