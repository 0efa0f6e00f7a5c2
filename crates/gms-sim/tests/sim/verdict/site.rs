//! Generates a random deployment, or *site*, for the tests of `gms status`, with ways to damage and
//! repair it.
//!
//! A site has two jobs, and a few hosts that differ in their disks and priorities.
//! *Seeds* are the voting members, and a *witness* is a host without jobs. A *worker* is the
//! process that runs a host's jobs. The site also works out how many hosts each job has left, so
//! that the tests know what status should say.

use std::collections::BTreeMap;
use std::ops::Range;

use gms_sim::Transport;
use gms_sim::scenario::{JobLine, Via};

use crate::*;

/// The member timeout.
pub(super) const T: Duration = seconds(1);
/// The time between two runs, in T.
pub(super) const PERIOD: u32 = 4;
const SYNC: Duration = Duration::from_millis(5);
const ALL_DAY: Duration = seconds(3_600);

#[derive(Debug)]
pub(super) struct Site {
    pub(super) seeds: usize,
    /// Whether the hosts with a state directory ask for durable schedules, whose runs wait for a
    /// majority's disks.
    is_durable: bool,
    hosts: Vec<Machine>,
    jobs: Vec<Job>,
}

#[derive(Debug)]
struct Machine {
    has_directory: bool,
    via: Via,
    /// Whether its worker runs on another machine, which has no member.
    has_remote_worker: bool,
    priority: i32,
}

#[derive(Debug)]
struct Job {
    is_scheduled: bool,
    hosts: Vec<Host>,
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum Damage {
    PowerCut,
    /// All processes die, and the kernel tells their peers.
    Crash,
    DeadWorker,
    StoppedWorker,
    Unhealthy,
    Drained,
    HungDisk,
    /// The wall clock is off by this many seconds.
    WrongClock(f64),
    /// Nothing gets from this host to the other one.
    CutTo(Host),
    /// This share of its packets is lost, in both directions.
    Loss(f64),
}

impl Damage {
    pub(super) const fn is_in_network(self) -> bool {
        matches!(self, Self::CutTo(_) | Self::Loss(_))
    }
}

impl Site {
    pub(super) fn draw(rng: &mut Rng) -> Self {
        let seeds = [1, 2, 3, 3, 3, 3, 3, 3, 3, 3, 4, 5][rng.usize(..12)];
        let count = seeds + usize::from(seeds < 3 || rng.u8(..4) == 0);
        let (witness, is_durable) = (rng.bool().then(|| rng.usize(..seeds)), rng.u8(..4) > 0);
        let machine = |host| Machine {
            has_directory: rng.u8(..8) < if Some(host) == witness { 2 } else { 7 },
            via: [Via::Session, Via::Claims, Via::OwnMember][rng.usize(..3)],
            has_remote_worker: rng.u8(..6) == 0,
            priority: rng.i32(0..=1),
        };
        let hosts = (0..count).map(machine).collect();
        let job = |number| {
            let mut hosts: Vec<Host> = (0..count).filter(|host| Some(*host) != witness).collect();
            rng.shuffle(&mut hosts);
            hosts.truncate([1, 2, 2, 3][rng.usize(..4)]);
            Job { is_scheduled: number == 0 || rng.bool(), hosts }
        };
        let jobs = (0..2).map(job).collect();
        // The fixed seeds in `verdict.rs` depend on the number of draws up to here.
        if rng.u8(..4) == 0 {
            rng.u128(..);
        }
        Self { seeds, is_durable, hosts, jobs }
    }

