//! Flags of the commands that talk to a running member.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::BoolishValueParser;
use clap::{Args, ValueEnum};

use super::values;

/// The member to talk to.
#[derive(Args, Clone, Debug)]
pub(crate) struct At {
    /// HTTP address or unix:PATH of the member to ask; commas separate fallbacks
    ///
    /// Without it, `socket` or `http` in gms.toml or in the variables takes the place of the default.
    #[arg(long, env = "GMS_AT", value_name = "HOST:PORT", default_value = crate::network::default_http(), value_parser = values::at)]
    pub(crate) at: String,
    /// How long to wait for its answer
    #[arg(long, env = "GMS_TIMEOUT", value_name = "TIME", default_value = "10s", value_parser = values::duration)]
    pub(crate) timeout: Duration,
    /// Certificate of the CA that signed its certificate (PEM), for `--at https://HOST:PORT`
    #[arg(long, env = "GMS_HTTP_CA", value_name = "FILE", hide_short_help = true)]
    pub(crate) http_ca: Option<PathBuf>,
}

/// What allows a command to change something.
#[derive(Args, Clone, Debug)]
pub(crate) struct Secret {
    /// File with the password for its HTTP interface
    #[arg(long, env = "GMS_HTTP_SECRET", value_name = "FILE")]
    pub(crate) http_secret: Option<PathBuf>,
}

/// Filters and format of a list of members.
#[derive(Args, Clone, Debug)]
pub(crate) struct Listing {
    /// Filter by status
    #[arg(long, value_name = "STATUS")]
    pub(crate) status: Option<StatusFilter>,
    /// Filter by name
    #[arg(long, value_name = "REGEX")]
    pub(crate) name: Option<regex::Regex>,
    /// Print the list again after each change
    #[arg(long)]
    pub(crate) watch: bool,
    /// Print JSON
    #[arg(long, env = "GMS_JSON", value_parser = BoolishValueParser::new())]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) at: At,
}

const MEMBERS_EXAMPLES: &str = "\
Examples:
  gms members
  gms members --at 10.0.0.1:7780 --watch
  gms members --status suspect --json
  gms members --serving web --watch -- ./update-balancer

Exits with code 6 if the member you ask has no current list: it is joining,
leaving or cut off from the majority. --watch keeps its last list meanwhile.";

/// A program without its `--` must not pass for a service.
fn service_name(text: &str) -> Result<String, &'static str> {
    if text.is_empty() || text.contains('/') {
        return Err("this is no name of a service: put -- before a program");
    }
    Ok(text.into())
}

/// Arguments of `gms members`.
#[derive(Args, Clone, Debug)]
#[command(after_help = MEMBERS_EXAMPLES)]
pub(crate) struct MembersArgs {
    /// Show only members with all these tags, separated by commas
    #[arg(id = "tag", long = "tag", value_name = "KEY=VALUE", value_parser = values::tag_filter)]
    pub(super) tag_lists: Vec<String>,
    /// The tags in those lists.
    #[arg(skip)]
    pub(crate) tag: Vec<(String, String)>,
    /// Show only the members that should get requests now, for this service if you name one
    ///
    /// Leaves out those that drain, shut down, are quiet or do not pass their health check. If the last two
    /// would leave none, those that served recently stay in.
    #[arg(id = "serving", long = "serving", value_name = "SERVICE", value_parser = service_name)]
    #[arg(conflicts_with_all = ["skip_quiet", "skip_failing", "status", "name"])]
    #[expect(clippy::option_option, reason = "that is how clap takes a flag whose value is optional")]
    pub(super) service: Option<Option<String>>,
    /// Whether that flag is there, with or without a name.
    #[arg(skip)]
    pub(crate) serving: bool,
    /// Leave out members that have stopped answering, unless none would remain
    #[arg(long)]
    pub(crate) skip_quiet: bool,
    /// Leave out members whose health check fails
    #[arg(long)]
    pub(crate) skip_failing: bool,
    /// Also run the program after this long without a change, to repair its target
    #[arg(long, requires = "program", value_name = "TIME", value_parser = super::values::some_time, hide_short_help = true)]
    pub(crate) resync: Option<Duration>,
    /// With --watch: program to run at the start and after each change
    ///
    /// It gets the list as JSON on stdin. Runs never overlap. A run that fails, or is killed after 30 s,
    /// is repeated with the newest list. With --serving, `GMS_LOST_HOSTS` has the IP addresses of the hosts that
    /// were removed for silence.
    #[arg(last = true, requires = "watch", value_name = "PROGRAM")]
    pub(crate) program: Vec<OsString>,
    #[command(flatten)]
    pub(crate) list: Listing,
}

