//! What a member's record says about roles: which it wants, and which of its turns are over.

use serde::{Deserialize, Serialize};

use crate::member::{Member, NAME_BYTES_MAX};
use crate::token::Token;
use crate::wire::WireVersion;

use super::limits::MEMBER_ROLES_MAX;
use super::table::{ROLES_MAX, shard_of};

/// Most roles that one member wants in wire version 1. All shards of a group count as one.
pub const WISHES_MAX: usize = 64;

/// A role that a member wants, or a group of shards.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RoleWish {
    /// The role, or the group.
    pub role: String,
    /// The newest turn that is over and done with: the application has stopped working on it.
    pub done: Token,
    /// For a group: what there is to say about its shards.
    pub shards: Option<ShardsWish>,
}

/// What a member says about the shards of a group. A thousand shards take no more room than one, unless many are given up at once.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ShardsWish {
    /// How many shards the group has.
    pub count: u16,
    /// The shards that it has given up, if their turn is no newer than [`RoleWish::done`].
    pub given_up: Vec<u16>,
    /// The shards that it can't own, because its application still works in a turn that ended long ago.
    pub busy: Vec<u16>,
}

impl RoleWish {
    /// A role that was never owned.
    pub fn new(role: impl Into<String>) -> Self {
        Self { role: role.into(), done: Token::NONE, shards: None }
    }

    /// What wishes are sorted by: single roles come before groups.
    pub(super) fn key(&self) -> (bool, &str) {
        (self.shards.is_some(), &self.role)
    }

    /// Whether it is within bounds.
    fn is_plausible(&self) -> bool {
        let fits = |shards: &ShardsWish| {
            let count = usize::from(shards.count);
            (1..=ROLES_MAX).contains(&count) && shards.given_up.len() <= count && shards.busy.len() <= count
        };
        !self.role.is_empty() && self.role.len() <= NAME_BYTES_MAX && self.shards.as_ref().is_none_or(fits)
    }

    /// Whether `told` says as much. Shards that somebody else owns by now may still be among those given up.
    pub(super) fn is_said_by(&self, told: &Self) -> bool {
        let says = |shards: &ShardsWish, told: &ShardsWish| {
            shards.count == told.count
                && shards.busy == told.busy
                && shards.given_up.iter().all(|shard| told.given_up.contains(shard))
        };
        self.role == told.role
            && self.done <= told.done
            && match (&self.shards, &told.shards) {
                (None, None) => true,
                (Some(shards), Some(told)) => says(shards, told),
                _ => false,
            }
    }
}

/// Whether a record's wishes are within bounds.
//= docs/protocol.md#wr-10
pub(crate) fn has_plausible_wishes(record: &Member) -> bool {
    let wishes = &record.roles;
    let may_have_many = || {
        record.wire.oldest >= WireVersion::V2
            && wishes.len() <= MEMBER_ROLES_MAX
            && wishes.is_sorted_by(|one, next| one.key() < next.key())
    };
    (wishes.len() <= WISHES_MAX || may_have_many()) && wishes.iter().all(RoleWish::is_plausible)
}

/// The place of the wish with this [key](RoleWish::key).
pub(super) fn place_of(record: &Member, key: (bool, &str)) -> Option<usize> {
    if record.roles.len() <= WISHES_MAX {
        // Wire version 1 promises no order.
        return record.roles.iter().position(|wish| wish.key() == key);
    }
    record.roles.binary_search_by(|wish| wish.key().cmp(&key)).ok()
}

/// What a member says about the shards of `group`.
pub(super) fn group_wish<'a>(record: &'a Member, group: &str) -> Option<&'a ShardsWish> {
    record.roles[place_of(record, (true, group))?].shards.as_ref()
}

/// The place of the wish that covers a role: one for the role itself, or for its group. With the latter comes the shard's number.
pub(super) fn cover(record: &Member, role: &str) -> Option<(usize, Option<u16>)> {
    place_of(record, (false, role)).map(|place| (place, None)).or_else(|| {
        let (group, shard) = shard_of(role)?;
        let place = place_of(record, (true, group))?;
        (shard < record.roles[place].shards.as_ref()?.count).then_some((place, Some(shard)))
    })
}

fn wish_for<'a>(record: &'a Member, role: &str) -> Option<(&'a RoleWish, Option<(u16, &'a ShardsWish)>)> {
    let (place, shard) = cover(record, role)?;
    let wish = &record.roles[place];
    Some((wish, shard.zip(wish.shards.as_ref())))
}

/// Whether a member has given up a turn: its record asks for none, or says that this one is done with.
//= docs/protocol.md#ro-5
pub(super) fn has_given_up(record: &Member, role: &str, turn: Token) -> bool {
    wish_for(record, role).is_none_or(|(wish, shard)| {
        let is_done = wish.done >= turn;
        shard.map_or(is_done, |(shard, shards)| {
            is_done && shards.given_up.contains(&shard) || shards.busy.contains(&shard)
        })
    })
}

/// Whether a member would take a role, by its record.
pub(super) fn wants(record: &Member, role: &str) -> bool {
    let is_able = |shard: Option<(u16, &ShardsWish)>| shard.is_none_or(|(shard, s)| !s.busy.contains(&shard));
    !record.drains && wish_for(record, role).is_some_and(|(_, shard)| is_able(shard))
}

/// Whether a member would take a role. If that is a shard, it also has to agree on how many there are.
//= docs/protocol.md#ro-2
pub(super) fn suits(record: &Member, role: &str, count: Option<u16>) -> bool {
    wants(record, role) && shard_of(role).is_none_or(|(group, _)| agrees(record, group, count))
}

/// Whether a member's count of a group's shards is this one. It may have no wish for the group.
pub(super) fn agrees(record: &Member, group: &str, count: Option<u16>) -> bool {
    group_wish(record, group).is_none_or(|shards| Some(shards.count) == count)
}
