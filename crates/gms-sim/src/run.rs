//! Runs a scenario from start to end, with all invariants.
//!
//! A run first injects the scenario's faults, under which safety must hold. What follows depends on
//! the scenario:
//!
//! - A *day* has a stopwatch among its faults. A healed majority must make progress (`recovery`),
//!   and then single faults must take their promised times (`stopwatch`, `rows`, `outages`, `backends`).
//! - Where several clusters may work at once, they must become one after the healing (`reunion`).
//!   Its single faults follow, or with members only, the deadlines of followers (`followers`).
//! - Where hosts have their own `--join`, status must show a second cluster (`settings`).
//! - Any other scenario may end with *healing*, which repairs everything. All live members must
//!   then form one cluster within the scenario's `heal_for`.

mod backends;
mod followers;
mod outages;
mod racks;
mod recovery;
mod reunion;
mod rows;
mod settings;
mod stopwatch;

use std::ops::ControlFlow;
use std::time::Duration;

use fastrand::Rng;
use gms_core::Timestamp;

use crate::invariants;
use crate::metrics::Metrics;
use crate::observe::Violation;
use crate::scenario::{Row, Scenario, ScenarioError};
use crate::world::World;

pub use crate::world::EVENTS_PER_LOOK;
pub(crate) use backends::ROWS as BACKEND_ROWS;

/// For how many member timeouts a healed cluster keeps running, to show that it stays stable.
const WATCHED_FOR: u32 = 10;

/// The result of a run.
#[derive(Debug)]
pub struct Outcome {
    /// What was measured.
    pub metrics: Metrics,
    /// The invariant that broke, if one did.
    pub violation: Option<Violation>,
    /// How long healing took, if the run had that phase and the cluster recovered.
    pub healed_after: Option<Duration>,
    /// Virtual time from the beginning of the first phase.
    pub elapsed: Duration,
    /// The number of simulated events. The cost of a run is proportional to it.
    pub events: u64,
    /// The final state of the simulation.
    pub world: World,
}

/// Runs a scenario with all invariants.
///
/// # Errors
///
/// [`ScenarioError`] if the scenario is invalid, or its members form no cluster.
pub fn run(scenario: Scenario) -> Result<Outcome, ScenarioError> {
    run_with(scenario, |_| {})
}

/// Follows the progress of a run, and may end it early.
pub trait Spectator {
    /// Called when the first phase begins. Metrics count from here, and a trace can be attached.
    fn begins(&mut self, world: &mut World) {
        let _ = world;
    }

    /// Called after each simulated second, also while the cluster forms, and after every
    /// [`EVENTS_PER_LOOK`] events within a second. `Break` ends the run.
    fn passes(&mut self, world: &World) -> ControlFlow<()>;
}

/// Runs a scenario with all invariants, and calls `meanwhile` as often as a [`Spectator`].
///
/// # Errors
///
/// As [`run`].
pub fn run_with(scenario: Scenario, meanwhile: impl FnMut(&World)) -> Result<Outcome, ScenarioError> {
    struct Meanwhile<F>(F);

    impl<F: FnMut(&World)> Spectator for Meanwhile<F> {
        fn passes(&mut self, world: &World) -> ControlFlow<()> {
            (self.0)(world);
            ControlFlow::Continue(())
        }
    }

    run_watched(scenario, &mut Meanwhile(meanwhile))
}

/// Runs a scenario with all invariants. `spectator` may end it early.
///
/// # Errors
///
/// As [`run`].
pub fn run_watched(scenario: Scenario, spectator: &mut dyn Spectator) -> Result<Outcome, ScenarioError> {
    let mut flow = ControlFlow::Continue(());
    let observers = if scenario.has_own_joins() { invariants::with_own_joins() } else { invariants::all() };
    let mut world = World::new_watched(scenario, observers, |world| {
        flow = spectator.passes(world);
        flow
    })?;
    let mut healed_after = None;
    if flow.is_continue() {
        spectator.begins(&mut world);
        let mut run = Run { world: &mut world, spectator };
        healed_after = run.pass(run.world.scenario().run_for).and_then(|()| run.heal());
        if healed_after.is_some() {
            let _ = run.time_faults();
        }
    }
    Ok(Outcome {
        metrics: world.metrics().clone(),
        violation: world.violation().cloned(),
        healed_after,
        elapsed: world.elapsed(),
        events: world.events(),
        world,
    })
}

