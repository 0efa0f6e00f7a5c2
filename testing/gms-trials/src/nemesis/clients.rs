//! Manages one host's client process during a fault injection round, as a service manager would.
//!
//! A *client* is not a cluster member. It asks a member for a job or lock, and writes lines to a
//! shared file during its *turn* as the owner. It may connect through a *relay*, a proxy that lets
//! faults delay or cut that path.
//!
//! This module starts and signals both. It restarts a client that exits, and reports exits that no
//! fault explains. A *place* is a host's index, and `t` is the member timeout.

use std::process::ExitStatus;
use std::time::Duration;

use fastrand::Rng;
use rustix::process::Signal;

use super::report::{Check, Report, Verdict};
use super::{Claim, Fault, PathFault, Route, Worker, Workload, workload};
use crate::harness::{
    BENCH, Cluster, Excuse, Failure, Hit, LINES, PYTHON, Process, ROLE, SECRET, Service, name, nanos, now,
};

/// The relay's port for the first voting member. The others use the following ports.
const RELAY_PORT: usize = 7100;

/// The client of one host, for one round.
#[derive(Debug)]
pub(super) struct Client {
    pub(super) place: usize,
    workload: Workload,
    t: Duration,
    service: Service,
    relay: Service,
    is_killed: bool,
    /// The earliest time for its next start.
    start_at: u64,
    /// When it was told to exit at the end of the round.
    dismissed_at: Option<u64>,
}

impl Client {
    /// Starts the relay. The client starts with [`Self::revive`].
    pub(super) fn new(
        place: usize,
        workload: Workload,
        t: Duration,
        cluster: &Cluster,
    ) -> Result<Self, Failure> {
        let (service, relay) = Default::default();
        let mut client =
            Self { place, workload, t, service, relay, is_killed: false, start_at: 0, dismissed_at: None };
        client.set_path(None, cluster).map(|()| client)
    }

    /// Reaps the client if it has exited, and starts it unless a fault keeps it down.
    pub(super) fn revive(
        &mut self,
        cluster: &mut Cluster,
        faults: &[(usize, Fault)],
        rng: &mut Rng,
        report: &mut Report,
    ) -> Result<(), Failure> {
        let ended = self.service.reap();
        if let Some(at) = self.dismissed_at {
            let overdue = self.service.main().filter(|_| now() > at + nanos(self.t));
            overdue.into_iter().for_each(Process::kill_tree);
            return Ok(());
        }
        if let Some(status) = ended.filter(|_| !self.is_killed) {
            self.judge_exit(status, report);
        }
        // The first `Hit` is for the client itself. The others are for its watchdogs and its
        // program.
        let keeps_down =
            |fault: &Fault| matches!(fault, Fault::Client(at, [Hit::Kill, ..]) if *at == self.place);
        if self.is_running() || now() < self.start_at || faults.iter().any(|(_, fault)| keeps_down(fault)) {
            return Ok(());
        }
        cluster.read()?;
        cluster.turns.replace_client(self.place);
        let log = format!("client-{}", name(self.place));
        self.service.running = Some(cluster.spawn(self.place, &self.words(rng), &log)?);
        (self.is_killed, self.start_at) = (false, now() + nanos(self.t / 2));
        Ok(())
    }

    pub(super) const fn is_running(&self) -> bool {
        self.service.running.is_some()
    }

    pub(super) const fn is_dismissed(&self) -> bool {
        self.dismissed_at.is_some()
    }

    /// Tells it to release its turn and end.
    pub(super) fn dismiss(&mut self) {
        self.dismissed_at = Some(now());
        self.service.main().into_iter().for_each(|client| _ = client.signal(Signal::TERM));
        // `gms lock` would wait for a program that ignores SIGTERM.
        self.service.hit([Hit::Nothing, Hit::Nothing, Hit::Nothing, Hit::Kill]);
    }

    /// Sends the signals. Clears the `hits` whose process does not exist, so that they can't excuse
    /// a violation.
    pub(super) fn signal(&mut self, hits: &mut [Hit; 4]) {
        let reached = self.service.hit(*hits);
        hits.iter_mut().skip(reached).for_each(|hit| *hit = Hit::Nothing);
        self.is_killed |= hits.contains(&Hit::Kill);
    }

    pub(super) fn thaw(&mut self, cluster: &mut Cluster) -> Result<(), Failure> {
        // The freeze must not excuse what was written before it.
        cluster.read()?;
        let began = now();
        for pid in self.service.thaw() {
            let excuse = if self.worker() == Worker::Command { Excuse::Nothing } else { Excuse::OneWrite };
            cluster.turns.thaw(pid, began, excuse);
        }
        Ok(())
    }

