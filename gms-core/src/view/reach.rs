//! Computes from a view which members exchange heartbeats.
//!
//! All-to-all heartbeats cost n² packets. But only two groups need a member's heartbeats: the
//! voters (seeds), whose acks keep its lease alive, and its predecessors in the ring, which watch
//! it. So by default:
//!
//! - With up to 32 members, all members get all heartbeats.
//! - With up to 128, members outside those groups are *distant*, and get every third heartbeat.
//! - Above that, the view is *large*, and they get none. Voters always send to all members.

use std::time::Duration;

use crate::config::{AUTO_PREDECESSORS, AUTO_RECIPIENTS_VIEW_MAX, HeartbeatRecipients};
use crate::view::ring_order;
use crate::view::{Having, View};
use crate::wire::Feature;

/// Distant members exchange heartbeats once in this many rounds.
///
/// A member whose UDP is blocked learns that from missing heartbeats, and then uses streams. With
/// longer gaps it would switch only after two member timeouts, which `gms status` calls a problem.
pub(crate) const DISTANT_ROUNDS: u32 = 3;
/// Largest view without distant members. At this size, a member sends about as many heartbeats as
/// it does in a view of 100, where most peers are distant.
const CLOSE_VIEW_MAX: usize = 32;
/// Longest heartbeat interval that allows distant members. Slower heartbeats cost little, and
/// longer gaps would let QUIC and firewalls forget the connection.
const DISTANT_INTERVAL_MAX: Duration = Duration::from_secs(2);

/// Returns how many ring predecessors get a non-voter's heartbeats, or `None` if all members do.
//= docs/protocol.md#lv-1
pub fn predecessors(view: &View) -> Option<usize> {
    match view.timing().heartbeat_recipients {
        HeartbeatRecipients::All => None,
        HeartbeatRecipients::Auto => is_large(view).then_some(usize::from(AUTO_PREDECESSORS)),
        HeartbeatRecipients::Predecessors(n) => Some(usize::from(n)),
    }
}

/// Whether the view is so large that broadcasts should be avoided.
pub(crate) const fn is_large(view: &View) -> bool {
    view.len() > AUTO_RECIPIENTS_VIEW_MAX
}

/// Whether some members of the view may be [distant](are_distant).
//= docs/protocol.md#lv-13
pub(crate) fn has_distant_members(view: &View) -> bool {
    let timing = view.timing();
    view.len() > CLOSE_VIEW_MAX
        && !is_large(view)
        && view.has(Feature::DistantMembers)
        && timing.heartbeat_recipients == HeartbeatRecipients::Auto
        && timing.heartbeat_interval <= DISTANT_INTERVAL_MAX.min(timing.member_timeout / 5)
}

/// Whether no lease, vote or watch depends on heartbeats between the members at `a` and `b`.
pub(crate) fn are_distant(view: &View, a: usize, b: usize) -> bool {
    has_distant_members(view) && places_beyond_need(view, a, b).is_some()
}

/// Returns how many places in the ring keep the members at `a` and `b` from being neighbours, or
/// `None` if they need each other's heartbeats.
pub(crate) fn places_beyond_need(view: &View, a: usize, b: usize) -> Option<usize> {
    let steps = a.abs_diff(b).min(view.len() - a.abs_diff(b));
    // A member names a seat (a vote) if it is a voter or is about to become one. Either way, leases
    // need its acks.
    let has_seat = [a, b].iter().any(|index| view.at(*index).member.seat.is_some());
    steps.checked_sub(AUTO_PREDECESSORS.into()).filter(|places| *places > 0 && !has_seat)
}

/// Whether joiners fetch the view from other members, to spare the coordinator.
//= docs/protocol.md#lv-5
pub fn spreads_views(view: &View) -> bool {
    predecessors(view).is_some() || is_large(view)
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
    // A replica names its seat before it votes, so that leases can rest on its acks from the start.
    let offered =
        view.records_having(Having::Seat).filter(|m| !view.is_holder(&m.id) && m.replica().is_some());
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

    //= docs/protocol.md#lv-13
    #[test]
    fn seeds_and_neighbours_are_never_distant() {
        let view = view_with(33, 1, timing());
        let close = |me| (0..33).filter(|other| !are_distant(&view, me, *other)).collect::<Vec<_>>();
        assert_eq!(close(0).len(), 33);
        assert_eq!(close(10), [0, 7, 8, 9, 10, 11, 12, 13]);
        assert_eq!(close(32), [0, 1, 2, 29, 30, 31, 32]);
    }

    #[test]
    fn size_and_timing_rule_out_distant_members() {
        let sizes = [32, 33, 128, 129].map(|size| has_distant_members(&view_with(size, 3, timing())));
        assert_eq!(sizes, [false, true, true, false]);
        for timing in [
            Timing { heartbeat_recipients: HeartbeatRecipients::All, ..timing() },
            Timing { heartbeat_interval: timing().member_timeout / 4, ..timing() },
            Timing::from_member_timeout(Duration::from_secs(11)),
        ] {
            assert!(!has_distant_members(&view_with(33, 3, timing.clone())), "{timing:?}");
        }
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
