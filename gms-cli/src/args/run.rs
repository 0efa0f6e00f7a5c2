//! Flags of `gms run`.
//!
//! `-h` shows the flags without `hide_short_help`: about ten, all under the heading `Options`.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{BoolishValueParser, PathBufValueParser, TypedValueParser as _};
use clap::{Arg, Args, ValueEnum};
use gms_core::Reunite;
use gms_core::config::{CrashDetection, HeartbeatRecipients};
use gms_core::replicas::members_only_name;
use gms_core::seeds::{Join, parse_join};

use super::job::MemberHealthArgs;
use super::services::{self, ServiceList, ServiceSettings};
use super::transport::{QuicArgs, TransportName};
use super::values::{self, Advertised, HttpAddr, OrOff, Place};

const SHORT_END: &str = "\
Example:
  gms run --name a --key gms.key --join 10.0.0.1,10.0.0.2,10.0.0.3

`gms keygen` makes the key file. Copy it to all members.
With --service 'web.port = 8080', the list also says whether your service works.
For only a list, as with serf: --members-only --cluster NAME --join any:HOST
These are the flags that most people need. `gms run --help` shows all.";

const LONG_EXAMPLES: &str = "\
Examples:
  Three hosts. Run this on each, with its own name and the same key file:
    gms run --name a --key gms.key --join 10.0.0.1,10.0.0.2,10.0.0.3

  The same with certificates (`gms certs` makes the files):
    gms run --name a --join 10.0.0.1,10.0.0.2,10.0.0.3 \\
      --transport quic --tls-ca ca.pem --tls-cert a.pem --tls-key a.key";

/// What `gms run` and `gms lead` have in common.
pub(super) const MEMBER_END: &str = "\
Environment:
  Each flag has a variable: --member-timeout can be set as GMS_MEMBER_TIMEOUT.
  It wins over gms.toml, and the command line wins over both.

Signals:
  SIGTERM, SIGINT  Leave the cluster, then exit. If that takes too long, send
                   another after a second: it exits at once.
  SIGHUP           Read the key, the TLS files and the services again.

Exit codes:
  0  Left the cluster
  1  Something failed, such as a port that is in use
  2  Bad usage or configuration
  3  Could not join; each seed's answer is printed
  4  Removed from the cluster (with --no-rejoin)";

