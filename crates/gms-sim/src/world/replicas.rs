//! Plays the resolver and the operator of *replicas*, whose cluster chooses its own voters.
//!
//! `gms bootstrap` vouches that all replicas which its member can't reach are permanently off, with
//! their directories. A false command may give two clusters, and would show no bug. So the operator
//! waits until that member reaches each running replica, and empties the directories of the others.
//!
//! The hard case is a fault while the command runs. If it puts a running replica out of reach, the
//! operator restarts the founder, which ends the command.

use std::net::SocketAddr;

use gms_core::engine::{Engine, Input, Update};
use gms_core::member::ClusterId;
use gms_core::replicas::BootstrapProgress;
use gms_core::seeds::Mode;
use gms_core::{Timestamp, Token, View};

use crate::invariants::lacks_majority;
use crate::lineages::Grant;
use crate::network::Host;
use crate::process::Process;
use crate::replicas::{Dns, LOOKUP_INTERVAL};
use crate::scenario::Fault;

use super::{Item, World};

/// How many member timeouts pass between two looks of the operator in the healing phase.
const RESCUE_EACH: u32 = 4;

impl World {
    /// Calls the engine on a host with its own time, in a way that no scenario can name.
    #[doc(hidden)]
    pub fn with_engine<R>(&mut self, host: Host, call: impl FnOnce(&mut Engine, Timestamp) -> R) -> R {
        let index = self.resident(host).expect("a member runs there");
        let process = &mut self.processes[index];
        (self.enter)(host);
        let result = call(&mut process.engine, process.clock.local(self.now));
        self.drain(index);
        result
    }

    pub(super) fn has_fixed_seeds(&self) -> bool {
        self.truth.replicas.is_none() || self.truth.newest.is_some() && self.truth.seeds.mode() == Mode::Fixed
    }

    pub(super) fn is_free_replica(&self, host: Host) -> bool {
        let process = self.resident(host).map(|index| &self.processes[index]);
        process.is_some_and(|it| it.replica().is_some() && it.view().is_none())
    }

    /// Gives DNS the present addresses. Call it whenever a process starts or ends.
    pub(super) fn publish_addresses(&mut self) {
        if let Some(replicas) = &mut self.truth.replicas {
            let existing = self.processes.iter().filter(|process| process.exists());
            replicas.dns.publish(self.now, existing.map(|process| process.member.endpoint.addr).collect());
        }
    }

    /// Tells a new replica where the voters of its last view were, as its state directory does.
    pub(super) fn load_addresses(&mut self, index: usize) {
        let Some(own) = self.processes[index].replica().map(|it| &it.seat) else { return };
        // Only a state directory gives two processes the same seat.
        let mut earlier = self.processes[..index].iter().rev().filter(|it| it.has_seat(own));
        let Some(view) = earlier.find_map(Process::view) else { return };
        let seats = view.voters().filter_map(|voter| Some((voter.seat.clone()?, voter.endpoint.addr)));
        let others = seats.filter(|(seat, _)| seat.is_personal() && seat != own).collect();
        self.with_engine(self.processes[index].host, |engine, now| {
            engine.handle(now, Input::Update(Update::LastSeedAddresses(others)));
        });
    }

    /// Resolves the replicas' name for a process, if its engine wants that by now.
    pub(super) fn look_up(&mut self, process: usize) {
        let Some(index) = self.owner_of(process) else { return };
        let due = |it: &Process| it.clock.world(it.engine.lookups_due());
        while !self.processes[index].is_held(self.now) && due(&self.processes[index]) <= self.now {
            self.poll_lookups(index);
        }
        // The engine wants its next lookup sooner once it loses its cluster.
        let (due, latest) = (due(&self.processes[index]), self.now + LOOKUP_INTERVAL);
        self.queue.push(if due > self.now { due.min(latest) } else { latest }, Item::Lookup { process });
    }

