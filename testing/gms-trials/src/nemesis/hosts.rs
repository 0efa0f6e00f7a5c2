//! Keeps the nemesis's five hosts running, as a service manager would.
//!
//! The nemesis injects faults into a cluster whose members compete for one job. This module starts
//! each member with a randomly shifted wall clock, and restarts it unless a fault keeps it down. An
//! exit that no fault explains is reported. Two members sit behind a TCP proxy, like a container's
//! published port.
//!
//! A *place* is a host's index, and T is the member timeout. The cluster is *whole* when all
//! members have joined and the job runs.

use std::path::PathBuf;
use std::time::Duration;

use fastrand::Rng;
use rustix::process::{Pid, Signal, kill_process_group};

use super::clients::Client;
use super::journal::Journal;
use super::replicas::Replicas;
use super::report::{Check, Report, Verdict};
use super::secrets::Secrets;
use super::usage::Usage;
use super::{Fault, HOSTS, Options, PROXIED, SEEDS, followers, wall_clock, workload};
use crate::harness::{Cluster, Failure, Interrupt, Launch, Running, SECRET, name, nanos, now};

/// Where a proxy listens.
const PROXY_PORT: u16 = 7000;
/// The largest wall clock offset in each direction, in T. GMS assumes that clocks differ by less
/// than T.
const OFFSET_MAX: f64 = 0.49;

/// The cluster with its clients, proxies, keys and active faults.
#[derive(Debug)]
pub(super) struct Hosts {
    pub(super) clients: Vec<Client>,
    pub(super) has_clients: bool,
    pub(super) has_schedule: bool,
    has_followers: bool,
    pub(super) proxies: [Option<Proxy>; HOSTS],
    pub(super) cluster: Cluster,
    pub(super) lives: [Option<Life>; HOSTS],
    /// Which members got `gms drain`, and no `gms undrain` since. A kill does not end their drain.
    pub(super) may_drain: [bool; HOSTS],
    pub(super) secrets: Secrets,
    /// How many seeds (voters) the cluster had when it was last whole.
    pub(super) seeds: usize,
    /// `None` with fixed seeds.
    pub(super) replicas: Option<Replicas>,
    /// The active faults, each with the index of its step in the round.
    pub(super) faults: Vec<(usize, Fault)>,
    pub(super) t: Duration,
    launches: u32,
    rng: Rng,
    pub(super) journal: Journal,
}

/// One run of a member's process, from start to exit.
#[derive(Debug)]
pub(super) struct Life {
    pid: u32,
    trace: PathBuf,
    pub(super) usage: Usage,
    /// Whether it has been part of a whole cluster.
    pub(super) has_joined: bool,
    /// Whether the nemesis has killed it or told it to leave.
    pub(super) is_ending: bool,
    /// How many times the nemesis has killed its job's program or a guardian (watchdog process).
    pub(super) program_kills: u32,
    /// When to send `gms undrain`, which lets it take jobs again.
    pub(super) undrain_at: Option<u64>,
}

/// `socat` with a child for each connection. Dropping it kills them all.
#[derive(Debug)]
pub(super) struct Proxy(Running);

impl Hosts {
    pub(super) fn new(
        options: &Options,
        has_followers: bool,
        mut replicas: Option<Replicas>,
        interrupt: Interrupt,
    ) -> Result<Self, Failure> {
        let (mut cluster, secrets, journal) = options.set_up(HOSTS, interrupt)?;
        if let Some(replicas) = &mut replicas {
            cluster.has_replicas = true;
            replicas.format_disks(&cluster)?;
        }
        if let Some(python) = &options.clients {
            python.install(&cluster.folder)?;
            cluster.write(SECRET, "known-only-in-these-namespaces")?;
            let secret = cluster.folder.path().join(SECRET);
            std::fs::set_permissions(&secret, std::os::unix::fs::PermissionsExt::from_mode(0o600))
                .map_err(|error| Failure::fault(format!("{SECRET} can't be made private: {error}")))?;
        }
        if has_followers {
            followers::install_hooks(&cluster)?;
        }
        let mut hosts = Self {
            has_followers,
            journal,
            secrets,
            clients: Vec::new(),
            has_clients: options.clients.is_some(),
            has_schedule: options.has_schedule,
            proxies: Default::default(),
            cluster,
            lives: Default::default(),
            may_drain: [false; HOSTS],
            seeds: SEEDS,
            replicas,
            faults: Vec::new(),
            t: options.member_timeout,
            launches: 0,
            rng: Rng::with_seed(options.seed),
        };
        for place in PROXIED {
            let port = hosts.cluster.net.address(place).port();
            hosts.cluster.net.lab()?.redirect(place + 1, port, PROXY_PORT)?;
            hosts.start_proxy(place)?;
        }
        Ok(hosts)
    }