/// Arguments of `gms run`.
#[derive(Args, Clone, Debug)]
#[command(after_help = SHORT_END, after_long_help = format!("{LONG_EXAMPLES}\n\n{MEMBER_END}"))]
pub(crate) struct RunArgs {
    /// File with settings [default: gms.toml, if there is one]
    ///
    /// Each flag can be a key in it: `member_timeout = "5s"`. `gms config init` prints such a file.
    #[arg(long, env = "GMS_CONFIG", value_name = "FILE", hide_short_help = true)]
    pub(crate) config: Option<PathBuf>,
    /// Seeds: the voters' fixed addresses
    ///
    /// Give every voter the same list of three or five seeds. The first start needs all of them, and then a
    /// majority keeps the cluster running. Beyond loopback, fewer voters need `--voters`. Without `--join`,
    /// this member is the only voter. Other members need only one running member's address.
    /// Separate seeds by commas, or repeat the flag.
    ///
    /// With `any:HOST[:PORT]`, the members are identical replicas, which listen on that port and choose their own
    /// voters. Run `gms bootstrap --lost none` once, or add `--members-only` if you need no jobs or locks.
    #[arg(long, env = "GMS_JOIN", value_name = "HOST:PORT,…", value_parser = values::join)]
    pub(crate) join: Vec<String>,
    /// The `--alone` of the commands that have it.
    #[arg(skip)]
    pub(crate) is_alone: bool,
    /// What `gms.toml` said when these arguments were read.
    #[arg(skip)]
    pub(crate) file_values: BTreeMap<String, Vec<String>>,
    /// Whether a flag or a variable names the services, which wins over that file.
    #[arg(skip)]
    pub(crate) overrides_services: bool,
    /// Name of this member, unique in the cluster [default: host name]
    #[arg(long, env = "GMS_NAME", value_name = "NAME")]
    pub(crate) name: Option<String>,
    /// Name of the cluster
    ///
    /// Members with different cluster names never mix.
    #[arg(long, env = "GMS_CLUSTER", value_name = "NAME", default_value = "default")]
    pub(crate) cluster: String,
    /// Address to listen on [default: 0.0.0.0:7790, or 127.0.0.1:7790 without a key]
    ///
    /// You may omit the port, and port 0 picks a free one. The port serves UDP and TCP. Where the seeds may need IPv6, the default
    /// is `[::]:7790`, which serves IPv4 too. In place of the IP address you can name an interface or a subnet,
    /// such as `eth1`, `eth1:7946` or `10.0.0.0/24`.
    #[arg(long, env = "GMS_BIND", value_name = "IP:PORT", value_parser = values::bind)]
    pub(crate) bind: Option<Place>,
    /// File with the key of the cluster (`gms keygen` makes one)
    ///
    /// Only members with this key can join, and nobody else can read or change what they send. If the file holds several keys, one on
    /// each line, the first one encrypts and all of them decrypt.
    #[arg(long, env = "GMS_KEY", value_name = "FILE", conflicts_with = "insecure")]
    pub(crate) key: Option<PathBuf>,
    /// Let anyone who reaches the port join, without a key
    ///
    /// Without a key or certificates, a member listens on this host only, unless you add this flag.
    #[arg(
        long,
        env = "GMS_INSECURE",
        value_parser = BoolishValueParser::new(),
        conflicts_with = "tls_cert",
        hide_short_help = true,
        help_heading = "Joining and leaving"
    )]
    pub(crate) insecure: bool,
    /// Address that other members use to reach this one
    ///
    /// By default, a seed uses its address in `--join`, and any other member that of its route to the seeds. In
    /// place of the IP address you can name a host, an interface or a subnet, such as `web1.example.org`, `eth1` or
    /// `10.0.0.0/24`. Unless you name an IP address, the member follows when its address changes.
    #[arg(
        long,
        env = "GMS_ADVERTISE",
        value_name = "IP[:PORT]",
        value_parser = values::advertise,
        hide_short_help = true,
        help_heading = "Joining and leaving"
    )]
    pub(crate) advertise: Option<Advertised>,
    /// Network protocol
    ///
    /// All members of a cluster must use the same.
    #[arg(long, env = "GMS_TRANSPORT", value_name = "NAME", default_value = "udp", hide_short_help = true)]
    pub(crate) transport: TransportName,
    /// Use real-time priority and locked memory [default: only with --profile fast]
    ///
    /// A busy host then can't delay this member's heartbeats. If the system refuses, the member warns and
    /// runs on. Programs that it starts inherit neither. `--realtime=false` wins over the profile.
    #[arg(
        long,
        env = "GMS_REALTIME",
        value_name = "BOOL",
        value_parser = BoolishValueParser::new(),
        hide_possible_values = true,
        num_args = 0..=1,
        default_missing_value = "true",
        hide_short_help = true
    )]
    pub(crate) realtime: Option<bool>,
    #[command(flatten)]
    pub(crate) timing: TimingArgs,
    #[command(flatten)]
    pub(crate) outside: OutsideArgs,
    #[command(flatten)]
    pub(crate) member: MemberArgs,
    #[command(flatten)]
    pub(crate) service: MemberHealthArgs,
    /// A service of this host, such as `web = { port = 8080, health_url = "/healthz" }`
    ///
    /// Repeat the flag for each service, or give each a line. In gms.toml, write tables such as `[service.web]`, which a
    /// reload applies. A service may also have `health_cmd`, `health_interval`, `health_timeout`, `health_fall`,
    /// `health_rise` and `watch_port`. It serves while its port is not closed, its checks pass, and nobody has drained it.
    #[arg(
        long = "service",
        env = "GMS_SERVICE",
        value_name = "NAME={…}",
        value_parser = services::parse,
        hide_short_help = true,
        help_heading = "Health check of the member's service"
    )]
    pub(crate) service_lists: Vec<ServiceList>,
    #[command(flatten)]
    pub(crate) quic: QuicArgs,
    #[command(flatten)]
    pub(crate) sentinel: SentinelArgs,
}

impl RunArgs {
    /// The named services.
    pub(crate) fn services(&self) -> Vec<ServiceSettings> {
        self.service_lists.iter().flat_map(|list| list.0.clone()).collect()
    }

    /// Whether `--join` begins with `any:`.
    pub(crate) fn is_replica(&self) -> bool {
        matches!(parse_join(&self.join), Ok(Join::Any(_)))
    }

    /// The cluster's name as messages carry it.
    pub(crate) fn cluster_in_messages(&self) -> String {
        if self.member.members_only { members_only_name(&self.cluster) } else { self.cluster.clone() }
    }

