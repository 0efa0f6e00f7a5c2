//! Computes from a view which members exchange heartbeats.
//!
//! All-to-all heartbeats cost n² packets. But only two groups need a member's heartbeats: the
//! voters, whose acks keep its lease alive, and its predecessors in the ring, which watch
//! it. So by default:
//!
//! - With up to 32 members, all members get all heartbeats.
//! - Above that, the view is *sparse*: only those groups get them. Voters always send to all members.
//!
//! Above 128 members a view is also *large*. The layout stays, but other rules avoid broadcasts.

use crate::config::{AUTO_PREDECESSORS, AUTO_RECIPIENTS_VIEW_MAX, HeartbeatRecipients};
use crate::view::ring_order;
use crate::view::{Having, View};

/// The largest view in which all members exchange heartbeats by default.
const MESH_VIEW_MAX: usize = 32;
/// Heartbeat intervals between two polls of a peer that sends no heartbeats.
pub(crate) const POLL_INTERVALS: u32 = 3;

/// Returns how many ring predecessors get a non-voter's heartbeats, or `None` if all members do.
//= docs/protocol.md#lv-1
pub fn predecessors(view: &View) -> Option<usize> {
    match view.timing().heartbeat_recipients {
        HeartbeatRecipients::All => None,
        HeartbeatRecipients::Auto => (!is_small(view)).then_some(usize::from(AUTO_PREDECESSORS)),
        HeartbeatRecipients::Predecessors(n) => Some(usize::from(n)),
    }
}

/// Whether the view is so large that broadcasts should be avoided.
pub(crate) const fn is_large(view: &View) -> bool {
    view.len() > AUTO_RECIPIENTS_VIEW_MAX
}

/// Whether each member can afford to ask all others.
pub(crate) const fn is_small(view: &View) -> bool {
    view.len() <= MESH_VIEW_MAX
}

/// Whether the view has 33 to 128 members, and the default layout.
///
/// A member can still afford to poll all peers there.
pub(crate) fn is_medium(view: &View) -> bool {
    !is_small(view) && !is_large(view) && view.timing().heartbeat_recipients == HeartbeatRecipients::Auto
}

/// Whether joiners fetch the view from other members, to spare the coordinator.
//= docs/protocol.md#lv-5
pub fn spreads_views(view: &View) -> bool {
    matches!(view.timing().heartbeat_recipients, HeartbeatRecipients::Predecessors(_)) || is_large(view)
}

/// Returns the indices of the members that get heartbeats from index `me`, or `None` for all.
//= docs/protocol.md#lv-1
pub fn recipients(view: &View, me: usize) -> Option<Vec<usize>> {
    near(view, me, ring_order::before(view.len(), me))
}

/// Returns the indices of the members that send heartbeats to index `me`, or `None` for all.
//= docs/protocol.md#lv-1
pub fn senders(view: &View, me: usize) -> Option<Vec<usize>> {
    near(view, me, ring_order::after(view.len(), me))
}

/// Returns the indices of the voters and the nearest `neighbours`, or `None` for all members.
fn near(view: &View, me: usize, neighbours: impl Iterator<Item = usize>) -> Option<Vec<usize>> {
    let reach = predecessors(view)?;
    let mut indices: Vec<usize> = view.voters().filter_map(|m| view.place(&m.id)).collect();
    // A member names its seat before it votes, so that leases can rest on its acks from the start.
    // Outside medium views, 0.2.0 applies that to replicas only, and both ends must agree.
    let offered = view
        .records_having(Having::Seat)
        .filter(|m| !view.is_voter(&m.id) && (is_medium(view) || m.replica().is_some()));
    indices.extend(offered.filter_map(|m| view.place(&m.id)));
    if indices.contains(&me) {
        return None;
    }
    indices.extend(neighbours.take(reach));
    indices.sort_unstable();
    indices.dedup();
    Some(indices)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::*;

    #[test]
    fn the_recipients_do_not_grow_above_32() {
        let count = |size| recipients(&view_with(size, 3, timing()), 20).map(|it| it.len());
        assert_eq!([32, 33, 128, 129].map(count), [None, Some(6), Some(6), Some(6)]);
        let all = Timing { heartbeat_recipients: HeartbeatRecipients::All, ..timing() };
        assert_eq!(recipients(&view_with(33, 3, all), 20), None);
    }

    //= docs/protocol.md#lv-1
    #[test]
    fn large_views_send_to_seeds_and_predecessors() {
        let view = large_view(12, 3, 2);
        assert_eq!(recipients(&view, 1), None, "a seed sends to everybody");
        assert_eq!(recipients(&view, 8), Some(vec![0, 1, 2, 6, 7]));
        assert_eq!(senders(&view, 8), Some(vec![0, 1, 2, 9, 10]));
        assert_eq!(recipients(&view, 3), Some(vec![0, 1, 2]), "its neighbours are seeds");
    }
}
