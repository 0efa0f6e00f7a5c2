//! Invariant: members warn of a failed peer in time, and never of a healthy one.
//!
//! When a peer's heartbeat is late, a member (the *observer*) pings it. If no reply comes, it tells
//! its application that the peer is *quiet*. This removes nobody and needs no majority (fd-36 in
//! `docs/protocol.md`). A peer is *lost* if it has crashed, frozen or dropped off the network. For
//! each observer and peer:
//!
//! - A lost peer is quiet or removed within 1.5 heartbeat intervals, if the observer still hears
//!   another member. In a cluster of more than 32, it may take 3.5.
//! - A running peer behind a sound link is never quiet, even if the observer was paused.
//! - The peer's next message ends the warning.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use gms_core::config::HeartbeatRecipients;
use gms_core::protocol::message::DatagramBody;
use gms_core::trace::StepKind;
use gms_core::{Event, MemberId, Timestamp};

use crate::coverage::{Exemption, Tally};
use crate::network::Host;
use crate::observe::{Look, Observer};
use crate::scenario::Fault;
use crate::truth::Loss;

use super::connected::carries_on;
use super::progress::by_slowest_clock;

/// The largest cluster in which all members exchange every heartbeat.
const SMALL_MAX: usize = 32;
/// The largest cluster in which they exchange at least every third.
const MEDIUM_MAX: usize = 128;
/// The shortest wait for a heartbeat that is late.
const PATIENCE_MIN: Duration = Duration::from_millis(50);
/// The round trips that a deadline allows: two, and room for the tails of delays.
const TRIPS: u32 = 6;

/// Pings (heartbeat requests) are rate limited. This many may go to live peers in each interval.
const REQUESTS: u32 = 4;
/// A member that has used up this many intervals' worth of pings in advance may warn late.
const BUDGET_INTERVALS: u32 = 7;

/// The process indices of an observer and its peer.
type Pair = (usize, usize);

#[derive(Debug, Default)]
pub(crate) struct WarningsAreRight {
    joined_at: BTreeMap<usize, Timestamp>,
    /// The warnings in effect, and when each began.
    quiet: BTreeMap<Pair, Timestamp>,
    /// The warnings that must come: the deadline, the pair and the time of the loss.
    awaited: BTreeSet<(Timestamp, Pair, Timestamp)>,
    losses_seen: usize,
    /// Each observer's rate limiter: the time at which its budget of pings is full again.
    spent_until: BTreeMap<usize, Timestamp>,
    /// The hosts that have ever been off the network.
    were_offline: BTreeSet<Host>,
    tally: Tally,
}

// `Observer` is the simulator's hook for invariants. `look` shows the true state of the run.
impl Observer for WarningsAreRight {
    reported_as!("early warnings are timely and true");

    fn inflicted(&mut self, look: Look<'_>, fault: &Fault) {
        if let Fault::Down { host } | Fault::Suspend { host, .. } = fault {
            self.were_offline.insert(*host);
        }
        // Start the deadlines for the failures that this injected fault has caused.
        for loss in &look.truth.losses()[self.losses_seen..] {
            self.losses_seen += 1;
            self.await_warnings(look, loss);
        }
    }

