//! `gms-bench compare`: runs GMS and other membership systems through the same faults.
//!
//! It measures how fast each detects a failed member, how often it drops a healthy one, and what an
//! idle member costs. A *run* tests one system in one scenario, on a cluster of real processes.
//! Clusters that wait for timeouts run side by side. A result in milliseconds needs the whole machine.
//!
//! `plan` chooses the runs, `running` schedules them, `measure` performs each, and `report`
//! collects the results. The commands `accuracy`, `reaction` and `recovery` use the same clusters.

pub(crate) mod accuracy;
mod charts;
mod encryption;
mod event_log;
mod markdown;
pub mod measure;
pub mod outcome;
mod plan;
pub(crate) mod reaction;
pub(crate) mod recovery;
mod report;
mod running;
pub mod scenario;
mod serf_log;
mod systems;

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::harness::args::{duration, program};
use crate::harness::{
    Carrier, Failure, Interrupt, Peer, Tools, create_out, drivers, myself, print, raise_descriptors, tell,
    write_file, write_json,
};
use outcome::{Outcome, Run};
use scenario::Scenario;

use plan::Plan;
use report::Report;

pub(crate) const EXAMPLES: &str = "Examples:
  gms-bench compare --quick
  gms-bench compare --peers foca,serf --scenarios crash,hang --repeats 10
  gms-bench compare --peers none --scenarios crash-several --members 50 --victims 5

Each member is a process. As root each has a network namespace of its own; otherwise all are on
loopback, and scenarios that need a network are left out. Results: report.json, report.md and
*.svg in --out. Exit codes: 0 done, 1 a fault, 2 bad usage, 130 interrupted.";

/// `gms-bench compare`
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct CompareArgs {
    /// Other systems, separated by commas: foca, chitchat, memberlist, serf, or none. Default: all
    /// available
    #[arg(long, value_delimiter = ',', value_parser = peer)]
    pub(crate) peers: Option<Vec<Option<Peer>>>,
    /// Transports of GMS, separated by commas. The extra settings of the scenario curve use only
    /// the first
    #[arg(long, value_delimiter = ',', value_enum, default_values = ["udp", "quic"])]
    pub(crate) transports: Vec<Carrier>,
    /// A build of gms, whose gms run the scenario idle measures beside the library
    #[arg(long, value_name = "PATH", value_parser = program)]
    pub(crate) gms: Option<PathBuf>,
    /// Scenarios, separated by commas. Default: all
    #[arg(long, value_delimiter = ',', value_enum)]
    pub(crate) scenarios: Option<Vec<Scenario>>,
    /// Number of repetitions of each run
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub(crate) repeats: u16,
    /// Number of repetitions of host-loss, whose times vary most. Default: --repeats
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub(crate) lost_hosts: Option<u16>,
    /// Number of members in each cluster
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u8).range(3..=200))]
    pub(crate) members: u8,
    /// Number of members that fail in crash-several and host-loss-several. Must be less than half
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..))]
    pub(crate) victims: u8,
    /// Memory that the victims of crash-heavy and crash-dump hold, in GiB
    #[arg(long, value_name = "GIB", default_value_t = 4, value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) ballast: u16,
    /// Member timeout of GMS
    #[arg(long, default_value = "5s", value_parser = duration)]
    pub(crate) member_timeout: Duration,
    /// How long a new cluster runs undisturbed before it is measured. Default: 10s, but 2m for
    /// chitchat, which learns its timeout, and 7s before a kill under GMS. Except on loopback, a
    /// fault waits for GMS's startup grace period
    #[arg(long, value_parser = duration)]
    pub(crate) settle: Option<Duration>,
    /// How long idle clusters are measured
    #[arg(long, default_value = "30s", value_parser = duration)]
    pub(crate) idle_for: Duration,
    /// Percentage of packets to drop in loss-all and loss-one
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u8).range(1..=99))]
    pub(crate) loss: u8,
    /// How long the packet loss lasts
    #[arg(long, default_value = "2m", value_parser = duration)]
    pub(crate) loss_for: Duration,
    /// Run all members on loopback, even if network namespaces are available
    #[arg(long)]
    pub(crate) loopback: bool,
    /// Where the report goes
    #[arg(long, default_value = "target/gms-bench")]
    pub(crate) out: PathBuf,
    /// Run once with short waits, only to check that everything works
    #[arg(long)]
    pub(crate) quick: bool,
    /// Exit with 1 if a run has no result, or if GMS missed a failed member
    #[arg(long)]
    pub(crate) strict: bool,
}

/// `gms-bench render`
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct RenderArgs {
    /// The report.json files to read
    #[arg(required = true)]
    pub(crate) reports: Vec<PathBuf>,
    /// Where the report goes
    #[arg(long)]
    pub(crate) out: PathBuf,
}

/// `gms-bench compare`
pub(crate) fn command(args: &CompareArgs) -> Result<(), Failure> {
    let plan = Plan::of(args)?;
    create_out(&args.out)?;
    for note in &plan.notes {
        tell(note);
    }
    raise_descriptors()?;
    let tools = Tools { drivers: drivers::build(&plan.peers)?, bench: myself()? };
    let interrupt = Interrupt::on_signals()?;
    let mut report = Report::new(&plan);
    if plan.carriers.iter().any(|carrier| tools.plain_driver(*carrier).is_none()) {
        report.notes.push("GMS ran inside gms-bench, which takes more memory than its small driver".into());
    }
    let ran = running::run_all(&plan, &tools, &interrupt, &mut report);
    // What was measured up to an interruption is worth keeping.
    if !report.runs.is_empty() {
        write_out(&report, &args.out)?;
    }
    ran?;
    let has_failed = |run: &&Run| match &run.outcome {
        Outcome::Failed(_) => true,
        Outcome::Noticed(noticed) => run.system.is_gms() && noticed.last_s.is_none(),
        _ => false,
    };
    match report.runs.iter().filter(has_failed).count() {
        failed @ 1.. if args.strict => Err(Failure::fault(format!("{failed} of the runs failed: see above"))),
        _ => Ok(()),
    }
}

/// `gms-bench render`
pub(crate) fn render(args: &RenderArgs) -> Result<(), Failure> {
    let (first, others) = args.reports.split_first().expect("clap requires one");
    let mut report = Report::read(first)?;
    others.iter().try_for_each(|path| Report::read(path).map(|other| report.absorb(other)))?;
    create_out(&args.out)?;
    write_out(&report, &args.out)
}

fn write_out(report: &Report, dir: &Path) -> Result<(), Failure> {
    write_json(dir, "report.json", report)?;
    let charts = charts::draw(report);
    let names: Vec<&str> = charts.iter().map(|(name, _)| name.as_str()).collect();
    let text = markdown::render(report, &names);
    write_file(dir, "report.md", &text)?;
    for (name, svg) in &charts {
        write_file(dir, name, svg)?;
    }
    print(&text)?;
    tell(&format!("written to {}: report.json, report.md {}", dir.display(), names.join(" ")));
    Ok(())
}

#[cfg(test)]
mod tests;

/// Parses a peer's name, or `none`.
fn peer(text: &str) -> Result<Option<Peer>, String> {
    if text == "none" {
        return Ok(None);
    }
    let known = Peer::ALL.into_iter().find(|peer| peer.name() == text);
    known.map(Some).ok_or_else(|| {
        let names = Peer::ALL.map(Peer::name).join(", ");
        format!("not a system that is known here: write some of {names}, or none")
    })
}
