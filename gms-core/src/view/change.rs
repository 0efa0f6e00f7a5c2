//! A view change, and how it is validated and applied.
//!
//! Members agree on each [`Change`] by Paxos, and apply it to the previous view (the base), as Raft
//! applies a log entry. [`View::apply`] is deterministic, and rejects a change that would break an
//! invariant, such as unique names or one member per seat (one of the cluster's votes). Digests
//! chain the views, so a change never applies to a different view with the same number.

mod roles;

use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize};

use super::members::{Edit, MemberPages};
use super::roles::requests::RequestTable;
use super::roles::table::{Owner, RoleChange};
use super::{Digest, View, ViewId, ViewMember};
use crate::evidence::Evidence;
use crate::member::{Member, MemberId};
use crate::model::small_map::SmallMap;
use crate::model::token::Token;
use crate::seeds::{SeedList, SeedName};

/// A member that leaves a view because it is dead or silent, and why.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Crashed {
    /// The removed member.
    pub member: MemberId,
    /// The evidence for the removal: accusations, the final check and the removal votes.
    pub evidence: Arc<Evidence>,
}

/// A member that an operator removed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Expelled {
    /// The expelled member.
    pub member: MemberId,
    /// The operator's reason.
    pub reason: String,
    /// Name of the member at which the operator asked.
    pub by: String,
}

/// The difference between a view and its successor. It may be empty.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Change {
    /// The number of the view to which this change applies.
    pub base: ViewId,
    /// Digest of the base view.
    pub base_digest: Digest,
    /// The new view's coordinator: the original proposer, or its successor if the proposer leaves.
    pub coordinator: MemberId,
    /// The members that join, in the order of the new view.
    #[serde(deserialize_with = "records_by_value")]
    pub joined: Vec<Arc<Member>>,
    /// The members that leave gracefully.
    pub left: Vec<MemberId>,
    /// The members that the failure detector removes.
    pub crashed: Vec<Crashed>,
    /// The members that an operator removes.
    pub expelled: Vec<Expelled>,
    /// Updated records of members that stay.
    #[serde(deserialize_with = "records_by_value")]
    pub updated: Vec<Arc<Member>>,
    /// The new seed list, if it changes.
    pub seeds: Option<SeedList>,
    /// The roles (jobs, locks and shards) whose owner, term of ownership or handover changes.
    pub roles: Vec<RoleChange>,
}

impl Change {
    /// Creates an empty change of `base`, proposed by `coordinator`.
    pub const fn empty(base: &View, coordinator: MemberId) -> Self {
        Self {
            base: base.id,
            base_digest: base.digest,
            coordinator,
            joined: Vec::new(),
            left: Vec::new(),
            crashed: Vec::new(),
            expelled: Vec::new(),
            updated: Vec::new(),
            seeds: None,
            roles: Vec::new(),
        }
    }

    /// Whether members, their records, the seeds and the roles stay as they are.
    pub const fn is_empty(&self) -> bool {
        self.joined.is_empty()
            && self.left.is_empty()
            && self.crashed.is_empty()
            && self.expelled.is_empty()
            && self.updated.is_empty()
            && self.seeds.is_none()
            && self.roles.is_empty()
    }

    /// Returns the number of the resulting view.
    pub const fn makes(&self) -> ViewId {
        self.base.next()
    }

    pub(crate) fn removed(&self) -> impl Iterator<Item = &MemberId> {
        let evicted = self.crashed.iter().map(|c| &c.member).chain(self.expelled.iter().map(|e| &e.member));
        evicted.chain(&self.left)
    }

    /// Whether this change removes `id`, for any reason.
    pub fn removes(&self, id: &MemberId) -> bool {
        self.left.contains(id) || self.evicts(id)
    }

    /// Whether `id` is removed involuntarily: as crashed, or by an operator.
    pub fn evicts(&self, id: &MemberId) -> bool {
        self.removes_crashed(id) || self.expelled.iter().any(|e| e.member == *id)
    }

    /// Whether the failure detector removes `id`.
    pub fn removes_crashed(&self, id: &MemberId) -> bool {
        self.crashed.iter().any(|c| c.member == *id)
    }

