//! Who gets whose heartbeats. In small views everybody; in large ones the seeds, who keep everybody in contact, and the
//! neighbours in the ring, who watch.
//!
//! Pure functions of a view.

use std::time::Duration;

use crate::config::{AUTO_PREDECESSORS, AUTO_RECIPIENTS_VIEW_MAX, HeartbeatRecipients};
use crate::ring;
use crate::view::View;
use crate::wire::Feature;

/// Distant members exchange heartbeats in one of this many rounds. With more, copies on a stream would come too late to keep
/// a member without UDP from being silent for 2 T, which the status reports.
pub(crate) const DISTANT_ROUNDS: u32 = 3;
/// Largest view without distant members. Its members send about as many heartbeats as those among a hundred.
const CLOSE_VIEW_MAX: usize = 32;
/// Slower heartbeats cost little, and longer gaps would let QUIC and firewalls forget the connection.
const DISTANT_INTERVAL_MAX: Duration = Duration::from_secs(2);

/// How many members before it in the ring get a member's heartbeats besides the seeds; `None` where everybody does.
//= docs/protocol.md#lv-1
pub fn predecessors(view: &View) -> Option<usize> {
    match view.timing().heartbeat_recipients {
        HeartbeatRecipients::All => None,
        HeartbeatRecipients::Auto => is_large(view).then_some(usize::from(AUTO_PREDECESSORS)),
        HeartbeatRecipients::Predecessors(n) => Some(usize::from(n)),
    }
}

/// Whether the view is so large that a message to every member is worth saving.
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

/// Whether the members at two places need few heartbeats from each other: no lease, vote or watch depends on them.
pub(crate) fn are_distant(view: &View, a: usize, b: usize) -> bool {
    let steps = a.abs_diff(b).min(view.len() - a.abs_diff(b));
    has_distant_members(view)
        && steps > usize::from(AUTO_PREDECESSORS)
        // A member that only names a seat is about to hold it, and leases will then need its echoes.
        && [a, b].iter().all(|place| view.at(*place).member.seat.is_none())
}

/// Whether whole views are too large to be sent unasked: from the coordinator to each joiner.
//= docs/protocol.md#lv-5
pub fn spreads_views(view: &View) -> bool {
    predecessors(view).is_some() || is_large(view)
}

/// Places of the members that get the heartbeats of the one at `me`; `None` for all.
//= docs/protocol.md#lv-1
pub fn recipients(view: &View, me: usize) -> Option<Vec<usize>> {
    near(view, me, ring::before(view.len(), me))
}

/// Places of the members whose heartbeats the one at `me` gets; `None` for all.
//= docs/protocol.md#lv-1
pub fn senders(view: &View, me: usize) -> Option<Vec<usize>> {
    near(view, me, ring::after(view.len(), me))
}

fn near(view: &View, me: usize, neighbours: impl Iterator<Item = usize>) -> Option<Vec<usize>> {
    let reach = predecessors(view)?;
    let mut places: Vec<usize> = view.office().filter_map(|m| view.place(&m.id)).collect();
    if places.contains(&me) {
        return None;
    }
    places.extend(neighbours.take(reach));
    places.sort_unstable();
    places.dedup();
    Some(places)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Timing;
    use crate::testing::{large_view, timing, view_with};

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
