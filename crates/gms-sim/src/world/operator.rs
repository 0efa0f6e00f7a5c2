//! A simulated operator, who changes the voting members and recovers a cluster as the manual says.
//!
//! The *seed list* has the addresses of the voters. `gms seeds` changes it while a majority runs,
//! and `gms recover` drops seeds that are lost for good. A member may refuse such a command for a
//! while, so the operator retries. The operator also updates the list with which new processes
//! start.

use std::collections::BTreeMap;

use gms_core::engine::{Command, Input, Target};
use gms_core::seeds::{SeedChange, SeedList, SeedName, SeedProgress};
use gms_core::{Timestamp, Token, View};

use crate::network::{Host, PORT, address};
use crate::process::{seed_host, seed_name};
use crate::scenario::{Fault, Scenario};

use super::{Item, World};

/// For how many member timeouts the operator retries a refused command.
pub(super) const PATIENCE: u32 = 5;

/// What the operator remembers.
#[derive(Debug, Default)]
pub(super) struct Operator {
    /// Whether the scenario has tried to change the seed list.
    pub(super) has_acted: bool,
    /// The fencing token of the newest view (member list) that any member installed.
    newest: Token,
    refused: Vec<String>,
    /// The process on each host at which `gms bootstrap` runs.
    pub(super) founders: BTreeMap<Host, usize>,
}

impl World {
    /// The commands of the scenario that members refused, each with the reason.
    pub fn refused_commands(&self) -> &[String] {
        &self.operator.refused
    }

    /// Begins an `add-seed`, a `remove-seed`, a `set-seeds` or a `recover`.
    pub(super) fn operate(&mut self, order: Fault) {
        self.operator.has_acted = true;
        // A process becomes a voter only if its own seed list names it, so restart it with the new
        // list.
        if let Fault::AddSeed { host, .. } = order
            && let Some(list) = self.truth.seeds.changed(&SeedChange::Add(seed_name(host)))
        {
            self.crash(host);
            self.launch(host, 0, list, |_| {});
        }
        // `set-seeds` takes many steps, and goes on to the end of the run.
        let Scenario { run_for, member_timeout: t, .. } = self.scenario;
        let until = self.now
            + if matches!(order, Fault::SetSeeds { .. } | Fault::AutoSeeds { .. }) {
                run_for
            } else {
                t * PATIENCE
            };
        self.insist(order, until.min(self.began + run_for));
    }

    /// Gives a command, and plans to repeat it if the member refuses.
    pub(super) fn insist(&mut self, order: Fault, until: Timestamp) {
        let result = match &order {
            Fault::AddSeed { host, by } => self.change_seeds(*by, SeedChange::Add(seed_name(*host))),
            Fault::RemoveSeed { host, by } => self.change_seeds(*by, SeedChange::Remove(seed_name(*host))),
            Fault::Recover { host, lost } => self.recover(*host, lost),
            Fault::SetSeeds { seeds, by } => self.step_seeds(*by, seeds),
            Fault::AutoSeeds { by } => self.step_seeds(*by, &[]),
            _ => return,
        };
        let again = self.now + self.scenario.member_timeout / 2;
        match result {
            Ok(()) => {}
            Err(_) if again < until => self.queue.push(again, Item::Order { order: Box::new(order), until }),
            Err(reason) => self.note_refusal(&order, &reason),
        }
    }

    pub(crate) fn note_refusal(&mut self, command: &Fault, reason: &str) {
        self.operator.refused.push(format!("{command}: {reason}"));
    }

    pub(super) fn answering(&self, host: Host) -> Result<usize, String> {
        let index = self.process_on(host).filter(|index| !self.processes[*index].is_held(self.now));
        index.ok_or_else(|| format!("no member answers on host {host}"))
    }

