//! Flags of `gms demo`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};

use super::transport::TransportName;
use super::values;

const EXAMPLES: &str = "\
Examples:
  gms demo                            Kill one of five members
  gms demo --fault stop               Freeze it instead
  gms demo --fault service            Kill its service instead
  gms demo --ballast 1GiB             Members that hold 1 GiB each
  gms demo --members 7 --victims 3    Kill three of seven at once
  gms demo --repeat 10                Ten rounds, with the distribution of times
  gms demo --verbose                  Show every protocol message

Exit codes:
  0  The survivors agree on a list that lacks the victims and nobody else
  1  They do not, or something else failed
  2  Bad usage";

/// Arguments of `gms demo`.
#[derive(Args, Clone, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct DemoArgs {
    /// Number of members to start, each as its own process
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u16).range(2..=100))]
    pub(crate) members: u16,
    /// Kind of failure
    #[arg(long, value_name = "FAULT", default_value = "kill")]
    pub(crate) fault: Fault,
    /// Number of members that fail at once
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) victims: u16,
    /// Make the coordinator a victim
    ///
    /// The coordinator is the member that updates the list. When it fails, the next one takes over.
    #[arg(long)]
    pub(crate) coordinator: bool,
    /// Number of rounds, each with a new cluster
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub(crate) repeat: u16,
    /// Network protocol
    #[arg(long, value_name = "NAME", default_value = "udp")]
    pub(crate) transport: TransportName,
    /// File with a key, so that members encrypt what they send (`gms keygen` makes one)
    #[arg(long, value_name = "FILE", hide_short_help = true)]
    pub(crate) key: Option<PathBuf>,
    /// Memory that each member holds, such as 2GiB
    ///
    /// The system needs time to free it when a member dies.
    #[arg(long, value_name = "SIZE", default_value = "0", value_parser = values::size)]
    pub(crate) ballast: usize,
    /// Run members without their sentinel, a tiny second process
    #[arg(long, hide_short_help = true)]
    pub(crate) no_sentinel: bool,
    /// Silence after which a member is checked
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = values::duration, hide_short_help = true)]
    pub(crate) member_timeout: Duration,
    /// Hang timeout of the members, with `--fault hang`; a busy machine needs more
    #[arg(long, value_name = "TIME", default_value = "200ms", value_parser = values::hang_timeout, hide_short_help = true)]
    pub(crate) hang_timeout: Duration,
    /// Show every protocol message, and a diagram of them
    #[arg(long, short, conflicts_with = "json")]
    pub(crate) verbose: bool,
    /// Write the diagram to this file: .svg, .mmd (Mermaid) or .puml (PlantUML)
    #[arg(long, value_name = "FILE")]
    pub(crate) diagram: Option<PathBuf>,
    /// Print one JSON object instead of text
    #[arg(long)]
    pub(crate) json: bool,
}

/// What happens to a victim.
#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub(crate) enum Fault {
    /// Kill the process (SIGKILL)
    Kill,
    /// Let the process abort (SIGABRT), which writes a core dump where that is allowed
    Abort,
    /// Freeze a member that runs with `--hang-timeout` (SIGSTOP)
    Hang,
    /// Freeze the process (SIGSTOP), and wake it after its removal
    Stop,
    /// Ask the member to leave (SIGTERM)
    Leave,
    /// Kill the process that listens on the port of the member's service (SIGKILL)
    Service,
}
