//! Controls one system in the failover comparison: keeps it running, injects faults and repairs
//! them.
//!
//! Each of three hosts has a client that competes for one job. The *holder* runs a test program,
//! which appends timestamped lines to a shared file. A `Recipe` knows how to start and query the
//! particular system, such as GMS or etcd. A *place* is a host's index.
//!
//! The same cluster serves many rounds, so it must be *ready* before each fault: its servers are
//! healthy, exactly one program writes, and the other clients wait.

use std::time::Duration;

use gms_lab::Switch;
use rustix::process::Signal;

use super::programs::{Program, Programs};
use super::report::{Case, Row};
use crate::harness::rivals::{HOSTS, Leader, Recipe};
use crate::harness::{Cluster, Failure, Process, Running, Write, now, plain_program};

/// How long to watch for lines. A running program writes many in this time, even on a busy machine.
pub(super) const GLANCE: Duration = Duration::from_millis(30);
/// Enough time for a new client to start waiting for the job.
const QUEUED_AFTER: Duration = Duration::from_secs(2);
/// If a system is not ready after this time, its clients are restarted.
const RESTART_AFTER: Duration = Duration::from_secs(25);
const RESTARTS_MAX: u32 = 4;

/// The host and time of a fault that is not repaired yet.
#[derive(Clone, Copy, Debug)]
pub(super) struct Blow {
    pub(super) place: usize,
    pub(super) at: u64,
}

/// A client, with the processes that may outlive it. Dropping it kills all of them.
struct Client {
    running: Running,
    offspring: Vec<Process>,
}

impl Drop for Client {
    fn drop(&mut self) {
        self.offspring.drain(..).for_each(|process| _ = process.signal(Signal::KILL));
        // The id of a reaped process may have been reused.
        if matches!(self.running.0.try_wait(), Ok(None)) {
            Process::open(self.running.0.id()).into_iter().for_each(Process::kill_tree);
        }
    }
}

/// One running system, and its results so far.
pub(super) struct Entrant {
    // Dropped in this order: processes before their network.
    clients: [Option<Client>; HOSTS],
    servers: Vec<Running>,
    switch: Switch,
    pub(super) cluster: Cluster,
    pub(super) recipe: Box<dyn Recipe>,
    pub(super) programs: Programs,
    pub(super) row: Row,
    /// Since when it has not been ready, and how often its clients were restarted for that.
    unready: Option<(u64, u32)>,
}

impl Entrant {
    pub(super) fn start(recipe: Box<dyn Recipe>, mut cluster: Cluster, row: Row) -> Result<Self, Failure> {
        let (servers, switch) = (recipe.start_servers(&cluster)?, cluster.net.lab()?.switch()?);
        let (clients, programs) = Default::default();
        let mut entrant = Self { clients, servers, switch, cluster, recipe, programs, row, unready: None };
        entrant.revive(None).map(|()| entrant)
    }

    /// Reads the new lines of the programs.
    pub(super) fn read(&mut self) -> Result<(), Failure> {
        self.cluster.interrupt.check()?;
        self.cluster.folder.read_lines(|line| {
            if let Some(write) = Write::parse(line)
                && self.programs.add(write)
                && let Some(Some(client)) = self.clients.get_mut(write.place)
            {
                client.offspring.retain(Process::exists);
                client.offspring.extend(Process::open(write.pid));
            }
        })
    }

    /// Starts the clients that have ended, as a service manager does.
    pub(super) fn revive(&mut self, except: Option<usize>) -> Result<(), Failure> {
        self.read()?;
        for (place, client) in self.clients.iter_mut().enumerate().filter(|(place, _)| Some(*place) != except)
        {
            client.take_if(|client| !matches!(client.running.0.try_wait(), Ok(None)));
            if client.is_none() {
                let running = self.recipe.start_client(&self.cluster, place, &plain_program(place))?;
                *client = Some(Client { running, offspring: Vec::new() });
            }
        }
        Ok(())
    }

    /// Returns the holder's program and the leader, if the system is ready for a fault.
    pub(super) fn ready(&mut self) -> Result<Option<(Program, Leader)>, Failure> {
        self.revive(None)?;
        if let Some(leader) = self.recipe.ready(&self.cluster) {
            let asked = now();
            std::thread::sleep(GLANCE);
            self.read()?;
            if let Some(holder) = self.programs.alone_since(asked) {
                self.unready = None;
                return Ok(Some((holder, leader)));
            }
        }
        let (since, restarts) = *self.unready.get_or_insert_with(|| (now(), 0));
        let waited = Duration::from_nanos(now() - since);
        if waited > RESTART_AFTER || (waited > QUEUED_AFTER && self.recipe.has_dropped_client(&self.cluster))
        {
            if restarts == RESTARTS_MAX {
                return Err(self.cluster.give_up(&format!("{} does not get ready", self.row.name())));
            }
            crate::harness::tell(&format!("{} is not ready: restarting its clients", self.row.name()));
            (self.clients, self.unready) = (Default::default(), Some((now(), restarts + 1)));
        }
        Ok(None)
    }

    /// Injects the fault `case` into the holder.
    pub(super) fn hit(&mut self, case: Case, holder: Program) -> Result<Blow, Failure> {
        let (place, server) = (holder.place, self.server(holder.place));
        let client = self.clients[place].as_mut().expect("a system that is ready has all clients");
        // Finding the processes takes longer than some takeovers, so it comes before the clock is
        // read.
        let tree = Process::open(client.running.0.id()).map_or_default(Process::tree);
        let program = Process::open(holder.pid);
        let (signal, targets): (_, Vec<&Process>) = match case {
            Case::Kill => (Signal::KILL, tree.iter().take(1).collect()),
            Case::Handover if self.recipe.client_stops_program() => {
                (Signal::TERM, tree.iter().take(1).collect())
            }
            Case::Handover => (Signal::TERM, program.iter().collect()),
            Case::Freeze => (Signal::STOP, server.iter().chain(&tree).chain(&program).collect()),
            Case::HostLoss => (Signal::STOP, Vec::new()),
        };
        let at = now();
        targets.into_iter().for_each(|process| _ = process.signal(signal));
        if case == Case::HostLoss {
            self.switch.disconnect(place + 1)?;
        }
        client.offspring.extend(tree);
        Ok(Blow { place, at })
    }

    /// Reconnects the host that was hit, resumes its server, and replaces its client.
    pub(super) fn repair(&mut self, Blow { place, .. }: Blow) -> Result<(), Failure> {
        // Reconnect first, so that a server that still waits for the old client sees its connection
        // close.
        self.switch.connect(place + 1)?;
        self.clients[place] = None;
        self.server(place).into_iter().for_each(|server| _ = server.signal(Signal::CONT));
        self.revive(None)
    }

    fn server(&self, place: usize) -> Option<Process> {
        Process::open(self.servers.get(place).filter(|_| self.recipe.is_replicated())?.0.id())
    }
}
