//! The interface through which invariants and tests watch a run.
//!
//! An `Observer` is called for each message and event at each process, and ends the run by
//! returning an error. Each call comes with a `Look`: read access to the whole simulation,
//! including facts that no member can know. Processes are identified by their index in
//! `Look::processes`.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use gms_core::member::ShortId;
use gms_core::seeds::{SeedList, SeedName};
use gms_core::trace::StepKind;
use gms_core::{Timestamp, View};

use crate::coverage::Tally;
use crate::lineages::Lineage;
use crate::network::{Host, Network};
use crate::process::{Process, Running, seed_host};
use crate::scenario::{Fault, Scenario};
use crate::truth::Truth;

/// The world at one moment, as observers see it.
#[derive(Clone, Copy, Debug)]
pub struct Look<'a> {
    /// The true simulated time.
    pub now: Timestamp,
    /// Time 0 of the scenario. The times of faults count from here.
    pub began: Timestamp,
    /// All processes, including dead ones, in the order in which they started.
    pub processes: &'a [Process],
    /// The network.
    pub network: &'a Network,
    /// What really happened, which no member knows.
    pub truth: &'a Truth,
    /// The run's description.
    pub scenario: &'a Scenario,
    /// The number of queued packets, timers and faults.
    pub queued: usize,
}

impl<'a> Look<'a> {
    /// The process with this member id.
    pub fn process_of(&self, id: &gms_core::MemberId) -> Option<usize> {
        self.truth.process_of(id)
    }

    /// The process with the id `sender`, if process `by` has it in its view (member list).
    pub fn member_of(&self, by: usize, sender: ShortId) -> Option<usize> {
        let from = self.truth.process_of_short(sender)?;
        let view = self.processes[by].view()?;
        view.contains(&self.processes[from].member().id).then_some(from)
    }

    pub(crate) fn lineage_of(&self, process: usize) -> Option<Lineage> {
        self.truth.lineages.of(self.processes[process].view())
    }

    /// Whether a process runs on a host that is on the network.
    pub(crate) fn is_present(&self, process: &Process) -> bool {
        process.is_running() && !self.network.is_down(process.host())
    }

    /// Whether a process is neither frozen nor on a host that is off the network.
    pub(crate) fn is_reachable(&self, process: &Process) -> bool {
        process.running != Running::Stopped && !self.network.is_down(process.host())
    }

    /// Whether a process runs at least part of the time, is on the network, and means to stay.
    pub(crate) fn carries_on(&self, process: &Process) -> bool {
        process.is_up() && self.is_reachable(process) && !process.is_sick && !process.is_leaving
    }

    /// The newest view of the cluster that acts. One that never got to act may have larger tokens.
    pub(crate) fn acting_view(self) -> Option<&'a Arc<View>> {
        self.processes
            .iter()
            .filter(|it| it.may_act(self.now))
            .filter_map(Process::view)
            .max_by_key(|view| view.token())
    }

    /// Whether that view has this process.
    pub(crate) fn is_listed(&self, process: &Process) -> bool {
        self.acting_view().is_some_and(|view| view.contains(&process.member.id))
    }

    /// The hosts of a list's voters. A personal seat has none once another replica has its host.
    pub(crate) fn hosts_of(self, list: &'a SeedList) -> impl Iterator<Item = Host> {
        list.names().iter().filter_map(move |name: &SeedName| {
            if !name.is_personal() {
                return Some(seed_host(name));
            }
            let last =
                self.processes.iter().rposition(|it| it.replica().is_some_and(|it| it.seat == *name))?;
            let host = self.processes[last].host;
            self.processes[last + 1..].iter().all(|later| later.host != host).then_some(host)
        })
    }

    /// The views of the processes that are up.
    pub(crate) fn views(self) -> impl Iterator<Item = &'a Arc<View>> {
        self.processes.iter().filter(|process| process.is_up()).filter_map(Process::view)
    }

    /// Whether the member on `host` can grant locks to clients: a majority backs it (it has a
    /// lease), and it is not draining.
    pub(crate) fn serves(&self, host: Host) -> bool {
        self.processes.iter().any(|it| it.host == host && it.may_act(self.now) && !it.engine.setup().drains)
    }

    /// Whether a fault that matches `is` has been due by now.
    pub(crate) fn has_had(&self, is: fn(&Fault) -> bool) -> bool {
        self.faults_since(Timestamp::ZERO).any(is)
    }

    /// The faults that have been due from `since` until now.
    pub(crate) fn faults_since(self, since: Timestamp) -> impl Iterator<Item = &'a Fault> {
        let steps = self.scenario.faults.iter();
        steps.filter(move |step| (since..=self.now).contains(&(self.began + step.at))).map(|step| &step.fault)
    }

    /// Creates a violation with the current time.
    pub(crate) fn violation(&self, invariant: &'static str, text: String) -> Violation {
        Violation { invariant, at: self.now, after: self.now.since(self.began), text }
    }
}

/// Watches a run. An error from any method ends the run.
pub trait Observer: fmt::Debug {
    /// What the observer protects, as a sentence: `no number names two views`.
    fn name(&self) -> &'static str;

    /// Called for each message or event at process `by`.
    ///
    /// # Errors
    ///
    /// A sentence that describes the violation, with names and times.
    fn step(&mut self, look: Look<'_>, by: usize, kind: &StepKind<'_>) -> Result<(), String> {
        let (_, _, _) = (look, by, kind);
        Ok(())
    }

    /// Called after a fault was applied.
    fn inflicted(&mut self, look: Look<'_>, fault: &Fault) {
        let (_, _) = (look, fault);
    }

    /// Called after process `by` has handled one input or timeout. `outputs` is the number of
    /// outputs that it produced.
    ///
    /// # Errors
    ///
    /// As [`Observer::step`].
    fn handled(&mut self, look: Look<'_>, by: usize, outputs: usize) -> Result<(), String> {
        let (_, _, _) = (look, by, outputs);
        Ok(())
    }

    /// What it has checked and exempted so far. An observer that does not count returns zeros.
    fn tally(&self) -> Tally {
        Tally::default()
    }
}

/// An invariant that a run broke.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Violation {
    /// The invariant's name.
    pub invariant: &'static str,
    /// When it broke, in true simulated time.
    pub at: Timestamp,
    /// When it broke, counted from time 0 of the scenario.
    pub after: Duration,
    /// What happened.
    pub text: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "broken at {:?}: {}: {}", self.at, self.invariant, self.text)
    }
}

#[cfg(test)]
mod tests {
    use crate::scenario::{Fault, Scenario};
    use crate::world::World;

    #[test]
    fn a_sender_that_is_not_in_the_view_is_no_member() {
        let mut world =
            World::new(Scenario { members: 2, seeds: 2, ..Scenario::default() }, Vec::new()).unwrap();
        world.inflict(Fault::Start { host: 2 });
        let [member, stranger] = [1, 2].map(|process| world.processes()[process].member().id.short());
        assert_eq!(world.look().member_of(0, member), Some(1));
        assert_eq!(world.look().member_of(0, stranger), None);
    }
}
