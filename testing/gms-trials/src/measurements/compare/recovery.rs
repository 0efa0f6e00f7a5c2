//! `gms-bench recovery`: measures how soon members with `--members-only` have the true list
//! without an operator, beside serf.
//!
//! A member may withhold a list from its followers. So each host of GMS runs `gms members --watch`,
//! and that output counts. Each sample has its own cluster. The clusters mostly wait, so they run
//! side by side, a second or more apart. A *place* is a member's index.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use fastrand::Rng;
use rustix::process::Signal;

use super::markdown::{median_and_range, samples_text};
use super::plan::require_lab;
use super::reaction::serf_words;
use super::running::side_by_side;
use super::systems::{self, Format};
use crate::harness::args::{duration, program};
use crate::harness::{
    Carrier, DASH, Failure, Hosts, Interrupt, Line, Machine, Members, Peer, SELDOM, Spread, create_out,
    gms_or_default, name, nanos, now, print, raise_descriptors, secure_flags, table, tell, write_json,
};

const MEMBERS: usize = 10;
const VOTERS: usize = 3;
/// The place that stays while the backends are replaced. Serf's agents join it.
const BALANCER: usize = 0;
const BACKENDS: usize = 4;
/// How long a new cluster rests, and how long true lists must last. A new voter needs 6.25 s.
const REST: Duration = Duration::from_secs(8);
/// How often serf tries a failed member again.
const SERF_RETRY: Duration = Duration::from_secs(30);
/// How long a zone is cut off. That is just enough for a removal.
const OUTAGE: Duration = Duration::from_secs(8);
/// Long enough for several retries of serf.
const PATIENCE: Duration = Duration::from_mins(3);

const MEMBERS_ONLY: &str = "members only";
/// The name in `recovery.json` of a cluster with fixed voters.
const FIXED: &str = "fixed seeds";
const SERF: &str = "serf";

const START: &str = "a cold start";
const LONE_START: &str = "ten members-only replicas start, all listed";
const VOTERS_START: &str = "three voters start, and list each other";
const LEAVE: &str = "one of 16 leaves just after the coordinator's host is lost";
const THIRD_OUTAGE: &str = "a zone serves again after its third outage";
const KILL: &str = "one member is killed";
const VOTERS_KILLED: &str = "all three voters are killed";
const HEALING: &str = "a partition heals";
const ONE_OF_TWO: &str = "one of two is killed";
const HALF_LOST: &str = "half of the hosts are lost";
const REPLACED: &str = "all backends are replaced";
const MASS_LOSSES: [&str; 3] = [ONE_OF_TWO, HALF_LOST, REPLACED];

/// The results, by row and system.
type Seconds = BTreeMap<String, BTreeMap<&'static str, Vec<f64>>>;

/// `gms-bench recovery`
#[derive(Debug, clap::Args)]
pub(crate) struct RecoveryArgs {
    /// Number of clusters for each system and fault
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=10))]
    repeats: u32,
    /// How long the partition lasts
    #[arg(long, value_name = "TIME", default_value = "1m", value_parser = duration)]
    partition: Duration,
    /// Measure only the losses of half the members or more
    #[arg(long)]
    mass_losses: bool,
    /// Measure only a zone's repeated outages, the starts and a leave, over both transports
    #[arg(long)]
    outages: bool,
    /// The build of gms to measure. Default: this checkout's
    #[arg(long, value_name = "PATH", value_parser = program)]
    gms: Option<PathBuf>,
    /// Where the raw results go
    #[arg(long, value_name = "DIR", default_value = "target/gms-bench")]
    out: PathBuf,
}

struct Sample {
    system: &'static str,
    transport: Carrier,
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
    let mut seconds = Seconds::new();
    for (title, samples) in groups(args) {
        tell(&format!("measuring {title}"));
        let results = side_by_side(
            &samples,
            &mut chance,
            |sample| sample.start(args, &interrupt),
            |sample, cluster, chance| sample.measure(args, cluster, chance),
        );
        for (sample, result) in samples.iter().zip(results) {
            // The other clusters have other sizes, lists or transports, so their starts don't count.
            let skipped = usize::from(![KILL, VOTERS_KILLED, HEALING].contains(&sample.fault));
            for (case, took) in [START, sample.fault].into_iter().zip(result?).skip(skipped) {
                let row = seconds.entry(row_name(case, sample.transport)).or_default();
                row.entry(sample.system).or_default().push(took);
            }
        }
    }
    write_json(&args.out, "recovery.json", &seconds)?;
    print(&format!(
        "{}The partition lasts {:?}, and a zone's outage {OUTAGE:?}. Their rows time the serving list, as do \
         the leave's and those that lose half of the members or more.\n\n\
         {}: the time until every list is right, among {MEMBERS} members with default settings.\n\n{}\n\
         All traffic was encrypted.\n",
        machine.heading("Members only, beside serf"),
        args.partition,
        samples_text(args.repeats),
        table(&["after", MEMBERS_ONLY, SERF, "fixed voters"], rows(&seconds)),
    ))
}

