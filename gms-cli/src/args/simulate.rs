//! Flags of `gms simulate`.
//!
//! `-h` shows the flags without `hide_short_help`: about ten, all under the heading `Options`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use gms_core::config::{CrashDetection, HeartbeatRecipients};
use gms_sim::mixed::KINDS;

use super::{TransportName, values};

const SHORT_END: &str = "\
Examples:
  gms simulate                              One of 20 members crashes
  gms simulate --members 100 --crash 3      Three of 100 members crash
  gms simulate --host-loss 2 --loss 5%      Two hosts are lost on a bad network
  gms simulate --seeds 1000                 1000 runs with random faults

These are the flags that most people need. `gms simulate --help` shows all.";

const LONG_END: &str = "\
Examples:
  gms simulate
  gms simulate --members 100 --crash 10 --loss 2% --seed 7
  gms simulate --seeds 1000
  gms simulate --members 50 --host-loss 3 --print-scenario > lost.toml
  gms simulate --scenario lost.toml --trace trace.jsonl
  gms simulate --published list

Exit codes:
  0    All promises held
  1    A promise broke (the command that repeats the run is printed),
       or the members formed no cluster
  2    Bad usage or scenario
  130  Interrupted";

/// Arguments of `gms simulate`.
#[derive(Args, Clone, Debug)]
#[command(after_help = SHORT_END, after_long_help = LONG_END)]
pub(crate) struct SimulateArgs {
    #[command(flatten)]
    pub(crate) world: WorldArgs,
    #[command(flatten)]
    pub(crate) faults: FaultArgs,
    /// Random seed; the same seed repeats the same run [default: 0]
    ///
    /// It wins over the seed in a scenario file.
    #[arg(long, value_name = "N", help_heading = None)]
    pub(crate) seed: Option<u64>,
    /// Number of random seeds to run, on all CPU cores
    ///
    /// Without other flags, each seed is a run of `--mixed`.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=1_000_000_000), help_heading = None)]
    pub(crate) seeds: Option<u64>,
    #[command(flatten)]
    pub(crate) ready: ReadyArgs,
    #[command(flatten)]
    pub(crate) output: SimulateOutput,
}

/// The cluster and its network.
#[derive(Args, Clone, PartialEq, Debug, Default)]
#[command(next_help_heading = "Cluster and network")]
pub(crate) struct WorldArgs {
    /// Number of members, each on its own host [default: 20]
    #[arg(long, value_name = "N", help_heading = None)]
    pub(crate) members: Option<usize>,
    /// Share of packets that are lost, such as 2% or 0.02 [default: 0]
    #[arg(long, value_name = "SHARE", value_parser = gms_sim::scenario::parse_share, help_heading = None)]
    pub(crate) loss: Option<f64>,
    /// Mean one-way delay of packets [default: 250us]
    ///
    /// The shortest delay is 40% of it.
    #[arg(long, value_name = "TIME", value_parser = values::duration, help_heading = None)]
    pub(crate) delay: Option<Duration>,
    /// Simulated time to run, once all members are in the cluster [default: 1m]
    #[arg(long = "for", value_name = "TIME", value_parser = values::duration, help_heading = None)]
    pub(crate) run_for: Option<Duration>,
    /// Silence after which a member is checked [default: 5s]
    #[arg(long, value_name = "TIME", value_parser = values::duration, hide_short_help = true)]
    pub(crate) member_timeout: Option<Duration>,
    /// Transport to simulate [default: udp]
    #[arg(long, value_name = "NAME", hide_short_help = true)]
    pub(crate) transport: Option<TransportName>,
    /// Who receives heartbeats, as in `gms run` [default: auto]
    #[arg(long, value_name = "WHO", value_parser = values::heartbeat_recipients, hide_short_help = true)]
    pub(crate) heartbeat_recipients: Option<HeartbeatRecipients>,
    /// Whether a refused connection proves a crash: fast (yes) or strict (no) [default: fast]
    #[arg(long, value_name = "HOW", value_parser = values::crash_detection, hide_short_help = true)]
    pub(crate) crash_detection: Option<CrashDetection>,
    /// Then repair all faults, and check that the members agree again within this time
    #[arg(long, value_name = "TIME", value_parser = values::duration, hide_short_help = true)]
    pub(crate) heal: Option<Duration>,
}

