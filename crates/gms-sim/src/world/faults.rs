//! Applies a scenario's faults to processes, machines and the network.
//!
//! Each fault is also recorded in the ground truth (`Truth`), from which the invariants learn what
//! failed and whether deadlines still apply. Faults that concern disks, clients, jobs or the list
//! of voters are passed on to the modules for those.

use std::time::Duration;

use gms_core::Timestamp;
use gms_core::engine::{Command, Input, Shutdown};
use gms_core::evidence::ProbeOutcome;
use gms_core::member::Endpoint;
use gms_core::transport::WatchEnd;

use crate::clock::DRIFT_PPM_MAX;
use crate::network::{Host, Proxy, address};
use crate::process::Running;
use crate::replicas::Replicas;
use crate::scenario::{Fault, Moment};
use crate::truth::LossKind;

use super::operator::PATIENCE;
use super::{Item, World};

impl World {
    /// Applies a fault at this moment.
    pub(super) fn apply(&mut self, fault: Fault) {
        // Record the change first, because observers already run while the fault is being applied.
        self.truth.note_change(self.now);
        self.draws.note_fault(&fault);
        self.note_trouble(&fault);
        self.apply_one(fault.clone());
        self.note_conditions(&fault);
        self.observe(|observer, look| {
            observer.inflicted(look, &fault);
            Ok(())
        });
        self.note_calm();
        self.keep_orders_true();
    }

    fn apply_one(&mut self, fault: Fault) {
        match fault {
            Fault::Start { host } if self.resident(host).is_none() => self.start(host, 0),
            Fault::Crash { host } => self.crash(host),
            Fault::CrashOn { .. } => self.ambush = Some(fault),
            Fault::Restart { host, elsewhere } => {
                // The slot is the offset of the process's port from the default port.
                let slot = self.resident(host).map_or_default(|index| self.processes[index].slot);
                self.crash(host);
                self.start(host, if elsewhere { (slot + 1) % 1_000 } else { slot });
            }
            Fault::Suspend { host, span, .. } => {
                self.apply_to_network(Fault::Down { host });
                self.apply_to_process(&fault);
                self.queue.push(self.now + span, Item::Awake { host });
            }
            Fault::JumpWallClock { host, seconds } => {
                // The next process on the host takes the clock of the last one.
                if let Some(process) = self.processes.iter_mut().rfind(|process| process.host == host) {
                    process.clock.jump_wall((seconds * 1_000.0) as i64);
                }
            }
            // Seeds are the voting members.
            Fault::AddSeed { .. }
            | Fault::RemoveSeed { .. }
            | Fault::Recover { .. }
            | Fault::AutoSeeds { .. }
            | Fault::SetSeeds { .. } => self.operate(fault),
            Fault::Bootstrap { host } => {
                let until = self.now + self.scenario.member_timeout * PATIENCE;
                // A command from a day's chaos must not help its recovery.
                let end = if self.scenario.is_day() { self.began + self.scenario.run_for } else { until };
                self.bootstrap(host, until.min(end));
            }
            Fault::FalseBootstrap { host } => self.bootstrap_blindly(host),
            Fault::MembersOnly => {}
            Fault::Dns { lag, fails, lacks, omits } => {
                if let Some(Replicas { dns, .. }) = &mut self.truth.replicas {
                    (dns.lag, dns.fails, dns.lacks, dns.omits) = (lag, fails, lacks, omits);
                }
            }
            Fault::SlowLookups { take } => {
                self.truth.replicas.iter_mut().for_each(|it| it.dns.slow_down(take))
            }
            // A replica outside a view has nothing to hand over, and just exits.
            Fault::ShutDown { host } if self.is_free_replica(host) => self.crash(host),
            _ if self.apply_to_process(&fault).is_some()
                || self.install(&fault)
                || self.apply_to_jobs(&fault) => {}
            Fault::Client { host, takes, hold } => self.start_client(host, takes, hold),
            Fault::KillClients { host, .. }
            | Fault::FreezeClients { host, .. }
            | Fault::CutClients { host, .. }
            | Fault::DelayClients { host, .. } => self.trouble_clients(host, &fault),
            fault => self.apply_to_network(fault),
        }
    }

