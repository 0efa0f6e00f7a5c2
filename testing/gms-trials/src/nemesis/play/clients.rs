//! Starts and ends the clients of a round in `gms-bench nemesis --clients`.
//!
//! A *client* is a process that competes for the job through a cluster member. Each round starts
//! new ones, so that it can be repeated alone. After the faults are healed, every client must get a
//! *turn* as the owner, which proves that none is stuck.
//!
//! A *stint* is a period of uninterrupted work, and a *place* is a host's index.

use super::{Nemesis, STUCK, TICK};
use crate::harness::{Failure, Workers, name, nanos, now};
use crate::nemesis::clients::Client;
use crate::nemesis::judge::Record;
use crate::nemesis::report::{Check, Verdict};
use crate::nemesis::{HOSTS, Worker, Workload};

impl Nemesis {
    /// Makes these client programs available to later rounds. The caller must keep `workers` alive.
    ///
    /// # Errors
    ///
    /// The cluster's folder can't be written.
    pub fn admit(&mut self, workers: &Workers) -> Result<(), Failure> {
        // A language without a single turn must show in the report.
        let all =
            workers.languages.iter().copied().map(Worker::Other).chain([Worker::Command, Worker::Blocking]);
        self.report.turns = all.map(|worker| (worker.language(), 0)).collect();
        self.report.left_out.clone_from(&workers.left_out);
        workers.install(&self.hosts.cluster.folder)
    }

    /// Counts a stint for its client's language, unless it continues a turn after a freeze.
    pub(super) fn count_turn(&mut self, stint: usize) {
        let stints = &self.hosts.cluster.turns.stints;
        let is_new = stint == 0 || stints[stint - 1].token != stints[stint].token;
        if let Some(workload) = self.workload.filter(|_| is_new) {
            let (worker, _) = workload.clients[stints[stint].place];
            *self.report.turns.entry(worker.language()).or_default() += 1;
        }
    }

    /// Starts the owner's client, and the others once it works.
    pub(super) fn start_clients(&mut self, workload: Workload, owner: usize) -> Result<(), Failure> {
        self.note(&format!("  {workload:?}"));
        self.workload = Some(workload);
        let (began, deadline) = (now(), self.after(STUCK));
        for place in (owner..owner + HOSTS).map(|place| place % HOSTS) {
            self.hosts.clients.push(Client::new(place, workload, self.hosts.t, &self.hosts.cluster)?);
            while !self.workers_since(began).contains(&owner) && now() < deadline {
                self.wait_until(now() + nanos(TICK))?;
            }
        }
        if !self.workers_since(began).contains(&owner) {
            self.blame_client(owner, "no first turn");
        }
        self.wait_until(self.after(0.75))?;
        self.record =
            Record { workload: self.workload, ..Record::new(self.record.t, self.hosts.seeds, now()) };
        Ok(())
    }

    /// Checks that every client can still get the job, by ending each one as soon as it does.
    ///
    /// Seeing just one owner after healing would not show that the others are still waiting.
    pub(super) fn give_each_client_a_turn(&mut self) -> Result<(), Failure> {
        let (began, deadline) = (now(), self.after(STUCK));
        let is_done = |client: &Client| client.is_dismissed() && !client.is_running();
        while !self.hosts.clients.iter().all(is_done) && now() < deadline {
            self.wait_until(now() + nanos(TICK))?;
            let workers = self.workers_since(began);
            for client in &mut self.hosts.clients {
                if !client.is_dismissed() && workers.contains(&client.place) {
                    client.dismiss();
                    self.report.add(Check::Clients, Verdict::Held(0.0));
                }
            }
        }
        for client in std::mem::take(&mut self.hosts.clients).iter().filter(|client| !client.is_dismissed()) {
            self.blame_client(client.place, "no turn after healing");
        }
        Ok(())
    }

    fn workers_since(&self, since: u64) -> Vec<usize> {
        let stints = self.hosts.cluster.turns.stints.iter().rev();
        stints.take_while(|stint| stint.last >= since).map(|stint| stint.place).collect()
    }

    fn blame_client(&mut self, place: usize, what: &str) {
        let finding = format!("the client on {} got {what} within {STUCK} T", name(place));
        self.report.add(Check::Clients, Verdict::Broken(finding));
    }
}
