//! Builds a `World` from a scenario, and brings it to time 0.
//!
//! Most scenarios test a cluster that already exists. For those, the members first run without
//! faults until they have formed one. Only then do the metrics start, and the times of the faults
//! count from there. Settings that a scenario gives at time 0, such as state directories, apply
//! before any process starts.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::time::Duration;

use fastrand::Rng;

use crate::coverage::Coverage;
use crate::draws::Draws;
use crate::invariants;
use crate::metrics::Metrics;
use crate::network::Network;
use crate::network::streams::Streams;
use crate::queue::Queue;
use crate::scenario::{Fault, Scenario, ScenarioError, Start};
use crate::truth::Truth;

use super::{EVENTS_PER_LOOK, GENESIS, Item, Observer, World};

/// The longest time that the members may take to form their first cluster.
const FORMING_MAX: Duration = Duration::from_mins(10);

impl World {
    /// Creates a world at time 0, with the scenario's faults scheduled. The members have formed a
    /// cluster or have just started, as `Scenario::start` says.
    ///
    /// # Errors
    ///
    /// [`ScenarioError`] if the scenario is invalid, or its members don't form a cluster.
    pub fn new(scenario: Scenario, observers: Vec<Box<dyn Observer>>) -> Result<Self, ScenarioError> {
        Self::new_watched(scenario, observers, |_| ControlFlow::Continue(()))
    }

    /// Like [`World::new`], but calls `meanwhile` every simulated second while the cluster forms.
    /// `Break` stops the wait.
    ///
    /// # Errors
    ///
    /// As [`World::new`].
    pub fn new_watched(
        scenario: Scenario,
        observers: Vec<Box<dyn Observer>>,
        meanwhile: impl FnMut(&Self) -> ControlFlow<()>,
    ) -> Result<Self, ScenarioError> {
        scenario.validate()?;
        let mut rng = Rng::with_seed(scenario.seed);
        let net = Network::new(rng.u64(..), scenario.network.clone());
        let truth = Truth::new(GENESIS, &scenario);
        let mut world = Self {
            now: GENESIS,
            began: GENESIS,
            rng,
            processes: Vec::new(),
            listeners: Vec::new(),
            installations: BTreeMap::new(),
            uses_names: false,
            net,
            streams: Streams::default(),
            watches: super::watches::Watches::default(),
            operator: super::operator::Operator::default(),
            followers: BTreeMap::new(),
            queue: Queue::new(),
            plans: 0,
            claimants: Vec::new(),
            truth,
            metrics: Metrics::new(GENESIS),
            draws: Draws::default(),
            observers,
            judged: Coverage::default(),
            log: Vec::new(),
            added_roles: 0,
            ambush: None,
            sink: None,
            enter: |_| {},
            violation: None,
            spare: Vec::new(),
            newest: None,
            events: 0,
            events_at_now: 0,
            replies: BTreeMap::new(),
            scenario,
        };
        world.note_calm();
        for step in world.scenario.faults.clone().iter().filter(|step| step.at.is_zero()) {
            if matches!(
                step.fault,
                Fault::StateDir { .. }
                    | Fault::DefaultDir { .. }
                    | Fault::DurableSchedules { .. }
                    | Fault::LimitWire { .. }
                    | Fault::MemberTimeout { .. }
                    | Fault::Replicas { .. }
            ) {
                world.install(&step.fault);
            }
        }
        for host in 0..world.scenario.members {
            world.start(host, 0);
        }
        if world.scenario.start == Start::Formed {
            world.form(meanwhile)?;
        }
        world.began = world.now;
        world.metrics = Metrics::new(world.now);
        for step in world.scenario.faults.clone() {
            world.queue.push(world.began + step.at, Item::Fault(Box::new(step.fault)));
        }
        Ok(world)
    }

    fn form(&mut self, mut meanwhile: impl FnMut(&Self) -> ControlFlow<()>) -> Result<(), ScenarioError> {
        let members = self.scenario.members;
        let end = self.now + FORMING_MAX;
        let members_only = self.scenario.is_members_only();
        if !members_only && self.truth.replicas.as_ref().is_some_and(|replicas| replicas.trust_dns.is_none())
        {
            self.bootstrap(0, end);
        }
        let lacks = if members_only { invariants::untrue_list } else { invariants::unsettled };
        let is_formed = |world: &Self| lacks(world.look()).is_none();
        while !is_formed(self) {
            let next = end.min(self.now + Duration::from_secs(1));
            let limit = self.events + EVENTS_PER_LOOK;
            self.run_until(next, |world| world.events >= limit || is_formed(world));
            if let Some(violation) = &self.violation {
                return Err(ScenarioError::Value(format!("while the members formed: {violation}")));
            }
            if self.now >= end {
                let plural = if members == 1 { "" } else { "s" };
                let text = format!("{members} member{plural} formed no cluster within {FORMING_MAX:?}");
                return Err(ScenarioError::Value(text));
            }
            if meanwhile(self).is_break() {
                return Ok(());
            }
        }
        self.run_for(self.scenario.member_timeout);
        Ok(())
    }
}