    /// Applies a fault to the process that is up on its host. Returns `None` without such a
    /// process, and for faults of other kinds.
    fn apply_to_process(&mut self, fault: &Fault) -> Option<()> {
        match *fault {
            Fault::Stop { host } => {
                let index = self.process_on(host)?;
                self.truth.lost(self.now, &self.processes, index, LossKind::Stopped);
                self.set_running(index, Running::Stopped);
            }
            Fault::Continue { host } => self.set_running(self.process_on(host)?, Running::Yes),
            Fault::Starve { host, share, period } => {
                let starved = Running::Starved { since: self.now, share, period };
                self.set_running(self.process_on(host)?, if share < 1.0 { starved } else { Running::Yes });
            }
            Fault::Suspend { host, clock_stops, .. } => {
                let index = self.process_on(host)?;
                self.set_running(index, Running::Stopped);
                if clock_stops {
                    self.processes[index].stop_clock(self.now);
                }
            }
            Fault::Drift { host, ppm } => self.set_drift(self.process_on(host)?, ppm),
            Fault::Leave { host } => {
                let index = self.process_on(host)?;
                self.processes[index].is_leaving = true;
                self.command(index, Command::Leave);
            }
            Fault::Expel { host, by } => {
                let member = self.processes[self.process_on(host)?].member.id;
                let reason = String::from("the scenario says so");
                self.command(self.process_on(by)?, Command::Remove { member, reason });
            }
            Fault::ChangeAddress { host } => {
                let index = self.process_on(host)?;
                let endpoint = Endpoint::single(address(host, (self.processes[index].slot + 1) % 1_000));
                self.arrive(index, super::Arrival::Result(Box::new(Input::AddressChanged(endpoint))));
            }
            Fault::Sick { host, sick } => self.set_sick(self.process_on(host)?, sick),
            Fault::ShutDown { host } => {
                let index = self.process_on(host)?;
                let process = &self.processes[index];
                let shutdown = process.view().map(|_| Shutdown::new(process.member.id))?;
                self.processes[index].engine.retire();
                self.command(index, Command::Drain(true));
                self.queue.push(self.now, Item::Leaves { process: index, shutdown });
            }
            Fault::Drain { host, on } => self.command(self.process_on(host)?, Command::Drain(on)),
            _ => return None,
        }
        Some(())
    }

    /// Lets a member that shuts down leave if it may, and otherwise looks again soon.
    pub(super) fn leave_when_done(&mut self, index: usize, mut shutdown: Shutdown) {
        let process = &mut self.processes[index];
        let waits = process.may_act(self.now)
            && !shutdown.may_leave(process.clock.local(self.now), &mut process.engine);
        let process = &self.processes[index];
        if waits {
            let soon = self.now + self.scenario.member_timeout / 100;
            self.queue.push(soon, Item::Leaves { process: index, shutdown });
        } else if process.is_up() {
            self.apply(Fault::Leave { host: process.host });
        } else if process.replica().is_some() && self.owner_of(index).is_some() {
            // It has lost its view meanwhile.
            self.apply(Fault::ShutDown { host: process.host });
        }
    }

