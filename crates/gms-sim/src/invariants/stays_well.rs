//! Invariant: a cluster that has recovered stays stable until the next fault.
//!
//! No member may lose its lease or its contact with the majority, or be removed, and the leader
//! must not change. The *view*, the agreed list of members and role owners, may change only to
//! admit a member, to end its backoff, to mark its `--join` as outdated or to pass on a role. This
//! catches flapping, which a check for eventual recovery would miss. T is the member timeout.

use std::time::Duration;

use gms_core::event::ViewChange;
use gms_core::trace::StepKind;
use gms_core::{Event, Timestamp, View};

use crate::coverage::{Exemption, STAYS_WELL, Tally};
use crate::observe::{Look, Observer};
use crate::truth::Phase;

use super::progress::{are_together, quiet_since};
use super::replicas::must_keep_lease;
use super::views::Views;

/// The number of samples per T.
const LOOKS_PER_TIMEOUT: u32 = 4;
/// How long the cluster must have been whole before the check applies, in T. By then, an empty view
/// change has cancelled any leftover removal votes.
const SETTLES: u32 = 5;
/// The shortest T with which a lease outlasts the TCP retransmissions that up to 2 % loss causes.
const LOSS_PROOF_TIMEOUT: Duration = Duration::from_secs(5);

/// Samples whether the cluster is whole, and checks each event once it has settled.
#[derive(Debug, Default)]
pub(crate) struct StaysWell {
    next_look: Timestamp,
    /// Since when all live members have had the same view and a lease.
    well_since: Option<Timestamp>,
    views: Views,
    tally: Tally,
}

impl StaysWell {
    /// Whether a view restores the schedules, or helps to fill the seats that waited for that (rp-12).
    fn ends_restore(&self, view: &View) -> bool {
        let Some(base) = self.views.base_of(view) else { return false };
        // A spare offers its seat in its record, and members confirm each list there.
        let is_step = base.seeds() != view.seeds() || base.records().ne(view.records());
        base.is_restoring_schedules() && !view.is_restoring_schedules() || is_step && self.ends_restore(base)
    }

    /// Whether a view ends the backoff of a member that has flapped (ro-18).
    fn ends_damping(&self, view: &View) -> bool {
        let damped = |view: &View| view.records().filter(|it| it.is_damped()).count();
        self.views.base_of(view).is_some_and(|base| damped(view) < damped(base))
    }

    /// Whether a view marks a guest as outdated, which happens 12 T after its `--join` has stopped
    /// leading to the cluster (st-21). Only a fault can take that mark away again.
    fn outdates_guest(&self, look: Look<'_>, view: &View) -> bool {
        let Some(base) = self.views.base_of(view) else { return false };
        let current = view.seeds().tag();
        view.records().filter(|it| it.started_with != current).any(|record| {
            let was_current = base.records().any(|it| it.id == record.id && it.started_with == current);
            let setup = look.process_of(&record.id).map(|index| look.processes[index].engine.setup());
            let is_guest =
                setup.is_some_and(|it| !it.stores_seeds && it.config.seeds.tag() == record.started_with);
            was_current && is_guest
        })
    }

    fn is_settled(&self, look: Look<'_>) -> Result<(), Exemption> {
        let (quiet, settles) = (quiet_since(look)?, look.scenario.member_timeout * SETTLES);
        Exemption::Settling.when(self.well_since.is_none_or(|well| look.now < quiet.max(well) + settles))
    }
}

/// Whether a TCP retransmission can explain this event. It never explains a removal.
fn may_follow_from_loss(look: Look<'_>, event: &Event) -> bool {
    match event {
        Event::ViewInstalled(change) => keeps_all(change),
        Event::Excluded { .. } => false,
        _ => look.scenario.member_timeout < LOSS_PROOF_TIMEOUT,
    }
}

impl Observer for StaysWell {
    reported_as!(STAYS_WELL);