    /// Each `HOST:PORT` of `--join`, without `any:`.
    pub(crate) fn join_hosts(&self) -> Vec<String> {
        match parse_join(&self.join) {
            Ok(Join::Any(hosts)) => hosts.iter().map(ToString::to_string).collect(),
            _ => self.join.clone(),
        }
    }

    /// Whether the member asks for durable schedules.
    pub(crate) fn wants_durable_schedules(&self) -> bool {
        let member = &self.member;
        member.durable_schedules.unwrap_or_else(|| member.state_dir.is_some() && !member.members_only)
    }

    /// The file of `--history-file`, or else the one in the state directory.
    pub(crate) fn history_file(&self) -> Option<PathBuf> {
        self.outside.history_file.clone().or_else(|| Some(self.member.state_dir.as_ref()?.join("history")))
    }

    /// Whether the member asks for real-time priority and locked memory.
    pub(crate) fn wants_realtime(&self) -> bool {
        self.realtime.unwrap_or_else(|| self.timing.profile == Some(ProfileName::Fast))
    }
}

/// Adapts a flag for `gms run`, which has no job.
pub(super) fn without_job(arg: Arg) -> Arg {
    let flag = arg.get_long().unwrap_or_default().to_owned();
    match flag.as_str() {
        "transport" | "tag" => arg.hide_short_help(false).help_heading(None),
        "cluster" | "log" => arg.hide_short_help(true),
        _ if flag.starts_with("member-health-") => arg.visible_alias(flag.replace("member-", "")),
        _ => arg,
    }
}

/// Timing. It belongs to the cluster: a joiner adopts it, and is refused if it asks for something else.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Timing (set by the member that starts the cluster; others adopt it)")]
pub(crate) struct TimingArgs {
    /// Timing preset [default: lan]
    #[arg(long, env = "GMS_PROFILE", value_name = "NAME", help_heading = None)]
    pub(crate) profile: Option<ProfileName>,
    /// Silence after which a member is checked [default: 5s]
    ///
    /// All other timing follows from this value, which wins over `--profile`. It matters when a host or
    /// the network fails. A killed process is dropped within a few round trips, whatever the timeout.
    #[arg(long, env = "GMS_MEMBER_TIMEOUT", value_name = "TIME", value_parser = values::duration, help_heading = None)]
    pub(crate) member_timeout: Option<Duration>,
    /// Time between heartbeats [default: member timeout / 5]
    #[arg(long, env = "GMS_HEARTBEAT_INTERVAL", value_name = "TIME", value_parser = values::duration, hide_short_help = true)]
    pub(crate) heartbeat_interval: Option<Duration>,
    /// How long to wait before a refused connection is tried again, without proof of death [default: 10ms]
    #[arg(long, env = "GMS_REFUSED_GRACE", value_name = "TIME", value_parser = values::duration, hide_short_help = true)]
    pub(crate) refused_grace: Option<Duration>,
    /// Who receives heartbeats: auto, all, or a number from 1 to 32 [default: auto]
    ///
    /// With `all`, each member sends heartbeats to every other. With a number, it sends them only to that
    /// many neighbors and to the voters. `auto` means `all` up to 32 members, and 3 beyond.
    #[arg(long, env = "GMS_HEARTBEAT_RECIPIENTS", value_name = "WHO", value_parser = values::heartbeat_recipients, hide_short_help = true)]
    pub(crate) heartbeat_recipients: Option<HeartbeatRecipients>,
    /// Whether a refused connection proves a crash: fast (yes) or strict (no) [default: fast]
    ///
    /// Use `strict` if a firewall or proxy may refuse connections on behalf of a running host.
    #[arg(long, env = "GMS_CRASH_DETECTION", value_name = "HOW", value_parser = values::crash_detection, hide_short_help = true)]
    pub(crate) crash_detection: Option<CrashDetection>,
}

