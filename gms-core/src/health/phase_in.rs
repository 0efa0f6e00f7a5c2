//! Starts heartbeats to new members gradually, if each peer costs the transport a handshake.
//!
//! In a view of up to 128, all members send heartbeats to each other. Over QUIC, a cluster that
//! forms would then run 8000 handshakes at once. Where members share CPUs, their heartbeats would
//! wait behind those, and healthy members would be removed.
//!
//! But only the voters and the ring neighbours *need* a member's heartbeats. So every other peer is
//! *pending* at first: we neither send it heartbeats nor expect any, as in a large view. It stays
//! pending for a pause, and a second more for each place between us in the ring. Both members
//! compute about the same time, so each gets two new peers a second, however many have joined. A
//! cluster that grows past 128 within the pause never connects those pairs.
//!
//! A peer that we hear has a connection already, so it stops being pending at once. Thus a release
//! without this rule gets the heartbeats that it expects.

use std::time::Duration;

use crate::facts::Facts;
use crate::member::MemberId;
use crate::model::small_map::SmallMap;
use crate::time::Timestamp;
use crate::view::ViewId;
use crate::view::reach;
use crate::wire::container::Capability;

/// Largest view whose members all connect at once.
pub(super) const AT_ONCE_VIEW_MAX: usize = 16;
/// The wait before the first optional peer, during which joins have the CPUs to themselves.
const PAUSE: Duration = Duration::from_secs(5);
/// The wait for each further place in the ring. A handshake costs the same at any member timeout,
/// so neither wait depends on that.
const STEP: Duration = Duration::from_secs(1);
/// The step for a peer without this rule, which gets no pause. Releases up to 0.1.4 dial at
/// about this pace, and their status reports a member that stays silent for two timeouts.
const OLD_BUILD_STEP: Duration = Duration::from_millis(100);

/// The peers to which this member sends no heartbeats yet.
#[derive(Debug)]
pub(super) struct PhaseIn {
    /// When each became a possible recipient.
    pending: SmallMap<MemberId, Timestamp>,
    /// Members that joined after this view are new to us.
    seen: ViewId,
}

impl PhaseIn {
    pub(super) const fn new() -> Self {
        Self { pending: SmallMap::new(), seen: ViewId::NONE }
    }

    /// Whether some peer is pending.
    pub(super) fn is_under_way(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Returns the view indices of the members that are not pending, or `None` for all members.
    /// `me` is our own index.
    //= docs/protocol.md#lv-15
    pub(super) fn update(&mut self, facts: &Facts, me: usize) -> Option<Vec<usize>> {
        let view = &facts.view;
        if view.len() > AT_ONCE_VIEW_MAX {
            let joiners = (0..view.len()).map(|index| view.at(index)).filter(|m| m.joined_in > self.seen);
            self.pending.extend(joiners.map(|m| (m.member.id, facts.now)));
        }
        self.seen = view.id();
        self.pending.retain(|id, since| {
            let Some(index) = view.place(id) else { return false };
            let is_connected = facts.contacts.at(index).is_heard(facts.now, facts.timing().member_timeout);
            let phases_in = view.at(index).member.is_capable(Capability::PhaseIn);
            let (pause, step) = if phases_in { (PAUSE, STEP) } else { (Duration::ZERO, OLD_BUILD_STEP) };
            let is_early = |places: usize| facts.now < *since + pause + step * places as u32;
            !is_connected && reach::places_beyond_need(view, me, index).is_some_and(is_early)
        });
        let is_started = |index: &usize| !self.pending.contains_key(&view.at(*index).member.id);
        self.is_under_way().then(|| (0..view.len()).filter(is_started).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::member::Member;
    use crate::testing::{changed, member, timing, view_with};

    //= docs/protocol.md#lv-15
    #[test]
    fn peers_start_in_order_of_their_distance() {
        // The size of the view, whether its builds have this rule, the milliseconds since the join, and
        // how many members have started. Those are at least 3 seeds, 6 neighbours and ourselves.
        for (size, phases_in, since, started) in [
            (16, true, 0, None),
            (40, true, 5_999, Some(10)),
            (40, true, 7_000, Some(14)),
            (40, true, 22_000, None),
            (40, false, 200, Some(14)),
        ] {
            let build = if phases_in { "0.1.5" } else { "0.1.4" };
            let joiners = (3..size).map(|n| Member { build: build.into(), ..member(n) }.into());
            let view = changed(&view_with(3, 3, timing()), |change| change.joined = joiners.collect());
            let (mut facts, mut phase_in) = (Facts::of(view, 12), PhaseIn::new());
            phase_in.update(&facts, 12);
            facts.now = Timestamp::from_millis(since);
            assert_eq!(phase_in.update(&facts, 12).map(|it| it.len()), started, "{size} after {since}");
        }
    }
}
