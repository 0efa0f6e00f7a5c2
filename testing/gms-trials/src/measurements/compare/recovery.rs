//! `gms-bench recovery`: measures how soon ten members with `--members-only` have the true list
//! without an operator, beside serf.
//!
//! A member may withhold a list from its followers. So each host of GMS runs `gms members --watch`,
//! and that output counts. Each sample has its own cluster. The clusters mostly wait, so they run
//! side by side, a second apart. A *place* is a member's index.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use fastrand::Rng;
use rustix::process::Signal;

use super::plan::require_lab;
use super::reaction::start_serf;
use super::running::side_by_side;
use super::systems::{self, Format};
use crate::harness::args::{duration, program};
use crate::harness::{
    DASH, Failure, Interrupt, Line, Machine, Members, Peer, SELDOM, Spread, create_out, gms_or_default, name,
    nanos, now, print, raise_descriptors, table, tell, time, write_json,
};

const MEMBERS: usize = 10;
const VOTERS: usize = 3;
/// How long a new cluster rests, and how long true lists must last. A new voter needs 6.25 s.
const REST: Duration = Duration::from_secs(8);
/// How often serf tries a failed member again.
const SERF_RETRY: Duration = Duration::from_secs(30);
const PATIENCE: Duration = Duration::from_secs(120);

const MEMBERS_ONLY: &str = "members only";
const SEEDS: &str = "fixed seeds";
const SERF: &str = "serf";

const START: &str = "a cold start";
const KILL: &str = "one member is killed";
const VOTERS_KILLED: &str = "all three voters are killed";
const HEALING: &str = "a partition heals";

/// `gms-bench recovery`
#[derive(Debug, clap::Args)]
pub(crate) struct RecoveryArgs {
    /// Number of clusters for each system and fault
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=10))]
    repeats: u32,
    /// How long the partition lasts
    #[arg(long, value_name = "TIME", default_value = "1m", value_parser = duration)]
    partition: Duration,
    /// The build of gms to measure. Default: this checkout's
    #[arg(long, value_name = "PATH", value_parser = program)]
    gms: Option<PathBuf>,
    /// Where the raw results go
    #[arg(long, value_name = "DIR", default_value = "target/gms-bench")]
    out: PathBuf,
}

struct Sample {
    system: &'static str,
    fault: &'static str,
    repeat: u32,
    /// Delays its start and its fault, so that it does not compete with the others.
    delay: Duration,
    started_at: AtomicU64,
}

pub(crate) fn command(args: &RecoveryArgs) -> Result<(), Failure> {
    create_out(&args.out)?;
    require_lab(&[Peer::Serf])?;
    raise_descriptors()?;
    // A build at the first cluster's start would undo the delays between the clusters.
    gms_or_default(args.gms.clone())?;
    let (interrupt, machine, mut chance) = (Interrupt::on_signals()?, Machine::here(), Rng::with_seed(now()));
    let mut seconds = BTreeMap::<&str, BTreeMap<&str, Vec<f64>>>::new();
    // A kill takes milliseconds, so no recovery may run beside it.
    let kills = [MEMBERS_ONLY, SERF, SEEDS].map(|system| (system, KILL));
    let losses = [HEALING, VOTERS_KILLED].map(|fault| [(MEMBERS_ONLY, fault), (SERF, fault)]);
    for (title, cases) in
        [("single kills", &kills[..]), ("partitions and lost voters", losses.as_flattened())]
    {
        tell(&format!("measuring {title}"));
        let mut samples = Vec::new();
        for repeat in 0..args.repeats {
            for &(system, fault) in cases {
                let delay = Duration::from_secs(samples.len() as u64);
                samples.push(Sample { system, fault, repeat, delay, started_at: AtomicU64::new(0) });
            }
        }
        let results = side_by_side(
            &samples,
            &mut chance,
            |sample| sample.start(args, &interrupt),
            |sample, cluster, chance| sample.measure(args, cluster, chance),
        );
        for (sample, result) in samples.iter().zip(results) {
            for (case, took) in [START, sample.fault].into_iter().zip(result?) {
                seconds.entry(case).or_default().entry(sample.system).or_default().push(took);
            }
        }
    }
    write_json(&args.out, "recovery.json", &seconds)?;
    let rows = [START, KILL, VOTERS_KILLED, HEALING].map(|case| {
        let text = |it: Spread| format!("{} ({} to {})", time(it.median), time(it.min), time(it.max));
        let spread = |system: &str| seconds[case].get(system).cloned().and_then(Spread::of);
        let cell = |system: &str| spread(system).map_or_else(|| DASH.into(), text);
        [case.to_owned(), cell(MEMBERS_ONLY), cell(SERF), cell(SEEDS)]
    });
    print(&format!(
        "{}Time until every list is right, among {MEMBERS} members with default settings: medians and ranges \
         of {} runs for each fault. The partition lasts {:?}.\n\n{}",
        machine.heading("Members only, beside serf"),
        args.repeats,
        args.partition,
        table(&["after", MEMBERS_ONLY, SERF, SEEDS], rows),
    ))
}

