//! Invariant: only a new message from a peer itself resets that peer's silence (fd-1, fd-2, fd-3).
//!
//! Such a message is a *contact*. If duplicates or a third member's word counted too, they could
//! keep a dead member in the cluster. So the silence in a member's status must be at least the time
//! since the last contact that the simulator saw. A member that was paused is exempt, because it
//! rightly subtracts the pause. An isolated member removes nobody, and its status also counts new
//! messages of isolated peers.
//!
//! Rule numbers refer to `docs/protocol.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use gms_core::event::State;
use gms_core::protocol::message::DatagramBody;
use gms_core::protocol::reach;
use gms_core::trace::StepKind;
use gms_core::{Event, MemberId, Timestamp, View};

use crate::coverage::{Exemption, Tally};
use crate::observe::{Look, Observer};

/// Checks a member after each message that could deceive it, and once per member timeout.
#[derive(Debug, Default)]
pub(crate) struct ContactIsFirstHand {
    /// For each process, the peers that owe it heartbeats, and since when. Only those can count as
    /// silent.
    known: BTreeMap<usize, BTreeMap<MemberId, Timestamp>>,
    /// When each process last noticed that it had been paused.
    paused: BTreeMap<usize, Timestamp>,
    /// The highest sequence number of a datagram, by receiver and sender.
    newest: BTreeMap<(usize, usize), u64>,
    /// The processes to check once they have handled their current input.
    due: BTreeSet<usize>,
    looked: BTreeMap<usize, Timestamp>,
    tally: Tally,
}

impl ContactIsFirstHand {
    /// Updates which peers owe process `by` heartbeats in its new view (member list).
    fn installed(&mut self, look: Look<'_>, by: usize, view: &View) {
        let process = &look.processes[by];
        // A `place` is an index in the member list. `None` means that all peers send heartbeats
        // here.
        let senders = view.place(&process.member().id).and_then(|me| reach::senders(view, me));
        let is_sender = |place: usize| senders.as_ref().is_none_or(|senders| senders.contains(&place));
        let known = self.known.entry(by).or_default();
        known.retain(|id, _| view.place(id).is_some_and(is_sender));
        for (_, m) in view.members().iter().enumerate().filter(|(place, _)| is_sender(*place)) {
            known.entry(m.member.id).or_insert_with(|| process.clock.local(look.now));
        }
    }

    fn judge(&mut self, look: Look<'_>, by: usize) -> Result<(), String> {
        let process = &look.processes[by];
        if process.node().is_stopped() {
            return Ok(());
        }
        let rows = process.node().status(process.clock.local(look.now)).members;
        rows.iter().try_for_each(|row| self.judge_one(look, by, &row.member.id, row.silent_for))
    }

    /// Checks the silence `told` that process `by` reports for member `id`.
    fn judge_one(&mut self, look: Look<'_>, by: usize, id: &MemberId, told: Duration) -> Result<(), String> {
        let process = &look.processes[by];
        let since = self.known.get(&by).and_then(|known| known.get(id)).copied();
        let (Some(of), Some(since)) = (look.process_of(id).filter(|of| *of != by), since) else {
            return Ok(());
        };
        let contact = look.truth.last_heard_local(by, of).map_or(since, |heard| heard.max(since));
        let alive = look.truth.last_alive_local(by, of).filter(|_| process.node().state() == State::Isolated);
        let heard = alive.map_or(contact, |alive| alive.max(contact));
        let is_moved = self.paused.get(&by).is_some_and(|at| *at >= contact);
        let silent = process.clock.local(look.now).since(heard);
        if self.tally.admit(Exemption::Paused.when(is_moved)).is_none() || told >= silent {
            return Ok(());
        }
        let (me, name) = (&process.member().name, &look.processes[of].member().name);
        Err(format!("{me} takes {name} for silent for {told:?}; it last heard it {silent:?} ago"))
    }

    /// Whether this message could be mistaken for a contact, because it is stale or hearsay.
    fn is_doubtful(&mut self, look: Look<'_>, by: usize, kind: &StepKind<'_>) -> bool {
        let StepKind::ReceivedDatagram { datagram, .. } = kind else { return false };
        let Some(from) = look.member_of(by, datagram.header.sender) else { return false };
        let newest = self.newest.entry((by, from)).or_default();
        let is_stale = datagram.header.number <= *newest;
        *newest = datagram.header.number.max(*newest);
        is_stale || matches!(datagram.body, DatagramBody::FinalCheckPassed { .. })
    }
}

impl Observer for ContactIsFirstHand {
    reported_as!("contact is first-hand and new");

    fn step(&mut self, look: Look<'_>, by: usize, kind: &StepKind<'_>) -> Result<(), String> {
        let local = look.processes[by].clock.local(look.now);
        match kind {
            StepKind::Event(Event::ViewInstalled(change)) => self.installed(look, by, &change.view),
            StepKind::Event(Event::Paused { .. }) => {
                self.paused.insert(by, local);
            }
            kind => {
                if self.is_doubtful(look, by, kind) {
                    self.due.insert(by);
                }
            }
        }
        Ok(())
    }

    fn handled(&mut self, look: Look<'_>, by: usize, _: usize) -> Result<(), String> {
        let looked = self.looked.entry(by).or_insert(look.now);
        let is_time = look.now.since(*looked) >= look.scenario.member_timeout;
        if !self.due.remove(&by) && !is_time {
            return Ok(());
        }
        *looked = look.now;
        self.judge(look, by)
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{T, first, formed, id, view};
    use super::*;
    use crate::scenario::Fault;

    #[test]
    fn a_silence_that_is_told_shorter_than_it_is_is_seen() {
        let mut world = formed(3);
        let base = view(&world);
        let mut observer = ContactIsFirstHand::default();
        observer.step(world.look(), 0, &StepKind::Event(&first(&base))).unwrap();
        world.inflict(Fault::Crash { host: 2 });
        world.run_for(T / 2);
        assert_eq!(observer.judge(world.look(), 0), Ok(()));
        let error = observer.judge_one(world.look(), 0, &id(&world, 2), T / 4).unwrap_err();
        assert!(error.starts_with("m0 takes m2 for silent for 250ms; it last heard it"), "{error}");
    }
}