/// Returns the groups of samples that run side by side, each with its title.
fn groups(args: &RecoveryArgs) -> Vec<(&'static str, Vec<Sample>)> {
    let group = |faults: &[&'static str], systems: &[(&'static str, Carrier)], repeats: u32, gap: u64| {
        let mut samples = Vec::new();
        for (repeat, fault) in (0..repeats).flat_map(|repeat| faults.iter().map(move |it| (repeat, *it))) {
            for &(system, transport) in systems {
                let (delay, started_at) =
                    (Duration::from_secs(gap * samples.len() as u64), AtomicU64::new(0));
                samples.push(Sample { system, transport, fault, repeat, delay, started_at });
            }
        }
        samples
    };
    let [members, serf, fixed] = [MEMBERS_ONLY, SERF, FIXED].map(|system| (system, Carrier::Udp));
    let [members_quic, fixed_quic] = [MEMBERS_ONLY, FIXED].map(|system| (system, Carrier::Quic));
    let (mut groups, wants_all) = (Vec::new(), !args.mass_losses && !args.outages);
    if wants_all || args.mass_losses {
        groups.push(("mass losses", group(&MASS_LOSSES, &[members, serf], args.repeats, 1)));
    }
    if wants_all {
        // A kill takes milliseconds, so no recovery may run beside it.
        groups.push(("single kills", group(&[KILL], &[members, serf, fixed], args.repeats, 1)));
        let losses = group(&[HEALING, VOTERS_KILLED], &[members, serf], args.repeats, 1);
        groups.push(("partitions and lost voters", losses));
    }
    if wants_all || args.outages {
        // A quick start is bound by the CPU, so few clusters run beside it, and those are idle.
        let starts = || group(&[LONE_START], &[serf, members, members_quic], 1, 3);
        groups.extend((0..args.repeats).map(|_| ("a start of each system", starts())));
        // Only some of these starts meet a timer, so they need more samples.
        let starts = || group(&[VOTERS_START], &[fixed, fixed_quic], 4, 1);
        groups.extend((0..args.repeats).map(|_| ("starts of three voters", starts())));
        let systems = [members, members_quic, serf, fixed, fixed_quic];
        groups.extend((0..args.repeats).map(|_| ("a leave in each system", group(&[LEAVE], &systems, 1, 2))));
        groups.push(("repeated outages", group(&[THIRD_OUTAGE], &systems, args.repeats, 1)));
    }
    groups
}

fn row_name(case: &str, transport: Carrier) -> String {
    if transport == Carrier::Udp { case.into() } else { format!("{case}, over {}", transport.text()) }
}

fn rows(seconds: &Seconds) -> impl Iterator<Item = [String; 4]> {
    let cell = |row: &str, system: &str| {
        seconds[row].get(system).cloned().and_then(Spread::of).map_or_else(|| DASH.into(), median_and_range)
    };
    let cases = [START, LONE_START, VOTERS_START, LEAVE, KILL, VOTERS_KILLED, HEALING, THIRD_OUTAGE]
        .into_iter()
        .chain(MASS_LOSSES);
    let rows = cases.flat_map(|case| Carrier::ALL.map(|transport| (case, row_name(case, transport))));
    // Serf has one transport, so both rows show the same runs of it.
    rows.filter(|(_, row)| seconds.contains_key(row))
        .map(move |(case, row)| [row.clone(), cell(&row, MEMBERS_ONLY), cell(case, SERF), cell(&row, FIXED)])
}

impl Sample {
    fn start(&self, args: &RecoveryArgs, interrupt: &Interrupt) -> Result<Members, Failure> {
        std::thread::sleep(self.delay);
        interrupt.check()?;
        let spare_hosts = if self.fault == REPLACED { BACKENDS } else { 0 };
        let mut hosts = systems::lab(args.gms.clone(), self.size() + spare_hosts, interrupt)?;
        hosts.has_replicas = self.system == MEMBERS_ONLY;
        self.started_at.store(now(), Ordering::Relaxed);
        let first = if self.system == SERF { 1 } else { self.size() };
        Members::launch(hosts, self.size(), first, self.format().readers(), |hosts, place| {
            self.words(hosts, place)
        })
    }

