//! Counts each member's roles, and balances the shards of a group.
//!
//! A *role* is named work with one owner. A *group* is a set of numbered roles, its *shards*.
//!
//! A member that joins has no shards. While one member has at least two more than another, the
//! proposer of a view asks it to hand some over. A handover takes several views, so a moving shard
//! already counts for its target. Otherwise each of those views would start further moves.
//!
//! A member may take shards for several client programs, so loads are compared per client.
//!
//! A member that has flapped is *damped* for a while. It takes shards only from other damped members.

use std::collections::BTreeSet;

use crate::member::{Member, MemberId};
use crate::model::roles::request::shard_of;
use crate::model::small_map::SmallMap;
use crate::view::ViewId;
use crate::view::roles::requests::RequestTable;
use crate::view::roles::table::{Owner, RoleChange};

/// Returns how many of its shards of a group, or of its scheduled jobs, an owner hands over at a time.
///
/// A shard is unavailable while it moves, so few should move at once. But each batch costs views, and
/// each view a pass over the group. With a fixed batch, ten times the shards would cost a hundred times.
pub(crate) fn moves_max(owned: usize) -> usize {
    (owned / 8).max(4)
}

/// How many roles each member will have, once all moves that are under way are done.
#[derive(Debug, Default)]
pub(super) struct Loads<'a> {
    all: SmallMap<MemberId, usize>,
    shards: SmallMap<(&'a str, MemberId), usize>,
    /// How many clients share a member's shards of a group, if more than one.
    weights: SmallMap<(&'a str, MemberId), usize>,
}

/// A role that keeps its owner in the next view. `to` is the target of a planned handover.
#[derive(Clone, Copy, Debug)]
pub(super) struct HeldRole<'a> {
    pub(super) role: &'a str,
    pub(super) owner: MemberId,
    pub(super) since: ViewId,
    pub(super) to: Option<MemberId>,
}

impl<'a> Loads<'a> {
    /// Returns a load of zero for each of these members.
    pub(super) fn new(records: &[&'a Member], requests: &RequestTable) -> Self {
        let all = records.iter().flat_map(|m| {
            requests.named(m).filter_map(|(_, group, request)| Some(((group, m.id), request.weight?.into())))
        });
        Self { weights: all.collect(), ..Self::default() }
    }

    /// Counts `role` for `member`.
    pub(super) fn add(&mut self, role: &'a str, member: MemberId) {
        *self.all.entry(member).or_default() += 1;
        if let Some((group, _)) = shard_of(role) {
            *self.shards.entry((group, member)).or_default() += 1;
        }
    }

    /// How many shards of the group of `role` a member has for each client, and how many roles in
    /// all.
    pub(super) fn of(&self, role: &str, member: MemberId) -> (usize, usize) {
        let shards = shard_of(role).map_or_default(|(group, _)| self.fewest(group, member));
        (shards, self.all.get(&member).copied().unwrap_or_default())
    }

    /// Returns the shard count of the member's least loaded client. A member without clients counts
    /// as one client.
    //= docs/protocol.md#cl-8
    fn fewest(&self, group: &str, member: MemberId) -> usize {
        let (shards, clients) = self.share(group, member);
        shards / clients
    }

    fn most(&self, group: &str, member: MemberId) -> usize {
        let (shards, clients) = self.share(group, member);
        shards.div_ceil(clients)
    }

    fn share(&self, group: &str, member: MemberId) -> (usize, usize) {
        let key = (group, member);
        (self.shards.get(&key).copied().unwrap_or(0), self.weights.get(&key).copied().unwrap_or(1))
    }
}

pub(super) fn count_by_owner(held: &[HeldRole<'_>]) -> SmallMap<MemberId, usize> {
    let mut counts = SmallMap::<MemberId, usize>::new();
    for role in held {
        *counts.entry(role.owner).or_default() += 1;
    }
    counts
}

/// Asks members with too many shards of `group` to hand some over to `candidates` with too few.
//= docs/protocol.md#ro-9
pub(super) fn even_out<'a>(
    group: &'a str,
    candidates: &[&Member],
    held: &[HeldRole<'a>],
    loads: &mut Loads<'a>,
) -> Vec<(&'a str, RoleChange)> {
    let mut by_owner: SmallMap<MemberId, Vec<&HeldRole<'a>>> = SmallMap::new();
    let owned = count_by_owner(held);
    let batch = |member: &Member| moves_max(owned.get(&member.id).copied().unwrap_or(0));
    let mut room: SmallMap<MemberId, usize> = candidates.iter().map(|m| (m.id, batch(m))).collect();
    for held in held {
        match held.to {
            None => by_owner.entry(held.owner).or_default().push(held),
            Some(_) => {
                room.entry(held.owner).and_modify(|room| *room = room.saturating_sub(1));
            }
        }
    }
    // Shards are taken from the end, so those that moved last stay. This preserves an operator's
    // move.
    by_owner.iter_mut().for_each(|(_, shards)| shards.sort_by_key(|held| std::cmp::Reverse(held.since)));
    let mut changes = Vec::new();
    planted!(SharesStayUneven => return changes);
    let undamped = Vec::from_iter(candidates.iter().filter(|m| !m.is_damped()));
    let unprotected = BTreeSet::from_iter(candidates.iter().filter(|m| m.yields_to_damped()).map(|m| m.id));
    loop {
        let emptiest = candidates.iter().min_by_key(|m| (loads.fewest(group, m.id), m.is_damped()));
        let emptiest_undamped = undamped.iter().min_by_key(|m| loads.fewest(group, m.id));
        let handovers = room.iter_mut().filter_map(|(from, room)| {
            //= docs/protocol.md#ro-18
            let to = if unprotected.contains(from) { emptiest? } else { *emptiest_undamped? };
            let has_too_many = loads.most(group, *from) > loads.fewest(group, to.id) + 1;
            (*room > 0 && has_too_many && by_owner.contains_key(from)).then_some((from, room, to))
        });
        let Some((from, room, to)) = handovers.max_by_key(|(from, ..)| loads.most(group, **from)) else {
            break;
        };
        *room -= 1;
        let shards = by_owner.get_mut(from).expect("it was looked for");
        // The target can't take a shard that it has lost but still works on.
        let Some(index) = shards.iter().rposition(|held| to.wants(held.role)) else { continue };
        let moved = shards.remove(index);
        *loads.shards.entry((group, *from)).or_default() -= 1;
        *loads.shards.entry((group, to.id)).or_default() += 1;
        planted!(ShardsMoveUnasked => {
            changes.push((moved.role, RoleChange::owner(moved.role, Owner::Member(to.id))));
            continue;
        });
        changes.push((moved.role, RoleChange::to(moved.role, Some(to.id))));
    }
    changes
}

#[cfg(test)]
mod tests;