    pub(super) fn scenario(&self, seed: u64) -> Scenario {
        let mut faults = Vec::new();
        for (job, Job { is_scheduled, hosts }) in self.jobs().zip(&self.jobs) {
            let mut line = JobLine::default();
            (line.job, line.health, line.on_failure) = (job, true, *is_scheduled);
            (line.every, line.lasts) =
                if *is_scheduled { (Some(T * PERIOD), T) } else { (None, ALL_DAY * 1_000) };
            for &host in hosts {
                (line.host, line.priority) = (self.worker_host(host), self.hosts[host].priority);
                faults.push(Fault::Job(line));
            }
        }
        for host in 0..self.hosts() {
            // This also puts a remote worker's machine on the network.
            faults.push(Fault::Up { host: self.worker_host(host) });
            faults.push(Fault::DurableSchedules { host, on: self.is_durable });
            faults.extend(self.disk(host, SYNC).into_iter().chain(self.worker(host)));
        }
        let transport = if seed.is_multiple_of(2) { Transport::Udp } else { Transport::Quic };
        let faults = faults.into_iter().map(|fault| at(0, fault)).collect();
        Scenario { seeds: self.seeds, seed, transport, ..quick(self.hosts(), 60, faults) }
    }

    /// Labels for the site's notable features, which the test counts.
    pub(super) fn kinds(&self) -> Vec<&'static str> {
        let bare = || (0..self.seeds).filter(|host| !self.hosts[*host].has_directory);
        let is_durable = self.is_durable && 2 * bare().count() < self.seeds;
        let has_bare_witness = bare().any(|it| self.is_witness(it));
        let mut job_hosts = self.jobs.iter().flat_map(|job| &job.hosts);
        let kinds = [
            ("durable", is_durable),
            ("durable, with a witness without a directory", is_durable && has_bare_witness),
            ("a remote client", job_hosts.any(|it| self.worker_host(*it) != *it)),
            ("a job on one host", !self.jobs_on_one_host().is_empty()),
        ];
        kinds.into_iter().filter_map(|(kind, applies)| applies.then_some(kind)).collect()
    }

    pub(super) const fn hosts(&self) -> usize {
        self.hosts.len()
    }

    pub(super) const fn jobs(&self) -> Range<u8> {
        0..self.jobs.len() as u8
    }

    pub(super) fn is_witness(&self, host: Host) -> bool {
        !self.jobs.iter().any(|job| job.hosts.contains(&host))
    }

    pub(super) fn jobs_on_one_host(&self) -> BTreeMap<String, String> {
        let lonely = self.jobs.iter().enumerate().filter(|(_, job)| job.hosts.len() == 1);
        lonely.map(|(number, job)| (format!("job-{number}"), format!("m{}", job.hosts[0]))).collect()
    }

    /// How many hosts this damage leaves that can run the job, if their network lets them.
    pub(super) fn hosts_left(&self, job: u8, damage: &[(Host, Damage)]) -> usize {
        let is_harmless =
            |it: Damage| it.is_in_network() || matches!(it, Damage::HungDisk | Damage::WrongClock(_));
        let is_fit = |host: &&Host| damage.iter().all(|(other, it)| other != *host || is_harmless(*it));
        self.jobs[usize::from(job)].hosts.iter().filter(is_fit).count()
    }

    /// Whether a majority of the seeds stores the jobs.
    pub(super) fn outlasts_power_cuts(&self) -> bool {
        let disks = self.hosts[..self.seeds].iter().filter(|it| it.has_directory).count();
        2 * disks > self.seeds
    }

    /// Whether the seeds store the job. They leave out a service that runs on its only host.
    pub(super) fn is_stored(&self, job: u8, damage: &[(Host, Damage)]) -> bool {
        let Job { is_scheduled, hosts } = &self.jobs[usize::from(job)];
        *is_scheduled || hosts.len() > 1 || self.hosts_left(job, damage) == 0
    }

    /// Whether status must report a problem when the job has only `hosts_left` hosts.
    pub(super) fn is_missed(&self, job: u8, hosts_left: usize, damage: &[(Host, Damage)]) -> bool {
        let Job { is_scheduled, hosts } = &self.jobs[usize::from(job)];
        let had_standby = hosts.len() > 1;
        // A service that never had a standby is forgotten if it is stopped on purpose.
        let was_stopped = hosts.iter().any(|host| damage.contains(&(*host, Damage::StoppedWorker)));
        had_standby && hosts_left < 2 || hosts_left == 0 && (*is_scheduled || !was_stopped)
    }