    fn change_seeds(&mut self, by: Host, change: SeedChange) -> Result<(), String> {
        let index = self.answering(by)?;
        let process = &self.processes[index];
        let view = process.view().filter(|_| process.may_act(self.now)).ok_or("the member has no lease")?;
        if let SeedChange::Add(name) = &change
            && !view.records().any(|member| member.seat.as_ref() == Some(name))
        {
            return Err(format!("{name} has not joined with the new list"));
        }
        // The operator confirms only what is true: no process runs there with an older list.
        let is_current = |name: &&SeedName| {
            let setup = self.resident(seed_host(name)).map(|index| self.processes[index].engine.setup());
            setup.is_none_or(|setup| setup.config.seeds.has_names_of(view.seeds()))
        };
        let confirmed: Vec<SeedName> = view
            .seeds()
            .names()
            .iter()
            .chain(view.retired_seed())
            .filter(|it| !it.is_personal())
            .filter(is_current)
            .cloned()
            .collect();
        if let Some(refusal) = process.node().refuses_seeds(&change, &confirmed) {
            return Err(refusal.to_string());
        }
        self.truth.note_change(self.now);
        self.handle(index, Input::Command(Command::ChangeSeeds { change, confirmed }));
        Ok(())
    }

    /// Takes one step of `gms seeds set`. It returns an error until the cluster has the new list,
    /// so that the operator retries. No `hosts` stand for `auto`.
    fn step_seeds(&mut self, by: Host, hosts: &[Host]) -> Result<(), String> {
        let index = self.answering(by)?;
        let addresses = hosts.iter().map(|host| (seed_name(*host), address(*host, 0))).collect();
        let seeds = match hosts {
            [] => SeedList::placeholder(),
            _ => SeedList::new(hosts.iter().copied().map(seed_name)).map_err(|error| error.to_string())?,
        };
        let process = &mut self.processes[index];
        let target = Target { seeds, addresses, confirmed: Vec::new() };
        let progress = process.engine.step_seeds(process.clock.local(self.now), target);
        self.truth.note_change(self.now);
        self.timeout(index);
        match progress.map_err(|error| error.to_string())? {
            SeedProgress::Done => Ok(()),
            progress => Err(progress.to_string()),
        }
    }

    fn recover(&mut self, host: Host, lost_hosts: &[Host]) -> Result<(), String> {
        let index = self.answering(host)?;
        let process = &self.processes[index];
        let lost: Vec<SeedName> = lost_hosts.iter().copied().map(seed_name).collect();
        if let Some(refusal) = process.node().refuses_recovery(process.clock.local(self.now), &lost) {
            return Err(refusal.to_string());
        }
        let left =
            process.node().seeds().names().iter().filter(|name| !lost.contains(name)).cloned().collect();
        self.configure(left);
        if lost_hosts.iter().any(|host| self.resident(*host).is_some()) {
            self.truth.conditions.note_broken_assumption("recover named a seed that still runs");
        }
        self.handle(index, Input::Command(Command::Recover { lost }));
        Ok(())
    }

    /// Keeps the configuration in step with the seed list of the newest view.
    pub(super) fn follow_seeds(&mut self, view: &View) {
        if view.token() <= self.operator.newest {
            return;
        }
        self.operator.newest = view.token();
        if self.truth.replicas.is_some() {
            self.follow_voters(view);
        } else if self.operator.has_acted && !view.seeds().has_names_of(&self.truth.seeds) {
            self.configure(view.seeds().names().to_vec());
        }
    }

    /// Sets the list with which processes start from now on.
    fn configure(&mut self, names: Vec<SeedName>) {
        self.truth.note_change(self.now);
        for name in &names {
            self.truth.conditions.note_churn(self.now, seed_host(name));
        }
        self.truth.seeds = SeedList::new(names).expect("the names come from a valid list");
    }

    /// Starts the seeds that don't run at their listed addresses, and restarts the processes that
    /// missed a change of the list.
    pub(super) fn restore_seeds(&mut self) {
        let seeds = &self.truth.seeds;
        let missing = seeds.names().iter().map(seed_host).filter(|host| self.owner(*host, PORT).is_none());
        let outdated = self.processes.iter().filter(|process| {
            self.operator.has_acted && process.exists() && !process.node().seeds().has_names_of(seeds)
        });
        let hosts: Vec<Host> = missing.chain(outdated.map(|process| process.host)).collect();
        for host in hosts {
            // A process on another port of this host would keep the member name that the new one
            // needs.
            self.crash(host);
            self.update_join(host);
            self.start(host, 0);
        }
    }
}
