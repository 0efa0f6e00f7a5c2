//! `gms-bench nemesis`: injects random, overlapping faults into real processes, and checks GMS's
//! guarantees. The name and the method follow Jepsen (<https://jepsen.io>).
//!
//! Five hosts in network namespaces run `gms lead`, which starts a program on the one host that
//! owns a job ([`crate::harness`]). The job must never have two owners, and must get a new one in
//! time. Followers of the member list run beside them, and must never be misled.
//!
//! A run is a series of [`Round`]s. Each starts with a *whole* cluster: all members have joined,
//! and the job runs. It injects its faults, heals them, and waits until the cluster is whole again.
//! The programs' output alone shows who worked when, and the faults alone decide what GMS had to
//! guarantee. A violation is a *finding*. Times are often given in T, the member timeout.
//!
//! With `--clients`, the hosts run plain members (`gms run`), and the client processes of each
//! round's [`Workload`] compete for the job. With `--durable-schedules`, `--status` or
//! `--crontabs`, the module `outages` tests cron jobs on three hosts instead. With `--replicas`,
//! the five hosts choose their own voters, and some are replaced when they die.

mod clients;
mod conditions;
mod disk;
mod fault;
pub(crate) mod followers;
mod hosts;
mod inflict;
mod journal;
mod judge;
mod outages;
mod plan;
mod play;
pub(crate) mod relay;
mod replicas;
mod report;
mod secrets;
mod stalls;
mod usage;
mod wall_clock;
mod workload;

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use clap::ArgGroup;
use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use fastrand::Rng;
use gms_lab::{Lab, Network};

pub use fault::{Fault, Links, PathFault, Round, Step};
pub use play::Nemesis;
pub use report::{Check, Report};
pub use workload::{Claim, Route, Worker, Workload};

use self::journal::Journal;
use self::outages::{Mode, Outages};
use self::replicas::Replicas;
use self::secrets::Secrets;
use crate::harness::args::{check_timeout, duration, program};
use crate::harness::{
    Carrier, Cluster, Failure, Interrupt, Language, Python, Setup, Workers, default_gms, myself, now, print,
    tell,
};

/// How many hosts there are.
pub const HOSTS: usize = 5;
/// How many of the first hosts are always seeds (voters). [`Fault::ChangeSeeds`] adds and removes
/// the next host.
pub const SEEDS: usize = 3;
/// The indexes of the hosts whose TCP port is behind a user-space proxy: one voter and one
/// non-voter.
pub const PROXIED: [usize; 2] = [2, 4];
/// A raised priority, so that other load does not delay the members. They need little CPU time.
const NICENESS: i32 = -10;

/// The kinds of network that a run picks from. In `gms_lab`'s other kinds, GMS can't promise to
/// recover from every fault.
const NETWORKS: [Network; 6] = [
    Network::Plain,
    Network::SecondAddress,
    Network::TemporaryAddresses,
    Network::SmallMtu,
    Network::SilentMtu,
    Network::RebindingNat,
];

/// What is tested, and how.
#[derive(Clone, Debug)]
pub struct Options {
    /// The program `gms-bench`.
    pub bench: PathBuf,
    /// The build under test. The default is this checkout's.
    pub gms: Option<PathBuf>,
    /// If set, the members serve clients, and each round needs a workload.
    pub clients: Option<Python>,
    /// Whether the job runs on a schedule.
    pub has_schedule: bool,
    /// Where the folder with logs and traces is made.
    pub out: PathBuf,
    /// The members' transport.
    pub transport: Carrier,
    /// The network of the whole run.
    pub network: Network,
    /// The member timeout, T.
    pub member_timeout: Duration,
    /// The random seed, which also decides clock offsets and how long programs take to stop.
    pub seed: u64,
    /// Whether the journal goes to standard error, too.
    pub shows_progress: bool,
}

impl Options {
    /// The first line of a report.
    fn title(&self) -> String {
        let Self { seed, transport, network, member_timeout: t, .. } = self;
        format!("Seed {seed}, {}, network {}, T = {t:?}", transport.text(), network.name())
    }

    /// Creates `hosts` hosts with their network and keys. No member runs yet.
    fn set_up(&self, hosts: usize, interrupt: Interrupt) -> Result<(Cluster, Secrets, Journal), Failure> {
        let gms = Some(self.gms.clone().map_or_else(|| default_gms(&self.bench), Ok)?);
        // Threads and processes inherit the priority. If it is refused, the run just sees more
        // stalls.
        let _ = rustix::process::setpriority_process(None, NICENESS);
        let Self { bench, out, transport, member_timeout: timeout, .. } = self.clone();
        let has_clients = self.clients.is_some();
        let setup = Setup { bench, gms, out, hosts, in_lab: true, has_clients, transport, timeout };
        let mut cluster = Cluster::new(setup, interrupt)?;
        cluster.net.set_network(self.network)?;
        let secrets = Secrets::create(&cluster, transport)?;
        let file = cluster.folder.log("journal");
        let file = file.map_err(|error| Failure::fault(format!("the journal can't be written: {error}")))?;
        Ok((cluster, secrets, Journal { file, is_shown: self.shows_progress, findings: 0 }))
    }
}

