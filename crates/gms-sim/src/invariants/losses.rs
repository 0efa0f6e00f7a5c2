//! Invariants: in a written scenario, the survivors drop a failed member in time.
//!
//! A *loss* is a crash, a freeze or a disconnected host. `docs/protocol.md` promises that a crashed
//! member leaves the *view* (member list) within milliseconds (p-1), and any lost member within
//! 1.25 T (p-2), where T is the member timeout.
//!
//! Other faults can rightly delay that. So only the losses of one instant are timed, and only if
//! nothing else happens around them. The stopwatch (`run/rows.rs`) times the harder cases.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use gms_core::config::CrashDetection;
use gms_core::trace::StepKind;
use gms_core::view::ViewId;
use gms_core::{Event, Timestamp, View};

use crate::coverage::{CRASH_DEADLINE, Exemption, REMOVAL_DEADLINE, Tally};
use crate::network::HostState;
use crate::observe::{Look, Observer};
use crate::scenario::Fault;
use crate::truth::{Loss, LossKind, Phase};

use super::progress::by_slowest_clock;
use super::seats::Seats;

/// The "milliseconds" of p-1. They cover the kernel's teardown of the process, the wait for other
/// deaths, and a second refused connection, whose pause grows with the round trip.
pub(crate) fn at_once(look: Look<'_>) -> Duration {
    Duration::from_millis(100) + look.network.mild_round_trip(look.scenario.member_timeout) * 40
}

/// The "few round trips" of p-2, with room for the tails of delays and for batching.
pub(crate) fn few_trips(look: Look<'_>) -> Duration {
    look.scenario.member_timeout / 50 + look.network.mild_round_trip(look.scenario.member_timeout) * 13
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum Promise {
    AtOnce,
    InTime,
    /// Members that fail together usually leave in one view. This only counts how often they do.
    OneView,
}

/// The members that were lost at one instant.
#[derive(Debug)]
struct Group {
    losses: Vec<Loss>,
    /// The newest view at the loss.
    view: Arc<View>,
    due_at: Timestamp,
    left_by: BTreeSet<ViewId>,
}

#[derive(Debug)]
pub(super) struct Losses {
    promise: Promise,
    seen: usize,
    open: Vec<Group>,
    /// When the last fault happened that was no loss.
    disturbed_at: Timestamp,
    tally: Tally,
}

impl Observer for Losses {
    fn name(&self) -> &'static str {
        match self.promise {
            Promise::AtOnce => CRASH_DEADLINE,
            Promise::InTime => REMOVAL_DEADLINE,
            Promise::OneView => "what is lost at once leaves by one view",
        }
    }

    fn tally(&self) -> Tally {
        let mut tally = self.tally.clone();
        self.open.iter().for_each(|_| tally.exempt(Exemption::RunEnded));
        tally
    }

    fn inflicted(&mut self, look: Look<'_>, fault: &Fault) {
        let is_loss = matches!(
            fault,
            Fault::Crash { .. } | Fault::Restart { .. } | Fault::Stop { .. } | Fault::Down { .. }
        );
        // Faults at time 0 describe the site.
        if !is_loss && look.now > look.began {
            self.disturbed_at = look.now;
        }
    }

    fn step(&mut self, _: Look<'_>, _: usize, kind: &StepKind<'_>) -> Result<(), String> {
        let StepKind::Event(Event::ViewInstalled(change)) = kind else { return Ok(()) };
        for group in &mut self.open {
            group.left_by.extend((!change.crashed.is_empty()).then(|| change.view.id()));
        }
        Ok(())
    }

    fn handled(&mut self, look: Look<'_>, _: usize, _: usize) -> Result<(), String> {
        if look.truth.phase != Phase::Script {
            return Ok(());
        }
        // More losses may follow at the present instant.
        let instants = look.truth.losses()[self.seen..].chunk_by(|a, b| a.at == b.at);
        for losses in instants.take_while(|losses| losses[0].at < look.now) {
            self.seen += losses.len();
            self.open.extend(self.group(look, losses));
        }
        while self.open.first().is_some_and(|group| group.due_at <= look.now) {
            let group = self.open.remove(0);
            let survivors = self.tally.admit(self.survivors(look, &group)).unwrap_or_default();
            for (survivor, loss) in survivors.iter().flat_map(|it| std::iter::repeat(it).zip(&group.losses)) {
                let (survivor, lost) = (&look.processes[*survivor], &look.processes[loss.process].member);
                if survivor.view().is_some_and(|view| view.contains(&lost.id)) {
                    let (name, ago) = (&survivor.member.name, look.now.since(loss.at));
                    return Err(format!("{name} still has {} in its view, lost {ago:?} ago", lost.name));
                }
            }
        }
        Ok(())
    }
}

