//! Limits the checker's traffic in a large view, one with more than 128 members.
//!
//! Members often die together, and one view change should remove them all. In a small view, the
//! checker (normally the coordinator) pings all members after a crash, since a datagram to a dead
//! process causes an ICMP error. In a large view, that would double the cost of a single death. So
//! the first death pings only three ring successors, and a second one soon after pings all.
//!
//! The hard case is a row of dead neighbours. Each member watches only the next in the ring, so
//! the row would be found one member at a time. The checker probes ahead along it instead.

use std::time::Duration;

use crate::config::AUTO_PREDECESSORS;
use crate::evidence::Evidence;
use crate::facts::Facts;
use crate::io::outbox::Outbox;
use crate::member::MemberId;
use crate::message::{Answers, DatagramBody};
use crate::time::Timestamp;
use crate::view::{reach, ring_order};

use super::Health;
use super::fast_path::is_fast;

/// How long a removal waits for further accusations, in addition to four round trips.
const ACCUSATION_WAIT_MAX: Duration = Duration::from_millis(2);
/// The wait after several deaths, per member. A second view change costs more in a larger view.
const ACCUSATION_WAIT_PER_MEMBER: Duration = Duration::from_micros(100);

impl Health {
    /// Returns until when a removal waits for further deaths. Pings get no responses in a large
    /// view.
    //= docs/protocol.md#fd-33
    pub(super) fn accusations_expected_until(&self, facts: &Facts) -> Option<Timestamp> {
        let died_at = self.last_death_at?;
        let is_one_of_many =
            self.pinged_all_at.is_some_and(|at| died_at < at + facts.timing().heartbeat_interval);
        let wait = if is_one_of_many {
            ACCUSATION_WAIT_PER_MEMBER * facts.view.len() as u32
        } else {
            ACCUSATION_WAIT_MAX
        };
        let rtts = facts.view.voters().filter_map(|seed| facts.contacts.get(&seed.id)?.link().rtt());
        // A long series of deaths must not delay the failover after the first one.
        let limit = self.first_death_at? + facts.timing().check_timeout / 2;
        Some(limit.min(died_at + rtts.max().unwrap_or_default() * 4 + wait))
    }

    /// Counts the members whose port has refused this member or an accuser.
    pub(crate) fn crashes(&self) -> usize {
        let refusing = self.peers.iter().filter(|(_, peer)| {
            peer.suspicion.is_some_and(|it| it.reason.is_refusal())
                || peer.accusations.in_force().any(|it| it.saw_it_gone)
        });
        refusing.count()
    }

    /// Looks for members that died together with `dead`.
    //= docs/protocol.md#fd-33
    pub(super) fn find_further_deaths(&mut self, facts: &Facts, dead: &MemberId, out: &mut Outbox) {
        let timing = facts.timing();
        let is_lone = self
            .last_death_at
            .replace(facts.now)
            .is_none_or(|at| facts.now.since(at) >= timing.heartbeat_interval);
        if is_lone || self.first_death_at.is_none() {
            self.first_death_at = Some(facts.now);
        }
        let (true, Some(index)) = (reach::is_large(&facts.view) && is_fast(facts), facts.view.place(dead))
        else {
            return self.ping_all(facts, out);
        };
        if !is_lone {
            self.probe_along_ring(facts, index, out);
            return self.ping_all(facts, out);
        }
        // Waking all members would double the cost of one death. Members elsewhere in the ring
        // still have their watchers.
        let next = ring_order::after(facts.view.len(), index).take(AUTO_PREDECESSORS.into());
        for id in next.map(|index| facts.contacts.at(index).id()).filter(|id| !facts.is_me(id)) {
            out.datagram(id, DatagramBody::Heartbeat { answers: Answers::Nothing });
        }
    }