    fn step(&mut self, look: Look<'_>, by: usize, kind: &StepKind<'_>) -> Result<(), String> {
        // Deadlines come first, because this step may be the warning that is late.
        while let Some(&(_, pair, lost_at)) = self.awaited.first().filter(|(due, ..)| *due < look.now) {
            self.awaited.pop_first();
            self.judge_deadline(look, pair, lost_at)?;
        }
        let pair_with = |id: &MemberId| (by, look.process_of(id).expect("each member is a process"));
        match kind {
            StepKind::Event(Event::Joined { .. }) => _ = self.joined_at.insert(by, look.now),
            StepKind::Event(Event::HeardAgain { member }) => {
                self.quiet.remove(&pair_with(&member.id));
                self.spend(look, by, REQUESTS);
            }
            StepKind::SentDatagram { datagram, .. } => {
                // The requests of the early warning have id 0.
                if let DatagramBody::HeartbeatRequest { target, request, .. } = &datagram.body
                    && request.0 == 0
                    && look.processes[pair_with(target).1].is_up()
                {
                    self.spend(look, by, 1);
                }
            }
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
    fn spend(&mut self, look: Look<'_>, observer: usize, requests: u32) {
        let interval = look.processes[observer].timing(look.scenario).heartbeat_interval;
        let until = self.spent_until.entry(observer).or_default();
        *until = (look.now.max(*until) + interval * requests / REQUESTS)
            .min(look.now + interval * 3 * BUDGET_INTERVALS);
    }

    /// Sets a deadline for each member that gets the lost member's heartbeats.
    fn await_warnings(&mut self, look: Look<'_>, loss: &Loss) {
        let Some(view) = look.processes[loss.process].view() else { return };
        let interval = view.timing().heartbeat_interval;
        let trips = look.network.mild_round_trip(look.scenario.member_timeout) * TRIPS;
        let (patience, interval) =
            (by_slowest_clock(look, PATIENCE_MIN.max(interval / 2)), by_slowest_clock(look, interval));
        for (observer, process) in look.processes.iter().enumerate() {
            let pair = (observer, loss.process);
            if !self.gets_heartbeats(look, pair, loss.at - interval * 2) {
                continue;
            }
            let size = process.view().map_or(0, |view| view.len());
            let is_close = size <= SMALL_MAX || size <= MEDIUM_MAX && has_voter(look, pair);
            // An earlier pause or slow link inflates the measured round trip, by up to an interval.
            let met_at = process.started_at.max(look.processes[loss.process].started_at);
            let was_slow = look.truth.conditions.were_steady_among(&hosts(look, pair), met_at).is_err();
            let intervals = u32::from(was_slow) + if is_close { 1 } else { 3 };
            self.awaited.insert((loss.at + interval * intervals + patience + trips, pair, loss.at));
        }
    }

    /// Whether both had joined by `since`, and the peer is sure to send the observer heartbeats.
    fn gets_heartbeats(&self, look: Look<'_>, pair @ (observer, peer): Pair, since: Timestamp) -> bool {
        let Some(view) = look.processes[observer].view() else { return false };
        let sends_to_all = view.len() <= MEDIUM_MAX
            && !matches!(view.timing().heartbeat_recipients, HeartbeatRecipients::Predecessors(_));
        [observer, peer].iter().all(|index| self.joined_at.get(index).is_some_and(|at| *at <= since))
            && look.truth.last_read(observer, peer) > Timestamp::ZERO
            && lists(look, pair)
            && (sends_to_all || has_voter(look, pair))
    }

    fn judge_deadline(&mut self, look: Look<'_>, pair: Pair, lost_at: Timestamp) -> Result<(), String> {
        let is_needed = carries_on(look, pair.0) && lists(look, pair);
        if is_needed
            && self.tally.admit(self.can_notice(look, pair, lost_at)).is_some()
            && !self.quiet.contains_key(&pair)
        {
            return Err(describe(look, pair, "has not warned of"));
        }
        Ok(())
    }

    /// Exempts an observer that can't tell the peer's silence from a fault of its own.
    fn can_notice(
        &self,
        look: Look<'_>,
        pair @ (observer, peer): Pair,
        lost_at: Timestamp,
    ) -> Result<(), Exemption> {
        let (conditions, since) = (&look.truth.conditions, lost_at - look.scenario.member_timeout);
        Exemption::Returned.when(conditions.has_churned(look.processes[peer].host, lost_at))?;
        conditions.were_fair_among(&hosts(look, pair), since)?;
        conditions.were_steady_among(&[look.processes[observer].host], since)?;
        Exemption::PacketLoss.when(conditions.were_mildly_lossy_since(since))?;
        let interval = look.processes[observer].timing(look.scenario).heartbeat_interval;
        let spent_until = self.spent_until.get(&observer).copied().unwrap_or_default();
        Exemption::Settling.when(spent_until > look.now + interval * BUDGET_INTERVALS)?;
        let is_heard = |other: usize| {
            self.gets_heartbeats(look, (observer, other), since)
                && carries_on(look, other)
                && lists(look, (other, observer))
                && conditions.were_steady_among(&hosts(look, (observer, other)), since).is_ok()
        };
        Exemption::OtherLosses.when(!(0..look.processes.len()).any(is_heard))
    }

    fn judge_warning(&mut self, look: Look<'_>, pair @ (observer, peer): Pair) -> Result<(), String> {
        self.quiet.insert(pair, look.now);
        if !carries_on(look, peer) || !lists(look, (peer, observer)) {
            // The warning is true: the peer is lost, or has stopped sending to the observer.
            self.tally.check();
        } else if self.tally.admit(self.can_hear(look, pair)).is_some() {
            return Err(describe(look, pair, "warns of the healthy"));
        }
        Ok(())
    }

    /// Exempts a warning of a running peer whose messages may really have been missing.
    fn can_hear(&self, look: Look<'_>, pair: Pair) -> Result<(), Exemption> {
        let (conditions, since) = (&look.truth.conditions, look.now - look.scenario.member_timeout);
        let [own, other] = hosts(look, pair);
        conditions.were_fair_among(&[own, other], since)?;
        // Churn also covers a pause of the observer, and that alone is no excuse.
        let was_offline = self.were_offline.contains(&own) && conditions.has_churned(own, since);
        Exemption::BadNetwork.when(was_offline || look.network.is_down(own))?;
        Exemption::Returned.when(conditions.has_churned(other, since))?;
        Exemption::PacketLoss.when(conditions.were_mildly_lossy_since(since))?;
        // The peer may have only just got the view that has them both.
        Exemption::Churn.when(look.truth.last_read(pair.0, pair.1) == Timestamp::ZERO)
    }
}

fn hosts(look: Look<'_>, (observer, peer): Pair) -> [Host; 2] {
    [look.processes[observer].host, look.processes[peer].host]
}

/// Whether the observer is up, and has the peer in its member list.
fn lists(look: Look<'_>, (observer, peer): Pair) -> bool {
    let (observer, id) = (&look.processes[observer], &look.processes[peer].member.id);
    observer.is_up() && observer.view().is_some_and(|view| view.contains(id))
}

fn has_voter(look: Look<'_>, (observer, peer): Pair) -> bool {
    let (observer, peer) = (&look.processes[observer], &look.processes[peer]);
    observer.view().is_some_and(|view| view.is_holder(&observer.member.id) || view.is_holder(&peer.member.id))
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
