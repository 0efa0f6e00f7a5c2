//! `gms-bench takeover`: measures how long a job has no owner after a fault, and checks that it
//! never has two.
//!
//! Three members run `gms lead`, which starts a program on the one member that owns the job. The
//! program appends a line to a shared file every millisecond ([`crate::harness`]). Gaps in that
//! file give the takeover time, and interleaved lines would show two owners.
//!
//! With `--baseline`, a second cluster runs another build. The two get each fault back to back, so
//! both see the same machine load. `--peers` and `--soak` are handled in `contest`.

mod contest;
mod fault;
mod round;

use std::path::PathBuf;
use std::time::Duration;

use clap::ValueEnum as _;

pub use fault::Fault;

use crate::harness::args::{check_timeout, duration, program};
use crate::harness::{
    Carrier, Cluster, Excuse, Failure, Interrupt, Setup, Spread, lab_obstacle, phase, print, table, tell,
};
use contest::ContestArgs;
use round::{SIZE, round, until_ready};

/// Milliseconds that the build and its baseline took in one repetition.
type Pair = [Option<f64>; 2];

pub(crate) const EXAMPLES: &str = "Examples:
  gms-bench takeover
  gms-bench takeover --faults kill --repeats 100
  gms-bench takeover --all --repeats 23 --member-timeout 1s
  gms-bench takeover --faults kill,kill-tree --gms new/gms --baseline old/gms
  gms-bench takeover --peers --out target/gms-bench
  gms-bench takeover --peers etcd,postgresql --cases kill,handover --settings default
  gms-bench takeover --soak 30m --busy 8
  gms-bench takeover --soak 30m --settings default --holders lead,lead-at

Three members run gms lead. Ends with 1 if two programs ever worked at once, or if a soak with
default settings ended a program.";

/// `gms-bench takeover`
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct TakeoverArgs {
    /// Faults to inject into the owner, separated by commas
    #[arg(long, value_delimiter = ',', value_enum, default_values = ["kill", "stop", "drain"])]
    faults: Vec<Fault>,
    /// Inject every kind of fault
    #[arg(long, conflicts_with = "faults")]
    all: bool,
    /// Number of repetitions of each fault
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..=1000))]
    repeats: u16,
    /// Member timeout of GMS
    #[arg(long, default_value = "5s", value_parser = duration)]
    member_timeout: Duration,
    /// Run all members on loopback, even if network namespaces are available
    #[arg(long)]
    loopback: bool,
    /// The build of gms to measure. Default: this checkout's
    #[arg(long, value_name = "PATH", value_parser = program)]
    gms: Option<PathBuf>,
    /// Another build of gms; the two are measured in interleaved pairs
    #[arg(long, value_name = "PATH", value_parser = program)]
    baseline: Option<PathBuf>,
    /// Transport to use
    #[arg(long, value_enum, default_value = "udp")]
    transport: Carrier,
    #[command(flatten)]
    contest: ContestArgs,
}

/// `gms-bench takeover`
pub(crate) fn command(args: &TakeoverArgs) -> Result<(), Failure> {
    if args.contest.is_asked_for() {
        return contest::command(args);
    }
    check_timeout(args.member_timeout)?;
    let obstacle = lab_obstacle(args.loopback);
    let mut faults = if args.all { Fault::value_variants().to_vec() } else { args.faults.clone() };
    if let Some(why) = &obstacle
        && faults.contains(&Fault::Partition)
    {
        tell(&format!("left out: partition: {why}"));
        faults.retain(|fault| *fault != Fault::Partition);
    }
    let mut setup = Setup::on_loopback(args.gms.clone(), SIZE, args.member_timeout)?;
    (setup.in_lab, setup.transport) = (obstacle.is_none(), args.transport);
    let interrupt = Interrupt::on_signals()?;
    let mut clusters = Vec::new();
    for gms in std::iter::once(setup.gms.clone()).chain(args.baseline.clone().map(Some)) {
        let mut cluster = Cluster::new(Setup { gms, ..setup.clone() }, interrupt.clone())?;
        until_ready(&mut cluster)?;
        clusters.push(cluster);
    }
    let mut times = vec![Vec::new(); faults.len()];
    for repeat in 0..args.repeats.into() {
        for (fault, times) in faults.iter().zip(&mut times) {
            times.push(measure(&mut clusters, *fault, repeat, args)?);
        }
    }
    let pairs = if args.baseline.is_some() { pairs_table(&faults, &times) } else { String::new() };
    print(&format!("{}{pairs}\nNo two programs were at work at once.\n", times_table(&faults, &times)))
}

fn measure(
    clusters: &mut [Cluster],
    fault: Fault,
    repeat: usize,
    args: &TakeoverArgs,
) -> Result<Pair, Failure> {
    let mut pair = [None; 2];
    let phase = phase::of(repeat, args.repeats.into());
    for turn in 0..clusters.len() {
        // The builds take turns at going first.
        let build = (turn + repeat) % clusters.len();
        let name = format!("{:>3}  {fault:<9}{}", repeat + 1, ["", "  baseline"][build]);
        let excuse = [Excuse::Nothing, Excuse::Everything][build];
        let took = round(&mut clusters[build], fault, repeat, phase, args.member_timeout, excuse);
        pair[build] = took.map_err(|failure| match failure {
            Failure::Fault(why) => Failure::Fault(format!("{name}  {why}")),
            other => other,
        })?;
        tell(&format!("{name}  {}", pair[build].map_or_else(|| "no takeover".into(), millis)));
    }
    Ok(pair)
}

fn times_table(faults: &[Fault], times: &[Vec<Pair>]) -> String {
    let rows = faults.iter().zip(times).filter_map(|(fault, times)| {
        let Spread { count, median, max, .. } = Spread::of(times.iter().filter_map(|pair| pair[0]))?;
        Some([fault.to_string(), count.to_string(), millis(median), millis(max)])
    });
    table(&["fault", "takeovers", "median", "largest"], rows)
}

fn pairs_table(faults: &[Fault], times: &[Vec<Pair>]) -> String {
    let rows = faults.iter().zip(times).filter_map(|(fault, times)| {
        let differences = || times.iter().filter_map(|pair| Some(pair[0]? - pair[1]?));
        let Spread { median, max, .. } = Spread::of(times.iter().filter_map(|pair| pair[1]))?;
        let Spread { count, median: difference, .. } = Spread::of(differences())?;
        let slower = format!("{} of {count} pairs", differences().filter(|ms| *ms > 0.0).count());
        Some([fault.to_string(), millis(median), millis(max), format!("{difference:+.1} ms"), slower])
    });
    let head =
        ["fault", "baseline's median", "baseline's largest", "median difference", "slower than the baseline"];
    format!("\n{}", table(&head, rows))
}

/// Milliseconds, with decimals where they matter.
fn millis(ms: f64) -> String {
    if ms < 10.0 { format!("{ms:.2} ms") } else { format!("{ms:.0} ms") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn builds_are_compared_pair_by_pair() {
        let pairs = [[10.0, 12.0], [50.0, 20.0], [29.0, 30.0]].map(|pair| pair.map(Some));
        let table = pairs_table(&[Fault::Kill], &[pairs.to_vec()]);
        assert!(table.ends_with("| kill | 20 ms | 30 ms | -1.0 ms | 1 of 3 pairs |\n"), "{table}");
    }
}