/// Faults, all at the same moment.
#[derive(Args, Clone, PartialEq, Debug, Default)]
#[command(next_help_heading = "Faults (the random seed picks the victims)")]
pub(crate) struct FaultArgs {
    /// Number of members to kill [default: 1, if there is no other fault]
    #[arg(long, value_name = "N", help_heading = None)]
    pub(crate) crash: Option<usize>,
    /// Number of hosts to cut off from the network
    #[arg(long, value_name = "N", help_heading = None)]
    pub(crate) host_loss: Option<usize>,
    /// Number of members to freeze
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub(crate) stop: Option<usize>,
    /// Number of members that leave
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub(crate) leave: Option<usize>,
    /// Number of members that join
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub(crate) join: Option<usize>,
    /// When the faults happen [default: 10s, or half of --for]
    #[arg(long, value_name = "TIME", value_parser = values::duration, hide_short_help = true)]
    pub(crate) at: Option<Duration>,
}

/// Scenarios from elsewhere.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Scenarios")]
pub(crate) struct ReadyArgs {
    /// Run the scenario in this TOML file; - reads stdin
    ///
    /// Other flags change the scenario or add to it.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["mixed", "published"], help_heading = None)]
    pub(crate) scenario: Option<PathBuf>,
    /// Run random faults of all kinds, then repair them
    #[arg(long, conflicts_with_all = ["WorldArgs", "FaultArgs", "published"], hide_short_help = true)]
    pub(crate) mixed: bool,
    /// Run random scheduled jobs, with edits, commands and failures
    #[arg(long, conflicts_with_all = ["WorldArgs", "FaultArgs", "scenario", "mixed", "published"], hide_short_help = true)]
    pub(crate) crontabs: bool,
    /// Run random replicas that come and go, with faults of DNS and disks
    #[arg(long, conflicts_with_all = ["WorldArgs", "FaultArgs", "scenario", "mixed", "crontabs", "published"], hide_short_help = true)]
    pub(crate) replicas: bool,
    /// Run random days of one kind: mixed, large, maintenance, restarts, crontabs, racks, replicas, reunions, members-only, followers, assumptions or settings
    #[arg(long, value_name = "KIND", value_parser = kind_of_day, conflicts_with_all = ["WorldArgs", "FaultArgs", "scenario", "mixed", "crontabs", "replicas", "published"], hide_short_help = true)]
    pub(crate) days: Option<String>,
    /// Run a published scenario with its checks, such as r2-crashes-1000; `list` lists them
    #[arg(long, value_name = "NAME", conflicts_with_all = ["WorldArgs", "FaultArgs"], hide_short_help = true)]
    pub(crate) published: Option<String>,
}

/// Output.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Output")]
pub(crate) struct SimulateOutput {
    /// Print one JSON object instead of text
    #[arg(long, help_heading = None)]
    pub(crate) json: bool,
    /// Write every protocol message to this file, as JSON lines
    #[arg(long, value_name = "FILE", conflicts_with = "seeds", hide_short_help = true)]
    pub(crate) trace: Option<PathBuf>,
    /// If a promise breaks, write the smallest scenario that breaks it to this file
    #[arg(long, value_name = "FILE", hide_short_help = true)]
    pub(crate) save: Option<PathBuf>,
    /// Print the scenario of these flags as TOML, without running it
    #[arg(long, conflicts_with_all = ["seeds", "trace", "save", "json"], hide_short_help = true)]
    pub(crate) print_scenario: bool,
    /// Hide the progress bar
    #[arg(long, hide_short_help = true)]
    pub(crate) no_progress: bool,
}

fn kind_of_day(text: &str) -> Result<String, String> {
    let names = Vec::from_iter(KINDS.iter().map(|(name, _)| *name));
    if names.contains(&text) { Ok(text.into()) } else { Err(format!("the kinds are {}", names.join(", "))) }
}