impl Sample {
    fn start(&self, args: &RecoveryArgs, interrupt: &Interrupt) -> Result<Members, Failure> {
        std::thread::sleep(self.delay);
        interrupt.check()?;
        let mut hosts = systems::lab(args.gms.clone(), MEMBERS, interrupt)?;
        hosts.gms(0, &["keygen", "--out=gms.key"])?;
        self.started_at.store(now(), Ordering::Relaxed);
        if self.system == SERF {
            return start_serf(hosts, MEMBERS, None);
        }
        hosts.has_replicas = self.system == MEMBERS_ONLY;
        let (listed, mode) = if hosts.has_replicas { (MEMBERS, "--members-only") } else { (VOTERS, "") };
        Members::launch(hosts, MEMBERS, MEMBERS, Format::Lists.readers(), |hosts, place| {
            let (flags, http) = (hosts.member_flags(place, listed).join(" "), hosts.http(place));
            let socket = name(place) + ".sock";
            // The member becomes the follower's parent, so both end together.
            let line = format!(
                "./gms-bench tethered sh -c 'until [ -S {socket} ]; do sleep 0.05; done
                    exec ./gms members --watch --json --at unix:{socket}' &
                exec ./gms run --key=gms.key --cluster=bench --http={http} --socket={socket} {flags} {mode} >&2"
            );
            Ok(vec!["sh".into(), "-c".into(), line.into()])
        })
    }

    /// Returns the seconds until all lists were right: after the start, and after the fault.
    fn measure(
        &self,
        args: &RecoveryArgs,
        cluster: &mut Members,
        chance: &mut Rng,
    ) -> Result<[f64; 2], Failure> {
        let mut places = Vec::from_iter(0..MEMBERS);
        let start = self.until_right(cluster, &places, self.started_at.load(Ordering::Relaxed))?;
        let voters = if self.system == SERF { Vec::from_iter(0..VOTERS) } else { voters(cluster)? };
        // The faults are spread evenly over the timer that matters, because a fixed moment has a bias.
        let period = if self.fault == HEALING { SERF_RETRY } else { Duration::from_secs(1) };
        let share = (f64::from(self.repeat) + chance.f64()) / f64::from(args.repeats);
        cluster.watch(Duration::from_secs(1) + self.delay + period.mul_f64(share))?;
        chance.shuffle(&mut places);
        let since;
        if self.fault == HEALING {
            let hosts = Vec::from_iter(places.iter().map(|place| place + 1));
            cluster.hosts.net.lab()?.cut(&hosts[..MEMBERS / 2], &hosts[MEMBERS / 2..])?;
            cluster.watch(args.partition)?;
            if right_since(cluster, &places).is_some() {
                return Err(Failure::fault("no member noticed the partition: give a longer --partition"));
            }
            since = now();
            cluster.hosts.net.lab()?.heal()?;
        } else {
            let other = places.iter().copied().find(|place| !voters.contains(place));
            let victims = if self.fault == KILL { Vec::from_iter(other) } else { voters };
            places.retain(|place| !victims.contains(place));
            since = now();
            // Frozen, the last victims can't react to the death of the first.
            cluster.signal(&victims[1..], Signal::STOP)?;
            cluster.signal(&victims, Signal::KILL)?;
        }
        Ok([start, self.until_right(cluster, &places, since)?])
    }

    /// Returns the seconds from `since` until the lists became right and stayed so.
    fn until_right(&self, cluster: &mut Members, living: &[usize], since: u64) -> Result<f64, Failure> {
        let lasting = |cluster: &Members| {
            right_since(cluster, living).filter(|at| Duration::from_nanos(now() - at) >= REST)
        };
        // Lines may have piled up while the other clusters started.
        cluster.watch(SELDOM)?;
        cluster.reaches(PATIENCE, |cluster| lasting(cluster).is_some())?;
        let complaint = format!("the lists stayed wrong ({}, {})", self.system, self.fault);
        let at = lasting(cluster).ok_or_else(|| cluster.hosts.give_up(&complaint))?;
        Ok(at.saturating_sub(since) as f64 / 1e9)
    }
}

/// Since when each of the `living` has listed exactly those.
fn right_since(cluster: &Members, living: &[usize]) -> Option<u64> {
    let truth = Line::of(living.iter().map(|place| cluster.address(*place))).members;
    living.iter().try_fold(0, |last, place| {
        let first = cluster.history(*place).iter().rev().take_while(|line| line.members == truth).last()?;
        Some(first.at.max(last))
    })
}

fn voters(cluster: &mut Members) -> Result<Vec<usize>, Failure> {
    let deadline = now() + nanos(PATIENCE);
    while now() < deadline {
        cluster.watch(SELDOM)?;
        let seats = cluster.hosts.json(0, "seeds")["seeds"].take();
        let votes =
            |place: &usize| seats.as_array().into_iter().flatten().any(|it| it["member"] == name(*place));
        let voters = Vec::from_iter((0..MEMBERS).filter(votes));
        if voters.len() == VOTERS {
            return Ok(voters);
        }
    }
    Err(cluster.hosts.give_up("no full list of voters"))
}