/// How this member joins, votes and leaves.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Joining and leaving")]
pub(crate) struct MemberArgs {
    /// Number of voters: 1 or 2 to confirm a short --join, or 1, 3, 5 or 7 among replicas [default: 3]
    ///
    /// Among replicas, the largest value holds. With 0, this member never votes.
    #[arg(long, env = "GMS_VOTERS", value_name = "N", value_parser = values::voters, allow_negative_numbers = true, hide_short_help = true)]
    pub(crate) voters: Option<u8>,
    /// Let replicas start a cluster without `gms bootstrap`
    ///
    /// You vouch that each DNS answer lists all running replicas, and is at most this old. Otherwise two
    /// clusters may act.
    #[arg(long, env = "GMS_TRUST_DNS", value_name = "LAG", default_value = "off", value_parser = values::or_off(values::dns_lag), hide_short_help = true)]
    pub(crate) trust_dns: OrOff,
    /// When two clusters of replicas that meet become one [default: auto, or always with --members-only]
    ///
    /// The younger cluster ends, and the older one restarts its jobs. Give all replicas the same value.
    #[arg(long, env = "GMS_REUNITE", value_name = "WHEN", ignore_case = true, hide_short_help = true)]
    pub(crate) reunite: Option<ReuniteName>,
    /// Keep only a member list, which starts and heals without an operator
    ///
    /// Each side of a partition has its own list, so the member refuses roles, locks and jobs. It needs
    /// `--join any:` and `--cluster`, and needs no `--state-dir`. Give it to all members.
    #[arg(long, env = "GMS_MEMBERS_ONLY", value_parser = BoolishValueParser::new(), hide_short_help = true)]
    pub(crate) members_only: bool,
    /// Name of this seed in the list, for a seed that can't reach itself
    ///
    /// Use it behind NAT, where the name in `--join` does not lead back to this machine. With `--state-dir`, a member
    /// that is no seed yet may name a host after itself, such as `gms-3.gms` for the member `gms-3`.
    #[arg(long, env = "GMS_SEAT", value_name = "HOST:PORT", value_parser = values::seed, hide_short_help = true)]
    pub(crate) seat: Option<String>,
    /// Give up and exit with code 3 after this time
    #[arg(long, env = "GMS_JOIN_TIMEOUT", value_name = "TIME", default_value = "never", value_parser = values::or_off(values::duration), hide_short_help = true)]
    pub(crate) join_timeout: OrOff,
    /// How long leaving may take [default: member timeout]
    ///
    /// By default, a replica gets up to three timeouts within 8s, to hand over its vote.
    #[arg(long, env = "GMS_LEAVE_TIMEOUT", value_name = "TIME", value_parser = values::duration, hide_short_help = true)]
    pub(crate) leave_timeout: Option<Duration>,
    /// After a removal, exit with code 4 instead of joining again
    #[arg(long, env = "GMS_NO_REJOIN", value_parser = BoolishValueParser::new(), hide_short_help = true)]
    pub(crate) no_rejoin: bool,
    /// Tag that other members can see, such as zone=eu-1
    ///
    /// Separate tags by commas, or repeat the flag.
    #[arg(id = "tag", long = "tag", env = "GMS_TAG", value_name = "KEY=VALUE", value_parser = values::tag_setting, hide_short_help = true)]
    pub(super) tag_lists: Vec<String>,
    /// The tags in those lists.
    #[arg(skip)]
    pub(crate) tag: Vec<(String, String)>,
    /// File that keeps the largest token
    ///
    /// Use it on machines without a battery clock. Tokens then keep growing even if all members restart
    /// with their clocks set back.
    #[arg(long, env = "GMS_TOKEN_FILE", value_name = "FILE", value_parser = PathBufValueParser::new().try_map(values::new_file), hide_short_help = true)]
    pub(crate) token_file: Option<PathBuf>,
    /// Directory that keeps the cluster's voter list, timing, tokens and schedules
    ///
    /// The list in it wins over `--join`, so `gms seeds set` needs no restarts. Give each member its own,
    /// on a disk that outlasts a reboot. Without it, a member keeps a part of this below
    /// `$XDG_STATE_HOME/gms`, if it can.
    #[arg(long, env = "GMS_STATE_DIR", value_name = "DIR", value_parser = PathBufValueParser::new().try_map(values::new_folder), hide_short_help = true)]
    pub(crate) state_dir: Option<PathBuf>,
    /// Sync each scheduled run to disk, so that schedules survive a restart of all hosts [default: true with --state-dir]
    ///
    /// Needs `--state-dir`, and counts once a majority of the voters has it. Runs then wait while a
    /// majority can't write.
    #[arg(long, env = "GMS_DURABLE_SCHEDULES", value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = BoolishValueParser::new(), hide_possible_values = true, hide_short_help = true)]
    pub(crate) durable_schedules: Option<bool>,
}

