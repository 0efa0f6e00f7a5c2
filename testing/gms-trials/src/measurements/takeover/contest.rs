//! `gms-bench takeover --peers`: compares job failover under GMS, etcd, ZooKeeper, PostgreSQL and
//! keepalived.
//!
//! Each system (an *entrant*) has three hosts that compete for one job. The *holder* runs a program
//! that writes timestamped lines. A fault hits the holder, and the time runs until another host's
//! first line. All systems get the same faults, program and clock. Each runs with its default
//! timeouts and with *tight* ones, its shortest.
//!
//! A *soak* (`--soak`) injects no fault. It loads the CPU, and counts needless takeovers.

mod entrant;
mod programs;
mod report;
mod schedule;
mod soak;

use std::path::PathBuf;
use std::time::Duration;

use clap::ValueEnum as _;
use gms_lab::Lab;

use super::TakeoverArgs;
use crate::harness::args::duration;
use crate::harness::rivals::{Gms, Holder, Recipe, Rival, Settings, hosts};
use crate::harness::{Failure, Interrupt, Machine, create_out, gms_or_default, print, tell, write_file};
use entrant::Entrant;
use report::{Case, Report, Row};

/// The name of the build under test.
const OURS: &str = "GMS";
const TWO_OWNERS: &str = "two programs were at work at once under GMS";

/// The flags of a comparison.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Beside other systems (needs root)")]
#[command(group = clap::ArgGroup::new("contest").args(["peers", "soak"]).multiple(true)
    .conflicts_with_all(["faults", "all", "member_timeout", "loopback", "transport"]))]
pub(crate) struct ContestArgs {
    /// Compare GMS with these systems, separated by commas. Without a value: all of them
    #[arg(long, value_delimiter = ',', value_enum, num_args = 0..)]
    peers: Option<Vec<Rival>>,
    /// What happens to the holder, separated by commas. Default: all
    #[arg(long, value_delimiter = ',', value_enum, requires = "peers", conflicts_with = "soak")]
    cases: Vec<Case>,
    /// The timeouts of all systems, separated by commas. Default: both, or tight with --soak
    #[arg(long, value_delimiter = ',', value_enum, requires = "contest")]
    settings: Vec<Settings>,
    /// Stop repeating a case after this time, once it has five results
    #[arg(long, value_name = "TIME", default_value = "35s", value_parser = duration, requires = "peers")]
    case_time: Duration,
    /// Write takeover.md, takeover.json and takeover.svg to this folder
    #[arg(long, value_name = "DIR", requires = "peers", conflicts_with = "soak")]
    out: Option<PathBuf>,
    /// Cause no fault, and count needless takeovers for this time
    #[arg(long, value_name = "TIME", value_parser = duration)]
    soak: Option<Duration>,
    /// Number of busy loops beside a soak
    #[arg(long, value_name = "N", default_value_t = 8, requires = "soak")]
    busy: u8,
    /// The commands of gms that run the program in a soak, separated by commas. Default: lead
    #[arg(long, value_delimiter = ',', value_enum, requires = "soak")]
    holders: Vec<Holder>,
}

impl ContestArgs {
    pub(super) const fn is_asked_for(&self) -> bool {
        self.peers.is_some() || self.soak.is_some()
    }
}