impl Losses {
    pub(super) fn new(promise: Promise) -> Self {
        Self { promise, seen: 0, open: Vec::new(), disturbed_at: Timestamp::ZERO, tally: Tally::default() }
    }

    fn group(&self, look: Look<'_>, losses: &[Loss]) -> Option<Group> {
        let (t, at) = (look.scenario.member_timeout, losses[0].at);
        let limit = match self.promise {
            Promise::AtOnce if losses[0].kind == LossKind::Crashed => at_once(look),
            Promise::AtOnce => return None,
            Promise::OneView if losses.len() == 1 => return None,
            _ => t * 5 / 4 + few_trips(look) + look.truth.conditions.loss_allowance(at, t),
        };
        let (view, due_at) = (look.truth.newest.clone()?, at + by_slowest_clock(look, limit));
        Some(Group { losses: losses.to_vec(), view, due_at, left_by: BTreeSet::new() })
    }

    /// Returns the processes that must have dropped the group by now.
    fn survivors(&self, look: Look<'_>, group: &Group) -> Result<Vec<usize>, Exemption> {
        let (Loss { at, kind, .. }, conditions) = (&group.losses[0], &look.truth.conditions);
        // Members have forgotten anything earlier.
        let since = *at - look.scenario.member_timeout * 5 / 2;
        conditions.were_fair_since(since)?;
        let mut recent = look.truth.losses().iter().filter(|it| it.at >= since);
        Exemption::OtherLosses.when(recent.any(|it| (it.at, it.kind) != (*at, *kind)))?;
        let members = group.view.records().filter_map(|member| look.process_of(&member.id));
        let survivors = Vec::from_iter(members.filter(|it| look.carries_on(&look.processes[*it])));
        let survives = |id: &_| look.process_of(id).is_some_and(|it| survivors.contains(&it));
        Exemption::NoMajority.when(!Seats::of(&group.view, survives).are_majority())?;
        let was_whole = survivors.len() + group.losses.len() == group.view.len();
        let has_churned = look.processes.iter().any(|it| conditions.has_churned(it.host, since));
        Exemption::Churn.when(!was_whole || has_churned || self.disturbed_at >= since)?;
        Exemption::Churn.when(self.promise == Promise::OneView && group.left_by.len() > 1)?;
        // Replicas may replace one lost voter first, which delays the other removals.
        let has_stepped = !group.view.seeds().has_names_of(&look.truth.seeds);
        Exemption::Churn.when(has_stepped && group.losses.len() > 1)?;
        if self.promise == Promise::AtOnce {
            Exemption::PacketLoss.when(conditions.were_lossy_since(since))?;
            let hides = |host: &HostState| host.is_down || host.drops_watches || host.proxy.is_some();
            let mut hosts =
                group.losses.iter().filter_map(|it| look.network.host(look.processes[it.process].host));
            // In a view of more than two, a refusal needs a second survivor (fd-21).
            let is_unconfirmed = survivors.len() == 1 && group.view.len() > 2;
            let is_strict = look.scenario.crash_detection == Some(CrashDetection::Strict);
            Exemption::NoSign.when(hosts.any(hides) || is_unconfirmed || is_strict)?;
        }
        Ok(survivors)
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{T, formed};
    use super::*;

    #[test]
    fn a_lost_member_that_lingers_is_seen() {
        for (promise, fault, hundredths) in [
            (Promise::AtOnce, Fault::Crash { host: 3 }, 12),
            (Promise::InTime, Fault::Crash { host: 3 }, 128),
            (Promise::InTime, Fault::Down { host: 3 }, 128),
            (Promise::InTime, Fault::Stop { host: 3 }, 128),
        ] {
            let (mut world, mut observer) = (formed(4), Losses::new(promise));
            world.inflict(fault);
            let after = |count| Look { now: world.now() + T * count / 100, ..world.look() };
            assert_eq!((1..999).find(|it| observer.handled(after(*it), 0, 0).is_err()), Some(hundredths));
        }
    }
}
