//! The role table: who owns each role in a view.
//!
//! A role is a job, lock or shard with one owner at a time. Ownership is part of the view, so all
//! members agree on it. Each turn (one term of ownership) is identified by the fencing token of the
//! view that started it. A role is blocked while a former owner may still be working on it.
//!
//! The table starts with hidden "job rows", which store the state of jobs and are not roles.

use serde::{Deserialize, Serialize};

use crate::member::{Member, MemberId};
use crate::model::roles::request::{shard_names, shard_of};
use crate::model::roles::scope::Scope;
use crate::model::token::Token;
use crate::view::{Having, View, ViewId};
use crate::wire::roles::v2::is_job_row;

/// Who owns a role.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Owner {
    /// The member with this id owns the role.
    Member(MemberId),
    /// The role has no owner, and no former owner still works on it.
    Free,
    /// The role has no owner, but the last owner may still be working on it.
    Blocked,
}

/// One role of a view.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RoleRow {
    /// The role's name.
    pub name: String,
    /// The role's owner, or whether the role is free or blocked.
    pub owner: Owner,
    /// The view that last set `owner`.
    pub since: ViewId,
    /// The member to which the owner is asked to hand over, or `None` for no handover.
    pub to: Option<MemberId>,
}

/// The update to one role in a view change.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RoleChange {
    /// The role's name.
    pub role: String,
    /// The new owner, or `None` if the current term continues. Naming the same member again starts
    /// a new term of ownership.
    pub owner: Option<Owner>,
    /// The member to which the owner is asked to hand over, or `None` for no handover.
    pub to: Option<MemberId>,
}

/// An operator's request to move a role to another member.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Move {
    /// The role's name.
    pub role: String,
    /// The term of ownership to end. A delayed request therefore can't affect a later term.
    pub turn: Token,
    /// The member that should own the role next.
    pub to: MemberId,
}

impl RoleChange {
    /// Creates a change that sets the owner of `role`.
    pub fn owner(role: impl Into<String>, owner: Owner) -> Self {
        Self { role: role.into(), owner: Some(owner), to: None }
    }

    /// Creates a change that asks the owner to hand `role` over. `None` cancels a handover.
    pub fn to(role: impl Into<String>, to: Option<MemberId>) -> Self {
        Self { role: role.into(), owner: None, to }
    }
}

impl RoleRow {
    /// The member that owns the role, or `None` if it is free or blocked.
    pub const fn member(&self) -> Option<MemberId> {
        match self.owner {
            Owner::Member(id) => Some(id),
            Owner::Free | Owner::Blocked => None,
        }
    }
}

impl View {
    /// The roles, in the order of their names. In a large table the first call copies them, which
    /// [`View::role`] does not.
    pub fn roles(&self) -> &[RoleRow] {
        &self.roles.as_slice()[self.roles.job_row_count()..]
    }

    /// As [`View::roles`], without the copy.
    pub(crate) fn each_role(&self) -> impl Iterator<Item = &RoleRow> + Clone {
        self.roles.iter_from(self.roles.job_row_count())
    }

    /// Returns the roles in `scope`, in the order of their names.
    pub(crate) fn roles_in<'a>(&'a self, scope: &'a Scope) -> impl Iterator<Item = &'a RoleRow> {
        let all = scope.names().is_none().then(|| self.each_role());
        let names = scope.names().into_iter().flatten();
        all.into_iter().flatten().chain(names.filter_map(|name| self.role(name)))
    }

    pub(crate) fn role_count(&self) -> usize {
        self.roles.len() - self.roles.job_row_count()
    }

    /// Returns the role with this name, if a member requests it or may still be working on it.
    pub fn role(&self, name: &str) -> Option<&RoleRow> {
        self.roles.named(name)
    }

    /// Returns the roles that are missing or different in `other`.
    pub(crate) fn roles_unlike<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a RoleRow> {
        let rows = self.roles.apart_from(&other.roles);
        rows.filter(|row| !is_job_row(&row.name) && other.role(&row.name) != Some(row))
    }

    /// The shards of a group, with their numbers.
    pub(crate) fn shards<'a>(&'a self, group: &'a str) -> impl Iterator<Item = (u16, &'a RoleRow)> {
        let names = shard_names(group);
        let from = self.roles.partition_point(|role| role.name < names.start);
        let near = self.roles.iter_from(from).take_while(move |role| role.name < names.end);
        near.filter_map(move |role| {
            shard_of(&role.name).filter(|(of, _)| *of == group).map(|(_, shard)| (shard, role))
        })
    }

    /// Returns the number of shards in `group`. A shard's owner decides it, or else the oldest
    /// member that requests the group.
    //= docs/protocol.md#ro-9
    pub fn shard_count(&self, group: &str) -> Option<u16> {
        shard_count(self, self.records_having(Having::Roles), group)
    }

    /// Returns the fencing token of the owner's term: the token of the view that made it the owner.
    //= docs/protocol.md#ro-1
    pub const fn turn_token(&self, role: &RoleRow) -> Token {
        Token(self.epoch.saturating_add(role.since.0))
    }

    /// Whether the owner holds its current term on behalf of a client program.
    pub fn is_client_turn(&self, role: &str) -> bool {
        self.owner_record(role).is_some_and(|owner| owner.kind_of(role).is_client)
    }

    /// Whether the owner of this role holds it as a lock. Without an owner, whether a member waits
    /// for it as a lock.
    pub fn is_lock(&self, role: &str) -> bool {
        let locks = |record: &Member| record.kind_of(role).is_lock;
        self.owner_record(role).map_or_else(|| self.records_having(Having::Roles).any(locks), locks)
    }

    /// Whether any role exists or is requested.
    pub(crate) fn has_roles(&self) -> bool {
        self.role_count() > 0 || self.records_having(Having::Roles).next().is_some()
    }

    /// The record of a role's owner.
    pub(crate) fn owner_record(&self, role: &str) -> Option<&Member> {
        self.member(&self.role(role)?.member()?)
    }

    /// Returns the token of the current term of `role`, if `member` owns it.
    pub(crate) fn turn_of(&self, member: &MemberId, role: &str) -> Option<Token> {
        self.role(role).filter(|role| role.member() == Some(*member)).map(|role| self.turn_token(role))
    }
}

/// As [`View::shard_count`], but with the member records of a planned view.
pub(crate) fn shard_count<'a>(
    view: &View,
    records: impl Iterator<Item = &'a Member> + Clone,
    group: &str,
) -> Option<u16> {
    let count = |record: &Member| record.group_request(group).map(|shards| shards.count);
    let owner = view.shards(group).find_map(|(_, role)| {
        let owner = role.member()?;
        records.clone().find(|record| record.id == owner).and_then(count)
    });
    owner.or_else(|| records.clone().find_map(count))
}
