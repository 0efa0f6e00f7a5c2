//! Flags of the commands that say how the cluster is and what happened to it.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use clap::builder::{BoolishValueParser, NonEmptyStringValueParser};

use super::client::At;
use super::values;

const STATUS_EXAMPLES: &str = "\
Examples:
  gms status
  gms status --at 10.0.0.1:7780 --watch
  gms status --verbose
  gms status --without orders-2 && echo go ahead

Exit codes:
  0  Healthy
  1  The cluster is starting, or a job, service or member needs attention
  2  No majority: the member you ask can't act for the cluster
  3  No answer

With --without:
  0  Nothing would stop
  1  Some jobs would stop, or no other host serves a service
  2  The cluster would stop, or has no majority now
  3  No answer
  4  No such host";

/// Arguments of `gms status`.
#[derive(Args, Clone, Debug)]
#[command(after_help = STATUS_EXAMPLES)]
pub(crate) struct StatusArgs {
    /// Say what would stop if this member, seed or client's host went down now
    #[arg(long, value_name = "HOST", conflicts_with = "watch", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) without: Option<String>,
    /// List every problem instead of their causes, with all counts and the measured delays
    #[arg(long, short, conflicts_with = "without")]
    pub(crate) verbose: bool,
    /// Print the status again after each change
    #[arg(long)]
    pub(crate) watch: bool,
    /// Print JSON
    #[arg(long, env = "GMS_JSON", value_parser = BoolishValueParser::new())]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) at: At,
}

const TOP_EXAMPLES: &str = "\
Examples:
  gms top
  gms top --at 10.0.0.1:7780

Press ? for the keys. Without a terminal, use gms status --watch.";

/// Arguments of `gms top`.
#[derive(Args, Clone, Debug)]
#[command(after_help = TOP_EXAMPLES)]
pub(crate) struct TopArgs {
    #[command(flatten)]
    pub(crate) at: At,
}

const WAIT_EXAMPLES: &str = "\
Examples:
  gms wait && ./start-the-application
  gms undrain && gms wait --serving
  gms undrain web && gms wait --serving web
  gms wait --members 5 --ready --timeout 2m

If the wait is long, it says on stderr what is missing. Exits with code 1 when
the time is over.";

/// Arguments of `gms wait`.
#[derive(Args, Clone, Debug)]
#[command(after_help = WAIT_EXAMPLES)]
pub(crate) struct WaitArgs {
    /// Wait until the cluster has at least this many members, whether or not they serve
    #[arg(long, value_name = "N")]
    pub(crate) members: Option<usize>,
    /// Wait until the member you ask may act for the cluster [default without --members]
    #[arg(long)]
    pub(crate) ready: bool,
    /// Wait until the member you ask is ready, passes its health checks and does not drain
    #[arg(long)]
    pub(crate) serving: bool,
    /// With --serving: wait only for this service [default: the member and all its services]
    #[arg(value_name = "SERVICE", requires = "serving")]
    pub(crate) service: Option<String>,
    /// How long to wait; the default grows with a member timeout above 5s
    #[arg(long, value_name = "TIME", default_value = "1m", value_parser = values::duration)]
    pub(crate) timeout: Duration,
    /// HTTP address of the member to ask
    #[arg(long, env = "GMS_AT", value_name = "HOST:PORT", default_value = crate::network::default_http(), value_parser = values::at)]
    pub(crate) at: String,
    /// Certificate of the CA that signed its certificate (PEM), for `--at https://HOST:PORT`
    #[arg(long, env = "GMS_HTTP_CA", value_name = "FILE", hide_short_help = true)]
    pub(crate) http_ca: Option<PathBuf>,
}

const WHY_EXAMPLES: &str = "\
Examples:
  gms why backup
  gms why orders-3
  gms why 10.0.0.3
  gms why orders-3 --at 10.0.0.1:7780

Each member tells what it saw. Ask orders-3 itself about its pauses.";

/// Arguments of `gms why`.
#[derive(Args, Clone, Debug)]
#[command(after_help = WHY_EXAMPLES)]
pub(crate) struct WhyArgs {
    /// Name, id or address of a member, or else the name of a job; either may be gone. Or else that of a service
    #[arg(value_name = "JOB|HOST", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) member: String,
    /// Explain the job, even if a member has the same name
    #[arg(long)]
    pub(crate) role: bool,
    /// Print JSON
    #[arg(long, env = "GMS_JSON", value_parser = BoolishValueParser::new())]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) at: At,
}

const HISTORY_EXAMPLES: &str = "\
Examples:
  gms history
  gms history --last 5 --json

A member knows what happened since it started. With --history-file, it also
knows what happened before. It names who gave the commands that it took itself.";

/// Arguments of `gms history`.
#[derive(Args, Clone, Debug)]
#[command(after_help = HISTORY_EXAMPLES)]
pub(crate) struct HistoryArgs {
    /// Number of changes to show
    #[arg(long, value_name = "N", default_value = "20")]
    pub(crate) last: usize,
    /// Also show the starts and successes of runs; only --json shows every view
    #[arg(long)]
    pub(crate) all: bool,
    /// Print JSON
    #[arg(long, env = "GMS_JSON", value_parser = BoolishValueParser::new())]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) at: At,
}