/// How people and programs watch and control this member.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Monitoring and control")]
pub(crate) struct OutsideArgs {
    /// Address of the HTTP interface, or off
    ///
    /// Commands such as `gms members` and health checks use it. On an address other than loopback, it
    /// accepts commands that change something only with `--http-secret`.
    #[arg(long, env = "GMS_HTTP", value_name = "IP:PORT", default_value = crate::network::default_http(), help_heading = None)]
    pub(crate) http: HttpAddr,
    /// Unix socket that serves the programs of this host
    ///
    /// They take roles and locks through it: `gms lock NAME --at unix:PATH`. It needs no
    /// `--http-secret`.
    #[arg(long, env = "GMS_SOCKET", value_name = "PATH", value_parser = PathBufValueParser::new().try_map(socket_path), hide_short_help = true)]
    pub(crate) socket: Option<PathBuf>,
    /// Permissions of that socket, as for chmod
    #[arg(long, env = "GMS_SOCKET_MODE", value_name = "MODE", default_value = "660", value_parser = values::mode, hide_short_help = true)]
    pub(crate) socket_mode: u32,
    /// Group that may also give commands and read the output of jobs, by name or number, or everyone
    ///
    /// Root, the member's own user and holders of `--http-secret` always may. The member opens its `--socket` to
    /// this group. Others can still read the status, and take locks and their own roles.
    #[arg(long, env = "GMS_OPERATORS", value_name = "GROUP", hide_short_help = true)]
    pub(crate) operators: Option<String>,
    /// Print events as JSON, one per line
    #[arg(long, env = "GMS_JSON", value_parser = BoolishValueParser::new(), help_heading = None)]
    pub(crate) json: bool,
    /// Leave the field `removals` out of the events for `--json` and `--on-event`
    ///
    /// It takes about 1 kB for each member that failed. `gms why` and the HTTP interface still have it.
    #[arg(long, env = "GMS_NO_EVIDENCE", value_parser = BoolishValueParser::new(), hide_short_help = true)]
    pub(crate) no_evidence: bool,
    /// Log level: off, error, warn, info, debug or trace
    ///
    /// The log goes to stderr. A part of the program can have its own level: `info,gms::quic=debug`.
    #[arg(long, env = "GMS_LOG", value_name = "LEVEL", default_value = "info", value_parser = values::log, help_heading = None)]
    pub(crate) log: tracing_subscriber::filter::Targets,
    /// Format of the log
    #[arg(
        long,
        env = "GMS_LOG_FORMAT",
        value_name = "FORMAT",
        default_value = "text",
        hide_short_help = true
    )]
    pub(crate) log_format: LogFormat,
    /// File with the password for HTTP requests that change something
    #[arg(long, env = "GMS_HTTP_SECRET", value_name = "FILE", hide_short_help = true)]
    pub(crate) http_secret: Option<PathBuf>,
    /// Certificate of the HTTP interface (PEM), which then speaks HTTPS only
    #[arg(long, env = "GMS_HTTP_CERT", value_name = "FILE", requires = "http_key", hide_short_help = true)]
    pub(crate) http_cert: Option<PathBuf>,
    /// Private key of that certificate (PEM)
    #[arg(long, env = "GMS_HTTP_KEY", value_name = "FILE", requires = "http_cert", hide_short_help = true)]
    pub(crate) http_key: Option<PathBuf>,
    /// Program to run at each event
    ///
    /// It gets the event as JSON on stdin and in the variable GMS_EVENT.
    #[arg(long, env = "GMS_ON_EVENT", value_name = "PROGRAM", hide_short_help = true)]
    pub(crate) on_event: Option<PathBuf>,
    /// Also print early warnings, and give them to --on-event
    ///
    /// The events are `member_quiet` and `member_heard`. The member list shows quiet members anyway.
    #[arg(long, env = "GMS_WITH_QUIET", value_parser = BoolishValueParser::new(), hide_short_help = true)]
    pub(crate) with_quiet: bool,
    /// Write every protocol message to this file, as JSON lines
    #[arg(long, env = "GMS_TRACE", value_name = "FILE", value_parser = PathBufValueParser::new().try_map(values::new_file), hide_short_help = true)]
    pub(crate) trace: Option<PathBuf>,
    /// File that keeps the past, for `gms why` and `gms history` after a restart [default: history in --state-dir]
    ///
    /// Without a file, or with /dev/null, a member only knows what happened since it started. The file and
    /// FILE.old together stay below 17 MB. So do FILE.absences.gms and its older part.
    #[arg(long, env = "GMS_HISTORY_FILE", value_name = "FILE", value_parser = PathBufValueParser::new().try_map(values::new_file), hide_short_help = true)]
    pub(crate) history_file: Option<PathBuf>,
    /// Tell systemd that the service is ready as soon as its ports are open
    ///
    /// By default it is ready once the member may act, so a host without a majority does not finish booting.
    #[arg(long, env = "GMS_NOTIFY_EARLY", value_parser = BoolishValueParser::new(), hide_short_help = true)]
    pub(crate) notify_early: bool,
    /// End at once when stdin closes or the parent process ends
    #[arg(long, hide = true)]
    pub(crate) exit_with_stdin: bool,
}