    fn poll_lookups(&mut self, process: usize) {
        let work = self.with_engine(self.processes[process].host, Engine::poll_lookups);
        let (Some(replicas), false) = (&self.truth.replicas, work.start.is_empty()) else { return };
        if replicas.trust_dns.is_some_and(|lag| replicas.dns.lag > lag || replicas.dns.is_partial()) {
            self.truth.conditions.note_broken_assumption("trusted DNS was late or incomplete");
        }
        let found = replicas.dns.resolve(self.now, &mut self.rng);
        if replicas.dns.takes.is_zero() {
            self.finish_lookup(process, found);
        } else {
            self.queue.push(self.now + replicas.dns.takes, Item::Resolved { process, found });
        }
    }

    /// Gives a process the answer to its lookup. A frozen one acts on it when it runs again.
    pub(super) fn finish_lookup(&mut self, process: usize, found: Option<Vec<SocketAddr>>) {
        let Some(index) = self.owner_of(process) else { return };
        let asker = &mut self.processes[index];
        asker.engine.handle_lookup(&Dns::name(), found.ok_or_else(|| "DNS fails".into()));
        if !asker.is_held(self.now) {
            self.poll_lookups(index);
        }
    }

    /// Notes the list of the newest view.
    pub(super) fn follow_voters(&mut self, view: &View) {
        // Recovery counts from a founding. Any other change of the list gets no extra time.
        if view.number() == 1 && view.seeds().len() == 1 {
            self.truth.note_change(self.now);
        }
        self.truth.seeds.clone_from(view.seeds());
    }

    /// Notes a fault after which replicas may lose their leases.
    pub(super) fn note_trouble(&mut self, fault: &Fault) {
        let Some(replicas) = &mut self.truth.replicas else { return };
        let is_heir = |it: &Process| {
            it.may_act(self.now) && !it.engine.setup().drains && it.replica().is_some_and(|it| it.voters > 0)
        };
        replicas.has_had_trouble |= match *fault {
            Fault::ShutDown { host } | Fault::Leave { host } => {
                !self.processes.iter().any(|it| it.host != host && is_heir(it))
            }
            // A handover takes several writes for each seat, and the leavers don't wait for ever.
            Fault::StateDir { sync, .. } => sync > self.scenario.member_timeout / 50,
            Fault::Start { .. }
            | Fault::Replicas { .. }
            | Fault::Dns { .. }
            | Fault::SlowLookups { .. }
            | Fault::LoseStateDir { .. }
            | Fault::DurableSchedules { .. }
            | Fault::Client { .. }
            | Fault::Job(_)
            | Fault::Stopwatch { .. }
            | Fault::StartWorker { .. } => false,
            _ => true,
        };
    }

    /// Gives or renews `gms bootstrap`. The operator waits until `until` for a safe moment.
    pub(super) fn bootstrap(&mut self, host: Host, until: Timestamp) {
        let command = Fault::Bootstrap { host };
        let Some(index) = self.resident(host) else {
            return self.note_refusal(&command, "no member runs there");
        };
        // A replica that waits to rejoin answers nothing.
        let all_answer = self.processes.iter().all(|it| it.is_up() || !it.exists());
        let is_listed = self.truth.replicas.as_ref().is_none_or(|it| it.dns.is_current(self.now));
        if self.now <= until && all_answer && is_listed && self.reaches_all(host) {
            self.operator.founders.insert(host, index);
            self.keep_orders_true();
        }
        if self.operator.founders.contains_key(&host) {
            let progress = self.with_engine(host, Engine::bootstrap);
            if !matches!(progress, Ok(BootstrapProgress::Waiting(_))) {
                self.operator.founders.remove(&host);
                if let Err(error) = progress {
                    self.note_refusal(&command, &error.to_string());
                }
                return;
            }
        } else if self.now > until {
            return self.note_refusal(&command, "a running replica was out of reach");
        }
        let pause = (self.scenario.member_timeout / 4).min(LOOKUP_INTERVAL);
        self.queue.push(self.now + pause, Item::Bootstrap { host, until });
    }

    pub(super) fn bootstrap_blindly(&mut self, host: Host) {
        self.resident(host).into_iter().for_each(|process| self.renew_blindly(process));
    }

