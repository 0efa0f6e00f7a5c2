//! `gms-bench accuracy`: measures the speed of failure detectors against their mistakes.
//!
//! A *trial* keeps a new cluster under one condition, such as packet loss, and counts the mistakes
//! that healthy members make about each other. It then loses hosts under the same condition, and
//! times the detection. Other trials measure for how long a host that half works stays listed ([`gray`]).
//!
//! Mistakes are rare, so a zero needs many member-hours. The trials of a condition therefore run
//! at once, each in its own network namespaces. A *place* is a member's index.

mod condition;
mod gray;
mod report;

use std::path::PathBuf;
use std::time::Duration;

use clap::ValueEnum as _;
use fastrand::Rng;
use serde::Serialize;

use self::condition::{Condition, Injector};
use self::gray::Ailment;
use super::plan::require_lab;
use super::running::side_by_side;
use super::systems;
use crate::harness::args::{duration, program};
use crate::harness::{
    Burden, Carrier, Failure, Interrupt, Machine, Members, Peer, Process, System, Ticks, Tools, create_out,
    drivers, gms_or_default, myself, now, phase, print, tell, write_file, write_json,
};

const MEMBERS: usize = 10;
/// The places that run a job each: a voter and another member. No condition singles them out.
const WORKERS: [usize; 2] = [1, 6];
/// The places whose hosts are lost, one after the other. None of them votes.
const VICTIMS: [usize; 3] = [9, 8, 7];
/// How long the survivors get to remove a lost host.
const PATIENCE: Duration = Duration::from_secs(40);
/// The time between the starts of two clusters. All at once would starve each other.
const STAGGER: Duration = Duration::from_millis(250);
/// The rest after all clusters have formed.
const SETTLE: Duration = Duration::from_secs(2);
/// The least rest before a host is lost.
const REST: Duration = Duration::from_millis(500);

/// A system with its settings.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, clap::ValueEnum, strum::Display)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
enum Detector {
    #[strum(to_string = "GMS 5 s")]
    Lan,
    #[strum(to_string = "GMS 1 s")]
    Local,
    #[strum(to_string = "GMS fast")]
    Fast,
    #[strum(to_string = "GMS 5 s, QUIC")]
    Quic,
    Chitchat,
    Foca,
    Memberlist,
    Serf,
}

impl Detector {
    fn peer(self) -> Option<Peer> {
        Peer::ALL.into_iter().find(|peer| peer.name() == self.to_string())
    }

    /// The heartbeat interval, if it is GMS.
    const fn gms_interval(self) -> Option<Duration> {
        match self {
            Self::Lan | Self::Quic => Some(Duration::from_secs(1)),
            Self::Local => Some(Duration::from_millis(200)),
            Self::Fast => Some(Duration::from_millis(20)),
            Self::Chitchat | Self::Foca | Self::Memberlist | Self::Serf => None,
        }
    }

    fn start(self, gms: Option<PathBuf>, tools: &Tools, interrupt: &Interrupt) -> Result<Members, Failure> {
        if let Some(peer) = self.peer() {
            return systems::start(tools, &System::Peer(peer), MEMBERS, Burden::default(), true, interrupt);
        }
        let flags = match self {
            Self::Local => "--profile=local",
            Self::Fast => "--profile=fast",
            _ => "",
        };
        let carrier = if self == Self::Quic { Carrier::Quic } else { Carrier::Udp };
        let mut cluster = systems::start_gms(gms, carrier, MEMBERS, interrupt, |place, common| {
            if WORKERS.contains(&place) {
                format!("lead job{place} {common} {flags} -- sh -c 'echo $$ >>job{place}; exec sleep 8d'")
            } else {
                format!("run {common} {flags}")
            }
        })?;
        let all_run = |cluster: &Members| WORKERS.iter().all(|place| job_state(cluster, *place).1);
        cluster.until("the jobs start", PATIENCE, all_run)?;
        Ok(cluster)
    }
}

/// `gms-bench accuracy`
#[derive(Debug, clap::Args)]
pub(crate) struct AccuracyArgs {
    /// Systems, separated by commas. lan, local and fast are profiles of GMS, and quic is lan over
    /// QUIC. Default: all
    #[arg(long, value_delimiter = ',')]
    systems: Vec<Detector>,
    /// Conditions, separated by commas. Default: all, unless --gray is given
    #[arg(long, value_delimiter = ',')]
    conditions: Vec<Condition>,
    /// Faults of a host that half works, separated by commas. Default: all, unless --conditions is given
    #[arg(long, value_name = "FAULTS", value_delimiter = ',')]
    gray: Vec<Ailment>,
    /// How long each condition or gray host is watched. fast runs alone, for a tenth of that
    #[arg(long = "for", default_value = "100s", value_parser = duration)]
    time: Duration,
    /// Number of clusters for each of lan and local
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u8).range(1..=50))]
    clusters: u8,
    /// Number of clusters for each other system, but at most --clusters. Each gives three times
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..=50))]
    other_clusters: u8,
    /// The build of gms to measure. Default: this checkout's
    #[arg(long, value_name = "PATH", value_parser = program)]
    gms: Option<PathBuf>,
    /// Where the table, the chart and the raw results go
    #[arg(long, value_name = "DIR", default_value = "target/gms-bench")]
    out: PathBuf,
}