    fn step(&mut self, look: Look<'_>, by: usize, kind: &StepKind<'_>) -> Result<(), String> {
        let StepKind::Event(event) = kind else { return Ok(()) };
        let process = &look.processes[by];
        if matches!(event, Event::LeaseEnded { .. }) && must_keep_lease(look, process) {
            return Err(format!(
                "{} lost its lease, though replicas only came and left",
                process.member.name
            ));
        }
        let stores_list = process.engine.setup().stores_seeds || process.replica().is_some();
        if matches!(event, Event::Joined { .. }) && stores_list {
            // Another view follows once the joiner has stored the list of voters (st-14 in
            // `docs/protocol.md`).
            self.well_since = None;
        }
        if let Event::ViewInstalled(change) = event {
            self.views.note(&change.view);
        }
        let is_bad = match event {
            // Each request of a client may need a new view, so only departures count.
            Event::ViewInstalled(change) if !look.truth.clients.is_empty() => !keeps_all(change),
            Event::ViewInstalled(change) => {
                let view = &change.view;
                let ends_wait =
                    self.ends_restore(view) || self.ends_damping(view) || self.outdates_guest(look, view);
                !(only_lets_in(change) || keeps_all(change) && ends_wait)
            }
            Event::Isolated(_)
            | Event::Excluded { .. }
            | Event::LeaseEnded { .. }
            | Event::QuorumLost(_)
            | Event::CoordinatorChanged { .. }
            | Event::FinalCheckFailed { .. } => true,
            _ => false,
        };
        if !is_bad || self.is_settled(look).is_err() {
            return Ok(());
        }
        if look.truth.conditions.were_lossy_since(look.now) && may_follow_from_loss(look, event) {
            self.tally.exempt(Exemption::PacketLoss);
            return Ok(());
        }
        let text = format!("{event:?}");
        let what = text.split([' ', '(']).next().unwrap_or_default();
        Err(format!("{what} at {}, though nothing had happened", look.processes[by].member().name))
    }

    fn handled(&mut self, look: Look<'_>, _: usize, _: usize) -> Result<(), String> {
        if look.truth.phase != Phase::Chaos && look.now >= self.next_look {
            self.next_look = look.now + look.scenario.member_timeout / LOOKS_PER_TIMEOUT;
            self.well_since = are_together(look).ok().map(|()| self.well_since.unwrap_or(look.now));
            if look.truth.phase == Phase::Script {
                self.tally.admit(self.is_settled(look));
            }
        }
        Ok(())
    }
}

/// Whether a view admits a member or passes on a role, and removes nobody.
fn only_lets_in(change: &ViewChange) -> bool {
    let ViewChange { view, joined, .. } = change;
    let is_new =
        !joined.is_empty() || view.roles().iter().any(|role| role.since == view.id() || role.to.is_some());
    is_new && keeps_all(change)
}

fn keeps_all(change: &ViewChange) -> bool {
    change.departed().next().is_none()
}

#[cfg(test)]
mod tests {
    use gms_core::evidence::Verdict;

    use super::super::testing::{T, evidence, formed, installed, removal, view};
    use super::*;
    use crate::scenario::Fault;

    #[test]
    fn a_removal_in_a_quiet_world_is_seen() {
        let mut world = formed(3);
        let removed = installed(&view(&world), &removal(&world, evidence(&world, Verdict::Silent)));
        let mut observer = StaysWell::default();
        observer.handled(world.look(), 0, 0).unwrap();
        let judged = observer.step(world.look(), 0, &StepKind::Event(&removed));
        assert_eq!(judged, Ok(()), "it has not been well for long");
        world.run_for(T * 6);
        let error = observer.step(world.look(), 0, &StepKind::Event(&removed)).unwrap_err();
        assert_eq!(error, "ViewInstalled at m0, though nothing had happened");
        world.inflict(Fault::Crash { host: 2 });
        assert_eq!(observer.step(world.look(), 0, &StepKind::Event(&removed)), Ok(()));
    }
}