const EXAMPLES: &str = "Examples:
  gms-bench nemesis --for 1h --transport quic
  gms-bench nemesis --for 1h --clients
  gms-bench nemesis --for 1h --schedule
  gms-bench nemesis --for 1h --durable-schedules 100 --member-timeout 5s
  gms-bench nemesis --for 20m --replicas
  gms-bench nemesis --for 20m --status
  gms-bench nemesis --for 20m --crontabs
  gms-bench nemesis --gms old/gms --seed 7 --first-round 12 --for 1s

Five hosts in network namespaces run gms lead. That needs root, ip, nft, socat and libfaketime.
The seed fixes the network and the faults of each round, but not the timing of the processes. A run
goes on after a finding and keeps all logs and traces. Times are seconds of the boot clock, as in
the traces.
Exit codes: 0 nothing found, 1 a finding or a fault, 2 bad usage or something missing,
130 interrupted.";

/// `gms-bench nemesis`
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = EXAMPLES, group = ArgGroup::new("site").conflicts_with_all(["clients", "schedule"]))]
pub(crate) struct NemesisArgs {
    /// How long to keep starting new rounds
    #[arg(long = "for", default_value = "2m", value_parser = duration)]
    time: Duration,
    /// Random seed for the faults. Default: a new one
    #[arg(long)]
    seed: Option<u64>,
    /// The round to begin with, to repeat one that had a finding
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    first_round: u32,
    /// The build of gms to test. Default: this checkout's
    #[arg(long, value_name = "PATH", value_parser = program)]
    gms: Option<PathBuf>,
    /// Run gms run on the hosts, and leave the work to client libraries, gms lead --at and gms lock
    #[arg(long)]
    clients: bool,
    /// Which clients take part besides Python, separated by commas. Those without a toolchain are
    /// left out
    #[arg(long, value_delimiter = ',', num_args = 0.., default_values = ["go", "java", "node"], requires = "clients")]
    languages: Vec<Language>,
    /// The folder that has the package gms_client. Default: the one of this checkout
    #[arg(long, value_name = "DIR", requires = "clients")]
    python_client: Option<PathBuf>,
    /// Also follow the serving list in every language, and fail all health checks after each round
    #[arg(long, conflicts_with_all = ["clients", "schedule", "site"])]
    serving: bool,
    /// Also starve the whole cluster of CPU time after each round. Needs a cgroup with a CPU quota
    #[arg(long, conflicts_with_all = ["clients", "schedule", "site", "replicas"])]
    starve: bool,
    /// Run the job every 2 s, and account for each scheduled time. All clients are then gms lead
    /// --at
    #[arg(long)]
    schedule: bool,
    /// Run identical replicas with --join any:, and replace some that die. The seed decides between
    /// gms bootstrap and --trust-dns. Faults include full disks and false bootstraps. Also needs
    /// e2fsprogs and loop devices
    #[arg(long, conflicts_with_all = ["clients", "schedule", "site"])]
    replicas: bool,
    /// Run this many durable schedules on three hosts. Faults include restarts, power cuts, full
    /// and lost disks, wrong clocks, and failing and hung runs. An operator also gives commands and
    /// edits the crontab. Also needs e2fsprogs and loop devices
    #[arg(long, value_name = "NUMBER", group = "site")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=1000))]
    durable_schedules: Option<u16>,
    /// On those three hosts, judge gms status and --without under cuts, missed keys, CPU limits and
    /// missing programs
    #[arg(long, group = "site")]
    status: bool,
    /// On those three hosts, judge which jobs run while hosts edit their crontabs, get older ones,
    /// and get new names
    #[arg(long, group = "site")]
    crontabs: bool,
    /// An older build of gms, from 0.2.0 on. One host changes between the two builds
    #[arg(long, value_name = "PATH", value_parser = program, requires = "durable_schedules", conflicts_with_all = ["status", "crontabs"])]
    older_gms: Option<PathBuf>,
    /// Transport to use: udp with a key, or quic with certificates
    #[arg(long, value_enum, default_value = "udp", hide_possible_values = true, value_name = "udp|quic")]
    transport: Carrier,
    /// The network of the whole run. Default: drawn from the seed, or plain with --clients
    #[arg(long, value_name = "NAME")]
    #[arg(value_parser = PossibleValuesParser::new(NETWORKS.map(Network::name)).map(network_called))]
    network: Option<Network>,
    /// Member timeout of GMS
    #[arg(long, default_value = "2s", value_parser = duration)]
    member_timeout: Duration,
    /// Where the folder with logs and traces is made. Default: the folder for temporary files
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
}

fn network_called(name: String) -> Network {
    NETWORKS.into_iter().find(|network| network.name() == name).expect("clap allows only these names")
}

fn choose_network(args: &NemesisArgs, seed: u64) -> Result<Network, Failure> {
    // The checks assume that clients' connections work, and some networks break those.
    // This takes no number from the seed's generator, so a seed has the same faults in every
    // network.
    let drawn = if args.clients { Network::Plain } else { NETWORKS[(seed % NETWORKS.len() as u64) as usize] };
    match args.network.unwrap_or(drawn) {
        network if args.clients && network != Network::Plain => {
            Err(Failure::Usage("--clients works only in the plain network: leave --network out".into()))
        }
        network => Ok(network),
    }
}