/// One cluster under one condition.
#[derive(Debug, Serialize)]
struct Trial {
    system: Detector,
    condition: Condition,
    outcome: Result<Measured, String>,
}

/// The result of a trial. Hours and mistakes cover only the healthy members.
#[derive(Debug, Default, Serialize)]
struct Measured {
    member_hours: f64,
    false_warnings: usize,
    removals: usize,
    stopped_jobs: usize,
    /// For each lost host, the seconds until all were warned, and until all had removed it.
    detections: Vec<Option<[f64; 2]>>,
    /// The machine's CPU use while the mistakes were counted.
    busy_percent: u64,
}

pub(crate) fn command(args: &AccuracyArgs) -> Result<(), Failure> {
    let systems = if args.systems.is_empty() { Detector::value_variants() } else { &args.systems };
    let runs_all = args.conditions.is_empty() && args.gray.is_empty();
    let conditions = if runs_all { Condition::value_variants() } else { &args.conditions };
    let ailments = if runs_all { Ailment::value_variants() } else { &args.gray };
    let peers: Vec<Peer> = systems.iter().filter_map(|system| system.peer()).collect();
    create_out(&args.out)?;
    require_lab(&peers)?;
    crate::harness::raise_descriptors()?;
    let gms = (peers.len() < systems.len()).then(|| gms_or_default(args.gms.clone())).transpose()?;
    let tools = Tools { drivers: drivers::build(&peers)?, bench: myself()? };
    let (interrupt, machine) = (Interrupt::on_signals()?, Machine::here());
    let bench = Bench { args, systems, gms, tools, interrupt };

    let (mut trials, mut gray_trials) = (Vec::new(), Vec::new());
    for &condition in conditions {
        let outcomes = bench.run(&condition.to_string(), |system, cluster, time, turn| {
            let measured = measure(cluster, system, condition, time, turn)?;
            if system.peer().is_none() && measured.removals + measured.stopped_jobs > 0 {
                cluster.hosts.folder.keep();
                tell(&format!("{system} made mistakes: see {}", cluster.hosts.folder.path().display()));
            }
            Ok(measured)
        })?;
        trials.extend(outcomes.into_iter().map(|(system, outcome)| Trial { system, condition, outcome }));
        // An interruption then loses only one condition.
        write_json(&args.out, "accuracy.json", &trials)?;
    }
    for &ailment in ailments {
        let outcomes = bench.run(&format!("a host {ailment}"), |system, cluster, time, turn| {
            gray::measure(cluster, system, ailment, time, turn)
        })?;
        gray_trials.extend(outcomes.into_iter().map(|(system, outcome)| gray::Trial {
            system,
            ailment,
            outcome,
        }));
        write_json(&args.out, "accuracy-gray.json", &gray_trials)?;
    }

    let mut parts = Vec::new();
    if !trials.is_empty() {
        parts.push(report::markdown(&trials));
        write_file(&args.out, "accuracy.svg", &report::chart(&trials))?;
    }
    if !gray_trials.is_empty() {
        parts.push(gray::markdown(&gray_trials));
    }
    let text = machine.heading(report::TITLE) + &parts.join("\n");
    write_file(&args.out, "accuracy.md", &text)?;
    print(&text)?;
    let failed = trials.iter().filter(|trial| trial.outcome.is_err()).count();
    match failed + gray_trials.iter().filter(|trial| trial.outcome.is_err()).count() {
        0 => Ok(()),
        failed => Err(Failure::fault(format!("{failed} of the trials failed: see above"))),
    }
}

/// What all trials share.
struct Bench<'a> {
    args: &'a AccuracyArgs,
    systems: &'a [Detector],
    gms: Option<PathBuf>,
    tools: Tools,
    interrupt: Interrupt,
}

/// Which of a system's clusters this is. Together, their faults cover the heartbeat interval evenly.
#[derive(Clone, Copy)]
struct Turn {
    cluster: usize,
    clusters: usize,
}

impl Turn {
    /// The phase of one of this cluster's `faults`.
    fn phase(self, fault: usize, faults: usize) -> f64 {
        phase::of(fault * self.clusters + self.cluster, faults * self.clusters)
    }
}

/// The result of each cluster, with its system.
type Outcomes<T> = Vec<(Detector, Result<T, String>)>;