    fn apply_to_network(&mut self, fault: Fault) {
        match fault {
            Fault::Cut { from, to } => {
                self.net.host_mut(from.max(to));
                self.net.cut(from, to);
            }
            Fault::Partition { groups } => self.net.partition(&groups),
            Fault::Down { host } => {
                self.net.host_mut(host).is_down = true;
                if let Some(index) = self.process_on(host) {
                    self.truth.lost(self.now, &self.processes, index, LossKind::HostLost);
                }
            }
            Fault::Up { host } => self.net.host_mut(host).is_down = false,
            Fault::Loss { share } => self.net.default.loss = share,
            Fault::HostLoss { host, inward, outward } => {
                let state = self.net.host_mut(host);
                (state.loss_in, state.loss_out) = (inward, outward);
            }
            Fault::FlipFlop { host, period, span, outward } => {
                self.flip_flop(host, outward, true, period, self.now + span);
            }
            Fault::Link { from, to, link } => {
                self.net.host_mut(from.max(to));
                self.net.set_link(from, to, link);
            }
            Fault::Links { link } => self.net.default = link,
            Fault::Streams { host, mode } => self.net.host_mut(host).streams = mode,
            Fault::Forget { host } => self.forget_connections(host),
            Fault::Reject { host, on } => self.net.host_mut(host).rejects = on,
            Fault::Squat { host, squatter } if self.process_on(host).is_none() => {
                self.net.host_mut(host).squatter = Some(squatter);
            }
            Fault::Proxy { host, transparent } => {
                self.net.host_mut(host).proxy = Some(Proxy { is_alive: true, is_transparent: transparent });
                self.forget_connections(host);
            }
            Fault::KillProxy { host } => self.kill_proxy(host),
            Fault::DropWatches { host, on } => self.net.host_mut(host).drops_watches = on,
            Fault::HangOutgoing { host, on } => self.net.host_mut(host).hangs_outgoing = on,
            Fault::Heal => self.heal(),
            _ => {}
        }
    }

    /// Records a fault that makes members come or go, or that breaks a safety assumption.
    fn note_conditions(&mut self, fault: &Fault) {
        let assumption = match *fault {
            Fault::Leave { host }
            | Fault::ChangeAddress { host }
            | Fault::Expel { host, .. }
            | Fault::Sick { host, sick: true } => {
                return self.truth.conditions.note_churn(self.now, host);
            }
            Fault::Suspend { clock_stops: true, .. } => "a clock stood still",
            Fault::Drift { ppm, .. } if ppm.saturating_abs() > DRIFT_PPM_MAX => {
                "a clock drifts by more than 10 %"
            }
            Fault::JumpWallClock { seconds, .. }
                if seconds.abs() >= self.scenario.member_timeout.as_secs_f64() =>
            {
                "a wall clock jumped by T or more"
            }
            Fault::Proxy { transparent: true, .. } => "a proxy keeps source addresses and ports",
            _ => return,
        };
        self.truth.conditions.note_broken_assumption(assumption);
    }

    /// The process that is up on a host.
    pub(crate) fn process_on(&self, host: Host) -> Option<usize> {
        self.resident(host).filter(|index| self.processes[*index].is_up())
    }

    /// The process on a host, even if it is waiting to rejoin. There is never more than one.
    pub(super) fn resident(&self, host: Host) -> Option<usize> {
        let listeners = self.listeners.get(host)?;
        listeners.iter().map(|(_, index)| *index).find(|index| self.processes[*index].exists())
    }

    pub(super) fn command(&mut self, index: usize, command: Command) {
        self.arrive(index, super::Arrival::Result(Box::new(Input::Command(command))));
    }

    /// Gives the member on a host a command that no scenario can name.
    #[doc(hidden)]
    pub fn command_on(&mut self, host: Host, command: Command) {
        self.truth.note_change(self.now);
        self.command(self.process_on(host).expect("a member runs there"), command);
    }

    pub(super) fn set_drift(&mut self, index: usize, ppm: i32) {
        self.processes[index].clock.set_drift(self.now, ppm);
        self.processes[index].wake = None;
        self.plan_wake(index);
    }