    /// Injects a fault into the relay, or heals it if `fault` is `None`.
    pub(super) fn set_path(&mut self, fault: Option<PathFault>, cluster: &Cluster) -> Result<(), Failure> {
        let (file, mut delays) = (format!("delays-{}", name(self.place)), [0, 0]);
        match fault {
            Some(PathFault::Silent) => _ = self.relay.hit([Hit::Stop; 4]),
            Some(PathFault::Closed) => self.relay.running = None,
            Some(PathFault::Slow { requests, answers }) => delays = [requests, answers],
            None if self.relay.running.is_some() => _ = self.relay.thaw(),
            None => self.start_relay(&file, cluster)?,
        }
        let delays = delays.map(|percent| (self.t * u32::from(percent) / 100).as_millis().to_string());
        std::fs::write(cluster.folder.path().join(&file), delays.join(" "))
            .map_err(|error| Failure::fault(format!("{file} can't be written: {error}")))
    }

    fn start_relay(&mut self, delays: &str, cluster: &Cluster) -> Result<(), Failure> {
        let host = name(self.place);
        let mut words = vec![format!("./{BENCH}"), "relay".into(), delays.into()];
        for member in self.workload.members(self.place) {
            words.push(match self.workload.route(self.place) {
                Route::Socket => return Ok(()),
                Route::RelayedSocket => format!("relay-{host}.sock={host}.sock"),
                Route::Tcp => format!("{}={}", self.address(member), cluster.http(member)),
            });
        }
        self.relay.running = Some(cluster.spawn(self.place, &words, &format!("relay-{host}"))?);
        Ok(())
    }

    fn address(&self, member: usize) -> String {
        match self.workload.route(self.place) {
            Route::Socket => format!("unix:{}.sock", name(member)),
            Route::RelayedSocket => format!("unix:relay-{}.sock", name(member)),
            Route::Tcp => format!("127.0.0.1:{}", RELAY_PORT + member),
        }
    }

    fn words(&self, rng: &mut Rng) -> Vec<String> {
        let Self { place, t, workload, .. } = *self;
        let at: Vec<_> = workload.members(place).into_iter().map(|member| self.address(member)).collect();
        let at = at.join(",");
        let turn = (workload.claim == Claim::BusyLock).then(|| t * rng.u32(1..=25) / 100);
        let is_role = workload.claim.is_role();
        let line = if self.worker() == Worker::Command {
            let lead = format!("lead --stop-timeout={}ms", (t / 4).as_millis());
            let command = if is_role { &lead } else { "lock" };
            // After SIGTERM, the program stops at once, stops slowly, or has to be killed.
            let linger = [Duration::ZERO, t / 20, t * 100][rng.usize(..3)].as_millis();
            let turn = turn.map(|turn| format!("--for={}ms", turn.as_millis())).unwrap_or_default();
            format!(
                "./gms {command} {ROLE} --at={at} -- \
                 ./{BENCH} write-lines {LINES} {place} --period=10ms --linger={linger}ms {turn}"
            )
        } else {
            let claim = if is_role { "role" } else { "lock" };
            let turn = turn.map(|turn| turn.as_secs_f64().to_string()).unwrap_or_default();
            let program = match self.worker() {
                Worker::Other(language) => language.worker(),
                style => format!("{PYTHON} worker.py {style}"),
            };
            format!("GMS_AT={at} GMS_ROLE={ROLE} {program} {claim} {place} {turn}")
        };
        let mut words: Vec<String> =
            format!("env GMS_HTTP_SECRET={SECRET} {line}").split_whitespace().map(Into::into).collect();
        if workload.claim == Claim::Schedule {
            words.splice(1..1, workload::VARIABLES.map(Into::into));
            words.push(workload::run_length(rng));
        }
        words
    }

    fn judge_exit(&self, status: ExitStatus, report: &mut Report) {
        let runs_once = self.worker() == Worker::Command && !self.workload.claim.is_role();
        match status.code().filter(|_| runs_once) {
            // Only with `BusyLock` does the program finish by itself. Otherwise, exit code 0 is
            // wrong.
            Some(0) if self.workload.claim == Claim::BusyLock => {}
            Some(69) => report.count("gms lock without a member"),
            Some(75) => report.count("gms lock lost"),
            _ => {
                let (kind, host) = (self.workload.kind(self.place), name(self.place));
                let ended = format!("{kind} on {host} ended by itself ({status})");
                report.add(Check::Clients, Verdict::Broken(ended));
            }
        }
    }

    const fn worker(&self) -> Worker {
        self.workload.clients[self.place].0
    }
}
