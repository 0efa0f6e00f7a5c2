//! Reports lossy links to the application: one event when a link degrades, one when it recovers.

use crate::event::{Event, LinkReport};
use crate::facts::Facts;
use crate::health::peers::Peers;
use crate::io::outbox::Outbox;
use crate::member::MemberId;

impl Peers {
    /// Checks the loss on each link that brings heartbeats. Runs once per heartbeat interval.
    pub(super) fn watch_links(&mut self, facts: &Facts, out: &mut Outbox) {
        for (_, record) in facts.contacts.expected().filter(|(_, r)| !facts.is_me(&r.id())) {
            let (id, is_degraded) = (record.id(), record.link().is_lossy());
            if is_degraded == self.of(&id).is_link_degraded {
                continue;
            }
            self.of_mut(id).is_link_degraded = is_degraded;
            // The link was already reported as degraded when the member was cleared of suspicion:
            // others had found it alive, although we did not hear it.
            if self.of(&id).clearing.as_ref().is_some_and(|clearing| clearing.is_degraded) {
                continue;
            }
            let report = link_report(facts, &id);
            out.event(if is_degraded { Event::LinkDegraded(report) } else { Event::LinkRecovered(report) });
        }
    }
}

/// The link to `id` as this member measures it.
pub(super) fn link_report(facts: &Facts, id: &MemberId) -> LinkReport {
    let link = facts.contacts.get(id).map(|record| record.link());
    // Only the next datagram would show the gap in the numbers.
    let (now, timeout) = (facts.now, facts.timing().member_timeout);
    let is_dead =
        facts.contacts.get(id).is_some_and(|it| it.silence(now) > timeout && !it.is_heard(now, timeout));
    LinkReport {
        member: facts.subject(id),
        loss_in: if is_dead { 1.0 } else { link.map_or_default(|l| l.loss_in()) },
        loss_out: link.map_or_default(|l| l.loss_out()),
        rtt: link.and_then(|l| l.rtt()),
    }
}

#[cfg(test)]
mod tests;
