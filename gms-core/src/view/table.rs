//! The role table: who owns each role in a view.

use serde::{Deserialize, Serialize};

use crate::member::{Member, MemberId};
use crate::model::request::{shard_names, shard_of};
use crate::token::Token;
use crate::wire::v2::is_job_row;

use super::{Having, View, ViewId};

/// Who owns a role.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Owner {
    /// The member with this id owns the role.
    Member(MemberId),
    /// The role has no owner, and no former owner still works on it.
    Free,
    /// Nobody, but the last owner may still be at work.
    Blocked,
}

/// One role of a view.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Role {
    /// The role's name.
    pub name: String,
    /// The role's owner, or whether the role is free or blocked.
    pub owner: Owner,
    /// The view that last set `owner`.
    pub since: ViewId,
    /// The member to which the owner is asked to hand over, or `None` for no handover.
    pub to: Option<MemberId>,
}

/// What a change makes of one role.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RoleChange {
    /// The role's name.
    pub role: String,
    /// The new owner, or `None` if the current turn continues. Naming the same member starts a new turn.
    pub owner: Option<Owner>,
    /// The member to which the owner is asked to hand over, or `None` for no handover.
    pub to: Option<MemberId>,
}

/// A role that an operator wants elsewhere. It names the turn that is to end, so that it says nothing about later ones.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Move {
    /// The role's name.
    pub role: String,
    /// The turn that is to end.
    pub turn: Token,
    /// The member that should own the role next.
    pub to: MemberId,
}

impl RoleChange {
    /// Creates a change that sets the owner of `role`.
    pub fn owner(role: impl Into<String>, owner: Owner) -> Self {
        Self { role: role.into(), owner: Some(owner), to: None }
    }

    /// The owner of a role is asked to hand it over, or not asked any more.
    pub fn to(role: impl Into<String>, to: Option<MemberId>) -> Self {
        Self { role: role.into(), owner: None, to }
    }
}

impl Role {
    /// The member that owns the role, or `None` if it is free or blocked.
    pub const fn member(&self) -> Option<MemberId> {
        match self.owner {
            Owner::Member(id) => Some(id),
            Owner::Free | Owner::Blocked => None,
        }
    }
}

impl View {
    /// The roles, in the order of their names. In a large table the first call copies them, which [`View::role`] does not.
    pub fn roles(&self) -> &[Role] {
        &self.roles.as_slice()[self.roles.marks()..]
    }

    /// As [`View::roles`], without the copy.
    pub(crate) fn each_role(&self) -> impl Iterator<Item = &Role> + Clone {
        self.roles.iter_from(self.roles.marks())
    }

    pub(crate) fn role_count(&self) -> usize {
        self.roles.len() - self.roles.marks()
    }

    /// The role with this name, if somebody wants it or may still work on it.
    pub fn role(&self, name: &str) -> Option<&Role> {
        self.roles.named(name)
    }

    /// The roles that `other` lacks, or has otherwise.
    pub(crate) fn roles_unlike<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a Role> {
        let rows = self.roles.apart_from(&other.roles);
        rows.filter(|row| !is_job_row(&row.name) && other.role(&row.name) != Some(row))
    }

    /// The shards of a group, with their numbers.
    pub(crate) fn shards<'a>(&'a self, group: &'a str) -> impl Iterator<Item = (u16, &'a Role)> {
        let names = shard_names(group);
        let from = self.roles.partition_point(|role| role.name < names.start);
        let near = self.roles.iter_from(from).take_while(move |role| role.name < names.end);
        near.filter_map(move |role| {
            shard_of(&role.name).filter(|(of, _)| *of == group).map(|(_, shard)| (shard, role))
        })
    }

    /// How many shards a group has: what the owner of one says, and before there is any, the oldest member that wants them.
    //= docs/protocol.md#ro-9
    pub fn shard_count(&self, group: &str) -> Option<u16> {
        shard_count(self, self.records_having(Having::Roles), group)
    }

    /// The token of the turn in which a role's owner works: that of the view that made it the owner.
    //= docs/protocol.md#ro-1
    pub const fn turn_token(&self, role: &Role) -> Token {
        Token(self.epoch.saturating_add(role.since.0))
    }

    /// Whether the owner of this role holds it for a client.
    pub fn is_client_turn(&self, role: &str) -> bool {
        self.owner_record(role).is_some_and(|owner| owner.kind_of(role).is_client)
    }

    /// Whether the owner of this role holds it as a lock. Without an owner, whether a member waits
    /// for it as a lock.
    pub fn is_lock(&self, role: &str) -> bool {
        let locks = |record: &Member| record.kind_of(role).is_lock;
        self.owner_record(role).map_or_else(|| self.records_having(Having::Roles).any(locks), locks)
    }

    /// Whether it has a role, or a member that wants one.
    pub(crate) fn has_roles(&self) -> bool {
        self.role_count() > 0 || self.records_having(Having::Roles).next().is_some()
    }

    /// The record of a role's owner.
    pub(crate) fn owner_record(&self, role: &str) -> Option<&Member> {
        self.member(&self.role(role)?.member()?)
    }

    /// The turn of `member` in a role, if it owns that.
    pub(crate) fn turn_of(&self, member: &MemberId, role: &str) -> Option<Token> {
        self.role(role).filter(|role| role.member() == Some(*member)).map(|role| self.turn_token(role))
    }
}

/// As [`View::shard_count`], with the records of a view that is to come.
pub(crate) fn shard_count<'a>(
    view: &View,
    records: impl Iterator<Item = &'a Member> + Clone,
    group: &str,
) -> Option<u16> {
    let count = |record: &Member| record.group_wish(group).map(|shards| shards.count);
    let owner = view.shards(group).find_map(|(_, role)| {
        let owner = role.member()?;
        records.clone().find(|record| record.id == owner).and_then(count)
    });
    owner.or_else(|| records.clone().find_map(count))
}