/// A run in progress. Its methods return `None` once an invariant has broken, or the spectator has
/// ended it.
struct Run<'a> {
    world: &'a mut World,
    spectator: &'a mut dyn Spectator,
}

impl Run<'_> {
    /// Runs the healing phase, if there is one. Returns how long the cluster took to recover.
    fn heal(&mut self) -> Option<Duration> {
        let (began, scenario) = (self.world.now(), self.world.scenario());
        if scenario.heal_for.is_zero() {
            return None;
        } else if scenario.has_own_joins() {
            return settings::judge(self);
        } else if scenario.may_split() {
            return reunion::judge(self);
        } else if scenario.is_day() {
            return recovery::judge(self);
        }
        self.world.restore();
        self.demand(invariants::PROGRESS, began, |world| invariants::unsettled(world.look()))?;
        let healed = self.world.now().since(began);
        let has_passed = self.pass(self.world.scenario().member_timeout * WATCHED_FOR).is_some();
        (has_passed || self.world.violation().is_some()).then_some(healed)
    }

    /// Runs the third phase of a day.
    fn time_faults(&mut self) -> Option<()> {
        let (mut rows, mut rng) = (self.world.scenario().rows(), Rng::with_seed(self.world.scenario().seed));
        if self.world.scenario().is_members_only() {
            let is_about_backends = |row: &Option<Row>| row.is_some_and(|it| BACKEND_ROWS.contains(&it));
            if !rows.iter().any(is_about_backends) {
                followers::judge(self)?;
            }
            // The other rows need roles, or a cluster that can't split.
            rows.retain(|row| *row == Some(Row::ZoneOutages) || is_about_backends(row));
        }
        rows.into_iter().try_for_each(|row| rows::play(self, row, rng.fork()))
    }

    /// Runs until `end`, or until the first event after which `holds` is true. Returns whether it is.
    fn until(&mut self, end: Timestamp, holds: impl Fn(&World) -> bool) -> Option<bool> {
        let mut second = self.world.now();
        loop {
            second = (second + Duration::from_secs(1)).min(end);
            loop {
                let limit = self.world.events() + EVENTS_PER_LOOK;
                let has_more = self.world.run_until(second, |world| world.events() >= limit || holds(world));
                if self.spectator.passes(self.world).is_break() || self.world.violation().is_some() {
                    return None;
                } else if holds(self.world) || !has_more && second == end {
                    return Some(holds(self.world));
                } else if !has_more {
                    break;
                }
            }
        }
    }

    fn pass(&mut self, span: Duration) -> Option<()> {
        self.until(self.world.now() + span, |_| false).map(drop)
    }

    /// Demands that `lacks` finds nothing at some time within the scenario's `heal_for` after `began`.
    fn demand(
        &mut self,
        invariant: &'static str,
        began: Timestamp,
        mut lacks: impl FnMut(&mut World) -> Option<String>,
    ) -> Option<()> {
        let Scenario { heal_for, member_timeout, .. } = *self.world.scenario();
        loop {
            self.pass((member_timeout / 4).min((began + heal_for).since(self.world.now())))?;
            let lack = lacks(self.world);
            if lack.is_none() || self.world.now() >= began + heal_for {
                return self.judge(invariant, lack.map(|text| format!("{heal_for:?} after healing {text}")));
            }
        }
    }

    /// Counts a checked case, and ends the run if it has failed.
    fn judge(&mut self, invariant: &'static str, failure: Option<String>) -> Option<()> {
        self.world.count(invariant);
        let Some(text) = failure else { return Some(()) };
        self.world.break_with(invariant, text);
        None
    }
}
