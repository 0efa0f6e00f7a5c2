//! Reports to the application when the quorum is lost or regained, and which voters are missing.
//!
//! Each seed (a configured address) has one vote, called a seat. A seat is reachable if the member
//! that holds it was in contact within the removal timeout, 1.25 member timeouts. (*Heard* is weaker:
//! any datagram counts, even one that says its sender is isolated or sick.) Heartbeats may arrive
//! while votes don't, so the quorum also counts as lost when a proposal is stuck for that long.

use std::time::Duration;

use crate::event::{Event, QuorumReport};
use crate::facts::Facts;
use crate::member::MemberId;
use crate::seeds::quorum;

/// Remembers whether the quorum was last reported as lost.
#[derive(Debug, Default)]
pub(crate) struct QuorumWatch {
    is_lost: bool,
}

impl QuorumWatch {
    /// Returns an event if the state has changed. `stuck` names the voters that a stuck proposal
    /// lacks.
    //= docs/protocol.md#vw-16
    pub(crate) fn update(&mut self, facts: &Facts, stuck: Option<&[MemberId]>) -> Option<Event> {
        let report =
            report_of(facts, |id| stuck.is_none_or(|stuck| !stuck.contains(id)) && is_in_contact(facts, id));
        let lost = stuck.is_some() || !quorum::is_majority(report.seeds_reachable, report.seeds_total);
        if std::mem::replace(&mut self.is_lost, lost) == lost {
            return None;
        }
        Some(if lost { Event::QuorumLost(report) } else { Event::QuorumRegained(report) })
    }
}

/// Whether a majority of the voters, counting this member, was heard within `span`.
pub(crate) fn hears_majority(facts: &Facts, span: Duration) -> bool {
    let is_heard = |id: &MemberId| facts.contacts.get(id).is_some_and(|r| r.is_heard(facts.now, span));
    facts.view.is_majority(|id| facts.is_me(id) || is_heard(id))
}

/// Counts the reachable seats, including our own. Suspects may have just died, so they don't count.
//= docs/protocol.md#vw-16
pub(crate) fn report(facts: &Facts, is_suspect: impl Fn(&MemberId) -> bool) -> QuorumReport {
    report_of(facts, |id| is_in_contact(facts, id) && !is_suspect(id))
}

fn is_in_contact(facts: &Facts, id: &MemberId) -> bool {
    let span = facts.timing().removal_silence();
    facts.is_me(id) || facts.contacts.get(id).is_some_and(|r| r.is_in_contact(facts.now, span))
}

fn report_of(facts: &Facts, is_reachable: impl Fn(&MemberId) -> bool) -> QuorumReport {
    let seats = facts.view.seeds().names().iter().zip(facts.view.voters_by_seat());
    let unreachable = seats.filter(|(_, voter)| voter.is_none_or(|m| !is_reachable(&m.id)));
    let unreachable: Vec<_> = unreachable.map(|(name, _)| name.clone()).collect();
    QuorumReport {
        seeds_reachable: facts.view.seats() - unreachable.len(),
        seeds_needed: quorum::needed(facts.view.seats()),
        seeds_total: facts.view.seats(),
        unreachable,
    }
}

#[cfg(test)]
mod tests;
