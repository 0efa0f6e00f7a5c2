//! `gms-bench clients`: measures programs that use GMS as a lock service, and compares it with
//! etcd.
//!
//! A *client* is not a cluster member. It connects to the member on its host, and asks for locks or
//! *roles*: named jobs with one owner at a time. The benchmark measures takeover time, lock
//! throughput, and the cost of many clients or roles.
//!
//! Each host is a network namespace, so this needs root. A *place* is a host's index.

mod locks;
mod servers;
mod takeover;

use std::path::PathBuf;
use std::time::Duration;

use gms_lab::Lab;

use self::locks::{Load, Lockers, Names};
use self::servers::Servers;
use crate::harness::args::{measured, program};
use crate::harness::rivals::{HOSTS, Rival, Settings};
use crate::harness::{
    Failure, Interrupt, Language, Machine, PYTHON, Python, Spread, WORKERS, Workers, gms_or_default, print,
    table,
};

/// How many clients lock at once in the part growth.
const LOCKERS: [usize; 2] = [1, 16];

/// `gms-bench clients`
#[derive(Debug, clap::Args)]
pub(crate) struct ClientsArgs {
    /// What to measure, separated by commas
    #[arg(long, value_delimiter = ',', value_enum, default_values = ["takeover", "locks", "growth", "memory", "idle"])]
    only: Vec<Part>,
    /// Number of repetitions. They rotate through the hosts
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=1000))]
    repeats: u16,
    /// Duration of each lock throughput measurement: 50ms to 10s
    #[arg(long, default_value = "1s", value_parser = measured)]
    time: Duration,
    /// Cluster sizes for the part growth, separated by commas
    #[arg(long, value_delimiter = ',', default_values = ["3", "10", "30"], value_parser = clap::value_parser!(u8).range(3..))]
    members: Vec<u8>,
    /// Number of clients for the part memory
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u16).range(1..=2048))]
    owners: u16,
    /// Number of roles that the client holds in the part idle
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u16).range(1..=2048))]
    roles: u16,
    /// The build of gms to measure. Default: this checkout's. Repeat it to compare builds in the
    /// part locks; the other parts take the first
    #[arg(long, value_name = "PATH", value_parser = program)]
    gms: Vec<PathBuf>,
    /// The folder that has the package gms_client. Default: the one of this checkout
    #[arg(long, value_name = "DIR")]
    python_client: Option<PathBuf>,
    /// Which clients are measured besides Python, separated by commas. Those without a toolchain
    /// are left out
    #[arg(long, value_delimiter = ',', num_args = 0.., default_values = ["go", "java", "node"])]
    languages: Vec<Language>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
enum Part {
    /// Time from killing a client until the next owner works, compared with etcd
    Takeover,
    /// Locks a second through the libraries and by command, compared with etcd
    Locks,
    /// Locks a second in larger clusters
    Growth,
    /// Memory of a member whose clients own a role each
    Memory,
    /// Processor time and threads of a client whose roles only wait
    Idle,
}

/// What all parts need. Each starts its own servers.
struct Bench<'a> {
    args: &'a ClientsArgs,
    /// The builds of gms. There is at least one.
    builds: Vec<PathBuf>,
    python: Python,
    workers: Workers,
    has_etcd: bool,
    /// The available programs that measure lock throughput, and whether each also supports etcd.
    lockers: Vec<(Lockers, bool)>,
    /// The title and the command of each program that holds idle roles.
    idlers: Vec<(&'static str, String)>,
    interrupt: Interrupt,
}

pub(crate) fn command(args: &ClientsArgs) -> Result<(), Failure> {
    if let Some(why) = Lab::obstacle() {
        return Err(Failure::Usage(format!("the benchmark can't run here: {why}")));
    }
    let version = Rival::Etcd.recipe(Settings::Default).version();
    let bench = Bench::new(args, version.is_ok())?;
    let etcd =
        version.map_or_else(|needs| format!("Left out: etcd: install {needs}"), |it| format!("etcd {it}"));
    let Machine { processor, processors, kernel, load, .. } = Machine::here();
    print(&format!("{processors} x {processor}, Linux {kernel}, load {load}. {etcd}.\n"))?;
    print(&bench.workers.left_out)?;
    args.only.iter().try_for_each(|part| match part {
        Part::Takeover => takeover::measure(&bench),
        Part::Locks => locks::measure(&bench),
        Part::Growth => bench.growth(),
        Part::Memory => bench.memory(),
        Part::Idle => bench.idle(),
    })
}