    /// Probes the members that follow a row of dead neighbours, which ends at `index`.
    ///
    /// Pings would not find them all, because a host sends only a few ICMP errors per second.
    //= docs/protocol.md#lv-12
    fn probe_along_ring(&mut self, facts: &Facts, index: usize, out: &mut Outbox) {
        let len = facts.view.len();
        if !self.is_in_doubt(&facts.contacts.at((index + len - 1) % len).id()) {
            return;
        }
        let mut left = AUTO_PREDECESSORS;
        for id in ring_order::after(len, index).map(|index| facts.contacts.at(index).id()) {
            if self.is_in_doubt(&id) {
                continue;
            }
            // A member that has just passed a probe ends the row: it watches the next one itself.
            let has_passed = facts.now < self.peers.of(&id).next_probe_at;
            if left == 0 || has_passed || !self.may_suspect(facts, &id) {
                return;
            }
            self.crash_signals.probe(facts, &mut self.peers, id, out);
            left -= 1;
        }
    }

    /// Whether `id` is suspected, or is being checked or probed.
    fn is_in_doubt(&self, id: &MemberId) -> bool {
        let peer = self.peers.of(id);
        peer.is_suspect()
            || peer.final_check.is_some()
            || peer.probe_retry.is_some()
            || self.crash_signals.is_probing(id)
    }
}

/// Announces that `member` has passed its final check.
//= docs/protocol.md#fd-20
pub(super) fn announce_passed(facts: &Facts, member: MemberId, evidence: &Evidence, out: &mut Outbox) {
    // An overloaded cluster checks many members, and broadcasts would add to the load. So a large
    // view notifies only the accusers and the recipients of the member's heartbeats.
    let index = if reach::is_large(&facts.view) { facts.view.place(&member) } else { None };
    let listeners = index.and_then(|index| reach::recipients(&facts.view, index));
    for (index, other) in facts.view.records().enumerate().filter(|(_, other)| !facts.is_me(&other.id)) {
        let listens = listeners.as_ref().is_none_or(|indices| indices.contains(&index));
        if listens || evidence.accusations.iter().any(|accusation| accusation.by == other.id) {
            out.datagram(other.id, DatagramBody::FinalCheckPassed { member });
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::health::testing::Fixture;
    use crate::testing::*;

    /// The coordinator of a large view has found m3 dead.
    fn after_a_death() -> Fixture {
        let mut test = Fixture::in_view(large_view(130, 3, 3), 0);
        test.finds_nobody_at(3);
        test.probe_brings(ProbeOutcome::Refused);
        test
    }

    //= docs/protocol.md#fd-33
    #[test]
    fn only_a_second_death_wakes_everybody() {
        let mut test = after_a_death();
        assert_eq!(test.lines_with("heartbeat to"), [4, 5, 6].map(|n| format!("0 heartbeat to m{n}")));
        test.finds_nobody_at(4);
        test.probe_brings(ProbeOutcome::Refused);
        assert_eq!(test.lines_with("heartbeat to").len(), 127);
        assert_eq!(test.health.crashes(), 2);
    }

    //= docs/protocol.md#lv-12
    #[test]
    fn only_dead_neighbours_make_the_checker_probe_the_next() {
        for (second, probed) in [(4, &[4, 5, 6, 7][..]), (9, &[9])] {
            let mut test = after_a_death();
            test.finds_nobody_at(second);
            test.lines();
            test.probe_brings(ProbeOutcome::Refused);
            let expected: Vec<_> = probed.iter().map(|n| format!("0 connect m{n}")).collect();
            assert_eq!(test.lines_with("connect m"), expected);
        }
    }

    #[test]
    fn a_first_death_waits_for_other_reports() {
        let mut test = after_a_death();
        test.probe_brings(ProbeOutcome::Elsewhere);
        assert_eq!(test.health.proof_expected_until(&test), Some(test.now + super::ACCUSATION_WAIT_MAX));
    }

    //= docs/protocol.md#fd-20
    #[test]
    fn seeds_neighbours_and_accusers_learn_who_passed() {
        let mut test = Fixture::in_view(large_view(130, 3, 3), 0);
        test.hears_accusation(60, 1, &[50], Flags::default());
        test.probe_brings(ProbeOutcome::Ok);
        let expected = [1, 2, 47, 48, 49, 60].map(|n| format!("0 passed m50 to m{n}"));
        assert_eq!(test.lines_with("passed m50"), expected);
    }
}