    /// How many members run before the fault.
    fn size(&self) -> usize {
        match self.fault {
            ONE_OF_TWO => 2,
            VOTERS_START => VOTERS,
            LEAVE => 16,
            REPLACED => 1 + BACKENDS,
            _ => MEMBERS,
        }
    }

    fn is_cut(&self) -> bool {
        [HEALING, THIRD_OUTAGE].contains(&self.fault)
    }

    fn format(&self) -> Format {
        match (self.system, self.fault) {
            (SERF, _) => Format::Serf,
            // A follower's own start would take most of the time.
            (_, VOTERS_START) => Format::Events,
            _ => Format::Lists,
        }
    }

    /// Returns the command line of the member at `place`.
    fn words(&self, hosts: &Hosts, place: usize) -> Result<Vec<OsString>, Failure> {
        let (listed, mode) = match self.system {
            SERF => return serf_words(hosts, place),
            FIXED => (VOTERS, ""),
            _ if self.fault == REPLACED && place == BALANCER => {
                (hosts.setup.hosts, "--members-only --voters=0")
            }
            _ => (hosts.setup.hosts, "--members-only"),
        };
        // The member list keeps a silent half for a while, so only the serving list shows these faults.
        let needs_serving = self.is_cut() || MASS_LOSSES.contains(&self.fault) || self.fault == LEAVE;
        let filter = if needs_serving { "--serving" } else { "" };
        let security = secure_flags(self.transport);
        let (flags, http) = (hosts.member_flags(place, listed).join(" "), hosts.http(place));
        if self.format() == Format::Events {
            let line = format!("exec ./gms run {security} --http={http} {flags} --json --no-evidence 2>&1");
            return Ok(vec!["sh".into(), "-c".into(), line.into()]);
        }
        let socket = name(place) + ".sock";
        // The socket's file appears a moment before it accepts connections. This flag shows that it does.
        let listens = format!(r#"grep -q " 00010000 .*[ /]{socket}" /proc/net/unix"#);
        // The member becomes the follower's parent, so both end together.
        let line = format!(
            "./gms-bench tethered sh -c 'until {listens}; do sleep 0.05; done
                exec ./gms members --watch {filter} --json --at unix:{socket}' &
            exec ./gms run {security} --http={http} --socket={socket} {flags} {mode} >&2"
        );
        Ok(vec!["sh".into(), "-c".into(), line.into()])
    }

    /// Returns the seconds until all lists were right: after the start, and after the fault.
    fn measure(
        &self,
        args: &RecoveryArgs,
        cluster: &mut Members,
        chance: &mut Rng,
    ) -> Result<[f64; 2], Failure> {
        let mut places = Vec::from_iter(0..self.size());
        let start = self.until_right(cluster, &places, self.started_at.load(Ordering::Relaxed))?;
        if [LONE_START, VOTERS_START].contains(&self.fault) {
            return Ok([start; 2]);
        }
        let voters = if self.system == SERF { Vec::from_iter(0..VOTERS) } else { voters(cluster)? };
        // The faults are spread evenly over the timer that matters, because a fixed moment has a bias.
        let period = if self.is_cut() { SERF_RETRY } else { Duration::from_secs(1) };
        let share = (f64::from(self.repeat) + chance.f64()) / f64::from(args.repeats);
        cluster.watch(Duration::from_secs(1) + self.delay + period.mul_f64(share))?;
        chance.shuffle(&mut places);
        let since = match self.fault {
            LEAVE => return Ok([start, self.time_leave(cluster, &places, &voters)?]),
            HEALING => self.cut_and_heal(cluster, &places[..MEMBERS / 2], args.partition)?,
            THIRD_OUTAGE => self.inflict_outages(cluster, &places, &voters)?,
            _ => self.inflict_loss(cluster, &places, &voters)?,
        };
        Ok([start, self.until_right(cluster, &cluster.survivors(), since)?])
    }

    /// Loses the coordinator's host, and returns the seconds until all others drop a member that then leaves.
    fn time_leave(&self, cluster: &mut Members, places: &[usize], voters: &[usize]) -> Result<f64, Failure> {
        let lost = if self.system == SERF { 0 } else { coordinator(cluster)? };
        let leaver = *places.iter().find(|place| !voters.contains(place)).expect("most don't vote");
        cluster.hosts.net.lab()?.lose_hosts(&[lost + 1])?;
        let since = now();
        // Serf leaves only at this signal.
        cluster.signal(&[leaver], Signal::INT)?;
        cluster.victims = vec![lost, leaver];
        let observers = cluster.survivors();
        cluster.reaches(PATIENCE, |it| it.detection(&observers, leaver, since).is_some())?;
        let times = cluster.detection(&observers, leaver, since);
        let [_, dropped] = times.ok_or_else(|| cluster.hosts.give_up("the leaver stayed listed"))?;
        Ok(dropped.as_secs_f64())
    }

    /// Cuts a voter and two others off three times, and returns when that ended. `places` is shuffled.
    fn inflict_outages(
        &self,
        cluster: &mut Members,
        places: &[usize],
        voters: &[usize],
    ) -> Result<u64, Failure> {
        let (voters, others): (Vec<usize>, Vec<usize>) = places.iter().partition(|it| voters.contains(it));
        let zone = [voters[0], others[0], others[1]];
        for _ in 0..2 {
            let healed_at = self.cut_and_heal(cluster, &zone, OUTAGE)?;
            self.until_right(cluster, places, healed_at)?;
        }
        self.cut_and_heal(cluster, &zone, OUTAGE)
    }

    /// Cuts the places of `side` off for a while, and returns when that ended.
    fn cut_and_heal(&self, cluster: &mut Members, side: &[usize], lasts: Duration) -> Result<u64, Failure> {
        let (inside, outside): (Vec<_>, Vec<_>) = (1..=MEMBERS).partition(|host| side.contains(&(host - 1)));
        cluster.hosts.net.lab()?.cut(&inside, &outside)?;
        cluster.watch(lasts)?;
        // Serf may notice a zone's short outage only afterwards, or never. The latter counts as no time.
        if self.fault == HEALING && right_since(cluster, &cluster.survivors()).is_some() {
            return Err(Failure::fault("no member noticed the partition: give a longer --partition"));
        }
        let healed_at = now();
        cluster.hosts.net.lab()?.heal()?;
        Ok(healed_at)
    }

    /// Takes the victims away, and returns when. `places` is shuffled.
    fn inflict_loss(
        &self,
        cluster: &mut Members,
        places: &[usize],
        voters: &[usize],
    ) -> Result<u64, Failure> {
        let others = places.iter().copied().filter(|place| !voters.contains(place));
        let victims: Vec<usize> = match self.fault {
            KILL => others.take(1).collect(),
            VOTERS_KILLED => voters.to_vec(),
            REPLACED => (1..=BACKENDS).collect(),
            // The voters go first, because a half that keeps its majority has an easy time.
            _ => voters.iter().copied().chain(others).take(self.size() / 2).collect(),
        };
        if [HALF_LOST, REPLACED].contains(&self.fault) {
            cluster.hosts.net.lab()?.lose_hosts(&Vec::from_iter(victims.iter().map(|place| place + 1)))?;
        }
        let since = now();
        // Frozen, the last victims can't react to the death of the first.
        cluster.signal(&victims[1..], Signal::STOP)?;
        cluster.signal(&victims, Signal::KILL)?;
        cluster.victims = victims;
        for place in self.size()..cluster.hosts.setup.hosts {
            cluster.start_next(
                self.words(&cluster.hosts, place)?,
                self.format().readers()(&cluster.hosts, place),
            )?;
        }
        Ok(since)
    }

    /// Returns the seconds from `since` until the lists became right and stayed so.
    fn until_right(&self, cluster: &mut Members, living: &[usize], since: u64) -> Result<f64, Failure> {
        let lasting = |cluster: &Members| {
            right_since(cluster, living).filter(|at| Duration::from_nanos(now() - since.max(*at)) >= REST)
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

fn coordinator(cluster: &mut Members) -> Result<usize, Failure> {
    let members = cluster.hosts.json(0, "view")["members"].take();
    let row = members.as_array().into_iter().flatten().find(|it| it["role"] == "coordinator");
    let place = (0..cluster.size()).find(|place| row.is_some_and(|it| it["name"] == name(*place)));
    place.ok_or_else(|| cluster.hosts.give_up("no coordinator"))
}

fn voters(cluster: &mut Members) -> Result<Vec<usize>, Failure> {
    let deadline = now() + nanos(PATIENCE);
    while now() < deadline {
        cluster.watch(SELDOM)?;
        let seats = cluster.hosts.json(0, "seeds")["seeds"].take();
        let votes =
            |place: &usize| seats.as_array().into_iter().flatten().any(|it| it["member"] == name(*place));
        let voters = Vec::from_iter((0..cluster.size()).filter(votes));
        if voters.len() == VOTERS || cluster.size() < VOTERS && !voters.is_empty() {
            return Ok(voters);
        }
    }
    Err(cluster.hosts.give_up("no full list of voters"))
}