    /// Returns the resulting view's digest. It covers the base's number and digest, and what the
    /// change decides, but not the evidence.
    pub fn digest(&self) -> Digest {
        let mut hasher = blake3::Hasher::new();
        hasher.update(b"gms view 4");
        hasher.update(&self.base.0.to_be_bytes());
        hasher.update(self.base_digest.as_bytes());
        hasher.update(self.coordinator.as_bytes());
        let mut kind = |tag: u8, ids: &mut dyn ExactSizeIterator<Item = &MemberId>| {
            hasher.update(&[tag]);
            hasher.update(&(ids.len() as u64).to_be_bytes());
            for id in ids {
                hasher.update(id.as_bytes());
            }
        };
        kind(b'j', &mut self.joined.iter().map(|m| &m.id));
        kind(b'l', &mut self.left.iter());
        kind(b'c', &mut self.crashed.iter().map(|c| &c.member));
        kind(b'e', &mut self.expelled.iter().map(|e| &e.member));
        kind(b'u', &mut self.updated.iter().map(|m| &m.id));
        // A member gives each new record a new version, so hashing that covers the content.
        for member in &self.updated {
            hasher.update(&member.version.to_be_bytes());
        }
        let mut texts = |texts: &mut dyn ExactSizeIterator<Item = &str>| {
            hasher.update(&(texts.len() as u64).to_be_bytes());
            for text in texts {
                hasher.update(&(text.len() as u64).to_be_bytes());
                hasher.update(text.as_bytes());
            }
        };
        let seeds = self.seeds.as_ref().map_or_default(SeedList::names);
        texts(&mut seeds.iter().map(SeedName::as_str));
        texts(&mut self.roles.iter().map(|role| role.role.as_str()));
        for role in &self.roles {
            match role.owner {
                Some(Owner::Member(id)) => hasher.update(b"m").update(id.as_bytes()),
                Some(Owner::Free) => hasher.update(b"f"),
                Some(Owner::Blocked) => hasher.update(b"b"),
                None => hasher.update(b"s"),
            };
            match role.to {
                Some(id) => hasher.update(b"t").update(id.as_bytes()),
                None => hasher.update(b"n"),
            };
        }
        let mut bytes = [0; 16];
        bytes.copy_from_slice(&hasher.finalize().as_bytes()[..16]);
        Digest(bytes)
    }
}

impl View {
    /// Applies `change` and returns the next view. Member records are shared, not copied.
    ///
    /// # Errors
    ///
    /// [`ChangeError`] if the change has another base, or the result would be invalid.
    pub fn apply(&self, change: &Change) -> Result<Self, ChangeError> {
        if change.base != self.id || change.base_digest != self.digest {
            return Err(ChangeError::OtherBase { change: change.base, view: self.id });
        }
        let id = self.id.next();
        let gone = self.positions_of_removed(change).ok_or(ChangeError::Leavers)?;
        let kept = self.members.edited(&self.edits(change, &gone).ok_or(ChangeError::Updated)?);
        if let Some(joiner) = self.invalid_joiner(&kept, &gone, &change.joined) {
            return Err(ChangeError::Joiner(joiner.name.clone()));
        }
        let members =
            kept.with(change.joined.iter().map(|m| ViewMember { member: Arc::clone(m), joined_in: id }));
        let mut next = Self {
            id,
            digest: change.digest(),
            coordinator: change.coordinator,
            members,
            ..self.clone_without_members()
        };
        if next.is_empty() {
            return Err(ChangeError::Empty);
        }
        if let Some(seeds) = &change.seeds {
            next.retired_seed = self.seeds.names().iter().find(|name| seeds.seat(name).is_none()).cloned();
            next.seeds = seeds.decided_by(Token(self.epoch.saturating_add(id.0)));
        }
        let mut index = self.index.next(&gone, &next.members, &next.seeds, &next.coordinator);
        index.requests = self.requests_after(change);
        next.index = Arc::new(index);
        if !change.roles.is_empty() {
            next.roles = Arc::new(self.roles.changed(&change.roles, &next).ok_or(ChangeError::Roles)?);
        }
        if change.removed().any(|id| next.roles.has_owner(id)) {
            return Err(ChangeError::Roles);
        }
        next.change_cluster(change)?;
        if next.shares_a_seat() {
            return Err(ChangeError::SeatTaken);
        }
        if next.wire_versions().is_empty() {
            return Err(ChangeError::WireVersions);
        }
        if next.index.succession().next().is_none() {
            return Err(ChangeError::NobodyDecides);
        }
        Ok(next)
    }

    /// The record of a member after `change`, if it stays.
    pub(crate) fn member_after<'a>(&'a self, change: &'a Change, id: &MemberId) -> Option<&'a Member> {
        if change.removes(id) {
            return None;
        }
        let new = change.updated.iter().rfind(|new| new.id == *id);
        new.map(|new| &**new).or_else(|| self.member(id))
    }

    /// Returns the members' role requests after `change`.
    pub(crate) fn requests_after(&self, change: &Change) -> RequestTable {
        self.requests().with(change.removed(), change.updated.iter().chain(&change.joined))
    }

    /// Returns the sorted indexes of removed members, or `None` if one is unknown or named twice.
    fn positions_of_removed(&self, change: &Change) -> Option<Vec<usize>> {
        let mut positions: Vec<usize> = change.removed().map(|id| self.place(id)).collect::<Option<_>>()?;
        positions.sort_unstable();
        positions.is_sorted_by(|a, b| a < b).then_some(positions)
    }