pub(super) fn command(args: &TakeoverArgs) -> Result<(), Failure> {
    let contest = &args.contest;
    if let Some(why) = Lab::obstacle() {
        return Err(Failure::Usage(format!("--peers and --soak can't run here: {why}")));
    }
    contest.out.as_deref().map_or(Ok(()), create_out)?;
    let interrupt = Interrupt::on_signals()?;
    let mut report = Report { machine: Machine::here(), left_out: Vec::new(), rows: Vec::new() };
    if let Some(time) = contest.soak {
        for settings in or_all(&contest.settings, &[Settings::Tight]) {
            let mut entrants = start(args, *settings, &mut report, &interrupt)?;
            let (table, deaths) = soak::run(&mut entrants, time, contest.busy)?;
            print(&table)?;
            let is_ours = |entrant: &Entrant| entrant.row.system.starts_with(OURS);
            if entrants.iter().any(|entrant| is_ours(entrant) && entrant.programs.overlap()) {
                return Err(Failure::fault(TWO_OWNERS));
            }
            // Tight timeouts may end a healthy program under load. The default ones must not.
            if *settings == Settings::Default
                && entrants.iter().zip(deaths).any(|(entrant, deaths)| is_ours(entrant) && deaths > 0)
            {
                return Err(Failure::fault("a healthy program was ended under GMS with default settings"));
            }
        }
        return Ok(());
    }
    let ran = compare(args, &mut report, &interrupt);
    // What was measured up to a failure is worth keeping.
    if !report.rows.is_empty() {
        print(&report.markdown())?;
        if let Some(out) = &contest.out {
            let json = serde_json::to_string(&report).expect("a report has only text and numbers") + "\n";
            write_file(out, "takeover.md", &report.markdown())?;
            write_file(out, "takeover.json", &json)?;
            write_file(out, "takeover.svg", &report.chart())?;
        }
    }
    interrupt.check().and(ran)?;
    if report.rows.iter().any(|row| row.system == OURS && row.has_overlap()) {
        return Err(Failure::fault(TWO_OWNERS));
    }
    if report.rows.iter().any(|row| row.system == OURS && row.rounds.iter().any(|round| round.ms.is_none())) {
        return Err(Failure::fault("a job was not taken over under GMS"));
    }
    Ok(())
}

fn compare(args: &TakeoverArgs, report: &mut Report, interrupt: &Interrupt) -> Result<(), Failure> {
    let contest = &args.contest;
    // Run one setting at a time, because the rapid heartbeats of tight clusters would disturb the
    // others.
    for settings in or_all(&contest.settings, Settings::value_variants()) {
        let mut entrants = start(args, *settings, report, interrupt)?;
        let mut cases = or_all(&contest.cases, Case::value_variants()).iter();
        let ran = cases
            .try_for_each(|case| schedule::run(&mut entrants, *case, args.repeats.into(), contest.case_time));
        report.rows.extend(entrants.into_iter().map(|entrant| entrant.row));
        ran?;
    }
    Ok(())
}

/// Starts all systems that are installed, and waits until each runs the job.
fn start(
    args: &TakeoverArgs,
    settings: Settings,
    report: &mut Report,
    interrupt: &Interrupt,
) -> Result<Vec<Entrant>, Failure> {
    let mut recipes: Vec<(Box<dyn Recipe>, Option<PathBuf>)> = Vec::new();
    let ours = gms_or_default(args.gms.clone())?;
    for holder in or_all(&args.contest.holders, &[Holder::Lead]) {
        let names = match holder {
            Holder::Lead => [OURS, "baseline"],
            Holder::LeadAt => ["GMS with `lead --at`", "baseline with `lead --at`"],
            Holder::Lock => ["GMS with `lock`", "baseline with `lock`"],
        };
        for (name, build) in names.into_iter().zip(std::iter::once(&ours).chain(&args.baseline)) {
            recipes.push((Box::new(Gms::new(name, build, settings, *holder)), Some(build.clone())));
        }
    }
    let rivals = args.contest.peers.iter().flat_map(|named| or_all(named, Rival::value_variants()));
    recipes.extend(rivals.map(|rival| (rival.recipe(settings), None)));
    let mut entrants = Vec::new();
    for (recipe, build) in recipes {
        let system = recipe.name();
        match (recipe.version(), build) {
            (Ok(version), build) => {
                let row = Row { system, version, settings, timeouts: recipe.timeouts(), rounds: Vec::new() };
                tell(&format!("starting {system} {}: {}", row.version, row.timeouts));
                entrants.push(Entrant::start(recipe, hosts(build.as_deref(), interrupt)?, row)?);
            }
            (Err(wanted), Some(build)) => {
                return Err(Failure::Usage(format!("{} prints no version: name {wanted}", build.display())));
            }
            (Err(packages), None) => report.leave_out(format!("{system}: install {packages}")),
        }
    }
    // The second pass is for those that lost their job while the others started.
    for index in (0..entrants.len()).chain(0..entrants.len()) {
        while entrants[index].ready()?.is_none() {
            std::thread::sleep(schedule::ASK_AGAIN);
        }
    }
    Ok(entrants)
}

fn or_all<'a, T>(named: &'a [T], all: &'a [T]) -> &'a [T] {
    if named.is_empty() { all } else { named }
}
