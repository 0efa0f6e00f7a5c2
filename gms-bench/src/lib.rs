//! Measurements of GMS: against other membership systems, against the machine's limits, and of its parts.
//!
//! - `gms-bench headline` runs those of the following that the manual quotes, and writes their tables.
//! - `gms-bench compare` ([`compare`]) does the same to clusters of several systems and says how long each took to
//!   notice, what it costs, and whom it accuses wrongly. Each member is a process; see [`cluster`].
//! - `gms-bench takeover` ([`takeover`]) takes the job away from members that run `gms lead`, and from other systems.
//! - `gms-bench nemesis` ([`nemesis`]) hits such members with overlapping faults, and judges what their programs write.
//! - `gms-bench late-writes` freezes an owner or kills its supervisor, and looks for writes after the next owner's.
//! - `gms-bench clients` measures roles and locks that programs take through a member, beside etcd.
//! - `gms-bench cron` measures what idle jobs of a crontab cost, how soon due ones start, and what a run sends.
//! - `gms-bench floating-ip` measures the outage of a floating address, beside keepalived.
//! - `gms-bench scale` ([`scale`]) measures clusters of up to a thousand processes.
//! - `gms-bench kills` measures how soon ten members know of a kill, in two builds.
//! - `gms-bench flood` (`flood`) attacks a member from outside while another one is killed.
//! - `gms-bench followers` lets programs follow a member's events, and looks whether its heartbeats are late.
//! - `gms-bench limits` ([`limits`]) compares the way of a heartbeat through a whole member with a bare loop over the
//!   same system calls, and over QUIC with quinn alone.
//! - `cargo bench -p gms-bench` measures parts; what its benches share is in [`stage`].
//!
//! `docs/benchmarks.md` says how to read what comes out.

mod args;
mod clients;
pub mod cluster;
pub mod compare;
mod cost;
mod cron;
pub mod failure;
mod floating_ip;
mod flood;
mod followers;
mod headline;
pub mod interrupt;
pub mod job;
mod kills;
mod late_writes;
pub mod limits;
pub mod line;
pub mod measure;
mod member;
pub mod nemesis;
mod net;
pub mod outcome;
mod process;
mod rivals;
pub mod scale;
pub mod scenario;
mod serf_log;
pub mod stage;
pub mod stats;
pub mod system;
pub mod takeover;
mod tethered;
pub mod together;
pub mod transport;

use std::ffi::OsString;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Parser, Subcommand};

use crate::failure::Failure;

/// Under this name, the program is `gms`: so `takeover` measures it as it was built with this one.
const GMS: &str = "gms";

/// Measurements of GMS.
#[derive(Debug, Parser)]
#[command(name = "gms-bench", version, max_term_width = 100)]
struct Cli {
    /// What to do
    #[command(subcommand)]
    command: Command,
}

/// What can be done.
#[derive(Debug, Subcommand)]
enum Command {
    /// The figures that the manual quotes, with a page for each part
    Headline(headline::HeadlineArgs),
    /// The same faults on the same machine for GMS and for other membership systems
    #[command(after_help = compare::EXAMPLES)]
    Compare(Box<compare::CompareArgs>),
    /// How long a job has nobody after its owner fails, and whether two ever work on it at once
    #[command(after_help = takeover::EXAMPLES)]
    Takeover(takeover::TakeoverArgs),
    /// Whether a job keeps exactly one owner under random, overlapping faults
    Nemesis(nemesis::NemesisArgs),
    /// Whether a frozen or orphaned program writes after the next owner has begun, beside etcd
    #[command(after_help = late_writes::EXAMPLES)]
    LateWrites(late_writes::LateWritesArgs),
    /// The path between a client and its members, for `nemesis`
    #[command(hide = true)]
    Relay(nemesis::relay::RelayArgs),
    /// How fast clients take over and lock, beside etcd, and what they cost their member
    Clients(clients::ClientsArgs),
    /// What the idle jobs of a crontab cost, how soon due ones start beside cron, and what a run sends
    Cron(cron::CronArgs),
    /// How long a floating address gives no answer when nginx stops, beside keepalived
    FloatingIp(floating_ip::FloatingIpArgs),
    /// The client of that address, for `floating-ip`
    #[command(hide = true)]
    Probe {
        /// The web server
        address: std::net::SocketAddr,
    },
    /// How large clusters form, what they cost, and how fast they notice deaths
    Scale(scale::ScaleArgs),
    /// A member as a process, for `scale`
    #[command(hide = true)]
    CrowdMember(scale::member::CrowdMemberArgs),
    /// How soon all of ten members know of one kill, and of three at once
    Kills(kills::KillsArgs),
    /// Whether a flood from outside hides the death of a member, or harms the one that it hits
    #[command(after_help = flood::EXAMPLES)]
    Flood(flood::FloodArgs),
    /// Whether programs that follow a member's events over HTTP delay its heartbeats
    Followers(followers::FollowersArgs),
    /// What the machine can do at most, and GMS's share of it
    Limits(limits::LimitsArgs),
    /// Renders reports again; those of several runs become one
    Render(compare::RenderArgs),
    /// A member as a process, for `compare`
    #[command(hide = true)]
    Member(member::MemberArgs),
    /// The program that `gms lead` runs, for `takeover` and `nemesis`
    #[command(hide = true)]
    WriteLines(job::ProgramArgs),
    /// Becomes another program that ends with its parent, for `compare`
    #[command(hide = true)]
    Tethered {
        /// The program and its arguments
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, required = true)]
        words: Vec<OsString>,
    },
}

