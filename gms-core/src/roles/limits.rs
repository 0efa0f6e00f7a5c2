//! Limits on the names and the number of a member's role requests.
//!
//! Each request is stored in the view, and a whole view must fit into one frame (one message on a
//! stream). So all members share one budget.

use std::collections::BTreeMap;

use crate::member::{MemberId, NAME_BYTES_MAX, is_name};
use crate::model::roles::request::{MEMBER_ROLES_MAX, ROLE_REQUESTS_MAX, shard_names, shard_of};
use crate::view::{Having, View};

/// Most requests of all members together, though each member may always have [`ROLE_REQUESTS_MAX`].
/// With the longest names, they fill a third of a frame.
const CLUSTER_REQUESTS_MAX: usize = 16_384;
/// Longest name of a group: its shards add a slash and up to four digits.
const GROUP_BYTES_MAX: usize = NAME_BYTES_MAX - 5;

/// Whether `name` can name a role, or a group with this number of shards.
pub(crate) fn is_role_name(name: &str, shards: Option<u16>) -> bool {
    is_name(name) && (shards.is_none() || name.len() <= GROUP_BYTES_MAX)
}

/// Whether a role or group has its name or a shard in common with one in `taken`.
pub(crate) fn overlaps<T>(
    taken: &BTreeMap<String, T>,
    count_of: impl Fn(&T) -> Option<u16>,
    (name, shards): (&str, Option<u16>),
) -> bool {
    let is_in_taken_group = |(group, shard)| Some(shard) < taken.get(group).and_then(&count_of);
    let is_own_shard = |(group, shard)| group == name && Some(shard) < shards;
    taken.contains_key(name)
        || shard_of(name).is_some_and(is_in_taken_group)
        || taken.range(shard_names(name)).filter_map(|(role, _)| shard_of(role)).any(is_own_shard)
}

/// Returns how many names `me` may request. Without a view, this is the largest possible limit.
//= docs/protocol.md#ro-10
pub(crate) fn names_max(view: Option<&View>, me: &MemberId) -> usize {
    view.map_or(MEMBER_ROLES_MAX, |view| with_share_of_room(view, me, 1))
}

/// Returns how many requests `me` may have in its next update to the view. All members may add some
/// at once, so each takes only its share of the room.
pub(super) fn next_requests_max(view: &View, me: &MemberId) -> usize {
    with_share_of_room(view, me, view.len())
}

fn with_share_of_room(view: &View, me: &MemberId, sharers: usize) -> usize {
    let room =
        CLUSTER_REQUESTS_MAX.saturating_sub(view.records_having(Having::Roles).map(|m| m.roles.len()).sum());
    let own = view.member(me).map_or_default(|m| m.roles.len());
    (own + room.div_ceil(sharers)).clamp(ROLE_REQUESTS_MAX, MEMBER_ROLES_MAX)
}