    pub(super) fn start_proxy(&mut self, place: usize) -> Result<(), Failure> {
        let member = self.cluster.net.lab()?.local_addr(place + 1);
        let tcp = if member.is_ipv4() { "TCP4" } else { "TCP6" };
        let listen = format!("{tcp}-LISTEN:{PROXY_PORT},fork,reuseaddr,nodelay,backlog=128");
        let words = ["socat".into(), listen, format!("{tcp}:{member},nodelay")];
        self.proxies[place] =
            Some(Proxy(self.cluster.spawn(place, &words, &format!("proxy-{}", name(place)))?));
        Ok(())
    }

    /// Notices members and clients that have ended, and starts those that no fault keeps down.
    pub(super) fn revive(&mut self, report: &mut Report) -> Result<(), Failure> {
        for place in 0..HOSTS {
            if let Some(status) = self.cluster.reap(place)
                && let Some(life) = self.lives[place].take()
            {
                life.usage.judge(&name(place), report);
                if let Some(replicas) = &mut self.replicas
                    && replicas.handle_exit(place)?
                {
                    self.journal.note(&format!("  {} is permanently gone, with its directory", name(place)));
                    report.count("replacement");
                }
                if !life.is_ending {
                    let ended = format!("{} ended by itself ({status})", name(place));
                    self.journal.note(&format!("  {ended}"));
                    // A start may fail for harmless reasons. The previous process's guardians may
                    // still hold the port, or its files may have changed while it read them.
                    let could_not_start = !life.has_joined && matches!(status.code(), Some(1..=3));
                    let exempt = Verdict::Exempt("a new member gave up with an error, and was started again");
                    report.add(Check::Whole, if could_not_start { exempt } else { Verdict::Broken(ended) });
                }
            }
            if self.lives[place].is_none() && !self.faults.iter().any(|(_, fault)| fault.ends(place)) {
                self.launch(place)?;
                report.count("start with a clock offset");
            }
            self.undrain(place);
        }
        for client in &mut self.clients {
            client.revive(&mut self.cluster, &self.faults, &mut self.rng, report)?;
        }
        Ok(())
    }

    /// Ends a member's drain when due. Retries later, because a member without a majority refuses.
    fn undrain(&mut self, place: usize) {
        if self.lives[place].as_ref().and_then(|life| life.undrain_at).is_some_and(|at| at <= now()) {
            let again = self.ask(place, &["undrain"]).is_err().then(|| now() + nanos(self.t / 2));
            self.lives[place].iter_mut().for_each(|life| life.undrain_at = again);
            self.may_drain[place] = again.is_some();
        }
    }

    fn launch(&mut self, place: usize) -> Result<(), Failure> {
        self.launches += 1;
        let trace = format!("{}-{:04}.jsonl", name(place), self.launches);
        let offset = (self.rng.f64() * 2.0 - 1.0) * OFFSET_MAX * self.t.as_secs_f64();
        // After SIGTERM, the program stops at once, stops slowly, or has to be killed.
        let linger = [Duration::ZERO, self.t / 20, self.t * 100][self.rng.usize(..3)].as_millis();
        let mut flags = self.secrets.flags(place);
        flags.push(format!("--trace={trace}"));
        if self.has_followers {
            flags.extend(followers::member_flags(place));
        }
        let mut program = String::new();
        if !self.has_clients {
            flags.push(format!("--stop-timeout={}ms", (self.t / 4).as_millis()));
            program = format!(", program stops in {linger} ms");
        }
        let mut launch = Launch {
            // A seed that is to be added must have been started with the longer list.
            seeds: if place == SEEDS { SEEDS + 1 } else { self.seeds },
            variables: wall_clock::shifted_by(offset),
            flags,
            program_flags: vec!["--period=10ms".into(), format!("--linger={linger}ms")],
        };
        if let Some(replicas) = &self.replicas {
            launch.seeds = HOSTS;
            launch.flags.extend(replicas.flags(place));
        }
        if self.has_schedule && !self.has_clients {
            launch.variables.extend(workload::VARIABLES.map(Into::into));
            launch.program_flags.push(workload::run_length(&mut self.rng));
        }
        self.cluster.launch(place, &launch)?;
        let pid = self.cluster.member(place).map_or_default(|member| member.pid);
        let is_meant_to_drain = self.faults.iter().any(|(_, fault)| *fault == Fault::Drain(place));
        self.lives[place] = Some(Life {
            pid,
            trace: self.cluster.folder.path().join(&trace),
            usage: Usage::default(),
            has_joined: false,
            is_ending: false,
            program_kills: 0,
            undrain_at: (self.may_drain[place] && !is_meant_to_drain).then_some(0),
        });
        self.journal.note(&format!("  start {}: clock {offset:+.3} s{program}, {trace}", name(place)));
        Ok(())
    }
}

impl Life {
    /// Whether the cluster has removed it more than once, so that it may back off before rejoining.
    pub(super) fn may_stay_out(&self) -> bool {
        std::fs::read_to_string(&self.trace)
            .is_ok_and(|trace| trace.matches(r#""event":"excluded""#).count() > 1)
    }
}

impl Drop for Life {
    fn drop(&mut self) {
        wall_clock::clean_up_after(self.pid);
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        // This fails only if all have ended already.
        let _ = kill_process_group(Pid::from_child(&self.0.0), Signal::KILL);
    }
}