    pub(super) fn has_lost_a_last_standby(&self, damage: &[(Host, Damage)]) -> bool {
        let ends = [Damage::PowerCut, Damage::DeadWorker, Damage::StoppedWorker];
        let is_left = |host: &&Host| ends.iter().all(|end| !damage.contains(&(**host, *end)));
        let has_lost = |job: &Job| job.hosts.len() > 1 && job.hosts.iter().filter(is_left).count() == 1;
        self.jobs.iter().any(has_lost)
    }

    pub(super) fn draw_damage(&self, rng: &mut Rng) -> (Host, Damage) {
        let hosts = &self.jobs[rng.usize(..self.jobs.len())].hosts;
        let (worker, any) = (hosts[rng.usize(..hosts.len())], rng.usize(..self.hosts()));
        match rng.u8(..14) {
            0 => (any, Damage::PowerCut),
            1 => (any, Damage::HungDisk),
            // With fewer than three seeds, no majority can show which clock is wrong.
            2 if self.seeds > 2 => (self.seeds - 1, Damage::WrongClock([-600.0, 900.0][rng.usize(..2)])),
            3 => (worker, Damage::Drained),
            4 => (worker, Damage::Unhealthy),
            5 | 6 => (worker, Damage::StoppedWorker),
            7 => (any, Damage::Loss([0.05, 0.25, 0.6][rng.usize(..3)])),
            8..=10 => (any, Damage::CutTo((any + rng.usize(1..self.hosts())) % self.hosts())),
            _ => (worker, Damage::DeadWorker),
        }
    }

    pub(super) fn cause(&self, host: Host, damage: Damage) -> Vec<Fault> {
        let worker = self.worker_host(host);
        match damage {
            Damage::PowerCut => [vec![Fault::Down { host }], self.cause(host, Damage::Crash)].concat(),
            Damage::Crash => vec![Fault::Crash { host }, Fault::KillClients { host, proof: false }],
            Damage::DeadWorker => vec![Fault::KillClients { host: worker, proof: worker == host }],
            Damage::StoppedWorker => vec![Fault::StopWorker { host: worker }],
            Damage::Unhealthy => vec![Fault::FailHealth { host: worker, span: ALL_DAY }],
            Damage::CutTo(to) => vec![Fault::Cut { from: host, to }],
            Damage::Loss(share) => vec![Fault::HostLoss { host, inward: share, outward: share }],
            Damage::Drained => vec![Fault::Drain { host, on: true }],
            Damage::HungDisk => Vec::from_iter(self.disk(host, ALL_DAY)),
            Damage::WrongClock(seconds) => vec![Fault::JumpWallClock { host, seconds }],
        }
    }

    pub(super) fn repair(&self, host: Host, damage: Damage) -> Vec<Fault> {
        match damage {
            Damage::PowerCut | Damage::Crash => {
                [Fault::Up { host }, Fault::Start { host }].into_iter().chain(self.worker(host)).collect()
            }
            Damage::DeadWorker | Damage::StoppedWorker => Vec::from_iter(self.worker(host)),
            Damage::Unhealthy => {
                vec![Fault::FailHealth { host: self.worker_host(host), span: Duration::ZERO }]
            }
            Damage::CutTo(_) | Damage::Loss(_) => vec![Fault::Heal],
            Damage::Drained => vec![Fault::Drain { host, on: false }],
            Damage::HungDisk => self.disk(host, SYNC).into_iter().chain([restart(host)]).collect(),
            Damage::WrongClock(seconds) => self.cause(host, Damage::WrongClock(-seconds)),
        }
    }

    fn disk(&self, host: Host, sync: Duration) -> Option<Fault> {
        self.hosts[host].has_directory.then_some(Fault::StateDir { host, sync })
    }

    fn worker(&self, host: Host) -> Option<Fault> {
        let Machine { via, has_remote_worker, .. } = self.hosts[host];
        let (via, fallback) = if has_remote_worker { (Via::Session, Some(host)) } else { (via, None) };
        (!self.is_witness(host)).then(|| Fault::StartWorker { host: self.worker_host(host), via, fallback })
    }

    /// Where the worker runs that uses this host's member.
    fn worker_host(&self, host: Host) -> Host {
        if self.hosts[host].has_remote_worker { host + self.hosts() } else { host }
    }
}
