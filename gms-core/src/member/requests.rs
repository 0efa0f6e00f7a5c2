//! What a member's record says about roles: which it wants, for whom, and which of its turns are over.

use crate::model::request::{Kind, MEMBER_ROLES_MAX, Requests, RoleWish, ShardsWish, WISHES_MAX, shard_of};
use crate::token::Token;
use crate::wire::{Feature, v2};

use super::Member;

impl Member {
    /// Whether its wishes are within bounds.
    //= docs/protocol.md#wr-10
    pub(super) fn has_plausible_wishes(&self) -> bool {
        let wishes = &self.roles;
        let may_have_many = || {
            self.wire.oldest.has(Feature::LargeRecords)
                && wishes.len() <= MEMBER_ROLES_MAX
                && wishes.is_sorted_by(|one, next| one.key() < next.key())
        };
        // A role with such a name would pass for the state of a job.
        let is_plausible = |wish: &RoleWish| wish.is_plausible() && !v2::is_job_row(&wish.role);
        (wishes.len() <= WISHES_MAX || may_have_many()) && wishes.iter().all(is_plausible)
    }

    /// The index of the wish with this [key](RoleWish::key).
    pub(crate) fn wish_place(&self, key: (bool, &str)) -> Option<usize> {
        if self.roles.len() <= WISHES_MAX {
            // Only a large record promises an order.
            return self.roles.iter().position(|wish| wish.key() == key);
        }
        self.roles.binary_search_by(|wish| wish.key().cmp(&key)).ok()
    }

    /// What it says about the shards of `group`.
    pub(crate) fn group_wish(&self, group: &str) -> Option<&ShardsWish> {
        self.roles[self.wish_place((true, group))?].shards.as_ref()
    }

    /// The index of the wish that covers a role: one for the role itself, or for its group. With the latter comes the shard's number.
    pub(crate) fn cover(&self, role: &str) -> Option<(usize, Option<u16>)> {
        self.wish_place((false, role)).map(|place| (place, None)).or_else(|| {
            let (group, shard) = shard_of(role)?;
            let place = self.wish_place((true, group))?;
            (shard < self.roles[place].shards.as_ref()?.count).then_some((place, Some(shard)))
        })
    }

    fn wish_for(&self, role: &str) -> Option<(&RoleWish, Option<(u16, &ShardsWish)>)> {
        let (place, shard) = self.cover(role)?;
        let wish = &self.roles[place];
        Some((wish, shard.zip(wish.shards.as_ref())))
    }

    /// Whether it has given up a turn: it asks for none, or says that this one is done with.
    //= docs/protocol.md#ro-5
    pub(crate) fn has_given_up(&self, role: &str, turn: Token) -> bool {
        self.wish_for(role).is_none_or(|(wish, shard)| {
            let is_done = wish.done >= turn;
            shard.map_or(is_done, |(shard, shards)| {
                is_done && shards.given_up.contains(&shard) || shards.busy.contains(&shard)
            })
        })
    }

    /// Whether it would take a role.
    pub(crate) fn wants(&self, role: &str) -> bool {
        let is_able =
            |shard: Option<(u16, &ShardsWish)>| shard.is_none_or(|(shard, s)| !s.busy.contains(&shard));
        !self.drains && self.wish_for(role).is_some_and(|(_, shard)| is_able(shard))
    }

    /// Whether it would take a role. If that is a shard, it also has to agree on how many there are.
    //= docs/protocol.md#ro-2
    pub(crate) fn suits(&self, role: &str, count: Option<u16>) -> bool {
        self.wants(role) && shard_of(role).is_none_or(|(group, _)| self.agrees(group, count))
    }

    /// Whether its count of a group's shards is this one. It may have no wish for the group.
    pub(crate) fn agrees(&self, group: &str, count: Option<u16>) -> bool {
        self.group_wish(group).is_none_or(|shards| Some(shards.count) == count)
    }

    /// The kind of the wish at `place`.
    pub(crate) fn kind_at(&self, place: usize) -> Kind {
        v2::read_kind(&self.extensions, place)
    }

    /// Whether a candidate behind the wish at `place` has a schedule, even one that this build can't read.
    pub(crate) fn is_scheduled_at(&self, place: usize) -> bool {
        v2::read_is_scheduled(&self.extensions, place)
    }

    /// Whether any of its candidates has a schedule.
    pub(crate) fn has_schedule(&self) -> bool {
        !self.has_only_bare_jobs() && (0..self.roles.len()).any(|place| self.is_scheduled_at(place))
    }

    /// Whether all its wishes have the default kind, and it has no requests.
    pub(crate) fn has_only_bare_jobs(&self) -> bool {
        !v2::has_any_requests(&self.extensions)
    }

    /// The kind of the wish that covers `role`.
    pub(crate) fn kind_of(&self, role: &str) -> Kind {
        // Most records are spared the search.
        let wish = if self.has_only_bare_jobs() { None } else { self.cover(role) };
        wish.map(|(place, _)| self.kind_at(place)).unwrap_or_default()
    }

    /// The roles that it asks for as jobs: singly, and not as locks.
    pub(crate) fn jobs(&self) -> impl Iterator<Item = &str> {
        let single = self.roles.iter().enumerate().filter(|(_, wish)| wish.shards.is_none());
        single.filter(|(place, _)| !self.kind_at(*place).is_lock).map(|(_, wish)| wish.role.as_str())
    }

    /// The index of the wish for `role`, if that is one of its [jobs](Self::jobs).
    pub(crate) fn job_place(&self, role: &str) -> Option<usize> {
        self.wish_place((false, role)).filter(|place| !self.kind_at(*place).is_lock)
    }

    /// Decodes its requests. A view has those of its members decoded already.
    pub(crate) fn decode_requests(&self) -> Requests {
        v2::read_requests(&self.extensions, self.roles.len())
    }

    /// Whether it has exactly these kinds and requests.
    pub(crate) fn has_requests(&self, kinds: &[Kind], requests: &Requests) -> bool {
        v2::has_requests(&self.extensions, kinds, requests)
    }

    /// Replaces all that it says about roles. There is one kind for each wish.
    //= docs/protocol.md#wr-10
    pub(crate) fn set_requests(&mut self, wishes: Vec<RoleWish>, kinds: &[Kind], requests: &Requests) {
        assert_eq!(wishes.len(), kinds.len(), "a reader finds the notes after one kind for each wish");
        let was_large = v2::is_large(&self.extensions, self.roles.len());
        self.roles = wishes;
        v2::write_requests(&mut self.extensions, kinds, requests);
        let is_large = v2::is_large(&self.extensions, self.roles.len());
        if is_large != was_large {
            self.wire.oldest = v2::oldest_version(is_large);
        }
    }
}