/// Runs the program with the arguments of this process.
pub fn main() -> ExitCode {
    let name = std::env::args_os().next().unwrap_or_default();
    if Path::new(&name).file_name().is_some_and(|name| name == GMS) {
        return gms_cli::main();
    }
    let cli = match Cli::try_parse() {
        Ok(cli) => cli,
        Err(error) => error.exit(),
    };
    let result = match cli.command {
        Command::Headline(args) => headline::command(&args),
        Command::Compare(args) => compare::command(&args),
        Command::Takeover(args) => takeover::command(&args),
        Command::Nemesis(args) => nemesis::command(&args),
        Command::LateWrites(args) => late_writes::command(&args),
        Command::Relay(args) => nemesis::relay::run(&args),
        Command::Clients(args) => clients::command(&args),
        Command::Cron(args) => cron::command(&args),
        Command::FloatingIp(args) => floating_ip::command(&args),
        Command::Probe { address } => floating_ip::probe::run(address),
        Command::Scale(args) => scale::command(&args),
        Command::CrowdMember(args) => scale::member::run(&args),
        Command::Kills(args) => kills::command(&args),
        Command::Flood(args) => flood::command(&args),
        Command::Followers(args) => followers::command(&args),
        Command::Limits(args) => limits::command(&args),
        Command::Render(args) => compare::render(&args),
        Command::Member(args) => member::run(&args),
        Command::WriteLines(args) => job::write_lines(&args),
        Command::Tethered { words } => tethered::become_program(&words),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            // Nobody reads what can't be written.
            let _ = writeln!(std::io::stderr(), "gms-bench: {failure}");
            failure.code()
        }
    }
}

/// The file of this program.
pub(crate) fn myself() -> Result<PathBuf, Failure> {
    std::env::current_exe()
        .map_err(|error| Failure::fault(format!("gms-bench can't find its own file: {error}")))
}

/// Says something to who watches; what can't be written nobody reads.
pub(crate) fn tell(text: &str) {
    let _ = writeln!(std::io::stderr(), "{text}");
}

/// Prints to standard output.
pub(crate) fn print(text: &str) -> Result<(), Failure> {
    let failed = |error| Failure::fault(format!("standard output can't be written: {error}"));
    std::io::stdout().write_all(text.as_bytes()).map_err(failed)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::compare::CompareArgs;
    use crate::scenario::Scenario;
    use crate::system::Peer;

    fn compare(words: &[&str]) -> Result<CompareArgs, String> {
        let words = ["gms-bench", "compare"].iter().chain(words);
        match Cli::try_parse_from(words).map_err(|error| error.to_string())?.command {
            Command::Compare(args) => Ok(*args),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn peers_and_scenarios_are_lists() {
        let args = compare(&["--peers", "foca,serf", "--scenarios", "crash,host-loss"]).unwrap();
        assert_eq!(args.peers, Some(vec![Some(Peer::Foca), Some(Peer::Serf)]));
        assert_eq!(args.scenarios, Some(vec![Scenario::Crash, Scenario::HostLoss]));
        assert_eq!(compare(&["--peers", "none"]).unwrap().peers, Some(vec![None]));
        assert_eq!(compare(&[]).unwrap().peers, None);
    }

    #[test]
    fn a_single_peer_makes_no_ring() {
        assert!(Cli::try_parse_from(["gms-bench", "limits", "--peers", "1"]).is_err());
        assert!(Cli::try_parse_from(["gms-bench", "limits", "--peers", "2"]).is_ok());
    }

    #[test]
    fn a_measurement_takes_neither_no_time_nor_for_ever() {
        for (time, is_taken) in [("0s", false), ("1ms", false), ("50ms", true), ("10s", true), ("11s", false)]
        {
            let parsed = Cli::try_parse_from(["gms-bench", "limits", "--time", time]);
            assert_eq!(parsed.is_ok(), is_taken, "{time}");
        }
    }

    #[test]
    fn bad_values_are_refused_with_what_to_write() {
        let refusal = |words: &[&str]| compare(words).unwrap_err();
        assert!(
            refusal(&["--peers", "raft"]).contains("write some of foca, chitchat, memberlist, serf, or none")
        );
        assert!(refusal(&["--scenarios", "fire"]).contains("[possible values: idle, crash,"));
        assert!(refusal(&["--repeats", "0"]).contains("0 is not in 1..=1000"));
        assert!(refusal(&["--settle", "500000000000years"]).contains("name a shorter span"));
        assert!(refusal(&["--settle", "soon"]).contains("write it like 5s, 250ms or 1m"));
        assert!(refusal(&["--members", "2"]).contains("2 is not in 3..=200"));
    }
}