    /// Returns the removals and updates, sorted by index, or `None` if an update is invalid.
    fn edits<'a>(&self, change: &'a Change, gone: &[usize]) -> Option<Vec<Edit<'a>>> {
        let mut edits: SmallMap<_, _> = gone.iter().map(|position| (*position, None)).collect();
        for record in &change.updated {
            let position = self.place(&record.id)?;
            let old =
                edits.insert(position, Some(record)).unwrap_or_else(|| Some(&self.at(position).member))?;
            let fits = old.name == record.name && old.endpoint == record.endpoint;
            if !fits || !record.is_newer_than(old.version) || record.fault().is_some() {
                return None;
            }
        }
        Some(edits.into_iter().collect())
    }

    /// Clones everything but the members.
    fn clone_without_members(&self) -> Self {
        Self {
            id: self.id,
            digest: self.digest,
            cluster: self.cluster,
            cluster_name: self.cluster_name.clone(),
            timing: self.timing.clone(),
            epoch: self.epoch,
            seeds: self.seeds.clone(),
            roles: Arc::clone(&self.roles),
            retired_seed: self.retired_seed.clone(),
            coordinator: self.coordinator,
            members: MemberPages::default(),
            index: Arc::clone(&self.index),
        }
    }

    /// Returns the first joiner that is malformed, is already a member, or conflicts with a `kept`
    /// member or an earlier joiner.
    fn invalid_joiner<'a>(
        &self,
        kept: &MemberPages,
        gone: &[usize],
        joiners: &'a [Arc<Member>],
    ) -> Option<&'a Member> {
        if joiners.is_empty() {
            return None;
        }
        let stays = |position: usize| gone.binary_search(&position).is_err();
        let is_taken = |id: &MemberId| self.contains(id) || self.index.place(id.short()).is_some_and(stays);
        let mut first = joiners.iter().position(|m| m.fault().is_some() || is_taken(&m.id));
        let kept = kept.resembling(joiners.iter().map(|m| &**m));
        let mut note = |position: Option<usize>| first = first.into_iter().chain(position).min();
        note(first_clash(&[], joiners, |m| m.id.short()));
        note(first_clash(&kept, joiners, |m| m.name.as_str()));
        note(first_clash(&kept, joiners, |m| m.endpoint.addr));
        first.map(|position| &*joiners[position])
    }
}

/// Returns the index of the first joiner that shares its key with `kept` or an earlier joiner.
fn first_clash<'a, K: Ord>(
    kept: &[&'a Member],
    joiners: &'a [Arc<Member>],
    key: impl Fn(&'a Member) -> K,
) -> Option<usize> {
    let mut keys: Vec<(K, usize)> =
        joiners.iter().enumerate().map(|(position, m)| (key(m), position)).collect();
    keys.sort_unstable();
    let among_joiners = keys.array_windows().filter(|[a, b]| a.0 == b.0).map(|[_, b]| b.1);
    let with_kept = kept.iter().filter_map(|m| {
        let key = key(m);
        let at = keys.partition_point(|(other, _)| *other < key);
        keys.get(at).filter(|(other, _)| *other == key).map(|(_, position)| *position)
    });
    among_joiners.chain(with_kept).min()
}

/// Deserializes records by value. The decoder limits a list's memory by its element size, and
/// would undercount a list of pointers.
fn records_by_value<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Arc<Member>>, D::Error> {
    Ok(Vec::<Member>::deserialize(deserializer)?.into_iter().map(Arc::new).collect())
}

/// Why a change can't be applied to a view.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ChangeError {
    /// The change is based on another view.
    #[error("change of view {change} does not apply to view {view}")]
    OtherBase {
        /// The change's base.
        change: ViewId,
        /// The view to which the change was applied.
        view: ViewId,
    },
    /// The change removes a non-member, or the same member twice.
    #[error("change removes a member that is not in the view, or one twice")]
    Leavers,
    /// A joiner is malformed, or clashes with a member in id, name or address.
    #[error("joiner {0:?} clashes with a member or has a malformed record")]
    Joiner(String),
    /// An update is for a non-member, changes a name or address, or is stale or malformed.
    #[error("change updates a member that is not in the view, or its name or address, or has an old record")]
    Updated,
    /// A role would belong to a non-member, or there would be too many roles.
    #[error("change gives a role to somebody who is not in the view, or makes too many roles")]
    Roles,
    /// Two members would hold the same seat (vote).
    #[error("change gives one seat to two members")]
    SeatTaken,
    /// The members would have no wire version in common.
    #[error("change leaves members that speak no common wire version")]
    WireVersions,
    /// No voting member would remain to decide the next view.
    #[error("change leaves nobody who could decide another")]
    NobodyDecides,
    /// The change would remove every member.
    #[error("change leaves nobody in the view")]
    Empty,
}