const VIEW_EXAMPLES: &str = "\
Examples:
  gms view
  gms view --at 10.0.0.1:7780 --json

Exits with code 6 if the member you ask is cut off from the majority.";

/// Arguments of `gms view`.
#[derive(Args, Clone, Debug)]
#[command(after_help = VIEW_EXAMPLES)]
pub(crate) struct ViewArgs {
    #[command(flatten)]
    pub(crate) list: Listing,
}

const EVENTS_EXAMPLES: &str = "\
Examples:
  gms events
  gms events --last 50
  gms events --json | jq 'select(.event == \"view_installed\")'

If the connection breaks, it reconnects and continues where it stopped.
At another member, it reports a gap and continues with new events.";

/// Arguments of `gms events`.
#[derive(Args, Clone, Debug)]
#[command(after_help = EVENTS_EXAMPLES)]
pub(crate) struct EventsArgs {
    /// Print this many past events, and end
    #[arg(long, value_name = "N")]
    pub(crate) last: Option<usize>,
    /// Also print when a member becomes quiet, and when it is heard again
    #[arg(long, conflicts_with = "last")]
    pub(crate) with_quiet: bool,
    /// Print JSON, one event per line, and also the views that only runs and locks cause
    #[arg(long, env = "GMS_JSON", value_parser = BoolishValueParser::new())]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) at: At,
}

/// Arguments of `gms leave`.
#[derive(Args, Clone, Debug)]
#[command(after_help = "Examples:\n  gms leave\n  gms leave --at 127.0.0.1:7781")]
pub(crate) struct LeaveArgs {
    #[command(flatten)]
    pub(crate) at: At,
    #[command(flatten)]
    pub(crate) secret: Secret,
}

const SUSPECT_EXAMPLES: &str = "\
Example:
  gms suspect orders-2 --reason 'does not answer queries'

The member stays in the cluster if it answers the check.";

/// Arguments of `gms suspect`.
#[derive(Args, Clone, Debug)]
#[command(after_help = SUSPECT_EXAMPLES)]
pub(crate) struct SuspectArgs {
    /// Name, id or address of the member
    #[arg(value_name = "MEMBER")]
    pub(crate) member: String,
    /// Reason, for the log and the events of the member you ask
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    pub(crate) reason: String,
    #[command(flatten)]
    pub(crate) at: At,
    #[command(flatten)]
    pub(crate) secret: Secret,
}

const CHECK_EXAMPLES: &str = "\
Example:
  gms check orders-2

Prints alive, silent or gone. Exits with code 0 only if the member is alive.
Without --timeout, it waits two member timeouts, and at least 10s.";

/// Arguments of `gms check`.
#[derive(Args, Clone, Debug)]
#[command(after_help = CHECK_EXAMPLES)]
pub(crate) struct CheckArgs {
    /// Name, id or address of the member
    #[arg(value_name = "MEMBER")]
    pub(crate) member: String,
    #[command(flatten)]
    pub(crate) at: At,
    #[command(flatten)]
    pub(crate) secret: Secret,
}

const REMOVE_EXAMPLES: &str = "\
Example:
  gms remove orders-2 --reason 'host is being replaced'

A process that is still running joins again, unless it runs with --no-rejoin.
To keep it out, stop the process. For a member that has failed, this ends the
alarm in gms status.";

/// Arguments of `gms remove`.
#[derive(Args, Clone, Debug)]
#[command(after_help = REMOVE_EXAMPLES)]
pub(crate) struct RemoveArgs {
    /// Name, id or address of the member, or the name of a missing service
    #[arg(value_name = "MEMBER")]
    pub(crate) member: String,
    /// Reason to record, and to tell the member
    #[arg(long, value_name = "TEXT")]
    pub(crate) reason: String,
    #[command(flatten)]
    pub(crate) at: At,
    #[command(flatten)]
    pub(crate) secret: Secret,
}

/// Status of a member, as the member you ask sees it.
#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub(crate) enum StatusFilter {
    /// Not suspected; this includes the six that follow
    Alive,
    /// It has stopped answering, or has a bad link: an early warning
    Quiet,
    /// It is quiet because it misses too many tests: packet loss or overload
    #[value(alias = "bad_link")]
    #[strum(serialize = "bad-link")]
    BadLink,
    /// It or one of its services is drained, after `gms drain`
    Draining,
    /// It is shutting down
    Leaving,
    /// Its health check fails, or that of a service
    Failing,
    /// Such a check has no result yet
    Unchecked,
    /// Another member suspects it
    Suspect,
    /// It is being checked
    Checking,
    /// The member you ask has no majority, and does not hear this one
    Unknown,
}
