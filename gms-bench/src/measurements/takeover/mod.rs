//! `gms-bench takeover`: how long a job has nobody after a fault, and whether two programs ever work on it at once.
//!
//! Three members run `gms lead` with a program that writes a line every millisecond ([`crate::harness`]). What it writes tells both.
//! With a baseline, two clusters stand side by side and get each fault one after the other, so that both see the same machine.

mod contest;
mod fault;
mod round;

use std::path::PathBuf;
use std::time::Duration;

use clap::ValueEnum as _;
use gms_lab::Lab;

pub use fault::Fault;

use crate::harness::args::{check_timeout, duration, program};
use crate::harness::{Carrier, Cluster, Excuse, Failure, Interrupt, Setup, Spread, myself, print, tell};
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
    /// What is done to the owner, separated by commas
    #[arg(long, value_delimiter = ',', value_enum, default_values = ["kill", "stop", "drain"])]
    faults: Vec<Fault>,
    /// Everything that --faults can name
    #[arg(long, conflicts_with = "faults")]
    all: bool,
    /// How often each is done
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..=1000))]
    repeats: u16,
    /// Member timeout of GMS
    #[arg(long, default_value = "5s", value_parser = duration)]
    member_timeout: Duration,
    /// All members on loopback, also where network namespaces can be had
    #[arg(long)]
    loopback: bool,
    /// The build of gms to measure. Default: the one inside this program
    #[arg(long, value_name = "PATH", value_parser = program)]
    gms: Option<PathBuf>,
    /// Another build of gms; the two are measured in interleaved pairs
    #[arg(long, value_name = "PATH", value_parser = program)]
    baseline: Option<PathBuf>,
    /// What carries the messages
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
    let obstacle = if args.loopback { Some("--loopback says so".to_owned()) } else { Lab::obstacle() };
    let mut faults = if args.all { Fault::value_variants().to_vec() } else { args.faults.clone() };
    if let Some(why) = &obstacle
        && faults.contains(&Fault::Partition)
    {
        tell(&format!("left out: partition: {why}"));
        faults.retain(|fault| *fault != Fault::Partition);
    }
    let setup = Setup {
        has_clients: false,
        bench: myself()?,
        gms: None,
        out: std::env::temp_dir(),
        hosts: SIZE,
        in_lab: obstacle.is_none(),
        transport: args.transport,
        timeout: args.member_timeout,
    };
    let interrupt = Interrupt::on_signals()?;
    let mut clusters = Vec::new();
    for gms in std::iter::once(args.gms.clone()).chain(args.baseline.clone().map(Some)) {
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
    print(&format!("{}{pairs}\nNo two programs were at work at once.\n", table(&faults, &times)))
}

fn measure(
    clusters: &mut [Cluster],
    fault: Fault,
    repeat: usize,
    args: &TakeoverArgs,
) -> Result<Pair, Failure> {
    let mut pair = [None; 2];
    for turn in 0..clusters.len() {
        // The builds take turns at going first.
        let build = (turn + repeat) % clusters.len();
        let name = format!("{:>3}  {:<9}{}", repeat + 1, fault.name(), ["", "  baseline"][build]);
        let excuse = [Excuse::Nothing, Excuse::Everything][build];
        let took = round(&mut clusters[build], fault, repeat, args.member_timeout, excuse);
        pair[build] = took.map_err(|failure| match failure {
            Failure::Fault(why) => Failure::Fault(format!("{name}  {why}")),
            other => other,
        })?;
        tell(
            &pair[build]
                .map_or_else(|| format!("{name}  no takeover"), |ms| format!("{name}  {} ms", digits(ms))),
        );
    }
    Ok(pair)
}

fn table(faults: &[Fault], times: &[Vec<Pair>]) -> String {
    let mut text = String::from("| fault | takeovers | median | largest |\n| --- | --- | --- | --- |\n");
    for (fault, times) in faults.iter().zip(times) {
        if let Some(Spread { count, median, max, .. }) = Spread::of(times.iter().filter_map(|pair| pair[0])) {
            text.push_str(&format!(
                "| {} | {count} | {} ms | {} ms |\n",
                fault.name(),
                digits(median),
                digits(max)
            ));
        }
    }
    text
}

fn pairs_table(faults: &[Fault], times: &[Vec<Pair>]) -> String {
    let mut text = String::from(
        "\n| fault | baseline's median | baseline's largest | median difference | slower than the baseline |\n\
         | --- | --- | --- | --- | --- |\n",
    );
    for (fault, times) in faults.iter().zip(times) {
        let differences = || times.iter().filter_map(|pair| Some(pair[0]? - pair[1]?));
        if let Some(Spread { median, max, .. }) = Spread::of(times.iter().filter_map(|pair| pair[1]))
            && let Some(Spread { count, median: difference, .. }) = Spread::of(differences())
        {
            let (median, max) = (digits(median), digits(max));
            let (name, slower) = (fault.name(), differences().filter(|ms| *ms > 0.0).count());
            text.push_str(&format!(
                "| {name} | {median} ms | {max} ms | {difference:+.1} ms | {slower} of {count} pairs |\n"
            ));
        }
    }
    text
}

/// Milliseconds, with decimals where they matter.
fn digits(ms: f64) -> String {
    if ms < 10.0 { format!("{ms:.2}") } else { format!("{ms:.0}") }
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