impl<'a> Bench<'a> {
    /// Builds the programs that the chosen parts need.
    fn new(args: &'a ClientsArgs, has_etcd: bool) -> Result<Self, Failure> {
        let interrupt = Interrupt::on_signals()?;
        let find = |modules: &[&str]| Python::find(args.python_client.as_deref(), modules);
        let (python, has_etcd3) = match find(&["etcd3"]) {
            Ok(python) => (python, true),
            Err(_) => (find(&[])?, false),
        };
        let mut workers =
            Workers::build(if args.only.contains(&Part::Takeover) { &args.languages } else { &[] })?;
        let mut lockers = vec![(Lockers::Python, has_etcd3)];
        if args.only.contains(&Part::Locks) {
            if has_etcd && !has_etcd3 {
                workers.left_out += "Left out: etcd's locks from Python: install python3-etcd3.\n";
            }
            if args.languages.contains(&Language::Go) && workers.add("lockers-gms", "locks from Go")? {
                lockers.push((Lockers::Go, has_etcd && workers.add("lockers-etcd", "etcd's locks from Go")?));
            }
        }
        lockers.push((Lockers::Command, has_etcd));
        let mut idlers = vec![
            ("Python, threads", format!("{PYTHON} idler.py threads")),
            ("Python, asyncio", format!("{PYTHON} idler.py asyncio")),
        ];
        for (language, program) in [(Language::Go, "idler-go"), (Language::Java, "idler-java")] {
            let is_wanted = args.only.contains(&Part::Idle) && args.languages.contains(&language);
            if is_wanted && workers.add(program, &format!("idle roles in {}", language.name()))? {
                idlers.push((language.name(), format!("{WORKERS}/{program}")));
            }
        }
        let builds = if args.gms.is_empty() { vec![gms_or_default(None)?] } else { args.gms.clone() };
        Ok(Self { args, builds, python, workers, has_etcd, lockers, idlers, interrupt })
    }

    fn growth(&self) -> Result<(), Failure> {
        heading(&["members", "clients", "locks a second", "CPU of all members per lock, ms"])?;
        for &members in &self.args.members {
            let gms = Servers::gms(self, members.into())?;
            for clients in LOCKERS {
                let (mut rates, mut costs) = (Vec::new(), Vec::new());
                for place in self.places() {
                    let load = Load { lockers: Lockers::Python, clients, names: Names::New };
                    let sample = load.apply(self, &gms, place)?;
                    rates.push(sample.per_second);
                    costs.push(sample.cpu_ms);
                }
                print(&format!("| {members} | {clients} | {} | {} |\n", cell(&rates, 0), cell(&costs, 2)))?;
            }
        }
        Ok(())
    }

    fn memory(&self) -> Result<(), Failure> {
        let (gms, owners) = (Servers::gms(self, HOSTS)?, self.args.owners);
        heading(&["clients with a role each", "peak resident memory of their member"])?;
        print(&format!("| 0 | {:.1} MiB |\n", gms.peak_mib(0)?))?;
        gms.cluster.run(0, &format!("{PYTHON} owners.py {} {owners}", gms.address(0)))?;
        print(&format!("| {owners} | {:.1} MiB |\n", gms.peak_mib(0)?))
    }

    fn idle(&self) -> Result<(), Failure> {
        let (gms, roles) = (Servers::gms(self, HOSTS)?, self.args.roles);
        let first = format!("client with {roles} idle roles");
        heading(&[&first, "% of a core", "threads at its start", "threads of the work", "other threads"])?;
        for (title, program) in &self.idlers {
            self.interrupt.check()?;
            let line = format!("env GMS_AT={} {PYTHON} idle.py {roles} {program}", gms.address(0));
            print(&format!("| {title} | {} |\n", gms.cluster.run(0, &line)?.trim()))?;
        }
        Ok(())
    }

    /// The host for each repeat. In both systems, clients of the leading server save a hop.
    fn places(&self) -> impl Iterator<Item = usize> {
        (0..HOSTS).cycle().take(self.args.repeats.into())
    }
}

fn heading(columns: &[&str]) -> Result<(), Failure> {
    print(&format!("\n{}", table::<&[String]>(columns, [])))
}

/// The median, and the range.
fn cell(values: &[f64], digits: usize) -> String {
    let text =
        |Spread { median, min, max, .. }| format!("{median:.digits$} ({min:.digits$} to {max:.digits$})");
    Spread::of(values.iter().copied()).map_or_else(|| "-".into(), text)
}

/// One median divided by another.
fn ratio(above: &[f64], below: &[f64]) -> String {
    let [above, below] = [above, below].map(|values| Spread::of(values.iter().copied()));
    above
        .zip(below)
        .map_or_else(|| "-".into(), |(above, below)| format!("{:.1}", above.median / below.median))
}
