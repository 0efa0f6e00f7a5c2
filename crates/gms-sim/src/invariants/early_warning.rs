//! Invariant: a member never warns of a healthy peer.
//!
//! When a peer's heartbeat is late, a member (the *observer*) pings it. If no reply comes, it tells
//! its application that the peer is *quiet* (fd-36 in `docs/protocol.md`). A running peer behind a
//! sound link is never quiet, even if the observer was paused, and the peer's next message ends a
//! warning. In a sparse view, the links between the peer and the voters count too (fd-38). The
//! stopwatch checks that true warnings come in time.

use std::collections::{BTreeMap, BTreeSet};

use gms_core::protocol::reach;
use gms_core::trace::StepKind;
use gms_core::{Event, MemberId, Timestamp};

use crate::coverage::{Exemption, Tally, WARNINGS};
use crate::network::Host;
use crate::observe::{Look, Observer};
use crate::scenario::Fault;

/// The process indices of an observer and its peer.
type Pair = (usize, usize);

#[derive(Debug, Default)]
pub(crate) struct WarningsAreRight {
    /// The warnings in effect, and when each began.
    quiet: BTreeMap<Pair, Timestamp>,
    /// The hosts that have ever been off the network.
    were_offline: BTreeSet<Host>,
    tally: Tally,
}

// `Observer` is the simulator's hook for invariants. `look` shows the true state of the run.
impl Observer for WarningsAreRight {
    reported_as!(WARNINGS);

    fn inflicted(&mut self, _: Look<'_>, fault: &Fault) {
        if let Fault::Down { host } | Fault::Suspend { host, .. } = fault {
            self.were_offline.insert(*host);
        }
    }

    fn step(&mut self, look: Look<'_>, by: usize, kind: &StepKind<'_>) -> Result<(), String> {
        let pair_with = |id: &MemberId| (by, look.process_of(id).expect("each member is a process"));
        match kind {
            StepKind::Event(Event::HeardAgain { member }) => _ = self.quiet.remove(&pair_with(&member.id)),
            StepKind::Event(Event::Quiet { member }) => self.judge_warning(look, pair_with(&member.id))?,
            // A removal ends a warning too. A joiner that never got its view may return with the same id.
            StepKind::Event(Event::ViewInstalled(change)) => {
                let is_out = |peer: usize| !change.view.contains(&look.processes[peer].member.id);
                self.quiet.extract_if((by, 0)..(by + 1, 0), |pair, _| is_out(pair.1)).for_each(drop);
            }
            _ => {}
        }
        Ok(())
    }

    fn handled(&mut self, look: Look<'_>, by: usize, _: usize) -> Result<(), String> {
        for (&pair, &since) in self.quiet.range((by, 0)..(by + 1, 0)) {
            if look.truth.last_heard(by, pair.1) > Some(since) && lists(look, pair) {
                return Err(describe(look, pair, "has heard, but still warns of"));
            }
        }
        Ok(())
    }
}

impl WarningsAreRight {
    fn judge_warning(&mut self, look: Look<'_>, pair @ (observer, peer): Pair) -> Result<(), String> {
        self.quiet.insert(pair, look.now);
        if !look.carries_on(&look.processes[peer]) || !lists(look, (peer, observer)) {
            // The warning is true: the peer is lost, or has stopped sending to the observer.
            self.tally.check();
        } else if self.tally.admit(self.has_no_cause(look, pair)).is_some() {
            return Err(describe(look, pair, "warns of the healthy"));
        }
        Ok(())
    }

    /// Exempts a warning if the observer, or most of the voters that it hears, may have missed the peer.
    fn has_no_cause(&self, look: Look<'_>, pair @ (observer, peer): Pair) -> Result<(), Exemption> {
        let view = look.processes[observer]
            .view()
            .filter(|view| reach::predecessors(view).is_some() || view.len() > 128);
        let Some(view) = view else { return self.can_hear(look, pair) };
        let place = |index: usize| view.place(&look.processes[index].member.id);
        let senders = place(observer).and_then(|me| reach::senders(view, me));
        if senders.is_none_or(|senders| place(peer).is_some_and(|it| senders.contains(&it))) {
            self.can_hear(look, pair)?;
        } else {
            self.has_sound_link(look, pair)?;
        }
        let (mut excuses, mut sound) = (Vec::new(), 0);
        for voter in view.voters().filter_map(|it| look.process_of(&it.id)).filter(|it| *it != peer) {
            let is_heard = || {
                voter == observer
                    || look.carries_on(&look.processes[voter])
                        && self.has_sound_link(look, (observer, voter)).is_ok()
            };
            match self.can_hear(look, (voter, peer)) {
                Ok(()) => sound += usize::from(is_heard()),
                Err(excuse) => excuses.push(excuse),
            }
        }
        if excuses.len() > sound { Err(excuses[0]) } else { Ok(()) }
    }

    /// Exempts a warning of a running peer whose messages may really have been missing.
    fn can_hear(&self, look: Look<'_>, pair: Pair) -> Result<(), Exemption> {
        self.has_sound_link(look, pair)?;
        // The peer may have only just got the view that has them both.
        Exemption::Churn.when(look.truth.last_read(pair.0, pair.1) == Timestamp::ZERO)
    }

    fn has_sound_link(&self, look: Look<'_>, pair: Pair) -> Result<(), Exemption> {
        let (conditions, since) = (&look.truth.conditions, look.now - look.scenario.member_timeout);
        let [own, other] = [pair.0, pair.1].map(|index| look.processes[index].host);
        conditions.were_fair_among(&[own, other], since)?;
        // Churn also covers a pause of the observer, and that alone is no excuse.
        let was_offline = self.were_offline.contains(&own) && conditions.has_churned(own, since);
        Exemption::BadNetwork.when(was_offline || look.network.is_down(own))?;
        Exemption::Returned.when(conditions.has_churned(other, since))?;
        Exemption::PacketLoss.when(conditions.were_mildly_lossy_since(since))
    }
}

/// Whether the observer is up, and has the peer in its member list.
fn lists(look: Look<'_>, (observer, peer): Pair) -> bool {
    let (observer, id) = (&look.processes[observer], &look.processes[peer].member.id);
    observer.is_up() && observer.view().is_some_and(|view| view.contains(id))
}

fn describe(look: Look<'_>, (observer, peer): Pair, fault: &str) -> String {
    let silence = look.now.since(look.truth.last_read(observer, peer));
    let (observer, peer) = (&look.processes[observer], &look.processes[peer]);
    format!(
        "{} {fault} {} (silent for {silence:?}; heartbeats every {:?}; states {:?} and {:?})",
        observer.member.name,
        peer.member.name,
        observer.timing(look.scenario).heartbeat_interval,
        observer.node().state(),
        peer.node().state(),
    )
}

#[cfg(test)]
mod tests {
    use super::super::testing::{T, assert_breaks, formed};
    use super::*;

    #[test]
    fn a_warning_that_outlasts_the_silence_is_seen() {
        let world = formed(3);
        let mut observer = WarningsAreRight::default();
        observer.quiet.insert((0, 1), world.now());
        assert_eq!(observer.handled(world.look(), 0, 0), Ok(()));
        observer.quiet.insert((0, 1), world.now() - T);
        assert_breaks(observer.handled(world.look(), 0, 0), "m0 has heard, but still warns of m1");
    }
}