    pub(super) fn renew_blindly(&mut self, process: usize) {
        let Some(index) = self.owner_of(process) else { return };
        let host = self.processes[index].host;
        // A frozen process reads the command only when it runs again.
        if self.processes[index].is_held(self.now)
            || matches!(self.with_engine(host, Engine::bootstrap), Ok(BootstrapProgress::Waiting(_)))
        {
            let pause = (self.scenario.member_timeout / 4).min(LOOKUP_INTERVAL);
            self.queue.push(self.now + pause, Item::BlindBootstrap { process });
        }
    }

    /// Returns the largest token that a running process has used in another cluster, or an earlier
    /// process with its directory.
    pub(crate) fn largest_token_outside(&self, cluster: ClusterId) -> Token {
        let inherits = |heir: &Process, grant: &Grant| {
            // A slow or broken disk may have stored nothing of that cluster.
            heir.engine
                .setup()
                .stored_snapshot
                .as_ref()
                .is_some_and(|snapshot| snapshot.token() > grant.epoch)
                && self.processes[grant.process].replica().is_some_and(|it| heir.has_seat(&it.seat))
        };
        let is_known =
            |it: &&Grant| self.owner_of(it.process).is_some() || self.up().any(|heir| inherits(heir, it));
        let outside = self.truth.lineages.grants.iter().filter(|it| it.cluster != cluster);
        outside.filter(is_known).map(|it| it.token).max().unwrap_or_default()
    }

    /// Whether the replica on `host` can find and reach all that run.
    fn reaches_all(&self, host: Host) -> bool {
        let look = self.look();
        let is_reached = |it: &Process| {
            look.is_reachable(it) && self.truth.conditions.were_fair_among(&[host, it.host], self.now).is_ok()
        };
        self.truth.replicas.as_ref().is_none_or(|it| !it.dns.is_partial())
            && self.processes.iter().filter(|it| it.exists()).all(is_reached)
    }

    /// Makes true what each running `gms bootstrap` vouches for, or ends that command.
    pub(super) fn keep_orders_true(&mut self) {
        for (host, founder) in std::mem::take(&mut self.operator.founders) {
            if self.owner_of(founder).is_none() {
                continue;
            }
            if self.reaches_all(host) {
                self.operator.founders.insert(host, founder);
                let is_off =
                    |host: &Host| self.installations[host].seat.is_some() && self.resident(*host).is_none();
                for host in Vec::from_iter(self.installations.keys().copied().filter(is_off)) {
                    self.install(&Fault::LoseStateDir { host });
                }
            } else {
                self.apply(Fault::Restart { host, elsewhere: false });
            }
        }
    }

    /// Gives replicas what they need to heal: disks, their least number, and a command if no majority
    /// of the voters is left.
    pub(super) fn rescue(&mut self) {
        let Some(replicas) = &self.truth.replicas else { return };
        let (needed, needs_command) =
            (usize::from(replicas.voters).div_ceil(2), replicas.trust_dns.is_none());
        for host in self.truth.disks.full.clone() {
            self.apply(Fault::FullDisk { host, on: false });
        }
        let may_vote = |it: &&Process| it.exists() && it.replica().is_some_and(|it| it.voters > 0);
        let hosts: Vec<Host> = self.processes.iter().filter(may_vote).map(Process::host).collect();
        let unused = (0..).filter(|host| self.resident(*host).is_none());
        for host in Vec::from_iter(unused.take(needed.saturating_sub(hosts.len()))) {
            self.apply(Fault::Start { host });
        }
        let pause = self.scenario.member_timeout * RESCUE_EACH;
        let has_waited = self.now >= self.truth.changed_at + pause && self.operator.founders.is_empty();
        if let Some(&host) = hosts.first()
            && needs_command
            && has_waited
            && lacks_majority(self.look())
        {
            self.bootstrap(host, self.now);
        }
        self.queue.push(self.now + pause, Item::Rescue);
    }
}