    /// Notes that a process has reached a moment, and plans the crash that waits for it.
    pub(super) fn reach(&mut self, index: usize, reached: Moment) {
        let ambush =
            self.ambush.take_if(|it| matches!(it, Fault::CrashOn { moment, .. } if *moment == reached));
        let Some(Fault::CrashOn { after, restarts, .. }) = ambush else { return };
        let (host, at) =
            (self.processes[index].host, (self.now + after).min(self.began + self.scenario.run_for));
        let others = restarts
            .into_iter()
            .filter(|it| *it != host)
            .map(|host| Fault::Restart { host, elsewhere: false });
        for fault in others.chain([Fault::Crash { host }]) {
            self.queue.push(at, Item::Fault(Box::new(fault)));
        }
    }

    fn set_sick(&mut self, index: usize, sick: bool) {
        self.processes[index].is_sick = sick;
        self.command(index, Command::SetSick(sick));
    }

    pub(super) fn crash(&mut self, host: Host) {
        let Some(index) = self.resident(host) else { return };
        self.truth.lost(self.now, &self.processes, index, LossKind::Crashed);
        self.processes[index].is_alive = false;
        for arrival in self.processes[index].take_held() {
            // The kernel resets the connections that it has accepted in the name of a stopped
            // process.
            if let super::Arrival::Check { handle, .. } = arrival {
                self.end_check(index, handle, ProbeOutcome::Reset);
            }
        }
        self.streams.forget(index);
        self.end_watches(index, WatchEnd::Broken);
        self.lose_server(host);
        self.publish_addresses();
    }

    pub(super) fn wake_machine(&mut self, host: Host) {
        self.truth.note_change(self.now);
        self.net.host_mut(host).is_down = false;
        self.apply_to_process(&Fault::Continue { host });
        self.note_calm();
    }

    pub(super) fn flip_flop(
        &mut self,
        host: Host,
        outward: bool,
        lossy: bool,
        period: Duration,
        until: Timestamp,
    ) {
        let ends = self.now >= until;
        let share = if lossy && !ends { 1.0 } else { 0.0 };
        let state = self.net.host_mut(host);
        *(if outward { &mut state.loss_out } else { &mut state.loss_in }) = share;
        if !ends {
            let next = Item::FlipFlop { host, outward, lossy: !lossy, period, until };
            self.queue.push((self.now + period).min(until), next);
        }
        self.note_calm();
    }

    pub(super) fn note_calm(&mut self) {
        self.truth.conditions.update(self.now, self.scenario.member_timeout, &self.net, &self.processes);
        let running = self.processes.iter().filter(|p| p.is_up()).all(|p| p.running == Running::Yes);
        self.truth.note_calm(self.now, running && self.net.is_calm(), self.streams.all_arrived());
    }

    fn heal(&mut self) {
        self.net.heal(self.scenario.network.clone());
        self.heal_services();
        (0..self.processes.len()).for_each(|index| self.heal_process(index));
    }

    /// Ends the faults of DNS and of the clients' connections.
    pub(super) fn heal_services(&mut self) {
        self.truth.replicas.iter_mut().for_each(|replicas| replicas.dns.heal());
        self.truth.clients.iter_mut().for_each(|client| client.delay = Duration::ZERO);
        self.truth.jobs.hosts.values_mut().for_each(|host| host.entry_loss = 0.0);
    }

    pub(super) fn heal_process(&mut self, index: usize) {
        let process = &self.processes[index];
        if process.is_up() && process.running != Running::Yes {
            self.set_running(index, Running::Yes);
        }
        if self.processes[index].is_sick {
            self.set_sick(index, false);
        }
        // This also covers a process that waits to rejoin, whose next incarnation would stay
        // starved.
        self.processes[index].running = Running::Yes;
    }

    /// Starts the healing phase: ends all faults, and makes each voter run at its listed address.
    pub(crate) fn restore(&mut self) {
        self.ambush = None;
        self.apply(Fault::Heal);
        if self.has_fixed_seeds() { self.restore_seeds() } else { self.rescue() }
    }
}