/// Takes the socket also as `--at` spells it.
fn socket_path(path: PathBuf) -> Result<PathBuf, String> {
    match path.as_os_str().as_bytes().strip_prefix(b"unix:") {
        Some([]) => Err("the path is missing: write one such as /run/gms/gms.sock".into()),
        Some(rest) => Ok(OsStr::from_bytes(rest).into()),
        None => values::new_file(path),
    }
}

/// Values of `--reunite`.
#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub(crate) enum ReuniteName {
    /// If --join leads to the same addresses in both
    Auto,
    /// Whenever they have the same name and key
    Always,
    /// They only report each other
    #[value(aliases = ["off", "false", "no", "none"])]
    Never,
}

impl From<ReuniteName> for Reunite {
    fn from(name: ReuniteName) -> Self {
        match name {
            ReuniteName::Auto => Self::Auto,
            ReuniteName::Always => Self::Always,
            ReuniteName::Never => Self::Never,
        }
    }
}

/// Presets of the member timeout.
#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ProfileName {
    /// A quiet LAN: member timeout 100ms, and --realtime
    Fast,
    /// One machine: member timeout 1s
    Local,
    /// One data center: member timeout 5s
    Lan,
    /// Several data centers: member timeout 15s
    Wan,
}

impl ProfileName {
    /// The member timeout that it stands for.
    pub(crate) const fn member_timeout(self) -> Duration {
        match self {
            Self::Fast => Duration::from_millis(100),
            Self::Local => Duration::from_secs(1),
            Self::Lan => Duration::from_secs(5),
            Self::Wan => Duration::from_secs(15),
        }
    }
}

/// Format of log lines.
#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum LogFormat {
    /// Readable lines
    Text,
    /// One JSON object per line
    Json,
}

const DOCTOR_EXAMPLES: &str = "\
Examples:
  gms doctor
  gms doctor --key gms.key --join 10.0.0.1,10.0.0.2,10.0.0.3
  gms doctor --config /etc/gms/gms.toml --json

It takes the settings of `gms run`, also from gms.toml and from variables.
Without any, it takes those of the package's service, or of the member at --http
or --socket. Run it on each host, before or while a member runs there. It
changes nothing.

Exit codes:
  0  No problem found; there may be warnings
  1  Problems found
  2  Bad usage or configuration";

/// Arguments of `gms doctor`.
#[derive(Args, Clone, Debug)]
#[command(after_help = DOCTOR_EXAMPLES, after_long_help = DOCTOR_EXAMPLES)]
pub(crate) struct DoctorArgs {
    #[command(flatten)]
    pub(crate) run: RunArgs,
}

/// What happens when this process dies or hangs.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Crashes of this process (Linux)")]
pub(crate) struct SentinelArgs {
    /// Kill this process if it hangs or is stopped for this long
    ///
    /// The others then drop it like a killed one, instead of after the member timeout. Allow for the
    /// longest pause of a busy machine: 1s is a good start.
    #[arg(long, env = "GMS_HANG_TIMEOUT", value_name = "TIME", default_value = "never", value_parser = values::or_off(values::hang_timeout), hide_short_help = true)]
    pub(crate) hang_timeout: OrOff,
    /// Run without the sentinel, a tiny second process
    ///
    /// Without it, the others notice a crash only when the system has freed the memory of this process.
    #[arg(long, env = "GMS_NO_SENTINEL", value_parser = BoolishValueParser::new(), hide_short_help = true)]
    pub(crate) no_sentinel: bool,
    /// Hold this much memory
    #[arg(long, value_name = "SIZE", value_parser = values::size, default_value = "0", hide = true)]
    pub(crate) ballast: usize,
}