/// Why the nemesis can't run here, or `None` if it can.
pub fn obstacle() -> Option<String> {
    let socat = || Command::new("socat").arg("-V").output().err();
    Lab::obstacle()
        .or_else(|| socat().map(|_| "the program socat is missing: install socat".into()))
        .or_else(wall_clock::obstacle)
}

/// `gms-bench nemesis`
pub(crate) fn command(args: &NemesisArgs) -> Result<(), Failure> {
    check_timeout(args.member_timeout)?;
    let seed = args.seed.unwrap_or_else(|| now() / 1000 % 1_000_000);
    let network = choose_network(args, seed)?;
    let probes = args.status.then_some(Mode::Status).or_else(|| args.crontabs.then_some(Mode::Copies));
    let mode = args.durable_schedules.map(Mode::Schedules).or(probes);
    let has_disks = mode.is_some() || args.replicas;
    if let Some(why) = obstacle().or_else(|| has_disks.then(disk::obstacle).flatten()) {
        return Err(Failure::Usage(format!("the nemesis can't run here: {why}")));
    }
    let options = Options {
        bench: myself()?,
        gms: args.gms.clone(),
        clients: args.clients.then(|| Python::find(args.python_client.as_deref(), &[])).transpose()?,
        has_schedule: args.schedule,
        out: args.out.clone().unwrap_or_else(std::env::temp_dir),
        transport: args.transport,
        member_timeout: args.member_timeout,
        network,
        seed,
        shows_progress: true,
    };
    let interrupt = Interrupt::on_signals()?;
    // A run that fails early still reports what it has seen.
    let (report, ended) = match mode {
        Some(mode) => play_outages(&options, args, mode, interrupt)?,
        None => play_rounds(&options, args, interrupt)?,
    };
    print(&report.to_string())?;
    ended?;
    if report.findings().is_empty() {
        return Ok(());
    }
    let network = network.name();
    Err(Failure::fault(format!(
        "promises were broken: repeat a round with --seed {seed} --network {network} --first-round NUMBER"
    )))
}

/// The report, and whether the run came to its end.
type Played = (Report, Result<(), Failure>);

fn play_rounds(options: &Options, args: &NemesisArgs, interrupt: Interrupt) -> Result<Played, Failure> {
    let workers = Workers::build(if args.clients && !args.schedule { &args.languages } else { &[] })?;
    workers.left_out.lines().for_each(tell);
    // Locks and schedules make many views a second, and each would run the hooks.
    let has_followers = !args.clients && !args.schedule;
    let replicas = args.replicas.then(|| Replicas::new(options.seed));
    let mut nemesis = Nemesis::start_with(options, has_followers, replicas, interrupt)?;
    nemesis.admit(&workers)?;
    if args.serving {
        nemesis.start_followers(true)?;
    }
    let (seed, draw) = (options.seed, if args.clients { plan::draw_with_clients } else { plan::draw });
    let ended = each_round(args, |number, progress| {
        let mut round = nemesis.draw_for_replicas(seed, number).unwrap_or_else(|| draw(seed, number));
        round.workload = round.workload.map(|drawn| if args.schedule { drawn.scheduled() } else { drawn });
        let mut rng = dice(seed, number);
        round.workload = round.workload.map(|drawn| drawn.in_languages(&workers.languages, &mut rng));
        nemesis.play(&round)?;
        if args.starve {
            nemesis.starve(&mut rng)?;
        }
        nemesis.note(&format!("{}, findings: {}", progress(), nemesis.report().findings().len()));
        Ok(())
    });
    Ok((nemesis.finish(), ended))
}

fn play_outages(
    options: &Options,
    args: &NemesisArgs,
    mode: Mode,
    interrupt: Interrupt,
) -> Result<Played, Failure> {
    let mut outages = Outages::start(options, mode, args.older_gms.clone(), interrupt)?;
    let ended = each_round(args, |number, progress| {
        outages.play(options.seed, number).inspect(|()| outages.note_progress(&progress()))
    });
    Ok((outages.finish(ended.is_err()), ended))
}

/// The random numbers of one round.
fn dice(seed: u64, number: u64) -> Rng {
    // Similar seeds give related numbers. Without the fork, some sequences of rounds would never
    // occur.
    Rng::with_seed(seed.rotate_left(32) ^ number).fork()
}

/// Plays rounds until the time is up. `play` gets a round's number, and a function that says how
/// much time has passed.
fn each_round(
    args: &NemesisArgs,
    mut play: impl FnMut(u64, &dyn Fn() -> String) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let began = now();
    let spent = || Duration::from_nanos(now() - began);
    let progress = || {
        let [done, all] = [Duration::from_secs(spent().as_secs()), args.time].map(humantime::format_duration);
        format!("{done} of {all}")
    };
    for number in u64::from(args.first_round).. {
        play(number, &progress)?;
        if spent() >= args.time {
            break;
        }
    }
    Ok(())
}