impl Bench<'_> {
    /// Starts new clusters of all systems, and gives each to `measure` with the time that it may take.
    fn run<T: Send>(
        &self,
        title: &str,
        measure: impl Fn(Detector, &mut Members, Duration, Turn) -> Result<T, Failure> + Sync,
    ) -> Result<Outcomes<T>, Failure> {
        let all = self.systems.iter().flat_map(|it| vec![*it; self.copies(*it).into()]);
        // `fast` sends 50 times as many heartbeats, at real-time priority. It would starve the others.
        let (fast, others): (Vec<Detector>, Vec<Detector>) = all.partition(|it| *it == Detector::Fast);
        let alone = fast.chunks(1).map(|one| (one, self.args.time / 10));
        let batches = [(&others[..], self.args.time)].into_iter().chain(alone);
        let mut results = Vec::new();
        for (clusters, time) in batches.filter(|(clusters, _)| !clusters.is_empty()) {
            tell(&format!("{title}: {} clusters", clusters.len()));
            let done = results.len();
            let outcomes = side_by_side(
                &Vec::from_iter((0_u32..).zip(clusters)),
                &mut Rng::with_seed(now()),
                |(index, system)| {
                    std::thread::sleep(STAGGER * *index);
                    system.start(self.gms.clone(), &self.tools, &self.interrupt)
                },
                |(index, system), cluster, _| {
                    // A system's clusters follow each other, so each gets another remainder.
                    let clusters = usize::from(self.copies(**system));
                    let turn = Turn { cluster: (done + *index as usize) % clusters, clusters };
                    measure(**system, cluster, time, turn)
                },
            );
            self.interrupt.check()?;
            for (&system, outcome) in clusters.iter().zip(outcomes) {
                let outcome = outcome.inspect_err(|why| tell(&format!("{system}: {why}")));
                results.push((system, outcome.map_err(|why| why.to_string())));
            }
        }
        Ok(results)
    }

    fn copies(&self, system: Detector) -> u8 {
        if matches!(system, Detector::Lan | Detector::Local) {
            self.args.clusters
        } else {
            self.args.clusters.min(self.args.other_clusters)
        }
    }
}

fn measure(
    cluster: &mut Members,
    system: Detector,
    condition: Condition,
    time: Duration,
    turn: Turn,
) -> Result<Measured, Failure> {
    let mut switch = cluster.hosts.net.lab()?.switch()?;
    cluster.watch(SETTLE)?;
    let mut healthy: Vec<usize> = (0..MEMBERS).filter(|place| !condition.impairs(*place)).collect();
    let (begun, ticks, stopped_before) = (now(), Ticks::now(), stopped_jobs(cluster));
    let mut injector = Injector::start(condition, cluster)?;
    injector.run(cluster, time, |_| false)?;
    let pairs = healthy.iter().flat_map(|observer| healthy.iter().map(move |subject| (*observer, *subject)));
    let mut measured = Measured {
        member_hours: healthy.len() as f64 * (now() - begun) as f64 / 3600e9,
        false_warnings: pairs.map(|(by, of)| cluster.warnings(by, of, begun).count()).sum(),
        removals: healthy.iter().map(|subject| cluster.removals(&healthy, *subject, begun)).sum(),
        stopped_jobs: stopped_jobs(cluster).saturating_sub(stopped_before),
        detections: Vec::new(),
        busy_percent: ticks.percent_since(|ticks| ticks.busy),
    };
    for (fault, victim) in VICTIMS.into_iter().enumerate() {
        let is_listed = |cluster: &Members| healthy.iter().all(|observer| cluster.lists(*observer, victim));
        injector.run(cluster, PATIENCE, is_listed)?;
        injector.run(cluster, REST, |_| false)?;
        let delay = phase::delay(cluster, victim, system.gms_interval(), turn.phase(fault, VICTIMS.len()));
        injector.run(cluster, delay, |_| false)?;
        // A member that was removed by mistake would seem to be detected at once.
        if !is_listed(cluster) {
            continue;
        }
        healthy.retain(|place| *place != victim);
        let lost = now();
        switch.disconnect(victim + 1)?;
        let detection = |cluster: &Members| cluster.detection(&healthy, victim, lost);
        injector.run(cluster, PATIENCE, |cluster| detection(cluster).is_some())?;
        measured.detections.push(detection(cluster).map(|times| times.map(|time| time.as_secs_f64())));
    }
    // A member that has exited makes no mistakes, which must not pass for accuracy.
    cluster.check_running()?;
    Ok(measured)
}

/// Returns how often the job of this place has started, and whether it runs.
fn job_state(cluster: &Members, place: usize) -> (usize, bool) {
    let pids = cluster.hosts.text_of(&format!("job{place}"));
    let newest = pids.lines().next_back().and_then(|pid| Process::open(pid.parse().ok()?));
    (pids.lines().count(), newest.is_some_and(|program| program.is_running()))
}

fn stopped_jobs(cluster: &Members) -> usize {
    let states = WORKERS.iter().map(|place| job_state(cluster, *place));
    states.map(|(starts, is_running)| starts - usize::from(is_running)).sum()
}
